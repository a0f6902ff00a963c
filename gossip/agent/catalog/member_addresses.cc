#include "gossip/agent/catalog/member_addresses.h"

#include <algorithm>
#include <iterator>
#include <ranges>

#include "sotto/endpoint_text.h"

namespace sotto {

void WatchedAddresses::Watch(const std::string& member, const std::set<Endpoint>& addresses,
                             const NodeView& view) {
  for (std::set<MemberAddress>* known : {&reached_, &unreached_}) {
    auto at = known->lower_bound({member, Endpoint()});
    while (at != known->end() && at->first == member) {
      at = known == &reached_ && addresses.contains(at->second) ? std::next(at) : known->erase(at);
    }
  }
  for (const Endpoint& address : addresses) {
    (IsReached({member, address}, view) ? reached_ : unreached_).emplace(member, address);
  }
}

bool WatchedAddresses::Advance(const NodeView& view) {
  const size_t unreached = unreached_.size();
  auto next = unreached_.upper_bound(last_checked_);
  for (size_t checks = std::min(unreached, kChecksPerAdvance); checks > 0; --checks) {
    if (next == unreached_.end()) next = unreached_.begin();
    const auto at = next++;
    last_checked_ = *at;
    if (IsReached(*at, view)) reached_.insert(unreached_.extract(at));
  }
  return unreached_.size() != unreached;
}

bool WatchedAddresses::IsReached(const MemberAddress& address, const NodeView& view) const {
  const MemberInfo* member = view.Find(address.first);
  return (member != nullptr && member->reached_at == address.second) || reached_.contains(address);
}

const std::map<Endpoint, std::string>& AddressOwners::Find(std::set<Endpoint> addresses,
                                                           const NodeView& view) {
  std::erase_if(addresses, [](const Endpoint& address) { return IsLoopback(address); });
  const bool has_new_address = !std::ranges::includes(addresses_, addresses);
  addresses_ = std::move(addresses);
  std::erase_if(owners_, [this](const auto& entry) { return !addresses_.contains(entry.first); });
  const auto changed = cursor_.Advance(view);
  const auto affects = [&](const std::string& member) { return IsAffectedBy(member, view); };
  if (addresses_.empty() ||
      (!has_new_address && changed && std::ranges::none_of(*changed, affects))) {
    return owners_;
  }
  owners_.clear();
  for (const MemberInfo& member : view.members) {
    if (member.state != MemberState::kAlive) continue;
    for (const Endpoint& address : member.claims->addresses) {
      if (addresses_.contains({address.ip, 0}))
        owners_.emplace(Endpoint{address.ip, 0}, member.name);
    }
  }
  return owners_;
}

bool AddressOwners::IsAffectedBy(const std::string& member, const NodeView& view) const {
  if (std::ranges::contains(std::views::values(owners_), member)) return true;
  const MemberInfo* info = view.Find(member);
  const auto is_wanted = [this](const Endpoint& one) { return addresses_.contains({one.ip, 0}); };
  return info != nullptr && std::ranges::any_of(info->claims->addresses, is_wanted);
}

}  // namespace sotto
