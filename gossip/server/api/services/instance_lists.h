// The file format for lists of served instances: a header line, a protobuf message and a checksum.
//
// Threads: pure functions. Errors: none. The files are caches, so a damaged one counts as empty.
#ifndef SOTTO_GOSSIP_SERVER_API_SERVICES_INSTANCE_LISTS_H_
#define SOTTO_GOSSIP_SERVER_API_SERVICES_INSTANCE_LISTS_H_

#include <cstddef>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "gossip/server/api/services/messages.h"

namespace sotto::api {

inline constexpr size_t kInstanceListsBytesMax = size_t{64} << 20;

// By "SERVICE" or "SERVICE.TAG".
using InstanceLists = std::map<std::string, std::vector<Instance>>;

std::string EncodeInstanceLists(const InstanceLists& served);
// The caller must validate the names and addresses.
InstanceLists DecodeInstanceLists(std::string_view bytes);

}  // namespace sotto::api

#endif  // SOTTO_GOSSIP_SERVER_API_SERVICES_INSTANCE_LISTS_H_
