// What `sotto init` and `sotto join` put on a host: certificates, configuration, store and key, and
// a sottod that runs. Each step can be done again after one that failed.
#ifndef SOTTO_CMD_SOTTO_COMMANDS_SETUP_HOST_SETUP_H_
#define SOTTO_CMD_SOTTO_COMMANDS_SETUP_HOST_SETUP_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "cmd/config/first_config.h"
#include "cmd/sotto/context.h"

namespace sotto::cli {

// Where a node's files lie: those of the package, or all of them below one folder.
struct HostPlace {
  std::string config;  // sottod.toml
  std::string folder;  // of it; certificates lie in folder/pki
  std::string state_dir;
  std::string socket;                  // empty: the default
  bool is_service = false;             // the package's node, which runs as the user sotto
  std::string unit = {};               // the systemd service that runs it; empty: none
  bool keeps_config = false;           // the configuration existed before this command
  std::vector<std::string> sets = {};  // values for sottod's --set

  std::string Pki(const std::string& file) const { return folder + "/pki/" + file; }
};

bool HasSystemd();

// With an empty `dir`, a program from the release tarball first installs the service.
// `dir` empty: the package's. FAILED_PRECONDITION NOT_INSTALLED: the package is missing.
// FAILED_PRECONDITION NEEDS_ROOT. ALREADY_EXISTS HOST_SET_UP: a configuration exists there.
absl::StatusOr<HostPlace> PlaceFor(const std::string& dir);

// This host's name as a member's; MEMBER_NAME_INVALID where it cannot be one.
absl::StatusOr<std::string> OwnName();

// The private key of the node, made and written at the first call. Secret: the caller wipes it.
absl::StatusOr<std::string> KeyOnDisk(const HostPlace& place);

// The database and its folders, which `first` names, then the configuration: FILE_EXISTS, codes of
// OpenSystemsTable and AtomicCreate. (`config init` and the two above.)
absl::Status WriteFirstConfig(const FirstConfig& first, const std::string& path, bool create_store);

// Whether sottod would start with it here, as far as addresses and files tell; else the first
// error. Nothing is written.
absl::Status CheckFirstConfig(const FirstConfig& first, const std::string& path);

// Starts sottod, now and at each boot where it is a service, and waits until it answers.
// UNAVAILABLE START_FAILED with the last error of its log. If sottod has exited, a configuration
// that this command wrote is removed, so that the command can be repeated.
absl::Status StartHost(Context& context, const HostPlace& place);

// The command with which a user starts the node.
std::string StartCommand(const HostPlace& place);

// How a user calls `sotto` for this place: "sotto", or "sotto --target unix:…".
std::string ToolFor(const HostPlace& place);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_COMMANDS_SETUP_HOST_SETUP_H_
