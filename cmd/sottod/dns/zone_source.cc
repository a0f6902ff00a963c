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

std::shared_ptr<const Zone> ZoneOf(const ClusterState& state, const std::string& salt,
                                   const StaleSetRef& stale) {
  std::vector<ZoneInstance> instances;
  // The first list creates the names and the stale records. The second adds the other records.
  for (const InstanceFilter filter : {InstanceFilter::kAll, InstanceFilter::kLiving}) {
    const auto listed = state.Instances("", filter);
    if (!listed.ok()) return nullptr;
    for (const ServiceInstance& instance : *listed) {
      const bool is_stale = IsServedStale(instance, stale);
      instances.push_back({.service = instance.service.name,
                           .endpoint = instance.endpoint,
                           .weight = SrvWeight(instance.service.weight),
                           .live = filter == InstanceFilter::kLiving || is_stale,
                           .passing = instance.served || is_stale});
    }
  }
  return std::make_shared<const Zone>(instances, salt, stale != nullptr);
}

}  // namespace

ZoneSource FollowState(std::function<ClusterStateRef()> current, std::string salt,
                       StaleSource stale_source) {
  return [current = std::move(current), salt = std::move(salt), revision = uint64_t{0},
          stale_source = std::move(stale_source), stale = StaleSetRef(),
          zone = std::shared_ptr<const Zone>()]() mutable {
    const ClusterStateRef state = current();
    StaleSetRef next_stale = stale_source();
    if (zone == nullptr || state->services_revision() != revision || next_stale != stale) {
      stale = std::move(next_stale);
      revision = state->services_revision();
      zone = ZoneOf(*state, salt, stale);
    }
    return zone;
  };
}

}  // namespace sotto::dns
