#include "cmd/sotto/output/text.h"

#include <algorithm>

#include "absl/strings/str_replace.h"
#include "absl/time/time.h"
#include "gossip/base/edit_distance.h"

namespace sotto::cli {

std::string HumanCount(uint64_t value) {
  const std::string digits = std::to_string(value);
  std::string out;
  for (size_t i = 0; i < digits.size(); ++i) {
    if (i > 0 && (digits.size() - i) % 3 == 0) out += ' ';
    out += digits[i];
  }
  return out;
}

std::optional<int64_t> ParseUtc(std::string_view text) {
  // ParseTime alone also accepts spaces, short fields and "infinite-future".
  constexpr size_t kShortest = std::string_view("2026-11-21T14:02:11Z").size();
  absl::Time time;
  if (text.size() < kShortest || !text.ends_with('Z') || text.find(' ') != std::string_view::npos ||
      !absl::ParseTime("%E4Y-%m-%dT%H:%M:%E*SZ", std::string(text), &time, nullptr)) {
    return std::nullopt;
  }
  return absl::ToUnixMillis(time);
}

std::string FormatDay(int64_t unix_s) {
  const std::string text = FormatUtc(unix_s * 1000);
  return text.substr(0, text.find('T'));
}

std::string Nearest(std::string_view word, std::span<const std::string> words) {
  std::string best;
  size_t best_distance = std::max<size_t>(word.size() / 3, 1);
  for (const std::string& candidate : words) {
    const bool begins = word.size() > 1 && candidate.starts_with(word);
    const size_t distance = begins ? 1 : EditDistance(word, candidate);
    // A word that differs in every letter is not near, however short it is.
    if (distance <= best_distance && distance < std::max(word.size(), candidate.size()) &&
        (best.empty() || distance < best_distance)) {
      best = candidate;
      best_distance = distance;
    }
  }
  return best;
}

std::string DidYouMean(const std::string& word) {
  return word.empty() ? "" : "; did you mean \"" + word + "\"?";
}

std::string JoinWords(const std::vector<std::string>& words, std::string_view last) {
  std::string out;
  for (size_t i = 0; i < words.size(); ++i) {
    if (i > 0) out += i + 1 == words.size() ? last : std::string_view(", ");
    out += words[i];
  }
  return out;
}

std::string ListItem(std::string_view text) {
  return absl::StrReplaceAll(std::string(text), {{",", "\\,"}, {"\\", "\\\\"}});
}

std::string ShellQuote(std::string_view text) {
  if (!text.empty() && IsAlphanumericOr(text, "-_./:=@%+,")) return std::string(text);
  return "'" + absl::StrReplaceAll(std::string(text), {{"'", "'\\''"}}) + "'";
}

std::string RepeatFlag(std::string_view flag, const std::vector<std::string>& values) {
  std::string text;
  for (const std::string& value : values) {
    text.append(" ").append(flag).append(" ").append(ShellQuote(value));
  }
  return text;
}

}  // namespace sotto::cli
