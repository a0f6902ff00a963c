#include "crypto/pki/ca_rotation.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "crypto/pki/certificate_internal.h"
#include "crypto/pki/removal.h"
#include "crypto/pki/validity.h"
#include "gossip/base/bytes.h"
#include "sotto/coded_error.h"
#include "tests/support/test_pki.h"

namespace sotto {
namespace {

constexpr char kCluster[] = "edge-prod";
constexpr int64_t kNow = 1'800'000'000;
constexpr int64_t kYear = 365 * 86'400LL;

// A member's trust, which changes as in a running node.
struct Host {
  explicit Host(std::string pem, const std::string& record = "") : configured(std::move(pem)) {
    trust = TrustStore::Create(configured, "", kCluster, 1, nullptr, record).value();
  }
  void Learn(const std::string& lines) {
    for (int pass = 0; pass < 2; ++pass) {
      ClusterRecord known = trust->record();
      known.Merge(lines, kCluster, trust->authorities());
      *this = Host(configured, Text() + known.Text());
    }
  }
  std::string Text() const { return trust->record().Text(); }
  uint64_t Digest() const { return trust->record().Digest(); }

  std::string configured;
  TrustStoreRef trust;
};

class CaRotationTest : public ::testing::Test {
 protected:
  PemPair Introduce(Host* host, const PemPair& by) const {
    PemPair next = CreateSuccessor(*host->trust, kNow).value();
    host->Learn(SignSuccession(*Use(by), *host->trust, *Use(next)->certificate()).value());
    return next;
  }
  void Finish(Host* host, const PemPair& ca) const {
    host->Learn(SignRecordAgain(*Use(ca), *host->trust).value());
    host->Learn(SignRetirement(*Use(ca), *host->trust).value());
  }
  std::string Verdict(const Host& host, const PemPair& ca,
                      const std::vector<CertificateRef>& chain = {}) const {
    const CredentialsRef node = Use(IssueCertificate(ca, pki_.Request("gw-1")).value());
    return ErrorCode(
        host.trust->Verify(*node->certificate(), chain, CertificateRole::kNode, kNow).status());
  }
  CredentialsRef Use(const PemPair& pair) const { return pki_.Use(pair); }

