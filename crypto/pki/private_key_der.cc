#include <openssl/asn1.h>
#include <openssl/objects.h>

#include <array>
#include <memory>
#include <vector>

#include "crypto/concat_secret.h"
#include "crypto/pki/certificate_internal.h"
#include "crypto/pki/pem_text.h"
#include "crypto/pki/private_key_der_internal.h"
#include "gossip/base/bytes.h"

#ifndef OPENSSL_IS_BORINGSSL
#include <openssl/core_names.h>
#include <openssl/param_build.h>
#endif

namespace sotto::internal {
namespace {

using SecretBnPtr = std::unique_ptr<BIGNUM, OpenSslFree<BN_clear_free>>;

#ifdef OPENSSL_IS_BORINGSSL

// BoringSSL wipes all memory that it frees, so its own decoder reads every key.
EvpPkeyPtr ImportPrivateKey(std::string_view /*der*/) { return nullptr; }

#else

using ParamBuilderPtr = std::unique_ptr<OSSL_PARAM_BLD, OpenSslFree<OSSL_PARAM_BLD_free>>;

constexpr uint8_t kEcParametersTag = 0xa0;

// Removes the first value from `der`, and returns its content. If that value is invalid or has
// another tag, the result is empty and `der` stays as it is.
std::string_view TakeIfTagged(std::string_view* der, uint8_t tag) {
  if (!der->starts_with(static_cast<char>(tag))) return {};
  return TakeDerValue(der).content;
}

// Removes an object identifier from `der`. NID_undef if there is none, or if it is unknown.
int TakeNid(std::string_view* der) {
  const uint8_t* start = BytesOf(*der).data();
  if (TakeIfTagged(der, kDerOid).empty()) return NID_undef;
  const std::unique_ptr<ASN1_OBJECT, OpenSslFree<ASN1_OBJECT_free>> object(
      d2i_ASN1_OBJECT(nullptr, &start, BytesOf(*der).data() - start));
  return OBJ_obj2nid(object.get());
}

// OpenSSL also wipes the copies that it makes of a number with the flag "secure".
SecretBnPtr SecretNumberOf(std::string_view bytes) {
  SecretBnPtr number(bytes.empty() ? nullptr : BN_secure_new());
  const bool is_read = number && BN_bin2bn(BytesOf(bytes).data(), static_cast<int>(bytes.size()),
                                           number.get()) != nullptr;
  return is_read ? std::move(number) : nullptr;
}

EvpPkeyPtr KeyFromParams(const char* type, OSSL_PARAM_BLD* builder) {
  const std::unique_ptr<OSSL_PARAM, OpenSslFree<OSSL_PARAM_free>> params(
      OSSL_PARAM_BLD_to_param(builder));
  const EvpPkeyCtxPtr context(EVP_PKEY_CTX_new_from_name(nullptr, type, nullptr));
  EVP_PKEY* key = nullptr;
  const bool is_made = params && context && EVP_PKEY_fromdata_init(context.get()) == 1 &&
                       EVP_PKEY_fromdata(context.get(), &key, EVP_PKEY_KEYPAIR, params.get()) == 1;
  return EvpPkeyPtr(is_made ? key : nullptr);
}

// ECPrivateKey of RFC 5915. `curve` applies if the key names none.
EvpPkeyPtr ImportEcKey(std::string_view der, int curve) {
  std::string_view fields = TakeIfTagged(&der, kDerSequence);
  TakeIfTagged(&fields, kDerInteger);  // the version
  const SecretBnPtr scalar = SecretNumberOf(TakeIfTagged(&fields, kDerOctetString));
  if (std::string_view named = TakeIfTagged(&fields, kEcParametersTag); !named.empty()) {
    curve = TakeNid(&named);
  }
  const std::unique_ptr<EC_GROUP, OpenSslFree<EC_GROUP_free>> group(
      EC_GROUP_new_by_curve_name(curve));
  if (!scalar || !group) return nullptr;

  // The public key is optional in the file, so it is computed.
  const std::unique_ptr<EC_POINT, OpenSslFree<EC_POINT_free>> point(EC_POINT_new(group.get()));
  BN_set_flags(scalar.get(), BN_FLG_CONSTTIME);
  if (!point ||
      EC_POINT_mul(group.get(), point.get(), scalar.get(), nullptr, nullptr, nullptr) != 1) {
    return nullptr;
  }
  std::array<uint8_t, 256> octets = {};
  const size_t size = EC_POINT_point2oct(group.get(), point.get(), POINT_CONVERSION_UNCOMPRESSED,
                                         octets.data(), octets.size(), nullptr);
  const ParamBuilderPtr builder(OSSL_PARAM_BLD_new());
  const bool is_built =
      size > 0 && builder &&
      OSSL_PARAM_BLD_push_utf8_string(builder.get(), OSSL_PKEY_PARAM_GROUP_NAME, OBJ_nid2sn(curve),
                                      0) == 1 &&
      OSSL_PARAM_BLD_push_octet_string(builder.get(), OSSL_PKEY_PARAM_PUB_KEY, octets.data(),
                                       size) == 1 &&
      OSSL_PARAM_BLD_push_BN(builder.get(), OSSL_PKEY_PARAM_PRIV_KEY, scalar.get()) == 1;
  return is_built ? KeyFromParams("EC", builder.get()) : nullptr;
}

// RSAPrivateKey of RFC 8017.
EvpPkeyPtr ImportRsaKey(std::string_view der) {
  std::string_view fields = TakeIfTagged(&der, kDerSequence);
  TakeIfTagged(&fields, kDerInteger);  // the version
  const ParamBuilderPtr builder(OSSL_PARAM_BLD_new());
  std::vector<SecretBnPtr> numbers;  // the builder borrows them
  for (const char* name :
       {OSSL_PKEY_PARAM_RSA_N, OSSL_PKEY_PARAM_RSA_E, OSSL_PKEY_PARAM_RSA_D,
        OSSL_PKEY_PARAM_RSA_FACTOR1, OSSL_PKEY_PARAM_RSA_FACTOR2, OSSL_PKEY_PARAM_RSA_EXPONENT1,
        OSSL_PKEY_PARAM_RSA_EXPONENT2, OSSL_PKEY_PARAM_RSA_COEFFICIENT1}) {
    numbers.push_back(SecretNumberOf(TakeIfTagged(&fields, kDerInteger)));
    if (!builder || !numbers.back() ||
        OSSL_PARAM_BLD_push_BN(builder.get(), name, numbers.back().get()) != 1) {
      return nullptr;
    }
  }
  const bool has_more_primes = !fields.empty();
  return has_more_primes ? nullptr : KeyFromParams("RSA", builder.get());
}

// CurvePrivateKey of RFC 8410.
EvpPkeyPtr ImportEd25519Key(std::string_view der) {
  const std::string_view seed = TakeIfTagged(&der, kDerOctetString);
  if (seed.empty()) return nullptr;
  return EvpPkeyPtr(
      EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, nullptr, BytesOf(seed).data(), seed.size()));
}

EvpPkeyPtr ImportPrivateKey(std::string_view der) {
  std::string_view rest = der;
  std::string_view fields = TakeIfTagged(&rest, kDerSequence);
  if (TakeIfTagged(&fields, kDerInteger).empty()) return nullptr;
  std::string_view algorithm = TakeIfTagged(&fields, kDerSequence);
  const std::string_view key = TakeIfTagged(&fields, kDerOctetString);
  const bool is_pkcs8 = !algorithm.empty();
  if (!is_pkcs8) return key.empty() ? ImportRsaKey(der) : ImportEcKey(der, NID_undef);
  switch (TakeNid(&algorithm)) {
    case NID_X9_62_id_ecPublicKey:
      return ImportEcKey(key, TakeNid(&algorithm));
    case NID_rsaEncryption:
      return ImportRsaKey(key);
    case NID_ED25519:
      return ImportEd25519Key(key);
    default:
      return nullptr;
  }
}

#endif

// The DER that precedes the 32 private bytes in PKCS #8, and for P-256 also the public key.
constexpr auto kEd25519Header =
    std::to_array<uint8_t>({0x30, 0x2e, 0x02, 0x01, 0x00, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70,
                            0x04, 0x22, 0x04, 0x20});
constexpr auto kP256Header = std::to_array<uint8_t>(
    {0x30, 0x81, 0x87, 0x02, 0x01, 0x00, 0x30, 0x13, 0x06, 0x07, 0x2a, 0x86,
     0x48, 0xce, 0x3d, 0x02, 0x01, 0x06, 0x08, 0x2a, 0x86, 0x48, 0xce, 0x3d,
     0x03, 0x01, 0x07, 0x04, 0x6d, 0x30, 0x6b, 0x02, 0x01, 0x01, 0x04, 0x20});
constexpr auto kP256PointHeader = std::to_array<uint8_t>({0xa1, 0x44, 0x03, 0x42, 0x00});
constexpr size_t kPkcs8PointBytes = 65;

}  // namespace

