// Tests what a CA in a node's state directory signs, and which records it keeps there.
#include "gossip/agent/certs/issuer.h"

#include <gtest/gtest.h>
#include <sys/stat.h>

#include <filesystem>
#include <fstream>
#include <iterator>
#include <string>
#include <thread>
#include <vector>

#include "gossip/base/clock.h"
#include "store/files/file_rules.h"
#include "tests/support/read_file.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_dir.h"
#include "tests/support/test_pki.h"

namespace sotto {
namespace {

constexpr int64_t kDayS = 86'400;

class IssuerTest : public ::testing::Test {
 protected:
  // Installs a CA that is valid from `from_day` to `to_day`, counted from now.
  void PutAuthority(int64_t from_day, int64_t to_day) {
    const auto pair = CreateAuthority("edge", SigningKeyKind::kP256,
                                      UnixSeconds() + from_day * kDayS + kBackdateS,
                                      (to_day - from_day) * kDayS - kBackdateS);
    SOTTO_ASSERT_OK(pair);
    SOTTO_ASSERT_OK(MakeFolders(folder_, 0700));
    SOTTO_ASSERT_OK(AtomicWrite(folder_ + "/ca.crt", pair->certificate_pem, 0644));
    SOTTO_ASSERT_OK(AtomicWrite(folder_ + "/ca.key", pair->key_pem, 0600));
  }
  static std::string NewRequest() {
    return *CreateCertificateRequest(*CreatePrivateKey(SigningKeyKind::kP256), "a session");
  }
  absl::StatusOr<CertificateRef> Sign(const std::string& name) const {
    return Sign(name, NewRequest());
  }
  absl::StatusOr<CertificateRef> Sign(const std::string& name, const std::string& request) const {
    const auto issuer = Issuer::Open(state_.path());
    SOTTO_EXPECT_OK(issuer);
    if (!issuer.ok()) return issuer.status();
    return issuer->Sign({"edge", CertificateRole::kNode, name}, request, "a session");
  }

