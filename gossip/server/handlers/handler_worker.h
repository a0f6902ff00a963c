// The queue and the thread of one handler. It runs one process at a time, in the queue's order.
//
// Threads: the owner calls one method at a time, except AwaitOldRun and Join, which may overlap
// the others. Only those two and the destructor block.
// Errors: a failed run and a dropped event are logged and counted.
#ifndef SOTTO_GOSSIP_SERVER_HANDLERS_HANDLER_WORKER_H_
#define SOTTO_GOSSIP_SERVER_HANDLERS_HANDLER_WORKER_H_

#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <thread>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "gossip/server/config/handlers.h"
#include "gossip/server/handlers/handled_events.h"
#include "gossip/server/handlers/handler_process.h"
#include "gossip/server/handlers/handler_runner.h"
#include "sotto/log.h"

namespace sotto {

// One event for one or several handlers.
struct HandlerJob {
  std::string what;  // as for TriggerMatches
  bool may_batch = false;
  std::vector<std::pair<std::string, std::string>> environment;
  std::string input;
  size_t count = 1;
  HandlerRunner::Clock::time_point deadline = HandlerRunner::Clock::time_point::max();
  HandlerRunner::Answer answer;             // null: not a query
  std::shared_ptr<QueuedEvent> user_event;  // null: not a user event
};

class HandlerWorker {
 public:
  // The worker's thread calls `store` after a user event has left the queue, and before its run.
  HandlerWorker(HandlerConfig config, uint64_t number, std::function<void()> store, LogSink log);
  ~HandlerWorker();

  const HandlerConfig& config() const { return setup_->config; }
  bool Wants(std::string_view what) const;
  // A job from the previous process may exceed the queue's limit.
  void Offer(const HandlerJob& job, bool ignore_limit = false);
  // While user events are held, other jobs pass them.
  void HoldUserEvents(bool hold);

  // Terminates the current run, and resets the counters. It keeps the jobs that `config` wants, and
  // returns the number of user events that it dropped.
  size_t Change(HandlerConfig config, uint64_t number);
  // Waits for the run that Change has terminated.
  void AwaitOldRun();
  // Terminates the current run, and starts no other. The queue stays.
  void Stop();
  void Join();

  HandlerQueue Queue() const;
  HandlerStats Stats() const;

 private:
  struct Setup {
    HandlerConfig config;
    StopSignal stop;
  };

  static std::shared_ptr<Setup> MakeSetup(HandlerConfig config);
  absl::Status EnsureThread();
  void Run();
  // Blocks, and sets running_. Returns nothing once the worker stops.
  std::optional<HandlerJob> Next();
  // Stores that the job has started. Returns false if it must wait after all.
  bool Commit(const HandlerJob& job);
  void RunOne(const HandlerJob& job, const Setup& setup);
  void Finish(const Setup& setup, const absl::Status& status, const std::string& error_text);
  void Warn(const std::string& code, const std::string& message, const std::string& error_text);

  const std::function<void()> store_;
  const LogSink log_;
  mutable std::mutex mutex_;  // guards what follows
  std::condition_variable changed_;
  std::shared_ptr<Setup> setup_;    // the owner may read it without the mutex
  std::shared_ptr<Setup> running_;  // of the current run; the thread may read it without the mutex
  std::deque<HandlerJob> jobs_;
  HandlerStats stats_;
  bool holds_user_events_ = false;
  bool stopping_ = false;
  std::thread thread_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_HANDLERS_HANDLER_WORKER_H_
