// Lines for readers who are slow, absent or out of space: nobody who writes waits for them.
#include <fcntl.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <poll.h>
#include <sys/stat.h>
#include <termios.h>
#include <unistd.h>

#include <chrono>
#include <cstdlib>
#include <functional>
#include <string>
#include <thread>

#include "gossip/server/config/log_file.h"
#include "gossip/server/log/outbox.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_dir.h"

namespace sotto {
namespace {

using std::chrono::milliseconds;
using ::testing::HasSubstr;

constexpr milliseconds kPatience{20'000};

Outbox::Options WithCount(size_t bytes_max) {
  return {bytes_max, [](uint64_t lost) { return "lost " + std::to_string(lost); }};
}

// Reads until `text` has come.
std::string ReadUntil(int fd, const std::string& text) {
  std::string all;
  while (all.find(text) == std::string::npos) {
    pollfd wanted{fd, POLLIN, 0};
    if (poll(&wanted, 1, static_cast<int>(kPatience.count())) != 1) break;
    char piece[4096];
    const ssize_t n = read(fd, piece, sizeof piece);
    if (n <= 0) break;
    all.append(piece, static_cast<size_t>(n));
  }
  return all;
}

// What a log may be written to: the end to write, and the one that nobody reads at first.
struct Place {
  const char* name;
  std::function<void(const TempDir&, int* write_end, int* read_end)> open;
};

class UnreadPlace : public ::testing::TestWithParam<Place> {};

TEST_P(UnreadPlace, HoldsUpNobodyAndTellsWhatWasLost) {
  const TempDir folder;
  int write_end = -1, read_end = -1;
  GetParam().open(folder, &write_end, &read_end);
  ASSERT_GE(write_end, 0);
  ASSERT_GE(read_end, 0);
  const std::string line(1000, 'x');
  Outbox outbox(LinesTo(write_end, true), WithCount(10'000));
  // Until it hangs.
  for (int i = 0; i < 1000 && outbox.Flush(milliseconds(200)); ++i) outbox.Put(line);
  ASSERT_FALSE(outbox.Flush(milliseconds(0)));
  const auto begin = std::chrono::steady_clock::now();
  for (int i = 0; i < 1000; ++i) outbox.Put(line);
  EXPECT_LT(std::chrono::steady_clock::now() - begin, kPatience / 2);
  const uint64_t lost = outbox.lost();
  EXPECT_GT(lost, 500u);

  const std::string told = "lost " + std::to_string(lost);
  EXPECT_THAT(ReadUntil(read_end, told), HasSubstr(told));
  EXPECT_TRUE(outbox.Flush(kPatience));
  EXPECT_EQ(outbox.lost(), 0u);
  outbox.Put("after");
  EXPECT_THAT(ReadUntil(read_end, "after"), HasSubstr("after"));
  close(read_end);
}

void OpenPipe(const TempDir& /*folder*/, int* write_end, int* read_end) {
  int ends[2];
  ASSERT_EQ(pipe2(ends, O_CLOEXEC), 0);
  *read_end = ends[0];
  *write_end = ends[1];
}

void OpenFifo(const TempDir& folder, int* write_end, int* read_end) {
  const std::string path = folder.File("fifo");
  ASSERT_EQ(mkfifo(path.c_str(), 0600), 0);
  EXPECT_THAT(CheckLogFile(path), IsOk());
  // Nobody reads it yet.
  const auto fd = OpenLogFile(path);
  SOTTO_ASSERT_OK(fd);
  *write_end = *fd;
  *read_end = open(path.c_str(), O_RDONLY | O_CLOEXEC);
}

void OpenTerminal(const TempDir& /*folder*/, int* write_end, int* read_end) {
  *read_end = posix_openpt(O_RDWR | O_NOCTTY | O_CLOEXEC);
  ASSERT_EQ(grantpt(*read_end), 0);
  ASSERT_EQ(unlockpt(*read_end), 0);
  *write_end = open(ptsname(*read_end), O_RDWR | O_NOCTTY | O_CLOEXEC);
}

INSTANTIATE_TEST_SUITE_P(All, UnreadPlace,
                         ::testing::Values(Place{"Pipe", OpenPipe}, Place{"Fifo", OpenFifo},
                                           Place{"Terminal", OpenTerminal}),
                         [](const auto& place) { return place.param.name; });

TEST(Outbox, AFullDiskLosesLinesAndTheirCountIsTold) {
  bool is_full = true;
  std::string taken;
  Outbox outbox(
      [&](const std::string& text) {
        if (!is_full) taken += text + "\n";
        return !is_full;
      },
      WithCount(1000));
  for (const char* text : {"a", "b", "c"}) outbox.Put(text);
  ASSERT_TRUE(outbox.Flush(kPatience));
  EXPECT_EQ(outbox.lost(), 3u);
  is_full = false;
  outbox.Put("d");
  ASSERT_TRUE(outbox.Flush(kPatience));
  EXPECT_EQ(taken, "lost 3\nd\n");
  EXPECT_EQ(outbox.lost(), 0u);
}

TEST(Outbox, ADeviceThatIsFullIsNoReasonToStop) {
  Outbox outbox(LinesTo(open("/dev/full", O_WRONLY | O_CLOEXEC), true), WithCount(1000));
  outbox.Put("a");
  ASSERT_TRUE(outbox.Flush(kPatience));
  EXPECT_EQ(outbox.lost(), 1u);
}

TEST(Outbox, WhatWaitsGoesOutAfterItsEnd) {
  int ends[2];
  ASSERT_EQ(pipe2(ends, O_CLOEXEC), 0);
  {
    Outbox(LinesTo(ends[1], true), WithCount(1000)).Put("last words");
  }
  EXPECT_EQ(ReadUntil(ends[0], "\n"), "last words\n");
  close(ends[0]);
}

TEST(LogFile, IsJudgedBeforeItIsMade) {
  const TempDir folder;
  EXPECT_THAT(CheckLogFile(folder.path()), HasCode("LOG_UNWRITABLE"));
  EXPECT_THAT(OpenLogFile(folder.path()), HasCode("LOG_UNWRITABLE"));
  const std::string deep = folder.File("a/b/log");
  EXPECT_THAT(CheckLogFile(deep), IsOk());
  EXPECT_NE(access(folder.File("a").c_str(), F_OK), 0);
  const auto fd = OpenLogFile(deep);
  SOTTO_ASSERT_OK(fd);
  close(*fd);
  EXPECT_THAT(CheckLogFile(deep + "/below"), HasCode("LOG_UNWRITABLE"));
  // The service's user has to write there, not root who asks.
  ASSERT_EQ(chmod(folder.File("a/b").c_str(), 0755), 0);
  EXPECT_THAT(CheckLogFile(folder.File("a/b/new"), geteuid() + 1), HasCode("LOG_UNWRITABLE"));
  ASSERT_EQ(chmod(folder.File("a/b").c_str(), 0777), 0);
  EXPECT_THAT(CheckLogFile(folder.File("a/b/new"), geteuid() + 1), IsOk());
}

}  // namespace
}  // namespace sotto
