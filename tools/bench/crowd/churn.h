// Membership changes among the simulated members, and the gossip that tells the real node.
//
// Threads: the event loop of `sockets`. Ownership: all arguments are borrowed.
#ifndef SOTTO_TOOLS_BENCH_CROWD_CHURN_H_
#define SOTTO_TOOLS_BENCH_CROWD_CHURN_H_

#include <string_view>

#include "absl/status/status.h"
#include "tools/bench/crowd/datagrams.h"
#include "tools/bench/crowd/members.h"
#include "tools/bench/crowd/sockets.h"

namespace sotto::crowd {

class Churn {
 public:
  Churn(Members& members, Sockets& sockets, Datagrams& datagrams)
      : members_(members), sockets_(sockets), datagrams_(datagrams) {}

  // `change` is "crash", "leave", "restart", "join" or "move". A move changes the service's port.
  // A join ignores `name`. INVALID_ARGUMENT if the change or the member is unknown.
  absl::Status Apply(std::string_view change, std::string_view name);

 private:
  void Crash(Member& member);
  void Accuse(const Statement& alive, StatementKind kind);

  Members& members_;
  Sockets& sockets_;
  Datagrams& datagrams_;
};

}  // namespace sotto::crowd

#endif  // SOTTO_TOOLS_BENCH_CROWD_CHURN_H_
