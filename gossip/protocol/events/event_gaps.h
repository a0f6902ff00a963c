// Finds user events that this node has missed (docs/internals/protocol.md, Event delivery).
//
// Each event names the Lamport time of its sender's previous event. If that one has not arrived,
// it is overdue. It counts as missed once the store would reject it, or after `patience`.
// Ownership: `store` is borrowed. Threads: none. Errors: none. Memory is bounded.
#ifndef SOTTO_GOSSIP_PROTOCOL_EVENTS_EVENT_GAPS_H_
#define SOTTO_GOSSIP_PROTOCOL_EVENTS_EVENT_GAPS_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>

#include "gossip/protocol/events/event_store.h"
#include "sotto/time.h"

namespace sotto {

class EventGaps {
 public:
  EventGaps(const UserEventStore& store, Duration patience) : store_(store), patience_(patience) {}

  // An event is about to enter the store. `previous` is 0 if no earlier event is expected.
  void OnNew(Instant now, const std::string& sender, uint64_t lamport, uint64_t previous);
  // The store has rejected an event as too old.
  void OnTooOld(Instant now, const std::string& sender, uint64_t lamport);

  // The senders whose events were missed. Events up to `start` were sent before this node joined.
  std::set<std::string> TakeMissed(Instant now, uint64_t start);
  Instant NextDue() const;
  // The highest Lamport time seen from the sender, or 0.
  uint64_t Newest(const std::string& sender) const;

 private:
  static constexpr size_t kSendersMax = 4'096;
  static constexpr size_t kOverdueMax = 1'024;

  void NoteNewest(const std::string& sender, uint64_t lamport);

  const UserEventStore& store_;
  const Duration patience_;
  std::map<std::string, uint64_t> newest_;
  std::map<std::pair<std::string, uint64_t>, Instant> overdue_;  // the value is the deadline
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_EVENTS_EVENT_GAPS_H_
