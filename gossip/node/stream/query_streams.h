// Carries agent queries and their answers over streams: as the sender, a relay or the member
// (docs/internals/protocol.md, Queries over streams).
//
// Ownership: refers to the parts that it is given. Threads: the node's strand.
// Errors: a failed stream gives no answer, and the query reports the member as silent.
#ifndef SOTTO_GOSSIP_NODE_STREAM_QUERY_STREAMS_H_
#define SOTTO_GOSSIP_NODE_STREAM_QUERY_STREAMS_H_

#include <boost/asio/awaitable.hpp>
#include <list>
#include <memory>
#include <set>
#include <string>

#include "absl/status/status.h"
#include "gossip/protocol/action.h"
#include "gossip/wire/wire.h"

namespace sotto {

class Conversation;
class Dialer;
struct SessionParts;

class QueryStreams {
 public:
  QueryStreams(const SessionParts& sessions, const Dialer& dialer)
      : sessions_(sessions), dialer_(dialer) {}

  // While too many streams are open, the action waits for as long as its answer is needed.
  void Perform(const SendStreamQuery& action);
  // Replies to a request on an incoming stream. An error ends that stream.
  boost::asio::awaitable<absl::Status> Serve(std::shared_ptr<Conversation> talk,
                                             StreamQuery request);

 private:
  void StartWaiting();

  const SessionParts& sessions_;
  const Dialer& dialer_;
  std::list<SendStreamQuery> waiting_;
  std::multiset<std::string> open_;  // the peer of each stream that Perform has opened
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_STREAM_QUERY_STREAMS_H_
