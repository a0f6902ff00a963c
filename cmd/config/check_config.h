// The deep check of `sotto config check` and of sottod's start: what the settings point to.
#ifndef SOTTO_CMD_CONFIG_CHECK_CONFIG_H_
#define SOTTO_CMD_CONFIG_CHECK_CONFIG_H_

#include <sys/types.h>

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "cmd/config/config.h"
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
};

// The findings of `loaded` (LoadNodeConfig), then those of a look at every file, address and the
// store, judged as a start judges them. Creates nothing, needs no running daemon; each port is
// bound for a moment. Where root looks at a service (with open_store), files are judged with the
// rights of the service's user, and the whole process has them meanwhile (service_user.h). Blocks
// on disk, name server and database.
std::vector<ConfigFinding> CheckConfig(const ConfigResult& loaded,
                                       const CheckOptions& options = {});

// The four files of [sync.tls], read under the rules of store/files/file_rules.h.
struct TlsFiles {
  std::string ca_pem, cert_pem, key_pem, crl_pem;
  std::string configured;  // the fingerprint of the configured certificate: renewed_pair.h
  std::string evicted;     // what the state folder says of them: evicted_file.h
};
// The first error, with the setting's name in it. `also_owner` as in FileRules.
absl::StatusOr<TlsFiles> ReadConfiguredTlsFiles(const Config& config,
                                                std::optional<uid_t> also_owner = std::nullopt);
// The same with the pair that an issuer has renewed, where there is one (renewed_pair.h), and who
// was thrown out: what the node uses.
absl::StatusOr<TlsFiles> ReadTlsFiles(const Config& config,
                                      std::optional<uid_t> also_owner = std::nullopt);

// For a tool that root runs on a service's files: the owner of the state folder, who may own
// secrets. Nothing for other users, or where there is no such folder.
std::optional<uid_t> ServiceOwner(const Config& config);

// What to do where the store is not made yet: a line for the user of the settings in `file`.
std::string CreateStoreFix(const std::string& file);

// What `encryption` says, for store/files/kek_source.h and store/cluster_key.h. `also_owner` as in
// FileRules.
KekSettings KekSettingsOf(const Config& config, std::optional<uid_t> also_owner = std::nullopt);
KeyPolicy KeyPolicyOf(const Config& config, KekRingRef keks);

// Whether a key may be minted in this store: on a database server, which all nodes share, always;
// in an SQLite file only without a contact outside this machine, which would have another key.
bool MayMintKey(const Config& config);
// Whether the store is on a database server.
bool IsServerStore(const Config& config);

// How [store] is opened. `also_owner` as in FileRules.
StoreOptions StoreOptionsOf(const Config& config, std::optional<uid_t> also_owner = std::nullopt);

}  // namespace sotto

#endif  // SOTTO_CMD_CONFIG_CHECK_CONFIG_H_
