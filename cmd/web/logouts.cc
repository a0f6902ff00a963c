#include "cmd/web/logouts.h"

#include <optional>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"

namespace sotto {
namespace {

constexpr size_t kFileBytesMax = size_t{64} << 20;

struct Claim {
  std::string user;
  int64_t expiry = 0;
};

std::optional<Claim> ParseClaim(std::string_view text) {
  const std::vector<std::string> parts = absl::StrSplit(std::string(text), '.');
  int64_t expiry = 0;
  if (parts.size() != 3 || !absl::SimpleAtoi(parts[1], &expiry)) return std::nullopt;
  return Claim{parts[0], expiry};
}

}  // namespace

void Logouts::Insert(std::string_view claim) {
  const std::optional<Claim> parsed = ParseClaim(claim);
  if (!parsed) return;
  std::set<Entry>& entries = by_user_[parsed->user];
  entries.emplace(parsed->expiry, claim);
  if (entries.size() > kPerUserMax) entries.erase(entries.begin());
}

void Logouts::DropExpired(int64_t now_unix_s) {
  for (auto& [user, entries] : by_user_) {
    entries.erase(entries.begin(), entries.lower_bound({now_unix_s + 1, ""}));
  }
}

void Logouts::Add(std::string_view claim, int64_t now_unix_s) {
  Insert(claim);
  DropExpired(now_unix_s);
}

bool Logouts::Contains(std::string_view claim) const {
  const std::optional<Claim> parsed = ParseClaim(claim);
  if (!parsed) return false;
  const auto found = by_user_.find(parsed->user);
  if (found == by_user_.end()) return false;
  const std::set<Entry>& entries = found->second;
  const Entry entry(parsed->expiry, claim);
  return entries.contains(entry) || (entries.size() == kPerUserMax && entry < *entries.begin());
}

absl::Status Logouts::Load(const std::string& path, int64_t now_unix_s) {
  const absl::StatusOr<std::string> text = ReadPlainFile(path, kFileBytesMax);
  if (ErrorCode(text.status()) == codes::kFileMissing) return absl::OkStatus();
  if (!text.ok()) return text.status();
  for (const absl::string_view line : absl::StrSplit(*text, '\n')) {
    Insert({line.data(), line.size()});
  }
  DropExpired(now_unix_s);
  return absl::OkStatus();
}

absl::Status Logouts::Append(const std::string& path, std::string_view claim, int64_t now_unix_s) {
  Logouts all;
  SOTTO_RETURN_IF_ERROR(all.Load(path, now_unix_s));
  all.Insert(claim);
  std::string text;
  for (const auto& [user, entries] : all.by_user_) {
    for (const Entry& entry : entries) absl::StrAppend(&text, entry.second, "\n");
  }
  return AtomicWrite(path, text, 0600);
}

}  // namespace sotto
