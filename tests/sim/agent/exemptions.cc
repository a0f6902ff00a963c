#include "tests/sim/agent/exemptions.h"

#include <algorithm>

#include "tests/sim/agent/key_checks.h"
#include "tests/sim/agent/network.h"

namespace sotto::agent_sim {
namespace {

bool HasHostFault(const Host& host) {
  return !host.node || host.storage.writes_left != Storage::kUnlimited ||
         host.storage.is_database_away;
}

bool HasClusterFault(const World& world) {
  return std::ranges::any_of(world.hosts, [](const Host& host) { return host.side != 0; }) ||
         HasAcceptedLiar(world);
}

// A node writes its roster within a few seconds, and retries a failed write within five.
void NoteStoredPeers(World& world, Host& host) {
  if (host.storage.writes_left != Storage::kUnlimited) host.unwritable_ms = world.now_ms;
  if (!host.node || world.now_ms - host.unwritable_ms <= 7'000) return;
  for (const auto& [index, member] : host.node->members()) {
    const bool is_heard = member.state == MemberState::kAlive && member.heard_ms == world.now_ms;
    if (!is_heard || world.now_ms - member.since_ms <= 2'000) continue;
    host.peers.insert(index);
    if (world.hosts[index].ephemeral_s == 0) host.companions[index] = host.state_losses;
  }
}

void ExpireExemptions(World& world, bool has_fault) {
  if (has_fault || !HasExemptHost(world) || !FindDisagreement(world).empty()) {
    world.disagreed_ms = world.now_ms;
  }
  if (world.now_ms - world.disagreed_ms < kExpireAfterMs) return;
  world.Note("exemptions_expired", "");
  for (Host& host : world.hosts) {
    if (host.is_honest()) host.has_lost_state = host.may_be_locked_out = false;
  }
}

bool HasMet(const Host& host, const Host& other) {
  if (host.has_lost_state) return false;
  return host.peers.contains(other.index) || (host.node && host.node->SeesAlive(other));
}

// Whether the node, or a member that it can ask, has met `other`.
bool CanKnow(const SimNode& node, const Host& other) {
  return std::ranges::any_of(node.world().hosts, [&](const Host& member) {
    const bool is_asked = &member == &node.host() || (member.is_honest() && node.SeesAlive(member));
    return is_asked && HasMet(member, other);
  });
}

// Whether evicted issuers admitted `other`, and no host that `node` accepts has heard of it.
bool IsKnownOnlyToEvictedIssuers(const SimNode& node, const Host& other) {
  const auto has_only_evicted_issuers = [&](const Host& host) {
    return !host.admitted_by.empty() && std::ranges::all_of(host.admitted_by, [&](const auto& by) {
      return node.Refuses(node.world().hosts[by.first]);
    });
  };
  const auto knows = [&](const Host& host) {
    if (node.Refuses(host) || has_only_evicted_issuers(host)) return false;
    if (HasMet(host, other)) return true;
    return host.node && std::ranges::count(AgentOf(host).roster().Newcomers(), other.name,
                                           &Roster::Newcomer::name) > 0;
  };
  return has_only_evicted_issuers(other) && !CanKnow(node, other) &&
         std::ranges::none_of(node.world().hosts, knows);
}

}  // namespace

void UpdateExemptions(World& world) {
  const bool has_cluster_fault = HasClusterFault(world);
  bool has_fault = false;
  for (Host& host : world.hosts) {
    NoteStoredPeers(world, host);
    if (host.node && HasHostFault(host)) host.faulty_ms = world.now_ms;
    const bool has_own_fault = HasHostFault(host) || world.broken_link.contains(host.index);
    if (host.is_gone || (!has_cluster_fault && !has_own_fault)) continue;
    host.disturbed_ms = world.now_ms;
    has_fault |= host.is_honest();
  }
  ExpireExemptions(world, has_fault);
}

bool HasAcceptedLiar(const World& world) {
  for (const Host& host : world.hosts) {
    if (host.role != Role::kLiar) continue;
    for (const Host& other : world.hosts) {
      if (other.node && other.is_honest() && !other.node->Refuses(host)) return true;
    }
  }
  return false;
}

bool HasExemptHost(const World& world) {
  return std::ranges::any_of(world.hosts, [](const Host& host) {
    return host.is_honest() && (host.has_lost_state || host.may_be_locked_out);
  });
}

void ExcuseUnawaitedHosts(SimNode& node) {
  if (!MayHaveCaKey(node.host().directory)) return;
  for (Host& other : node.world().hosts) {
    if (other.ephemeral_s > 0 && !node.SeesAlive(other)) other.may_be_locked_out = true;
    if (IsKnownOnlyToEvictedIssuers(node, other)) other.may_be_locked_out = true;
  }
}

void ExcuseUnknownHosts(SimNode& node) {
  World& world = node.world();
  for (Host& other : world.hosts) {
    if (&other == &node.host()) continue;
    if (other.ephemeral_s > 0 || !CanKnow(node, other)) other.may_be_locked_out = true;
  }
}

}  // namespace sotto::agent_sim
