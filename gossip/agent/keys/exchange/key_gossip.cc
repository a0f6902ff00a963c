#include "gossip/agent/keys/exchange/key_gossip.h"

#include <algorithm>
#include <iterator>
#include <set>
#include <utility>

#include "crypto/secure_random.h"
#include "gossip/agent/keys/exchange/key_fetch.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"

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

KeyGossip::KeyGossip(const Parts& parts) : parts_(parts) {
  parts_.keyring.NoteInstalled(IdsOfRing(parts_.keyring.ring()));  // the node starts with them
}

KeyGossip::Reports KeyGossip::reports() const {
  const MutexLock lock(mutex_);
  Reports reports = reports_;
  if (parts_.env.SteadyMs() > waits_until_ms_) reports.waits_for.clear();
  if (reports.retention) reports.retention->left_ms -= parts_.env.SteadyMs() - retention_heard_ms_;
  return reports;
}

void KeyGossip::SetWriteStatus(absl::Status status) {
  const MutexLock lock(mutex_);
  reports_.write_status = std::move(status);
}

void KeyGossip::Sight(std::optional<Sighting>* sighting, std::optional<KeyId> id) const {
  if (id && (!*sighting || (*sighting)->id != *id)) *sighting = {*id, parts_.env.SteadyMs()};
}

// ---- keys ---------------------------------------------------------------------------------------

KeySet KeyGossip::Keys() {
  const NodeKeys ring = parts_.keyring.ring();
  // The node installs these keys before it handles or sends another frame.
  parts_.keyring.NoteInstalled(IdsOfRing(ring));
  return {ring.Keys(), ring.sealing};
}

std::string KeyGossip::OfferTo(KeyId id, const KeyPeer& peer) {
  // Without its record, this node cannot tell whether the peer was evicted.
  if (parts_.ledger.has_lost_record() && !parts_.hosts.has_met_known_host()) return {};
  if (!parts_.orders.may_pass_keys()) return {};
  if (parts_.keyring.policy().keks != nullptr) return parts_.keyring.OfferTo(id, peer);
  // The keyring keeps the secret of a destroyed key until the next step.
  KeyPeer proven = peer;
  std::erase_if(proven.known,
                [&](KeyId known) { return parts_.ledger.Verdict(known) == KeyMark::kDestroyed; });
  return parts_.keyring.OfferTo(id, proven);
}

std::vector<KeyId> KeyGossip::KnownKeys() {
  return parts_.sharing.mode() != DatabaseMode::kShared ? parts_.keyring.KnownKeys()
                                                        : std::vector<KeyId>();
}

void KeyGossip::OnLabels(std::string_view labels) {
  if (parts_.ledger.MergeLabels(labels, parts_.env.UnixMs()))
    parts_.scheduler.Wake(KeyWake::kAsked);
}

absl::Status KeyGossip::TakeLabelled(std::string_view wrapped, std::string_view labels) {
  const absl::Status status = parts_.ledger.Take(wrapped, labels, parts_.env.UnixMs());
  // A rejected key can still bring an order.
  if (ErrorCode(status) == codes::kKeyReturns) parts_.scheduler.Wake(KeyWake::kHint);
  SOTTO_RETURN_IF_ERROR(status);
  parts_.scheduler.Wake(parts_.sharing.mode() != DatabaseMode::kShared ? KeyWake::kNow
                                                                       : KeyWake::kHint);
  const MutexLock lock(mutex_);
  seek_pause_ms_ = 0;
  return absl::OkStatus();
}

bool KeyGossip::UseNewer(KeyId id) {
  // A key that has leaked must not displace the key that replaced it.
  const KeyLedger& ledger = parts_.ledger;
  if (ledger.Verdict(id) > ledger.Verdict(parts_.keyring.ring().sealing)) return false;
  if (parts_.sharing.mode() == DatabaseMode::kSeparate && !parts_.store.is_down()) {
    // Members that lack the key would not understand this node. The rotation driver checks first.
    const NodeKeys ring = parts_.keyring.ring();
    const MutexLock lock(mutex_);
    // The wait does not start again if the members move on before this node has followed them.
    const NodeKey* former = reports_.in_use ? ring.Find(reports_.in_use->id) : nullptr;
    if (former != nullptr && ring.StateOf(*former) == KeyState::kPrepared) reports_.in_use->id = id;
    Sight(&reports_.in_use, id);
    parts_.scheduler.Wake(KeyWake::kNotified);
    return false;
  }
  if (!parts_.keyring.UseNewer(id)) return false;
  parts_.scheduler.Wake(KeyWake::kHint);
  return true;
}

// Only a member can bring a key if the store is this host's own, or if the database is down.
bool KeyGossip::MaySeek() {
  const bool has_kek = parts_.keyring.policy().keks != nullptr;
  if (parts_.sharing.mode() == DatabaseMode::kShared && !(parts_.store.is_down() && has_kek))
    return false;
  const int64_t now_ms = parts_.env.SteadyMs();
  if (now_ms < seek_after_ms_) return false;
  seek_pause_ms_ = std::clamp(seek_pause_ms_ * 2, kSeekPauseMinMs, kSeekPauseMaxMs);
  seek_after_ms_ = now_ms + seek_pause_ms_;
  return true;
}

