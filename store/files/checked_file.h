// A text file in the state directory with a header line and a CRC-32 line, replaced atomically.
//
// Threads: as plain functions; they block on the disk.
#ifndef SOTTO_STORE_FILES_CHECKED_FILE_H_
#define SOTTO_STORE_FILES_CHECKED_FILE_H_

#include <sys/types.h>

#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace sotto {

// `header`, then `body` (whole lines), then the checksum of both.
std::string WithChecksum(std::string_view header, std::string_view body);
// The body of such a text. DATA_LOSS STATE_CORRUPT: the header or the checksum is wrong.
absl::StatusOr<std::string> CheckedBody(std::string_view header, std::string_view text);

// The body of such a file. NOT_FOUND FILE_MISSING; every other failure is STATE_CORRUPT.
absl::StatusOr<std::string> ReadCheckedFile(const std::string& path, std::string_view header);
// Durable on return. STATE_UNWRITABLE: the former file is unchanged.
absl::Status WriteCheckedFile(const std::string& path, std::string_view header,
                              std::string_view body, mode_t mode);

}  // namespace sotto

#endif  // SOTTO_STORE_FILES_CHECKED_FILE_H_
