// Any bytes as a state document, as a delta and as a service record. What decodes is within the
// limits and has one encoding, and no accepted record holds text that could act in a template.
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "gossip/base/check.h"
#include "gossip/protocol/state/delta.h"
#include "sotto/cluster_state.h"

namespace sotto {
namespace {

void CheckPlain(const std::string& text) {
  for (const char c : text) {
    SOTTO_CHECK(c > ' ' && c < 0x7f &&
                std::string_view(";#{}$\"'\\,%").find(c) == std::string::npos);
  }
}

void CheckService(const Service& service) {
  SOTTO_CHECK(DecodeServiceRecord(service.id, EncodeServiceRecord(service)) == service);
  CheckPlain(service.name + service.id + service.address);
  for (const auto& [key, value] : service.labels) CheckPlain(key + value);
}

void TryDocument(std::string_view bytes) {
  const std::optional<StateEntries> entries = DecodeStateEntries(bytes);
  if (!entries) return;
  SOTTO_CHECK(IsWithinStateLimits(*entries) && EncodeStateEntries(*entries) == bytes);

  const StateEntries base = {{"a", "1"}, {"k", "2"}};
  const auto delta = MakeDelta({}, *entries, 1, ChangedKeys(base, *entries), SIZE_MAX);
  SOTTO_CHECK(delta && ApplyDelta(base, *delta) == entries);
  const auto merged = ApplyDelta(base, {0, 1, std::string(bytes), {}});
  SOTTO_CHECK(!merged || IsWithinStateLimits(*merged));

  const StateDocument document{"m", 1, std::make_shared<const StateEntries>(*entries), true};
  const auto instances =
      ClusterState().With({{"m", document}}, true)->Instances("", InstanceFilter::kAll);
  SOTTO_CHECK(instances.ok() && instances->size() <= kServicesMax);
  for (const ServiceInstance& instance : *instances) CheckPlain(instance.service.address);
}

}  // namespace
}  // namespace sotto

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  sotto::TryDocument(bytes);
  if (const auto service = sotto::DecodeServiceRecord("id", bytes)) sotto::CheckService(*service);
  return 0;
}
