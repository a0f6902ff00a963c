#include "gossip/agent/keys/revocation/key_ledger.h"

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
#include "crypto/secure_random.h"
#include "gossip/agent/certs/evicted_file.h"
#include "gossip/agent/hosts/roster.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"
#include "store/files/state_directory.h"

namespace sotto {
namespace {

// No schedule is longer. The limit keeps a member's claim from overflowing the arithmetic.
constexpr int64_t kAgeMaxMs = int64_t{100} * 365 * 86'400'000;
// A smaller difference is the time that the message took, and is not worth a write.
constexpr int64_t kAgeStepMs = 500;
constexpr size_t kDamageBytesMax = 600;
// The labels of this many keys fit into a preamble.
constexpr size_t kPreambleLabelsMax = 8;

using Words = std::vector<std::string>;

Words Split(std::string_view text, char separator) {
  return absl::StrSplit(absl::string_view(text.data(), text.size()), separator, absl::SkipEmpty());
}

bool IsMissing(const absl::Status& status) { return ErrorCode(status) == codes::kFileMissing; }

// Whether the node encrypts with this key, or may do so soon.
bool IsCurrent(const NodeKeys& ring, KeyId id) {
  const NodeKey* key = ring.Find(id);
  return key != nullptr && key->key->generation() >= ring.sealing_generation();
}

bool IsUpcoming(const LocalKeyring::Snapshot& keys, KeyId id) {
  return keys.drawn == id || (id != keys.ring.sealing && IsCurrent(keys.ring, id));
}

std::set<KeyId> KnownKeys(const NodeKeys& ring, const KeyLineage& lineage) {
  const std::vector<KeyId> remembered = lineage.ids();
  std::set<KeyId> ids(remembered.begin(), remembered.end());
  for (const NodeKey& key : ring.keys) ids.insert(key.key->id());
  return ids;
}

LabelSecrets SecretsOf(const LocalKeyring::Snapshot& keys, bool with_former) {
  LabelSecrets secrets;
  for (const KeyId id : keys.lineage.ids()) {
    if (with_former) secrets[id] = keys.lineage.SecretOf(id);
  }
  // The lineage may have a false secret from a member, so the key itself counts.
  for (const NodeKey& key : keys.ring.keys)
    secrets[key.key->id()] = HandOverSecret(*key.key).value_or(nullptr);
  return secrets;
}

}  // namespace

KeyLedger::KeyLedger(LocalKeyring* keyring, std::shared_ptr<NodeState> state)
    : keyring_(keyring), state_(std::move(state)) {
  if (state_ == nullptr) return;
  Load();
  CheckRecordFile();
  // A crash can come between the order to destroy a key and its removal from the table.
  DropDestroyed();
}

// ---- orders -------------------------------------------------------------------------------------

bool KeyLedger::OnRecord(const ClusterRecord& record) {
  EvictionOrders now;
  for (const Removal& removal : Removals(record)) {
    if (removal.rekey == 0) continue;
    now.lines.insert(record.evictions().LineOf(removal.name));
    now.lines.insert(record.LineOf(ClusterRecord::kRemovalKind, removal.name));
  }
  if (!now.lines.empty()) now.digest = ShortDigest(absl::StrJoin(RekeyOrders(record), "\n"));
  const MutexLock lock(mutex_);
  has_record_ = has_record_ || record.Digest() != ClusterRecord().Digest();
  const bool is_new = now.digest != labels_.evictions;
  if (std::exchange(has_seen_record_, true)) {
    has_new_evictions_ |= is_new;
    has_lost_record_ = false;
  } else {
    has_lost_evictions_ = is_new && labels_.evictions != 0;
  }
  labels_.SetEvictions(now.digest);
  if (now.lines != evictions_->lines) evictions_ = std::make_shared<EvictionOrders>(std::move(now));
  return is_new;
}

KeyLedger::EvictionOrdersRef KeyLedger::evictions() const {
  const MutexLock lock(mutex_);
  return evictions_;
}

absl::Status KeyLedger::AddLeak(std::set<std::string> lock_out, int64_t now_ms) {
  SOTTO_ASSIGN_OR_RETURN(const uint64_t random, RandomSeed64());
  std::erase_if(lock_out, [](const std::string& name) { return !IsValidMemberName(name); });
  const MutexLock lock(mutex_);
  consent_ = {labels_.AddLeak(now_ms, random), std::move(lock_out)};
  // Members confirm the destruction with a digest of their marks.
  const LocalKeyring::Snapshot keys = keyring_->snapshot();
  for (const KeyId id : KnownKeys(keys.ring, keys.lineage))
    Raise({id, KeyMark::kLeaked}, keys.ring);
  CloseMarks();
  return absl::OkStatus();
}

std::optional<std::set<std::string>> KeyLedger::LockOutConsent() const {
  const MutexLock lock(mutex_);
  if (!consent_ || !labels_.OpenLeaks().contains(consent_->leak)) return std::nullopt;
  return consent_->lock_out;
}

void KeyLedger::CloseLeaks(const std::set<LeakId>& leaks) {
  const MutexLock lock(mutex_);
  for (auto& [leak, is_closed] : labels_.leaks) is_closed = is_closed || leaks.contains(leak);
  DropDestroyed();
}

// ---- keys ---------------------------------------------------------------------------------------

KeyMark KeyLedger::Verdict(KeyId id) const {
  const MutexLock lock(mutex_);
  return VerdictIn(keyring_->ring(), id);
}

KeyMark KeyLedger::VerdictIn(const NodeKeys& ring, KeyId id) const {
  const KeyMark verdict = std::max(labels_.Judge(id), marks_.Of(id));
  return id == ring.sealing ? std::min(verdict, KeyMark::kLeaked) : verdict;
}

// The keys of the ring and the lineage that have this verdict or a worse one.
std::set<KeyId> KeyLedger::KeysFrom(KeyMark verdict, const LocalKeyring::Snapshot& keys) const {
  std::set<KeyId> ids = KnownKeys(keys.ring, keys.lineage);
  std::erase_if(ids, [&](KeyId id) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    return VerdictIn(keys.ring, id) < verdict;
  });
  return ids;
}

