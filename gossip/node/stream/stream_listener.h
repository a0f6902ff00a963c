// Accepts TCP connections within the admission limits. It serves a member's stream, and hands an
// enrolling host's connection to NodeOptions::on_guest.
//
// Ownership: refers to the parts that it is given. `held` keeps their owner alive.
// Threads: the node's strand. Errors: a failed accept is logged and retried after a delay.
#ifndef SOTTO_GOSSIP_NODE_STREAM_STREAM_LISTENER_H_
#define SOTTO_GOSSIP_NODE_STREAM_STREAM_LISTENER_H_

#include <boost/asio/awaitable.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <functional>
#include <memory>

#include "gossip/node/stream/bus_streams.h"
#include "gossip/node/stream/query_streams.h"
#include "gossip/node/stream/session_parts.h"
#include "gossip/node/stream/stream_admission.h"
#include "sotto/node.h"

namespace sotto {

class UdpTransport;

class StreamListener {
 public:
  StreamListener(const SessionParts& sessions, BusStreams& bus, QueryStreams& queries,
                 const NodeOptions& options);

  // Accepts until the transport is closed. `transport` belongs to the owner of the parts.
  void Start(UdpTransport& transport);

 private:
  boost::asio::awaitable<void> Accept(SessionPartsRef held,
                                      boost::asio::ip::tcp::acceptor* acceptor);
  boost::asio::awaitable<void> Serve(SessionPartsRef held, boost::asio::ip::tcp::socket accepted,
                                     std::shared_ptr<StreamAdmission::Place> place);
  void HandOverGuest(int fd);

  const SessionParts& sessions_;
  NodeContext& context_;
  const std::function<void(int fd)> on_guest_;
  const std::shared_ptr<StreamAdmission> admission_ = std::make_shared<StreamAdmission>();
  BusStreams& bus_;
  QueryStreams& queries_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_STREAM_STREAM_LISTENER_H_
