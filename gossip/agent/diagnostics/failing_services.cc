#include "gossip/agent/diagnostics/failing_services.h"

#include <map>
#include <ranges>
#include <set>
#include <string>
#include <utility>

#include "absl/strings/str_join.h"
#include "gossip/agent/findings/services.h"
#include "gossip/agent/keys/unmet.h"
#include "gossip/state/cluster_state_internals.h"
#include "gossip/state/service_index.h"
#include "sotto/event.h"
#include "sotto/member.h"

namespace sotto {
namespace {

// Returns a note for each failing spelling of the name.
std::map<std::string, HealthNote> FindFailingSpellings(const ClusterState& state,
                                                       const std::string& service) {
  struct Tally {
    size_t instances = 0, served = 0;
    std::set<std::string> failing;
    std::set<std::string> reasons;
  };
  const auto summary = ClusterStateInternals::Summarize(state, service);
  std::map<std::string, Tally> services;
  for (const auto& [name, count] : summary.confirmed) {
    services[name].instances = services[name].served = count;
  }
  for (const ServiceInstance& one : summary.unconfirmed) {
    const bool is_dead = one.member_state == MemberState::kDead;
    Tally& tally = services[one.service.name];
    ++tally.instances;
    tally.served += one.served;
    if (one.served || one.service.status == ServiceStatus::kDraining ||
        one.service.reason == ServiceReason::kStarting) {
      continue;
    }
    tally.failing.insert(one.member);
    if (!is_dead && one.service.reason == ServiceReason::kNone) continue;
    tally.reasons.emplace(is_dead ? "member dead" : ToString(one.service.reason));
  }
  std::map<std::string, HealthNote> notes;
  for (const auto& [name, tally] : services) {
    if (tally.failing.empty()) continue;
    const std::vector<std::string> names(tally.failing.begin(), tally.failing.end());
    const std::string reasons =
        tally.reasons.empty() ? "" : " (" + absl::StrJoin(tally.reasons, ", ") + ")";
    notes.emplace(name, findings::kServiceFailing.WithSubject(name).NoteAbout(
                            names, name, NameList(names), reasons, tally.served, tally.instances));
  }
  return notes;
}

}  // namespace

std::shared_ptr<const std::vector<HealthNote>> FailingServices::NotesFor(
    const ClusterStateRef& state) {
  if (!state->ready()) return std::make_shared<const std::vector<HealthNote>>();
  const MutexLock lock(mutex_);
  const ClusterStateRef before = std::exchange(seen_, state);
  if (notes_ != nullptr && before->services_revision() == state->services_revision()) return notes_;
  const std::set<std::string> changed = ClusterStateInternals::ChangedServices(*before, *state);
  std::erase_if(by_service_, [&changed](const auto& entry) {
    return changed.contains(LowerCaseName(entry.first));
  });
  for (const std::string& service : changed)
    by_service_.merge(FindFailingSpellings(*state, service));
  notes_ = std::make_shared<const std::vector<HealthNote>>(
      std::ranges::to<std::vector>(std::views::values(by_service_)));
  return notes_;
}

}  // namespace sotto
