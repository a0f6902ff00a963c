// The options and calls of a node that only the agent and the server use.
//
// Ownership: NodeInternals borrows the node, and is cheap to copy.
// Threads and errors: as for Node.
#ifndef SOTTO_GOSSIP_NODE_NODE_INTERNALS_H_
#define SOTTO_GOSSIP_NODE_NODE_INTERNALS_H_

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <stop_token>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "sotto/node.h"

namespace sotto {

class BusDriver;
class CallbackRunner;
class MessageReceivers;
enum class SyncReason : uint8_t;

// How a sync that this node began with another node has ended.
struct SyncReport {
  SyncReason reason{};
  std::string peer;  // its name, or its address if it did not answer
  bool has_succeeded = false;
  std::string error{};
};

// A callback that runs under the node's lock must neither block nor call the node.
struct InternalNodeOptions : NodeOptions {
  // Runs under the node's lock. Null: this node takes no part in leases.
  std::function<void(const std::string& from, const std::string& payload)> on_lease_datagram{};
  // Tells the members that this node takes its locks from the database.
  bool has_database_locks = false;
  // The discovery table could not be read, so other nodes may run although `hints` is empty.
  bool has_unread_hints = false;
  // Whether `on_agent_query` must answer this query as disk work. Runs under the node's lock.
  // Null: never.
  std::function<bool(const ReceivedQuery&)> agent_query_uses_disk{};

  // They merge the program's tags and instances with the operator's. SetTags calls the first, and
  // an update that offers or withdraws calls the second, on the caller's thread. They publish the
  // result with ApplyTags and ApplyState. Null: the change is published as it is.
  std::function<absl::Status(Node&, std::vector<Tag>)> merge_tags{};
  std::function<absl::StatusOr<uint64_t>(Node&, const StateUpdate&)> merge_services{};
  // Gets the user events that a member held when this process joined, without their payloads,
  // before they are delivered. Runs at least once at the join, under the node's lock.
  std::function<void(const std::vector<UserEvent>& events)> on_join_history{};
  // The same for each event that a later sync brings. It may be as old, but is not marked so.
  std::function<void(const Hash256& id)> on_synced_event{};
  // Runs under the node's lock.
  std::function<void(const SyncReport&)> on_sync{};
};

class NodeInternals {
 public:
  // As Node::Start.
  static absl::StatusOr<std::unique_ptr<Node>> Start(InternalNodeOptions options);

  explicit NodeInternals(Node& node) : impl_(node.impl_.get()) {}

  // While it is set, views have `standing.minority`. A change of that flag is an event. The
  // protocol does not see it.
  void SetRosterMinority(bool is_minority);
  // While it is set, topics and SendEvent fail with EVICTED.
  void SetEvicted(bool is_evicted);
  // Starts a TLS handshake with `member`, and does not join it. If the member rejects this node's
  // certificate as revoked, Refusals() will list that. It never waits for the member.
  void CheckRevocation(const std::string& member, const std::vector<Endpoint>& addresses);
  // Forget for a host that the cluster has removed. A limited node may call it too, and then
  // changes only its own member list.
  absl::Status ApplyForget(std::string_view name);
  // As Node::MemberCertificates, but only for these members.
  std::map<std::string, CertificateRef> CertificatesOf(const std::vector<std::string>& names) const;
  // Announces the codes of this node's problems, without an event on any member.
  absl::Status SetFindings(std::vector<std::string> findings);

  // SetTags and UpdateState without `merge_tags` and `merge_services`.
  absl::Status ApplyTags(std::vector<Tag> tags);
  absl::StatusOr<uint64_t> ApplyState(const StateUpdate& update);
  // Publishes the result of WithVipCandidates. These keys are never stored on disk.
  absl::Status SetVipCandidates(const StateEntries& candidates);
  // The results of probing the instances of lost members. They affect only this node's State().
  void SetStale(StaleSet stale);
  // `listener` runs under the node's lock after any member's document has changed, so it must only
  // wake its owner. Unlike a watcher, it waits for no callback of the application. Null removes it.
  void SetDocumentListener(std::function<void()> listener);

  // The counterpart of `on_lease_datagram`. Best effort.
  void SendLeaseDatagram(std::string_view member, std::string payload);
  // The receivers of Cluster::WatchMessages.
  MessageReceivers& message_receivers();
  // It makes and serves the calls of Cluster.
  BusDriver& bus();
  CallbackRunner& callbacks();
  // As Cluster::After.
  void After(std::chrono::milliseconds delay, std::function<void()> callback, std::stop_token stop);
  // Other nodes seem to be running. For this long from now, Topics::Flush waits after a publish
  // that has reached no member. Each call replaces the previous one.
  void ExpectMembersFor(std::chrono::milliseconds time);
  // The number of subscriptions with WatchOptions::answers_queries.
  size_t CountQueryHandlers() const;
  // As Node::Answer, but it replies that nothing on this node handles the query.
  absl::Status ReplyUnhandled(const QueryId& query);
  // Join, Leave, Send and Ping stop waiting, now and later, with NODE_NOT_READY.
  void CancelWaits();

 private:
  Node::Impl* impl_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_NODE_INTERNALS_H_
