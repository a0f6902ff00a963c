// The daemon as a process: flags, exit codes, signals, and one node alone from start to end.
#include <fcntl.h>
#include <gmock/gmock.h>
#include <grp.h>
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include <chrono>
#include <csignal>
#include <cstdlib>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "store/files/file_rules.h"
#include "tests/gossip/server/api/api_schema.h"
#include "tests/support/in_child.h"
#include "tests/support/read_file.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_dir.h"
#include "tests/support/test_pki.h"
#include "tests/support/unix_http.h"
#include "tests/support/wait.h"

namespace sotto {
namespace {

using testing::HasSubstr;
using testing::StartsWith;

constexpr std::chrono::seconds kPatience{30};

// A running sottod whose output goes to a file; killed at the end if it still runs.
class Process {
 public:
  using Variables = std::map<std::string, std::string>;

  // Standard error goes to `errors` instead, if given; `manager`: the service manager's socket.
  Process(const std::vector<std::string>& args, std::string log, int errors = -1,
          const std::string& manager = "", const Variables& variables = {})
      : log_(std::move(log)) {
    std::vector<std::string> all = {"cmd/sottod/sottod"};
    all.insert(all.end(), args.begin(), args.end());
    std::vector<char*> argv;
    for (std::string& arg : all) argv.push_back(arg.data());
    argv.push_back(nullptr);
    pid_ = fork();
    if (pid_ == 0) {
      const int fd = open(log_.c_str(), O_WRONLY | O_CREAT | O_TRUNC, 0600);
      dup2(fd, STDOUT_FILENO);
      dup2(errors >= 0 ? errors : fd, STDERR_FILENO);
      if (!manager.empty()) setenv("NOTIFY_SOCKET", manager.c_str(), 1);
      for (const auto& [name, value] : variables) setenv(name.c_str(), value.c_str(), 1);
      execv(argv[0], argv.data());
      _exit(127);
    }
  }
  ~Process() {
    if (pid_ <= 0) return;
    kill(pid_, SIGKILL);
    waitpid(pid_, nullptr, 0);
  }
  Process(const Process&) = delete;
  Process& operator=(const Process&) = delete;

  pid_t pid() const { return pid_; }
  void Signal(int signal) const { kill(pid_, signal); }

  // -1 if it did not end in time, 128 + n if a signal ended it.
  int WaitForExit() {
    int status = 0;
    if (!Eventually([&] { return waitpid(pid_, &status, WNOHANG) == pid_; }, kPatience)) return -1;
    pid_ = -1;
    return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
  }

  std::string Output() const { return ReadFile(log_); }

  bool WaitForOutput(const std::string& text) const {
    return Eventually([&] { return Output().find(text) != std::string::npos; }, kPatience);
  }

 private:
  std::string log_;
  pid_t pid_ = -1;
};

class SottodTest : public testing::Test {
 protected:
  // Starts and waits for the end.
  struct Ended {
    int exit = -1;
    std::string output;
  };
  Ended RunToEnd(const std::vector<std::string>& args) {
    Process process(args, folder_.File("ended.log"));
    const int exit = process.WaitForExit();
    return {exit, process.Output()};
  }

  // A whole configuration for one node alone, on a free port, with its own database and
  // certificate.
  void WriteAll() {
    const PemPair node = pki_.Issue("gw-1");
    Write("ca.crt", pki_.ca_pem());
    Write("node.crt", node.certificate_pem);
    Write("node.key", node.key_pem);
    WriteConfig("a");
  }

  void WriteConfig(const std::string& zone) {
    Write("sottod.toml",
          "[node]\ncluster = \"edge-prod\"\nname = \"gw-1\"\nstate_dir = \"state\"\n"
          "tags = { zone = \"" +
              zone +
              "\" }\n[gossip]\nbind = \"127.0.0.1:0\"\nprofile = \"local\"\n[store]\nurl = "
              "\"sqlite:" +
              folder_.File("sotto.db") +
              "\"\ncreate = true\n[sync.tls]\nca = \"ca.crt\"\ncert = \"node.crt\"\nkey = "
              "\"node.key\"\n[admin]\nsocket = \"" +
              socket_ + "\"\n[log]\nformat = \"text\"\n");
  }

  void Write(const std::string& name, const std::string& text) {
    SOTTO_ASSERT_OK(AtomicWrite(folder_.File(name), text, 0600));
  }

  std::unique_ptr<Process> StartNode() {
    auto process = std::make_unique<Process>(std::vector<std::string>{"--config", config_},
                                             folder_.File("log" + std::to_string(++starts_)));
    EXPECT_TRUE(process->WaitForOutput(" info ready ")) << process->Output();
    return process;
  }

