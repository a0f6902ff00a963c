// Measures the delivery of user events in a simulated cluster, with direct delivery or with gossip.
//
// Ownership: EventTrials owns its world. Threads: none.
// Errors: a broken invariant or a second delivery fails the world, and `failure` describes it.
#ifndef SOTTO_TESTS_SIM_EVENT_TRIALS_H_
#define SOTTO_TESTS_SIM_EVENT_TRIALS_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "gossip/testing/world.h"
#include "sotto/time.h"

namespace sotto::sim {

// For kGossip, one member lacks the capability, so the production code falls back.
enum class EventDesign : uint8_t { kGossip, kDirect };

enum class EventFault : uint8_t {
  kNone,
  kOneWayLink,      // nothing passes from the sender to one member
  kNoUdp,           // one member neither sends nor receives datagrams
  kUnlistedMember,  // all but the sender list a new member
  kSenderCrashes,   // 1 ms after it sends
  kSenderLeaves,    // at once after it sends
};
inline constexpr std::array kEventFaults = {EventFault::kNone,          EventFault::kOneWayLink,
                                            EventFault::kNoUdp,         EventFault::kUnlistedMember,
                                            EventFault::kSenderCrashes, EventFault::kSenderLeaves};
std::string_view ToString(EventFault fault);

struct EventFigures {
  // The delay within which this share of `delays` lies, or zero if there is none.
  Duration Delay(size_t per_mille) const;

  std::vector<Duration> delays;  // of the deliveries within the observed time, sorted
  size_t missing = 0;            // deliveries that had not happened by its end
  uint64_t statement_bytes = 0;  // in datagrams during that time; also membership statements
};

class EventTrials {
 public:
  // Each trial watches its event for the time `observed`.
  EventTrials(EventDesign design, uint32_t members, uint64_t seed,
              Duration observed = Duration::Seconds(5));

  // Sends `trials` events from random members. The cluster recovers after each.
  EventFigures Run(EventFault fault, int loss_percent, int trials);
  // Empty unless the world has failed.
  std::string failure() const { return world_.failed() ? world_.Report() : ""; }

 private:
  void RunTrial(EventFault fault, int loss_percent, EventFigures& figures);
  void JoinUnseenBy(uint32_t joiner, uint32_t sender);
  void DropDatagramsOf(uint32_t member, const LinkQuality& others);
  void Observe(const std::string& event, uint32_t sender, EventFigures& figures);
  void Recover();

  World world_;
  const Duration observed_;
  int events_ = 0;
};

}  // namespace sotto::sim

#endif  // SOTTO_TESTS_SIM_EVENT_TRIALS_H_
