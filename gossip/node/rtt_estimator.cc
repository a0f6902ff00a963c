#include "gossip/node/rtt_estimator.h"

#include <variant>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "gossip/node/member_errors.h"
#include "gossip/node/node_context.h"
#include "gossip/wire/wire.h"
#include "sotto/coded_error.h"

namespace sotto {

void RttEstimator::Perform(const MeasuredRtt& action) {
  context_.stats().coordinates_rejected += !table_.Observe(SteadyNow(), action.member, action.rtt);
}

void RttEstimator::LearnCoordinate(std::string_view member, std::string_view encoded) {
  context_.stats().coordinates_rejected += !table_.Learn(SteadyNow(), member, encoded);
}

std::string RttEstimator::TakeCoordinate(Instant now, const Packet& packet, size_t bytes) {
  const bool is_due = !last_sent_ || now - *last_sent_ >= kSendEvery;
  const bool has_ack = absl::c_any_of(
      packet.messages, [](const auto& message) { return std::holds_alternative<Ack>(message); });
  const bool fits = bytes + kCoordinateWireSizeMax <= context_.options().packet_bytes_max;
  if (!is_due || !has_ack || !fits) return {};
  last_sent_ = now;
  return EncodeCoordinate(table_.own());
}

void RttEstimator::ForgetUnknownMembers() {
  table_.Retain(
      [this](std::string_view name) { return context_.protocol().Find(name).has_value(); });
}

absl::StatusOr<Duration> RttEstimator::Rtt(std::string_view a, std::string_view b) const {
  for (const std::string_view name : {a, b}) {
    if (name != context_.name() && !context_.protocol().Find(name)) return MemberUnknownError(name);
  }
  if (a == b) return Duration();
  const auto find = [this](std::string_view name) {
    return name == context_.name() ? &table_.own() : table_.Find(name);
  };
  const Coordinate* of_a = find(a);
  const Coordinate* of_b = find(b);
  if (of_a != nullptr && of_b != nullptr) return EstimateRtt(*of_a, *of_b);
  const bool mine = a == context_.name() || b == context_.name();
  if (mine) {
    const std::optional<MemberInfo> other = context_.protocol().Find(a == context_.name() ? b : a);
    if (other && other->rtt) return *other->rtt;
  }
  return CodedError(absl::StatusCode::kUnavailable, codes::kRttUnknown,
                    absl::StrCat(std::string(of_a == nullptr ? a : b),
                                 " has not sent its network coordinate yet; nodes exchange "
                                 "coordinates every ten seconds, one member at a time"));
}

}  // namespace sotto
