#include "cmd/agent/diagnostics/member_health.h"

#include <algorithm>
#include <map>
#include <string>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "crypto/pki/validity.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/endpoint_text.h"
#include "gossip/protocol/event.h"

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

void Add(Notes& notes, NoteLevel level, std::string_view code, std::string text) {
  notes.push_back({std::string(code), level, std::move(text)});
}

void AddStanding(const HealthFacts& s, Notes& notes) {
  const Standing& standing = s.view->standing;
  if (standing.left) {
    Add(notes, NoteLevel::kYellow, codes::kLeft,
        "this node has left the cluster and no longer sends or receives gossip");
    return;
  }
  if (standing.name_conflict) {
    Add(notes, NoteLevel::kRed, codes::kNameConflict,
        absl::StrCat(
            "another process is using the node name ", s.node,
            ", so this node has stopped gossiping. Stop one of the two, or change node.name"));
  }
  if (standing.isolated) {
    Add(notes, NoteLevel::kRed, codes::kIsolated,
        "this node is isolated: no member has replied to it for two probe rounds. Check the "
        "network and the firewall");
  } else if (standing.minority) {
    Add(notes, NoteLevel::kRed, codes::kMinority,
        "this node sees fewer than half of the known members as alive. It may be on the smaller "
        "side of a network partition");
  }
  if (!standing.announced && !standing.name_conflict && s.up_s > kAnnounceS) {
    Add(notes, NoteLevel::kYellow, codes::kNotAnnounced,
        absl::StrFormat(
            "this node started %.0f s ago and has not announced itself to the cluster yet",
            s.up_s));
  }
  if (standing.health_score >= kHealthScoreNote) {
    Add(notes, NoteLevel::kYellow, codes::kSlowNode,
        absl::StrCat(
            "this node is running slowly or losing packets (local health score ",
            standing.health_score,
            " of 8, where 0 is best), so it waits longer before it declares members dead"));
  }
  if (standing.sends_refused > 0) {
    Add(notes, NoteLevel::kYellow, codes::kSendsRefused,
        absl::StrCat("this host's kernel refuses to send UDP packets to ", standing.sends_refused,
                     " member(s). Check the local firewall and the routes"));
  }
  if (s.key_trouble_s_ago && *s.key_trouble_s_ago < kKeyTroubleS) {
    Add(notes, NoteLevel::kRed, codes::kKeyTrouble,
        absl::StrFormat("this node could not decrypt packets from known members %.0f s ago: they "
                        "use a different cluster key. Compare the keys with `sotto keys status`",
                        *s.key_trouble_s_ago));
  }
}

std::string AdvertisedOf(const NodeView& view) {
  return absl::StrJoin(view.advertised, ", ", [](std::string* out, const Endpoint& endpoint) {
    out->append(ToString(endpoint));
  });
}

bool IsAlone(const NodeView& view) {
  return std::none_of(view.members.begin(), view.members.end(), [](const MemberInfo& member) {
    return !member.is_self && IsLiving(member.state);
  });
}

// From the others to this node. While it is isolated nobody is there who could try.
void AddInbound(const HealthFacts& s, Notes& notes) {
  const Standing& standing = s.view->standing;
  if (standing.isolated || standing.left || standing.name_conflict) return;
  // Why they don't reach it is known already.
  if (std::any_of(notes.begin(), notes.end(),
                  [](const HealthNote& note) { return note.code == codes::kAdvertiseUnreached; })) {
    return;
  }
  const std::string address = AdvertisedOf(*s.view);
  if (standing.inbound == Inbound::kNothing) {
    Add(notes, NoteLevel::kRed, codes::kAdvertiseUnreached,
        absl::StrCat(
            "no member can reach this node at its advertised address ", address,
            ", over UDP or TCP. Outbound traffic works, but the other members consider this node "
            "dead. Open the port in the firewall, or set gossip.advertise to a reachable address"));
  } else if (standing.inbound == Inbound::kStreamsOnly) {
    Add(notes, NoteLevel::kYellow, codes::kAdvertiseUnreached,
        absl::StrCat("no UDP packets from other members arrive at this node's advertised address ",
                     address, ", although TCP connections do. Allow inbound UDP on that port"));
  } else if (!standing.doubted_by.empty()) {
    Add(notes, NoteLevel::kYellow, codes::kAdvertiseUnreached,
        absl::StrCat(absl::StrJoin(standing.doubted_by, ", "),
                     " often cannot reach this node at its advertised address ", address,
                     ", over UDP or TCP. Outbound traffic works. Check for a firewall or NAT that "
                     "blocks new inbound traffic"));
  }
}

