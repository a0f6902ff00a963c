#include "gossip/agent/diagnostics/failing_services.h"

#include <map>
#include <set>
#include <string>

#include "absl/strings/str_join.h"
#include "gossip/agent/findings/services.h"
#include "gossip/agent/keys/unmet.h"
#include "sotto/event.h"
#include "sotto/member.h"

namespace sotto {
namespace {

std::vector<HealthNote> FindFailingServices(const ClusterState& state) {
  struct Tally {
    size_t instances = 0, served = 0;
    std::set<std::string> failing;
    std::set<std::string> reasons;
  };
  const auto instances = state.Instances("", InstanceFilter::kAll);
  if (!instances.ok()) return {};
  std::map<std::string, Tally> services;
  for (const ServiceInstance& one : *instances) {
    const bool is_dead = one.member_state == MemberState::kDead;
    if (!is_dead && !IsLiving(one.member_state)) continue;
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
  std::vector<HealthNote> notes;
  for (const auto& [name, tally] : services) {
    if (tally.failing.empty()) continue;
    const std::vector<std::string> names(tally.failing.begin(), tally.failing.end());
    const std::string reasons =
        tally.reasons.empty() ? "" : " (" + absl::StrJoin(tally.reasons, ", ") + ")";
    notes.push_back(findings::kServiceFailing.WithSubject(name).NoteAbout(
        names, name, NameList(names), reasons, tally.served, tally.instances));
  }
  return notes;
}

}  // namespace

std::shared_ptr<const std::vector<HealthNote>> FailingServices::NotesFor(
    const ClusterState& state) {
  const std::lock_guard lock(mutex_);
  if (notes_ == nullptr || services_revision_ != state.services_revision()) {
    notes_ = std::make_shared<const std::vector<HealthNote>>(FindFailingServices(state));
    services_revision_ = state.services_revision();
  }
  return notes_;
}

}  // namespace sotto
