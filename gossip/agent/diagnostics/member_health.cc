#include "gossip/agent/diagnostics/member_health.h"

#include <algorithm>
#include <cmath>
#include <cstdlib>
#include <map>
#include <set>
#include <string>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "crypto/pki/validity.h"
#include "gossip/agent/agent_env.h"
#include "gossip/agent/diagnostics/database_effects.h"
#include "gossip/agent/findings/certificates.h"
#include "gossip/agent/findings/daemon.h"
#include "gossip/agent/findings/database.h"
#include "gossip/agent/findings/finding_kinds.h"
#include "gossip/agent/findings/host.h"
#include "gossip/agent/findings/keys.h"
#include "gossip/agent/findings/network.h"
#include "gossip/agent/findings/setup_advice.h"
#include "gossip/agent/hosts/member_list.h"
#include "gossip/agent/settings.h"
#include "gossip/base/error_details.h"
#include "gossip/base/socket_address.h"
#include "gossip/node/roster_minority.h"
#include "gossip/node/view_changes.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"
#include "sotto/event.h"

namespace sotto {
namespace {

constexpr int64_t kRecentRefusalMs = 10 * 60 * 1000;
constexpr double kKeyTroubleS = 60;
// A start that has not announced itself by then waits for something.
constexpr double kAnnounceS = 10;
// A first attempt at a contact takes 3 s where nothing answers. Where others have joined through
// this node, it dials its contacts anew within half a minute.
constexpr double kContactsS = 8;
constexpr double kContactsAmongOthersS = 60;
// Half of Lifeguard's scale: timers stretched fivefold.
constexpr int kHealthScoreNote = 4;

using Notes = std::vector<HealthNote>;

bool HasNote(const Notes& notes, std::string_view code) {
  return std::ranges::contains(notes, code, &HealthNote::code);
}

void AddStanding(const AgentStatus& s, Notes& notes) {
  const Standing& standing = s.view->standing;
  if (standing.left) {
    notes.push_back(findings::kLeft.Note());
    return;
  }
  if (standing.name_conflict) {
    notes.push_back(findings::kNameConflict.Note(s.node));
  }
  if (standing.isolated) {
    notes.push_back(findings::kIsolated.Note());
  } else if (IsProtocolMinority(*s.view)) {
    notes.push_back(findings::kMinority.Note());
  }
  if (!standing.announced && !standing.name_conflict && s.up_s > kAnnounceS) {
    notes.push_back(findings::kNotAnnounced.Note(std::lround(s.up_s)));
  }
  if (standing.health_score >= kHealthScoreNote) {
    notes.push_back(findings::kSlowNode.Note(standing.health_score));
  }
  if (standing.sends_refused > 0) {
    notes.push_back(findings::kSendsRefused.Note(standing.sends_refused));
  }
  // The members stop sending to a node that is cut off, so silence does not prove a recovery.
  const bool may_last = standing.has_key_errors || standing.isolated || IsProtocolMinority(*s.view);
  if (may_last && s.key_trouble_s_ago && *s.key_trouble_s_ago < kKeyTroubleS) {
    notes.push_back(findings::kKeyTrouble.Note(std::lround(*s.key_trouble_s_ago)));
  }
}

// A healthy node stays healthy, because one outdated host must not fail all others.
void AddKeySplit(const AgentStatus& s, Notes& notes) {
  const auto cut_off = std::ranges::find_if(notes, [](const HealthNote& note) {
    return note.code == codes::kIsolated || note.code == codes::kMinority;
  });
  const bool is_affected = std::ranges::any_of(notes, [](const HealthNote& note) {
    const bool is_symptom =
        (FindingKindOf(note.code).follows & FindingKind::kRejected) != 0 ||
        note.code == codes::kNoIssuer || note.code == codes::kContactsUnreached ||
        note.code == codes::kLockResetNeeded || note.code == codes::kLockNoMajority;
    return is_symptom && note.level != NoteLevel::kNote;
  });
  std::optional<HealthNote> split = is_affected ? FindKeySplit(s) : std::nullopt;
  if (!split) return;
  if (cut_off != notes.end()) *cut_off = findings::kCutOffByKeys.WithCode(cut_off->code).Note();
  notes.push_back(*std::move(split));
}

void AddClockSkew(const NodeView& view, Notes& notes) {
  if (view.clock_skew_s == 0) return;
  constexpr int64_t kSecondsPerDay = 86'400;
  const int64_t skew_s = std::abs(view.clock_skew_s);
  notes.push_back(findings::kClockSkew.Note(skew_s < 2 * kSecondsPerDay
                                                ? absl::StrCat(skew_s, " s")
                                                : absl::StrCat(skew_s / kSecondsPerDay, " days"),
                                            view.clock_skew_s > 0 ? " ahead of" : " behind"));
}

// From the others to this node. While it is isolated nobody is there who could try.
void AddInbound(const AgentStatus& s, Notes& notes) {
  const Standing& standing = s.view->standing;
  if (standing.isolated || standing.left || standing.name_conflict) return;
  if (HasLostAddress(s)) return;
  const std::string address = JoinEndpoints(s.view->advertised, ", ");
  if (standing.inbound == Inbound::kNothing) {
    notes.push_back(findings::kNoInboundTraffic.Note(address));
  } else if (standing.inbound == Inbound::kStreamsOnly) {
    const auto is_bound = [&](const Endpoint& one) {
      return std::ranges::contains(s.view->bound, one);
    };
    const auto translated = std::ranges::find_if_not(s.view->advertised, is_bound);
    notes.push_back(translated == s.view->advertised.end()
                        ? findings::kNoInboundUdp.Note(address)
                        : findings::kNoInboundUdpBehindNat.Note(address, translated->port));
  } else if (!standing.doubted_by.empty()) {
    notes.push_back(
        findings::kInboundUnreliable.Note(absl::StrJoin(standing.doubted_by, ", "), address));
  }
}

void AddBrokenLinks(const AgentStatus& s, Notes& notes) {
  const Standing& standing = s.view->standing;
  if (standing.relayed.empty() || standing.isolated || standing.left) return;
  notes.push_back(
      findings::kLinkBroken.NoteAbout(standing.relayed, absl::StrJoin(standing.relayed, ", ")));
}

std::string WhyOf(const ContactInfo& contact) {
  const std::string code = ErrorCode(contact.failure);
  if (contact.failure.ok() || code == codes::kDialTimeout) return "no answer";
  if (code == codes::kContactNotResolved) return "name not found";
  const std::string cause = DetailOf(contact.failure, ErrorDetail::kSystemError);
  return cause.empty() ? Describe(contact.failure) : absl::AsciiStrToLower(cause);
}

// Who has joined through this node may be a contact that it has not dialled again yet.
bool IsAlive(const NodeView& view, const std::string& address) {
  return std::any_of(view.members.begin(), view.members.end(), [&](const MemberInfo& member) {
    const std::vector<Endpoint>& addresses = member.claims->addresses;
    return !member.is_self && IsLiving(member.state) &&
           std::any_of(addresses.begin(), addresses.end(),
                       [&](const Endpoint& endpoint) { return ToString(endpoint) == address; });
  });
}

// From this node to the others: none of those that it was told to join by has ever answered.
void AddContacts(const AgentStatus& s, Notes& notes) {
  const NodeView& view = *s.view;
  if (view.standing.left || view.standing.name_conflict) return;
  const bool is_alone = IsAlone(view);
  if (s.up_s < (is_alone ? kContactsS : kContactsAmongOthersS)) return;
  if (std::ranges::any_of(view.contacts, &ContactInfo::answered)) return;
  std::vector<std::string> silent;
  for (const ContactInfo& contact : view.contacts) {
    if (IsAlive(view, contact.address)) return;
    if (contact.configured && !contact.is_self) {
      silent.push_back(absl::StrCat(contact.address, " (", WhyOf(contact), ")"));
    }
  }
  if (silent.empty()) return;
  const std::string list = absl::StrJoin(silent, ", ");
  notes.push_back((is_alone ? findings::kAloneWithoutSeeds : findings::kSeedsUnreached).Note(list));
}

// As long as that is no fault yet. `sotto wait --healthy` goes by it.
void AddAwaited(const AgentStatus& s, Notes& notes) {
  const NodeView& view = *s.view;
  const bool is_told = HasNote(notes, codes::kContactsUnreached);
  if (is_told || view.standing.left || view.standing.name_conflict) return;
  if (HasMetOthers(view) || !HasContacts(view)) return;
  notes.push_back(findings::kSeedsAwaited.Note());
}

void AddFlapping(const AgentStatus& s, Notes& notes) {
  for (const std::string& name : s.flapping) {
    const MemberInfo* member = s.view->Find(name);
    const std::string address = member != nullptr && member->address()
                                    ? ToString(*member->address())
                                    : "an unknown address";
    notes.push_back(findings::kMemberFlaps.NoteAbout({name}, name, address));
  }
}

constexpr auto kTopicPeerExpired = findings::Case<2>(
    findings::kMemberUnreachableKind,
    "this node cannot connect to $0, so topic messages are delayed or dropped. The certificate of "
    "$1 has expired. Check the clocks, and renew the certificate");

void AddTopicDelivery(const AgentStatus& s, Notes& notes) {
  std::vector<std::string> names, expired;
  for (const std::string& name : s.view->unreachable_for_topics) {
    const MemberInfo* member = s.view->Find(name);
    // A suspect has probably crashed, which is no fault of this node.
    if (member == nullptr || member->state != MemberState::kAlive) continue;
    names.push_back(name);
    const int64_t expiry = member->claims->not_after_unix_s;
    if (expiry != 0 && expiry <= s.unix_ms / 1'000) expired.push_back(name);
  }
  if (names.empty()) return;
  const std::string list = absl::StrJoin(names, ", ");
  notes.push_back(expired.empty()
                      ? findings::kTopicPeerUnreachable.NoteAbout(names, list, names.front())
                      : kTopicPeerExpired.NoteAbout(names, list, NameList(expired)));
}

void AddStore(const AgentStatus& s, Notes& notes) {
  if (s.store.ok) return;
  if (s.store.code == codes::kStoreExposed && HasNote(notes, codes::kStoreExposed)) return;
  if (s.store.code == codes::kEvicted) {
    if (HasNote(notes, codes::kEvicted)) return;
    notes.push_back(findings::kEvictedInDatabase.Note(s.store.message));
    return;
  }
  // A key row that cannot be used needs a person; a database that is away only keeps rotation off.
  const bool about_key = s.store.code.starts_with("KEY") || s.store.code.starts_with("KEK");
  const auto& finding = about_key ? findings::kKeyRowUnusable : findings::kDatabaseFailed;
  notes.push_back(finding.WithCode(s.store.code).Note(s.store.message));
}

void AddCertificates(const AgentStatus& s, Notes& notes) {
  std::vector<ValidityItem> items;
  for (const CertificateSummary& one : s.certificates) items.push_back(ToValidityItem(one));
  const char* ca_guide = s.policy.ca_guide;
  for (const ValidityFinding& found : JudgeValidity(items, s.node, s.unix_ms / 1000, ca_guide)) {
    const auto& finding = found.level == ValidityLevel::kBroken ? findings::kValidityEnded
                                                                : findings::kValidityWarning;
    HealthNote note = finding.WithCode(found.code)
                          .HarmlessIf(found.level == ValidityLevel::kNote)
                          .Note(found.text, found.fix);
    if (found.kind == ValidityKind::kNode) {
      note.members = {s.node};
    } else if (found.level == ValidityLevel::kBroken && s.policy.keeps_state && !found.is_outside) {
      note.text += findings::RejoinAdvice(s.node);
    }
    notes.push_back(std::move(note));
  }
}

bool Vouches(const AgentStatus& s) {
  return std::ranges::any_of(s.certificates, &CertificateSummary::vouches);
}

// A member that refuses a vouched certificate shows no problem itself. Its member list differs,
// so this node keeps dialing it.
void AddNotAccepted(const AgentStatus& s, Notes& notes) {
  constexpr int64_t kRedialMs = 2 * 60 * 1000;
  if (!Vouches(s)) return;
  std::set<std::string> peers;
  for (const Refusal& refusal : s.refusals) {
    if (refusal.is_resolved || s.unix_ms - refusal.unix_ms > kRedialMs) continue;
    const bool is_of_certificate =
        refusal.code == codes::kTlsRefused || refusal.code == codes::kTlsRefusedUnknownCa;
    if (is_of_certificate && !refusal.peer_name.empty()) peers.insert(refusal.peer_name);
    // If the patterns exclude each other, this node ends the handshake first.
    if (refusal.code == codes::kCertNoIdentity && IsAlone(*s.view)) peers.insert(refusal.peer);
  }
  for (const MemberInfo* member : NotAliveIn(*s.view)) {
    if (member->state == MemberState::kLeft || member->state == MemberState::kForgotten)
      peers.erase(member->name);
  }
  if (peers.empty()) return;
  notes.push_back(
      findings::kCertNotAccepted.NoteAbout({s.node}, NameList({peers.begin(), peers.end()})));
  const auto is_new = [&s](const CertificateSummary& one) {
    return one.vouches && s.unix_ms / 1000 - one.not_before_unix_s < 86'400;
  };
  if (std::ranges::none_of(s.certificates, is_new)) return;
  notes.back().text +=
      ". If this began with a renewal, synchronize the clocks first. A member with a slow clock "
      "rejects a new certificate as not yet valid";
}

// A peer that gave up, or a line that broke, has not been refused. A frame in a stream that does
// not open has: its key is another one.
bool IsRefusalOfPeer(const std::string& code) {
  if (code == codes::kStreamFrameRefused) return true;
  return code != codes::kTlsPeerClosed && !code.starts_with("STREAM_");
}

bool MayNeedRejoin(const AgentStatus& s, const Notes& notes) {
  // After `sotto ca rotate --compromised`, it is the other hosts that must rejoin.
  if (HasNote(notes, codes::kCaRejoinPending)) return false;
  if (FindSetupAdvice(codes::kLockedOut, s.setup) != nullptr || NeedsDatabaseForKey(s))
    return false;
  if (!IsAlone(*s.view) && !s.view->standing.isolated) return false;
  return std::ranges::any_of(s.refusals, [&s](const Refusal& refusal) {
    return LacksPeerKey(*s.view, refusal) || refusal.code == codes::kCertUntrusted ||
           refusal.code == codes::kTlsRefusedUnknownCa || refusal.code == codes::kTlsRefusedExpired;
  });
}

void AddRefusals(const AgentStatus& s, Notes& notes) {
  std::map<std::string, size_t> by_code;
  const Refusal* last = nullptr;
  const Refusal* revoked = nullptr;  // the last that calls our own certificate so
  bool is_rejected = false;
  for (const Refusal& refusal : s.refusals) {
    if (s.unix_ms - refusal.unix_ms > kRecentRefusalMs) continue;
    if (!IsRefusalOfPeer(refusal.code)) continue;
    ++by_code[refusal.code];
    last = &refusal;
    if (refusal.code == codes::kTlsRefusedRevoked) revoked = &refusal;
    is_rejected |=
        DiffersFromPeerKey(*s.view, refusal) || refusal.code == codes::kTlsRefusedUnknownCa;
  }
  if (last == nullptr) return;
  const std::string counts = absl::StrJoin(by_code, ", ", absl::PairFormatter(" "));
  // A stranger may connect to any node. A node that no member accepts has the wrong key or CA.
  const bool is_alone = IsAlone(*s.view);
  const bool is_cut_off = is_alone || s.view->standing.isolated || IsProtocolMinority(*s.view);
  if (is_cut_off && revoked != nullptr && !HasNote(notes, codes::kEvicted)) {
    notes.push_back(findings::kEvictedByPeer.Note(revoked->peer));
  }
  std::string advice = MayNeedRejoin(s, notes) ? findings::RejoinAdvice(s.node) : "";
  if (by_code.contains(codes::kCertNotYetValid))
    advice += ". By this host's clock, a certificate was not yet valid. Synchronize the clocks";
  notes.push_back(findings::kPeersRefused.HarmlessIf(!is_alone || !is_rejected)
                      .Note(counts, last->peer, advice));
}

void AddReadmission(const AgentStatus& s, Notes& notes) {
  const auto evicted = std::ranges::find(notes, std::string(codes::kEvicted), &HealthNote::code);
  if (evicted == notes.end()) return;
  const SetupAdvice* advice = FindSetupAdvice(codes::kEvicted, s.setup);
  evicted->text += advice != nullptr ? ". " + std::string(advice->fix)
                                     : findings::RejoinAdvice(s.node, "To rejoin");
}

void AddViews(const AgentStatus& s, Notes& notes) {
  const NodeView& view = *s.view;
  if (view.views_agree < view.views_known) {
    notes.push_back(findings::kViewsDiffer.Note(view.views_agree, view.views_known));
  }
  if (view.algorithm == AeadAlgorithm::kAes128Gcm) {
    notes.push_back(findings::kKey128Bit.Note());
  }
}

const std::string& RefusedMemberOf(const Refusal& refusal) {
  return refusal.peer_name.empty() ? refusal.peer : refusal.peer_name;
}

}  // namespace

bool UsesFormerKey(const AgentStatus& status, const std::string& member) {
  std::optional<KeyId> latest;
  for (const Refusal& refusal : status.refusals) {
    if (refusal.code == codes::kKeyMismatch && RefusedMemberOf(refusal) == member)
      latest = refusal.is_resolved ? std::nullopt : refusal.peer_key;
  }
  return latest && status.former_keys.contains(*latest);
}

std::optional<HealthNote> FindKeySplit(const AgentStatus& status) {
  std::map<std::string, const Refusal*> latest;
  for (const Refusal& refusal : status.refusals) {
    const bool is_recent = status.unix_ms - refusal.unix_ms <= kRecentRefusalMs;
    if (refusal.code == codes::kKeyMismatch && is_recent)
      latest[RefusedMemberOf(refusal)] = &refusal;
  }
  std::erase_if(latest,
                [&](const auto& one) { return !DiffersFromPeerKey(*status.view, *one.second); });
  if (latest.empty()) return std::nullopt;
  std::erase_if(latest, [&](const auto& one) {
    const MemberInfo* member = FindListed(status, one.first);
    return member != nullptr && member->state != MemberState::kDead;
  });
  if (latest.empty()) return std::nullopt;
  std::vector<std::string> names;
  bool has_newer_key = true;
  for (const auto& [name, refusal] : latest) {
    names.push_back(name);
    has_newer_key &= UsesFormerKey(status, name);
  }
  return (has_newer_key ? findings::kSplitWithNewerKey : findings::kSplitWithOtherKey)
      .NoteAbout(names, NameList(names));
}

// The other cases of this code follow from the view, so they are never lasting notes.
bool HasLostAddress(const AgentStatus& status) {
  return HasNote(status.lasting_notes, findings::kAddressLost.code);
}

bool HasMetOthers(const NodeView& view) {
  return std::ranges::any_of(view.members,
                             [](const MemberInfo& member) { return !member.is_self; });
}

bool HasContacts(const NodeView& view) {
  return std::ranges::any_of(view.contacts,
                             [](const ContactInfo& contact) { return !contact.is_self; });
}

std::vector<HealthNote> DiagnoseAgent(const AgentStatus& status, std::vector<HealthNote> notes) {
  notes.insert(notes.begin(), status.lasting_notes.begin(), status.lasting_notes.end());
  AddStanding(status, notes);
  AddClockSkew(*status.view, notes);
  AddInbound(status, notes);
  AddBrokenLinks(status, notes);
  AddContacts(status, notes);
  AddAwaited(status, notes);
  AddFlapping(status, notes);
  AddTopicDelivery(status, notes);
  AddStore(status, notes);
  notes = AttributeToDatabase(status, std::move(notes));
  AddCertificates(status, notes);
  AddNotAccepted(status, notes);
  AddRefusals(status, notes);
  AddReadmission(status, notes);
  AddKeySplit(status, notes);
  AddViews(status, notes);
  std::stable_sort(notes.begin(), notes.end(), [](const HealthNote& a, const HealthNote& b) {
    return a.level != b.level ? a.level > b.level : FindingRank(a.code) < FindingRank(b.code);
  });
  return notes;
}

}  // namespace sotto
