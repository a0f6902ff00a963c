// Runs a part of a test in a forked child.
#ifndef SOTTO_TESTS_SUPPORT_IN_CHILD_H_
#define SOTTO_TESTS_SUPPORT_IN_CHILD_H_

#include <gtest/gtest.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <cstdio>
#include <functional>

namespace sotto {

// False if an expectation in `work` fails, or if the child crashes or hangs.
inline bool PassesInChild(const std::function<void()>& work) {
  static_cast<void>(std::fflush(nullptr));
  const pid_t child = fork();
  if (child == 0) {
    alarm(60);
    work();
    _exit(::testing::Test::HasFailure() ? 1 : 0);
  }
  int status = -1;
  return child > 0 && waitpid(child, &status, 0) == child && status == 0;
}

// Runs `work` in this process while a forked child exists.
inline void WithIdleChild(const std::function<void()>& work) {
  const pid_t child = fork();
  if (child == 0) _exit(raise(SIGSTOP));
  ASSERT_GT(child, 0);
  EXPECT_EQ(child, waitpid(child, nullptr, WUNTRACED));
  work();
  kill(child, SIGKILL);
  waitpid(child, nullptr, 0);
}

}  // namespace sotto

#endif  // SOTTO_TESTS_SUPPORT_IN_CHILD_H_
