// How values read to people: durations, counts, times, words.
#ifndef SOTTO_CMD_SOTTO_OUTPUT_TEXT_H_
#define SOTTO_CMD_SOTTO_OUTPUT_TEXT_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "gossip/base/escape.h"
#include "gossip/base/text.h"
#include "gossip/server/api/client/duration_text.h"

namespace sotto::cli {

using api::FormatUtc;
using api::HumanDuration;

// 91223117 as "91 223 117".
std::string HumanCount(uint64_t value);

// Reads what FormatUtc writes. The fraction is optional, and the zone must be `Z`.
std::optional<int64_t> ParseUtc(std::string_view text);
// Unix seconds as "2026-11-21".
std::string FormatDay(int64_t unix_s);

// The member of `words` nearest to `word` in spelling, or empty if none is near: at most a third of
// the letters differ, or it begins with `word`. A swap of neighbours counts as one.
std::string Nearest(std::string_view word, std::span<const std::string> words);

// `; did you mean "WORD"?` for the end of a message, or empty if `word` is empty.
std::string DidYouMean(const std::string& word);

// "a, b and c".
std::string JoinWords(const std::vector<std::string>& words, std::string_view last = " and ");

// For several texts of others in one field, with commas between: a comma and a backslash in `text`
// get a backslash before them, so that one never poses as two.
std::string ListItem(std::string_view text);

// `text` in single quotes for a shell if it needs any.
std::string ShellQuote(std::string_view text);
// " --skip gw-3 --skip gw-7".
std::string RepeatFlag(std::string_view flag, const std::vector<std::string>& values);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_OUTPUT_TEXT_H_
