#include "gossip/agent/keys/keyring/local_keyring.h"

#include <algorithm>
#include <array>
#include <iterator>
#include <utility>

#include "absl/strings/str_cat.h"
#include "crypto/frame/frame_codec.h"
#include "crypto/kek/envelope.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "sotto/key_courier.h"
#include "sotto/member.h"
#include "store/files/file_rules.h"

namespace sotto {
namespace {

using absl::StatusCode;

constexpr int64_t kAckEveryMs = 60'000;
// Rows in use beyond this are somebody's, and would cost every node the opening of each.
constexpr size_t kLiveRowsMax = 4 * kStoredKeysMax;
// Looks in a row that do not find what a member has handed over.
constexpr int kMissedMax = 3;
// The same for a key that opens only: whoever still seals with it offers it again.
constexpr int kOpensOnlyLooks = 360;
constexpr size_t kRefusedMax = 64;

bool IsLive(const KeyRow& row) { return row.state != KeyState::kRemoved; }

// What a value may be to members: a wrapped one may pass, a plain one never.
std::string Passable(const std::string& value) {
  return IsWrappedKey(value) ? value : std::string();
}

}  // namespace

// ---- the ring -----------------------------------------------------------------------------------

const NodeKey* NodeKeys::Find(KeyId id) const {
  for (const NodeKey& key : keys) {
    if (key.key->id() == id) return &key;
  }
  return nullptr;
}

std::vector<ClusterKeyRef> NodeKeys::Keys() const {
  std::vector<ClusterKeyRef> out;
  for (const NodeKey& key : keys) {
    out.push_back(key.key);
    if (key.key->id() == sealing) std::swap(out.front(), out.back());
  }
  return out;
}

uint64_t NodeKeys::sealing_generation() const {
  const NodeKey* key = Find(sealing);
  return key == nullptr ? 0 : key->key->generation();
}

uint64_t NodeKeys::newest() const { return keys.empty() ? 0 : keys.front().key->generation(); }

KeyState NodeKeys::StateOf(const NodeKey& key) const {
  if (key.key->id() == sealing) return KeyState::kActive;
  return key.key->generation() > sealing_generation() ? KeyState::kPrepared : KeyState::kRetired;
}

absl::Status SelfTestKey(const ClusterKey& key) {
  const auto failed = [&key](std::string_view why) {
    return CodedError(
        StatusCode::kInternal, codes::kKeySelfTest,
        absl::StrCat("the key ", ToString(key.id()), " cannot be used: ", std::string(why)));
  };
  SOTTO_ASSIGN_OR_RETURN(const ProcessIdentityRef from,
                         ProcessIdentity::Create(key.cluster(), "a"));
  SOTTO_ASSIGN_OR_RETURN(const ProcessIdentityRef to, ProcessIdentity::Create(key.cluster(), "b"));
  SOTTO_ASSIGN_OR_RETURN(
      const ClusterKeyRef copy,
      ClusterKey::Create(key.secret().Clone(), key.cluster(), key.generation(), true));
  Keyring ring;
  SOTTO_RETURN_IF_ERROR(ring.Install(copy));
  StreamSequences sequences;
  SOTTO_ASSIGN_OR_RETURN(
      const std::unique_ptr<StreamSealer> sealer,
      StreamSealer::Create(copy, from->boot_id(), to->boot_id(), sequences.Next()));
  constexpr std::string_view kVector = "sotto key self-test";
  const std::span<const uint8_t> plain(reinterpret_cast<const uint8_t*>(kVector.data()),
                                       kVector.size());
  std::string sealed;
  SOTTO_RETURN_IF_ERROR(sealer->Seal(plain, sealed));
  const auto open = [&](const std::string& frame, std::string* out) {
    StreamOpener opener(&ring, to->boot_id(), from->boot_id());
    return opener.Open({reinterpret_cast<const uint8_t*>(frame.data()), frame.size()}, *out);
  };
  std::string opened;
  if (open(sealed, &opened) != DropReason::kNone || opened != kVector) {
    return failed("its test frame does not decrypt");
  }
  sealed.back() = static_cast<char>(sealed.back() ^ 1);
  std::string forged;
  if (open(sealed, &forged) == DropReason::kNone)
    return failed("a modified test frame was accepted");
  return absl::OkStatus();
}

// ---- the keyring --------------------------------------------------------------------------------

LocalKeyring::LocalKeyring(Options options, NodeKeys ring)
    : cluster_(std::move(options.cluster)),
      node_(std::move(options.node)),
      policy_(std::move(options.policy)),
      ring_(std::move(ring)),
      generation_seen_(policy_.generation_seen),
      removed_(std::move(options.removed)),
      lineage_(std::move(options.lineage)) {
  policy_.may_create = false;
  generation_seen_ = std::max(generation_seen_, ring_.sealing_generation());
  table_newest_ = ring_.newest();
}

NodeKeys LocalKeyring::ring() const {
  const MutexLock lock(mutex_);
  return ring_;
}

KeyPolicy LocalKeyring::policy() const {
  const MutexLock lock(mutex_);
  KeyPolicy policy = policy_;
  policy.generation_seen = generation_seen_;
  return policy;
}

std::string LocalKeyring::table_labels() const {
  const MutexLock lock(mutex_);
  return table_labels_;
}

void LocalKeyring::SetKeks(KekRingRef keks, bool accept_plain) {
  const MutexLock lock(mutex_);
  policy_.keks = std::move(keks);
  policy_.accept_plain = accept_plain;
}

uint64_t LocalKeyring::generation_seen() const {
  const MutexLock lock(mutex_);
  return generation_seen_;
}

std::map<uint64_t, KeyId> LocalKeyring::removed() const {
  const MutexLock lock(mutex_);
  return removed_;
}

void LocalKeyring::AcceptRollback() {
  const MutexLock lock(mutex_);
  generation_seen_ = 0;
  removed_.clear();
  refused_.clear();
}

void LocalKeyring::NoteTrouble(const absl::Status& status) {
  const MutexLock lock(mutex_);
  trouble_ = ErrorCode(status);
  table_counts_ = false;
}

TableRead LocalKeyring::Look(KeyTable& table) {
  absl::StatusOr<KeyRows> rows = table.Read();
  if (rows.ok()) return Judge(*std::move(rows));
  NoteTrouble(rows.status());
  TableRead look;
  look.status = rows.status();
  return look;
}

TableRead LocalKeyring::Judge(KeyRows rows) {
  TableRead look;
  look.read = true;
  const MutexLock lock(mutex_);
  table_labels_ = rows.labels;
  NodeKeys next = ring_;
  std::string trouble;
  absl::Status damage;
  look.status = JudgeRows(rows, &next, &trouble, &damage);
  // A table that was moved is no judge of what members hold.
  table_counts_ = look.status.ok() && rows.moved_to.empty();
  if (look.status.ok()) {
    const auto same = [](const NodeKey& a, const NodeKey& b) { return a.key == b.key; };
    look.ring_changed =
        next.sealing != ring_.sealing ||
        !std::equal(next.keys.begin(), next.keys.end(), ring_.keys.begin(), ring_.keys.end(), same);
    CheckJudged(next);
    NoteLineage(next);
    ring_ = std::move(next);
    OvertakeProvisional();
    CheckRing();
    table_newest_ = rows.newest();
    if (!ring_.Find(ring_.sealing)->provisional) {
      generation_seen_ = std::max(generation_seen_, ring_.sealing_generation());
    }
    look.status = CheckNotMoved(rows);
  }
  look.status.Update(damage);
  if (look.status.ok()) look.status = JudgeSystemsRow(rows, &look.external);
  trouble_ = look.status.ok() ? trouble : ErrorCode(look.status);
  look.rows = std::move(rows);
  return look;
}

bool LocalKeyring::IsRemoved(KeyId id) const {
  return std::any_of(removed_.begin(), removed_.end(),
                     [id](const auto& removed) { return removed.second == id; });
}

// Remembers the REMOVED keys. Whoever writes the table can add rows, so only keys that are older
// than the ACTIVE one or were held here count, and the id that is seen first for a generation
// stays.
void LocalKeyring::NoteRemoved(const KeyRows& rows, uint64_t active) {
  std::set<KeyId> in_use;
  for (const KeyRow& row : rows.keys) {
    if (IsLive(row)) in_use.insert(row.id);
  }
  for (const KeyRow& row : rows.keys) {
    if (IsLive(row)) continue;
    const NodeKey* held = ring_.Find(row.id);
    const bool was_held = held != nullptr && held->key->generation() == row.generation;
    if (in_use.contains(row.id)) continue;
    if (row.generation < active || was_held) removed_.emplace(row.generation, row.id);
  }
}

// The key of a row: as it is held, or opened and tested.
absl::StatusOr<NodeKey> LocalKeyring::OpenRow(const KeyRow& row) const {
  if (IsRemoved(row.id)) return Returns(row.generation, row.id);
  const NodeKey* held = ring_.Find(row.id);
  if (held != nullptr && held->key->generation() == row.generation && !held->wrapped.empty() &&
      held->wrapped == row.value) {
    return NodeKey{held->key, row.state, held->wrapped, false, 0, row.automatic};
  }
  absl::StatusOr<ClusterKeyRef> opened = KeyOfRow(row, cluster_, policy_);
  if (!opened.ok()) {
    return WithContext(opened.status(), absl::StrCat("ClusterKeys, generation ", row.generation));
  }
  ClusterKeyRef key = *std::move(opened);
  if (held != nullptr && !(held->key->secret() == key->secret())) {
    return CodedError(
        StatusCode::kAlreadyExists, codes::kKeyIdCollision,
        absl::StrCat("the cluster key of generation ", row.generation, " has the fingerprint ",
                     ToString(row.id), " of a different key that this node holds"));
  }
  if (held != nullptr && held->key->generation() == row.generation) {
    key = held->key;  // the same object: nothing has changed for the node
  } else if (held == nullptr) {
    SOTTO_RETURN_IF_ERROR(SelfTestKey(*key));
  }
  return NodeKey{std::move(key), row.state, Passable(row.value), false, 0, row.automatic};
}

// The row whose key this node seals with, unless a newer one is in use already: the ACTIVE one; or
// a PREPARED one, where the node has sealed with that before.
absl::StatusOr<const KeyRow*> LocalKeyring::BaseOf(const KeyRows& rows) const {
  if (rows.keys.empty()) {
    return CodedError(StatusCode::kNotFound, codes::kKeyTableEmpty,
                      "the table ClusterKeys has no key for this cluster");
  }
  const auto live = std::count_if(rows.keys.begin(), rows.keys.end(), IsLive);
  if (static_cast<size_t>(live) > kLiveRowsMax) {
    return CodedError(StatusCode::kDataLoss, codes::kKeyTableMalformed,
                      absl::StrCat("the database table ClusterKeys has ", live,
                                   " keys in use, but sotto keeps at most ", kStoredKeysMax));
  }
  const KeyRow* active = rows.active();
  if (active == nullptr) {
    return CodedError(StatusCode::kFailedPrecondition, codes::kKeyState,
                      "the table ClusterKeys must have exactly one ACTIVE key for this cluster");
  }
  if (IsBehind(rows, generation_seen_)) return Rollback(rows, generation_seen_);
  if (active->generation >= generation_seen_) return active;
  const KeyRow* ahead = rows.Find(generation_seen_);
  const bool is_it = (ring_.keys.empty() || ring_.Find(ahead->id) != nullptr) &&
                     OpenRow(*ahead).ok() && OpenRow(*active).ok();
  if (!is_it) return Rollback(rows, generation_seen_);
  return ahead;
}

// Where the value is damaged, a node that starts takes the copy in the Systems row. One that runs
// has its ring.
absl::StatusOr<NodeKey> LocalKeyring::OpenBase(const KeyRow& base, const KeyRows& rows,
                                               absl::Status* damage) const {
  absl::StatusOr<NodeKey> key = OpenRow(base);
  if (key.ok() || !ring_.keys.empty() || !rows.row_status.ok()) return key;
  KeyRow mirror = base;
  mirror.value = rows.value;
  const absl::StatusOr<NodeKey> second = OpenRow(mirror);
  WipeText(&mirror.value);
  if (!second.ok()) return key;
  *damage = key.status();
  return second;
}

absl::Status LocalKeyring::Returns(uint64_t generation, KeyId id) {
  return CodedError(StatusCode::kFailedPrecondition, codes::kKeyReturns,
                    absl::StrCat("the cluster key of generation ", generation, " (", ToString(id),
                                 ") was removed and cannot be used again"));
}

// Newest first, and no more than a ring holds: the oldest that neither seals nor waits goes.
absl::Status LocalKeyring::Fit(NodeKeys* ring) {
  std::sort(ring->keys.begin(), ring->keys.end(), [](const NodeKey& a, const NodeKey& b) {
    return a.key->generation() > b.key->generation();
  });
  while (ring->keys.size() > Keyring::kKeysMax) {
    const auto oldest =
        std::find_if(ring->keys.rbegin(), ring->keys.rend(), [ring](const NodeKey& key) {
          return key.state == KeyState::kRetired && key.key->id() != ring->sealing;
        });
    if (oldest == ring->keys.rend()) {
      return CodedError(
          StatusCode::kResourceExhausted, codes::kKeyRingFull,
          absl::StrCat("this node already holds ", Keyring::kKeysMax, " keys, which is the limit"));
    }
    ring->keys.erase(std::next(oldest).base());
  }
  return absl::OkStatus();
}

// What members have handed over and the table lacks stays for a few looks: a replica may be slow.
void LocalKeyring::KeepProvisional(const KeyRows& rows, NodeKeys* next) {
  for (const NodeKey& key : ring_.keys) {
    if (!key.provisional || rows.Find(key.key->id()) != nullptr) continue;
    // What stands in the table comes first.
    const bool seals = key.key->id() == ring_.sealing;
    if (next->keys.size() >= Keyring::kKeysMax && !seals) continue;
    const int missed_max = key.opens_only ? kOpensOnlyLooks : kMissedMax;
    if (!rows.moved_to.empty() || key.missed + 1 < missed_max) {
      next->keys.push_back(key);
      next->keys.back().missed += rows.moved_to.empty() ? 1 : 0;
      continue;
    }
    // A key for this host's own store may come again, for example when the disk has room.
    if (key.opens_only || key.wrapped.empty()) continue;
    if (refused_.size() >= kRefusedMax) refused_.clear();
    refused_.insert(key.key->id());
  }
  for (const KeyRow& row : rows.keys) refused_.erase(row.id);
}

uint64_t LocalKeyring::HighestNumber() const {
  uint64_t highest = std::max(lineage_.highest(), KeyLineage::kFirstNumber);
  for (const NodeKey& key : ring_.keys) highest = std::max(highest, key.number);
  return highest;
}

// Since a member's key was taken, a newer one may have come into the table.
void LocalKeyring::OvertakeProvisional() {
  KeyLineage::Rank newest;
  for (const NodeKey& key : ring_.keys) {
    if (!key.provisional) newest = std::max(newest, lineage_.RankOf(key.key->id()));
  }
  for (NodeKey& key : ring_.keys) {
    const bool waits = key.provisional && !key.opens_only && key.number != 0;
    if (waits && KeyLineage::Rank{key.number, key.key->id()} < newest) OpenOnly(&key);
  }
  Fit(&ring_).IgnoreError();  // none was added
}

absl::Status LocalKeyring::NoteMade(const ClusterKey& key) {
  const MutexLock lock(mutex_);
  const uint64_t number = HighestNumber() + 1;
  if (!lineage_.SetNumber(key.id(), number)) SOTTO_RETURN_IF_ERROR(lineage_.Add(key, number));
  ++lineage_changes_;
  if (ring_.Find(key.id()) == nullptr) drawn_ = key.id();
  return absl::OkStatus();
}

LocalKeyring::Snapshot LocalKeyring::snapshot() const {
  const MutexLock lock(mutex_);
  return {ring_, lineage_, drawn_};
}

absl::Status LocalKeyring::NoteStored(const NodeKey& taken) {
  const MutexLock lock(mutex_);
  SOTTO_RETURN_IF_ERROR(lineage_.Add(*taken.key, taken.number));
  ++lineage_changes_;
  return absl::OkStatus();
}

// What stands in the table has its place in the order of all: the one that it came with, or the
// next one where it was made here.
void LocalKeyring::NoteLineage(const NodeKeys& next) {
  for (auto key = next.keys.rbegin(); key != next.keys.rend(); ++key) {
    const KeyId id = key->key->id();
    if (drawn_ == id) drawn_.reset();
    if (key->provisional || lineage_.Knows(id)) continue;
    if (destroyed_.contains(id) && id != next.sealing) continue;
    const NodeKey* taken = ring_.Find(id);
    uint64_t number = taken == nullptr ? 0 : taken->number;
    // Without OpenSSL's help nothing passes under this key.
    if (lineage_.Add(*key->key, number).ok()) ++lineage_changes_;
  }
}

absl::Status LocalKeyring::JudgeRows(const KeyRows& rows, NodeKeys* next, std::string* trouble,
                                     absl::Status* damage) {
  SOTTO_ASSIGN_OR_RETURN(const KeyRow* const base, BaseOf(rows));
  // First this one: where it does not open, nothing of the table is followed.
  SOTTO_ASSIGN_OR_RETURN(NodeKey base_key, OpenBase(*base, rows, damage));
  NoteRemoved(rows, rows.active()->generation);
  next->keys.clear();
  next->keys.push_back(std::move(base_key));
  for (const KeyRow& row : rows.keys) {
    if (!IsLive(row) || &row == base) continue;
    if (destroyed_.contains(row.id)) {
      if (row.state == KeyState::kPrepared) *trouble = codes::kKeyReturns;
      continue;
    }
    absl::StatusOr<NodeKey> key = OpenRow(row);
    if (key.ok()) {
      next->keys.push_back(*std::move(key));
      continue;
    }
    if (trouble->empty()) *trouble = ErrorCode(key.status());
    const NodeKey* held = ring_.Find(row.id);
    if (held != nullptr && ErrorCode(key.status()) != codes::kKeyReturns)
      next->keys.push_back(*held);
  }
  KeepProvisional(rows, next);
  const NodeKey* sealing = next->Find(ring_.sealing);
  if (sealing == nullptr || sealing->key->generation() < base->generation) {
    next->sealing = base->id;
  }
  return Fit(next);
}

absl::Status LocalKeyring::JudgeSystemsRow(const KeyRows& rows, bool* external) const {
  SOTTO_RETURN_IF_ERROR(rows.row_status);
  SOTTO_ASSIGN_OR_RETURN(const SystemsKey found, KeyInSystems(rows, cluster_, policy_));
  if (found.key != nullptr && IsRemoved(found.key->id())) {
    return Returns(found.key->generation(), found.key->id());
  }
  // The ACTIVE key, or one that the leader will activate. Its text may be another: wrapped anew, or
  // not yet.
  const bool is_settled =
      found.known != nullptr && (found.known->state == KeyState::kActive || found.known->automatic);
  *external = !is_settled;
  return absl::OkStatus();
}

void LocalKeyring::NoteInstalled(std::vector<KeyId> ids) {
  const MutexLock lock(mutex_);
  installed_ = std::move(ids);
}

bool LocalKeyring::IsInstalled(const NodeKey& key) const {
  return !installed_ || std::ranges::count(*installed_, key.key->id()) > 0;
}

uint64_t LocalKeyring::NewestInstalled() const {
  const MutexLock lock(mutex_);
  NodeKeys installed = ring_;
  std::erase_if(installed.keys, [this](const NodeKey& key) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    return !IsInstalled(key);
  });
  return installed.newest();
}