std::set<KeyId> KeyLedger::Leaked() const {
  const MutexLock lock(mutex_);
  const LocalKeyring::Snapshot keys = keyring_->snapshot();
  std::set<KeyId> ids = KeysFrom(KeyMark::kLeaked, keys);
  std::erase_if(ids, [&](KeyId id) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    return VerdictIn(keys.ring, id) != KeyMark::kLeaked;
  });
  // Members that have the key's label still accept it, even if this node does not.
  ids.merge(marks_.With(KeyMark::kLeaked));
  return ids;
}

bool KeyLedger::HasLeak() const { return !labels().OpenLeaks().empty() || !Leaked().empty(); }

KeyLabels KeyLedger::labels() const {
  const MutexLock lock(mutex_);
  return labels_;
}

void KeyLedger::LabelNew(KeyId id) {
  const MutexLock lock(mutex_);
  if (labels_.has_orders()) labels_.keys[id] = labels_.FreshLabel();
}

void KeyLedger::MergeTable(const KeyLabels& labels, std::set<KeyId> ids, int64_t now_ms) {
  const MutexLock lock(mutex_);
  labels_.Merge(labels, now_ms);
  table_keys_ = std::move(ids);
}

void KeyLedger::NoteRowKey(KeyId id) {
  const MutexLock lock(mutex_);
  if (!labels_.has_orders()) return;
  const KeyHistory::RowKey now{id, ShortDigest(EncodeLabels(labels_.For({})))};
  if (row_key_ && row_key_->orders == now.orders) {
    if (row_key_->id != id) labels_.keys.try_emplace(id, labels_.FreshLabel());
    return;
  }
  row_key_ = now;
  // Keys that exist now are listed, so that a restored row cannot pass for a new key.
  labels_.keys.try_emplace(id);
  for (const KeyId known : KnownKeys(keyring_->ring(), keyring_->lineage()))
    labels_.keys.try_emplace(known);
}

