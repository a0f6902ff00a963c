// `sotto demo relay`: the network and the cleanup of `with-cluster --relay`.
//
// This process forks a second one, which runs the relay and starts the command. Both adopt orphans,
// so either can kill all of the command's processes if the other one is killed.
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <cstring>
#include <filesystem>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "cmd/demo/demo.h"
#include "cmd/demo/relay.h"
#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/interrupt.h"
#include "cmd/sotto/lock/watchdog.h"
#include "cmd/sotto/verb.h"
#include "gossip/agent/lease/boot_clock.h"
#include "gossip/base/status_macros.h"
#include "gossip/base/subprocess.h"
#include "sotto/coded_error.h"

namespace sotto::cli {
namespace {

constexpr int kRelayNodes = 3;

absl::Status RelayStartError(const std::string& message) {
  return CodedError(absl::StatusCode::kUnavailable, codes::kProcessStartFailed, message);
}

// Sets CLUSTER_NET to a free network. The relay's sockets reserve it against other tests.
absl::StatusOr<std::unique_ptr<RelayNetwork>> OpenRelay() {
  absl::Status status;
  for (int number = getpid(); number < getpid() + 1000; ++number) {
    const std::string net = absl::StrCat("127.", 1 + (number / 256) % 15, ".", number % 256);
    auto relay = std::make_unique<RelayNetwork>(/*seed=*/1);
    status = absl::OkStatus();
    for (int node = 1; node <= kRelayNodes; ++node) {
      const std::string ip = absl::StrCat(net, ".1", node);
      status.Update(relay->AddNode(ip + ":17950", absl::StrCat(ip, ":1795", node)).status());
    }
    setenv("CLUSTER_NET", net.c_str(), 1);
    if (status.ok()) return relay;
  }
  return status;
}

// A request is a file. Its removal tells the sender that the request is in effect.
void ApplyRelayRequests(RelayNetwork& relay, const std::string& directory) {
  if (const std::string file = directory + "/heal"; access(file.c_str(), F_OK) == 0) {
    relay.Heal();
    unlink(file.c_str());
  }
  for (int node = 0; node < kRelayNodes; ++node) {
    const std::string file = absl::StrCat(directory, "/isolate-n", node + 1);
    if (access(file.c_str(), F_OK) != 0) continue;
    for (int step = 1; step < kRelayNodes; ++step) {
      relay.Partition({{node}, {(node + step) % kRelayNodes}});
    }
    unlink(file.c_str());
  }
}

// Waits until `child` exits or `goes_on` returns false. Then kills all descendants but `spared`.
int AwaitAndKillRest(pid_t child, const std::vector<pid_t>& spared,
                     const std::function<bool()>& goes_on) {
  int status = W_EXITCODE(0, SIGINT);
  for (pid_t ended = 0; ended != child && goes_on();) {
    int any_status = 0;
    ended = waitpid(-1, &any_status, WNOHANG);
    if (ended == child) status = any_status;
    if (ended <= 0) usleep(10'000);
  }
  KillDescendants(-1, spared);
  return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

absl::StatusOr<int> RunRelayProcess(const std::vector<std::string>& command,
                                    const std::string& directory, pid_t parent) {
  prctl(PR_SET_CHILD_SUBREAPER, 1);
  RaiseOwnOpenFilesLimit(65'536);  // each connection across a partition stays open until it heals
  SOTTO_ASSIGN_OR_RETURN(const std::unique_ptr<RelayNetwork> relay, OpenRelay());
  setenv("CLUSTER", directory.c_str(), 1);
  const StartedSubprocess child = StartSubprocess({.argv = command, .search_path = true});
  if (child.error != 0) return RelayStartError(command[0] + ": " + std::strerror(child.error));
  setsid();  // only the command stays in the process group, which a timeout kills as a whole
  return AwaitAndKillRest(child.pid, {}, [&] {
    ApplyRelayRequests(*relay, directory);
    return getppid() == parent;
  });
}

// Returns in both processes.
absl::StatusOr<int> RunBesideRelay(const std::vector<std::string>& command) {
  if (!Watchdog::CanFindDescendants()) {
    return RelayStartError(
        "cannot supervise a test, because /proc/PID/task/PID/children is missing");
  }
  const Interrupt interrupt;
  // The path of a Unix socket has at most 107 bytes.
  const char* const temporary = std::getenv("TMPDIR");
  const bool fits = temporary != nullptr && temporary[0] == '/' && std::strlen(temporary) <= 50;
  SOTTO_ASSIGN_OR_RETURN(const std::string directory, MakeDemoDirectory(fits ? temporary : "/tmp"));
  const absl::Cleanup remove = [&directory] {
    std::error_code ignored;
    std::filesystem::remove_all(directory, ignored);
  };
  const pid_t parent = getpid();
  const std::vector<pid_t> earlier_children = ChildrenOf(parent);  // such as a shell's >(tee log)
  std::signal(SIGCHLD, SIG_DFL);
  prctl(PR_SET_CHILD_SUBREAPER, 1);
  const pid_t child = fork();
  if (child < 0) return RelayStartError(absl::StrCat("cannot fork: ", std::strerror(errno)));
  if (child == 0) return RunRelayProcess(command, directory, parent);
  Instant deadline;  // after a signal, the command has some time for its own cleanup
  return AwaitAndKillRest(child, earlier_children, [&] {
    if (!interrupt.raised()) deadline = BootNow() + Duration::Seconds(2);
    return BootNow() < deadline;
  });
}

}  // namespace

void AddDemoRelay(Verb& demo) {
  auto words = std::make_shared<std::vector<std::string>>();
  demo.Sub("relay", "Run a command beside the demo's relay, for `with-cluster --relay`")
      .Words("COMMAND", words.get(), 0, 0, "The command and its arguments, after --")
      .Example("sotto demo relay -- printenv CLUSTER_NET", "Check that the relay works here")
      .Run([&context = demo.context(), words]() -> absl::StatusOr<int> {
        if (context.command().empty() || !words->empty()) {
          return context.Fail(Complaint{kExitUsage, codes::kUsage, "put a command after --", {}});
        }
        return RunBesideRelay(context.command());
      });
}

}  // namespace sotto::cli
