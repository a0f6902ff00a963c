// The conditions of the locks' statements, on each database server.
#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "crypto/sha256.h"
#include "gossip/protocol/lease/row_machine.h"
#include "sotto/coded_error.h"
#include "store/schema.h"
#include "store/tables/lease_rows.h"
#include "tests/store/store_under_test.h"
#include "tests/support/wait.h"

namespace sotto {
namespace {

class LeaseRowsConformance : public testing::Test {
 protected:
  using Condition = lease::RowWrite::Condition;
  using Type = lease::Row::Type;

  void SetUp() override {
    if (StoreUnderTest::Get().dialect() == SqlDialect::kSqlite) GTEST_SKIP() << "needs a server";
    const std::string name = NewStore();
    base_ = OpenBase(name);
    ASSERT_TRUE(CreateTables().ok());
    session_ = StoreUnderTest::Get().Session(name);
    Restart();
  }

  void Restart() {
    rows_ = std::make_unique<LeaseRows>(base_, "edge", [this](SqlTransaction&) { return owner_; });
  }

  // An empty text deletes the note.
  void SetIdentity(const std::string& note) {
    session_->Run("DELETE FROM ClusterKeyHistory WHERE At = -2");
    if (note.empty()) return;
    session_->Run(
        "INSERT INTO ClusterKeyHistory (ClusterName, At, Id, Action, Detail) "
        "VALUES ('edge', -2, 'identity', 'note', '" +
        note + "')");
  }

  // Runs a renewal or a release of Job(5, 10) through the state machine.
  lease::Outcome Call(
      void (lease::RowMachine::*operation)(uint64_t, const lease::Grant&),
      const std::function<void()>& after_error = [] {}) {
    lease::Grant grant{.name = "job", .ttl = Duration::Seconds(3)};
    grant.holder = 5;
    grant.token = 10;
    grant.deadline = Instant() + grant.ttl;
    lease::RowMachine machine("gw-1", 0, ++version_);
    (machine.*operation)(1, grant);
    while (true) {
      const lease::RowMachine::Output output = machine.Run();
      if (!output.results.empty()) return output.results.front().outcome;
      lease::RowReply reply;
      absl::Status status;
      if (const auto* write = std::get_if<lease::RowWrite>(&output.request.value())) {
        const auto is_applied = rows_->Write(*write);
        status = is_applied.status();
        reply.is_applied = is_applied.value_or(false);
      } else {
        const auto snapshot = rows_->Read(std::get<lease::RowRead>(*output.request));
        status = snapshot.status();
        reply.snapshot = snapshot.value_or(lease::RowSnapshot());
      }
      reply.error = std::string(status.message());
      if (!status.ok()) after_error();
      machine.OnReply(reply);
    }
  }

  absl::Status CreateTables() {
    return CreateMissingTables(*base_, std::chrono::steady_clock::now() + std::chrono::seconds(30));
  }

  lease::RowSnapshot Read(const lease::RowRead& read = {{"job"}}) {
    const auto snapshot = rows_->Read(read);
    EXPECT_TRUE(snapshot.ok()) << snapshot.status();
    return snapshot.value_or(lease::RowSnapshot());
  }

  // Returns the error code of a grant, or nothing if it has applied.
  std::string GrantError(const std::string& name) {
    const lease::RowSnapshot snapshot = Read({{name}});
    lease::Row row = Job(6, 11);
    row.name = name;
    row.version = ++version_;
    const uint64_t expected = snapshot.locks.contains(name) ? snapshot.locks.at(name).version : 0;
    const auto is_applied = rows_->Write({Condition::kUnchanged, row, expected, snapshot.stamp});
    EXPECT_TRUE(is_applied.value_or(true)) << name;
    return ErrorCode(is_applied.status());
  }

