// What sottod needs of a node's topics, because it publishes for other processes: its clients.
//
// Ownership: it belongs to the node. Threads: any; only Drain() waits. Errors: only of that and
// PublishMixed(). After the node has stopped, the other calls do nothing.
#ifndef SOTTO_GOSSIP_BUS_CLIENT_TOPICS_H_
#define SOTTO_GOSSIP_BUS_CLIENT_TOPICS_H_

#include <chrono>
#include <cstddef>
#include <span>
#include <string_view>

#include "absl/status/statusor.h"
#include "sotto/topics.h"

namespace sotto {

class Node;

class ClientTopics : public Topics {
 public:
  // Like PublishBatch(), with a topic for each payload. It stops before the first message whose
  // topic is forbidden or has no room, and returns how many it has published. An error means none.
  virtual absl::StatusOr<size_t> PublishMixed(std::span<const std::string_view> topics,
                                              std::span<const std::string_view> payloads) = 0;
  // Flush() for a stop. It neither reports a dead subscriber nor waits for one.
  virtual absl::Status Drain(std::chrono::milliseconds timeout) = 0;
  // With true, it takes back the promise of Finish(), as a publish does. Finish() then does nothing
  // until a call with false.
  virtual void BlockFinish(bool is_blocked) = 0;
  // Whether that promise stands. Finish() also does nothing once the leave has begun.
  virtual bool IsFinished() = 0;
};

ClientTopics& ClientTopicsOf(Node& node);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_BUS_CLIENT_TOPICS_H_
