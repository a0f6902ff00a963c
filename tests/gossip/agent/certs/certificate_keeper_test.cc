// Tests when a node requests its next certificate, and which certificates it accepts.
#include "gossip/agent/certs/certificate_keeper.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <array>
#include <filesystem>
#include <memory>
#include <string>
#include <vector>

#include "crypto/pki/validity.h"
#include "gossip/agent/certs/renewed_pair.h"
#include "tests/support/read_file.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_dir.h"
#include "tests/support/test_pki.h"

namespace sotto {
namespace {

using ::testing::HasSubstr;

constexpr int64_t kDayS = 86'400;

class CertificateKeeperTest : public ::testing::Test {
 protected:
  CertificateKeeperTest() {
    PemPair pair = configured_;
    keeper_->SetConfigured(UseRenewedPair(folder_.path(), &pair));
  }

  std::unique_ptr<CertificateKeeper> Keeper(const std::string& state_dir) {
    return std::make_unique<CertificateKeeper>(
        "edge-prod", "gw-1", state_dir,
        [this](const LogRecord& record) { log_.push_back(FormatRecord(record)); });
  }
  std::string LastRecord() const { return log_.empty() ? "" : log_.back(); }
  PemPair Issue(int64_t from_day, int64_t to_day,
                SigningKeyKind kind = SigningKeyKind::kP256) const {
    IssueRequest request = pki_.Request("gw-1");
    request.kind = kind;
    request.not_before_unix_s = pki_.now() + from_day * kDayS;
    request.not_after_unix_s = pki_.now() + to_day * kDayS;
    return pki_.Issue(request);
  }
  static CertificateRef Read(const PemPair& pair) {
    return *Certificate::FromPem(pair.certificate_pem);
  }

  // Returns the DER certificate that `pki` signs for `request`, valid for `days` days.
  static std::string Sign(const TestPki& pki, const std::string& request, const std::string& name,
                          int64_t days) {
    IssueRequest issue = pki.Request(name);
    issue.not_after_unix_s = pki.now() + days * kDayS;
    const auto pem = SignCertificateRequest(pki.authority(), request, issue);
    SOTTO_EXPECT_OK(pem);
    return pem.ok() ? (*Certificate::FromPem(*pem))->der() : "";
  }

  // Returns the TLS material as the node passes it, without the private key.
  TlsMaterial Used(const std::string& crl = {}) const {
    return {pki_.ca_pem(), configured_.certificate_pem, "", crl};
  }

