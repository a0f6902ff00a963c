// Exchanges network coordinates on acks, and estimates round trip times from them.
//
// Ownership: refers to the context. Threads: the node's strand. Errors: see Node::Rtt.
#ifndef SOTTO_GOSSIP_NODE_RTT_ESTIMATOR_H_
#define SOTTO_GOSSIP_NODE_RTT_ESTIMATOR_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "gossip/node/coordinate.h"
#include "gossip/protocol/action.h"
#include "gossip/protocol/messages.h"
#include "sotto/time.h"

namespace sotto {

class NodeContext;

class RttEstimator {
 public:
  static constexpr Duration kSendEvery = Duration::Seconds(10);

  RttEstimator(NodeContext& context, uint64_t seed) : context_(context), table_(seed) {}

  void Perform(const MeasuredRtt& action);
  void LearnCoordinate(std::string_view member, std::string_view encoded);
  // This node's coordinate, to piggyback on a packet that has `bytes` so far. Empty unless it is
  // due, the packet has an ack, and there is room.
  std::string TakeCoordinate(Instant now, const Packet& packet, size_t bytes);
  absl::StatusOr<Duration> Rtt(std::string_view a, std::string_view b) const;
  void ForgetUnknownMembers();

 private:
  NodeContext& context_;
  CoordinateTable table_;
  std::optional<Instant> last_sent_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_RTT_ESTIMATOR_H_
