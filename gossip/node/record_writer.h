// Decides when a node writes its cluster record, and holds confirmations until the write is done.
//
// One write runs at a time. A failed write is repeated until it succeeds.
// Threads: none; the node's strand calls it and performs the writes.
#ifndef SOTTO_GOSSIP_NODE_RECORD_WRITER_H_
#define SOTTO_GOSSIP_NODE_RECORD_WRITER_H_

#include <cstddef>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "sotto/coded_error.h"
#include "sotto/member.h"
#include "sotto/time.h"

namespace sotto {

class RecordWriter {
 public:
  void OnChanged() { is_dirty_ = true; }
  // Whether the caller must write the record now, and then call EndWrite.
  bool BeginWrite(Instant now) {
    if (!is_dirty_ || is_writing_) return false;
    is_dirty_ = false;
    is_writing_ = true;
    deadline_ = now + kWriteTimeout;
    return true;
  }
  void EndWrite(absl::Status status) {
    is_writing_ = false;
    is_dirty_ = is_dirty_ || !status.ok();
    status_ = std::move(status);
  }
  bool IsOverdue(Instant now) const { return is_writing_ && now >= deadline_; }
  // A write that hangs counts as failed until it ends. Returns true if status() has changed.
  bool CheckTimeout(Instant now) {
    if (!IsOverdue(now) || !status_.ok()) return false;
    status_ = CodedError(absl::StatusCode::kUnavailable, codes::kStateUnwritable,
                         "the disk has not finished a write of the cluster record within 10 s");
    return true;
  }

  bool is_durable() const { return !is_dirty_ && !is_writing_; }
  // The result of the last write.
  const absl::Status& status() const { return status_; }

  // The query is answered after the next write. Queries past the limit get no answer.
  void Hold(const Hash256& query) {
    if (held_.size() < kHeldMax) held_.push_back(query);
  }
  // The queries that can be answered: the record is durable, or the write has failed.
  std::vector<Hash256> TakeHeld() {
    return is_durable() || !status_.ok() ? std::exchange(held_, {}) : std::vector<Hash256>();
  }

 private:
  static constexpr size_t kHeldMax = 64;
  static constexpr Duration kWriteTimeout = Duration::Seconds(10);

  bool is_dirty_ = false;
  bool is_writing_ = false;
  Instant deadline_;
  absl::Status status_;
  std::vector<Hash256> held_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_RECORD_WRITER_H_
