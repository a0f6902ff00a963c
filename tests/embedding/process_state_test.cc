// The library leaves alone what the process owns. Each case uses the library only in a child, so
// that it includes the first use of OpenSSL and of the database clients.
#include <fcntl.h>
#include <gmock/gmock.h>
#include <google/protobuf/stubs/common.h>
#include <gtest/gtest.h>
#include <openssl/crypto.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <chrono>
#include <clocale>
#include <csignal>
#include <cstdint>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gossip/base/descriptor.h"
#include "gossip/base/status_macros.h"
#include "gossip/base/subprocess.h"
#include "sotto/agent.h"
#include "sotto/server.h"
#include "sotto/store.h"
#include "tests/support/in_child.h"
#include "tests/support/read_file.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_dir.h"
#include "tests/support/wait.h"

#if GOOGLE_PROTOBUF_VERSION < 4022000
#include <google/protobuf/stubs/logging.h>
#else
#include "absl/log/globals.h"
#endif

namespace {
bool acts_as_boringssl = false;
}  // namespace

// Replaces OpenSSL's function, as a linked BoringSSL does.
unsigned long OpenSSL_version_num() {
  return acts_as_boringssl ? 0x1010107f : OPENSSL_VERSION_NUMBER;
}

namespace sotto {
namespace {

using ::testing::ContainerEq;

std::string LoggingState() {
#if GOOGLE_PROTOBUF_VERSION < 4022000
  auto* const handler = google::protobuf::SetLogHandler(nullptr);
  google::protobuf::SetLogHandler(handler);
  return absl::StrCat(reinterpret_cast<uintptr_t>(handler));
#else
  return absl::StrCat(static_cast<int>(absl::MinLogLevel()), " ",
                      static_cast<int>(absl::StderrThreshold()));
#endif
}

std::map<std::string, std::string> ProcessState() {
  std::map<std::string, std::string> state = {
      {"limits", ReadFile("/proc/self/limits")},
      {"dumpable", absl::StrCat(prctl(PR_GET_DUMPABLE))},
      {"directory", std::filesystem::current_path().string()},
      {"locale", std::setlocale(LC_ALL, nullptr)},
      {"logging", LoggingState()}};
  for (char** variable = environ; *variable != nullptr; ++variable) state[*variable] = "set";
  std::ifstream status("/proc/thread-self/status");
  for (std::string line; std::getline(status, line);) {
    if (line.starts_with("Umask") || line.starts_with("SigBlk")) state[line] = "set";
  }
  for (int number = 1; number < NSIG; ++number) {
    struct sigaction action{};
    sigaction(number, nullptr, &action);
    state[absl::StrCat("signal ", number)] =
        absl::StrCat(reinterpret_cast<uintptr_t>(action.sa_handler));
  }
  for (const int fd : {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO}) {
    struct stat file{};
    fstat(fd, &file);
    state[absl::StrCat("stream ", fd)] =
        absl::StrCat(file.st_ino, " ", fcntl(fd, F_GETFL), " ", fcntl(fd, F_GETFD));
  }
  return state;
}

// Gives the process settings that a daemon would change.
void ActAsApplication() {
  for (const char* name :
       {"PGOPTIONS", "PGSERVICEFILE", "PGTZ", "MYSQL_PWD", "MARIADB_PLUGIN_DIR"}) {
    setenv(name, "application", 1);
  }
  umask(022);
  rlimit files{};
  getrlimit(RLIMIT_NOFILE, &files);
  files.rlim_cur = 512;
  setrlimit(RLIMIT_NOFILE, &files);
  std::signal(SIGPIPE, SIG_DFL);
  std::signal(SIGHUP, [](int) {});
}

// The node leaves and stops when the result is destroyed.
template <typename T>
absl::StatusOr<std::shared_ptr<void>> Running(absl::StatusOr<std::unique_ptr<T>> started) {
  SOTTO_RETURN_IF_ERROR(started.status());
  return std::shared_ptr<void>(started->release(), [](T* node) {
    node->Leave(std::chrono::seconds(5)).IgnoreError();
    delete node;
  });
}

void RunSotto(std::vector<std::string> words) {
  words.insert(words.begin(), "cmd/sotto/sotto");
  const StartedSubprocess child = StartSubprocess({.argv = std::move(words)});
  ASSERT_EQ(child.error, 0);
  ASSERT_EQ(WaitForSubprocess(child.pid), 0);
}

class Embedding : public ::testing::TestWithParam<std::string> {
 protected:
  void SetUp() override {
    RunSotto({"init", "edge", "--dir", dir_.path(), "--name", "a", "--bind", "127.0.0.1:0",
              "--no-start"});
    // A Node does not create the first key.
    RunSotto({"keys", "generate", "--cluster", "edge", "--to", dir_.File("key")});
    RunSotto({"--config", dir_.File("sottod.toml"), "keys", "import", "--from", dir_.File("key")});
    std::ofstream(dir_.File("sottod.toml"), std::ios::app)
        << "[[service]]\nname = 'web'\nport = 80\ncheck.run = ['/usr/bin/touch', '" << checked_
        << "']\n";
  }

