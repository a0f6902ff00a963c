#include "cmd/config/services/dns_domain.h"

#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_split.h"

namespace sotto {

std::optional<std::string> NormalizeDnsDomain(std::string_view text) {
  constexpr size_t kLabelBytesMax = 63;
  if (text.ends_with('.')) text.remove_suffix(1);
  if (text.size() > kDnsDomainBytesMax) return std::nullopt;
  std::string domain = absl::AsciiStrToLower(std::string(text));
  const std::vector<std::string> labels = absl::StrSplit(domain, '.');
  for (const std::string& label : labels) {
    if (label.empty() || label.size() > kLabelBytesMax || label.front() == '-' ||
        label.back() == '-' ||
        label.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-") != std::string::npos) {
      return std::nullopt;
    }
  }
  return domain;
}

}  // namespace sotto
