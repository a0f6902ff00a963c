// Small pieces of text that the log and the API share.
#ifndef SOTTO_GOSSIP_SERVER_TEXT_H_
#define SOTTO_GOSSIP_SERVER_TEXT_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "gossip/base/escape.h"

namespace sotto {

// "2026-11-21T14:02:11Z".
std::string UtcSeconds(int64_t unix_s);
// What a message may fill of a log line or an answer.
inline constexpr size_t kMessageBytesMax = 4096;
// `text`, or its beginning and how much more there was; never half a character.
std::string Shorten(std::string_view text, size_t bytes_max = kMessageBytesMax);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_TEXT_H_
