#include "cmd/sotto/output/width.h"

#include <wchar.h>

#include <cwchar>
#include <sstream>

#include "gossip/base/escape.h"

namespace sotto::cli {
namespace {

// Made once and kept; null where it is not installed.
locale_t Utf8Locale() {
  static const locale_t kLocale = newlocale(LC_CTYPE_MASK, "C.UTF-8", nullptr);
  return kLocale;
}

struct Letter {
  size_t bytes = 1;
  size_t columns = 1;
  bool known = true;
};

// The letter at the head of `text`, which is not empty. What has no known width takes one column.
Letter FirstOf(std::string_view text) {
  std::mbstate_t state{};
  wchar_t letter = 0;
  const size_t bytes = std::mbrtowc(&letter, text.data(), text.size(), &state);
  if (bytes == 0 || bytes > text.size()) return {1, 1, false};
  const int columns = wcwidth(letter);
  return columns < 0 ? Letter{bytes, 1, false} : Letter{bytes, static_cast<size_t>(columns)};
}

}  // namespace

Utf8Scope::Utf8Scope() {
  if (Utf8Locale() != nullptr) before_ = uselocale(Utf8Locale());
}

Utf8Scope::~Utf8Scope() {
  if (before_ != nullptr) uselocale(before_);
}

size_t WidthOf(std::string_view text) {
  const Utf8Scope scope;
  size_t columns = 0;
  while (!text.empty()) {
    const Letter letter = FirstOf(text);
    columns += letter.columns;
    text.remove_prefix(letter.bytes);
  }
  return columns;
}

std::string Measurable(std::string_view text) {
  const Utf8Scope scope;
  if (!scope.ok()) return EscapeToAscii(text);
  std::string out;
  while (!text.empty()) {
    const Letter letter = FirstOf(text);
    const std::string_view bytes = text.substr(0, letter.bytes);
    out += letter.known ? std::string(bytes) : EscapeToAscii(bytes);
    text.remove_prefix(letter.bytes);
  }
  return out;
}

std::string CutToWidth(std::string_view text, size_t columns) {
  const Utf8Scope scope;
  size_t end = 0;
  while (end < text.size()) {
    const Letter letter = FirstOf(text.substr(end));
    if (letter.columns > columns) break;
    columns -= letter.columns;
    end += letter.bytes;
  }
  return std::string(text.substr(0, end));
}

std::string WrapWords(const std::string& start, const std::string& text, size_t columns) {
  if (columns == 0) return start + text + "\n";
  std::string out, line = start;
  std::istringstream words(text);
  for (std::string word; words >> word;) {
    if (line.size() > start.size() && line.size() + 1 + word.size() > columns) {
      out += line + "\n";
      line.assign(start.size(), ' ');
    }
    line += (line.size() > start.size() ? " " : "") + word;
  }
  return out + line + "\n";
}

}  // namespace sotto::cli
