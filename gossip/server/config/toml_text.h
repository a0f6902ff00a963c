// A TOML file as people save it, made fit for a parser, or refused with the cause.
//
// The parser and its tables recurse: how deep a file nests is bounded here, before they see it.
#ifndef SOTTO_GOSSIP_SERVER_CONFIG_TOML_TEXT_H_
#define SOTTO_GOSSIP_SERVER_CONFIG_TOML_TEXT_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"

namespace sotto {

// The parts of a dotted key, and the brackets that are open at a time. The deepest setting has 3.
inline constexpr size_t kTomlDepthMax = 16;

struct TomlFault {
  uint32_t line = 1, column = 1;
  std::string message;
};

struct TomlText {
  std::string text;                // UTF-8 without a byte-order mark
  std::optional<TomlFault> fault;  // no parser is to see it
  // The first character that hardly belongs where it stands: what a complaint of the parser at or
  // behind it is about.
  std::optional<TomlFault> suspect;
};

// Applies DecodeFileText, and converts line endings that are only CR to LF.
absl::StatusOr<std::string> DecodeTextLines(std::string_view bytes);

// Applies DecodeTextLines first.
TomlText CleanToml(std::string_view bytes);

// The likely cause of an error that the parser reported for `clean.text`.
TomlFault ExplainParseError(const TomlText& clean, const TomlFault& reported);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_CONFIG_TOML_TEXT_H_
