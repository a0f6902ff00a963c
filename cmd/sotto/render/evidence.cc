#include "cmd/sotto/render/evidence.h"

#include <algorithm>
#include <chrono>
#include <functional>

namespace sotto::cli {
namespace {

constexpr std::chrono::seconds kRestartPollInterval{30};

}  // namespace

bool IsStartingAlone(const api::Status& node) {
  constexpr double kStartingSeconds = 30;
  return node.members.alive <= 1 && node.up_s < kStartingSeconds;
}

void EvidenceSource::Review() {
  if (RemovalWatch::Clock::now() >= next_members_) ReadMembers();
}

InstanceEvidence EvidenceSource::For(const std::vector<api::Instance>& instances) {
  answers_ = {};
  if (removals_.LacksMembers(instances)) answers_.has_members = ReadMembers();
  removals_.OnInstances(instances);
  return {.may_exist = std::bind_front(&EvidenceSource::MayExist, this),
          .fate_of = std::bind_front(&EvidenceSource::FateOf, this)};
}

bool EvidenceSource::ReadMembers() {
  next_members_ = RemovalWatch::Clock::now() + kRestartPollInterval;
  const auto members = client_.Call(api::kGetMembers);
  if (members.ok()) removals_.OnMembers(members->data, RemovalWatch::Clock::now());
  return members.ok();
}

bool EvidenceSource::MayExist(const api::Instance& instance) {
  if (!answers_.status) answers_.status = client_.Call(api::kGetStatus);
  if (!answers_.status->ok()) return true;
  const api::Status& node = (*answers_.status)->data;
  return instance.member != node.node &&
         (IsStartingAlone(node) || (node.members.alive <= 1 && node.members.dead > 0));
}

InstanceFate EvidenceSource::FateOf(const api::Instance& instance, bool is_listed) {
  if (!answers_.evictions) answers_.evictions = client_.Call(api::kGetEvictions);
  if (answers_.evictions->ok()) {
    const api::EvictedMembers& hosts = (*answers_.evictions)->data;
    const auto is_in = [&instance](const api::Strings& names) {
      return std::ranges::find(names, instance.member) != names.end();
    };
    if (is_in(hosts.members) || is_in(hosts.replaced)) return InstanceFate::kEvicted;
    if (is_in(hosts.forgotten)) return InstanceFate::kWithdrawn;
  }
  if (is_listed) return InstanceFate::kFailed;
  if (!answers_.has_members) answers_.has_members = ReadMembers();
  const bool is_removed =
      *answers_.has_members && removals_.IsRemoved(instance, RemovalWatch::Clock::now());
  return is_removed ? InstanceFate::kWithdrawn : InstanceFate::kFailed;
}

}  // namespace sotto::cli
