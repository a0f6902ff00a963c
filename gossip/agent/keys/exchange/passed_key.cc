#include "gossip/agent/keys/exchange/passed_key.h"

#include "absl/strings/str_cat.h"
#include "crypto/kek/envelope.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

constexpr std::string_view kPrefix = "sottop1:";

std::string FlagsOf(const PassedKey& key) {
  const std::string flags = absl::StrCat(key.automatic ? "a" : "", key.succeeds ? "s" : "");
  return flags.empty() ? "-" : flags;
}

}  // namespace

bool IsPassedKey(std::string_view text) { return text.starts_with(kPrefix); }

std::string EncodePassedKey(const PassedKey& key) {
  return absl::StrCat(std::string(kPrefix), FlagsOf(key), ":", key.wrapped);
}

absl::StatusOr<PassedKey> DecodePassedKey(std::string_view text) {
  if (IsPassedKey(text)) {
    const std::string_view rest = text.substr(kPrefix.size());
    const size_t colon = rest.find(':');
    const std::string_view flags = rest.substr(0, colon);
    if (colon != std::string_view::npos && IsWrappedKey(rest.substr(colon + 1))) {
      PassedKey key{flags.find('a') != std::string_view::npos,
                    flags.find('s') != std::string_view::npos, std::string(rest.substr(colon + 1))};
      if (FlagsOf(key) == flags) return key;
    }
  }
  return CodedError(absl::StatusCode::kInvalidArgument, codes::kKeyCorrupt,
                    "a member sent a key in an unknown format");
}

}  // namespace sotto
