#include "sotto/state_watch.h"

#include <optional>
#include <utility>

#include "gossip/state/cluster_state_internals.h"
#include "gossip/state/service_index.h"
#include "sotto/state_update.h"

namespace sotto {
namespace {

// A document is null if it is missing or hidden.
void AddStateChange(const StateDocument* before, const StateDocument* after,
                    const std::string& prefix, std::vector<StateChange>* changes) {
  if (!before && !after) return;
  if (before && after && before->entries == after->entries) return;
  const StateEntries none;
  StateChange change{(after ? after : before)->member, after ? after->version : 0, {}, {}};
  ForEachStateDifference(before ? *before->entries : none, after ? *after->entries : none,
                         [&](const std::string& key, const std::string* value) {
                           if (!MatchesStatePrefix(key, prefix)) return;
                           if (value) {
                             change.set.emplace(key, *value);
                           } else {
                             change.unset.push_back(key);
                           }
                         });
  if (!change.set.empty() || !change.unset.empty()) changes->push_back(std::move(change));
}

}  // namespace

std::vector<StateChange> StateChangesBetween(const ClusterState& before, const ClusterState& after,
                                             const std::string& prefix) {
  std::vector<StateChange> changes;
  for (const std::string& member : ClusterStateInternals::ChangedMembers(before, after)) {
    AddStateChange(before.StateOf(member), after.StateOf(member), prefix, &changes);
  }
  return changes;
}

StateWatcher WatchPrefix(std::string prefix,
                         std::function<void(const std::vector<StateChange>&)> callback) {
  return [prefix = std::move(prefix), callback = std::move(callback),
          seen = ClusterStateRef()](const ClusterStateRef& state) mutable {
    if (!state->ready()) return;
    const ClusterStateRef before = std::exchange(seen, state);
    const ClusterState empty;
    const std::vector<StateChange> changes =
        StateChangesBetween(before ? *before : empty, *state, prefix);
    if (!before || !changes.empty()) callback(changes);
  };
}

StateWatcher WatchService(std::string service,
                          std::function<void(const std::vector<ServiceInstance>&)> callback,
                          InstanceFilter filter) {
  return [service = std::move(service), callback = std::move(callback), filter,
          last = ClusterStateRef(), seen = std::optional<std::vector<ServiceInstance>>()](
             const ClusterStateRef& state) mutable {
    if (!state->ready()) return;
    if (const ClusterStateRef before = std::exchange(last, state)) {
      const std::set<std::string> changed = ClusterStateInternals::ChangedServices(*before, *state);
      if (service.empty() ? changed.empty() : !changed.contains(LowerCaseName(service))) return;
    }
    absl::StatusOr<std::vector<ServiceInstance>> instances = state->Instances(service, filter);
    if (!instances.ok() || seen == *instances) return;
    seen = *std::move(instances);
    callback(*seen);
  };
}

}  // namespace sotto
