#include "sotto/eviction.h"

#include <gtest/gtest.h>

#include <string>

#include "absl/strings/str_cat.h"
#include "crypto/pki/authority.h"
#include "sotto/certificate.h"
#include "tests/support/status_matchers.h"
#include "tests/support/test_pki.h"

namespace sotto {
namespace {

constexpr char kCluster[] = "edge-prod";
constexpr int64_t kNow = 1'800'000'000;
constexpr int64_t kThenMs = kNow * 1000;

class EvictionTest : public ::testing::Test {
 protected:
  EvictionTest() : pki_(kCluster, kNow) {}

  std::string Line(const std::string& name, int64_t until_ms) const {
    return SignWith(pki_.authority(), kCluster, name, until_ms);
  }
  static std::string SignWith(const PemPair& authority, const std::string& cluster,
                              const std::string& name, int64_t until_ms) {
    const auto pair = Credentials::FromPem(authority.certificate_pem, authority.key_pem);
    SOTTO_EXPECT_OK(pair);
    const auto line = SignEviction(**pair, cluster, name, until_ms);
    SOTTO_EXPECT_OK(line);
    return *line;
  }
  CertificateRef Admitted(const std::string& name, int64_t admitted_ms) const {
    IssueRequest request = pki_.Request(name);
    request.admitted_unix_ms = admitted_ms;
    return *Certificate::FromPem(pki_.Issue(request).certificate_pem);
  }
  absl::Status Judge(const Certificate& certificate, const std::string& evicted) const {
    const auto trust =
        TrustStore::Create(pki_.authority().certificate_pem, "", kCluster, 1, nullptr, evicted);
    SOTTO_EXPECT_OK(trust);
    return (*trust)->Verify(certificate, {}, CertificateRole::kNode, kNow).status();
  }
  bool Add(Evictions* to, const std::string& text) const {
    return to->Add(text, kCluster, authorities_);
  }

  const TestPki pki_;
  const std::vector<CertificateRef> authorities_ =
      *Certificate::AllFromPem(pki_.authority().certificate_pem);
};

TEST_F(EvictionTest, TheSerialEncodesTheAdmissionTime) {
  EXPECT_EQ(AdmittedMs(*Admitted("gw-2", kThenMs + 7)), kThenMs + 7);
  EXPECT_EQ(AdmittedMs(*pki_.Node("gw-2")->certificate()), 0);
  EXPECT_NE(Admitted("gw-2", kThenMs)->SerialHex(), Admitted("gw-2", kThenMs)->SerialHex());
}

TEST_F(EvictionTest, RevokesCertificatesAdmittedUpToTheEviction) {
  const std::string out = Line("gw-2", kThenMs);
  for (const int64_t admitted : {int64_t{0}, kThenMs - 1, kThenMs}) {
    EXPECT_THAT(Judge(*Admitted("gw-2", admitted), out), HasCode("CERT_REVOKED")) << admitted;
  }
  SOTTO_EXPECT_OK(Judge(*Admitted("gw-2", kThenMs + 1), out));
  SOTTO_EXPECT_OK(Judge(*Admitted("gw-1", 0), out));
}

TEST_F(EvictionTest, OnlyTheClustersCaCanEvict) {
  const PemPair other = *CreateAuthority(kCluster, SigningKeyKind::kP256, kNow);
  const PemPair member = pki_.Issue("gw-1");
  const std::string good = Line("gw-2", kThenMs);
  std::string moved = good;
  moved.replace(0, 4, "gw-3");
  std::string later = good;
  later.replace(later.find("000 "), 4, "001 ");
  Evictions known;
  for (const std::string& line :
       {SignWith(other, kCluster, "gw-2", kThenMs), SignWith(member, kCluster, "gw-2", kThenMs),
        SignWith(pki_.authority(), "edge-test", "gw-2", kThenMs), moved, later,
        std::string("gw-2 1800000000000 AAAA\n"), std::string("gw-2\n"), std::string("\n\n \n"),
        std::string("gw-2 -5 AAAA\n"), std::string(3'000, 'x')}) {
    EXPECT_FALSE(Add(&known, line)) << line;
  }
  EXPECT_EQ(known.size(), 0u);
  EXPECT_TRUE(Add(&known, absl::StrCat("junk\n", good)));
  EXPECT_EQ(known.UntilMs("gw-2"), kThenMs);
}

TEST_F(EvictionTest, PaddingInALineIsNotStored) {
  const std::string good = Line("gw-2", kThenMs);
  std::string padded = good;
  padded.insert(padded.size() - 5, std::string(3'000, '\t'));
  Evictions known;
  Add(&known, padded);
  Add(&known, good);
  EXPECT_EQ(known.Text(), good);
}

TEST_F(EvictionTest, MergingInBothDirectionsConverges) {
  const std::string a = Line("gw-2", kThenMs), b = Line("gw-3", kThenMs);
  const std::string again = Line("gw-2", kThenMs + 5);
  Evictions one, two;
  const uint64_t none = one.Digest();
  EXPECT_NE(none, 0u);
  EXPECT_TRUE(Add(&one, a + b));
  EXPECT_TRUE(Add(&two, again));
  EXPECT_NE(one.Digest(), two.Digest());
  EXPECT_FALSE(two.Covers(a + b));
  EXPECT_TRUE(two.Covers(a));
  EXPECT_FALSE(Add(&two, a)) << "an earlier one says nothing more";
  EXPECT_TRUE(Add(&one, two.Text()));
  EXPECT_TRUE(Add(&two, one.Text()));
  EXPECT_EQ(one.Digest(), two.Digest());
  EXPECT_EQ(one.Text(), two.Text());
  EXPECT_FALSE(one.Covers("")) << "which names nobody";
}

}  // namespace
}  // namespace sotto
