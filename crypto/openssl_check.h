// Detects that OpenSSL and BoringSSL have replaced each other's symbols in this program.
// Such a program links, but crashes when it passes one library's objects to the other.
//
// Threads: any. Errors: CRYPTO_FAILED.
#ifndef SOTTO_CRYPTO_OPENSSL_CHECK_H_
#define SOTTO_CRYPTO_OPENSSL_CHECK_H_

#include "absl/status/status.h"

namespace sotto {

// Each way to start a node calls this before it uses OpenSSL.
absl::Status CheckLinkedOpenSsl();

// Call it with the dlopen handle of a database client, before its first use. False if the client
// needs OpenSSL, but would call the functions of sotto's BoringSSL.
bool PrepareClientTls(void* client);

}  // namespace sotto

#endif  // SOTTO_CRYPTO_OPENSSL_CHECK_H_
