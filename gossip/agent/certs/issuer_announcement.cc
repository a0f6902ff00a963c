#include "gossip/agent/certs/issuer_announcement.h"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <vector>

#include "crypto/pki/removal.h"
#include "gossip/agent/certs/issuer_list.h"
#include "gossip/base/status_macros.h"

namespace sotto {
namespace {

// Nothing: the line is damaged, or its CA is no longer trusted.
std::optional<RecordEntry> ReadWithdrawal(std::string_view line, const TrustStore& trust) {
  ClusterRecord alone;
  alone.Merge(line, trust.cluster(), trust.authorities());
  const std::vector<RecordEntry> entries = alone.Entries(kIssuerKind);
  return entries.empty() ? std::nullopt : std::optional(entries.front());
}

// The host rejoined with its CA key, so the revocation of its former certificate is no sign of a
// lost key. An eviction that changed the cluster key is one.
bool HasMoved(const IssuerEntry& former, const IssuerEntry& self, const ClusterRecord& record) {
  const std::optional<Removal> removal = FindRemoval(record, former.name);
  return former.name == self.name && former.ca == self.ca &&
         (!removal || removal->until_ms < former.admitted_ms);
}

}  // namespace

CertificateRef FindTrustedCa(const TrustStore& trust, std::string_view id) {
  for (const CertificateRef& authority : trust.authorities()) {
    if (CaKeyId(*authority) == id) return authority;
  }
  return nullptr;
}

absl::StatusOr<Announcement> PlanAnnouncement(const Credentials* authority, const Certificate& own,
                                              const TrustStore& trust,
                                              std::string_view stored_withdrawal) {
  const ClusterRecord& record = trust.record();
  const std::optional<RecordEntry> stored = ReadWithdrawal(stored_withdrawal, trust);
  const bool can_withdraw = stored && !record.Covers(stored_withdrawal);
  Announcement out;
  if (authority == nullptr || !FindTrustedCa(trust, CaKeyId(*authority->certificate()))) {
    if (can_withdraw) out.lines = stored_withdrawal;
    return out;
  }
  SOTTO_ASSIGN_OR_RETURN(const CertificateIdentity who, own.Identity());
  IssuerEntry self{who.name, AdmittedMs(own), CaKeyId(*authority->certificate())};
  const auto sign = [&](const RecordEntry& entry) {
    return SignRecordEntry(*authority, trust.cluster(), entry);
  };
  std::optional<IssuerEntry> former = stored ? ParseIssuerSubject(stored->subject) : std::nullopt;
  const bool is_same = stored && stored->subject == SubjectOf(self);
  if (former && !is_same && HasMoved(*former, self, record)) {
    former->state = IssuerState::kMoved;
    RecordEntry moved = EntryFor(*former, record);
    moved.version = std::max(moved.version, stored->version + 1);
    SOTTO_ASSIGN_OR_RETURN(out.lines, sign(moved));
  } else if (!is_same && can_withdraw) {
    out.lines = stored_withdrawal;
  }
  RecordEntry active = EntryFor(self, record);
  const std::optional<IssuerState> state = StateOf(self, record);
  out.unconfirmed_lines = out.lines;
  if (state != IssuerState::kActive && state != IssuerState::kSent) {
    self.state = IssuerState::kSent;
    SOTTO_ASSIGN_OR_RETURN(const std::string line, sign(EntryFor(self, record)));
    out.unconfirmed_lines += line;
  }
  if (state == IssuerState::kActive) {
    active = *record.Find(kIssuerKind, active.subject);
  } else {
    SOTTO_ASSIGN_OR_RETURN(const std::string line, sign(active));
    out.lines += line;
  }
  if (is_same && stored->version > active.version) return out;
  self.state = IssuerState::kWithdrawn;
  RecordEntry withdrawn = EntryFor(self, record);
  withdrawn.version = std::max(withdrawn.version, std::min(active.version, INT64_MAX - 1) + 1);
  SOTTO_ASSIGN_OR_RETURN(out.withdrawal, sign(withdrawn));
  return out;
}

}  // namespace sotto
