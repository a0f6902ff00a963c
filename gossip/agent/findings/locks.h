// Declares the findings about locks and virtual IP addresses. Constant data.
#ifndef SOTTO_GOSSIP_AGENT_FINDINGS_LOCKS_H_
#define SOTTO_GOSSIP_AGENT_FINDINGS_LOCKS_H_

#include "gossip/agent/findings/finding_case.h"
#include "sotto/error_codes.h"

namespace sotto::findings {

inline constexpr char kVipReportsMissing[] = ". Some members have not reported yet";

inline constexpr FindingKind kLockResetNeededKind = {.code = codes::kLockResetNeeded,
                                                     .layer = "locks",
                                                     .scope = kCluster,
                                                     .causes = kNoLocks,
                                                     .follows = kCutOff};
inline constexpr auto kVoterListLost =
    Case<0>(kLockResetNeededKind,
            "this node cannot acquire a lock, because no reachable member has the voter list");
inline constexpr auto kLockResetNeeded =
    Case<1>(kLockResetNeededKind, "no lock can be held until the voters are reset: $0");

inline constexpr FindingKind kLockNoMajorityKind = {
    .code = codes::kLockNoMajority,
    .layer = "locks",
    .causes = kNoLocks,
    .follows = kCutOff,
    .sentence = "$0 cannot acquire a lock",
    .remedy = "If voters or the database have failed, repair them. To see the cause",
    .command = "sotto lock voters"};
inline constexpr auto kLockNoMajority =
    Case<1>(kLockNoMajorityKind,
            "this node cannot acquire a lock, because no majority of the voters is available: $0");
inline constexpr auto kVotersNotReached = Case<0>(
    kLockNoMajorityKind,
    "this node cannot acquire a lock, because it has not reached a majority of the voters yet");
inline constexpr auto kLockDatabaseFails =
    Case<1>(kLockNoMajorityKind, "locks from the database are unavailable: $0");

inline constexpr FindingKind kLockVoterDownKind = {
    .code = codes::kLockVoterDown,
    .layer = "locks",
    .scope = kCluster,
    .follows = kCutOff | kHostDown | kNoWrites,
    .remedy = "Repair the voter, or join a new host under its name. To list the voters",
    .command = "sotto lock voters"};
inline constexpr auto kLockVoterDown = Case<1>(kLockVoterDownKind, "locks still work, but $0");

inline constexpr FindingKind kLockSettingMissingKind = {
    .code = codes::kLockSettingMissing, .layer = "locks", .scope = kCluster, .level = kNote};
inline constexpr auto kLockSettingMissing = Case<1>(
    kLockSettingMissingKind,
    "locks still work, but the next deploy or a long database outage can stop them, because "
    "these members lack locks.granted_by = \"database\": $0");

inline constexpr FindingKind kLockFamily = {.code = "LOCK_*", .layer = "locks", .scope = kCluster};
inline constexpr auto kNewVotersWait =
    Case<1>(kLockFamily,
            "the new voters grant no lock for another $0 s, until all earlier leases have expired")
        .WithCode(codes::kLockHeld);
inline constexpr auto kDatabaseLocksWait =
    Case<1>(kLockFamily, "the database grants no lock yet: $0")
        .WithCode(codes::kLockHeld)
        .At(kNote);
inline constexpr auto kLockLimit =
    Case<6>(
        kLockFamily,
        "$0 locks are held, $1 of them by $2$3. The limit is $4 for applications and $5 in total")
        .WithCode(codes::kLockLimit);
inline constexpr auto kLockVotersEphemeral =
    Case<0>(kLockFamily, "most lock voters are ephemeral, so a scale-in can stop all locks")
        .WithCode(codes::kLockVotersEphemeral);
inline constexpr auto kVipCandidatesFail = Case<2>(kLockFamily, "some hosts cannot take over $0$1")
                                               .WithCode(codes::kLockNotEligible)
                                               .At(kNote);
inline constexpr auto kVipWithheld =
    Case<2>(kLockFamily, "this node holds only some addresses of $0: $1")
        .WithCode(codes::kLockNotEligible)
        .At(kNote);

inline constexpr FindingKind kVipNoHolderKind = {
    .code = codes::kVipNoHolder,
    .layer = "locks",
    .scope = kCluster,
    .follows = kCutOff | kNoLocks,
    .remedy = "Repair one of its hosts. To see the fault there",
    .command = "systemctl status 'sotto-vip@*'"};
inline constexpr auto kVipNoHolder =
    Case<2>(kVipNoHolderKind, "no host holds the addresses of $0 (configured on $1)");
inline constexpr auto kLocalVipNoHolder =
    Case<2>(kVipNoHolderKind, "no host reports holding the addresses of $0$1");
inline constexpr auto kWithheldVipNoHolder =
    Case<3>(kVipNoHolderKind, "no host reports holding $0, which this node leaves out of $1: $2");

inline constexpr FindingKind kVipNoStandbyKind = {
    .code = codes::kVipNoStandby,
    .layer = "locks",
    .follows = kCutOff | kNoLocks,
    .sentence = "a virtual IP address of $0 has no standby"};
inline constexpr auto kVipNoStandby =
    Case<3>(kVipNoStandbyKind, "no host is ready to take over $0 from $1$2");

}  // namespace sotto::findings

#endif  // SOTTO_GOSSIP_AGENT_FINDINGS_LOCKS_H_
