// Attaches lines for the user to a status: what was tried, why it failed, and what to do.
//
// Threads: any.
#ifndef SOTTO_CMD_API_CLIENT_ERROR_LINES_H_
#define SOTTO_CMD_API_CLIENT_ERROR_LINES_H_

#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"

namespace sotto::api {

// `label` is one of tried, what, why, state, do.
absl::Status WithLine(absl::Status status, std::string_view label, std::string_view text);
std::vector<std::pair<std::string, std::string>> LinesOf(const absl::Status& status);

}  // namespace sotto::api

#endif  // SOTTO_CMD_API_CLIENT_ERROR_LINES_H_
