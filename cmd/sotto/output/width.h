// How many columns text takes on a terminal. `sotto` writes UTF-8 whatever the locale is, so the
// letters' widths come from a locale of their own: neither the user's nor the environment counts.
#ifndef SOTTO_CMD_SOTTO_OUTPUT_WIDTH_H_
#define SOTTO_CMD_SOTTO_OUTPUT_WIDTH_H_

#include <clocale>
#include <cstddef>
#include <string>
#include <string_view>

namespace sotto::cli {

// While it lives, this thread's C library (and what calls it) reads text as UTF-8.
class Utf8Scope {
 public:
  Utf8Scope();
  ~Utf8Scope();
  Utf8Scope(const Utf8Scope&) = delete;
  Utf8Scope& operator=(const Utf8Scope&) = delete;

  // False where the system has no such locale: then only ASCII is read.
  bool ok() const { return before_ != nullptr; }

 private:
  locale_t before_ = nullptr;
};

// The columns of `text`, which holds nothing that acts (Escape): wide letters take two, marks that
// combine none.
size_t WidthOf(std::string_view text);

// `text` with letters of unknown width as \u0378; without a locale for UTF-8, all above ASCII.
std::string Measurable(std::string_view text);

// As much of `text` as fits `columns`; no letter is cut in two.
std::string CutToWidth(std::string_view text, size_t columns);

// `start` and `text` as complete lines of at most `columns` bytes, indented like the end of
// `start`. A longer word is not split. With 0 columns, the result is one line.
std::string WrapWords(const std::string& start, const std::string& text, size_t columns);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_OUTPUT_WIDTH_H_
