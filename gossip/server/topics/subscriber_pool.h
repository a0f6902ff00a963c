// The topic subscriptions of one socket. It limits their number, and the memory of messages that
// have left a subscription's queue but are not written to its client yet.
//
// Ownership: shared with its streams. Threads: the HTTP server's; any thread may call AddNotes().
// Errors: see CheckRoom().
#ifndef SOTTO_GOSSIP_SERVER_TOPICS_SUBSCRIBER_POOL_H_
#define SOTTO_GOSSIP_SERVER_TOPICS_SUBSCRIBER_POOL_H_

#include <atomic>
#include <cstddef>
#include <functional>
#include <list>
#include <memory>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "absl/status/status.h"
#include "gossip/server/admin/client_limits.h"
#include "gossip/server/http/http_handler.h"
#include "sotto/health_note.h"
#include "sotto/topics.h"

namespace sotto {

class SubscriberPool : public std::enable_shared_from_this<SubscriberPool> {
 public:
  explicit SubscriberPool(size_t limit = kSubscriptionsMin) : limit_(limit) {}

  size_t size() const { return size_; }
  // UNAVAILABLE API_BUSY at the limit.
  absl::Status CheckRoom() const;
  // The subscription counts until the stream is destroyed. `wake` must schedule HttpCall::Pump().
  std::shared_ptr<HttpStream> Add(std::unique_ptr<TopicSubscription> subscription,
                                  bool names_topics, std::function<void()> wake);
  void AddNotes(std::string_view socket, std::vector<HealthNote>* notes) const;

 private:
  class Stream;

  const size_t limit_;
  std::atomic<size_t> size_{0};
  std::list<Stream*> holders_;  // streams with unwritten messages, the longest stalled first
  std::unordered_map<const void*, size_t> holds_;  // by batch, so that a shared one counts once
  size_t held_bytes_ = 0;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_TOPICS_SUBSCRIBER_POOL_H_