  const TempDir state_;
  const std::string folder_ = AuthorityFolderIn(state_.path());
};

TEST_F(IssuerTest, NeverRenewsAVouchedMember) {
  PutAuthority(-100, 5'000);
  const TestPki pki;
  const CertificateIdentity member{"edge", CertificateRole::kNode, "gw-1"};
  const CredentialsRef company = pki.Use(pki.Make({.hosts = {"gw-1.example"}}));
  const std::string request = *CreateCertificateRequest(*CreatePrivateKey(SigningKeyKind::kP256));
  for (const CredentialsRef& present : {company, company->Vouch(member).value()}) {
    EXPECT_THAT(Issuer::Open(state_.path())->Renew(member, *present->certificate(), request),
                HasCode("RENEWAL_REFUSED"));
  }
}

TEST_F(IssuerTest, SignsFromTheStartOfTheCaForEightHundredDaysFromNow) {
  PutAuthority(-100, 5'000);
  const int64_t before = UnixSeconds();
  const auto certificate = Sign("gw-1");
  const int64_t after = UnixSeconds();
  SOTTO_ASSERT_OK(certificate);
  EXPECT_EQ((*certificate)->not_before_unix_s(),
            (*Certificate::FromPem(ReadFile(folder_ + "/ca.crt")))->not_before_unix_s());
  EXPECT_GE((*certificate)->not_after_unix_s(), before + 800 * kDayS);
  EXPECT_LE((*certificate)->not_after_unix_s(), after + 800 * kDayS);
  const auto trust = TrustStore::Create(ReadFile(folder_ + "/ca.crt"), "", "edge", 1);
  SOTTO_ASSERT_OK(trust);
  SOTTO_EXPECT_OK((*trust)->Verify(**certificate, {}, CertificateRole::kNode, after));
  EXPECT_EQ(ReadFile(folder_ + "/gw-1.crt"), ToPem(**certificate));
}

TEST_F(IssuerTest, NoCertificateOutlivesItsCa) {
  PutAuthority(-10, 100);
  const auto authority = Certificate::FromPem(ReadFile(folder_ + "/ca.crt"));
  SOTTO_ASSERT_OK(authority);
  const auto certificate = Sign("gw-1");
  SOTTO_ASSERT_OK(certificate);
  EXPECT_EQ((*certificate)->not_before_unix_s(), (*authority)->not_before_unix_s());
  EXPECT_EQ((*certificate)->not_after_unix_s(), (*authority)->not_after_unix_s());
}

TEST_F(IssuerTest, AnExpiredCaIsReported) {
  PutAuthority(-100, -1);
  EXPECT_THAT(Sign("gw-1"), HasCode("CERT_EXPIRED"));
  EXPECT_EQ(ReadFile(folder_ + "/gw-1.crt"), "");
}

TEST_F(IssuerTest, KeepsFormerCertificatesForRevocation) {
  PutAuthority(-100, 5'000);
  const auto first = Sign("gw-1");
  const auto second = Sign("gw-1");
  const auto third = Sign("gw-1");
  SOTTO_ASSERT_OK(third);
  EXPECT_EQ(ReadFile(folder_ + "/gw-1.crt"), ToPem(**third));
  for (const auto& former : {first, second}) {
    SOTTO_ASSERT_OK(former);
    EXPECT_EQ(ReadFile(folder_ + "/former/gw-1-" + (*former)->SerialHex() + ".crt"),
              ToPem(**former));
  }
  std::ofstream(folder_ + "/gw-1.crt") << "damaged";
  SOTTO_EXPECT_OK(Sign("gw-1"));
}

TEST_F(IssuerTest, ARepeatedRequestGetsTheSameCertificate) {
  PutAuthority(-100, 5'000);
  const std::string request = NewRequest();
  const auto first = Sign("gw-1", request);
  const auto second = Sign("gw-1", request);
  SOTTO_ASSERT_OK(first);
  SOTTO_ASSERT_OK(second);
  EXPECT_EQ((*first)->der(), (*second)->der());

  const PemPair authority{ReadFile(folder_ + "/ca.crt"), ReadFile(folder_ + "/ca.key")};
  const auto list =
      CreateRevocationList(authority, {(*first)->SerialHex()}, UnixSeconds(), 100 * kDayS);
  SOTTO_ASSERT_OK(list);
  std::ofstream(folder_ + "/ca.crl") << *list;
  EXPECT_THAT(Sign("gw-1", request), HasCode("CERT_REVOKED"));
  SOTTO_EXPECT_OK(Sign("gw-1"));
}

// This happens if a host was admitted while the clock was ahead.
TEST_F(IssuerTest, AHostAdmittedInTheFutureCanBeEvictedAndReplaced) {
  PutAuthority(-100, 5'000);
  const auto issuer = Issuer::Open(state_.path());
  SOTTO_ASSERT_OK(issuer);
  IssueRequest ahead;
  ahead.identity = {"edge", CertificateRole::kNode, "gw-1"};
  ahead.not_after_unix_s = UnixSeconds() + 1'200 * kDayS;
  ahead.admitted_unix_ms = UnixMillis() + 400 * kDayS * 1'000;
  std::ofstream(folder_ + "/gw-1.crt")
      << IssueCertificate(issuer->authority(), ahead)->certificate_pem;
  Evictions evictions;
  evictions.Add(*issuer->Evict(ahead.identity, 0), "edge",
                *Certificate::AllFromPem(issuer->authority().certificate_pem));
  EXPECT_GE(evictions.UntilMs("gw-1"), ahead.admitted_unix_ms);
  EXPECT_GT(AdmittedMs(**Sign("gw-1")), evictions.UntilMs("gw-1"));
}

// An unrecorded certificate could not be revoked by name.
TEST_F(IssuerTest, ConcurrentlySignedCertificatesAreAllRecorded) {
  PutAuthority(-100, 5'000);
  constexpr size_t kAtOnce = 12;
  std::vector<std::thread> threads;
  for (size_t i = 0; i < kAtOnce; ++i) {
    threads.emplace_back([this] { SOTTO_EXPECT_OK(Sign("gw-1")); });
  }
  for (std::thread& thread : threads) thread.join();
  const std::filesystem::directory_iterator former(folder_ + "/former");
  EXPECT_EQ(std::distance(begin(former), end(former)), kAtOnce - 1);
}

// ca.crt is the CA's certificate. A member named "ca" would overwrite it.
TEST_F(IssuerTest, AMemberCannotOverwriteTheCaCertificate) {
  PutAuthority(-100, 5'000);
  const std::string authority = ReadFile(folder_ + "/ca.crt");
  EXPECT_THAT(Sign("ca"), HasCode("MEMBER_NAME_INVALID"));
  EXPECT_EQ(ReadFile(folder_ + "/ca.crt"), authority);
  EXPECT_THAT(Sign("../gw-1"), HasCode("MEMBER_NAME_INVALID"));
  SOTTO_EXPECT_OK(Sign("ca.crt"));
  SOTTO_EXPECT_OK(Sign("CA"));
  EXPECT_EQ(ReadFile(folder_ + "/ca.crt"), authority);
}

TEST_F(IssuerTest, InvalidRequestsAndThoseOfOtherSessionsAreRefused) {
  PutAuthority(-100, 5'000);
  const auto issuer = Issuer::Open(state_.path());
  SOTTO_ASSERT_OK(issuer);
  const CertificateIdentity member{"edge", CertificateRole::kNode, "gw-1"};
  EXPECT_THAT(issuer->Sign(member, NewRequest(), "another session"), HasCode("REQUEST_INVALID"));
  EXPECT_THAT(issuer->Sign(member, "junk"), HasCode("REQUEST_INVALID"));
  EXPECT_EQ(ReadFile(folder_ + "/gw-1.crt"), "");
}

TEST_F(IssuerTest, OpenRequiresTheCaFilesAndAProtectedKey) {
  EXPECT_THAT(Issuer::Open(state_.path()), HasCode("FILE_MISSING"));
  PutAuthority(-100, 5'000);
  SOTTO_EXPECT_OK(Issuer::Open(state_.path()));
  ASSERT_EQ(chmod((folder_ + "/ca.key").c_str(), 0644), 0);
  EXPECT_THAT(Issuer::Open(state_.path()), HasCode("SECRET_READABLE"));
  ASSERT_EQ(chmod((folder_ + "/ca.key").c_str(), 0600), 0);
  ASSERT_EQ(remove((folder_ + "/ca.crt").c_str()), 0);
  EXPECT_THAT(Issuer::Open(state_.path()), HasCode("FILE_MISSING"));
}

}  // namespace
}  // namespace sotto
