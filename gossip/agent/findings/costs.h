// Declares the warnings before a harmful change. Constant data.
#ifndef SOTTO_GOSSIP_AGENT_FINDINGS_COSTS_H_
#define SOTTO_GOSSIP_AGENT_FINDINGS_COSTS_H_

#include "gossip/agent/findings/certificates.h"
#include "gossip/agent/findings/finding_case.h"
#include "gossip/agent/findings/locks.h"
#include "gossip/agent/findings/services.h"
#include "sotto/error_codes.h"

namespace sotto::findings {

inline constexpr auto kRuleWithdrawsServices =
    Case<5>(kServiceFamily, "the new rule of group $0 withdraws the service$1 $2 from $3$4")
        .WithCode(codes::kServiceNotPublished)
        .At(kRed);
inline constexpr auto kRuleTakesLocks =
    Case<5>(kLockFamily, "the new rule of group $0 takes the lock$1 $2 from $3$4")
        .WithCode(codes::kLockLost)
        .At(kRed);
inline constexpr auto kLosesLastIssuer =
    Case<2>(kNoIssuerKind,
            "$0 is the last issuer with the current CA key$1. Without an issuer, no host can join "
            "and no certificate is renewed. Add one with `sotto issuer add`, or make sure that you "
            "have the recovery file.");
inline constexpr auto kLocksNotChecked =
    Case<0>(kStateNotReadyKind,
            "the effect on locks was not checked, because the voters did not answer in time. See "
            "`sotto lock voters`.");
inline constexpr auto kLockDatabaseNotChecked = Case<1>(
    kStateNotReadyKind,
    "a database request failed, so the database may still grant locks: $0. If this cluster has "
    "used locks.granted_by = \"database\", restore access to the database, and run "
    "`sotto lock voters reset`.");
inline constexpr auto kRuleNotChecked =
    Case<2>(kStateNotReadyKind,
            "the new rule of group $0 was not checked, because this node has not fetched the "
            "cluster's services yet$1");
inline constexpr auto kLosesVoterMajority =
    Case<1>(kLockNoMajorityKind,
            "$0 is a lock voter. The voters have no majority without it, so all locks and virtual "
            "IP addresses stop.")
        .At(kRed);
inline constexpr auto kLosesVoter = Case<2>(kLockVoterDownKind, "$0 is a lock voter. $1");
inline constexpr auto kVotersOnReplica =
    Case<0>(kLockNoMajorityKind,
            "this node is a replica, and replicas lose their votes at each deploy. Set "
            "locks.granted_by = \"database\" instead: docs/replicas.md#locks");
inline constexpr auto kShortensVoterList =
    Case<5>(kLockVoterDownKind,
            "the new voter list ($0) tolerates $1. It replaces the whole list ($2), which "
            "tolerates $3. Name $4 voters to keep that tolerance.");

}  // namespace sotto::findings

#endif  // SOTTO_GOSSIP_AGENT_FINDINGS_COSTS_H_
