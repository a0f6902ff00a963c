// Lists the hosts that died before this node's start, and forgets them on request of a member.
//
// The member table of a restarted node lacks these hosts, so gossip cannot forget them. The roster
// has their names, and the peers file has their addresses.
// Ownership: it borrows the key context. Threads: any but the node's own. Errors: see each method.
#ifndef SOTTO_STORE_AGENT_DISCOVERY_DEAD_HOSTS_H_
#define SOTTO_STORE_AGENT_DISCOVERY_DEAD_HOSTS_H_

#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "gossip/node.h"
#include "store/agent/agent_queries.h"
#include "store/files/peer_book.h"
#include "store/keys/key_context.h"

namespace sotto {

class DeadHosts {
 public:
  DeadHosts(KeyContext* keys, const std::vector<KnownPeer>& peers);

  // Sorted by name. A host that has just returned can still be included. It does not block.
  std::vector<MemberInfo> List() const;
  // Makes the key thread store a death, or its end, without waiting for the next poll.
  void OnEvent(const Event& event);
  // The event to report; none if it only repeats a death from before the start. One call at a time.
  std::optional<Event> WithoutRepeats(Event event, const NodeView& view);
  // Answers AnnounceForgotten. Clear `queries` before this object or `node` is destroyed.
  void Serve(Node* node, AgentQueries* queries);

 private:
  void Forget(Node& node, const std::string& name);

  KeyContext& keys_;
  std::vector<MemberInfo> at_start_;
  std::set<std::string> repeated_;  // dead hosts that the member table suspects again
};

// Asks all live members to forget a dead host. It waits for their answers. Codes of Node::Query.
absl::Status AnnounceForgotten(Node& node, std::string_view name);

}  // namespace sotto

#endif  // SOTTO_STORE_AGENT_DISCOVERY_DEAD_HOSTS_H_
