#include "gossip/node/node_core.h"

#include <algorithm>
#include <chrono>
#include <span>
#include <utility>
#include <variant>
#include <vector>

#include "gossip/base/clock.h"
#include "gossip/base/status_macros.h"
#include "gossip/node/wake_time.h"
#include "gossip/protocol/action.h"
#include "gossip/protocol/protocol.h"

namespace sotto {
namespace {

constexpr Duration kClockJumpMax = Duration::Seconds(1);  // a larger jump causes a new boot id
constexpr Duration kHousekeepEvery = Duration::Seconds(1);
constexpr Duration kTimerEarlyMax = Duration::Millis(100);
constexpr Duration kBusyLag = Duration::Millis(5);  // a later timer indicates a busy machine
constexpr int kRoundsPerCleanup = 10;
constexpr int kRoundsPerWallClock = 60;

// Hands each action to the part that performs it.
struct ActionRouter {
  void operator()(const SendPacket& action) const { parts.datagrams.Perform(action); }
  void operator()(const SignStatement& action) const { parts.signer.Perform(action); }
  void operator()(const PersistBoot& action) const { parts.boot_number.Perform(action); }
  void operator()(const StartSync& action) const { parts.syncs.Perform(action); }
  void operator()(const SendStreamPing& action) const { parts.dialer.Perform(action); }
  void operator()(const SendStreamQuery& action) const { parts.query_streams.Perform(action); }
  void operator()(const EmitEvent& action) const {
    parts.context.reporter().NoteMemberEvent(action.event, UnixMillis());
    parts.views.EnqueueProtocolEvent(action.event);
    parts.bus.driver().OnEvent(action.event);
  }
  void operator()(const MeasuredRtt& action) const { parts.rtt.Perform(action); }
  void operator()(const PingAnswered& action) const { parts.messaging.Perform(action); }
  void operator()(const DeliverDatagram& action) const { parts.messaging.Perform(action); }
  void operator()(const DeliverLeaseDatagram& action) const { parts.messaging.Perform(action); }
  void operator()(const DeliverEndedProcesses& action) const {
    parts.bus.driver().OnEndedProcesses(action);
  }
  void operator()(const DeliverUserEvent& action) const { parts.views.Enqueue(action.event); }
  void operator()(const DeliverQuery& action) const {
    parts.bus.driver().OnQuery(action.query);
    parts.responder.Perform(action);
  }
  void operator()(const QueryReplied& action) const { parts.events.Perform(action); }
  void operator()(const QueryEnded& action) const { parts.events.Perform(action); }
  void operator()(const LeaveFinished& action) const {
    parts.bus.driver().OnLeft();
    parts.commands.Perform(action);
  }
  void operator()(const StateChanged& action) const {
    parts.state.Perform(action);
    parts.datagrams.OnStateChanged(action.document);
  }
  void operator()(const StateReady& action) const {
    parts.bus.driver().OnStateReady(action.ready);
    parts.state.Perform(action);
  }