void AddBrokenLinks(const HealthFacts& s, Notes& notes) {
  const Standing& standing = s.view->standing;
  if (standing.relayed.empty() || standing.isolated || standing.left) return;
  Add(notes, NoteLevel::kYellow, codes::kMemberUnreachable,
      absl::StrCat("this node cannot reach ", absl::StrJoin(standing.relayed, ", "),
                   " over UDP or TCP, although other members can. Services there stay listed, but "
                   "may be unreachable from this host. Check the routes and firewalls in between"));
}

std::string WhyOf(const ContactInfo& contact) {
  const std::string code = ErrorCode(contact.failure);
  if (contact.failure.ok() || code == codes::kDialTimeout) return "no answer";
  if (code == codes::kContactNotResolved) return "name not found";
  const std::string message(contact.failure.message());
  if (code != codes::kDialFailed && code != codes::kDialUnsent)
    return absl::StrCat(code, ": ", message);
  // "cannot connect to 10.0.0.2:7950: Connection refused"
  const size_t colon = message.rfind(": ");
  return absl::AsciiStrToLower(colon == std::string::npos ? message : message.substr(colon + 2));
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
void AddContacts(const HealthFacts& s, Notes& notes) {
  const NodeView& view = *s.view;
  if (view.standing.left || view.standing.name_conflict) return;
  const bool is_alone = IsAlone(view);
  if (s.up_s < (is_alone ? kContactsS : kContactsAmongOthersS)) return;
  std::vector<std::string> silent;
  for (const ContactInfo& contact : view.contacts) {
    if (contact.answered || IsAlive(view, contact.address)) return;
    if (contact.configured && !contact.is_self) {
      silent.push_back(absl::StrCat(contact.address, " (", WhyOf(contact), ")"));
    }
  }
  if (silent.empty()) return;
  const std::string list = absl::StrJoin(silent, ", ");
  Add(notes, NoteLevel::kYellow, codes::kContactsUnreached,
      is_alone ? absl::StrCat(
                     "this node is alone: it has not reached any of its seed addresses yet: ", list,
                     ". It keeps retrying. If those nodes are running, check the addresses and "
                     "that firewalls allow UDP and TCP")
               : absl::StrCat("this node has not reached any of its seed addresses: ", list,
                              ". Other members have joined this node, but the nodes at those "
                              "addresses may form a separate cluster. Check gossip.join"));
}

// As long as that is no fault yet. `sotto wait --healthy` goes by it.
void AddAwaited(const HealthFacts& s, Notes& notes) {
  const NodeView& view = *s.view;
  const bool is_told = std::any_of(notes.begin(), notes.end(), [](const HealthNote& note) {
    return note.code == codes::kContactsUnreached;
  });
  if (is_told || view.standing.left || view.standing.name_conflict) return;
  if (HasMetOthers(view) || !HasContacts(view)) return;
  Add(notes, NoteLevel::kNote, codes::kContactsUnreached,
      "this node has not reached another member since it started; it keeps retrying its seed "
      "addresses");
}

void AddFlapping(const HealthFacts& s, Notes& notes) {
  for (const std::string& name : s.flapping) {
    std::string address = "an unknown address";
    for (const MemberInfo& member : s.view->members) {
      if (member.name != name || member.claims->addresses.empty()) continue;
      address = ToString(member.claims->addresses.front());
    }
    Add(notes, NoteLevel::kNote, codes::kMemberFlaps,
        absl::StrCat(name, " is flapping between dead and alive. It advertises ", address,
                     ". Run `sotto status` on ", name,
                     " to see whether other members can reach that address"));
  }
}

void AddTopicDelivery(const NodeView& view, Notes& notes) {
  std::vector<std::string> names;
  for (const MemberInfo& member : view.members) {
    // A suspect has probably crashed, which is no fault of this node.
    if (member.state == MemberState::kAlive &&
        std::ranges::binary_search(view.unreachable_for_topics, member.name)) {
      names.push_back(member.name);
    }
  }
  if (names.empty()) return;
  Add(notes, NoteLevel::kYellow, codes::kMemberUnreachable,
      absl::StrCat("this node gets no answer over TCP from ", absl::StrJoin(names, ", "),
                   ", so topic messages are delayed or dropped. Allow TCP on the gossip port, and "
                   "test it with `sotto ping ",
                   names.front(), "`"));
}

void AddStore(const HealthFacts& s, Notes& notes) {
  if (s.is_store_ok) return;
  if (s.store_code == codes::kEvicted) {
    const bool is_reported = std::ranges::count(notes, s.store_code, &HealthNote::code) > 0;
    if (!is_reported) Add(notes, NoteLevel::kRed, s.store_code, std::string(s.store_message));
    return;
  }
  // A key row that cannot be used needs a person; a database that is away only keeps rotation off.
  const bool about_key = s.store_code.starts_with("KEY") || s.store_code.starts_with("KEK");
  Add(notes, about_key ? NoteLevel::kRed : NoteLevel::kYellow, s.store_code,
      absl::StrCat(s.store_message, "; this node keeps using the keys that it loaded earlier"));
}

NoteLevel LevelOf(ValidityLevel level) {
  switch (level) {
    case ValidityLevel::kNote:
      return NoteLevel::kNote;
    case ValidityLevel::kWarning:
      return NoteLevel::kYellow;
    case ValidityLevel::kBroken:
      return NoteLevel::kRed;
  }
  return NoteLevel::kRed;
}

void AddCertificates(const HealthFacts& s, Notes& notes) {
  std::vector<ValidityItem> items;
  for (const CertificateSummary& one : s.certificates) {
    const ValidityKind kind = one.use == "node" ? ValidityKind::kNode
                              : one.use == "ca" ? ValidityKind::kAuthority
                                                : ValidityKind::kList;
    items.push_back(
        {kind, one.subject, one.issuer, one.not_before_unix_s, one.not_after_unix_s, one.counts});
  }
  for (const ValidityFinding& found : JudgeValidity(items, s.node, s.unix_ms / 1000)) {
    Add(notes, LevelOf(found.level), found.code, absl::StrCat(found.text, ": ", found.fix));
  }
}

// A peer that gave up, or a line that broke, has not been refused. A frame in a stream that does
// not open has: its key is another one.
bool IsRefusalOfPeer(const std::string& code) {
  if (code == codes::kStreamFrameRefused) return true;
  return code != codes::kTlsPeerClosed && !code.starts_with("STREAM_");
}

void AddRefusals(const HealthFacts& s, Notes& notes) {
  std::map<std::string, size_t> by_code;
  const Refusal* last = nullptr;
  const Refusal* revoked = nullptr;  // the last that calls our own certificate so
  for (const Refusal& refusal : s.refusals) {
    if (s.unix_ms - refusal.unix_ms > kRecentRefusalMs) continue;
    if (!IsRefusalOfPeer(refusal.code)) continue;
    ++by_code[refusal.code];
    last = &refusal;
    if (refusal.code == codes::kTlsRefusedRevoked) revoked = &refusal;
  }
  if (last == nullptr) return;
  std::string counts;
  for (const auto& [code, count] : by_code) {
    absl::StrAppend(&counts, counts.empty() ? "" : ", ", code, " ", count);
  }
  // A stranger may connect to any node. A node that no member accepts has the wrong key or CA.
  const bool is_alone = IsAlone(*s.view);
  const bool is_rejected =
      by_code.contains(codes::kKeyMismatch) || by_code.contains(codes::kTlsRefusedUnknownCa);
  const bool is_cut_off = is_alone || s.view->standing.isolated || s.view->standing.minority;
  if (is_cut_off && revoked != nullptr) {
    Add(notes, NoteLevel::kRed, codes::kEvicted,
        absl::StrCat(
            "this node was evicted from the cluster: its certificate is revoked, according to ",
            revoked->peer));
  }
  Add(notes, is_alone && is_rejected ? NoteLevel::kYellow : NoteLevel::kNote, codes::kPeersRefused,
      absl::StrCat("peer connections rejected in the last 10 minutes: ", counts,
                   "; most recent peer: ", last->peer));
}

// Names the way back in the notes of a node that the cluster may have locked out.
void AddRejoinAdvice(const HealthFacts& s, Notes& notes) {
  const auto is_evicted = [](const HealthNote& note) { return note.code == codes::kEvicted; };
  // The eviction guard's note comes first and says more than the one from the refusals.
  const auto first = std::find_if(notes.begin(), notes.end(), is_evicted);
  if (first != notes.end()) {
    notes.erase(std::remove_if(first + 1, notes.end(), is_evicted), notes.end());
  }
  // After `sotto ca rotate --compromised`, it is the other hosts that must rejoin.
  const bool awaits_others = std::any_of(notes.begin(), notes.end(), [](const HealthNote& note) {
    return note.code == codes::kCaRejoinPending;
  });
  const bool is_locked_out =
      !awaits_others && (IsAlone(*s.view) || s.view->standing.isolated) &&
      std::any_of(s.refusals.begin(), s.refusals.end(), [](const Refusal& refusal) {
        return refusal.code == codes::kKeyMismatch || refusal.code == codes::kCertUntrusted ||
               refusal.code == codes::kTlsRefusedUnknownCa ||
               refusal.code == codes::kTlsRefusedExpired;
      });
  for (HealthNote& note : notes) {
    const bool helps = note.code == codes::kEvicted ||
                       (note.code == codes::kPeersRefused && is_locked_out) ||
                       (note.code == codes::kCertExpired && note.level == NoteLevel::kRed);
    if (!helps || note.text.find("sotto join") != std::string::npos) continue;
    absl::StrAppend(&note.text, note.text.ends_with('.') ? "" : ".",
                    " If this host is locked out, run `sotto invite ", s.node,
                    "` on an issuer and `sotto join TOKEN` here");
  }
}

void AddViews(const HealthFacts& s, Notes& notes) {
  const NodeView& view = *s.view;
  if (view.views_agree < view.views_known) {
    Add(notes, NoteLevel::kNote, codes::kViewsDiffer,
        absl::StrCat(view.views_agree, " of ", view.views_known,
                     " recently active members have the same member list as this node"));
  }
  if (view.algorithm == AeadAlgorithm::kAes128Gcm) {
    Add(notes, NoteLevel::kNote, codes::kKey128Bit,
        "the cluster key is 128 bits long; `sotto keys rotate` replaces it with a 256-bit key");
  }
}

}  // namespace

bool HasMetOthers(const NodeView& view) {
  return std::any_of(view.members.begin(), view.members.end(),
                     [](const MemberInfo& member) { return !member.is_self; });
}

bool HasContacts(const NodeView& view) {
  return std::any_of(view.contacts.begin(), view.contacts.end(),
                     [](const ContactInfo& contact) { return !contact.is_self; });
}

std::vector<HealthNote> DiagnoseMember(const HealthFacts& facts, std::vector<HealthNote> notes) {
  AddStanding(facts, notes);
  AddInbound(facts, notes);
  AddBrokenLinks(facts, notes);
  AddContacts(facts, notes);
  AddAwaited(facts, notes);
  AddFlapping(facts, notes);
  AddTopicDelivery(*facts.view, notes);
  AddStore(facts, notes);
  AddCertificates(facts, notes);
  AddRefusals(facts, notes);
  AddRejoinAdvice(facts, notes);
  AddViews(facts, notes);
  std::stable_sort(notes.begin(), notes.end(), [](const HealthNote& a, const HealthNote& b) {
    return a.level != b.level ? a.level > b.level : a.code < b.code;
  });
  return notes;
}

}  // namespace sotto
