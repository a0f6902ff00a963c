// Declares the findings about the network and membership. Constant data.
#ifndef SOTTO_GOSSIP_AGENT_FINDINGS_NETWORK_H_
#define SOTTO_GOSSIP_AGENT_FINDINGS_NETWORK_H_

#include <string>

#include "gossip/agent/findings/finding_case.h"
#include "sotto/error_codes.h"

namespace sotto::findings {

inline std::string RejoinAdvice(const std::string& node,
                                const std::string& lead = "If this host is locked out") {
  return ". " + lead + ", run `sotto invite " + node + "` on an issuer and `sotto join TOKEN` here";
}

inline constexpr FindingKind kEvictedKind = {.code = codes::kEvicted,
                                             .layer = "network",
                                             .scope = kPrivate,
                                             .causes = kRejected | kCutOff | kNoDatabase};
// DiagnoseAgent appends how to rejoin, which depends on the setup.
inline constexpr auto kEvictedInDatabase = Case<1>(kEvictedKind, "$0").At(kRed);
inline constexpr auto kEvictedByPeer =
    Case<1>(kEvictedKind,
            "this node was evicted from the cluster: its certificate is revoked, according to $0")
        .At(kRed);
inline constexpr auto kEvicted =
    Case<1>(kEvictedKind,
            "this node has been evicted ($0). It admits no hosts and runs no failover handlers")
        .At(kRed);

inline constexpr FindingKind kNameConflictKind = {.code = codes::kNameConflict,
                                                  .layer = "network",
                                                  .scope = kPrivate,
                                                  .causes = kRejected | kCutOff,
                                                  .level = kRed};
inline constexpr auto kNameConflict =
    Case<1>(kNameConflictKind,
            "another process is using the node name $0, so this node has stopped gossiping. Stop "
            "one of the two, or change node.name");

inline constexpr FindingKind kKeySplitKind = {
    .code = codes::kKeySplit,
    .layer = "network",
    .scope = kCluster,
    .causes = kRejected | kCutOff | kHostDown,
    .remedy =
        "Rejoin each host that has the old key with `sotto join TOKEN`. Create its token on "
        "an issuer that has the current key",
    .command = "sotto invite $1"};
inline constexpr auto kSplitWithNewerKey =
    Case<1>(kKeySplitKind,
            "the cluster is split by keys: this node reaches $0, but has a newer cluster key. A "
            "restore from an old backup or a missed rotation causes this");
inline constexpr auto kSplitWithOtherKey =
    Case<1>(kKeySplitKind,
            "the cluster is split by keys: this node reaches $0, but has another cluster key, "
            "which may be outdated. A restore from an old backup or a missed rotation causes this");

inline constexpr FindingKind kLockedOutKind = {
    .code = codes::kLockedOut, .layer = "network", .scope = kPrivate, .follows = kRejected};
inline constexpr auto kLockedOut = Case<1>(kLockedOutKind,
                                           "this node reaches no majority, and $0 uses another "
                                           "cluster key. It is locked out until it gets that key");
inline constexpr auto kKeyInUnreadDatabase =
    Case<1>(kLockedOutKind,
            "this node lacks the cluster key that $0 uses, because it cannot read the shared "
            "database. Restore its access to the database");

inline constexpr FindingKind kSendsRefusedKind = {
    .code = codes::kSendsRefused,
    .layer = "network",
    .causes = kRejected | kCutOff | kHostDown,
    .sentence = "the kernel of $0 refuses to send UDP packets"};
inline constexpr auto kSendsRefused =
    Case<1>(kSendsRefusedKind,
            "this host's kernel refuses to send UDP packets to $0 member(s). Check the local "
            "firewall and the routes");

inline constexpr FindingKind kBadAdvertiseKind = {
    .code = codes::kBadAdvertise,
    .layer = "network",
    .sentence = "the advertised address of $0 is not reachable from other hosts"};
inline constexpr auto kAdvertisesNoHost =
    Case<1>(kBadAdvertiseKind,
            "the advertised address $0 does not identify a single host, so other members cannot "
            "reach this node. Set gossip.advertise")
        .At(kRed);
inline constexpr auto kAdvertisesLoopback =
    Case<1>(kBadAdvertiseKind,
            "the advertised address $0 is a loopback address, so other hosts cannot reach this "
            "node. Set gossip.advertise");

inline constexpr FindingKind kAddressDuplicateKind = {
    .code = codes::kAddressDuplicate, .layer = "network", .scope = kCluster};
inline constexpr auto kAddressDuplicate =
    Case<3>(kAddressDuplicateKind,
            "$0 and $1 both advertise $2. Give each node its own reachable address in "
            "gossip.advertise (SOTTO_ADVERTISE in a container)");

inline constexpr FindingKind kAdvertiseUnreachedKind = {
    .code = codes::kAdvertiseUnreached,
    .layer = "network",
    .causes = kRejected | kCutOff | kHostDown,
    .sentence = "inbound gossip traffic to $0 is blocked",
    .remedy =
        "Allow inbound UDP and TCP to the gossip address of $0, and check that the address has not "
        "changed. To test all paths",
    .command = "sotto reach"};
inline constexpr auto kNoInboundTraffic =
    Case<1>(kAdvertiseUnreachedKind,
            "no member can reach this node at its advertised address $0, over UDP or TCP. Outbound "
            "traffic works, but the other members consider this node dead. Open the port in the "
            "firewall, or set gossip.advertise to a reachable address")
        .At(kRed);
inline constexpr auto kNoInboundUdp =
    Case<1>(kAdvertiseUnreachedKind,
            "no UDP packets from other members arrive at this node's advertised address $0, "
            "although TCP connections do. Allow inbound UDP on that port");
inline constexpr auto kNoInboundUdpBehindNat =
    Case<2>(kAdvertiseUnreachedKind,
            "no UDP packets from other members arrive at this node's advertised address $0, "
            "although TCP connections do. Allow inbound UDP on that port. If NAT forwards it to "
            "an inner address that has changed, delete the stale conntrack entries on the NAT's "
            "host with `conntrack -D -p udp --dport $1`");
inline constexpr auto kInboundUnreliable =
    Case<2>(kAdvertiseUnreachedKind,
            "$0 often cannot reach this node at its advertised address $1, over UDP or TCP. "
            "Outbound traffic works. Check for a firewall or NAT that blocks new inbound traffic");
inline constexpr auto kAddressLost =
    Case<3>(kAdvertiseUnreachedKind,
            "this node advertises $0, but interface $1 no longer has that address. It now has $2. "
            "If gossip.bind or gossip.advertise contains the old address, correct it. Then restart "
            "the node")
        .At(kRed);
// This replaces the kind's remedy, because no firewall rule brings an address back.
inline constexpr char kAddressLostRemedy[] =
    "Restore the old address, or correct gossip.bind and gossip.advertise and restart the node";

inline constexpr FindingKind kIsolatedKind = {.code = codes::kIsolated,
                                              .layer = "network",
                                              .scope = kPrivate,
                                              .causes = kCutOff,
                                              .follows = kRejected,
                                              .level = kRed};
inline constexpr auto kIsolated = Case<0>(kIsolatedKind,
                                          "this node is isolated: no member has replied to it for "
                                          "two probe rounds. Check the network and the firewall");

inline constexpr FindingKind kMinorityKind = {.code = codes::kMinority,
                                              .layer = "network",
                                              .scope = kPrivate,
                                              .causes = kCutOff,
                                              .follows = kRejected,
                                              .level = kRed};
inline constexpr auto kCutOffByKeys =
    Case<0>(kMinorityKind, "this node reaches no majority of the known members");
inline constexpr auto kMinority =
    Case<0>(kMinorityKind,
            "this node sees fewer than half of the known members as alive. It may be on the "
            "smaller side of a network partition");
inline constexpr auto kMinorityAfterRestart =
    Case<2>(kMinorityKind,
            "this node sees $0 of the $1 known members as dead. It may be on the smaller side of a "
            "network partition");
inline constexpr auto kMinorityByRows =
    Case<2>(kMinorityKind,
            "this node cannot reach $0 of the $1 running members, which still refresh their "
            "discovery rows. It is on the smaller side of a network partition");

inline constexpr FindingKind kContactsUnreachedKind = {
    .code = codes::kContactsUnreached, .layer = "network", .scope = kPrivate, .follows = kCutOff};
inline constexpr auto kAloneWithoutSeeds = Case<1>(
    kContactsUnreachedKind,
    "this node is alone: it has not reached any of its seed addresses yet: $0. It keeps retrying. "
    "If those nodes are running, check the addresses and that firewalls allow UDP and TCP");
inline constexpr auto kSeedsUnreached = Case<1>(
    kContactsUnreachedKind,
    "this node has not reached any of its seed addresses: $0. Other members have joined this node, "
    "but the nodes at those addresses may form a separate cluster. Check gossip.join");
inline constexpr auto kReplicasUnreached = Case<1>(
    kContactsUnreachedKind,
    "the database lists running replicas that this node cannot reach: $0. Check that the network "
    "allows UDP and TCP to those addresses, and that all replicas trust the same CAs");
inline constexpr auto kReplicaHasOwnAddress = Case<1>(
    kContactsUnreachedKind,
    "the database lists another running replica at $0, which is this node's own address. On each "
    "replica, set gossip.bind or gossip.advertise to an address that only its host has");
inline constexpr auto kSeedsAwaited = Case<0>(kContactsUnreachedKind,
                                              "this node has not reached another member since it "
                                              "started; it keeps retrying its seed addresses")
                                          .At(kNote);

inline constexpr FindingKind kMemberDeadKind = {
    .code = codes::kMemberDead,
    .layer = "network",
    .scope = kCluster,
    .causes = kHostDown,
    .follows = kCutOff | kHostDown,
    .sentence = "$0 stopped answering",
    .remedy = "Start the node on $0, or repair the network. If a host is gone for good",
    .command = "sotto forget $1",
    .needs_unlimited_host = true};

inline constexpr FindingKind kMemberUnreachableKind = {
    .code = codes::kMemberUnreachable,
    .layer = "network",
    .follows = kCutOff,
    .sentence = "$0 cannot reach some live members",
    .remedy = "Check the routes and firewalls. To test all paths",
    .command = "sotto reach"};
inline constexpr auto kLinkBroken = Case<1>(
    kMemberUnreachableKind,
    "this node cannot reach $0 over UDP or TCP, although other members can. Services there stay "
    "listed, but may be unreachable from this host. Check the routes and firewalls in between");
inline constexpr auto kTopicPeerUnreachable =
    Case<2>(kMemberUnreachableKind,
            "this node gets no answer over TCP from $0, so topic messages are delayed or dropped. "
            "Allow TCP on the gossip port, and test it with `sotto ping $1`");

inline constexpr FindingKind kMemberFlapsKind = {
    .code = codes::kMemberFlaps, .layer = "network", .scope = kCluster, .follows = kHostDown};
inline constexpr auto kMemberFlaps =
    Case<2>(kMemberFlapsKind,
            "$0 is flapping between dead and alive. It advertises $1. Run `sotto status` on $0 to "
            "see whether other members can reach that address")
        .At(kNote);

inline constexpr FindingKind kSlowNodeKind = {
    .code = codes::kSlowNode, .layer = "network", .scope = kPrivate, .follows = kCutOff};
inline constexpr auto kSlowNode =
    Case<1>(kSlowNodeKind,
            "this node is running slowly or losing packets (local health score $0 of 8, where 0 is "
            "best), so it waits longer before it declares members dead");

inline constexpr FindingKind kNotAnnouncedKind = {.code = codes::kNotAnnounced,
                                                  .layer = "network",
                                                  .scope = kPrivate,
                                                  .follows = kCutOff | kNoWrites};
inline constexpr auto kNotAnnounced =
    Case<1>(kNotAnnouncedKind,
            "this node started $0 s ago and has not announced itself to the cluster yet");

inline constexpr FindingKind kPeersRefusedKind = {
    .code = codes::kPeersRefused, .layer = "network", .scope = kPrivate, .follows = kRejected};
inline constexpr auto kPeersRefused =
    Case<3>(kPeersRefusedKind,
            "peer connections rejected in the last 10 minutes: $0; most recent peer: $1$2");

inline constexpr FindingKind kViewsDifferKind = {
    .code = codes::kViewsDiffer, .layer = "network", .scope = kCluster};
inline constexpr auto kViewsDiffer =
    Case<2>(kViewsDifferKind,
            "$0 of $1 recently active members have the same member list as this node")
        .At(kNote);

}  // namespace sotto::findings

#endif  // SOTTO_GOSSIP_AGENT_FINDINGS_NETWORK_H_
