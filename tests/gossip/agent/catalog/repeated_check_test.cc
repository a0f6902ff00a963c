#include "gossip/agent/catalog/repeated_check.h"

#include <gtest/gtest.h>

#include <initializer_list>
#include <string>

namespace sotto {
namespace {

class RepeatedCheckTest : public ::testing::Test {
 protected:
  static CheckResult ResponseWith(int status) {
    return {.reason = status == 200 ? ServiceReason::kNone : ServiceReason::kHttpStatus,
            .http_status = status};
  }

  char Health() const { return "?FUP"[static_cast<size_t>(state_.health())]; }

  // Returns the health after each response: F(ailing), U(nchecked) or P(assing).
  std::string After(std::initializer_list<int> statuses) {
    std::string healths;
    for (const int status : statuses) {
      state_.OnRequest(check_, now_);
      state_.OnResult(check_, ResponseWith(status), /*has_own_port=*/false);
      healths += Health();
      now_ += Duration::Seconds(2);
    }
    return healths;
  }

  Instant now_ = Instant() + Duration::Seconds(100);
  SharedCheck check_{.kind = SharedCheck::Kind::kHttp, .rise = 2, .fall = 3};
  RepeatedCheck state_;
};

TEST_F(RepeatedCheckTest, KeepsTheOwnersIntervalButAtLeastTwoSeconds) {
  EXPECT_LE(state_.next_request(), now_);
  check_.interval_ms = 30'000;
  state_.OnRequest(check_, now_);
  EXPECT_EQ(state_.next_request(), now_ + Duration::Seconds(30));
  check_.interval_ms = 0;
  state_.OnRequest(check_, now_);
  EXPECT_EQ(state_.next_request(), now_ + Duration::Seconds(2));
}

TEST_F(RepeatedCheckTest, CountsRiseAndFallAfterTheFirstResult) {
  EXPECT_EQ(After({200, 503, 503, 200, 503, 503, 503}), "PPPPPPF");
  EXPECT_EQ(After({200, 503, 200, 200}), "FFFP");
}

TEST_F(RepeatedCheckTest, ASlowFirstResultStillDecidesAlone) {
  state_.OnPortOpen(now_);
  EXPECT_EQ(Health(), '?');
  state_.OnRequest(check_, now_);
  state_.OnPortOpen(now_ + Duration::Seconds(2));
  EXPECT_EQ(Health(), 'U');
  state_.OnResult(check_, ResponseWith(503), false);
  EXPECT_EQ(Health(), 'F');
}

TEST_F(RepeatedCheckTest, OneExtraCheckDecidesAloneButNotOneThatBeganEarlier) {
  After({200});
  state_.OnRequest(check_, now_);
  state_.Recheck();
  state_.OnResult(check_, ResponseWith(503), false);
  EXPECT_EQ(Health(), 'P');
  EXPECT_LE(state_.next_request(), now_);
  EXPECT_EQ(After({503, 200}), "FF");
}

TEST_F(RepeatedCheckTest, ALoneFailureIsRetriedWithGrowingPausesAndOnePassEndsIt) {
  check_.interval_ms = 30'000;
  for (const int pause_s : {2, 4, 8, 16, 30}) {
    const Instant asked = now_;
    After({503});
    EXPECT_EQ(state_.next_request(), asked + Duration::Seconds(pause_s));
  }
  EXPECT_EQ(After({200, 200}), "FP");
  state_.Recheck();
  EXPECT_EQ(After({503, 503, 200, 503}), "FFPP");
}

TEST_F(RepeatedCheckTest, AFlappingInstanceCausesAnExtraCheckAtMostEveryTwoSeconds) {
  check_.interval_ms = 30'000;
  After({200});
  state_.Recheck();
  state_.OnRequest(check_, now_);
  state_.Recheck();
  EXPECT_EQ(state_.next_request(), now_ + Duration::Seconds(2));
}

TEST_F(RepeatedCheckTest, APortThatOpensAgainIsCheckedAtOnce) {
  After({200});
  state_.OnPortClosed();
  state_.OnPortOpen(now_);
  EXPECT_EQ(Health(), 'F');
  EXPECT_LE(state_.next_request(), now_);
  EXPECT_EQ(After({200}), "P");
}

TEST_F(RepeatedCheckTest, A4xxStatusFailsOnlyAfterAPass) {
  EXPECT_EQ(After({404, 404, 404, 404}), "UUUU");
  EXPECT_EQ(After({200, 200, 404, 404, 404}), "UPPPF");
  EXPECT_EQ(After({200, 200, 401, 403, 403}), "FPPPU");
}

TEST_F(RepeatedCheckTest, BetterAndWorseResultsDoNotAddUp) {
  EXPECT_EQ(After({403, 200, 503, 200, 503, 503}), "UUUUUU");
}

}  // namespace
}  // namespace sotto
