// Where the issuers are, and the secrets that admit a node: the options of `run` and `bootstrap`.
//
// No error quotes a secret. Threads: none; reading blocks on the disk.
#ifndef SOTTO_CMD_SOTTO_CONTAINER_CLUSTER_ACCESS_H_
#define SOTTO_CMD_SOTTO_CONTAINER_CLUSTER_ACCESS_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "cmd/sotto/verb.h"
#include "gossip/agent/enroll/preshared_token.h"

namespace sotto::cli {

struct AccessFlags {
  std::vector<std::string> issuers;
  std::string issuer_secret_file, member_secret_file;
  double ephemeral_s = 0;
};

// Adds --issuers and --issuer-secret-file.
void AddAccessOptions(Verb& verb, AccessFlags* flags, const std::string& issuers_help);

struct ClusterAccess {
  std::vector<std::string> issuers;    // "host:port"
  std::vector<PresharedToken> tokens;  // the one to join with comes first

  bool is_issuer() const { return !tokens.empty() && tokens.front().role() == JoinRole::kIssuer; }
};

// Removes the secrets from the environment, which sottod and its handlers would inherit.
// USAGE, ADDRESS_INVALID, JOIN_SECRET_INVALID, SECRET_ENCODING; codes of ReadInputFile.
absl::StatusOr<ClusterAccess> ReadAccess(const AccessFlags& flags);
// The same, but the result has no tokens. ADDRESS_INVALID.
absl::StatusOr<ClusterAccess> ReadAccessWithoutSecrets(const AccessFlags& flags);

// Moves the secrets and SOTTO_TOKEN out of /proc/PID/environ. getenv still finds them.
void HideSecretVariables();

absl::Status UsageError(const std::string& message, const std::string& fix);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_CONTAINER_CLUSTER_ACCESS_H_
