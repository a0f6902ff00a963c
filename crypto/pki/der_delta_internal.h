// Stores a certificate as its differences from a similar one.
//
// The certificates of one cluster have about half of their bytes in common: the issuer, the
// algorithms and most extensions. A delta stays in memory. It is never sent or written to a file.
// Threads: any. Errors: none.
#ifndef SOTTO_CRYPTO_PKI_DER_DELTA_INTERNAL_H_
#define SOTTO_CRYPTO_PKI_DER_DELTA_INTERNAL_H_

#include <string>
#include <string_view>

namespace sotto::internal {

// `base` must be shorter than 64 KiB. The delta of unrelated bytes is a little longer than `der`.
std::string MakeDelta(std::string_view base, std::string_view der);
// Returns the original bytes. `delta` must come from MakeDelta with the same `base`.
std::string ApplyDelta(std::string_view base, std::string_view delta);

}  // namespace sotto::internal

#endif  // SOTTO_CRYPTO_PKI_DER_DELTA_INTERNAL_H_