bool KeyGossip::OnUnknownKey(KeyId id) {
  // The sender uses an older key, and has nothing new to offer.
  if (parts_.sharing.mode() != DatabaseMode::kShared && parts_.keyring.NumberOf(id) != 0)
    return false;
  parts_.scheduler.Wake(KeyWake::kUnknownKey);
  const MutexLock lock(mutex_);
  wanted_id_ = id;
  return MaySeek();
}

bool KeyGossip::OnKeysAsked(uint64_t generation) {
  if (generation == 0) return false;
  parts_.scheduler.Wake(KeyWake::kHint);
  // Each store numbers its generations by itself.
  if (parts_.sharing.mode() == DatabaseMode::kSeparate ||
      generation <= parts_.keyring.ring().newest())
    return false;
  const MutexLock lock(mutex_);
  wanted_generation_ = generation;
  return MaySeek();
}

bool KeyGossip::OnKeyTold(KeyId id, std::string_view member) {
  if (parts_.sharing.mode() == DatabaseMode::kShared || parts_.keyring.ring().Find(id) != nullptr)
    return false;
  parts_.removals.OnAnnounced(id, member);
  // In a larger cluster, AnswerHeld chooses the member to connect to.
  const bool fetches_now = parts_.roster.Get()->live.size() <= kAllFetchFromSenderMax;
  const MutexLock lock(mutex_);
  wanted_id_ = id;
  return fetches_now;
}

void KeyGossip::SeekMissing() {
  const NodeKeys ring = parts_.keyring.ring();
  uint64_t generation = 0;
  std::optional<KeyId> id;
  {
    const MutexLock lock(mutex_);
    // AnswerHeld fetches the key for a held query.
    if (!held_.empty()) return;
    generation = std::exchange(wanted_generation_, 0);
    id = std::exchange(wanted_id_, std::nullopt);
  }
  const bool is_missing = generation > ring.newest() || (id && ring.Find(*id) == nullptr);
  const bool may_fetch =
      parts_.sharing.mode() != DatabaseMode::kShared || parts_.keyring.policy().keks != nullptr;
  if (is_missing && may_fetch) parts_.env.SyncSoon({});
}

// ---- the record and the history -----------------------------------------------------------------

void KeyGossip::OnRecord(const ClusterRecord& record) {
  parts_.roster.OnRecord(record);
  parts_.access.OnRecord(record);
  const bool is_rekey = parts_.ledger.OnRecord(record);
  parts_.orders.OnStart(parts_.settings.from_cache);
  parts_.evicted_rows.OnRecord(record);
  parts_.scheduler.Wake(is_rekey ? KeyWake::kNow : KeyWake::kAsked);
}

std::string KeyGossip::HistoryFor(uint64_t digest) {
  return parts_.ledger.Export(digest, parts_.env.UnixMs()) + parts_.access.Export() +
         parts_.provenance.Export();
}

void KeyGossip::MergeUnlimitedHistory(std::string_view history) {
  if (parts_.provenance.Merge(history)) parts_.scheduler.Wake(KeyWake::kHint);
  MergeHistory(history);
}

void KeyGossip::MergeHistory(std::string_view history) {
  if (parts_.access.Merge(history)) parts_.scheduler.Wake(KeyWake::kHint);
  KeyLedger& ledger = parts_.ledger;
  const uint64_t digest = ledger.Digest();
  if (!ledger.Merge(history, parts_.env.UnixMs())) return;
  // A new node learns the key's age when it joins. No member waits for that write, so it can wait
  // up to one second.
  const bool is_only_age = ledger.Digest() == digest && ledger.damage().ok();
  parts_.scheduler.Wake(is_only_age ? KeyWake::kHint : KeyWake::kAsked);
}

// ---- questions ----------------------------------------------------------------------------------

bool KeyGossip::IsDone(const KeyQuery& query) const {
  const NodeKeys ring = parts_.keyring.ring();
  const KeyClaim claim = OwnClaim(ring.sealing);
  // This also holds for a key that has lost against a newer one.
  const auto has_reached = [&](KeyId id, uint64_t generation) {
    const NodeKey* key = ring.Find(id);
    return key == nullptr ? parts_.keyring.NumberOf(id) != 0 : key->key->generation() <= generation;
  };
  if (query.hold && !has_reached(*query.hold, claim.held)) return false;
  if (query.use && !has_reached(*query.use, claim.sealing)) return false;
  if (query.orders_digest != 0 && query.orders_digest != claim.orders_digest) return false;
  if (LacksLabel(query)) return false;
  return query.leak_digest == 0 || query.leak_digest == claim.leak_digest;
}

