#include "crypto/openssl_exit.h"

#include <openssl/crypto.h>

namespace sotto {

void KeepOpenSslAtExit() {
  [[maybe_unused]] static const int once = OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, nullptr);
}

}  // namespace sotto
