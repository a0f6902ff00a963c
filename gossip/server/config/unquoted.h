// Detects the most common TOML mistake: a string without quotes.
#ifndef SOTTO_GOSSIP_SERVER_CONFIG_UNQUOTED_H_
#define SOTTO_GOSSIP_SERVER_CONFIG_UNQUOTED_H_

#include <cstdint>
#include <optional>
#include <string_view>

#include "gossip/server/config/toml_text.h"

namespace sotto {

// Finds the first unquoted string on `line` (1-based) of `text`. Returns nullopt if the parse error
// has another cause. `text` must come from CleanToml.
std::optional<TomlFault> FindUnquoted(std::string_view text, uint32_t line);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_CONFIG_UNQUOTED_H_
