// Pages about messages, calls, events, queries, pings and round-trip estimates. Sorted by code.
#include "gossip/server/codes/code_pages_internal.h"

namespace sotto::internal {
namespace {

constexpr CodeInfo kMessagesPages[] = {
    {"ANSWER_TOO_LARGE", "The response to a query is too large.",
     "A response is limited to 1024 bytes and must fit in one packet. A long node name reduces "
     "the space available.",
     "Respond with a reference to the data, or send the data as a direct message."},
    {"CALLBACK_STUCK", "A callback of the program that embeds the node has run for 15 s or more.",
     "It waits for a mutex, a database or a disk, or it loops. Callbacks run one at a time, so the "
     "program gets no messages, calls, events or timers. Commands on this node that ask the "
     "members, "
     "such as a key rotation, miss their answers. The node stays ready and keeps its locks, "
     "because one message can block all replicas at once.",
     "Record the stack of the thread sotto-callbacks, and restart the program. Move slow work to "
     "another thread."},
    {"CALL_INVALID", "The name, the handler or the timeout of a call is invalid.",
     "A name has 1 to 128 letters, digits or the characters .:/_- and starts with a letter or "
     "digit. A node has one handler for a name. A timeout is at most 10 minutes.",
     "Choose a valid name, serve it only once, and keep the timeout within the limit."},
    {"DATAGRAM_RATE_LIMITED", "This node has exceeded its datagram rate limit for one member.",
     "The application sends more than 256 datagrams per second to that member.",
     "Retry after a delay, combine small datagrams, or use Node::Send."},
    {"DATAGRAM_TOO_LARGE", "An application datagram does not fit in one packet.",
     "The limit is 1024 bytes, or less if a smaller packet size is configured.",
     "Send less data, or use Node::Send, which accepts up to 1 MiB."},
    {"EVENT_INVALID", "The name of the user event is invalid.",
     "A name has 1 to 64 letters, digits or the characters .:/_- and starts with a letter or "
     "digit.",
     "Choose a valid name, such as deploy:web."},
    {"EVENT_RATE_LIMITED", "This node has exceeded its rate limit for events and queries.",
     "Events and queries are broadcast to all members, so each node's rate is limited.",
     "Retry after a delay, or combine several events into one."},
    {"EVENT_TOO_LARGE", "The user event or query does not fit in one packet.",
     "The name and payload are limited to 1024 bytes together. A long node name, a filter or a "
     "smaller packet size reduces the limit.",
     "Shorten the payload, or send a reference to the data instead."},
    {"MEMBER_BUSY", "The message was not delivered because the receiver's queue is full.",
     "The receiving application processes messages more slowly than they arrive.",
     "Retry later, and check whether the receiver's callback is slow."},
    {"MEMBER_IS_SELF", "A node cannot ping itself or send itself a message.",
     "The target name is this node's own name.", "Specify another member."},
    {"MEMBER_UNREACHABLE",
     "The message was not delivered because no TCP connection to the member could be opened.",
     "The member is down, its certificate has expired, or a firewall blocks TCP to its gossip "
     "port. As a health warning, it means that topic messages or subscriptions have waited 5 s for "
     "a member that is alive, or that this node reaches the member only through other members.",
     "If a certificate has expired, renew it. Test UDP and TCP with `sotto ping {member}`."},
    {"MESSAGES_EXHAUSTED", "This node's queue of outgoing messages is full.",
     "The application sends faster than the receivers can process, or it sends to unresponsive "
     "members.",
     "Retry after earlier messages have completed."},
    {"MESSAGE_FAILED",
     "The message was delivered, but the receiving application failed to process it.",
     "The receiver's callback threw an exception. The message may have been partly processed. For "
     "a call, the handler may also have replied with an error, or the call or its reply was "
     "dropped.",
     "Look for callback_threw in the receiver's log, and at its metric "
     "sotto_callback_exceptions_total."},
    {"MESSAGE_REFUSED", "The member does not accept direct messages, or does not serve this call.",
     "The member uses neither on_message nor WatchMessages. sottod uses neither. For a call, the "
     "member has no handler for the name.",
     "Send the message to a node whose application receives messages. Retry if that application "
     "has just started."},
    {"MESSAGE_TIMEOUT", "The receiver did not acknowledge the message in time.",
     "The network or the receiving application is slow. The message may still have been "
     "delivered. Flush and Leave also report this if the node has published and has not reached "
     "all members since it started. Leave, and Flush on a replica, report it if the node "
     "published while it was cut off from all members, and still is.",
     "Check whether the receiver got the message before you send it again."},
    {"MESSAGE_TOO_LARGE", "The message is larger than 1 MiB.",
     "Direct messages and topic messages are limited to 1 MiB. A published batch is limited to "
     "65,536 messages and 4 MiB, or 2 MiB in the admin API.",
     "Split the message, or send a reference to the data instead."},
    {"MESSAGE_UNCONFIRMED", "The connection closed before the receiver acknowledged the message.",
     "The member stopped, or the network failed. The message may still have been delivered. Flush "
     "reports this once if a subscriber was declared dead with unacknowledged messages.",
     "Check whether the receiver got the message before you send it again."},
    {"MUST_NOT_BLOCK", "A blocking call was made in a callback, or on the node's io_context.",
     "The call would deadlock, because it waits for work on the same thread.",
     "Make the call from another thread, or use the form that takes a callback."},
    {"NODE_NOT_READY", "This node cannot send to the cluster right now.",
     "It has not announced itself yet, it is leaving or has left, or another process uses its "
     "name. A forked child gets this error from a node of its parent.",
     "Check `sotto status`. If the node has just started, retry after its \"announced\" event."},
    {"PINGS_EXHAUSTED", "This node has too many pings in progress.",
     "A client is starting pings faster than they complete.",
     "Retry after earlier pings have completed."},
    {"QUERY_INVALID", "The query's name, filter, timeout or relay count is invalid.",
     "Filters are name globs or tag=glob pairs of at most 512 bytes in total. The timeout is "
     "limited to 5 minutes and the relay count to 5.",
     "Correct the query. See `sotto query --help`."},
    {"QUERY_LIMIT", "This node has too many queries in progress.",
     "At most 64 queries can wait for responses at the same time.",
     "Retry after an earlier query has finished."},
    {"QUERY_UNKNOWN", "This node has no pending query with that ID.",
     "The query was already answered, has expired, or was never received.",
     "Respond to each query only once, before its deadline."},
    {"RTT_UNKNOWN", "The round-trip time between the two members cannot be estimated yet.",
     "This node has not received the network coordinates of both members. Each member sends its "
     "coordinates to one peer every 10 seconds.",
     "Retry in a few minutes, or measure it with `sotto ping {member}` on one of the two members."},
    {"SAID_NAME_RESERVED", "Event and query names that start with _sotto/ are reserved.",
     "sotto uses this prefix for its internal events and queries.", "Choose another name."},
    {"TOPICS_EXHAUSTED", "This node is at or near a limit of subscriptions or publishers.",
     "A node can subscribe to 1,024 different topics or prefixes at a time. Each socket of the "
     "node serves about 1,000 subscriptions and watches 1,024 publishers, or fewer with a low "
     "limit of open files.",
     "End a subscription, or subscribe to a prefix that covers many topics. Share one publisher "
     "within each process."},
    {"TOPIC_INVALID", "The topic name is not valid.",
     "A topic has 1 to 128 characters from [A-Za-z0-9._:/-] and starts with a letter or a digit. "
     "There are no wildcards, but `sotto topic subscribe --prefix` covers many topics.",
     "Choose another name."},
};

}  // namespace

std::span<const CodeInfo> MessagePages() { return kMessagesPages; }

}  // namespace sotto::internal
