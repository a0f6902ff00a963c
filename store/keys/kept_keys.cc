#include "store/keys/kept_keys.h"

#include <algorithm>
#include <cstdint>
#include <utility>

#include "gossip/base/coded_error.h"
#include "gossip/base/status_macros.h"
#include "store/cluster_key.h"
#include "store/files/kek_source.h"
#include "store/keys/key_agent.h"
#include "store/keys/key_keeper.h"
#include "store/keys/key_lineage.h"
#include "store/keys/key_table.h"
#include "store/keys/local_server.h"
#include "store/open_store.h"
#include "store/schema.h"
#include "store/sql/database.h"
#include "store/systems_table.h"

namespace sotto {
namespace {

// As a daemon's rotation.frames_max.
constexpr uint64_t kFramesMax = uint64_t{1} << 40;

std::shared_ptr<KeyAgent> MakeAgent(const KeySources& sources, const KeyPolicy& policy,
                                    NodeKeys ring) {
  return std::make_shared<KeyAgent>(
      KeyAgent::Options{sources.cluster, sources.node, policy, sources.state->removed_keys(),
                        KeyLineage::Load(sources.state->folder())},
      std::move(ring));
}

// Knows the keys of the table, or the one of Systems where there is no table yet, or none for this
// role.
absl::StatusOr<std::shared_ptr<KeyAgent>> FirstLook(const std::shared_ptr<Database>& database,
                                                    const KeySources& sources,
                                                    const KeyPolicy& policy) {
  KeyTable table(database, sources.cluster);
  std::shared_ptr<KeyAgent> agent = MakeAgent(sources, policy, NodeKeys());
  const KeyLook look = agent->Look(table);
  // A row that is wrong does not keep a node from the keys of the table.
  if (!agent->ring().keys.empty()) return agent;
  const std::string code = ErrorCode(look.status);
  const bool is_none = code == "KEY_TABLE_EMPTY" || code == "DB_TABLE_MISSING";
  if (!is_none && !IsNotAllowed(look.status)) return look.status;
  SystemsTable systems(database);
  SOTTO_ASSIGN_OR_RETURN(StoredKey stored, LoadClusterKey(systems, sources.cluster, policy));
  if (is_none) {
    // The table will begin with it.
    KeyRows first;
    first.keys.emplace_back();
    first.keys.back().generation = std::max<uint64_t>(stored.key->generation(), 1);
    first.keys.back().state = KeyState::kActive;
    if (IsBehind(first, policy.generation_seen)) return Rollback(first, policy.generation_seen);
  }
  NodeKeys ring;
  ring.sealing = stored.key->id();
  ring.keys.push_back({std::move(stored.key), KeyState::kActive, ""});
  return MakeAgent(sources, policy, std::move(ring));
}

std::shared_ptr<KeyKeeper> MakeKeeper(const KeySources& sources, std::shared_ptr<Database> database,
                                      std::shared_ptr<KeyAgent> agent) {
  KeyKeeper::Options options;
  options.cluster = sources.cluster;
  options.node = sources.node;
  options.rotation = sources.rotation;
  options.frames_max = kFramesMax;
  options.state = sources.state;
  options.sharing.one_machine = database->dialect() == SqlDialect::kSqlite;
  options.sharing.local_server = IsLocalServer(sources.store);
  options.sharing.state_dir = sources.state->folder();
  options.sharing.poll = options.poll;
  options.roster.state_dir = sources.state->folder();
  return std::make_shared<KeyKeeper>(std::move(options), std::move(database), std::move(agent));
}

}  // namespace

absl::StatusOr<KeptKeys> ReadKeptKeys(const KeySources& sources) {
  KekLoader loader;
  KeyPolicy policy;
  absl::StatusOr<KekRingRef> keks = loader.Load({.source = sources.kek});
  if (!keks.ok()) return WithContext(keks.status(), "kek");
  policy.keks = *std::move(keks);
  policy.generation_seen = sources.state->key_generation();

  std::shared_ptr<Database> database;
  const auto look = [&]() -> absl::StatusOr<std::shared_ptr<KeyAgent>> {
    StoreOptions options;
    options.password = sources.password;
    SOTTO_ASSIGN_OR_RETURN(database, OpenDatabase(sources.store, options));
    SOTTO_RETURN_IF_ERROR(CheckStore(*database, options.create));
    return FirstLook(database, sources, policy);
  };
  const absl::StatusOr<std::shared_ptr<KeyAgent>> agent = look();
  if (!agent.ok()) return WithContext(agent.status(), "store");
  absl::Status kept = sources.state->RaiseKeyGenerationTo((*agent)->generation_seen());
  kept.Update(sources.state->AddRemovedKeys((*agent)->removed()));
  if (!kept.ok()) return WithContext(kept, "state");
  return KeptKeys{(*agent)->ring().Keys(),
                  MakeKeeper(sources, std::move(database), *agent)->courier()};
}

}  // namespace sotto
