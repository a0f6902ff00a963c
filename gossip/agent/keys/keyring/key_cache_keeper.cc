#include "gossip/agent/keys/keyring/key_cache_keeper.h"

#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "gossip/base/clock.h"
#include "gossip/base/status_record.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

using Clock = std::chrono::steady_clock;

constexpr std::chrono::hours kRewriteAfter{1};

}  // namespace

KeyCacheKeeper::KeyCacheKeeper(KeyCachePlace place, LogSink log, bool allows_plain)
    : place_(std::move(place)), log_(std::move(log)), allows_plain_(allows_plain) {}

void KeyCacheKeeper::SetKeks(KekRingRef keks) {
  const MutexLock lock(mutex_);
  keks_ = keks == nullptr && allows_plain_ ? PlainCacheKeks() : std::move(keks);
}

void KeyCacheKeeper::Note(const NodeKeys& ring) {
  const MutexLock lock(mutex_);
  const KekRingRef keks = keks_ == nullptr && is_withheld_ ? PlainCacheKeks() : keks_;
  if (keks == nullptr || ring.keys.empty()) return;
  // What no table has confirmed is not kept.
  if (const NodeKey* sealing = ring.Find(ring.sealing); sealing->provisional) return;
  KeyCache cache{UnixSeconds(), {}};
  std::string what;
  for (const NodeKey& key : ring.keys) {
    const KeyState state = ring.StateOf(key);
    const bool is_full = cache.keys.size() >= kStoredKeysMax;
    if (key.provisional || (is_full && state == KeyState::kRetired)) continue;
    cache.keys.push_back({key.key, state});
    absl::StrAppend(&what, ToString(key.key->id()), " ", static_cast<int>(state), " ");
  }
  const KekId kek = keks->active()->id();
  const bool is_fresh =
      written_at_ != Clock::time_point() && Clock::now() - written_at_ < kRewriteAfter;
  if (is_fresh && written_ == what && written_kek_ == kek) return;
  const absl::Status status = WriteKeyCache(place_, *keks, cache);
  if (!status.ok()) {
    log_(StatusRecord(LogLevel::kWarn, "key_cache_not_kept", status));
    return;
  }
  written_at_ = Clock::now();
  written_ = std::move(what);
  written_kek_ = kek;
}

void KeyCacheKeeper::SetWithheld(bool is_withheld, const NodeKeys& ring) {
  {
    const MutexLock lock(mutex_);
    if (is_withheld_ && !is_withheld && !allows_plain_) {
      if (!RemovePlainKeyCache(place_).ok()) return;  // the next step tries again
      written_.clear();
    }
    is_withheld_ = is_withheld;
  }
  if (is_withheld) Note(ring);
}

void KeyCacheKeeper::Prune(const NodeKeys& ring, const absl::Status& table_status) {
  if (!allows_plain_) return;
  const MutexLock lock(mutex_);
  const KekRingRef plain = PlainCacheKeks();
  absl::StatusOr<KeyCache> cache = ReadKeyCache(place_, *plain, UnixSeconds());
  if (ErrorCode(table_status) != codes::kEvicted) {
    const auto is_dropped = [&](const CachedKey& one) {
      return ring.Find(one.key->id()) == nullptr;
    };
    if (!cache.ok() || std::erase_if(cache->keys, is_dropped) == 0) return;
    // The cache keeps its age. The write fails if the active key was dropped.
    if (WriteKeyCache(place_, *plain, *cache).ok()) return;
  }
  written_.clear();
  RemovePlainKeyCache(place_).IgnoreError();  // the next step tries again
}

}  // namespace sotto
