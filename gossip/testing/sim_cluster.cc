#include "sotto/sim_cluster.h"

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <deque>
#include <map>
#include <numeric>
#include <optional>
#include <set>
#include <utility>
#include <variant>

#include "gossip/base/status_macros.h"
#include "gossip/node/roster_minority.h"
#include "gossip/node/state/state_writer.h"
#include "gossip/testing/sim_cluster_bus.h"
#include "gossip/testing/sim_cluster_internals.h"
#include "gossip/testing/sim_cluster_leases.h"
#include "gossip/testing/sim_cluster_log.h"
#include "gossip/testing/sim_cluster_member.h"
#include "gossip/testing/sim_cluster_roster.h"
#include "gossip/testing/sim_cluster_trial.h"
#include "gossip/testing/world.h"

namespace sotto::testing {
namespace {

constexpr size_t kMembersListedMax = 16;
constexpr uint32_t kFirstContacts = 3;
constexpr size_t kRememberedContactsMax = 24;  // as on an agent

void PrintWithSeed(const std::string& text, uint64_t seed) {
  std::fprintf(stderr, "SimCluster: %s (SOTTO_SIM_SEED=%s)\n", text.c_str(),
               std::to_string(seed).c_str());
}

[[noreturn]] void AbortForMisuse(const std::string& text, uint64_t seed) {
  PrintWithSeed(text, seed);
  std::abort();
}

// Sets a flag until the end of the scope.
class ScopedFlag {
 public:
  ScopedFlag(bool& flag, bool value) : flag_(flag), before_(std::exchange(flag, value)) {}
  ~ScopedFlag() { flag_ = before_; }

 private:
  bool& flag_;
  const bool before_;
};

uint64_t Seed(uint64_t wanted) {
  if (const Trial* trial = Trial::Current()) return trial->plan.seed;
  return PlanFromEnvironment().value_or(TrialPlan{.seed = wanted}).seed;
}

sim::WorldOptions ToWorld(const SimOptions& options) {
  sim::WorldOptions world;
  world.scenario = "SimCluster";
  world.nodes = options.nodes;
  world.seed = Seed(options.seed);
  world.protocol = options.protocol;
  if (options.nodes == 0) AbortForMisuse("a cluster needs at least one node", world.seed);
  if (const auto error = options.protocol.Validate()) {
    const auto& [option, problem] = *error;
    AbortForMisuse("SimOptions::protocol is invalid: " + option + ": " + problem, world.seed);
  }
  return world;
}

// A long list becomes a count for each state.
std::string MembersText(const std::vector<MemberInfo>& members) {
  std::string text;
  std::map<std::string, size_t> counts;
  for (const MemberInfo& member : members) {
    const std::string state(ToString(member.state));
    if (members.size() > kMembersListedMax) {
      ++counts[state];
    } else {
      text += " " + member.name + "=" + state;
    }
  }
  for (const auto& [state, count] : counts) text += " " + state + "=" + std::to_string(count);
  return text;
}

}  // namespace

class SimCluster::Impl {
 public:
  explicit Impl(const SimOptions& options)
      : members_(options.nodes),
        world_(ToWorld(options)),
        ears_(options.nodes),
        bus_(world_, options.bus) {
    if (Trial* trial = Trial::Current()) trial->log = log_.get();
    for (uint32_t node = 0; node < world_.size(); ++node) rosters_.emplace_back(world_, node);
    world_.Watch([this](uint32_t node, const Event& event) { Hear(node, event); });
    world_.WatchSaid([this](uint32_t node, const Action& action) {
      if (const auto* datagram = std::get_if<DeliverDatagram>(&action)) Take(node, *datagram);
      if (const auto* lease = std::get_if<DeliverLeaseDatagram>(&action)) {
        leases_.Receive(node, *lease);
      }
      if (const auto* ended = std::get_if<DeliverEndedProcesses>(&action)) {
        bus_.At(node).OnEndedProcesses(*ended);
      }
      if (const auto* asked = std::get_if<DeliverQuery>(&action)) RouteQuery(node, asked->query);
      members_[node]->Perform(action);
      const auto* said = std::get_if<DeliverUserEvent>(&action);
      if (!said) return;
      Say(world_.name(node) + " hears event " + said->event.name + " of " + said->event.from);
      Put(node, said->event);
    });
    world_.WatchState([this](uint32_t node, const Action& action) {
      ClusterState::Changes changes;
      const auto* changed = std::get_if<StateChanged>(&action);
      if (changed) changes[changed->document.member] = changed->document;
      ChangeState(node, changes);
      if (members_[node]) members_[node]->Perform(action);
      bus_.OnStateChanged(node);
    });
  }

