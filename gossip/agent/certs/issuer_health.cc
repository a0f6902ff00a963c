#include "gossip/agent/certs/issuer_health.h"

#include <algorithm>
#include <set>

#include "absl/strings/str_cat.h"
#include "crypto/pki/ca_rotation.h"
#include "crypto/pki/succession.h"
#include "crypto/pki/validity.h"
#include "crypto/pki/vouching.h"
#include "gossip/agent/findings/certificates.h"
#include "gossip/agent/keys/unmet.h"

namespace sotto {
namespace {

constexpr int64_t kDayS = 86'400;
// After a start, the time to learn the member list.
constexpr int64_t kLearnMembersS = 10;
// After a member appears, the time for an issuer to renew its certificate.
constexpr int64_t kFirstRenewalS = 20;

// The state of the best issuer, ordered from worst to best.
enum class Presence : uint8_t { kNeverHadOne, kGone, kUnknown, kDown, kLive };

Presence PresenceOf(const IssuerFacts& facts, const IssuerEntry& issuer) {
  if (const MemberFacts* member = FindMember(facts, issuer))
    return member->is_live() ? Presence::kLive : Presence::kDown;
  return facts.members.contains(issuer.name) ? Presence::kGone : Presence::kUnknown;
}

Presence PresenceOf(const IssuerFacts& facts) {
  if (facts.has_ca_key) return Presence::kLive;
  const ClusterRecord& record = facts.trust->record();
  if (IssuerEntries(record).empty()) return Presence::kNeverHadOne;
  Presence best = Presence::kGone;
  for (const IssuerEntry& issuer : Issuers(record)) {
    best = std::max(best, PresenceOf(facts, issuer));
  }
  return best;
}

// Whether `ca` is the new CA of a rotation, and no live member is listed with its key.
bool IsNewKeyUnavailable(const IssuerFacts& facts, const std::string& ca) {
  if (facts.up_s < kLearnMembersS) return false;
  if (!IsRotatingCa(*facts.trust) || CaKeyId(*NewestCa(*facts.trust)) != ca) return false;
  const OtherIssuers issuers = FindOtherIssuers(facts, "");
  return issuers.live.empty() && issuers.suspect.empty();
}

std::string IssuerNames(const IssuerFacts& facts) {
  std::set<std::string> names;
  for (const IssuerEntry& issuer : Issuers(facts.trust->record())) names.insert(issuer.name);
  return NameList({names.begin(), names.end()});
}

void AddAbsence(const IssuerFacts& facts, Presence presence, std::vector<HealthNote>* out) {
  if (presence == Presence::kLive || presence == Presence::kNeverHadOne) return;
  const bool knows_members = facts.up_s >= kLearnMembersS;
  const std::string names = IssuerNames(facts);
  if (presence == Presence::kGone ||
      (presence == Presence::kUnknown && (knows_members || facts.contact.is_lost))) {
    if (IsLeavingSottoCa(*facts.trust))
      return out->push_back(findings::kNoIssuerWithBothCas.Note());
    const std::string advice = findings::RecoveryAdvice(facts.cluster);
    out->push_back(names.empty() ? findings::kNoIssuer.Note(advice)
                                 : findings::kIssuerMissing.Note(names, advice));
    return;
  }
  const int64_t absent_s = facts.now_unix_s - facts.contact.last_seen_unix_s;
  if (!knows_members || absent_s < kIssuerPatienceS) return;
  out->push_back(findings::kIssuerAbsent.Note(kIssuerPatienceS / kDayS, names,
                                              findings::RecoveryAdvice(facts.cluster)));
}

// A certificate that expires with its CA cannot be renewed; the CA's own warning covers that.
bool IsOverdue(const Certificate& certificate, const IssuerFacts& facts) {
  if (facts.now_unix_s < RenewalDueAt(certificate) + kIssuerPatienceS) return false;
  if (IsOfVouchedMember(certificate)) return false;
  const CertificateRef signer = SignerOf(certificate, facts.trust->authorities());
  return signer == nullptr || certificate.not_after_unix_s() < signer->not_after_unix_s();
}

void AddOverdue(const IssuerFacts& facts, Presence presence, std::vector<HealthNote>* out) {
  if (presence == Presence::kNeverHadOne && !facts.was_renewed) return;
  std::vector<std::string> names;
  for (const auto& [name, member] : facts.members) {
    const bool is_settled = std::min(member.in_state_s, facts.up_s) >= kFirstRenewalS;
    if (!member.is_live() || !is_settled || member.certificate == nullptr) continue;
    if (!IsOverdue(*member.certificate, facts)) continue;
    names.push_back(name);
  }
  if (names.empty()) return;
  if (presence != Presence::kLive) {
    out->push_back(findings::kOverdueWithoutIssuer.NoteAbout(
        names, NameList(names), findings::RecoveryAdvice(facts.cluster)));
  } else {
    out->push_back(findings::kRenewalOverdue.NoteAbout(names, NameList(names)));
  }
}

}  // namespace

const MemberFacts* FindMember(const IssuerFacts& facts, const IssuerEntry& issuer) {
  const auto found = facts.members.find(issuer.name);
  if (found == facts.members.end()) return nullptr;
  const MemberFacts& member = found->second;
  const bool is_other = member.certificate && AdmittedMs(*member.certificate) != issuer.admitted_ms;
  return is_other || member.state == MemberState::kForgotten ? nullptr : &member;
}

OtherIssuers FindOtherIssuers(const IssuerFacts& facts, const std::string& except) {
  const std::string newest_ca = CaKeyId(*NewestCa(*facts.trust));
  OtherIssuers others;
  for (const IssuerEntry& issuer : Issuers(facts.trust->record())) {
    if (issuer.name == except || issuer.ca != newest_ca) continue;
    const Presence presence = PresenceOf(facts, issuer);
    if (presence == Presence::kGone) continue;
    if (presence != Presence::kLive) {
      others.down.push_back(issuer.name);
    } else if (facts.members.at(issuer.name).state == MemberState::kSuspect) {
      others.suspect.push_back(issuer.name);
    } else {
      others.live.push_back(issuer.name);
    }
  }
  return others;
}

bool IsLeavingSottoCa(const TrustStore& trust) {
  std::set<bool> kinds_of_ca;
  for (const CertificateRef& ca : trust.authorities()) kinds_of_ca.insert(IsOutside(*ca));
  return kinds_of_ca.size() > 1 && Issuers(trust.record()).empty();
}

IssuerContact NextContact(const IssuerFacts& facts) {
  const Presence presence = PresenceOf(facts);
  IssuerContact next = facts.contact;
  if (presence == Presence::kNeverHadOne) return next;
  const int64_t age_s = facts.now_unix_s - next.last_seen_unix_s;
  // A time in the future comes from a wrong clock, and would delay the warning.
  if (age_s < 0 || next.last_seen_unix_s == 0 ||
      (presence == Presence::kLive && age_s > kDayS / 4)) {
    next.last_seen_unix_s = facts.now_unix_s;
  }
  if (presence != Presence::kUnknown) next.is_lost = presence == Presence::kGone;
  return next;
}

std::string ExplainPending(const IssuerFacts& facts, const IssuerEntry& issuer) {
  const std::string& name = issuer.name;
  const MemberFacts* member = FindMember(facts, issuer);
  if (member == nullptr || !member->is_live()) {
    return absl::StrCat(name,
                        " is down. It gets the key when it reconnects. If a CA rotation locked it "
                        "out, it must rejoin with a token");
  }
  const auto error = facts.transfer_errors.find(name);
  if (error != facts.transfer_errors.end()) return absl::StrCat(error->second, ". Retrying");
  const Presence presence = PresenceOf(facts);
  if (presence == Presence::kLive && IsNewKeyUnavailable(facts, issuer.ca)) {
    return "No running issuer has the key of the new CA. Start the host that began the rotation. "
           "If that host is lost or evicted, run `sotto ca rotate --restart` on an issuer";
  }
  if (presence == Presence::kLive) {
    return "An issuer is sending it. If this lasts, run `sotto status` on the issuer";
  }
  if (presence == Presence::kUnknown && facts.up_s < kLearnMembersS) {
    return "This node has just started and is looking for an issuer";
  }
  return "No issuer is running that could send it. Start one. If every copy of the key is lost, "
         "see `sotto explain ISSUER_PENDING`";
}

std::vector<HealthNote> FindIssuerWarnings(const IssuerFacts& given) {
  IssuerFacts facts = given;
  facts.contact = NextContact(given);
  const ClusterRecord& record = facts.trust->record();
  std::vector<HealthNote> out;
  if (const std::vector<std::string> names = EvictedIssuers(record); !names.empty()) {
    out.push_back(findings::kEvictedIssuer.NoteAbout(names, NameList(names)));
  }
  const Presence presence = PresenceOf(facts);
  AddAbsence(facts, presence, &out);
  AddOverdue(facts, presence, &out);
  for (const IssuerEntry& issuer : PendingIssuers(record)) {
    if (FindMember(facts, issuer) == nullptr) continue;
    const auto& finding = issuer.state == IssuerState::kSent ? findings::kCaKeyUnconfirmed
                                                             : findings::kCaKeyNotReceived;
    out.push_back(finding.NoteAbout({issuer.name}, issuer.name, ExplainPending(facts, issuer)));
  }
  return out;
}

}  // namespace sotto
