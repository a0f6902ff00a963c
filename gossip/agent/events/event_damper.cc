#include "gossip/agent/events/event_damper.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "sotto/event.h"

namespace sotto {
namespace {

constexpr int64_t kAnswersS = EventDamper::kAnswers.seconds();
constexpr int64_t kWindowMinutes = EventDamper::kWindow.seconds() / 60;

}  // namespace

void EventDamper::Forget(Instant now, Flapper* flapper) {
  while (!flapper->deaths.empty() && now - flapper->deaths.front() > kWindow) {
    flapper->deaths.pop_front();
  }
}

std::optional<Event> EventDamper::OnDied(Event event) {
  for (auto it = flappers_.begin(); it != flappers_.end();) {
    Forget(event.at, &it->second);
    const bool is_quiet = it->second.deaths.empty() && !it->second.waiting;
    it = is_quiet ? flappers_.erase(it) : std::next(it);
  }
  Flapper& flapper = flappers_[event.member];
  flapper.deaths.push_back(event.at);
  // Its last death is the last that was told of it.
  if (std::exchange(flapper.waiting, std::nullopt)) return std::nullopt;
  if (flapper.deaths.size() >= kDeaths) {
    absl::StrAppend(&event.detail, event.detail.empty() ? "" : "; ", flapper.deaths.size(),
                    " deaths in ", kWindowMinutes,
                    " minutes: the member is flapping, so its next return is reported only after "
                    "it has responded for ",
                    kAnswersS, " s");
  }
  return event;
}

std::optional<Event> EventDamper::OnReturned(Event event) {
  const auto it = flappers_.find(event.member);
  if (it == flappers_.end()) return event;
  Forget(event.at, &it->second);
  if (it->second.deaths.size() < kDeaths) return event;
  it->second.waiting = Waiting{event, std::nullopt, event.at};
  return std::nullopt;
}

std::optional<Event> EventDamper::Admit(Event event) {
  if (event.kind == EventKind::kDied) return OnDied(std::move(event));
  if (event.kind == EventKind::kReturned) return OnReturned(std::move(event));
  const auto it = flappers_.find(event.member);
  if (it == flappers_.end() || !it->second.waiting) return event;
  Waiting& waiting = *it->second.waiting;
  switch (event.kind) {
    case EventKind::kSuspected:
      waiting.answers_since = Instant::Never();
      return std::nullopt;
    case EventKind::kRefuted:
      waiting.answers_since = event.at;
      waiting.returned.incarnation = event.incarnation;
      return std::nullopt;
    case EventKind::kUpdated:
      waiting.returned.incarnation = event.incarnation;
      waiting.updated = std::move(event);
      return std::nullopt;
    case EventKind::kLeft:
    case EventKind::kForgotten:
    case EventKind::kReaped:
      it->second.waiting.reset();  // it is gone, as was told
      return event;
    default:
      return event;
  }
}

std::vector<Event> EventDamper::TakeDue(Instant now) {
  std::vector<Event> due;
  for (auto& [name, flapper] : flappers_) {
    if (!flapper.waiting || flapper.waiting->answers_since > now - kAnswers) continue;
    Waiting waiting = *std::exchange(flapper.waiting, std::nullopt);
    waiting.returned.at = now;
    waiting.returned.detail = absl::StrCat("the member has responded for ", kAnswersS, " s");
    due.push_back(std::move(waiting.returned));
    if (waiting.updated) due.push_back(*std::move(waiting.updated));
  }
  return due;
}

Instant EventDamper::NextDue() const {
  Instant next = Instant::Never();
  for (const auto& [name, flapper] : flappers_) {
    if (flapper.waiting) next = std::min(next, flapper.waiting->answers_since + kAnswers);
  }
  return next;
}

void EventDamper::Recover(Instant now, const std::vector<MemberInfo>& members) {
  for (auto& [name, flapper] : flappers_) {
    if (!flapper.waiting) continue;
    const auto it = std::ranges::lower_bound(members, name, {}, &MemberInfo::name);
    const bool known = it != members.end() && it->name == name;
    if (!known || !IsLiving(it->state)) {
      flapper.waiting.reset();
    } else {
      flapper.waiting->answers_since = it->state == MemberState::kAlive ? now : Instant::Never();
    }
  }
}

std::vector<std::string> EventDamper::Held() const {
  std::vector<std::string> names;
  for (const auto& [name, flapper] : flappers_) {
    if (flapper.waiting) names.push_back(name);
  }
  return names;
}

}  // namespace sotto
