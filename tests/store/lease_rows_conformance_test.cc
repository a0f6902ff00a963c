// The conditions of the locks' statements, on each database server.
#include <gtest/gtest.h>

#include <chrono>
#include <memory>
#include <optional>
#include <string>

#include "gossip/base/coded_error.h"
#include "store/schema.h"
#include "store/tables/lease_rows.h"
#include "tests/store/store_under_test.h"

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
    rows_ = std::make_unique<LeaseRows>(base_, "edge", [this](SqlTransaction&) { return owner_; });
  }

  absl::Status CreateTables() {
    return CreateMissingTables(*base_, std::chrono::steady_clock::now() + std::chrono::seconds(30));
  }

  lease::RowSnapshot Read(const lease::RowRead& read = {{"job"}}) {
    const auto snapshot = rows_->Read(read);
    EXPECT_TRUE(snapshot.ok()) << snapshot.status();
    return snapshot.value_or(lease::RowSnapshot());
  }

  // Without a stamp, it uses the current one.
  bool Write(Condition condition, lease::Row row, uint64_t expected = 0,
             const std::optional<std::string>& stamp = std::nullopt) {
    row.version = ++version_;
    const auto is_applied = rows_->Write({condition, row, expected, stamp ? *stamp : Read().stamp});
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
  session_->Run(
      "INSERT INTO ClusterKeyHistory (ClusterName, At, Id, Action, Detail) "
      "VALUES ('edge', -2, 'identity', 'note', 'other')");
  EXPECT_EQ(rows_->Read({}).status(), owner_);
  EXPECT_EQ(rows_->Write({Condition::kUnchanged, Job(5, 10), 0, stamp}).status(), owner_);
}

TEST_F(LeaseRowsConformance, ADamagedRowNeverLooksFree) {
  ASSERT_TRUE(Write(Condition::kUnchanged, Job(5, 10)));
  for (const char* detail : {"", "1 2 3", "1 2 99999 job", "-1 2 3 job", "1 2 3 other"}) {
    session_->Run(std::string("UPDATE ClusterKeyHistory SET Detail = '") + detail + "'");
    EXPECT_EQ(ErrorCode(rows_->Read({{"job"}}).status()), codes::kDbCorrupt) << detail;
    EXPECT_TRUE(Read({.is_scan = true}).locks.empty());
  }
}

TEST_F(LeaseRowsConformance, WorksAgainAfterALockedTable) {
  const bool is_mysql = base_->dialect() == SqlDialect::kMysql;
  const std::string stamp = Read().stamp;
  if (!is_mysql) session_->Run("BEGIN");
  session_->Run(is_mysql ? "LOCK TABLES ClusterKeyHistory WRITE" : "LOCK ClusterKeyHistory");
  EXPECT_EQ(ErrorCode(rows_->Read({}).status()), codes::kDbTimeout);
  EXPECT_EQ(ErrorCode(rows_->Read({}).status()), codes::kDbLocked);
  session_->Run(is_mysql ? "UNLOCK TABLES" : "COMMIT");
  EXPECT_TRUE(Write(Condition::kUnchanged, Job(5, 10), 0, stamp));
  EXPECT_EQ(Read().locks["job"].holder, 5u);
}

}  // namespace
}  // namespace sotto
