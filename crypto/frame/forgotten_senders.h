// The position of the newest datagram of each sender whose replay windows were dropped. The codec
// rejects datagrams up to that position if the sender's boot id becomes known again.
//
// One position is enough, because a sender's sequence rises with each change of key, and its
// counter for a receiver never goes back within a sequence.
// Memory: 16 bytes for each of at most kSendersMax senders.
// Threads: as a plain value. Errors: none.
#ifndef SOTTO_CRYPTO_FRAME_FORGOTTEN_SENDERS_H_
#define SOTTO_CRYPTO_FRAME_FORGOTTEN_SENDERS_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>

#include "sotto/member.h"

namespace sotto {

// The default is below the position of every frame.
struct FramePosition {
  uint32_t sequence = 0;
  uint32_t counter = 0;
  friend auto operator<=>(const FramePosition&, const FramePosition&) = default;
};

class ForgottenSenders {
 public:
  static constexpr size_t kSendersMax = 65'536;

  // The sender must not be listed. At the limit, the oldest entry is dropped.
  void Add(const BootId& sender, FramePosition newest) {
    if (newest == FramePosition()) return;
    if (entries_.size() == kSendersMax) entries_.pop_front();
    entries_.push_back({sender, newest});
  }

  // Removes the sender's entry, and returns its position or the default. The search is linear,
  // because it runs once for each key agreement, which takes about as long.
  FramePosition Take(const BootId& sender) {
    const auto entry = std::ranges::find(entries_, sender, &Entry::sender);
    if (entry == entries_.end()) return {};
    const FramePosition newest = entry->newest;
    entries_.erase(entry);
    return newest;
  }

 private:
  struct Entry {
    BootId sender;
    FramePosition newest;
  };

  std::deque<Entry> entries_;  // the oldest first
};

}  // namespace sotto

#endif  // SOTTO_CRYPTO_FRAME_FORGOTTEN_SENDERS_H_
