// What a node brings from disk: the cluster's key in the Systems table, its boot number, files that
// hold secrets. A node needs none of these classes; it needs what they read.
#ifndef SOTTO_TOOLS_PACKAGE_INCLUDE_SOTTO_STORE_H_
#define SOTTO_TOOLS_PACKAGE_INCLUDE_SOTTO_STORE_H_

#include "gossip/agent/node_files.h"

#endif  // SOTTO_TOOLS_PACKAGE_INCLUDE_SOTTO_STORE_H_
