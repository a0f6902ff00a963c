// The newest events of one node. Browsers read them a page at a time, so the size of the history
// does not affect the size of a response.
//
// Ownership: the JSON of an event is shared with the streams that are sending it.
// Threads: any. Errors: none; text that is not an event is ignored.
#ifndef SOTTO_CMD_WEB_FEED_EVENT_HISTORY_H_
#define SOTTO_CMD_WEB_FEED_EVENT_HISTORY_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

#include "gossip/server/api/responses.h"

namespace sotto {

using SharedText = std::shared_ptr<const std::string>;

// An empty field matches every event.
struct EventFilter {
  std::string severity;  // "warning" includes "critical"
  std::string type;      // "membership", "node", "service", "security" or "user"
  std::string member;
  std::string text;     // words that must all occur, in any order and letter case
  uint64_t before = 0;  // only events with a lower id
  size_t limit = 50;
};

class EventHistory {
 public:
  static constexpr size_t kEventsMax = 10'000;
  static constexpr size_t kChangesMax = 10'000;
  static constexpr size_t kPageMax = 200;

  // `json` is `event` as the daemon wrote it.
  void Add(const api::Event& event, std::string json);

  // The id of the newest event, or 0. Ids continue across restarts of the daemon.
  uint64_t last_id() const;
  // The events after `*id`, oldest first, up to about `bytes`. Advances `*id`.
  std::vector<SharedText> ReadAfter(uint64_t* id, size_t bytes) const;
  // One page as JSON, newest first.
  std::string PageJson(const EventFilter& filter) const;
  // The state changes of one member, or of all, as JSON: [time, member, event], oldest first.
  std::string TimelineJson(std::string_view member) const;

 private:
  struct Entry {
    uint64_t id = 0;
    std::string_view severity, type;  // constants
    std::string member;
    std::string summary_json;  // [text, detail] of EventSummary
    std::string search_text;
    SharedText json;
  };
  struct Change {
    std::string member;
    std::string json;
  };

  mutable std::mutex mutex_;
  std::deque<Entry> entries_;  // consecutive ids
  // The timeline has its own limit, so that other events cannot displace an outage.
  std::deque<Change> changes_;
};

}  // namespace sotto

#endif  // SOTTO_CMD_WEB_FEED_EVENT_HISTORY_H_
