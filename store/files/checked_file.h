// The format of most state files: a header line, a body and a CRC-32 line.
//
// Threads: as plain functions.
#ifndef SOTTO_STORE_FILES_CHECKED_FILE_H_
#define SOTTO_STORE_FILES_CHECKED_FILE_H_

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace sotto {

// Appends the checksum line. Use these two for text with secrets: they make no temporary copy.
void AppendChecksum(std::string* text);
// The text before the checksum line. Returns nothing if that line is missing or wrong.
std::optional<std::string_view> StripChecksum(std::string_view text);

// `header`, then `body` (whole lines), then the checksum of both.
std::string WithChecksum(std::string_view header, std::string_view body);
// The body of such a text. DATA_LOSS STATE_CORRUPT: the header or the checksum is wrong.
absl::StatusOr<std::string> CheckedBody(std::string_view header, std::string_view text);
// The bodies of a sequence of such texts with one line each, without their line feeds. It skips
// whatever is damaged.
std::vector<std::string> CheckedLines(std::string_view header, std::string_view text);

}  // namespace sotto

#endif  // SOTTO_STORE_FILES_CHECKED_FILE_H_
