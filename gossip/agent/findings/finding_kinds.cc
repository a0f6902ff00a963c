#include "gossip/agent/findings/finding_kinds.h"

#include <algorithm>
#include <utility>

#include "absl/strings/substitute.h"
#include "gossip/agent/findings/certificates.h"
#include "gossip/agent/findings/daemon.h"
#include "gossip/agent/findings/database.h"
#include "gossip/agent/findings/host.h"
#include "gossip/agent/findings/keys.h"
#include "gossip/agent/findings/locks.h"
#include "gossip/agent/findings/network.h"
#include "gossip/agent/findings/releases.h"
#include "gossip/agent/findings/services.h"
#include "gossip/agent/keys/unmet.h"

namespace sotto {
namespace findings {

// In the order in which findings are shown. The first kind that matches a code applies.
constexpr FindingKind kAll[] = {
    kClockSkewKind,
    kCertNotYetValidKind,
    kDiskFullKind,
    kStateUnwritableKind,
    kStateCorruptKind,
    kStateFileDamagedKind,
    kEvictedKind,
    kNameConflictKind,
    kKeySplitKind,
    kLockedOutKind,
    kSendsRefusedKind,
    kBadAdvertiseKind,
    kAddressDuplicateKind,
    kAdvertiseUnreachedKind,
    kIsolatedKind,
    kMinorityKind,
    kContactsUnreachedKind,
    kMemberDeadKind,
    kMemberUnreachableKind,
    kMemberFlapsKind,
    kSlowNodeKind,
    kNotAnnouncedKind,
    kPeersRefusedKind,
    kViewsDifferKind,
    kDbFullKind,
    kDbFamily,
    kDiscoveryFailedKind,
    kStoreExposedKind,
    kStoreFamily,
    kNoIssuerKind,
    kIssuerAbsentKind,
    kIssuerUnusableKind,
    kEvictedIssuerKind,
    kIssuerPendingKind,
    kCaFamily,
    kCertExpiredKind,
    kCertNotAcceptedKind,
    kTlsFilesUnusableKind,
    kCertExpiresSoonKind,
    kRenewalOverdueKind,
    kRenewalFamily,
    kCrlFamily,
    kHttpsCertExpiresKind,
    kKeyTroubleKind,
    kKeyFromCacheKind,
    kKeyExposedKind,
    kKeyNotDestroyedKind,
    kKeySpreadStalledKind,
    kPeersNotReachedKind,
    kSystemsSharedKind,
    kKeyFamily,
    kKekFamily,
    kLockResetNeededKind,
    kLockNoMajorityKind,
    kLockVoterDownKind,
    kLockSettingMissingKind,
    kLockFamily,
    kVipNoHolderKind,
    kVipNoStandbyKind,
    kServiceFailingKind,
    kServiceFamily,
    kStateNotReadyKind,
    kStateSyncFailingKind,
    kGroupFamily,
    kVersionMismatchKind,
    kCallbackStuckKind,
    kHandlerTroubleKind,
    kReloadFailedKind,
    kRestartNeededKind,
    kLogLinesLostKind,
    kGeneralKind,
};

}  // namespace findings

const FindingKind& FindingKindOf(std::string_view code) {
  return *std::ranges::find_if(findings::kAll, [code](const FindingKind& kind) {
    return kind.code.ends_with('*') ? code.starts_with(kind.code.substr(0, kind.code.size() - 1))
                                    : code == kind.code;
  });
}

int FindingRank(std::string_view code) {
  return static_cast<int>(&FindingKindOf(code) - findings::kAll);
}

std::string FillFindingText(const char* pattern, const HealthNote& note,
                            const std::string& cluster) {
  if (note.members.empty())
    return absl::Substitute(pattern, "this node", "NAME", note.code, cluster);
  return absl::Substitute(pattern, NameList(note.members), note.members.front(), note.code,
                          cluster);
}

HealthNote DeclaredNote(const std::string& code, std::vector<std::string> members) {
  const FindingKind& kind = FindingKindOf(code);
  HealthNote note{code, kind.level, "", std::move(members)};
  note.text = FillFindingText(kind.sentence, note);
  return note;
}

}  // namespace sotto
