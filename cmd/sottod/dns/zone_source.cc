#include "cmd/sottod/dns/zone_source.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <span>
#include <utility>
#include <vector>

#include "gossip/state/cluster_state_internals.h"

namespace sotto::dns {
namespace {

// HAProxy divides an SRV weight by 256. Other clients only compare the weights with each other.
uint16_t SrvWeight(uint32_t weight) {
  return static_cast<uint16_t>(std::min<uint32_t>(weight * 256, UINT16_MAX));
}

std::vector<ZoneMember> ZoneMembersOf(const NodeView& view) {
  std::vector<ZoneMember> members;
  members.reserve(view.members.size());
  for (const MemberInfo& member : view.members) {
    if (member.state > MemberState::kDead) continue;
    members.push_back({member.name, {}});
    if (member.state != MemberState::kDead) members.back().addresses = member.claims->addresses;
  }
  return members;
}

// `service` is in lower case.
std::vector<ZoneInstance> ZoneInstancesOf(const ClusterState& state, const std::string& service) {
  std::vector<ZoneInstance> instances;
  for (const ServiceInstance& instance :
       ClusterStateInternals::InstancesIgnoringCase(state, service)) {
    instances.push_back({.service = instance.service.name,
                         .endpoint = instance.endpoint,
                         .weight = SrvWeight(instance.service.weight),
                         .live = instance.served || state.StateOf(instance.member) != nullptr,
                         .passing = instance.served,
                         .tags = instance.service.tags,
                         .is_partial = state.stale()->unverified.contains(service),
                         .member_state = instance.member_state,
                         .stale = instance.stale,
                         .fallback = instance.fallback,
                         .unchecked = instance.unchecked});
  }
  return instances;
}

class ZoneCache {
 public:
  using ZoneRef = std::shared_ptr<const Zone>;

  ZoneCache(std::string salt, ViewSource view_source)
      : salt_(std::move(salt)), view_source_(std::move(view_source)) {}

  // `state` must be ready.
  ZoneRef ZoneFor(ClusterStateRef state, const Labels& name) {
    if (state != state_) Follow(std::move(state));
    const std::span<const std::string> plain = WithoutServiceSuffix(name);
    ZoneRef zone = OfService(std::string(ServiceOf(plain)));
    if (zone != nullptr && zone->Find(name) != nullptr) return zone;
    if (!plain.empty() && plain.back() == "node") return OfMembers();
    return IsSharedName(plain) ? WithSharedName(Labels(plain.begin(), plain.end())) : empty_;
  }

 private:
  // Drops the zones that are outdated.
  void Follow(ClusterStateRef state) {
    const ClusterStateRef before = std::exchange(state_, std::move(state));
    if (before == nullptr || before->stale()->is_cut_off != state_->stale()->is_cut_off) {
      services_.clear();
      shared_names_.clear();
      ListUnbuilt();
      members_zone_ = nullptr;
      empty_ = Build({});
      return;
    }
    for (const std::string& service : ClusterStateInternals::ChangedServices(*before, *state_)) {
      Drop(service);
    }
    if (unbuilt_.size() > unbuilt_max_) ListUnbuilt();
  }

  // Also forgets removed services, whose names would otherwise accumulate. Its cost is spread over
  // at least as many changes as there are services.
  void ListUnbuilt() {
    unbuilt_ = ClusterStateInternals::ChangedServices(ClusterState(), *state_);
    unbuilt_max_ = 2 * unbuilt_.size();
    for (const auto& [service, zone] : services_) unbuilt_.erase(service);
  }

  void Drop(const std::string& service) {
    unbuilt_.insert(service);
    const auto dropped = services_.extract(service);
    if (dropped.empty()) return;
    for (const Labels& name : dropped.mapped()->SharedNames()) {
      std::set<ZoneRef>& zones = shared_names_[name];
      zones.erase(dropped.mapped());
      if (zones.empty()) shared_names_.erase(name);
    }
  }

  ZoneRef Build(std::span<const ZoneInstance> instances,
                std::span<const ZoneMember> members = {}) const {
    return std::make_shared<const Zone>(instances, salt_, state_->stale()->is_cut_off, members);
  }

  // Returns null if the service has no instance.
  ZoneRef OfService(const std::string& service) {
    if (const auto found = services_.find(service); found != services_.end()) return found->second;
    if (unbuilt_.erase(service) == 0) return nullptr;
    const std::vector<ZoneInstance> instances = ZoneInstancesOf(*state_, service);
    if (instances.empty()) return nullptr;
    const ZoneRef zone = Build(instances);
    for (const Labels& name : zone->SharedNames()) shared_names_[name].insert(zone);
    return services_[service] = zone;
  }

  ZoneRef OfMembers() {
    if (auto view = view_source_ ? view_source_() : nullptr; view != view_) {
      view_ = std::move(view);
      std::vector<ZoneMember> members = ZoneMembersOf(*view_);
      if (members != members_) members_zone_ = nullptr;
      members_ = std::move(members);
    }
    if (members_zone_ == nullptr) members_zone_ = Build({}, members_);
    return members_zone_;
  }

  // A shared name is equal in all zones that have it, so this builds zones only until one has it.
  ZoneRef WithSharedName(const Labels& name) {
    if (const auto found = shared_names_.find(name); found != shared_names_.end()) {
      return *found->second.begin();
    }
    while (!unbuilt_.empty()) {
      const std::string service = *unbuilt_.begin();  // a copy, because OfService erases it
      ZoneRef zone = OfService(service);
      if (shared_names_.contains(name)) return zone;
    }
    return empty_;
  }

  const std::string salt_;
  const ViewSource view_source_;
  ClusterStateRef state_;
  ZoneRef empty_;
  std::map<std::string, ZoneRef> services_;  // by the name in lower case
  std::set<std::string> unbuilt_;            // all other services, and some removed ones
  size_t unbuilt_max_ = 0;
  std::map<Labels, std::set<ZoneRef>> shared_names_;  // the zones of services_ that have each name
  std::shared_ptr<const NodeView> view_;
  std::vector<ZoneMember> members_;  // from view_
  ZoneRef members_zone_;
};

}  // namespace

ZoneSource FollowState(std::function<ClusterStateRef()> current, std::string salt,
                       ViewSource view_source) {
  return [current = std::move(current),
          zones = ZoneCache(std::move(salt), std::move(view_source))](const Labels& name) mutable {
    ClusterStateRef state = current();
    return state->ready() ? zones.ZoneFor(std::move(state), name) : nullptr;
  };
}

}  // namespace sotto::dns
