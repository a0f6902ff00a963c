// The deep check of `sotto config check` and of sottod's start: what the settings point to.
#ifndef SOTTO_GOSSIP_SERVER_CONFIG_CHECK_CONFIG_H_
#define SOTTO_GOSSIP_SERVER_CONFIG_CHECK_CONFIG_H_

#include <sys/types.h>

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "gossip/agent/certs/tls_files.h"
#include "gossip/agent/settings.h"
#include "gossip/server/config/config.h"
#include "store/cluster_key.h"
#include "store/files/kek_source.h"
#include "store/open_store.h"

namespace sotto {

struct CheckOptions {
  int64_t now_unix_s = 0;  // 0: the system's clock
  bool open_store = true;  // read the keys; nothing is ever created
  // The addresses that this node's own running sottod has bound, as it says itself. Without them,
  // whatever is in use while it runs counts as its own.
  std::optional<std::vector<std::string>> held;
  // Whether a name in gossip.join leads to an address; null: the system is asked.
  std::function<bool(const std::string& host)> has_address;
  // A problem of one service is then a warning, because it fails only that instance.
  bool is_start = false;
};

// The findings of `loaded` (LoadNodeConfig), then those of a look at every file, address and the
// store, judged as a start judges them. Creates nothing, needs no running daemon; each port is
// bound for a moment. Where root looks at a service (with open_store), files are judged with the
// rights of the service's user, and the whole process has them meanwhile (service_user.h). Blocks
// on disk, name server and database.
std::vector<ConfigFinding> CheckConfig(const ConfigResult& loaded,
                                       const CheckOptions& options = {});

// What to do where the store is not made yet: a line for the user of the settings in `file`.
std::string CreateStoreFix(const std::string& file);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_CONFIG_CHECK_CONFIG_H_
