// Derives the options of the store and the keys from an agent's settings.
//
// Threads: as plain functions.
#ifndef SOTTO_STORE_AGENT_SETTINGS_H_
#define SOTTO_STORE_AGENT_SETTINGS_H_

#include <sys/types.h>

#include <optional>
#include <string>
#include <string_view>

#include "store/agent/agent_config.h"
#include "store/cluster_key.h"
#include "store/files/kek_source.h"
#include "store/open_store.h"

namespace sotto {

// For a tool that root runs on a service's files: the owner of the state folder, who may own
// secrets. Nothing for other users, or where there is no such folder.
std::optional<uid_t> ServiceOwner(const AgentConfig& config);

// What `encryption` says, for store/files/kek_source.h and store/cluster_key.h. `also_owner` as in
// FileRules.
KekSettings KekSettingsOf(const AgentConfig& config,
                          std::optional<uid_t> also_owner = std::nullopt);
KeyPolicy KeyPolicyOf(const AgentConfig& config, KekRingRef keks);

// Whether a key may be minted in this store: on a database server, which all nodes share, always;
// in an SQLite file only without a contact outside this machine, which would have another key.
bool MayMintKey(const AgentConfig& config);
// Whether the store is on a database server.
bool IsServerStore(const AgentConfig& config);

// How [store] is opened. `also_owner` as in FileRules.
StoreOptions StoreOptionsOf(const AgentConfig& config,
                            std::optional<uid_t> also_owner = std::nullopt);

// Whether the store is on a database server that other hosts can use too.
bool IsRemoteStore(const AgentConfig& config);

// The timers of gossip.profile: "local", "wan", or else those for a LAN.
ProtocolOptions ProtocolOfProfile(std::string_view profile);

}  // namespace sotto

#endif  // SOTTO_STORE_AGENT_SETTINGS_H_
