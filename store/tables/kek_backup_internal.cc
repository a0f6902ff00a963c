#include "store/tables/kek_backup_internal.h"

#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "crypto/kek/envelope.h"
#include "gossip/base/crc32.h"
#include "sotto/coded_error.h"

namespace sotto::internal {
namespace {

constexpr char kHead[] = "sotto-kek-backup/1";

absl::Status Invalid(std::string_view why) {
  return CodedError(absl::StatusCode::kDataLoss, codes::kKekBackupInvalid,
                    absl::StrCat("the key backup cannot be restored: ", std::string(why)));
}

std::string EndOf(size_t count, std::string_view body) {
  return absl::StrCat("end ", count, " ", absl::Hex(Crc32(body), absl::kZeroPad8), "\n");
}

// False: not a line of that form.
bool ReadEntry(const std::vector<std::string>& words, BackupEntry* out) {
  const bool systems = words[0] == "systems";
  if (words.size() != (systems ? 5u : 4u) || (!systems && words[0] != "key")) return false;
  const size_t at = systems ? 2 : 1;
  if (systems) out->row = words[1];
  if (!absl::SimpleAtoi(words[at], &out->generation) || out->generation == 0) return false;
  out->id = words[at + 1];
  out->value = words[at + 2];
  if ((systems && out->row.empty()) || !IsWrappedKey(out->value)) return false;
  return ParseWrappedKey(out->value).ok();
}

}  // namespace

std::string KekBackupText(std::string_view cluster, const std::vector<BackupEntry>& entries) {
  std::string body = absl::StrCat(kHead, " ", std::string(cluster), "\n");
  for (const BackupEntry& entry : entries) {
    absl::StrAppend(&body, entry.row.empty() ? "key " : absl::StrCat("systems ", entry.row, " "),
                    entry.generation, " ", entry.id, " ", entry.value, "\n");
  }
  const std::string end = EndOf(entries.size(), body);
  return body + end;
}

absl::StatusOr<std::vector<BackupEntry>> ParseKekBackup(std::string_view text,
                                                        std::string_view cluster) {
  const size_t end = text.rfind("end ");
  if (end == std::string_view::npos || end == 0 || text[end - 1] != '\n') {
    return Invalid("its last line is missing");
  }
  const std::string body(text.substr(0, end));
  std::vector<std::string> lines = absl::StrSplit(body, '\n');
  lines.pop_back();  // what is behind the last line end
  if (text.substr(end) != EndOf(lines.size() - 1, body)) {
    return Invalid("the file is truncated or was modified");
  }
  if (lines[0] != absl::StrCat(kHead, " ", std::string(cluster))) {
    return Invalid(absl::StrCat("its first line is not \"", kHead, " ", std::string(cluster),
                                "\", so it is not a key backup of this cluster"));
  }
  std::vector<BackupEntry> entries;
  for (size_t i = 1; i < lines.size(); ++i) {
    BackupEntry entry;
    const std::vector<std::string> words = absl::StrSplit(lines[i], ' ');
    if (!ReadEntry(words, &entry)) {
      return Invalid(absl::StrCat("line ", i + 1, " is not an encrypted key"));
    }
    entries.push_back(std::move(entry));
  }
  return entries;
}

}  // namespace sotto::internal
