#include "gossip/agent/enroll/admissions.h"

#include <algorithm>
#include <chrono>
#include <memory>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "crypto/pki/admission_entries.h"
#include "crypto/pki/certificate_request.h"
#include "crypto/pki/limited_groups.h"
#include "crypto/pki/removal.h"
#include "gossip/agent/agent_status.h"
#include "gossip/agent/certs/issuer_list.h"
#include "gossip/agent/enroll/former_group.h"
#include "gossip/agent/enroll/group_tokens.h"
#include "gossip/agent/enroll/invitations.h"
#include "gossip/agent/enroll/invite.pb.h"
#include "gossip/agent/enroll/replacement.h"
#include "gossip/base/status_macros.h"
#include "gossip/protocol/events/send_budget.h"
#include "sotto/certificate.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"
#include "sotto/event.h"

namespace sotto {
namespace {

// The record holds a limited number of reused names, and drops the oldest for a new one.
void LogDroppedRevocations(AgentEnv& env, const ClusterRecord& before) {
  const TrustStoreRef trust = env.Trust();
  for (const RecordEntry& entry : before.Entries(kSupersededKind)) {
    if (trust->record().Find(kSupersededKind, entry.subject) != nullptr) continue;
    if (trust->evictions().UntilMs(entry.subject) >= entry.version) continue;
    env.Log({LogLevel::kWarn,
             "revocation_dropped",
             {{"member", entry.subject},
              {"message",
               "the list of reused names is full, so members accept the certificates of this "
               "name's former hosts until they expire. If you do not trust those hosts, evict "
               "the name. That also evicts its current host, and revokes that host's token"}}});
  }
}

constexpr int kJoinContactsMax = 5;
// How long a restarted issuer waits for the others before it accepts a join secret alone.
constexpr Duration kOtherIssuersWait = Duration::Seconds(10);
// As long as `sotto status` shows PEERS_REFUSED.
constexpr int64_t kLockedOutForMs = 600'000;

absl::Status Refused(std::string_view code, std::string_view message) {
  return CodedError(absl::StatusCode::kPermissionDenied, code, message);
}

// This node comes first, because the host has reached it. Ephemeral members may soon be gone.
void AddContacts(const AgentEnv& env, invite::JoinAnswer* answer) {
  const std::shared_ptr<const NodeView> view = env.View();
  std::map<std::string, int64_t> ephemeral_s = env.EphemeralDelays();
  for (const bool want_self : {true, false}) {
    for (const MemberInfo& member : view->members) {
      const bool is_wanted = member.is_self == want_self && member.state == MemberState::kAlive;
      if (!is_wanted || member.claims->addresses.empty()) continue;
      if (!member.is_self && ephemeral_s[member.name] > 0) continue;
      if (answer->contacts_size() >= kJoinContactsMax) return;
      answer->add_contacts(ToString(member.claims->addresses.front()));
      answer->add_contact_names(member.name);
    }
  }
}

bool IsIssuerName(const ClusterRecord& record, const std::string& name) {
  const auto has_name = [&](const IssuerEntry& issuer) { return issuer.name == name; };
  return std::ranges::any_of(Issuers(record), has_name) ||
         std::ranges::any_of(PendingIssuers(record), has_name);
}

// Anyone can present a foreign certificate or send a TLS alert, so neither is evidence. Keys are
// compared only after TLS has authenticated the peer. An unauthenticated alert has an address as
// its peer, not a name.
bool IsLockoutEvidence(const NodeView& view, const Refusal& refusal) {
  return LacksPeerKey(view, refusal) ||
         (refusal.code == codes::kTlsRefusedRevoked && IsValidMemberName(refusal.peer));
}

// The node is isolated or has met no member, and an authenticated peer has recently rejected it.
// A node that saw the other members leave was running after them, so it is not the outdated one.
bool MayBeLockedOut(const AgentEnv& env) {
  const std::shared_ptr<const NodeView> view = env.View();
  if (view->members.size() > 1 && !view->standing.isolated) return false;
  const std::vector<Refusal> refusals = env.Refusals();
  return std::ranges::any_of(refusals, [&](const Refusal& refusal) {
    return env.UnixMs() - refusal.unix_ms < kLockedOutForMs && IsLockoutEvidence(*view, refusal);
  });
}

// The certificate, followed by the intermediate CAs above it.
absl::StatusOr<std::string> ChainOf(const Certificate& certificate, const std::string& issuer_pem) {
  SOTTO_ASSIGN_OR_RETURN(const std::vector<CertificateRef> above,
                         Certificate::AllFromPem(issuer_pem));
  std::string pem = ToPem(certificate);
  for (const CertificateRef& authority : above) {
    if (!authority->IsSelfIssued()) pem += ToPem(*authority);
  }
  return pem;
}

// An eviction revokes the host's token only where that token is known. An issuer that never saw the
// host must assume that it has any token from before the eviction.
absl::Status CheckTokenIsNew(const Invitations::Grant& grant, const std::string& name,
                             const ClusterRecord& record) {
  const int64_t evicted_ms = EvictedUntilMs(record, name);
  const int64_t reused_ms = SupersededUntilMs(record, name);
  // Another issuer may have admitted a successor of the known host with this token.
  const bool may_have_successor =
      !grant.mark.group.empty() && grant.created_unix_ms <= reused_ms && reused_ms <= evicted_ms;
  if (grant.created_unix_ms > evicted_ms || (grant.knows_evicted_host && !may_have_successor))
    return absl::OkStatus();
  return Refused(
      codes::kNameTaken,
      absl::StrCat("a host named ", name,
                   " was evicted and may have this token. Create a new token with `sotto invite ",
                   name, "`"));
}

// A host with the issuer secret may take any name that no live member has, because it usually
// replaces an issuer that lost its disk (decision 0037).
NameReuse PlanIssuerName(const Invitations::Guest& applicant, const CertificateRef& last_issued,
                         const CertificateRef& in_use, const ClusterRecord& record,
                         int64_t now_unix_ms) {
  const bool is_repeat =
      last_issued != nullptr && KeyHashOf(last_issued->PublicKeyDer()) == applicant.key_hash;
  if (is_repeat) return {true, 0};
  int64_t admitted_ms = SupersededUntilMs(record, applicant.name);
  for (const CertificateRef& certificate : {last_issued, in_use}) {
    if (certificate != nullptr) admitted_ms = std::max(admitted_ms, AdmittedMs(*certificate));
  }
  for (const IssuerEntry& entry : IssuerEntries(record)) {
    if (entry.name == applicant.name) admitted_ms = std::max(admitted_ms, entry.admitted_ms);
  }
  return {true, admitted_ms == 0 ? 0 : std::max(admitted_ms, now_unix_ms)};
}

// Does what `sotto issuer add` does, and records that the name's former issuers have moved to this
// admission. It can be repeated.
absl::Status RecordNewIssuer(AgentEnv& env, const Issuer& issuer, const CertificateIdentity& member,
                             int64_t admitted_ms) {
  SOTTO_ASSIGN_OR_RETURN(const CertificateRef ca,
                         Certificate::FromPem(issuer.authority().certificate_pem));
  const TrustStoreRef trust = env.Trust();
  const ClusterRecord& record = trust->record();
  const IssuerEntry next{member.name, admitted_ms, CaKeyId(*ca), IssuerState::kPending};
  std::vector<IssuerEntry> changes;
  if (!StateOf(next, record)) changes.push_back(next);
  const std::optional<Removal> removal = FindRemoval(record, member.name);
  for (IssuerEntry former : IssuerEntries(record)) {
    // A host that an operator evicted must keep raising EVICTED_ISSUER.
    const bool is_evicted = removal && former.admitted_ms <= removal->until_ms;
    if (former.name != next.name || former.ca != next.ca || former.admitted_ms >= admitted_ms ||
        former.state == IssuerState::kMoved || is_evicted) {
      continue;
    }
    former.state = IssuerState::kMoved;
    changes.push_back(former);
  }
  std::string lines;
  for (const IssuerEntry& change : changes) {
    SOTTO_ASSIGN_OR_RETURN(const std::string line,
                           issuer.SignEntry(member.cluster, EntryFor(change, record)));
    lines += line;
  }
  return lines.empty() ? absl::OkStatus() : PublishLines(env, lines);
}

bool HasKey(const CertificateRef& certificate, const std::string& key) {
  return certificate != nullptr && certificate->PublicKeyDer() == key;
}

}  // namespace

// What the issuer knows about a host with a valid token.
struct Admissions::Applicant {
  Invitations::Guest guest;
  std::string key, previous_key;  // public keys; the second is empty unless it was proved
  std::string limited_group;      // as the host claims
  bool has_files = false;         // it has its former key and certificate, so its claim is complete
  Invitations::Grant grant;
  GroupMark mark;                     // for the certificate
  std::optional<JoinRole> preshared;  // the role, if the token is pre-shared
  NameReuse reuse;
  uint64_t record_digest = 0;  // before the token was checked
  int64_t superseded_ms = 0;   // of the name, before the request was checked
  CertificateRef last_issued;  // for the name, by this issuer; may be null
  CertificateRef in_use;       // by the member with the name; may be null
};

absl::StatusOr<Issuer> Admissions::OpenIssuer() const {
  return Issuer::Require(options_.state_dir, env_.Tls().ca_pem);
}

void Admissions::NoteAdmission(const std::string& name) {
  const Instant now = env_.Now();
  std::erase_if(admitted_, [&](const auto& admission) {
    return now - admission.second > Duration::Seconds(kStartWithinS);
  });
  admitted_[name] = now;
}

std::optional<int64_t> Admissions::AdmittedAgoMs(const std::string& name) const {
  const MutexLock lock(mutex_);
  const auto found = admitted_.find(name);
  if (found == admitted_.end()) return std::nullopt;
  return (env_.Now() - found->second).millis();
}

// Another issuer may have revoked the token while this one was down.
absl::Status Admissions::CheckSynced(const Applicant& applicant) const {
  const std::vector<IssuerEntry> issuers = PossibleIssuers(env_.Trust()->record());
  const auto down = std::ranges::find_if(
      issuers, [this](const IssuerEntry& other) { return DownState(other.name).has_value(); });
  if (down == issuers.end()) return absl::OkStatus();
  if (applicant.preshared) {
    if (MayBeLockedOut(env_)) {
      return Refused(codes::kIssuerNotSynced,
                     "the issuer may be locked out: it reaches no member, and a peer has another "
                     "cluster key or rejects its certificate. Run `sotto status` on the issuer");
    }
    // The other issuers may have lost their disks, and then they need this one to come back.
    if (env_.Now() - started_ >= kOtherIssuersWait) return absl::OkStatus();
  }
  const Invitations::Grant& grant = applicant.grant;
  if (!grant.is_revocable_elsewhere || grant.created_unix_ms >= started_unix_ms_ ||
      env_.View()->members.size() > 1) {
    return absl::OkStatus();
  }
  return Refused(codes::kIssuerNotSynced,
                 absl::StrCat("the issuer has reached no member since it started, and ", down->name,
                              " may have revoked this token in the meantime"));
}

absl::StatusOr<NameReuse> Admissions::CheckName(const Applicant& applicant,
                                                const Issuer& issuer) const {
  const std::string& name = applicant.guest.name;
  SOTTO_RETURN_IF_ERROR(CheckIssuedName(name));
  const std::shared_ptr<const NodeView> view = env_.View();
  const MemberInfo* member = view->Find(name);
  const bool is_known = member != nullptr && member->state != MemberState::kForgotten;
  if (is_known && member->is_self) {
    std::string message = absl::StrCat(name, " is the name of the inviting host");
    if (applicant.grant.is_for_name) {
      message +=
          ". Create the token on another issuer. If there is none, first run `sotto issuer add "
          "--recovery FILE` on another member";
    }
    return Refused(codes::kNameTaken, message);
  }
  const bool is_same_host =
      applicant.grant.is_for_name && HasKey(applicant.in_use, applicant.previous_key);
  if (is_known && IsLiving(member->state) && !is_same_host) {
    return Refused(codes::kNameTaken, absl::StrCat("a member named ", name,
                                                   " is alive. If its host is gone, try again when "
                                                   "`sotto members` shows it as dead"));
  }
  const CertificateRef& last = applicant.last_issued;
  const bool is_revoked = last != nullptr && issuer.IsRevoked(*last, options_.cluster);
  if (is_revoked && HasKey(last, applicant.key)) {
    return Refused(codes::kCertRevoked, "the certificate for this host's private key was revoked");
  }
  if (applicant.grant.is_for_name) return NameReuse();
  const TrustStoreRef trust = env_.Trust();
  if (applicant.preshared == JoinRole::kIssuer) {
    return PlanIssuerName(applicant.guest, last, applicant.in_use, trust->record(), env_.UnixMs());
  }
  SOTTO_RETURN_IF_ERROR(CheckTokenIsNew(applicant.grant, name, trust->record()));
  const bool is_issuer = IsIssuerName(trust->record(), name);
  // A member that asks with its present key is no new host. It needs a token for its name.
  const bool is_rejoin =
      HasKey(last, applicant.previous_key) || HasKey(applicant.in_use, applicant.previous_key);
  if (!is_issuer && !is_rejoin) {
    NameFacts facts{applicant.guest,  applicant.grant, last,
                    applicant.in_use, std::nullopt,    DownState(name) == MemberState::kDead,
                    env_.UnixMs()};
    if (member != nullptr) facts.state = member->state;
    facts.admitted_ago_ms = AdmittedAgoMs(name);
    facts.is_cut_off = MayBeCutOff(*view, env_.EphemeralDelays());
    SOTTO_ASSIGN_OR_RETURN(const NameReuse reuse, PlanNameReuse(facts, trust->record()));
    if (reuse.is_own) return reuse;
  }
  // An evicted member stays in the table until it is forgotten, but without a certificate.
  const bool is_evicted = applicant.in_use == nullptr && EvictedUntilMs(trust->record(), name) != 0;
  const bool has_other_certificate = last != nullptr && !HasKey(last, applicant.key) &&
                                     last->not_after_unix_s() > env_.UnixS() && !is_revoked;
  // A group token works at every issuer, so it also respects names that other issuers have given.
  const bool is_foreign = !applicant.grant.mark.group.empty() &&
                          (applicant.in_use != nullptr || DownState(name).has_value());
  if ((!is_known || is_evicted) && !has_other_certificate && !is_foreign && !is_issuer) {
    return NameReuse();
  }
  return Refused(codes::kNameTaken, absl::StrCat("the name ", name,
                                                 " belongs to an existing member. "
                                                 "Only a token from `sotto invite ",
                                                 name, "` can reuse it"));
}

// DNS ignores case, so both hosts would get each other's traffic.
absl::Status Admissions::CheckNameCase(const std::string& name) const {
  std::set<std::string> taken;
  for (const auto& [other, admitted] : admitted_) {
    if (env_.Now() - admitted <= Duration::Seconds(kStartWithinS)) taken.insert(other);
  }
  const std::shared_ptr<const NodeView> view = env_.View();
  for (const MemberInfo& member : view->members) {
    if (!absl::EqualsIgnoreCase(member.name, name)) continue;
    taken.erase(member.name);
    // The roster decides for a permanent host that is down.
    if (IsLiving(member.state) || (member.state != MemberState::kForgotten &&
                                   env_.EphemeralDelaysOf({member.name})[member.name] > 0)) {
      taken.insert(member.name);
    }
  }
  if (options_.known_hosts) taken.merge(options_.known_hosts());
  // Two such hosts may have joined under an earlier release, and each can still rejoin.
  if (taken.contains(name)) return absl::OkStatus();
  for (const std::string& other : taken) {
    if (!absl::EqualsIgnoreCase(other, name)) continue;
    return Refused(codes::kNameTaken,
                   absl::StrCat("the name ", name, " differs only in case from the member ", other,
                                ", and DNS ignores case. Choose another name"));
  }
  return absl::OkStatus();
}

absl::StatusOr<GroupMark> Admissions::InheritedMark(const Applicant& applicant) {
  const std::string& name = applicant.guest.name;
  const Invitations::Grant& grant = applicant.grant;
  FormerHost former{name, grant.host_group, grant.report.certificate};
  SOTTO_ASSIGN_OR_RETURN(former.mark,
                         invitations_.LastMarkOf(name, {applicant.in_use, applicant.last_issued},
                                                 &former.admitted_ms));
  if (!grant.is_for_name) return former.mark;
  // The first attempt of an interrupted join has passed the check, and may have revoked the name.
  const bool is_retry = grant.former && grant.former->key_hash == applicant.guest.key_hash;
  former.needs_group = !applicant.has_files && !is_retry;
  const std::shared_ptr<const NodeView> view = env_.View();
  former.is_remembered = grant.report.is_remembered || view->Find(name) != nullptr ||
                         (options_.remembers && options_.remembers(name));
  return MarkOfFormerHost(former, env_.Trust()->record());
}

// A limited host stays in its group when it rejoins or is replaced with a token that has no group.
absl::StatusOr<GroupMark> Admissions::MarkFor(const Applicant& applicant) {
  GroupMark mark = applicant.grant.mark;
  const bool inherits =
      mark.group.empty() && (applicant.grant.is_for_name || !applicant.previous_key.empty());
  if (inherits) {
    SOTTO_ASSIGN_OR_RETURN(mark, InheritedMark(applicant));
  }
  const TrustStoreRef trust = env_.Trust();
  const bool has_had_rule = mark.is_limited || FindGroupEntry(trust->record(), mark.group);
  const bool is_limited =
      !GroupRulesOf(trust->record()).Allows({mark.group, mark.is_limited}, Permission::kAdminister);
  // The host's own claim can only take rights away, so it needs no proof.
  const std::string& claimed = applicant.limited_group;
  if (!is_limited && IsValidClusterName(claimed) && claimed.size() <= kLimitedGroupBytesMax) {
    if (mark.group == claimed) return GroupMark{claimed, mark.token, mark.ephemeral_s, true};
    if (applicant.grant.mark.group.empty()) return GroupMark{claimed, "", 0, true};
  }
  mark.is_limited = is_limited;
  return inherits && !has_had_rule ? GroupMark() : mark;
}

// The host gets no certificate unless this event is sent, so a stolen token is not used unseen.
absl::Status Admissions::Announce(const std::string& name, const Certificate& certificate) const {
  const std::string text = absl::StrCat(name, " ", certificate.SerialHex());
  absl::Status sent = env_.SendEvent(kAdmittedEvent, text);
  if (!absl::IsResourceExhausted(sent)) return sent;
  return Refused(codes::kJoinBusy, "too many hosts are joining at the same time");
}

// A request that is refused here does not use up the token.
absl::StatusOr<Admissions::Applicant> Admissions::CheckRequest(const invite::JoinRequest& request,
                                                               const std::string& session) {
  if (request.version() != kEnrollVersion || !request.takes_withheld_key()) {
    return Refused(codes::kJoinVersion,
                   "the two hosts use different versions of the join protocol");
  }
  if (!IsValidMemberName(request.name())) {
    return Refused(codes::kMemberNameInvalid,
                   "a node name has 1 to 128 characters from A-Z a-z 0-9 . _ - and starts with a "
                   "letter or a digit");
  }
  Applicant applicant;
  SOTTO_ASSIGN_OR_RETURN(applicant.key, PublicKeyOf(request.certificate_request(), session));
  applicant.guest = {request.name(), KeyHashOf(applicant.key)};
  // Only a host with a known token causes work, or learns anything about this node.
  const absl::Status known =
      invitations_.Check(request.secret(), applicant.guest, env_.UnixS()).status();
  if (ErrorCode(known) == codes::kTokenUnknown) return known;
  SOTTO_RETURN_IF_ERROR(desk_.CheckMayAdmit());
  applicant.record_digest = env_.Trust()->record().Digest();
  SOTTO_RETURN_IF_ERROR(desk_.Reconcile());
  applicant.superseded_ms = SupersededUntilMs(env_.Trust()->record(), request.name());
  SOTTO_ASSIGN_OR_RETURN(applicant.grant,
                         invitations_.Inspect(request.secret(), applicant.guest, env_.UnixS()));
  applicant.preshared = PresharedRoleOf(env_.Trust()->record(), applicant.grant.mark.token);
  SOTTO_RETURN_IF_ERROR(CheckSynced(applicant));
  if (applicant.preshared == JoinRole::kMember && options_.is_member_rule_pending &&
      options_.is_member_rule_pending()) {
    return Refused(codes::kJoinBusy, "the issuer has not applied the members' new rule yet");
  }
  SOTTO_ASSIGN_OR_RETURN(const Issuer issuer, OpenIssuer());
  if (!request.previous_key_proof().empty()) {
    applicant.previous_key = PublicKeyOf(request.previous_key_proof(), session).value_or("");
  }
  applicant.last_issued = issuer.LastIssued(request.name());
  applicant.in_use = env_.MemberCertificates()[request.name()];
  SOTTO_ASSIGN_OR_RETURN(applicant.reuse, CheckName(applicant, issuer));
  if (request.check_only()) {  // otherwise Admit checks it
    const MutexLock lock(mutex_);
    SOTTO_RETURN_IF_ERROR(CheckNameCase(request.name()));
  }
  applicant.guest.reuses_name = applicant.reuse.is_own;
  applicant.limited_group = request.limited_group();
  applicant.has_files = !applicant.previous_key.empty() && !request.lacks_certificate();
  SOTTO_ASSIGN_OR_RETURN(applicant.mark, MarkFor(applicant));
  SOTTO_RETURN_IF_ERROR(
      invitations_.Check(request.secret(), applicant.guest, env_.UnixS()).status());
  return applicant;
}

// Revokes the certificates of the name's former host.
absl::Status Admissions::Supersede(const Issuer& issuer, const Applicant& applicant) {
  const CertificateIdentity member{options_.cluster, CertificateRole::kNode, applicant.guest.name};
  const int64_t until_ms = applicant.reuse.revoke_until_ms;
  const TrustStoreRef before = env_.Trust();
  if (SupersededUntilMs(before->record(), member.name) != applicant.superseded_ms) {
    return Refused(codes::kNameTaken,
                   absl::StrCat("another host has just joined as ", member.name));
  }
  SOTTO_ASSIGN_OR_RETURN(
      const std::string line,
      issuer.SignEntry(member.cluster, SupersededEntry(applicant.guest, until_ms)));
  SOTTO_RETURN_IF_ERROR(PublishLines(env_, line));
  LogDroppedRevocations(env_, before->record());
  return absl::OkStatus();
}

// Uses the token and returns the new certificate.
absl::StatusOr<CertificateRef> Admissions::Admit(const invite::JoinRequest& request,
                                                 const std::string& session, Applicant applicant,
                                                 std::string* chain_pem) {
  const CertificateIdentity member{options_.cluster, CertificateRole::kNode, request.name()};
  const bool supersedes = applicant.reuse.revoke_until_ms != 0;
  // Anyone can prove some key, so a group token must not spend an eviction on that proof.
  const bool is_rejoin = !applicant.previous_key.empty() && !applicant.reuse.is_own &&
                         applicant.grant.mark.group.empty();
  const bool may_replace = applicant.grant.is_for_name || is_rejoin;
  const MutexLock lock(mutex_);
  SOTTO_RETURN_IF_ERROR(CheckNameCase(member.name));
  SOTTO_ASSIGN_OR_RETURN(const Issuer before, OpenIssuer());
  if (supersedes) SOTTO_RETURN_IF_ERROR(Supersede(before, applicant));
  const CertificateRef last = before.LastIssued(member.name);
  const TrustStoreRef trust = env_.Trust();
  const bool is_repeat = HasKey(last, applicant.key);
  const int64_t until_ms =
      is_repeat || !may_replace
          ? 0
          : ReplacementUntilMs(trust->record(), member.name,
                               {last, applicant.in_use, applicant.grant.report.certificate},
                               env_.UnixMs());
  const int64_t revoked_ms = std::max(until_ms, SupersededUntilMs(trust->record(), member.name));
  applicant.guest.admitted_ms = is_repeat
                                    ? AdmittedMs(*last)
                                    : std::max({env_.UnixMs(), revoked_ms + kAdmissionMarginMs,
                                                EarliestAdmissionMs(trust->record(), member.name)});
  // A host can inherit a mark that names a token which it did not present.
  applicant.mark.token_used_unix_ms =
      applicant.grant.mark.group.empty() ? 0 : std::min(env_.UnixMs(), applicant.guest.admitted_ms);
  // From here on the host may repeat its request if the answer is lost.
  SOTTO_RETURN_IF_ERROR(invitations_.Use(request.secret(), applicant.guest, env_.UnixS()));
  if (until_ms != 0) SOTTO_RETURN_IF_ERROR(RevokeReplaced(env_, before, member, until_ms));
  // The issuer dates the admission after the evictions that it reads from the disk.
  if (!is_repeat) SOTTO_RETURN_IF_ERROR(AwaitStoredEviction(env_, options_.state_dir, member));
  SOTTO_ASSIGN_OR_RETURN(const Issuer issuer, OpenIssuer());
  // An eviction or a revocation may have arrived during the waits above.
  if (env_.Trust()->record().Digest() != applicant.record_digest) {
    SOTTO_RETURN_IF_ERROR(desk_.Reconcile());
    SOTTO_RETURN_IF_ERROR(
        invitations_.Check(request.secret(), applicant.guest, env_.UnixS()).status());
    // The grant predates Use. EvictedUntilMs ignores the replacement that this admission made.
    if (!applicant.grant.is_for_name && applicant.preshared != JoinRole::kIssuer) {
      SOTTO_RETURN_IF_ERROR(CheckTokenIsNew(applicant.grant, member.name, env_.Trust()->record()));
    }
  }
  const Admission admission{applicant.guest.admitted_ms, applicant.mark,
                            applicant.reuse.is_own && !is_repeat};
  SOTTO_ASSIGN_OR_RETURN(
      CertificateRef certificate,
      issuer.Sign(member, request.certificate_request(), session, admission, env_.UnixMs()));
  NoteAdmission(member.name);
  // A full record must not keep the host out. The members that meet it see its certificate.
  RecordReadmission(env_, issuer, member, AdmittedMs(*certificate)).IgnoreError();
  if (applicant.preshared == JoinRole::kIssuer) {
    SOTTO_RETURN_IF_ERROR(RecordNewIssuer(env_, issuer, member, AdmittedMs(*certificate)));
  }
  SOTTO_ASSIGN_OR_RETURN(*chain_pem, ChainOf(*certificate, issuer.authority().certificate_pem));
  return certificate;
}

absl::StatusOr<invite::JoinAnswer> Admissions::Answer(const invite::JoinRequest& request,
                                                      const std::string& session) {
  SOTTO_ASSIGN_OR_RETURN(const Applicant applicant, CheckRequest(request, session));
  SOTTO_ASSIGN_OR_RETURN(const JoinBundle bundle, options_.bundle());
  invite::JoinAnswer answer;
  answer.set_keeps_limits(true);
  answer.set_is_check(request.check_only());
  if (!request.check_only()) {
    SOTTO_ASSIGN_OR_RETURN(const CertificateRef certificate,
                           Admit(request, session, applicant, answer.mutable_certificate()));
    SOTTO_RETURN_IF_ERROR(Announce(request.name(), *certificate));
    if (options_.on_admitted) options_.on_admitted(request.name(), *certificate);
    AddContacts(env_, &answer);
    answer.set_key(bundle.key);
    answer.set_withheld(bundle.withheld);
    answer.set_key_generation(bundle.generation);
    answer.set_kek(bundle.kek);
  }
  const TlsMaterial trust = env_.Tls();
  answer.set_cluster(options_.cluster);
  answer.set_authority(trust.ca_pem);
  answer.set_revoked(trust.crl_pem);
  answer.set_evicted(trust.evicted);
  answer.set_uses_kek(!bundle.kek.empty());
  // The new key is known if the host repeats an interrupted rejoin.
  answer.set_knows_previous_key(HasKey(applicant.last_issued, applicant.previous_key) ||
                                HasKey(applicant.last_issued, applicant.key) ||
                                HasKey(applicant.in_use, applicant.previous_key));
  answer.set_profile(bundle.profile);
  answer.set_store_url(bundle.store_url);
  if (options_.lock_voters) {
    for (const auto& [name, state] : options_.lock_voters(request.name(), request.check_only())) {
      invite::JoinAnswer::LockVoter* voter = answer.add_lock_voters();
      voter->set_name(name);
      voter->set_state(state);
    }
  }
  return answer;
}

}  // namespace sotto
