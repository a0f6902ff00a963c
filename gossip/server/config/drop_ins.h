// The files that are read from a drop-in directory: conf.d beside the main file, or SOTTO_DROP_INS.
#ifndef SOTTO_GOSSIP_SERVER_CONFIG_DROP_INS_H_
#define SOTTO_GOSSIP_SERVER_CONFIG_DROP_INS_H_

#include <string>
#include <vector>

#include "gossip/server/config/config.h"

namespace sotto {

struct DropIns {
  std::vector<std::string> files;       // *.toml, in capitals too, sorted by name; none is hidden
  std::vector<ConfigFinding> findings;  // of others that look as if they were meant to be read
};

// FILE_UNREADABLE where the folder is there and may not be read.
DropIns FindDropIns(const std::string& folder);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_CONFIG_DROP_INS_H_
