// The state of one run of the rotation simulator: its clock, its hosts and its history.
//
// Times are virtual Unix milliseconds. Threads: none.
#ifndef SOTTO_TESTS_SIM_ROTATION_WORLD_H_
#define SOTTO_TESTS_SIM_ROTATION_WORLD_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "cmd/agent/keys/revocation/key_labels.h"
#include "cmd/agent/keys/rotation/rotation_plan.h"
#include "crypto/keyring.h"
#include "crypto/pki/authority.h"
#include "crypto/pki/certificate.h"
#include "gossip/protocol/rng.h"
#include "store/cluster_key.h"
#include "tests/sim/rotation_sim.h"
#include "tests/sim/rotation_system.h"

namespace sotto::rotation_sim {

inline constexpr char kCluster[] = "sim";
inline constexpr int64_t kStartMs = 1'800'000'000'000;
inline constexpr int64_t kPollMs = 10'000;

class NodeExtension;
class SimNode;

enum class Role : uint8_t {
  kHonest,
  kLiar,        // runs the production code, and also sends what rotation_liar.h makes up
  kLegacy,      // runs an earlier release that keeps one key and cannot receive others
  kUnlabelled,  // models version 0.2.0 with its own database: it has marks, but no orders or labels
};

// The cluster at the start of a run.
struct Layout {
  size_t hosts = 3;
  bool has_shared_store = false;
  bool has_kek = false;
  Role last_role = Role::kHonest;
};

// What a host has told others that it has on disk.
struct Confirmed {
  std::string record;
  std::set<KeyId> keys;
  std::set<KeyId> leaked;
  std::map<LeakId, bool> leaks;
  std::set<KeyId> destroyed;  // by a `keys rotate --now` that has finished
};

// A machine. It outlives the processes that run on it.
struct Host {
  bool is_honest() const { return role == Role::kHonest && !is_evicted && !is_gone; }

  size_t index = 0;
  std::string name, directory;
  int64_t admitted_ms = 1;
  Role role = Role::kHonest;
  std::shared_ptr<SqlConnection> database;
  Storage storage;
  int64_t clock_offset_ms = 0;
  int side = 0;  // of a partition
  uint32_t boots = 0;
  std::set<std::string> peers;  // the members that it has met
  bool is_evicted = false;
  bool keeps_access = false;  // to the shared database, although it is evicted
  int failed_starts = 0;      // in a row, because the shared table was behind
  bool accepts_rollback = false;
  bool is_gone = false;           // it never returns
  bool is_losing_power = false;   // it stops when its disk accepts no more writes
  std::shared_ptr<SimNode> node;  // null while the host is down

  // What the checks know about the host.
  std::set<KeyId> had;  // every key that was ever in its ring
  // For each eviction that the host knows, the keys that it held when it learned of it.
  std::map<std::string, std::set<KeyId>> held_at_eviction;
  Confirmed confirmed;
  int64_t disturbed_ms = 0;  // the last time at which it had a fault
  bool has_lost_state = false;
  uint64_t state_losses = 0;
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
  int64_t Between(int64_t low, int64_t high);
  // Null if no host matches.
  Host* Pick(const std::function<bool(const Host&)>& matches);
  Host* Find(const std::string& name);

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
  int table_restores = 0;
  bool may_lie_destroy = false;  // the liar also orders keys destroyed
  std::function<std::shared_ptr<NodeExtension>(SimNode*)> extend;  // for each process; may be null
  std::deque<Host> hosts;
  std::map<KeyId, Key> keys;  // every key that was ever in a ring
  std::set<std::string> nonces;
  std::multimap<int64_t, std::function<void()>> events;
  RotationSimResult result;
};

}  // namespace sotto::rotation_sim

#endif  // SOTTO_TESTS_SIM_ROTATION_WORLD_H_
