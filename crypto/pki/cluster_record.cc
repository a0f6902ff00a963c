#include "sotto/cluster_record.h"

#include <algorithm>
#include <optional>
#include <tuple>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "crypto/sha256.h"
#include "gossip/base/status_macros.h"
#include "sotto/certificate.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

// "+kind subject version :base64(value) base64(signature)". An eviction has three words.
constexpr size_t kEntryWords = 5;

// Every member verifies the whole record at each change, which limits the number of reused names.
constexpr size_t kSupersededMax = 1'024;

size_t EntriesMax(std::string_view kind) {
  if (kind == ClusterRecord::kRemovalKind) return Evictions::kMax;
  return kind == "superseded" ? kSupersededMax : ClusterRecord::kEntriesPerKindMax;
}

bool IsValid(const RecordEntry& entry) {
  const auto is_kind = [](char c) { return (c >= 'a' && c <= 'z') || c == '-'; };
  const auto is_subject = [](char c) { return c > ' ' && c <= '~'; };
  return !entry.kind.empty() && entry.kind.size() <= RecordEntry::kKindBytesMax &&
         std::all_of(entry.kind.begin(), entry.kind.end(), is_kind) && !entry.subject.empty() &&
         entry.subject.size() <= RecordEntry::kSubjectBytesMax &&
         std::all_of(entry.subject.begin(), entry.subject.end(), is_subject) && entry.version > 0 &&
         entry.value.size() <= RecordEntry::kValueBytesMax;
}

std::string Unsigned(const RecordEntry& entry) {
  return absl::StrCat("+", entry.kind, " ", entry.subject, " ", entry.version, " :",
                      absl::Base64Escape(entry.value));
}

std::string Line(const RecordEntry& entry, const std::string& signature) {
  return absl::StrCat(Unsigned(entry), " ", signature, "\n");
}

std::string SignedEntryText(std::string_view cluster, const RecordEntry& entry) {
  return absl::StrCat("sotto/1 record\n", std::string(cluster), "\n", Unsigned(entry));
}

struct Parsed {
  RecordEntry entry;
  std::string signature;  // raw bytes
};

std::optional<Parsed> ParseEntryLine(absl::string_view line) {
  if (line.empty() || line.front() != '+') return std::nullopt;
  const std::vector<std::string> words = absl::StrSplit(line.substr(1), ' ');
  if (words.size() != kEntryWords || !words[3].starts_with(':')) return std::nullopt;
  Parsed parsed{{words[0], words[1], 0, {}}, {}};
  const bool is_read = absl::SimpleAtoi(words[2], &parsed.entry.version) &&
                       absl::Base64Unescape(words[3].substr(1), &parsed.entry.value) &&
                       absl::Base64Unescape(words[4], &parsed.signature);
  return is_read && IsValid(parsed.entry) ? std::optional(std::move(parsed)) : std::nullopt;
}

std::vector<absl::string_view> LinesOf(std::string_view text) {
  return absl::StrSplit(absl::string_view(text.data(), text.size()), '\n', absl::SkipEmpty());
}

// ---- CA rotation; ca_rotation.h describes its entries -------------------------------------------

constexpr size_t kSignerDigits = 64;

// Whether the entry only links a retired CA to its successor. A host needs such entries if its
// configured CA is that old. Hosts that joined later cannot verify them, so they are not compared.
bool IsCaHistory(const ClusterRecord& record, const RecordEntry& entry) {
  return (entry.kind == "ca-new" || entry.kind == "ca-retired") &&
         record.Find("ca-retired", entry.value.substr(0, kSignerDigits)) != nullptr;
}

// During a rotation the new CA signs every line again, and members must agree on the signatures.
bool IsRotating(const ClusterRecord& record) {
  const std::vector<RecordEntry> added = record.Entries("ca-new");
  return std::any_of(added.begin(), added.end(),
                     [&](const RecordEntry& entry) { return !IsCaHistory(record, entry); });
}

// The lines of `text` that repeat an eviction with a better signature: that of `newest`, or the
// greater of two such signatures.
std::string BetterEvictions(const Evictions& held, std::string_view text, std::string_view cluster,
                            const CertificateRef& newest) {
  const auto signed_line = [&](const std::string& name, std::string_view line) {
    Evictions one;
    one.Add(line, cluster, std::span(&newest, 1));
    return one.UntilMs(name) == held.UntilMs(name) ? one.LineOf(name) : std::string();
  };
  std::map<std::string, std::string> best;
  for (const absl::string_view line : LinesOf(text)) {
    const std::string name(line.substr(0, line.find(' ')));
    const std::string former = held.LineOf(name);
    if (former.empty() || former == absl::StrCat(line, "\n")) continue;
    std::string offered = signed_line(name, {line.data(), line.size()});
    if (offered > signed_line(name, former) && offered > best[name]) best[name] = offered;
  }
  std::string lines;
  for (const auto& [name, line] : best) lines += line;
  return lines;
}

}  // namespace

absl::StatusOr<std::string> SignRecordEntry(const Credentials& authority, std::string_view cluster,
                                            const RecordEntry& entry) {
  if (!IsValid(entry)) {
    return CodedError(absl::StatusCode::kInvalidArgument, codes::kRecordInvalid,
                      "a new entry for the cluster record (the signed list of CAs, CA key holders "
                      "and evicted hosts) is malformed or too large");
  }
  SOTTO_ASSIGN_OR_RETURN(const std::string signature,
                         authority.Sign(SignedEntryText(cluster, entry)));
  return Line(entry, absl::Base64Escape(signature));
}

