// What two nodes say over a stream: state sync, direct probes, certificates.
// docs/internals/protocol.md, Streams, has the messages in their order.
//
// Threads: all on the node's strand. Included by the node's shell only.
#ifndef SOTTO_GOSSIP_NODE_STREAM_SYNC_SESSION_H_
#define SOTTO_GOSSIP_NODE_STREAM_SYNC_SESSION_H_

#include <boost/asio/awaitable.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "absl/status/status.h"
#include "gossip/node/joiner.h"
#include "gossip/node/stream/bus_streams.h"
#include "gossip/node/stream/conversation.h"
#include "gossip/node/stream/kept_streams.h"
#include "gossip/node/stream/query_streams.h"
#include "gossip/node/stream/stream_admission.h"
#include "gossip/protocol/action.h"

namespace sotto {

// Dials and syncs. With `kept`, a joining node reuses its stream to `target.process`. Never throws.
boost::asio::awaitable<SyncResult> RunSync(SessionPartsRef parts, StreamTarget target,
                                           SyncReason reason, bool by_ids,
                                           KeptStreams* kept = nullptr);
// Dials and pings; how long the ack took, once the stream stood.
struct StreamPingResult {
  std::optional<Duration> rtt;  // nothing: no answer
  bool unsent = false;          // this machine did not even let the connection out
  std::string tls_group;        // set with `rtt`
};
// A probe passes `on_ack`, which runs as soon as the ack arrives. If the member is suspect, the
// same stream then fetches its refutation.
boost::asio::awaitable<StreamPingResult> RunStreamPing(
    SessionPartsRef parts, StreamTarget target, uint64_t nonce,
    std::function<void(const Source&, const StreamAck&)> on_ack);
// Dials and fetches certificates, into the node's cache.
boost::asio::awaitable<void> RunCertificateFetch(SessionPartsRef parts, StreamTarget target,
                                                 std::vector<Hash256> hashes);
// Serves a connection until it ends or `bus` takes it over. The owner of `parts` owns `bus`
// and `queries`.
boost::asio::awaitable<void> ServeStream(SessionPartsRef parts, BusStreams* bus,
                                         QueryStreams* queries, boost::asio::ip::tcp::socket socket,
                                         std::shared_ptr<StreamAdmission> admission,
                                         std::shared_ptr<StreamAdmission::Place> place);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_STREAM_SYNC_SESSION_H_
