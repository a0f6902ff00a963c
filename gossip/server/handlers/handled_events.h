// The content of the state file `handled-events`: the user events that this host has seen, those
// from before its first join, and each handler's triggers and queue. It holds no payloads.
//
// Peers send recent events again after every restart. The record is bounded like their event store,
// with a margin, so it covers every event that a peer can still send. Events are identified by
// their hashes, because Lamport times start again when all members restart. The host also numbers
// them in the order of their arrival.
// Threads: not safe. It does no I/O. Errors: none; a line that it cannot parse is ignored.
#ifndef SOTTO_GOSSIP_SERVER_HANDLERS_HANDLED_EVENTS_H_
#define SOTTO_GOSSIP_SERVER_HANDLERS_HANDLED_EVENTS_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "gossip/protocol/events/event_store.h"
#include "gossip/server/config/handlers.h"
#include "gossip/server/handlers/queued_events_file.h"
#include "sotto/said.h"

namespace sotto {

// `what` is as for TriggerMatches.
bool HasTriggerFor(const std::vector<std::string>& triggers, std::string_view what);

// Which past events a handler may run for. It passes to the handler's successor.
struct HandlerPast {
  // With `history`, it runs no event twice, and no old one after a live one or a restart.
  bool Excludes(uint64_t number) const { return number <= floor || above_floor.contains(number); }
  void Take(uint64_t number, bool is_live);

  uint64_t newest = 0;  // the highest arrival number that it has taken
  // These two are not stored. A replay is not in the order of arrival, so it leaves the floor.
  uint64_t floor = 0;
  std::set<uint64_t> above_floor{};
  // If set, replayed events need one of these triggers too. The handler's others may be newer than
  // an event that a crash has kept out of the record.
  std::optional<std::vector<std::string>> replay_on{};
  bool has_logged_skip = false;  // not stored
};

struct StoredHandler {
  HandlerConfig config;  // only `on` and `run` are stored
  HandlerPast past{};
  std::vector<std::shared_ptr<QueuedEvent>> events{};
  std::string notice{};  // the input of its pending run for node_events_missed, if any
  size_t lost = 0;       // after Decode: queued events without a payload
};

struct StoredHandlers {
  std::vector<StoredHandler> list{};
  // False after Decode of a backup, or of an earlier release's file. It lists only queues.
  bool has_triggers = true;
  // The boot number of the process that stored all events at its stop, or 0.
  uint32_t stopped_boot = 0;
};

class HandledEvents {
 public:
  static constexpr size_t kPerSenderMax = 2 * UserEventStore::kPerOriginMax;
  static constexpr size_t kEventsMax = 4 * UserEventStore::kEventsMax;

  static HandledEvents Decode(std::string_view body, const QueuedEvents& payloads,
                              StoredHandlers* handlers);
  std::string Encode(const StoredHandlers& handlers) const;

  // Notes that the host's first join is still to come.
  void ExpectJoin() { is_joining_ = takes_history_ = true; }
  // Takes the events that a member held when this process joined. Returns false, and does nothing,
  // if the host had joined before this process started.
  bool AddJoinHistory(std::span<const UserEvent> events);
  // Whether a member that holds these events may have dropped some that this host has never seen.
  bool MayHaveMissed(std::span<const UserEvent> events) const;

  bool HasSeen(const UserEvent& event) const { return Find(event) != nullptr; }
  // Whether the event has arrived before, or precedes the first join.
  // `is_own`: the sender has this host's name.
  bool IsOld(const UserEvent& event, bool is_own = false) const;
  // Returns the number of the event's first arrival.
  uint64_t Add(const UserEvent& event);
  // Notes that handlers take an added event, and returns it for their queues.
  std::shared_ptr<QueuedEvent> Take(const UserEvent& event, bool is_old);

  // A handler's triggers change. No handler may repeat what it has run under the dropped ones.
  void Close(const std::vector<std::string>& before, const std::vector<std::string>& after);
  // Whether the event with this number is closed, or a later one that matches these triggers.
  bool IsClosed(uint64_t number, const std::vector<std::string>& triggers) const;

 private:
  struct Seen {
    std::string id;
    std::string from;
    std::string name;
    uint64_t number = 0;
    bool is_taken = false;
    bool is_old = false;  // when it was taken
    bool is_closed = false;
    std::weak_ptr<QueuedEvent> queued{};
  };

  const Seen* Find(const UserEvent& event) const;
  void LinkQueues(const StoredHandlers& handlers);

  bool is_joining_ = false;
  bool takes_history_ = false;
  std::set<std::string> before_join_;
  std::deque<Seen> seen_;  // oldest first
  uint64_t last_number_ = 0;
  uint64_t last_decoded_ = 0;  // the numbers up to here are from earlier processes
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_HANDLERS_HANDLED_EVENTS_H_
