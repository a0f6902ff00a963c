#include "gossip/server/program/start_exit.h"

#include <iterator>

#include "gossip/base/retry.h"

namespace sotto {

StartExit ExitOfFindings(const std::vector<ConfigFinding>& findings) {
  StartExit exit = kStartReady;
  for (const ConfigFinding& finding : findings) {
    if (finding.level != FindingLevel::kError) continue;
    if (!IsRetryable(finding.code, RetryWithin::kService)) return kStartBadConfig;
    exit = kStartTryAgain;
  }
  return exit;
}

}  // namespace sotto
