// A complete cluster member in your own process: it joins with a token, renews its certificate and
// follows key rotations. Start reading at gossip/agent/agent.h, or at docs/library-calls.md.
#ifndef SOTTO_TOOLS_PACKAGE_INCLUDE_SOTTO_AGENT_H_
#define SOTTO_TOOLS_PACKAGE_INCLUDE_SOTTO_AGENT_H_

#include <sotto/node.h>

#include "gossip/agent/agent.h"
#include "gossip/cluster.h"

#endif  // SOTTO_TOOLS_PACKAGE_INCLUDE_SOTTO_AGENT_H_
