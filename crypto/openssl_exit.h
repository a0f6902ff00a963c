// Keeps OpenSSL usable while the process exits. Its exit handler would otherwise run before the
// destructor of a static object that owns a node.
//
// The call has no effect after the process has used OpenSSL, so every function that can be the
// library's first use makes it. A static initializer would break CRYPTO_set_mem_functions in main.
// OpenSSL still loads its configuration. Threads: any. Errors: none.
#ifndef SOTTO_CRYPTO_OPENSSL_EXIT_H_
#define SOTTO_CRYPTO_OPENSSL_EXIT_H_

namespace sotto {

void KeepOpenSslAtExit();

}  // namespace sotto

#endif  // SOTTO_CRYPTO_OPENSSL_EXIT_H_
