#include <openssl/err.h>
#include <openssl/ssl.h>

#include <cstdint>
#include <string>
#include <string_view>

#include "crypto/pki/tls_handshake_internal.h"

namespace sotto::internal {
namespace {

// A release links OpenSSL 3.5, but is compiled with the headers of 3.0. No setting here may
// therefore depend on the version of the headers.
constexpr std::string_view kClassicGroups = "X25519:P-256";
// For OpenSSL 3.5 and later. Each * sends a key share, so an older peer needs no extra round trip.
constexpr std::string_view kHybridGroups = "*X25519MLKEM768/*X25519:P-256";
// Versions before 3.2 ignore these bits.
constexpr uint64_t kNoCertificateCompression = uint64_t{3} << 32;
#ifdef SSL_OP_NO_RX_CERTIFICATE_COMPRESSION
static_assert(kNoCertificateCompression ==
              (SSL_OP_NO_TX_CERTIFICATE_COMPRESSION | SSL_OP_NO_RX_CERTIFICATE_COMPRESSION));
#endif

}  // namespace

void DisableCertificateCompression(SSL_CTX* context) {
  SSL_CTX_set_options(context, kNoCertificateCompression);
}

bool ConfigureHandshake(SSL_CTX* context) {
  // TLS 1.2 sends certificates, and so names, in clear text.
  if (SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION) != 1) return false;
  DisableCertificateCompression(context);
  for (const std::string_view list : {kHybridGroups, kClassicGroups}) {
    std::string groups(list);  // OpenSSL's macro casts away const
    ERR_clear_error();
    if (SSL_CTX_set1_groups_list(context, groups.data()) == 1) return true;
  }
  return false;
}

}  // namespace sotto::internal