  // A stored callback may own an application object whose destructor calls its Cluster.
  ~Impl() {
    for (uint32_t node = 0; node < world_.size(); ++node) Crash(node);
    Trial* const trial = Trial::Current();
    if (!trial) return;
    if (world_.failed()) trial->Fail("invariant", "sotto violated one of its own invariants");
    for (uint32_t node = 0; node < world_.size(); ++node) {
      if (CountExceptions(node) == 0) continue;
      const std::string reason = log_->DescribeException();
      trial->Fail(WithoutDigits(reason), reason);
    }
    trial->timeline += log_->Timeline(/*is_short=*/true) + world_.Report();
    if (trial->log == log_.get()) trial->log = nullptr;
  }

  Cluster& cluster(uint32_t node) {
    if (!members_[node]) Abort("start " + world_.name(node) + " before calling cluster()");
    used_members_.insert(members_[node]);
    return *members_[node];
  }

  SimBus& bus() { return bus_; }
  SimLog& log() { return *log_; }
  sim::World& world() { return world_; }
  const sim::World& world() const { return world_; }

  [[noreturn]] void Abort(const std::string& text) const {
    AbortForMisuse(text, world_.options().seed);
  }

  // Warns about misuse that earlier releases allowed. Each warning appears once.
  void Warn(const std::string& text) {
    if (!warnings_.insert(text).second) return;
    PrintWithSeed("warning: " + text, world_.options().seed);
    LogFault("warning: " + text);
  }

  void CheckNode(uint32_t node) const {
    if (node < world_.size()) return;
    Abort("node " + std::to_string(node) + " does not exist; the nodes are 0 to " +
          std::to_string(world_.size() - 1));
  }

  void CheckRunning(uint32_t node, const char* call) const {
    CheckNode(node);
    if (!world_.running(node)) Abort("start " + world_.name(node) + " before calling " + call);
  }

  ScopedFlag EnterRun() {
    if (is_in_run_) Warn("a callback calls RunFor or RunUntil, so time can go back; use After");
    return {is_in_run_, true};
  }

  bool RunUntil(const std::function<bool()>& done, Duration limit) {
    const ScopedFlag in_run = EnterRun();
    const auto is_done = [&] {
      const ScopedFlag between_events(is_in_run_, false);
      return done();
    };
    return world_.RunUntil(is_done, limit);
  }

  void Say(const std::string& text) { log_->AddRoutine(text); }
  void LogFault(const std::string& text) { log_->AddFault(text); }

  void Start(uint32_t node) {
    contacts_[node].configured = std::min(kFirstContacts, world_.size());
    Boot(node);
  }

  void Restart(uint32_t node) {
    if (!members_[node]) Warn("Restart gives a new node no contacts; use Start the first time");
    Boot(node);
  }

  // A process begins: its listeners begin anew as well.
  void Boot(uint32_t node) {
    Crash(node);
    Ear& ear = ears_[node];
    ++ear.epoch;
    ear.sequence = 0;
    ear.queue.clear();
    ear.minority = {};
    ear.snapshots.assign(ear.callbacks.size(), true);
    // The revisions keep rising, because the watchers stay subscribed.
    ClusterState::Changes gone;
    for (const StateDocument* document : ear.state->Documents()) gone.try_emplace(document->member);
    ear.state = ear.state->With(gone, false);
    world_.Start(node, ChooseContacts(node));
    bus_.Start(node);
    leases_.Start(node);
    members_[node] = std::make_shared<SimMember>(
        world_, node, bus_, leases_.At(node).shared_from_this(), *log_,
        SimMember::Host{.view = std::bind_front(&Impl::View, this, node),
                        .update_state = std::bind_front(&Impl::UpdateState, this, node)});
    Schedule(node);
    for (const Duration delay : rosters_[node].OnStart()) {
      world_.After(delay, [this, node] { UpdateMinority(node); });
    }
    UpdateMinority(node);
  }

