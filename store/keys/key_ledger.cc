#include "store/keys/key_ledger.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "crypto/base64.h"
#include "crypto/pki/removal.h"
#include "gossip/base/coded_error.h"
#include "store/certificates/evicted_file.h"
#include "store/files/checked_file.h"
#include "store/files/file_rules.h"
#include "store/keys/roster.h"

namespace sotto {
namespace {

constexpr char kHeader[] = "sotto-key-history 1";
constexpr char kFileName[] = "/key-history";
// No schedule is longer. The limit keeps a member's claim from overflowing the arithmetic.
constexpr int64_t kAgeMaxMs = int64_t{100} * 365 * 86'400'000;
// A smaller difference is the time that the message took, and is not worth a write.
constexpr int64_t kAgeStepMs = 500;
constexpr size_t kDamageBytesMax = 600;

using Words = std::vector<std::string>;

Words Split(std::string_view text, char separator) {
  return absl::StrSplit(absl::string_view(text.data(), text.size()), separator, absl::SkipEmpty());
}

bool IsMissing(const absl::Status& status) { return ErrorCode(status) == "FILE_MISSING"; }

// Whether the node encrypts with this key, or may do so soon.
bool IsCurrent(const NodeKeys& ring, KeyId id) {
  const NodeKey* key = ring.Find(id);
  return key != nullptr && key->key->generation() >= ring.sealing_generation();
}

bool IsUpcoming(const KeyAgent::Snapshot& keys, KeyId id) {
  return keys.drawn == id || (id != keys.ring.sealing && IsCurrent(keys.ring, id));
}

std::set<KeyId> KnownKeys(const NodeKeys& ring, const KeyLineage& lineage) {
  const std::vector<KeyId> remembered = lineage.ids();
  std::set<KeyId> ids(remembered.begin(), remembered.end());
  for (const NodeKey& key : ring.keys) ids.insert(key.key->id());
  return ids;
}

// The keys that must go and that this node still accepts.
size_t CountStale(const KeyMarks& marks, const std::set<KeyId>& known) {
  return static_cast<size_t>(std::count_if(
      known.begin(), known.end(), [&](KeyId id) { return marks.Of(id) >= KeyMark::kLeaked; }));
}

}  // namespace

KeyLedger::KeyLedger(KeyAgent* agent, std::shared_ptr<NodeState> state)
    : agent_(agent), state_(std::move(state)) {
  if (state_ == nullptr) return;
  Load();
  CheckRecordFile();
  // A crash can come between the order to destroy a key and its removal from the table.
  has_ring_changed_ = agent_->SetDestroyed(marks_.With(KeyMark::kDestroyed));
}

// ---- marks --------------------------------------------------------------------------------------

bool KeyLedger::OnRecord(const ClusterRecord& record) {
  std::set<std::string> orders = RekeyOrders(record);
  const Orders now{orders.size(), ShortDigest(absl::StrJoin(orders, "\n"))};
  const std::lock_guard lock(mutex_);
  has_record_ = has_record_ || record.Digest() != ClusterRecord().Digest();
  bool is_new = false;
  if (orders_) {
    has_lost_record_ = false;
    is_new = !std::includes(orders_->begin(), orders_->end(), orders.begin(), orders.end());
  } else if (stored_orders_) {
    // A record that lost orders gets them again from a member, and they count as new then.
    is_new =
        now.count > 0 && now.count >= stored_orders_->count && now.digest != stored_orders_->digest;
  }
  orders_ = std::move(orders);
  stored_orders_ = now;
  if (!is_new) return false;
  const NodeKeys ring = agent_->ring();
  for (const NodeKey& key : ring.keys) Raise({key.key->id(), KeyMark::kExposed, key.number}, ring);
  CloseMarks();
  return true;
}

void KeyLedger::MarkExposed(KeyId id) {
  const std::lock_guard lock(mutex_);
  const NodeKeys ring = agent_->ring();
  if (const NodeKey* key = ring.Find(id)) Raise({id, KeyMark::kExposed, key->number}, ring);
}

void KeyLedger::MarkAllLeaked() {
  const std::lock_guard lock(mutex_);
  const NodeKeys ring = agent_->ring();
  const KeyLineage lineage = agent_->lineage();
  for (const KeyId id : KnownKeys(ring, lineage)) Raise({id, KeyMark::kLeaked}, ring);
  CloseMarks();
  // Not stored: a node restored from a backup would mark every later key of the cluster.
  is_collecting_leaks_ = true;
}

void KeyLedger::NoteUsed(KeyId id) {
  const std::lock_guard lock(mutex_);
  if (!is_collecting_leaks_) return;
  // A key that this node holds before its activation may be the replacement, so it stays unmarked.
  if (KnownKeys(agent_->ring(), agent_->lineage()).contains(id)) return;
  if (used_elsewhere_.size() >= KeyMarks::kMax) used_elsewhere_.erase(used_elsewhere_.begin());
  used_elsewhere_.insert(id);
}

bool KeyLedger::FinishLeak() {
  const std::lock_guard lock(mutex_);
  MarkLateKeys(agent_->ring());
  if (!marks_.With(KeyMark::kLeaked).empty()) return false;
  is_collecting_leaks_ = false;
  used_elsewhere_.clear();
  return true;
}

// Marks the keys that arrived after MarkAllLeaked and cannot be the replacement.
bool KeyLedger::MarkLateKeys(const NodeKeys& ring) {
  if (!is_collecting_leaks_) return false;
  bool changed = false;
  for (const NodeKey& key : ring.keys) {
    const bool is_older = key.opens_only && !key.waits;
    if (!is_older && !used_elsewhere_.contains(key.key->id())) continue;
    changed = Raise({key.key->id(), KeyMark::kLeaked, key.number}, ring) || changed;
  }
  return changed;
}

void KeyLedger::Destroy(const std::set<KeyId>& ids) {
  const std::lock_guard lock(mutex_);
  const NodeKeys ring = agent_->ring();
  // The stream that brought a key may have ended before the history.
  MarkLateKeys(ring);
  for (const KeyId id : ids) Raise({id, KeyMark::kDestroyed}, ring);
  CloseMarks();
  if (agent_->SetDestroyed(marks_.With(KeyMark::kDestroyed))) has_ring_changed_ = true;
}

bool KeyLedger::Raise(KeyMarks::Entry entry, const NodeKeys& ring) {
  if (IsCurrent(ring, entry.id)) entry.mark = std::min(entry.mark, KeyMark::kLeaked);
  entry.number = std::max(entry.number, agent_->NumberOf(entry.id));
  return marks_.Raise(entry);
}

// If the key in use has leaked, so have all older keys, including those that only this node knows.
bool KeyLedger::CloseMarks() {
  // With a ring older than the lineage, the replacement would look like a removed key.
  const KeyAgent::Snapshot keys = agent_->snapshot();
  const NodeKeys& ring = keys.ring;
  const std::set<KeyId> known = KnownKeys(ring, keys.lineage);
  bool changed = false;
  if (marks_.Of(ring.sealing) >= KeyMark::kLeaked) {
    for (const KeyId id : known) {
      if (!IsUpcoming(keys, id)) changed = Raise({id, KeyMark::kLeaked}, ring) || changed;
    }
  }
  // A flood of invented marks must not displace the orders for keys that this node has used.
  std::set<KeyId> kept = known;
  const std::map<uint64_t, KeyId> removed = agent_->removed();
  for (auto key = removed.rbegin(); key != removed.rend() && kept.size() < KeyMarks::kMax / 2;
       ++key) {
    kept.insert(key->second);
  }
  marks_.Trim(kept);
  return changed;
}

KeyMarks KeyLedger::marks() const {
  const std::lock_guard lock(mutex_);
  return marks_;
}

bool KeyLedger::ApplyToAgent() {
  const std::lock_guard lock(mutex_);
  const bool changed = agent_->SetDestroyed(marks_.With(KeyMark::kDestroyed));
  return std::exchange(has_ring_changed_, false) || changed;
}

void KeyLedger::Describe(KeyClaim* claim) const {
  const std::lock_guard lock(mutex_);
  claim->is_exposed = marks_.Of(claim->sealing_id) != KeyMark::kNone;
  claim->leak_digest = durable_leak_digest_;
  claim->stale_keys =
      std::max(durable_stale_, CountStale(marks_, KnownKeys(agent_->ring(), agent_->lineage())));
}

// ---- the age of the active key ------------------------------------------------------------------

int64_t KeyLedger::ActiveSince(const KeyRow& active, int64_t now_ms) {
  const std::lock_guard lock(mutex_);
  // The row may carry another host's clock, so it counts only for the key found at the start.
  if (!first_active_) {
    first_active_ = active.id;
    if (!active_since_.contains(active.id)) MergeAge(active.id, active.activated_ms);
  }
  MergeAge(active.id, now_ms);
  const NodeKeys ring = agent_->ring();
  std::erase_if(active_since_, [&](const auto& key) {
    return key.first != active.id && !IsCurrent(ring, key.first);
  });
  return active_since_[active.id];
}

bool KeyLedger::MergeAge(KeyId id, int64_t since_ms) {
  const auto [held, is_new] = active_since_.try_emplace(id, since_ms);
  if (!is_new && since_ms + kAgeStepMs > held->second) return false;
  held->second = since_ms;
  return true;
}

// ---- between members ----------------------------------------------------------------------------

uint64_t KeyLedger::Digest() const {
  const KeyLineage lineage = agent_->lineage();
  std::string text;
  for (const KeyId id : lineage.ids()) {
    absl::StrAppend(&text, id.value, " ", lineage.RankOf(id).number, "\n");
  }
  const std::lock_guard lock(mutex_);
  return ShortDigest(text + marks_.Text());
}

std::string KeyLedger::Export(uint64_t their_digest, int64_t now_ms) const {
  const bool differs = their_digest != Digest();
  const std::lock_guard lock(mutex_);
  const KeyAgent::Snapshot keys = agent_->snapshot();
  const NodeKeys& ring = keys.ring;
  std::string text;
  if (const auto since = active_since_.find(ring.sealing); since != active_since_.end()) {
    absl::StrAppend(&text, "age ", ToString(ring.sealing), " ",
                    std::max<int64_t>(now_ms - since->second, 0), "\n");
  }
  if (!differs) return text;
  const KeyLineage& lineage = keys.lineage;
  for (const KeyId id : lineage.ids()) {
    // The receiver gets an upcoming key by itself, and derives the secret from it.
    const bool is_shared =
        id != ring.sealing && !IsUpcoming(keys, id) && marks_.Of(id) < KeyMark::kLeaked;
    absl::StrAppend(&text, "key ", ToString(id), " ", lineage.RankOf(id).number, " ",
                    is_shared ? EncodeBase64(lineage.SecretOf(id)->secret().view()) : "-", "\n");
  }
  return text + marks_.Text();
}

bool KeyLedger::Merge(std::string_view history, int64_t now_ms) {
  const std::lock_guard lock(mutex_);
  const NodeKeys ring = agent_->ring();
  const uint64_t changes = agent_->lineage_changes();
  bool changed = !std::exchange(has_merged_, true) && !damage_.empty();
  std::vector<Words> keys;
  std::vector<KeyMarks::Entry> marks;
  for (const std::string& line : Split(history, '\n')) {
    Words words = Split(line, ' ');
    const std::optional<KeyId> id = words.size() < 3 ? std::nullopt : ParseKeyId(words[1]);
    int64_t number = 0;
    if (!id || !absl::SimpleAtoi(words[2], &number) || number < 0) continue;
    if (words[0] == "age" && IsCurrent(ring, *id)) {
      changed = MergeAge(*id, now_ms - std::min(number, kAgeMaxMs)) || changed;
    } else if (words[0] == "key" && words.size() == 4 && keys.size() < KeyLineage::kKeysMax) {
      agent_->NoteNumber(*id, static_cast<uint64_t>(number));
      keys.push_back(std::move(words));
    } else if (const auto mark = KeyMarks::ParseLine(line); mark && marks.size() < KeyMarks::kMax) {
      marks.push_back(*mark);
    }
  }
  changed = MarkLateKeys(ring) || changed;
  // A mark with a number from the future would outlast the marks of all real keys.
  const uint64_t highest = agent_->HighestKnownNumber();
  for (KeyMarks::Entry& mark : marks) {
    mark.number = std::min(mark.number, highest);
    changed = Raise(mark, ring) || changed;
  }
  for (const Words& words : keys) {
    const KeyId id = *ParseKeyId(words[1]);
    uint64_t number = 0;
    if (!absl::SimpleAtoi(words[2], &number)) continue;
    // A member sends a secret only for a key that it has replaced.
    const bool is_replaced = words[3] != "-" && !IsCurrent(ring, id);
    if (is_collecting_leaks_ && (is_replaced || used_elsewhere_.contains(id))) {
      changed = Raise({id, KeyMark::kLeaked, std::min(number, highest)}, ring) || changed;
    }
    if (std::max(marks_.Of(id), marks_.Of(ring.sealing)) >= KeyMark::kLeaked) continue;
    absl::StatusOr<SecretBytes> secret = DecodeBase64(words[3]);
    if (secret.ok()) agent_->InheritSecret(id, number, *std::move(secret));
  }
  changed = CloseMarks() || changed;
  return changed || agent_->lineage_changes() != changes;
}

// ---- on disk ------------------------------------------------------------------------------------

void KeyLedger::Load() {
  const std::string& folder = state_->folder();
  NoteDamage(state_->recovered());
  absl::Status lineage;
  const KeyLineage stored = KeyLineage::Load(folder, &lineage);
  if (lineage.ok() && stored == agent_->lineage()) {
    lineage_saved_ = agent_->lineage_changes();
  }
  const absl::StatusOr<std::string> body = ReadCheckedFile(folder + kFileName, kHeader);
  if (body.ok()) {
    // A first start writes an empty history, and may crash before it writes the roster.
    had_history_ = !body->empty();
    on_disk_ = *body;
    for (const std::string& line : Split(*body, '\n')) ParseStored(line);
    NoteDamage(lineage);
    return;
  }
  // A new host has none of the three files, and `sotto join` removes them from one that rejoins.
  if (IsMissing(body.status()) && IsMissing(lineage) && !Roster::Exists(folder)) {
    on_disk_ = "none";  // Save must write even an empty history, because the roster implies one.
    return;
  }
  stored_orders_ = Orders();
  NoteDamage(lineage);
  // Earlier releases wrote neither this file nor the roster.
  if (!IsMissing(body.status()) || Roster::Exists(folder)) NoteDamage(body.status());
}

void KeyLedger::CheckRecordFile() {
  absl::Status problem;
  const std::string lines = ReadEvicted(state_->folder(), &problem);
  if (problem.ok() || (IsMissing(problem) && !has_record_)) return;
  NoteDamage(problem);
  has_lost_record_ = true;
  // The damage is on disk before the file looks whole again.
  if (!Save().ok()) return;
  WriteEvicted(state_->folder(), lines.substr(0, lines.rfind('\n') + 1)).IgnoreError();
}

void KeyLedger::ParseStored(const std::string& line) {
  const Words words = Split(line, ' ');
  if (const std::optional<KeyMarks::Entry> mark = KeyMarks::ParseLine(line)) marks_.Raise(*mark);
  if (line == "has-record") has_record_ = true;
  if (line == "lost-record") has_lost_record_ = true;
  if (line.starts_with("damage ")) damage_ = line.substr(sizeof("damage ") - 1);
  if (words.size() != 3) return;
  Orders orders;
  if (words[0] == "orders" && absl::SimpleAtoi(words[1], &orders.count) &&
      absl::SimpleAtoi(words[2], &orders.digest)) {
    stored_orders_ = orders;
  }
  int64_t since_ms = 0;
  const std::optional<KeyId> id = ParseKeyId(words[1]);
  if (words[0] == "active" && id && absl::SimpleAtoi(words[2], &since_ms)) {
    active_since_[*id] = since_ms;
  }
}

std::string KeyLedger::Format() const {
  std::string text;
  if (stored_orders_) {
    absl::StrAppend(&text, "orders ", stored_orders_->count, " ", stored_orders_->digest, "\n");
  }
  if (has_record_) text += "has-record\n";
  if (has_lost_record_) text += "lost-record\n";
  if (!damage_.empty() && is_damage_stored_) absl::StrAppend(&text, "damage ", damage_, "\n");
  for (const auto& [id, since_ms] : active_since_) {
    absl::StrAppend(&text, "active ", ToString(id), " ", since_ms, "\n");
  }
  return text + marks_.Text();
}

absl::Status KeyLedger::Save() {
  const std::lock_guard saving(save_mutex_);
  std::unique_lock lock(mutex_);
  const std::string text = Format();
  const KeyMarks marks = marks_;
  const uint64_t changes = agent_->lineage_changes();
  const KeyLineage lineage = agent_->lineage();
  const size_t stale = CountStale(marks, KnownKeys(agent_->ring(), lineage));
  lock.unlock();
  absl::Status status;
  if (state_ != nullptr) {
    status = state_->RaiseKeyGenerationTo(agent_->generation_seen());
    status.Update(state_->AddRemovedKeys(agent_->removed()));
  }
  if (state_ != nullptr && changes != lineage_saved_) {
    std::string secrets = lineage.Format();
    const absl::Status saved = KeyLineage::Save(state_->folder(), secrets);
    WipeText(&secrets);
    if (saved.ok()) lineage_saved_ = changes;
    status.Update(saved);
  }
  if (state_ != nullptr && text != on_disk_) {
    const absl::Status saved = WriteCheckedFile(state_->folder() + kFileName, kHeader, text, 0600);
    if (saved.ok()) on_disk_ = text;
    status.Update(saved);
  }
  if (!status.ok()) return status;
  lock.lock();
  durable_leak_digest_ = marks.LeakDigest();
  durable_stale_ = stale;
  return status;
}

absl::Status KeyLedger::damage() const {
  const std::lock_guard lock(mutex_);
  if (damage_.empty()) return absl::OkStatus();
  return CodedError(absl::StatusCode::kDataLoss, "STATE_CORRUPT", damage_);
}

void KeyLedger::NoteDamage(const absl::Status& problem) {
  const std::string text = absl::StrReplaceAll(problem.message(), {{"\n", " "}});
  const std::lock_guard lock(mutex_);
  if (text.empty() || damage_.size() > kDamageBytesMax) return;
  if (damage_.find(text) != std::string::npos) return;
  absl::StrAppend(&damage_, damage_.empty() ? "" : "; ", text);
}

void KeyLedger::OnCaughtUp(bool is_alone) {
  const std::lock_guard lock(mutex_);
  is_damage_stored_ = !is_alone;
  if (has_merged_) damage_.clear();
  if (has_merged_ || is_alone) has_lost_record_ = false;
}

bool KeyLedger::has_lost_record() const {
  const std::lock_guard lock(mutex_);
  return has_lost_record_;
}

}  // namespace sotto