void KeyLedger::MarkExposed(KeyId id) {
  const MutexLock lock(mutex_);
  const NodeKeys ring = keyring_->ring();
  if (const NodeKey* key = ring.Find(id)) Raise({id, KeyMark::kExposed, key->number}, ring);
}

void KeyLedger::Destroy(const std::set<KeyId>& ids) {
  const MutexLock lock(mutex_);
  const NodeKeys ring = keyring_->ring();
  for (const KeyId id : ids) Raise({id, KeyMark::kDestroyed}, ring);
  CloseMarks();
  DropDestroyed();
}

void KeyLedger::DropDestroyed() {
  const LocalKeyring::Snapshot keys = keyring_->snapshot();
  std::set<KeyId> ids = KnownKeys(keys.ring, keys.lineage);
  ids.insert(table_keys_.begin(), table_keys_.end());
  if (labels_.keys.size() > KeyLabels::kKeysMax) labels_ = labels_.For(ids);
  ids.merge(marks_.With(KeyMark::kDestroyed));
  std::erase_if(ids, [&](KeyId id) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    return VerdictIn(keys.ring, id) != KeyMark::kDestroyed;
  });
  if (keyring_->SetDestroyed(std::move(ids))) has_ring_changed_ = true;
}

bool KeyLedger::Raise(KeyMarks::Entry entry, const NodeKeys& ring) {
  if (IsCurrent(ring, entry.id)) entry.mark = std::min(entry.mark, KeyMark::kLeaked);
  entry.number = std::max(entry.number, keyring_->NumberOf(entry.id));
  return marks_.Raise(entry);
}

// A mark can arrive without an order. If the key in use is marked as leaked, all older keys have
// leaked too, including those that only this node knows.
bool KeyLedger::CloseMarks() {
  // With a ring older than the lineage, the replacement would look like a removed key.
  const LocalKeyring::Snapshot keys = keyring_->snapshot();
  const NodeKeys& ring = keys.ring;
  const std::set<KeyId> known = KnownKeys(ring, keys.lineage);
  bool changed = false;
  if (marks_.Of(ring.sealing) >= KeyMark::kLeaked &&
      labels_.Judge(ring.sealing) < KeyMark::kLeaked) {
    for (const KeyId id : known) {
      if (!IsUpcoming(keys, id)) changed = Raise({id, KeyMark::kLeaked}, ring) || changed;
    }
  }
  // A flood of invented marks must not displace the orders for keys that this node has used.
  std::set<KeyId> kept = known;
  const std::map<uint64_t, KeyId> removed = keyring_->removed();
  for (auto key = removed.rbegin(); key != removed.rend() && kept.size() < KeyMarks::kMax / 2;
       ++key) {
    kept.insert(key->second);
  }
  marks_.Trim(kept);
  return changed;
}

KeyMarks KeyLedger::marks() const {
  const MutexLock lock(mutex_);
  return marks_;
}

bool KeyLedger::ApplyToKeyring() {
  const MutexLock lock(mutex_);
  DropDestroyed();
  return std::exchange(has_ring_changed_, false);
}

void KeyLedger::Describe(KeyClaim* claim) const {
  const MutexLock lock(mutex_);
  const LocalKeyring::Snapshot keys = keyring_->snapshot();
  claim->is_exposed = VerdictIn(keys.ring, claim->sealing_id) != KeyMark::kNone;
  claim->leak_digest = durable_leak_digest_;
  claim->orders_digest = durable_orders_digest_;
  claim->stale_keys = std::max(durable_stale_, KeysFrom(KeyMark::kLeaked, keys).size());
}

