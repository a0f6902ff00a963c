// OpenSSL's own encoders are the reference for both directions.
#include <gtest/gtest.h>
#include <openssl/pem.h>

#include <algorithm>
#include <string>
#include <utility>

#include "crypto/pki/authority.h"
#include "crypto/pki/certificate_internal.h"
#include "crypto/pki/private_key_der_internal.h"
#include "crypto/pki/public_key_internal.h"
#include "gossip/base/bytes.h"

namespace sotto::internal {
namespace {

std::string DerWrittenBy(int (*write)(BIO*, EVP_PKEY*), EVP_PKEY* key) {
  const BioPtr bio(BIO_new(BIO_s_mem()));
  EXPECT_EQ(write(bio.get(), key), 1);
  char* data = nullptr;
  const auto size = BIO_get_mem_data(bio.get(), &data);
  return {data, static_cast<size_t>(size)};
}

std::string Pkcs8Of(EVP_PKEY* key) {
  return DerWrittenBy([](BIO* to, EVP_PKEY* of) { return i2d_PKCS8PrivateKeyInfo_bio(to, of); },
                      key);
}

// SEC 1 or PKCS #1
std::string TraditionalDerOf(EVP_PKEY* key) {
  return DerWrittenBy([](BIO* to, EVP_PKEY* of) { return i2d_PrivateKey_bio(to, of); }, key);
}

TEST(PrivateKeyDerTest, EachFormOfEachTypeGivesTheSameKey) {
  for (const auto& [type, size] :
       {std::pair(EVP_PKEY_EC, NID_X9_62_prime256v1), std::pair(EVP_PKEY_EC, NID_secp384r1),
        std::pair(EVP_PKEY_EC, NID_secp521r1), std::pair(EVP_PKEY_RSA, 2048),
        std::pair(EVP_PKEY_ED25519, 0), std::pair(EVP_PKEY_X25519, 0)}) {
    SCOPED_TRACE(::testing::Message() << OBJ_nid2sn(type) << " " << size);
    const EvpPkeyPtr key(GenerateKey(type, size));
    const std::string pkcs8 = Pkcs8Of(key.get());
    const bool has_other_form = type == EVP_PKEY_EC || type == EVP_PKEY_RSA;
    for (const std::string& der : {pkcs8, has_other_form ? TraditionalDerOf(key.get()) : pkcs8}) {
      const EvpPkeyPtr decoded = DecodePrivateKey(der);
      ASSERT_NE(decoded, nullptr);
      EXPECT_EQ(Pkcs8Of(decoded.get()), pkcs8);
    }
  }
}

TEST(PrivateKeyDerTest, TheEncodingIsThatOfTheLibrary) {
  // One P-256 key in 256 starts with a zero byte.
  for (int i = 0; i < 2000; ++i) {
    const EvpPkeyPtr key(i % 10 == 0 ? GenerateKey(EVP_PKEY_ED25519)
                                     : GenerateKey(EVP_PKEY_EC, NID_X9_62_prime256v1));
    ASSERT_TRUE(
        std::ranges::equal(EncodePrivateKey(key.get()).view(), BytesOf(Pkcs8Of(key.get()))));
  }
  const EvpPkeyPtr other(GenerateKey(EVP_PKEY_EC, NID_secp384r1));
  EXPECT_TRUE(EncodePrivateKey(other.get()).empty());
}

TEST(PrivateKeyDerTest, ATruncatedKeyIsRefused) {
  for (const auto& [type, size] : {std::pair(EVP_PKEY_EC, NID_X9_62_prime256v1),
                                   std::pair(EVP_PKEY_RSA, 2048), std::pair(EVP_PKEY_ED25519, 0)}) {
    const EvpPkeyPtr key(GenerateKey(type, size));
    const std::string der = Pkcs8Of(key.get());
    for (size_t kept = 0; kept < der.size(); kept += 1 + der.size() / 150) {
      EXPECT_EQ(DecodePrivateKey(der.substr(0, kept)), nullptr) << kept;
    }
  }
  ERR_clear_error();
}

TEST(PrivateKeyDerTest, AChangedByteNeverGivesAnotherSignerUnderTheSamePublicKey) {
  const EvpPkeyPtr key(GenerateKey(EVP_PKEY_EC, NID_X9_62_prime256v1));
  const std::string der = Pkcs8Of(key.get());
  for (size_t at = 0; at < der.size(); ++at) {
    std::string changed = der;
    changed[at] = static_cast<char>(~changed[at]);
    const EvpPkeyPtr decoded = DecodePrivateKey(changed);
    if (decoded == nullptr) continue;
    const absl::StatusOr<std::string> signature = SignNative(decoded.get(), "text");
    EXPECT_TRUE(signature.ok() && VerifyNative(decoded.get(), "text", *signature)) << at;
  }
  ERR_clear_error();
}

TEST(PrivateKeyDerTest, ACaKeyIsDecodedOnlyWhileItSigns) {
  const PemPair pair = CreateAuthority("edge", SigningKeyKind::kP256, 1'800'000'000).value();
  const CredentialsRef ca = Credentials::FromPem(pair.certificate_pem, pair.key_pem).value();
  EXPECT_TRUE(ca->certificate()->VerifySignature("text", ca->Sign("text").value()));
  EXPECT_EQ(ca->native().key, nullptr);
}

}  // namespace
}  // namespace sotto::internal
