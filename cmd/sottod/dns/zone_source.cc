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

std::shared_ptr<const Zone> ZoneOf(const ClusterState& state, const std::string& salt) {
  const auto all = state.Instances("", InstanceFilter::kAll);
  if (!all.ok()) return nullptr;
  std::vector<ZoneInstance> instances;
  for (const ServiceInstance& instance : *all) {
    instances.push_back({.service = instance.service.name,
                         .endpoint = instance.endpoint,
                         .weight = SrvWeight(instance.service.weight),
                         .live = instance.member_state <= MemberState::kSuspect,
                         .passing = instance.served});
  }
  return std::make_shared<const Zone>(instances, salt);
}

}  // namespace

ZoneSource FollowState(std::function<ClusterStateRef()> current, std::string salt) {
  return [current = std::move(current), salt = std::move(salt), revision = uint64_t{0},
          zone = std::shared_ptr<const Zone>()]() mutable {
    const ClusterStateRef state = current();
    if (zone == nullptr || state->services_revision() != revision) {
      revision = state->services_revision();
      zone = ZoneOf(*state, salt);
    }
    return zone;
  };
}

}  // namespace sotto::dns
