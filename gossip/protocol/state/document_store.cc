#include "gossip/protocol/state/document_store.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "gossip/protocol/reply_wait.h"

namespace sotto {
namespace {

// Four times the rate at which an honest owner signs.
constexpr RateLimit kWorkPerOwner = RateLimit::PerSecond(20, 20);
// For this long after its return, only the owner can confirm a document.
constexpr int kOwnerOnlyProbes = 5;
// A healed partition can return hundreds of owners at once.
constexpr int kAsksPerRound = 16;
constexpr Duration kAskRound = Duration::Millis(50);
constexpr Duration kAskPauseMin = Duration::Millis(200);
constexpr Duration kAskPauseMax = Duration::Seconds(5);

uint64_t DigestPartOf(const Statement& head) { return PrefixOf(head.hash) | 1; }

}  // namespace

DocumentStore::Verdict DocumentStore::Judge(std::string_view name, const StateSummaryEntry& offered,
                                            bool from_owner) const {
  const MemberEntry* member = host_.members().FindOther(name);
  if (!member || !member->Runs(offered.boot_id) || member->hidden) return Verdict::kUnknownProcess;
  const Record* record = Find(name);
  if (!record) return Verdict::kNew;
  const StateSummaryEntry held = SummaryEntryOf(*record->head);
  if (offered.version > held.version) return Verdict::kNew;
  if (offered.boot_id == held.boot_id) {
    return IsNewer(offered, held) || (offered == held && !record->entries) ? Verdict::kNew
                                                                           : Verdict::kOld;
  }
  // The owner normally continues above the held version. It cannot verify that head if its
  // certificate has expired.
  const bool has_waited = host_.now() - std::min(record->replaced_at, host_.now()) >= kRestartGrace;
  return from_owner && has_waited ? Verdict::kNew : Verdict::kBehind;
}

void DocumentStore::Put(StatementRef head, StateEntriesRef entries) {
  auto& [name, record] = *records_.try_emplace(head->subject).first;
  record.head = std::move(head);
  record.entries = std::move(entries);
  record.is_unconfirmed = record.is_outdated = false;
  Refresh(name, record);
  KeepBounds();
}

bool DocumentStore::TakeWorkToken(std::string_view name) {
  const auto found = records_.find(name);
  return found == records_.end() || found->second.work.Take(host_.now(), kWorkPerOwner);
}

const DocumentStore::Record* DocumentStore::Find(std::string_view name) const {
  const auto found = records_.find(name);
  return found == records_.end() ? nullptr : &found->second;
}

bool DocumentStore::Confirm(std::string_view name, const StateSummaryEntry& offered,
                            bool from_owner) {
  const auto found = records_.find(name);
  if (found == records_.end() || found->second.returned_at == Instant::Never()) return false;
  Record& record = found->second;
  const StateSummaryEntry held = SummaryEntryOf(*record.head);
  record.is_outdated |= offered.boot_id == held.boot_id && IsNewer(offered, held);
  const bool may_trust_others =
      !record.is_outdated &&
      host_.now() >= record.returned_at + host_.options().probe_interval * kOwnerOnlyProbes;
  if (offered != held || !(from_owner || may_trust_others)) return false;
  record.is_unconfirmed = record.is_outdated = false;
  Refresh(found->first, record);
  return true;
}

void DocumentStore::ConfirmByDigest(const MemberEntry& from, uint64_t digest) {
  uint64_t expected = digest_;
  for (const auto& [at, name] : unconfirmed_) expected += DigestPartOf(*Find(name)->head);
  if (digest != expected) return;
  const Schedule matching = unconfirmed_;  // Confirm changes the original
  for (const auto& [at, name] : matching) {
    Confirm(name, SummaryEntryOf(*Find(name)->head), name == from.name);
  }
}

void DocumentStore::AskOwners() {
  const Instant now = host_.now();
  for (int i = 0; i < kAsksPerRound && !unconfirmed_.empty(); ++i) {
    if (unconfirmed_.begin()->first > now) break;
    const std::string name = unconfirmed_.begin()->second;
    unconfirmed_.erase(unconfirmed_.begin());
    Record& record = records_.at(name);
    MemberEntry* owner = host_.members().FindLiving(name);
    record.ask_at = now + ReplyWait(DoublingPause(kAskPauseMin, kAskPauseMax, record.asks),
                                    host_.members().RoundTripTo(owner));
    record.asks = std::min(record.asks + 1, 64);
    unconfirmed_.emplace(record.ask_at, name);
    if (owner && SupportsState(*owner) && host_.self().IsParticipating()) {
      host_.Send(*owner, record.head);
    }
  }
  next_asks_ = now + kAskRound;
  ArmConfirmTimer();
}

bool DocumentStore::AwaitsReturnedMember() const {
  return !unconfirmed_.empty() && host_.now() < awaits_until_;
}

bool DocumentStore::OnMemberChanged(std::string_view name, const MemberEntry* member) {
  const auto found = records_.find(name);
  if (found == records_.end()) return false;
  // A stolen key may have signed the highest version, and the name may go to another host.
  if (member && member->refused) {
    Erase(std::string(name));
    return false;
  }
  if (!member) removed_.emplace_back(name);
  const bool had_returned = found->second.returned_at != Instant::Never();
  Refresh(found->first, found->second);
  const bool has_returned = !had_returned && found->second.returned_at != Instant::Never();
  KeepBounds();
  return has_returned;
}

void DocumentStore::OnTimer() {
  while (!expiring_.empty() && expiring_.begin()->first + kRestartGrace <= host_.now()) {
    DropEntries(std::string(expiring_.begin()->second));
  }
}

void DocumentStore::OnRulesChanged() {
  for (auto& [name, record] : records_) {
    std::optional<GroupRule> rule = host_.rules().CopyRuleOf(record.head->group);
    if (!record.shown.entries || rule == record.shown.rule) continue;
    record.shown.rule = std::move(rule);
    host_.Output(StateChanged{record.shown});
  }
}

void DocumentStore::DropSignedBy(std::span<const Hash256> certificates) {
  std::vector<std::string> names;
  for (const auto& [name, record] : records_) {
    if (IsSignedByAny(*record.head, certificates)) names.push_back(name);
  }
  for (const std::string& name : names) Erase(name);
}

void DocumentStore::Refresh(const std::string& name, Record& record) {
  const Instant now = host_.now();
  const MemberEntry* member = host_.members().Find(name);
  const bool is_own = member == &host_.members().own();
  const bool has_row = member && member->alive && !member->hidden;
  const bool is_current = has_row && member->Runs(record.head->state->boot_id);
  if (!has_row) record.entries = nullptr;
  const bool is_living = record.entries && (is_own || member->IsLiving());
  record.is_unconfirmed |= !is_own && !is_living;
  const bool is_usable = is_living && !record.is_unconfirmed;
  ScheduleConfirmation(name, record, is_current && is_living && record.is_unconfirmed);

  digest_ -= record.in_digest;
  record.in_digest = is_current && is_usable ? DigestPartOf(*record.head) : 0;
  digest_ += record.in_digest;
  if (is_own) return;  // OwnDocument shows the newest version, signed or not

  expiring_.erase({record.replaced_at, name});
  record.replaced_at =
      has_row && !is_current ? std::min(record.replaced_at, now) : Instant::Never();
  // A dead member cannot replace its document, and lookups may still need its instances.
  if (is_living && !is_current) expiring_.emplace(record.replaced_at, name);
  host_.Arm(kStateExpiryTimer,
            expiring_.empty() ? Instant::Never() : expiring_.begin()->first + kRestartGrace);

  // A replaced process's document bridges a quick restart. Once hidden, it stays hidden.
  const bool visible = is_usable && (is_current || record.shown.visible);
  hidden_.erase({record.hidden_at, name});
  const bool is_hidden = record.entries && !visible;
  record.hidden_at = is_hidden ? std::min(record.hidden_at, now) : Instant::Never();
  if (is_hidden) hidden_.emplace(record.hidden_at, name);
  Show(name, record, member, visible);
}

void DocumentStore::ScheduleConfirmation(const std::string& name, Record& record, bool is_needed) {
  if (is_needed == (record.returned_at != Instant::Never())) return;
  unconfirmed_.erase({record.ask_at, name});
  record.returned_at = record.ask_at = is_needed ? host_.now() : Instant::Never();
  record.asks = 0;
  if (is_needed) {
    unconfirmed_.emplace(record.ask_at, name);
    awaits_until_ = host_.now() + host_.options().probe_interval * kOwnerOnlyProbes;
  }
  ArmConfirmTimer();
}

void DocumentStore::ArmConfirmTimer() {
  host_.Arm(kStateConfirmTimer, unconfirmed_.empty()
                                    ? Instant::Never()
                                    : std::max(unconfirmed_.begin()->first, next_asks_));
}

void DocumentStore::Show(const std::string& name, Record& record, const MemberEntry* member,
                         bool visible) {
  StateDocument next;
  next.member = name;
  if (record.entries) {
    next.version = record.head->state->version;
    next.entries = record.entries;
    next.visible = visible;
    next.rule = host_.rules().CopyRuleOf(record.head->group);
    next.member_state = member->state;
    const std::vector<Endpoint>& addresses = member->alive->alive->addresses;
    if (!addresses.empty()) next.address = addresses.front();
  }
  if (next == record.shown) return;
  record.shown = next;
  host_.Output(StateChanged{std::move(next)});
}

void DocumentStore::DropEntries(const std::string& name) {
  Record& record = records_.at(name);
  record.entries = nullptr;
  Refresh(name, record);
}

void DocumentStore::Erase(const std::string& name) {
  DropEntries(name);
  records_.erase(name);
}

void DocumentStore::KeepBounds() {
  while (hidden_.size() > kHiddenMax) DropEntries(std::string(hidden_.begin()->second));
  for (; removed_.size() > host_.options().lost_members_max; removed_.pop_front()) {
    const std::string& name = removed_.front();
    if (records_.contains(name) && !host_.members().Find(name)) Erase(name);
  }
}

}  // namespace sotto
