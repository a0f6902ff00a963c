#include "gossip/agent/keys/database/table_move.h"

#include <algorithm>
#include <string>

#include "absl/strings/escaping.h"
#include "crypto/sha256.h"
#include "gossip/agent/keys/database/cluster_identity.pb.h"
#include "gossip/agent/settings.h"
#include "gossip/base/status_macros.h"
#include "store/files/state_directory.h"
#include "store/open_store.h"
#include "store/tables/key_rows.h"

namespace sotto {
namespace {

bool WasLastUsed(const std::string& state_dir, const Database& database) {
  const absl::StatusOr<std::string> text = StateDirectory(state_dir).Read(StateFile::kClusterId);
  std::string bytes;
  stored_identity::File file;
  return text.ok() && absl::Base64Unescape(*text, &bytes) && file.ParseFromString(bytes) &&
         file.database() == ShortDigest(database.display_url());
}

// Empty after an error.
KeyRows KeysOfDatabase(Database& database, const std::string& cluster) {
  const auto read = [&](SqlTransaction& transaction) -> absl::StatusOr<KeyRows> {
    SOTTO_RETURN_IF_ERROR(transaction.CheckOwner());
    return ReadKeysOnly(transaction, cluster);
  };
  return TransactForValue(database, SqlMode::kRead, read).value_or(KeyRows());
}

}  // namespace

// The lineage cannot decide this, because it does not order keys that were written by SQL.
uint64_t GenerationAfterMove(const AgentConfig& config, Database& database, uint64_t seen) {
  const std::string& state_dir = config.node.state_dir;
  if (seen <= 1 || WasLastUsed(state_dir, database)) return seen;
  StoreOptions options;
  options.also_owner = ServiceOwner(config);
  const auto file = OpenDatabase(StateDirectory(state_dir).DatabaseUrl(), options);
  if (!file.ok() || !WasLastUsed(state_dir, **file)) return seen;
  const KeyRows before = KeysOfDatabase(**file, config.node.cluster);
  const KeyRows after = KeysOfDatabase(database, config.node.cluster);
  const KeyRow* used = before.Find(seen);
  if (used == nullptr || used->state == KeyState::kRetired || used->state == KeyState::kRemoved)
    return seen;
  const KeyRow* moved = after.Find(used->id);
  return moved == nullptr ? seen : std::min(seen, moved->generation);
}

}  // namespace sotto
