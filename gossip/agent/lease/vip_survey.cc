#include "gossip/agent/lease/vip_survey.h"

#include <algorithm>

#include "gossip/agent/lease/vip_candidate.pb.h"
#include "gossip/base/escape.h"
#include "gossip/state/cluster_state_internals.h"
#include "gossip/wire/lease_codec.h"

namespace sotto {
namespace {

using renders::VipCandidate;

constexpr size_t kVipFaultsMax = 8;
constexpr size_t kVipAddressesMax = 64;
constexpr size_t kVipAddressBytesMax = 64;

void AddVipCandidate(const std::string& member, const VipCandidate& candidate, VipCandidates& vip) {
  vip.members.push_back(member);
  if (candidate.state() == VipCandidate::HOLDER) {
    // The records of two holders can overlap after a takeover. This node's own is added first.
    if (vip.holder.empty()) vip.holder = member;
  } else if (candidate.state() == VipCandidate::STANDBY) {
    vip.standbys.push_back(member);
  } else if (vip.faults.size() < kVipFaultsMax) {
    vip.faults.push_back(member + ": " + Escape(candidate.problem()));
  }
  // The candidates of one lock can have different addresses. The holder's are those in use.
  if (candidate.addresses().empty() || (vip.holder != member && !vip.addresses.empty())) return;
  vip.addresses.clear();
  for (const std::string& address : candidate.addresses()) {
    if (vip.addresses.size() == kVipAddressesMax) break;
    vip.addresses.push_back(EscapeToAscii(address.substr(0, kVipAddressBytesMax)));
  }
}

}  // namespace

std::map<std::string, VipCandidates> SurveyVips(const ClusterState& state,
                                                const VipSurvey& survey) {
  std::map<std::string, VipCandidates> vips;
  const auto add = [&](const std::string& member, const StateEntries& records,
                       const std::string& prefix, bool is_dead) {
    for (auto at = records.lower_bound(prefix);
         at != records.end() && at->first.starts_with(prefix); ++at) {
      const std::string lock = at->first.substr(prefix.size());
      if (!survey.lock.empty() && lock != survey.lock) continue;
      VipCandidate candidate;
      if (!lease::IsValidLeaseName(lock) || !candidate.ParseFromString(at->second)) continue;
      if (is_dead) {
        candidate.set_state(VipCandidate::FAULT);
        candidate.set_problem("the member is dead");
      }
      AddVipCandidate(member, candidate, vips[lock]);
    }
  };
  if (survey.own_records != nullptr) add(survey.self, *survey.own_records, "", /*is_dead=*/false);
  const std::string published(kVipKeyPrefix);
  for (const StateDocument* document : ClusterStateInternals::VipDocuments(state)) {
    if (!document->visible || (document->is_self && survey.own_records != nullptr)) continue;
    add(document->member, *document->entries, published, /*is_dead=*/false);
  }
  if (!survey.with_dead) return vips;
  for (const StateDocument* document : ClusterStateInternals::VipDocuments(state)) {
    if (document->visible || document->member_state != MemberState::kDead) continue;
    add(document->member, *document->entries, published, /*is_dead=*/true);
  }
  return vips;
}

}  // namespace sotto