  absl::StatusOr<std::shared_ptr<void>> Start(const std::string& store) const {
    if (GetParam() == "Server") {
      return Running(Server::Start(
          {.config_file = dir_.File("sottod.toml"), .overrides = {"store.url=" + store}}));
    }
    NodeFiles files = NodeFiles::In(dir_.path());
    files.store = store;
    if (GetParam() == "Node") {
      NodeOptions options = NodeOptions::Local();
      options.bind = {"127.0.0.1:0"};
      SOTTO_RETURN_IF_ERROR(LoadNodeFiles(files, &options));
      return Running(Node::Start(std::move(options)));
    }
    AgentOptions options;
    options.node = {"edge", "a", {}, files.state};
    options.gossip.bind = {"127.0.0.1:0"};
    options.tls = {files.ca, files.cert, files.key, files.crl};
    options.store.url = store;
    return Running(Agent::Start(std::move(options)));
  }

  void StartAndStop(const std::map<std::string, std::string>& expected) const {
    // A refused connection is enough to load and initialize a client.
    EXPECT_THAT(Start("postgres://app@/app?host=" + dir_.path()), HasCode("DB_REFUSED"));
    EXPECT_THAT(Start("mysql://app@/app?socket=" + dir_.File("none")), HasCode("DB_REFUSED"));
    const auto running = Start(sqlite_);
    SOTTO_ASSERT_OK(running);
    EXPECT_TRUE(GetParam() != "Server" ||
                Eventually([&] { return std::filesystem::exists(checked_); }));
    EXPECT_THAT(ProcessState(), ContainerEq(expected));
  }

  const TempDir dir_;
  const std::string sqlite_ = NodeFiles::In(dir_.path()).store;
  const std::string checked_ = dir_.File("checked");
};

TEST_P(Embedding, ChangesNothingThatTheProcessOwns) {
  const Descriptor output(creat(dir_.File("output").c_str(), 0600));
  EXPECT_TRUE(PassesInChild([&] {
    for (const int fd : {STDOUT_FILENO, STDERR_FILENO}) dup2(output.get(), fd);
    ActAsApplication();
    const pid_t child = StartSubprocess({.argv = {"/bin/sh", "-c", "exit 7"}}).pid;
    const auto before = ProcessState();
    StartAndStop(before);
    EXPECT_THAT(ProcessState(), ContainerEq(before));
    EXPECT_EQ(WaitForSubprocess(child), W_EXITCODE(7, 0));
    EXPECT_EQ(waitpid(-1, nullptr, WNOHANG), -1) << "the library left a child behind";
    std::cout.flush();
  }));
  EXPECT_EQ(ReadFile(dir_.File("output")), "");
}

TEST_P(Embedding, CanLeaveInTheDestructorOfAStaticObject) {
  EXPECT_TRUE(PassesInChild([&] {
    static absl::StatusOr<std::shared_ptr<void>> running;
    running = Start(sqlite_);
    SOTTO_ASSERT_OK(running);
    std::exit(0);
  }));
}

TEST_P(Embedding, RefusesToStartWithBoringSsl) {
  EXPECT_TRUE(PassesInChild([&] {
    acts_as_boringssl = true;
    // A later check would come after the use of OpenSSL on this file.
    std::ofstream(NodeFiles::In(dir_.path()).cert) << "no certificate";
    EXPECT_THAT(Start(sqlite_), HasCode("CRYPTO_FAILED"));
    EXPECT_THAT(Node::Start({}), HasCode("CRYPTO_FAILED"));
  }));
}

INSTANTIATE_TEST_SUITE_P(, Embedding, ::testing::Values("Node", "Agent", "Server"),
                         [](const auto& test) { return test.param; });

}  // namespace
}  // namespace sotto
