#include "gossip/node/app_messaging.h"

#include <boost/asio/steady_timer.hpp>
#include <optional>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "gossip/base/status_macros.h"
#include "gossip/node/member_errors.h"
#include "gossip/node/node_context.h"
#include "gossip/node/stream/bus_streams.h"
#include "gossip/node/stream/dialer.h"
#include "sotto/coded_error.h"
#include "sotto/said.h"

namespace sotto {
namespace {

constexpr size_t kPendingPingsMax = 64;

absl::Status DatagramStatus(const SayResult& result, size_t bytes) {
  switch (result.verdict) {
    case SayVerdict::kOk:
      return absl::OkStatus();
    case SayVerdict::kTooLarge:
      return CodedError(
          absl::StatusCode::kInvalidArgument, codes::kDatagramTooLarge,
          absl::StrCat("the datagram is ", bytes, " bytes long; the limit on this node is ",
                       result.payload_max));
    case SayVerdict::kRateLimited:
      return CodedError(absl::StatusCode::kResourceExhausted, codes::kDatagramRateLimited,
                        absl::StrCat("too many datagrams to this member; try again in ",
                                     result.wait.millis() + 1, " ms"));
    case SayVerdict::kNotReady:
      return CodedError(absl::StatusCode::kFailedPrecondition, codes::kNodeNotReady,
                        "the datagram was not sent: this node has not announced itself to the "
                        "cluster yet, or has left");
    default:
      return CodedError(absl::StatusCode::kUnavailable, codes::kMemberUnreachable,
                        "the message was not delivered: the member is not alive");
  }
}

// The Alive with the member's addresses. Null if the member has sent none.
StatementRef AliveOf(const Protocol& protocol, const MemberInfo& member) {
  if (StatementRef alive = protocol.FindBoot(member.claims->boot_id)) return alive;
  return member.owner && member.owner->alive ? member.owner : nullptr;
}

}  // namespace

struct AppMessaging::PendingPing {
  boost::asio::steady_timer timer;
  PingCallback done;  // null once it has been called
  PingResult result;
  uint64_t udp_nonce = 0;  // 0: no UDP ping was sent
  bool is_tcp_finished = false;
};

AppMessaging::AppMessaging(NodeContext& context, Dialer& dialer, BusStreams& bus,
                           const InternalNodeOptions& options)
    : context_(context),
      dialer_(dialer),
      bus_(bus),
      datagrams_(context.runner(), options.on_datagram),
      on_lease_datagram_(options.on_lease_datagram) {}

AppMessaging::~AppMessaging() = default;

absl::Status AppMessaging::Send(std::string_view member, std::string payload,
                                std::chrono::milliseconds timeout,
                                std::function<void(absl::Status)> done) {
  const std::optional<MemberInfo> info = context_.protocol().Find(member);
  SOTTO_RETURN_IF_ERROR(CheckSend(member, info, payload.size()));
  SOTTO_RETURN_IF_ERROR(context_.CheckOwnRule(Permission::kMessage, member));
  bus_.CheckOutbound(info->claims->boot_id);
  return bus_.driver().Send(*info, std::move(payload), timeout,
                            [this, done = std::move(done)](absl::Status status) {
                              NodeStats& stats = context_.stats();
                              ++(status.ok() ? stats.messages_delivered : stats.messages_failed);
                              done(std::move(status));
                            });
}

absl::Status AppMessaging::SendAsync(std::string_view member, std::string payload,
                                     std::chrono::milliseconds timeout,
                                     std::function<void(absl::Status)> done) {
  if (!done) return Send(member, std::move(payload), timeout, [](const absl::Status&) {});
  auto report = [runner = context_.runner(), owed = owed_callbacks_,
                 done = std::move(done)](const absl::Status& status) {
    if (absl::IsCancelled(status)) return;  // the node is being destroyed
    runner->PostCall([owed, done, status] {
      const absl::Cleanup count = [&owed] { --*owed; };  // `done` may throw
      done(status);
    });
  };
  SOTTO_RETURN_IF_ERROR(Send(member, std::move(payload), timeout, std::move(report)));
  ++*owed_callbacks_;
  return absl::OkStatus();
}

absl::Status AppMessaging::SendDatagram(std::string_view member, std::string_view payload) {
  if (context_.stopped()) return DatagramStatus({.verdict = SayVerdict::kNotReady}, 0);
  if (member == context_.name()) return MemberIsSelfError("send a datagram to");
  if (!context_.protocol().Find(member)) return MemberUnknownError(member);
  SOTTO_RETURN_IF_ERROR(context_.CheckOwnRule(Permission::kMessage, member));
  const SayResult result = context_.protocol().SendDatagram(SteadyNow(), member, payload);
  context_.RunActions();
  return DatagramStatus(result, payload.size());
}

void AppMessaging::Perform(const DeliverDatagram& action) {
  if (!datagrams_.Deliver({action.from, action.payload})) ++context_.stats().datagrams_dropped;
}

void AppMessaging::SendLeaseDatagram(std::string_view member, std::string payload) {
  if (context_.stopped()) return;
  context_.protocol().SendLeaseDatagram(SteadyNow(), member, std::move(payload));
  context_.RunActions();
}

void AppMessaging::Perform(const DeliverLeaseDatagram& action) {
  if (on_lease_datagram_) on_lease_datagram_(action.from, action.payload);
}

void AppMessaging::Ping(std::string_view member, std::chrono::milliseconds timeout,
                        PingCallback done) {
  if (member == context_.name()) return done(MemberIsSelfError("ping"));
  const std::optional<MemberInfo> info = context_.protocol().Find(member);
  if (!info) return done(MemberUnknownError(member));
  if (pings_.size() >= kPendingPingsMax) {
    return done(CodedError(
        absl::StatusCode::kResourceExhausted, codes::kPingsExhausted,
        absl::StrCat(pings_.size(), " pings are already in progress, which is the limit")));
  }
  const auto ping = pings_.emplace_back(std::make_shared<PendingPing>(
      PendingPing{boost::asio::steady_timer(context_.executor(), timeout), std::move(done)}));
  ping->timer.async_wait(context_.IfAlive([this, ping](const boost::system::error_code& ec) {
    if (!ec) UpdatePing(ping, true);
  }));
  ping->udp_nonce = context_.protocol().PingMember(SteadyNow(), member);
  if (const StatementRef alive = AliveOf(context_.protocol(), *info)) {
    dialer_.Ping(*alive, [this, ping](std::optional<Duration> rtt, const std::string& tls_group) {
      ping->is_tcp_finished = true;
      ping->result.tcp = rtt;
      ping->result.tls_group = tls_group;
      UpdatePing(ping, false);
    });
  } else {
    ping->is_tcp_finished = true;
  }
  context_.RunActions();
  UpdatePing(ping, false);
}

void AppMessaging::UpdatePing(std::shared_ptr<PendingPing> ping, bool timed_out) {
  const bool is_udp_finished = ping->result.udp.has_value() || ping->udp_nonce == 0;
  if (!ping->done || (!timed_out && !(is_udp_finished && ping->is_tcp_finished))) return;
  ping->timer.cancel();
  std::erase(pings_, ping);
  std::exchange(ping->done, nullptr)(ping->result);
}

void AppMessaging::Perform(const PingAnswered& action) {
  for (const auto& ping : pings_) {
    if (ping->udp_nonce != action.nonce) continue;
    ping->result.udp = action.rtt;
    return UpdatePing(ping, false);
  }
}

void AppMessaging::Stop(const absl::Status& status) {
  for (const auto& ping : std::exchange(pings_, {})) {
    ping->timer.cancel();
    std::exchange(ping->done, nullptr)(status);
  }
}

}  // namespace sotto
