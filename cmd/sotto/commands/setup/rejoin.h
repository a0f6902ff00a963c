// `sotto join TOKEN` on a host that has a configuration: gets a new certificate and the current
// cluster key, and restarts sottod. The configuration stays unchanged.
//
// Threads: none; blocks.
#ifndef SOTTO_CMD_SOTTO_COMMANDS_SETUP_REJOIN_H_
#define SOTTO_CMD_SOTTO_COMMANDS_SETUP_REJOIN_H_

#include <string>

#include "absl/status/statusor.h"
#include "cmd/sotto/commands/setup/host_setup.h"
#include "cmd/sotto/commands/setup/join_host.h"
#include "cmd/sotto/context.h"
#include "gossip/agent/enroll/host_identity.h"
#include "gossip/agent/enroll/join_client.h"
#include "gossip/agent/enroll/token.h"

namespace sotto::cli {

struct JoinedHost {
  HostPlace place;
  std::string name;
  Joined joined;  // without its secrets
  bool is_rejoin = false;
  bool is_repeat = false;  // the host had already joined; `joined` has no address
  bool is_changed = true;
  std::string address_choice = {};  // see AddressChoiceText
  bool has_left = false;            // a repeat after `sotto leave`, which does not start sottod
};

// The configuration file that the flags refer to; empty if it does not exist.
std::string ExistingConfig(const Context& context, const JoinHostFlags& flags);

// A member that repeats its original token keeps its files, and sottod is started if needed. The
// same holds for any other token from the same cluster that does not permit a rejoin, and for
// a member that is connected to the issuer, unless `flags.rejoin` is set.
// With `flags.rejoin` or `flags.new_ca`, the original group token renews the files.
// A refusal leaves the files, the daemon and the token as they were. ALREADY_EXISTS HOST_SET_UP:
// the token is not for rejoining this host. Codes of AskToJoin, host_identity.h and StartHost.
absl::StatusOr<JoinedHost> Rejoin(Context& context, const std::string& config_path,
                                  const InviteToken& token, const JoinHostFlags& flags);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_COMMANDS_SETUP_REJOIN_H_