  TempDir folder_;
  int starts_ = 0;
  TestPki pki_;
  std::string config_ = folder_.File("sottod.toml");
  std::string socket_ = folder_.File("run/admin.sock");
};

TEST_F(SottodTest, HelpShowsUsageExamplesAndExitCodes) {
  const Ended help = RunToEnd({"--help"});
  EXPECT_EQ(help.exit, 0);
  EXPECT_THAT(help.output, StartsWith("Usage: sottod [OPTIONS]\n"));
  EXPECT_THAT(help.output, HasSubstr("Examples:\n  sottod --config"));
  EXPECT_THAT(help.output, HasSubstr("SIGUSR1"));
  EXPECT_THAT(help.output, HasSubstr("75: temporary failure, try again later"));
  EXPECT_EQ(RunToEnd({"--version"}).output, "sottod 0.10.0\n");
}

TEST_F(SottodTest, AWrongCommandLineIsExit2) {
  EXPECT_EQ(RunToEnd({"--bogus"}).exit, 2);
  EXPECT_EQ(RunToEnd({"surplus"}).exit, 2);
  EXPECT_EQ(RunToEnd({"--config"}).exit, 2);
  const Ended set = RunToEnd({"--set", "log.level"});
  EXPECT_EQ(set.exit, 2);
  EXPECT_THAT(set.output, HasSubstr("error CONFIG_SYNTAX"));
}

TEST_F(SottodTest, EveryErrorOfTheConfigurationIsToldAtOnce) {
  WriteAll();
  for (const bool check : {false, true}) {
    std::vector<std::string> args = {"--config",      config_, "--set",
                                     "log.levl=info", "--set", "gossip.profile=wide"};
    if (check) args.emplace_back("--check");
    const Ended ended = RunToEnd(args);
    EXPECT_EQ(ended.exit, 78) << ended.output;
    EXPECT_THAT(ended.output, HasSubstr("did you mean \"log.level\"? [CONFIG_UNKNOWN_KEY]"));
    EXPECT_THAT(ended.output, HasSubstr("--set gossip.profile"));
    EXPECT_THAT(ended.output, HasSubstr("2 errors, 0 warnings. Nothing was started."));
  }
  EXPECT_NE(access(folder_.File("state").c_str(), F_OK), 0);
}

TEST_F(SottodTest, ASecretThatOthersCanReadStopsTheStart) {
  WriteAll();
  ASSERT_EQ(chmod(folder_.File("node.key").c_str(), 0644), 0);
  const Ended ended = RunToEnd({"--config", config_});
  EXPECT_EQ(ended.exit, 78);
  EXPECT_THAT(ended.output, HasSubstr("SECRET_READABLE"));
}

TEST_F(SottodTest, CheckOfAGoodConfigurationIsOkAndMakesNothing) {
  WriteAll();
  const Ended ended = RunToEnd({"--config", config_, "--check"});
  EXPECT_EQ(ended.exit, 0) << ended.output;
  EXPECT_THAT(ended.output, HasSubstr("0 errors"));
  EXPECT_NE(access(folder_.File("state").c_str(), F_OK), 0);
  EXPECT_NE(access(folder_.File("sotto.db").c_str(), F_OK), 0);
  EXPECT_NE(access(folder_.File("run").c_str(), F_OK), 0);
}

TEST_F(SottodTest, OneNodeAloneFromStartToEnd) {
  WriteAll();
  const auto node = StartNode();
  EXPECT_THAT(node->Output(), testing::ContainsRegex(
                                  "info ready cluster=edge-prod node=gw-1 bound=127.0.0.1:[0-9]+ "
                                  "advertised=127.0.0.1:[0-9]+ cipher=AES-256-GCM key=[-0-9a-f]+ "
                                  "boot=1 "));
  UnixHttp http(socket_);
  for (const char* target : {"/v1/version", "/v1/status", "/v1/members", "/v1/members/gw-1",
                             "/v1/events", "/v1/tags", "/v1/keys", "/v1/certs"}) {
    const HttpReply reply = http.Get(target);
    EXPECT_EQ(reply.status, 200) << target;
    EXPECT_EQ(CheckAnswer(reply.body), "") << target;
  }
  EXPECT_THAT(node->Output(), HasSubstr(" version=0.10.0\n"));
  EXPECT_THAT(http.Get("/v1/members").body, HasSubstr(R"("version":"0.10.0")"));
  node->Signal(SIGTERM);
  EXPECT_EQ(node->WaitForExit(), 0) << node->Output();
  EXPECT_NE(access(socket_.c_str(), F_OK), 0);
  // The next life has a higher boot number.
  EXPECT_THAT(StartNode()->Output(), HasSubstr(" boot=2 "));
}

// A core dump would contain the keys.
TEST_F(SottodTest, DisablesCoreDumps) {
  WriteAll();
  const auto check = [&] {
    rlimit core{};
    ASSERT_EQ(getrlimit(RLIMIT_CORE, &core), 0);
    core.rlim_cur = core.rlim_max;
    ASSERT_EQ(setrlimit(RLIMIT_CORE, &core), 0);
    // The /proc files of a process that is not dumpable belong to root instead of its own group.
    [[maybe_unused]] const bool has_own_group = getgid() != 0 || setgid(65534) == 0;
    const auto node = StartNode();
    const std::string limits = "/proc/" + std::to_string(node->pid()) + "/limits";
    EXPECT_THAT(ReadFile(limits), testing::ContainsRegex("Max core file size +0 +0 "));
#ifndef SOTTO_SANITIZER
    struct stat info {};
    ASSERT_EQ(stat(limits.c_str(), &info), 0);
    EXPECT_FALSE(has_own_group && info.st_gid == getgid()) << "sottod is dumpable";
#endif
  };
  EXPECT_TRUE(PassesInChild(check));
}

// A pipe that holds nothing more, and a service manager who hangs.
TEST_F(SottodTest, WhoDoesNotListenHoldsUpNeitherTheNodeNorItsEnd) {
  WriteAll();
  int pipe_ends[2];
  ASSERT_EQ(pipe2(pipe_ends, O_CLOEXEC | O_NONBLOCK), 0);
  const std::string page(4096, 'x');
  while (write(pipe_ends[1], page.data(), page.size()) > 0) {
  }
  ASSERT_EQ(fcntl(pipe_ends[1], F_SETFL, 0), 0);
  const std::string manager = folder_.File("notify");
  const int listener = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  manager.copy(address.sun_path, sizeof address.sun_path - 1);
  ASSERT_EQ(bind(listener, reinterpret_cast<sockaddr*>(&address), sizeof address), 0);

  Process node({"--config", config_}, folder_.File("log"), pipe_ends[1], manager);
  ASSERT_TRUE(
      Eventually([&] { return UnixHttp(socket_).Get("/v1/version").status == 200; }, kPatience));
  // Each tells the log once and the manager twice, whose socket holds some ten messages.
  for (int i = 0; i < 20; ++i) {
    EXPECT_EQ(UnixHttp(socket_).Post("/v1/reload", "").status, 200);
  }
  node.Signal(SIGTERM);
  EXPECT_EQ(node.WaitForExit(), 0);
  for (const int fd : {pipe_ends[0], pipe_ends[1], listener}) close(fd);
}

// A database that takes the connection and says nothing.
TEST_F(SottodTest, ASignalEndsAStartThatHangs) {
  WriteAll();
  const int silent = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  socklen_t size = sizeof address;
  ASSERT_EQ(bind(silent, reinterpret_cast<sockaddr*>(&address), size), 0);
  ASSERT_EQ(listen(silent, 8), 0);
  const timeval patience{kPatience.count(), 0};
  ASSERT_EQ(setsockopt(silent, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience), 0);
  ASSERT_EQ(getsockname(silent, reinterpret_cast<sockaddr*>(&address), &size), 0);
  const std::string url =
      "store.url=postgres://sotto@127.0.0.1:" + std::to_string(ntohs(address.sin_port)) + "/app";
  for (const int signal : {SIGTERM, SIGINT, SIGUSR1}) {
    Process node({"--config", config_, "--set", url}, folder_.File("log"));
    const int connection = accept(silent, nullptr, nullptr);
    ASSERT_GE(connection, 0);
    const auto begin = std::chrono::steady_clock::now();
    node.Signal(signal);
    EXPECT_EQ(node.WaitForExit(), 0) << node.Output();
    EXPECT_LT(std::chrono::steady_clock::now() - begin, std::chrono::seconds(4));
    EXPECT_THAT(node.Output(), HasSubstr("received a stop signal during startup"));
    EXPECT_NE(access(socket_.c_str(), F_OK), 0);
    close(connection);
  }
  close(silent);
}

TEST_F(SottodTest, WithoutAConfigurationItSaysHowToGetOne) {
  if (access("/etc/sotto/sottod.toml", F_OK) == 0) GTEST_SKIP() << "this machine has one";
  const Ended ended = RunToEnd({});
  EXPECT_EQ(ended.exit, 78);
  EXPECT_THAT(ended.output, HasSubstr("there is no configuration file at /etc/sotto/sottod.toml"));
  EXPECT_THAT(ended.output, HasSubstr("sotto init NAME"));
}

TEST_F(SottodTest, AnAddressThatMayStillComeIsNoLastingFault) {
  WriteAll();
  // Of a net for tests, which no machine has.
  const Ended ended = RunToEnd({"--config", config_, "--set", "gossip.bind=198.18.77.77:7950"});
  EXPECT_EQ(ended.exit, 75) << ended.output;
  EXPECT_THAT(ended.output, HasSubstr("ADDRESS_NOT_LOCAL"));
}

TEST_F(SottodTest, ASecondDaemonInTheSamePlaceIsToldToTryLater) {
  WriteAll();
  const auto node = StartNode();
  const Ended same = RunToEnd({"--config", config_});
  EXPECT_EQ(same.exit, 75);
  EXPECT_THAT(same.output, HasSubstr("ADMIN_SOCKET_IN_USE"));
  const Ended state =
      RunToEnd({"--config", config_, "--set", "admin.socket=" + folder_.File("run2/s")});
  EXPECT_EQ(state.exit, 75);
  EXPECT_THAT(state.output, HasSubstr("STATE_IN_USE"));
  const std::string log = node->Output();
  const size_t at = log.find("bound=") + 6;
  const std::string bound = log.substr(at, log.find(' ', at) - at);
  const Ended port =
      RunToEnd({"--config", config_, "--set", "admin.socket=" + folder_.File("run2/s"), "--set",
                "node.state_dir=" + folder_.File("state2"), "--set", "gossip.bind=" + bound});
  EXPECT_EQ(port.exit, 75) << port.output;
  EXPECT_THAT(port.output, HasSubstr("ADDRESS_IN_USE"));
}

TEST_F(SottodTest, HangUpReloadsAllOrNothing) {
  WriteAll();
  const auto node = StartNode();
  UnixHttp http(socket_);
  WriteConfig("b");
  node->Signal(SIGHUP);
  ASSERT_TRUE(node->WaitForOutput("info reloaded applied=node.tags")) << node->Output();
  EXPECT_THAT(http.Get("/v1/tags").body, HasSubstr(R"("data":{"zone":"b"})"));
  // A renewed certificate of the same CA is taken; one of another CA is not, and nothing else is.
  const PemPair renewed = pki_.Issue("gw-1");
  Write("node.crt", renewed.certificate_pem);
  Write("node.key", renewed.key_pem);
  node->Signal(SIGHUP);
  ASSERT_TRUE(node->WaitForOutput("applied=sync.tls.cert,sync.tls.key")) << node->Output();
  const std::string certs = boost::json::serialize(
      boost::json::parse(http.Get("/v1/certs").body).at("data").at(0).at("serial"));
  const TestPki other;
  const PemPair foreign = other.Issue("gw-1");
  Write("node.crt", foreign.certificate_pem);
  Write("node.key", foreign.key_pem);
  WriteConfig("c");
  node->Signal(SIGHUP);
  ASSERT_TRUE(node->WaitForOutput("error reload_refused code=CERT_UNTRUSTED")) << node->Output();
  EXPECT_THAT(http.Get("/v1/tags").body, HasSubstr(R"("data":{"zone":"b"})"));
  EXPECT_THAT(http.Get("/v1/certs").body, HasSubstr(certs));
  const HttpReply refused = http.Post("/v1/reload", "");
  EXPECT_EQ(refused.status, 409);
  EXPECT_EQ(CheckAnswer(refused.body), "");
  // The refusal stands in the status until a reload goes well.
  EXPECT_THAT(http.Get("/v1/status").body, HasSubstr("RELOAD_FAILED"));
  Write("node.crt", renewed.certificate_pem);
  Write("node.key", renewed.key_pem);
  WriteConfig("b");
  EXPECT_EQ(http.Post("/v1/reload", "").status, 200);
  EXPECT_TRUE(node->WaitForOutput("info reloaded applied=none")) << node->Output();
  EXPECT_THAT(http.Get("/v1/status").body, testing::Not(HasSubstr("RELOAD_FAILED")));
}

TEST_F(SottodTest, StatusNamesSettingsThatNeedARestart) {
  WriteAll();
  const auto node = StartNode();
  UnixHttp http(socket_);
  const std::string original = ReadFile(config_);
  Write("sottod.toml", original + "[http]\nbind = '127.0.0.1:7951'\n");
  ASSERT_EQ(http.Post("/v1/reload", "").status, 200);
  EXPECT_THAT(http.Get("/v1/status").body, HasSubstr("changed settings: http.bind"));
  Write("sottod.toml", "[");
  ASSERT_EQ(http.Post("/v1/reload", "").status, 409);
  EXPECT_THAT(http.Get("/v1/status").body, HasSubstr("RESTART_NEEDED"));
  Write("sottod.toml", original);
  ASSERT_EQ(http.Post("/v1/reload", "").status, 200);
  EXPECT_THAT(http.Get("/v1/status").body, testing::Not(HasSubstr("RESTART_NEEDED")));
}

TEST_F(SottodTest, AReloadThroughTheServiceLinkRestoresTheSocketGroup) {
  if (geteuid() != 0) GTEST_SKIP() << "only root can give a file to any group";
  WriteAll();
  const std::string link = folder_.File("link");
  Process node({"--config", config_, "--set", "admin.group=daemon"}, folder_.File("log"), -1, "",
               {{"SOTTOD_SOCKET_LINK", link}});
  ASSERT_TRUE(node.WaitForOutput(" info ready ")) << node.Output();
  const std::vector<std::string> paths = {folder_.File("run"), socket_};
  for (const std::string& path : paths) ASSERT_EQ(chown(path.c_str(), 0, 0), 0);
  Write("sottod.toml", "[");
  EXPECT_EQ(UnixHttp(link).Post("/v1/reload", "").status, 409);
  for (const std::string& path : paths) {
    struct stat info {};
    ASSERT_EQ(stat(path.c_str(), &info), 0);
    EXPECT_EQ(info.st_gid, getgrnam("daemon")->gr_gid) << path;
  }
}

TEST_F(SottodTest, FeedsTheWatchdog) {
  WriteAll();
  const std::string manager = folder_.File("notify");
  const int listener = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  manager.copy(address.sun_path, sizeof address.sun_path - 1);
  ASSERT_EQ(bind(listener, reinterpret_cast<sockaddr*>(&address), sizeof address), 0);
  const timeval patience{kPatience.count(), 0};
  ASSERT_EQ(setsockopt(listener, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience), 0);
  const Process node({"--config", config_}, folder_.File("log"), -1, manager,
                     {{"WATCHDOG_USEC", "600000"}});
  for (int pings = 0; pings < 3;) {
    char message[256] = {};
    ASSERT_GT(recv(listener, message, sizeof message - 1, 0), 0);
    pings += std::string(message) == "WATCHDOG=1" ? 1 : 0;
  }
  close(listener);
}

TEST_F(SottodTest, ErrorsReachTheJournalWithTheirPriority) {
  WriteAll();
  const std::string journal = folder_.File("journal");
  Write("journal", "");
  struct stat info {};
  ASSERT_EQ(stat(journal.c_str(), &info), 0);
  const Process::Variables variables = {
      {"JOURNAL_STREAM", std::to_string(info.st_dev) + ":" + std::to_string(info.st_ino)}};
  {
    Process refused({"--config", config_, "--set", "log.levl=info"}, journal, -1, "", variables);
    EXPECT_EQ(refused.WaitForExit(), 78);
    EXPECT_THAT(refused.Output(), testing::MatchesRegex("(<3>[^\n]*\n){2,}"));
  }
  for (const auto& [setting, start] : Process::Variables{
           {"log.format=json", "<3>{"}, {"log.file=" + folder_.File("file"), "<3>error reload_"}}) {
    WriteConfig("a");
    const Process node({"--config", config_, "--set", setting}, journal, -1, "", variables);
    ASSERT_TRUE(
        Eventually([&] { return UnixHttp(socket_).Get("/v1/version").status == 200; }, kPatience));
    Write("sottod.toml", "[");
    node.Signal(SIGHUP);
    EXPECT_TRUE(node.WaitForOutput(start)) << node.Output();
  }
}

TEST_F(SottodTest, LeaveOverTheApiAnswersAndEndsTheDaemon) {
  WriteAll();
  const auto node = StartNode();
  UnixHttp http(socket_);
  const HttpReply reply = http.Post("/v1/leave", "");
  EXPECT_EQ(reply.status, 200);
  EXPECT_EQ(CheckAnswer(reply.body), "");
  EXPECT_EQ(node->WaitForExit(), 0) << node->Output();
}

TEST_F(SottodTest, AKilledDaemonsSocketIsTakenOver) {
  WriteAll();
  {
    const auto node = StartNode();
    node->Signal(SIGKILL);
    EXPECT_EQ(node->WaitForExit(), 128 + SIGKILL);
  }
  EXPECT_EQ(access(socket_.c_str(), F_OK), 0);
  const auto again = StartNode();
  EXPECT_EQ(UnixHttp(socket_).Get("/v1/version").status, 200);
}

}  // namespace
}  // namespace sotto
