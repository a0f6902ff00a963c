// Lets a locked-out member of `sotto run` join again with its member secret. It joins as a new host
// under its old name, and keeps its configuration, services and state.
//
// Issuers and evicted nodes never do this. Threads: none; all calls block.
#ifndef SOTTO_CMD_SOTTO_CONTAINER_LOCKOUT_H_
#define SOTTO_CMD_SOTTO_CONTAINER_LOCKOUT_H_

#include <chrono>
#include <string>

#include "absl/status/status.h"
#include "cmd/sotto/container/first_start.h"
#include "gossip/server/config/config.h"

namespace sotto::cli {

// Runs in the supervisor. Ownership: the context and the flags outlive it.
class LockoutWatch {
 public:
  LockoutWatch(Context& context, const RunFlags& flags) : context_(context), flags_(flags) {}

  // Whether the options give a member secret, and no issuer secret.
  bool is_needed() const;
  // Whether sottod is locked out, and an issuer would admit the node.
  bool ShouldRejoin();

 private:
  Context& context_;
  const RunFlags& flags_;
  std::chrono::steady_clock::time_point next_report_;
};

// Whether an earlier RejoinWithSecret was interrupted, so that sottod cannot start.
bool IsRejoinUnfinished(const Config& config);

// sottod must be stopped. Codes of AskToJoin and host_identity.h.
absl::Status RejoinWithSecret(const Config& config, const ClusterAccess& access);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_CONTAINER_LOCKOUT_H_