// ---- the age of the active key ------------------------------------------------------------------

int64_t KeyLedger::ActiveSince(const KeyRow& active, int64_t now_ms) {
  const MutexLock lock(mutex_);
  // The row may carry another host's clock, so it counts only for the key found at the start.
  if (!first_active_) {
    first_active_ = active.id;
    if (!active_since_.contains(active.id)) MergeAge(active.id, active.activated_ms);
  }
  MergeAge(active.id, now_ms);
  const NodeKeys ring = keyring_->ring();
  std::erase_if(active_since_, [&](const auto& key) {
    return key.first != active.id && !IsCurrent(ring, key.first);
  });
  return active_since_[active.id];
}

std::optional<int64_t> KeyLedger::KnownActiveSince(KeyId id) const {
  const MutexLock lock(mutex_);
  const auto since = active_since_.find(id);
  return since == active_since_.end() ? std::nullopt : std::optional(since->second);
}

bool KeyLedger::MergeAge(KeyId id, int64_t since_ms) {
  const auto [held, is_new] = active_since_.try_emplace(id, since_ms);
  if (!is_new && since_ms + kAgeStepMs > held->second) return false;
  held->second = since_ms;
  return true;
}

// ---- what this node has seen in the database ----------------------------------------------------

std::map<std::string, int64_t> KeyLedger::shared_rows() const {
  const MutexLock lock(mutex_);
  return shared_rows_;
}

void KeyLedger::SetSharedRows(std::map<std::string, int64_t> reports) {
  const MutexLock lock(mutex_);
  shared_rows_ = std::move(reports);
}

std::map<std::string, KeyLedger::EvictedRow> KeyLedger::evicted_rows() const {
  const MutexLock lock(mutex_);
  return evicted_rows_;
}

void KeyLedger::SetEvictedRows(std::map<std::string, EvictedRow> rows) {
  const MutexLock lock(mutex_);
  evicted_rows_ = std::move(rows);
}

// ---- between members ----------------------------------------------------------------------------

std::string KeyLedger::ExportLabels() const {
  const MutexLock lock(mutex_);
  if (!labels_.has_orders()) return EncodeLabels({});
  const LocalKeyring::Snapshot keys = keyring_->snapshot();
  std::set<KeyId> ids = {keys.ring.sealing};
  for (const NodeKey& key : keys.ring.keys) {
    if (ids.size() < kPreambleLabelsMax && keyring_->MayPass(key.key->id()))
      ids.insert(key.key->id());
  }
  return EncodeLabels(labels_.For(ids), SecretsOf(keys, /*with_former=*/false));
}

bool KeyLedger::MergeLabels(std::string_view labels, int64_t now_ms) {
  const MutexLock lock(mutex_);
  if (!KeyLabels(labels_).Merge(DecodeLabels(labels), now_ms)) return false;  // nothing to verify
  // Without a KEK, the secret of a former key proves membership, because it obtains the newest key.
  const LabelSecrets secrets = SecretsOf(keyring_->snapshot(), keyring_->policy().keks == nullptr);
  return labels_.Merge(VerifyLabels(labels, secrets), now_ms);
}

absl::Status KeyLedger::Take(std::string_view wrapped, std::string_view labels, int64_t now_ms) {
  const MutexLock lock(mutex_);
  const auto admit = [&](const ClusterKey& key)
                         ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) -> absl::Status {
    SOTTO_ASSIGN_OR_RETURN(const KekRef secret, HandOverSecret(key));
    // An earlier label may belong to another key with this fingerprint.
    labels_.keys.erase(key.id());
    labels_.Merge(VerifyLabels(labels, {{key.id(), secret}}), now_ms);
    if (labels_.Judge(key.id()) != KeyMark::kDestroyed) return absl::OkStatus();
    return CodedError(absl::StatusCode::kFailedPrecondition, codes::kKeyReturns,
                      absl::StrCat("a member offered the key ", ToString(key.id()),
                                   ", which may be older than the last `sotto keys rotate --now`"));
  };
  const absl::Status status = keyring_->Take(wrapped, admit);
  DropDestroyed();
  return status;
}

