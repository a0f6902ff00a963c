#include "store/files/checked_file.h"

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/crc32.h"
#include "store/files/file_rules.h"

namespace sotto {
namespace {

constexpr size_t kChecksumLineBytes = sizeof("crc32 00000000\n") - 1;

absl::Status Corrupt(const std::string& message) {
  return CodedError(absl::StatusCode::kDataLoss, "STATE_CORRUPT", message);
}

}  // namespace

std::string WithChecksum(std::string_view header, std::string_view body) {
  std::string text = absl::StrCat(std::string(header), "\n", std::string(body));
  absl::StrAppendFormat(&text, "crc32 %08x\n", Crc32(text));
  return text;
}

absl::StatusOr<std::string> CheckedBody(std::string_view header, std::string_view text) {
  const size_t frame = header.size() + 1 + kChecksumLineBytes;
  if (text.size() >= frame) {
    const std::string_view body = text.substr(header.size() + 1, text.size() - frame);
    if (WithChecksum(header, body) == text) return std::string(body);
  }
  return Corrupt("the file is truncated or its checksum is wrong");
}

absl::StatusOr<std::string> ReadCheckedFile(const std::string& path, std::string_view header) {
  const absl::StatusOr<std::string> text = ReadPlainFile(path);
  if (ErrorCode(text.status()) == "FILE_MISSING") return text.status();
  if (!text.ok()) return Corrupt(std::string(text.status().message()));
  absl::StatusOr<std::string> body = CheckedBody(header, *text);
  return body.ok() ? body : WithContext(body.status(), path);
}

absl::Status WriteCheckedFile(const std::string& path, std::string_view header,
                              std::string_view body, mode_t mode) {
  const absl::Status written = AtomicWrite(path, WithChecksum(header, body), mode);
  if (written.ok()) return written;
  return CodedError(written.code(), "STATE_UNWRITABLE", std::string(written.message()));
}

}  // namespace sotto
