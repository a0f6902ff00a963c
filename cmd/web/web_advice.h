// The error text of sotto-web. Some error codes are shared with sottod, whose pages name sottod's
// user and settings. sotto-web prints its own advice for those.
#ifndef SOTTO_CMD_WEB_WEB_ADVICE_H_
#define SOTTO_CMD_WEB_WEB_ADVICE_H_

#include <string>

#include "absl/status/status.h"

namespace sotto {

// "error CODE: message", followed by a "why" and a "do" line if the code is known.
std::string WebErrorText(const absl::Status& status);

}  // namespace sotto

#endif  // SOTTO_CMD_WEB_WEB_ADVICE_H_
