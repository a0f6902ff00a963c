// Formats configuration findings for `sotto config check` and sottod.
#ifndef SOTTO_CMD_CONFIG_FINDING_TEXT_H_
#define SOTTO_CMD_CONFIG_FINDING_TEXT_H_

#include <string>
#include <vector>

#include "cmd/config/config.h"

namespace sotto {

// Sorts errors first, then warnings, then notes. The sort is stable.
std::vector<ConfigFinding> WorstFirst(std::vector<ConfigFinding> findings);

// "error   /etc/sotto/sottod.toml:14:1: unknown key "encription"". Padding aligns the locations.
std::string FindingLine(const ConfigFinding& finding);

}  // namespace sotto

#endif  // SOTTO_CMD_CONFIG_FINDING_TEXT_H_
