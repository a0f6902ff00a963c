#include "gossip/protocol/lease/row_hints.h"

#include <functional>

namespace sotto::lease {
namespace {

// A waiter repeats its hint, because a datagram can be lost and the holder's node can restart.
constexpr Duration kWaitHintRepeat = Duration::Seconds(5);
constexpr Duration kWaitHintLifetime = Duration::Seconds(12);
constexpr size_t kRemoteWaitersMax = 4'096;
// All woken hosts race for the row. The losers keep the next hand-over quick, and the rest poll.
constexpr size_t kWokenWaitersMax = 3;

static_assert(RowHints::kReadInterval < RowHints::kYieldTime,
              "a waiter whose read is delayed must still go first");

}  // namespace

void RowHints::OnHeld(const Row& row, Instant now) {
  Wait& wait = waits_[row.name];
  if (wait.holder == row.holder && now < wait.announced + kWaitHintRepeat) return;
  // A kFreed that overtook this read's reply must still cause a read.
  const bool is_freed = wait.state == Wait::State::kFreed;
  wait = {row.member, row.holder, now, is_freed ? Wait::State::kFreed : Wait::State::kAnnounced};
  outgoing_.push_back({RowHint::Type::kWaiting, row.member, row.name, row.holder});
}

void RowHints::OnFreed(const RowHint& hint) {
  const auto found = waits_.find(hint.name);
  if (found == waits_.end()) return;
  Wait& wait = found->second;
  if (wait.member == hint.member && wait.state == Wait::State::kAnnounced) {
    wait.state = Wait::State::kFreed;
  }
}

void RowHints::OnReadSent(const std::vector<std::string>& names, Instant now) {
  for (const std::string& name : names) {
    const auto found = waits_.find(name);
    if (found == waits_.end() || found->second.state != Wait::State::kFreed) continue;
    found->second.state = Wait::State::kRead;
    next_read_ = now + kReadInterval;
  }
}

Instant RowHints::ReadBy(const std::string& name) const {
  const auto found = waits_.find(name);
  const bool is_freed = found != waits_.end() && found->second.state == Wait::State::kFreed;
  return is_freed ? next_read_ : Instant::Never();
}

void RowHints::OnWaiting(const RowHint& hint, bool has_ended, Instant now) {
  const std::pair key(hint.name, hint.member);
  if (has_ended) {
    outgoing_.push_back({RowHint::Type::kFreed, hint.member, hint.name});
  } else if (waiters_.size() < kRemoteWaitersMax || waiters_.contains(key)) {
    waiters_[key] = now + kWaitHintLifetime;
  }
}

// The waiters that lost the last race announce themselves first. Preferring the latest
// announcements therefore gives the other hosts a turn.
void RowHints::OnRowFreed(const std::string& name, Instant now) {
  std::multimap<Instant, std::string, std::greater<>> latest_first;
  auto waiter = waiters_.lower_bound({name, ""});
  while (waiter != waiters_.end() && waiter->first.first == name) {
    latest_first.emplace(waiter->second, waiter->first.second);
    waiter = waiters_.erase(waiter);
  }
  size_t woken = 0;
  for (const auto& [expiry, member] : latest_first) {
    if (++woken > kWokenWaitersMax) break;
    outgoing_.push_back({RowHint::Type::kFreed, member, name});
    yields_[name] = now + kYieldTime;
  }
}

Instant RowHints::YieldsUntil(const std::string& name) const {
  const auto found = yields_.find(name);
  return found == yields_.end() ? Instant() : found->second;
}

void RowHints::Expire(Instant now) {
  const auto is_over = [now](const auto& entry) { return entry.second <= now; };
  std::erase_if(waiters_, is_over);
  std::erase_if(yields_, is_over);
  std::erase_if(waits_, [now](const auto& entry) {
    return entry.second.announced + kWaitHintLifetime <= now;
  });
}

}  // namespace sotto::lease
