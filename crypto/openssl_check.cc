#include "crypto/openssl_check.h"

#include <openssl/crypto.h>

#include "absl/strings/str_cat.h"
#include "gossip/base/error_codes.h"
#include "gossip/base/error_details.h"

namespace sotto {

absl::Status CheckLinkedOpenSsl() {
  constexpr unsigned kOpenSsl3 = 0x30000000;  // BoringSSL reports version 1.1.1
  if (OpenSSL_version_num() >= kOpenSsl3) return absl::OkStatus();
  return AdvisedError(
      absl::StatusCode::kFailedPrecondition, codes::kCryptoFailed,
      absl::StrCat("sotto needs OpenSSL 3 or later, but this program also links ",
                   OpenSSL_version(OPENSSL_VERSION),
                   ", whose symbols have replaced OpenSSL's. Link only OpenSSL, or give the other "
                   "library a symbol prefix (see \"No BoringSSL\" in docs/library-build.md)"));
}

}  // namespace sotto
