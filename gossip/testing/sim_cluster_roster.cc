#include "gossip/testing/sim_cluster_roster.h"

#include <algorithm>
#include <cstddef>
#include <set>

namespace sotto::testing {
namespace {

constexpr Duration kRosterWait = Duration::Seconds(10);  // as KnownHosts::kWait
constexpr size_t kRosterPeersAsked = 8;                  // keeps large clusters fast

}  // namespace

void SimRoster::OnStop() {
  for (auto& [host, dead_from] : missing_) {
    if (dead_from > world_.now()) dead_from.reset();
  }
  for (const MemberInfo& member : world_.core(node_).Members(true)) {
    if (member.is_self) continue;
    missing_.erase(member.name);
    if (IsLiving(member.state)) missing_[member.name] = std::nullopt;
    if (member.state == MemberState::kDead) {
      missing_[member.name] = world_.now() - (world_.LocalNow(node_) - member.since);
    }
  }
}

std::vector<Duration> SimRoster::OnStart() {
  std::set<Duration> delays;
  for (auto& [host, dead_from] : missing_) {
    if (!dead_from) dead_from = world_.now() + kRosterWait;
    const Duration until_dead = *dead_from - world_.now();
    delays.insert({until_dead, until_dead + world_.options().protocol.show_dead});
  }
  return {delays.upper_bound(Duration()), delays.end()};
}

bool SimRoster::IsMinority() {
  const auto is_awaited = [this](const auto& entry) {
    return !entry.second || *entry.second > world_.now();
  };
  if (std::ranges::all_of(missing_, is_awaited)) return false;
  const std::vector<MemberInfo> members = world_.core(node_).Members(true);
  for (const MemberInfo& member : members) missing_.erase(member.name);
  DropGoneHosts();
  if (missing_.empty() || world_.core(node_).standing().left) return false;

  const Duration show_dead = world_.options().protocol.show_dead;
  size_t live = 0, dead = 0;
  for (const auto& entry : missing_) {
    live += is_awaited(entry);
    dead += !is_awaited(entry) && world_.now() - *entry.second < show_dead;
  }
  for (const MemberInfo& member : members) {
    live += IsLiving(member.state);
    dead += member.state == MemberState::kDead && world_.LocalNow(node_) - member.since < show_dead;
  }
  return live < dead;
}

void SimRoster::DropGoneHosts() {
  size_t asked = 0;
  for (uint32_t peer = 0; peer < world_.size() && asked < kRosterPeersAsked; ++peer) {
    if (peer == node_ || world_.StateAt(node_, world_.name(peer)) != MemberState::kAlive) continue;
    ++asked;
    std::erase_if(missing_, [&](const auto& entry) {
      const std::optional<MemberState> state = world_.StateAt(peer, entry.first);
      return state == MemberState::kLeft || state == MemberState::kForgotten;
    });
  }
}

}  // namespace sotto::testing
