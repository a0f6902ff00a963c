// The last processes that have ended, numbered in the order in which this node learned of them.
//
// Ownership: values. Threads: none. Errors: none.
#ifndef SOTTO_GOSSIP_PROTOCOL_ENDED_ENDED_LIST_H_
#define SOTTO_GOSSIP_PROTOCOL_ENDED_ENDED_LIST_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "gossip/protocol/messages.h"
#include "sotto/member.h"
#include "sotto/time.h"

namespace sotto {

inline constexpr size_t kEndedProcessesMax = 256;

class EndedList {
 public:
  struct Entry {
    Instant ended;
    Instant learned;
    bool is_presumed = false;
    Duration silent_for{};
    uint64_t number = 0;  // 0: dropped
  };

  // Also finds recently dropped entries, so that other members cannot bring them back.
  const Entry* Find(const BootId& boot_id) const;
  // Adds or replaces an entry. A full list then drops the entry that ended first.
  void Put(Instant now, const EndedProcess& process);

  // The number of the newest entry, or 0.
  uint64_t last_number() const { return last_number_; }
  // The oldest end of a full list. Earlier ends may have been dropped or refused.
  std::optional<Instant> horizon() const;
  // The entries after number `confirmed`, in a message of at most `bytes`.
  EndedProcesses After(Instant now, uint64_t confirmed, size_t bytes) const;

 private:
  EndedProcess Describe(Instant now, const BootId& boot_id) const;
  void Unlist(const BootId& boot_id, Entry& entry);
  void DropOldest();

  std::map<BootId, Entry> entries_;
  std::map<uint64_t, BootId> by_number_;
  std::set<std::pair<Instant, BootId>> by_end_;
  std::deque<BootId> dropped_;  // oldest first
  uint64_t last_number_ = 0;
  // The highest number and the latest end of all dropped entries.
  uint64_t dropped_number_ = 0;
  Instant dropped_end_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_ENDED_ENDED_LIST_H_
