// Decides when a state digest that differs from this node's is worth a sync.
//
// Digests differ for a moment after every write. A difference therefore counts only if this node's
// digest stays unchanged for `settle`, or once in `busy_period` while documents keep changing.
// A sync without new data pauses only that member and that digest. A member that invents digests
// or is unreachable therefore causes little work, and does not delay syncs with the others.
// Ownership: a value. Threads: none. Errors: none.
#ifndef SOTTO_GOSSIP_PROTOCOL_STATE_REPAIR_SCHEDULE_H_
#define SOTTO_GOSSIP_PROTOCOL_STATE_REPAIR_SCHEDULE_H_

#include <cstdint>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "sotto/time.h"

namespace sotto {

class RepairSchedule {
 public:
  struct Limits {
    Duration settle;
    Duration busy_period;
    Duration backoff_max;
  };

  RepairSchedule(Limits limits, Instant now) : limits_(limits), changed_at_(now) {}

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
  void ResetDemandBackoff() { demand_backoff_.failures = 0; }

  // Whether the member's last digest differed. Only recent digests are kept.
  bool Differs(uint32_t member) const;
  // The sync that TakeDue asked for goes to this member, so Finished pauses this member.
  void Redirect(uint32_t member);
  void ForgetDigests() { differing_.clear(); }

 private:
  struct Difference {
    uint32_t member = 0;
    std::optional<uint64_t> digest;  // nothing if the sync was demanded
    Instant since;
    bool is_urgent = false;
  };

  struct Backoff {
    Instant until;
    int failures = 0;  // consecutive syncs without new data
  };
  using Backoffs = std::map<uint64_t, Backoff>;

  void Extend(Backoff& backoff, Instant now) const;
  // Whether differences have gone unchecked for a whole busy period.
  bool IsOverdue(Instant now) const;

  const Limits limits_;
  uint64_t own_ = 0;
  Instant changed_at_;
  std::optional<Difference> difference_;
  Instant differing_since_ = Instant::Never();
  std::vector<std::pair<uint32_t, uint64_t>> differing_;  // member and digest, oldest first
  Difference taken_;                                      // by the last TakeDue
  Backoff demand_backoff_;
  Backoffs by_member_;
  Backoffs by_digest_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_STATE_REPAIR_SCHEDULE_H_
