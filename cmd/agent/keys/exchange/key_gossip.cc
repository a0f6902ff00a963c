#include "cmd/agent/keys/exchange/key_gossip.h"

#include <algorithm>
#include <iterator>
#include <set>
#include <utility>

#include "cmd/agent/keys/exchange/key_fetch.h"
#include "crypto/secure_random.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/status_macros.h"

namespace sotto {
namespace {

constexpr int64_t kSeekPauseMinMs = 1'000;
constexpr int64_t kSeekPauseMaxMs = 60'000;
constexpr size_t kHeldMax = 32;
constexpr int64_t kWaitsValidMs = 12'000;

// The member to connect to, for a key or marks that `sender` has announced.
std::string ChooseSource(const std::set<std::string>& live, const std::string& sender) {
  if (live.size() <= kAllFetchFromSenderMax) return sender;
  Rng rng(RandomSeed64().value_or(1));
  if (FetchesFromSender(live.size(), rng)) return sender;
  return *std::next(live.begin(), static_cast<std::ptrdiff_t>(rng.Below(live.size())));
}

std::vector<KeyId> IdsOfRing(const NodeKeys& ring) {
  std::vector<KeyId> ids;
  ids.reserve(ring.keys.size());
  for (const NodeKey& key : ring.keys) ids.push_back(key.key->id());
  return ids;
}

}  // namespace

KeyGossip::KeyGossip(KeyContext* context, KeyRemovals* removals)
    : context_(*context), removals_(*removals) {
  context_.keyring->NoteInstalled(
      IdsOfRing(context_.keyring->ring()));  // the node starts with them
}

KeyGossip::Reports KeyGossip::reports() const {
  const std::lock_guard lock(mutex_);
  Reports reports = reports_;
  if (context_.env.SteadyMs() > waits_until_ms_) reports.waits_for.clear();
  return reports;
}

void KeyGossip::SetWriteStatus(absl::Status status) {
  const std::lock_guard lock(mutex_);
  reports_.write_status = std::move(status);
}

void KeyGossip::Sight(std::optional<Sighting>* sighting, std::optional<KeyId> id) const {
  if (id && (!*sighting || (*sighting)->id != *id)) *sighting = {*id, context_.env.SteadyMs()};
}

// ---- keys ---------------------------------------------------------------------------------------

KeySet KeyGossip::Keys() {
  const NodeKeys ring = context_.keyring->ring();
  // The node installs these keys before it handles or sends another frame.
  context_.keyring->NoteInstalled(IdsOfRing(ring));
  return {ring.Keys(), ring.sealing};
}

std::string KeyGossip::OfferTo(KeyId id, const KeyPeer& peer) {
  // Without its record, this node cannot tell whether the peer was evicted.
  if (context_.ledger.has_lost_record() && !context_.has_met_known_host) return {};
  if (!context_.orders.may_pass_keys()) return {};
  if (context_.keyring->policy().keks != nullptr) return context_.keyring->OfferTo(id, peer);
  // The keyring keeps the secret of a destroyed key until the next step.
  KeyPeer proven = peer;
  std::erase_if(proven.known,
                [&](KeyId known) { return context_.ledger.Verdict(known) == KeyMark::kDestroyed; });
  return context_.keyring->OfferTo(id, proven);
}

std::vector<KeyId> KeyGossip::KnownKeys() {
  return context_.own_store ? context_.keyring->KnownKeys() : std::vector<KeyId>();
}

void KeyGossip::OnLabels(std::string_view labels) {
  if (context_.ledger.MergeLabels(labels, context_.env.UnixMs())) context_.Wake(KeyWake::kAsked);
}

absl::Status KeyGossip::TakeLabelled(std::string_view wrapped, std::string_view labels) {
  const absl::Status status = context_.ledger.Take(wrapped, labels, context_.env.UnixMs());
  // A rejected key can still bring an order.
  if (ErrorCode(status) == codes::kKeyReturns) context_.Wake(KeyWake::kHint);
  SOTTO_RETURN_IF_ERROR(status);
  context_.Wake(context_.own_store ? KeyWake::kNow : KeyWake::kHint);
  const std::lock_guard lock(mutex_);
  seek_pause_ms_ = 0;
  return absl::OkStatus();
}

bool KeyGossip::UseNewer(KeyId id) {
  // A key that has leaked must not displace the key that replaced it.
  const KeyLedger& ledger = context_.ledger;
  if (ledger.Verdict(id) > ledger.Verdict(context_.keyring->ring().sealing)) return false;
  if (context_.has_separate_stores && !context_.is_store_down) {
    // Members that lack the key would not understand this node. The rotation driver checks first.
    const NodeKeys ring = context_.keyring->ring();
    const std::lock_guard lock(mutex_);
    // The wait does not start again if the members move on before this node has followed them.
    const NodeKey* former = reports_.in_use ? ring.Find(reports_.in_use->id) : nullptr;
    if (former != nullptr && ring.StateOf(*former) == KeyState::kPrepared) reports_.in_use->id = id;
    Sight(&reports_.in_use, id);
    context_.Wake(KeyWake::kNotified);
    return false;
  }
  if (!context_.keyring->UseNewer(id)) return false;
  context_.Wake(KeyWake::kHint);
  return true;
}

// Only a member can bring a key if the store is this host's own, or if the database is down.
bool KeyGossip::MaySeek() {
  const bool has_kek = context_.keyring->policy().keks != nullptr;
  if (!context_.own_store && !(context_.is_store_down && has_kek)) return false;
  const int64_t now_ms = context_.env.SteadyMs();
  if (now_ms < seek_after_ms_) return false;
  seek_pause_ms_ = std::clamp(seek_pause_ms_ * 2, kSeekPauseMinMs, kSeekPauseMaxMs);
  seek_after_ms_ = now_ms + seek_pause_ms_;
  return true;
}

bool KeyGossip::OnUnknownKey(KeyId id) {
  // The sender uses an older key, and has nothing new to offer.
  if (context_.own_store && context_.keyring->NumberOf(id) != 0) return false;
  context_.Wake(KeyWake::kUnknownKey);
  const std::lock_guard lock(mutex_);
  wanted_id_ = id;
  return MaySeek();
}

bool KeyGossip::OnKeysAsked(uint64_t generation) {
  if (generation == 0) return false;
  context_.Wake(KeyWake::kHint);
  // Each store numbers its generations by itself.
  if (context_.has_separate_stores || generation <= context_.keyring->ring().newest()) return false;
  const std::lock_guard lock(mutex_);
  wanted_generation_ = generation;
  return MaySeek();
}

bool KeyGossip::OnKeyTold(KeyId id, std::string_view member) {
  if (!context_.own_store || context_.keyring->ring().Find(id) != nullptr) return false;
  removals_.OnAnnounced(id, member);
  // In a larger cluster, AnswerHeld chooses the member to connect to.
  const bool fetches_now = context_.roster.Get().live.size() <= kAllFetchFromSenderMax;
  const std::lock_guard lock(mutex_);
  wanted_id_ = id;
  return fetches_now;
}

void KeyGossip::SeekMissing() {
  const NodeKeys ring = context_.keyring->ring();
  std::unique_lock lock(mutex_);
  // AnswerHeld fetches the key for a held query.
  if (!held_.empty()) return;
  const uint64_t generation = std::exchange(wanted_generation_, 0);
  const std::optional<KeyId> id = std::exchange(wanted_id_, std::nullopt);
  lock.unlock();
  const bool is_missing = generation > ring.newest() || (id && ring.Find(*id) == nullptr);
  const bool may_fetch = context_.own_store || context_.keyring->policy().keks != nullptr;
  if (is_missing && may_fetch) context_.env.SyncSoon({});
}

// ---- the record and the history -----------------------------------------------------------------

void KeyGossip::OnRecord(const ClusterRecord& record) {
  context_.roster.OnRecord(record);
  context_.access.OnRecord(record);
  const bool is_rekey = context_.ledger.OnRecord(record);
  context_.orders.OnStart(context_.options.from_cache);
  context_.evicted_rows.OnRecord(record);
  context_.Wake(is_rekey ? KeyWake::kNow : KeyWake::kAsked);
}

std::string KeyGossip::HistoryFor(uint64_t digest) {
  return context_.ledger.Export(digest, context_.env.UnixMs()) + context_.roster.ExportLegacy() +
         context_.access.Export();
}

void KeyGossip::MergeHistory(std::string_view history) {
  context_.roster.InheritLegacy(history);
  if (context_.access.Merge(history)) context_.Wake(KeyWake::kHint);
  KeyLedger& ledger = context_.ledger;
  const uint64_t digest = ledger.Digest();
  if (!ledger.Merge(history, context_.env.UnixMs())) return;
  // A new node learns the key's age when it joins. No member waits for that write, so it can wait
  // up to one second.
  const bool is_only_age = ledger.Digest() == digest && ledger.damage().ok();
  context_.Wake(is_only_age ? KeyWake::kHint : KeyWake::kAsked);
}

// ---- questions ----------------------------------------------------------------------------------

bool KeyGossip::IsDone(const KeyQuery& query) const {
  const NodeKeys ring = context_.keyring->ring();
  const KeyClaim claim = OwnClaim(ring.sealing);
  // This also holds for a key that has lost against a newer one.
  const auto has_reached = [&](KeyId id, uint64_t generation) {
    const NodeKey* key = ring.Find(id);
    return key == nullptr ? context_.keyring->NumberOf(id) != 0
                          : key->key->generation() <= generation;
  };
  if (query.hold && !has_reached(*query.hold, claim.held)) return false;
  if (query.use && !has_reached(*query.use, claim.sealing)) return false;
  if (query.orders_digest != 0 && query.orders_digest != claim.orders_digest) return false;
  if (LacksLabel(query)) return false;
  return query.leak_digest == 0 || query.leak_digest == claim.leak_digest;
}

// The key may have come through a member of an earlier release, which drops the label.
bool KeyGossip::LacksLabel(const KeyQuery& query) const {
  const std::optional<KeyId> id = query.hold ? query.hold : query.use;
  return query.is_fresh && id && context_.keyring->ring().Find(*id) != nullptr &&
         context_.ledger.labels().Judge(*id) != KeyMark::kNone;
}

bool KeyGossip::NeedsMember(const KeyQuery& query) const {
  if (LacksLabel(query)) return true;
  if (query.orders_digest != 0 && query.orders_digest != context_.ledger.labels().LeakDigest()) {
    return true;
  }
  if (query.leak_digest != 0 && query.leak_digest != context_.ledger.marks().LeakDigest()) {
    return true;
  }
  const std::optional<KeyId> id = query.hold ? query.hold : query.use;
  const bool may_fetch = context_.own_store || context_.keyring->policy().keks != nullptr;
  return id && may_fetch && context_.keyring->ring().Find(*id) == nullptr;
}

bool KeyGossip::AnswersLater(const ReceivedQuery& query) {
  KeyQuery asked = DecodeKeyQuery(query.payload);
  const bool is_own = query.from == context_.options.node;
  const bool is_done = IsDone(asked);
  const int64_t hold_ms = is_done ? 0 : FetchTime(context_.roster.Get().live.size()).millis();
  const int64_t now_ms = context_.env.SteadyMs();
  const std::lock_guard lock(mutex_);
  if (!is_own) {
    Sight(&reports_.announced, asked.hold);
    Sight(&reports_.ordered, asked.use);
    // A repeated report also covers the members that joined since the first one.
    if (asked.settled) reports_.settled = {*asked.settled, now_ms};
  }
  if (!is_own && (!asked.waits_for.empty() || asked.use || asked.settled)) {
    reports_.waits_for = asked.waits_for;
    waits_until_ms_ = now_ms + kWaitsValidMs;
  }
  // Without the database the next step may take until its deadline.
  if (is_done || context_.is_store_down || held_.size() >= kHeldMax) return false;
  held_.push_back({query.id, query.from, std::move(asked), now_ms + hold_ms});
  context_.Wake(KeyWake::kAsked);
  return true;
}

void KeyGossip::AnswerHeld() {
  std::unique_lock lock(mutex_);
  std::vector<Held> held = std::exchange(held_, {});
  lock.unlock();
  std::vector<Held> open;
  for (Held& one : held) {
    const bool is_done = IsDone(one.query);
    if (!is_done && one.from != context_.options.node && NeedsMember(one.query)) {
      context_.env.SyncSoon(ChooseSource(context_.roster.Get().live, one.from));
    }
    if (is_done || context_.env.SteadyMs() >= one.until_ms) {
      context_.env.Answer(
          one.id, Claim(context_.env.View()->sealing_key, context_.env.CountFrames().key_drops));
    } else {
      open.push_back(std::move(one));
    }
  }
  if (open.empty()) return;
  context_.Wake(KeyWake::kNotified);
  lock.lock();
  held_.insert(held_.end(), open.begin(), open.end());
}

KeyClaim KeyGossip::OwnClaim(KeyId sealing) const {
  KeyClaim claim = context_.keyring->Claim();
  // The reader may remove the older key, so name the key that the node really encrypts with.
  const NodeKeys ring = context_.keyring->ring();
  if (const NodeKey* key = ring.Find(sealing)) {
    claim.sealing = key->key->generation();
    claim.sealing_id = sealing;
  }
  claim.takes_keys = context_.own_store;
  claim.down = context_.roster.Down();
  context_.ledger.Describe(&claim);
  const std::lock_guard lock(mutex_);
  if (claim.trouble.empty()) claim.trouble = ErrorCode(reports_.write_status);
  return claim;
}

std::string KeyGossip::Claim(KeyId sealing, uint64_t key_drops) {
  KeyClaim claim = OwnClaim(sealing);
  claim.key_drops = key_drops;
  return EncodeKeyClaim(claim);
}

}  // namespace sotto
