// The LocalKeyring methods that transfer keys between members.
#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "crypto/kek/envelope.h"
#include "crypto/secure_random.h"
#include "gossip/agent/keys/exchange/passed_key.h"
#include "gossip/agent/keys/keyring/local_keyring.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

using absl::StatusCode;

// How far a received key's number may be ahead. This exceeds any real number of rotations, but
// keeps a member from exhausting the number range.
constexpr uint64_t kNumberAheadMax = 1'000'000;

}  // namespace

std::string LocalKeyring::Offer(KeyId id) const {
  const MutexLock lock(mutex_);
  const NodeKey* key = ring_.Find(id);
  return key == nullptr || key->opens_only || !MayLeave(*key) ? std::string() : key->wrapped;
}

// A key may be sent if it is not older than the active key, or other members still encrypt with it.
bool LocalKeyring::MayLeave(const NodeKey& key) const {
  if (key.opens_only) return true;
  return key.key->generation() >= ring_.sealing_generation() && !(key.provisional && table_counts_);
}

absl::Status LocalKeyring::CheckTaken(const ClusterKey& key, bool* held) const {
  if (IsRemoved(key.id()) || destroyed_.contains(key.id())) {
    return Returns(key.generation(), key.id());
  }
  if (const NodeKey* own = ring_.Find(key.id())) {
    *held = own->key->secret() == key.secret();
    if (*held) return absl::OkStatus();
    return CodedError(StatusCode::kAlreadyExists, codes::kKeyIdCollision,
                      absl::StrCat("a member offered a cluster key that differs from this node's "
                                   "key with the same fingerprint ",
                                   ToString(key.id())));
  }
  if (!refused_.contains(key.id())) return absl::OkStatus();
  return CodedError(StatusCode::kFailedPrecondition, codes::kKeyNotInStore,
                    absl::StrCat("a member offered the key ", ToString(key.id()),
                                 ", which is not in this node's database"));
}

absl::Status LocalKeyring::Take(std::string_view wrapped, const Admit& admit) {
  const MutexLock lock(mutex_);
  if (IsPassedKey(wrapped)) return TakePassed(wrapped, admit);
  if (!IsWrappedKey(wrapped)) {
    return CodedError(StatusCode::kFailedPrecondition, codes::kKeyPlainRefused,
                      "a member offered an unencrypted key");
  }
  SOTTO_ASSIGN_OR_RETURN(ClusterKeyRef key, UnwrapKey(wrapped, cluster_, policy_.keks.get(),
                                                      {.allow_weak = policy_.allow_weak}));
  bool held = false;
  const absl::Status usable = CheckTaken(*key, &held);
  if (held || (!usable.ok() && ErrorCode(usable) != codes::kKeyNotInStore)) return usable;
  if (key->generation() <= ring_.sealing_generation()) {
    return CodedError(
        StatusCode::kFailedPrecondition, codes::kKeyRollback,
        absl::StrCat("a member offered a cluster key of generation ", key->generation(),
                     ", but this node already encrypts with a key at least as new, generation ",
                     ring_.sealing_generation()));
  }
  if (key->generation() > table_newest_ + kTakenAheadMax) {
    return CodedError(
        StatusCode::kFailedPrecondition, codes::kKeyAhead,
        absl::StrCat("a member offered a cluster key of generation ", key->generation(),
                     ", too far ahead of the newest key in this node's database, generation ",
                     table_newest_));
  }
  SOTTO_RETURN_IF_ERROR(usable);
  if (admit) SOTTO_RETURN_IF_ERROR(admit(*key));
  SOTTO_RETURN_IF_ERROR(SelfTestKey(*key));
  NodeKeys next = ring_;
  next.keys.push_back({std::move(key), KeyState::kPrepared, std::string(wrapped), true});
  SOTTO_RETURN_IF_ERROR(Fit(&next));
  ring_ = std::move(next);
  CheckRing();
  return absl::OkStatus();
}

bool LocalKeyring::UseNewer(KeyId id) {
  const MutexLock lock(mutex_);
  const NodeKey* key = ring_.Find(id);
  if (key == nullptr || key->key->generation() <= ring_.sealing_generation()) return false;
  if (key->provisional && table_counts_) return false;
  ring_.sealing = id;
  CheckRing();
  if (!key->provisional) generation_seen_ = std::max(generation_seen_, key->key->generation());
  // The shared table cannot confirm this key now, but the history must list the key in use.
  if (key->provisional && !key->wrapped.empty() && lineage_.Add(*key->key, key->number).ok())
    ++lineage_changes_;
  return true;
}

// Keeps a key only to decrypt other members' traffic. Generation 0 ranks it below all other keys.
void LocalKeyring::OpenOnly(NodeKey* key) {
  key->opens_only = true;
  key->state = KeyState::kRetired;
  const auto lowest = WithGeneration(key->key, 0);
  if (lowest.ok()) key->key = *lowest;
}

// ---- per-node databases -------------------------------------------------------------------------

KeyLineage LocalKeyring::lineage() const {
  const MutexLock lock(mutex_);
  return lineage_;
}

