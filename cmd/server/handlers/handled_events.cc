#include "cmd/server/handlers/handled_events.h"

#include <algorithm>
#include <span>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/status_record.h"
#include "gossip/base/text.h"
#include "store/files/state_directory.h"

namespace sotto {
namespace {

constexpr size_t kIdBytes = 16;

std::string LineOf(const UserEvent& event) {
  return absl::StrCat(Hex(std::span(event.id.bytes).first(kIdBytes)), " ", event.from);
}

}  // namespace

HandledEvents::HandledEvents(const std::string& state_dir, LogSink log)
    : directory_(state_dir), log_(std::move(log)) {
  const absl::StatusOr<std::string> body = directory_.Read(StateFile::kHandledEvents);
  if (!body.ok()) {
    if (ErrorCode(body.status()) != codes::kFileMissing) Warn("handled_events_lost", body.status());
    return;
  }
  for (const absl::string_view line : absl::StrSplit(*body, '\n', absl::SkipEmpty())) {
    lines_.emplace_back(line);
  }
}

bool HandledEvents::Contains(const UserEvent& event) const {
  const std::string line = LineOf(event);
  const std::lock_guard lock(mutex_);
  return std::find(lines_.begin(), lines_.end(), line) != lines_.end();
}

void HandledEvents::Add(const UserEvent& event) {
  const std::lock_guard file_lock(file_mutex_);
  if (Contains(event)) return;
  const std::string sender = " " + event.from;
  const auto is_of_sender = [&sender](const std::string& line) { return line.ends_with(sender); };
  {
    const std::lock_guard lock(mutex_);
    lines_.push_back(LineOf(event));
    // A busy sender must not displace a quiet sender's events, which the cluster still holds.
    if (std::cmp_greater(std::count_if(lines_.begin(), lines_.end(), is_of_sender),
                         kPerSenderMax)) {
      lines_.erase(std::find_if(lines_.begin(), lines_.end(), is_of_sender));
    }
    while (lines_.size() > kEventsMax) lines_.pop_front();
  }
  const absl::Status written = Write();
  if (!written.ok()) Warn("handled_events_not_written", written);
}

void HandledEvents::Flush() {
  if (!has_failed_write_) return;
  const std::lock_guard file_lock(file_mutex_);
  Write().IgnoreError();
}

absl::Status HandledEvents::Write() {
  std::string body;
  {
    const std::lock_guard lock(mutex_);
    body = absl::StrJoin(lines_, "\n") + "\n";
  }
  absl::Status written = directory_.Write(StateFile::kHandledEvents, body);
  has_failed_write_ = !written.ok();
  return written;
}

void HandledEvents::Warn(const std::string& event, const absl::Status& status) const {
  LogRecord record = StatusRecord(LogLevel::kWarn, event, status);
  record.fields.emplace_back(
      "hint", "Handlers may run again for recent user events. Make sure that sottod can write " +
                  directory_.PathOf(StateFile::kHandledEvents) + ".");
  log_(record);
}

}  // namespace sotto
