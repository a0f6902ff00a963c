// Tests the worker pool, whose threads start on demand and exit when idle.
#include "gossip/base/worker_pool.h"

#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <functional>
#include <future>
#include <string>
#include <vector>

#include "tests/support/wait.h"

namespace sotto {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

size_t ThreadsNamed(const std::string& wanted) {
  size_t count = 0;
  for (const auto& task : std::filesystem::directory_iterator("/proc/self/task")) {
    std::string name;
    std::getline(std::ifstream(task.path() / "comm"), name);
    count += name == wanted ? 1 : 0;
  }
  return count;
}

TEST(WorkerPool, HasNoThreadWithoutWork) {
  WorkerPool pool("pool-idle", 4, milliseconds(1));
  EXPECT_EQ(ThreadsNamed("pool-idle"), 0u);
  for (int round = 0; round < 3; ++round) {
    std::promise<size_t> named;
    ASSERT_TRUE(pool.Post([&named] { named.set_value(ThreadsNamed("pool-idle")); }));
    EXPECT_EQ(named.get_future().get(), 1u);
    EXPECT_TRUE(Eventually([] { return ThreadsNamed("pool-idle") == 0; }, seconds(60)));
  }
}

TEST(WorkerPool, LimitsConcurrencyAndQueuesTheRest) {
  WorkerPool pool("pool-busy", 2);
  std::promise<void> release;
  const std::shared_future<void> released = release.get_future().share();
  std::atomic<int> begun{0}, done{0};
  for (int i = 0; i < 5; ++i) {
    ASSERT_TRUE(pool.Post([&, released] {
      ++begun;
      released.wait();
      ++done;
    }));
  }
  EXPECT_TRUE(Eventually([&] { return begun == 2; }, seconds(60)));
  EXPECT_EQ(ThreadsNamed("pool-busy"), 2u);
  release.set_value();
  pool.Join();
  EXPECT_EQ(done, 5);
  EXPECT_FALSE(pool.Post([&] { ++done; }));
  EXPECT_EQ(done, 5);
}

TEST(WorkerPool, OneThreadKeepsTheOrder) {
  std::vector<int> order;
  {
    WorkerPool pool("pool-order", 1, milliseconds(0));
    for (int i = 0; i < 1'000; ++i) ASSERT_TRUE(pool.Post([&order, i] { order.push_back(i); }));
  }
  ASSERT_EQ(order.size(), 1'000u);
  for (int i = 0; i < 1'000; ++i) EXPECT_EQ(order[static_cast<size_t>(i)], i);
}

}  // namespace
}  // namespace sotto
