#include "cmd/sottod/dns/member_zones.h"

#include <algorithm>
#include <optional>
#include <vector>

namespace sotto::dns {

void MemberZones::Follow(std::shared_ptr<const NodeView> view) {
  if (view == view_) return;
  view_ = std::move(view);
  if (const std::optional<std::vector<std::string>> changed = cursor_.Advance(*view_)) {
    for (const std::string& name : *changed) Update(name);
    return;
  }
  hosts_.clear();
  for (const MemberInfo& member : view_->members) Update(member.name);
}

void MemberZones::Update(const std::string& name) {
  Labels labels = HostLabels(name);
  if (labels.empty()) return;
  std::ranges::reverse(labels);
  Host& host = hosts_[labels];
  host.zone = nullptr;
  const MemberInfo* member = view_->Find(name);
  if (member != nullptr && member->state <= MemberState::kDead) {
    host.members.insert(name);
    return;
  }
  host.members.erase(name);
  if (host.members.empty()) hosts_.erase(labels);
}

// A name without a member exists if there is one below it. That member's zone then has the name.
std::shared_ptr<const Zone> MemberZones::ZoneFor(std::span<const std::string> name) {
  const Labels wanted(name.rbegin(), name.rend());
  const auto found = hosts_.lower_bound(wanted);
  if (found == hosts_.end() || std::ranges::mismatch(wanted, found->first).in1 != wanted.end()) {
    return nullptr;
  }
  Host& host = found->second;
  if (host.zone != nullptr) return host.zone;
  std::vector<ZoneMember> members;
  for (const std::string& member_name : host.members) {
    const MemberInfo& member = *view_->Find(member_name);
    members.push_back({member_name, {}});
    if (IsLiving(member.state)) members.back().addresses = member.claims->addresses;
  }
  host.zone =
      std::make_shared<const Zone>(std::span<const ZoneInstance>(), salt_, is_partial_, members);
  return host.zone;
}

}  // namespace sotto::dns
