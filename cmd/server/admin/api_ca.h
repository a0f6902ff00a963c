// The JSON of the admin API's calls below /v1/ca.
#ifndef SOTTO_CMD_SERVER_ADMIN_API_CA_H_
#define SOTTO_CMD_SERVER_ADMIN_API_CA_H_

#include <string>

#include "cmd/agent/certs/ca_admin.h"
#include "cmd/server/admin/json_parts.h"

namespace sotto {

std::string CaJson(const Observer& observer, const CaStatus& status);

}  // namespace sotto

#endif  // SOTTO_CMD_SERVER_ADMIN_API_CA_H_
