#include "gossip/server/handlers/handler_worker.h"

#include <pthread.h>

#include <filesystem>
#include <utility>

#include "absl/strings/str_cat.h"
#include "gossip/base/mutex.h"
#include "gossip/base/start_thread.h"
#include "gossip/server/text.h"
#include "sotto/coded_error.h"
#include "sotto/said.h"

namespace sotto {
namespace {

HandlerVariables VariablesOfJob(const HandlerJob& job) {
  HandlerVariables variables = *job.node_variables;
  variables.append_range(job.variables);
  variables.emplace_back("SOTTO_EVENT", job.what.substr(0, job.what.find(':')));
  variables.emplace_back("SOTTO_COUNT", absl::StrCat(job.count));
  if (const QueuedEvent* const event = job.user_event.get()) {
    variables.emplace_back("SOTTO_USER_EVENT", event->name);
    variables.emplace_back("SOTTO_FROM", event->from);
    variables.emplace_back("SOTTO_LAMPORT", absl::StrCat(event->lamport));
    variables.emplace_back("SOTTO_REPLAYED", event->replayed ? "1" : "0");
  }
  return variables;
}

}  // namespace

void LogDroppedEvents(const LogSink& log, const HandlerConfig& handler, size_t count,
                      const char* reason) {
  if (count == 0 || !log) return;
  log({LogLevel::kWarn,
       "handler_events_dropped",
       {{"program", handler.run.front()}, {"events", absl::StrCat(count)}, {"reason", reason}}});
}

HandlerWorker::HandlerWorker(HandlerConfig config, uint64_t number, HandledEventsFile* file,
                             std::atomic<size_t>* all_bytes, LogSink log)
    : file_(file), log_(std::move(log)), setup_(MakeSetup(std::move(config))), queue_(all_bytes) {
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

bool HandlerWorker::Offer(const HandlerJobRef& job, bool ignore_limit) {
  absl::Status refusal;
  {
    const MutexLock lock(mutex_);
    const absl::Status started = EnsureThread();
    if (!ignore_limit && !job->is_notice) refusal = started;
    if (refusal.ok() && (ignore_limit || queue_.HasRoomFor(*job, config().queue))) {
      queue_.Push(job);
      // All idle handlers then share one write, which has no payload.
      if (started.ok() && job->is_stored()) TakeNext();
      changed_.notify_all();
      return true;
    }
  }
  if (refusal.ok()) {
    CountDrop(absl::StrCat("the queue has reached the handler's limit of ",
                           config().queue.value_or(HandlerQueue::kUnstoredMax)));
  } else {
    Finish(*setup_, refusal, "");
  }
  return false;
}

size_t HandlerWorker::QueuedBytes() const {
  const MutexLock lock(mutex_);
  return queue_.bytes();
}

void HandlerWorker::DropNewestUserEvent() {
  {
    const MutexLock lock(mutex_);
    queue_.DropNewestUserEvent();
  }
  CountDrop(absl::StrCat("the queued user events have reached the limit of ",
                         HandlerQueue::kAllBytesMax >> 20,
                         " MiB, and this handler has the longest queue"));
}

void HandlerWorker::CountDrop(std::string_view reason) {
  uint64_t dropped = 0;
  {
    const MutexLock lock(mutex_);
    dropped = ++stats_.dropped;
  }
  Warn(codes::kHandlerQueueFull,
       absl::StrCat(config().run.front(), ": ", std::string(reason), "; ", dropped,
                    " dropped so far"),
       "");
}

void HandlerWorker::HoldUserEvents(bool hold) {
  const MutexLock lock(mutex_);
  holds_user_events_ = hold;
  changed_.notify_all();
}

size_t HandlerWorker::Change(HandlerConfig config, uint64_t number) {
  const MutexLock lock(mutex_);
  std::exchange(setup_, MakeSetup(std::move(config)))->stop.Stop();
  stats_ = HandlerStats();
  stats_.worker = number;
  return queue_.KeepOnly([this](const HandlerJob& job) { return Wants(job.what); });
}

void HandlerWorker::AwaitOldRun() {
  const MutexLock lock(mutex_);
  while (running_ != nullptr && running_ != setup_) changed_.wait(mutex_);
}

void HandlerWorker::Stop() {
  const MutexLock lock(mutex_);
  stopping_ = true;
  setup_->stop.Stop();
  changed_.notify_all();
}

void HandlerWorker::Join() {
  if (thread_.joinable()) thread_.join();
}

StoredHandler HandlerWorker::Queue() const {
  const MutexLock lock(mutex_);
  StoredHandler stored{.config = config()};
  for (const HandlerJobRef& job : queue_.jobs()) {
    if (job->user_event) stored.events.push_back(job->user_event);
    if (job->is_notice) stored.notice = job->input;
  }
  return stored;
}

HandlerStats HandlerWorker::Stats() const {
  const MutexLock lock(mutex_);
  HandlerStats out = stats_;
  out.on = config().on;
  out.program = config().run.front();
  out.waiting = queue_.jobs().size();
  return out;
}

absl::Status HandlerWorker::EnsureThread() {
  if (stopping_ || thread_.joinable()) return absl::OkStatus();
  return StartThread(&thread_, [this] { Run(); });
}

void HandlerWorker::Run() {
  pthread_setname_np(pthread_self(), "sotto-handler");
  const MutexLock lock(mutex_);
  for (TakeNext(); job_ != nullptr || !stopping_; TakeNext()) {
    if (job_ == nullptr) {
      changed_.wait(mutex_);
      continue;
    }
    mutex_.unlock();
    if (!job_->is_stored() || Commit()) RunOne(*job_, *running_);
    mutex_.lock();
    job_ = nullptr;
    running_ = nullptr;
    changed_.notify_all();
  }
}

void HandlerWorker::TakeNext() {
  if (job_ != nullptr || stopping_) return;
  job_ = queue_.Pop(holds_user_events_, config().batch);
  if (job_ == nullptr) return;
  running_ = setup_;
  running_->stop.Open();
  if (job_->user_event) job_->user_event->has_started = true;
  if (job_->is_stored()) change_ = file_->MarkChanged();
}

// The write precedes the run, because the handler may restart sottod or the host.
bool HandlerWorker::Commit() {
  file_->Await(change_);
  size_t dropped = 0;
  {
    const MutexLock lock(mutex_);
    if (!stopping_ && !holds_user_events_ && running_ == setup_) return true;
    // A stop or a reload began during the write, and would terminate the run at once.
    if (Wants(job_->what)) {
      queue_.Push(job_, /*is_first=*/true);
    } else if (job_->user_event) {
      dropped = 1;
    }
  }
  LogDroppedEvents(log_, running_->config, dropped, kHandlerIsGone);
  file_->Await(file_->MarkChanged());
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
  run.environment = VariablesOfJob(job);
  run.input = job.user_event ? job.user_event->payload : job.input;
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
  if (const MutexLock lock(mutex_); !stopping_ && &setup == setup_.get()) {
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
