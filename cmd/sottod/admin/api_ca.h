// The JSON of the admin API's calls below /v1/ca.
#ifndef SOTTO_CMD_SOTTOD_ADMIN_API_CA_H_
#define SOTTO_CMD_SOTTOD_ADMIN_API_CA_H_

#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "cmd/sottod/admin/json_parts.h"
#include "store/agent/certs/ca_admin.h"

namespace sotto {

// {"compromised":true}
absl::StatusOr<bool> ParseCaPrepareBody(std::string_view text);
// {"fingerprint":"9f3c...","lock_out":["gw-3"]}
absl::StatusOr<CaRotateOrder> ParseCaRotateBody(std::string_view text);

std::string CaJson(const Observer& observer, const CaStatus& status);
std::string CaRecoveryJson(const Observer& observer, const CaRecovery& recovery);

}  // namespace sotto

#endif  // SOTTO_CMD_SOTTOD_ADMIN_API_CA_H_
