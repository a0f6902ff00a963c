// Lines for the user that ride on a status: what was tried, why it failed, what to do.
#ifndef SOTTO_CMD_SOTTO_COMPLAINT_H_
#define SOTTO_CMD_SOTTO_COMPLAINT_H_

#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "gossip/base/error_advice.h"

namespace sotto::cli {

// A USAGE error. Without `fix`, the user gets the general advice for that code.
absl::Status UsageStatus(std::string_view message, std::string_view fix = "");

// Whether a safety rule says no, whatever kind of status the code comes with: exit 5.
bool IsRefusal(std::string_view code);
// Whether a little time may heal it: the daemon starts or restarts, a row was just written.
bool MayPass(const absl::Status& status);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_COMPLAINT_H_
