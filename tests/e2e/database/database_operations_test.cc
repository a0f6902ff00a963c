// Real daemons on a shared server, during password changes, failovers, evictions and data loss.
#include <gmock/gmock.h>
#include <sys/stat.h>

#include <atomic>
#include <csignal>
#include <filesystem>
#include <fstream>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "tests/e2e/rotation_fixture.h"
#include "tests/e2e/tool.h"
#include "tests/support/wait.h"

namespace sotto {
namespace {

class DatabaseOperations : public RotationTest {
 protected:
  void SetUp() override {
    RotationTest::SetUp();
    ASSERT_EQ(mkdir(folder_.File("ca").c_str(), 0700), 0);
    WriteSecret("ca/ca.crt", lab_->authority().certificate_pem);
    WriteSecret("ca/ca.key", lab_->authority().key_pem);
  }
  void WriteSecret(const std::string& file, const std::string& text) const {
    ASSERT_TRUE(WriteNewFile(folder_.File(file), text, 0600).ok());
  }

  // Runs `sotto` on the node, and returns its exit code. The output is in last_.
  std::optional<int> Sotto(int node, std::vector<std::string> words) {
    std::filesystem::remove(folder_.File("tool.log"));
    words.insert(words.begin(), {"--config", lab_->File(node, "sottod.toml"), "--yes"});
    Tool tool(words, folder_.File("tool.log"));
    const std::optional<int> exit = tool.Wait(Seconds(120));
    last_ = tool.Output();
    return exit;
  }
  std::optional<int> Evict(std::vector<std::string> words) {
    words.insert(words.begin(), {"evict", "--ca-dir", folder_.File("ca")});
    return Sotto(0, std::move(words));
  }
  std::optional<int> ExitOfStart(int node) {
    EXPECT_TRUE(lab_->Start(node).ok());
    return lab_->process(node)->Wait(Seconds(60));
  }

  std::string OpenSessions() const {
    return Sql(GetParam() == SqlDialect::kMysql
                   ? "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE USER = 'sotto'"
                   : "SELECT COUNT(*) FROM pg_stat_activity WHERE usename = 'sotto'");
  }
  // The copies are temporary tables. A daemon would take permanent ones for another program's.
  void SaveTables() {
    backup_ = Session();
    for (const char* table : kTables)
      backup_->Run(absl::StrCat("CREATE TEMPORARY TABLE Old", table, " AS SELECT * FROM ", table));
  }
  // Has the effect of a failover to a replica that stopped at SaveTables.
  void RestoreTables() const {
    backup_->Run("BEGIN");
    for (const char* table : kTables) {
      backup_->Run(absl::StrCat("DELETE FROM ", table));
      backup_->Run(absl::StrCat("INSERT INTO ", table, " SELECT * FROM Old", table));
    }
    backup_->Run("COMMIT");
  }
  void LoseDatabase() const {
    const auto session = server_->Session("");
    session->Run("DROP DATABASE " + database_ +
                 (GetParam() == SqlDialect::kMysql ? "" : " WITH (FORCE)"));
    session->Run("CREATE DATABASE " + database_);
  }

