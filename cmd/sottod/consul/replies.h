// Builds the replies of the Consul API from the catalog.
//
// Threads: any. Errors: a reply with an error status and a line of text.
#ifndef SOTTO_CMD_SOTTOD_CONSUL_REPLIES_H_
#define SOTTO_CMD_SOTTOD_CONSUL_REPLIES_H_

#include <cstdint>
#include <string>
#include <string_view>

#include "cmd/sottod/consul/catalog.h"
#include "cmd/sottod/consul/query.h"
#include "gossip/server/http/http_handler.h"

namespace sotto::consul {

struct Identity {
  std::string node;
  std::string datacenter;
};

// The index that the reply would have.
uint64_t IndexOf(const Selection& selection, const Catalog& catalog);
// While the node is cut off, an empty list of services or instances becomes status 503.
HttpResponse Reply(const Selection& selection, const Catalog& catalog, const Identity& identity);
HttpResponse ErrorReply(int http_status, std::string_view code, std::string_view message);

}  // namespace sotto::consul

#endif  // SOTTO_CMD_SOTTOD_CONSUL_REPLIES_H_
