#include "gossip/protocol/sync/join_repair.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <utility>

#include "gossip/protocol/reply_wait.h"

namespace sotto {
namespace {

// The contact that answered last, if its hash differed. Only its next answer can show that its
// table has stopped changing.
MemberEntry* LastDiffering(const std::vector<MemberEntry*>& contacts, uint64_t own_hash) {
  MemberEntry* last = *std::ranges::max_element(contacts, {}, &MemberEntry::viewed);
  return last->view && *last->view != own_hash ? last : nullptr;
}

}  // namespace

// ---- progress -----------------------------------------------------------------------------------

void JoinRepair::OnContactAdded() {
  if (members_.rows().size() != 1) return;
  is_caught_up_ = false;
  if (ctx_.self.announced) has_contact_answered_ = false;
}

void JoinRepair::OnContactAnswered(std::string_view name) {
  const bool is_joining = !has_contact_answered_ || !ctx_.self.announced || joining_.is_under_way();
  const MemberEntry* member = members_.FindOther(name);
  if (is_joining && member) joining_.AddContact(member->number);
  if (!std::exchange(has_contact_answered_, true) && ctx_.self.announced) {
    Begin();
    GreetMembers();
  }
}

bool JoinRepair::OnAnnounced(bool is_new_name) {
  if (has_contact_answered_) Begin();
  // The contacts get the Alive directly, because other joiners compare with them.
  for (MemberEntry* contact : LivingContacts()) gossip_.SendStatement(*contact, ctx_.self.alive);
  if (has_contact_answered_) GreetMembers();
  if (!is_new_name || !ReliesOnContact()) return true;
  joining_.LeaveUntold();
  return false;
}

void JoinRepair::Begin() {
  joining_.Begin(ctx_.now);
  if (!ReliesOnContact()) return CompareAfter(ctx_.options.join_settle);
  joining_.NoteMembers(ctx_.now, members_.LivingCount());
  CompareAfter(joining_.ContactPause(members_.LivingCount()));
}

// A hello carries the Alive and the certificate and needs no key agreement. In a small cluster,
// one to each member is faster and cheaper than gossip.
void JoinRepair::GreetMembers() {
  if (!IsSmallCluster()) return;
  for (MemberEntry* member : members_.living()) gossip_.SendHello(*member);
}

void JoinRepair::Finish() {
  joining_.End();
  is_caught_up_ = true;
}

std::vector<MemberEntry*> JoinRepair::LivingContacts() const {
  std::vector<MemberEntry*> contacts;
  for (const uint32_t number : joining_.contacts()) {
    if (MemberEntry* member = members_.FindLiving(number)) contacts.push_back(member);
  }
  return contacts;
}

// ---- mass joins ---------------------------------------------------------------------------------

// Hundreds of joiners would otherwise all gossip about each other. A joiner forwards a first-hand
// Alive only if it serves as a contact itself, or no longer relies on one.
bool JoinRepair::LeavesGossipToOthers(const MemberEntry& member, const MemberEntry* source) const {
  if (!IsMassJoin()) return false;
  if (source && source->number != member.number) return true;
  return joining_.GoesByContact() && !joining_.has_served();
}

void JoinRepair::NoteView(bool agrees) {
  if (joining_.HasMissedCrowd(agrees)) Begin();
}

// ---- comparisons --------------------------------------------------------------------------------

void JoinRepair::CompareAfter(Duration wait) {
  joining_.Close();
  const Duration most =
      ReliesOnContact() ? std::min(wait, ctx_.options.join_settle) : ctx_.options.join_settle;
  const Duration jitter = ctx_.sync_rng.Between(Duration(), most / 2);
  ctx_.Arm(TimerKind::kJoinAgain, ctx_.now + wait + jitter);
}

void JoinRepair::OnTimer() {
  const std::optional<size_t> agreed = joining_.Close();
  const std::vector<MemberEntry*>& living = members_.living();
  if (!ctx_.self.IsParticipating()) return joining_.End();
  if (living.empty()) {
    has_contact_answered_ = false;  // the contact was starting too, so the join has not happened
    return joining_.End();
  }
  if (IsMassJoin()) joining_.NoteMembers(ctx_.now, members_.LivingCount());
  if (IsMassJoin() && joining_.AsksContact(ctx_.now, agreed.has_value())) {
    if (const std::vector<MemberEntry*> contacts = LivingContacts(); !contacts.empty()) {
      MemberEntry* contact = agreed ? nullptr : LastDiffering(contacts, members_.hash().low);
      // A random choice lets the joiners carry differences between several contacts.
      if (!contact) contact = contacts[ctx_.sync_rng.Below(contacts.size())];
      if (agreed) contact->hello_after = ctx_.now;  // the last hello may be lost
      return CompareWith(Joining::With::kContact, {contact});
    }
    joining_.LoseContact();
  }
  if (joining_.TakeUntold()) gossip_.Broadcast(BroadcastClass::kJoin, ctx_.self.alive);
  const Instant stable_at = joining_.CompareAt(members_.hash_changed_at());
  if (ctx_.now < stable_at) return CompareAfter(stable_at - ctx_.now);
  if (!agreed) {
    return CompareWith(Joining::With::kSome, members_.PickLiving(Joining::kAsked, nullptr));
  }
  // Some members did not reply. One agreement is enough, and probes deal with the others.
  if (*agreed == 0) return SyncWith(*living[ctx_.sync_rng.Below(living.size())]);
  Finish();
}

void JoinRepair::CompareWith(Joining::With with, const std::vector<MemberEntry*>& asked) {
  joining_.Open(with, members_.hash().low);
  Duration wait = ctx_.options.probe_timeout * health_.TimeoutFactor();
  for (MemberEntry* member : asked) {
    const uint64_t nonce = ctx_.nonce_rng.Next();
    joining_.Ask(nonce, member->number);
    gossip_.SendMessages(*member, {Ping{nonce}});
    wait = ReplyWait(wait, members_.RoundTripTo(member));
  }
  ctx_.Arm(TimerKind::kJoinAgain, ctx_.now + wait);
}

bool JoinRepair::OnAck(const MemberEntry& from, const Ack& ack) {
  const uint64_t own_hash = members_.hash().low;
  switch (joining_.Take(ctx_.now, from.number, ack.nonce, ack.set_hash, own_hash)) {
    case Joining::Answer::kNotAsked:
      return false;
    case Joining::Answer::kOutdated:
      CompareAfter(ctx_.options.join_settle);
      break;
    case Joining::Answer::kAskAgain:
      is_caught_up_ |= ack.set_hash == own_hash;
      CompareAfter(joining_.ContactPause(members_.LivingCount()));
      break;
    case Joining::Answer::kAskOthers:
      CompareAfter(Duration());
      break;
    case Joining::Answer::kDiffers:
      SyncWith(from);
      break;
    case Joining::Answer::kAllAgree:
      joining_.Close();
      ctx_.Cancel(TimerKind::kJoinAgain);
      Finish();
      break;
    case Joining::Answer::kAgrees:
      break;
  }
  return true;
}

void JoinRepair::SyncWith(const MemberEntry& member) {
  joining_.SyncBegins(ctx_.now);
  ctx_.Cancel(TimerKind::kJoinAgain);
  syncs_.BeginWith(SyncReason::kJoinAgain, member);
}

void JoinRepair::OnSyncFinished(const OpenSync& sync) {
  is_caught_up_ = true;
  if (IsMassJoin()) joining_.NoteMembers(ctx_.now, members_.LivingCount());
  if (const std::optional<Duration> pause = joining_.SyncEnded(sync.learned)) {
    return CompareAfter(*pause);
  }
  joining_.End();
}

}  // namespace sotto
