#include "gossip/base/fork_watch.h"

#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <fstream>
#include <string>

#include "gtest/gtest.h"
#include "tests/support/in_child.h"

namespace sotto {
namespace {

// Returns 0 if this process's number differs from `before`, and each forked child's differs too.
int ExitOfChild(uint64_t before, int depth) {
  const uint64_t own = ProcessNumber();
  if (own == before || ProcessNumber() != own) return 1;
  if (depth == 0) return 0;
  const pid_t child = fork();
  if (child == 0) _exit(ExitOfChild(own, depth - 1));
  int status = 0;
  waitpid(child, &status, 0);
  return WEXITSTATUS(status) + (ProcessNumber() == own ? 0 : 2);
}

TEST(ForkWatch, EachForkGetsANewProcessNumber) {
  const uint64_t own = ProcessNumber();
  EXPECT_EQ(ProcessNumber(), own);
  for (int i = 0; i < 3; ++i) {
    const pid_t child = fork();
    if (child == 0) _exit(ExitOfChild(own, 2));
    int status = 0;
    waitpid(child, &status, 0);
    EXPECT_EQ(WEXITSTATUS(status), 0);
  }
  EXPECT_EQ(ProcessNumber(), own);
}

TEST(ForkWatch, AForkIsNoticedIfTheKernelWipesNothing) {
  EXPECT_TRUE(PassesInChild([] {
    const ForkGuard guard;
    std::ifstream maps("/proc/self/maps");
    for (std::string line; std::getline(maps, line);) {
      const uint64_t start = std::stoull(line, nullptr, 16);
      const uint64_t end = std::stoull(line.substr(line.find('-') + 1), nullptr, 16);
      syscall(SYS_madvise, start, end - start, MADV_KEEPONFORK);
    }
    EXPECT_TRUE(PassesInChild([&] { EXPECT_TRUE(guard.InChild()); }));
    EXPECT_FALSE(guard.InChild());
  }));
}

TEST(ForkWatch, AChildGetsItsOwnPerProcessValue) {
  static PerProcess<int> value;
  value.Get() = 7;
  EXPECT_TRUE(PassesInChild([] {
    EXPECT_EQ(value.Get()++, 0);
    EXPECT_EQ(value.Get(), 1);
  }));
  EXPECT_EQ(value.Get(), 7);
}

}  // namespace
}  // namespace sotto
