#include "gossip/server/handlers/handled_events_file.h"

#include <utility>

#include "gossip/base/status_record.h"
#include "sotto/coded_error.h"

namespace sotto {

HandledEventsFile::HandledEventsFile(const std::string& state_dir,
                                     std::function<std::string()> content, LogSink log)
    : directory_(state_dir), content_(std::move(content)), log_(std::move(log)) {}

std::optional<std::string> HandledEventsFile::Read() const {
  absl::StatusOr<std::string> body = directory_.Read(StateFile::kHandledEvents);
  if (body.ok()) return *std::move(body);
  if (ErrorCode(body.status()) == codes::kFileMissing) return std::nullopt;
  Warn("handled_events_lost", body.status(), "No action is needed.");
  return "";
}

void HandledEventsFile::Flush() {
  const std::lock_guard lock(mutex_);
  if (!is_changed_.exchange(false)) return;
  const absl::Status written = directory_.Write(StateFile::kHandledEvents, content_());
  const bool is_retry = std::exchange(has_failed_, !written.ok());
  if (written.ok()) return;
  is_changed_ = true;
  if (is_retry) return;
  Warn("handled_events_not_written", written,
       "Make sure that the node can write " + directory_.PathOf(StateFile::kHandledEvents) + ".");
}

void HandledEventsFile::FlushSoon() {
  if (!is_changed_ || is_posted_.exchange(true)) return;
  const bool is_posted = writer_.Post([this] {
    is_posted_ = false;
    Flush();
  });
  if (!is_posted) is_posted_ = false;
}

void HandledEventsFile::Close() {
  writer_.Join();
  Flush();
}

void HandledEventsFile::Warn(const std::string& event, const absl::Status& status,
                             const std::string& advice) const {
  LogRecord record = StatusRecord(LogLevel::kWarn, event, status);
  record.fields.emplace_back("hint", "Handlers may run again for recent user events. " + advice);
  if (log_) log_(record);
}

}  // namespace sotto
