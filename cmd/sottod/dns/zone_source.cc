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

#include "cmd/sottod/dns/member_zones.h"
#include "gossip/state/cluster_state_internals.h"

namespace sotto::dns {
namespace {

// HAProxy divides an SRV weight by 256. Other clients only compare the weights with each other.
uint16_t SrvWeight(uint32_t weight) {
  return static_cast<uint16_t>(std::min<uint32_t>(weight * 256, UINT16_MAX));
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
    if (!plain.empty() && plain.back() == "node") return OfMember(plain.first(plain.size() - 1));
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
      members_ = MemberZones(salt_, state_->stale()->is_cut_off);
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

  ZoneRef Build(std::span<const ZoneInstance> instances) const {
    return std::make_shared<const Zone>(instances, salt_, state_->stale()->is_cut_off);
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

  ZoneRef OfMember(std::span<const std::string> name) {
    if (view_source_) members_.Follow(view_source_());
    const ZoneRef zone = members_.ZoneFor(name);
    return zone != nullptr ? zone : empty_;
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
  MemberZones members_{salt_, false};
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
