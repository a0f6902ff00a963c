#include "gossip/agent/keys/database/key_store.h"

#include <chrono>
#include <utility>

#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/data_load.h"
#include "store/schema.h"

namespace sotto {
namespace {

constexpr std::chrono::seconds kSchemaDeadline{5};

}  // namespace

absl::StatusOr<std::shared_ptr<KeyTable>> OpenKeyTable(std::shared_ptr<Database> database,
                                                       const std::string& cluster,
                                                       KeyTable::Clock clock) {
  SOTTO_RETURN_IF_ERROR(
      EnsureSchema(*database, std::chrono::steady_clock::now() + kSchemaDeadline));
  return std::make_shared<KeyTable>(std::move(database), cluster, std::move(clock));
}

absl::StatusOr<std::shared_ptr<KeyTable>> KeyStore::Table() {
  {
    const MutexLock lock(mutex_);
    if (table_ != nullptr) return table_;
  }
  const KeyTable::Clock clock = [this] { return parts_.env.UnixMs(); };
  // After a start from the key cache, the database can return empty, just before a data load.
  if (parts_.ledger.has_other_program()) {
    const absl::Status loaded = CheckDataLoaded(*parts_.database);
    const std::string code = ErrorCode(loaded);
    if (code == codes::kKeyMissing || code == codes::kDbTableMissing) {
      return std::make_shared<KeyTable>(parts_.database, parts_.settings.cluster, clock);
    }
    SOTTO_RETURN_IF_ERROR(loaded);
  }
  absl::StatusOr<std::shared_ptr<KeyTable>> table =
      OpenKeyTable(parts_.database, parts_.settings.cluster, clock);
  const MutexLock lock(mutex_);
  if (table.ok()) table_ = *table;
  return table;
}

void KeyStore::WarnIfRowShared(const KeyRows& rows) const {
  if (CheckOwnTable(rows, parts_.settings.rotation).ok() || parts_.keyring.policy().keks != nullptr)
    return;
  parts_.env.Log({LogLevel::kWarn,
                  "shared_row_changed",
                  {{"code", codes::kSystemsShared},
                   {"row", rows.row},
                   {"message", "the row has a new key. Restart any other program that reads it"}}});
}

void KeyStore::ForgetUnstored(KeyId id, KeyTable& table) const {
  const absl::StatusOr<KeyRows> rows = table.ReadWith({});
  if (rows.ok() && rows->Find(id) == nullptr) parts_.keyring.ForgetSecretOf(id);
}

absl::Status KeyStore::ReplaceAtOnce(KeyTable& table, KeyTable::ReplaceReason reason,
                                     KeyTable::ReplaceParams params) {
  params.has_own_row = parts_.ledger.has_own_row();
  params.before_row = [this](const ClusterKey& key) { return NoteMade(key); };
  const absl::Status status = table.Replace(parts_.keyring.policy(), reason, params).status();
  if (!status.ok()) ForgetUnstored(params.key->id(), table);
  return status;
}

absl::Status KeyStore::NoteMade(const ClusterKey& key) {
  parts_.ledger.LabelNew(key.id());
  SOTTO_RETURN_IF_ERROR(parts_.keyring.NoteMade(key));
  return parts_.ledger.Save();
}

}  // namespace sotto
