// Tests which certificate and key a node uses at startup: the configured or the renewed pair.
#include "gossip/agent/certs/renewed_pair.h"

#include <gtest/gtest.h>
#include <sys/stat.h>

#include <fstream>
#include <string>

#include "tests/support/read_file.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_dir.h"
#include "tests/support/test_pki.h"

namespace sotto {
namespace {

class RenewedPairTest : public ::testing::Test {
 protected:
  // Returns the certificate that a starting node would use if `pair` were configured.
  std::string Used(PemPair pair) const {
    UseRenewedPair(folder_.path(), &pair);
    SOTTO_EXPECT_OK(Credentials::FromPem(pair.certificate_pem, pair.key_pem));
    return pair.certificate_pem;
  }
  void Keep() const {
    PemPair pair = configured_;
    SOTTO_ASSERT_OK(
        KeepRenewedPair(folder_.path(), UseRenewedPair(folder_.path(), &pair), renewed_));
  }

  const TestPki pki_;
  const TempDir folder_;
  const std::string path_ = folder_.File("renewed.pem");
  const PemPair configured_ = pki_.Issue("gw-1"), renewed_ = pki_.Issue("gw-1");
};

TEST_F(RenewedPairTest, ReplacesTheConfiguredPair) {
  EXPECT_EQ(Used(configured_), configured_.certificate_pem);
  Keep();
  PemPair pair = configured_;
  const std::string fingerprint = UseRenewedPair(folder_.path(), &pair);
  EXPECT_EQ(pair.certificate_pem, renewed_.certificate_pem);
  EXPECT_EQ(pair.key_pem, renewed_.key_pem);
  struct stat info{};
  ASSERT_EQ(stat(path_.c_str(), &info), 0);
  EXPECT_EQ(info.st_mode & 0777, 0600u);
  // A second renewal, with the configured pair unchanged.
  const PemPair next = pki_.Issue("gw-1");
  SOTTO_ASSERT_OK(KeepRenewedPair(folder_.path(), fingerprint, next));
  EXPECT_EQ(Used(configured_), next.certificate_pem);
}

TEST_F(RenewedPairTest, IncludesItsIntermediateCertificates) {
  OddCertificate odd;
  odd.is_ca = true;
  const PemPair root = pki_.Make(odd);
  odd.issuer = &root;
  const PemPair below = pki_.Make(odd);
  odd.is_ca = false;
  odd.issuer = &below;
  PemPair renewed = pki_.Make(odd);
  renewed.certificate_pem += below.certificate_pem;
  PemPair pair = configured_;
  SOTTO_ASSERT_OK(KeepRenewedPair(folder_.path(), UseRenewedPair(folder_.path(), &pair), renewed));
  EXPECT_EQ(Used(configured_), renewed.certificate_pem);
}

TEST_F(RenewedPairTest, IsIgnoredIfTheConfiguredPairChanges) {
  Keep();
  const PemPair put_there = pki_.Issue("gw-1");
  EXPECT_EQ(Used(put_there), put_there.certificate_pem);
  EXPECT_EQ(Used(configured_), renewed_.certificate_pem) << "and counts again with the old one";
}

TEST_F(RenewedPairTest, ACorruptFileIsIgnored) {
  Keep();
  const std::string whole = ReadFile(path_);
  const auto expect_passed_over = [&](const std::string& damaged, size_t at) {
    std::ofstream(path_, std::ios::binary | std::ios::trunc) << damaged;
    EXPECT_EQ(Used(configured_), configured_.certificate_pem) << at;
  };
  for (size_t size = 0; size < whole.size(); size += 31) {
    expect_passed_over(whole.substr(0, size), size);
  }
  for (size_t i = 0; i < whole.size(); i += 17) {
    std::string damaged = whole;
    damaged[i] = static_cast<char>(damaged[i] ^ 1);
    expect_passed_over(damaged, i);
  }
  expect_passed_over(std::string(60'000, '\n'), 0);
  expect_passed_over(whole + whole, 0);
  Keep();
  EXPECT_EQ(Used(configured_), renewed_.certificate_pem);
}

TEST_F(RenewedPairTest, AFileThatOtherUsersCanReadIsIgnored) {
  Keep();
  ASSERT_EQ(chmod(path_.c_str(), 0644), 0);
  EXPECT_EQ(Used(configured_), configured_.certificate_pem);
}

TEST_F(RenewedPairTest, IsNotUsedIfTheConfiguredPairIsInvalid) {
  Keep();
  for (const PemPair& broken : {PemPair{}, PemPair{"junk", "junk"},
                                PemPair{configured_.certificate_pem, renewed_.key_pem}}) {
    PemPair pair = broken;
    EXPECT_EQ(UseRenewedPair(folder_.path(), &pair), "");
    EXPECT_EQ(pair.certificate_pem, broken.certificate_pem);
    EXPECT_EQ(pair.key_pem, broken.key_pem);
  }
}

TEST_F(RenewedPairTest, ReportsAFailedWrite) {
  EXPECT_THAT(KeepRenewedPair(folder_.File("missing"), "", renewed_), HasCode("FILE_MISSING"));
}

}  // namespace
}  // namespace sotto
