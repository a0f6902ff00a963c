#include "cmd/sottod/services/last_served_file.h"

#include <cstdint>
#include <filesystem>
#include <system_error>
#include <utility>

#include "cmd/api/services/instance_lists.h"
#include "cmd/sottod/services/service_json.h"
#include "gossip/base/endpoint_text.h"
#include "store/files/file_rules.h"
#include "store/files/state_directory.h"

namespace sotto {

LastServedFile::~LastServedFile() {
  writer_.Join();
  if (is_dirty_) directory_.WriteBytes(StateFile::kLastServed, bytes_).IgnoreError();
}

std::vector<ServiceInstance> LastServedFile::Load() {
  const std::string path = directory_.PathOf(StateFile::kLastServed);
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
  const auto now = std::chrono::steady_clock::now();
  if (encoded != bytes_ || now >= next_refresh_) is_dirty_ = true;
  bytes_ = std::move(encoded);
  if (!is_dirty_ || is_writing_.exchange(true)) return;
  is_dirty_ = false;
  next_refresh_ = now + std::chrono::hours(1);
  const auto finish = [this](bool is_written) {
    if (!is_written) is_dirty_ = true;
    is_writing_ = false;
  };
  const auto write = [this, finish, bytes = bytes_] {
    finish(directory_.WriteBytes(StateFile::kLastServed, bytes).ok());
  };
  if (!writer_.Post(write)) finish(false);
}

}  // namespace sotto
