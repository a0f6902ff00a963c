#include "gossip/agent/events/event_damper.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

namespace sotto {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

// Feeds a damper, and keeps what listeners are told: "died", "returned", …
class EventDamperTest : public ::testing::Test {
 protected:
  void Happen(EventKind kind, const std::string& member = "a") {
    Event event;
    event.kind = kind;
    event.at = now_;
    event.member = member;
    event.incarnation = Incarnation::Of(1, ++counter_);
    if (const auto told = damper_.Admit(event)) Hear(*told);
  }
  // Time passes; what is due is told when it is.
  void Wait(Duration time) {
    const Instant end = now_ + time;
    while (damper_.NextDue() <= end) {
      now_ = damper_.NextDue();
      for (const Event& event : damper_.TakeDue(now_)) Hear(event);
    }
    now_ = end;
  }
  void Hear(const Event& event) {
    heard_.push_back(std::string(ToString(event.kind)));
    last_ = event;
  }
  void DieTwice() {
    for (int i = 0; i < 2; ++i) {
      Happen(EventKind::kDied);
      Wait(Duration::Seconds(3));
      if (i == 0) Happen(EventKind::kReturned);
      Wait(Duration::Seconds(4));
    }
    ASSERT_THAT(heard_, ElementsAre("died", "returned", "died"));
    EXPECT_THAT(last_.detail, HasSubstr("2 deaths in 5 minutes"));
    heard_.clear();
  }

  Instant now_ = Instant::FromNanos(1'000'000'000'000);
  EventDamper damper_;
  std::vector<std::string> heard_;
  Event last_;
  uint32_t counter_ = 0;
};

TEST_F(EventDamperTest, TheSecondReturnIsToldAfterThirtySecondsOfAnswers) {
  DieTwice();
  Happen(EventKind::kReturned);
  EXPECT_THAT(damper_.Held(), ElementsAre("a"));
  Wait(Duration::Seconds(30) - Duration::Nanos(1));
  EXPECT_THAT(heard_, IsEmpty());
  Wait(Duration::Nanos(1));
  EXPECT_THAT(heard_, ElementsAre("returned"));
  EXPECT_EQ(last_.at, now_);
  EXPECT_THAT(damper_.Held(), IsEmpty());
  EXPECT_EQ(damper_.NextDue(), Instant::Never());
}

TEST_F(EventDamperTest, ADeathWhileItWaitsDoesNotComeTwice) {
  DieTwice();
  for (int i = 0; i < 50; ++i) {  // every 7 s, for minutes
    Happen(EventKind::kReturned);
    Wait(Duration::Seconds(3));
    Happen(EventKind::kSuspected);
    Wait(Duration::Seconds(4));
    Happen(EventKind::kDied);
  }
  EXPECT_THAT(heard_, IsEmpty());
  Happen(EventKind::kReturned);
  Wait(Duration::Minutes(1));
  EXPECT_THAT(heard_, ElementsAre("returned"));
  // Told as alive, its next death is told at once.
  Happen(EventKind::kDied);
  EXPECT_THAT(heard_, ElementsAre("returned", "died"));
}

TEST_F(EventDamperTest, ASuspicionIsNoAnswer) {
  DieTwice();
  Happen(EventKind::kReturned);
  Wait(Duration::Seconds(20));
  Happen(EventKind::kSuspected);
  Wait(Duration::Minutes(1));
  EXPECT_THAT(heard_, IsEmpty());
  Happen(EventKind::kRefuted);
  Wait(Duration::Seconds(29));
  EXPECT_THAT(heard_, IsEmpty());
  Wait(Duration::Seconds(1));
  EXPECT_THAT(heard_, ElementsAre("returned"));
  EXPECT_EQ(last_.incarnation, Incarnation::Of(1, counter_));
}

TEST_F(EventDamperTest, WhatChangedMeanwhileFollowsTheReturn) {
  DieTwice();
  Happen(EventKind::kReturned);
  Happen(EventKind::kUpdated);
  Happen(EventKind::kUpdated);
  Wait(Duration::Seconds(30));
  EXPECT_THAT(heard_, ElementsAre("returned", "updated"));
}

TEST_F(EventDamperTest, AGoodbyeIsToldAtOnceAndEndsTheWait) {
  DieTwice();
  Happen(EventKind::kReturned);
  Happen(EventKind::kLeft);
  Wait(Duration::Minutes(1));
  EXPECT_THAT(heard_, ElementsAre("left"));
}

TEST_F(EventDamperTest, OthersAndRareDeathsAreNotHeldUp) {
  DieTwice();
  Happen(EventKind::kDied, "b");
  Happen(EventKind::kReturned, "b");
  Happen(EventKind::kSuspected, "b");
  Happen(EventKind::kIsolated, "me");
  EXPECT_THAT(heard_, ElementsAre("died", "returned", "suspected", "isolated"));
  heard_.clear();
  Wait(Duration::Minutes(5));  // both deaths are long past
  Happen(EventKind::kReturned);
  Happen(EventKind::kDied);
  Happen(EventKind::kReturned);
  EXPECT_THAT(heard_, ElementsAre("returned", "died", "returned"));
}

TEST_F(EventDamperTest, AfterMissedEventsTheTableDecides) {
  MemberInfo row;
  row.name = "a";
  DieTwice();
  Happen(EventKind::kReturned);
  Wait(Duration::Seconds(20));
  damper_.Recover(now_, {row});  // alive, since who knows when
  Wait(Duration::Seconds(29));
  EXPECT_THAT(heard_, IsEmpty());
  Wait(Duration::Seconds(1));
  EXPECT_THAT(heard_, ElementsAre("returned"));
  Happen(EventKind::kDied);
  Happen(EventKind::kReturned);
  row.state = MemberState::kDead;
  damper_.Recover(now_, {row});
  Wait(Duration::Minutes(1));
  EXPECT_THAT(heard_, ElementsAre("returned", "died"));
}

}  // namespace
}  // namespace sotto
