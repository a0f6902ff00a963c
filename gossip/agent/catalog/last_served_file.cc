#include "gossip/agent/catalog/last_served_file.h"

#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/io/zero_copy_stream_impl_lite.h>

#include <algorithm>
#include <cstdint>
#include <filesystem>
#include <map>
#include <optional>
#include <system_error>
#include <utility>

#include "gossip/agent/catalog/instance_lists.pb.h"
#include "gossip/state/shared_check.h"
#include "sotto/endpoint_text.h"
#include "store/files/checked_file.h"
#include "store/files/file_rules.h"

namespace sotto {
namespace {

constexpr size_t kLastServedBytesMax = size_t{64} << 20;
constexpr Duration kStorePauseMin = Duration::Seconds(4);
constexpr Duration kStorePauseMax = Duration::Seconds(50);
constexpr Duration kStorePausePerInstance = Duration::Millis(5);
// The field Lists.lists, with the wire type of a message.
constexpr uint32_t kListsFieldTag = (lists::Lists::kListsFieldNumber << 3) | 2;

void EncodeStoredInstance(const StoredInstance& stored, lists::Instance* out) {
  const ServiceInstance& instance = stored.instance;
  const Service& service = instance.service;
  out->set_service(service.name);
  out->set_id(service.id);
  out->set_member(instance.member);
  out->set_address(service.address);
  out->set_port(service.port);
  out->set_weight(service.weight);
  for (const auto& [key, value] : service.labels) {
    lists::Label* label = out->add_labels();
    label->set_key(key);
    label->set_value(value);
  }
  for (const std::string& tag : service.tags) out->add_tags(tag);
  const SharedCheck defaults;
  // COMPAT(0.10.0): it would serve an instance with an unknown check while its port is open.
  const bool is_unknown = service.check.kind == SharedCheck::Kind::kUnknown;
  out->set_check(EncodeSharedCheck(is_unknown ? defaults : service.check));
  if (service.check.interval_ms != defaults.interval_ms) {
    out->set_interval_ms(service.check.interval_ms);
  }
  if (service.check.rise != defaults.rise) out->set_rise(service.check.rise);
  if (service.check.fall != defaults.fall) out->set_fall(service.check.fall);
  out->set_is_reached(stored.is_reached);
  out->set_has_passed(stored.has_passed);
}

std::optional<ServiceInstance> DecodeStoredInstance(const lists::Instance& stored) {
  Service service{.name = stored.service(),
                  .id = stored.id(),
                  .address = stored.address(),
                  .port = static_cast<uint16_t>(stored.port()),
                  .weight = stored.weight(),
                  .tags = {stored.tags().begin(), stored.tags().end()},
                  .check = DecodeSharedCheck(stored.check())};
  if (stored.has_interval_ms()) service.check.interval_ms = stored.interval_ms();
  if (stored.has_rise()) service.check.rise = stored.rise();
  if (stored.has_fall()) service.check.fall = stored.fall();
  for (const lists::Label& label : stored.labels()) service.labels[label.key()] = label.value();
  const auto address = ParseIp(service.address);
  if (!address || !ValidateService(service).ok() || !IsValidMemberName(stored.member())) {
    return std::nullopt;
  }
  return ServiceInstance{service, stored.member(), MemberState::kDead, {address->ip, service.port}};
}

}  // namespace

// Protobuf reads concatenated messages as one, and joins their repeated fields.
void LastServedContent::Add(const StoredInstance& one) {
  ++size_;
  const Service& service = one.instance.service;
  if (one.is_recent && one.is_signed) {
    std::string& encoded = probed_[service.name];
    lists::List list;
    if (encoded.empty()) list.set_name(service.name);
    EncodeStoredInstance(one, list.add_instances());
    encoded += list.SerializeAsString();
    return;
  }
  lists::Lists message;
  lists::UnprobedInstance* out = message.add_unprobed();
  EncodeStoredInstance(one, out->mutable_instance());
  out->set_status(std::string(ToString(service.status)));
  out->set_reason(std::string(ToString(service.reason)));
  out->set_is_recent(one.is_recent);
  unprobed_ += message.SerializeAsString();
}

std::string LastServedContent::Encode() const {
  std::string body;
  {
    google::protobuf::io::StringOutputStream stream(&body);
    google::protobuf::io::CodedOutputStream out(&stream);
    for (const auto& [service, list] : probed_) {
      out.WriteTag(kListsFieldTag);
      out.WriteVarint64(list.size());
      out.WriteString(list);
    }
    out.WriteString(unprobed_);
  }
  return WithChecksum(kInstanceListsHeader, body);
}

Duration LastServedFile::PauseAfter(size_t instances) {
  return std::clamp(kStorePausePerInstance * static_cast<int64_t>(instances), kStorePauseMin,
                    kStorePauseMax);
}

std::vector<StoredInstance> LastServedFile::Load() {
  const std::string path = directory_.PathOf(StateFile::kLastServed);
  std::error_code error;
  const auto written = std::filesystem::last_write_time(path, error);
  if (error) return {};
  const bool is_recent = written >= std::filesystem::file_time_type::clock::now() - kAgeMax;
  const std::string bytes = ReadPlainFile(path, kLastServedBytesMax).value_or("");
  // Refresh must not make an old file look recent.
  if (const MutexLock lock(mutex_); is_recent) bytes_ = bytes;
  lists::Lists message;
  if (!message.ParseFromString(CheckedBody(kInstanceListsHeader, bytes).value_or(""))) return {};
  std::vector<StoredInstance> instances;
  for (const lists::List& list : message.lists()) {
    for (const lists::Instance& stored : list.instances()) {
      std::optional<ServiceInstance> one = DecodeStoredInstance(stored);
      if (!one) continue;
      instances.push_back({*std::move(one), is_recent, true, is_recent && stored.is_reached(),
                           is_recent && stored.has_passed()});
    }
  }
  for (const lists::UnprobedInstance& stored : message.unprobed()) {
    std::optional<ServiceInstance> one = DecodeStoredInstance(stored.instance());
    if (!one) continue;
    one->service.status = ParseServiceStatus(stored.status()).value_or(ServiceStatus::kFailing);
    one->service.reason = ParseServiceReason(stored.reason()).value_or(ServiceReason::kError);
    instances.push_back({*std::move(one), is_recent && stored.is_recent(), false,
                         is_recent && stored.instance().is_reached()});
  }
  return instances;
}

void LastServedFile::Save(const LastServedContent& content) {
  std::string encoded = content.Encode();
  const MutexLock lock(mutex_);
  if (content.size() == 0 && bytes_.empty()) return;
  const bool has_changed = encoded != bytes_;
  bytes_ = std::move(encoded);
  WriteIfDue(has_changed);
}

void LastServedFile::Refresh() {
  const MutexLock lock(mutex_);
  if (!bytes_.empty()) WriteIfDue(/*has_changed=*/false);
}

void LastServedFile::WriteIfDue(bool has_changed) {
  if (const auto now = std::chrono::steady_clock::now(); has_changed || now >= next_refresh_) {
    next_refresh_ = now + std::chrono::hours(1);
    file_.MarkChanged();
  }
  file_.FlushSoon();
}

absl::Status LastServedFile::WriteFile() {
  std::string bytes;
  {
    const MutexLock lock(mutex_);
    bytes = bytes_;
  }
  return directory_.WriteBytes(StateFile::kLastServed, bytes);
}

}  // namespace sotto
