// The messages and calls that wait for one member's receipt. A new stream repeats them, and the
// receiver ignores an id that it has seen. A deferred call has left the window, and only waits for
// its second receipt.
//
// Ownership: shares the payloads with the stream. Threads: none. Errors: none.
#ifndef SOTTO_GOSSIP_PROTOCOL_BUS_SEND_QUEUE_H_
#define SOTTO_GOSSIP_PROTOCOL_BUS_SEND_QUEUE_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <vector>

#include "gossip/protocol/bus/frames.h"
#include "sotto/time.h"

namespace sotto::bus {

class SendQueue {
 public:
  void Add(Message message, Instant deadline);
  // True if the receipt ends a message or a call.
  bool OnReceipt(const Receipt& receipt);
  // The call expires at the next Expire().
  void Cancel(uint64_t id);
  // No waiting message expires after `deadline`.
  void LimitDeadlines(Instant deadline);
  // These remove messages and return their outcomes.
  std::vector<Receipt> Expire(Instant now);
  std::vector<Receipt> FailWritten();
  std::vector<Receipt> FailAll();
  std::vector<Receipt> FailAllButCalls();

  // Whether a message is unwritten and fits into the window, or a Settled is due.
  bool CanPull() const;
  void Pull(Instant now, std::vector<Frame>* out);
  // A new stream starts with the oldest message.
  void Rewind();

  bool is_window_full() const { return window_messages_ == kWindowMessages; }
  bool awaits_receipts() const { return !waiting_.empty(); }
  bool awaits_replies() const { return !deferred_.empty(); }
  size_t messages() const { return waiting_.size() - waiting_calls_; }
  size_t calls() const { return waiting_calls_ + deferred_.size(); }
  size_t bytes() const { return bytes_; }
  // No message expires earlier.
  Instant deadline() const {
    return awaits_receipts() || awaits_replies() ? deadline_ : Instant::Never();
  }

 private:
  struct Waiting {
    Message message;
    Instant deadline;
  };
  using WaitingById = std::map<uint64_t, Waiting>;

  WaitingById::iterator Remove(WaitingById::iterator waiting);
  bool FitsWindow(WaitingById::const_iterator waiting) const;
  // The receiver may forget this call, for which it keeps `bytes`.
  void Settle(uint64_t id, size_t bytes = 0);
  std::vector<Receipt> FailBelow(uint64_t id, bool also_calls);

  WaitingById waiting_;
  std::map<uint64_t, Instant> deferred_;  // the deadlines, by id
  size_t waiting_calls_ = 0;
  size_t bytes_ = 0;
  Instant deadline_ = Instant::Never();
  uint64_t cursor_ = 0;         // lower ids are on the current stream
  uint64_t written_below_ = 0;  // lower ids have been on some stream
  size_t window_messages_ = 0;
  size_t window_bytes_ = 0;
  Settled settled_;
  size_t settled_bytes_ = 0;
  bool is_settled_due_ = false;
};

}  // namespace sotto::bus

#endif  // SOTTO_GOSSIP_PROTOCOL_BUS_SEND_QUEUE_H_