  void Crash(uint32_t node) {
    if (!world_.running(node)) return;
    earlier_exceptions_[node] = CountExceptions(node);
    RememberPeers(node);
    rosters_[node].OnStop();
    members_[node]->Stop();
    bus_.Stop(node);
    leases_.Stop(node);
    world_.Crash(node);
    members_[node]->CleanUp();
  }

  absl::StatusOr<uint64_t> UpdateState(uint32_t node, const StateUpdate& update) {
    const bool is_running = world_.running(node);
    const auto version = [&] { return is_running ? world_.core(node).own_state().version : 0; };
    if (is_running) SOTTO_RETURN_IF_ERROR(CheckNotLeft(update, world_.core(node).standing()));
    SOTTO_RETURN_IF_ERROR(CheckStateVersion(update, version()));
    const StateEntries& stored = world_.stored_state(node);
    SOTTO_ASSIGN_OR_RETURN(StateEntries entries, ApplyStateUpdate(stored, update));
    if (entries == stored) return version();
    world_.SetState(node, std::move(entries));
    return version();
  }

  void Add(uint32_t node, WatchCallback callback) {
    Ear& ear = ears_[node];
    ear.callbacks.push_back(std::move(callback));
    ear.snapshots.push_back(true);
    Schedule(node);
  }

  void AddStateWatcher(uint32_t node, StateWatcher watcher) {
    ears_[node].state_watchers.push_back({std::move(watcher), nullptr});
    Schedule(node);
  }

  ClusterStateRef State(uint32_t node) const {
    return world_.running(node) ? ears_[node].state : std::make_shared<const ClusterState>();
  }

  void SetDatagramCallback(uint32_t node, std::function<void(const ReceivedMessage&)> callback) {
    ears_[node].on_datagram = std::move(callback);
  }

  // Callbacks run apart from the protocol, as a node's do; what a stopped process has not told yet
  // waits.
  void Schedule(uint32_t node, Duration delay = {}) {
    Ear& ear = ears_[node];
    if ((ear.callbacks.empty() && ear.state_watchers.empty()) || ear.scheduled) return;
    ear.scheduled = true;
    world_.After(delay, [this, node] {
      ears_[node].scheduled = false;
      Deliver(node);
    });
  }

  std::shared_ptr<const NodeView> View(uint32_t node) const {
    if (!world_.running(node)) return nullptr;
    const Protocol& core = world_.core(node);
    auto view = std::make_shared<NodeView>();
    view->epoch = ears_[node].epoch;
    view->last_item = ears_[node].sequence;
    view->sequence = ears_[node].sequence + 1;
    view->members = core.Members(true);
    view->leader = LeaderOf(view->members);
    view->standing = core.standing();
    ears_[node].minority.AddTo(view.get());
    view->rules = core.rules();
    view->group = core.own_group();
    view->incarnation = core.incarnation();
    view->set_hash = core.set_hash();
    view->boot_id = world_.boot_id(node);
    view->now = world_.LocalNow(node);
    const ViewAgreement agreement = core.view_agreement();
    view->views_agree = agreement.agree;
    view->views_known = agreement.known;
    return view;
  }

  std::string Report() const {
    std::string text = world_.Report();
    text += "SimCluster of " + std::to_string(world_.size()) + ", at " + log_->NowText() +
            "; to run it again: SOTTO_SIM_SEED=" + std::to_string(world_.options().seed) + "\n";
    for (uint32_t node = 0; node < world_.size(); ++node) {
      text += "  " + world_.name(node) + (world_.running(node) ? " sees" : " does not run");
      if (world_.running(node)) text += MembersText(world_.core(node).Members(true));
      if (const uint64_t count = CountExceptions(node)) {
        text += "; exceptions in its callbacks: " + std::to_string(count);
      }
      text += "\n";
    }
    if (!log_->first_exception().empty()) {
      text += "The first exception: " + log_->first_exception() + "\n";
    }
    return text + "Faults and notes:\n" + log_->Timeline(/*is_short=*/false) +
           "Last routine events:\n" + log_->RoutineLines();
  }

  // Over all of the node's processes.
  uint64_t CountExceptions(uint32_t node) const {
    return earlier_exceptions_[node] + (world_.running(node) ? members_[node]->exceptions() : 0);
  }

