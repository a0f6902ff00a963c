#include "store/files/checked_file.h"

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/crc32.h"
#include "store/files/file_rules.h"

namespace sotto {
namespace {

constexpr size_t kChecksumLineBytes = sizeof("crc32 00000000\n") - 1;
// The largest file is a full roster (store/keys/roster.h), with up to 200 bytes for each host.
constexpr size_t kCheckedFileBytesMax = size_t{32} << 20;

std::string ChecksumLine(std::string_view text) {
  return absl::StrFormat("crc32 %08x\n", Crc32(text));
}

absl::Status Corrupt(const std::string& message) {
  return CodedError(absl::StatusCode::kDataLoss, "STATE_CORRUPT", message);
}

}  // namespace

void AppendChecksum(std::string* text) { *text += ChecksumLine(*text); }

std::optional<std::string_view> StripChecksum(std::string_view text) {
  if (text.size() < kChecksumLineBytes) return std::nullopt;
  const std::string_view content = text.substr(0, text.size() - kChecksumLineBytes);
  if (!text.ends_with(ChecksumLine(content))) return std::nullopt;
  return content;
}

std::string WithChecksum(std::string_view header, std::string_view body) {
  std::string text = absl::StrCat(std::string(header), "\n", std::string(body));
  AppendChecksum(&text);
  return text;
}

absl::StatusOr<std::string> CheckedBody(std::string_view header, std::string_view text) {
  const std::string first_line = absl::StrCat(std::string(header), "\n");
  const std::optional<std::string_view> content = StripChecksum(text);
  if (content.has_value() && content->starts_with(first_line)) {
    return std::string(content->substr(first_line.size()));
  }
  return Corrupt("the file is truncated or its checksum is wrong");
}

absl::StatusOr<std::string> ReadCheckedFile(const std::string& path, std::string_view header) {
  const absl::StatusOr<std::string> text = ReadPlainFile(path, kCheckedFileBytesMax);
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