// A node can hold a key without the label that makes it fresh.
bool KeyGossip::LacksLabel(const KeyQuery& query) const {
  const std::optional<KeyId> id = query.hold ? query.hold : query.use;
  return query.is_fresh && id && parts_.keyring.ring().Find(*id) != nullptr &&
         parts_.ledger.labels().Judge(*id) != KeyMark::kNone;
}

bool KeyGossip::NeedsMember(const KeyQuery& query) const {
  if (LacksLabel(query)) return true;
  if (query.orders_digest != 0 && query.orders_digest != parts_.ledger.labels().LeakDigest()) {
    return true;
  }
  if (query.leak_digest != 0 && query.leak_digest != parts_.ledger.marks().LeakDigest()) {
    return true;
  }
  const std::optional<KeyId> id = query.hold ? query.hold : query.use;
  const bool may_fetch =
      parts_.sharing.mode() != DatabaseMode::kShared || parts_.keyring.policy().keks != nullptr;
  return id && may_fetch && parts_.keyring.ring().Find(*id) == nullptr;
}

void KeyGossip::NotePolicy(const ReceivedQuery& query, const KeyQuery& asked) {
  if (query.is_from_limited || IsRevoked(parts_.roster.FateOf(query.from))) return;
  if (asked.is_row_shared) {
    parts_.shared_rows.Note(query.from, *asked.is_row_shared);
    parts_.scheduler.Wake(KeyWake::kHint);
  }
  // A shared table has the time already.
  if (!asked.retention || parts_.sharing.mode() == DatabaseMode::kShared) return;
  const MutexLock lock(mutex_);
  if (reports_.retention && reports_.retention->id == asked.retention->id) return;
  reports_.retention = asked.retention;
  retention_heard_ms_ = parts_.env.SteadyMs();
  parts_.scheduler.Wake(KeyWake::kAsked);
}

bool KeyGossip::AnswersLater(const ReceivedQuery& query) {
  KeyQuery asked = DecodeKeyQuery(query.payload);
  const bool is_own = query.from == parts_.settings.node;
  if (!is_own) NotePolicy(query, asked);
  const bool is_done = IsDone(asked);
  const int64_t hold_ms = is_done ? 0 : FetchTime(parts_.roster.Get()->live.size()).millis();
  const int64_t now_ms = parts_.env.SteadyMs();
  const MutexLock lock(mutex_);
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
  if (is_done || parts_.store.is_down() || held_.size() >= kHeldMax) return false;
  held_.push_back({query.id, query.from, std::move(asked), now_ms + hold_ms});
  parts_.scheduler.Wake(KeyWake::kAsked);
  return true;
}

void KeyGossip::AnswerHeld() {
  std::vector<Held> held;
  {
    const MutexLock lock(mutex_);
    held = std::exchange(held_, {});
  }
  std::vector<Held> open;
  for (Held& one : held) {
    const bool is_done = IsDone(one.query);
    if (!is_done && one.from != parts_.settings.node && NeedsMember(one.query)) {
      parts_.env.SyncSoon(ChooseSource(parts_.roster.Get()->live, one.from));
    }
    if (is_done || parts_.env.SteadyMs() >= one.until_ms) {
      parts_.env.Answer(one.id,
                        Claim(parts_.env.View()->sealing_key, parts_.env.CountFrames().key_drops));
    } else {
      open.push_back(std::move(one));
    }
  }
  if (open.empty()) return;
  parts_.scheduler.Wake(KeyWake::kNotified);
  const MutexLock lock(mutex_);
  held_.insert(held_.end(), open.begin(), open.end());
}

KeyClaim KeyGossip::OwnClaim(KeyId sealing) const {
  KeyClaim claim = parts_.keyring.Claim();
  // The reader may remove the older key, so name the key that the node really encrypts with.
  const NodeKeys ring = parts_.keyring.ring();
  if (const NodeKey* key = ring.Find(sealing)) {
    claim.sealing = key->key->generation();
    claim.sealing_id = sealing;
  }
  claim.takes_keys = parts_.sharing.mode() != DatabaseMode::kShared;
  claim.down = parts_.roster.Down();
  std::ranges::copy(parts_.roster.Inherited(), std::back_inserter(claim.down));
  // A member that never met such a host could not tell that it needs no old key.
  const std::set<std::string> in_database = parts_.hosts.InDatabase();
  std::erase_if(claim.down, [&](const std::string& name) { return in_database.contains(name); });
  claim.has_schedule = parts_.settings.rotation.interval_ms > 0;
  parts_.shared_rows.Describe(&claim);
  parts_.ledger.Describe(&claim);
  const MutexLock lock(mutex_);
  if (claim.trouble.empty() && !reports_.write_status.ok()) claim.trouble = codes::kStateUnwritable;
  return claim;
}

std::string KeyGossip::Claim(KeyId sealing, uint64_t key_drops) {
  KeyClaim claim = OwnClaim(sealing);
  claim.key_drops = key_drops;
  return FormatKeyClaim(claim);
}

}  // namespace sotto
