// Gives a node without a configuration its files: it joins a cluster, or creates one after a
// bootstrap request.
//
// The process can be killed at any moment, and the next call continues.
// Threads: none; blocks until it has succeeded or --timeout has passed.
#ifndef SOTTO_CMD_SOTTO_CONTAINER_FIRST_START_H_
#define SOTTO_CMD_SOTTO_CONTAINER_FIRST_START_H_

#include <string>

#include "absl/status/status.h"
#include "cmd/sotto/commands/setup/host_options.h"
#include "cmd/sotto/container/cluster_access.h"
#include "cmd/sotto/context.h"

namespace sotto::cli {

struct RunFlags {
  HostOptions host;
  AccessFlags access;
  std::string cluster, token_file, member_allow;
  bool bootstrap = false;
};

// Exists in the node's directory from the bootstrap request until the files are complete.
inline constexpr char kCreatingMarker[] = "/creating-cluster";

// USAGE, CLUSTER_NAME_INVALID, MEMBER_NAME_INVALID; codes of JoinNewHost, CreateCluster,
// CheckOtherIssuersEmpty and WaitingIssuer::Start.
absl::Status SetUpNode(Context& context, RunFlags flags, const ClusterAccess& access);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_CONTAINER_FIRST_START_H_
