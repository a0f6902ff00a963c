#include "store/sql/store_url.h"

#include <gtest/gtest.h>
#include <pwd.h>
#include <unistd.h>

#include <chrono>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "store/sql/store_url_parameters.h"
#include "tests/support/status_matchers.h"

namespace sotto {
namespace {

using testing::Eq;

TEST(StoreUrl, KnowsSqlite) {
  EXPECT_THAT(SqlitePath("sqlite:/var/lib/s.db"), IsOkAndHolds(Eq("/var/lib/s.db")));
  EXPECT_THAT(SqlitePath("sqlite:///var/lib/s.db"), IsOkAndHolds(Eq("/var/lib/s.db")));
  EXPECT_THAT(SqlitePath("sqlite:s.db"), IsOkAndHolds(Eq("s.db")));
  for (const char* bad : {"", "sqlite", "sqlite:", "sqlite://host/s.db",
                          "sqlite::memory:", "sqlite:/folder/", "/var/lib/s.db", "oracle://x"}) {
    EXPECT_THAT(SqlitePath(bad), HasCode("STORE_URL_INVALID")) << bad;
    EXPECT_THAT(ParseStoreUrl(bad), HasCode("STORE_URL_INVALID")) << bad;
  }
  const auto url = ParseStoreUrl("sqlite:///var/lib/s.db");
  SOTTO_ASSERT_OK(url);
  EXPECT_EQ(url->dialect, SqlDialect::kSqlite);
  EXPECT_EQ(url->path, "/var/lib/s.db");
  EXPECT_EQ(url->display, "sqlite:/var/lib/s.db");
}

struct GoodRow {
  const char* text;
  SqlDialect dialect;
  const char* host;
  const char* socket;
  uint16_t port;
  const char* user;
  const char* database;
  bool tls;
  const char* ca_file;
  const char* display;
};

TEST(StoreUrl, KnowsServers) {
  constexpr SqlDialect kP = SqlDialect::kPostgres, kM = SqlDialect::kMysql;
  const std::string system(kSystemAuthorities);
  const GoodRow rows[] = {
      {"postgres://me@db/app", kP, "db", "", 5432, "me", "app", true, system.c_str(),
       "postgres://db:5432/app"},
      {"postgresql://me@db.internal:6432/app?sslmode=verify-full&sslrootcert=/etc/ca.pem", kP,
       "db.internal", "", 6432, "me", "app", true, "/etc/ca.pem",
       "postgresql://db.internal:6432/app"},
      {"postgres://me@127.0.0.1/app?sslmode=disable", kP, "127.0.0.1", "", 5432, "me", "app", false,
       "", "postgres://127.0.0.1:5432/app"},
      {"postgres://m%40e@[::1]:7/a%20b?sslmode=disable", kP, "::1", "", 7, "m@e", "a b", false, "",
       "postgres://[::1]:7/a b"},
      {"postgres://me@/app?host=/run/postgresql&port=7", kP, "", "/run/postgresql", 7, "me", "app",
       false, "", "postgres:///app?host=/run/postgresql"},
      {"postgres://me@/app?host=%2Frun%2Fpostgresql", kP, "", "/run/postgresql", 5432, "me", "app",
       false, "", "postgres:///app?host=/run/postgresql"},
      {"mysql://me@db/app", kM, "db", "", 3306, "me", "app", true, system.c_str(),
       "mysql://db:3306/app"},
      {"mysql://me@db/app?ssl-ca=/etc/ca.pem&ssl-mode=VERIFY_IDENTITY", kM, "db", "", 3306, "me",
       "app", true, "/etc/ca.pem", "mysql://db:3306/app"},
      {"mysql://me@localhost:7/app?ssl-mode=disabled", kM, "localhost", "", 7, "me", "app", false,
       "", "mysql://localhost:7/app"},
      {"mysql://me@/app?socket=/run/mysqld/mysqld.sock", kM, "", "/run/mysqld/mysqld.sock", 3306,
       "me", "app", false, "", "mysql:///app?socket=/run/mysqld/mysqld.sock"},
  };
  for (const GoodRow& row : rows) {
    const auto url = ParseStoreUrl(row.text);
    ASSERT_THAT(url, IsOk()) << row.text;
    EXPECT_EQ(url->dialect, row.dialect) << row.text;
    const std::vector<StoreHost> hosts = {{row.host, row.port}};
    EXPECT_EQ(url->hosts, *row.host == '\0' ? std::vector<StoreHost>() : hosts) << row.text;
    EXPECT_EQ(url->socket, row.socket) << row.text;
    EXPECT_EQ(url->hosts.empty() ? url->port : row.port, row.port) << row.text;
    EXPECT_EQ(url->user, row.user) << row.text;
    EXPECT_EQ(url->database, row.database) << row.text;
    EXPECT_EQ(url->tls, row.tls) << row.text;
    EXPECT_EQ(url->ca_file, row.ca_file) << row.text;
    EXPECT_EQ(url->display, row.display) << row.text;
  }
}

TEST(StoreUrl, TakesThisUserWhereNoneIsNamed) {
  const auto url = ParseStoreUrl("postgres:///app?host=/run/postgresql");
  SOTTO_ASSERT_OK(url);
  const passwd* self = getpwuid(geteuid());
  ASSERT_NE(self, nullptr);
  EXPECT_EQ(url->user, self->pw_name);
}

struct BadRow {
  const char* text;
  const char* hint;
};

void ExpectRefused(std::span<const BadRow> rows) {
  for (const auto& row : rows) {
    const auto url = ParseStoreUrl(row.text);
    ASSERT_THAT(url, HasCode("STORE_URL_INVALID")) << row.text;
    const std::string message(url.status().message());
    EXPECT_NE(message.find(row.hint), std::string::npos) << row.text << ": " << message;
    for (const char* secret : {"hun", "ter2"}) {
      EXPECT_EQ(message.find(secret), std::string::npos) << row.text << ": " << message;
    }
  }
}

TEST(StoreUrl, RefusesWithAReason) {
  constexpr BadRow kRows[] = {
      {"postgres://me:hunter2@db/app", "store.password_file"},
      {"mysql://me:hunter2@db/app", "store.password_file"},
      {"postgres://me@db/app?password=hunter2", "store.password_file"},
      {"postgres://me@db/app?passfile=/x", "store.password_file"},
      {"postgres://me:hunter2", "store.url"},
      {"postgres://me:hun?ter2@db/app", "…"},
      {"postgres://me:hun#ter2@db/app", "…"},
      {"postgres://me:hun/ter2@db/app", ""},
      {"postgres://me@db", "database name is missing"},
      {"postgres://me@db/", "database name is missing"},
      {"postgres:///app", "host is missing"},
      {"mysql://me@/app", "socket=/path"},
      {"postgres://me@db/app?sslmode=required", "must be verify-full, require or disable"},
      {"postgres://me@/app?host=/run&sslmode=require", "Unix socket"},
      {"postgres://me@db/app?sslmode=prefer", "verify-full"},
      {"postgres://me@db/app?sslmode=allow", "verify-full"},
      {"postgres://me@db/app?sslmode=verify-ca", "verify-full"},
      {"postgres://me@db/app?sslmode=vrify-full", "must be verify-full"},
      {"postgres://me@db/app?sslmode=disable", "loopback"},
      {"postgres://me@10.0.0.1/app?sslmode=disable", "loopback"},
      {"postgres://me@localhost.evil/app?sslmode=disable", "loopback"},
      {"mysql://me@db/app?ssl-mode=PREFERRED", "VERIFY_IDENTITY"},
      {"mysql://me@db/app?ssl-mode=VERIFY_CA", "VERIFY_IDENTITY"},
      {"mysql://me@db/app?ssl-mode=DISABLED", "loopback"},
  };
  ExpectRefused(kRows);
}

TEST(StoreUrl, RefusesParametersAndPlacesByName) {
  constexpr BadRow kRows[] = {
      {"postgres://me@db/app?sslmod=disable", "did you mean \"sslmode\"?"},
      {"postgres://me@db/app?sslrootcrt=/x", "did you mean \"sslrootcert\"?"},
      {"mysql://me@db/app?sslmode=disable", "did you mean \"ssl-mode\"?"},
      {"mysql://me@db/app?colour=red",
       "parameters are connect_timeout, socket, ssl-ca, ssl-mode, tls"},
      {"postgres://me@db/app?sslcert=/x", "not a client certificate"},
      {"postgres://me@db/app?options=-csearch_path%3Da", "ALTER ROLE"},
      {"postgres://me@db/app?connect_timeout=10s", "number of seconds"},
      {"postgres://me@db/app?target_session_attrs=master", "read-write"},
      {"postgres://me@db/app?host=other", "twice"},
      {"postgres://me@db/app?host=/run", "both a host and a Unix socket"},
      {"mysql://me@db/app?socket=/run/x", "both a host and a Unix socket"},
      {"postgres://me@db/app?sslmode=disable&sslmode=verify-full", "twice"},
      {"postgres://me@db:1/app?port=2", "twice"},
      {"postgres://me@db:x/app", "port"},
      {"postgres://me@db:0/app", "port"},
      {"postgres://me@db:65536/app", "port"},
      {"postgres://me@db,/app", "host name is empty"},
      {"postgres://me@db:1,db2:x/app", "port"},
      {"postgres://me@db,db2/app?port=1,2,3", "one port for each"},
      {"postgres://me@localhost,db2/app?sslmode=disable", "loopback"},
      {"mysql://me@/app?socket=/a,/b", "one Unix socket"},
      {"postgres://me:123/hunter2@db/app", "store.password_file"},
      {"postgres://hunter2,b@db/app?password=x", "store.password_file"},
      {"postgres://me@d b/app", "not a valid host name"},
      {"postgres://me@[::1/app", "no matching"},
      {"postgres://me@[1.2.3.4]/app", "IPv6"},
      {"postgres://me@db/app#x", "#"},
      {"postgres://me@db/a%2", "escape"},
      {"postgres://me@db/a%00b", "escape"},
      {"postgres://m%zz@db/app", "escape"},
      {"postgres://me@/app?host=/run&sslmode=verify-full", "Unix socket"},
      {"postgres://me@/app?host=/run&sslrootcert=/x", "TLS is disabled"},
      {"postgres://me@127.0.0.1/app?sslmode=disable&sslrootcert=/x", "TLS is disabled"},
      {"postgres://me@db/app?sslrootcert=ca.pem", "absolute"},
  };
  ExpectRefused(kRows);
}

TEST(StoreUrl, TakesSeveralServersAsLibpqDoes) {
  const std::vector<StoreHost> two = {{"h1", 5432}, {"h2", 6432}};
  for (const char* text :
       {"postgres://me@h1:5432,h2:6432/app?target_session_attrs=read-write",
        "postgres://me@h1,h2:6432/app?target_session_attrs=read-write",
        "postgres://me@h1,h2/app?port=5432,6432&target_session_attrs=read-write",
        "postgres:///app?user=me&host=h1,h2&port=5432,6432&target_session_attrs=read-write"}) {
    const auto url = ParseStoreUrl(text);
    ASSERT_THAT(url, IsOk()) << text;
    EXPECT_EQ(url->hosts, two) << text;
    EXPECT_EQ(url->session_attrs, "read-write");
    EXPECT_EQ(url->display, "postgres://h1:5432,h2:6432/app");
    EXPECT_EQ(url->user, "me");
    EXPECT_TRUE(url->tls);
  }
  const auto maria = ParseStoreUrl("mysql://me@h1,[::1]:7/app");
  SOTTO_ASSERT_OK(maria);
  EXPECT_EQ(maria->display, "mysql://h1:3306,[::1]:7/app");
}

TEST(StoreUrl, IgnoresPoolSettings) {
  for (const std::string scheme : {"postgres", "mysql"}) {
    const std::string url = scheme + "://me@db/app?";
    SOTTO_EXPECT_OK(ParseStoreUrl(url + "pgbouncer=true&connection_limit=1&pool=5&pool_timeout=2"));
    for (const char* refused : {"pool_password=x", "sslaccept=accept_invalid_certs"}) {
      EXPECT_FALSE(ParseStoreUrl(url + refused).ok()) << refused;
    }
  }
  EXPECT_EQ(ParseStoreUrl("postgres://me@db/app?schema=chat").value().schema, "chat");
}

TEST(StoreUrl, TakesWhatMattermostAndLibpqHave) {
  const auto url = ParseStoreUrl(
      "postgres://mmuser@localhost/mattermost?sslmode=disable&connect_timeout=10&"
      "binary_parameters=yes&keepalives_idle=30&sslsni=1");
  SOTTO_ASSERT_OK(url);
  EXPECT_EQ(url->connect_timeout, std::chrono::seconds(10));
  using Settings = std::vector<std::pair<std::string, std::string>>;
  EXPECT_EQ(url->for_libpq, (Settings{{"keepalives_idle", "30"}}));
  SOTTO_EXPECT_OK(ParseStoreUrl("postgres://me@db/app?sslmode=verify-full&sslrootcert=system"));
  const auto maria = ParseStoreUrl(
      "mysql://mmuser@tcp(localhost:3306)/"
      "mattermost?charset=utf8mb4,utf8&readTimeout=30s&tls=false&"
      "allowNativePasswords=true");
  SOTTO_ASSERT_OK(maria);
  EXPECT_EQ(maria->display, "mysql://localhost:3306/mattermost");
  EXPECT_FALSE(maria->tls);
}

TEST(StoreUrl, ReadsADataSourceAsConfigJsonHasIt) {
  const auto maria = ParseStoreUrl(
      R"(mysql://mm@tcp(db:3306)/mm?charset=utf8mb4,utf8\u0026readTimeout=30s\u0026ssl-ca=/ca)");
  SOTTO_ASSERT_OK(maria);
  EXPECT_EQ(maria->ca_file, "/ca");
  std::string url = R"(postgres://mm:a\u0026\u003cb@localhost/mm?sslmode=disable\u0026port=7)";
  EXPECT_THAT(TakeUrlPassword(&url), IsOkAndHolds(Eq("a&<b")));
  EXPECT_EQ(url, "postgres://mm@localhost/mm?sslmode=disable&port=7");
  EXPECT_EQ(StoreUrlFix(R"(mysql://mm@db/mm?tls=skip-verify\u0026ssl-ca=/ca)", ""),
            R"(url = "mysql://mm@db/mm?ssl-ca=/ca")");
  for (const auto& [text, cause] :
       {std::pair{"mm:hunter2@tcp(db:3306)/mm", "needs the prefix mysql://"},
        {"mysql://mm@unix(/run/mysqld.sock)/mm", "?socket=/path"},
        {R"(mysql://mm@db/mm?charset=utf8\u0026tls=skip-verify)", "does not verify"},
        {R"(mysql://mm@db/mm?charset=utf8\u0026password=hunter2)", "store.password_file"}}) {
    const std::string message(ParseStoreUrl(text).status().message());
    EXPECT_NE(message.find(cause), std::string::npos) << message;
    EXPECT_EQ(message.find("hunter2"), std::string::npos) << message;
  }
}

TEST(StoreUrl, RequireMeansFullVerification) {
  for (const char* text :
       {"postgres://me@db/app?sslmode=require",
        "postgresql://me@db/app?application_name=require&sslmode=R%65quire&sslrootcert=/a%20b",
        "mysql://me@db/app?ssl-mode=REQUIRED", "mysql://me@localhost/app?tls=required"}) {
    const auto url = ParseStoreUrl(text);
    SOTTO_ASSERT_OK(url);
    EXPECT_TRUE(url->tls) << text;
    EXPECT_NE(url->ca_file, "") << text;
  }
}

TEST(StoreUrl, AdviceKeepsToTheSameDatabase) {
  const struct {
    const char* text;
    const char* fix;
  } rows[] = {
      {"postgres://me@db/app?sslmode=verify-ca&sslrootcert=/ca",
       "postgres://me@db/app?sslrootcert=/ca"},
      {"postgres://me@db/app?sslrootcert=ca.crt&connect_timeout=3",
       "postgres://me@db/app?sslrootcert=/path/to/ca.crt&connect_timeout=3"},
      {"mysql://me@db/app?ssl-ca=ca.crt", "mysql://me@db/app?ssl-ca=/path/to/ca.crt"},
      {"mysql://me@db/app?sslrootcert=/ca", "mysql://me@db/app?ssl-ca=/path/to/ca.crt"},
      {"postgres://me@h1,h2/app?sslkey=/x&connect_timeout=3",
       "postgres://me@h1,h2/app?connect_timeout=3"},
      {"postgres://me@/app?sslmode=verify-full&host=/run", "postgres://me@/app?host=/run"},
      {"postgres://me@db:x/app", "postgres://user@host/database"},
      {"postgres://me@db", "postgres://user@host/database"},
      {"mysql://me@db/app?ssl-mode=PREFERRED", "mysql://me@db/app"},
      {"me:hunter2@tcp(db:3306)/app", "mysql://user@host/database"},
      {"host=db user=me password=hunter2", "postgres://user@host/database"},
      {"jdbc:postgresql://db/app", "postgres://user@host/database"},
      {"/var/lib/s.db", "sqlite:/s.db"},
      {"sqlite:", "sqlite:/s.db"},
  };
  for (const auto& row : rows) {
    EXPECT_EQ(StoreUrlFix(row.text, "sqlite:/s.db"), "url = \"" + std::string(row.fix) + "\"")
        << row.text;
  }
  EXPECT_EQ(StoreUrlFix("postgres://me:hunter2@db/app", "sqlite:/s.db"),
            "url = \"postgres://me@db/app\" and password_file = \"/etc/sotto/sql.pass\"");
  // Whatever it is, no password comes back.
  for (const char* text :
       {"postgres://me:hun/ter2@db/app", "postgres://me:hun?ter2@db/app", "postgres://me:hunter2",
        "postgres://me%3Ahunter2@db/app?x=1", "postgres://me@db/app?password=hunter2", "hunter2@db",
        "mysql://me:hunter2@tcp(db)/app", "oracle://me:hunter2@db/app"}) {
    const std::string fix = StoreUrlFix(text, "sqlite:/s.db");
    EXPECT_EQ(fix.find("hun"), std::string::npos) << fix;
    EXPECT_EQ(fix.find("ter2"), std::string::npos) << fix;
  }
}

TEST(StoreUrl, ShowsNoPartOfAPasswordWithSpecialCharacters) {
  for (const std::string rest :
       {"me:P@ssw0rd#1@db/app", "me:P@ssw0rd?1@db/app", "me:2024?ssw0rd@db/app",
        "me:P@ssw0rd/1@db/app", "me:P@db/a?ssw0rd@db/app", "me@db/app&password=Passw0rd",
        "me@db/app;Pwd=Passw0rd", "me@/app?host=/run password=Passw0rd"}) {
    std::string url = "postgres://" + rest;
    const absl::Status refusal = ParseStoreUrl(url).status();
    EXPECT_NE(refusal.message().find("store.password_file"), std::string::npos) << rest;
    const std::string shown = refusal.ToString() + RedactStoreUrl(url) + StoreUrlFix(url, "");
    const absl::Status in_variable = TakeUrlPassword(&url).status();
    EXPECT_THAT(in_variable, HasCode("STORE_URL_INVALID")) << rest;
    EXPECT_EQ((shown + in_variable.ToString()).find("ssw0rd"), std::string::npos) << shown;
  }
  EXPECT_EQ(RedactStoreUrl("postgres://me@db/app?application_name=a@b"), "postgres://db/app");
}

TEST(StoreUrl, SplitsThePasswordOff) {
  const struct {
    const char *text, *rest, *password;
  } rows[] = {
      {"postgres://me:p%2Fw@db:5432/app", "postgres://me@db:5432/app", "p/w"},
      {"postgres://me:p@s:s@db/app", "postgres://me@db/app", "p@s:s"},
      {"postgres://me:@db/app", "postgres://me@db/app", ""},
      {"postgres://me@db:5432/app", "postgres://me@db:5432/app", ""},
      {"postgres://db:5432/app?user=a@b", "postgres://db:5432/app?user=a@b", ""},
      {"postgres://me@db/app?password=pw", "postgres://me@db/app", "pw"},
      {"postgres://me@db/app?password=pw&port=7", "postgres://me@db/app?port=7", "pw"},
      {"postgres://me@db/app?port=7&password=pw", "postgres://me@db/app?port=7", "pw"},
      {"mysql://me:pw@tcp(db:3306)/app", "mysql://me@tcp(db:3306)/app", "pw"},
  };
  for (const auto& row : rows) {
    std::string url = row.text;
    EXPECT_THAT(TakeUrlPassword(&url), IsOkAndHolds(Eq(row.password))) << row.text;
    EXPECT_EQ(url, row.rest);
  }
  std::string broken = "postgres://me:100%@db/app";
  EXPECT_THAT(TakeUrlPassword(&broken), HasCode("STORE_URL_INVALID"));
}

TEST(StoreUrl, HidesPasswords) {
  EXPECT_EQ(RedactStoreUrl("postgres://me:secret@h1:5432,h2/app"), "postgres://h1:5432,h2/app");
  EXPECT_EQ(RedactStoreUrl("postgres://me:secret,h2:5432/app"), "postgres://…");
  EXPECT_EQ(RedactStoreUrl("mysql://me:secret@tcp(db:3306)/app"), "mysql://tcp(db:3306)/app");
  EXPECT_EQ(RedactStoreUrl("me:secret@tcp(db:3306)/app"), "…");
  EXPECT_EQ(RedactStoreUrl("host=db password=secret"), "…");
  EXPECT_EQ(RedactStoreUrl("jdbc:postgresql://db/app?user=me&password=secret"), "…");
  EXPECT_EQ(RedactStoreUrl("sqlite://me:secret@db/app"), "sqlite:…");
  EXPECT_EQ(RedactStoreUrl("sqlite:/a.db?key=secret"), "sqlite:…");
  EXPECT_EQ(RedactStoreUrl("postgres://me:secret@db:5432/app?password=secret"),
            "postgres://db:5432/app");
  EXPECT_EQ(RedactStoreUrl("mysql://me:p@ss@db/app"), "mysql://db/app");
  EXPECT_EQ(RedactStoreUrl("mysql://me:p?ss@db/app"), "mysql://…");
  EXPECT_EQ(RedactStoreUrl("mysql://me:secret"), "mysql://…");
  EXPECT_EQ(RedactStoreUrl("mysql://me@[::1]:5/app"), "mysql://[::1]:5/app");
  EXPECT_EQ(RedactStoreUrl("sqlite:/a/b"), "sqlite:/a/b");
  EXPECT_EQ(RedactStoreUrl("secret"), "…");
}

}  // namespace
}  // namespace sotto
