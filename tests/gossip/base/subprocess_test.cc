#include "gossip/base/subprocess.h"

#include <gtest/gtest.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <string>
#include <thread>

#include "absl/cleanup/cleanup.h"
#include "gossip/base/descriptor.h"
#include "tests/support/temp_dir.h"

namespace sotto {
namespace {

using Group = SubprocessOptions::Group;
using Signals = SubprocessOptions::Signals;

// Runs the program to its end and returns its standard output.
std::string OutputOf(SubprocessOptions options) {
  Pipe out;
  EXPECT_TRUE(out.Open());
  options.stdout_fd = out.write.get();
  const StartedSubprocess child = StartSubprocess(options);
  if (child.error != 0) return "errno " + std::to_string(child.error);
  out.write.Reset();
  std::string text;
  std::array<char, 256> buffer{};
  for (ssize_t got = 0; (got = read(out.read.get(), buffer.data(), buffer.size())) > 0;) {
    text.append(buffer.data(), static_cast<size_t>(got));
  }
  EXPECT_EQ(WaitForSubprocess(child.pid), 0);
  return text;
}

void WriteProgram(const std::string& path, const std::string& text, bool executable) {
  std::ofstream(path) << text;
  std::filesystem::permissions(path, static_cast<std::filesystem::perms>(executable ? 0700 : 0600));
}

TEST(Subprocess, SetsArgumentsEnvironmentAndDirectory) {
  EXPECT_EQ(OutputOf({.argv = {"/bin/echo", "a  b", "$HOME"}}), "a  b $HOME\n");
  EXPECT_EQ(OutputOf({.argv = {"/usr/bin/env"}, .environment = std::vector<std::string>{"A=1"}}),
            "A=1\n");
  EXPECT_EQ(OutputOf({.argv = {"/usr/bin/env"}, .environment = std::vector<std::string>()}), "");
  EXPECT_EQ(
      OutputOf({.argv = {"name", "-c", "echo $0; pwd -P"}, .program = "/bin/sh", .directory = "/"}),
      "name\n/\n");
}

TEST(Subprocess, ReportsAFailedStartAndLeavesNoChild) {
  EXPECT_EQ(StartSubprocess({.argv = {"/no/such/file"}}).error, ENOENT);
  EXPECT_EQ(StartSubprocess({.argv = {"/no/such/file"}, .close_other_fds = true}).error, ENOENT);
  EXPECT_EQ(StartSubprocess({.argv = {"/bin/true"}, .directory = "/dev/null"}).error, ENOTDIR);
  EXPECT_EQ(waitpid(-1, nullptr, WNOHANG), -1);

  const StartedSubprocess child =
      StartSubprocess({.argv = {"/no/such/file"}, .wait_for_exec = false});
  ASSERT_EQ(child.error, 0);
  EXPECT_EQ(WaitForSubprocess(child.pid), W_EXITCODE(127, 0));
}

TEST(Subprocess, SearchesPathOnRequestAndUsesNoShell) {
  const TempDir first;
  const TempDir second;
  WriteProgram(first.File("tool"), "#!/bin/sh\necho first\n", false);
  WriteProgram(second.File("tool"), "#!/bin/sh\necho second\n", true);
  WriteProgram(first.File("denied"), "#!/bin/sh\n", false);
  WriteProgram(first.File("text"), "echo shell\n", true);
  const char* const path = std::getenv("PATH");
  const absl::Cleanup restore = [saved = std::string(path != nullptr ? path : "/bin:/usr/bin")] {
    setenv("PATH", saved.c_str(), 1);
  };
  setenv("PATH", (first.path() + ":" + second.path()).c_str(), 1);

  EXPECT_EQ(OutputOf({.argv = {"tool"}, .search_path = true}), "second\n");
  EXPECT_EQ(StartSubprocess({.argv = {"tool"}}).error, ENOENT);
  EXPECT_EQ(StartSubprocess({.argv = {"denied"}, .search_path = true}).error, EACCES);
  EXPECT_EQ(StartSubprocess({.argv = {"text"}, .search_path = true}).error, ENOEXEC);
}

TEST(Subprocess, ClosesOtherDescriptorsOnRequest) {
  const Descriptor inherited(open("/dev/null", O_RDONLY));
  const std::string script =
      "test -e /proc/self/fd/" + std::to_string(inherited.get()) + "; echo $?";
  EXPECT_EQ(OutputOf({.argv = {"/bin/sh", "-c", script}}), "0\n");
  EXPECT_EQ(OutputOf({.argv = {"/bin/sh", "-c", script}, .close_other_fds = true}), "1\n");
}

TEST(Subprocess, SetsTheProcessGroupAndSession) {
  for (const Group group : {Group::kInherit, Group::kNewGroup, Group::kNewSession}) {
    const pid_t pid = StartSubprocess({.argv = {"/bin/true"}, .group = group}).pid;
    ASSERT_GT(pid, 0);
    EXPECT_EQ(getpgid(pid), group == Group::kInherit ? getpgid(0) : pid);
    EXPECT_EQ(getsid(pid), group == Group::kNewSession ? pid : getsid(0));
    WaitForSubprocess(pid);
  }
}

TEST(Subprocess, InheritsOrResetsSignals) {
  sigset_t blocked;
  sigset_t saved_mask;
  sigemptyset(&blocked);
  sigaddset(&blocked, SIGUSR2);
  pthread_sigmask(SIG_BLOCK, &blocked, &saved_mask);
  const auto saved_pipe = std::signal(SIGPIPE, SIG_IGN);
  const auto saved_usr1 = std::signal(SIGUSR1, SIG_IGN);
  const auto has = [](Signals signals, const std::string& set, int number) {
    const std::string line =
        OutputOf({.argv = {"/bin/grep", set, "/proc/self/status"}, .signals = signals});
    return (std::stoull(line.substr(set.size() + 1), nullptr, 16) >> (number - 1) & 1) != 0;
  };
  for (const Signals signals :
       {Signals::kInherit, Signals::kResetTermination, Signals::kResetAll}) {
    EXPECT_EQ(has(signals, "SigBlk", SIGUSR2), signals == Signals::kInherit);
    EXPECT_FALSE(has(signals, "SigBlk", SIGTERM));
    EXPECT_EQ(has(signals, "SigIgn", SIGPIPE), signals == Signals::kInherit);
    EXPECT_EQ(has(signals, "SigIgn", SIGUSR1), signals != Signals::kResetAll);
  }
  std::signal(SIGPIPE, saved_pipe);
  std::signal(SIGUSR1, saved_usr1);
  pthread_sigmask(SIG_SETMASK, &saved_mask, nullptr);
}

TEST(Subprocess, DiesWithTheThreadThatStartedIt) {
  pid_t pid = -1;
  std::thread([&pid] {
    pid = StartSubprocess({.argv = {"/bin/sleep", "30"}, .dies_with_parent = true}).pid;
  }).join();
  ASSERT_GT(pid, 0);
  EXPECT_EQ(WaitForSubprocess(pid), W_EXITCODE(0, SIGKILL));
}

TEST(Subprocess, SwitchesTheUserOrFails) {
  const std::string output = OutputOf({.argv = {"/bin/sh", "-c", "id -u; id -G"}, .uid = 65534});
  // Root in a user namespace may lack the right too. The program must never run as another user.
  if (geteuid() != 0 || output.starts_with("errno")) {
    EXPECT_EQ(output, "errno " + std::to_string(EPERM));
  } else {
    EXPECT_EQ(output, "65534\n65534\n");
  }
}

}  // namespace
}  // namespace sotto
