// Tells errors that may pass by themselves from those that need an operator. Pure functions.
#ifndef SOTTO_CMD_AGENT_TEMPORARY_ERROR_H_
#define SOTTO_CMD_AGENT_TEMPORARY_ERROR_H_

#include <string_view>

#include "absl/status/status.h"

namespace sotto {

// Whether a later start may succeed with the same files, because a resource is only busy,
// unreachable, full or not ready.
bool TimeMends(std::string_view code);

// The same for a status, whose kind counts too.
bool IsTemporary(const absl::Status& status);

}  // namespace sotto

#endif  // SOTTO_CMD_AGENT_TEMPORARY_ERROR_H_
