// Tests when BackgroundFile writes, and what a waiting caller learns.
#include "gossip/agent/background_file.h"

#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <cstdint>
#include <optional>
#include <semaphore>

namespace sotto {
namespace {

// A write announces itself, and ends when the test lets it.
class BackgroundFileTest : public testing::Test {
 protected:
  static constexpr std::chrono::seconds kPatience{30};

  absl::Status Write() {
    ++writes_;
    begun_.release();
    may_end_.acquire();
    if (includes_later_changes_) file_.NoteIncluded(file_.last_change());
    return is_disk_full_ ? absl::UnavailableError("full") : absl::OkStatus();
  }

  uint64_t Change() {
    const uint64_t change = file_.MarkChanged();
    EXPECT_TRUE(file_.FlushSoon());
    return change;
  }

  std::atomic<int> writes_ = 0;
  std::atomic<bool> is_disk_full_ = false;
  bool includes_later_changes_ = false;
  std::counting_semaphore<> begun_{0}, may_end_{0};
  BackgroundFile file_{[this] { return Write(); }};
};

TEST_F(BackgroundFileTest, NothingIsWrittenWithoutAChange) {
  may_end_.release(10);
  EXPECT_TRUE(file_.FlushSoon());
  file_.Close();
  EXPECT_EQ(writes_, 0);
}

TEST_F(BackgroundFileTest, TheChangesDuringAWriteShareTheNextOne) {
  const uint64_t first = Change();
  begun_.acquire();
  Change();
  const uint64_t last = Change();
  may_end_.release();
  EXPECT_EQ(file_.ResultOf(first, kPatience), absl::OkStatus());
  EXPECT_EQ(file_.ResultOf(last, std::chrono::milliseconds(1)), std::nullopt);
  may_end_.release(10);
  EXPECT_EQ(file_.ResultOf(last, kPatience), absl::OkStatus());
  file_.Close();
  EXPECT_EQ(writes_, 2);
}

TEST_F(BackgroundFileTest, AChangeThatTheRunningWriteIncludesNeedsNoOther) {
  includes_later_changes_ = true;
  Change();
  begun_.acquire();
  Change();
  may_end_.release(10);
  file_.Close();
  EXPECT_EQ(writes_, 1);
}

TEST_F(BackgroundFileTest, OnlyFlushSoonAndCloseRepeatAFailedWrite) {
  may_end_.release(10);
  is_disk_full_ = true;
  EXPECT_EQ(file_.ResultOf(Change(), kPatience), absl::UnavailableError("full"));
  file_.Await(file_.last_change());
  EXPECT_EQ(writes_, 1);
  EXPECT_TRUE(file_.FlushSoon());
  file_.Await(file_.last_change());
  EXPECT_EQ(writes_, 2);
  is_disk_full_ = false;
  file_.Close();
  EXPECT_EQ(writes_, 3);
  file_.Close();
  EXPECT_EQ(writes_, 3);
}

}  // namespace
}  // namespace sotto
