#include <string>
#include <utility>
#include <vector>

#include "tests/store/server_under_test.h"

namespace sotto {
namespace {

class PostgresUnderTest : public ServerUnderTest {
 public:
  // Drops the databases of earlier cases. Each has 300 files, and deleting them is much slower once
  // the kernel has written them to the disk.
  std::string NewDatabase() override {
    const ::testing::TestInfo* const test = ::testing::UnitTest::GetInstance()->current_test_info();
    if (std::exchange(test_, test) != test) {
      for (const std::string& name : std::exchange(databases_, {})) {
        Session("")->Run("DROP DATABASE " + name + " WITH (FORCE)");
      }
    }
    return databases_.emplace_back(ServerUnderTest::NewDatabase());
  }
  std::string MattermostTable() const override {
    return "CREATE TABLE IF NOT EXISTS systems (name VARCHAR(64) PRIMARY KEY, value VARCHAR(1024))";
  }
  void LockSystems(RawSession& session) const override {
    session.Run("BEGIN");
    session.Run("LOCK TABLE systems IN ACCESS EXCLUSIVE MODE");
  }
  void Unlock(RawSession& session) const override { session.Run("COMMIT"); }
  std::string LooseTable(const std::string& value_type) const override {
    return "CREATE TABLE systems (name TEXT, value " + value_type + ")";
  }
  std::string BlobType() const override { return "BYTEA"; }

 private:
  const ::testing::TestInfo* test_ = nullptr;
  std::vector<std::string> databases_;  // of that test
};

PostgresUnderTest& Store() {
  static PostgresUnderTest store;
  return store;
}

[[maybe_unused]] const testing::Environment* const kEnvironment = testing::AddGlobalTestEnvironment(
    new ServerEnvironment<PostgresUnderTest>(&Store(), &DatabaseServer::StartPostgres));

}  // namespace

StoreUnderTest& StoreUnderTest::Get() { return Store(); }

}  // namespace sotto
