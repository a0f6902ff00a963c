// Delivers the real node's queries to the simulated members, and sends their answers.
//
// Answers have the production pacing and retries.
// Threads: the event loop of `sockets`. Ownership: all arguments are borrowed.
#ifndef SOTTO_TOOLS_BENCH_CROWD_QUERIES_H_
#define SOTTO_TOOLS_BENCH_CROWD_QUERIES_H_

#include <functional>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "tools/bench/crowd/datagrams.h"
#include "tools/bench/crowd/members.h"
#include "tools/bench/crowd/sockets.h"

namespace sotto::crowd {

// An assumption: connections between two members are not simulated.
inline constexpr Duration kFetchFromMember = Duration::Millis(50);

class Queries {
 public:
  using Handler = std::function<void(Member&, const StatementRef& query, Instant arrived)>;

  Queries(Members& members, Sockets& sockets, Datagrams& datagrams)
      : members_(members), sockets_(sockets), datagrams_(datagrams) {}

  // A query without a handler gets empty answers.
  void Register(std::string_view name, Handler handler) {
    handlers_.emplace(name, std::move(handler));
  }
  // Delivers the first copy of a query to every running member that it addresses.
  void OnQuery(const StatementRef& query);
  void Answer(Member& member, const Statement& query, Instant arrived, std::string payload);

 private:
  void SendAnswers(Member& member);

  Members& members_;
  Sockets& sockets_;
  Datagrams& datagrams_;
  std::map<std::string, Handler> handlers_;
  std::set<Hash256> seen_;
};

}  // namespace sotto::crowd

#endif  // SOTTO_TOOLS_BENCH_CROWD_QUERIES_H_
