// Recognizes a start by another user than the node's owner. Every other check would advise giving
// the node's files to that user, which locks the owner out.
//
// Threads: as plain functions. It changes nothing.
#ifndef SOTTO_CMD_SOTTOD_NODE_OWNER_H_
#define SOTTO_CMD_SOTTOD_NODE_OWNER_H_

#include <string>

#include "gossip/server/config/config.h"

namespace sotto {

// The error to print. Empty if the user is right, or if no node is known to exist.
std::string WrongUserText(const std::string& config_path, const ConfigResult& loaded);

}  // namespace sotto

#endif  // SOTTO_CMD_SOTTOD_NODE_OWNER_H_
