#include "gossip/agent/keys/keyring/key_claim.h"

#include <algorithm>
#include <charconv>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "gossip/base/text.h"
#include "sotto/key_courier.h"
#include "sotto/member.h"

namespace sotto {
namespace {

constexpr std::string_view kClaimVersion = "keys1";
constexpr std::string_view kTakesKeys = "takes";
constexpr std::string_view kExposed = "exposed";
constexpr std::string_view kOrdersWord = "orders=";  // no member name contains "="
constexpr size_t kClaimKeksMax = 32;                 // as many as a node loads

// "13:9f3c21aa".
bool ParseKeyWord(std::string_view text, uint64_t* generation, KeyId* id) {
  const size_t colon = text.find(':');
  if (colon == std::string_view::npos || text.size() != colon + 9) return false;
  const std::string_view hex = text.substr(colon + 1);
  const auto [end, error] = std::from_chars(hex.data(), hex.data() + hex.size(), id->value, 16);
  return error == std::errc() && end == hex.data() + hex.size() &&
         ParseDecimal(text.substr(0, colon), generation);
}

std::string KeyWord(uint64_t generation, KeyId id) {
  return absl::StrCat(generation, ":", absl::Hex(id.value, absl::kZeroPad8));
}

bool IsCode(std::string_view text) {
  return text.size() <= 48 && std::ranges::all_of(text, [](char c) {
           return (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '_';
         });
}

}  // namespace

std::string FormatKeyClaim(const KeyClaim& claim) {
  std::vector<std::string> keks;
  for (const KekId& kek : claim.keks) {
    if (keks.size() < kClaimKeksMax) keks.push_back(ToString(kek));
  }
  std::string text = absl::StrJoin(
      {std::string(kClaimVersion), KeyWord(claim.held, claim.held_id),
       KeyWord(claim.sealing, claim.sealing_id), absl::StrCat(claim.key_drops),
       claim.trouble.empty() ? std::string("-") : claim.trouble,
       keks.empty() ? std::string("-") : absl::StrJoin(keks, ","),
       std::string(claim.takes_keys ? kTakesKeys : "-"), absl::StrCat(claim.leak_digest),
       absl::StrCat(claim.stale_keys), std::string(claim.is_exposed ? kExposed : "-")},
      " ");
  if (claim.orders_digest != 0) {
    absl::StrAppend(&text, " ", std::string(kOrdersWord), claim.orders_digest);
  }
  // The parser reads every word without "=" as a host.
  if (claim.has_schedule) text += *claim.has_schedule ? " schedule=on" : " schedule=off";
  if (claim.is_row_shared) text += *claim.is_row_shared ? " row=shared" : " row=own";
  const auto add_if_room = [&text](const std::string& word) {
    if (text.size() + 1 + word.size() <= kKeyClaimBytesMax) absl::StrAppend(&text, " ", word);
  };
  for (const std::string& name : claim.down) add_if_room(name);
  if (!claim.shared_row_host.empty())
    add_if_room(absl::StrCat("shared=", claim.shared_row_host, ":", claim.shared_row_age_s));
  return text;
}

std::optional<KeyClaim> ParseKeyClaim(std::string_view text) {
  if (text.size() > kKeyClaimBytesMax) return std::nullopt;
  const std::vector<std::string> words =
      absl::StrSplit(absl::string_view(text.data(), text.size()), ' ');
  if (words.size() < 7 || words[0] != kClaimVersion) return std::nullopt;
  KeyClaim claim;
  if (!ParseKeyWord(words[1], &claim.held, &claim.held_id) ||
      !ParseKeyWord(words[2], &claim.sealing, &claim.sealing_id) ||
      !ParseDecimal(words[3], &claim.key_drops)) {
    return std::nullopt;
  }
  if (words[4] != "-") {
    if (!IsCode(words[4])) return std::nullopt;
    claim.trouble = words[4];
  }
  if (words[5] != "-") {
    for (const std::string& word : std::vector<std::string>(absl::StrSplit(words[5], ','))) {
      const std::optional<KekId> kek = ParseKekId(word);
      if (!kek || claim.keks.size() == kClaimKeksMax) return std::nullopt;
      claim.keks.push_back(*kek);
    }
  }
  claim.takes_keys = words[6] == kTakesKeys;
  // A member that cannot confirm the response to a leak must still not delay it.
  if (words.size() < 10) return claim;
  if (!ParseDecimal(words[7], &claim.leak_digest) || !ParseDecimal(words[8], &claim.stale_keys)) {
    return std::nullopt;
  }
  claim.is_exposed = words[9] == kExposed;
  if (words.size() > 10 && words[10].starts_with(kOrdersWord) &&
      !ParseDecimal(std::string_view(words[10]).substr(kOrdersWord.size()), &claim.orders_digest)) {
    return std::nullopt;
  }
  for (auto word = words.begin() + 10; word != words.end(); ++word) {
    if (IsValidMemberName(*word)) claim.down.push_back(*word);
    const std::string value = word->substr(word->find('=') + 1);
    if (word->starts_with("schedule=")) claim.has_schedule = value != "off";
    if (word->starts_with("row=")) claim.is_row_shared = value == "shared";
    if (!word->starts_with("shared=")) continue;
    const std::pair<std::string, std::string> report = absl::StrSplit(value, ':');
    if (IsValidMemberName(report.first) && absl::SimpleAtoi(report.second, &claim.shared_row_age_s))
      claim.shared_row_host = report.first;
  }
  return claim;
}

}  // namespace sotto