  static constexpr const char* kTables[] = {"Systems", "ClusterKeys", "ClusterKeyHistory"};
  std::unique_ptr<RawSession> backup_;
};

TEST_P(DatabaseOperations, AnEvictedNodeDisconnectsAndDoesNotStartAgain) {
  ASSERT_NO_FATAL_FAILURE(StartCluster(2));
  ASSERT_EQ(Evict({"n2"}), 0) << last_;
  ASSERT_TRUE(Eventually([&] { return StoreCode(1) == "\"EVICTED\""; }, Seconds(60)))
      << StoreCode(1);
  ASSERT_TRUE(Eventually([&] { return std::filesystem::exists(lab_->File(1, "state/revoked")); },
                         Seconds(60)));
  ASSERT_EQ(Evict({"n2", "--access-removed"}), 0) << last_;
  EXPECT_EQ(Sotto(1, {"keys", "rotate"}), 5) << last_;
  EXPECT_THAT(last_, testing::HasSubstr("EVICTED"));
  EXPECT_NE(SealsWith(1), ActiveId());
  lab_->Kill(0);
  EXPECT_TRUE(Eventually([&] { return OpenSessions() == "0"; }, Seconds(60))) << OpenSessions();

  lab_->Kill(1);
  server_->Stop();  // an attempt to connect would exit 75
  EXPECT_EQ(ExitOfStart(1), 78);
}

TEST_P(DatabaseOperations, AHostThatWasDownFindsItsEvictionInTheDatabase) {
  ASSERT_NO_FATAL_FAILURE(StartCluster(2));
  lab_->Kill(1);
  ASSERT_EQ(Evict({"n2"}), 0) << last_;
  EXPECT_EQ(ExitOfStart(1), 78);
  EXPECT_EQ(Sotto(1, {"keys", "export", "--to", lab_->File(1, "key")}), 5) << last_;
  EXPECT_THAT(last_, testing::HasSubstr("EVICTED"));
}

TEST_P(DatabaseOperations, AStartIsRetryableWhileTheDatabaseIsBehindOrLost) {
  ASSERT_NO_FATAL_FAILURE(StartCluster(1));
  const std::string first = SealsWith(0);
  SaveTables();
  ASSERT_EQ(Sotto(0, {"keys", "rotate"}), 0) << last_;
  lab_->Kill(0);
  RestoreTables();
  EXPECT_EQ(ExitOfStart(0), 75);
  {
    const auto daemon = ChildProcess::Start(
        {.argv = {TestSottod(), "--config", lab_->File(0, "sottod.toml"), "--accept-rollback"},
         .output = lab_->File(0, "log")});
    ASSERT_TRUE(daemon.ok()) << daemon.status();
    EXPECT_TRUE(Eventually([&] { return SealsWith(0) == first; }, Seconds(60)));
  }
  LoseDatabase();
  EXPECT_EQ(ExitOfStart(0), 75);
  EXPECT_EQ(Sql("SELECT COUNT(*) FROM Systems"), "0");
}

TEST_P(DatabaseOperations, MembersLeaveAnotherClustersDumpAloneUntilATakeOver) {
  ASSERT_NO_FATAL_FAILURE(StartCluster(2));
  const std::string key = SealsWith(0);
  SaveTables();
  // The identity has the id 1 and the CA digest 2.
  backup_->Run(
      "UPDATE OldClusterKeyHistory SET Detail = 'CQEAAAAAAAAAEQIAAAAAAAAA' WHERE Id = 'identity'");
  RestoreTables();
  ASSERT_TRUE(Eventually([&] { return StoreCode(0) == "\"STORE_OTHER_CLUSTER\""; }, Seconds(60)));
  lab_->Kill(1);
  EXPECT_EQ(ExitOfStart(1), 78);
  const std::vector<std::string> commands[] = {{"keys", "rotate"},
                                               {"keys", "verify", "--repair"},
                                               {"keys", "export", "--to", lab_->File(0, "key")},
                                               {"config", "check"}};
  for (const std::vector<std::string>& command : commands) {
    EXPECT_NE(Sotto(0, command), 0) << last_;
    EXPECT_THAT(last_, testing::HasSubstr("STORE_OTHER_CLUSTER"));
  }
  ASSERT_EQ(Sotto(1, {"store", "take-over"}), 0) << last_;
  EXPECT_NE(ActiveId(), key);
  ASSERT_TRUE(lab_->Start(1).ok());
  EXPECT_TRUE(Eventually([&] { return AllSealWith({0, 1}, ActiveId()); }, Seconds(60)));
}

TEST_P(DatabaseOperations, MembersRepairALostDatabase) {
  ASSERT_NO_FATAL_FAILURE(StartCluster(2));
  ASSERT_EQ(Sotto(0, {"keys", "rotate"}), 0) << last_;
  const std::string key = ActiveId();
  LoseDatabase();
  ASSERT_TRUE(Eventually(
      [&] { return (lab_->LogOf(0) + lab_->LogOf(1)).find("store_repaired") != std::string::npos; },
      Seconds(60)));
  EXPECT_EQ(ActiveId(), key);
  lab_->Kill(1);
  ASSERT_TRUE(lab_->Start(1).ok());
  EXPECT_TRUE(Eventually([&] { return AllSealWith(All(), key); }, Seconds(60)));
}

TEST_P(DatabaseOperations, ALostDatabaseOfAnotherProgramIsRepairedOnlyOnRequest) {
  Sql("CREATE TABLE Posts (Id BIGINT PRIMARY KEY)");
  ASSERT_NO_FATAL_FAILURE(StartCluster(2));
  ASSERT_EQ(Sotto(0, {"keys", "rotate"}), 0) << last_;
  const std::string key = ActiveId();
  lab_->Kill(1);
  LoseDatabase();
  EXPECT_EQ(ExitOfStart(1), 75);
  EXPECT_THAT(lab_->LogOf(1), testing::HasSubstr("keys verify --repair"));
  EXPECT_EQ(
      Sql("SELECT COUNT(*) FROM information_schema.tables WHERE LOWER(table_name) = 'systems'"),
      "0");
  Sotto(0, {"keys", "verify", "--repair"});
  EXPECT_EQ(ActiveId(), key) << last_;
}

TEST_P(DatabaseOperations, ANodeThatStartedFromItsCacheWaitsForADataLoad) {
  Sql("CREATE TABLE Posts (Id BIGINT PRIMARY KEY)");
  ASSERT_NO_FATAL_FAILURE(StartCluster(1, "500ms", "when_down = \"cached-plain\"\n"));
  ASSERT_EQ(Sotto(0, {"keys", "rotate"}), 0) << last_;
  // The node writes its cache before it updates its row.
  ASSERT_TRUE(Eventually([&] { return Sql("SELECT GenerationSealing FROM ClusterMembers") == "2"; },
                         Seconds(60)));
  lab_->Kill(0);
  LoseDatabase();
  server_->Stop();
  ASSERT_TRUE(lab_->Start(0).ok());
  ASSERT_TRUE(AwaitCode(0, "\"DB_REFUSED\"")) << lab_->LogOf(0);
  server_->Start();
  ASSERT_TRUE(AwaitCode(0, "\"DB_TABLE_MISSING\"")) << StoreCode(0);
  EXPECT_EQ(
      Sql("SELECT COUNT(*) FROM information_schema.tables WHERE LOWER(table_name) = 'clusterkeys'"),
      "0");
}

TEST_P(DatabaseOperations, APlainCacheAllowsAStartDuringAnOutage) {
  ASSERT_NO_FATAL_FAILURE(StartCluster(2, "500ms", "when_down = \"cached-plain\"\n"));
  ASSERT_EQ(Sotto(0, {"keys", "rotate", "--now"}), 0) << last_;
  ASSERT_TRUE(Eventually([&] { return IsSettled(All()); }, Seconds(60))) << Keys();
  lab_->Kill(1);
  const std::string cache = lab_->File(1, "state/key.cache");
  EXPECT_EQ(std::filesystem::status(cache).permissions(), std::filesystem::perms{0600});
  server_->Stop();
  ASSERT_TRUE(lab_->Start(1).ok());
  EXPECT_TRUE(lab_->WaitAgree(All(), All(), Seconds(60))) << lab_->LogOf(1);

  lab_->Kill(1);
  std::ofstream(lab_->File(1, "conf.d/z.toml")) << "[store]\nwhen_down = \"cached\"\n";
  EXPECT_EQ(ExitOfStart(1), 75);
  server_->Start();
  ASSERT_TRUE(lab_->Start(1).ok());
  EXPECT_TRUE(Eventually([&] { return !std::filesystem::exists(cache); }, Seconds(60)));
}

TEST_P(DatabaseOperations, MembersRepairATableThatRevivesADestroyedKey) {
  ASSERT_NO_FATAL_FAILURE(StartCluster(2));
  SaveTables();
  ASSERT_EQ(Sotto(0, {"keys", "rotate", "--now"}), 0) << last_;
  const std::string key = ActiveId();
  RestoreTables();
  ASSERT_TRUE(Eventually([&] { return IsSettled(All()); }, Seconds(60))) << Keys();
  ASSERT_TRUE(lab_->Start(AddNode(StoreUrl())).ok());
  EXPECT_TRUE(Eventually([&] { return AllSealWith(All(), key); }, Seconds(60)));
}

TEST_P(DatabaseOperations, NowDestroysAManualKeyThatWasNotImportedYet) {
  ASSERT_NO_FATAL_FAILURE(StartCluster(1, "60s"));
  Write(kKey192);
  ASSERT_EQ(Sotto(0, {"keys", "rotate", "--now"}), 0) << last_;
  EXPECT_TRUE(Eventually([&] { return IsSettled(All()); }, Seconds(60))) << Keys();
  EXPECT_EQ(Sql(absl::StrCat("SELECT COUNT(*) FROM ClusterKeys WHERE Value = '", kKey192, "'")),
            "0");
}

TEST_P(DatabaseOperations, MembersReplaceAKeyThatAnEvictedHostLeftInTheTable) {
  ASSERT_NO_FATAL_FAILURE(StartCluster(2));
  const std::string first = ActiveId();
  // A node that is frozen in a transaction could hold a lock.
  lab_->process(0)->Signal(SIGSTOP);
  server_->EndSessions();
  ASSERT_EQ(Sotto(1, {"keys", "rotate", "--skip", "n1"}), 0) << last_;
  const std::string exposed = ActiveId();
  lab_->Kill(1);
  server_->Stop();
  lab_->process(0)->Signal(SIGCONT);
  EXPECT_EQ(Evict({"n2"}), 75) << last_;
  server_->Start();
  EXPECT_TRUE(Eventually(
      [&] {
        const std::string key = ActiveId();
        return key != first && key != exposed && SealsWith(0) == key;
      },
      Seconds(60)))
      << Keys();
}

TEST_P(DatabaseOperations, NowNeedsNoConsentForADownHostThatSharesTheDatabase) {
  ASSERT_NO_FATAL_FAILURE(StartCluster(3));
  lab_->Kill(2);
  ASSERT_TRUE(lab_->WaitAgree({0, 1}, {0, 1}, Seconds(60))) << Views();
  ASSERT_EQ(Sotto(0, {"keys", "rotate", "--now"}), 0) << last_;
  ASSERT_TRUE(lab_->Start(2).ok());
  EXPECT_TRUE(
      Eventually([&] { return lab_->AllAgree(All(), All()) && IsSettled(All()); }, Seconds(60)))
      << Views();
}

TEST_P(DatabaseOperations, NowWithAKekLeavesAnotherProgramsRowReadable) {
  Sql("CREATE TABLE Systems (Name VARCHAR(64) PRIMARY KEY, Value VARCHAR(1024))");
  Sql(absl::StrCat("INSERT INTO Systems VALUES ('Version', '9'), ('ClusterEncryptionKey', '",
                   kKey192, "')"));
  UseKek();
  ASSERT_NO_FATAL_FAILURE(StartCluster(2, "500ms", "accept_plain_update = true\n"));
  ASSERT_EQ(Sotto(0, {"keys", "rotate", "--now"}), 0) << last_;
  EXPECT_EQ(Sql("SELECT Value FROM Systems WHERE Name = 'ClusterEncryptionKey'"), kKey192);
  EXPECT_TRUE(AllSealWith(All(), ActiveId()));
}

INSTANTIATE_TEST_SUITE_P(Servers, DatabaseOperations,
                         testing::Values(SqlDialect::kPostgres, SqlDialect::kMysql), NameOfStore);

class ReplicatedDatabase : public DatabaseOperations {
 protected:
  // Promotes `other`, which then holds the demoted primary.
  void SwitchOver(std::unique_ptr<DatabaseServer>& other) {
    server_->Demote();
    const std::string position = Sql("SELECT pg_current_wal_flush_lsn()");
    std::swap(server_, other);
    ASSERT_TRUE(Eventually(
        [&] { return Sql("SELECT pg_last_wal_replay_lsn() >= '" + position + "'") == "t"; },
        Seconds(60)));
    ASSERT_EQ(Sql("SELECT pg_promote()"), "t");
  }
};

TEST_P(ReplicatedDatabase, TrafficSurvivesPasswordChangeFailoverEvictionAndLeak) {
  std::unique_ptr<DatabaseServer> other = DatabaseServer::StartPostgresStandby(*server_);
  const std::string url =
      other->TcpUrl(database_, absl::StrCat("localhost:", server_->port(), ",localhost"),
                    server_->TlsParameters());
  for (int i = 0; i < 3; ++i) ASSERT_TRUE(lab_->Start(AddNode(url)).ok());
  ASSERT_TRUE(lab_->WaitAgree(All(), All(), Seconds(60))) << Views();
  const auto since = NextEvents();
  std::atomic<bool> is_over{false};
  std::atomic<int> answered{0}, lost{0};
  std::thread traffic([&, client = lab_->CommandClient(0)] {
    while (!is_over) {
      const auto ping = client.Call(api::kGetPing, {.name = "n2", .timeout_s = 10});
      ++(ping.ok() && ping->data.udp_s.has_value() ? answered : lost);
      std::this_thread::sleep_for(Millis(50));
    }
  });
  const absl::Cleanup stop = [&] {
    is_over = true;
    traffic.join();
  };

  server_->SetOwnerPassword("second-password");
  WriteSecret("sql.pass", "second-password");
  server_->EndSessions();
  ASSERT_EQ(Sotto(1, {"keys", "rotate"}), 0) << last_;

  const std::string before_failover = ActiveId();
  ASSERT_NO_FATAL_FAILURE(SwitchOver(other));
  ASSERT_EQ(Sotto(2, {"keys", "rotate"}), 0) << last_;
  EXPECT_NE(ActiveId(), before_failover);
  EXPECT_TRUE(AllSealWith(All(), ActiveId()));
  EXPECT_EQ(other->Session(database_)->Run("SELECT MAX(Generation) FROM ClusterKeys"), "2");
  ExpectNoKeyDrops(All());
  other->Stop();

  ASSERT_EQ(Evict({"n3"}), 0) << last_;
  ASSERT_TRUE(Eventually([&] { return StoreCode(2) == "\"EVICTED\""; }, Seconds(60)))
      << StoreCode(2);
  ASSERT_EQ(Evict({"n3", "--access-removed"}), 0) << last_;
  ASSERT_EQ(Sotto(1, {"keys", "rotate", "--now"}), 0) << last_;
  EXPECT_TRUE(Eventually([&] { return IsSettled({0, 1}); }, Seconds(60))) << Keys();
  EXPECT_NE(SealsWith(2), ActiveId());

  const int so_far = answered;
  EXPECT_TRUE(Eventually([&] { return answered > so_far; }, Seconds(60)));
  EXPECT_EQ(lost, 0);
  EXPECT_THAT(Said("died", since),
              testing::Not(testing::Contains(testing::AnyOf("n1:n2", "n2:n1"))));
  for (const int node : All()) EXPECT_TRUE(lab_->process(node)->Running());
}

INSTANTIATE_TEST_SUITE_P(Servers, ReplicatedDatabase, testing::Values(SqlDialect::kPostgres),
                         NameOfStore);

}  // namespace
}  // namespace sotto
