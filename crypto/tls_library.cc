#include <openssl/rsa.h>

#include <algorithm>
#include <limits>

#include "absl/strings/str_cat.h"
#include "crypto/openssl_internal.h"
#include "crypto/tls_library_internal.h"

#ifndef OPENSSL_IS_BORINGSSL
#include <openssl/core_names.h>
#endif

namespace sotto::internal {

EVP_PKEY* GenerateKey(int type, int size) {
  const EvpPkeyCtxPtr context(EVP_PKEY_CTX_new_id(type, nullptr));
  EVP_PKEY* key = nullptr;
  const bool is_ready =
      context && EVP_PKEY_keygen_init(context.get()) == 1 &&
      (type != EVP_PKEY_EC || EVP_PKEY_CTX_set_ec_paramgen_curve_nid(context.get(), size) == 1) &&
      (type != EVP_PKEY_RSA || EVP_PKEY_CTX_set_rsa_keygen_bits(context.get(), size) == 1);
  return is_ready && EVP_PKEY_keygen(context.get(), &key) == 1 ? key : nullptr;
}

#ifdef OPENSSL_IS_BORINGSSL

namespace {

int ClampedSize(size_t size) {
  return static_cast<int>(std::min<size_t>(size, std::numeric_limits<int>::max()));
}

int Counted(int result, size_t* count) {
  *count = static_cast<size_t>(std::max(result, 0));
  return std::min(result, 1);
}

}  // namespace

const EVP_CIPHER* AesGcm(int bits) {
  return bits == 128 ? EVP_aes_128_gcm() : bits == 192 ? EVP_aes_192_gcm() : EVP_aes_256_gcm();
}

const EVP_MD* Sha256Digest() { return EVP_sha256(); }

const char* KeyTypeOf(const EVP_PKEY* key) {
  return EVP_PKEY_id(key) == EVP_PKEY_RSA ? "RSA" : OBJ_nid2sn(EVP_PKEY_id(key));
}

std::string CurveOf(const EVP_PKEY* key) {
  const EC_KEY* ec = EVP_PKEY_get0_EC_KEY(key);
  return ec == nullptr ? "" : OBJ_nid2sn(EC_GROUP_get_curve_name(EC_KEY_get0_group(ec)));
}

BIGNUM* PrivateScalarOf(const EVP_PKEY* key) {
  const EC_KEY* ec = EVP_PKEY_get0_EC_KEY(key);
  return ec == nullptr ? nullptr : BN_dup(EC_KEY_get0_private_key(ec));
}

bool SetAgreementPeer(EVP_PKEY_CTX* context, EVP_PKEY* peer) {
  return EVP_PKEY_derive_set_peer(context, peer) == 1;
}

BIO* NewSecretBio() { return BIO_new(BIO_s_mem()); }  // BoringSSL wipes all memory that it frees

bool IsInSecureHeap(const void*) { return false; }

int ReadTls(SSL* ssl, void* data, size_t size, size_t* count) {
  return Counted(SSL_read(ssl, data, ClampedSize(size)), count);
}

int WriteTls(SSL* ssl, const void* data, size_t size, size_t* count) {
  *count = 0;
  return size == 0 ? 1 : Counted(SSL_write(ssl, data, ClampedSize(size)), count);
}

const char* GroupOf(SSL* ssl) { return SSL_get_curve_name(SSL_get_curve_id(ssl)); }

#else

const EVP_CIPHER* AesGcm(int bits) {
  return EVP_CIPHER_fetch(nullptr, absl::StrCat("AES-", bits, "-GCM").c_str(), nullptr);
}

const EVP_MD* Sha256Digest() { return EVP_MD_fetch(nullptr, "SHA256", nullptr); }

const char* KeyTypeOf(const EVP_PKEY* key) { return EVP_PKEY_get0_type_name(key); }

std::string CurveOf(const EVP_PKEY* key) {
  char group[32] = {};
  size_t size = 0;
  return EVP_PKEY_get_group_name(key, group, sizeof group, &size) == 1 ? group : "";
}

BIGNUM* PrivateScalarOf(const EVP_PKEY* key) {
  BIGNUM* read = nullptr;
  return EVP_PKEY_get_bn_param(key, OSSL_PKEY_PARAM_PRIV_KEY, &read) == 1 ? read : nullptr;
}

bool SetAgreementPeer(EVP_PKEY_CTX* context, EVP_PKEY* peer) {
  return EVP_PKEY_derive_set_peer_ex(context, peer, 0) == 1;
}

BIO* NewSecretBio() { return BIO_new(BIO_s_secmem()); }

bool IsInSecureHeap(const void* data) { return CRYPTO_secure_allocated(data) == 1; }

int ReadTls(SSL* ssl, void* data, size_t size, size_t* count) {
  return SSL_read_ex(ssl, data, size, count);
}

int WriteTls(SSL* ssl, const void* data, size_t size, size_t* count) {
  return SSL_write_ex(ssl, data, size, count);
}

const char* GroupOf(SSL* ssl) {
  const int id = static_cast<int>(SSL_get_negotiated_group(ssl));
  // A hybrid group has no object id.
  return (id & TLSEXT_nid_unknown) != 0 ? SSL_group_to_name(ssl, id) : OBJ_nid2sn(id);
}

#endif

}  // namespace sotto::internal
