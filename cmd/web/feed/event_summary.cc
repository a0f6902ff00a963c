#include "cmd/web/feed/event_summary.h"

#include <algorithm>
#include <cstddef>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "gossip/base/short_list.h"

namespace sotto {
namespace {

constexpr size_t kReportersShownMax = 4;

constexpr std::string_view kMembershipEvents[] = {
    "joined", "returned", "suspected", "refuted", "died", "left", "forgotten", "updated", "reaped"};

constexpr std::pair<std::string_view, std::string_view> kEventPhrases[] = {
    {"suspected", "is suspected"},
    {"died", "was declared dead"},
    {"refuted", "refuted a suspicion"},
    {"updated", "was updated"},
    {"forgotten", "was forgotten"},
    {"reaped", "was removed from the member list"},
    {"announced", "announced itself"},
    {"accused", "was suspected by others"},
    {"isolated", "is isolated"},
    {"minority", "sees a minority of the members"},
    {"paused", "was paused"},
    {"name_conflict", "has a name conflict"},
    {"sends_refused", "cannot send UDP packets"},
    {"cluster_changed", "changed the cluster"},
    {"lock_acquired", "acquired a lock"},
    {"lock_released", "released a lock"},
    {"lock_expired", "lost a lock"},
    {"service_passing", "has a passing instance"},
    {"service_failing", "has a failing instance"},
    {"service_draining", "drained an instance"},
    {"service_removed", "removed an instance"},
    {"key_trouble", "cannot decrypt messages"},
    {"clock_suspect", "may have a wrong clock"},
    {"events_missed", "missed some user events"},
};

std::string EventPhrase(const std::string& event) {
  for (const auto& [name, phrase] : kEventPhrases) {
    if (name == event) return std::string(phrase);
  }
  return absl::StrReplaceAll(event, {{"_", " "}});
}

std::string ReportersOf(const api::Event& event) {
  if (event.by.empty()) return "";
  const std::string names = ShortList(event.by, kReportersShownMax);
  const bool is_report = event.event == "suspected" || event.event == "died";
  return absl::StrCat(is_report ? " (reported by " : " (by ", names, ")");
}

}  // namespace

std::string_view EventType(const api::Event& event) {
  if (event.event.starts_with("service_")) return "service";
  // Only sottod's own admission and eviction events have a detail. A user cannot forge it.
  if (event.event == "user_event") return event.detail.empty() ? "user" : "security";
  if (event.event == "query") return "user";
  return std::ranges::count(kMembershipEvents, event.event) > 0 ? "membership" : "node";
}

EventSummary SummarizeEvent(const api::Event& event) {
  const api::UserMessage& message = event.message;
  const char* const replayed = message.replayed ? " (replayed)" : "";
  const std::string_view type = EventType(event);
  if (type == "security") return {event.detail + replayed, ""};
  if (type != "user") return {EventPhrase(event.event) + ReportersOf(event), event.detail};
  return {absl::StrCat("sent ", EventPhrase(event.event), " ", message.name, replayed),
          message.content.payload.value_or("base64: " + message.content.payload_base64)};
}

}  // namespace sotto
