// Carries the messages of a state sync over a stream. The protocol decides what they contain.
//
// Ownership: the coroutines share the conversation. Threads: the node's strand.
// Errors: those of the conversation, UNAVAILABLE SYNC_BUSY and INVALID_ARGUMENT STREAM_MALFORMED.
#ifndef SOTTO_GOSSIP_NODE_STREAM_SYNC_STATE_H_
#define SOTTO_GOSSIP_NODE_STREAM_SYNC_STATE_H_

#include <boost/asio/awaitable.hpp>
#include <memory>

#include "absl/status/status.h"
#include "gossip/node/stream/conversation.h"
#include "gossip/wire/wire.h"

namespace sotto {

// The client's side.
boost::asio::awaitable<absl::Status> ExchangeState(std::shared_ptr<Conversation> talk);
// The server's side: answers one message.
boost::asio::awaitable<absl::Status> AnswerStateRows(std::shared_ptr<Conversation> talk,
                                                     StateRows rows);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_STREAM_SYNC_STATE_H_
