// The state file `handled-events.queue`, with the payloads of the queued user events.
//
// An event is appended once, however many queues hold it, and the queues refer to it by its number.
// The file is deleted when no event waits. It is rewritten only when an addition finds it mostly
// obsolete.
// Threads: one call at a time. All calls block on the disk.
// Errors: Read omits what is missing or damaged. Add retries the events of a failed call.
#ifndef SOTTO_GOSSIP_SERVER_HANDLERS_QUEUED_EVENTS_FILE_H_
#define SOTTO_GOSSIP_SERVER_HANDLERS_QUEUED_EVENTS_FILE_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "store/files/state_directory.h"

namespace sotto {
namespace handled {
class WaitingEvent;
}

// A user event in the queues of one or more handlers.
struct QueuedEvent {
  // What it counts toward the limit of all queues.
  size_t bytes() const { return from.size() + name.size() + payload.size() + 128; }

  uint64_t number = 0;
  std::string id;
  std::string from;
  std::string name;
  std::string payload;
  uint64_t lamport = 0;
  bool replayed = false;
  uint64_t file_version = 0;  // of the QueuedEventsFile that has it; only that class uses it
  std::atomic<bool> has_started{false};  // for any handler
  std::atomic<int> queues{0};            // that hold it
};

using QueuedEvents = std::map<uint64_t, std::shared_ptr<QueuedEvent>>;  // by number

std::shared_ptr<QueuedEvent> DecodeQueuedEvent(const handled::WaitingEvent& stored);

class QueuedEventsFile {
 public:
  explicit QueuedEventsFile(StateDirectory directory) : directory_(std::move(directory)) {}

  QueuedEvents Read();
  // `waiting` has each queued event once. Call Add before the queues are stored, and Prune after.
  absl::Status Add(std::span<QueuedEvent* const> waiting);
  void Prune(std::span<QueuedEvent* const> waiting);

 private:
  const StateDirectory directory_;
  // It rises when events are removed, because one of them can return to its queue.
  uint64_t version_ = 1;
  size_t bytes_ = 0;  // of the events in the file
  bool exists_ = false;
  bool has_grown_ = false;  // since the last Prune
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_HANDLERS_QUEUED_EVENTS_FILE_H_
