// Linked into the portable programs only (tools/package/bundled.py).
#include <openssl/crypto.h>
#include <sys/random.h>

#include <cerrno>
#include <cstdint>
#include <cstdlib>

// The archives of libxcrypt and libstdc++ can call these two functions, which glibc 2.34 lacks.
// NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name)
extern "C" void arc4random_buf(void* buffer, size_t size) noexcept {
  auto* next = static_cast<unsigned char*>(buffer);
  while (size > 0) {
    const ssize_t count = getrandom(next, size, 0);
    if (count < 0 && errno == EINTR) continue;
    if (count < 0) std::abort();  // as glibc does: the function cannot report an error
    next += count;
    size -= static_cast<size_t>(count);
  }
}

extern "C" uint32_t arc4random() noexcept {
  uint32_t value = 0;
  arc4random_buf(&value, sizeof(value));
  return value;
}

// Debian 13's OpenSSL calls strtol by its name in glibc 2.38. That version also accepts "0b".
#if !__GLIBC_PREREQ(2, 38)
// NOLINTNEXTLINE
extern "C" long __isoc23_strtol(const char* text, char** end, int base) noexcept {
  return std::strtol(text, end, base);
}
#endif

// For `sotto version`. bundled.py defines the macro.
#ifndef SOTTO_BUNDLED
#define SOTTO_BUNDLED ""
#endif
extern "C" const char* SottoBundledLibraries() { return SOTTO_BUNDLED; }

namespace {

// The host's openssl.cnf is written for the host's OpenSSL. It can name algorithms that the bundled
// version lacks, and provider modules that it cannot load.
// Ciphers come from the default provider, so the table of their legacy names is not filled.
// Without it, OpenSSL cannot decrypt a PEM key with a DEK-Info header. sotto refuses such keys.
__attribute__((constructor(101))) void InitBundledOpenSsl() {
  OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG | OPENSSL_INIT_NO_ADD_ALL_CIPHERS, nullptr);
}

}  // namespace