 private:
  struct Contacts {
    uint32_t configured = 0;  // the nodes below this number
    std::set<uint32_t> remembered;
  };
  struct StateSubscriber {
    StateWatcher watcher;
    ClusterStateRef delivered;
  };
  // What listens at one node.
  struct Ear {
    std::vector<WatchCallback> callbacks;
    std::function<void(const ReceivedMessage&)> on_datagram;
    std::vector<bool> snapshots;  // whether each still has to begin with one
    std::deque<WatchItem> queue;
    ClusterStateRef state = std::make_shared<const ClusterState>();
    std::deque<StateSubscriber> state_watchers;  // a watcher may add another
    RosterMinority minority;
    uint64_t epoch = 0;
    uint64_t sequence = 0;
    bool scheduled = false;
  };

  void RememberPeers(uint32_t node) {
    for (uint32_t peer = 0; peer < world_.size(); ++peer) {
      const std::optional<MemberState> state = world_.StateAt(node, world_.name(peer));
      if (state) contacts_[node].remembered.insert(peer);
      if (state == MemberState::kLeft) contacts_[node].remembered.erase(peer);
    }
  }

  // Each node prefers the peers after it, so the nodes of a large cluster dial different ones.
  std::vector<uint32_t> ChooseContacts(uint32_t node) const {
    const auto& [configured, remembered] = contacts_[node];
    std::vector<uint32_t> chosen(configured);
    std::iota(chosen.begin(), chosen.end(), 0);
    for (uint32_t distance = 1; distance < world_.size(); ++distance) {
      const uint32_t peer = (node + distance) % world_.size();
      if (peer >= configured && remembered.contains(peer)) chosen.push_back(peer);
    }
    chosen.resize(std::min(chosen.size(), configured + kRememberedContactsMax));
    return chosen;
  }

  void ChangeState(uint32_t node, const ClusterState::Changes& changes) {
    ears_[node].state = ears_[node].state->With(changes, world_.is_state_ready(node));
    Schedule(node);
  }

  void DeliverState(uint32_t node) {
    Ear& ear = ears_[node];
    for (size_t i = 0; i < ear.state_watchers.size() && world_.running(node); ++i) {
      StateSubscriber& subscriber = ear.state_watchers[i];
      const ClusterStateRef state = ear.state;
      if (std::exchange(subscriber.delivered, state) != state) subscriber.watcher(state);
    }
  }

  void Take(uint32_t node, const DeliverDatagram& datagram) {
    Say(world_.name(node) + " gets a datagram of " + datagram.from);
    const auto callback = ears_[node].on_datagram;  // it may set another
    if (callback) callback({datagram.from, datagram.payload});
  }

  void Hear(uint32_t node, const Event& event) {
    std::string by;
    for (const std::string& name : event.by) by += (by.empty() ? " by " : ", ") + name;
    Say(world_.name(node) + " hears: " + event.member + " " + std::string(ToString(event.kind)) +
        by);
    if (!ears_[node].minority.Hides(event)) Put(node, event);
    bus_.OnEvent(node, event);
    UpdateMinority(node);
  }

  void UpdateMinority(uint32_t node) {
    if (!world_.running(node)) return;
    RosterMinority& minority = ears_[node].minority;
    const bool is_minority = rosters_[node].IsMinority();
    if (is_minority == minority.is_set()) return;
    if (const std::optional<Event> event = minority.Set(is_minority, *View(node))) {
      Say(world_.name(node) + " hears: " + event->detail);
      Put(node, *event);
    }
  }

  // As on a real node, a query that no subscription answers is unhandled.
  void RouteQuery(uint32_t node, const ReceivedQuery& query) {
    if (query.name == kTopicGapQueryName) return bus_.OnQuery(node, query);
    if (IsShellQuery(query.name)) {
      world_.Answer(node, query.id, "");
    } else if (members_[node]->HasQueryHandler()) {
      Put(node, query);
    } else {
      world_.Answer(node, query.id, std::nullopt);
    }
  }

  void Put(uint32_t node, WatchBody body) {
    Ear& ear = ears_[node];
    WatchItem item{ear.epoch, ++ear.sequence, std::move(body), nullptr};
    if (members_[node]) members_[node]->Publish(item);
    if (ear.callbacks.empty()) return;
    ear.queue.push_back(std::move(item));
    Schedule(node);
  }

