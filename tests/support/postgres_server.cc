#if __has_include(<postgresql/libpq-fe.h>)
#include <postgresql/libpq-fe.h>
#else
#include <libpq-fe.h>
#endif
#include <signal.h>
#include <unistd.h>

#include <chrono>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <string>
#include <string_view>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "gossip/base/check.h"
#include "tests/support/database_server.h"
#include "tests/support/find_program.h"
#include "tests/support/wait.h"

namespace sotto {
namespace {

constexpr char kAdmin[] = "administrator";

std::string PostgresProgram(std::string_view name) {
  if (const char* bin = std::getenv("SOTTO_POSTGRES_BIN"))
    return absl::StrCat(bin, "/", std::string(name));
  if (HasProgram("postgres"))
    return std::filesystem::canonical(FindProgram("postgres")).replace_filename(name);
  // Debian installs the server's programs outside PATH, in a directory for each major version.
  std::error_code error;
  int newest_major = 0;
  for (const auto& entry : std::filesystem::directory_iterator("/usr/lib/postgresql", error)) {
    int major = 0;
    if (absl::SimpleAtoi(entry.path().filename().string(), &major) && major > newest_major &&
        std::filesystem::exists(entry.path() / "bin/postgres", error)) {
      newest_major = major;
    }
  }
  return absl::StrCat("/usr/lib/postgresql/", newest_major, "/bin/", std::string(name));
}

class PostgresSession : public RawSession {
 public:
  explicit PostgresSession(const std::string& settings) : conn_(PQconnectdb(settings.c_str())) {
    PQsetNoticeProcessor(
        conn_, [](void*, const char*) {}, nullptr);
  }
  ~PostgresSession() override { PQfinish(conn_); }

  bool ok() const { return PQstatus(conn_) == CONNECTION_OK; }

  std::string Run(const std::string& sql) override {
    PGresult* result = PQexec(conn_, sql.c_str());
    const ExecStatusType kind = PQresultStatus(result);
    if (kind != PGRES_TUPLES_OK && kind != PGRES_COMMAND_OK) {
      std::fprintf(stderr, "%s: %s\n", sql.c_str(), PQerrorMessage(conn_));
      SOTTO_CHECK(false);
    }
    std::string first;
    if (PQntuples(result) > 0 && PQnfields(result) > 0) first = PQgetvalue(result, 0, 0);
    PQclear(result);
    return first;
  }

 private:
  PGconn* const conn_;
};

class PostgresServer : public DatabaseServer {
 public:
  PostgresServer() : DatabaseServer(SIGINT) {
    RequireProgram(Program(), "postgresql");
    RunTool({PostgresProgram("initdb"), "-D", Data(), "-U", kAdmin, "--auth=trust", "--no-sync",
             "--encoding=UTF8", "--locale=C", "--no-instructions"},
            120);
    std::ofstream(absl::StrCat(Data(), "/pg_hba.conf"))
        << "local all " << kAdmin << " trust\n"
        << "local replication " << kAdmin << " trust\n"
        << "local all all scram-sha-256\nhost all all 127.0.0.1/32 scram-sha-256\n"
        << "host all all ::1/128 scram-sha-256\n";
    Start();
    const auto session = Session("");
    for (const char* role : {kOwner, kReader}) {
      session->Run(absl::StrCat("CREATE ROLE ", role, " LOGIN PASSWORD '", kPassword, "'"));
    }
    // New databases are copies of this one.
    Session("template1")
        ->Run(absl::StrCat("GRANT CREATE ON SCHEMA public TO ", kOwner,
                           "; ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO ", kOwner,
                           "; ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO ", kReader));
  }

  // A standby of the server with this directory and port.
  PostgresServer(const TempDir& primary, uint16_t port) : DatabaseServer(SIGINT) {
    RunTool({PostgresProgram("pg_basebackup"), "-D", Data(), "-h", primary.path(), "-p",
             absl::StrCat(port), "-U", kAdmin, "--write-recovery-conf", "--checkpoint=fast",
             "--no-sync"},
            120);
    for (const char* name : {"ca.crt", "server.crt", "server.key"}) {
      std::ofstream(folder_.File(name)) << std::ifstream(primary.File(name)).rdbuf();
    }
    Start();
  }

  SqlDialect dialect() const override { return SqlDialect::kPostgres; }

  std::unique_ptr<RawSession> Session(const std::string& database) const override {
    auto session = Connect(database.empty() ? "postgres" : database);
    SOTTO_CHECK(session->ok());
    return session;
  }

  std::string SocketUrl(const std::string& database, const std::string& user) const override {
    return absl::StrCat("postgres://", user, "@/", database, "?host=", folder_.path(),
                        "&port=", port_);
  }

  std::string TlsParameters(bool right_authority) const override {
    return absl::StrCat("?sslrootcert=", folder_.File(right_authority ? "ca.crt" : "other.crt"));
  }
  std::string NoTlsParameters() const override { return "?sslmode=disable"; }

  void OfferTls(bool offered) override {
    const auto session = Session("");
    session->Run(absl::StrCat("ALTER SYSTEM SET ssl = ", offered ? "on" : "off"));
    session->Run("SELECT pg_reload_conf()");
    // A new session is one of the new settings.
    const auto is_applied = [&] {
      return Session("")->Run("SHOW ssl") == (offered ? "on" : "off");
    };
    SOTTO_CHECK(Eventually(is_applied, std::chrono::seconds(20)));
  }

  void EndSessions() override {
    Session("")->Run(absl::StrCat(
        "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '", kOwner, "'"));
  }

 protected:
  // The quicker way where nothing is flushed to the disk.
  std::string NewDatabaseOptions() const override { return " STRATEGY file_copy"; }
  std::string Program() const override { return PostgresProgram("postgres"); }

  std::vector<std::string> Arguments() const override {
    std::vector<std::string> arguments = {"-D", Data()};
    for (const std::string& setting :
         {absl::StrCat("port=", port_), absl::StrCat("unix_socket_directories=", folder_.path()),
          std::string("listen_addresses=127.0.0.1"), std::string("fsync=off"),
          std::string("max_connections=40"), std::string("shared_buffers=16MB"),
          absl::StrCat("ssl_cert_file=", folder_.File("server.crt")),
          absl::StrCat("ssl_key_file=", folder_.File("server.key")),
          // A deadlock is looked for after this long.
          std::string("deadlock_timeout=100ms")}) {
      arguments.insert(arguments.end(), {"-c", setting});
    }
    return arguments;
  }

  bool IsReady() const override { return Connect("postgres")->ok(); }

 private:
  std::string Data() const { return folder_.File("data"); }

  std::unique_ptr<PostgresSession> Connect(const std::string& database) const {
    return std::make_unique<PostgresSession>(absl::StrCat("host=", folder_.path(), " port=", port_,
                                                          " user=", kAdmin, " dbname=", database,
                                                          " connect_timeout=10"));
  }
};

}  // namespace

std::unique_ptr<DatabaseServer> DatabaseServer::StartPostgres() {
  auto server = std::make_unique<PostgresServer>();
  server->OfferTls(true);
  return server;
}

std::unique_ptr<DatabaseServer> DatabaseServer::StartPostgresStandby(
    const DatabaseServer& primary) {
  return std::make_unique<PostgresServer>(primary.folder_, primary.port_);
}

}  // namespace sotto
