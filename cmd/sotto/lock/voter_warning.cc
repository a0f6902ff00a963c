#include "cmd/sotto/lock/voter_warning.h"

#include <algorithm>
#include <ostream>

#include "store/agent/lease/lease_service.h"

namespace sotto::cli {

void WarnIfStoredLockVoter(Context& context, const std::string& state_dir,
                           const std::string& name) {
  if (!IsStoredLockVoter(state_dir, name)) return;
  context.err() << "warning: this host is a lock voter, and loses its vote. Run `sotto lock voters "
                   "set` before you continue with another host.\n";
}

void WarnIfRunningLockVoter(Context& context, ApiClient client) {
  client.set_timeout_s(std::min(context.TimeoutOr(2), 2.0));
  const auto response = client.Call(api::kGetLeases);
  if (!response.ok() ||
      std::ranges::count(response->data.voters, response->observer, &api::LeaseVoter::name) == 0) {
    return;
  }
  context.err() << "warning: this host is a lock voter. If it stays away, replace it with `sotto "
                   "lock voters set` before another voter leaves.\n";
}

}  // namespace sotto::cli
