// actions.h: what operators and failovers do to the database.
#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"
#include "store/cluster_key.h"
#include "tests/sim/agent/actions.h"
#include "tests/sim/agent/database_checks.h"
#include "tests/sim/agent/node.h"

namespace sotto::agent_sim {
namespace {

constexpr const char* kKeyTables[] = {"Systems", "ClusterKeys", "ClusterMembers",
                                      "ClusterKeyHistory"};

void RunSql(World& world, SqlConnection& file, const std::string& sql) {
  world.Require(file.Run(sql, {}, SqlTime::max()).status(), sql);
}

KeyRows RowsOf(const Host& host) {
  Storage storage;
  return KeyTable(AccessDatabase(host.database, &storage, false), kCluster).Read().value();
}

}  // namespace

std::string BackUpTable(World& world) {
  world.Note("table_backup", "");
  std::string backup = absl::StrCat("Backup", world.result.counts["table_backup"]);
  for (const char* table : kKeyTables) {
    RunSql(world, *world.shared_database,
           absl::StrCat("CREATE TABLE ", backup, table, " AS SELECT * FROM ", table));
  }
  return backup;
}

void RestoreTable(World& world, const std::string& backup) {
  world.Note(backup.empty() ? "table_lost" : "table_restored", backup);
  for (const char* table : kKeyTables) {
    RunSql(world, *world.shared_database, absl::StrCat("DELETE FROM ", table));
    if (backup.empty()) continue;
    RunSql(world, *world.shared_database,
           absl::StrCat("INSERT INTO ", table, " SELECT * FROM ", backup, table));
  }
  ++world.table_restores;
  world.manual_keys.clear();
  RestoreLogins(world, backup.empty() ? 0 : std::stoull(backup.substr(sizeof("Backup") - 1)));
  for (Host& host : world.hosts) host.disturbed_ms = world.now_ms;
}

void FailOver(World& world) {
  const std::string backup = world.rng.Chance(1, 6) ? "" : BackUpTable(world);
  world.After(FaultMs(world), [&world, backup] { RestoreTable(world, backup); });
}

void UndoEviction(World& world) {
  const std::string backup = BackUpTable(world);
  Evict(world);
  world.After(FaultMs(world), [&world, backup] { RestoreTable(world, backup); });
}

KeyId UpdateRowOn(World& world, const Host& host) {
  SecretBytes secret(static_cast<size_t>(8 * world.Between(2, 4)));
  for (uint8_t& byte : secret.mutable_view()) byte = static_cast<uint8_t>(world.rng.Next());
  const ClusterKeyRef key = ClusterKey::Create(std::move(secret), kCluster, 1).value();
  world.keys.emplace(key->id(), World::Key{key});
  world.Note("update_row", absl::StrCat(host.name, " ", ToString(key->id())));
  RunSql(world, *host.database,
         absl::StrCat("UPDATE Systems SET Value = '", KeyRowText(*key, {}).value(), "'"));
  return key->id();
}

void UpdateRow(World& world) {
  const Host* host = world.Pick([](const Host& one) { return one.is_honest(); });
  const KeyRows rows = RowsOf(*host);
  const absl::StatusOr<ClusterKeyRef> former = ParseClusterKey(rows.value, kCluster, world.policy);
  if (former.ok() && rows.Find((*former)->id()) == nullptr)
    world.manual_keys.erase((*former)->id());
  const KeyId id = UpdateRowOn(world, *host);
  if (rows.row_status.ok()) world.manual_keys[id] = host->index;
}

void SetRowShared(World& world, const Host& host, bool is_shared) {
  world.Note(is_shared ? "row_shared" : "row_unshared", host.name);
  RunSql(world, *host.database,
         is_shared ? "INSERT INTO Systems (Name, Value) VALUES ('Version', '9')"
                   : "DELETE FROM Systems WHERE Name = 'Version'");
}

void ReadAllKeys(World& world, Host& host) {
  const KeyRows rows = RowsOf(host);
  for (const KeyRow& row : rows.keys) {
    if (row.state != KeyState::kRemoved) host.had.insert(row.id);
  }
  const absl::StatusOr<ClusterKeyRef> key = ParseClusterKey(rows.value, kCluster, world.policy);
  if (key.ok()) host.had.insert((*key)->id());
}

}  // namespace sotto::agent_sim
