// MySQL and MariaDB reject logins with many error numbers. sotto must not treat them as outages.
#include <gtest/gtest.h>

#include <chrono>
#include <memory>
#include <string>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "tests/store/store_under_test.h"
#include "tests/support/status_matchers.h"

namespace sotto {
namespace {

// The kind decides whether a node starts from its key cache.
auto IsRejected() {
  return testing::AllOf(HasCode("DB_AUTH_FAILED"), HasKind(absl::StatusCode::kUnauthenticated));
}

class MysqlLogin : public testing::Test {
 protected:
  void SetUp() override {
    Sql(absl::StrCat("CREATE USER guest IDENTIFIED BY '", DatabaseServer::kPassword, "'"));
    Sql(absl::StrCat("GRANT ALL ON ", database_, ".* TO guest"));
    SOTTO_ASSERT_OK(LogIn("guest"));
  }
  void TearDown() override { Sql("DROP USER guest"); }

  std::string Sql(const std::string& statement) const { return admin_->Run(statement); }
  bool IsMariadb() const { return absl::StrContains(Sql("SELECT VERSION()"), "MariaDB"); }

  absl::Status LogIn(const std::string& user) const {
    StoreOptions options = server_->Options();
    options.deadline = std::chrono::seconds(60);
    return OpenSystemsTable(server_->SocketUrl(database_, user), options).status();
  }

 private:
  DatabaseServer* server_ = StoreUnderTest::Get().server();
  std::string database_ = NewStore();
  std::unique_ptr<RawSession> admin_ = server_->Session("");
};

// MySQL 8.4 picks a random plugin for each unknown user, and one of the plugins is disabled.
TEST_F(MysqlLogin, UnknownUsers) {
  for (int i = 0; i < 30; ++i) {
    ASSERT_THAT(LogIn(absl::StrCat("unknown", i)), IsRejected());
  }
}

TEST_F(MysqlLogin, AnAccountWhosePluginIsNotLoaded) {
  Sql(absl::StrCat(IsMariadb()
                       ? "UPDATE mysql.global_priv SET Priv = JSON_SET(Priv, '$.plugin', 'missing')"
                       : "UPDATE mysql.user SET plugin = 'missing'",
                   " WHERE User = 'guest'"));
  Sql("FLUSH PRIVILEGES");
  EXPECT_THAT(LogIn("guest"), IsRejected());
}

TEST_F(MysqlLogin, AnAccountWithAnUnsupportedPlugin) {
  if (!IsMariadb()) GTEST_SKIP() << "MySQL has no mysql_old_password plugin";
  Sql("ALTER USER guest IDENTIFIED VIA mysql_old_password USING PASSWORD('old')");
  // Without secure_auth, the client refuses the plugin. With it, the server does.
  for (const std::string value : {"OFF", "ON"}) {
    Sql("SET GLOBAL secure_auth = " + value);
    EXPECT_THAT(LogIn("guest"), IsRejected()) << value;
  }
}

TEST_F(MysqlLogin, ALockedAccount) {
  Sql("ALTER USER guest ACCOUNT LOCK");
  EXPECT_THAT(LogIn("guest"), IsRejected());
}

TEST_F(MysqlLogin, AnExpiredPassword) {
  Sql("ALTER USER guest PASSWORD EXPIRE");
  EXPECT_THAT(LogIn("guest"), IsRejected());
}

TEST_F(MysqlLogin, AnAccountThatIsBlockedAfterWrongPasswords) {
  Sql("ALTER USER guest IDENTIFIED BY 'changed'");
  Sql(IsMariadb() ? "SET GLOBAL max_password_errors = 2"
                  : "ALTER USER guest FAILED_LOGIN_ATTEMPTS 2 PASSWORD_LOCK_TIME 1");
  for (int i = 0; i < 3; ++i) EXPECT_THAT(LogIn("guest"), IsRejected());
  EXPECT_THAT(std::string(LogIn("guest").message()), testing::HasSubstr("blocked"));
  if (IsMariadb()) Sql("SET GLOBAL max_password_errors = DEFAULT");
}

}  // namespace
}  // namespace sotto