uint64_t KeyLedger::Digest() const {
  const KeyLineage lineage = keyring_->lineage();
  std::string text;
  for (const KeyId id : lineage.ids()) {
    absl::StrAppend(&text, id.value, " ", lineage.RankOf(id).number, "\n");
  }
  const MutexLock lock(mutex_);
  return ShortDigest(text + marks_.Text() + LabelsLine(labels_.For(KnownKeys({}, lineage))));
}

std::string KeyLedger::Export(uint64_t their_digest, int64_t now_ms) const {
  const bool differs = their_digest != Digest();
  const MutexLock lock(mutex_);
  const LocalKeyring::Snapshot keys = keyring_->snapshot();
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
        id != ring.sealing && !IsUpcoming(keys, id) && VerdictIn(ring, id) < KeyMark::kDestroyed;
    absl::StrAppend(&text, "key ", ToString(id), " ", lineage.RankOf(id).number, " ",
                    is_shared ? EncodeBase64(lineage.SecretOf(id)->secret().view()) : "-", "\n");
  }
  if (labels_.has_orders())
    text +=
        LabelsLine(labels_.For(KnownKeys(ring, lineage)), SecretsOf(keys, /*with_former=*/true));
  return text + marks_.Text();
}

bool KeyLedger::Merge(std::string_view history, int64_t now_ms) {
  const MutexLock lock(mutex_);
  const NodeKeys ring = keyring_->ring();
  const uint64_t changes = keyring_->lineage_changes();
  bool changed = !std::exchange(has_merged_, true) && !damage_.empty();
  std::vector<Words> keys;
  std::vector<KeyMarks::Entry> marks;
  std::string labels;
  for (const std::string& line : Split(history, '\n')) {
    Words words = Split(line, ' ');
    if (ParseLabelsLine(words, &labels)) continue;
    const std::optional<KeyId> id = words.size() < 3 ? std::nullopt : ParseKeyId(words[1]);
    int64_t number = 0;
    if (!id || !absl::SimpleAtoi(words[2], &number) || number < 0) continue;
    if (words[0] == "age" && IsCurrent(ring, *id)) {
      changed = MergeAge(*id, now_ms - std::min(number, kAgeMaxMs)) || changed;
    } else if (words[0] == "key" && words.size() == 4 && keys.size() < KeyLineage::kKeysMax) {
      keyring_->NoteNumber(*id, static_cast<uint64_t>(number));
      keys.push_back(std::move(words));
    } else if (const auto mark = KeyMarks::ParseLine(line); mark && marks.size() < KeyMarks::kMax) {
      marks.push_back(*mark);
    }
  }
  // A mark with a number from the future would outlast the marks of all real keys.
  const uint64_t highest = keyring_->HighestKnownNumber();
  for (KeyMarks::Entry& mark : marks) {
    mark.number = std::min(mark.number, highest);
    changed = Raise(mark, ring) || changed;
  }
  changed = MergeSecrets(keys, labels, now_ms) || changed;
  changed = CloseMarks() || changed;
  return changed || keyring_->lineage_changes() != changes;
}

