#include "cmd/sotto/hide_tokens.h"

#include <algorithm>
#include <cstdlib>
#include <cstring>
#include <string_view>

#include "absl/strings/ascii.h"
#include "absl/strings/str_replace.h"

namespace sotto::cli {

std::string WithoutTokens(std::string text) {
  constexpr size_t kSecretBytesMin = 16;
  const char* variable = std::getenv("SOTTO_TOKEN");
  if (variable != nullptr && std::string_view(variable).size() >= kSecretBytesMin) {
    text = absl::StrReplaceAll(text, {{variable, "[token]"}});
  }
  constexpr std::string_view kPrefix = "sotto1-";
  const std::string lower = absl::AsciiStrToLower(text);
  std::string shown;
  size_t done = 0;
  for (size_t at = lower.find(kPrefix); at != std::string::npos;) {
    const size_t start = at + kPrefix.size();
    const size_t end = std::min(
        lower.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789", start), text.size());
    if (end - start >= kSecretBytesMin) {
      shown.append(text, done, at - done).append("[token]");
      done = end;
    }
    at = lower.find(kPrefix, end);
  }
  return shown.append(text, done);
}

void HideTokensInArguments(std::span<char* const> arguments) {
  for (char* const argument : arguments) {
    std::string shown = WithoutTokens(argument);
    shown.resize(std::strlen(argument), ' ');
    shown.copy(argument, shown.size());
  }
}

}  // namespace sotto::cli
