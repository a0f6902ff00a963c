#include "cmd/sotto/render/removal_watch.h"

#include <algorithm>

namespace sotto::cli {
namespace {

constexpr size_t kRememberedIdsMax = 256;  // an application may use a new id for each instance

bool IsServedByLivingMember(const api::Instance& instance) {
  return instance.served &&
         (instance.member_state == "alive" || instance.member_state == "suspect");
}

void RememberId(const std::string& id, std::set<std::string>& ids) {
  if (ids.size() < kRememberedIdsMax) ids.insert(id);
}

}  // namespace

void RemovalWatch::OnMembers(const std::vector<api::Member>& members, Clock::time_point now) {
  std::map<std::string, Process> before = std::exchange(processes_, {});
  for (const api::Member& member : members) {
    if (member.state != "alive" && member.state != "suspect") continue;
    const auto known = before.find(member.name);
    const bool is_same = known != before.end() && known->second.boot_id == member.boot_id;
    processes_[member.name] = is_same ? std::move(known->second) : Process{member.boot_id, now};
  }
}

bool RemovalWatch::LacksMembers(const std::vector<api::Instance>& instances) const {
  return std::ranges::any_of(instances, [this](const api::Instance& instance) {
    return IsServedByLivingMember(instance) && !processes_.contains(instance.member);
  });
}

// An instance that stays served through a quick restart proves nothing about the new process,
// because the node shows the old process's instances until the new ones arrive.
void RemovalWatch::OnInstances(const std::vector<api::Instance>& instances) {
  const auto before = std::exchange(served_, {});
  for (const api::Instance& instance : instances) {
    const auto process = processes_.find(instance.member);
    if (process == processes_.end()) continue;
    Process& owner = process->second;
    owner.expired.erase(instance.id);
    if (instance.reason == "ttl_expired") RememberId(instance.id, owner.expired);
    if (!IsServedByLivingMember(instance)) continue;
    served_.emplace(instance.member, instance.id);
    if (!before.contains({instance.member, instance.id})) RememberId(instance.id, owner.offered);
  }
}

bool RemovalWatch::IsRemoved(const api::Instance& instance, Clock::time_point now) const {
  const auto process = processes_.find(instance.member);
  if (process == processes_.end() || process->second.expired.contains(instance.id)) return false;
  return process->second.offered.contains(instance.id) ||
         now - process->second.first_seen >= kStartTime;
}

}  // namespace sotto::cli
