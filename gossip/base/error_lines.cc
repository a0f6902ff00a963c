#include "gossip/base/error_lines.h"

#include "absl/strings/cord.h"

namespace sotto {
namespace {

constexpr char kLinesUrl[] = "sotto/lines";

}  // namespace

absl::Status WithLine(absl::Status status, std::string_view label, std::string_view text) {
  const auto before = status.GetPayload(kLinesUrl);
  std::string lines = before.has_value() ? std::string(*before) : std::string();
  lines.append(label).append("\t").append(text).append("\n");
  status.SetPayload(kLinesUrl, absl::Cord(lines));
  return status;
}

std::vector<std::pair<std::string, std::string>> LinesOf(const absl::Status& status) {
  std::vector<std::pair<std::string, std::string>> lines;
  const auto payload = status.GetPayload(kLinesUrl);
  if (!payload.has_value()) return lines;
  const std::string text(*payload);
  for (size_t at = 0; at < text.size();) {
    const size_t end = text.find('\n', at);
    const size_t tab = text.find('\t', at);
    lines.emplace_back(text.substr(at, tab - at), text.substr(tab + 1, end - tab - 1));
    at = end + 1;
  }
  return lines;
}

}  // namespace sotto
