// Keeps the node's key cache (gossip/agent/keys/keyring/key_cache.h) as fresh as the table.
//
// A good look at the row writes the cache when it holds another key, another KEK, or has not been
// written for an hour, so that its age is at most an hour more than the database's absence.
// Threads: every method from any thread; Note blocks on the disk.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_KEYRING_KEY_CACHE_KEEPER_H_
#define SOTTO_GOSSIP_AGENT_KEYS_KEYRING_KEY_CACHE_KEEPER_H_

#include <chrono>
#include <string>

#include "crypto/kek/kek.h"
#include "gossip/agent/keys/keyring/key_cache.h"
#include "gossip/agent/keys/keyring/local_keyring.h"
#include "gossip/base/mutex.h"
#include "sotto/log.h"

namespace sotto {

class KeyCacheKeeper {
 public:
  KeyCacheKeeper(KeyCachePlace place, LogSink log, bool allows_plain);

  // Null: the cache is written only with `allows_plain`.
  void SetKeks(KekRingRef keks);
  // The ring as the table has it just now.
  void Note(const NodeKeys& ring);
  // While the table cannot be read, removes the keys that `ring` has dropped from a plain cache.
  // Deletes that cache if `table_status` says that this node is evicted.
  void Prune(const NodeKeys& ring, const absl::Status& table_status);
  // While the keys are withheld from the database (access_removals.h), a restart needs the cache.
  // It is then kept current, and is written even without a KEK.
  void SetWithheld(bool is_withheld, const NodeKeys& ring);

 private:
  const KeyCachePlace place_;
  const LogSink log_;
  const bool allows_plain_;
  Mutex mutex_;  // also guards the file
  KekRingRef keks_ ABSL_GUARDED_BY(mutex_);
  bool is_withheld_ ABSL_GUARDED_BY(mutex_) = false;
  std::string written_ ABSL_GUARDED_BY(mutex_);  // which keys, and their states
  KekId written_kek_ ABSL_GUARDED_BY(mutex_);
  // Zero: not by this process.
  std::chrono::steady_clock::time_point written_at_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_KEYRING_KEY_CACHE_KEEPER_H_
