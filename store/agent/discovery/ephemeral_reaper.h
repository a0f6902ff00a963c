// Forgets ephemeral members that have been dead or gone for their delay (decision 0031).
//
// Threads: Tick from one thread; `forget` runs on a worker. Ownership: the node, and whatever
// `forget` uses, outlive it.
#ifndef SOTTO_STORE_AGENT_DISCOVERY_EPHEMERAL_REAPER_H_
#define SOTTO_STORE_AGENT_DISCOVERY_EPHEMERAL_REAPER_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "gossip/base/log.h"
#include "gossip/base/worker_pool.h"
#include "gossip/node.h"
#include "store/files/peer_book.h"

namespace sotto {

// The members that this node should forget now. `delays_s` is the result of EphemeralDelays.
//
// Only permanent members forget. Members never stop dialing a permanent member, so the two sides of
// a partition find each other again. The live permanent member with the lowest name goes first, and
// the others wait a little longer, so that one statement usually suffices.
//
// A node that may be cut off forgets nobody. The delays start again at `cut_off_at`, when it last
// was, so that the hosts on the other side have time to return.
std::vector<std::string> DueToForget(const NodeView& view,
                                     const std::map<std::string, int64_t>& delays_s, Instant now,
                                     Instant cut_off_at = Instant());

// Removes the peers in `gone` from the book, so that a starting node does not wait for them.
// Returns the addresses of the few that were seen last, which the node should dial once.
std::vector<std::string> DropGonePeers(const std::set<std::string>& gone, PeerBook* book);

class EphemeralReaper {
 public:
  using Forget = std::function<absl::Status(const std::string& name)>;

  // `absent` has the hosts from before this start that the roster does not count. The member table
  // never lists those that stopped in the meantime, and their own delays are unknown. They are
  // forgotten after the longest delay of any token.
  EphemeralReaper(Node* node, std::set<std::string> absent, Forget forget, LogSink log);
  ~EphemeralReaper() { is_stopping_ = true; }

  // Call it every few seconds.
  void Tick();

 private:
  std::vector<std::string> Due();
  bool AreAbsentDue() const;
  void Work();
  void ForgetAbsent();
  void Log(const std::string& name, const absl::Status& status) const;

  Node* const node_;
  const int64_t started_ns_;
  std::set<std::string> absent_;  // the worker owns it while is_working_ is set
  const Forget forget_;
  const LogSink log_;
  std::atomic<int64_t> cut_off_at_ns_{0};
  std::atomic<bool> is_working_{false};
  std::atomic<bool> is_stopping_{false};
  WorkerPool worker_{"sotto-reaper", 1};  // last, so that it stops first
};

}  // namespace sotto

#endif  // SOTTO_STORE_AGENT_DISCOVERY_EPHEMERAL_REAPER_H_
