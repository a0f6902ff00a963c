// Attaches labeled lines of advice to a status. The CLI prints them below the error.
// Threads: as plain functions.
#ifndef SOTTO_GOSSIP_BASE_ERROR_LINES_H_
#define SOTTO_GOSSIP_BASE_ERROR_LINES_H_

#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"

namespace sotto {

// `label` is one of tried, what, why, state, do.
absl::Status WithLine(absl::Status status, std::string_view label, std::string_view text);
std::vector<std::pair<std::string, std::string>> LinesOf(const absl::Status& status);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_BASE_ERROR_LINES_H_
