// Pages about event handlers, the list of known peers, and what members say to each other through
// the daemon. Sorted by code.
#include "gossip/server/codes/code_pages_internal.h"

namespace sotto::internal {
namespace {

constexpr CodeInfo kHandlersPages[] = {
    {"HANDLER_FAILED", "An event handler exited with an error.",
     "The handler program returned a non-zero status or crashed. Its standard error is in the "
     "node's log.",
     "Check the log, and test the program as described in docs/handlers.md. Under systemd, "
     "handlers run in the node's sandbox, so a program that works in a shell can still fail."},
    {"HANDLER_NOT_EXECUTABLE", "The user that runs the node may not execute the handler program.",
     "The file is not executable, or the user cannot access a parent directory.",
     "Run `chmod +x PATH`, and check the parent directories with `namei -l PATH`."},
    {"HANDLER_NOT_STARTED", "The node cannot start the handler program.",
     "The script has CRLF line ends or no #! line, its interpreter is missing, the binary is for "
     "another architecture, or the process limit was reached.",
     "Run `sotto config check`. Then run the program manually as the node's user, and check the "
     "process limit with `ulimit -u`."},
    {"HANDLER_OUTPUT_TOO_LONG", "A query handler's output is too long to send as a response.",
     "Responses are limited to 1024 bytes. Longer output is rejected, not truncated.",
     "Make the handler print less, or print a path or URL that leads to the full result."},
    {"HANDLER_QUEUE_FULL", "A handler's queue is full, so events were dropped.",
     "Events arrive faster than the handler processes them.",
     "Make the handler faster. Alternatively, raise or remove the queue setting in its [[handler]] "
     "section. For member events, batch = true helps too."},
    {"HANDLER_STOPPED", "A handler was terminated before it finished.",
     "The node shut down, or a reload changed or removed the handler.",
     "No action is needed if the shutdown or reload was intended."},
    {"HANDLER_TIMEOUT", "A handler was terminated because it exceeded its timeout.",
     "The handler program is blocked or has too much work to do.",
     "Increase the timeout in its [[handler]] section, or pass long-running work to another "
     "service."},
    {"HANDLER_TOO_LATE", "A query expired before its handler could start.",
     "A handler processes one event at a time, and it was still busy with earlier ones.",
     "Make the handler faster, or use a longer timeout: `sotto query NAME --timeout 30s`."},
    {"HANDLER_TROUBLE", "A handler is failing or cannot keep up with its events.",
     "Its last run exited with an error, or each run takes too long.",
     "`sotto status` shows which handler is affected. Check the node's log, and see "
     "docs/handlers.md for how to test a handler."},
    {"PEERS_DAMAGED",
     "The file of known peers was corrupt, so the node used only the readable entries.",
     "A crash, a disk fault or a manual edit damaged the file. It was renamed to peers.corrupt.",
     "No action is needed if `sotto members` shows all members. Otherwise, run `sotto join "
     "HOST:PORT` with the address of a member."},
    {"PEERS_FOREIGN", "The file of known peers does not belong to this node, which renamed it.",
     "The file was copied from another node or cluster, or a newer release wrote it.",
     "If `sotto members` shows no other members, run `sotto join HOST:PORT` with the address of a "
     "member."},
    {"PEERS_UNREADABLE", "The node cannot read the file of known peers.",
     "Another user owns the file, or other users can write to it. The node neither uses nor "
     "overwrites it.",
     "Run `chown {user}: {state_dir}/peers` and `chmod 0600 {state_dir}/peers`."},
    {"PEERS_UNWRITABLE", "The node cannot save the file of known peers.",
     "The disk is full, or the state directory is read-only. The node keeps running, but after a "
     "restart it may need gossip.join to find the cluster.",
     "Check `df -h {state_dir}` and `ls -ld {state_dir}`."},
    {"PAYLOAD_TOO_LONG", "The payload of the event or query is too long.",
     "The file or standard input is larger than 16 KiB. An event or query can carry about 1 KiB.",
     "Send a reference to the data instead, such as a path, a URL or a version number."},
    {"PING_UNANSWERED", "The member did not reply over UDP or TCP.",
     "Its daemon or host is down, or the network between the two nodes is broken.",
     "Check `sotto members show {member}` and `sotto reach`."},
    {"QUERY_UNANSWERED", "No member answered the query.",
     "No member matches the filter, has a handler for the query, or is reachable.",
     "Check `sotto members`, `sotto reach`, and the [[handler]] sections on the queried members."},
    {"query", "This node received a query.",
     "A member ran `sotto query`, or an application sent a query.", "No action is needed."},
    {"user_event", "This node received a user event.",
     "A member ran `sotto event`, or an application broadcast an event.", "No action is needed."},
};

}  // namespace

std::span<const CodeInfo> HandlerPages() { return kHandlersPages; }

}  // namespace sotto::internal