uint64_t LocalKeyring::lineage_changes() const {
  const MutexLock lock(mutex_);
  return lineage_changes_;
}

void LocalKeyring::NoteNumber(KeyId id, uint64_t number) {
  const MutexLock lock(mutex_);
  if (number > lineage_.highest() + kNumberAheadMax) return;
  if (lineage_.SetNumber(id, number)) ++lineage_changes_;
}

uint64_t LocalKeyring::HighestKnownNumber() const {
  const MutexLock lock(mutex_);
  return HighestNumber();
}

void LocalKeyring::InheritSecret(KeyId id, uint64_t number, SecretBytes secret) {
  const MutexLock lock(mutex_);
  // A key that only decrypts is never stored, so this node does not derive its secret.
  if (const NodeKey* held = ring_.Find(id); held != nullptr && !held->opens_only) return;
  // A key that this node has removed lost its secret on purpose.
  if (IsRemoved(id) || destroyed_.contains(id)) return;
  // A newer key must stay unknown, so that members still offer it.
  const uint64_t own = lineage_.RankOf(ring_.sealing).number;
  if (number > own || (number == own && own != KeyLineage::kFirstNumber)) return;
  absl::StatusOr<KekRef> kek = Kek::Create(std::move(secret), /*allow_weak=*/true);
  if (kek.ok() && lineage_.AddSecret(id, number, *std::move(kek))) ++lineage_changes_;
}

bool LocalKeyring::SetDestroyed(std::set<KeyId> ids) {
  const MutexLock lock(mutex_);
  ids.erase(ring_.sealing);
  destroyed_ = std::move(ids);
  for (const KeyId id : destroyed_) {
    if (lineage_.Knows(id)) ++lineage_changes_;
    lineage_.Forget(id);
  }
  const auto is_destroyed = [this](const NodeKey& key) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    return destroyed_.contains(key.key->id());
  };
  const bool has_changed = std::erase_if(ring_.keys, is_destroyed) > 0;
  CheckRing();
  return has_changed;
}

void LocalKeyring::KeepTaken() {
  const MutexLock lock(mutex_);
  for (NodeKey& key : ring_.keys) {
    if (key.provisional && !key.opens_only && key.wrapped.empty()) key.missed = 0;
  }
}

void LocalKeyring::ForgetSecretOf(KeyId id) {
  const MutexLock lock(mutex_);
  if (!lineage_.Knows(id)) return;
  lineage_.Forget(id);
  ++lineage_changes_;
}

void LocalKeyring::DropWaiting() {
  const MutexLock lock(mutex_);
  std::erase_if(ring_.keys, [this](const NodeKey& key) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    const bool is_newer = key.number > lineage_.RankOf(ring_.sealing).number;
    return key.opens_only && (key.waits || is_newer) && key.key->id() != ring_.sealing;
  });
  CheckRing();
}

bool LocalKeyring::DropUnnumbered(KeyId id) {
  constexpr int kReadsMin = 5;
  const MutexLock lock(mutex_);
  if (id == ring_.sealing) return false;
  const size_t dropped = std::erase_if(ring_.keys, [id](const NodeKey& key) {
    return key.key->id() == id && key.opens_only && key.missed >= kReadsMin &&
           key.number == KeyLineage::kFirstNumber;
  });
  CheckRing();
  return dropped > 0;
}

// Omits keys that the database has lost, so that members offer them again.
std::vector<KeyId> LocalKeyring::KnownKeys() const {
  const MutexLock lock(mutex_);
  std::vector<KeyId> ids = lineage_.ids();
  std::erase_if(ids, [this](KeyId id) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    return ring_.Find(id) == nullptr && !IsRemoved(id);
  });
  return ids;
}

uint64_t LocalKeyring::NumberOf(KeyId id) const {
  const MutexLock lock(mutex_);
  return lineage_.RankOf(id).number;
}

bool LocalKeyring::MayPass(KeyId id) const {
  const MutexLock lock(mutex_);
  const NodeKey* key = ring_.Find(id);
  return key != nullptr && MayLeave(*key);
}

// A member can lie about an inherited secret, so a secret derived from the key itself comes first.
KekRef LocalKeyring::SharedSecret(const std::vector<KeyId>& known) const {
  std::vector<KeyId> derived, inherited;
  KekRef of_unstored;
  for (const KeyId id : known) {
    const NodeKey* held = ring_.Find(id);
    if (held != nullptr && held->opens_only) {
      if (of_unstored == nullptr) of_unstored = HandOverSecret(*held->key).value_or(nullptr);
    } else if (lineage_.Knows(id)) {
      (held != nullptr || IsRemoved(id) ? derived : inherited).push_back(id);
    }
  }
  if (!derived.empty()) return lineage_.NewestOf(derived);
  if (of_unstored != nullptr || inherited.empty()) return of_unstored;
  // If this one is false, a later offer uses another.
  return lineage_.SecretOf(inherited[RandomSeed64().value_or(0) % inherited.size()]);
}