  void Deliver(uint32_t node) {
    if (!world_.running(node)) return;
    // Looked at again until the process wakes up or ends.
    if (world_.paused(node)) return Schedule(node, Duration::Millis(10));
    const uint64_t epoch = ears_[node].epoch;
    std::deque<WatchItem> items = std::exchange(ears_[node].queue, {});
    const auto view = View(node);
    // By index: a callback may add another, or restart its own node.
    for (size_t i = 0; i < ears_[node].callbacks.size() && ears_[node].epoch == epoch; ++i) {
      const WatchCallback callback = ears_[node].callbacks[i];
      if (ears_[node].snapshots[i]) {
        // It includes the events of this turn.
        ears_[node].snapshots[i] = false;
        callback(WatchItem{epoch, view->last_item, WatchSnapshot{view, 0}, view});
        continue;
      }
      for (WatchItem& item : items) {
        if (ears_[node].epoch != epoch || !world_.running(node)) break;
        item.view = view;
        callback(item);
      }
    }
    DeliverState(node);
  }

  // These come first, so that they outlive every stored callback.
  const std::shared_ptr<SimLog> log_ = std::make_shared<SimLog>(world_);
  std::vector<std::shared_ptr<SimMember>> members_;    // each node's latest process, or null
  std::set<std::shared_ptr<SimMember>> used_members_;  // all that cluster() has returned
  sim::World world_;
  std::vector<Ear> ears_;
  std::vector<SimRoster> rosters_;
  SimLeases leases_{world_, [this](uint32_t node) { return View(node); }};
  SimBus bus_;
  std::set<std::string> warnings_;
  bool is_in_run_ = false;
  std::vector<Contacts> contacts_ = std::vector<Contacts>(world_.size());
  std::vector<uint64_t> earlier_exceptions_ = std::vector<uint64_t>(world_.size());
};

SimCluster::SimCluster(uint32_t nodes, uint64_t seed)
    : SimCluster(SimOptions{.nodes = nodes, .seed = seed}) {}

SimCluster::SimCluster(const SimOptions& options) : impl_(std::make_unique<Impl>(options)) {}

SimCluster::~SimCluster() = default;

uint32_t SimCluster::size() const { return impl_->world().size(); }
uint64_t SimCluster::seed() const { return impl_->world().options().seed; }

const std::string& SimCluster::Name(uint32_t node) const {
  impl_->CheckNode(node);
  return impl_->world().name(node);
}

Cluster& SimCluster::cluster(uint32_t node) {
  impl_->CheckNode(node);
  return impl_->cluster(node);
}

// ---- processes ----------------------------------------------------------------------------------

void SimCluster::Start(uint32_t node) {
  impl_->CheckNode(node);
  if (running(node)) impl_->Abort("Start: " + Name(node) + " is running or has left; use Restart");
  impl_->LogFault("start " + Name(node));
  impl_->Start(node);
}

void SimCluster::StartAll() {
  for (uint32_t node = 0; node < size(); ++node) {
    if (!running(node)) Start(node);
  }
}

void SimCluster::Crash(uint32_t node) {
  impl_->CheckNode(node);
  impl_->LogFault((impl_->world().has_left(node) ? "stop " : "crash ") + Name(node));
  impl_->Crash(node);
}

void SimCluster::Restart(uint32_t node) {
  impl_->CheckNode(node);
  impl_->LogFault("restart " + Name(node));
  impl_->Restart(node);
}

void SimCluster::Leave(uint32_t node, std::function<void(absl::Status)> done) {
  impl_->CheckNode(node);
  impl_->LogFault("leave " + Name(node));
  if (!running(node)) return;
  impl_->bus().Leave(node, std::move(done));
}

void SimCluster::Pause(uint32_t node) {
  impl_->CheckNode(node);
  impl_->LogFault("pause " + Name(node));
  impl_->world().Pause(node);
}

void SimCluster::Resume(uint32_t node) {
  impl_->CheckNode(node);
  impl_->LogFault("resume " + Name(node));
  impl_->world().Resume(node);
}

void SimCluster::SetTags(uint32_t node, std::vector<Tag> tags) {
  impl_->CheckNode(node);
  std::sort(tags.begin(), tags.end());
  if (running(node)) impl_->world().SetTags(node, std::move(tags));
}

bool SimCluster::SendEvent(uint32_t node, const std::string& name, const std::string& payload) {
  impl_->CheckNode(node);
  if (!running(node)) return false;
  impl_->Say(Name(node) + " says event " + name);
  return impl_->world().SendEvent(node, name, payload);
}

bool SimCluster::SendDatagram(uint32_t node, std::string_view member, std::string_view payload) {
  impl_->CheckNode(node);
  return running(node) &&
         impl_->world().SendDatagram(node, std::string(member), std::string(payload));
}

bool SimCluster::running(uint32_t node) const {
  impl_->CheckNode(node);
  return impl_->world().running(node);
}

// ---- member state and services ------------------------------------------------------------------

absl::StatusOr<uint64_t> SimCluster::UpdateState(uint32_t node, const StateUpdate& update) {
  impl_->CheckNode(node);
  return impl_->UpdateState(node, update);
}

absl::Status SimCluster::Offer(uint32_t node, Service service) {
  return UpdateState(node, {.offer = {std::move(service)}}).status();
}

absl::Status SimCluster::Withdraw(uint32_t node, std::string_view id) {
  return UpdateState(node, {.withdraw = {std::string(id)}}).status();
}

ClusterStateRef SimCluster::State(uint32_t node) const {
  impl_->CheckNode(node);
  return impl_->State(node);
}

void SimCluster::WatchState(uint32_t node, StateWatcher watcher) {
  impl_->CheckNode(node);
  if (!watcher) impl_->Abort("WatchState: the watcher is null");
  impl_->AddStateWatcher(node, std::move(watcher));
}

// ---- leases -------------------------------------------------------------------------------------

Leases& SimCluster::leases(uint32_t node) {
  impl_->CheckRunning(node, "leases()");
  return impl_->cluster(node).leases();
}

// ---- topics and messages ------------------------------------------------------------------------

Topics& SimCluster::topics(uint32_t node) {
  impl_->CheckRunning(node, "topics()");
  return impl_->cluster(node).topics();
}

absl::Status SimCluster::SendAsync(uint32_t node, std::string_view member, std::string payload,
                                   std::chrono::milliseconds timeout,
                                   std::function<void(absl::Status)> done) {
  impl_->CheckRunning(node, "SendAsync()");
  return impl_->bus().Send(node, member, std::move(payload), timeout,
                           std::move(done));
}

void SimCluster::OnMessage(uint32_t node, std::function<void(const ReceivedMessage&)> callback) {
  impl_->CheckNode(node);
  impl_->bus().SetMessageCallback(node, std::move(callback));
}

void SimCluster::BreakStreams(uint32_t node) {
  impl_->CheckNode(node);
  impl_->LogFault("break the streams of " + Name(node));
  impl_->bus().BreakStreams(node);
}

// ---- limited groups -----------------------------------------------------------------------------

void SimCluster::SetGroup(uint32_t node, MemberGroup group) {
  if (running(node)) impl_->Abort("call SetGroup before " + Name(node) + " starts");
  impl_->world().SetGroup(node, std::move(group));
}

void SimCluster::SetRules(uint32_t node, const GroupRules& rules) {
  impl_->LogFault(Name(node) + " receives group rules");
  impl_->world().SetRules(node, rules);
  if (running(node)) impl_->bus().At(node).OnRulesChanged();
}

// ---- the network --------------------------------------------------------------------------------

void SimCluster::Partition(const std::vector<std::vector<uint32_t>>& groups) {
  std::set<uint32_t> seen;
  std::string text = "partition";
  for (const auto& group : groups) {
    text += " |";
    for (uint32_t node : group) {
      impl_->CheckNode(node);
      if (!seen.insert(node).second) impl_->Abort("Partition lists " + Name(node) + " twice");
      text += " " + Name(node);
    }
  }
  impl_->LogFault(text + " |");
  if (groups.size() == 1 && seen.size() < size()) {
    impl_->Warn("Partition with one group cuts nothing; list the other nodes as a second group");
  }
  impl_->world().network().MendAll();
  impl_->world().network().Split(groups);
}

void SimCluster::CutOneWay(uint32_t from, uint32_t to) {
  impl_->CheckNode(from);
  impl_->CheckNode(to);
  if (from == to) impl_->Abort("CutOneWay needs two different nodes");
  impl_->LogFault("cut " + Name(from) + " -> " + Name(to));
  impl_->world().network().CutOneWay(from, to);
}

void SimCluster::Heal() {
  impl_->LogFault("heal");
  impl_->world().network().MendAll();
}

void SimCluster::SetLoss(int percent) {
  if (percent < 0 || percent > 100) impl_->Abort("SetLoss needs a percentage from 0 to 100");
  impl_->LogFault("loss " + std::to_string(percent) + " %");
  impl_->world().network().SetLoss(percent);
}

void SimCluster::SetRoundTrip(uint32_t a, uint32_t b, std::chrono::milliseconds round_trip) {
  impl_->CheckNode(a);
  impl_->CheckNode(b);
  if (round_trip.count() < 0) impl_->Abort("SetRoundTrip: the time is negative");
  impl_->LogFault("round trip " + Name(a) + " - " + Name(b) + " " +
                  std::to_string(round_trip.count()) + " ms");
  sim::Network& network = impl_->world().network();
  sim::LinkQuality quality;
  quality.loss_percent = network.Quality(a, b).loss_percent;
  quality.delay_min += Duration::Millis(round_trip.count()) / 2;
  quality.delay_max += Duration::Millis(round_trip.count()) / 2;
  network.Set(a, b, quality);
  network.Set(b, a, quality);
}

// ---- time ---------------------------------------------------------------------------------------

std::chrono::nanoseconds SimCluster::Now() const { return impl_->world().now() - Instant(); }

void SimCluster::RunFor(std::chrono::nanoseconds span) {
  if (span.count() < 0) impl_->Warn("RunFor with a negative time turns the clock back");
  const ScopedFlag in_run = impl_->EnterRun();
  impl_->world().RunFor(span);
}

bool SimCluster::RunUntil(const std::function<bool()>& done, std::chrono::nanoseconds limit) {
  return impl_->RunUntil(done, limit);
}

void SimCluster::After(std::chrono::nanoseconds delay, std::function<void()> action) {
  if (delay.count() < 0) impl_->Abort("After: the delay is negative");
  impl_->world().After(delay, std::move(action));
}

// ---- what nodes see -----------------------------------------------------------------------------

std::shared_ptr<const NodeView> SimCluster::View(uint32_t node) const {
  impl_->CheckNode(node);
  return impl_->View(node);
}

std::optional<MemberState> SimCluster::StateAt(uint32_t observer, std::string_view member) const {
  impl_->CheckNode(observer);
  return impl_->world().StateAt(observer, std::string(member));
}

bool SimCluster::Agreed() const {
  bool any = false;
  for (uint32_t node = 0; node < size(); ++node) any = any || running(node);
  return any && impl_->world().Agreed();
}

void SimCluster::OnEvent(uint32_t node, WatchCallback callback) {
  impl_->CheckNode(node);
  if (!callback) impl_->Abort("OnEvent: the callback is null");
  impl_->Add(node, std::move(callback));
}

void SimCluster::OnDatagram(uint32_t node, std::function<void(const ReceivedMessage&)> callback) {
  impl_->CheckNode(node);
  impl_->SetDatagramCallback(node, std::move(callback));
}

std::chrono::nanoseconds SimCluster::DetectionBound() const { return impl_->world().DeathBound(); }

std::chrono::nanoseconds SimCluster::HealBound() const { return impl_->world().HealBound(); }

// ---- failures -----------------------------------------------------------------------------------

std::string SimCluster::Report() const { return impl_->Report(); }
void SimCluster::Note(std::string_view text) { impl_->log().AddNote(std::string(text)); }
SimLog& SimClusterInternals::LogOf(SimCluster& cluster) { return cluster.impl_->log(); }
sim::World& SimClusterInternals::WorldOf(SimCluster& cluster) { return cluster.impl_->world(); }

uint64_t SimCluster::callback_exceptions() const {
  uint64_t count = 0;
  for (uint32_t node = 0; node < size(); ++node) count += impl_->CountExceptions(node);
  return count;
}

bool SimCluster::broken() const { return impl_->world().failed(); }

}  // namespace sotto::testing
