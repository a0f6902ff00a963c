#include "gossip/protocol/events/event_store.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "gossip/base/check.h"
#include "gossip/protocol/rng.h"

namespace sotto {
namespace {

const SaidEvent& EventOf(const Statement& statement) {
  SOTTO_CHECK(statement.said && std::holds_alternative<SaidEvent>(*statement.said));
  return std::get<SaidEvent>(*statement.said);
}

bool IsLater(const UserEvent& a, const UserEvent& b) {
  return std::tie(a.lamport, a.from, a.id) > std::tie(b.lamport, b.from, b.id);
}

}  // namespace

// ---- the store ----------------------------------------------------------------------------------

UserEventStore::Key UserEventStore::KeyOf(const Statement& event) {
  return {EventOf(event).lamport, event.signer, event.hash};
}

UserEventStore::Events::const_iterator UserEventStore::LowestOf(const std::string& origin) const {
  return std::find_if(events_.begin(), events_.end(),
                      [&origin](const auto& held) { return held.first.origin == origin; });
}

UserEventStore::Verdict UserEventStore::Judge(const Statement& event) const {
  return Judge(KeyOf(event));
}

UserEventStore::Verdict UserEventStore::Judge(const Key& key) const {
  if (events_.contains(key)) return Verdict::kKnown;
  if (floor_ && key <= *floor_) return Verdict::kOld;
  const auto of_origin = per_origin_.find(key.origin);
  if (of_origin != per_origin_.end() && of_origin->second >= kPerOriginMax) {
    return key < LowestOf(key.origin)->first ? Verdict::kOld : Verdict::kNew;
  }
  const bool full = events_.size() >= kEventsMax;
  return full && key < events_.begin()->first ? Verdict::kOld : Verdict::kNew;
}

UserEventStore::Verdict UserEventStore::Insert(const StatementRef& event) {
  const Verdict verdict = Judge(*event);
  if (verdict != Verdict::kNew) return verdict;
  events_.emplace(KeyOf(*event), event);
  // Sums of prefixes that differ in few bits must differ in many.
  sum_ += MixBits(PrefixOf(event->hash));
  if (++per_origin_[event->signer] > kPerOriginMax) Erase(LowestOf(event->signer));
  if (events_.size() > kEventsMax) {
    floor_ = events_.begin()->first;
    Erase(events_.begin());
  }
  return verdict;
}

bool UserEventStore::Holds(const std::string& origin, uint64_t lamport) const {
  const auto it = events_.lower_bound({lamport, origin, {}});
  return it != events_.end() && it->first.lamport == lamport && it->first.origin == origin;
}

bool UserEventStore::IsTooOld(const std::string& origin, uint64_t lamport) const {
  return Judge(Key{lamport, origin, {}}) == Verdict::kOld;
}

void UserEventStore::Erase(Events::const_iterator it) {
  sum_ -= MixBits(PrefixOf(it->first.hash));
  const auto of_origin = per_origin_.find(it->first.origin);
  if (--of_origin->second == 0) per_origin_.erase(of_origin);
  events_.erase(it);
}

void UserEventStore::DropSignedBy(std::span<const Hash256> certificates) {
  for (auto next = events_.cbegin(); next != events_.cend();) {
    const auto it = next++;
    if (std::ranges::count(certificates, it->second->certificate) > 0) Erase(it);
  }
}

uint64_t UserEventStore::digest() const {
  if (events_.empty()) return 0;
  return sum_ == 0 ? 1 : sum_;
}

std::vector<StatementRef> UserEventStore::Held() const {
  std::vector<StatementRef> held;
  held.reserve(events_.size());
  for (const auto& [key, event] : events_) held.push_back(event);
  return held;
}

// ---- coalescing ---------------------------------------------------------------------------------

std::optional<UserEvent> EventCoalescer::Add(Instant now, UserEvent event) {
  if (window_ <= Duration() || !event.coalesce) return event;
  const auto key = std::pair(event.name, event.replayed);
  const auto it = held_.find(key);
  if (it != held_.end()) {
    if (IsLater(event, it->second.event)) it->second.event = std::move(event);
    return std::nullopt;
  }
  if (held_.size() >= kHeldMax) return event;
  held_.emplace(key, Held{now + window_, next_order_++, std::move(event)});
  return std::nullopt;
}

std::vector<UserEvent> EventCoalescer::TakeDue(Instant now) {
  std::vector<Held> due;
  for (auto next = held_.begin(); next != held_.end();) {
    const auto it = next++;
    if (it->second.due <= now) due.push_back(std::move(held_.extract(it).mapped()));
  }
  std::sort(due.begin(), due.end(), [](const Held& a, const Held& b) { return a.order < b.order; });
  std::vector<UserEvent> events;
  events.reserve(due.size());
  for (Held& held : due) events.push_back(std::move(held.event));
  return events;
}

Instant EventCoalescer::NextDue() const {
  Instant next = Instant::Never();
  for (const auto& [key, held] : held_) next = std::min(next, held.due);
  return next;
}

}  // namespace sotto
