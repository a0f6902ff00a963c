#include "gossip/state/service_index.h"

#include <algorithm>
#include <map>
#include <utility>

#include "absl/strings/ascii.h"

namespace sotto {

std::string LowerCaseName(std::string_view service) {
  return absl::AsciiStrToLower(std::string(service));
}

ServiceIndex ServiceIndex::With(const Instances& removed, const Instances& added) const {
  struct Edit {
    std::set<const ServiceInstance*> removed;
    Instances added;
  };
  std::map<std::string, Edit> edits;
  for (const auto& one : removed) edits[LowerCaseName(one->service.name)].removed.insert(one.get());
  for (const auto& one : added) edits[LowerCaseName(one->service.name)].added.push_back(one);

  ServiceIndex next;
  next.groups_.reserve(groups_.size() + edits.size());
  auto held = groups_.begin();
  for (auto& [name, edit] : edits) {
    for (; held != groups_.end() && (*held)->name < name; ++held) next.groups_.push_back(*held);
    Group group{name, std::move(edit.added)};
    if (held != groups_.end() && (*held)->name == name) {
      for (const auto& one : (*held++)->instances) {
        if (!edit.removed.contains(one.get())) group.instances.push_back(one);
      }
    }
    if (!group.instances.empty()) next.groups_.push_back(std::make_shared<Group>(std::move(group)));
  }
  next.groups_.insert(next.groups_.end(), held, groups_.end());
  return next;
}

std::vector<const ServiceInstance*> ServiceIndex::Find(std::string_view service) const {
  const std::string name = LowerCaseName(service);
  const auto found = std::ranges::partition_point(
      groups_, [&name](const auto& group) { return group->name < name; });
  std::vector<const ServiceInstance*> instances;
  if (found == groups_.end() || (*found)->name != name) return instances;
  for (const auto& one : (*found)->instances) instances.push_back(one.get());
  return instances;
}

std::vector<const ServiceInstance*> ServiceIndex::All() const {
  std::vector<const ServiceInstance*> instances;
  for (const auto& group : groups_) {
    for (const auto& one : group->instances) instances.push_back(one.get());
  }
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
