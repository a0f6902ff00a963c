// The CA key reaches the one host that it is meant for.
#include "gossip/agent/certs/ca_key_transfer.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "tests/support/status_matchers.h"
#include "tests/support/test_pki.h"

namespace sotto {
namespace {

class CaKeyTransferTest : public ::testing::Test {
 protected:
  std::string Encrypt(const PemPair& authority) {
    return *EncryptCaKey(authority, *own_->certificate(), *receiver_.Offer(*own_));
  }

  const TestPki pki_, other_;
  const CredentialsRef own_ = pki_.Node("gw-1");
  const std::vector<CertificateRef> trusted_ = *Certificate::AllFromPem(pki_.ca_pem());
  CaKeyReceiver receiver_;
};

TEST_F(CaKeyTransferTest, DeliversTheKeyOnce) {
  PemPair authority = pki_.authority();
  authority.key_pem = authority.certificate_pem + authority.key_pem;
  const std::string encrypted = Encrypt(authority);
  EXPECT_LE(encrypted.size(), 400u);
  EXPECT_EQ(encrypted.find(pki_.authority().key_pem.substr(80, 16)), std::string::npos);
  const auto received = receiver_.Accept(encrypted, trusted_);
  SOTTO_ASSERT_OK(received);
  EXPECT_EQ(received->key_pem, pki_.authority().key_pem);
  EXPECT_EQ(received->certificate_pem, pki_.authority().certificate_pem);
  EXPECT_THAT(receiver_.Accept(encrypted, trusted_), HasCode("CA_KEY_REJECTED"));
}

TEST_F(CaKeyTransferTest, AnotherMemberCannotDecryptIt) {
  CaKeyReceiver bystander;
  SOTTO_ASSERT_OK(bystander.Offer(*pki_.Node("gw-2")));
  EXPECT_THAT(bystander.Accept(Encrypt(pki_.authority()), trusted_), HasCode("CA_KEY_REJECTED"));
}

TEST_F(CaKeyTransferTest, AnotherHostWithTheSameNameGetsNothing) {
  for (const std::string& offer : {*receiver_.Offer(*pki_.Node("gw-1")), std::string("short")}) {
    EXPECT_THAT(EncryptCaKey(pki_.authority(), *own_->certificate(), offer),
                HasCode("CA_KEY_REJECTED"));
  }
}

TEST_F(CaKeyTransferTest, RejectsDamagedAndUntrustedKeys) {
  EXPECT_THAT(receiver_.Accept(Encrypt(other_.authority()), trusted_), HasCode("CA_KEY_REJECTED"));
  const std::string whole = Encrypt(pki_.authority());
  for (size_t i = 0; i < whole.size(); i += 7) {
    std::string damaged = whole;
    damaged[i] = static_cast<char>(damaged[i] ^ 1);
    EXPECT_THAT(receiver_.Accept(damaged, trusted_), HasCode("CA_KEY_REJECTED")) << i;
    EXPECT_THAT(receiver_.Accept(whole.substr(0, i), trusted_), HasCode("CA_KEY_REJECTED")) << i;
  }
  SOTTO_EXPECT_OK(receiver_.Accept(whole, trusted_));
}

}  // namespace
}  // namespace sotto
