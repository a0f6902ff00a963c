// The API clients that answer queries. A responder holds a stream open, and gets the queries with
// its names there. Each query has a random id, so only a client that has received it can answer.
//
// All responders for a name get its queries, and the first answer counts. While the operator has a
// responder for a name, applications get none of its queries. If no responder answers, the query
// gets no answer, as after a failed handler.
//
// Ownership: it must outlive its streams. Threads: any; only Answer waits, for the node.
// Invariant: it holds only queries that the node holds too, so the node's limits bound its memory.
#ifndef SOTTO_GOSSIP_SERVER_HANDLERS_API_RESPONDERS_H_
#define SOTTO_GOSSIP_SERVER_HANDLERS_API_RESPONDERS_H_

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "gossip/base/mutex.h"
#include "gossip/server/http/http_handler.h"
#include "sotto/node.h"

namespace sotto {

class ApiResponders {
 public:
  // `wake` is called when a stream has new data, and must not block. While it is null, no
  // responder gets a query.
  void SetListener(std::function<void()> wake);

  // The responder lasts as long as the stream, which begins with `first_event`.
  // QUERY_INVALID, SAID_NAME_RESERVED.
  absl::StatusOr<std::shared_ptr<HttpStream>> Open(const std::vector<std::string>& names,
                                                   bool is_application, std::string first_event);
  // Returns false if no responder gets the query.
  bool Offer(const ReceivedQuery& query);
  // It works after the responder's stream has ended, too. The codes of Node::Answer.
  absl::Status Answer(Node& node, const std::string& id, std::string_view payload);

 private:
  class Stream;
  struct Pending {
    ReceivedQuery query;
    std::string event;  // as the streams send it
  };

  std::vector<Stream*> ReceiversOf(const std::string& name) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  Mutex mutex_;  // also guards the streams' queues
  std::function<void()> wake_ ABSL_GUARDED_BY(mutex_);
  std::set<Stream*> streams_ ABSL_GUARDED_BY(mutex_);
  std::map<std::string, std::shared_ptr<const Pending>> pending_ ABSL_GUARDED_BY(mutex_);  // by id
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_HANDLERS_API_RESPONDERS_H_
