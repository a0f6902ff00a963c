// The advice of the code pages with this node's values where the pages have examples.
#ifndef SOTTO_CMD_SERVER_ADVICE_H_
#define SOTTO_CMD_SERVER_ADVICE_H_

#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "cmd/config/config.h"

namespace sotto {

// What the pages say, and what it is here: {"7950", "7952"}.
using RealValues = std::vector<std::pair<std::string, std::string>>;
RealValues RealValuesOf(const Config& config);

// The fix of a page (CodeInfo::fix), to be pasted on this machine.
std::string Advise(std::string_view fix, const RealValues& values);

// The error's code and message, and then the cause and the fix from its page.
std::string AdviceText(const absl::Status& error, const RealValues& values = {});
// Stores the fix for this node in the error, for an AdviceText that has no values.
absl::Status WithRealValues(absl::Status error, const RealValues& values);

}  // namespace sotto

#endif  // SOTTO_CMD_SERVER_ADVICE_H_
