// Text of others (names, tags, payloads, what a server or a program said), made fit for where it
// goes: a terminal, a text log, a field of a table, JSON.
//
// Nothing that acts or hides passes as it is: control characters of both sets, bytes that are not
// UTF-8, marks that turn the direction of writing, line separators, and what shows as nothing or as
// a space, so that two names could look alike.
#ifndef SOTTO_GOSSIP_BASE_ESCAPE_H_
#define SOTTO_GOSSIP_BASE_ESCAPE_H_

#include <string>
#include <string_view>

namespace sotto {

// For people, on one line: \n \t \r, other control characters and stray bytes as \x1b, the rest as
// \u202e or \U000e0001. A backslash stays as it is.
std::string Escape(std::string_view text);

// The same for a terminal of which only ASCII can be expected: all above it as \u00e4.
std::string EscapeToAscii(std::string_view text);

// As Escape, for a text with certificate names. These have each byte above ASCII as \C3 (RFC 2253),
// which is decoded first.
std::string ReadableName(std::string_view text);

// A field of a tab-separated line, from which a program gets `text` back: as Escape, a backslash
// doubled. What a spreadsheet would compute (=1+1) or take for the start of a quoted field begins
// with a backslash more; before any other character a backslash means that character.
std::string EscapeTsv(std::string_view text);

// A whole JSON text, of the same value: what acts or hides in its strings as \u202e, stray bytes as
// \ufffd. Its own line ends stay.
std::string EscapeJson(std::string_view json);

// `text` as valid UTF-8, each stray byte as U+FFFD: for strings on their way into JSON.
std::string ValidUtf8(std::string_view text);

// It makes no copy, so it suits secrets.
bool IsValidUtf8(std::string_view text);

// True for valid UTF-8 without control characters (C0, DEL, C1).
bool IsPrintableUtf8(std::string_view text);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_BASE_ESCAPE_H_
