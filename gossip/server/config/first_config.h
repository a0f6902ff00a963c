// The configuration file that `sotto init` and `sotto join` write. Threads: a pure function.
#ifndef SOTTO_GOSSIP_SERVER_CONFIG_FIRST_CONFIG_H_
#define SOTTO_GOSSIP_SERVER_CONFIG_FIRST_CONFIG_H_

#include <string>
#include <vector>

#include "gossip/server/config/config.h"

namespace sotto {

struct FirstConfig {
  DefaultConfigParams params;
  std::vector<std::string> bind = {};  // empty: params.bind
  std::vector<std::string> advertise = {};
  std::vector<Tag> tags = {};
};

std::string FirstConfigText(const FirstConfig& first);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_CONFIG_FIRST_CONFIG_H_
