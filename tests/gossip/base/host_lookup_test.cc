// Look-ups with a fake resolver, whose answers the test can hold back.
#include "gossip/base/host_lookup.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <future>
#include <thread>

#include "tests/gossip/base/fake_resolver.h"

namespace sotto {
namespace {

using std::chrono::hours;
using std::chrono::milliseconds;
using std::chrono::steady_clock;
using testing::ElementsAre;

// The first address, or the kind of error.
std::string TextOf(const HostAddresses& found) {
  return found.ok() ? found->front() : absl::StatusCodeToString(found.status().code());
}

std::string Ask(const std::string& host, steady_clock::duration within) {
  return TextOf(LookUpHosts({host}, {.deadline = steady_clock::now() + within}).front());
}

// Releases the pending look-up of the name, and waits for its end.
void Finish(const std::string& host) {
  std::promise<void> done;
  const AsyncLookUp look_up(host, [&done] { done.set_value(); });
  FakeResolver::Get().Release(host);
  done.get_future().wait();
}

class HostLookUpTest : public testing::Test {
 protected:
  FakeResolver& resolver_ = FakeResolver::Get();
};

TEST_F(HostLookUpTest, FollowsANameThatMovesOrEnds) {
  resolver_.Set("moves.test", {"192.0.2.1", "192.0.2.2", "192.0.2.1"});
  EXPECT_THAT(*ResolveHost("moves.test"), ElementsAre("192.0.2.1", "192.0.2.2"));
  EXPECT_EQ(Ask("moves.test", hours(1)), "192.0.2.1");
  resolver_.Set("moves.test", {"192.0.2.3"});
  EXPECT_EQ(Ask("moves.test", hours(1)), "192.0.2.3");
  resolver_.Hold("moves.test");
  EXPECT_EQ(Ask("moves.test", {}), "DEADLINE_EXCEEDED") << "a prompt answer is not kept";
  resolver_.Set("moves.test", {});
  Finish("moves.test");
  EXPECT_EQ(Ask("moves.test", hours(1)), "NOT_FOUND");
}

TEST_F(HostLookUpTest, CallersShareOnePendingLookUp) {
  resolver_.Set("shared.test", {"192.0.2.1"});
  resolver_.Hold("shared.test");
  for (int i = 0; i < 3; ++i) EXPECT_EQ(Ask("shared.test", {}), "DEADLINE_EXCEEDED");
  Finish("shared.test");
  EXPECT_EQ(resolver_.Calls("shared.test"), 1);
}

TEST_F(HostLookUpTest, ALateAnswerServesOnlyWhileTheNextIsLateToo) {
  resolver_.Set("late.test", {"192.0.2.1"});
  resolver_.Hold("late.test");
  EXPECT_EQ(Ask("late.test", {}), "DEADLINE_EXCEEDED");
  Finish("late.test");
  resolver_.Set("late.test", {"192.0.2.2"});
  resolver_.Hold("late.test");
  EXPECT_EQ(Ask("late.test", {}), "192.0.2.1");
  Finish("late.test");
  resolver_.Set("late.test", {"192.0.2.3"});
  EXPECT_EQ(Ask("late.test", hours(1)), "192.0.2.3");
}

TEST_F(HostLookUpTest, AFirstAttemptWaitsPastItsDeadline) {
  resolver_.Set("first.test", {"192.0.2.1"});
  resolver_.Hold("first.test");
  const std::jthread answer([this] {
    resolver_.AwaitCall("first.test");
    resolver_.Release("first.test");
  });
  const LookUpLimits limits{
      .deadline = steady_clock::now(), .extension = hours(1), .is_first = true};
  EXPECT_EQ(TextOf(LookUpHosts({"first.test"}, limits).front()), "192.0.2.1");
}

TEST_F(HostLookUpTest, ASilentNameDoesNotHoldUpTheOthers) {
  resolver_.Hold("silent.test");
  resolver_.Set("other.test", {"192.0.2.1"});
  const auto found = LookUpHosts({"silent.test", "other.test"},
                                 {.deadline = steady_clock::now() + milliseconds(20),
                                  .extension = hours(1),
                                  .is_first = true});
  EXPECT_EQ(TextOf(found[0]), "DEADLINE_EXCEEDED");
  EXPECT_EQ(TextOf(found[1]), "192.0.2.1");
}

// The look-up stays pending until the process exits.
TEST_F(HostLookUpTest, AStopEndsTheWait) {
  resolver_.Hold("stop.test");
  std::stop_source stop;
  const std::jthread stopper([&] {
    resolver_.AwaitCall("stop.test");
    stop.request_stop();
  });
  const LookUpLimits limits{.deadline = steady_clock::now() + hours(1), .stop = stop.get_token()};
  EXPECT_EQ(TextOf(LookUpHosts({"stop.test"}, limits).front()), "DEADLINE_EXCEEDED");
}

TEST_F(HostLookUpTest, OnlyTheLookUpThreadBlocksSignals) {
  Ask("signals.test", hours(1));
  EXPECT_TRUE(resolver_.HadSigtermBlocked("signals.test"));
  sigset_t own;
  pthread_sigmask(SIG_SETMASK, nullptr, &own);
  EXPECT_EQ(sigismember(&own, SIGTERM), 0);
}

#if !defined(ABSL_HAVE_THREAD_SANITIZER)  // it allows no thread in the child of a threaded process
TEST_F(HostLookUpTest, AForkedChildDoesNotWaitForItsParentsLookUp) {
  resolver_.Hold("fork.test");
  EXPECT_EQ(Ask("fork.test", {}), "DEADLINE_EXCEEDED");
  resolver_.AwaitCall("fork.test");
  const pid_t child = fork();
  // The child's resolver knows no names.
  if (child == 0) _exit(Ask("fork.test", std::chrono::seconds(30)) == "NOT_FOUND" ? 0 : 1);
  int status = -1;
  waitpid(child, &status, 0);
  EXPECT_EQ(status, 0);
}
#endif

}  // namespace
}  // namespace sotto
