#include "gossip/protocol/lease/token_clock.h"

#include <algorithm>
#include <cstdlib>
#include <set>
#include <vector>

namespace sotto::lease {
namespace {

constexpr Duration kReadingLasts = Duration::Seconds(30);  // longer than between two idle polls
constexpr Duration kClocksAgreeWithin = Duration::Seconds(2);
constexpr Duration kJoinWait = Duration::Seconds(2);
constexpr size_t kAskedMembersMax = 8;

}  // namespace

uint64_t ClockToken(int64_t unix_ms) {
  if (unix_ms < kTokenEpochUnixMs) return 0;
  const auto seconds = static_cast<uint64_t>(unix_ms - kTokenEpochUnixMs) / 1'000;
  return seconds <= kClockTokenMax ? seconds : 0;
}

void TokenClock::OnMessage(const std::string& from, const Message& message) {
  if (message.unix_ms <= 0 || from == ctx_.self) return;
  if (readings_.insert_or_assign(from, Reading{message.unix_ms, ctx_.now}).second) {
    std::erase_if(readings_, [this](const auto& entry) { return !IsRecent(entry.second); });
  }
}

uint64_t TokenClock::LowestToken(const VoterList& list) const {
  std::set<std::string> heard = {ctx_.self};
  std::vector<uint64_t> tokens = {ClockToken(ctx_.unix_ms())};
  for (const auto& [member, reading] : readings_) {
    if (!IsRecent(reading)) continue;
    heard.insert(member);
    tokens.push_back(ClockToken(UnixMsNow(reading)));
  }
  std::erase(tokens, uint64_t{0});
  if (tokens.empty() || !IsMajorityIn(list.Names(), heard)) return 0;
  std::ranges::sort(tokens);
  return tokens[(tokens.size() - 1) / 2];  // of two clocks, the one that is behind
}

std::vector<std::string> TokenClock::MembersToAsk() const {
  std::vector<std::string> names;
  if (!IsInDoubt()) return names;
  for (const Peer& peer : ctx_.peers()) {
    if (!peer.is_live || peer.is_limited) continue;
    const auto known = readings_.find(peer.name);
    if (known == readings_.end() || !IsRecent(known->second)) names.push_back(peer.name);
    if (names.size() == kAskedMembersMax) break;
  }
  return names;
}

void TokenClock::set_has_reached_cluster(bool has_reached) {
  awaits_join_until_ = has_reached ? ctx_.now : awaits_join_until_.value_or(ctx_.now + kJoinWait);
}

bool TokenClock::AwaitsJoin() const {
  return awaits_join_until_ && ctx_.now < *awaits_join_until_ && IsInDoubt();
}

bool TokenClock::IsInDoubt() const {
  const int64_t own = ctx_.unix_ms();
  if (own == 0) return false;  // this host uses no clock
  size_t others = 0;
  for (const auto& [member, reading] : readings_) {
    if (!IsRecent(reading)) continue;
    const bool agrees = std::abs(UnixMsNow(reading) - own) <= kClocksAgreeWithin.millis();
    if (agrees || ++others == 2) return false;
  }
  return true;
}

int64_t TokenClock::UnixMsNow(const Reading& reading) const {
  return reading.unix_ms + (ctx_.now - reading.at).millis();
}

bool TokenClock::IsRecent(const Reading& reading) const {
  return ctx_.now - reading.at < kReadingLasts;
}

}  // namespace sotto::lease
