#include "tests/sim/agent/cached_openssl.h"

#include <openssl/core_names.h>
#include <openssl/evp.h>
#include <openssl/rand.h>
#include <openssl/x509.h>
#include <sys/random.h>

#include <array>
#include <map>
#include <string>
#include <tuple>

#include "crypto/openssl_internal.h"
#include "crypto/pki/certificate_internal.h"
#include "gossip/base/check.h"

namespace sotto::agent_sim {
namespace {

using Byte = const unsigned char;

struct OpenSslResults {
  std::map<std::string, internal::X509Ptr> certificates;
  std::map<std::string, internal::EvpPkeyPtr> keys;
  // By public key, signature and text.
  std::map<std::tuple<std::string, std::string, std::string>, int> signatures;
};

// Never destroyed, because OpenSSL may shut down first.
OpenSslResults& Cached() {
  static auto* const results = new OpenSslResults();
  return *results;
}

std::string TextOf(Byte* bytes, size_t size) {
  return {reinterpret_cast<const char*>(bytes), size};
}

template <typename Pointer>
auto* ParseOnce(std::map<std::string, Pointer>& cache, Byte** in, long size, auto parse,
                auto add_reference) {
  Byte* const end = *in + size;
  Pointer& parsed = cache[TextOf(*in, static_cast<size_t>(size))];
  if (parsed == nullptr) parsed.reset(parse());
  if (parsed != nullptr) add_reference(parsed.get());
  *in = end;
  return parsed.get();
}

}  // namespace

void ResetOpenSsl() {
  Cached() = {};
  static RAND_METHOD method{};
  method.bytes = [](unsigned char* out, int size) {
    return static_cast<int>(getrandom(out, static_cast<size_t>(size), 0) == size);
  };
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"
  RAND_set_rand_method(&method);
#pragma GCC diagnostic pop
}

// NOLINTBEGIN(bugprone-reserved-identifier,readability-identifier-naming): the linker's names
extern "C" {
decltype(d2i_X509) __real_d2i_X509;
decltype(d2i_PrivateKey) __real_d2i_PrivateKey;
decltype(EVP_DigestVerify) __real_EVP_DigestVerify;

X509* __wrap_d2i_X509(X509** out, Byte** in, long size) {
  const auto parse = [&] { return __real_d2i_X509(out, in, size); };
  return ParseOnce(Cached().certificates, in, size, parse, X509_up_ref);
}

EVP_PKEY* __wrap_d2i_PrivateKey(int kind, EVP_PKEY** out, Byte** in, long size) {
  const auto parse = [&] { return __real_d2i_PrivateKey(kind, out, in, size); };
  return ParseOnce(Cached().keys, in, size, parse, EVP_PKEY_up_ref);
}

int __wrap_EVP_DigestVerify(EVP_MD_CTX* context, Byte* signature, size_t signature_size, Byte* text,
                            size_t size) {
  EVP_PKEY* const key = EVP_PKEY_CTX_get0_pkey(EVP_MD_CTX_get_pkey_ctx(context));
  std::array<unsigned char, 65> point{};  // a P-256 key has this size
  size_t point_size = 0;
  SOTTO_CHECK(EVP_PKEY_get_octet_string_param(key, OSSL_PKEY_PARAM_PUB_KEY, point.data(),
                                              point.size(), &point_size) == 1);
  const auto [verdict, is_new] = Cached().signatures.try_emplace(
      {TextOf(point.data(), point_size), TextOf(signature, signature_size), TextOf(text, size)});
  if (is_new)
    verdict->second = __real_EVP_DigestVerify(context, signature, signature_size, text, size);
  return verdict->second;
}
}
// NOLINTEND(bugprone-reserved-identifier,readability-identifier-naming)

}  // namespace sotto::agent_sim
