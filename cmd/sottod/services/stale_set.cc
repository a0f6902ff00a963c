#include "cmd/sottod/services/stale_set.h"

#include <algorithm>

namespace sotto {

absl::StatusOr<std::vector<ServiceInstance>> KnownInstances(const ClusterState& state,
                                                            std::string_view service,
                                                            const StaleSetRef& stale) {
  auto instances = state.Instances(service, InstanceFilter::kAll);
  if (!instances.ok() || stale == nullptr || stale->restored.empty()) return instances;
  // A member's document can arrive before the next probe.
  std::set<std::string_view> known;
  for (const StateDocument* document : state.Documents()) known.insert(document->member);
  for (const ServiceInstance& instance : stale->restored) {
    if (known.contains(instance.member)) continue;
    if (service.empty() || instance.service.name == service) instances->push_back(instance);
  }
  std::ranges::sort(*instances, {}, [](const ServiceInstance& instance) {
    return std::tie(instance.service.name, instance.member, instance.service.id);
  });
  return instances;
}

}  // namespace sotto
