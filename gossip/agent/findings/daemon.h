// Declares the findings about the daemon, and those that belong to no other layer. Constant data.
#ifndef SOTTO_GOSSIP_AGENT_FINDINGS_DAEMON_H_
#define SOTTO_GOSSIP_AGENT_FINDINGS_DAEMON_H_

#include "gossip/agent/findings/finding_case.h"
#include "sotto/error_codes.h"

namespace sotto::findings {

inline constexpr FindingKind kGroupFamily = {
    .code = "GROUP_*", .layer = "daemon", .scope = kPrivate};
inline constexpr auto kGroupRuleMissing =
    Case<1>(kGroupFamily,
            "the rule of these members' limited group is missing, so they may use nothing: $0")
        .WithCode(codes::kGroupRulesNotEnforced);
inline constexpr auto kGroupMarkMissing =
    Case<1>(kGroupFamily,
            "the certificates of these limited members are not renewed yet, so a member without "
            "the rule would not limit them: $0")
        .WithCode(codes::kGroupRulesNotEnforced);
inline constexpr auto kGroupLostInRejoin =
    Case<1>(kGroupFamily, "these members lost their limited group in a rejoin: $0")
        .WithCode(codes::kGroupRulesNotEnforced);
inline constexpr auto kLimitedIssuer =
    Case<1>(kGroupFamily, "a limited group must not contain an issuer, but the CA key is on $0")
        .WithCode(codes::kGroupHostPrivileged);
inline constexpr auto kLimitedVoter =
    Case<1>(kGroupFamily,
            "a limited group must not contain a lock voter, but the voters include $0")
        .WithCode(codes::kGroupHostPrivileged);
inline constexpr auto kMemberRuleNotApplied =
    Case<2>(kGroupFamily, "this issuer cannot apply $0, and will retry: $1")
        .WithCode(codes::kGroupRulesNotEnforced);

inline constexpr FindingKind kCallbackStuckKind = {
    .code = codes::kCallbackStuck,
    .layer = "daemon",
    .level = kRed,
    .sentence = "a callback of the program on $0 does not return",
    .remedy = "Restart the program on $0. To record its stacks there first",
    .command = "gdb -batch -ex 'thread apply all bt' -p PID"};
inline constexpr auto kCallbackStuck =
    Case<1>(kCallbackStuckKind,
            "a callback of this program has run for $0 s, so it gets no messages, calls, events or "
            "timers. Its locks stay held");

inline constexpr FindingKind kHandlerTroubleKind = {
    .code = codes::kHandlerTrouble, .layer = "daemon", .sentence = "a handler fails on $0"};
inline constexpr auto kHandlerFailed =
    Case<1>(kHandlerTroubleKind, "the last run of a handler failed: $0");
inline constexpr auto kHandlerOverloaded =
    Case<3>(kHandlerTroubleKind, "$0 cannot keep up with its events: $1 queued, $2 dropped");

inline constexpr FindingKind kReloadFailedKind = {
    .code = codes::kReloadFailed,
    .layer = "daemon",
    .sentence = "$0 rejected a changed configuration"};
inline constexpr auto kReloadFailed =
    Case<1>(kReloadFailedKind,
            "the last reload was rejected, so the previous configuration is still in use: $0");

inline constexpr FindingKind kRestartNeededKind = {
    .code = codes::kRestartNeeded,
    .layer = "daemon",
    .sentence = "changed settings wait for a restart on $0",
    .remedy = "Restart the node on $0. For sottod under systemd",
    .command = "systemctl restart sottod"};
inline constexpr auto kRestartNeeded =
    Case<2>(kRestartNeededKind, "restart $0 to apply these changed settings: $1");

inline constexpr FindingKind kLogLinesLostKind = {.code = codes::kLogLinesLost,
                                                  .layer = "daemon",
                                                  .follows = kNoWrites,
                                                  .sentence = "$0 dropped log lines"};
inline constexpr auto kLogLinesLost =
    Case<1>(kLogLinesLostKind,
            "$0 log lines were dropped because the log reader was too slow or the disk was full");

inline constexpr FindingKind kGeneralKind = {.code = "*", .layer = "daemon"};
inline constexpr auto kStateNearlyFull = Case<3>(kGeneralKind, "this node's state has $0 of $1 $2")
                                             .WithCode(codes::kStateTooLarge)
                                             .At(kNote);
inline constexpr auto kStateFilledByUser =
    Case<5>(kGeneralKind, "this node's state has $0 of $1 $2; $3 has $4")
        .WithCode(codes::kStateTooLarge);
inline constexpr auto kSocketDeleted = Case<1>(kGeneralKind, "$0 was deleted; restart the node");
inline constexpr auto kSocketUnusable = Case<2>(kGeneralKind, "$0: $1");
inline constexpr auto kSocketSharesDirectory =
    Case<2>(kGeneralKind,
            "$0: it is in the same directory as $1, which is for a different group; put it in a "
            "separate directory");
inline constexpr auto kAddressNotLocal =
    Case<2>(kGeneralKind, "$0.bind: this host does not have the address $1")
        .WithCode(codes::kAddressNotLocal)
        .At(kNote);
inline constexpr auto kBindFailed = Case<1>(kGeneralKind, "$0");
inline constexpr auto kRenderOverdue =
    Case<3>(kGeneralKind, "the file $0 is not updated: its `sotto render` $1$2")
        .WithCode(codes::kRenderHeld);
inline constexpr auto kRenderOutdated =
    Case<3>(kGeneralKind, "the file $0 is out of date: $1$2").WithCode(codes::kRenderHeld);
inline constexpr auto kLeft =
    Case<0>(kGeneralKind, "this node has left the cluster and no longer sends or receives gossip")
        .WithCode(codes::kLeft);
inline constexpr auto kNodeNotReady =
    Case<1>(kGeneralKind, "$0").WithCode(codes::kNodeNotReady).At(kRed);
inline constexpr auto kInvitationsCorrupt =
    Case<1>(kGeneralKind, "$0").WithCode(codes::kInvitationsCorrupt);
inline constexpr auto kTokensNotRevoked =
    Case<3>(kGeneralKind,
            "$0 cannot update its join tokens ($1). It keeps trying and admits no hosts until "
            "then. Check `df $2` and the directory's permissions")
        .WithCode(codes::kTokensNotRevoked);
inline constexpr auto kLateHostNotEvicted =
    Case<2>(kGeneralKind,
            "$0 joined with a token that was already revoked, and this issuer cannot evict it "
            "($1). It keeps trying. Remove the cause, or run `sotto evict $0` on another issuer")
        .WithCode(codes::kTokensNotRevoked);
inline constexpr auto kMemberRuleDiffers =
    Case<4>(
        kGeneralKind,
        "the rule of group $0 is $1, but $2 (members.allow) is $3. Only a changed value applies")
        .WithCode(codes::kConfigContradiction)
        .At(kNote);
inline constexpr auto kMemberRuleRemoved =
    Case<3>(kGeneralKind,
            "the rule of group $0 is $1, but $2 (members.allow) was removed. To lift the rule, set "
            "the value to `unlimited`")
        .WithCode(codes::kConfigContradiction)
        .At(kNote);
inline constexpr auto kUserStreamsNearLimit =
    Case<3>(kGeneralKind, "user $0 has opened $1 of its $2 streams")
        .WithCode(codes::kApiBusy)
        .At(kNote);
inline constexpr auto kStreamsNearLimit =
    Case<4>(kGeneralKind, "applications have opened $0 of $1 streams; user $2 has $3")
        .WithCode(codes::kApiBusy);
inline constexpr auto kAdminGroupShutOut =
    Case<1>(kGeneralKind, "$0").WithCode(codes::kAdminGroupShutOut);
inline constexpr auto kNoSecureHeap =
    Case<0>(kGeneralKind,
            "the node could not lock the memory that holds keys, so keys may be written to swap. "
            "Raise the memlock limit (under systemd, LimitMEMLOCK)")
        .WithCode(codes::kNoSecureHeap)
        .At(kNote);
inline constexpr auto kNodeUnresponsive =
    Case<0>(kGeneralKind, "the protocol loop has not responded for 2 s")
        .WithCode(codes::kNodeUnresponsive)
        .At(kRed);
inline constexpr auto kTagsInvalid =
    Case<0>(kGeneralKind,
            "the stored tags are not in use, because they and node.tags exceed 512 bytes. Shorten "
            "node.tags, and run `sotto reload`")
        .WithCode(codes::kTagsInvalid);
inline constexpr auto kTopicsExhausted =
    Case<4>(kGeneralKind, "the $0 socket serves $1 of $2 subscriptions$3")
        .WithCode(codes::kTopicsExhausted)
        .At(kNote);
inline constexpr auto kPublishersExhausted =
    Case<4>(kGeneralKind, "the $0 socket watches $1 of $2 publishers$3")
        .WithCode(codes::kTopicsExhausted)
        .At(kNote);

}  // namespace sotto::findings

#endif  // SOTTO_GOSSIP_AGENT_FINDINGS_DAEMON_H_
