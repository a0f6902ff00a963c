// Whole numbers as people write them: one grammar for flags, files and variables, TOML's.
//
//   "42"  "-1"  "1_000_000"  "0x10"  "0o17"  "0b101"
#ifndef SOTTO_GOSSIP_BASE_NUMBER_H_
#define SOTTO_GOSSIP_BASE_NUMBER_H_

#include <cstdint>
#include <optional>
#include <string_view>

namespace sotto {

// Nothing if the text is anything else or does not fit. "010" is ten.
std::optional<int64_t> ParseWholeNumber(std::string_view text);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_BASE_NUMBER_H_
