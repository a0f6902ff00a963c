#include "gossip/protocol/lease/token_clock.h"

#include <algorithm>
#include <set>
#include <vector>

namespace sotto::lease {
namespace {

constexpr Duration kReadingLasts = Duration::Seconds(30);  // longer than between two idle polls

}  // namespace

uint64_t ClockToken(int64_t unix_ms) {
  if (unix_ms < kTokenEpochUnixMs) return 0;
  const auto seconds = static_cast<uint64_t>(unix_ms - kTokenEpochUnixMs) / 1'000;
  return seconds <= kClockTokenMax ? seconds : 0;
}

void TokenClock::OnMessage(const std::string& from, const Message& message) {
  if (message.unix_ms == 0 || from == ctx_.self) return;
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
    tokens.push_back(ClockToken(reading.unix_ms + (ctx_.now - reading.at).millis()));
  }
  std::erase(tokens, uint64_t{0});
  if (tokens.empty() || !IsMajorityIn(list.Names(), heard) || HasVoterWithoutClock(list)) return 0;
  std::ranges::sort(tokens);
  return tokens[(tokens.size() - 1) / 2];  // of two clocks, the one that is behind
}

bool TokenClock::IsRecent(const Reading& reading) const {
  return ctx_.now - reading.at < kReadingLasts;
}

// COMPAT(0.9.0): such a voter ignores a limited host's request whose token jumps to the clock.
bool TokenClock::HasVoterWithoutClock(const VoterList& list) const {
  return std::ranges::any_of(ctx_.peers(), [&list](const Peer& peer) {
    return peer.is_live_without_clock && list.Find(peer.name) != nullptr;
  });
}

}  // namespace sotto::lease
