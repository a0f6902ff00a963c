#include "gossip/node/node_reporter.h"

#include "gossip/base/clock.h"
#include "gossip/base/coded_error.h"

namespace sotto {

void NodeReporter::Log(LogLevel level, std::string event, LogFields fields) const {
  if (log_) log_(LogRecord{level, std::move(event), std::move(fields)});
}

void NodeReporter::Refuse(const absl::Status& status, std::string peer) {
  const std::string code = ErrorCode(status);
  if (refusal_counts_.size() < kRefusalCodesMax || refusal_counts_.count(code) > 0) {
    ++refusal_counts_[code];
  }
  Refusal refusal;
  refusal.unix_ms = UnixMillis();
  refusal.code = code;
  refusal.peer = std::move(peer);
  refusal.message = std::string(status.message());
  refusals_.push_back(std::move(refusal));
  if (refusals_.size() > kRefusalsMax) refusals_.pop_front();
}

NodeStats NodeReporter::Snapshot() const {
  NodeStats snapshot = stats_;
  snapshot.refusals.assign(refusal_counts_.begin(), refusal_counts_.end());
  return snapshot;
}

}  // namespace sotto
