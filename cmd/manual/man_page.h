// Builds a man page from plain text. The output is troff with the man macros.
//
// Characters that are special to troff are escaped. Words between backticks become bold.
#ifndef SOTTO_CMD_MANUAL_MAN_PAGE_H_
#define SOTTO_CMD_MANUAL_MAN_PAGE_H_

#include <string>
#include <string_view>

namespace sotto {

class ManPage {
 public:
  // "sottod", 8, "one member of a cluster".
  ManPage(std::string_view name, int section, std::string_view summary);

  ManPage& Section(std::string_view title);
  ManPage& Subsection(std::string_view title);
  ManPage& Paragraph(std::string_view text);
  // Adds a highlighted `tag` with `text` indented below it.
  ManPage& Item(std::string_view tag, std::string_view text);
  // Adds a separate line below the previous element.
  ManPage& Detail(std::string_view text);
  // Adds preformatted lines, such as code.
  ManPage& Lines(std::string_view text);

  const std::string& text() const { return text_; }

 private:
  std::string text_;
};

}  // namespace sotto

#endif  // SOTTO_CMD_MANUAL_MAN_PAGE_H_