  const TestPki pki_;
  const TempDir folder_;
  const PemPair configured_ = Issue(-300, 30);  // long overdue for renewal
  const CertificateRef due_ = Read(configured_);
  std::vector<std::string> log_;
  std::unique_ptr<CertificateKeeper> keeper_ = Keeper(folder_.path());
};

TEST_F(CertificateKeeperTest, RenewalIsDueAfterAThirdOfTheLifeAndSpreadOut) {
  constexpr int64_t kLife = 240 * kDayS;
  std::array<int, 4> quarters{};
  for (int i = 0; i < 100; ++i) {
    const CertificateRef certificate = Read(Issue(-40, 200));
    const int64_t later = RenewalDueAt(*certificate) - certificate->not_before_unix_s() - kLife / 3;
    ASSERT_GE(later, 0);
    ASSERT_LT(later, kLife / 12);
    ++quarters[static_cast<size_t>(later / (kLife / 48))];
  }
  for (const int quarter : quarters) EXPECT_GT(quarter, 0);
}

TEST_F(CertificateKeeperTest, AVouchedMemberRequestsNothing) {
  const auto vouched =
      pki_.Use(pki_.Make({}))->Vouch({"edge-prod", CertificateRole::kNode, "gw-1"});
  EXPECT_EQ(keeper_->Request(*vouched.value()->certificate(), /*succeeds=*/true), "");
}

TEST_F(CertificateKeeperTest, AReloadedPairIsNotTakenForARenewal) {
  const PemPair next = Issue(-1, 30);
  keeper_->SetInUse(next.certificate_pem, next.key_pem, FingerprintOf(next));
  keeper_->Repair();
  EXPECT_FALSE(keeper_->UsesRenewed());
  EXPECT_EQ(LastRecord(), "");
}

TEST_F(CertificateKeeperTest, RequestsRenewalOnceItIsDue) {
  EXPECT_EQ(keeper_->Request(*Read(Issue(-99, 201)), false), "") << "a day before the third";
  const std::string request = keeper_->Request(*Read(Issue(-126, 174)), false);
  SOTTO_EXPECT_OK(PublicKeyOf(request));
  EXPECT_LE(request.size(), 1'000u);
  EXPECT_EQ(keeper_->Request(*due_, false), request) << "the same until it is answered";
  EXPECT_EQ(keeper_->Request(*Read(Issue(-300, -1)), false), request) << "past its end, too";
}

TEST_F(CertificateKeeperTest, AcceptsACertificateSignedForItsRequest) {
  for (const SigningKeyKind kind : {SigningKeyKind::kP256, SigningKeyKind::kEd25519}) {
    const PemPair configured = Issue(-300, 30, kind);
    PemPair pair = configured;
    const auto keeper = Keeper(folder_.path());
    keeper->SetConfigured(UseRenewedPair(folder_.path(), &pair));
    const std::string der = Sign(pki_, keeper->Request(*Read(configured), false), "gw-1", 700);
    TlsMaterial used = Used();
    used.cert_pem = configured.certificate_pem;
    const auto next = keeper->Take(der, used);
    ASSERT_TRUE(next.has_value());
    const auto credentials = Credentials::FromPem(next->cert_pem, next->key_pem);
    SOTTO_ASSERT_OK(credentials);
    EXPECT_EQ((*credentials)->certificate()->der(), der);
    EXPECT_EQ((*credentials)->certificate()->KeyText(), Read(configured)->KeyText());
    EXPECT_EQ(next->ca_pem, pki_.ca_pem());
    EXPECT_EQ(keeper->Request(*(*credentials)->certificate(), false), "");
    EXPECT_FALSE(keeper->Take(der, used).has_value()) << "it is answered";
    // Simulates a restart.
    pair = configured;
    UseRenewedPair(folder_.path(), &pair);
    EXPECT_EQ(pair.certificate_pem, next->cert_pem);
    EXPECT_EQ(pair.key_pem, next->key_pem);
  }
  EXPECT_TRUE(log_.empty());
}

TEST_F(CertificateKeeperTest, RejectsCertificatesThatPeersWouldReject) {
  const std::string request = keeper_->Request(*due_, false);
  const std::string of_another_key =
      *CreateCertificateRequest(*CreatePrivateKey(SigningKeyKind::kP256));
  const TestPki same_name("edge-prod"), other_cluster("elsewhere");
  const std::string good = Sign(pki_, request, "gw-1", 700);
  const std::string revoked =
      pki_.Revoke({(*Certificate::FromDer(
                        std::span(reinterpret_cast<const uint8_t*>(good.data()), good.size())))
                       ->SerialHex()},
                  pki_.now() - kDayS, 30 * kDayS);
  const struct {
    std::string what, offered, crl, code;
  } cases[] = {
      {"another name", Sign(pki_, request, "gw-2", 700), "", "RENEWAL_REFUSED"},
      {"another key", Sign(pki_, of_another_key, "gw-1", 700), "", "CERT_KEY_MISMATCH"},
      {"another authority", Sign(same_name, request, "gw-1", 700), "", "CERT_UNTRUSTED"},
      {"another cluster", Sign(other_cluster, request, "gw-1", 700), "", "CERT_UNTRUSTED"},
      {"revoked", good, revoked, "CERT_REVOKED"},
      {"the present one", due_->der(), "", "CERT_KEY_MISMATCH"},
      {"garbage", "junk", "", "CERT_UNREADABLE"},
      {"nothing", "", "", "CERT_UNREADABLE"},
  };
  for (const auto& one : cases) {
    log_.clear();
    EXPECT_FALSE(keeper_->Take(one.offered, Used(one.crl)).has_value()) << one.what;
    ASSERT_EQ(log_.size(), 1u) << one.what;
    EXPECT_THAT(log_.front(), HasSubstr("certificate_not_renewed code=" + one.code)) << one.what;
    EXPECT_EQ(ReadFile(folder_.File("renewed.pem")), "") << one.what;
    EXPECT_EQ(keeper_->Request(*due_, false), request) << one.what;
  }
  EXPECT_TRUE(keeper_->Take(good, Used()).has_value());
}

TEST_F(CertificateKeeperTest, IgnoresARepeatOfTheCertificateInUse) {
  const std::string der = Sign(pki_, keeper_->Request(*due_, false), "gw-1", 700);
  const TlsMaterial next = keeper_->Take(der, Used()).value();
  ASSERT_NE(keeper_->Request(*due_, false), "");  // the node has not loaded the new pair yet
  keeper_->SetInUse(next.cert_pem, next.key_pem);
  log_.clear();
  EXPECT_FALSE(keeper_->Take(der, next).has_value());
  EXPECT_TRUE(log_.empty());
}

TEST_F(CertificateKeeperTest, PausesRequestsIfTheCaOffersNoLaterExpiry) {
  for (const int64_t days : {29, 30}) {
    const auto keeper = Keeper(folder_.path());
    const std::string der = Sign(pki_, keeper->Request(*due_, false), "gw-1", days);
    EXPECT_FALSE(keeper->Take(der, Used()).has_value());
    EXPECT_THAT(LastRecord(), HasSubstr("RENEWAL_REFUSED"));
    EXPECT_EQ(ReadFile(folder_.File("renewed.pem")), "");
    EXPECT_EQ(keeper->Request(*due_, false), "") << "not with each round of the issuer's";
  }
}

TEST_F(CertificateKeeperTest, StoresTheCertificateBeforeCallingTheApplyCallback) {
  int applied = 0;
  keeper_->ApplyBy([&] {
    // The new certificate is already stored.
    PemPair pair = configured_;
    UseRenewedPair(folder_.path(), &pair);
    EXPECT_NE(pair.certificate_pem, configured_.certificate_pem);
    ++applied;
    return absl::UnavailableError("later");
  });
  const std::string der = Sign(pki_, keeper_->Request(*due_, false), "gw-1", 700);
  EXPECT_FALSE(keeper_->Take(der, Used()).has_value());
  EXPECT_EQ(applied, 1);
  ASSERT_EQ(log_.size(), 1u);
  EXPECT_THAT(log_.front(), HasSubstr("later"));
}

TEST_F(CertificateKeeperTest, ACertificateThatCannotBeStoredIsNotUsed) {
  const auto keeper = Keeper(folder_.File("missing"));
  const std::string request = keeper->Request(*due_, false);
  const std::string der = Sign(pki_, request, "gw-1", 700);
  EXPECT_FALSE(keeper->Take(der, Used()).has_value());
  EXPECT_THAT(LastRecord(), HasSubstr("FILE_MISSING"));
  EXPECT_EQ(keeper->Request(*due_, false), request) << "it may be brought again";
}

TEST_F(CertificateKeeperTest, ARenewalThatCouldNotBeWrittenIsKeptForRepair) {
  const std::string state_dir = folder_.File("missing");
  const auto keeper = Keeper(state_dir);
  keeper->SetInUse(configured_.certificate_pem, configured_.key_pem, FingerprintOf(configured_));
  int applied = 0;
  keeper->ApplyBy([&] {
    ++applied;
    return absl::OkStatus();
  });
  const std::string request = keeper->Request(*due_, false);
  const std::string der = Sign(pki_, request, "gw-1", 700);
  keeper->Take(der, Used());
  keeper->Repair();
  EXPECT_FALSE(keeper->Problem().ok());
  EXPECT_EQ(applied, 0);

  ASSERT_TRUE(std::filesystem::create_directory(state_dir));
  std::filesystem::permissions(state_dir, std::filesystem::perms::owner_all);
  keeper->Repair();
  EXPECT_TRUE(keeper->Problem().ok());
  EXPECT_EQ(applied, 1);
  PemPair pair = configured_;
  UseRenewedPair(state_dir, &pair);
  EXPECT_EQ(Certificate::FromPem(pair.certificate_pem).value()->der(), der);
  EXPECT_NE(keeper->Request(*due_, false), request) << "the request is answered";
}

}  // namespace
}  // namespace sotto
