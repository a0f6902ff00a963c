// Runs each suspicion from its start to its deadline, and signs this node's accusations
// (docs/internals/protocol.md, Failure detection). OnTimer returns the verdict, and the caller
// applies it.
//
// Ownership: it owns the accusers' records, the history of suspicions, and the `suspicion` and
// `host` fields of each row. Threads: none. Errors: none.
#ifndef SOTTO_GOSSIP_PROTOCOL_DETECTOR_SUSPICIONS_H_
#define SOTTO_GOSSIP_PROTOCOL_DETECTOR_SUSPICIONS_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "gossip/protocol/context.h"
#include "gossip/protocol/detector/health_monitor.h"
#include "gossip/protocol/detector/signer_record.h"
#include "gossip/protocol/dissemination/disseminator.h"
#include "gossip/protocol/membership/membership.h"
#include "sotto/case_book.h"

namespace sotto {

// The priority with which an accusation of this kind is gossiped.
constexpr BroadcastClass BroadcastClassOf(StatementKind accusation) {
  return accusation == StatementKind::kSuspect ? BroadcastClass::kSuspicion
                                               : BroadcastClass::kDeath;
}

class Suspicions {
 public:
  enum class Outcome : uint8_t { kRefuted, kConfirmed, kMoot };

  Suspicions(ProtocolContext& ctx, Membership& members, Disseminator& gossip,
             HealthMonitor& health);

  // These two also cover accusations of this node, which LocalMember records.
  SignerRecords& accusers() { return accusers_; }
  CaseBook& history() { return history_; }

  // ---- start and end
  // Starts or confirms the suspicion of a living member.
  void Suspect(MemberEntry& member, std::string_view accuser);
  // This node's own probe failed. Without `may_sign`, the suspicion stays local.
  void OnProbeFailed(MemberEntry& member, const Evidence& evidence, bool may_sign);
  // Returns the member's new state if the suspicion has timed out.
  std::optional<MemberState> OnTimer(MemberEntry& member);
  // The state of a suspect that does not refute: dead, or forgotten if a member asked for that.
  static MemberState VerdictOn(const MemberEntry& member);
  // Does nothing unless the member is suspect. The caller then sets the member's new state.
  void End(MemberEntry& member, Outcome outcome);
  // A suspicion was refuted recently, so silence may only be packet loss.
  bool SuggestsLoss() const { return ctx_.now < loss_likely_until_; }

  // ---- the deadline of a suspect
  Instant DeadlineOf(const MemberEntry& member) const;
  // Arms the timer again after something that affects the deadline has changed.
  void Rearm(const MemberEntry& member);
  // Extends suspicions that are about to end, because a refutation could not reach this node.
  void ExtendAll();
  // How many other trusted accusers have declared the suspect dead.
  size_t VerdictsOn(const MemberEntry& member) const;
  // The member's host accepted or refused a stream.
  void NoteHostResponse(MemberEntry& member, bool accepts);
  void NoteHostSilent(MemberEntry& member);

  // ---- giving the accused a chance to refute
  void OnWarnTimer(MemberEntry& member);
  void NotePacketFrom(const MemberEntry& member) { last_sender_ = member.number; }
  // Sends a dead or suspect member its accusation. Only its own refutation can revive it.
  void NotifyIfAccused(MemberEntry& member);

  // ---- this node's accusations
  // Signs an accusation and gossips it, unless the row already holds one.
  void Accuse(MemberEntry& member, StatementKind kind) { Sign(member, kind, {.broadcast = true}); }
  // Only a node that accused the member signs its death. Otherwise n nodes would sign n verdicts.
  void AnnounceDeath(MemberEntry& member);
  void OnSigned(const StatementRef& statement);

 private:
  // What to do with an accusation once it is signed.
  struct Delivery {
    bool broadcast = false;
    bool to_accused = false;
  };

  void Sign(MemberEntry& member, StatementKind kind, Delivery delivery);
  void CloseCase(const MemberEntry& member, Outcome outcome);
  Instant EarlyDeadlineOf(const MemberEntry& member) const;
  void RearmUnanimous(const MemberEntry& member);
  bool RetriesHost(MemberEntry& member);
  Instant NextWarning(Suspicion& suspicion) const;
  void AskAbout(const MemberEntry& member, MemberEntry& other);

  ProtocolContext& ctx_;
  Membership& members_;
  Disseminator& gossip_;
  HealthMonitor& health_;
  SignerRecords accusers_;
  CaseBook history_;
  std::map<std::pair<std::string, StatementKind>, Delivery> signing_;
  Instant loss_likely_until_;
  uint32_t last_sender_ = 0;  // row number
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_DETECTOR_SUSPICIONS_H_
