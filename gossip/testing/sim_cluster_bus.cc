#include "gossip/testing/sim_cluster_bus.h"

#include <algorithm>
#include <deque>
#include <map>
#include <mutex>
#include <span>
#include <string>
#include <tuple>
#include <utility>

#include "gossip/base/status_macros.h"
#include "gossip/bus/message_receivers.h"

namespace sotto::testing {
namespace {

constexpr Duration kStreamRetry = Duration::Millis(20);
constexpr Duration kDialTimeout = Duration::Seconds(3);
constexpr std::chrono::seconds kLeaveSendTimeout{5};  // half of a leave's timeout of 10 s
constexpr int kTripsBeforeBusOpen = 3;                // TCP, TLS and the preambles
constexpr size_t kSocketWrites = 4;                   // a socket's buffer takes this many writes
constexpr uint32_t kFullyCheckedNodes = 16;           // a smaller cluster is checked at each step

// The name and the boot id, and whether the member is living, has left, and is limited.
using MemberSummary = std::tuple<std::string, BootId, bool, bool, bool>;

}  // namespace

// One end of a stream.
struct SimBus::End {
  struct Transit {
    Instant due;
    std::function<void()> arrive;
  };

  uint32_t node = 0;
  std::weak_ptr<Process> process;
  bus::StreamId id = 0;
  bool is_open = false;
  std::weak_ptr<End> other;
  std::deque<Transit> in_flight;  // what arrives at the other end, in order
};

class SimBus::Process final : public BusHost, public std::enable_shared_from_this<Process> {
 public:
  Process(SimBus& owner, uint32_t node)
      : owner_(owner),
        world_(owner.world_),
        node_(node),
        boot_id_(world_.boot_id(node)),
        runner_(std::make_shared<CallbackRunner>([this](std::function<void()> work) {
          callbacks_.push_back(std::move(work));
          Post({}, [this] { RunNextCallback(); });
        })),
        driver_(std::make_shared<BusDriver>(*this, world_.name(node),
                                            std::make_shared<std::recursive_mutex>(), runner_,
                                            std::make_shared<MessageReceivers>(), owner.limits_)) {}

  BusDriver& driver() { return *driver_; }
  CallbackRunner& runner() { return *runner_; }

  void Stop() {
    is_stopped_ = true;
    runner_->Stop();
    driver_->Stop();
    BreakStreams(/*also_dials=*/true);
  }

  // What has not arrived is lost.
  void BreakStreams(bool also_dials) {
    for (const auto& [id, end] : std::map(ends_)) {
      const std::shared_ptr<End> other = end->other.lock();
      if (!also_dials && !end->is_open && !(other && other->is_open)) continue;
      for (End::Transit& transit : end->in_flight) transit.arrive = [] {};
      Close(id);
      driver_->OnClosed(id, "the connection was reset");
    }
  }

  Instant Now() override { return world_.now(); }
  const Protocol& Membership() override { return world_.core(node_); }
  Instant EarliestVerdict() override {
    const Instant local = Membership().EarliestVerdict();
    return local == Instant::Never() ? local : Now() + (local - world_.LocalNow(node_));
  }
  BootId OwnBootId() override { return boot_id_; }
  bool MayBlock() override { return false; }
  bool ExpectsMembers() override {
    for (uint32_t other = 0; other < world_.size(); ++other) {
      if (other != node_ && world_.running(other)) return true;
    }
    return false;
  }
  void Gossip(const QueryRequest& query) override {
    Post({}, [this, query] { world_.Query(node_, query); });
  }

  void WakeAt(Instant time) override {
    time = std::max(time, Now());
    if (time >= wakes_at_) return;
    wakes_at_ = time;
    Post(time - Now(), [this, time] {
      if (wakes_at_ != time) return;
      wakes_at_ = Instant::Never();
      driver_->Step();
      CheckMembers();
    });
  }

  void Dial(const bus::DialStream& dial) override {
    const std::shared_ptr<End> end = AddEnd(dial.stream);
    Duration handshake;
    for (const std::shared_ptr<Process>& server : owner_.processes_) {
      if (!server || server->boot_id_ != dial.boot_id) continue;
      const Duration trip = world_.network().Quality(node_, server->node_).delay_min * 2;
      handshake = trip * kTripsBeforeBusOpen;
      Post(trip, [this, peer = server->node_] { NoteRoundTrip(peer); });
      // The end owns this function, and is alive while it runs.
      Transmit(
          world_, end, server->node_,
          [server, client = std::weak_ptr(end), name = world_.name(node_), boot_id = boot_id_,
           dial] { server->Accept(client.lock(), name, boot_id, dial.session); },
          handshake);
    }
    Post(kDialTimeout + handshake, [this, end] {
      if (!end->is_open) driver_->OnClosed(end->id, "the dial timed out");
    });
  }

