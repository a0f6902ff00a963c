// Comparing tables after a join (joining.h).
#include <optional>
#include <string>
#include <vector>

#include "gossip/protocol/protocol.h"

namespace sotto {

void Protocol::BeginSettling() {
  joining_.Begin(now_);
  SettleAfter(options_.join_settle);
}

// They are who others ask.
void Protocol::TellContacts() {
  for (const uint32_t number : joining_.contacts()) {
    MemberEntry* member = ByNumber(number);
    if (member && member->IsLiving()) SendStatement(*member, own_alive_);
  }
}

void Protocol::SettleAfter(Duration wait) {
  joining_.Close();
  Arm(TimerKind::kJoinAgain, now_ + wait + sync_rng_.Between(Duration(), options_.join_settle / 2));
}

void Protocol::OnJoinTimer() {
  const std::optional<size_t> agreed = joining_.Close();
  if (!IsActive() || standing_.leaving) return joining_.End();
  if (living_.empty()) {
    contact_answered_ = false;  // the contact was starting as well: we have not joined yet
    return joining_.End();
  }
  if (IsJoiningCrowd()) joining_.NoteMembers(now_, LivingCount());
  if (IsJoiningCrowd() && joining_.AsksContact(now_, agreed.has_value())) {
    if (MemberEntry* contact = PickContact()) {
      if (agreed) contact->hello_after = now_;  // the last one may be lost
      return CompareAfterJoin(Joining::With::kContact, {contact});
    }
    joining_.LoseContact();
  }
  if (joining_.TakeUntold()) Broadcast(BroadcastClass::kJoin, own_alive_);
  const Instant still = joining_.CompareAt(hash_changed_at_);
  if (now_ < still) return SettleAfter(still - now_);
  if (!agreed) {
    return CompareAfterJoin(Joining::With::kSome, PickLiving(Joining::kAsked, nullptr));
  }
  // Not everybody has answered. If one did and agreed, the others are a matter of probes.
  if (*agreed == 0) return SyncAfterJoin(*living_[sync_rng_.Below(living_.size())]);
  EndJoining();
}

void Protocol::EndJoining() {
  joining_.End();
  events_begun_ = true;
}

// Any that lives: where there are several, joiners carry what one of them lacks to the others.
MemberEntry* Protocol::PickContact() {
  std::vector<MemberEntry*> contacts;
  for (const uint32_t number : joining_.contacts()) {
    MemberEntry* member = ByNumber(number);
    if (member && member->IsLiving()) contacts.push_back(member);
  }
  return contacts.empty() ? nullptr
                          : contacts[static_cast<size_t>(sync_rng_.Below(contacts.size()))];
}

void Protocol::CompareAfterJoin(Joining::With with, const std::vector<MemberEntry*>& asked) {
  joining_.Open(with, set_hash().low);
  for (MemberEntry* member : asked) {
    const uint64_t nonce = nonce_rng_.Next();
    joining_.Ask(nonce, member->number);
    SendMessages(*member, {Ping{nonce}});
  }
  Arm(TimerKind::kJoinAgain, now_ + options_.probe_timeout * HealthFactor());
}

bool Protocol::OnJoinAck(MemberEntry& from, const Ack& ack) {
  switch (joining_.Take(now_, from.number, ack.nonce, ack.set_hash, set_hash().low)) {
    case Joining::Answer::kNotAsked:
      return false;
    case Joining::Answer::kOutdated:
      SettleAfter(options_.join_settle);
      break;
    case Joining::Answer::kAskAgain:
      events_begun_ |= ack.set_hash == set_hash().low;
      SettleAfter(joining_.ContactPause(LivingCount()));
      break;
    case Joining::Answer::kAskOthers:
      SettleAfter(Duration());
      break;
    case Joining::Answer::kDiffers:
      SyncAfterJoin(from);
      break;
    case Joining::Answer::kAllAgree:
      joining_.Close();
      Cancel(TimerKind::kJoinAgain);
      EndJoining();
      break;
    case Joining::Answer::kAgrees:
      break;
  }
  return true;
}

void Protocol::SyncAfterJoin(const MemberEntry& member) {
  joining_.SyncBegins(now_);
  Cancel(TimerKind::kJoinAgain);
  BeginSync({.reason = SyncReason::kJoinAgain, .member = member.name}, member.alive);
}

void Protocol::OnJoinSyncFinished(const Sync& sync) {
  events_begun_ = true;
  if (const std::optional<Duration> pause = joining_.SyncEnded(sync.learned)) {
    return SettleAfter(*pause);
  }
  joining_.End();
}

}  // namespace sotto
