// The state of one run of the agent simulation: its clock, its hosts and its history.
//
// Times are virtual Unix milliseconds. Threads: none.
#ifndef SOTTO_TESTS_SIM_AGENT_WORLD_H_
#define SOTTO_TESTS_SIM_AGENT_WORLD_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "crypto/pki/authority.h"
#include "gossip/agent/enroll/invitations.h"
#include "gossip/agent/hosts/member_support.h"
#include "gossip/agent/keys/key_invariants.h"
#include "gossip/agent/keys/revocation/key_labels.h"
#include "gossip/agent/keys/rotation/rotation_plan.h"
#include "gossip/protocol/rng.h"
#include "sotto/certificate.h"
#include "sotto/keyring.h"
#include "sotto/node.h"
#include "store/cluster_key.h"
#include "tests/sim/agent/system.h"

namespace sotto::agent_sim {

inline constexpr char kCluster[] = "sim";
inline constexpr int64_t kStartMs = 1'800'000'000'000;
inline constexpr int64_t kPollMs = 10'000;

struct Host;
class SimNode;

enum class Role : uint8_t {
  kHonest,
  kLiar,  // runs the production code, and also sends what liar.h makes up
};

// The cluster at the start of a run.
struct Layout {
  size_t hosts = 3;
  bool has_shared_store = false;
  bool has_kek = false;
  Role last_role = Role::kHonest;
  size_t issuers = 1;                   // the first hosts
  std::vector<std::string> names = {};  // empty: random ones
  int64_t certificate_age_days = 0;
  // Whether every host finds every other one. Otherwise a host dials its seeds and its peers.
  bool has_discovery = true;
};

struct SimResult {
  std::string violation;                   // the first invariant that failed; empty if all held
  std::string history;                     // the faults, commands and log records, one per line
  std::map<std::string, uint64_t> counts;  // how often each kind of event happened
};

// Hosts by Host::index, each with a Host::state_losses from when some fact was stored.
using Witnesses = std::map<size_t, uint64_t>;

struct Token {
  InviteToken value;
  InviteParams params;
  Host* issuer = nullptr;
  Witnesses revoked_on = {};
  std::string record_at_revocation = {};  // empty: no operator has revoked it
};

// What a host has told others that it has on disk.
struct Confirmed {
  std::string record, evictions;
  std::string cas;  // that the node was configured with when it stored `record`
  std::set<KeyId> keys;
  std::set<KeyId> leaked;
  std::map<LeakId, bool> leaks;
  std::set<KeyId> destroyed;  // by a `keys rotate --now` that has finished
};

// A machine. It outlives the processes that run on it. Each admission creates a new Host,
// so several can have one name.
struct Host {
  bool is_honest() const { return role == Role::kHonest && !is_evicted && !is_gone; }

  std::string address() const { return "127.0.0." + std::to_string(index + 1) + ":7950"; }

  size_t index = 0;
  std::string name, directory;
  int64_t admitted_ms = 1;
  int64_t ephemeral_s = 0;
  std::vector<std::string> seeds;             // gossip.join
  std::shared_ptr<const AliveClaims> claims;  // of its last process
  size_t key = 0;                             // which of the shared private keys it joined with
  Role role = Role::kHonest;
  // What its next process announces.
  std::string version = "sim";
  uint64_t capabilities = kRequiredCapabilities;
  std::shared_ptr<SqlConnection> database;
  Storage storage;
  int64_t clock_offset_ms = 0;
  int side = 0;  // of a partition
  bool has_tcp = true;
  uint32_t boots = 0;
  bool is_evicted = false;
  bool may_be_replaced = false;  // a join request for its name is running, or may have revoked it
  bool keeps_access = false;     // to the shared database, although it is evicted
  int failed_starts = 0;         // in a row, because the shared table was behind
  bool accepts_rollback = false;
  bool is_gone = false;           // it never returns
  bool is_losing_power = false;   // it stops when its disk accepts no more writes
  std::shared_ptr<SimNode> node;  // null while the host is down

  // What the checks know about the host.
  std::set<KeyId> had;  // every key that was ever in its ring
  // For each eviction that the host knows, the keys that it held when it learned of it.
  std::map<size_t, std::set<KeyId>> held_at_eviction;
  Confirmed confirmed;
  std::set<size_t> peers;  // the members that it has had time to store
  Witnesses companions;    // of those, the permanent ones that have not left, with its own losses
  int64_t evicted_ms = 0;  // when an operator first ordered its eviction
  Witnesses admitted_by;   // empty unless it joined with a token
  int64_t asked_ms = 0, answered_ms = 0;  // the start and the end of that join
  std::vector<Token*> tokens;             // the one that it used, and those issued for it since
  // Of an evicted host: when its access was last removed, and the number of backups at that time.
  int64_t access_removed_ms = 0;
  uint64_t backups_with_login = 0;
  // While a restore has brought its login back: the hosts that must notice that.
  std::set<size_t> login_witnesses;
  uint64_t state_losses = 0, ca_key_deletions = 0;
  int64_t unwritable_ms = 0;  // the last time at which its disk had a fault
  int64_t faulty_ms = 0;      // the same for its disk or its database
  // By Host::index: the last time at which no frame could pass, whatever its key.
  std::map<size_t, int64_t> unreachable_ms;

