// What a node announces about its CA key, and what members conclude from the record.
#include "gossip/agent/certs/issuer_health.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <fstream>
#include <string>
#include <vector>

#include "crypto/pki/removal.h"
#include "crypto/pki/validity.h"
#include "gossip/agent/certs/issuer_announcement.h"
#include "gossip/agent/certs/issuer_files.h"
#include "gossip/agent/certs/watched_certificates.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_dir.h"
#include "tests/support/test_pki.h"

namespace sotto {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

constexpr int64_t kDayS = 86'400;
constexpr char kCluster[] = "edge-prod";

class IssuerHealthTest : public ::testing::Test {
 protected:
  IssuerHealthTest() {
    facts_.members = {{"gw-1", {MemberState::kAlive, Admit("gw-1", 100), 3'600}},
                      {"gw-2", {MemberState::kAlive, Admit("gw-2", 100), 3'600}}};
    facts_.up_s = 3'600;
    facts_.now_unix_s = now_;
    Merge("");
  }
  CertificateRef Admit(const std::string& name, int64_t admitted_ms) const {
    IssueRequest request = pki_.Request(name);
    request.admitted_unix_ms = admitted_ms;
    request.not_before_unix_s = now_ - 30 * kDayS;
    request.not_after_unix_s = now_ + 800 * kDayS;
    return *Certificate::FromPem(IssueCertificate(authority_, request)->certificate_pem);
  }
  void Merge(const std::string& lines) {
    const std::string known = facts_.trust ? facts_.trust->record().Text() : "";
    facts_.trust =
        *TrustStore::Create(authority_.certificate_pem, "", kCluster, 1, nullptr, known + lines);
  }
  // One step of the daemon on gw-1. Returns whether it had anything to do.
  bool Announce(const Credentials* key) {
    const Announcement plan =
        *PlanAnnouncement(key, *facts_.members["gw-1"].certificate, *facts_.trust, withdrawal_);
    Merge(plan.lines);
    if (!plan.withdrawal.empty()) withdrawal_ = plan.withdrawal;
    return !plan.lines.empty() || !plan.withdrawal.empty();
  }
  std::vector<std::string> Codes() {
    facts_.contact = NextContact(facts_);
    std::vector<std::string> codes;
    for (const HealthNote& one : FindIssuerWarnings(facts_)) codes.push_back(one.code);
    return codes;
  }

  const TestPki pki_;
  const int64_t now_ = pki_.now();
  const PemPair authority_ = *CreateAuthority(kCluster, SigningKeyKind::kP256, now_);
  const CredentialsRef ca_ = *Credentials::FromPem(authority_.certificate_pem, authority_.key_pem);
  IssuerFacts facts_;
  std::string withdrawal_;
};

TEST_F(IssuerHealthTest, CertificatesAreReadAgainOnlyIfTheResultCanDiffer) {
  using ::testing::Key;
  Announce(ca_.get());
  const CertificateRef member = facts_.members["gw-2"].certificate;
  const int64_t due = RenewalDueAt(*member);
  WatchedCertificates watched;
  int reads = 0;
  const auto get = [&](uint64_t hash, int64_t now) {
    return watched.Get({hash, 0}, *facts_.trust, now, [&] {
      ++reads;
      return WatchedCertificates::ByMember{{"gw-2", member}};
    });
  };
  EXPECT_THAT(get(1, due - 9), ElementsAre(Key("gw-1")));
  EXPECT_THAT(get(1, due - 1), ElementsAre(Key("gw-1")));
  EXPECT_EQ(reads, 1);
  EXPECT_THAT(get(1, due), ElementsAre(Key("gw-1"), Key("gw-2")));
  EXPECT_THAT(get(1, now_), ElementsAre(Key("gw-1"))) << "the clock was set back";
  get(2, now_);
  EXPECT_EQ(reads, 4) << "a member changed";
  facts_.trust = *TrustStore::Create(authority_.certificate_pem, "", kCluster, 2);
  EXPECT_THAT(get(2, now_), IsEmpty());
  get(2, now_ + WatchedCertificates::kReuseMaxS);
  EXPECT_EQ(reads, 6);
}

TEST_F(IssuerHealthTest, AClusterThatNeverHadAnIssuerIsNotWarned) {
  EXPECT_FALSE(Announce(nullptr));
  facts_.now_unix_s += 700 * kDayS;
  EXPECT_THAT(Codes(), IsEmpty());
  facts_.was_renewed = true;
  EXPECT_THAT(Codes(), ElementsAre("RENEWAL_OVERDUE"));
}

TEST_F(IssuerHealthTest, ANodeWithdrawsItsEntryWithoutTheKey) {
  for (int i = 0; i < 2; ++i) {
    EXPECT_TRUE(Announce(ca_.get()));
    EXPECT_FALSE(Announce(ca_.get()));
    EXPECT_THAT(Codes(), IsEmpty());
    EXPECT_TRUE(Announce(nullptr));
    EXPECT_FALSE(Announce(nullptr));
    EXPECT_THAT(Codes(), ElementsAre("NO_ISSUER"));
  }
}

TEST_F(IssuerHealthTest, ForgettingTheLastIssuerWarnsAtOnceAndAfterARestart) {
  Announce(ca_.get());
  facts_.members["gw-1"].state = MemberState::kForgotten;
  EXPECT_THAT(Codes(), ElementsAre("NO_ISSUER"));
  facts_.members.erase("gw-1");
  facts_.up_s = 0;
  EXPECT_THAT(Codes(), ElementsAre("NO_ISSUER"));
  facts_.contact = {};
  EXPECT_THAT(Codes(), IsEmpty()) << "it may only be starting later";
  facts_.up_s = 10;
  EXPECT_THAT(Codes(), ElementsAre("NO_ISSUER"));
}

TEST_F(IssuerHealthTest, AnotherHostWithTheNameIsNoIssuer) {
  Announce(ca_.get());
  facts_.members["gw-1"].certificate = Admit("gw-1", 200);
  EXPECT_THAT(Codes(), ElementsAre("NO_ISSUER"));
}

TEST_F(IssuerHealthTest, AnAbsentIssuerWarnsWithinAWeekAlsoAfterAClockJump) {
  Announce(ca_.get());
  facts_.now_unix_s = now_ + 200 * kDayS;
  EXPECT_THAT(Codes(), IsEmpty());
  facts_.members["gw-1"].state = MemberState::kLeft;
  for (const int64_t day : {0, 2}) {
    facts_.now_unix_s = now_ + day * kDayS;
    EXPECT_THAT(Codes(), IsEmpty());
  }
  facts_.now_unix_s = now_ + 4 * kDayS;
  EXPECT_THAT(Codes(), ElementsAre("ISSUER_ABSENT"));
  facts_.members["gw-1"].state = MemberState::kAlive;
  EXPECT_THAT(Codes(), IsEmpty());
  facts_.now_unix_s = now_ + 323 * kDayS;
  EXPECT_THAT(Codes(), ElementsAre("RENEWAL_OVERDUE"));
  EXPECT_THAT(FindIssuerWarnings(facts_)[0].text, HasSubstr("gw-1, gw-2"));
}

TEST_F(IssuerHealthTest, TheCostCheckAndHealthAgreeOnWhoIsAnIssuer) {
  facts_.cluster = kCluster;
  ASSERT_TRUE(Announce(ca_.get()));
  EXPECT_THAT(FindOtherIssuers(facts_, "gw-2").live, ElementsAre("gw-1"));
  EXPECT_THAT(FindOtherIssuers(facts_, "gw-1").live, IsEmpty());
  facts_.members["gw-1"].state = MemberState::kSuspect;
  EXPECT_THAT(FindOtherIssuers(facts_, "gw-2").live, IsEmpty());
  EXPECT_THAT(FindOtherIssuers(facts_, "gw-2").suspect, ElementsAre("gw-1"));
  facts_.members["gw-1"].state = MemberState::kDead;
  EXPECT_THAT(FindOtherIssuers(facts_, "gw-2").down, ElementsAre("gw-1"));
  // A new host under the issuer's name does not have its key.
  facts_.members["gw-1"] = {MemberState::kAlive, Admit("gw-1", 200), 3'600};
  EXPECT_THAT(FindOtherIssuers(facts_, "gw-2").live, IsEmpty());
  ASSERT_THAT(Codes(), ElementsAre("NO_ISSUER"));
  EXPECT_THAT(FindIssuerWarnings(facts_)[0].text, HasSubstr("--recovery edge-prod.recovery`"));
}

TEST_F(IssuerHealthTest, AnEvictedIssuerWarnsUnlessItOnlyRejoinedWithItsKey) {
  Announce(ca_.get());
  Merge(*SignEviction(*ca_, kCluster, "gw-1", 150));
  EXPECT_THAT(Codes(), ElementsAre("EVICTED_ISSUER", "NO_ISSUER"));
  facts_.members["gw-1"].certificate = Admit("gw-1", 200);
  Announce(ca_.get());
  EXPECT_THAT(Codes(), IsEmpty());

  Merge(*SignEviction(*ca_, kCluster, "gw-1", 250) +
        *SignRecordEntry(*ca_, kCluster, EntryFor(Removal{"gw-1", 250, 1}, ClusterRecord())));
  facts_.members["gw-1"].certificate = Admit("gw-1", 300);
  Announce(ca_.get());
  EXPECT_THAT(Codes(), ElementsAre("EVICTED_ISSUER"));
}

TEST_F(IssuerHealthTest, APendingIssuerIsNamed) {
  Announce(ca_.get());
  const IssuerEntry next{"gw-2", 100, CaKeyId(*ca_->certificate()), IssuerState::kPending};
  Merge(*SignRecordEntry(*ca_, kCluster, EntryFor(next, facts_.trust->record())));
  facts_.members["gw-2"].state = MemberState::kDead;
  ASSERT_THAT(Codes(), ElementsAre("ISSUER_PENDING"));
  EXPECT_THAT(FindIssuerWarnings(facts_)[0].text, HasSubstr("gw-2 is down"));
}

TEST_F(IssuerHealthTest, APendingIssuerLooksForAnIssuerBeforeItReportsNone) {
  Announce(ca_.get());
  const IssuerEntry next{"gw-2", 100, CaKeyId(*ca_->certificate()), IssuerState::kPending};
  facts_.members.erase("gw-1");
  facts_.up_s = 1;
  EXPECT_THAT(ExplainPending(facts_, next), HasSubstr("looking for an issuer"));
  facts_.up_s = 60;
  EXPECT_THAT(ExplainPending(facts_, next), HasSubstr("If every copy of the key is lost"));
}

TEST_F(IssuerHealthTest, ADamagedContactFileCannotDelayTheWarning) {
  const TempDir folder;
  EXPECT_EQ(ReadIssuerContact(folder.path()), IssuerContact());
  SOTTO_ASSERT_OK(WriteIssuerContact(folder.path(), {now_, true}));
  EXPECT_EQ(ReadIssuerContact(folder.path()), (IssuerContact{now_, true}));
  std::ofstream(folder.File("issuer-contact"), std::ios::app) << "x";
  Announce(ca_.get());
  facts_.members["gw-1"].state = MemberState::kDead;
  facts_.contact = ReadIssuerContact(folder.path());
  EXPECT_THAT(Codes(), ElementsAre("ISSUER_ABSENT"));
}

}  // namespace
}  // namespace sotto
