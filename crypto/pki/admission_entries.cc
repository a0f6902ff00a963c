#include "crypto/pki/admission_entries.h"

#include <algorithm>
#include <limits>
#include <optional>

#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "crypto/pki/removal.h"

namespace sotto {
namespace {

// The subject is the name, the version is the eviction's time, and the value is EvictedUntilMs.
constexpr char kReplacedKind[] = "replaced";
// The version is the token's expiry, so a full record drops the tokens that expire first.
constexpr char kRevokedTokenKind[] = "revoked-token";
constexpr size_t kTokenIdBytes = 16;

std::string TokenId(std::string_view secret_hash) {
  return absl::BytesToHexString(std::string(secret_hash.substr(0, kTokenIdBytes)));
}

}  // namespace

int64_t EarliestAdmissionMs(const ClusterRecord& record, std::string_view name) {
  constexpr int64_t kLatest = std::numeric_limits<int64_t>::max() - kAdmissionMarginMs;
  return std::min(record.evictions().UntilMs(name), kLatest) + kAdmissionMarginMs;
}

RecordEntry ReplacementEntry(const ClusterRecord& record, const std::string& name,
                             int64_t until_ms) {
  return {kReplacedKind, name, until_ms, absl::StrCat(EvictedUntilMs(record, name))};
}

int64_t ReplacedUntilMs(const ClusterRecord& record, std::string_view name) {
  const RecordEntry* replaced = record.Find(kReplacedKind, name);
  return replaced == nullptr ? 0 : replaced->version;
}

HostFate NameHistory::FateOf(int64_t admitted_ms) const {
  if (revoked_until_ms == 0) return HostFate::kUnaffected;
  if (admitted_ms > revoked_until_ms) return HostFate::kReadmitted;
  return has_successor ? HostFate::kReplaced : HostFate::kEvicted;
}

NameHistory HistoryOfName(const ClusterRecord& record, std::string_view name) {
  const int64_t until_ms = record.evictions().UntilMs(name);
  const RecordEntry* replaced = record.Find(kReplacedKind, name);
  return {until_ms, replaced != nullptr && until_ms - replaced->version < kAdmissionMarginMs};
}

std::map<std::string, NameHistory> HistoriesOfNames(const ClusterRecord& record) {
  const std::vector<RecordEntry> entries = record.Entries(kReplacedKind);
  const bool is_full = entries.size() >= ClusterRecord::kEntriesPerKindMax;
  const auto oldest = std::ranges::min_element(entries, {}, &RecordEntry::version);
  std::map<std::string, NameHistory> histories;
  for (const std::string& name : record.evictions().Names()) {
    NameHistory& history = histories[name] = HistoryOfName(record, name);
    const int64_t earliest_ms = history.revoked_until_ms - kAdmissionMarginMs;
    if (!is_full || oldest->version <= earliest_ms) continue;
    const std::optional<Removal> removal = FindRemoval(record, name);
    history.has_successor |= !removal || removal->until_ms <= earliest_ms;
  }
  return histories;
}

int64_t EvictedUntilMs(const ClusterRecord& record, std::string_view name) {
  const auto [until_ms, has_successor] = HistoryOfName(record, name);
  const RecordEntry* replaced = record.Find(kReplacedKind, name);
  int64_t before_ms = 0;
  if (!has_successor || !absl::SimpleAtoi(replaced->value, &before_ms)) return until_ms;
  // The issuer that admitted the replacement may have missed an eviction.
  const std::optional<Removal> removal = FindRemoval(record, name);
  if (removal) before_ms = std::max(before_ms, removal->until_ms);
  return until_ms < replaced->version ? until_ms : before_ms;
}

RecordEntry RevokedTokenEntry(std::string_view secret_hash, int64_t expires_unix_s,
                              const std::string& evicted) {
  return {kRevokedTokenKind, TokenId(secret_hash), expires_unix_s, evicted};
}

const RecordEntry* FindRevokedToken(const ClusterRecord& record, std::string_view secret_hash) {
  return record.Find(kRevokedTokenKind, TokenId(secret_hash));
}

}  // namespace sotto
