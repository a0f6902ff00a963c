// The calls that one member has made to this node, with their latest receipts. A receipt is kept
// until the caller settles the call or its timeout passes, because a stream can break under it.
//
// Ownership: shares the replies with the stream. Threads: none. Errors: an unknown id is ignored.
#ifndef SOTTO_GOSSIP_PROTOCOL_BUS_KEPT_CALLS_H_
#define SOTTO_GOSSIP_PROTOCOL_BUS_KEPT_CALLS_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "gossip/protocol/bus/frames.h"
#include "sotto/time.h"

namespace sotto::bus {

class KeptCalls {
 public:
  void Add(uint64_t id, Instant deadline);
  // Only kDeferred can be replaced.
  void SetReceipt(Receipt receipt);
  void Forget(uint64_t id);
  // Returns when to call it again at the latest.
  Instant Expire(Instant now);
  // Replaces the oldest replies with kReplyDropped until at most `bytes_max` are left.
  void DropReplies(size_t bytes_max, bool also_unwritten);

  // A new stream gets all receipts again.
  void Rewind();
  // Adds unwritten receipts to `out` until their replies reach `bytes_max`. Small ones go first.
  void Pull(size_t bytes_max, std::vector<Frame>* out);

  bool has_unwritten() const { return !unwritten_small_.empty() || !unwritten_large_.empty(); }
  size_t bytes() const { return bytes_; }

 private:
  struct Kept {
    Instant deadline;
    std::optional<Receipt> receipt{};

    bool has_ended() const { return receipt && receipt->outcome != Outcome::kDeferred; }
  };
  using KeptById = std::map<uint64_t, Kept>;

  KeptById::iterator Remove(KeptById::iterator call);
  std::set<uint64_t>& UnwrittenLike(const Receipt& receipt);

  KeptById calls_;
  // Large deferred replies must not hold up the receipts that free the caller's window.
  std::set<uint64_t> unwritten_small_;
  std::set<uint64_t> unwritten_large_;
  size_t bytes_ = 0;
  Instant deadline_ = Instant::Never();  // no call expires earlier
};

}  // namespace sotto::bus

#endif  // SOTTO_GOSSIP_PROTOCOL_BUS_KEPT_CALLS_H_
