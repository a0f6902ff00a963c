#include "gossip/server/handlers/handler_worker.h"

#include <pthread.h>

#include <algorithm>
#include <filesystem>

#include "absl/strings/str_cat.h"
#include "gossip/base/start_thread.h"
#include "gossip/server/text.h"
#include "sotto/coded_error.h"
#include "sotto/said.h"

namespace sotto {
namespace {

// A batch is given out at once; more waits for the next run.
constexpr size_t kBatchMax = 256;

}  // namespace

HandlerWorker::HandlerWorker(HandlerConfig config, uint64_t number, std::function<void()> store,
                             LogSink log)
    : store_(std::move(store)), log_(std::move(log)), setup_(MakeSetup(std::move(config))) {
  stats_.worker = number;
  EnsureThread().IgnoreError();  // each event tries again
}

HandlerWorker::~HandlerWorker() {
  Stop();
  Join();
}

std::shared_ptr<HandlerWorker::Setup> HandlerWorker::MakeSetup(HandlerConfig config) {
  auto setup = std::make_shared<Setup>();
  setup->config = std::move(config);
  return setup;
}

bool HandlerWorker::Wants(std::string_view what) const {
  return std::ranges::any_of(
      config().on, [what](const std::string& trigger) { return TriggerMatches(trigger, what); });
}

void HandlerWorker::Offer(const HandlerJob& job, bool ignore_limit) {
  std::unique_lock lock(mutex_);
  if (const absl::Status status = EnsureThread(); !status.ok() && !ignore_limit) {
    lock.unlock();
    return Finish(*setup_, status, "");
  }
  if (ignore_limit || std::cmp_less(jobs_.size(), config().queue)) {
    jobs_.push_back(job);
    changed_.notify_all();
    return;
  }
  const uint64_t dropped = ++stats_.dropped;
  lock.unlock();
  Warn(codes::kHandlerQueueFull,
       absl::StrCat(config().run.front(), ": ", config().queue,
                    " events are queued, which is the handler's limit; ", dropped,
                    " dropped so far"),
       "");
}

void HandlerWorker::HoldUserEvents(bool hold) {
  const std::lock_guard lock(mutex_);
  holds_user_events_ = hold;
  changed_.notify_all();
}

size_t HandlerWorker::Change(HandlerConfig config, uint64_t number) {
  const std::lock_guard lock(mutex_);
  std::exchange(setup_, MakeSetup(std::move(config)))->stop.Stop();
  stats_ = HandlerStats();
  stats_.worker = number;
  size_t dropped = 0;
  std::erase_if(jobs_, [&](const HandlerJob& job) {
    if (Wants(job.what)) return false;
    dropped += job.user_event ? 1 : 0;
    return true;
  });
  return dropped;
}

void HandlerWorker::AwaitOldRun() {
  std::unique_lock lock(mutex_);
  changed_.wait(lock, [this] { return running_ == nullptr || running_ == setup_; });
}

void HandlerWorker::Stop() {
  const std::lock_guard lock(mutex_);
  stopping_ = true;
  setup_->stop.Stop();
  changed_.notify_all();
}

void HandlerWorker::Join() {
  if (thread_.joinable()) thread_.join();
}

HandlerQueue HandlerWorker::Queue() const {
  const std::lock_guard lock(mutex_);
  HandlerQueue queue;
  queue.handler = config();
  for (const HandlerJob& job : jobs_) {
    if (job.user_event) queue.events.push_back(job.user_event);
  }
  return queue;
}

HandlerStats HandlerWorker::Stats() const {
  const std::lock_guard lock(mutex_);
  HandlerStats out = stats_;
  out.on = config().on;
  out.program = config().run.front();
  out.waiting = jobs_.size();
  return out;
}

absl::Status HandlerWorker::EnsureThread() {
  if (stopping_ || thread_.joinable()) return absl::OkStatus();
  return StartThread(&thread_, [this] { Run(); });
}

void HandlerWorker::Run() {
  pthread_setname_np(pthread_self(), "sotto-handler");
  while (const std::optional<HandlerJob> job = Next()) {
    if (!job->user_event || Commit(*job)) RunOne(*job, *running_);
  }
}

std::optional<HandlerJob> HandlerWorker::Next() {
  std::unique_lock lock(mutex_);
  running_ = nullptr;
  changed_.notify_all();
  const auto first = [this] {
    return std::ranges::find_if(
        jobs_, [this](const HandlerJob& job) { return !job.user_event || !holds_user_events_; });
  };
  changed_.wait(lock, [&] { return stopping_ || first() != jobs_.end(); });
  if (stopping_) return std::nullopt;
  running_ = setup_;
  running_->stop.Open();
  auto next = first();
  HandlerJob job = std::move(*next);
  next = jobs_.erase(next);
  if (job.user_event) job.user_event->has_started = true;
  // Only neighbours of one kind: the order of events stays.
  while (config().batch && job.may_batch && job.count < kBatchMax && next != jobs_.end() &&
         next->what == job.what) {
    job.input += next->input;
    ++job.count;
    next = jobs_.erase(next);
  }
  return job;
}

// The write precedes the run, because the handler may restart sottod or the host.
bool HandlerWorker::Commit(const HandlerJob& job) {
  store_();
  {
    const std::lock_guard lock(mutex_);
    if (!stopping_ && !holds_user_events_ && running_ == setup_) return true;
    // A stop or a reload began during the write, and would terminate the run at once.
    if (Wants(job.what)) jobs_.push_front(job);
  }
  store_();
  return false;
}

void HandlerWorker::RunOne(const HandlerJob& job, const Setup& setup) {
  if (job.deadline <= HandlerRunner::Clock::now()) {
    const std::string message = absl::StrCat(
        setup.config.run.front(), ": the query timed out while it waited in the handler's queue");
    return Finish(setup,
                  CodedError(absl::StatusCode::kDeadlineExceeded, codes::kHandlerTooLate, message),
                  "");
  }
  ProgramRun run;
  run.argv = setup.config.run;
  run.environment = job.environment;
  run.environment.emplace_back("SOTTO_COUNT", absl::StrCat(job.count));
  run.input = job.input;
  run.output_bytes_max = job.answer ? kAnswerBytesMax : 0;
  run.timeout = std::chrono::milliseconds(setup.config.timeout.millis());
  std::error_code error;
  run.argv.front() = std::filesystem::absolute(run.argv.front(), error).string();
  if (error) return Finish(setup, absl::InternalError(error.message()), "");
  // Judged anew before each run: it may have been exchanged since the start.
  absl::StatusOr<std::string> program = ResolveProgram(run.argv.front());
  if (!program.ok()) return Finish(setup, program.status(), "");
  run.program = *std::move(program);
  ProgramResult result = RunProgram(run, setup.stop);
  Finish(setup, result.status, result.error_text);
  if (result.status.ok() && job.answer) job.answer(std::move(result.output));
}

void HandlerWorker::Finish(const Setup& setup, const absl::Status& status,
                           const std::string& error_text) {
  // The counts belong to the current configuration, but an interrupted run is still logged.
  if (const std::lock_guard lock(mutex_); !stopping_ && &setup == setup_.get()) {
    ++stats_.runs;
    stats_.failed += status.ok() ? 0 : 1;
    stats_.last_error = status.ok() ? "" : Describe(status);
  }
  if (!status.ok()) Warn(ErrorCode(status), std::string(status.message()), error_text);
}

void HandlerWorker::Warn(const std::string& code, const std::string& message,
                         const std::string& error_text) {
  if (!log_) return;
  LogRecord record{LogLevel::kWarn,
                   "handler_failed",
                   {{"code", code.empty() ? codes::kInternal : code}, {"message", message}}};
  if (!error_text.empty()) record.fields.emplace_back("stderr", ValidUtf8(error_text));
  log_(record);
}

}  // namespace sotto
