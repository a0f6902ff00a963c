// Decides when a state digest that differs from this node's is worth a sync.
//
// Digests differ for a moment after every write. A difference therefore counts only if this node's
// digest stays unchanged for `settle`, or once in `busy_period` while documents keep changing.
// Syncs that bring nothing back off, so a member that invents digests causes little work.
// Ownership: a value. Threads: none. Errors: none.
#ifndef SOTTO_GOSSIP_PROTOCOL_STATE_REPAIR_SCHEDULE_H_
#define SOTTO_GOSSIP_PROTOCOL_STATE_REPAIR_SCHEDULE_H_

#include <cstdint>
#include <optional>

#include "gossip/base/time.h"

namespace sotto {

class RepairSchedule {
 public:
  struct Limits {
    Duration settle;
    Duration busy_period;
    Duration backoff_max;
  };

  RepairSchedule(Limits limits, Instant now)
      : limits_(limits), changed_at_(now), not_before_(now) {}

  void NoteOwn(Instant now, uint64_t digest);
  // An urgent difference counts even while documents keep changing.
  void NoteTheirs(Instant now, uint32_t member, uint64_t digest, bool is_urgent);
  // Asks for a sync with `member` as soon as the backoff allows.
  void Demand(Instant now, uint32_t member);
  void CancelDemand();

  Instant NextDue() const;
  // The member to sync with now, if any.
  std::optional<uint32_t> TakeDue(Instant now);
  // A sync that TakeDue asked for has ended.
  void Finished(Instant now, bool learned);
  void ResetBackoff() { fruitless_ = 0; }

 private:
  struct Difference {
    uint32_t member = 0;
    std::optional<uint64_t> digest;  // nothing if the sync was demanded
    Instant since;
    bool is_urgent = false;
  };

  // Whether differences have gone unchecked for a whole busy period.
  bool IsOverdue(Instant now) const;

  const Limits limits_;
  uint64_t own_ = 0;
  Instant changed_at_;
  std::optional<Difference> difference_;
  Instant differing_since_ = Instant::Never();
  Instant not_before_;
  int fruitless_ = 0;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_STATE_REPAIR_SCHEDULE_H_
