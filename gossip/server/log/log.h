// The daemon's log: records in, lines out, to standard error, a file or an embedder's sink.
//
// Forms: text (`2026-11-21T14:02:11.120Z warn frame_rejected peer=… reason=…`), journal (the same
// without the time, after the priority `<4>`), JSON lines. `auto` takes the journal's form under
// systemd, text on a terminal, JSON elsewhere.
// Repeats: of warnings and errors that carry a reason or a code, one a minute passes for each event
// and reason; the next one, or Tick() after the minute, tells the `count` of those held back.
// Other records, and changes of the node's health, have a higher limit per minute, so that no
// traffic can fill the disk.
// Hints: a warning or error whose reason or code has a page gets that page's fix.
// A log that nobody reads, or whose disk is full, holds up nobody: lines without room are lost,
// and `log_lines_lost count=…` stands in their place once somebody reads again.
// Threads: safe. A line is written whole.
#ifndef SOTTO_GOSSIP_SERVER_LOG_LOG_H_
#define SOTTO_GOSSIP_SERVER_LOG_LOG_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "gossip/server/advice.h"
#include "gossip/server/config/config.h"
#include "gossip/server/log/outbox.h"
#include "sotto/log.h"

namespace sotto {

enum class LogShape : uint8_t { kText, kJournal, kJson };

// What `format` means for standard error of this process (or for a file).
LogShape ChooseShape(LogFormat format, bool to_file);

// An error record with the code and the message of `status`.
LogRecord FailureRecord(std::string event, const absl::Status& status);

// One line without its end. `count` above 0 stands for that many records.
std::string FormatLine(const LogRecord& record, LogShape shape, int64_t unix_ms);

class DaemonLog {
 public:
  static constexpr int64_t kRepeatMs = 60'000;
  // Distinct (event, reason) pairs remembered; more than the code has, unless somebody makes them
  // up.
  static constexpr size_t kRepeatsMax = 256;
  // Lines per minute for each event: of health changes and of info and debug records with a code,
  // and of all others.
  static constexpr uint64_t kCodedLinesMax = 60;
  static constexpr uint64_t kLinesMax = 2'000;

  struct Options {
    LogLevel level = LogLevel::kInfo;
    LogShape shape = LogShape::kText;
    std::string file;                  // empty: standard error
    RealValues real_values;            // for hints
    std::function<int64_t()> unix_ms;  // null: the system's clock
    LogSink sink = nullptr;            // also gets each record that passes; must not block
    bool may_use_stderr = true;        // false in another program's process
  };

  // The codes of log_file.h.
  static absl::StatusOr<std::unique_ptr<DaemonLog>> Open(Options options);
  ~DaemonLog();
  DaemonLog(const DaemonLog&) = delete;
  DaemonLog& operator=(const DaemonLog&) = delete;

  void Write(const LogRecord& record);
  // Tells the counts whose minute is over; call every few seconds.
  void Tick();
  // Tells all counts, and flushes.
  void Finish();
  // Waits for lines that are not out yet, for a moment only.
  void Flush();
  // Opens the file anew, after it was moved aside. An error leaves the old one in use.
  absl::Status Reopen();

  // Lines lost since somebody last read the log.
  uint64_t lost() const;

  const RealValues& real_values() const { return options_.real_values; }

  void set_level(LogLevel level) { level_.store(level, std::memory_order_relaxed); }
  LogLevel level() const { return level_.load(std::memory_order_relaxed); }

 private:
  struct Repeat {
    int64_t since_ms = 0;
    uint64_t held_back = 0;
    LogRecord last;
    uint64_t written = 1;  // since since_ms
  };

  explicit DaemonLog(Options options);
  void WriteLine(LogRecord record, uint64_t count);  // with mutex_ held
  void TellRepeats(int64_t now_ms, bool all);        // with mutex_ held
  std::shared_ptr<Outbox> MakeOutbox(int fd) const;
  std::shared_ptr<Outbox> lines() const;
  int64_t NowMs() const;

  const Options options_;
  std::atomic<LogLevel> level_;
  std::unique_ptr<Outbox> journal_;  // gets the errors too if the log goes to a file; may be null
  bool adds_priority_ = false;       // the journal gets lines in another form than its own
  mutable std::mutex lines_mutex_;   // guards lines_, so that lost() does not wait for the sink
  std::shared_ptr<Outbox> lines_;
  std::mutex mutex_;  // guards what follows; held during the sink; taken before lines_mutex_
  std::map<std::string, Repeat> repeats_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_LOG_LOG_H_
