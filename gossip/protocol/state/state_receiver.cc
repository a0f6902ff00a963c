#include "gossip/protocol/state/state_receiver.h"

#include <algorithm>
#include <memory>
#include <tuple>
#include <utility>

#include "gossip/protocol/state/delta.h"

namespace sotto {
namespace {

// A wrong delta costs a copy and a hash of the document, so its sender must pause.
constexpr Duration kWrongDeltaPause = Duration::Seconds(1);

}  // namespace

void StateReceiver::OnHead(const StatementRef& head, const MemberEntry* sender) {
  const DocumentStore::Verdict verdict = store_.Judge(*head);
  if (verdict == DocumentStore::Verdict::kOld) return;
  auto found = waiting_.find(head->subject);
  if (found == waiting_.end()) {
    if (waiting_.size() == kWaitingMax) {
      waiting_.erase(std::ranges::min_element(
          waiting_, {}, [](const auto& entry) { return entry.second.order; }));
    }
    found = waiting_.try_emplace(head->subject).first;
    found->second.order = next_order_++;
  } else {
    const StateSummaryEntry held = SummaryEntryOf(*found->second.head);
    const bool is_comparable =
        held.boot_id == head->state->boot_id || verdict == DocumentStore::Verdict::kUnknownProcess;
    if (is_comparable && !IsNewer(SummaryEntryOf(*head), held)) return;
  }
  Waiting& waiting = found->second;
  waiting.head = head;
  waiting.delta.reset();
  waiting.sender = sender ? sender->name : std::string();
  Advance(head->subject);
}

void StateReceiver::OnDelta(const MemberEntry& sender, const StateDelta& delta) {
  const auto found = std::ranges::find(
      waiting_, delta.head, [](const auto& entry) { return PrefixOf(entry.second.head->hash); });
  if (found == waiting_.end()) return;
  const auto ignored = ignored_until_.find(sender.name);
  if (ignored != ignored_until_.end() && host_.now() < ignored->second) return;
  found->second.delta = delta;
  found->second.sender = sender.name;
  Advance(std::string(found->first));
}

bool StateReceiver::OnDocument(const Source& from, const EncodedDocument& document, bool relay) {
  const Statement& head = *document.head;
  const bool from_owner = from.name == head.subject && from.boot_id == head.state->boot_id;
  const DocumentStore::Verdict verdict = store_.Judge(head, from_owner);
  if (verdict == DocumentStore::Verdict::kBehind) {
    SendHeldHeadToOwner(head.subject);
    if (!from_owner) OnHead(document.head, nullptr);
  }
  if (verdict != DocumentStore::Verdict::kNew) return false;
  std::optional<StateEntries> entries;
  // The hash is checked first, so that a forged document cannot use up its owner's limit.
  if (hasher_(document.entries) == head.state->hash) {
    if (!store_.TakeWorkToken(head.subject)) return false;
    entries = DecodeStateEntries(document.entries);
  }
  if (!entries) {
    ++host_.counters().state_rejected;
    return false;
  }
  ++host_.counters().state_fetched;
  Accept({document.head, std::make_shared<const StateEntries>(*std::move(entries)), {}}, relay);
  Advance(head.subject);
  return true;
}

void StateReceiver::OnMemberChanged(std::string_view name, const MemberEntry* member) {
  if (!member) ignored_until_.erase(std::string(name));
  Advance(name);
}

void StateReceiver::OnAck(const MemberEntry& from) {
  const DocumentStore::Record* record = store_.Find(from.name);
  if (record && record->entries && !from.Runs(record->head->state->boot_id)) {
    SendHeldHeadToOwner(from.name);
  }
}

void StateReceiver::DropSignedBy(std::span<const Hash256> certificates) {
  std::erase_if(waiting_, [certificates](const auto& entry) {
    return IsSignedByAny(*entry.second.head, certificates);
  });
}

bool StateReceiver::NeedsFetch() const {
  return std::ranges::any_of(waiting_, [](const auto& entry) { return entry.second.can_fetch; });
}

const MemberEntry* StateReceiver::TakeFetch() {
  // Only one sync runs at a time, so a dial that will probably time out goes last.
  const auto oldest = std::ranges::min_element(waiting_, {}, [this](const auto& entry) {
    const auto& [name, waiting] = entry;
    const MemberEntry* peer = host_.members().Find(waiting.sender.empty() ? name : waiting.sender);
    return std::tuple(!waiting.can_fetch, peer && peer->sync_failure_order != 0, waiting.order);
  });
  if (oldest == waiting_.end() || !oldest->second.can_fetch) return nullptr;
  const MemberEntry* owner = host_.members().FindLiving(oldest->first);
  const MemberEntry* sender = host_.members().FindLiving(std::exchange(oldest->second.sender, {}));
  oldest->second.order = next_order_++;
  if (sender && sender != owner && SupportsState(*sender)) return sender;
  waiting_.erase(oldest);
  return owner && SupportsState(*owner) ? owner : nullptr;
}

void StateReceiver::Advance(std::string_view name) {
  const auto found = waiting_.find(name);
  if (found == waiting_.end()) return;
  Waiting& waiting = found->second;
  const DocumentStore::Verdict verdict = store_.Judge(*waiting.head);
  waiting.can_fetch =
      verdict != DocumentStore::Verdict::kUnknownProcess && host_.members().FindLiving(name);
  if (verdict == DocumentStore::Verdict::kUnknownProcess) return;
  if (verdict == DocumentStore::Verdict::kBehind) {
    waiting.sender.clear();
    return SendHeldHeadToOwner(name);
  }
  if (verdict == DocumentStore::Verdict::kNew) {
    StateEntriesRef entries = Reconstruct(waiting);
    if (!entries) return;
    ++host_.counters().state_deltas;
    Accept({waiting.head, std::move(entries), std::move(waiting.delta)}, true);
  }
  waiting_.erase(found);
}

StateEntriesRef StateReceiver::Reconstruct(Waiting& waiting) {
  const std::string& name = waiting.head->subject;
  const Hash256& hash = waiting.head->state->hash;
  const DocumentStore::Record* record = store_.Find(name);
  const StateEntriesRef held = record ? record->entries : nullptr;
  if (held && record->head->state->hash == hash) {
    waiting.delta.reset();  // it has not been checked
    return store_.TakeWorkToken(name) ? held : nullptr;
  }
  if (!waiting.delta) return nullptr;
  const uint64_t base = waiting.delta->base;
  if (base != 0 && (!held || record->head->state->version < base)) return nullptr;
  if (!store_.TakeWorkToken(name)) return nullptr;
  std::optional<StateEntries> entries =
      ApplyDelta(base == 0 ? StateEntries() : *held, *waiting.delta);
  if (entries && hasher_(EncodeStateEntries(*entries)) == hash) {
    return std::make_shared<const StateEntries>(*std::move(entries));
  }
  ++host_.counters().state_rejected;
  if (!waiting.sender.empty()) ignored_until_[waiting.sender] = host_.now() + kWrongDeltaPause;
  waiting.delta.reset();
  waiting.sender.clear();
  return nullptr;
}

void StateReceiver::Accept(StateRevision revision, bool relay) {
  const Statement& head = *revision.head;
  const size_t packet_bytes = host_.options().packet_bytes_max;
  // The sender may use larger packets than this node.
  if (revision.delta &&
      kPacketOverheadBytes + WireSizeMax(head) + WireSizeMax(*revision.delta) > packet_bytes) {
    revision.delta.reset();
  }
  if (relay && !revision.delta) {
    revision.delta = MakeWholeDelta(head, *revision.entries, packet_bytes);
    const DocumentStore::Record* record = store_.Find(head.subject);
    if (!revision.delta && record && record->entries) {
      revision.delta = MakeDelta(head, *revision.entries, record->head->state->version,
                                 ChangedKeys(*record->entries, *revision.entries), packet_bytes);
    }
  }
  store_.Put(revision.head, revision.entries);
  // An owner can pad its head with unknown fields.
  if (relay && kPacketOverheadBytes + WireSizeMax(head) <= packet_bytes) gossip_.Push(revision);
}

void StateReceiver::SendHeldHeadToOwner(std::string_view name) {
  MemberEntry* owner = host_.members().FindLiving(name);
  if (!owner || !SupportsState(*owner) || !store_.TakeWorkToken(name)) return;
  host_.Send(*owner, store_.Find(name)->head);
}

}  // namespace sotto
