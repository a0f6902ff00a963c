#include "gossip/server/program/journal.h"

#include <sys/stat.h>
#include <unistd.h>

#include <cstdlib>

#include "absl/strings/str_cat.h"

namespace sotto {

bool IsJournal() {
  // JOURNAL_STREAM has the device and inode of systemd's stream. A redirected stderr differs.
  const char* stream = std::getenv("JOURNAL_STREAM");
  struct stat info{};
  if (stream == nullptr || fstat(STDERR_FILENO, &info) != 0) return false;
  return absl::StrCat(info.st_dev, ":", info.st_ino) == stream;
}

std::string_view JournalPrefix(LogLevel level) {
  switch (level) {
    case LogLevel::kDebug:
      return "<7>";
    case LogLevel::kInfo:
      return "<6>";
    case LogLevel::kWarn:
      return "<4>";
    case LogLevel::kError:
      return "<3>";
  }
  return "<6>";
}

std::string WithJournalPriority(std::string_view text, LogLevel level) {
  if (!IsJournal()) return std::string(text);
  std::string out;
  for (const char c : text) {
    if (out.empty() || out.back() == '\n') out += JournalPrefix(level);
    out += c;
  }
  return out;
}

}  // namespace sotto