// `keys`: the lines "key FINGERPRINT NUMBER SECRET". A host that is down needs even a leaked
// secret, until its order closes.
bool KeyLedger::MergeSecrets(const std::vector<Words>& keys, std::string_view labels,
                             int64_t now_ms) {
  const LocalKeyring::Snapshot own = keyring_->snapshot();
  LabelSecrets sent;
  for (const Words& words : keys) {
    absl::StatusOr<SecretBytes> bytes = DecodeBase64(words[3]);
    if (!bytes.ok()) continue;
    const absl::StatusOr<KekRef> secret = Kek::Create(*std::move(bytes), /*allow_weak=*/true);
    if (secret.ok()) sent.emplace(*ParseKeyId(words[1]), *secret);
  }
  bool changed = false;
  if (KeyLabels(labels_).Merge(DecodeLabels(labels), now_ms)) {
    LabelSecrets secrets = SecretsOf(own, /*with_former=*/true);
    secrets.insert(sent.begin(), sent.end());
    changed = labels_.Merge(VerifyLabels(labels, secrets), now_ms);
  }
  for (const Words& words : keys) {
    const KeyId id = *ParseKeyId(words[1]);
    uint64_t number = 0;
    if (!sent.contains(id) || !absl::SimpleAtoi(words[2], &number)) continue;
    if (VerdictIn(own.ring, id) == KeyMark::kDestroyed) continue;
    keyring_->InheritSecret(id, number, sent[id]->secret().Clone());
  }
  return changed;
}

// ---- on disk ------------------------------------------------------------------------------------

KeyHistory ReadKeyHistory(const std::string& state_dir) {
  return ParseKeyHistory(StateDirectory(state_dir).Read(StateFile::kKeyHistory).value_or(""));
}

void KeyLedger::Load() {
  const MutexLock saving(save_mutex_);
  const std::string& folder = state_->folder();
  NoteDamage(state_->recovered());
  absl::Status lineage;
  const KeyLineage stored = KeyLineage::Load(folder, &lineage);
  if (lineage.ok() && stored == keyring_->lineage()) {
    lineage_saved_ = keyring_->lineage_changes();
  }
  const absl::StatusOr<std::string> body = StateDirectory(folder).Read(StateFile::kKeyHistory);
  if (body.ok()) {
    // A first start writes an empty history, and may crash before it writes the roster.
    had_history_ = !body->empty();
    on_disk_ = *body;
    Restore(ParseKeyHistory(*body));
    NoteDamage(lineage);
    return;
  }
  NoteDamage(StateDirectory(folder).CheckNotLost(StateFile::kKeyHistory));
  // A new host has none of the three files, and `sotto join` removes them from one that rejoins.
  if (IsMissing(body.status()) && IsMissing(lineage) && !Roster::Exists(folder)) {
    on_disk_ = "none";  // Save must write even an empty history, because the roster implies one.
    return;
  }
  NoteDamage(lineage);
  // Earlier releases wrote neither this file nor the roster.
  if (!IsMissing(body.status()) || Roster::Exists(folder)) NoteDamage(body.status());
}

void KeyLedger::CheckRecordFile() {
  absl::Status problem;
  const std::string lines = ReadEvicted(state_->folder(), &problem);
  {
    const MutexLock lock(mutex_);
    const bool had_record =
        has_record_ || StateDirectory(state_->folder()).HasLost(StateFile::kEvicted);
    if (problem.ok() || (IsMissing(problem) && !had_record)) return;
    has_lost_record_ = true;
  }
  NoteDamage(problem);
  // The damage is on disk before the file looks whole again.
  if (!Save().ok()) return;
  WriteEvicted(state_->folder(), lines.substr(0, lines.rfind('\n') + 1)).IgnoreError();
}

void KeyLedger::Restore(KeyHistory history) {
  const MutexLock lock(mutex_);
  labels_ = std::move(history.labels);
  consent_ = std::move(history.consent);
  row_key_ = history.row_key;
  evicted_rows_ = std::move(history.evicted_rows);
  shared_rows_ = std::move(history.shared_rows);
  has_own_row_ = history.has_own_row;
  has_other_program_ = history.has_other_program;
  has_record_ = history.has_record;
  has_lost_record_ = history.has_lost_record;
  if (!history.damage.empty()) damage_ = std::move(history.damage);  // Load may have noted some
  active_since_ = std::move(history.active_since);
  marks_ = std::move(history.marks);
}

