#include "cmd/sotto/render/removal_watch.h"

#include <algorithm>

namespace sotto::cli {
namespace {

constexpr size_t kOfferedIdsMax = 256;  // an application may use a new id for each instance

bool IsServedByLivingMember(const api::Instance& instance) {
  return instance.served &&
         (instance.member_state == "alive" || instance.member_state == "suspect");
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
    if (!IsServedByLivingMember(instance) || process == processes_.end()) continue;
    served_.emplace(instance.member, instance.id);
    Process& owner = process->second;
    if (!before.contains({instance.member, instance.id}) && owner.offered.size() < kOfferedIdsMax) {
      owner.offered.insert(instance.id);
    }
  }
}

bool RemovalWatch::IsRemoved(const api::Instance& instance, Clock::time_point now) const {
  const auto process = processes_.find(instance.member);
  return process != processes_.end() && (process->second.offered.contains(instance.id) ||
                                         now - process->second.first_seen >= kStartTime);
}

}  // namespace sotto::cli
