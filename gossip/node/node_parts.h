// All parts of one node, wired together. A part refers only to parts that are declared before it,
// so they are destroyed in a safe order. The exception is ViewPublisher::Publish, which reads later
// parts through DescribeNode. No constructor or destructor of a part may publish a view.
//
// Ownership: shared between NodeCore and the running coroutines, so the parts can outlive NodeCore.
// They reach its action loop only through NodeContext::RunActions.
// Threads: Create on any thread; then the node's strand. Errors: see Node::Start.
#ifndef SOTTO_GOSSIP_NODE_NODE_PARTS_H_
#define SOTTO_GOSSIP_NODE_NODE_PARTS_H_

#include <memory>

#include "absl/status/statusor.h"
#include "gossip/network/segment_watch.h"
#include "gossip/network/udp_transport.h"
#include "gossip/node/app_events.h"
#include "gossip/node/app_messaging.h"
#include "gossip/node/app_timers.h"
#include "gossip/node/boot_number_writer.h"
#include "gossip/node/datagram_path.h"
#include "gossip/node/joiner.h"
#include "gossip/node/key_exchange.h"
#include "gossip/node/member_commands.h"
#include "gossip/node/node_callbacks.h"
#include "gossip/node/node_cipher.h"
#include "gossip/node/node_context.h"
#include "gossip/node/node_internals.h"
#include "gossip/node/query_responder.h"
#include "gossip/node/rtt_estimator.h"
#include "gossip/node/state/state_publisher.h"
#include "gossip/node/state/state_writer.h"
#include "gossip/node/statement_signer.h"
#include "gossip/node/stream/bus_streams.h"
#include "gossip/node/stream/dialer.h"
#include "gossip/node/stream/query_streams.h"
#include "gossip/node/stream/session_parts.h"
#include "gossip/node/stream/stream_listener.h"
#include "gossip/node/stream/sync_driver.h"
#include "gossip/node/trust_manager.h"
#include "gossip/node/view_publisher.h"
#include "sotto/node.h"

namespace sotto {

class NodeParts {
 public:
  // Checks the options and binds the sockets. It sends nothing.
  static absl::StatusOr<std::shared_ptr<NodeParts>> Create(InternalNodeOptions options,
                                                           boost::asio::io_context& io,
                                                           std::shared_ptr<CallbackRunner> runner);

  // Closes the sockets and streams, and cancels the application's pending calls. Call it once.
  void Stop();
  NodeStats Stats();

  NodeContext context;
  const std::unique_ptr<UdpTransport> transport;
  NodeCipher cipher;
  StatementSigner signer;
  ViewPublisher views;
  StatePublisher state;
  StateWriter state_writer;
  AppEvents events;
  KeyExchange keys;
  TrustManager trust;
  QueryResponder responder;
  Joiner joiner;
  MemberCommands commands;
  RttEstimator rtt;
  BootNumberWriter boot_number;
  SmallPaths small_paths;
  const SessionParts sessions;
  Dialer dialer;
  QueryStreams query_streams{sessions, dialer};
  SyncDriver syncs;
  BusStreams bus;
  StreamListener listener;
  DatagramPath datagrams;
  AppMessaging messaging;
  AppTimers timers;

 private:
  struct Resources;

  NodeParts(const InternalNodeOptions& options, Resources& resources);
  // Fills in the fields of a view that do not come from the protocol.
  void DescribeNode(NodeView* view) const;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_NODE_PARTS_H_
