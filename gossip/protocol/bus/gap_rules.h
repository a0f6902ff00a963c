// Decides the gaps that no stream shows. A publisher may have come and gone while this node was
// paused or cut off, or may be unable to open its stream.
//
// Ownership: belongs to the machine, and refers to its subscriptions. Threads: none. Errors: none.
#ifndef SOTTO_GOSSIP_PROTOCOL_BUS_GAP_RULES_H_
#define SOTTO_GOSSIP_PROTOCOL_BUS_GAP_RULES_H_

#include <string>
#include <utility>
#include <vector>

#include "gossip/base/time.h"
#include "gossip/protocol/bus/subscriber_queue.h"
#include "gossip/protocol/bus/subscriptions.h"
#include "gossip/protocol/bus/topic.h"
#include "gossip/protocol/standing.h"

namespace sotto::bus {

struct DeliverTopic {
  std::string topic;  // a pattern; empty: to every subscription
  DeliveryRef delivery;
};

class GapRules {
 public:
  explicit GapRules(const Subscriptions& subscriptions) : subscriptions_(subscriptions) {}

  // The protocol's events of the same names. The gap comes when the outage ends.
  void OnIsolated() { is_isolated_ = true; }
  void OnMinority() { is_minority_ = true; }
  void OnReconnected(const Standing& standing);
  // A member has said by gossip that its messages do not reach this node.
  void OnUnreachableNotice(const std::string& from);

  // The process did not run for this long. Step() detects the pauses that the node's clock shows.
  void OnPause(Instant now, Duration lasted);
  void Step(Instant now);
  // Returns the time of the next step, which is `next` or earlier. A much later step shows a pause.
  Instant ScheduleStep(Instant now, Instant next);

  std::vector<DeliverTopic> TakeGaps() { return std::exchange(gaps_, {}); }

 private:
  // For every subscription.
  void ReportGap(GapReason reason, const std::string& from = {});

  const Subscriptions& subscriptions_;
  bool is_isolated_ = false;                  // its end has not caused a gap yet
  bool is_minority_ = false;                  // likewise
  Instant step_at_ = Instant::Never();        // the result of ScheduleStep()
  Instant second_gap_at_ = Instant::Never();  // of the last pause
  std::vector<DeliverTopic> gaps_;
};

}  // namespace sotto::bus

#endif  // SOTTO_GOSSIP_PROTOCOL_BUS_GAP_RULES_H_
