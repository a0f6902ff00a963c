#include "gossip/node/send_throttle.h"

#include <gtest/gtest.h>

#include <string>

namespace sotto {
namespace {

class SendThrottleTest : public ::testing::Test {
 protected:
  // Offers one datagram each millisecond, and returns how many are admitted.
  int Offer(int count, const std::string& member, const SendThrottle::Datagram& datagram) {
    int admitted = 0;
    for (int i = 0; i < count; ++i) {
      now_ += Duration::Millis(1);
      admitted += throttle_.Admit(now_, member, datagram);
    }
    return admitted;
  }

  SendThrottle throttle_;
  Instant now_ = Instant() + Duration::Hours(1);
};

TEST_F(SendThrottleTest, ALiveMemberGetsAllDatagramsThatNeedNoReply) {
  EXPECT_EQ(Offer(1'000, "a", {.is_member_alive = true, .is_buffer_nearly_full = true}), 1'000);
}

TEST_F(SendThrottleTest, AVoterThatRepliesGetsAllRequests) {
  for (int i = 0; i < 100; ++i) {
    EXPECT_EQ(Offer(20, "a", {.is_member_alive = true, .is_lease = true}), 20);
    throttle_.NoteHeard("a");
  }
}

TEST_F(SendThrottleTest, ABurstOfRequestsGetsAllItsReplies) {
  const SendThrottle::Datagram reply{.is_member_alive = true, .is_lease = true};
  Offer(1, "a", reply);
  for (int i = 0; i < 320; ++i) throttle_.NoteHeard("a");
  EXPECT_EQ(Offer(320, "a", reply), 320);
}

TEST_F(SendThrottleTest, ASilentVoterIsLimitedBeforeItIsSuspected) {
  const SendThrottle::Datagram request{.is_member_alive = true, .is_lease = true};
  Offer(1'000, "a", request);
  EXPECT_EQ(Offer(1'000, "a", request), 10);
}

TEST_F(SendThrottleTest, EachDeadMemberGetsADatagramEveryTenthOfASecond) {
  for (const char* member : {"a", "b"}) {
    EXPECT_EQ(Offer(100, member, {}), 2);
    for (int i = 0; i < 10; ++i) EXPECT_EQ(Offer(100, member, {}), 1);
  }
}

TEST_F(SendThrottleTest, ADeadMemberGetsTheEndOfTheBufferOnlyAfterItWasHeard) {
  const SendThrottle::Datagram datagram{.is_buffer_nearly_full = true};
  EXPECT_EQ(Offer(1'000, "a", datagram), 0);
  throttle_.NoteHeard("a");
  EXPECT_EQ(Offer(1'000, "a", datagram), SendThrottle::kCredit);
}

}  // namespace
}  // namespace sotto
