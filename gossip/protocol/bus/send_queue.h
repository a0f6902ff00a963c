// The messages of Send() that wait for one member's receipt. A new stream repeats them, and the
// receiver ignores an id that it has seen.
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
  // False if the message is not waiting.
  bool Remove(uint64_t id);
  // No waiting message expires after `deadline`.
  void LimitDeadlines(Instant deadline);
  // These remove messages and return their outcomes.
  std::vector<Receipt> Expire(Instant now);
  std::vector<Receipt> FailWritten();
  std::vector<Receipt> FailAll();

  // Whether a message is unwritten and fits into the window.
  bool CanPull() const;
  void Pull(std::vector<Frame>* out);
  // A new stream starts with the oldest message.
  void Rewind();

  size_t size() const { return waiting_.size(); }
  size_t bytes() const { return bytes_; }
  // No message expires earlier.
  Instant deadline() const { return waiting_.empty() ? Instant::Never() : deadline_; }

 private:
  struct Waiting {
    Message message;
    Instant deadline;
  };

  std::vector<Receipt> FailBelow(uint64_t id);

  std::map<uint64_t, Waiting> waiting_;
  size_t bytes_ = 0;
  Instant deadline_ = Instant::Never();
  uint64_t cursor_ = 0;         // lower ids are on the current stream
  uint64_t written_below_ = 0;  // lower ids have been on some stream
  size_t window_messages_ = 0;
  size_t window_bytes_ = 0;
};

}  // namespace sotto::bus

#endif  // SOTTO_GOSSIP_PROTOCOL_BUS_SEND_QUEUE_H_