  // Without a stamp, it uses the current one. A purge names the locks "job" and "idle".
  bool Write(Condition condition, lease::Row row, uint64_t expected = 0,
             const std::optional<std::string>& stamp = std::nullopt) {
    row.version = ++version_;
    const auto is_applied =
        rows_->Write({condition, row, expected, stamp ? *stamp : Read().stamp, {"job", "idle"}});
    EXPECT_TRUE(is_applied.ok()) << is_applied.status();
    return is_applied.value_or(false);
  }

  static lease::Row Job(uint64_t holder, uint64_t token) {
    return {Type::kLock, 0, "job", holder, "gw-1", token, Duration::Seconds(3), 77};
  }

  std::shared_ptr<Database> base_;
  std::unique_ptr<RawSession> session_;
  std::unique_ptr<LeaseRows> rows_;
  absl::Status owner_;
  uint64_t version_ = uint64_t{1} << 63;
};

TEST_F(LeaseRowsConformance, AGrantNeedsTheVersionAndTheStamp) {
  const std::string first_stamp = Read().stamp;
  ASSERT_TRUE(Write(Condition::kUnchanged, {.type = Type::kServer, .name = Read().epoch}));
  EXPECT_EQ(Read().server.name, Read().epoch);
  EXPECT_FALSE(Write(Condition::kUnchanged, Job(5, 10), 0, first_stamp));
  ASSERT_TRUE(Write(Condition::kUnchanged, Job(5, 10)));
  const lease::Row row = Read().locks["job"];
  EXPECT_EQ(row.version, version_);
  EXPECT_EQ(row.holder, 5u);
  EXPECT_EQ(row.member, "gw-1");
  EXPECT_EQ(row.ttl, Duration::Seconds(3));
  EXPECT_NEAR(row.written_ms, Read().now_ms, 60'000);
  EXPECT_FALSE(Write(Condition::kUnchanged, Job(6, 11)));
  EXPECT_FALSE(Write(Condition::kUnchanged, Job(6, 11), row.version - 1));
  const std::string second_stamp = Read().stamp;
  ASSERT_TRUE(Write(Condition::kUnchanged, {.type = Type::kFloor, .token = 3}));
  EXPECT_FALSE(Write(Condition::kUnchanged, Job(6, 11), row.version, second_stamp));
  EXPECT_TRUE(Write(Condition::kUnchanged, Job(6, 11), row.version));
}

TEST_F(LeaseRowsConformance, ARenewalNeedsTheServerRowAndItsHolderOrALowerToken) {
  ASSERT_TRUE(Write(Condition::kUnchanged, Job(5, 10)));
  EXPECT_FALSE(Write(Condition::kRenewal, Job(5, 10)));
  const auto add = [](SqlTransaction& sql) { return AddLockServerRow(sql, "edge"); };
  ASSERT_TRUE(base_->Transact(SqlMode::kLocked, add).ok());
  EXPECT_TRUE(Write(Condition::kRenewal, Job(5, 10)));
  EXPECT_FALSE(Write(Condition::kRenewal, Job(6, 10)));
  EXPECT_TRUE(Write(Condition::kRenewal, Job(6, 11)));
  EXPECT_FALSE(Write(Condition::kHolder, Job(0, 10), 5));
  EXPECT_TRUE(Write(Condition::kHolder, Job(0, 11), 6));
  EXPECT_FALSE(Write(Condition::kRenewal, Job(6, 11)));
}

TEST_F(LeaseRowsConformance, APurgeDeletesOnlyFreeLocksUpToItsToken) {
  ASSERT_TRUE(Write(Condition::kUnchanged, {.type = Type::kFloor, .token = 10}));
  ASSERT_TRUE(Write(Condition::kUnchanged, Job(5, 10)));
  EXPECT_FALSE(Write(Condition::kPurge, {.token = 10}));
  ASSERT_TRUE(Write(Condition::kHolder, Job(0, 10), 5));
  EXPECT_EQ(Read({.is_scan = true}).locks.size(), 1u);
  EXPECT_FALSE(Write(Condition::kPurge, {.token = 9}));
  EXPECT_TRUE(Write(Condition::kPurge, {.token = 10}));
  EXPECT_TRUE(Read().locks.empty());
  EXPECT_EQ(Read().floor.token, 10u);
}

TEST_F(LeaseRowsConformance, AMovedOrForeignDatabaseGrantsNothing) {
  const std::string stamp = Read().stamp;
  session_->Run("INSERT INTO ClusterMoves VALUES ('edge', 'elsewhere', 1, 'test')");
  EXPECT_EQ(ErrorCode(rows_->Read({}).status()), codes::kDbReadOnly);
  EXPECT_FALSE(Write(Condition::kUnchanged, Job(5, 10), 0, stamp));
  session_->Run("DELETE FROM ClusterMoves");
  owner_ = CodedError(absl::StatusCode::kFailedPrecondition, codes::kStoreOtherCluster, "other");
  SetIdentity("other");
  EXPECT_EQ(rows_->Read({}).status(), owner_);
  EXPECT_EQ(rows_->Write({Condition::kUnchanged, Job(5, 10), 0, stamp}).status(), owner_);
}

TEST_F(LeaseRowsConformance, NoWriteChangesTheRowsOfAnotherIdentity) {
  ASSERT_TRUE(Write(Condition::kUnchanged, {.type = Type::kServer}));
  ASSERT_TRUE(Write(Condition::kUnchanged, Job(5, 10)));
  const uint64_t version = version_;
  lease::Row idle = Job(0, 7), absent = Job(6, 11);
  idle.name = "idle";
  absent.name = "absent";
  ASSERT_TRUE(Write(Condition::kUnchanged, idle));
  const std::string stamp = Read().stamp;
  for (const auto& [own, other] : {std::pair{"own", "OWN"}, {"own", ""}, {"", "other"}}) {
    SCOPED_TRACE(std::string(own) + " -> " + other);
    owner_ = absl::OkStatus();
    SetIdentity(own);
    ASSERT_EQ(Read().locks["job"].version, version);
    owner_ = CodedError(absl::StatusCode::kFailedPrecondition, codes::kStoreOtherCluster, "other");
    SetIdentity(other);
    EXPECT_FALSE(Write(Condition::kRenewal, Job(6, 11), 0, stamp));
    EXPECT_FALSE(Write(Condition::kUnchanged, Job(6, 11), version, stamp));
    EXPECT_FALSE(Write(Condition::kUnchanged, absent, 0, stamp));
    EXPECT_FALSE(Write(Condition::kPurge, {.token = 7}, 0, stamp));
    EXPECT_EQ(rows_->Read({}).status(), owner_);
    EXPECT_EQ(rows_->Write({Condition::kHolder, Job(0, 10), 5}).status(), owner_);
    Restart();
    EXPECT_EQ(rows_->Write({Condition::kRenewal, Job(5, 10)}).status(), owner_);
  }
}

TEST_F(LeaseRowsConformance, AHolderKeepsItsLockWhenTheNewIdentityPassesTheCheck) {
  ASSERT_TRUE(Write(Condition::kUnchanged, {.type = Type::kServer}));
  ASSERT_TRUE(Write(Condition::kUnchanged, Job(5, 10)));
  for (const char* note : {"own", "own with a new CA", "", "own"}) {
    SetIdentity(note);
    EXPECT_EQ(Call(&lease::RowMachine::Renew), lease::Outcome::kOk) << note;
  }
  Restart();
  EXPECT_EQ(Call(&lease::RowMachine::Renew), lease::Outcome::kOk);
  SetIdentity("own with a new CA");
  EXPECT_EQ(Call(&lease::RowMachine::Release), lease::Outcome::kOk);
  EXPECT_EQ(Read().locks["job"].holder, 0u);
}

TEST_F(LeaseRowsConformance, AHolderDoesNotWaitForATransactionThatChangesTheIdentity) {
  SetIdentity("own");
  ASSERT_TRUE(Write(Condition::kUnchanged, {.type = Type::kServer}));
  ASSERT_TRUE(Write(Condition::kUnchanged, Job(5, 10)));
  session_->Run("BEGIN");
  session_->Run(
      "UPDATE ClusterKeyHistory SET Detail = 'own with a new CA' "
      "WHERE ClusterName = 'edge' AND At = -2 AND Id = 'identity'");
  EXPECT_TRUE(Write(Condition::kRenewal, Job(5, 10)));
  EXPECT_TRUE(Write(Condition::kHolder, Job(0, 10), 5));
  session_->Run("COMMIT");
}

TEST_F(LeaseRowsConformance, AReleaseThatTheServerRollsBackIsRepeated) {
  ASSERT_TRUE(Write(Condition::kUnchanged, Job(5, 10)));
  const bool is_mysql = base_->dialect() == SqlDialect::kMysql;
  if (!is_mysql) {
    session_->Run(
        "CREATE FUNCTION fail() RETURNS trigger LANGUAGE plpgsql AS "
        "'BEGIN RAISE serialization_failure; END'");
  }
  session_->Run(
      std::string("CREATE TRIGGER rival BEFORE UPDATE ON ClusterKeyHistory FOR EACH ROW ") +
      (is_mysql ? "SIGNAL SQLSTATE '40001' SET MYSQL_ERRNO = 1213" : "EXECUTE FUNCTION fail()"));
  EXPECT_FALSE(Write(Condition::kUnchanged, Job(6, 11), version_));
  const auto end_conflict = [&] {
    session_->Run(is_mysql ? "DROP TRIGGER rival" : "DROP FUNCTION fail CASCADE");
  };
  EXPECT_EQ(Call(&lease::RowMachine::Release, end_conflict), lease::Outcome::kOk);
  EXPECT_EQ(Read().locks["job"].holder, 0u);
}

TEST_F(LeaseRowsConformance, TheFloorOfAResetCoversTheTokensThatARestoreHasLost) {
  const auto highest_token = [this] {
    absl::StatusOr<LockRowsSummary> rows;
    const auto read = [&](SqlTransaction& sql) {
      rows = SummarizeLockRows(sql, "edge");
      return rows.status();
    };
    EXPECT_TRUE(base_->Transact(SqlMode::kRead, read).ok());
    return rows.value_or(LockRowsSummary()).highest_token;
  };
  EXPECT_EQ(highest_token(), 0u);
  ASSERT_TRUE(Write(Condition::kUnchanged, Job(5, 10)));
  const auto now_ms = static_cast<uint64_t>(Read().now_ms);
  EXPECT_GE(highest_token(), now_ms + 60'000);
  ASSERT_TRUE(Write(Condition::kUnchanged, Job(6, 2 * now_ms), version_));
  EXPECT_EQ(highest_token(), 2 * now_ms);
}

TEST_F(LeaseRowsConformance, AScanReturnsAllHeldRowsButLittleOfABacklog) {
  const auto add = [this](const std::string& action, int count) {
    std::string values;
    for (int i = 0; i < count; ++i) {
      const std::string name = action.substr(0, 4) + std::to_string(i);
      const Hash256 hash = Sha256(name);
      const std::string id = absl::BytesToHexString(std::string(&hash.bytes[0], &hash.bytes[16]));
      absl::StrAppend(&values, i == 0 ? "" : ", ", "('edge', -3, '", id, "', '", action,
                      "', 1, '1', '1 1 2000 ", name, "')");
    }
    session_->Run(
        "INSERT INTO ClusterKeyHistory (ClusterName, At, Id, Action, Generation, KeyId, Detail) "
        "VALUES " +
        values);
  };
  const auto scanned = [this](bool is_held) {
    return std::ranges::count(Read({.is_scan = true}).locks, is_held,
                              [](const auto& one) { return one.second.holder != 0; });
  };
  add("free", 2'000);
  EXPECT_NEAR(scanned(/*is_held=*/false), 500, 20);
  add("held 5", 600);
  EXPECT_EQ(scanned(/*is_held=*/true), 600);
  EXPECT_EQ(scanned(/*is_held=*/true), 600);
  EXPECT_NEAR(scanned(/*is_held=*/false), 500, 20);
}

TEST_F(LeaseRowsConformance, ADamagedRowNeverLooksFree) {
  ASSERT_TRUE(Write(Condition::kUnchanged, Job(5, 10)));
  for (const char* detail : {"", "1 2 3", "1 2 99999 job", "-1 2 3 job", "1 2 3 other"}) {
    session_->Run(std::string("UPDATE ClusterKeyHistory SET Detail = '") + detail + "'");
    EXPECT_EQ(ErrorCode(rows_->Read({{"job"}}).status()), codes::kDbCorrupt) << detail;
    EXPECT_TRUE(Read({.is_scan = true}).locks.empty());
  }
}

TEST_F(LeaseRowsConformance, WithoutThePrimaryKeyOnlyHoldersWrite) {
  const bool is_mysql = base_->dialect() == SqlDialect::kMysql;
  ASSERT_TRUE(Write(Condition::kUnchanged, {.type = Type::kServer}));
  ASSERT_TRUE(Write(Condition::kUnchanged, Job(5, 10)));
  EXPECT_FALSE(Read().lacks_key);
  session_->Run(is_mysql ? "ALTER TABLE ClusterKeyHistory DROP PRIMARY KEY"
                         : "ALTER TABLE ClusterKeyHistory DROP CONSTRAINT clusterkeyhistory_pkey");
  session_->Run("CREATE INDEX not_unique ON ClusterKeyHistory (ClusterName, At, Id)");
  session_->Run("CREATE UNIQUE INDEX other_columns ON ClusterKeyHistory (KeyId)");
  EXPECT_TRUE(Read().lacks_key);
  const auto second_row = rows_->Write({Condition::kUnchanged, Job(6, 11), 0, Read().stamp});
  EXPECT_FALSE(second_row.value_or(false));
  EXPECT_FALSE(Write(Condition::kUnchanged, Job(6, 11), Read().locks["job"].version));
  EXPECT_TRUE(Write(Condition::kRenewal, Job(5, 10)));
  EXPECT_TRUE(Write(Condition::kHolder, Job(0, 10), 5));
  // A unique index serves as well, in any order of its columns.
  session_->Run("CREATE UNIQUE INDEX other_key ON ClusterKeyHistory (Id, At, ClusterName)");
  EXPECT_FALSE(Read().lacks_key);
  EXPECT_FALSE(Write(Condition::kUnchanged, Job(6, 11)));
  EXPECT_EQ(GrantError("other"), "");
}

TEST_F(LeaseRowsConformance, AnOpenTransactionOnOneRowCostsOneConnectionAndStopsNoOtherLock) {
  ASSERT_TRUE(Write(Condition::kUnchanged, Job(0, 10)));
  const std::string id = session_->Run("SELECT Id FROM ClusterKeyHistory WHERE At = -3");
  // Without these rows, a waiting write of MySQL would lock the gap in which they are missing.
  ASSERT_TRUE(Write(Condition::kUnchanged, {.type = Type::kServer}));
  ASSERT_TRUE(Write(Condition::kUnchanged, {.type = Type::kFloor}));
  session_->Run("BEGIN");
  session_->Run(
      "UPDATE ClusterKeyHistory SET Actor = 'x' WHERE ClusterName = 'edge' AND At = -3 AND Id = '" +
      id + "'");
  EXPECT_EQ(GrantError("job"), codes::kDbTimeout);
  for (const char* name : {"one", "two"}) {
    EXPECT_EQ(GrantError(name), "");
    EXPECT_EQ(GrantError("job"), codes::kDbLocked);
  }
  session_->Run("ROLLBACK");
}

TEST_F(LeaseRowsConformance, CommitsThatHangCostFewConnections) {
  if (base_->dialect() != SqlDialect::kPostgres) GTEST_SKIP() << "needs a synchronous standby";
  const auto set_standby = [this](const std::string& name) {
    session_->Run("ALTER SYSTEM SET synchronous_standby_names = '" + name + "'");
    session_->Run("SELECT pg_reload_conf()");
  };
  const auto hanging = [this] {
    return session_->Run("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'");
  };
  int names = 0;
  const auto grant_new_name = [&] { return GrantError("job-" + std::to_string(++names)); };
  set_standby("absent");
  EXPECT_TRUE(Eventually([&] { return grant_new_name() == codes::kDbTimeout; }));
  for (int i = 0; i < 4; ++i) EXPECT_EQ(grant_new_name(), codes::kDbTimeout);
  EXPECT_EQ(hanging(), "2");
  // The node's other connection.
  const auto add_event = [&] {
    const auto insert = [&](SqlTransaction& sql) {
      return sql
          .Run(
              "INSERT INTO ClusterKeyHistory (ClusterName, At, Id, Action) VALUES ('edge', ?, '', "
              "'')",
              {int64_t{++names}})
          .status();
    };
    const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds(2);
    return ErrorCode(base_->Transact(SqlMode::kLocked, insert, deadline));
  };
  EXPECT_EQ(add_event(), codes::kDbTimeout);
  EXPECT_EQ(hanging(), "3");
  const auto has_hung_long = [this] {
    return session_->Run(
               "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND query = "
               "'COMMIT' AND query_start < clock_timestamp() - INTERVAL '10 seconds'") == "1";
  };
  EXPECT_TRUE(Eventually(has_hung_long));
  EXPECT_EQ(add_event(), codes::kDbTimeout);
  EXPECT_EQ(hanging(), "3");
  set_standby("");
  EXPECT_TRUE(Eventually([&] { return hanging() == "0"; }));
  EXPECT_TRUE(Eventually([&] { return grant_new_name().empty(); }));
  EXPECT_EQ(add_event(), "");
}

TEST_F(LeaseRowsConformance, WorksAgainAfterALockedTable) {
  const bool is_mysql = base_->dialect() == SqlDialect::kMysql;
  const std::string stamp = Read().stamp;
  if (!is_mysql) session_->Run("BEGIN");
  session_->Run(is_mysql ? "LOCK TABLES ClusterKeyHistory WRITE" : "LOCK ClusterKeyHistory");
  EXPECT_EQ(ErrorCode(rows_->Read({}).status()), codes::kDbTimeout);
  EXPECT_EQ(ErrorCode(rows_->Read({}).status()), codes::kDbLocked);
  session_->Run(is_mysql ? "UNLOCK TABLES" : "COMMIT");
  Restart();
  Read();
  // The count of hanging writes succeeds despite the lock, and must not end the time limits.
  if (!is_mysql) session_->Run("BEGIN");
  session_->Run(is_mysql ? "LOCK TABLES ClusterKeyHistory WRITE" : "LOCK ClusterKeyHistory");
  const lease::RowWrite release{Condition::kHolder, Job(0, 9), 4};
  EXPECT_EQ(ErrorCode(rows_->Write(release).status()), codes::kDbTimeout);
  EXPECT_EQ(ErrorCode(rows_->Write(release).status()), codes::kDbLocked);
  EXPECT_EQ(ErrorCode(rows_->Read({}).status()), codes::kDbLocked);
  session_->Run(is_mysql ? "UNLOCK TABLES" : "COMMIT");
  EXPECT_TRUE(Write(Condition::kUnchanged, Job(5, 10), 0, stamp));
  EXPECT_EQ(Read().locks["job"].holder, 5u);
}

}  // namespace
}  // namespace sotto
