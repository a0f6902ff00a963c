#include "cmd/sottod/dns/zone_source.h"

#include <algorithm>
#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"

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

                                   const std::vector<ZoneMember>& members) {
  const auto listed = state.Instances("", InstanceFilter::kAll);
  if (!listed.ok()) return nullptr;
  std::vector<ZoneInstance> instances;
  for (const ServiceInstance& instance : *listed) {
    instances.push_back({.service = instance.service.name,
                         .endpoint = instance.endpoint,
                         .weight = SrvWeight(instance.service.weight),
                         .live = instance.served || state.StateOf(instance.member) != nullptr,
                         .passing = instance.served,
                         .tags = instance.service.tags,
                         .is_partial = state.stale()->unverified.contains(
                             absl::AsciiStrToLower(instance.service.name)),
                         .member_state = instance.member_state,
                         .stale = instance.stale,
                         .fallback = instance.fallback,
                         .unchecked = instance.unchecked});
  }
  return std::make_shared<const Zone>(instances, salt, state.stale()->is_cut_off, members);
}

}  // namespace

ZoneSource FollowState(std::function<ClusterStateRef()> current, std::string salt,
                       ViewSource view_source) {
  return [current = std::move(current), salt = std::move(salt), revision = uint64_t{0},
          stale = StaleSetRef(), view_source = std::move(view_source),
          view = std::shared_ptr<const NodeView>(), members = std::vector<ZoneMember>(),
          zone = std::shared_ptr<const Zone>()]() mutable {
    if (auto next_view = view_source ? view_source() : nullptr; next_view != view) {
      view = std::move(next_view);
      std::vector<ZoneMember> next_members = ZoneMembersOf(*view);
      if (next_members != members) zone = nullptr;
      members = std::move(next_members);
    }
    const ClusterStateRef state = current();
    if (zone == nullptr || state->services_revision() != revision || state->stale() != stale) {
      stale = state->stale();
      revision = state->services_revision();
      zone = ZoneOf(*state, salt, members);
    }
    return zone;
  };
}

}  // namespace sotto::dns
