#include "cmd/agent/enroll/token_search.h"

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_replace.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/utf16.h"

namespace sotto {
namespace {

constexpr std::string_view kTokenMark = kTokenPrefix.substr(0, kTokenPrefix.size() - 1);
constexpr size_t kTokenLettersMax = 1'500;

// The letters and digits of a text in lower case, and the positions where a word of them ends.
struct Letters {
  std::string text;
  std::vector<size_t> word_ends;
};

Letters LettersOf(std::string_view input) {
  const std::optional<Utf16Text> utf16 = MarkedUtf16(input);
  // JSON and templates write line breaks as escapes, and mail encodes them as quoted-printable.
  const std::string plain = absl::StrReplaceAll(
      utf16.has_value() ? ToUtf8(*utf16) : std::string(input),
      {{"\\n", " "}, {"\\r", " "}, {"\\t", " "}, {"=20", " "}, {"=0D", " "}, {"=0A", " "}});
  Letters out;
  for (const char c : plain + " ") {
    if (absl::ascii_isalnum(static_cast<unsigned char>(c))) {
      out.text += absl::ascii_tolower(static_cast<unsigned char>(c));
    } else if (out.word_ends.empty() || out.word_ends.back() != out.text.size()) {
      out.word_ends.push_back(out.text.size());
    }
  }
  return out;
}

std::optional<InviteToken> TokenAt(const Letters& letters, size_t start) {
  const size_t limit =
      std::min(letters.text.find_first_not_of(kTokenLetters, start), start + kTokenLettersMax);
  for (auto end = std::upper_bound(letters.word_ends.begin(), letters.word_ends.end(), start);
       end != letters.word_ends.end() && *end <= limit; ++end) {
    const absl::StatusOr<InviteToken> token =
        ParseToken(std::string(kTokenPrefix) + letters.text.substr(start, *end - start));
    if (token.ok()) return *token;
  }
  return std::nullopt;
}

}  // namespace

absl::StatusOr<InviteToken> FindToken(std::string_view text) {
  const Letters letters = LettersOf(text);
  std::optional<InviteToken> found;
  for (size_t at = letters.text.find(kTokenMark); at != std::string::npos;
       at = letters.text.find(kTokenMark, at + 1)) {
    const std::optional<InviteToken> token = TokenAt(letters, at + kTokenMark.size());
    if (!token.has_value()) continue;
    if (found.has_value() && found != token) {
      return CodedError(absl::StatusCode::kInvalidArgument, codes::kTokenInvalid,
                        "the text contains several different join tokens");
    }
    found = token;
  }
  if (found.has_value()) return *found;
  // ParseToken has the errors for a text with and without the prefix.
  const bool has_prefix = letters.text.find(kTokenMark) != std::string::npos;
  return ParseToken(has_prefix ? kTokenPrefix : "");
}

}  // namespace sotto
