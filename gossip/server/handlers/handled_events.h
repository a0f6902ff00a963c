// The content of the state file `handled-events`: the user events that this host has seen, those
// from before its first join, and the runs that wait in each handler's queue.
//
// Peers send recent events again after every restart. The record is bounded like their event store,
// with a margin, so it covers every event that a peer can still send. Events are identified by
// their hashes, because Lamport times start again when all members restart.
// Threads: not safe. It does no I/O. Errors: none; a line that it cannot parse is ignored.
#ifndef SOTTO_GOSSIP_SERVER_HANDLERS_HANDLED_EVENTS_H_
#define SOTTO_GOSSIP_SERVER_HANDLERS_HANDLED_EVENTS_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "gossip/protocol/events/event_store.h"
#include "gossip/server/config/handlers.h"
#include "sotto/said.h"

namespace sotto {

// A user event in the queues of one or more handlers.
struct QueuedEvent {
  std::string id;
  std::string from;
  std::string name;
  std::string payload;
  uint64_t lamport = 0;
  bool replayed = false;
  std::atomic<bool> has_started{false};  // for any handler
};

std::shared_ptr<QueuedEvent> ToQueuedEvent(const UserEvent& event);

struct HandlerQueue {
  HandlerConfig handler;  // only `on` and `run` are stored
  std::vector<std::shared_ptr<QueuedEvent>> events;
  size_t omitted = 0;  // events that did not fit in the file
};

class HandledEvents {
 public:
  static constexpr size_t kPerSenderMax = 2 * UserEventStore::kPerOriginMax;
  static constexpr size_t kEventsMax = 4 * UserEventStore::kEventsMax;
  // The longest queue fits, and the file stays below the limit of StateDirectory::Read.
  static constexpr size_t kQueuedBytesMax = size_t{16} << 20;

  enum class Verdict : uint8_t {
    kNew,
    kBeforeJoin,
    kUnmatched,  // no handler matched when it first arrived
    kHandled,
  };

  // `is_joining`: the host's first join is still to come.
  explicit HandledEvents(bool is_joining = false)
      : is_joining_(is_joining), takes_history_(is_joining) {}

  static HandledEvents Decode(std::string_view body, std::vector<HandlerQueue>* queues);
  std::string Encode(const std::vector<HandlerQueue>& queues) const;

  // `is_own`: the sender has this host's name.
  Verdict Judge(const UserEvent& event, bool is_own = false) const;
  void Add(const UserEvent& event, bool is_handled, bool is_before_join = false);
  // The names of the handled events that arrived after this one first did.
  std::set<std::string> HandledAfter(const UserEvent& event) const;
  // Takes the events that a member held when this process joined. Returns false, and does nothing,
  // if the host had joined before this process started.
  bool AddJoinHistory(std::span<const Hash256> ids);

 private:
  struct Seen {
    std::string id;
    std::string from;
    bool is_handled = false;
    bool is_before_join = false;
    std::string name{};
  };

  bool is_joining_;
  bool takes_history_;
  std::set<std::string> before_join_;
  std::deque<Seen> seen_;  // oldest first
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_HANDLERS_HANDLED_EVENTS_H_
