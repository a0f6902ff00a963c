#include "cmd/agent/keys/database/table_move.h"

#include <algorithm>
#include <string>

#include "absl/strings/escaping.h"
#include "cmd/agent/keys/database/cluster_identity.pb.h"
#include "cmd/agent/keys/keyring/key_lineage.h"
#include "cmd/agent/settings.h"
#include "crypto/sha256.h"
#include "gossip/base/status_macros.h"
#include "store/files/state_directory.h"
#include "store/tables/key_rows.h"

namespace sotto {
namespace {

bool LastUsedAnotherUrl(const std::string& state_dir, const Database& database) {
  const absl::StatusOr<std::string> text = StateDirectory(state_dir).Read(StateFile::kClusterId);
  std::string bytes;
  stored_identity::File file;
  return text.ok() && absl::Base64Unescape(*text, &bytes) && file.ParseFromString(bytes) &&
         file.database() != ShortDigest(database.display_url());
}

}  // namespace

uint64_t GenerationAfterMove(const AgentConfig& config, Database& database, uint64_t seen) {
  if (seen <= 1 || !LastUsedAnotherUrl(config.node.state_dir, database)) return seen;
  KeyRows rows;
  const auto read = [&](SqlTransaction& transaction) -> absl::Status {
    SOTTO_RETURN_IF_ERROR(transaction.CheckOwner());
    SOTTO_ASSIGN_OR_RETURN(rows, ReadKeysOnly(transaction, config.node.cluster));
    return absl::OkStatus();
  };
  if (!database.Transact(SqlMode::kRead, read).ok() || rows.active() == nullptr) return seen;
  const uint64_t active = rows.active()->generation;
  const KeyLineage lineage = KeyLineage::Load(config.node.state_dir, nullptr, ServiceOwner(config));
  // Keys with the same number have no order, so the table must have reached all of them.
  const auto is_reached = [&](KeyId id) {
    const KeyRow* row = rows.Find(id);
    return lineage.RankOf(id).number < lineage.highest() ||
           (row != nullptr && row->generation <= active);
  };
  const bool is_current = lineage.highest() != 0 && std::ranges::all_of(lineage.ids(), is_reached);
  return is_current ? std::min(seen, active) : seen;
}

}  // namespace sotto
