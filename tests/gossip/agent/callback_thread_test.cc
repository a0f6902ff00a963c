// Tests the node's callback thread, which starts on demand and exits when idle.
#include "gossip/agent/callback_thread.h"

#include <gtest/gtest.h>
#include <pthread.h>

#include <chrono>
#include <future>
#include <memory>
#include <vector>

namespace sotto {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

// Signals when its owning thread exits.
struct End {
  ~End() { said->set_value(); }
  std::shared_ptr<std::promise<void>> said;
};

TEST(CallbackThread, StartsOnDemandAndExitsWhenIdle) {
  CallbackThread thread(milliseconds(1));
  for (int round = 0; round < 3; ++round) {
    const auto said = std::make_shared<std::promise<void>>();
    std::future<void> ended = said->get_future();
    thread.Post([said] {
      thread_local End end;
      end.said = said;
    });
    EXPECT_EQ(ended.wait_for(seconds(60)), std::future_status::ready);
  }
}

TEST(CallbackThread, KeepsTheOrderOfNestedPosts) {
  std::vector<int> order;
  {
    CallbackThread thread(milliseconds(0));
    for (int i = 0; i < 1'000; i += 2) {
      std::promise<void> posted;
      thread.Post([&, i] {
        order.push_back(i);
        thread.Post([&order, i] { order.push_back(i + 1); });
        posted.set_value();
      });
      posted.get_future().wait();
    }
  }
  ASSERT_EQ(order.size(), 1'000u);
  for (int i = 0; i < 1'000; ++i) EXPECT_EQ(order[static_cast<size_t>(i)], i);
}

// While this object exists, thread creation fails because the stack cannot be allocated.
class NoNewThreads {
 public:
  NoNewThreads() {
    pthread_getattr_default_np(&before_);
    pthread_attr_t huge;
    pthread_attr_init(&huge);
    pthread_attr_setstacksize(&huge, size_t{1} << 47);
    pthread_setattr_default_np(&huge);
    pthread_attr_destroy(&huge);
  }
  ~NoNewThreads() {
    pthread_setattr_default_np(&before_);
    pthread_attr_destroy(&before_);
  }
  NoNewThreads(const NoNewThreads&) = delete;
  NoNewThreads& operator=(const NoNewThreads&) = delete;

 private:
  pthread_attr_t before_{};
};

TEST(CallbackThread, RetriesOnTheNextTickIfNoThreadCanStart) {
  CallbackThread thread;
  std::vector<int> order;
  {
    const NoNewThreads shortage;
    thread.Post([&order] { order.push_back(1); });
    thread.Post([&order] { order.push_back(2); });
    thread.Tick();
  }
  EXPECT_TRUE(order.empty());
  thread.Tick();
  std::promise<void> done;
  thread.Post([&done] { done.set_value(); });
  done.get_future().wait();
  EXPECT_EQ(order, (std::vector<int>{1, 2}));
}

}  // namespace
}  // namespace sotto
