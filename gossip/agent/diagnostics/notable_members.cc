#include "gossip/agent/diagnostics/notable_members.h"

#include <algorithm>
#include <array>
#include <bit>
#include <cstdint>
#include <iterator>
#include <ranges>
#include <tuple>
#include <utility>

#include "gossip/agent/hosts/member_support.h"
#include "sotto/event.h"

namespace sotto {
namespace {

bool IsTroubled(const MemberInfo* member) {
  return member != nullptr && IsLiving(member->state) &&
         (!member->claims->findings.empty() || SupportOf(*member) != MemberSupport::kSupported);
}

std::optional<Endpoint> CountedAddress(const MemberInfo* member,
                                       const std::vector<std::string>& flapping) {
  if (member == nullptr || member->claims == nullptr) return std::nullopt;
  const bool counts = IsLiving(member->state) || std::ranges::contains(flapping, member->name);
  return counts ? member->address() : std::nullopt;
}

std::optional<NotableMembers::SharedAddress> ScanAddresses(
    const NodeView& view, const std::vector<std::string>& flapping) {
  std::vector<std::pair<Endpoint, const std::string*>> used;
  used.reserve(view.members.size());
  for (const MemberInfo& member : view.members) {
    if (const auto address = CountedAddress(&member, flapping))
      used.emplace_back(*address, &member.name);
  }
  // Any order finds duplicates, and integers compare much faster than bytes.
  const auto address = [](const auto& entry) {
    const auto words = std::bit_cast<std::array<uint64_t, 2>>(entry.first.ip);
    return std::tuple(words[1], words[0], entry.first.port);
  };
  std::ranges::stable_sort(used, {}, address);
  const auto first = std::ranges::adjacent_find(used, {}, address);
  if (first == used.end()) return std::nullopt;
  return NotableMembers::SharedAddress{*first->second, *std::next(first)->second, first->first};
}

}  // namespace

std::vector<const MemberInfo*> NotableMembers::Troubled(const NodeView& view) {
  const MutexLock lock(mutex_);
  for (const std::string& name : troubled_cursor_.NamesToVisit(view, troubled_)) {
    if (IsTroubled(view.Find(name))) {
      troubled_.insert(name);
    } else {
      troubled_.erase(name);
    }
  }
  return troubled_ |
         std::views::transform([&](const std::string& name) { return view.Find(name); }) |
         std::ranges::to<std::vector>();
}

std::optional<NotableMembers::SharedAddress> NotableMembers::FindSharedAddress(
    const NodeView& view, const std::vector<std::string>& flapping) {
  const MutexLock lock(mutex_);
  const std::optional<std::vector<std::string>> changed = address_cursor_.Advance(view);
  // A member that no longer counts can only end a conflict.
  const auto may_matter = [&, has_conflict = shared_address_.has_value()](const std::string& name) {
    return has_conflict || CountedAddress(view.Find(name), flapping).has_value();
  };
  if (std::exchange(flapping_, flapping) != flapping || !changed ||
      std::ranges::any_of(*changed, may_matter)) {
    shared_address_ = ScanAddresses(view, flapping);
  }
  return shared_address_;
}

}  // namespace sotto
