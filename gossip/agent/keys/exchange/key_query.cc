#include "gossip/agent/keys/exchange/key_query.h"

#include <algorithm>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "sotto/member.h"

namespace sotto {
namespace {

std::optional<KeyRetention> ParseRetention(const std::string& text) {
  const std::pair<std::string, std::string> words = absl::StrSplit(text, absl::MaxSplits(':', 1));
  const std::optional<KeyId> id = ParseKeyId(words.first);
  int64_t left_ms = 0;
  if (!id || !absl::SimpleAtoi(words.second, &left_ms) || left_ms < 0) return std::nullopt;
  return KeyRetention{*id, std::min(left_ms, KeyRetention::kLeftMaxMs)};
}

}  // namespace

std::string EncodeKeyQuery(const KeyQuery& query) {
  std::string text = absl::StrCat(query.generation);
  if (const std::optional<KeyId> key = query.hold ? query.hold : query.use) {
    absl::StrAppend(&text, " ", ToString(*key), query.hold ? " hold=" : " use=", ToString(*key));
  }
  for (const KeyId id : query.removed) absl::StrAppend(&text, " -", ToString(id));
  if (query.settled) absl::StrAppend(&text, " settled=", ToString(*query.settled));
  if (query.leak_digest != 0) absl::StrAppend(&text, " leaks=", query.leak_digest);
  if (query.orders_digest != 0) absl::StrAppend(&text, " orders=", query.orders_digest);
  if (query.is_fresh) text += " fresh";
  if (!query.waits_for.empty()) {
    const auto count =
        static_cast<std::ptrdiff_t>(std::min(query.waits_for.size(), KeyQuery::kWaitsForMax));
    absl::StrAppend(&text, " waits=",
                    absl::StrJoin(query.waits_for.begin(), query.waits_for.begin() + count, ","));
  }
  if (query.retention) {
    absl::StrAppend(&text, " retire=", ToString(query.retention->id), ":",
                    query.retention->left_ms);
  }
  if (query.is_row_shared) text += *query.is_row_shared ? " row=shared" : " row=own";
  return text;
}

KeyQuery DecodeKeyQuery(std::string_view payload) {
  KeyQuery query;
  for (const absl::string_view word :
       absl::StrSplit(absl::string_view(payload.data(), payload.size()), ' ')) {
    const std::pair<std::string, std::string> pair = absl::StrSplit(word, absl::MaxSplits('=', 1));
    const auto& [name, value] = pair;
    if (name == "hold") query.hold = ParseKeyId(value);
    if (name == "use") query.use = ParseKeyId(value);
    if (name == "settled") query.settled = ParseKeyId(value);
    if (name == "leaks" && !absl::SimpleAtoi(value, &query.leak_digest)) query.leak_digest = 0;
    if (name == "orders" && !absl::SimpleAtoi(value, &query.orders_digest)) query.orders_digest = 0;
    if (name == "fresh") query.is_fresh = true;
    if (name == "retire") query.retention = ParseRetention(value);
    if (name == "row") query.is_row_shared = value == "shared";
    if (name != "waits") continue;
    for (const std::string& member : std::vector<std::string>(absl::StrSplit(value, ','))) {
      if (IsValidMemberName(member) && query.waits_for.size() < KeyQuery::kWaitsForMax) {
        query.waits_for.push_back(member);
      }
    }
  }
  return query;
}

}  // namespace sotto
