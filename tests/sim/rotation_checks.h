// The invariants of the rotation simulator. Each function reports a violation to World::Fail.
//
// A message starts with its subject:
//   eviction  The cluster ends on a key that no evicted host ever had, and reports it until then.
//             No node ever takes such a key for fresh.
//   leak      After `keys rotate --now`, no live member accepts any key that existed before
//             the command. The key in use is never destroyed.
//   disk      What a host confirmed is still there after a restart. Damage is reported.
//   schedule  The key's age stays bounded, and a member of an earlier release pauses the schedule.
//             A certificate alone obtains no key.
//   clock     After clock jumps the schedule runs at its normal pace, and certificates are valid.
//   frames    No nonce repeats, a removed key decrypts nothing, and no frame is dropped for its key
//             once both hosts have been free of faults for kGraceMs.
//   agreement After healing, all hosts use one key and report nothing unmet.
// The liar and evicted hosts are exempt. Threads: none.
#ifndef SOTTO_TESTS_SIM_ROTATION_CHECKS_H_
#define SOTTO_TESTS_SIM_ROTATION_CHECKS_H_

#include <cstdint>
#include <set>
#include <span>
#include <string>
#include <string_view>

#include "tests/sim/rotation_node.h"

namespace sotto::rotation_sim {

inline constexpr int64_t kGraceMs = kPollMs + 15'000;

// Called by the nodes and the network.
void CheckAfterStart(SimNode& node);
void CheckAfterStep(SimNode& node);
void CheckNewRecord(SimNode& node);
void CheckFrame(const SimNode& from, const SimNode& to, std::span<const uint8_t> frame,
                DropReason drop);
// The node answers a query with this claim.
void NoteClaim(SimNode& node, std::string_view claim);
// The node destroys leaked keys. That may lock out the hosts that it does not know.
void ExcuseUnknownHosts(SimNode& node);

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

}  // namespace sotto::rotation_sim

#endif  // SOTTO_TESTS_SIM_ROTATION_CHECKS_H_
