// The events that wait for one handler, in their order, with the limits on them.
//
// Ownership: queues share their jobs. `all_bytes` must outlive the queue.
// Threads: not safe, but queues that share jobs and `all_bytes` may run on different threads.
// Errors: none.
#ifndef SOTTO_GOSSIP_SERVER_HANDLERS_HANDLER_QUEUE_H_
#define SOTTO_GOSSIP_SERVER_HANDLERS_HANDLER_QUEUE_H_

#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "gossip/server/handlers/queued_events_file.h"

namespace sotto {

using HandlerVariables = std::vector<std::pair<std::string, std::string>>;

// One event for one or several handlers.
struct HandlerJob {
  // Whether it outlasts a restart.
  bool is_stored() const { return user_event != nullptr || is_notice; }

  std::string what;  // as for TriggerMatches
  bool may_batch = false;
  bool is_notice = false;  // of missed events
  std::shared_ptr<const HandlerVariables> node_variables{};
  // A user event has neither of these two, because many can wait.
  HandlerVariables variables{};
  std::string input{};
  size_t count = 1;
  std::chrono::steady_clock::time_point deadline = std::chrono::steady_clock::time_point::max();
  std::function<void(std::string payload)> answer{};  // null: not a query
  std::shared_ptr<QueuedEvent> user_event{};          // null: not a user event
};
using HandlerJobRef = std::shared_ptr<const HandlerJob>;

class HandlerQueue {
 public:
  // For the user events of all queues. The owner of the queues enforces it.
  static constexpr size_t kAllBytesMax = size_t{16} << 20;
  // For member events and queries, unless the handler has its own limit.
  static constexpr size_t kUnstoredMax = 256;

  // `all_bytes` counts each user event once, as long as any queue holds it.
  explicit HandlerQueue(std::atomic<size_t>* all_bytes) : all_bytes_(all_bytes) {}
  ~HandlerQueue();
  HandlerQueue(const HandlerQueue&) = delete;
  HandlerQueue& operator=(const HandlerQueue&) = delete;

  // `limit` is the handler's setting. A notice needs no room.
  bool HasRoomFor(const HandlerJob& job, std::optional<int64_t> limit) const;
  // A notice is ignored while another one waits.
  void Push(HandlerJobRef job, bool is_first = false);
  // Null if no job waits. `batch` merges the job with the like ones that follow it.
  HandlerJobRef Pop(bool skips_stored, bool batch);
  void DropNewestUserEvent();
  // Returns the number of user events that it dropped.
  size_t KeepOnly(const std::function<bool(const HandlerJob&)>& keeps);

  const std::deque<HandlerJobRef>& jobs() const { return jobs_; }
  size_t bytes() const { return bytes_; }

 private:
  size_t unstored() const { return jobs_.size() - user_events_ - (has_notice_ ? 1 : 0); }
  void Uncount(const HandlerJob& job);

  std::atomic<size_t>* const all_bytes_;
  std::deque<HandlerJobRef> jobs_;
  size_t user_events_ = 0;
  size_t bytes_ = 0;  // of the user events
  bool has_notice_ = false;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_HANDLERS_HANDLER_QUEUE_H_