bool ClusterRecord::Merge(std::string_view text, std::string_view cluster,
                          std::span<const CertificateRef> authorities) {
  bool changed = evictions_.Add(text, cluster, authorities);
  for (const absl::string_view line : LinesOf(text)) {
    std::optional<Parsed> parsed = ParseEntryLine(line);
    if (!parsed || !IsNews(parsed->entry)) continue;
    const std::string content = SignedEntryText(cluster, parsed->entry);
    const bool is_signed =
        std::any_of(authorities.begin(), authorities.end(), [&](const CertificateRef& authority) {
          return authority->VerifySignature(content, parsed->signature);
        });
    if (!is_signed) continue;
    changed = Insert({std::move(parsed->entry), absl::Base64Escape(parsed->signature)}) || changed;
  }
  if (!authorities.empty() && IsRotating(*this)) {
    // TrustStore lists the newest CA last.
    const CertificateRef& newest = authorities.back();
    for (const absl::string_view line : LinesOf(text)) {
      const std::optional<Parsed> parsed = ParseEntryLine(line);
      const RecordEntry* same = parsed ? Find(parsed->entry.kind, parsed->entry.subject) : nullptr;
      if (same == nullptr || *same != parsed->entry) continue;
      std::string& held = kinds_[same->kind][same->subject].signature;
      std::string former;
      if (!absl::Base64Unescape(held, &former) || former == parsed->signature) continue;
      const std::string content = SignedEntryText(cluster, *same);
      if (!newest->VerifySignature(content, parsed->signature)) continue;
      if (former > parsed->signature && newest->VerifySignature(content, former)) continue;
      held = absl::Base64Escape(parsed->signature);
      changed = true;
    }
    const std::string better = BetterEvictions(evictions_, text, cluster, newest);
    if (!better.empty()) {
      const std::string all = better + std::exchange(evictions_, {}).Text();
      changed = evictions_.Add(all, cluster, authorities) || changed;
    }
  }
  if (changed) digest_ = ComputeDigest();
  return changed;
}

// Two issuers can sign the same version. The greater value then wins on every member.
bool ClusterRecord::IsNews(const RecordEntry& entry) const {
  const RecordEntry* held = Find(entry.kind, entry.subject);
  return held == nullptr ||
         std::tie(held->version, held->value) < std::tie(entry.version, entry.value);
}

// Returns false if a limit drops the new entry again.
bool ClusterRecord::Insert(Signed added) {
  const std::string kind = added.entry.kind, subject = added.entry.subject;
  if (kinds_.size() >= kKindsMax && !kinds_.contains(kind)) return false;
  Subjects& subjects = kinds_[kind];
  subjects[subject] = std::move(added);
  if (subjects.size() > EntriesMax(kind)) {
    subjects.erase(std::min_element(subjects.begin(), subjects.end(), [](auto& a, auto& b) {
      return std::tie(a.second.entry.version, a.first) < std::tie(b.second.entry.version, b.first);
    }));
  }
  return subjects.contains(subject);
}

bool ClusterRecord::Covers(std::string_view text) const {
  bool has_line = false;
  for (const absl::string_view line : LinesOf(text)) {
    if (const std::optional<Parsed> parsed = ParseEntryLine(line)) {
      if (IsNews(parsed->entry) && !IsCaHistory(*this, parsed->entry)) return false;
      has_line = true;
    } else if (std::count(line.begin(), line.end(), ' ') == 2) {
      if (!evictions_.Covers({line.data(), line.size()})) return false;
      has_line = true;
    }
  }
  return has_line;
}

const RecordEntry* ClusterRecord::Find(std::string_view kind, std::string_view subject) const {
  const auto subjects = kinds_.find(kind);
  if (subjects == kinds_.end()) return nullptr;
  const auto found = subjects->second.find(subject);
  return found == subjects->second.end() ? nullptr : &found->second.entry;
}

std::vector<RecordEntry> ClusterRecord::Entries(std::string_view kind) const {
  std::vector<RecordEntry> entries;
  const auto subjects = kinds_.find(kind);
  if (subjects == kinds_.end()) return entries;
  for (const auto& [subject, one] : subjects->second) entries.push_back(one.entry);
  return entries;
}

std::string ClusterRecord::LineOf(std::string_view kind, std::string_view subject) const {
  if (Find(kind, subject) == nullptr) return {};
  const Signed& found = kinds_.find(kind)->second.find(subject)->second;
  return Line(found.entry, found.signature);
}

std::string ClusterRecord::Text() const {
  // A long record is sent in parts. The lines that introduce a CA precede those that it signed.
  std::string cas, text = evictions_.Text();
  for (const auto& [kind, subjects] : kinds_) {
    for (const auto& [subject, one] : subjects) {
      (kind == "ca-new" || kind == "ca-retired" ? cas : text) += Line(one.entry, one.signature);
    }
  }
  return cas + text;
}

uint64_t ClusterRecord::ComputeDigest() const {
  const bool with_signatures = IsRotating(*this);
  std::string text = absl::StrCat(evictions_.Digest(), "\n");
  if (with_signatures) text += evictions_.Text();
  for (const auto& [kind, subjects] : kinds_) {
    // The new CA does not sign these again, so members could not agree on one signature.
    const bool is_final =
        kind == "ca-new" || kind == "ca-retired" || kind == "ca-cross" || kind == "issuer";
    for (const auto& [subject, one] : subjects) {
      if (IsCaHistory(*this, one.entry)) continue;
      absl::StrAppend(&text, Unsigned(one.entry), with_signatures && !is_final ? one.signature : "",
                      "\n");
    }
  }
  return ShortDigest(text);
}

}  // namespace sotto
