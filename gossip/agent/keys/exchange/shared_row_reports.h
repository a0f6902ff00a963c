// Tracks the hosts whose Systems row is shared with another program (CheckOwnTable).
//
// Such a host writes every new key into that row, so its report pauses the schedule on hosts with
// other databases. The ledger stores the reports, because they also count while the host is down.
// Threads: Note and Describe from any thread; Hosts and Forget from any but the node's strand; the
// rest from the key thread. Nothing blocks or fails. Ownership: the parts are borrowed.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_EXCHANGE_SHARED_ROW_REPORTS_H_
#define SOTTO_GOSSIP_AGENT_KEYS_EXCHANGE_SHARED_ROW_REPORTS_H_

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "gossip/agent/agent_env.h"
#include "gossip/agent/hosts/roster.h"
#include "gossip/agent/keys/database/sharing_watch.h"
#include "gossip/agent/keys/exchange/key_answers.h"
#include "gossip/agent/keys/key_settings.h"
#include "gossip/agent/keys/revocation/key_ledger.h"
#include "gossip/agent/keys/scheduling/key_thread_role.h"
#include "gossip/base/mutex.h"

namespace sotto {

class SharedRowReports {
 public:
  struct Parts {
    const KeySettings& settings;
    const AgentEnv& env;
    const Roster& roster;
    KeyLedger& ledger;
    const SharingWatch& sharing;
  };

  explicit SharedRowReports(const Parts& parts) : parts_(parts) {}

  // A member says in a query or an answer whether its own row is shared.
  void Note(const std::string& member, bool is_shared);
  // Adds this node's own report, and one that it has stored.
  void Describe(KeyClaim* claim) const;
  // The hosts with another database that pause the schedule, sorted. `answers` can name a host that
  // went down before this node heard from it.
  std::vector<std::string> Hosts(const ClusterRows& rows, const KeyAnswers& answers);
  // Returns whether the host had a report.
  bool Forget(const std::string& host);

  struct Announcement {
    bool is_shared = false;
    std::vector<std::string> members;
  };
  // Checks this node's own row. Returns the report to send, if members need one.
  std::optional<Announcement> Observe(const KeyRows& rows)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  void NoteSent(const Announcement& sent) ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread) {
    told_.insert(sent.members.begin(), sent.members.end());
  }

 private:
  // Applies the noted and the relayed reports, and drops those that have ended. Returns the others.
  std::map<std::string, int64_t> Update(const NodeView& view,
                                        const std::map<std::string, int64_t>& relayed = {});
  bool Counts(const NodeView& view, const std::string& host) const;
  int64_t RefreshMs() const;

  const Parts parts_;
  mutable Mutex mutex_;  // also held while the ledger's reports change
  std::map<std::string, bool> noted_ ABSL_GUARDED_BY(mutex_);
  std::optional<bool> is_shared_here_ ABSL_GUARDED_BY(mutex_);  // nothing: not read yet

  std::set<std::string> told_ ABSL_GUARDED_BY(kKeyThread);
  // When the members are told again, by the steady clock.
  int64_t round_end_ms_ ABSL_GUARDED_BY(kKeyThread) = 0;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_EXCHANGE_SHARED_ROW_REPORTS_H_
