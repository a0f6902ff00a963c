#include "cmd/sottod/services/last_served_file.h"

#include <cstdint>
#include <filesystem>
#include <system_error>
#include <utility>

#include "cmd/api/services/instance_lists.h"
#include "cmd/sottod/services/service_json.h"
#include "gossip/base/endpoint_text.h"
#include "store/files/file_rules.h"

namespace sotto {

std::vector<ServiceInstance> LastServedFile::Load() {
  const std::string path = file_.path();
  std::error_code error;
  const auto written = std::filesystem::last_write_time(path, error);
  if (error || written < std::filesystem::file_time_type::clock::now() - kAgeMax) return {};
  bytes_ = ReadPlainFile(path, api::kInstanceListsBytesMax).value_or("");
  std::vector<ServiceInstance> instances;
  for (const auto& [name, list] : api::DecodeInstanceLists(bytes_)) {
    for (const api::Instance& stored : list) {
      const Service service{.name = stored.service,
                            .id = stored.id,
                            .address = stored.address,
                            .port = static_cast<uint16_t>(stored.port),
                            .weight = static_cast<uint32_t>(stored.weight),
                            .labels = {stored.labels.begin(), stored.labels.end()},
                            .tags = stored.tags};
      const auto address = ParseIp(service.address);
      if (!address || !ValidateService(service).ok() || !IsValidMemberName(stored.member)) continue;
      instances.push_back(
          {service, stored.member, MemberState::kDead, {address->ip, service.port}});
    }
  }
  return instances;
}

void LastServedFile::Save(const std::vector<ServiceInstance>& instances) {
  if (instances.empty() && bytes_.empty()) return;
  api::InstanceLists by_service;
  for (const api::Instance& instance : ToApi(instances))
    by_service[instance.service].push_back(instance);
  std::string encoded = api::EncodeInstanceLists(by_service);
  if (encoded == bytes_) return Refresh();
  bytes_ = std::move(encoded);
  Write();
}

void LastServedFile::Refresh() {
  if (bytes_.empty() || std::chrono::steady_clock::now() < next_refresh_) return file_.Retry();
  Write();
}

void LastServedFile::Write() {
  next_refresh_ = std::chrono::steady_clock::now() + std::chrono::hours(1);
  file_.Write(bytes_);
}

}  // namespace sotto
