// What Database does with connections, before no real database.
#include "store/sql/database.h"

#include <gtest/gtest.h>

#include <chrono>
#include <memory>
#include <string>
#include <utility>

#include "sotto/coded_error.h"
#include "tests/support/status_matchers.h"

namespace sotto {
namespace {

// Servers behind one name, one after the other: each connection leads to the one of that moment.
struct Cluster {
  int primary = 1;  // the one that takes writes
  int behind_the_name = 1;
  int connections = 0;
};

class FakeConnection : public SqlConnection {
 public:
  explicit FakeConnection(Cluster* cluster) : cluster_(cluster), server_(cluster->behind_the_name) {
    ++cluster->connections;
  }
  SqlDialect dialect() const override { return SqlDialect::kPostgres; }
  bool IsUsable() override { return true; }
  absl::StatusOr<SqlResult> Run(std::string_view, std::span<const SqlParam>, SqlTime) override {
    if (server_ == cluster_->primary) return SqlResult();
    return CodedError(absl::StatusCode::kPermissionDenied, "DB_READ_ONLY", "a standby");
  }
  absl::Status Begin(SqlMode, SqlTime) override { return absl::OkStatus(); }
  absl::Status Commit(SqlTime) override { return absl::OkStatus(); }
  absl::Status Rollback(SqlTime) override { return absl::OkStatus(); }

 private:
  Cluster* const cluster_;
  const int server_;
};

class FakeDriver : public SqlDriver {
 public:
  explicit FakeDriver(Cluster* cluster) : cluster_(cluster) {}
  SqlDialect dialect() const override { return SqlDialect::kPostgres; }
  const std::string& display_url() const override { return url_; }
  absl::StatusOr<std::unique_ptr<SqlConnection>> Connect(bool, SqlTime) override {
    return std::make_unique<FakeConnection>(cluster_);
  }

 private:
  Cluster* const cluster_;
  const std::string url_ = "postgres://db/app";
};

TEST(Database, LeavesAServerThatTakesNoWritesAnyMore) {
  Cluster cluster;
  Database database(std::make_unique<FakeDriver>(&cluster), std::chrono::seconds(20), false);
  const auto write = [&] {
    return database.Transact(SqlMode::kWrite, [](SqlTransaction& transaction) {
      return transaction.Run("UPDATE").status();
    });
  };
  SOTTO_EXPECT_OK(write());
  SOTTO_EXPECT_OK(write());
  EXPECT_EQ(cluster.connections, 1);
  cluster.primary = cluster.behind_the_name = 2;
  SOTTO_EXPECT_OK(write());
  EXPECT_EQ(cluster.connections, 2);
  // Where a new connection leads to a standby as well, that is the answer, and it is not repeated.
  cluster.primary = 3;
  EXPECT_THAT(write(), HasCode("DB_READ_ONLY"));
  EXPECT_EQ(cluster.connections, 3);
}

}  // namespace
}  // namespace sotto
