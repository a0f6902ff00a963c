// Assigns each event and query to a budget. Every budget has its own rate limit and its own limit
// on open queries, so that one kind of traffic cannot starve another. Pure functions.
#ifndef SOTTO_GOSSIP_PROTOCOL_EVENTS_SEND_BUDGET_H_
#define SOTTO_GOSSIP_PROTOCOL_EVENTS_SEND_BUDGET_H_

#include <cstddef>
#include <cstdint>
#include <string_view>
#include <variant>

#include "sotto/said.h"

namespace sotto {

// The agent sends these two events without coalescing. The admin API always coalesces them.
// The payload is the member's name and the certificate's serial.
inline constexpr std::string_view kAdmittedEvent = "sotto:admitted";
// The payload is the member's name.
inline constexpr std::string_view kEvictedEvent = "sotto:evicted";

// Admissions have their own budget, because joining hosts decide how many there are.
enum class SendBudget : uint8_t { kApplication, kAgent, kAdmissions };
inline constexpr size_t kSendBudgets = 3;

inline SendBudget BudgetOf(const Said& message) {
  const auto* query = std::get_if<SaidQuery>(&message);
  if (query && IsShellQuery(query->name)) return SendBudget::kAgent;
  const auto* event = std::get_if<SaidEvent>(&message);
  if (!event || event->coalesce) return SendBudget::kApplication;
  if (event->name == kAdmittedEvent) return SendBudget::kAdmissions;
  return event->name == kEvictedEvent ? SendBudget::kAgent : SendBudget::kApplication;
}

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_EVENTS_SEND_BUDGET_H_