KekRef LocalKeyring::FindSecret(const KekId& id) const {
  if (KekRef secret = lineage_.FindSecret(id)) return secret;
  // The lineage may have a false secret for a key that is not stored here.
  for (const NodeKey& key : ring_.keys) {
    KekRef secret = key.opens_only ? HandOverSecret(*key.key).value_or(nullptr) : nullptr;
    if (secret != nullptr && secret->id() == id) return secret;
  }
  return nullptr;
}

std::string LocalKeyring::OfferTo(KeyId id, const KeyPeer& peer) const {
  if (peer.known.empty()) return Offer(id);
  const MutexLock lock(mutex_);
  const NodeKey* key = ring_.Find(id);
  // A peer that knows the key but does not hold it has removed it.
  if (key == nullptr || !MayLeave(*key) || absl::c_linear_search(peer.known, id)) return {};
  const KekRef kek = policy_.keks != nullptr ? policy_.keks->active() : SharedSecret(peer.known);
  if (kek == nullptr) return {};
  const uint64_t number = key->opens_only ? key->number : lineage_.RankOf(id).number;
  const auto numbered = WithGeneration(key->key, std::max(number, KeyLineage::kFirstNumber));
  if (!numbered.ok()) return {};
  absl::StatusOr<std::string> wrapped = WrapKey(**numbered, *kek);
  if (!wrapped.ok()) return {};
  PassedKey passed{!key->opens_only && (key->automatic || id == ring_.sealing), false,
                   *std::move(wrapped)};
  if (peer.sealing && !key->opens_only) {
    const NodeKey* theirs = ring_.Find(*peer.sealing);
    const bool is_former = theirs == nullptr ? lineage_.Knows(*peer.sealing)
                                             : theirs->key->generation() < key->key->generation();
    // A key that only decrypts has the lowest generation, but may be newer than the offered key.
    const bool is_newer = theirs != nullptr && theirs->opens_only &&
                          theirs->number > std::max(number, KeyLineage::kFirstNumber);
    passed.succeeds = is_former && !is_newer;
  }
  return EncodePassedKey(passed);
}

absl::Status LocalKeyring::TakePassed(std::string_view text, const Admit& admit) {
  SOTTO_ASSIGN_OR_RETURN(const PassedKey passed, DecodePassedKey(text));
  SOTTO_ASSIGN_OR_RETURN(const WrappedKey wrapped, ParseWrappedKey(passed.wrapped));
  KekRingRef keks = policy_.keks;
  if (const KekRef secret = FindSecret(wrapped.kek); keks == nullptr && secret != nullptr) {
    SOTTO_ASSIGN_OR_RETURN(keks, KekRing::Create(secret, {}));
  }
  SOTTO_ASSIGN_OR_RETURN(const ClusterKeyRef key, UnwrapKey(passed.wrapped, cluster_, keks.get(),
                                                            {.allow_weak = policy_.allow_weak}));
  bool held = false;
  SOTTO_RETURN_IF_ERROR(CheckTaken(*key, &held));
  if (held || ring_.keys.empty()) return absl::OkStatus();

  const NodeKey& newest = ring_.keys.front();
  const KeyLineage::Rank own{std::max(newest.number, lineage_.RankOf(newest.key->id()).number),
                             newest.key->id()};
  const KeyLineage::Rank rank{key->generation(), key->id()};
  if (rank.number > std::max(own.number, lineage_.highest()) + kNumberAheadMax) {
    return CodedError(
        StatusCode::kFailedPrecondition, codes::kKeyAhead,
        absl::StrCat("a member offered a cluster key with sequence number ", rank.number,
                     ", too far ahead of this node's key number ", own.number));
  }
  if (admit) SOTTO_RETURN_IF_ERROR(admit(*key));
  SOTTO_RETURN_IF_ERROR(SelfTestKey(*key));
  NodeKey taken;
  taken.provisional = true;
  taken.state = KeyState::kPrepared;
  taken.automatic = passed.automatic;
  taken.number = rank.number;
  const uint64_t generation = std::max(ring_.newest(), table_newest_) + 1;
  SOTTO_ASSIGN_OR_RETURN(taken.key, WithGeneration(key, generation));
  const bool has_order = rank.number > KeyLineage::kFirstNumber && rank > own;
  // If the numbers give no order, trust the sender, which has used both keys.
  const bool may_succeed = passed.succeeds && rank.number == KeyLineage::kFirstNumber;
  const bool succeeds = may_succeed && newest.key->id() == ring_.sealing;
  taken.waits = may_succeed && !succeeds;
  if (!has_order && succeeds) taken.number = own.number + 1;
  if (!has_order && !succeeds) OpenOnly(&taken);
  NodeKeys next = ring_;
  next.keys.push_back(std::move(taken));
  SOTTO_RETURN_IF_ERROR(Fit(&next));
  ring_ = std::move(next);
  CheckRing();
  return absl::OkStatus();
}

std::vector<NodeKey> LocalKeyring::TakenKeys() const {
  const MutexLock lock(mutex_);
  std::vector<NodeKey> taken;
  for (auto key = ring_.keys.rbegin(); key != ring_.keys.rend(); ++key) {
    if (key->provisional && !key->opens_only && key->wrapped.empty()) taken.push_back(*key);
  }
  return taken;
}

}  // namespace sotto