EvpPkeyPtr DecodePrivateKey(std::string_view der) {
  if (EvpPkeyPtr key = ImportPrivateKey(der)) return key;
  const uint8_t* at = BytesOf(der).data();
  // NOLINTNEXTLINE(runtime/int): OpenSSL's type
  return EvpPkeyPtr(d2i_AutoPrivateKey(nullptr, &at, static_cast<long>(der.size())));
}

SecretBytes RawPrivateKeyOf(EVP_PKEY* key) {
  size_t size = 32;
  SecretBytes raw(size);
  uint8_t* const out = raw.mutable_view().data();
  const SecretBnPtr scalar(IsP256(key) ? PrivateScalarOf(key) : nullptr);
  const bool is_read = scalar
                           ? BN_bn2binpad(scalar.get(), out, static_cast<int>(size)) > 0
                           : IsEd25519(key) && EVP_PKEY_get_raw_private_key(key, out, &size) == 1;
  return is_read ? std::move(raw) : SecretBytes();
}

SecretBytes EncodePrivateKey(EVP_PKEY* key) {
  const SecretBytes raw = RawPrivateKeyOf(key);
  if (raw.empty()) return {};
  if (IsEd25519(key)) return ConcatSecret({kEd25519Header, raw.view()});
  std::array<uint8_t, kPkcs8PointBytes> point = {};
  uint8_t* at = point.data();
  if (i2d_PublicKey(key, nullptr) != kPkcs8PointBytes || i2d_PublicKey(key, &at) <= 0) return {};
  return ConcatSecret({kP256Header, raw.view(), kP256PointHeader, point});
}

}  // namespace sotto::internal
