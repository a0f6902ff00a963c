#include "cmd/sotto/lock/voter_warning.h"

#include <algorithm>
#include <ostream>

#include "cmd/agent/lease/lease_service.h"

namespace sotto::cli {

void WarnIfStoredLockVoter(Context& context, const std::string& state_dir,
                           const std::string& name) {
  if (!IsStoredLockVoter(state_dir, name)) return;
  context.err() << "warning: this host is a lock voter, and loses its vote. Run `sotto lock voters "
                   "set` before you reset or rejoin another voter.\n";
}

void WarnIfLockVoter(Context& context, ApiClient client, const std::string& name) {
  client.set_timeout_s(std::min(context.TimeoutOr(2), 2.0));
  const auto response = client.Call(api::kGetLeases);
  if (!response.ok()) return;
  const std::string& member = name.empty() ? response->observer : name;
  if (std::ranges::count(response->data.voters, member, &api::LeaseVoter::name) == 0) return;
  context.err() << "warning: " << member
                << " is a lock voter. Replace it with `sotto lock voters set` before you remove "
                   "another voter.\n";
}

}  // namespace sotto::cli
