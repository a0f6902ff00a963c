// The application's traffic to one member: reliable messages, datagrams and pings.
//
// Ownership: refers to the parts that it is given. Threads: the node's strand.
// Errors: see the methods of the same names in node.h. Each `done` is called once.
#ifndef SOTTO_GOSSIP_NODE_APP_MESSAGING_H_
#define SOTTO_GOSSIP_NODE_APP_MESSAGING_H_

#include <atomic>
#include <chrono>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "gossip/node/datagram_inbox.h"
#include "gossip/node/node_internals.h"
#include "gossip/protocol/action.h"
#include "sotto/node.h"

namespace sotto {

class BusStreams;
class Dialer;
class NodeContext;

class AppMessaging {
 public:
  using PingCallback = std::function<void(absl::StatusOr<PingResult>)>;

  AppMessaging(NodeContext& context, Dialer& dialer, BusStreams& bus,
               const InternalNodeOptions& options);
  ~AppMessaging();

  // An error means that the message was not queued. `done` is then not called.
  absl::Status Send(std::string_view member, std::string payload, std::chrono::milliseconds timeout,
                    std::function<void(absl::Status)> done);
  // Send() with a `done` of the application, which runs as a callback and may be null.
  absl::Status SendAsync(std::string_view member, std::string payload,
                         std::chrono::milliseconds timeout, std::function<void(absl::Status)> done);
  // Whether such a `done` has yet to return.
  bool owes_callbacks() const { return *owed_callbacks_ > 0; }
  absl::Status SendDatagram(std::string_view member, std::string_view payload);
  void SendLeaseDatagram(std::string_view member, std::string payload);
  void Ping(std::string_view member, std::chrono::milliseconds timeout, PingCallback done);

  void Perform(const DeliverDatagram& action);
  void Perform(const DeliverLeaseDatagram& action);
  void Perform(const PingAnswered& action);
  // Ends the pending messages and pings with `status`.
  void Stop(const absl::Status& status);

 private:
  struct PendingPing;

  // Finishes the ping if it has timed out, or if neither the UDP nor the TCP ping is pending.
  void UpdatePing(std::shared_ptr<PendingPing> ping, bool timed_out);

  NodeContext& context_;
  Dialer& dialer_;
  BusStreams& bus_;
  DatagramInbox datagrams_;
  const decltype(InternalNodeOptions::on_lease_datagram) on_lease_datagram_;
  std::vector<std::shared_ptr<PendingPing>> pings_;
  // Shared with the queued callbacks.
  const std::shared_ptr<std::atomic<int>> owed_callbacks_ = std::make_shared<std::atomic<int>>(0);
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_APP_MESSAGING_H_
