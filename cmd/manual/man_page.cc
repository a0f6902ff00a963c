#include "cmd/manual/man_page.h"

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "gossip/server/program/version.h"

namespace sotto {
namespace {

std::string_view EscapeOf(char c) {
  switch (c) {
    case '\\':
      return "\\e";
    case '-':
      return "\\-";
    case '\'':
      return "\\(aq";
    case '"':
      return "\\(dq";
    case '^':
      return "\\(ha";
    case '~':
      return "\\(ti";
    default:
      return "";
  }
}

// Escapes `text` so that troff reads no line as a request and substitutes no character.
std::string Escape(std::string_view text, bool mark_code) {
  std::string out;
  bool is_code = false;
  for (const char c : text) {
    if (c == '.' && (out.empty() || out.back() == '\n')) out += "\\&";
    if (c == '`' && mark_code) {
      is_code = !is_code;
      out += is_code ? "\\fB" : "\\fP";
    } else if (c == '`') {
      out += "\\(ga";
    } else if (const std::string_view escape = EscapeOf(c); !escape.empty()) {
      out += escape;
    } else {
      out += c;
    }
  }
  if (is_code) out += "\\fP";
  return out;
}

std::string Flowing(std::string_view text) { return Escape(text, /*mark_code=*/true) + "\n"; }

// Quotes `text` as the only argument of a macro.
std::string Argument(std::string_view text) {
  return absl::StrCat("\"", Escape(text, /*mark_code=*/false), "\"\n");
}

}  // namespace

ManPage::ManPage(std::string_view name, int section, std::string_view summary) {
  const std::string title = absl::AsciiStrToUpper(std::string(name));
  absl::StrAppend(&text_, ".TH \"", title, "\" ", section, " \"\" \"sotto ", std::string(kVersion),
                  "\" \"sotto\"\n.nh\n.ad l\n.SH NAME\n", std::string(name), " \\- ",
                  Flowing(summary));
}

ManPage& ManPage::Section(std::string_view title) {
  absl::StrAppend(&text_, ".SH ", Argument(title));
  return *this;
}

ManPage& ManPage::Subsection(std::string_view title) {
  absl::StrAppend(&text_, ".SS ", Argument(title));
  return *this;
}

ManPage& ManPage::Paragraph(std::string_view text) {
  absl::StrAppend(&text_, ".PP\n", Flowing(text));
  return *this;
}

ManPage& ManPage::Item(std::string_view tag, std::string_view text) {
  absl::StrAppend(&text_, ".TP\n.B ", Argument(tag), Flowing(text));
  return *this;
}

ManPage& ManPage::Detail(std::string_view text) {
  absl::StrAppend(&text_, ".br\n", Flowing(text));
  return *this;
}

ManPage& ManPage::Lines(std::string_view text) {
  absl::StrAppend(&text_, ".PP\n.nf\n", Escape(text, /*mark_code=*/false),
                  text.ends_with('\n') ? "" : "\n", ".fi\n");
  return *this;
}

}  // namespace sotto
