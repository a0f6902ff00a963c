// Erases a secret from memory, and from the registers through which it was copied.
//
// Threads: any. It clears only the registers of the calling thread.
#ifndef SOTTO_CRYPTO_WIPE_H_
#define SOTTO_CRYPTO_WIPE_H_

#include <cstddef>

namespace sotto {

void Wipe(void* data, size_t size);

}  // namespace sotto

#endif  // SOTTO_CRYPTO_WIPE_H_
