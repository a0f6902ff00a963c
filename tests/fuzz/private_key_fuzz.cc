// Any bytes as a private key in DER. A key that sotto can write must be read back unchanged.
#include <openssl/err.h>

#include <algorithm>
#include <cstdint>
#include <string>

#include "crypto/pki/private_key_der_internal.h"
#include "gossip/base/check.h"

namespace sotto::internal {
namespace {

void CheckKey(const std::string& der) {
  const EvpPkeyPtr key = DecodePrivateKey(der);
  if (!key) return;
  const SecretBytes written = EncodePrivateKey(key.get());
  if (written.empty()) return;
  const EvpPkeyPtr again =
      DecodePrivateKey(std::string(written.view().begin(), written.view().end()));
  SOTTO_CHECK(again != nullptr);
  const SecretBytes before = RawPrivateKeyOf(key.get()), after = RawPrivateKeyOf(again.get());
  SOTTO_CHECK(std::ranges::equal(before.view(), after.view()));
}

}  // namespace
}  // namespace sotto::internal

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  sotto::internal::CheckKey(std::string(data, data + size));
  ERR_clear_error();
  return 0;
}
