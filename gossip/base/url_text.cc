#include "gossip/base/url_text.h"

#include <charconv>

#include "absl/strings/ascii.h"
#include "sotto/endpoint_text.h"

namespace sotto {

std::optional<std::string> PercentDecode(std::string_view text) {
  std::string out;
  for (size_t i = 0; i < text.size(); ++i) {
    if (text[i] != '%') {
      out += text[i];
      continue;
    }
    unsigned byte = 0;
    const std::string_view digits = text.substr(i + 1, 2);
    const auto read = std::from_chars(digits.data(), digits.data() + digits.size(), byte, 16);
    if (digits.size() != 2 || read.ptr != digits.data() + 2) return std::nullopt;
    out += static_cast<char>(byte);
    i += 2;
  }
  return out;
}

bool IsLoopbackHost(std::string_view host) {
  const std::string name = absl::AsciiStrToLower(std::string(host));
  if (name == "localhost" || name.ends_with(".localhost")) return true;
  const std::optional<Endpoint> ip = ParseIp(name);
  return ip.has_value() && IsLoopback(*ip);
}

}  // namespace sotto