  void Close(bus::StreamId id) override {
    const auto closed = ends_.extract(id);
    if (!closed) return;
    Send(closed.mapped(), [](Process& peer, End& end) {
      peer.driver_->OnClosed(end.id, "the peer closed the connection");
    });
  }

  bool CanWrite(bus::StreamId id) override {
    const auto it = ends_.find(id);
    return it != ends_.end() && it->second->in_flight.size() < kSocketWrites;
  }

  void Write(bus::StreamId id, std::span<const bus::Frame> frames) override {
    Send(ends_.at(id),
         [copy = std::vector(frames.begin(), frames.end())](Process& peer, End& end) mutable {
           peer.driver_->OnFrames(end.id, copy);
           peer.CheckMembers();
         });
  }

  std::optional<MemberGroup> GroupOfDialer(const BootId& boot_id) override {
    for (uint32_t other = 0; other < world_.size(); ++other) {
      if (world_.boot_id(other) == boot_id) return world_.group(other);
    }
    return std::nullopt;
  }

  void Deliver(const bus::DeliverMessage& message) override {
    runner_->Post([this, message] {
      bus::Outcome outcome = bus::Outcome::kFailed;  // if a receiver throws
      runner_->Run(nullptr, [&] {
        const ReceivedMessage received{message.from, *message.payload};
        const MessageCallback callback = owner_.on_message_[node_];  // it may set another
        if (callback) callback(received);
        const bool is_received = driver_->receivers().Deliver(received) || callback;
        outcome = is_received ? bus::Outcome::kDelivered : bus::Outcome::kRefused;
      });
      driver_->FinishMessage(message.ticket, {.outcome = outcome});
    });
  }

  void Deliver(std::shared_ptr<IncomingCall> call) override {
    runner_->Post([this, call = std::move(call)]() mutable {
      if (Now() < call->deadline()) IncomingCall::Run(std::move(call), *runner_);
    });
  }

 private:
  // Drops the work if the process ends first, and delays it while the process is paused.
  void Post(Duration delay, std::function<void()> work) {
    world_.After(delay, [self = shared_from_this(), work = std::move(work)] {
      if (self->is_stopped_) return;
      if (self->world_.paused(self->node_)) return self->Post(kStreamRetry, work);
      work();
    });
  }

  // Compares the list that the bus keeps up to date with the protocol's. Call it after a step.
  // A large cluster skips steps, so that the average cost of a step does not grow with it.
  void CheckMembers() {
    if (is_stopped_ || ++steps_ % (1 + world_.size() / kFullyCheckedNodes) != 0) return;
    const Protocol& protocol = Membership();
    std::vector<MemberSummary> kept;
    for (const bus::Member& member : driver_->Members()) {
      kept.emplace_back(member.name, member.boot_id, member.is_living, member.has_left,
                        member.may_use_topic != nullptr);
    }
    std::vector<MemberSummary> fresh;
    for (const MemberInfo& member : protocol.Members(true)) {
      if (member.is_self || (member.claims->capabilities & kCapabilityBus) == 0) continue;
      fresh.emplace_back(member.name, member.claims->boot_id, IsLiving(member.state),
                         member.state == MemberState::kLeft,
                         member.owner && protocol.rules().RuleOf(member.owner->group) != nullptr);
    }
    if (kept == fresh) return;
    world_.Fail("outdated list", "the bus of " + world_.name(node_) + " missed a member's change",
                {node_});
  }

  // Posted work can change its order during a pause. Callbacks must not.
  void RunNextCallback() {
    const std::function<void()> work = std::move(callbacks_.front());
    callbacks_.pop_front();
    work();
  }

  std::shared_ptr<End> AddEnd(bus::StreamId id) {
    return ends_[id] = std::make_shared<End>(End{node_, weak_from_this(), id});
  }

  void NoteRoundTrip(uint32_t peer) {
    const sim::Network& network = world_.network();
    if (network.IsCut(node_, peer) || network.IsCut(peer, node_)) return;
    world_.MeasureRoundTrip(node_, peer);
  }

  void Accept(const std::shared_ptr<End>& client, const std::string& name, const BootId& boot_id,
              uint64_t session) {
    const auto accepted = driver_->Accept(name, boot_id, session, world_.group(client->node));
    if (!accepted) return;
    const std::shared_ptr<End> end = AddEnd(accepted->stream);
    end->other = client;
    client->other = end;
    NoteRoundTrip(client->node);
    Send(end, [accepted](Process& peer, End& opened) {
      opened.is_open = true;
      peer.driver_->OnOpened(opened.id, accepted->session);
    });
  }

