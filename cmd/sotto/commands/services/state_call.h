// Calls the daemon's routes for state and services.
//
// Threads: none. Errors: those of ApiClient, and DAEMON_TOO_OLD.
#ifndef SOTTO_CMD_SOTTO_COMMANDS_SERVICES_STATE_CALL_H_
#define SOTTO_CMD_SOTTO_COMMANDS_SERVICES_STATE_CALL_H_

#include "absl/status/statusor.h"
#include "cmd/sotto/context.h"
#include "gossip/server/api/client/api_client.h"
#include "gossip/server/api/client/older_daemons.h"

namespace sotto::cli {

template <typename R>
absl::StatusOr<api::Response<typename R::Data>> CallStateRoute(
    Context& context, const R& route, const typename R::Request& request = {}) {
  const absl::StatusOr<ApiClient> client = context.Client();
  if (!client.ok()) return client.status();
  auto response = client->Call(route, request);
  if (!response.ok()) return api::ExplainOldDaemon(response.status());
  return response;
}

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_COMMANDS_SERVICES_STATE_CALL_H_
