#include "cmd/sottod/dns/zone_source.h"

#include <algorithm>
#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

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

std::shared_ptr<const Zone> ZoneOf(const ClusterState& state, const std::string& salt,
                                   const StaleSetRef& stale,
                                   const std::vector<ZoneMember>& members) {
  std::vector<ZoneInstance> instances;
  // The first list creates the names and the stale records. The second adds the other records.
  for (const InstanceFilter filter : {InstanceFilter::kAll, InstanceFilter::kLiving}) {
    const auto listed = filter == InstanceFilter::kAll ? KnownInstances(state, "", stale)
                                                       : state.Instances("", filter);
    if (!listed.ok()) return nullptr;
    for (const ServiceInstance& instance : *listed) {
      const bool is_stale = IsServedStale(instance, stale);
      instances.push_back({.service = instance.service.name,
                           .endpoint = instance.endpoint,
                           .weight = SrvWeight(instance.service.weight),
                           .live = filter == InstanceFilter::kLiving || is_stale,
                           .passing = instance.served || is_stale,
                           .tags = instance.service.tags});
    }
  }
  return std::make_shared<const Zone>(instances, salt, stale != nullptr, members);
}

}  // namespace

ZoneSource FollowState(std::function<ClusterStateRef()> current, std::string salt,
                       StaleSource stale_source, ViewSource view_source) {
  return [current = std::move(current), salt = std::move(salt), revision = uint64_t{0},
          stale_source = std::move(stale_source), stale = StaleSetRef(),
          view_source = std::move(view_source), view = std::shared_ptr<const NodeView>(),
          members = std::vector<ZoneMember>(), zone = std::shared_ptr<const Zone>()]() mutable {
    if (auto next_view = view_source ? view_source() : nullptr; next_view != view) {
      view = std::move(next_view);
      std::vector<ZoneMember> next_members = ZoneMembersOf(*view);
      if (next_members != members) zone = nullptr;
      members = std::move(next_members);
    }
    const ClusterStateRef state = current();
    StaleSetRef next_stale = stale_source();
    if (zone == nullptr || state->services_revision() != revision || next_stale != stale) {
      stale = std::move(next_stale);
      revision = state->services_revision();
      zone = ZoneOf(*state, salt, stale, members);
    }
    return zone;
  };
}

}  // namespace sotto::dns