  void Send(const std::shared_ptr<End>& from, std::function<void(Process&, End&)> arrive) {
    const std::shared_ptr<End> to = from->other.lock();
    if (!to) return;
    Transmit(world_, from, to->node, [weak = from->other, arrive = std::move(arrive)] {
      const std::shared_ptr<End> end = weak.lock();
      const std::shared_ptr<Process> peer = end ? end->process.lock() : nullptr;
      if (peer) arrive(*peer, *end);
    });
  }

  static void Transmit(sim::World& world, const std::shared_ptr<End>& from, uint32_t to,
                       std::function<void()> arrive, Duration delay = {}) {
    delay += world.network().StreamDelay(from->node, to);
    from->in_flight.push_back({world.now() + delay, std::move(arrive)});
    if (from->in_flight.size() > 1) return;
    world.After(delay, [&world, from, to] { Arrive(world, from, to); });
  }

  static void Arrive(sim::World& world, const std::shared_ptr<End>& from, uint32_t to) {
    sim::Network& network = world.network();
    if (network.IsCut(from->node, to) || network.IsCut(to, from->node) || world.paused(to)) {
      return world.After(kStreamRetry, [&world, from, to] { Arrive(world, from, to); });
    }
    const std::shared_ptr<Process> sender = from->process.lock();
    if (sender && from->in_flight.size() == kSocketWrites) sender->WakeAt(Instant());
    const std::function<void()> arrive = std::move(from->in_flight.front().arrive);
    from->in_flight.pop_front();
    if (!from->in_flight.empty()) {
      world.After(std::max(from->in_flight.front().due - world.now(), Duration()),
                  [&world, from, to] { Arrive(world, from, to); });
    }
    arrive();
  }

  SimBus& owner_;
  sim::World& world_;
  const uint32_t node_;
  const BootId boot_id_;
  std::deque<std::function<void()>> callbacks_;
  const std::shared_ptr<CallbackRunner> runner_;
  const std::shared_ptr<BusDriver> driver_;
  std::map<bus::StreamId, std::shared_ptr<End>> ends_;
  Instant wakes_at_ = Instant::Never();
  uint64_t steps_ = 0;
  bool is_stopped_ = false;
};

SimBus::SimBus(sim::World& world, const bus::Limits& limits)
    : world_(world), limits_(limits), processes_(world.size()), on_message_(world.size()) {}

SimBus::~SimBus() {
  for (uint32_t node = 0; node < processes_.size(); ++node) Stop(node);
}

void SimBus::Start(uint32_t node) {
  Stop(node);
  processes_[node] = std::make_shared<Process>(*this, node);
  OnStateChanged(node);
}

void SimBus::Stop(uint32_t node) {
  if (processes_[node]) processes_[node]->Stop();
}

void SimBus::OnEvent(uint32_t node, const Event& event) {
  if (processes_[node]) At(node).OnEvent(event);
}

void SimBus::OnStateChanged(uint32_t node) {
  if (processes_[node]) At(node).OnStateReady(world_.is_state_ready(node));
}

void SimBus::OnQuery(uint32_t node, const ReceivedQuery& query) {
  if (processes_[node]) At(node).OnQuery(query);
}

void SimBus::BreakStreams(uint32_t node) {
  if (processes_[node]) processes_[node]->BreakStreams(/*also_dials=*/false);
}

void SimBus::SetMessageCallback(uint32_t node, MessageCallback callback) {
  on_message_[node] = std::move(callback);
}

absl::Status SimBus::Send(uint32_t node, std::string_view member, std::string payload,
                          std::chrono::milliseconds timeout,
                          std::function<void(absl::Status)> done) {
  const std::optional<MemberInfo> to = world_.core(node).Find(member);
  SOTTO_RETURN_IF_ERROR(CheckSend(member, to, payload.size()));
  return At(node).Send(
      *to, std::move(payload), timeout,
      [runner = Runner(node).shared_from_this(), done = std::move(done)](absl::Status status) {
        if (done) runner->PostCall([done, status = std::move(status)] { done(status); });
      });
}

void SimBus::Leave(uint32_t node, std::function<void(absl::Status)> done) {
  At(node).LimitSends(kLeaveSendTimeout);
  const auto announce = [this, node, done = std::move(done)](const absl::Status& flushed) {
    if (absl::IsCancelled(flushed)) return;
    world_.Leave(node);
    At(node).OnLeft();
    At(node).EndLeave(world_.now() + kLeaveSendTimeout, [this, node, done, flushed] {
      if (done) Runner(node).PostCall([done, flushed] { done(flushed); });
    });
  };
  At(node).BeginLeave(std::chrono::milliseconds::max(), announce);
}

BusDriver& SimBus::At(uint32_t node) { return processes_[node]->driver(); }
CallbackRunner& SimBus::Runner(uint32_t node) { return processes_[node]->runner(); }

}  // namespace sotto::testing
