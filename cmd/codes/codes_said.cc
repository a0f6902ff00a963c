// Pages about user events, queries and answers. Sorted by code.
#include "cmd/codes/code_pages_internal.h"

namespace sotto::internal {
namespace {

constexpr CodeInfo kSaidPages[] = {
    {"ANSWER_TOO_LARGE", "The response to a query is too large.",
     "A response is limited to 1024 bytes and must fit in one packet. A long node name reduces "
     "the space available.",
     "Respond with a reference to the data, or send the data as a direct message."},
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
    {"NODE_NOT_READY", "This node cannot send to the cluster right now.",
     "It has not announced itself yet, it is leaving or has left, or another process uses its "
     "name. A forked child gets this error from a node of its parent.",
     "Check `sotto status`. If the node has just started, retry after its \"announced\" event."},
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
    {"SAID_NAME_RESERVED", "Event and query names that start with _sotto/ are reserved.",
     "sotto uses this prefix for its internal events and queries.", "Choose another name."},
};

}  // namespace

std::span<const CodeInfo> SaidPages() { return kSaidPages; }

}  // namespace sotto::internal
