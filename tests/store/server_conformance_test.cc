// What the store promises where a server stands behind it, on each of the servers.
#include <gtest/gtest.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include <atomic>
#include <chrono>
#include <cstdlib>
#include <fstream>
#include <string>
#include <thread>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gossip/agent/keys/exchange/join_secrets.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/data_load.h"
#include "store/schema.h"
#include "store/systems_rows.h"
#include "store/tables/note_rows.h"
#include "store/tables/owner_rows.h"
#include "tests/store/sql_relay.h"
#include "tests/store/store_under_test.h"
#include "tests/support/other_user.h"
#include "tests/support/read_file.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_dir.h"
#include "tests/support/wait.h"

namespace sotto {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using std::chrono::steady_clock;
using testing::Eq;

StoreUnderTest& Store() { return StoreUnderTest::Get(); }
DatabaseServer& Server() { return *Store().server(); }
bool IsMysql() { return Store().dialect() == SqlDialect::kMysql; }

StoreOptions Within(milliseconds deadline) {
  StoreOptions options = Server().Options();
  options.deadline = deadline;
  return options;
}

std::string UrlAt(uint16_t port, const std::string& database) {
  return absl::StrCat(IsMysql() ? "mysql://" : "postgres://", DatabaseServer::kOwner,
                      "@127.0.0.1:", port, "/", database, Server().NoTlsParameters());
}

// The server's certificate is for that name alone.
std::string TlsUrlAt(uint16_t port, const std::string& database) {
  return absl::StrCat(IsMysql() ? "mysql://" : "postgres://", DatabaseServer::kOwner,
                      "@localhost:", port, "/", database, Server().TlsParameters());
}

TEST(ServerConformance, TheCaFileMayBeUtf16) {
  const TempDir folder;
  const std::string database = NewStore();
  for (const bool is_right : {true, false}) {
    const std::string tls = Server().TlsParameters(is_right), path = folder.File("ca.crt");
    const size_t value = tls.find('=') + 1;
    std::string wide = "\xff\xfe";
    for (const char c : ReadFile(tls.substr(value))) wide += {c, '\0'};
    std::ofstream(path) << wide;
    const std::string url = Server().TcpUrl(database, "localhost", tls.substr(0, value) + path);
    const absl::Status status = OpenSystemsTable(url, Within(seconds(60))).status();
    EXPECT_EQ(ErrorCode(status), is_right ? "" : "DB_TLS_UNTRUSTED") << status;
  }
}

TEST(ServerConformance, AChangedCaFileIsUsedForTheNextConnection) {
  const TempDir folder;
  const std::string path = folder.File("ca.crt"), tls = Server().TlsParameters();
  const size_t value = tls.find('=') + 1;
  const auto write = [&](bool is_right, bool is_utf16) {
    std::ofstream file(path);
    if (is_utf16) file << "\xff\xfe";
    for (const char c : ReadFile(Server().TlsParameters(is_right).substr(value))) {
      file << c << std::string(is_utf16 ? 1 : 0, '\0');
    }
  };
  write(/*is_right=*/false, /*is_utf16=*/true);
  const auto base = OpenDatabase(
      Server().TcpUrl(NewStore(), "localhost", tls.substr(0, value) + path), Server().Options());
  SOTTO_ASSERT_OK(base);
  for (const bool is_utf16 : {true, false, true}) {
    for (const bool is_right : {true, false}) {
      write(is_right, is_utf16);
      const absl::Status status = (*base)->Connect(steady_clock::now() + seconds(60)).status();
      EXPECT_EQ(ErrorCode(status), is_right ? "" : "DB_TLS_UNTRUSTED") << status;
    }
  }
}

TEST(ServerConformance, AChangedPasswordIsUsedForTheNextConnection) {
  const TempDir folder;
  const std::string path = folder.File("password");
  setenv("CREDENTIALS_DIRECTORY", folder.path().c_str(), 1);
  for (const std::string& source : {"file:" + path, std::string("credential:password")}) {
    std::ofstream(path) << "outdated";
    ASSERT_EQ(chmod(path.c_str(), 0600), 0);
    const auto base = OpenDatabase(Store().Url(NewStore()), {.password = source});
    SOTTO_ASSERT_OK(base);
    const auto connect = [&] {
      return (*base)->Connect(steady_clock::now() + seconds(60)).status();
    };
    EXPECT_THAT(connect(), HasCode("DB_AUTH_FAILED"));
    std::ofstream(path) << "";
    EXPECT_THAT(Describe(connect()), testing::HasSubstr("used the previous password"));
    std::ofstream(path) << DatabaseServer::kPassword;
    SOTTO_EXPECT_OK(connect());
    unlink(path.c_str());
    SOTTO_EXPECT_OK(connect());
  }
  unsetenv("CREDENTIALS_DIRECTORY");
}

TEST(ServerConformance, ReadsAndWritesLeaveADemotedPrimary) {
  const std::string database = NewStore();
  const auto old = IsMysql() ? DatabaseServer::StartMariadb() : DatabaseServer::StartPostgres();
  old->Session("")->Run("CREATE DATABASE " + database);
  old->Session(database)->Run(Store().MattermostTable());
  // MariaDB lets this user write despite read_only.
  if (IsMysql()) old->Session("")->Run("GRANT ALL ON *.* TO sotto");
  const std::string url = Server().TcpUrl(
      database, absl::StrCat("127.0.0.1:", old->port(), ",127.0.0.1"), Server().NoTlsParameters());
  const auto reader = OpenSystemsTable(url, Within(seconds(60)));
  const auto writer = OpenDatabase(url, Within(seconds(60)));
  SOTTO_ASSERT_OK(reader);
  SOTTO_ASSERT_OK(writer);
  SOTTO_ASSERT_OK(CheckSystemsTable(**writer));
  const auto listener = (*writer)->Connect(steady_clock::now() + seconds(60));
  SOTTO_ASSERT_OK(listener);
  int attempts = 0;
  const auto body = [&](SqlTransaction& transaction) {
    transaction.Run("SELECT 1").IgnoreError();  // begins the transaction
    if (++attempts == 1) old->Demote();
    return AddSystemsRow(transaction, "a", "1");
  };
  SOTTO_EXPECT_OK((*writer)->Transact(SqlMode::kLocked, body));
  EXPECT_EQ(old->Session(database)->Run("SELECT count(*) FROM Systems"), "0");
  EXPECT_THAT((*reader)->Get("a"), IsOkAndHolds(Eq("1")));
  EXPECT_FALSE((*listener)->IsUsable());
}

TEST(ServerConformance, TheSearchPassesAServerThatRefusesTheWriteOrTheLogin) {
  const std::string database = NewStore();
  const auto first = IsMysql() ? DatabaseServer::StartMariadb() : DatabaseServer::StartPostgres();
  first->Session("")->Run("CREATE DATABASE " + database);
  first->Session(database)->Run(Store().MattermostTable());
  const std::string refuse_writes =
      IsMysql() ? "CREATE TRIGGER refuse BEFORE INSERT ON Systems FOR EACH ROW SIGNAL SQLSTATE "
                  "'45000' SET MYSQL_ERRNO = 1836"
                : "CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN RAISE "
                  "SQLSTATE '25006'; END$$; CREATE TRIGGER refuse BEFORE INSERT ON Systems EXECUTE "
                  "FUNCTION refuse()";
  first->Session(database)->Run(refuse_writes);
  const std::string url =
      Server().TcpUrl(database, absl::StrCat("127.0.0.1:", first->port(), ",127.0.0.1"),
                      Server().NoTlsParameters());
  const auto open = [&] { return SystemsTable(OpenDatabase(url, Within(seconds(60))).value()); };
  SOTTO_EXPECT_OK(open().InsertIfAbsent("a", "1"));
  Store().Session(database)->Run(refuse_writes);
  EXPECT_THAT(open().InsertIfAbsent("b", "1"), HasCode("DB_READ_ONLY"));
  first->SetOwnerPassword("another-password");
  EXPECT_THAT(open().Get("a"), IsOkAndHolds(Eq("1")));
}

TEST(ServerConformance, TheServerReleasesTheLocksOfASilentClientButKeepsAnIdleOne) {
  const std::string database = NewStore();
  const auto table = OpenTable(database, Within(seconds(60)));
  SOTTO_ASSERT_OK(table->InsertIfAbsent("a", "1"));
  const SqlTime later = steady_clock::now() + seconds(120);
  const auto base = OpenBase(database);
  const auto idle = base->Connect(later).value(), silent = base->Connect(later).value();
  SOTTO_ASSERT_OK(idle->Begin(SqlMode::kLocked, steady_clock::now() + seconds(3)));
  SOTTO_ASSERT_OK(idle->Commit(later));
  SOTTO_ASSERT_OK(silent->Begin(SqlMode::kLocked, steady_clock::now() + seconds(4)));
  SOTTO_ASSERT_OK(silent->Run("UPDATE Systems SET Value = 'lost'", {}, later));
  SOTTO_EXPECT_OK(table->Replace("a", "1", "2"));
  EXPECT_THAT(silent->Commit(later), HasCode("DB_CONNECTION_LOST"));
  SOTTO_EXPECT_OK(idle->Run("SELECT 1", {}, later));
}

TEST(ServerConformance, FindsTheTablesOfAnotherProgram) {
  const std::string database = NewStore();
  const auto base = OpenBase(database);
  SOTTO_ASSERT_OK(EnsureSchema(*base, steady_clock::now() + seconds(60)));
  EXPECT_THAT(HasForeignTables(*base), IsOkAndHolds(false));
  Store().Session(database)->Run("CREATE TABLE Posts (Id BIGINT PRIMARY KEY)");
  EXPECT_THAT(HasForeignTables(*base), IsOkAndHolds(true));
}

TEST(ServerConformance, SuspensionRollsBackAndRefusesCallsUntilResumed) {
  const auto base = OpenBase(NewStore());
  const auto body = [&](SqlTransaction& transaction) {
    base->Suspend(CodedError(absl::StatusCode::kFailedPrecondition, "EVICTED", "evicted"));
    return AddSystemsRow(transaction, "a", "1");
  };
  EXPECT_THAT(base->Transact(SqlMode::kWrite, body), HasCode("EVICTED"));
  EXPECT_THAT(CheckSystemsTable(*base), HasCode("EVICTED"));
  EXPECT_THAT(base->Connect(steady_clock::now() + seconds(60)).status(), HasCode("EVICTED"));
  base->Resume();
  EXPECT_THAT(SystemsTable(base).Get("a"), HasCode("ROW_MISSING"));
}

TEST(ServerConformance, AHostIsAdmittedOnlyIfItCanReadTheCurrentKey) {
  const std::string database = NewStore();
  const auto base = OpenBase(database);
  KeyTable table(base, "edge");
  SOTTO_ASSERT_OK(EnsureSchema(*base, steady_clock::now() + seconds(60)));
  SOTTO_ASSERT_OK(LoadOrCreateClusterKey(*OpenTable(database), "edge", {.may_create = true}));
  SOTTO_ASSERT_OK(table.Adopt({}, "gw-1"));
  LocalKeyring agent({"edge", "gw-1"}, {});
  SOTTO_ASSERT_OK(agent.Look(table).status);
  AgentConfig config;
  config.store.url = "postgres://db.invalid/app?sslmode=require";  // only parsed
  const Roster roster(Roster::Options{});
  const auto admit = [&] { return CollectJoinSecrets(config, agent, *base, roster).status(); };
  SOTTO_ASSERT_OK(table.Prepare({}, {.actor = "test"}));
  SOTTO_ASSERT_OK(table.Activate({}, {2, {}, 0, "test"}));
  SOTTO_EXPECT_OK(admit());  // the table may be ahead of the issuer
  SOTTO_ASSERT_OK(agent.Look(table).status);
  EXPECT_EQ(CollectJoinSecrets(config, agent, *base, roster).value().store_url, config.store.url);

  agent.SetKeks(*KekRing::Create(*ParseKekText(*GenerateKeyText(32)), {}), /*accept_plain=*/true);
  EXPECT_THAT(Describe(admit()), testing::HasSubstr("sotto kek rekey"));
  agent.SetKeks(nullptr, /*accept_plain=*/false);
  SOTTO_EXPECT_OK(admit());
  for (const char* damage :
       {"UPDATE ClusterKeys SET State = CASE Generation WHEN 1 THEN 'ACTIVE' ELSE 'PREPARED' END",
        "DELETE FROM ClusterKeys WHERE Generation = 2", "UPDATE ClusterKeys SET Generation = 3",
        "DELETE FROM ClusterKeys", "DROP TABLE ClusterKeys", "DROP TABLE Systems"}) {
    Store().Session(database)->Run(damage);
    EXPECT_THAT(admit(), HasCode("ISSUER_NOT_SYNCED")) << damage;
  }
}

// ---- connections that end -----------------------------------------------------------------------

TEST(ServerConformance, AnEndedSessionIsReplaced) {
  const auto table = OpenTable(NewStore());
  SOTTO_ASSERT_OK(table->InsertIfAbsent("a", "1"));
  Server().EndSessions();
  EXPECT_THAT(table->Get("a"), IsOkAndHolds(Eq("1")));
  Server().EndSessions();
  EXPECT_THAT(table->InsertIfAbsent("a", "2"), IsOkAndHolds(Eq("1")));
  Server().EndSessions();
  SOTTO_EXPECT_OK(table->Replace("a", "1", "2"));
}

TEST(ServerConformance, ASessionEndedInATransactionBeginsAgain) {
  const std::string database = NewStore();
  const auto base = OpenBase(database);
  int attempts = 0;
  const auto body = [&](SqlTransaction& transaction) -> absl::Status {
    SOTTO_RETURN_IF_ERROR(AddSystemsRow(transaction, "a", "1"));
    if (++attempts == 1) Server().EndSessions();
    EXPECT_FALSE(transaction.may_have_committed());
    return AddSystemsRow(transaction, "b", "2");
  };
  SOTTO_EXPECT_OK(base->Transact(SqlMode::kWrite, body));
  EXPECT_EQ(attempts, 2);
  EXPECT_EQ(Store().Session(database)->Run("SELECT count(*) FROM Systems"), "2");
}

TEST(ServerConformance, ARestartInMidRunIsSurvived) {
  const std::string database = NewStore();
  std::atomic<bool> is_over{false};
  std::atomic<int> rows{0};
  std::thread writer([&] {
    const auto table = OpenTable(database, Within(seconds(60)));
    while (!is_over) {
      const std::string name = absl::StrCat("row ", rows.load());
      ASSERT_THAT(table->InsertIfAbsent(name, "v"), IsOkAndHolds(Eq("v")));
      ++rows;
    }
  });
  const auto await_rows = [&](int count) {
    ASSERT_TRUE(Eventually([&] { return rows >= count; }, seconds(60))) << rows;
  };
  await_rows(5);
  Server().Stop();
  // Before a first connection a dead server is told at once.
  const auto start = steady_clock::now();
  EXPECT_THAT(OpenSystemsTable(Store().Url(database), Within(seconds(30))), HasCode("DB_REFUSED"));
  EXPECT_LT(steady_clock::now() - start, seconds(15));
  Server().Start();
  await_rows(rows + 5);
  is_over = true;
  writer.join();
  EXPECT_EQ(Store().Session(database)->Run("SELECT count(*) FROM Systems"),
            std::to_string(rows.load()));
}

TEST(ServerConformance, ALostAnswerToCommitIsAskedForAgain) {
  const std::string database = NewStore();
  SqlRelay relay(Server().port());
  const auto opened = OpenSystemsTable(UrlAt(relay.port(), database), Within(seconds(30)));
  SOTTO_ASSERT_OK(opened);
  SystemsTable& table = **opened;
  relay.LoseCommitAnswers(1);
  EXPECT_THAT(table.InsertIfAbsent("a", "1"), IsOkAndHolds(Eq("1")));
  relay.LoseCommitAnswers(1);
  SOTTO_EXPECT_OK(table.Replace("a", "1", "2"));
  relay.LoseCommitAnswers(1);
  SOTTO_EXPECT_OK(table.Replace("b", std::nullopt, "3"));
  relay.LoseCommitAnswers(1);
  EXPECT_THAT(table.Get("a"), IsOkAndHolds(Eq("2")));
  EXPECT_EQ(relay.lost(), 4);
  // What the row held before is no excuse.
  EXPECT_THAT(table.Replace("a", "1", "2"), HasCode("ROW_CHANGED"));
  EXPECT_EQ(Store().Session(database)->Run("SELECT count(*) FROM Systems"), "2");
}

TEST(ServerConformance, ABodyLearnsThatItMayHaveCommitted) {
  const std::string database = NewStore();
  SqlRelay relay(Server().port());
  const auto base = OpenDatabase(UrlAt(relay.port(), database), Within(seconds(30)));
  SOTTO_ASSERT_OK(base);
  relay.LoseCommitAnswers(1);
  std::vector<bool> told;
  SOTTO_EXPECT_OK((*base)->Transact(SqlMode::kLocked, [&](SqlTransaction& transaction) {
    told.push_back(transaction.may_have_committed());
    return told.size() == 1 ? AddSystemsRow(transaction, "a", "1") : absl::OkStatus();
  }));
  EXPECT_EQ(told, (std::vector<bool>{false, true}));
  EXPECT_THAT(OpenTable(database)->Get("a"), IsOkAndHolds(Eq("1")));
}

// ---- far servers --------------------------------------------------------------------------------

std::string NewStoreWithKey() {
  std::string database = NewStore();
  const auto base = OpenBase(database);
  SOTTO_EXPECT_OK(EnsureSchema(*base, steady_clock::now() + seconds(60)));
  SOTTO_EXPECT_OK(LoadOrCreateClusterKey(*OpenTable(database), "edge", {.may_create = true}));
  SOTTO_EXPECT_OK(KeyTable(base, "edge").Adopt({}, "gw-1"));
  return database;
}

TEST(ServerConformance, KeyStepsTakeFewRoundTrips) {
  SqlRelay relay(Server().port());
  const auto base =
      OpenDatabase(UrlAt(relay.port(), NewStoreWithKey()), Within(seconds(60))).value();
  base->SetOwnerCheck([](SqlTransaction& transaction) {
    return ReadNoteRow(transaction, "edge", kIdentityNote).status();
  });
  KeyTable table(base, "edge");
  const auto trips = [&](const absl::Status& status) {
    SOTTO_EXPECT_OK(status);
    return relay.TakeRoundTrips();
  };
  trips(CheckSystemsTable(*base));
  EXPECT_EQ(trips(table.Acknowledge({"gw-1", 1, 1, "", 1})), 3);
  EXPECT_EQ(trips(table.Read().status()), 1);
  EXPECT_EQ(trips(table.ReadWith({.page_rows = 1, .after = "a", .names = {"b"}}).status()), 1);
  EXPECT_EQ(trips(table.Record(std::vector<KeyMember>(50, {"gw-1", 1, 1, "", 2}))), 3);
  EXPECT_EQ(trips(table.Prepare({}, {.actor = "test"}).status()), 5);
  EXPECT_EQ(trips(table.Activate({}, {2, {}, 0, "test"})), 8);
}

TEST(ServerConformance, KeysChangeThroughAProxyThatRefusesBatches) {
  if (!IsMysql()) GTEST_SKIP() << "only MySQL makes batches optional";
  for (const auto how : {SqlRelay::Refusal::kError, SqlRelay::Refusal::kClose}) {
    SqlRelay relay(Server().port());
    relay.RefuseBatches(how);
    const std::string url = UrlAt(relay.port(), NewStoreWithKey());
    KeyTable table(OpenDatabase(url, Within(seconds(20))).value(), "edge");
    SOTTO_ASSERT_OK(table.Prepare({}, {.actor = "test"}));
    SOTTO_ASSERT_OK(table.Activate({}, {2, {}, 0, "test"}));
    relay.TakeRoundTrips();
    const auto rows = table.Read();
    SOTTO_ASSERT_OK(rows);
    ASSERT_NE(rows->active(), nullptr);
    EXPECT_EQ(rows->active()->generation, 2u);
    EXPECT_GT(relay.TakeRoundTrips(), 1);
  }
}

TEST(ServerConformance, AReadOfSeveralRoundTripsSeesOneState) {
  const std::string database = NewStore();
  const auto session = Store().Session(database);
  session->Run("INSERT INTO Systems VALUES ('a', '0'), ('b', '0')");
  int attempts = 0;
  SOTTO_EXPECT_OK(OpenBase(database)->Transact(
      SqlMode::kRead, [&](SqlTransaction& transaction) -> absl::Status {
        SOTTO_ASSIGN_OR_RETURN(const std::string a, ReadSystemsRow(transaction, "a"));
        session->Run(absl::StrCat("UPDATE Systems SET Value = '", ++attempts, "'"));
        SOTTO_ASSIGN_OR_RETURN(const std::string b, ReadSystemsRow(transaction, "b"));
        EXPECT_EQ(a, b);
        return absl::OkStatus();
      }));
  EXPECT_EQ(attempts, 2);
}

TEST(ServerConformance, AFailedDeferredWriteRollsBackEvenIfTheBodyIgnoresIt) {
  const std::string database = NewStore();
  const auto body = [](SqlTransaction& transaction) {
    const SqlStatement insert("INSERT INTO Systems VALUES (?, 'v')", {"a"});
    transaction.Defer(insert).IgnoreError();
    transaction.Defer(insert).IgnoreError();
    transaction.Run("SELECT 1").IgnoreError();
    return absl::OkStatus();
  };
  EXPECT_THAT(OpenBase(database)->Transact(SqlMode::kLocked, body), HasCode("DB_DUPLICATE"));
  EXPECT_EQ(Store().Session(database)->Run("SELECT count(*) FROM Systems"), "0");
}

TEST(ServerConformance, ABatchKeepsEveryCharacterOfAValue) {
  const auto table = OpenTable(NewStore());
  for (const char* name : {"it's; --", "a\\", "\\x41?$1", "-abc", "ключ'\n"}) {
    SOTTO_ASSERT_OK(table->InsertIfAbsent(name, name));
    EXPECT_THAT(table->Get(name), IsOkAndHolds(Eq(name)));
  }
}

TEST(ServerConformance, DistanceExtendsADeadlineUnlessItIsStrict) {
  SqlRelay relay(Server().port());
  relay.Delay(milliseconds(200));
  const std::string url = UrlAt(relay.port(), NewStoreWithKey());
  StoreOptions options = Within(milliseconds(550));  // less than a handshake or a key change
  KeyTable strict(OpenDatabase(url, options).value(), "edge");
  EXPECT_THAT(strict.Prepare({}, {.actor = "test"}), HasCode("DB_TIMEOUT"));
  options.is_deadline_strict = false;
  KeyTable table(OpenDatabase(url, options).value(), "edge");
  SOTTO_EXPECT_OK(table.Prepare({}, {.actor = "test"}));
  relay.Mute();
  EXPECT_THAT(table.Read().status(), HasCode("DB_TIMEOUT"));
}

// ---- servers that do not answer -----------------------------------------------------------------

TEST(ServerConformance, ASilentServerHoldsNobodyBeyondTheDeadline) {
  const SqlRelay silent(0);
  for (const std::string& url : {UrlAt(silent.port(), "db"),
                                 absl::StrCat(IsMysql() ? "mysql" : "postgres", "://me@localhost:",
                                              silent.port(), "/db", Server().TlsParameters())}) {
    const auto start = steady_clock::now();
    EXPECT_THAT(OpenSystemsTable(url, Within(milliseconds(400))), HasCode("DB_TIMEOUT"));
    EXPECT_LT(steady_clock::now() - start, milliseconds(10'000));
  }
}

TEST(ServerConformance, AStalledTlsHandshakeObeysTheDeadline) {
  SqlRelay relay(Server().port());
  relay.MuteAtTlsHandshake();
  EXPECT_THAT(OpenSystemsTable(TlsUrlAt(relay.port(), NewStore()), Within(seconds(2))),
              HasCode("DB_TIMEOUT"));
}

TEST(ServerConformance, AServerThatFallsSilentHoldsNobodyBeyondTheDeadline) {
  const std::string database = NewStore();
  for (const bool tls : {false, true}) {
    SqlRelay relay(Server().port());
    const std::string url = tls ? TlsUrlAt(relay.port(), database) : UrlAt(relay.port(), database);
    StoreOptions options = Within(seconds(2));
    options.is_deadline_strict = false;  // a near server gets no extra time
    const auto table = OpenSystemsTable(url, options);
    SOTTO_ASSERT_OK(table);
    relay.Mute();
    for (int i = 0; i < 2; ++i) {
      const auto start = steady_clock::now();
      EXPECT_THAT((*table)->Get("a"), HasCode("DB_TIMEOUT")) << (tls ? "over TLS" : "");
      EXPECT_LT(steady_clock::now() - start, seconds(5));
    }
  }
}

TEST(ServerConformance, ASlowStatementEndsOnTheServerToo) {
  const std::string database = NewStore();
  const auto base = OpenBase(database, seconds(30));
  const auto start = steady_clock::now();
  const auto sleep = [](SqlTransaction& transaction) {
    return transaction.Run(IsMysql() ? "SELECT SLEEP(60)" : "SELECT pg_sleep(60)").status();
  };
  EXPECT_THAT(base->Transact(SqlMode::kRead, sleep, start + milliseconds(700)),
              HasCode("DB_TIMEOUT"));
  EXPECT_LT(steady_clock::now() - start, seconds(5));
  const auto session = Server().Session("");
  const std::string running =
      IsMysql() ? "SELECT count(*) FROM information_schema.processlist WHERE info LIKE 'SELECT SL%'"
                : "SELECT count(*) FROM pg_stat_activity WHERE state = 'active' AND query LIKE "
                  "'SELECT pg_sl%'";
  EXPECT_TRUE(Eventually([&] { return session->Run(running) == "0"; }, seconds(15)));
  SOTTO_EXPECT_OK(base->Transact(SqlMode::kRead, [](SqlTransaction& transaction) {
    return transaction.Run("SELECT 1").status();
  }));
}

// ---- why a connection does not come about -------------------------------------------------------

TEST(ServerConformance, EveryCauseHasItsCode) {
  const std::string database = NewStore();
  const TempDir folder;
  std::ofstream(folder.File("wrong")) << "not-this-one-55\n";
  ASSERT_EQ(chmod(folder.File("wrong").c_str(), 0600), 0);
  StoreOptions right = Within(seconds(20));
  StoreOptions wrong = right;
  wrong.password = "file:" + folder.File("wrong");
  StoreOptions none = right;
  none.password.clear();
  DatabaseServer& server = Server();
  uint16_t closed = 0;
  {
    const SqlRelay gone(0);
    closed = gone.port();
  }
  const std::string tls = server.TlsParameters();
  const struct {
    const char* name;
    std::string url;
    const StoreOptions& options;
    const char* code;
  } rows[] = {
      {"socket", server.SocketUrl(database), right, ""},
      {"loopback without TLS", server.TcpUrl(database, "127.0.0.1", server.NoTlsParameters()),
       right, ""},
      {"TLS", server.TcpUrl(database, "localhost", tls), right, ""},
      {"unknown authority", server.TcpUrl(database, "localhost", server.TlsParameters(false)),
       right, "DB_TLS_UNTRUSTED"},
      {"the system's authorities", server.TcpUrl(database, "localhost", ""), right,
       access(std::string(kSystemAuthorities).c_str(), R_OK) == 0 ? "DB_TLS_UNTRUSTED"
                                                                  : "FILE_MISSING"},
      // MariaDB Connector/C 3.4 does not check the name on a connection to 127.0.0.1.
      {"wrong name", server.TcpUrl(database, IsMysql() ? "127.0.0.2" : "127.0.0.1", tls), right,
       "DB_TLS_WRONG_NAME"},
      {"wrong password", server.SocketUrl(database), wrong, "DB_AUTH_FAILED"},
      {"wrong password over TLS", server.TcpUrl(database, "localhost", tls), wrong,
       "DB_AUTH_FAILED"},
      {"no password", server.SocketUrl(database), none, "DB_AUTH_FAILED"},
      {"unknown user", server.SocketUrl(database, "nemo"), right, "DB_AUTH_FAILED"},
      {"missing database", server.SocketUrl("db999"), right, "DB_DATABASE_MISSING"},
      {"unknown host", server.TcpUrl(database, "db.invalid", tls), right, "DB_HOST_UNKNOWN"},
      {"refused", UrlAt(closed, database), right, "DB_REFUSED"},
      {"no socket",
       IsMysql() ? absl::StrCat("mysql://me@/db?socket=", folder.File("none"))
                 : absl::StrCat("postgres://me@/db?host=", folder.path()),
       right, "DB_REFUSED"},
      {"no file of authorities",
       server.TcpUrl(database, "localhost",
                     absl::StrCat(IsMysql() ? "?ssl-ca=" : "?sslrootcert=", folder.File("none"))),
       right, "FILE_MISSING"},
  };
  for (const auto& row : rows) {
    const auto table = OpenSystemsTable(row.url, row.options);
    const std::string message(table.status().message());
    EXPECT_EQ(ErrorCode(table.status()), row.code) << row.name << ": " << message;
    EXPECT_EQ(table.ok(), *row.code == '\0') << row.name;
    for (const char* secret : {DatabaseServer::kPassword, "not-this-one"}) {
      EXPECT_EQ(message.find(secret), std::string::npos) << row.name << ": " << message;
    }
  }
  server.OfferTls(false);
  EXPECT_THAT(OpenSystemsTable(server.TcpUrl(database, "localhost", tls), right),
              HasCode("DB_TLS_NOT_OFFERED"));
  server.OfferTls(true);
  SOTTO_EXPECT_OK(OpenSystemsTable(server.TcpUrl(database, "localhost", tls), right));
}

TEST(ServerConformance, APasswordMayContainQuotesAndBackslashes) {
  const std::string url = Server().SocketUrl(NewStore());
  StoreOptions options = Within(seconds(20));
  options.password = "env:QUOTED_PASSWORD";
  setenv("QUOTED_PASSWORD", R"(a' user='b\)", 1);
  Server().SetOwnerPassword(IsMysql() ? R"(a'' user=''b\\)" : R"(a'' user=''b\)");
  SOTTO_EXPECT_OK(OpenSystemsTable(url, options));
  Server().SetOwnerPassword(DatabaseServer::kPassword);
}

TEST(ServerConformance, TheEnvironmentHasNoSay) {
  const std::string database = NewStore();
  const TempDir home;
  std::ofstream(home.File(".pgpass")) << "*:*:*:*:" << DatabaseServer::kPassword << "\n";
  std::ofstream(home.File(".my.cnf")) << "[client]\nhost=127.0.0.9\nuser=nemo\npassword=x\n";
  std::ofstream(home.File("services"))
      << "[shop]\nhostaddr=127.0.0.9\nuser=nemo\nreplication=true\noptions=-csearch_path=nowhere\n";
  ASSERT_EQ(chmod(home.File(".pgpass").c_str(), 0600), 0);
  const std::string old_home = getenv("HOME") == nullptr ? "/" : getenv("HOME");
  const std::vector<std::pair<std::string, std::string>> variables = {
      {"HOME", home.path()},
      {"PGHOST", "127.0.0.9"},
      {"PGHOSTADDR", "127.0.0.9"},
      {"PGPORT", "1"},
      {"PGDATABASE", "other"},
      {"PGUSER", "nemo"},
      {"PGPASSWORD", DatabaseServer::kPassword},
      {"PGPASSFILE", home.File(".pgpass")},
      {"PGSERVICE", "shop"},
      {"PGSERVICEFILE", home.File("services")},
      {"PGSSLMODE", "require"},
      {"PGREQUIRESSL", "1"},
      {"PGSSLROOTCERT", home.File("none")},
      {"PGSSLCERT", home.File(".pgpass")},
      {"PGSSLMINPROTOCOLVERSION", "TLSv9"},
      {"PGREQUIREPEER", "nemo"},
      {"PGOPTIONS", "-c default_transaction_read_only=on -c search_path=nowhere"},
      {"PGCLIENTENCODING", "LATIN1"},
      {"PGTARGETSESSIONATTRS", "read-only"},
      {"PGCHANNELBINDING", "require"},
      {"PGCONNECT_TIMEOUT", "1"},
      {"PGGSSENCMODE", "require"},
      {"PGDATESTYLE", "German"},
      {"PGTZ", "Asia/Tokyo"},
      {"PGSSLNEGOTIATION", "direct"},
      {"PGREQUIREAUTH", "gss"},
      {"PGSSLCERTMODE", "require"},
      {"MYSQL_HOST", "127.0.0.9"},
      {"MYSQL_TCP_PORT", "1"},
      {"MYSQL_UNIX_PORT", "/none"},
      {"MARIADB_UNIX_PORT", "/none"},
      {"MYSQL_PWD", DatabaseServer::kPassword},
      {"MYSQL_HOME", home.path()},
      {"MARIADB_HOME", home.path()},
  };
  for (const auto& [name, value] : variables) setenv(name.c_str(), value.c_str(), 1);
  StoreOptions none = Within(seconds(20));
  none.password.clear();
  std::vector<absl::Status> with, without;
  for (const std::string& url :
       {Server().SocketUrl(database),
        Server().TcpUrl(database, "127.0.0.1", Server().NoTlsParameters()),
        Server().TcpUrl(database, "localhost", Server().TlsParameters())}) {
    const auto table = OpenSystemsTable(url, Within(seconds(20)));
    with.push_back(table.ok() ? (*table)->InsertIfAbsent("ключ", "ключ").status() : table.status());
    without.push_back(OpenSystemsTable(url, none).status());
  }
  for (const auto& [name, value] : variables) {
    EXPECT_STREQ(getenv(name.c_str()), value.c_str()) << name;
    unsetenv(name.c_str());
  }
  setenv("HOME", old_home.c_str(), 1);
  for (const absl::Status& status : with) SOTTO_EXPECT_OK(status);
  for (const absl::Status& status : without) EXPECT_THAT(status, HasCode("DB_AUTH_FAILED"));
}

// ---- rights and space ---------------------------------------------------------------------------

TEST(ServerConformance, ARoleThatMayOnlyRead) {
  const std::string database = NewStore();
  SOTTO_ASSERT_OK(OpenTable(database)->InsertIfAbsent("a", "1"));
  const auto table =
      OpenSystemsTable(Server().SocketUrl(database, DatabaseServer::kReader), Within(seconds(20)));
  SOTTO_ASSERT_OK(table);
  EXPECT_THAT((*table)->Get("a"), IsOkAndHolds(Eq("1")));
  EXPECT_THAT((*table)->InsertIfAbsent("a", "2"), IsOkAndHolds(Eq("1")));
  EXPECT_THAT((*table)->InsertIfAbsent("b", "2"), HasCode("DB_PERMISSION"));
  EXPECT_THAT((*table)->Replace("a", "1", "2"), HasCode("DB_PERMISSION"));
  EXPECT_THAT((*table)->Get("a"), IsOkAndHolds(Eq("1")));
}

TEST(ServerConformance, AServerThatTakesNoWrites) {
  const std::string database = NewStore();
  const auto table = OpenTable(database);
  SOTTO_ASSERT_OK(table->InsertIfAbsent("a", "1"));
  const auto session = Server().Session(database);
  session->Run(IsMysql()
                   ? "SET GLOBAL read_only = 1"
                   : "ALTER DATABASE " + database + " SET default_transaction_read_only = on");
  Server().EndSessions();
  EXPECT_THAT(table->Get("a"), IsOkAndHolds(Eq("1")));
  EXPECT_THAT(table->InsertIfAbsent("b", "1"), HasCode("DB_READ_ONLY"));
  session->Run(IsMysql() ? "SET GLOBAL read_only = 0"
                         : "ALTER DATABASE " + database + " RESET ALL");
  EXPECT_THAT(table->InsertIfAbsent("b", "1"), IsOkAndHolds(Eq("1")));
}

// What the server tells when a statement of ours meets its disk, its locks, its limits or its
// replication.
TEST(ServerConformance, ErrorsOfTheServerHaveTheirCodes) {
  const struct {
    const char* state;  // PostgreSQL
    int number;         // MySQL
    const char* code;
  } rows[] = {
      {"25006", 1290, "DB_READ_ONLY"},
      {"25006", 1792, "DB_READ_ONLY"},
      {"25006", 1836, "DB_READ_ONLY"},
      {"53100", 1021, "DB_FULL"},
      {"53100", 1114, "DB_FULL"},
      {"53200", 1206, "DB_FULL"},
      {"55P03", 1205, "DB_LOCKED"},
      {"55P03", 1223, "DB_LOCKED"},
      {"40001", 1213, "DB_CONFLICT"},
      {"40P01", 3101, "DB_CONFLICT"},
      {"53300", 1226, "DB_TOO_MANY_CLIENTS"},
      {"42501", 1142, "DB_PERMISSION"},
      {"3F000", 1044, "DB_PERMISSION"},
      {"57P03", 1047, "DB_REFUSED"},
  };
  const auto base = OpenBase(NewStore());
  const auto code_of = [&](const std::string& sql, int* attempts) {
    const auto body = [&](SqlTransaction& transaction) -> absl::Status {
      // Once is enough for what would be tried again.
      if (++*attempts > 2) return absl::OkStatus();
      const absl::Status status = transaction.Run(sql).status();
      return absl::AlreadyExistsError(ErrorCode(status));
    };
    return std::string(base->Transact(SqlMode::kLocked, body).message());
  };
  for (const auto& row : rows) {
    int attempts = 0;
    const std::string sql =
        IsMysql() ? absl::StrCat("SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = ", row.number)
                  : absl::StrCat("DO 'BEGIN RAISE SQLSTATE ''", row.state, "''; END'");
    EXPECT_EQ(code_of(sql, &attempts), row.code) << sql;
  }
  if (!IsMysql()) return;
  // A log of statements: the next transaction has another isolation, which it takes.
  const std::string sql = "SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = 1665";
  int attempts = 0;
  EXPECT_EQ(code_of(sql, &attempts), "DB_CONFLICT");
  EXPECT_EQ(code_of(sql, &attempts), "DB_BINLOG_FORMAT");
}

TEST(ServerConformance, AFullDisk) {
  const std::string folder = Server().NewFolder("small");
  const std::string settings = absl::StrCat("size=1m,mode=0700,uid=", kOtherUser);
  if (geteuid() != 0 || mount("none", folder.c_str(), "tmpfs", 0, settings.c_str()) != 0) {
    GTEST_SKIP() << "needs a small file system of its own";
  }
  const std::string database = NewStore(/*table=*/false);
  const auto session = Server().Session(database);
  if (IsMysql()) {
    session->Run(absl::StrCat(Store().MattermostTable(), " DATA DIRECTORY = '", folder, "'"));
  } else {
    session->Run(absl::StrCat("CREATE TABLESPACE small LOCATION '", folder, "'"));
    session->Run(absl::StrCat(Store().MattermostTable(), " TABLESPACE small"));
  }
  const auto table = OpenTable(database);
  const std::string value(1024, 'v');
  absl::Status status;
  int rows = 0;
  for (; rows < 3000 && status.ok(); ++rows) {
    status = table->InsertIfAbsent(absl::StrCat("row ", rows), value).status();
  }
  EXPECT_THAT(status, HasCode("DB_FULL"));
  EXPECT_GT(rows, 2);
  // What was there before stays, and can be read.
  EXPECT_THAT(table->Get("row 0"), IsOkAndHolds(Eq(value)));
  EXPECT_THAT(table->Get(absl::StrCat("row ", rows - 1)), HasCode("ROW_MISSING"));
  session->Run("DROP TABLE Systems");
  if (!IsMysql()) session->Run("DROP TABLESPACE small");
  EXPECT_EQ(umount2(folder.c_str(), MNT_DETACH), 0);
}

// ---- notifications ------------------------------------------------------------------------------

TEST(ServerConformance, NotifiesWhoListens) {
  const std::string database = NewStore();
  const auto base = OpenBase(database);
  const auto connection = base->Connect(steady_clock::now() + seconds(20));
  SOTTO_ASSERT_OK(connection);
  const absl::Status status =
      (*connection)->Listen("sotto_keys", steady_clock::now() + seconds(20));
  if (IsMysql()) {
    EXPECT_THAT(status, HasCode("DB_NO_NOTIFY"));
    EXPECT_THAT((*connection)->WaitForNotification(steady_clock::now(), -1),
                HasCode("DB_NO_NOTIFY"));
    return;
  }
  SOTTO_ASSERT_OK(status);
  const auto nothing =
      (*connection)->WaitForNotification(steady_clock::now() + milliseconds(20), -1);
  SOTTO_ASSERT_OK(nothing);
  EXPECT_FALSE(nothing->has_value());
  SOTTO_EXPECT_OK(base->Transact(SqlMode::kWrite, [](SqlTransaction& transaction) {
    return transaction.Run("SELECT pg_notify('sotto_keys', ?)", {std::string_view("13")}).status();
  }));
  const auto told = (*connection)->WaitForNotification(steady_clock::now() + seconds(20), -1);
  SOTTO_ASSERT_OK(told);
  ASSERT_TRUE(told->has_value());
  EXPECT_EQ((*told)->channel, "sotto_keys");
  EXPECT_EQ((*told)->payload, "13");
  // Woken by a descriptor, long before its time.
  std::array<int, 2> ends{};
  ASSERT_EQ(pipe(ends.data()), 0);
  ASSERT_EQ(write(ends[1], "x", 1), 1);
  const auto start = steady_clock::now();
  const auto woken = (*connection)->WaitForNotification(start + seconds(60), ends[0]);
  SOTTO_ASSERT_OK(woken);
  EXPECT_FALSE(woken->has_value());
  EXPECT_LT(steady_clock::now() - start, seconds(30));
  close(ends[0]);
  close(ends[1]);
  Server().EndSessions();
  EXPECT_THAT((*connection)->WaitForNotification(steady_clock::now() + seconds(20), -1),
              HasCode("DB_CONNECTION_LOST"));
}

}  // namespace
}  // namespace sotto
