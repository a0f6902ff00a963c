#include "gossip/protocol/sync/joining.h"

#include <algorithm>
#include <utility>

namespace sotto {

void Joining::Begin(Instant now) {
  latest_ = now + settle_max_;
  syncs_ = fruitless_ = still_ = unanswered_ = 0;
  begun_ = now;
  moved_ = changes_ = members_ = first_members_ = 0;
  contact_differs_ = false;
  agreed_since_ = Instant::Never();
  asked_.clear();
  is_under_way_ = is_contact_asked_ = true;
}

void Joining::End() {
  is_under_way_ = is_contact_asked_ = is_contact_lost_ = is_untold_ = false;
  contacts_.clear();
  strangers_ = 0;
}

bool Joining::HasMissedCrowd(bool ack_agrees) {
  const bool has_missed = !ack_agrees && !is_under_way_ && strangers_ >= kStrangers;
  if (ack_agrees || has_missed) strangers_ = 0;
  return has_missed;
}

void Joining::AddContact(uint32_t member) {
  if (std::find(contacts_.begin(), contacts_.end(), member) == contacts_.end()) {
    contacts_.push_back(member);
  }
}

bool Joining::AsksContact(Instant now, bool unanswered) {
  unanswered_ = unanswered ? unanswered_ + 1 : 0;
  const bool is_silent = unanswered_ >= kUnansweredMax || (unanswered_ > 1 && now >= latest_);
  if (is_contact_asked_ && is_silent) LoseContact();
  if (now >= latest_ || syncs_ >= kContactSyncsMax) is_contact_asked_ = false;
  return is_contact_asked_;
}

bool Joining::IsCatchingUp(Instant now) const {
  return GoesByContact() && now < latest_ && (contact_differs_ || HasGrown());
}

void Joining::LoseContact() {
  is_contact_asked_ = false;
  is_contact_lost_ = true;
}

bool Joining::TakeUntold() { return is_contact_lost_ && std::exchange(is_untold_, false); }

void Joining::NoteMembers(Instant now, size_t members) {
  if (is_contact_asked_ && members_ > 0 && members > members_) {
    latest_ = std::min(now + settle_max_, begun_ + settle_max_ * kGrowingMax);
  }
  if (members_ == 0) first_members_ = members;
  members_ = std::max(members_, members);
}

Instant Joining::CompareAt(Instant changed) const { return std::min(changed + settle_, latest_); }

void Joining::Open(With with, uint64_t own_hash) {
  // A busy contact answers late. Its answer to an earlier question still counts.
  if (with != With::kContact || with_ != With::kContact) asked_.clear();
  is_open_ = true;
  with_ = with;
  own_hash_ = own_hash;
}

Joining::Answer Joining::Take(Instant now, uint32_t from, uint64_t nonce, uint64_t their_hash,
                              uint64_t own_hash) {
  const auto it = asked_.find(nonce);
  if (!is_open_ || it == asked_.end() || it->second != from) return Answer::kNotAsked;
  asked_.erase(it);
  if (with_ == With::kContact) return TakeContacts(now, their_hash, own_hash);
  if (own_hash != own_hash_ && now < latest_) return Answer::kOutdated;
  if (their_hash != own_hash) return Answer::kDiffers;
  ++agreed_;
  return asked_.empty() ? Answer::kAllAgree : Answer::kAgrees;
}

// Handles the contact's ack. Our hash may have changed since the ping, as updates keep arriving.
Joining::Answer Joining::TakeContacts(Instant now, uint64_t their_hash, uint64_t own_hash) {
  const bool moves = std::exchange(contact_hash_, their_hash) != their_hash;
  asked_.clear();
  still_ = moves ? 0 : still_ + 1;
  moved_ = moves ? moved_ + 1 : 0;
  changes_ += moves ? 1 : 0;
  contact_differs_ = their_hash != own_hash;
  if (contact_differs_) {
    agreed_since_ = Instant::Never();
    // A sync just before the deadline shows whether the cluster is growing, which extends it.
    return moves && now < latest_ - settle_max_ / 8 ? Answer::kAskAgain : Answer::kDiffers;
  }
  agreed_since_ = moves ? now : std::min(agreed_since_, now);
  // Members that are still waiting for the contact's table would differ and cause needless syncs.
  const int64_t queue = HasGrown() ? static_cast<int64_t>(members_) / kSyncsPerSettle : 0;
  is_contact_asked_ = now - agreed_since_ < settle_ * std::max<int64_t>(kAgreedSettles, queue);
  return is_contact_asked_ ? Answer::kAskAgain : Answer::kAskOthers;
}

// All joiners together ask the contact at about the same rate, whatever their number is.
Duration Joining::Pace(size_t members) const {
  const size_t askers = std::clamp(members + changes_ * kMembersPerChange, kCrowd, kPaceMembers);
  return settle_ * static_cast<int64_t>(askers) / static_cast<int64_t>(kPaceMembers);
}

Duration Joining::ContactPause(size_t members) const {
  const Duration pace = Pace(members);
  if (still_ > 0) {
    return std::min(pace * (int64_t{1} << std::min(still_, 5)), settle_ * kStillPauseMax);
  }
  const size_t most = std::min(1 + members / kPauseMembers, kPauseMax);
  return pace * static_cast<int64_t>(std::clamp<size_t>(moved_, 1, most));
}

std::optional<size_t> Joining::Close() {
  if (!is_open_) return std::nullopt;
  const size_t agreed = agreed_;
  is_open_ = false;
  agreed_ = 0;
  return agreed;
}

void Joining::SyncBegins(Instant now) {
  Close();
  ++syncs_;
  // A contact cannot extend the deadline with its hashes, so other members are asked eventually.
  if (!is_contact_asked_) latest_ = now + settle_max_;
}

std::optional<Duration> Joining::SyncEnded(bool has_learned) {
  if (syncs_ >= kSyncsMax) return std::nullopt;
  // Back off after each sync that taught this node nothing.
  fruitless_ = has_learned ? 0 : fruitless_ + 1;
  // If the contact's table changed during the sync, the pause follows its next answer.
  if (has_learned && GoesByContact()) return Duration();
  return settle_ * (int64_t{1} << std::min(fruitless_, 5));
}

}  // namespace sotto
