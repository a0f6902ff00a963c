// The words that the web UI shows for an event. The server makes them, so that its search finds
// what the user sees.
//
// Threads: any. Errors: none; an unknown event is described by its name.
#ifndef SOTTO_CMD_WEB_FEED_EVENT_SUMMARY_H_
#define SOTTO_CMD_WEB_FEED_EVENT_SUMMARY_H_

#include <string>
#include <string_view>

#include "gossip/server/api/responses.h"

namespace sotto {

struct EventSummary {
  std::string text;    // follows the member's name: "was declared dead (reported by gw-1)"
  std::string detail;  // the second line, or empty
};

// "membership", "node", "service", "security" or "user". The result is a constant.
std::string_view EventType(const api::Event& event);

EventSummary SummarizeEvent(const api::Event& event);

}  // namespace sotto

#endif  // SOTTO_CMD_WEB_FEED_EVENT_SUMMARY_H_
