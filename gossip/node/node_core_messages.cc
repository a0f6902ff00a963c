// What members say to each other beside the protocol: messages, datagrams, pings, and where they
// lie.
#include <algorithm>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/steady_timer.hpp>
#include <utility>

#include "absl/strings/str_cat.h"
#include "gossip/base/coded_error.h"
#include "gossip/node/node_core.h"

namespace sotto {

namespace asio = boost::asio;
using boost::system::error_code;

namespace {

constexpr size_t kPingWaitsMax = 64;
constexpr Duration kCoordinateEvery = Duration::Seconds(10);

absl::Status Unknown(std::string_view member) {
  return CodedError(absl::StatusCode::kNotFound, "MEMBER_UNKNOWN",
                    absl::StrCat("there is no member named \"", std::string(member), "\""));
}

absl::Status IsSelf(std::string_view what) {
  return CodedError(absl::StatusCode::kFailedPrecondition, "MEMBER_IS_SELF",
                    absl::StrCat("a node cannot ", std::string(what), " itself"));
}

absl::Status DatagramStatus(const SayResult& result, size_t bytes) {
  switch (result.verdict) {
    case SayVerdict::kOk:
      return absl::OkStatus();
    case SayVerdict::kTooLarge:
      return CodedError(
          absl::StatusCode::kInvalidArgument, "DATAGRAM_TOO_LARGE",
          absl::StrCat("the datagram is ", bytes, " bytes long; the limit on this node is ",
                       result.payload_max));
    case SayVerdict::kRateLimited:
      return CodedError(absl::StatusCode::kResourceExhausted, "DATAGRAM_RATE_LIMITED",
                        absl::StrCat("too many datagrams to this member; try again in ",
                                     result.wait.millis() + 1, " ms"));
    case SayVerdict::kNotReady:
      return CodedError(absl::StatusCode::kFailedPrecondition, "NODE_NOT_READY",
                        "the datagram was not sent: this node has not announced itself to the "
                        "cluster yet, or has left");
    default:
      return CodedError(absl::StatusCode::kUnavailable, "MEMBER_UNREACHABLE",
                        "the message was not delivered: the member is not alive");
  }
}

}  // namespace

StatementRef NodeCore::AliveOf(const MemberInfo& member) const {
  if (StatementRef alive = protocol_->FindBoot(member.claims->boot_id)) return alive;
  return member.owner && member.owner->alive ? member.owner : nullptr;
}

// ---- messages -----------------------------------------------------------------------------------

void NodeCore::Send(std::string_view member, std::string payload, std::chrono::milliseconds timeout,
                    std::function<void(absl::Status)> done) {
  if (member == options_.name) return done(IsSelf("send a message to"));
  const std::optional<MemberInfo> info = protocol_->Find(member);
  if (!info) return done(Unknown(member));
  if (payload.size() > kMessageBytesMax) {
    return done(CodedError(absl::StatusCode::kInvalidArgument, "MESSAGE_TOO_LARGE",
                           absl::StrCat("the message is ", payload.size(),
                                        " bytes long; the limit is ", kMessageBytesMax)));
  }
  outboxes_->Send(std::string(member), std::move(payload), timeout, std::move(done));
}

absl::StatusOr<StreamTarget> NodeCore::Locate(const std::string& member) const {
  const std::optional<MemberInfo> info = protocol_->Find(member);
  const StatementRef alive = info ? AliveOf(*info) : nullptr;
  if (!alive || info->state > MemberState::kSuspect) {
    return absl::UnavailableError("the member is not alive");
  }
  return TargetOf(*alive);
}

absl::Status NodeCore::SendDatagram(std::string_view member, std::string_view payload) {
  if (stopped_) return DatagramStatus({.verdict = SayVerdict::kNotReady}, 0);
  if (member == options_.name) return IsSelf("send a datagram to");
  if (!protocol_->Find(member)) return Unknown(member);
  const SayResult result = protocol_->SendDatagram(Now(), member, payload);
  Pump();
  return DatagramStatus(result, payload.size());
}

void NodeCore::Perform(const DeliverDatagram& action) {
  stats_.datagrams_dropped += !datagrams_.Deliver({action.from, action.payload});
}

// ---- pings --------------------------------------------------------------------------------------

void NodeCore::Ping(std::string_view member, std::chrono::milliseconds timeout,
                    std::function<void(absl::StatusOr<PingResult>)> done) {
  if (member == options_.name) return done(IsSelf("ping"));
  const std::optional<MemberInfo> info = protocol_->Find(member);
  if (!info) return done(Unknown(member));
  if (pings_.size() >= kPingWaitsMax) {
    return done(CodedError(
        absl::StatusCode::kResourceExhausted, "PINGS_EXHAUSTED",
        absl::StrCat(pings_.size(), " pings are already in progress, which is the limit")));
  }
  const auto wait = std::make_shared<PingWait>(
      PingWait{{}, false, 0, asio::steady_timer(executor_, timeout), std::move(done)});
  pings_[next_ping_++] = wait;
  wait->timer.async_wait([weak = weak_from_this(), wait](const error_code& ec) {
    const auto self = weak.lock();
    if (!ec && self) self->FinishPing(wait, true);
  });
  wait->nonce = protocol_->PingMember(Now(), member);
  const StatementRef alive = AliveOf(*info);
  if (!alive) {
    wait->tcp_over = true;
  } else {
    asio::co_spawn(executor_, RunStreamPing(shared_from_this(), executor_, TargetOf(*alive), 1),
                   [weak = weak_from_this(), wait](const std::exception_ptr& error,
                                                   const StreamPingResult& result) {
                     const auto self = weak.lock();
                     if (!self) return;
                     wait->tcp_over = true;
                     if (!error) wait->result.tcp = result.rtt;
                     self->FinishPing(wait, false);
                   });
  }
  Pump();
  FinishPing(wait, false);
}

// Over when both have come to an end, or none is waited for any longer.
void NodeCore::FinishPing(const std::shared_ptr<PingWait>& wait, bool late) {
  const bool udp_over = wait->result.udp.has_value() || wait->nonce == 0;
  if (!wait->done || (!late && !(udp_over && wait->tcp_over))) return;
  wait->timer.cancel();
  std::erase_if(pings_, [&](const auto& entry) { return entry.second == wait; });
  std::exchange(wait->done, nullptr)(wait->result);
}

void NodeCore::Perform(const PingAnswered& action) {
  for (const auto& [number, wait] : pings_) {
    if (wait->nonce != action.nonce) continue;
    wait->result.udp = action.rtt;
    const std::shared_ptr<PingWait> held = wait;
    return FinishPing(held, false);
  }
}

// ---- coordinates --------------------------------------------------------------------------------

void NodeCore::Perform(const MeasuredRtt& action) {
  stats_.coordinates_rejected += !coordinates_->Observe(Now(), action.member, action.rtt);
}

std::string NodeCore::TakeCoordinate(const Packet& packet, size_t bytes) {
  const Instant now = Now();
  const bool due = !coordinate_ever_told_ || now - coordinate_told_ >= kCoordinateEvery;
  const bool answers = std::any_of(packet.messages.begin(), packet.messages.end(),
                                   [](const auto& m) { return std::holds_alternative<Ack>(m); });
  if (!due || !answers || bytes + kCoordinateWireSizeMax > options_.protocol.packet_bytes_max) {
    return {};
  }
  coordinate_ever_told_ = true;
  coordinate_told_ = now;
  return EncodeCoordinate(coordinates_->own());
}

absl::StatusOr<Duration> NodeCore::Rtt(std::string_view a, std::string_view b) const {
  for (const std::string_view name : {a, b}) {
    if (name != options_.name && !protocol_->Find(name)) return Unknown(name);
  }
  if (a == b) return Duration();
  const auto find = [this](std::string_view name) {
    return name == options_.name ? &coordinates_->own() : coordinates_->Find(name);
  };
  const Coordinate* of_a = find(a);
  const Coordinate* of_b = find(b);
  if (of_a != nullptr && of_b != nullptr) return EstimateRtt(*of_a, *of_b);
  const bool mine = a == options_.name || b == options_.name;
  if (mine) {
    const std::optional<MemberInfo> other = protocol_->Find(a == options_.name ? b : a);
    if (other && other->rtt) return *other->rtt;
  }
  return CodedError(absl::StatusCode::kUnavailable, "RTT_UNKNOWN",
                    absl::StrCat(std::string(of_a == nullptr ? a : b),
                                 " has not sent its network coordinate yet; nodes exchange "
                                 "coordinates every ten seconds, one member at a time"));
}

}  // namespace sotto
