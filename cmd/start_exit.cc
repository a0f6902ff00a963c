#include "cmd/start_exit.h"

#include <iterator>

namespace sotto {

StartExit ExitOfFindings(const std::vector<ConfigFinding>& findings) {
  StartExit exit = kStartReady;
  for (const ConfigFinding& finding : findings) {
    if (finding.level != FindingLevel::kError) continue;
    if (!TimeMends(finding.code)) return kStartBadConfig;
    exit = kStartTryAgain;
  }
  return exit;
}

}  // namespace sotto
