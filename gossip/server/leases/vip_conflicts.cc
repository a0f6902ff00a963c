#include "gossip/server/leases/vip_conflicts.h"

#include <optional>
#include <set>
#include <string>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "gossip/agent/lease/vip_candidate.pb.h"
#include "gossip/base/escape.h"
#include "gossip/server/leases/local_subnet.h"
#include "gossip/state/cluster_state_internals.h"

namespace sotto {
namespace {

using renders::VipCandidate;

// Another lock's holder or standby that publishes one of the candidate's addresses.
struct VipRival {
  const MemberInfo* member;
  std::string lock;
  VipCandidate record;
  std::set<std::string> gossip_devices;  // this host's devices in the member's gossip subnets
};

bool MayMemberHold(const NodeView& view, const MemberInfo& member, const std::string& lock) {
  if (member.owner == nullptr) return view.rules.empty();
  const GroupRule* rule = view.rules.RuleOf(member.owner->group);
  return rule == nullptr || rule->Allows(Permission::kLock, lock);
}

std::vector<VipRival> FindVipRivals(const ClusterState& state, const NodeView& view,
                                    const api::VipReport& report) {
  std::vector<VipRival> rivals;
  const std::string prefix(kVipKeyPrefix);
  for (const StateDocument* document : ClusterStateInternals::VipDocuments(state)) {
    if (!document->visible) continue;
    for (const auto& [key, bytes] : SelectStateKeys(*document->entries, prefix)) {
      const std::string lock = key.substr(prefix.size());
      VipCandidate record;
      if (lock == report.lock || !record.ParseFromString(bytes)) continue;
      const auto shared = absl::c_find_first_of(report.addresses, record.addresses());
      if (record.state() == VipCandidate::FAULT || shared == report.addresses.end()) continue;
      const MemberInfo* member = view.Find(document->member);
      // A limited host must not be able to stop a lock that its rule does not name.
      if (member == nullptr || !MayMemberHold(view, *member, report.lock)) continue;
      std::set<std::string> devices = DevicesInSubnetOf(member->claims->addresses);
      // Two sites may hold the same address on purpose, as for anycast.
      if (devices.empty() && !member->is_self) continue;
      rivals.push_back({member, lock, std::move(record), std::move(devices)});
    }
  }
  return rivals;
}

// A rival that cannot probe would yield to this host, although it may be on another link.
bool MayProbeAgainst(const VipRival& rival, const std::string& device) {
  return rival.record.can_probe() && !rival.member->is_self &&
         !rival.gossip_devices.contains(device);
}

// A conflict that no probe can clear takes precedence.
std::optional<api::VipConflict> FindVipConflict(const std::vector<VipRival>& rivals,
                                                const api::VipReport& report, size_t index,
                                                bool is_held) {
  const std::string& address = report.addresses[index];
  std::optional<api::VipConflict> conflict;
  for (const VipRival& rival : rivals) {
    const bool goes_first =
        !is_held || (rival.record.state() == VipCandidate::HOLDER && rival.lock < report.lock);
    if (!goes_first || !absl::c_linear_search(rival.record.addresses(), address)) continue;
    conflict = api::VipConflict{
        .address = address,
        .reason =
            absl::StrCat(rival.member->name, " uses ", Escape(address), " under the lock ",
                         Escape(rival.lock), ". Use one lock name for this address on all hosts"),
        .may_probe = !report.devices.empty() && MayProbeAgainst(rival, report.devices[index])};
    if (!conflict->may_probe) break;
  }
  return conflict;
}

}  // namespace

std::vector<api::VipConflict> FindVipConflicts(const ClusterState& state, const NodeView& view,
                                               const api::VipReport& report, bool is_holder) {
  const std::vector<VipRival> rivals = FindVipRivals(state, view, report);
  std::vector<api::VipConflict> conflicts;
  for (size_t i = 0; i < report.addresses.size(); ++i) {
    const std::string& address = report.addresses[i];
    const bool is_withheld = absl::c_linear_search(report.withheld, address);
    if (auto conflict = FindVipConflict(rivals, report, i, is_holder && !is_withheld)) {
      conflicts.push_back(*std::move(conflict));
    } else if (is_withheld && !state.ready()) {
      conflicts.push_back({address, "the node does not know yet whether another lock still uses " +
                                        Escape(address)});
    }
  }
  return conflicts;
}

}  // namespace sotto
