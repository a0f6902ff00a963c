// Declares the findings about a host's clock and disk. Constant data.
#ifndef SOTTO_GOSSIP_AGENT_FINDINGS_HOST_H_
#define SOTTO_GOSSIP_AGENT_FINDINGS_HOST_H_

#include "gossip/agent/findings/finding_case.h"
#include "sotto/error_codes.h"

namespace sotto::findings {

inline constexpr FindingKind kClockSkewKind = {
    .code = codes::kClockSkew,
    .layer = "clock",
    .causes = kBadClock,
    .level = kNote,
    .sentence = "the clock of $0 differs from the other members' clocks by more than 30 s",
    .remedy = "Synchronize the clock of $0",
    .command = "timedatectl set-ntp true"};
inline constexpr auto kClockSkew =
    Case<2>(kClockSkewKind, "this host's clock is $0$1 the other members' clocks");

inline constexpr FindingKind kCertNotYetValidKind = {
    .code = codes::kCertNotYetValid,
    .layer = "clock",
    .causes = kRejected | kCutOff,
    .follows = kBadClock,
    .sentence = "the clock of $0 is earlier than the start of its certificate",
    .remedy = "Synchronize the clock of $0",
    .command = "timedatectl set-ntp true"};

inline constexpr FindingKind kDiskFullKind = {
    .code = codes::kDiskFull,
    .layer = "disk",
    .causes = kNoWrites,
    .sentence = "the disk of $0 is full",
    .remedy = "Free some space on $0. To see the usage there",
    .command = "df -h --output=target,pcent,ipcent"};
inline constexpr auto kDiskFull =
    Case<1>(kDiskFullKind, "the disk of $0 is full, so this node cannot save its state");

inline constexpr FindingKind kStateUnwritableKind = {.code = codes::kStateUnwritable,
                                                     .layer = "disk",
                                                     .causes = kNoWrites,
                                                     .follows = kNoWrites,
                                                     .sentence = "$0 cannot save its state"};
inline constexpr auto kIssuerStateUnwritable = Case<1>(kStateUnwritableKind, "$0");
inline constexpr auto kWriteHangs =
    Case<1>(kStateUnwritableKind,
            "a write of $0 has not finished within 10 s. Check the disk and the kernel log");
inline constexpr auto kStateUnwritable =
    Case<1>(kStateUnwritableKind, "this node cannot save its state: $0");
inline constexpr auto kEvictionNotStored =
    Case<2>(kStateUnwritableKind, "$0 cannot store whether it is evicted, and keeps trying: $1");
inline constexpr auto kServicesNotStored =
    Case<1>(kStateUnwritableKind, "the latest changes of this node's services are not stored: $0");

inline constexpr FindingKind kStateCorruptKind = {.code = codes::kStateCorrupt, .layer = "disk"};

inline constexpr FindingKind kStateFileDamagedKind = {
    .code = codes::kStateFileDamaged, .layer = "disk", .sentence = "a state file is damaged on $0"};
inline constexpr auto kStateFileUnreadable = Case<1>(kStateFileDamagedKind, "$0");
inline constexpr auto kStateFileDamaged = Case<2>(kStateFileDamagedKind, "$0. Then delete $1");

}  // namespace sotto::findings

#endif  // SOTTO_GOSSIP_AGENT_FINDINGS_HOST_H_
