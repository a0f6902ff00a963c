// Forgets ephemeral members that have been dead or gone for their delay (decision 0031).
//
// Threads: as a Reconciler. Ownership: the environment, and whatever `forget` uses, outlive it.
#ifndef SOTTO_GOSSIP_AGENT_HOSTS_EPHEMERAL_REAPER_H_
#define SOTTO_GOSSIP_AGENT_HOSTS_EPHEMERAL_REAPER_H_

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "gossip/agent/agent_env.h"
#include "gossip/agent/reconciler.h"

namespace sotto {

// The members that this node should forget now. `delays_s` is the result of EphemeralDelays.
//
// Only permanent members forget. Members never stop dialing a permanent member, so the two sides of
// a partition find each other again. The live permanent member with the lowest name goes first, and
// the others wait a little longer, so that one statement usually suffices.
//
// A node that may be cut off forgets nobody. The delays start again at `cut_off_at`, when it last
// was, so that the hosts on the other side have time to return.
std::vector<std::string> DueToForget(const NodeView& view,
                                     const std::map<std::string, int64_t>& delays_s, Instant now,
                                     Instant cut_off_at = Instant());

class EphemeralReaper final : public Reconciler {
 public:
  using Forget = std::function<absl::Status(const std::string& name)>;

  // `absent` has the hosts from before this start that the roster does not count. The member table
  // never lists those that stopped in the meantime, and their own delays are unknown. They are
  // forgotten after the longest delay of any token.
  EphemeralReaper(AgentEnv* env, std::set<std::string> absent, Forget forget);

  bool IsDue() override { return !Due().empty() || AreAbsentDue(); }
  // Forgets one host, because that writes to the database and the next host may return meanwhile.
  bool Step() override;

 private:
  std::vector<std::string> Due();
  bool AreAbsentDue() const;
  void ForgetOneAbsent();
  void Log(const std::string& name, const absl::Status& status) const;

  AgentEnv& env_;
  const Instant started_;
  const Forget forget_;
  std::set<std::string> absent_;
  std::vector<std::string> due_;  // what remains of the current pass
  Instant cut_off_at_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_HOSTS_EPHEMERAL_REAPER_H_
