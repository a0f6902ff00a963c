#include "gossip/server/log/log.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <boost/json.hpp>
#include <charconv>
#include <chrono>
#include <cstdlib>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "gossip/base/clock.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/api/client/duration_text.h"
#include "gossip/server/codes/advice.h"
#include "gossip/server/config/log_file.h"
#include "gossip/server/program/journal.h"
#include "gossip/server/text.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

namespace json = boost::json;

constexpr std::string_view kCountKey = "count";

const std::string* FindField(const LogRecord& record, std::string_view key) {
  for (const auto& [name, value] : record.fields) {
    if (name == key) return &value;
  }
  return nullptr;
}

// What the record is about, as far as a page could know it; null if it says nothing of the kind.
const std::string* ReasonOf(const LogRecord& record) {
  const std::string* reason = FindField(record, "reason");
  return reason != nullptr ? reason : FindField(record, "code");
}

// Records with the same key share `lines` per minute.
struct Limit {
  std::string key;
  uint64_t lines = 1;
};

// A reader takes the last of these lines for the node's current state, so none may come late.
bool IsStateChange(const LogRecord& record) {
  return record.event == "health_changed" || record.event == "node_minority" ||
         record.event == "node_isolated" || record.event.starts_with("finding_");
}

// Not by peer, because a sender with many addresses could then fill the disk.
Limit LimitOf(const LogRecord& record) {
  if (IsStateChange(record)) {
    // By scope, so that other members' findings cannot hide this node's own.
    const std::string* scope = FindField(record, "scope");
    return {scope == nullptr ? record.event : absl::StrCat(record.event, " ", *scope),
            DaemonLog::kCodedLinesMax};
  }
  const std::string* reason = ReasonOf(record);
  if (reason != nullptr && record.level >= LogLevel::kWarn) {
    return {absl::StrCat(record.event, " ", *reason), 1};
  }
  if (const std::string* code = FindField(record, "code"); code != nullptr) {
    return {absl::StrCat(record.event, " info ", *code), DaemonLog::kCodedLinesMax};
  }
  // By route, so that a busy application cannot hide who changed the cluster.
  if (const std::string* call = FindField(record, "call"); call != nullptr) {
    return {absl::StrCat(record.event, " ", *call), DaemonLog::kLinesMax};
  }
  return {record.event, DaemonLog::kLinesMax};
}

// How many things the record stands for already.
uint64_t WeightOf(const LogRecord& record) {
  const std::string* text = FindField(record, kCountKey);
  uint64_t weight = 0;
  if (text != nullptr) std::from_chars(text->data(), text->data() + text->size(), weight);
  return std::max<uint64_t>(weight, 1);
}

void SetField(LogRecord& record, std::string_view key, std::string value) {
  for (auto& field : record.fields) {
    if (field.first == key) {
      field.second = std::move(value);
      return;
    }
  }
  record.fields.emplace_back(key, std::move(value));
}

std::string JsonLine(const LogRecord& record, int64_t unix_ms) {
  json::object line;
  line["t"] = api::FormatUtc(unix_ms);
  line["level"] = json::string_view(ToString(record.level).data(), ToString(record.level).size());
  line["event"] = ValidUtf8(record.event);
  for (const auto& [key, value] : record.fields) {
    if (key == kCountKey) {
      line[key] = WeightOf(record);
    } else {
      line[ValidUtf8(key)] = ValidUtf8(value);
    }
  }
  return EscapeJson(json::serialize(line));
}

absl::StatusOr<int> OpenTarget(const std::string& file) {
  if (file.empty()) return STDERR_FILENO;
  const absl::StatusOr<int> fd = OpenLogFile(file);
  if (!fd.ok()) return WithContext(fd.status(), "log.file");
  return *fd;
}

}  // namespace

LogShape ChooseShape(LogFormat format, bool to_file) {
  switch (format) {
    case LogFormat::kText:
      return LogShape::kText;
    case LogFormat::kJson:
      return LogShape::kJson;
    case LogFormat::kAuto:
      break;
  }
  if (to_file) return LogShape::kJson;
  if (IsJournal()) return LogShape::kJournal;
  return isatty(STDERR_FILENO) != 0 ? LogShape::kText : LogShape::kJson;
}

LogRecord FailureRecord(std::string event, const absl::Status& status) {
  std::string code = ErrorCode(status);
  if (code.empty()) code = codes::kInternal;
  return {LogLevel::kError,
          std::move(event),
          {{"code", std::move(code)}, {"message", std::string(status.message())}}};
}

std::string FormatLine(const LogRecord& record, LogShape shape, int64_t unix_ms) {
  if (shape == LogShape::kJson) return JsonLine(record, unix_ms);
  const std::string level(ToString(record.level));
  // The record has no control character left, and may still hold marks that turn or hide text.
  const std::string text = Escape(FormatRecord(record));
  if (shape == LogShape::kJournal) {
    return absl::StrCat(std::string(JournalPrefix(record.level)), level, " ", text);
  }
  return absl::StrCat(api::FormatUtc(unix_ms), " ", level, " ", text);
}

absl::StatusOr<std::unique_ptr<DaemonLog>> DaemonLog::Open(Options options) {
  SOTTO_ASSIGN_OR_RETURN(const int fd, OpenTarget(options.file));
  std::unique_ptr<DaemonLog> log(new DaemonLog(std::move(options)));
  log->lines_ = log->MakeOutbox(fd);
  if (!log->options_.may_use_stderr) return log;
  if (IsJournal() && !log->options_.file.empty()) {
    log->journal_ =
        std::make_unique<Outbox>(LinesTo(STDERR_FILENO, /*owns=*/false), Outbox::Options());
  } else {
    log->adds_priority_ = IsJournal() && log->options_.shape != LogShape::kJournal;
  }
  return log;
}