KeyHistory KeyLedger::HistoryToStore() const {
  const bool is_consent_open = consent_ && labels_.OpenLeaks().contains(consent_->leak);
  return {.labels = labels_,
          .has_run = has_seen_record_ || had_history_,
          .consent = is_consent_open ? consent_ : std::nullopt,
          .row_key = row_key_,
          .evicted_rows = evicted_rows_,
          .shared_rows = shared_rows_,
          .has_own_row = has_own_row_,
          .has_other_program = has_other_program_,
          .has_record = has_record_,
          .has_lost_record = has_lost_record_,
          .damage = is_damage_stored_ ? damage_ : "",
          .active_since = active_since_,
          .marks = marks_};
}

KeyLedger::Unsaved KeyLedger::CopyForSave() const {
  const MutexLock lock(mutex_);
  // The count is read first, so a change between the two reads is saved again.
  const uint64_t changes = keyring_->lineage_changes();
  const LocalKeyring::Snapshot keys = keyring_->snapshot();
  return {.text = FormatKeyHistory(HistoryToStore()),
          .lineage_changes = changes,
          .lineage = keys.lineage,
          .leak_digest = marks_.LeakDigest(),
          .orders_digest = labels_.LeakDigest(),
          .stale_keys = KeysFrom(KeyMark::kLeaked, keys).size()};
}

absl::Status KeyLedger::Save() {
  const MutexLock saving(save_mutex_);
  const Unsaved now = CopyForSave();
  absl::Status status;
  if (state_ != nullptr) {
    status = state_->RaiseKeyGenerationTo(keyring_->generation_seen());
    status.Update(state_->AddRemovedKeys(keyring_->removed()));
  }
  if (state_ != nullptr && now.lineage_changes != lineage_saved_) {
    std::string secrets = now.lineage.Format();
    const absl::Status saved = KeyLineage::Save(state_->folder(), secrets);
    WipeText(&secrets);
    if (saved.ok()) lineage_saved_ = now.lineage_changes;
    status.Update(saved);
  }
  if (state_ != nullptr && now.text != on_disk_) {
    const absl::Status saved =
        StateDirectory(state_->folder()).Write(StateFile::kKeyHistory, now.text);
    if (saved.ok()) on_disk_ = now.text;
    status.Update(saved);
  }
  if (!status.ok()) return status;
  const MutexLock lock(mutex_);
  durable_leak_digest_ = now.leak_digest;
  durable_stale_ = now.stale_keys;
  durable_orders_digest_ = now.orders_digest;
  return status;
}

absl::Status KeyLedger::damage() const {
  const MutexLock lock(mutex_);
  if (damage_.empty()) return absl::OkStatus();
  return CodedError(absl::StatusCode::kDataLoss, codes::kStateCorrupt, damage_);
}

void KeyLedger::NoteDamage(const absl::Status& problem) {
  const std::string text = absl::StrReplaceAll(problem.message(), {{"\n", " "}});
  const MutexLock lock(mutex_);
  if (text.empty() || damage_.size() > kDamageBytesMax) return;
  if (damage_.find(text) != std::string::npos) return;
  absl::StrAppend(&damage_, damage_.empty() ? "" : "; ", text);
}

void KeyLedger::OnCaughtUp(bool is_alone) {
  const MutexLock lock(mutex_);
  is_damage_stored_ = !is_alone;
  if (has_merged_) damage_.clear();
  if (has_merged_ || is_alone) has_lost_record_ = false;
}

bool KeyLedger::has_lost_evictions() const {
  const MutexLock lock(mutex_);
  return has_lost_evictions_;
}

bool KeyLedger::has_new_evictions() const {
  const MutexLock lock(mutex_);
  return has_new_evictions_;
}

bool KeyLedger::has_lost_record() const {
  const MutexLock lock(mutex_);
  return has_lost_record_;
}

}  // namespace sotto
