#include "gossip/server/handlers/handled_events_file.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "gossip/base/status_record.h"
#include "sotto/coded_error.h"

namespace sotto {

HandledEventsFile::HandledEventsFile(std::function<Content()> content, LogSink log)
    : content_(std::move(content)), log_(std::move(log)) {}

HandledEventsFile::Found HandledEventsFile::Open(const std::string& state_dir, Content* content) {
  directory_.emplace(state_dir);
  payloads_.emplace(*directory_);
  const absl::StatusOr<std::string> body = directory_->Read(StateFile::kHandledEvents);
  const QueuedEvents payloads = payloads_->Read();
  content->events = HandledEvents::Decode(body.value_or(""), payloads, &content->handlers);
  if (body.ok()) return Found::kIntact;
  if (ErrorCode(body.status()) == codes::kFileMissing && payloads.empty()) return Found::kNothing;
  Warn("handled_events_lost", body.status(), "No action is needed.");
  return Found::kLost;
}

void HandledEventsFile::Await(uint64_t change) {
  if (directory_) file_.Await(change);
}

void HandledEventsFile::FlushSoon() {
  if (directory_) file_.FlushSoon();
}

void HandledEventsFile::Close() {
  if (directory_) file_.Close();
}

absl::Status HandledEventsFile::Write() {
  const Content content = content_();
  file_.NoteIncluded(content.last_change);
  std::vector<QueuedEvent*> waiting;
  for (const StoredHandler& handler : content.handlers.list) {
    for (const auto& event : handler.events) waiting.push_back(event.get());
  }
  std::ranges::sort(waiting);
  waiting.erase(std::ranges::unique(waiting).begin(), waiting.end());
  // The record is written even without the payloads, because it keeps runs from repeating.
  absl::Status status = payloads_->Add(waiting);
  status.Update(
      directory_->Write(StateFile::kHandledEvents, content.events.Encode(content.handlers)));
  payloads_->Prune(waiting);
  const bool is_retry = std::exchange(has_failed_, !status.ok());
  if (status.ok() || is_retry) return status;
  Warn("handled_events_not_written", status,
       "Make sure that the node can write to " + directory_->path() + ".");
  return status;
}

void HandledEventsFile::Warn(const std::string& event, const absl::Status& status,
                             const std::string& advice) const {
  LogRecord record = StatusRecord(LogLevel::kWarn, event, status);
  record.fields.emplace_back("hint", "Handlers may run again for recent user events. " + advice);
  if (log_) log_(record);
}

}  // namespace sotto
