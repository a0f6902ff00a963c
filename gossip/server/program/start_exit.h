// What `sottod` ends with when it does not start, and `sotto config check` with it.
//
// 78 tells a service manager to give up for good, so it is only for what no time can mend.
#ifndef SOTTO_GOSSIP_SERVER_PROGRAM_START_EXIT_H_
#define SOTTO_GOSSIP_SERVER_PROGRAM_START_EXIT_H_

#include <string_view>
#include <vector>

#include "gossip/server/config/config.h"

namespace sotto {

enum StartExit : int {
  kStartReady = 0,
  kStartTryAgain = 75,
  kStartBadConfig = 78,
};

// 78 where one error at least needs a person, 75 where time may mend them all, 0 without errors.
StartExit ExitOfFindings(const std::vector<ConfigFinding>& findings);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_PROGRAM_START_EXIT_H_
