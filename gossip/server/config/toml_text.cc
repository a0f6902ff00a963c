#include "gossip/server/config/toml_text.h"

#include <algorithm>
#include <cstdint>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "gossip/base/codecvt_internal.h"
#include "gossip/base/file_text.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/config/unquoted.h"

namespace sotto {
namespace {

using CodePoint = uint32_t;

// What a person can do about a character that stands outside quotes.
std::string SuspectText(const internal::Character& character) {
  const CodePoint c = character.code;
  const std::string quoted = absl::StrCat("\"", std::string(character.bytes), "\"");
  const bool is_blank = c == 0xa0 || c == 0x1680 || (c >= 0x2000 && c <= 0x200a) || c == 0x202f ||
                        c == 0x205f || c == 0x3000;
  const std::string code = absl::StrFormat("U+%04X", c);
  if (is_blank)
    return absl::StrCat("unsupported whitespace character (", code, "); use a normal space");
  const bool is_quote = (c >= 0x2018 && c <= 0x201f) || c == 0xab || c == 0xbb || c == 0x2039 ||
                        c == 0x203a || c == 0xb4 || c == 0x2032 || c == 0x2033;
  if (is_quote) return absl::StrCat(quoted, " is a typographic quote; use \" instead");
  const bool is_unseen = c < 0xa0 || (c >= 0x200b && c <= 0x200f) || (c >= 0x2028 && c <= 0x202e) ||
                         (c >= 0x2060 && c <= 0x206f) || c == 0xfeff || c == 0xad;
  if (is_unseen) return absl::StrCat("invisible character (", code, "); delete it");
  return absl::StrCat(quoted, " (", code, ") is allowed only in strings and comments");
}

// Follows TOML's quotes and comments, so far as is needed to know which brackets and dots count.
// Where the two could differ the text is no TOML, and the parser ends there.
class Scan {
 public:
  explicit Scan(std::string_view text) : text_(text) {}

  void Run(TomlText* result) {
    while (at_ < text_.size() && !fault_) Step();
    result->fault = std::move(fault_);
    result->suspect = std::move(suspect_);
  }

 private:
  enum class In : uint8_t { kCode, kComment, kText, kLongText };

  void Step() {
    const internal::Character character = internal::FirstOf(text_.substr(at_));
    const CodePoint c = character.code;
    if (c == internal::kStrayByte) {
      return Fail(
          absl::StrFormat("byte 0x%02x is not valid UTF-8; convert the file from its encoding, "
                          "such as Windows-1252, to UTF-8",
                          static_cast<uint8_t>(text_[at_])));
    }
    if (c == 0) return Fail("NUL byte: the file is corrupt or UTF-16; save it as UTF-8");
    if (c == '\r' && !text_.substr(at_ + 1).starts_with('\n'))
      Suspect("carriage return without a newline; use LF or CRLF line endings");
    if (c < 0x20 && c != '\t' && c != '\r' && c != '\n') Suspect(SuspectText(character));
    size_t width = character.bytes.size();
    if (in_ == In::kCode) {
      width = Code(c, width);
      if (c >= 0x7f) Suspect(SuspectText(character));
    } else if (in_ == In::kText || in_ == In::kLongText) {
      width = Text(c, width);
    }
    at_ += width;
    column_ += c < 0x80 ? static_cast<uint32_t>(width) : 1;
    if (c == '\n') EndLine();
  }

  void EndLine() {
    ++line_;
    column_ = 1;
    dots_ = 0;
    if (in_ != In::kLongText) in_ = In::kCode;
  }

  // Both give how many bytes are done with.
  size_t Code(CodePoint c, size_t width) {
    if (c == '"' || c == '\'') {
      quote_ = static_cast<char>(c);
      const bool is_long = QuotesHere() >= 3;
      in_ = is_long ? In::kLongText : In::kText;
      return is_long ? 3 : 1;
    }
    if (c == '#') in_ = In::kComment;
    if (c == '[' || c == '{') ++open_;
    if ((c == ']' || c == '}') && open_ > 0) --open_;
    if (c == '=' || c == ',' || c == '[' || c == '{') dots_ = 0;
    if (c == '.') ++dots_;
    if (open_ > kTomlDepthMax) {
      Fail(absl::StrCat("brackets are nested more than ", kTomlDepthMax, " levels deep"));
    } else if (dots_ >= kTomlDepthMax) {
      Fail(absl::StrCat("the key has more than ", kTomlDepthMax, " dot-separated parts"));
    }
    return width;
  }

  size_t Text(CodePoint c, size_t width) {
    if (c == '\\' && quote_ == '"') {
      const bool is_pair =
          at_ + 1 < text_.size() && (text_[at_ + 1] == '"' || text_[at_ + 1] == '\\');
      return is_pair ? 2 : 1;
    }
    if (c != static_cast<CodePoint>(quote_)) return width;
    if (in_ == In::kText) {
      in_ = In::kCode;
      return 1;
    }
    // Up to two quotes may stand before the three that end it.
    const size_t quotes = QuotesHere();
    if (quotes >= 3) in_ = In::kCode;
    return quotes;
  }

  size_t QuotesHere() const {
    const size_t end = text_.find_first_not_of(quote_, at_);
    return (end == std::string_view::npos ? text_.size() : end) - at_;
  }

  void Fail(std::string message) { fault_ = {line_, column_, std::move(message)}; }

  void Suspect(std::string message) {
    if (!suspect_) suspect_ = {line_, column_, std::move(message)};
  }

  const std::string_view text_;
  size_t at_ = 0;
  uint32_t line_ = 1, column_ = 1;
  In in_ = In::kCode;
  char quote_ = '"';
  size_t open_ = 0;  // brackets
  size_t dots_ = 0;  // of this key
  std::optional<TomlFault> fault_, suspect_;
};

}  // namespace

absl::StatusOr<std::string> DecodeTextLines(std::string_view bytes) {
  SOTTO_ASSIGN_OR_RETURN(std::string text, DecodeFileText(bytes));
  if (text.find('\n') == std::string::npos) std::replace(text.begin(), text.end(), '\r', '\n');
  return text;
}

TomlText CleanToml(std::string_view bytes) {
  absl::StatusOr<std::string> text = DecodeTextLines(bytes);
  if (!text.ok()) return {.fault = TomlFault{.message = std::string(text.status().message())}};
  TomlText result{.text = *std::move(text)};
  Scan(result.text).Run(&result);
  return result;
}

TomlFault ExplainParseError(const TomlText& clean, const TomlFault& reported) {
  if (clean.suspect.has_value() && clean.suspect->line <= reported.line) return *clean.suspect;
  if (const auto unquoted = FindUnquoted(clean.text, reported.line)) return *unquoted;
  return {reported.line, reported.column, absl::StrCat("invalid TOML: ", reported.message)};
}

}  // namespace sotto
