// Derives the options of the store and the keys from an agent's settings.
//
// Threads: as plain functions.
#ifndef SOTTO_GOSSIP_AGENT_SETTINGS_H_
#define SOTTO_GOSSIP_AGENT_SETTINGS_H_

#include <sys/types.h>

#include <optional>
#include <string>
#include <string_view>

#include "sotto/agent_config.h"
#include "store/cluster_key.h"
#include "store/files/kek_source.h"
#include "store/open_store.h"

namespace sotto {

// A replica is one of several identical processes that are replaced at each deploy. Outside the
// configuration code, ask PolicyOf instead.
inline bool IsReplica(const AgentConfig& config) {
  return config.node.replica || !config.tls.ca_key.empty();
}
inline bool UsesDatabaseLocks(const AgentConfig& config) {
  return config.locks.granted_by == "database";
}
// Replicas have no issuer, so this page replaces the advice to run `ca rotate` or `invite`.
inline constexpr char kReplicaCaGuide[] = "docs/replicas.md#replace-the-ca";

// How node.replica and [sync.tls] change a node's behaviour.
struct NodePolicy {
  // False: the state directory may vanish, so the node is no issuer, and has no backup or rejoin.
  bool keeps_state = true;
  // False: a peer that is down was replaced, so only the database says whom to dial.
  bool peers_return = true;
  bool signs_own_certificate = false;  // at each start, with sync.tls.ca_key
  // Any member can take any name, and so a voter's place. The cluster therefore has no voters.
  bool shares_identity = false;
  const char* ca_guide = "";  // the page to follow if no command can replace the CA
};
NodePolicy PolicyOf(const AgentConfig& config);
// The bits of NodeSetup (findings/setup_advice.h) that the settings imply.
int NodeSetupOf(const AgentConfig& config, bool has_company_certificate);
// The same for a node that is not running. It reads sync.tls.cert.
int ConfiguredSetup(const AgentConfig& config);

// When running as root, returns the state directory's owner, who may also own secret files. Returns
// nullopt for other users, or if the directory is missing.
std::optional<uid_t> ServiceOwner(const AgentConfig& config);

// Converts the `encryption` settings for store/files/kek_source.h and store/cluster_key.h.
// `also_owner` is as in FileRules.
KekSettings KekSettingsOf(const AgentConfig& config,
                          std::optional<uid_t> also_owner = std::nullopt);
KeyPolicy KeyPolicyOf(const AgentConfig& config, KekRingRef keks);

// Whether this node may create a cluster key. A shared database server always allows it. SQLite
// allows it only if no contact is on another machine, since that contact would have another key.
bool MayMintKey(const AgentConfig& config);
// Whether the store is on a database server.
bool IsServerStore(const AgentConfig& config);

// The options for opening the database in [store]. `also_owner` is as in FileRules.
StoreOptions StoreOptionsOf(const AgentConfig& config,
                            std::optional<uid_t> also_owner = std::nullopt);

// Whether the store is on a database server that other hosts can use too.
bool IsRemoteStore(const AgentConfig& config);

// The timers of gossip.profile: "local", "wan", or else those for a LAN.
ProtocolOptions ProtocolOfProfile(std::string_view profile);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_SETTINGS_H_
