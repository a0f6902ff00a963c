// One client's position in the feed. It produces server-sent events in small pieces and shares the
// data with all other readers, so a slow client needs little memory.
//
// Ownership: the feed outlives the reader. Threads: one at a time. Errors: none.
#ifndef SOTTO_CMD_WEB_FEED_FEED_READER_H_
#define SOTTO_CMD_WEB_FEED_FEED_READER_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <set>
#include <string>

#include "cmd/web/feed/event_history.h"
#include "cmd/web/feed/node_feed.h"

namespace sotto {

class FeedReader {
 public:
  static constexpr size_t kPieceBytes = size_t{64} * 1024;

  // `parts` names the parts to send, and "event" selects the events. Empty: everything.
  // A background reader does not make the feed poll more often.
  FeedReader(const NodeFeed* feed, std::set<std::string> parts, bool is_background);

  // The next kPieceBytes at most, or nothing if the client is up to date. A piece can end inside
  // a message.
  std::string Take();

 private:
  void Refill();
  void Enqueue(const char* kind, size_t node, const std::string& part, SharedText json);

  const NodeFeed* const feed_;
  const std::set<std::string> parts_;
  const bool is_background_;
  uint64_t part_version_ = 0;
  uint64_t event_id_ = 0;
  std::deque<SharedText> pending_;
  size_t offset_ = 0;  // in the first pending text
};

}  // namespace sotto

#endif  // SOTTO_CMD_WEB_FEED_FEED_READER_H_
