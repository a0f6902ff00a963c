// Lets nodes that share a database find each other (store/discovery.h), on a thread of its own:
// keeps this node's row fresh, and dials once where others' rows lead.
//
// A node that is alone, isolated or in the minority looks every few seconds and dials a few
// addresses; any other looks as often as it refreshes its row, and dials one: two halves that
// never met find each other so, and a table full of junk costs a failed dial now and then. Where a
// living member is at home nobody dials.
// Each look reads one page of the table. A node reads all rows once when it begins to miss members.
// A replica dials the rows of running nodes (unmet_replicas.h). It reads all rows while it misses
// members, or if they fit into a page. Otherwise it does so every few minutes, and in between reads
// only the rows of lost members and of the nodes that it is dialing.
// A node that finds another address in its own row dials it, to detect a second node of its name.
// Threads: Report and UnreachableReplicas from any; Stop by the owner.
// Ownership: the node is borrowed until Stop.
#ifndef SOTTO_GOSSIP_AGENT_HOSTS_DISCOVERY_KEEPER_H_
#define SOTTO_GOSSIP_AGENT_HOSTS_DISCOVERY_KEEPER_H_

#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <random>
#include <string>
#include <thread>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "gossip/agent/hosts/lost_replicas.h"
#include "gossip/agent/hosts/unmet_replicas.h"
#include "sotto/log.h"
#include "sotto/member.h"
#include "sotto/node.h"
#include "store/discovery.h"
#include "store/sql/database.h"

namespace sotto {

class DiscoveryKeeper {
 public:
  struct Options {
    std::string cluster, node;
    std::chrono::milliseconds interval{60'000};
    LogSink log;
    bool is_replica = false;
  };

  DiscoveryKeeper(Options options, std::shared_ptr<Database> database, Node* node);
  // Leaves the row where it is: it grows stale.
  ~DiscoveryKeeper();
  DiscoveryKeeper(const DiscoveryKeeper&) = delete;
  DiscoveryKeeper& operator=(const DiscoveryKeeper&) = delete;

  // What keeps this node from being found, or from finding others; OK: nothing.
  absl::Status Report() const;
  // The addresses of running nodes that this replica cannot connect to.
  std::vector<std::string> UnreachableReplicas() const;
  // It gets the rows that a replica reads. Null for other nodes.
  LostReplicas* lost_replicas() { return options_.is_replica ? &lost_ : nullptr; }
  // Ends the thread; with `remove`, this node's row goes. Blocks for some seconds at most.
  void Stop(bool remove);

 private:
  using Clock = std::chrono::steady_clock;

  void Run();
  // How long the thread may sleep now.
  std::chrono::milliseconds Turn();
  void Write(const NodeView& view);
  void Look(const NodeView& view, bool urgent);
  absl::StatusOr<std::vector<DiscoveryRow>> ReadRows(bool urgent);
  absl::StatusOr<std::vector<DiscoveryRow>> ReadReplicaRows(const NodeView& view, bool urgent);
  // Updates unmet_rows_ without a complete read.
  absl::Status RefreshUnmetRows(const NodeView& view);
  // Dials at most `dials` of the addresses.
  void Dial(const std::vector<std::string>& addresses, int dials);
  // Runs `work`, once more where the table was missing and could be made.
  absl::Status WithTable(const std::function<absl::Status()>& work);
  void Note(std::string_view doing, const absl::Status& status, absl::Status* held);

  const Options options_;
  const std::shared_ptr<Database> database_;
  DiscoveryTable table_;
  Node* const node_;
  LostReplicas lost_{options_.cluster, options_.interval.count()};

  mutable std::mutex mutex_;  // guards the next five
  std::condition_variable changed_;
  bool stop_ = false;
  absl::Status write_status_, read_status_;
  std::vector<std::string> unreachable_;

  // By the thread alone.
  std::mt19937_64 random_;
  UnmetReplicas unmet_{options_.interval.count()};
  std::vector<DiscoveryRow> unmet_rows_;  // a replica's copy of the rows without a live member
  std::vector<std::string> dialed_ids_;   // those of them that it last tried to dial
  Clock::time_point read_all_at_;
  bool written_ = false;
  bool may_have_expired_rows_ = true;
  // The result of one complete read, while this node misses members.
  std::optional<std::vector<DiscoveryRow>> urgent_rows_;
  Clock::time_point write_at_, look_at_, clean_at_, looked_at_;
  std::optional<Clock::time_point> write_failed_at_, read_failed_at_;  // first in a row
  std::chrono::milliseconds pause_;  // between looks while it is urgent
  std::thread thread_;
};

// Where the rows lead, less the addresses of `own` and `known`, and less those of this machine
// alone, unless `own` is at home there; in chance order.
std::vector<std::string> JoinCandidates(const std::vector<DiscoveryRow>& rows,
                                        const std::vector<Endpoint>& own,
                                        const std::vector<Endpoint>& known,
                                        std::mt19937_64& random);

// For a node that is about to start: up to kHintsMax addresses where others are, and where its own
// row says that a process of its name was, unless that is at `own`. A missing table has no rows.
absl::StatusOr<std::vector<std::string>> FirstHints(const std::shared_ptr<Database>& database,
                                                    const std::string& cluster,
                                                    const std::string& node,
                                                    const std::vector<std::string>& own,
                                                    bool newest_first = false);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_HOSTS_DISCOVERY_KEEPER_H_
