// The queue and the thread of one handler. It runs one process at a time, in the queue's order.
//
// Threads: the owner calls one method at a time, except AwaitOldRun and Join, which may overlap
// the others. Only those two and the destructor block.
// Errors: a failed run and a dropped event are logged and counted.
#ifndef SOTTO_GOSSIP_SERVER_HANDLERS_HANDLER_WORKER_H_
#define SOTTO_GOSSIP_SERVER_HANDLERS_HANDLER_WORKER_H_

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <thread>

#include "absl/status/status.h"
#include "gossip/base/mutex.h"
#include "gossip/server/config/handlers.h"
#include "gossip/server/handlers/handled_events.h"
#include "gossip/server/handlers/handled_events_file.h"
#include "gossip/server/handlers/handler_process.h"
#include "gossip/server/handlers/handler_queue.h"
#include "gossip/server/handlers/handler_runner.h"
#include "sotto/log.h"

namespace sotto {

inline constexpr char kHandlerIsGone[] =
    "the handler was removed, or no longer matches these events";

// Logs that `count` queued user events will not run, unless it is 0.
void LogDroppedEvents(const LogSink& log, const HandlerConfig& handler, size_t count,
                      const char* reason);

class HandlerWorker {
 public:
  // `file` and `all_bytes` (handler_queue.h) must outlive the worker. The worker has `file` store
  // that a job has left the queue before it runs that job.
  HandlerWorker(HandlerConfig config, uint64_t number, HandledEventsFile* file,
                std::atomic<size_t>* all_bytes, LogSink log);
  ~HandlerWorker();

  const HandlerConfig& config() const { return setup_->config; }
  bool Wants(std::string_view what) const { return HasTriggerFor(config().on, what); }
  // Returns false if it drops the job. One from the previous process may exceed the queue's limit.
  bool Offer(const HandlerJobRef& job, bool ignore_limit = false);
  // For the limit of all queues.
  size_t QueuedBytes() const;
  void DropNewestUserEvent();
  // While user events and notices are held, other jobs pass them.
  void HoldUserEvents(bool hold);

  // Terminates the current run, and resets the counters. It keeps the jobs that `config` wants, and
  // returns the number of user events that it dropped.
  size_t Change(HandlerConfig config, uint64_t number);
  // Waits for the run that Change has terminated.
  void AwaitOldRun();
  // Terminates the current run, and starts no other. The queue stays.
  void Stop();
  void Join();

  StoredHandler Queue() const;
  HandlerStats Stats() const;

 private:
  struct Setup {
    HandlerConfig config;
    StopSignal stop;
  };

  static std::shared_ptr<Setup> MakeSetup(HandlerConfig config);
  absl::Status EnsureThread() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Run();
  // If the worker is idle, it moves the next job from the queue to job_.
  void TakeNext() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Stores that the job has started. Returns false if it must wait after all.
  bool Commit();
  void CountDrop(std::string_view reason);
  void RunOne(const HandlerJob& job, const Setup& setup);
  void Finish(const Setup& setup, const absl::Status& status, const std::string& error_text);
  void Warn(const std::string& code, const std::string& message, const std::string& error_text);

  HandledEventsFile* const file_;
  const LogSink log_;
  mutable Mutex mutex_;  // guards what follows, with the exceptions below
  std::condition_variable_any changed_;
  std::shared_ptr<Setup> setup_;  // the owner may read it without the mutex
  // These three belong to the current run, during which the thread may read them without the mutex.
  std::shared_ptr<Setup> running_;
  HandlerJobRef job_;
  uint64_t change_ = 0;  // that took job_ from the stored queue
  HandlerQueue queue_ ABSL_GUARDED_BY(mutex_);
  HandlerStats stats_ ABSL_GUARDED_BY(mutex_);
  bool holds_user_events_ ABSL_GUARDED_BY(mutex_) = false;
  bool stopping_ ABSL_GUARDED_BY(mutex_) = false;
  std::thread thread_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_HANDLERS_HANDLER_WORKER_H_
