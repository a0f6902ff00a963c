// An agent's state at one moment. diagnostics/member_health.h derives its health.
//
// Threads: plain data and pure functions. They cannot fail.
#ifndef SOTTO_GOSSIP_AGENT_AGENT_STATUS_H_
#define SOTTO_GOSSIP_AGENT_AGENT_STATUS_H_

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "gossip/agent/certs/certificate_summary.h"
#include "gossip/agent/diagnostics/failing_services.h"
#include "gossip/agent/diagnostics/notable_members.h"
#include "gossip/agent/keys/unmet.h"
#include "gossip/agent/lease/lock_statistics.h"
#include "gossip/agent/settings.h"
#include "sotto/health_note.h"
#include "sotto/keyring.h"
#include "sotto/node.h"

namespace sotto {

// The result of the last database read.
struct StoreSummary {
  std::string url;  // without a password
  bool ok = true;
  std::string code;  // empty while ok
  std::string message;
  std::optional<double> last_read_s_ago;
  std::optional<double> read_ms;
  bool is_shared = false;  // all members read their keys from this server
};

struct KeySummary {
  KeyId id;
  AeadAlgorithm algorithm = AeadAlgorithm::kAes256Gcm;
  uint64_t generation = 0;
  std::string kek;  // the id of the KEK that encrypts it in the database; empty: none
  std::optional<int64_t> active_since_ms{};  // Unix time of its activation, if that is known
};

struct AgentStatus {
  std::string cluster;
  std::string node;
  double up_s = 0;
  int64_t unix_ms = 0;
  Instant now;  // on the clock of the view's instants
  std::shared_ptr<const NodeView> view;
  std::vector<MemberInfo> dead_before_start;  // sorted by name
  LockStatisticsByName locks;
  std::vector<Refusal> refusals;
  StoreSummary store;
  std::vector<KeySummary> keys;  // in the order of installation
  std::vector<CertificateSummary> certificates;
  std::vector<Unmet> unmet;               // each is also one of the notes below
  std::vector<HealthNote> lasting_notes;  // findings that do not follow from the other fields
  std::optional<double> key_trouble_s_ago;
  std::vector<std::string> flapping;  // members that repeatedly die and return
  bool is_first_node = false;         // it has the CA key and knew no peer when it started
  ClusterStateRef cluster_state = std::make_shared<const ClusterState>();
  // A cache for `cluster_state`, which all statuses of one agent share.
  std::shared_ptr<FailingServices> failing_services = std::make_shared<FailingServices>();
  // The same for `view`.
  std::shared_ptr<NotableMembers> notable_members = std::make_shared<NotableMembers>();
  Duration show_dead = Duration::Hours(72);
  std::vector<std::string> voters;
  std::vector<std::string> failed_voters;
  std::set<std::string> ephemeral;  // filled only while a voter has failed
  std::set<KeyId> former_keys;
  NodePolicy policy{};
  int setup = 0;  // bits of NodeSetup. An agent counts as embedded; sottod clears that bit.
};

// Whether the refusal is a key mismatch, and this node still lacks the peer's key.
bool LacksPeerKey(const NodeView& view, const Refusal& refusal);
// Whether the refusal is a key mismatch, and this node still encrypts with another key.
bool DiffersFromPeerKey(const NodeView& view, const Refusal& refusal);

// Whether the members have a key that this node lacks while it cannot read their shared database.
// It then needs the database, and a rejoin would not help.
bool NeedsDatabaseForKey(const AgentStatus& status);

// LOCKED_OUT. Only `former_keys` tells the two sides of a key mismatch apart.
std::optional<HealthNote> FindLockout(const AgentStatus& status,
                                      const std::set<KeyId>& former_keys = {});

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_AGENT_STATUS_H_
