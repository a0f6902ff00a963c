// The numbered batches that one member has not acknowledged: both the send queue and the resume
// buffer. A dropped batch leaves a hole in the sequence, which the receiver reports as a gap. A
// batch always follows a hole, so the receiver also sees the loss of the last messages.
//
// Ownership: shares the written batches with the stream. Threads: none. Errors: none.
#ifndef SOTTO_GOSSIP_PROTOCOL_BUS_TOPIC_LOG_H_
#define SOTTO_GOSSIP_PROTOCOL_BUS_TOPIC_LOG_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string_view>
#include <vector>

#include "gossip/protocol/bus/frames.h"
#include "sotto/time.h"

namespace sotto::bus {

class TopicLog {
 public:
  // Sets Batch::interest for the following messages. Unless it is 0, a batch can mix topics.
  void SetInterest(uint64_t version) { interest_ = version; }
  void Append(Instant now, std::string_view topic, std::string_view payload, size_t batch_bytes);
  // Appends the batches of `other` whose topic is wanted. `other` must not mix topics.
  void AppendFrom(Instant now, const TopicLog& other,
                  const std::function<bool(std::string_view)>& is_wanted);
  void AppendLastPublished(Instant now, std::string_view topic, Duration age);
  // No message follows. `interest` is the version of the member's Interest that this node knows.
  // Version 0 revokes the mark.
  void AppendEndMark(Instant now, uint64_t interest);
  // Drops the oldest batches until at most `bytes_max` or a single batch is left.
  void Trim(size_t bytes_max);
  // Drops all batches and leaves a hole, even if there were none.
  void Skip(Instant now);

  // True if it settled any batch.
  bool Acknowledge(Instant now, uint64_t next);
  // Adds unwritten batches to `out` until they reach `bytes_max`.
  void Pull(size_t bytes_max, std::vector<Frame>* out);
  // Call it after Pull(). The member is slow if writing `bytes` takes longer than kSlowPace.
  void MeasurePace(Instant now, size_t bytes, Duration round_trip);
  // A new stream has opened. Its slow start does not count against the pace.
  void NoteSlowStart(Instant now);
  // A new stream starts with the oldest batch.
  void Rewind() { written_ = 0; }

  bool empty() const { return slots_.empty(); }
  // Whether it holds more than holes and marks.
  bool HasMessages() const;
  bool is_slow() const { return is_slow_; }
  bool has_unwritten() const { return written_ < batches().size(); }
  size_t bytes() const { return bytes_; }
  uint64_t next() const { return next_; }
  uint64_t acknowledged() const { return acknowledged_; }
  // Since when the log has waited for an acknowledgement.
  Instant waiting_since() const { return waiting_since_; }

 private:
  std::span<const std::shared_ptr<Batch>> batches() const {
    return std::span(slots_).subspan(dropped_);
  }
  Batch& Add(Instant now, Batch batch);
  void DropOldest();
  void ResetPace(Instant now);

  // Each member has a log, and an empty std::deque would allocate over 500 bytes.
  std::vector<std::shared_ptr<Batch>> slots_;
  size_t dropped_ = 0;         // the null slots at the front; fewer than half of all
  size_t written_ = 0;         // on the current stream
  bool is_last_open_ = false;  // the last batch has never been written, so it can grow
  size_t bytes_ = 0;
  uint64_t interest_ = 0;
  uint64_t next_ = 1;
  uint64_t acknowledged_ = 1;
  Instant waiting_since_;
  Instant pace_since_;
  size_t pace_bytes_ = 0;  // written since then
  Instant slow_start_at_;
  bool is_slow_ = false;
};

}  // namespace sotto::bus

#endif  // SOTTO_GOSSIP_PROTOCOL_BUS_TOPIC_LOG_H_
