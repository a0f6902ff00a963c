#include "gossip/state/service_index.h"

#include <algorithm>
#include <map>
#include <utility>

#include "absl/strings/ascii.h"

namespace sotto {
namespace {

struct GroupEdit {
  std::set<const ServiceInstance*> removed;
  ServiceIndex::Instances added;
};

// It reads only the instances of the edit.
ServiceIndex::Group EditedGroup(ServiceIndex::Group group, const GroupEdit& edit) {
  const auto is_removed = [&edit](const ServiceInstance* one) {
    return edit.removed.contains(one);
  };
  std::erase_if(group.instances, is_removed);
  std::erase_if(group.unconfirmed, is_removed);
  for (const ServiceInstance* one : edit.removed) {
    const std::string& name = one->service.name;
    if (IsConfirmed(*one) && --group.confirmed[name] == 0) group.confirmed.erase(name);
  }
  group.instances.reserve(group.instances.size() + edit.added.size());
  for (const ServiceInstance* one : edit.added) {
    group.instances.push_back(one);
    if (IsConfirmed(*one)) {
      ++group.confirmed[one->service.name];
    } else if (one->member_state <= MemberState::kDead) {
      group.unconfirmed.push_back(one);
    }
  }
  return group;
}

}  // namespace

std::string LowerCaseName(std::string_view service) {
  return absl::AsciiStrToLower(std::string(service));
}

ServiceIndex ServiceIndex::With(const Instances& removed, const Instances& added,
                                std::set<std::string> vip_members) const {
  std::map<std::string, GroupEdit> edits;
  for (const auto* one : removed) edits[LowerCaseName(one->service.name)].removed.insert(one);
  for (const auto* one : added) edits[LowerCaseName(one->service.name)].added.push_back(one);

  ServiceIndex next;
  next.vip_members_ = std::move(vip_members);
  next.groups_.reserve(groups_.size() + edits.size());
  auto held = groups_.begin();
  for (const auto& [name, edit] : edits) {
    for (; held != groups_.end() && (*held)->name < name; ++held) next.groups_.push_back(*held);
    const bool existed = held != groups_.end() && (*held)->name == name;
    Group group = EditedGroup(existed ? **held++ : Group{name}, edit);
    if (!group.instances.empty()) next.groups_.push_back(std::make_shared<Group>(std::move(group)));
  }
  next.groups_.insert(next.groups_.end(), held, groups_.end());
  return next;
}

const ServiceIndex::Group& ServiceIndex::Find(std::string_view service) const {
  const std::string name = LowerCaseName(service);
  const auto found = std::ranges::partition_point(
      groups_, [&name](const auto& group) { return group->name < name; });
  return found == groups_.end() || (*found)->name != name ? none_ : **found;
}

ServiceIndex::Instances ServiceIndex::All() const {
  Instances instances;
  for (const auto& group : groups_) instances.append_range(group->instances);
  return instances;
}

std::set<std::string> ServiceIndex::Differences(const ServiceIndex& other) const {
  std::set<std::string> names;
  if (this == &other) return names;
  auto ours = groups_.begin();
  auto theirs = other.groups_.begin();
  while (ours != groups_.end() && theirs != other.groups_.end()) {
    if (*ours == *theirs) {
      ++ours;
      ++theirs;
    } else {
      auto& first = (*ours)->name < (*theirs)->name ? ours : theirs;
      names.insert((*first++)->name);
    }
  }
  for (; ours != groups_.end(); ++ours) names.insert((*ours)->name);
  for (; theirs != other.groups_.end(); ++theirs) names.insert((*theirs)->name);
  return names;
}

}  // namespace sotto