  const TestPki pki_{kCluster, kNow};
  const PemPair& a_ = pki_.authority();
  Host host_{pki_.ca_pem()};
};

TEST_F(CaRotationTest, TrustsBothCasUntilTheRetirement) {
  const PemPair b = Introduce(&host_, a_);
  EXPECT_TRUE(IsRotatingCa(*host_.trust));
  EXPECT_EQ(Verdict(host_, a_), "");
  EXPECT_EQ(Verdict(host_, b), "");
  Finish(&host_, b);
  const Host restarted(pki_.ca_pem(), host_.Text());
  EXPECT_FALSE(IsRotatingCa(*restarted.trust));
  EXPECT_EQ(Verdict(restarted, a_), "CERT_UNTRUSTED");
  EXPECT_EQ(Verdict(restarted, b), "");
}

TEST_F(CaRotationTest, AHostThatMissedTheStartAcceptsTheCrossCertificate) {
  const Host away = host_;
  const PemPair b = Introduce(&host_, a_);
  const std::string der = host_.trust->record().Entries("ca-cross").at(0).value;
  const CertificateRef cross =
      Certificate::FromDer({reinterpret_cast<const uint8_t*>(der.data()), der.size()}).value();
  EXPECT_EQ(Verdict(away, b), "CERT_UNTRUSTED");
  EXPECT_EQ(Verdict(away, b, {cross}), "");
}

// OpenSSL 4.0.0 to 4.0.2 need the serial numbers.
TEST_F(CaRotationTest, CrossCertificatesNameTheSerialOfTheirCaAndFormAChain) {
  const Host away = host_;
  const PemPair c = Introduce(&host_, Introduce(&host_, a_));
  std::vector<CertificateRef> chain;
  for (const RecordEntry& entry : host_.trust->record().Entries("ca-cross")) {
    chain.push_back(Certificate::FromDer(internal::BytesOf(entry.value)).value());
    EXPECT_NE(X509_get0_authority_serial(chain.back()->native().x509.get()), nullptr);
  }
  EXPECT_EQ(Verdict(away, c, chain), "");
}

TEST_F(CaRotationTest, EvictionsAndEntriesKeepTheirContent) {
  const Removal removal{"gw-6", 77, 5, true};
  host_.Learn(SignEviction(*Use(a_), kCluster, "gw-6", 77).value() +
              SignRecordEntry(*Use(a_), kCluster, EntryFor(removal, {})).value());
  const PemPair b = Introduce(&host_, a_);
  Host other = host_;
  // Two issuers sign the same lines, and the members agree on one signature for each.
  const uint64_t before = host_.Digest();
  host_.Learn(SignRecordAgain(*Use(b), *host_.trust).value());
  other.Learn(SignRecordAgain(*Use(b), *other.trust).value());
  EXPECT_NE(host_.Digest(), before);
  host_.Learn(other.Text());
  other.Learn(host_.Text());
  EXPECT_EQ(host_.Digest(), other.Digest());
  EXPECT_EQ(SignRecordAgain(*Use(b), *host_.trust).value(), "");
  Finish(&host_, b);
  for (const Host& host : {host_, Host(b.certificate_pem, host_.Text())}) {
    EXPECT_EQ(host.trust->evictions().UntilMs("gw-6"), 77);
    EXPECT_EQ(Removals(host.trust->record()), std::vector{removal});
  }
}

TEST_F(CaRotationTest, ARetiredCaSignsNothing) {
  Host thief = host_;
  Finish(&host_, Introduce(&host_, a_));
  const PemPair evil = Introduce(&thief, a_);
  Finish(&thief, evil);
  const std::string before = host_.Text();
  host_.Learn(thief.Text() + SignEviction(*Use(a_), kCluster, "gw-1", 1).value());
  EXPECT_EQ(host_.Text(), before);
  EXPECT_EQ(Verdict(host_, evil), "CERT_UNTRUSTED");
}

TEST_F(CaRotationTest, HostsOfEveryAgeHaveTheSameDigest) {
  const PemPair b = Introduce(&host_, a_);
  Host during(a_.certificate_pem + b.certificate_pem, host_.Text());
  Finish(&host_, b);
  Host after(b.certificate_pem, host_.Text());
  const PemPair c = Introduce(&host_, b);
  for (const bool is_finished : {false, true}) {
    if (is_finished) Finish(&host_, c);
    for (Host* host : {&during, &after}) {
      host->Learn(host_.Text());
      EXPECT_EQ(host->Digest(), host_.Digest());
      EXPECT_TRUE(host->trust->record().Covers(host_.Text()));
      EXPECT_EQ(host->trust->authorities().size(), is_finished ? 1u : 2u);
      EXPECT_EQ(Verdict(*host, c), "");
    }
  }
}

TEST_F(CaRotationTest, ConcurrentRotationsAgreeOnOneCa) {
  Host other = host_;
  const PemPair b = Introduce(&host_, a_), c = Introduce(&other, a_);
  host_.Learn(other.Text());
  other.Learn(host_.Text());
  const std::string winner = ToPem(*NewestCa(*host_.trust));
  ASSERT_EQ(ToPem(*NewestCa(*other.trust)), winner);
  ASSERT_EQ(ToPem(*other.trust->authorities().back()), winner);
  Finish(&host_, winner == b.certificate_pem ? b : c);
  other.Learn(host_.Text());
  ASSERT_EQ(other.trust->authorities().size(), 1u);
  EXPECT_EQ(ToPem(*other.trust->authorities()[0]), winner);
  EXPECT_EQ(other.Digest(), host_.Digest());
}

TEST_F(CaRotationTest, ARotationThatStartedTooLateIsAbandoned) {
  Host late = host_;
  const PemPair c = Introduce(&late, a_), b = Introduce(&host_, a_);
  Finish(&host_, b);
  late.Learn(host_.Text());
  EXPECT_EQ(Verdict(late, c), "CERT_UNTRUSTED");
  EXPECT_EQ(Verdict(late, b), "");
  EXPECT_EQ(late.Digest(), host_.Digest());
}

TEST_F(CaRotationTest, ARestartedRotationSurvivesARestartOfTheNode) {
  const PemPair b = Introduce(&host_, a_), c = Introduce(&host_, b);
  Finish(&host_, c);
  const Host restarted(pki_.ca_pem(), host_.Text());
  ASSERT_EQ(restarted.trust->authorities().size(), 1u);
  EXPECT_EQ(Verdict(restarted, c), "");
}

TEST_F(CaRotationTest, AWrongClockStillGivesAValidNewestCa) {
  for (const int64_t clock : {kNow - kYear, kNow + kYear}) {
    const CertificateRef next = Use(CreateSuccessor(*host_.trust, clock).value())->certificate();
    EXPECT_GT(next->not_before_unix_s(), NewestCa(*host_.trust)->not_before_unix_s());
    EXPECT_LT(next->not_before_unix_s(), kNow);
    EXPECT_GT(next->not_after_unix_s(), kNow + 18 * kYear);
  }
}

TEST_F(CaRotationTest, ALockOutAppliesToOneRotation) {
  const PemPair b = Introduce(&host_, a_);
  host_.Learn(SignLockOut(*Use(a_), *host_.trust, "gw-3").value());
  EXPECT_TRUE(IsLockedOut(*host_.trust, "gw-3"));
  EXPECT_FALSE(IsLockedOut(*host_.trust, "gw-2"));
  Finish(&host_, b);
  Introduce(&host_, b);
  EXPECT_FALSE(IsLockedOut(*host_.trust, "gw-3"));
}

TEST(CaExpiry, IsAnnouncedThreeYearsAhead) {
  const std::vector<ValidityItem> items = {
      {ValidityKind::kNode, "O=edge", "O=edge", 0, 20 * kYear},
      {ValidityKind::kAuthority, "O=edge", "O=edge", 0, 20 * kYear}};
  EXPECT_TRUE(JudgeValidity(items, "gw-1", 16 * kYear).empty());
  const std::vector<ValidityFinding> found = JudgeValidity(items, "gw-1", 17 * kYear + 1);
  ASSERT_EQ(found.size(), 1u);
  EXPECT_EQ(found[0].code, "CA_EXPIRES_SOON");
  EXPECT_EQ(found[0].fix, "sotto ca rotate");
}

TEST(CaExpiry, AnExpiredRootCannotUseAPlannedRotation) {
  const std::vector<ValidityItem> items = {
      {ValidityKind::kNode, "O=edge", "O=edge", 0, 40 * kYear},
      {ValidityKind::kAuthority, "O=edge", "O=edge", 0, 20 * kYear}};
  const std::vector<ValidityFinding> found = JudgeValidity(items, "gw-1", 21 * kYear);
  ASSERT_EQ(found.size(), 1u);
  EXPECT_EQ(found[0].fix, "sotto ca rotate --compromised");
}

}  // namespace
}  // namespace sotto
