// Reads a file of certificate revocation lists, in PEM or DER form.
//
// Threads: as plain functions; they block on the disk.
#ifndef SOTTO_STORE_FILES_REVOCATION_FILE_H_
#define SOTTO_STORE_FILES_REVOCATION_FILE_H_

#include <cstddef>
#include <string>

#include "absl/status/statusor.h"

namespace sotto {

// What TrustStore::Create accepts, as PEM.
inline constexpr size_t kRevocationBytesMax = size_t{16} << 20;

// Returns PEM. The codes of ReadPemFile.
absl::StatusOr<std::string> ReadRevocationFile(const std::string& path);

}  // namespace sotto

#endif  // SOTTO_STORE_FILES_REVOCATION_FILE_H_
