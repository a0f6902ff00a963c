// The setup steps of `sotto init` and `sotto join`: certificates, configuration, database, key and
// starting sottod. Each step can be repeated after a failure.
#ifndef SOTTO_CMD_SOTTO_COMMANDS_SETUP_HOST_SETUP_H_
#define SOTTO_CMD_SOTTO_COMMANDS_SETUP_HOST_SETUP_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "cmd/sotto/context.h"
#include "gossip/server/config/first_config.h"

namespace sotto::cli {

// The locations of a node's files: the package's standard paths, or all in one directory.
struct HostPlace {
  std::string config;  // sottod.toml
  std::string folder;  // the directory of `config`; certificates are in its pki/
  std::string state_dir;
  std::string socket;                  // empty: the default
  bool is_service = false;             // the package's node, which runs as the user sotto
  std::string unit = {};               // the systemd service that runs it; empty: none
  bool keeps_config = false;           // the configuration existed before this command
  std::vector<std::string> sets = {};  // values for sottod's --set

  std::string Pki(const std::string& file) const { return folder + "/pki/" + file; }
  // Whether the node belongs to another program. No command starts sottod there.
  bool IsEmbedded() const;
};

bool HasSystemd();

// An empty `dir` selects the package's paths. A program from the release tarball then first
// installs the service. FAILED_PRECONDITION NOT_INSTALLED: the package is missing.
// FAILED_PRECONDITION NEEDS_ROOT. ALREADY_EXISTS HOST_SET_UP: a configuration exists there.
absl::StatusOr<HostPlace> PlaceFor(const std::string& dir);

// Returns the host name as a member name, or MEMBER_NAME_INVALID if it is not a valid one.
// Returns `given` unchecked if it is not empty.
absl::StatusOr<std::string> OwnName(const std::string& given);

// Returns the node's private key, and creates its file on first use. The caller must wipe it.
absl::StatusOr<std::string> KeyOnDisk(const HostPlace& place);

// Creates the database and its directories if `create_store` is set, then writes the configuration.
// Also used by `sotto config init`. Errors: FILE_EXISTS, and those of OpenSystemsTable and
// AtomicCreate.
absl::Status WriteFirstConfig(const FirstConfig& first, const std::string& path, bool create_store);

// Checks the addresses and files that sottod needs. Returns the first error, and writes nothing.
absl::Status CheckFirstConfig(const FirstConfig& first, const std::string& path);

// Starts sottod and waits until it responds. A service is also enabled at boot.
// UNAVAILABLE START_FAILED has the last error of its log. If sottod has exited, a configuration
// that this command wrote is removed, so that the command can be repeated.
absl::Status StartHost(Context& context, const HostPlace& place);

// `lead` and the command that starts sottod, or a sentence for an embedded node.
std::string StartInstruction(const HostPlace& place, const std::string& lead);
// A further line for a new node in a directory, which may be meant for another program. Else empty.
std::string EmbeddingHint(const HostPlace& place);

// The command prefix that addresses this node: "sotto", or "sotto --target unix:…".
std::string ToolFor(const HostPlace& place);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_COMMANDS_SETUP_HOST_SETUP_H_
