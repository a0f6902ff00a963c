#include "gossip/testing/sim_cluster_member.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <variant>

#include "gossip/base/group_refusal.h"
#include "gossip/base/status_macros.h"
#include "gossip/bus/cancellation.h"
#include "gossip/bus/message_receivers.h"
#include "gossip/node/member_commands.h"
#include "gossip/node/state/state_writer.h"
#include "gossip/testing/sim_cluster_logged.h"

namespace sotto::testing {
namespace {

template <typename Source>
class SimSubscription final : public Cluster::Subscription {
 public:
  explicit SimSubscription(std::shared_ptr<Source> source) : source_(std::move(source)) {}
  ~SimSubscription() override { source_->Close(); }

 private:
  const std::shared_ptr<Source> source_;
};

}  // namespace

SimMember::SimMember(sim::World& world, uint32_t node, SimBus& bus, std::shared_ptr<Leases> leases,
                     SimLog& log, Host host)
    : CallingCluster(bus.At(node)),
      world_(world),
      node_(node),
      name_(world.name(node)),
      bus_(bus),
      log_(log),
      host_(std::move(host)),
      runner_(bus.Runner(node).shared_from_this()),
      driver_(bus.At(node).shared_from_this()),
      topics_(LogTopics(driver_, log, name_)),
      leases_(LogLeases(std::move(leases), log, name_)),
      watchers_(runner_),
      state_(runner_, world.core(node).own_state()) {
  runner_->SetExceptionListener(std::bind_front(&SimLog::NoteException, &log));
  state_.Perform(StateReady{world.is_state_ready(node)});
}

absl::Status SimMember::CheckRunning() const {
  if (!is_stopped()) return absl::OkStatus();
  return absl::CancelledError("this process of " + name_ +
                              " has ended; after a restart, call SimCluster::cluster() again");
}

absl::Status SimMember::CheckOwnRule(Permission permission, std::string_view subject) const {
  const Protocol& core = world_.core(node_);
  return CheckGroupRule(core.rules(), core.own_group(), permission, subject);
}

// ---- members and state --------------------------------------------------------------------------

std::shared_ptr<const NodeView> SimMember::View() const {
  return is_stopped() ? last_view_ : host_.view();
}

std::unique_ptr<Cluster::Subscription> SimMember::Watch(WatchCallback callback,
                                                        WatchOptions options) {
  return std::make_unique<SimSubscription<WatchQueue>>(
      watchers_.Add(std::move(callback), options, View()));
}

absl::Status SimMember::SetTags(std::vector<Tag> tags) {
  SOTTO_RETURN_IF_ERROR(CheckRunning());
  SOTTO_RETURN_IF_ERROR(SortAndCheckTags(&tags));
  world_.SetTags(node_, std::move(tags));
  return absl::OkStatus();
}

std::unique_ptr<Cluster::Subscription> SimMember::WatchState(StateWatcher watcher) {
  return std::make_unique<SimSubscription<StateSubscription>>(state_.Watch(std::move(watcher)));
}

absl::StatusOr<uint64_t> SimMember::UpdateState(const StateUpdate& update) {
  SOTTO_RETURN_IF_ERROR(CheckRunning());
  for (const Service& service : update.offer) {
    if (HasInstance(world_.stored_state(node_), service)) continue;
    SOTTO_RETURN_IF_ERROR(CheckOwnRule(Permission::kService, service.name));
  }
  SOTTO_ASSIGN_OR_RETURN(const uint64_t version, host_.update_state(update));
  for (const std::string& id : update.withdraw) offered_ids_.erase(id);
  for (const Service& service : update.offer) {
    offered_ids_.insert(service.id.empty() ? service.name : service.id);
  }
  return version;
}

// ---- events, queries and messages ---------------------------------------------------------------

absl::StatusOr<Hash256> SimMember::SignAndSend(
    const char* kind, const std::function<absl::StatusOr<Say>(Protocol&, Instant)>& prepare) {
  SOTTO_RETURN_IF_ERROR(CheckRunning());
  // A failed world takes no input, so `prepare` may not run.
  absl::StatusOr<Say> prepared =
      absl::CancelledError("the simulation has stopped; see SimCluster::Report()");
  const std::optional<Hash256> id =
      world_.SignAndSend(node_, kind, [&](Protocol& core, Instant now) {
        prepared = prepare(core, now);
        return prepared.value_or(Say{{SayVerdict::kInvalid}});
      });
  if (!id) return prepared.status();
  return *id;
}

absl::Status SimMember::SendEvent(std::string_view name, std::string_view payload, bool coalesce) {
  const auto prepare = [&](Protocol& core, Instant now) {
    return PrepareAppEvent(core, now, name, payload, coalesce);
  };
  SOTTO_RETURN_IF_ERROR(SignAndSend("event", prepare).status());
  log_.AddRoutine(name_ + " sends event " + std::string(name));
  return absl::OkStatus();
}

absl::StatusOr<QueryId> SimMember::Query(QueryParams params, QueryReplyCallback on_reply,
                                         QueryEndCallback on_end) {
  const auto prepare = [&](Protocol& core, Instant now) {
    return PrepareAppQuery(core, now, params);
  };
  SOTTO_ASSIGN_OR_RETURN(const QueryId id, SignAndSend("query", prepare));
  log_.AddRoutine(name_ + " sends query " + params.name);
  // The world reports replies later.
  queries_.Add(id, std::move(on_reply), std::move(on_end));
  return id;
}

absl::Status SimMember::Answer(const QueryId& query, std::string_view payload) {
  const auto prepare = [&](Protocol& core, Instant now) {
    return PrepareAppAnswer(core, now, query, payload);
  };
  return SignAndSend("answer", prepare).status();
}

absl::Status SimMember::SendAsync(std::string_view member, std::string payload,
                                  std::chrono::milliseconds timeout,
                                  std::function<void(absl::Status)> done) {
  SOTTO_RETURN_IF_ERROR(CheckRunning());
  SOTTO_RETURN_IF_ERROR(CheckOwnRule(Permission::kMessage, member));
  return bus_.Send(node_, member, std::move(payload), timeout, std::move(done));
}

std::unique_ptr<Cluster::Subscription> SimMember::WatchMessages(MessageCallback callback) {
  return driver_->receivers().Add(std::move(callback));
}

void SimMember::After(std::chrono::milliseconds delay, std::function<void()> callback,
                      std::stop_token stop) {
  if (is_stopped()) return;
  // A year is the longest delay of a real node, too.
  delay = std::clamp<std::chrono::milliseconds>(delay, {}, std::chrono::days(365));
  // The runner drops the callback if the process has ended, and delays it during a pause.
  const auto start = [this, delay](std::function<void()> on_time) {
    world_.After(delay, std::move(on_time));
    return nullptr;
  };
  StartCancellableTimer(runner_, std::move(callback), std::move(stop), start);
}

// ---- the simulator's inputs ---------------------------------------------------------------------

void SimMember::Publish(const WatchItem& item) {
  if (is_stopped()) return;
  watchers_.Remember(item.body);
  if (!watchers_.empty()) watchers_.Publish({&item, 1}, View());
}

void SimMember::Perform(const Action& action) {
  if (is_stopped()) return;
  if (const auto* changed = std::get_if<StateChanged>(&action)) state_.Perform(*changed);
  if (const auto* ready = std::get_if<StateReady>(&action)) state_.Perform(*ready);
  if (const auto* replied = std::get_if<QueryReplied>(&action)) queries_.Post(*replied, *runner_);
  if (const auto* ended = std::get_if<QueryEnded>(&action)) queries_.Post(*ended, *runner_);
}

void SimMember::Stop() { last_view_ = View(); }

void SimMember::CleanUp() {
  queries_ = {};
  driver_->receivers().Clear();
  StateEntries entries = world_.stored_state(node_);
  for (const std::string& id : std::exchange(offered_ids_, {})) entries.erase(ServiceKey(id));
  world_.SetState(node_, std::move(entries));
}

}  // namespace sotto::testing