KeyClaim LocalKeyring::Claim() const {
  const MutexLock lock(mutex_);
  KeyClaim claim;
  for (const NodeKey& key : ring_.keys) {
    if (!IsInstalled(key)) continue;
    // A key for this host's own store counts only once it is stored.
    if (key.opens_only || (key.provisional && (table_counts_ || key.wrapped.empty()))) continue;
    claim.held = key.key->generation();
    claim.held_id = key.key->id();
    break;
  }
  if (!ring_.keys.empty()) {
    claim.sealing = ring_.sealing_generation();
    claim.sealing_id = ring_.sealing;
  }
  claim.trouble = trouble_;
  if (policy_.keks != nullptr) {
    for (const KekRef& kek : policy_.keks->keks()) claim.keks.push_back(kek->id());
  }
  return claim;
}

bool LocalKeyring::NeedsAck(const KeyRows& rows, int64_t now_ms) const {
  const KeyMember own = Ack(now_ms);
  const KeyMember* row = rows.LookUpMember(node_).value_or(nullptr);
  return row == nullptr || row->held != own.held || row->sealing != own.sealing ||
         row->trouble != own.trouble || row->last_seen_ms + kAckEveryMs <= now_ms ||
         row->last_seen_ms > now_ms + kAckEveryMs;
}

KeyMember LocalKeyring::Ack(int64_t now_ms) const {
  const KeyClaim claim = Claim();
  KeyMember member{node_, claim.held, claim.sealing, claim.trouble, now_ms};
  // A key that a member has handed over is in no row, and its generation would say nothing here.
  const NodeKeys ring = this->ring();
  const NodeKey* sealing = ring.Find(ring.sealing);
  if (sealing != nullptr && sealing->provisional) member.sealing.reset();
  return member;
}

}  // namespace sotto
