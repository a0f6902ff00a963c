// Turns the bytes of a file into text. PowerShell's `>` and Notepad's "Unicode" write UTF-16.
//
// Threads: as a plain function. Errors: without a code, because each caller has its own.
#ifndef SOTTO_GOSSIP_BASE_FILE_TEXT_H_
#define SOTTO_GOSSIP_BASE_FILE_TEXT_H_

#include <string>
#include <string_view>

#include "absl/status/statusor.h"

namespace sotto {

inline constexpr std::string_view kUtf8Mark = "\xef\xbb\xbf";

// Removes a byte-order mark, and converts UTF-16 to UTF-8. Only the mark selects UTF-16. Any other
// file keeps its bytes, even if they are not UTF-8. The result is the only copy that it leaves in
// memory, so the caller can wipe a secret.
// INVALID_ARGUMENT: the UTF-16 is damaged, or lacks its mark.
absl::StatusOr<std::string> DecodeFileText(std::string_view bytes);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_BASE_FILE_TEXT_H_