  NodeParts& parts;
};

}  // namespace

NodeCore::NodeCore(std::shared_ptr<NodeParts> parts)
    : parts_(std::move(parts)),
      context_(parts_->context),
      timer_(context_.executor()),
      housekeeping_timer_(context_.executor()) {}

absl::StatusOr<std::shared_ptr<NodeCore>> NodeCore::Create(InternalNodeOptions options,
                                                           boost::asio::io_context& io,
                                                           std::shared_ptr<CallbackRunner> runner) {
  SOTTO_ASSIGN_OR_RETURN(std::shared_ptr<NodeParts> parts,
                         NodeParts::Create(std::move(options), io, std::move(runner)));
  std::shared_ptr<NodeCore> core(new NodeCore(std::move(parts)));
  core->context_.SetActionLoop([weak = core->weak_from_this()] {
    if (const auto self = weak.lock()) self->RunActions();
  });
  return core;
}

void NodeCore::Begin() {
  if (context_.stopped()) return;  // the node was destroyed before its event loop ran
  clocks_ = ClockWatch(ClockReading::Now());
  // Stop() closes the transport, so the callback does not outlive this object.
  parts_->transport->Start([this](const Endpoint& from, std::span<const uint8_t> datagram) {
    if (context_.stopped()) return;
    CheckSuspended(ClockReading::Now());
    parts_->datagrams.Receive(from, datagram);
  });
  parts_->listener.Start(*parts_->transport);
  context_.protocol().HandleWallClock(SteadyNow(), UnixSeconds());
  context_.protocol().Start(SteadyNow());
  RunActions();
  Housekeep();
}

void NodeCore::Stop() {
  if (context_.stopped()) return;
  timer_.cancel();
  housekeeping_timer_.cancel();
  parts_->Stop();
}

void NodeCore::RunActions() {
  // An action can cause a new input. The outer call then performs the actions that follow from it.
  if (context_.stopped() || is_running_actions_) return;
  is_running_actions_ = true;
  while (!context_.stopped()) {
    const std::vector<Action> actions = context_.protocol().TakeActions();
    if (actions.empty()) break;
    for (const Action& action : actions) {
      std::visit(ActionRouter{*parts_}, action);
      if (context_.stopped()) break;
    }
  }
  is_running_actions_ = false;
  parts_->views.ScheduleFlush();
  if (!context_.stopped()) ArmTimer();
}

void NodeCore::ArmTimer() {
  const Instant now = SteadyNow();
  if (wakes_at_ <= now) return;  // it is about to fire
  const Protocol& protocol = context_.protocol();
  const Instant wake =
      WakeTime(now, {protocol.NextDeadline(), protocol.NextUrgentDeadline()}, context_.options());
  // A timer that fires a little early costs less than resetting it for every datagram.
  if (wake >= wakes_at_ && wake - wakes_at_ < kTimerEarlyMax) return;
  wakes_at_ = wake;
  timer_.expires_at(std::chrono::steady_clock::time_point(
      std::chrono::nanoseconds(std::max<int64_t>(wake.nanos(), 0))));
  timer_.async_wait([weak = weak_from_this(), wake](const boost::system::error_code& ec) {
    const auto self = weak.lock();
    if (!ec && self && !self->context_.stopped()) self->OnTimer(wake);
  });
}

void NodeCore::OnTimer(Instant wake) {
  wakes_at_ = Instant::Never();
  CheckClocks();
  Protocol& protocol = context_.protocol();
  const Instant now = SteadyNow();
  const Instant due = std::max(wake, protocol.NextDeadline());
  if (due < now) protocol.HandleLoopLag(now, now - due);
  // On a busy machine, the ack that is about to time out may be unread in the socket.
  if (now - due >= kBusyLag) parts_->transport->ReceiveWaiting();
  if (context_.stopped()) return;
  protocol.HandleTimeout(SteadyNow());
  RunActions();
  // Housekeeping here saves a separate wake-up.
  if (now - last_housekeeping_ >= kHousekeepEvery) Housekeep();
}

void NodeCore::Housekeep() {
  if (context_.stopped()) return;
  last_housekeeping_ = SteadyNow();
  CheckClocks();
  const Instant now = SteadyNow();
  if (parts_->cipher.HasKeyMismatch(now)) {
    context_.protocol().HandleKeyTrouble(now);
    RunActions();
  }
  if (housekeeping_rounds_ % kRoundsPerCleanup == 0) {
    parts_->cipher.ForgetUnknownPeers();
    parts_->datagrams.Expire(now);
    parts_->trust.ForgetFinishedStreams();
  }
  if (housekeeping_rounds_ % kRoundsPerWallClock == 0) {
    parts_->rtt.ForgetUnknownMembers();
    context_.reached().Expire(now, [this](const std::string& name) {
      return context_.protocol().Find(name).has_value();
    });
  }
  parts_->trust.StoreRecord();
  if (++housekeeping_rounds_ % kRoundsPerWallClock == 0) {
    parts_->signer.CacheCertificate();
    context_.protocol().HandleWallClock(SteadyNow(), UnixSeconds());
    RunActions();
    parts_->syncs.SweepContacts();
  }
  parts_->views.PublishIfOutdated();
  housekeeping_timer_.expires_after(std::chrono::nanoseconds((kHousekeepEvery * 2).nanos()));
  housekeeping_timer_.async_wait([weak = weak_from_this()](const boost::system::error_code& ec) {
    const auto self = weak.lock();
    if (!ec && self) self->Housekeep();
  });
}

void NodeCore::CheckClocks() {
  if (parts_->cipher.RenewIdentityIfUnsafe()) return;
  const ClockReading reading = ClockReading::Now();
  CheckSuspended(reading);
  const Duration moved = clocks_.TakeJump(reading);
  if (moved <= kClockJumpMax && Duration() - moved <= kClockJumpMax) return;
  // Otherwise certificates would be checked against the previous time for another minute.
  if (moved < Duration()) context_.protocol().HandleWallClock(SteadyNow(), UnixSeconds());
  parts_->cipher.RenewIdentity("clock_jump");
}

// Runs before any other input. Packets are lost while the machine is suspended, so the protocol
// must not count that time against other members.
void NodeCore::CheckSuspended(const ClockReading& reading) {
  const Duration lasted = clocks_.TakeSuspended(reading);
  if (lasted == Duration()) return;
  context_.protocol().HandleSuspended(SteadyNow(), lasted);
  parts_->bus.driver().OnSuspended(lasted);
  RunActions();
}

}  // namespace sotto
