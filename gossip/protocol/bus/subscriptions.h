// The patterns that this node subscribes to, and which of them are not ready yet.
//
// Ownership: values. Threads: none. Errors: none.
#ifndef SOTTO_GOSSIP_PROTOCOL_BUS_SUBSCRIPTIONS_H_
#define SOTTO_GOSSIP_PROTOCOL_BUS_SUBSCRIPTIONS_H_

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "gossip/protocol/bus/frames.h"
#include "gossip/protocol/bus/pattern.h"
#include "sotto/time.h"

namespace sotto::bus {

class Subscriptions {
 public:
  struct Routed {
    std::vector<std::pair<std::string, BatchRef>> parts;  // each pattern with its messages
    size_t messages = 0;                                  // that match any pattern
  };

  void Add(Instant now, const std::string& topic);
  void Remove(const std::string& topic);

  bool empty() const { return topics_.empty(); }
  bool contains(const std::string& topic) const { return topics_.contains(topic); }
  // `batch` has at least one message.
  Routed Route(const BatchRef& batch) const;
  // Rises with each change.
  uint64_t version() const { return version_; }
  // The version that added the topic.
  uint64_t VersionOf(const std::string& topic) const { return topics_.at(topic).version; }
  // The changes after version `since`. It is the whole list if `since` is 0 or too old.
  Interest AsInterest(uint64_t since) const;
  // Whether something that happened `age` ago, by another node's clock, may have followed Add().
  bool MayPrecede(const std::string& topic, Instant now, Duration age) const;
  // The topics that need a gap for an unknown process that ended at `ended`: those that were added
  // earlier, and have had no such gap since. The caller reports the gaps now.
  std::vector<std::string> CoverEnd(Instant now, Instant ended);

  bool are_all_ready() const { return unready_.empty(); }
  // When the next topic becomes ready at the latest. Never if all are ready.
  Instant ReadyDeadline(Duration wait) const;
  // The topics that have become ready. All members know of version `known_to_all`.
  std::vector<std::string> TakeReady(Instant now, uint64_t known_to_all, Duration wait);

 private:
  struct Added {
    uint64_t version = 0;
    Instant time;
    Instant covered_until;  // for CoverEnd
  };

  void NoteChange(const std::string& topic);

  std::map<std::string, Added, std::less<>> topics_;
  std::deque<std::string> changes_;  // the pattern of each recent version, the oldest first
  PatternIndex index_;
  std::vector<std::string> unready_;  // the oldest first
  uint64_t version_ = 0;
};

}  // namespace sotto::bus

#endif  // SOTTO_GOSSIP_PROTOCOL_BUS_SUBSCRIPTIONS_H_
