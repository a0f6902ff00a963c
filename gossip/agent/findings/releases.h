// Declares the finding about members of an unsupported release. Constant data.
#ifndef SOTTO_GOSSIP_AGENT_FINDINGS_RELEASES_H_
#define SOTTO_GOSSIP_AGENT_FINDINGS_RELEASES_H_

#include "gossip/agent/findings/finding_case.h"
#include "sotto/error_codes.h"

namespace sotto::findings {

inline constexpr FindingKind kVersionMismatchKind = {
    .code = codes::kVersionMismatch,
    .layer = "daemon",
    .scope = kCluster,
    .remedy = "Upgrade sotto on $0. To see all versions",
    .command = "sotto members -o wide"};
inline constexpr auto kOldVersion =
    Case<2>(kVersionMismatchKind,
            "these members run an unsupported release: $0. Upgrade them to $1 or later")
        .At(kNote);
inline constexpr auto kCapabilitiesMissing =
    Case<3>(kVersionMismatchKind,
            "these members run an unsupported release: $0. Upgrade them to $1 or later. Until "
            "then, $2 may not enforce group rules or evictions, and scheduled key rotations and "
            "planned CA rotations wait");
inline constexpr auto kRuleMayNotBeEnforced = Case<1>(
    kVersionMismatchKind, "members of an unsupported release may not enforce the rule. Upgrade $0");

}  // namespace sotto::findings

#endif  // SOTTO_GOSSIP_AGENT_FINDINGS_RELEASES_H_
