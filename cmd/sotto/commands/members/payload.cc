#include "cmd/sotto/commands/members/payload.h"

#include <istream>
#include <iterator>

#include "absl/strings/escaping.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/output/json_text.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/escape.h"
#include "store/files/file_rules.h"

namespace sotto::cli {
namespace {

// The daemon says how long exactly; this bounds what is read.
constexpr size_t kPayloadBytesMax = 16 * 1024;

absl::Status TooLong() {
  return CodedError(absl::StatusCode::kInvalidArgument, "PAYLOAD_TOO_LONG",
                    "the payload is larger than 16 KiB; an event can carry about 1 KiB");
}

}  // namespace

absl::StatusOr<std::string> ReadPayload(Context& context, const std::string& word,
                                        const std::string& file) {
  if (!file.empty() && !word.empty()) {
    return CodedError(absl::StatusCode::kInvalidArgument, "USAGE",
                      "pass the payload either as an argument or with --file, not both");
  }
  if (!file.empty()) {
    absl::StatusOr<std::string> bytes = ReadPlainFile(file, kPayloadBytesMax);
    if (!bytes.ok() && ErrorCode(bytes.status()) == "FILE_TOO_LONG") return TooLong();
    return bytes;
  }
  if (word != "-") {
    if (word.size() > kPayloadBytesMax) return TooLong();
    return word;
  }
  std::string bytes;
  char c = 0;
  while (context.in().get(c)) {
    bytes += c;
    if (bytes.size() > kPayloadBytesMax) return TooLong();
  }
  return bytes;
}

void AddPayloadTo(const std::string& payload, boost::json::object* body) {
  if (ValidUtf8(payload) == payload) {
    (*body)["payload"] = payload;
  } else {
    (*body)["payload_base64"] = absl::Base64Escape(payload);
  }
}

std::string PayloadOf(const boost::json::value& said) {
  std::string bytes;
  const std::string coded = TextOf(Member(said, "payload_base64"));
  return absl::Base64Unescape(coded, &bytes) && !bytes.empty() ? bytes
                                                               : TextOf(Member(said, "payload"));
}

}  // namespace sotto::cli
