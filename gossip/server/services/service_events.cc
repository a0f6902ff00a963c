#include "gossip/server/services/service_events.h"

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "gossip/base/clock.h"
#include "gossip/base/rate_limit.h"
#include "gossip/state/cluster_state_internals.h"

namespace sotto {
namespace {

// One member's flapping checks must not push deaths and evictions out of the history.
constexpr RateLimit kServiceEventsPerMember{Duration::Seconds(2), 3 * kServicesMax};

std::optional<Service> ServiceAt(const StateEntries& entries, const std::string& key) {
  const auto found = entries.find(key);
  if (found == entries.end()) return std::nullopt;
  return DecodeServiceRecord(std::string_view(key).substr(kServiceKeyPrefix.size()), found->second);
}

// Returns nothing if the health is unchanged, or not known yet.
std::optional<RingEvent> ServiceEventOf(const std::optional<Service>& before,
                                        const std::optional<Service>& after) {
  const auto describe = [](const Service& service) {
    return absl::StrCat("service ", service.name, ", instance ", service.id);
  };
  if (!after) {
    if (!before) return std::nullopt;
    return RingEvent{.event = "service_removed", .detail = describe(*before)};
  }
  if (before && before->status == after->status && before->reason == after->reason)
    return std::nullopt;
  if (!before && after->reason == ServiceReason::kStarting) return std::nullopt;
  const std::string reason(ToString(after->reason));
  return RingEvent{.event = "service_" + std::string(ToString(after->status)),
                   .detail = absl::StrCat(describe(*after), reason.empty() ? "" : ": ", reason)};
}

void RecordDocumentChange(const StateEntries& before, const StateDocument& after, Instant now,
                          TokenBucket& budget, EventRing& history) {
  ForEachStateDifference(before, *after.entries, [&](const std::string& key, const std::string*) {
    if (!key.starts_with(kServiceKeyPrefix)) return;
    auto event = ServiceEventOf(ServiceAt(before, key), ServiceAt(*after.entries, key));
    if (!event || !budget.Take(now, kServiceEventsPerMember)) return;
    if (budget.Wait(now, kServiceEventsPerMember) > Duration()) {
      event->detail += "; the member changes too often, so some changes are not listed";
    }
    event->unix_ms = UnixMillis();
    event->member = after.member;
    history.Append(*std::move(event));
  });
}

}  // namespace

StateWatcher RecordServiceEvents(EventRing& history) {
  return [&history, last = ClusterStateRef(),
          budgets = std::map<std::string, TokenBucket>()](const ClusterStateRef& state) mutable {
    if (!state->ready() || (last && last->services_revision() == state->services_revision()))
      return;
    const ClusterStateRef before = std::exchange(last, state);
    if (before == nullptr) return;
    const StateEntries none;
    const Instant now = SteadyNow();
    for (const std::string& member : ClusterStateInternals::ChangedMembers(*before, *state)) {
      const StateDocument* old = ClusterStateInternals::FindDocument(*before, member);
      const StateDocument* document = ClusterStateInternals::FindDocument(*state, member);
      if (document == nullptr || (old != nullptr && old->entries == document->entries)) continue;
      RecordDocumentChange(old == nullptr ? none : *old->entries, *document, now, budgets[member],
                           history);
    }
    // A full bucket equals a new one.
    std::erase_if(budgets, [now](const auto& entry) {
      return entry.second.Wait(now, {kServiceEventsPerMember.token, 1}) == Duration();
    });
  };
}

}  // namespace sotto
