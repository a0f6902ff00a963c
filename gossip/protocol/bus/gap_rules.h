// Decides the gaps that no stream shows. A publisher may have come and gone while this node was
// paused or cut off, or may be unable to open its stream.
//
// Ownership: belongs to the machine, and refers to its subscriptions and peers.
// Threads: none. Errors: none.
#ifndef SOTTO_GOSSIP_PROTOCOL_BUS_GAP_RULES_H_
#define SOTTO_GOSSIP_PROTOCOL_BUS_GAP_RULES_H_

#include <deque>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "gossip/protocol/bus/peer.h"
#include "gossip/protocol/bus/subscriber_queue.h"
#include "gossip/protocol/bus/subscriptions.h"
#include "gossip/protocol/messages.h"
#include "sotto/standing.h"
#include "sotto/time.h"
#include "sotto/topic.h"

namespace sotto::bus {

struct DeliverTopic {
  std::string topic;  // a pattern; empty: to every subscription
  DeliveryRef delivery;
};

class GapRules {
 public:
  GapRules(Subscriptions& subscriptions, std::map<BootId, Peer>& peers)
      : subscriptions_(subscriptions), peers_(peers) {}

  // The parts of DeliverEndedProcesses. The machine must have the current members.
  void OnEnded(Instant now, const EndedProcess& process);
  void OnEndsMissed(Instant now, Duration age);
  // The machine forgets the peer, and has reported the gaps of its end.
  void OnPeerRemoved(Instant now, const Peer& peer);

  // The protocol's events of the same names. The gap comes when the outage ends.
  void OnIsolated() { is_isolated_ = true; }
  void OnMinority() { is_minority_ = true; }
  void OnReconnected(const Standing& standing);
  // A member has said by gossip that its messages do not reach this node.
  void OnUnreachableNotice(const std::string& from);

  // The host was suspended, which `now` does not show. A short suspend causes no gap.
  void OnSuspended(Instant now, Duration lasted);

  std::vector<DeliverTopic> TakeGaps() { return std::exchange(gaps_, {}); }

 private:
  // For every subscription.
  void ReportGap(GapReason reason, const std::string& from = {});
  // The latest time on this node's clock at which something of this age happened.
  Instant TimeOf(Instant now, Duration age) const;

  Subscriptions& subscriptions_;
  std::map<BootId, Peer>& peers_;
  // The last listed peers that were removed. Gaps cover the losses of each until the given time.
  std::map<BootId, Instant> removed_;
  std::deque<BootId> removed_order_;
  // The last suspend that caused no gap, and the total length of those.
  Instant suspended_at_;
  Duration suspended_for_;
  bool is_isolated_ = false;  // its end has not caused a gap yet
  bool is_minority_ = false;  // likewise
  std::vector<DeliverTopic> gaps_;
};

}  // namespace sotto::bus

#endif  // SOTTO_GOSSIP_PROTOCOL_BUS_GAP_RULES_H_
