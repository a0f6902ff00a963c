#include "gossip/agent/certs/issuer_list.h"

#include <algorithm>
#include <array>
#include <limits>
#include <set>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "crypto/pki/admission_entries.h"
#include "crypto/sha256.h"
#include "gossip/base/text.h"

namespace sotto {
namespace {

// The first word of an entry's value, in the order of IssuerState.
constexpr std::array<std::string_view, 5> kStateWords = {"pending", "sent", "active", "withdrawn",
                                                         "moved"};

std::optional<IssuerState> ParseState(std::string_view value) {
  const auto word =
      std::find(kStateWords.begin(), kStateWords.end(), value.substr(0, value.find(' ')));
  if (word == kStateWords.end()) return std::nullopt;
  return static_cast<IssuerState>(word - kStateWords.begin());
}

bool IsEvicted(const IssuerEntry& issuer, const ClusterRecord& record) {
  return IsRevoked(HistoryOfName(record, issuer.name).FateOf(issuer.admitted_ms));
}

}  // namespace

std::string CaKeyId(const Certificate& authority) {
  const Hash256 hash = Sha256(authority.PublicKeyDer());
  return Hex(std::span(hash.bytes).first(16));
}

std::string SubjectOf(const IssuerEntry& issuer) {
  return absl::StrCat(issuer.name, "@", issuer.admitted_ms, "@", issuer.ca);
}

std::optional<IssuerEntry> ParseIssuerSubject(std::string_view subject) {
  const std::vector<std::string> parts = absl::StrSplit(std::string(subject), '@');
  IssuerEntry issuer;
  if (parts.size() != 3 || !absl::SimpleAtoi(parts[1], &issuer.admitted_ms)) return std::nullopt;
  issuer.name = parts[0];
  issuer.ca = parts[2];
  return issuer;
}

RecordEntry EntryFor(const IssuerEntry& issuer, const ClusterRecord& record) {
  int64_t last = 0;
  for (const RecordEntry& entry : record.Entries(kIssuerKind)) last = std::max(last, entry.version);
  // Leaves room for the withdrawal, which is signed in advance with the next version.
  last = std::min(last, std::numeric_limits<int64_t>::max() - 2);
  return {std::string(kIssuerKind), SubjectOf(issuer), last + 1,
          std::string(kStateWords[static_cast<size_t>(issuer.state)])};
}

std::optional<IssuerState> StateOf(const IssuerEntry& issuer, const ClusterRecord& record) {
  const RecordEntry* entry = record.Find(kIssuerKind, SubjectOf(issuer));
  return entry == nullptr ? std::nullopt : ParseState(entry->value);
}

std::vector<IssuerEntry> IssuerEntries(const ClusterRecord& record) {
  std::vector<IssuerEntry> all;
  for (const RecordEntry& entry : record.Entries(kIssuerKind)) {
    std::optional<IssuerEntry> issuer = ParseIssuerSubject(entry.subject);
    const std::optional<IssuerState> state = ParseState(entry.value);
    if (!issuer || !state) continue;
    issuer->state = *state;
    all.push_back(*std::move(issuer));
  }
  return all;
}

std::vector<IssuerEntry> Issuers(const ClusterRecord& record) {
  std::vector<IssuerEntry> issuers = IssuerEntries(record);
  std::erase_if(issuers, [&](const IssuerEntry& one) {
    return one.state != IssuerState::kActive || IsEvicted(one, record);
  });
  return issuers;
}

std::vector<IssuerEntry> PendingIssuers(const ClusterRecord& record) {
  std::vector<IssuerEntry> issuers = IssuerEntries(record);
  std::erase_if(issuers, [&](const IssuerEntry& one) {
    return one.state > IssuerState::kSent || IsEvicted(one, record);
  });
  return issuers;
}

std::vector<IssuerEntry> PossibleIssuers(const ClusterRecord& record) {
  std::vector<IssuerEntry> issuers = Issuers(record);
  for (IssuerEntry& pending : PendingIssuers(record)) {
    if (pending.state == IssuerState::kSent) issuers.push_back(std::move(pending));
  }
  return issuers;
}

bool IsIssuer(const ClusterRecord& record, std::string_view name, int64_t admitted_ms) {
  const std::vector<IssuerEntry> issuers = Issuers(record);
  return std::any_of(issuers.begin(), issuers.end(), [&](const IssuerEntry& one) {
    return one.name == name && one.admitted_ms == admitted_ms;
  });
}

std::vector<std::string> EvictedIssuers(const ClusterRecord& record) {
  std::set<std::string> names;
  for (const IssuerEntry& one : IssuerEntries(record)) {
    const bool had_key = one.state != IssuerState::kPending && one.state != IssuerState::kMoved;
    // A host that gave up its key is trusted to have no copy, unless an operator evicts it.
    const bool is_trusted =
        one.state == IssuerState::kWithdrawn && EvictedUntilMs(record, one.name) < one.admitted_ms;
    if (had_key && !is_trusted && IsEvicted(one, record)) names.insert(one.name);
  }
  return {names.begin(), names.end()};
}

}  // namespace sotto
