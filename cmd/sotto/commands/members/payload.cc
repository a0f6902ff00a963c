#include "cmd/sotto/commands/members/payload.h"

#include "absl/strings/escaping.h"
#include "cmd/sotto/commands/local_files.h"
#include "cmd/sotto/complaint.h"
#include "gossip/base/escape.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"

namespace sotto::cli {
namespace {

// The daemon says how long exactly; this bounds what is read.
constexpr size_t kPayloadBytesMax = 16 * 1024;

absl::Status TooLong() {
  return CodedError(absl::StatusCode::kInvalidArgument, codes::kPayloadTooLong,
                    "the payload is larger than 16 KiB; an event can carry about 1 KiB");
}

}  // namespace

absl::StatusOr<std::string> ReadPayload(Context& context, const std::string& word,
                                        const std::string& file) {
  if (!file.empty() && !word.empty()) {
    return UsageStatus("pass the payload either as an argument or with --file, not both");
  }
  if (file.empty() && word != "-") {
    if (word.size() > kPayloadBytesMax) return TooLong();
    return word;
  }
  absl::StatusOr<std::string> bytes =
      ReadFileOrInput(context, file.empty() ? word : file, kPayloadBytesMax);
  if (ErrorCode(bytes.status()) == codes::kFileTooLong) return TooLong();
  return bytes;
}

api::RequestPayload RequestPayloadOf(const std::string& payload) {
  if (ValidUtf8(payload) == payload) return {.payload = payload};
  return {.payload_base64 = absl::Base64Escape(payload)};
}

}  // namespace sotto::cli
