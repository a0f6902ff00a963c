#include "gossip/protocol/state/document_store.h"

#include <algorithm>
#include <vector>

namespace sotto {
namespace {

// Four times the rate at which an honest owner signs.
constexpr RateLimit kWorkPerOwner = RateLimit::PerSecond(20, 20);

}  // namespace

DocumentStore::Verdict DocumentStore::Judge(std::string_view name, const BootId& boot_id,
                                            uint64_t version, bool from_owner) const {
  const MemberEntry* member = host_.members().FindOther(name);
  if (!member || !member->Runs(boot_id) || member->hidden) return Verdict::kUnknownProcess;
  const Record* record = Find(name);
  if (!record) return Verdict::kNew;
  const StateHead& held = *record->head->state;
  if (version > held.version) return Verdict::kNew;
  if (held.boot_id == boot_id) {
    return version == held.version && !record->entries ? Verdict::kNew : Verdict::kOld;
  }
  // The owner normally overtakes the held head. It cannot if that head's certificate has expired.
  const bool has_waited = host_.now() - std::min(record->replaced_at, host_.now()) >= kRestartGrace;
  return from_owner && has_waited ? Verdict::kNew : Verdict::kBehind;
}

void DocumentStore::Put(StatementRef head, StateEntriesRef entries) {
  auto& [name, record] = *records_.try_emplace(head->subject).first;
  record.head = std::move(head);
  record.entries = std::move(entries);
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

void DocumentStore::OnMemberChanged(std::string_view name, const MemberEntry* member) {
  const auto found = records_.find(name);
  if (found == records_.end()) return;
  // A stolen key may have signed the highest version, and the name may go to another host.
  if (member && member->refused) return Erase(std::string(name));
  if (!member) rowless_.emplace_back(name);
  Refresh(found->first, found->second);
  KeepBounds();
}

void DocumentStore::OnTimer() {
  while (!expiring_.empty() && expiring_.begin()->first + kRestartGrace <= host_.now()) {
    DropEntries(std::string(expiring_.begin()->second));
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

  digest_ -= record.in_digest;
  record.in_digest = is_current && is_living ? PrefixOf(record.head->hash) | 1 : 0;
  digest_ += record.in_digest;
  if (is_own) return;  // OwnDocument shows the newest version, signed or not

  expiring_.erase({record.replaced_at, name});
  record.replaced_at =
      has_row && !is_current ? std::min(record.replaced_at, now) : Instant::Never();
  if (record.entries && !is_current) expiring_.emplace(record.replaced_at, name);
  host_.Arm(kStateExpiryTimer,
            expiring_.empty() ? Instant::Never() : expiring_.begin()->first + kRestartGrace);

  // A replaced process's document bridges a quick restart. Once hidden, it stays hidden.
  const bool visible = is_living && (is_current || record.shown.visible);
  hidden_.erase({record.hidden_at, name});
  const bool is_hidden = record.entries && !visible;
  record.hidden_at = is_hidden ? std::min(record.hidden_at, now) : Instant::Never();
  if (is_hidden) hidden_.emplace(record.hidden_at, name);
  Show(name, record, member, visible);
}

void DocumentStore::Show(const std::string& name, Record& record, const MemberEntry* member,
                         bool visible) {
  StateDocument next;
  next.member = name;
  if (record.entries) {
    next.version = record.head->state->version;
    next.entries = record.entries;
    next.visible = visible;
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
  for (; rowless_.size() > host_.options().lost_members_max; rowless_.pop_front()) {
    const std::string& name = rowless_.front();
    if (records_.contains(name) && !host_.members().Find(name)) Erase(name);
  }
}

}  // namespace sotto
