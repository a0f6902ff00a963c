#include "store/files/checked_file.h"

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "gossip/base/crc32.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

constexpr size_t kChecksumLineBytes = sizeof("crc32 00000000\n") - 1;

std::string ChecksumLine(std::string_view text) {
  return absl::StrFormat("crc32 %08x\n", Crc32(text));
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
  return CodedError(absl::StatusCode::kDataLoss, codes::kStateCorrupt,
                    "the file is truncated or its checksum is wrong");
}

std::vector<std::string> CheckedLines(std::string_view header, std::string_view text) {
  const std::string first_line = absl::StrCat(std::string(header), "\n");
  std::vector<std::string> lines;
  for (size_t at = text.find(first_line); at != text.npos; at = text.find(first_line, at + 1)) {
    const size_t begin = at + first_line.size();
    const size_t end = text.find('\n', begin);
    if (end != text.npos && StripChecksum(text.substr(at, end + 1 + kChecksumLineBytes - at))) {
      lines.emplace_back(text.substr(begin, end - begin));
    }
  }
  return lines;
}

}  // namespace sotto
