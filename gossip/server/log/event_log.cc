#include "gossip/server/log/event_log.h"

#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "sotto/error_codes.h"

namespace sotto {
namespace {

struct Look {
  bool about_self;
  LogLevel level;
  // The page that says what to do; empty for what needs no hint.
  std::string_view code;
};

Look LookOf(EventKind kind) {
  switch (kind) {
    case EventKind::kJoined:
    case EventKind::kReturned:
    case EventKind::kSuspected:
    case EventKind::kRefuted:
    case EventKind::kDied:
    case EventKind::kLeft:
    case EventKind::kForgotten:
    case EventKind::kUpdated:
    case EventKind::kReaped:
      return {false, LogLevel::kInfo, ""};
    case EventKind::kAnnounced:
    case EventKind::kAccused:
    case EventKind::kReconnected:
    case EventKind::kPaused:
      return {true, LogLevel::kInfo, ""};
    case EventKind::kIsolated:
      return {true, LogLevel::kWarn, codes::kIsolated};
    case EventKind::kMinority:
      return {true, LogLevel::kWarn, codes::kMinority};
    case EventKind::kNameConflict:
      return {true, LogLevel::kError, codes::kNameConflict};
    case EventKind::kSendsRefused:
      return {true, LogLevel::kWarn, codes::kSendsRefused};
    case EventKind::kKeyTrouble:
      return {true, LogLevel::kWarn, codes::kKeyTrouble};
    case EventKind::kClockSuspect:
      return {true, LogLevel::kWarn, codes::kClockSuspect};
    case EventKind::kEventsMissed:
      return {true, LogLevel::kWarn, ""};
  }
  return {true, LogLevel::kInfo, ""};
}

// The description of an admission or eviction event from a sottod; empty for any other event.
// sottod sends these without coalescing, which NodeBackend::SendEvent denies to API clients.
std::string DescribeOwnEvent(const UserEvent& event) {
  if (event.coalesce) return "";
  if (event.name == "sotto:evicted") return "reports that it evicted " + event.payload;
  const size_t end = event.payload.find(' ');
  if (event.name != "sotto:admitted" || end == std::string::npos) return "";
  return "reports that it admitted " + event.payload.substr(0, end) + " with certificate " +
         event.payload.substr(end + 1);
}

}  // namespace

RingEvent ToRingEvent(const Event& event, int64_t unix_ms) {
  return {.unix_ms = unix_ms,
          .event = std::string(ToString(event.kind)),
          .member = event.member,
          .by = event.by,
          .incarnation = event.incarnation,
          .detail = event.detail};
}

RingEvent ToRingEvent(const UserEvent& event, int64_t unix_ms) {
  return {.unix_ms = unix_ms,
          .event = "user_event",
          .member = event.from,
          .detail = DescribeOwnEvent(event),
          .said = RingSaid{event.name, event.payload, event.lamport, event.replayed}};
}

RingEvent ToRingEvent(const ReceivedQuery& query, int64_t unix_ms) {
  return {.unix_ms = unix_ms,
          .event = "query",
          .member = query.from,
          .said = RingSaid{query.name, query.payload, 0, false}};
}

std::string FullEventName(EventKind kind) {
  return absl::StrCat(LookOf(kind).about_self ? "node_" : "member_", std::string(ToString(kind)));
}

LogRecord ToLogRecord(const Event& event) {
  const Look look = LookOf(event.kind);
  LogRecord record;
  record.level = look.level;
  record.event = FullEventName(event.kind);
  if (!event.member.empty()) record.fields.emplace_back("member", event.member);
  if (event.incarnation.value() != 0) {
    record.fields.emplace_back("incarnation", absl::StrCat(event.incarnation.boot_number(), ".",
                                                           event.incarnation.counter()));
  }
  if (!event.by.empty()) record.fields.emplace_back("by", absl::StrJoin(event.by, ","));
  if (!event.detail.empty()) record.fields.emplace_back("detail", event.detail);
  if (!look.code.empty()) record.fields.emplace_back("code", look.code);
  return record;
}

}  // namespace sotto
