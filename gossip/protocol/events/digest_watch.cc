#include "gossip/protocol/events/digest_watch.h"

#include <algorithm>

#include "gossip/base/rate_limit.h"

namespace sotto {

void DigestWatch::NoteOwn(Instant now, uint64_t digest) {
  if (digest == own_) return;
  own_ = digest;
  changed_at_ = now;
  history_.push_back(digest);
  if (history_.size() > kHistoryMax) history_.pop_front();
  std::erase_if(seen_, [this](const auto& entry) { return !Counts(entry.second); });
}

void DigestWatch::NoteTheirs(Instant now, uint32_t member, uint64_t digest) {
  const auto it = seen_.find(member);
  if (digest == 0) return;
  const Seen seen{digest, it == seen_.end() ? now : it->second.since, now};
  if (!Counts(seen)) {
    if (it != seen_.end()) seen_.erase(it);
  } else if (it != seen_.end()) {
    it->second = seen;
  } else {
    // Whoever does not show it again is gone.
    if (seen_.size() >= kSeenMax)
      std::erase_if(seen_, [](const auto& e) { return e.second.is_asked; });
    if (seen_.size() < kSeenMax) seen_.emplace(member, seen);
  }
}

bool DigestWatch::Counts(const Seen& seen) const {
  return std::ranges::count(history_, seen.digest) == 0 &&
         std::ranges::count(fruitless_, std::pair(own_, seen.digest)) == 0;
}

Instant DigestWatch::DueAt(uint32_t member, const Seen& seen) const {
  if (seen.is_asked) return Instant::Never();
  const Instant still = std::max(changed_at_, seen.since) + limits_.settle;
  const Instant due = std::min(still, seen.since + limits_.settle_max);
  const auto back_off = back_offs_.find(member);
  return back_off == back_offs_.end() ? due : std::max(due, back_off->second.until);
}

std::optional<DigestWatch::Due> DigestWatch::TakeDue(Instant now) {
  auto best = seen_.end();
  for (auto it = seen_.begin(); it != seen_.end(); ++it) {
    if (DueAt(it->first, it->second) > now) continue;
    if (best == seen_.end() || it->second.since < best->second.since) best = it;
  }
  if (best == seen_.end()) return std::nullopt;
  const Due due{best->first, best->second.digest, best->second.shown < changed_at_};
  if (due.is_outdated) {
    best->second.is_asked = true;
  } else {
    seen_.erase(best);
  }
  return due;
}

Instant DigestWatch::NextDue() const {
  Instant next = Instant::Never();
  for (const auto& [member, seen] : seen_) next = std::min(next, DueAt(member, seen));
  return next;
}

void DigestWatch::Finished(Instant now, const Due& with, uint64_t own_before, Exchange exchange) {
  if (exchange == Exchange::kChanged) {
    back_offs_.erase(with.member);
    return;
  }
  if (exchange == Exchange::kNothing) {
    fruitless_.emplace_back(own_before, with.theirs);
    if (fruitless_.size() > kFruitlessMax) fruitless_.pop_front();
    // What was shown again in the meantime.
    std::erase_if(seen_, [this](const auto& entry) { return !Counts(entry.second); });
  }
  if (back_offs_.size() >= kBackOffsMax && !back_offs_.contains(with.member)) {
    back_offs_.erase(
        std::ranges::min_element(back_offs_, {}, [](auto& one) { return one.second.until; }));
  }
  BackOff& back_off = back_offs_[with.member];
  if (exchange == Exchange::kNotHeld) {
    back_off.until = now + limits_.settle;
    return;
  }
  back_off.until = now + DoublingPause(limits_.settle, limits_.retry_max, back_off.attempts);
  ++back_off.attempts;
}

}  // namespace sotto
