// The invariants of the cluster key. Each function reports a violation to World::Fail.
//
// They cover the honest hosts. A message starts with its subject. exemptions.h defines the
// exemptions in quotes; each other one lasts only while its condition holds.
//   eviction  The cluster ends on a key that no evicted host ever had. No node takes such a key
//             for fresh. Exempt: while the node reports STORE_EXPOSED for that host.
//             A node reports the keys that it held at an eviction. Exempt: "lost state"; until its
//             first step, the keys that the evicted host never had.
//             Some node reports each exposed key within kGraceMs. Exempt: while a host is down, the
//             records differ, or a node reports STATE_CORRUPT.
//   leak      After `keys rotate --now`, no live member accepts any older key. Exempt: a host with
//             both "lost state" and "disturbed"; with a KEK, an offer, which the KEK protects.
//             The key in use is never destroyed. Exempt: while the database is down.
//   disk      What a host confirmed survives a restart. Exempt: what it confirmed before a restore;
//             the record from before `ca rotate --compromised`.
//             Damage is reported. Exempt: a deleted file that the members replace in full.
//             A host remembers only real keys. Exempt: the keys that the liar has named.
//   schedule  The key's age stays bounded. Exempt: "disturbed"; the time of a partition, a wrong
//             clock or a lone host.
//             A certificate alone obtains no key.
//   sharing   No schedule makes a key while another program uses a host's Systems table, even if
//             that host is down. The schedule resumes afterwards.
//   clock     After clock jumps the schedule runs at its normal pace, and certificates are valid.
//   frames    No nonce repeats. No frame is dropped for its key. Exempt: "disturbed", "lost state"
//             or "lock-out" at either end; a key's first kGraceMs, if any host is "disturbed".
//             A removed key decrypts nothing. Exempt: until the node has read the removal.
//   liveness  No node declares a member dead that it has reached since it last heard from it.
//             Exempt: "lost state" or "lock-out" at either end; a disk or database fault at either
//             end, for kGraceMs; an accepted liar; a member without TCP, once the node with the
//             newer key has waited kFollowPatienceMs for it; the same wait after two hosts have
//             met, if the one with the newer key lacks the older key.
//   agreement After healing, all hosts use one key and report nothing unmet. Exempt: "lock-out";
//             "lost state" after a leak; a host that the liar cut off before its eviction;
//             STATE_CORRUPT while the host is alone.
//   expiry    Every exemption expires after healing. A further `--now` then locks out nobody.
//   invariant The checks inside the key code, which key_invariants.h lists. They cover all hosts.
// Threads: none.
#ifndef SOTTO_TESTS_SIM_AGENT_KEY_CHECKS_H_
#define SOTTO_TESTS_SIM_AGENT_KEY_CHECKS_H_

#include <cstdint>
#include <set>
#include <span>
#include <string>
#include <string_view>

#include "tests/sim/agent/exemptions.h"
#include "tests/sim/agent/node.h"

namespace sotto::agent_sim {

// Called by the nodes and the network.
void CheckAfterStart(SimNode& node);
void CheckAfterStep(SimNode& node);
void CheckNewRecord(SimNode& node);
// `giver` knew these evictions when it offered the node a key.
void CheckKnowsEvictions(const SimNode& node, const SimNode& giver, const std::string& evictions);
void CheckFrame(const SimNode& from, const SimNode& to, std::span<const uint8_t> frame,
                DropReason drop);
// The node last heard from the member at `heard_ms`, and now declares it dead.
void CheckDeath(const SimNode& node, const Host& member, int64_t heard_ms);
// The node answers a query with this claim.
void NoteClaim(SimNode& node, std::string_view claim);
// The node has a key that no ring had before.
void CheckNewKey(SimNode& node);

// The node neither decrypts a frame under one of `keys` nor hands over its key in exchange.
void CheckRejects(SimNode& node, const std::set<KeyId>& keys);
// Checks removed keys, and what a host with only a certificate can obtain.
void CheckKeysOf(SimNode& node);
bool Reports(const SimNode& node, std::string_view code);
// Whether the node's record orders a key change because of `other`. A damaged file can keep an
// eviction and lose that order.
bool MustReplaceKeysOf(const SimNode& node, const Host& other);
// An evicted host that had the node's key, if the node knows of the eviction; otherwise null.
const Host* EvictedHolder(const SimNode& node);
// Why the honest hosts have not reached their final state; empty if they have.
std::string FindDisagreement(World& world);
// The keys and marks of each running host, for the history of a failed run.
std::string DescribeHosts(const World& world);

}  // namespace sotto::agent_sim

#endif  // SOTTO_TESTS_SIM_AGENT_KEY_CHECKS_H_
