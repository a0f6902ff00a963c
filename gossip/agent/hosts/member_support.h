// Decides whether this node supports a member's release. Pure functions.
//
// A member chooses its own version text, so an old version is only reported. Only a missing
// capability changes what this node does.
#ifndef SOTTO_GOSSIP_AGENT_HOSTS_MEMBER_SUPPORT_H_
#define SOTTO_GOSSIP_AGENT_HOSTS_MEMBER_SUPPORT_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "sotto/event.h"
#include "sotto/health_note.h"
#include "sotto/node.h"
#include "sotto/statement.h"

namespace sotto {

inline constexpr char kOldestSupportedRelease[] = "0.10.0";
// Every node of that release sets these bits, including a bare Node.
inline constexpr uint64_t kRequiredCapabilities =
    kCapabilityState | kCapabilityBus | kCapabilityStreamQueries | kCapabilityHangUp |
    kCapabilityTopicPrefixes | kCapabilityGroupRules | kCapabilityEndedProcesses |
    kCapabilityDirectEvents;

// Also false for a member whose claims this node lacks, such as an evicted one.
inline bool HasRequiredCapabilities(const MemberInfo& member) {
  if (member.is_self) return true;  // its row has no capabilities until it has announced itself
  return (member.claims->capabilities & kRequiredCapabilities) == kRequiredCapabilities;
}

enum class MemberSupport : uint8_t { kSupported, kOldVersion, kLacksCapabilities };

// A text that is not a version counts as supported. So does a member without claims.
MemberSupport SupportOf(const MemberInfo& member);

// The live members with kLacksCapabilities. They delay planned CA rotations and scheduled key
// rotations. They may not enforce a group rule, an eviction or the destruction of a key.
std::vector<std::string> MembersLackingCapabilities(const NodeView& view);

// VERSION_MISMATCH, if one of `live` is unsupported. Old version texts alone make it a note.
std::optional<HealthNote> FindUnsupportedMembers(const std::vector<const MemberInfo*>& live);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_HOSTS_MEMBER_SUPPORT_H_
