#include "gossip/server/config/unquoted.h"

#include <toml++/toml.h>

#include <algorithm>
#include <string>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"

namespace sotto {
namespace {

constexpr size_t kLineBytesMax = 1000;

std::string_view Trimmed(std::string_view text) {
  constexpr std::string_view kBlanks = " \t\r";
  const size_t begin = text.find_first_not_of(kBlanks);
  if (begin == std::string_view::npos) return {};
  return text.substr(begin, text.find_last_not_of(kBlanks) + 1 - begin);
}

bool IsValue(std::string_view word) {
  try {
    (void)toml::parse(absl::StrCat("x = ", std::string(word)));
    return true;
  } catch (const toml::parse_error&) {
    return false;
  }
}

std::string Message(std::string_view word) {
  const std::string lower = absl::AsciiStrToLower(std::string(word));
  for (const char* meant : {"true", "false", "yes", "no", "on", "off"}) {
    if (lower == meant) {
      return absl::StrCat(std::string(word), " is not a valid TOML value; expected true or false");
    }
  }
  // The message omits the value, which may be a secret.
  return "this string must be in quotes: \"…\"";
}

// Scans the values on one line. The line may continue a list from earlier lines.
class Line {
 public:
  Line(std::string_view code, bool is_in_list) : code_(code), open_(is_in_list ? "[" : "") {}

  // Returns the first invalid value that could be an unquoted string. Empty if there is none.
  std::string_view FindBareWord() {
    bool is_value = !open_.empty();
    while (at_ < code_.size() && code_[at_] != '#') {
      const char c = code_[at_];
      if (is_value && IsWordHere()) {
        const std::string_view word = TakeWord();
        if (word.find_first_of("\"'") != std::string_view::npos) return {};
        if (!word.empty() && !IsValue(word)) return word;
        is_value = false;
        continue;
      }
      if (c == '"' || c == '\'') {
        at_ = code_.find(c, at_ + 1);
        if (at_ == std::string_view::npos) return {};
        is_value = false;
      } else if (c == '[' || c == '{') {
        if (!is_value) return {};  // a section header
        open_ += c;
        is_value = c == '[';
      } else if (c == ']' || c == '}') {
        if (open_.empty()) return {};
        open_.pop_back();
        is_value = false;
      } else if (c == '=' || c == ',') {
        is_value = c == '=' || open_.ends_with('[');
      }
      ++at_;
    }
    return {};
  }

 private:
  // A bracketed IPv6 address is a word, not a list.
  bool IsWordHere() const {
    const std::string_view rest = code_.substr(at_);
    if (rest.starts_with('[')) return open_.empty() && rest.find("]:") != std::string_view::npos;
    return rest.find_first_of(" \t\r\"'{]},") != 0;
  }

  // Outside brackets, a word runs to the comment or line end: a URL can contain most characters.
  std::string_view TakeWord() {
    const size_t end =
        std::min(code_.find_first_of(open_.empty() ? "#" : ",]}#", at_), code_.size());
    const std::string_view word = Trimmed(code_.substr(at_, end - at_));
    at_ = end;
    return word;
  }

  const std::string_view code_;
  size_t at_ = 0;
  std::string open_;  // the unclosed brackets
};

// Whether `above` ends inside a list.
bool IsInList(std::string_view above) {
  while (!above.empty()) {
    above.remove_suffix(1);  // the newline
    const size_t begin = above.rfind('\n') + 1;
    const std::string_view line = Trimmed(above.substr(begin));
    if (!line.empty() && line.front() != '#') return line.ends_with('[') || line.ends_with(',');
    above = above.substr(0, begin);
  }
  return false;
}

}  // namespace

std::optional<TomlFault> FindUnquoted(std::string_view text, uint32_t line) {
  size_t begin = 0;
  for (uint32_t i = 1; i < line; ++i) {
    begin = text.find('\n', begin) + 1;
    if (begin == 0) return std::nullopt;
  }
  const std::string_view code = text.substr(begin, text.find('\n', begin) - begin);
  if (code.size() > kLineBytesMax) return std::nullopt;
  const std::string_view word = Line(code, IsInList(text.substr(0, begin))).FindBareWord();
  if (word.empty()) return std::nullopt;
  // Columns count characters.
  const std::string_view before = code.substr(0, static_cast<size_t>(word.data() - code.data()));
  const auto column =
      1 + std::count_if(before.begin(), before.end(), [](char c) { return (c & 0xc0) != 0x80; });
  return TomlFault{line, static_cast<uint32_t>(column), Message(word)};
}

}  // namespace sotto
