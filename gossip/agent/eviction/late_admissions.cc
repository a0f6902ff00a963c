#include "gossip/agent/eviction/late_admissions.h"

#include <algorithm>
#include <optional>

#include "absl/strings/str_cat.h"
#include "crypto/pki/removal.h"
#include "gossip/agent/enroll/group_tokens.h"
#include "gossip/agent/enroll/name_reuse.h"
#include "gossip/agent/enroll/replacement.h"
#include "gossip/agent/enroll/revocation_dating.h"
#include "gossip/agent/events/change_report.h"
#include "gossip/agent/findings/daemon.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"

namespace sotto {
namespace {

bool MaySucceedLater(const absl::Status& read) {
  return !read.ok() && ErrorCode(read) != codes::kFileMissing;
}

// A replacement also revokes an admission, but only a removal entry changes the key.
bool IsRemoved(const ClusterRecord& record, const std::string& name, int64_t admitted_ms) {
  const std::optional<Removal> removal = FindRemoval(record, name);
  return removal && std::min(removal->until_ms, record.evictions().UntilMs(name)) >= admitted_ms;
}

}  // namespace

std::string LateAdmissions::Inputs() const {
  const TrustStoreRef trust = env_.Trust();
  const ClusterRecord& record = trust->record();
  if (TokenRevocationTimes(record).empty() && ProvisionalRevocationTimes(record).empty()) return {};
  return absl::StrCat(record.Digest(), " ", env_.View()->set_hash.low, " ", context_.is_evicted());
}

bool LateAdmissions::IsDue() { return env_.IsResponsive() && Inputs() != inputs_; }

std::vector<LateAdmissions::LateHost> LateAdmissions::FindLateHosts(const Issuer& issuer,
                                                                    const ClusterRecord& record) {
  const Revocations revocations = TokenRevocationTimes(record);
  const auto add_if_late = [&](const std::string& name, const CertificateRef& certificate,
                               std::vector<LateHost>* hosts) {
    if (certificate == nullptr) return;
    const GroupMark mark = GroupMarkOf(*certificate);
    const auto revoked = revocations.find(mark.token);
    if (revoked == revocations.end() || mark.token_used_unix_ms < revoked->second) return;
    hosts->push_back({name, mark.token, AdmittedMs(*certificate)});
  };
  // A host has the cluster key from its admission on, even if it never becomes a member.
  if (scanned_for_ != revocations) {
    issued_.clear();
    const std::vector<std::string> names = issuer.IssuedNames();
    bool is_complete = !names.empty();
    for (const std::string& name : names) {
      const absl::StatusOr<std::string> pem =
          ReadPlainFile(absl::StrCat(AuthorityFolderIn(context_.state_dir), "/", name, ".crt"));
      if (pem.ok()) add_if_late(name, Certificate::FromPem(*pem).value_or(nullptr), &issued_);
      if (MaySucceedLater(pem.status())) is_complete = false;
    }
    scanned_for_ = is_complete ? revocations : Revocations();
  }
  std::vector<LateHost> hosts = issued_;
  for (const auto& [name, used] : env_.MemberCertificates()) add_if_late(name, used, &hosts);
  return hosts;
}

// All issuers sign the same facts, so that they order only one change of the key.
absl::StatusOr<std::string> LateAdmissions::SignLines(const Issuer& issuer,
                                                      const ClusterRecord& record,
                                                      const LateHost& host) {
  const CertificateIdentity member{context_.cluster, CertificateRole::kNode, host.name};
  SOTTO_ASSIGN_OR_RETURN(const std::string eviction, issuer.EvictUntil(member, host.admitted_ms));
  const Removal former = FindRemoval(record, host.name).value_or(Removal());
  const Removal removal{host.name, host.admitted_ms, std::max(former.rekey + 1, host.admitted_ms),
                        former.has_store_access || keys_.SharesStoreWith(host.name)};
  SOTTO_ASSIGN_OR_RETURN(const std::string entry,
                         issuer.SignEntry(context_.cluster, EntryFor(removal, record)));
  return eviction + entry;
}

absl::Status LateAdmissions::Evict(const Issuer& issuer, const ClusterRecord& record,
                                   const LateHost& host) {
  SOTTO_ASSIGN_OR_RETURN(const std::string lines, SignLines(issuer, record, host));
  const Evictions& evictions = record.evictions();
  const int64_t revoked_ms =
      std::max(evictions.UntilMs(host.name), SupersededUntilMs(record, host.name));
  if (evictions.size() >= Evictions::kMax && evictions.UntilMs(host.name) == 0) {
    return CodedError(absl::StatusCode::kResourceExhausted, codes::kEvictionsFull,
                      "the cluster's list of evicted hosts is full");
  }
  if (revoked_ms >= host.admitted_ms || env_.AdmittedMsOf(host.name) > host.admitted_ms) {
    // A later host may have the name. It must be neither forgotten nor announced as evicted.
    SOTTO_RETURN_IF_ERROR(PublishLines(env_, lines));
  } else {
    SOTTO_RETURN_IF_ERROR(evictor_.Evict({.name = host.name, .line = lines}).status());
  }
  ReportChange(env_, absl::StrCat("evicted the host that joined as ", host.name, " with token ",
                                  host.token, " after that token was revoked"));
  return absl::OkStatus();
}

bool LateAdmissions::Step() {
  const std::string inputs = Inputs();
  std::vector<HealthNote> failures;
  const absl::StatusOr<Issuer> issuer = context_.OpenIssuer();
  bool has_read_all = !MaySucceedLater(issuer.status());
  if (issuer.ok() && !context_.is_evicted()) {
    // A command dates its own revocations, unless it is interrupted or does not run on an issuer.
    // An issuer that has just restarted must first reach the others.
    Invitations invitations(context_.state_dir);
    const bool is_dated = IsAlone(*env_.View())
                              ? ProvisionalRevocationTimes(env_.Trust()->record()).empty()
                              : DateRevocations(env_, context_.state_dir, invitations).ok();
    const TrustStoreRef trust = env_.Trust();
    const ClusterRecord& record = trust->record();
    for (const LateHost& host : FindLateHosts(*issuer, record)) {
      if (IsRemoved(record, host.name, host.admitted_ms) || host.name == context_.name) continue;
      const absl::Status evicted = Evict(*issuer, record, host);
      if (evicted.ok()) return true;
      failures = {findings::kLateHostNotEvicted.Note(host.name, evicted.message())};
    }
    has_read_all = is_dated && scanned_for_ == TokenRevocationTimes(record);
  }
  // Unfinished work is due again at the next tick.
  inputs_ = has_read_all && failures.empty() ? inputs : "";
  const MutexLock lock(mutex_);
  failures_ = std::move(failures);
  return false;
}

void LateAdmissions::AddNotes(std::vector<HealthNote>* notes) const {
  const MutexLock lock(mutex_);
  notes->insert(notes->end(), failures_.begin(), failures_.end());
}

}  // namespace sotto
