// Answers DNS queries over UDP. Each reply comes from the address that was asked, also on a
// wildcard socket, because clients drop a reply from any other address.
//
// Threads: one per socket. Errors: none. A reply that cannot be sent is dropped.
#ifndef SOTTO_CMD_SOTTOD_DNS_UDP_QUERIES_H_
#define SOTTO_CMD_SOTTOD_DNS_UDP_QUERIES_H_

#include "cmd/sottod/dns/responder.h"

namespace sotto::dns {

// Makes the kernel report the destination address of each query. Call it once.
void ReportDestinations(int socket, bool is_v4);
// Answers one batch of the queries that are waiting. It does not block.
void AnswerUdpQueries(int socket, Responder& responder);

}  // namespace sotto::dns

#endif  // SOTTO_CMD_SOTTOD_DNS_UDP_QUERIES_H_
