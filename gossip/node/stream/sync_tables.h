// Tables over a stream, after a SyncRequest whose hash differed: what the server holds there, what
// it lacks back, tombstones both ways. Who knows most of a table asks for ids in place of rows, and
// then for the rows that it lacks: the cost follows the difference.
//
// Threads: all on the node's strand. Included by the node's shell only.
#ifndef SOTTO_GOSSIP_NODE_STREAM_SYNC_TABLES_H_
#define SOTTO_GOSSIP_NODE_STREAM_SYNC_TABLES_H_

#include <boost/asio/awaitable.hpp>
#include <memory>

#include "absl/status/status.h"
#include "gossip/node/stream/conversation.h"
#include "gossip/wire/wire.h"

namespace sotto {

// The client's side; `first` is the answer to its request. OK: tables passed both ways.
boost::asio::awaitable<absl::Status> ExchangeTables(std::shared_ptr<Conversation> talk,
                                                    SyncRows first);
// The server's side: its table, and what it says to the client's.
boost::asio::awaitable<absl::Status> AnswerWithTable(std::shared_ptr<Conversation> talk,
                                                     bool by_ids);
boost::asio::awaitable<absl::Status> AnswerTable(std::shared_ptr<Conversation> talk,
                                                 SyncRows first);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_STREAM_SYNC_TABLES_H_
