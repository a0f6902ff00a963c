// Formats durations and times for people.
//
// Threads: any. Errors: none.
#ifndef SOTTO_GOSSIP_SERVER_API_CLIENT_DURATION_TEXT_H_
#define SOTTO_GOSSIP_SERVER_API_CLIENT_DURATION_TEXT_H_

#include <cstdint>
#include <string>

namespace sotto::api {

// "0.4ms", "412ms", "1.2s", "3m 20s", "11m", "4h 12m", "3d 4h". Negative values count as zero.
std::string HumanDuration(double seconds);

// "2026-11-21T14:02:11.120Z".
std::string FormatUtc(int64_t unix_ms);

}  // namespace sotto::api

#endif  // SOTTO_GOSSIP_SERVER_API_CLIENT_DURATION_TEXT_H_
