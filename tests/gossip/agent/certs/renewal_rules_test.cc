// A wrong clock never makes a renewal or an admission worse.
#include "gossip/agent/certs/renewal_rules.h"

#include <gtest/gtest.h>

#include "crypto/pki/authority.h"
#include "crypto/pki/validity.h"
#include "gossip/agent/certs/renewed_pair.h"
#include "tests/support/status_matchers.h"

namespace sotto {
namespace {

constexpr int64_t kDayS = 86'400;
constexpr int64_t kNow = 1'800'000'000;

class RenewalRulesTest : public ::testing::Test {
 protected:
  static CertificateRef Issue(const PemPair& authority, const ValidityPeriod& period) {
    IssueRequest request;
    request.identity = {"edge", CertificateRole::kNode, "gw-1"};
    request.not_before_unix_s = period.not_before_unix_s;
    request.not_after_unix_s = period.not_after_unix_s;
    return *Certificate::FromPem(IssueCertificate(authority, request)->certificate_pem);
  }
  CertificateRef Days(int64_t from, int64_t to) const {
    return Issue(pair_, {kNow + from * kDayS, kNow + to * kDayS});
  }

  const PemPair pair_ = *CreateAuthority("edge", SigningKeyKind::kP256, kNow - 2'000 * kDayS);
  const CertificateRef ca_ = *Certificate::FromPem(pair_.certificate_pem);
};

TEST_F(RenewalRulesTest, ARenewalAtAnyClockCoversTheWholeFormerCertificate) {
  const CertificateRef present = Days(-400, 430);
  for (const int64_t days : {-20'000, -1'500, -40, 0, 40, 400, 3'000, 5'200}) {
    const ValidityPeriod next = PlanValidity(*ca_, present.get(), kNow + days * kDayS);
    EXPECT_LE(next.not_before_unix_s, present->not_before_unix_s()) << days;
    EXPECT_GE(next.not_after_unix_s, present->not_after_unix_s()) << days;
    EXPECT_LE(next.not_after_unix_s, ca_->not_after_unix_s()) << days;
  }
}

TEST_F(RenewalRulesTest, AHostAdmittedWhileTheClockIsAheadIsValidAfterwards) {
  EXPECT_TRUE(IsValidAt(*Issue(pair_, PlanValidity(*ca_, nullptr, kNow + 400 * kDayS)), kNow));
}

TEST_F(RenewalRulesTest, TheEarlyStartDateDoesNotMakeACertificateDue) {
  const CertificateRef fresh = Issue(pair_, PlanValidity(*ca_, nullptr, kNow));
  EXPECT_FALSE(NeedsRenewal(*fresh, kNow + 240 * kDayS));
  EXPECT_TRUE(ShouldRenew(*ca_, *fresh, kNow + 320 * kDayS));
  EXPECT_TRUE(ShouldRenew(*ca_, *fresh, kNow + 1'100 * kDayS)) << "also after it has expired";
}

TEST_F(RenewalRulesTest, ACertificateFromTheFutureIsReplaced) {
  const CertificateRef future = Days(370, 1'200);
  ASSERT_TRUE(ShouldRenew(*ca_, *future, kNow));
  const CertificateRef next = Issue(pair_, PlanValidity(*ca_, future.get(), kNow));
  SOTTO_EXPECT_OK(CheckRenewal(*future, *next, false, kNow));
  EXPECT_THAT(CheckRenewal(*Days(-30, 800), *future, false, kNow), HasCode("RENEWAL_REFUSED"));
  EXPECT_FALSE(ShouldRenew(*ca_, *future, 0)) << "at this clock, the CA is not valid either";
}

TEST_F(RenewalRulesTest, NothingIsSignedThatWouldNotLastLonger) {
  const int64_t end = ca_->not_after_unix_s();
  EXPECT_FALSE(ShouldRenew(*ca_, *Issue(pair_, {kNow, end}), end - 100 * kDayS));
}

TEST_F(RenewalRulesTest, AFutureRenewalYieldsOnlyToAUsableConfiguredCertificate) {
  const CertificateRef future = Days(370, 1'200);
  EXPECT_FALSE(PrefersRenewed(*Days(-30, 800), *future, kNow));
  EXPECT_TRUE(PrefersRenewed(*Days(-30, 800), *future, kNow + 371 * kDayS));
  EXPECT_TRUE(PrefersRenewed(*Days(-900, -70), *future, kNow));
  const PemPair former = *CreateAuthority("edge", SigningKeyKind::kP256, kNow);
  EXPECT_TRUE(PrefersRenewed(*Issue(former, {kNow - kDayS, kNow + kDayS}), *future, kNow));
}

TEST_F(RenewalRulesTest, AnAdmissionFollowsTheEvictionAndTheLastAdmission) {
  EXPECT_EQ(PlanAdmissionMs(0, 0, 50'000), 50'000);
  EXPECT_GT(PlanAdmissionMs(90'000, 0, 50'000), 90'001);
  EXPECT_GT(PlanAdmissionMs(0, 90'000, 50'000), 90'001);
}

}  // namespace
}  // namespace sotto
