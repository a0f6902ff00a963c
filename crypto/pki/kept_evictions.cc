#include "crypto/pki/kept_evictions.h"

#include <algorithm>
#include <optional>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "crypto/pki/admission_entries.h"
#include "crypto/pki/certificate_internal.h"
#include "crypto/pki/kept_evictions.pb.h"
#include "crypto/pki/succession.h"
#include "crypto/pki/validity.h"
#include "crypto/sha256.h"

namespace sotto {
namespace {

// "kept-evictions:base64(message):checksum". Without spaces, it is no eviction or entry.
constexpr char kKeptPrefix[] = "kept-evictions:";

std::string KeptLine(const std::string& cluster, const std::string& message) {
  return absl::StrCat(kKeptPrefix, absl::Base64Escape(message), ":",
                      ShortDigest(absl::StrCat(cluster, "\n", message)), "\n");
}

std::vector<std::string> KeptLinesIn(std::string_view stored) {
  std::vector<std::string> lines;
  for (const absl::string_view line :
       absl::StrSplit(absl::string_view(stored.data(), stored.size()), '\n')) {
    if (absl::StartsWith(line, kKeptPrefix)) lines.push_back(absl::StrCat(line, "\n"));
  }
  return lines;
}

std::optional<record::KeptEvictions> ParseKeptLine(const std::string& cluster,
                                                   const std::string& line) {
  const std::vector<std::string> parts = absl::StrSplit(line, ':');
  std::string message;
  record::KeptEvictions list;
  const bool is_intact = absl::Base64Unescape(parts[1], &message) &&
                         line == KeptLine(cluster, message) && list.ParseFromString(message);
  return is_intact ? std::optional(list) : std::nullopt;
}

bool WasCaReset(const record::KeptEvictions& list, const TrustStore& trust) {
  bool has_sotto_ca = false;
  for (const CertificateRef& ca : trust.authorities()) {
    const auto& former = list.trusted_cas();
    if (std::find(former.begin(), former.end(), AuthorityName(*ca)) != former.end()) return false;
    has_sotto_ca = has_sotto_ca || !IsOutside(*ca);
  }
  return has_sotto_ca;
}

// A planned rotation signs each eviction again, unless only a thief of the old key has signed it.
bool WasCaRetired(const record::KeptEvictions& list, const TrustStore& trust) {
  return std::any_of(list.trusted_cas().begin(), list.trusted_cas().end(), [&](const auto& ca) {
    return trust.record().Find("ca-retired", absl::BytesToHexString(ca)) != nullptr;
  });
}

}  // namespace

KeptEvictions::KeptEvictions(const TrustStore& trust, std::string_view stored) {
  for (const std::string& line : KeptLinesIn(stored)) {
    const std::optional<record::KeptEvictions> former = ParseKeptLine(trust.cluster(), line);
    if (!former || WasCaReset(*former, trust)) continue;
    const bool was_retired = WasCaRetired(*former, trust);
    for (const auto& one : former->evictions()) {
      const bool is_lost = trust.evictions().UntilMs(one.name()) < one.until_ms();
      if (one.is_orphan() || (is_lost && !was_retired)) AddOrphan(one.name(), one.until_ms());
    }
  }
  record::KeptEvictions list;
  const auto add = [&list](const std::string& name, int64_t until_ms, bool is_orphan) {
    record::KeptEvictions::Eviction* eviction = list.add_evictions();
    eviction->set_name(name);
    eviction->set_until_ms(until_ms);
    eviction->set_is_orphan(is_orphan);
  };
  for (const auto& [name, until_ms] : orphans_) add(name, until_ms, true);
  for (const auto& [name, history] : HistoriesOfNames(trust.record())) {
    // A full record can lose the entry that marks a line as a replacement.
    if (history.has_successor && !HistoryOfName(trust.record(), name).has_successor) continue;
    if (const int64_t until_ms = EvictedUntilMs(trust.record(), name)) add(name, until_ms, false);
  }
  if (list.evictions().empty()) return;
  for (const CertificateRef& ca : trust.authorities()) list.add_trusted_cas(AuthorityName(*ca));
  line_ = KeptLine(trust.cluster(), list.SerializeAsString());
}

void KeptEvictions::AddOrphan(const std::string& name, int64_t until_ms) {
  if (orphans_.size() >= Evictions::kMax && !orphans_.contains(name)) return;
  int64_t& known_ms = orphans_[name];
  known_ms = std::max(known_ms, until_ms);
}

int64_t KeptEvictions::UntilMs(std::string_view name) const {
  const auto found = orphans_.find(name);
  return found == orphans_.end() ? 0 : found->second;
}

bool KeptEvictions::IsStoredIn(std::string_view stored) const {
  const std::vector<std::string> lines = KeptLinesIn(stored);
  return line_.empty() ? lines.empty() : lines == std::vector{line_};
}

const KeptEvictions& KeptEvictionsOf(const TrustStore& trust) { return trust.native().kept; }

std::string RecordToStore(const TrustStore& trust) {
  return trust.record().Text() + KeptEvictionsOf(trust).line();
}

}  // namespace sotto
