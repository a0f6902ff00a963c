// A cluster member in your own daemon that the `sotto` CLI operates. Link sotto::server (CMake),
// sotto-server (pkg-config) or @sotto//:server (Bazel). Start reading at docs/library.md.
#ifndef SOTTO_TOOLS_PACKAGE_INCLUDE_SOTTO_SERVER_H_
#define SOTTO_TOOLS_PACKAGE_INCLUDE_SOTTO_SERVER_H_

#include <sotto/agent.h>

#include "gossip/server/server.h"

#endif  // SOTTO_TOOLS_PACKAGE_INCLUDE_SOTTO_SERVER_H_
