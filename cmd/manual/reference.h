// The generated reference pages of docs/, as Markdown. tools/reference writes them.
//
// tools/house/doc_commands.py reads the commands and options back from the command reference, so
// it depends on the form of the headings, the usage lines and the option tables.
#ifndef SOTTO_CMD_MANUAL_REFERENCE_H_
#define SOTTO_CMD_MANUAL_REFERENCE_H_

#include <string>
#include <string_view>

namespace sotto {

std::string CommandReference();    // docs/reference/cli.md
std::string ErrorCodeReference();  // docs/reference/error-codes.md
std::string StateFileReference();  // docs/reference/state-files.md

// Escapes `text` so that it renders literally in one table cell. Backticks keep their meaning.
std::string MarkdownCell(std::string_view text);

}  // namespace sotto

#endif  // SOTTO_CMD_MANUAL_REFERENCE_H_