  // exemptions.h says when these begin and expire.
  int64_t disturbed_ms = 0;
  bool has_lost_state = false;
  bool may_be_locked_out = false;
};

struct Authority {
  PemPair pair;
  CredentialsRef credentials;
  std::vector<CertificateRef> certificates;
};
// The cluster's CA, and one with the same name that the cluster does not trust.
const Authority& ClusterAuthority();
const Authority& ForeignAuthority();
// A certificate of the cluster's first CA, as from `sotto certs issue`.
const PemPair& IssuedPair(const std::string& name, int64_t age_days = 0);

struct World {
  struct Key {
    ClusterKeyRef key;
    int64_t first_used_ms = 0;  // 0: no host has encrypted with it
  };

  explicit World(uint64_t seed);
  ~World();
  World(const World&) = delete;
  World& operator=(const World&) = delete;

  void After(int64_t delay_ms, std::function<void()> event);
  // Runs events until that time, or until an invariant fails.
  void RunUntil(int64_t until_ms);
  // Runs events until `is_done` holds or the time has passed, and returns whether it holds.
  bool Wait(int64_t timeout_ms, const std::function<bool()>& is_done = nullptr);

  int64_t Between(int64_t low, int64_t high);
  // Null if no host matches.
  Host* Pick(const std::function<bool(const Host&)>& matches);
  Host* Find(const std::string& name);
  // The running process of an honest host; null if there is none.
  SimNode* NodeOf(const std::string& name) const;
  std::map<std::string, SimNode*> Running() const;
  // The host has left or was forgotten, so no node has to count it any longer.
  void Release(const Host& host);

  void Count(const std::string& kind) { ++result.counts[kind]; }
  // Counts the event and adds it to the history.
  void Note(const std::string& kind, const std::string& details);
  void Fail(const std::string& violation);
  // Fails unless `status` is OK, and returns whether it is.
  bool Require(const absl::Status& status, const std::string& what);
  bool has_failed() const { return !result.violation.empty(); }

  Rng rng;
  const std::string directory;
  int64_t now_ms = kStartMs;
  int64_t faults_end_ms = 0;  // when the last fault ends by itself
  KeyPolicy policy;
  RotationSettings rotation;
  std::shared_ptr<SqlConnection> shared_database;  // null: each host has its own
  bool is_lossy = false;
  bool has_foreign_rows = false;  // the shared database holds another cluster's dump
  int table_restores = 0;
  int64_t restored_ms = 0;
  int64_t notice_after_ms = 0;          // a later read of the table must notice a restored login
  bool has_key_cache = false;           // for the nodes that start from now on
  bool has_replicas = false;            // the same
  std::map<KeyId, size_t> manual_keys;  // written by SQL, with the index of the host
  bool may_lie_destroy = false;         // the liar also orders keys destroyed
  bool has_discovery = true;            // as in Layout
  uint64_t loss_percent = 0;            // of queries and answers, in addition to `is_lossy`
  int64_t delay_max_ms = 30;            // of a message
  std::set<size_t> broken_link;         // two hosts that reach each other only through a third
  uint64_t queries = 0;
  int64_t disagreed_ms = 0;  // for ExpireExemptions
  // Answers the queries to members that have no host.
  std::function<std::string(const std::string& member, const QueryParams&)> answer_for_crowd;
  // Hosts repeat each other's signature checks, which would take most of a run's time.
  std::map<std::string, TrustStoreRef> trust_stores;
  std::map<std::pair<Hash256, std::string>, bool> verdicts;

  std::deque<Token> tokens;
  size_t keys_used = 0;  // as Host::key
  std::deque<Host> hosts;
  std::map<KeyId, Key> keys;  // every key that was ever in a ring
  std::set<std::string> nonces;
  std::multimap<int64_t, std::function<void()>> events;
  SimResult result;
  // Counts each check under the invariant's text, and fails on a violation.
  KeyInvariantObserver key_invariant_observer;
};

}  // namespace sotto::agent_sim

#endif  // SOTTO_TESTS_SIM_AGENT_WORLD_H_
