#include "tests/sim/agent/other_cluster.h"

#include <map>
#include <memory>
#include <string>
#include <variant>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "gossip/agent/keys/database/cluster_identity.h"
#include "gossip/agent/keys/database/store_probe.h"
#include "gossip/agent/keys/key_startup.h"
#include "sotto/coded_error.h"
#include "tests/sim/agent/actions.h"

namespace sotto::agent_sim {
namespace {

// INSERT statements by table.
using SqlDump = std::map<std::string, std::vector<std::string>>;

void AppendSqlLiteral(std::string* out, const SqlValue& value) {
  if (const auto* text = std::get_if<std::string>(&value)) {
    absl::StrAppend(out, "CAST(x'", absl::BytesToHexString(*text), "' AS TEXT)");
  } else if (const auto* number = std::get_if<int64_t>(&value)) {
    absl::StrAppend(out, *number);
  } else {
    *out += "NULL";
  }
}

SqlDump DumpOf(SqlConnection& file) {
  SqlDump dump;
  for (const char* table : {"Systems", "ClusterKeys", "ClusterMembers", "ClusterKeyHistory"}) {
    const SqlResult result =
        file.Run(absl::StrCat("SELECT * FROM ", table), {}, SqlTime::max()).value();
    std::vector<std::string>& inserts = dump[table];
    for (const SqlRow& row : result.rows) {
      inserts.push_back(absl::StrCat("INSERT INTO ", table, " VALUES (",
                                     absl::StrJoin(row, ",", AppendSqlLiteral), ")"));
    }
  }
  return dump;
}

void LoadDump(World& world, const SqlDump& dump, SqlConnection& file) {
  for (const auto& [table, inserts] : dump) {
    world.Require(file.Run("DELETE FROM " + table, {}, SqlTime::max()).status(), table);
    for (const std::string& sql : inserts)
      world.Require(file.Run(sql, {}, SqlTime::max()).status(), table);
  }
}

// A cluster of one host, which has the name of a member.
class OtherCluster {
 public:
  explicit OtherCluster(World& world) : world_(world) {
    const std::string path =
        absl::StrCat(world.directory, "/other", ++world.result.counts["other_cluster"]);
    start_.config.node = {kCluster, world.hosts[0].name, {}, path};
    start_.config.store.url = "postgres://sim@database.invalid/other";  // nothing connects to it
    start_.config.store.when_down = "refuse";
    start_.ca_pem = ForeignAuthority().pair.certificate_pem;
    start_.unix_ms = [&world] { return world.now_ms; };
    start_.state = NodeState::Open(path, kCluster, world.hosts[0].name).value();
    file_ = OpenSqliteFile(path + "/keys.db").value();
    world.Require(StartOn(file_), "founding another cluster");
    KeyTable::ReplaceParams params{key_, 0, "operator"};
    params.above = world.rng.Below(8);
    KeyTable table(AccessDatabase(file_, &storage_, false), kCluster, start_.unix_ms);
    world.Require(table.Replace(world.policy, KeyTable::ReplaceReason::kImport, params).status(),
                  "changing the other key");
    world.Require(StartOn(file_), "restarting the other cluster");
  }

  absl::Status StartOn(const std::shared_ptr<SqlConnection>& file) {
    start_.database = AccessDatabase(file, &storage_, false);
    return OpenKeys(start_, world_.policy.keks).status();
  }
  SqlDump Dump() const { return DumpOf(*file_); }
  KeyId key() const { return key_->id(); }

 private:
  World& world_;
  const ClusterKeyRef key_ = DrawClusterKey(kCluster, 1).value();
  Storage storage_;
  KeyStartup start_;
  std::shared_ptr<SqlConnection> file_;
};

bool CanReadDatabase(const Host& host) {
  return host.node && host.is_honest() && !host.storage.is_database_away;
}

void TakeOverOn(World& world, const Host& host) {
  world.Note("take_over", host.name);
  const AgentConfig& config = AgentOf(host).config;
  Storage storage;
  ClusterIdentity identity(config, ReadIdentityEvidence(config), [&] { return world.now_ms; });
  const auto database = AccessDatabase(world.shared_database, &storage, false);
  world.Require(identity.TakeOver(*database, world.policy, "operator").status(), "the take-over");
}

}  // namespace

void StartStranger(World& world) {
  world.Note("stranger", "");
  const SqlDump before = DumpOf(*world.shared_database);
  const absl::Status status = OtherCluster(world).StartOn(world.shared_database);
  if (ErrorCode(status) != codes::kStoreOtherCluster)
    world.Fail("identity: a stranger's start gives " + Describe(status));
  if (DumpOf(*world.shared_database) != before) world.Fail("identity: a stranger changed a row");
}

void LoadForeignDump(World& world) {
  const OtherCluster other(world);
  const SqlDump own = DumpOf(*world.shared_database), foreign = other.Dump();
  world.Note("foreign_dump", ToString(other.key()));
  LoadDump(world, foreign, *world.shared_database);
  ++world.table_restores;
  world.has_foreign_rows = true;
  for (int64_t seconds = world.Between(1, 25); seconds > 0 && !world.has_failed(); --seconds) {
    for (Host& host : world.hosts) host.disturbed_ms = world.now_ms;
    if (world.rng.Chance(1, 10)) Restart(world);
    if (world.rng.Chance(1, 10)) Rotate(world);
    world.Wait(1'000);
  }
  if (world.keys.contains(other.key())) world.Fail("identity: a host took another cluster's key");
  if (DumpOf(*world.shared_database) != foreign)
    world.Fail("identity: a host changed another cluster's rows");
  world.has_foreign_rows = false;
  const Host* host = world.Pick(CanReadDatabase);
  if (host != nullptr && world.rng.Chance(1, 2)) return TakeOverOn(world, *host);
  world.Note("own_dump", "");
  LoadDump(world, own, *world.shared_database);
}

void UseDatabaseCopy(World& world) {
  Host* const host = world.Pick(CanReadDatabase);
  if (host == nullptr) return;
  const auto restart_on = [&](const std::shared_ptr<SqlConnection>& file) {
    host->node = nullptr;
    host->database = file;
    StartHost(world, *host);
  };
  world.Note("database_copy", host->name);
  const auto copy =
      OpenSqliteFile(absl::StrCat(world.directory, "/copy", world.result.counts["database_copy"]))
          .value();
  LoadDump(world, DumpOf(*world.shared_database), *copy);
  ++world.table_restores;  // the host loses what it writes to the copy
  restart_on(copy);
  world.Wait(2'000);
  const Host* const asker =
      world.Pick([&](const Host& one) { return &one != host && CanReadDatabase(one); });
  const auto verify = [&] {
    const bool was_alive = asker->node->SeesAlive(*host);
    const auto checks = AgentOf(*asker).key_operations->VerifyKeys(false, "operator");
    if (!checks.ok() || !was_alive || !asker->node->SeesAlive(*host)) return;
    for (const KeyCheck& check : *checks) {
      if (check.name != kSharedStoreCheck) continue;
      if (check.status.ok()) world.Fail("identity: verify misses the copy of " + host->name);
      world.Count("copy_reported");
    }
  };
  if (asker != nullptr) asker->node->Run(verify);
  restart_on(world.shared_database);
}

}  // namespace sotto::agent_sim
