// Between a node and the application's log sink: records wait here, so that a sink which blocks
// holds up nothing else. Where kRecordsMax wait already, further ones are dropped and counted; a
// record `log_records_lost count=…` says so in their place.
//
// Threads: Write from any, and it never waits. The sink is called one record at a time, by the
// runner. Ownership: shared with the runner's work.
#ifndef SOTTO_GOSSIP_NODE_LOG_QUEUE_H_
#define SOTTO_GOSSIP_NODE_LOG_QUEUE_H_

#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <mutex>

#include "gossip/node/node_callbacks.h"
#include "sotto/log.h"

namespace sotto {

class LogQueue : public std::enable_shared_from_this<LogQueue> {
 public:
  static constexpr size_t kRecordsMax = 1'024;

  // `runner` is this queue's own.
  LogQueue(LogSink sink, std::shared_ptr<CallbackRunner> runner);

  void Write(LogRecord record);
  // Tells what still waits, in this thread, but begins nothing more after `patience`; then the sink
  // is never called again. Waits for a call under way, unless this is called from it: then the rest
  // is dropped.
  void Finish(std::chrono::milliseconds patience);
  uint64_t exceptions() const { return runner_->exceptions() + exceptions_; }

 private:
  void Drain();
  bool Next(LogRecord* record);
  void AddLost();

  const LogSink sink_;
  const std::shared_ptr<CallbackRunner> runner_;
  std::atomic<uint64_t> exceptions_{0};  // thrown in Finish()
  std::mutex mutex_;                     // guards what follows
  std::deque<LogRecord> records_;
  uint64_t lost_ = 0;
  bool scheduled_ = false;
  bool finished_ = false;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_LOG_QUEUE_H_
