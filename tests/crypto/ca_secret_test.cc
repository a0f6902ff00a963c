// Secrets under the CA: the known answers of tests/vectors/make_protocol_vectors.py, and each way
// in which decryption must fail.
#include "crypto/pki/ca_secret.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "crypto/kek/kek_box.h"
#include "gossip/base/bytes.h"
#include "tests/crypto/vectors.h"
#include "tests/support/status_matchers.h"
#include "tests/support/test_pki.h"

namespace sotto {
namespace {

class CaSecretTest : public ::testing::Test {
 protected:
  void SetUp() override { ASSERT_EQ(vectors_.size(), 4U); }

  const std::vector<testing::VectorCase> vectors_ =
      testing::ReadVectors("protocol.txt", "ca-secret");
};

TEST_F(CaSecretTest, DecryptsTheVectors) {
  for (const testing::VectorCase& one : vectors_) {
    const auto secret =
        DecryptUnderCa(one.Text("ca_key"), one.Text("secret_hash"), one.Text("encrypted"));
    SOTTO_ASSERT_OK(secret);
    EXPECT_TRUE(*secret == SecretBytes(one["host_key"]));
  }
}

TEST_F(CaSecretTest, EncryptsUnderTheVectorsKeyWithANewNonce) {
  for (const testing::VectorCase& one : vectors_) {
    const std::string context = one.Text("secret_hash");
    const auto box = EncryptUnderCa(one.Text("ca_key"), context, one.Text("host_key"));
    SOTTO_ASSERT_OK(box);
    const KekRef key = Kek::Create(SecretBytes(one["box_key"])).value();
    const auto secret = OpenUnderKek(*key, KekUse::kTransfer, {context}, internal::BytesOf(*box));
    SOTTO_ASSERT_OK(secret);
    EXPECT_TRUE(*secret == SecretBytes(one["host_key"]));
    EXPECT_NE(EncryptUnderCa(one.Text("ca_key"), context, one.Text("host_key")).value(), *box);
  }
}

TEST_F(CaSecretTest, AnotherCaCannotDecrypt) {
  for (const SigningKeyKind kind : {SigningKeyKind::kP256, SigningKeyKind::kEd25519}) {
    const TestPki own("edge-prod", 0, kind), other("edge-prod", 0, kind);
    const std::string box = EncryptUnderCa(own.authority().key_pem, "token", "secret").value();
    SOTTO_EXPECT_OK(DecryptUnderCa(own.authority().key_pem, "token", box));
    EXPECT_THAT(DecryptUnderCa(other.authority().key_pem, "token", box), HasCode("KEK_MISMATCH"));
  }
}

TEST_F(CaSecretTest, AnotherContextOrAChangedBoxIsRejected) {
  const std::string key = vectors_[0].Text("ca_key");
  const std::string box = EncryptUnderCa(key, "token", "secret").value();
  EXPECT_THAT(DecryptUnderCa(key, "another token", box), HasCode("KEY_CORRUPT"));
  for (size_t i = 0; i < box.size(); ++i) {
    std::string changed = box;
    changed[i] ^= 1;
    EXPECT_FALSE(DecryptUnderCa(key, "token", changed).ok()) << i;
    EXPECT_THAT(DecryptUnderCa(key, "token", box.substr(0, i)), HasCode("KEY_CORRUPT")) << i;
  }
}

TEST_F(CaSecretTest, OnlyP256AndEd25519KeysAreAccepted) {
  for (const char* const kind : {"P-384", "RSA"}) {
    OddCertificate odd;
    odd.key = kind;
    EXPECT_THAT(EncryptUnderCa(TestPki().Make(odd).key_pem, "token", "secret"),
                HasCode("ISSUER_UNSUPPORTED"));
  }
  EXPECT_THAT(EncryptUnderCa("not a key", "token", "secret"), HasCode("KEY_FILE_UNREADABLE"));
}

}  // namespace
}  // namespace sotto
