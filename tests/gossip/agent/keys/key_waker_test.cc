// What wakes the key keeper, and how soon.
#include "gossip/agent/keys/scheduling/key_waker.h"

#include <gtest/gtest.h>

#include "tests/gossip/agent/keys/key_waker_fixture.h"

namespace sotto {
namespace {

using Clock = KeyWaker::Clock;
using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr milliseconds kHour = std::chrono::hours(1);

// Between what a reason waits for and an hour, with room for a loaded machine.
constexpr milliseconds kSlack = std::chrono::minutes(1);

TEST(KeyWaker, TheIntervalIsKept) {
  KeyWaker bell;
  const auto last = Clock::now();
  bell.Wait(last, milliseconds(20), nullptr, "edge");
  EXPECT_GE(Clock::now() - last, milliseconds(20));
}

TEST(KeyWaker, EachReasonHasItsPaceSinceTheLastLook) {
  for (const KeyWake wake : {KeyWake::kNotified, KeyWake::kHint, KeyWake::kUnknownKey}) {
    KeyWaker bell;
    Waiting waiting(&bell, nullptr, PaceOf(wake) - milliseconds(200));
    bell.Ring(wake);
    const milliseconds took = waiting.Took();
    EXPECT_GE(took, PaceOf(wake));
    EXPECT_LT(took, PaceOf(wake) + kSlack);
  }
  // The pace counts from the last look: where that is long ago, no reason waits.
  KeyWaker bell;
  bell.Ring(KeyWake::kUnknownKey);
  bell.Wait(Clock::now() - seconds(5), kHour, nullptr, "edge");
}

TEST(KeyWaker, AFloodOfJunkKeysNeitherHastensNorDelaysAnything) {
  KeyWaker bell;
  for (int i = 0; i < 100'000; ++i) bell.Ring(KeyWake::kUnknownKey);
  Waiting waiting(&bell);
  for (int i = 0; i < 100'000; ++i) bell.Ring(KeyWake::kUnknownKey);
  bell.Ring(KeyWake::kHint);
  for (int i = 0; i < 100'000; ++i) bell.Ring(KeyWake::kUnknownKey);
  const milliseconds took = waiting.Took();
  EXPECT_GE(took, PaceOf(KeyWake::kHint));
  EXPECT_LT(took, PaceOf(KeyWake::kUnknownKey));
  // What was served is over: the next wait is a new one.
  Waiting next(&bell);
  bell.Ring(KeyWake::kHint);
  EXPECT_GE(next.Took(), PaceOf(KeyWake::kHint));
}

TEST(KeyWaker, AnOrderAndTheEndWakeAtOnce) {
  KeyWaker bell;
  Waiting waiting(&bell);
  bell.Ring(KeyWake::kUnknownKey);
  bell.Ring(KeyWake::kNow);
  EXPECT_LT(waiting.Took(), PaceOf(KeyWake::kUnknownKey)) << "the more urgent reason counts";
  EXPECT_FALSE(bell.stopped());
  Waiting last(&bell);
  bell.Stop();
  EXPECT_LT(last.Took(), kSlack);
  EXPECT_TRUE(bell.stopped());
  bell.Wait(Clock::now(), kHour, nullptr, "edge");
}

}  // namespace
}  // namespace sotto
