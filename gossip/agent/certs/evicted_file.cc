#include "gossip/agent/certs/evicted_file.h"

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/files/checked_file.h"
#include "store/files/file_rules.h"
#include "store/files/state_directory.h"

namespace sotto {
namespace {

// More than a full record needs.
constexpr size_t kBytesMax = 16 << 20;

// The entries that replace CAs (crypto/pki/ca_rotation.h) have a second copy. The loss of one file
// must neither make a retired CA trusted again nor leave the node without its own CA.
std::string CaLinesOf(const std::string& text) {
  std::string lines;
  for (const absl::string_view line : absl::StrSplit(text, '\n')) {
    if (absl::StartsWith(line, "+ca-new ") || absl::StartsWith(line, "+ca-retired ")) {
      absl::StrAppend(&lines, line, "\n");
    }
  }
  return lines;
}

std::string ReadCaCopy(const std::string& state_dir) {
  return CaLinesOf(
      ReadPlainFile(StateDirectory(state_dir).PathOf(StateFile::kCaHistory)).value_or(""));
}

// Release 0.1.1 wrote one or more lines of three printable words. When it joined through a newer
// issuer, it also stored that issuer's record entries, which start with a plus sign.
bool IsFormat2(const std::string& text) {
  int spaces = 0;
  size_t line = 0;
  for (size_t i = 0; i < text.size(); ++i) {
    if (const char c = text[i]; c == '\n') {
      if (spaces != 2 && text[line] != '+') return false;
      spaces = 0;
      line = i + 1;
    } else if (c == ' ') {
      ++spaces;
    } else if (c < ' ' || c > '~') {
      return false;
    }
  }
  return text.ends_with('\n');
}

}  // namespace

std::string ReadEvicted(const std::string& state_dir, absl::Status* problem) {
  absl::Status ignored;
  if (problem == nullptr) problem = &ignored;
  const std::string path = StateDirectory(state_dir).PathOf(StateFile::kEvicted);
  const absl::StatusOr<std::string> text = ReadPlainFile(path, kBytesMax);
  if (!text.ok()) {
    *problem = ErrorCode(text.status()) == codes::kFileMissing
                   ? text.status()
                   : CodedError(absl::StatusCode::kDataLoss, codes::kStateCorrupt,
                                std::string(text.status().message()));
    return ReadCaCopy(state_dir);
  }
  const absl::StatusOr<std::string> body = CheckedBody(InfoOf(StateFile::kEvicted).header, *text);
  const bool is_whole = body.ok() || IsFormat2(*text);
  *problem = is_whole ? absl::OkStatus() : WithContext(body.status(), path);
  return (is_whole ? "" : ReadCaCopy(state_dir)) + body.value_or(*text);
}

absl::Status WriteEvicted(const std::string& state_dir, const std::string& lines) {
  if (const std::string cas = CaLinesOf(lines); cas != ReadCaCopy(state_dir)) {
    SOTTO_RETURN_IF_ERROR(StateDirectory(state_dir).Write(StateFile::kCaHistory, cas));
  }
  return StateDirectory(state_dir).Write(StateFile::kEvicted, lines);
}

bool HasStoredCaEntries(const std::string& state_dir, const std::string& lines) {
  const std::string cas = CaLinesOf(lines), stored = ReadEvicted(state_dir);
  for (const absl::string_view line : absl::StrSplit(cas, '\n', absl::SkipEmpty())) {
    if (!absl::StrContains(stored, line)) return false;
  }
  return true;
}

}  // namespace sotto