DaemonLog::DaemonLog(Options options) : options_(std::move(options)), level_(options_.level) {}

DaemonLog::~DaemonLog() { Finish(); }

std::shared_ptr<Outbox> DaemonLog::MakeOutbox(int fd) const {
  Outbox::Options options;
  // The outbox may outlive the log.
  options.loss_text = [shape = options_.shape, unix_ms = options_.unix_ms](uint64_t lost) {
    return FormatLine({LogLevel::kWarn, "log_lines_lost", {{"count", absl::StrCat(lost)}}}, shape,
                      unix_ms ? unix_ms() : UnixMillis());
  };
  return std::make_shared<Outbox>(LinesTo(fd, /*owns=*/!options_.file.empty()), std::move(options));
}

int64_t DaemonLog::NowMs() const { return options_.unix_ms ? options_.unix_ms() : UnixMillis(); }

void DaemonLog::Write(const LogRecord& record) {
  if (record.level < level()) return;
  const int64_t now_ms = NowMs();
  std::lock_guard lock(mutex_);
  // The answer to an operator's act is told at once, however often he tries.
  if (record.event.starts_with("reload")) return WriteLine(record, 0);
  const Limit limit = LimitOf(record);
  auto found = repeats_.find(limit.key);
  if (found == repeats_.end()) {
    if (repeats_.size() >= kRepeatsMax) TellRepeats(now_ms, false);
    if (repeats_.size() >= kRepeatsMax && limit.key != record.event) {
      // Reasons made up by somebody: all of them share one line a minute.
      found = repeats_.try_emplace("", Repeat{}).first;
    } else {
      repeats_.emplace(limit.key, Repeat{now_ms, 0, {}});
      return WriteLine(record, 0);
    }
  }
  Repeat& repeat = found->second;
  const int64_t age_ms = now_ms - repeat.since_ms;
  // A clock that was set back must not silence the log for longer than a minute.
  if (age_ms >= 0 && age_ms < kRepeatMs) {
    if (repeat.written < limit.lines) {
      ++repeat.written;
      return WriteLine(record, 0);
    }
    repeat.held_back += WeightOf(record);
    repeat.last = record;
    return;
  }
  const uint64_t count = repeat.held_back > 0 ? repeat.held_back + WeightOf(record) : 0;
  repeat = {now_ms, 0, {}};
  WriteLine(record, count);
}

void DaemonLog::WriteLine(LogRecord record, uint64_t count) {
  if (count > 0) SetField(record, kCountKey, absl::StrCat(count));
  const std::string* reason = ReasonOf(record);
  if (record.level >= LogLevel::kWarn && reason != nullptr && !FindField(record, "hint")) {
    const RealValues& values = options_.real_values;
    const std::string hint = FindAdvice(*reason, *values.setup, values.placeholders).fix;
    if (!hint.empty()) record.fields.emplace_back("hint", hint);
  }
  for (auto& [key, value] : record.fields) {
    if (value.size() > kMessageBytesMax) value = Shorten(value);
  }
  if (options_.sink) options_.sink(record);
  if (options_.file.empty() && !options_.may_use_stderr) return;
  const std::string priority(adds_priority_ ? JournalPrefix(record.level) : "");
  lines()->Put(priority + FormatLine(record, options_.shape, NowMs()));
  if (journal_ != nullptr && record.level == LogLevel::kError) {
    journal_->Put(FormatLine(record, LogShape::kJournal, NowMs()));
  }
}

void DaemonLog::TellRepeats(int64_t now_ms, bool all) {
  for (auto it = repeats_.begin(); it != repeats_.end();) {
    Repeat& repeat = it->second;
    const int64_t age_ms = now_ms - repeat.since_ms;
    if (!all && age_ms >= 0 && age_ms < kRepeatMs) {
      ++it;
      continue;
    }
    if (repeat.held_back == 0) {
      it = repeats_.erase(it);
      continue;
    }
    WriteLine(std::move(repeat.last), repeat.held_back);
    repeat = {now_ms, 0, {}};
    ++it;
  }
}

void DaemonLog::Tick() {
  std::lock_guard lock(mutex_);
  TellRepeats(NowMs(), false);
}

void DaemonLog::Finish() {
  {
    std::lock_guard lock(mutex_);
    TellRepeats(NowMs(), true);
  }
  Flush();
}

std::shared_ptr<Outbox> DaemonLog::lines() const {
  std::lock_guard lock(lines_mutex_);
  return lines_;
}

// For a reader who is only slow. Others may write meanwhile.
void DaemonLog::Flush() {
  constexpr std::chrono::milliseconds kPatience(500);
  lines()->Flush(kPatience);
  if (journal_ != nullptr) journal_->Flush(kPatience);
}

uint64_t DaemonLog::lost() const { return lines()->lost(); }

absl::Status DaemonLog::Reopen() {
  if (options_.file.empty()) return absl::OkStatus();
  SOTTO_ASSIGN_OR_RETURN(const int fd, OpenTarget(options_.file));
  // Whoever moved the old file aside may want to pack it.
  Flush();
  std::shared_ptr<Outbox> lines = MakeOutbox(fd);
  std::lock_guard lock(lines_mutex_);
  lines_ = std::move(lines);
  return absl::OkStatus();
}

}  // namespace sotto
