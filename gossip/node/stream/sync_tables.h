// Exchanges member tables after a SyncRequest with a different hash. The server sends its rows, the
// client returns those that the server lacks, and both send tombstones. A client that knows most
// rows requests ids first and then only the missing rows, so the cost depends on the difference.
//
// Threads: the node's strand. Internal to gossip/node.
#ifndef SOTTO_GOSSIP_NODE_STREAM_SYNC_TABLES_H_
#define SOTTO_GOSSIP_NODE_STREAM_SYNC_TABLES_H_

#include <boost/asio/awaitable.hpp>
#include <memory>

#include "absl/status/status.h"
#include "gossip/node/stream/conversation.h"
#include "gossip/wire/wire.h"

namespace sotto {

// The client's side. `first` is the response to its request. OK means that both directions synced.
boost::asio::awaitable<absl::Status> ExchangeTables(std::shared_ptr<Conversation> talk,
                                                    SyncRows first);
// The server's side: sending its own table, and responding to the client's table.
boost::asio::awaitable<absl::Status> AnswerWithTable(std::shared_ptr<Conversation> talk,
                                                     bool by_ids);
boost::asio::awaitable<absl::Status> AnswerTable(std::shared_ptr<Conversation> talk,
                                                 SyncRows first);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_STREAM_SYNC_TABLES_H_
