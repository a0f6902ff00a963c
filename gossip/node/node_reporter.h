// The counters, the log and the recent refusals of one node.
//
// Ownership: NodeContext owns it. Threads: the node's strand. Errors: none.
#ifndef SOTTO_GOSSIP_NODE_NODE_REPORTER_H_
#define SOTTO_GOSSIP_NODE_NODE_REPORTER_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "sotto/event.h"
#include "sotto/keyring.h"
#include "sotto/log.h"
#include "sotto/node.h"

namespace sotto {

using LogFields = std::vector<std::pair<std::string, std::string>>;

class NodeReporter {
 public:
  static constexpr size_t kRefusalsMax = 64;
  static constexpr size_t kRefusalCodesMax = 64;

  // `log` may be null.
  explicit NodeReporter(LogSink log) : log_(std::move(log)) {}

  void Log(LogLevel level, std::string event, LogFields fields) const;
  // Counts the refusal under its error code, and adds it to the recent ones.
  void Refuse(const absl::Status& status, std::string peer, std::string peer_name = "");
  // Marks the recent refusals with this peer name as resolved, except key mismatches.
  void NoteConnected(const std::string& peer_name);
  // Marks a key mismatch as resolved once this node has switched to the peer's key, or past it.
  // `before` is the former active key.
  void NoteKeySwitch(const ClusterKey& before, const Keyring& ring);
  // Marks a member's key mismatches as resolved if the event shows that they no longer separate it
  // from this node. The mark outlasts the member's row. A lasting split causes new refusals.
  void NoteMemberEvent(const Event& event, int64_t unix_ms);

  // The counters that the parts increment.
  NodeStats& stats() { return stats_; }
  // A copy of stats(), with the refusal counts.
  NodeStats Snapshot() const;
  // Oldest first.
  std::vector<Refusal> Refusals() const { return {refusals_.begin(), refusals_.end()}; }

 private:
  const LogSink log_;
  NodeStats stats_;
  std::map<std::string, uint64_t> refusal_counts_;
  std::deque<Refusal> refusals_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_NODE_REPORTER_H_
