// The options that `sotto init` and `sotto join` share, and the settings that they become.
//
// Threads: none; calls may block on DNS and on the disk.
#ifndef SOTTO_CMD_SOTTO_COMMANDS_SETUP_HOST_OPTIONS_H_
#define SOTTO_CMD_SOTTO_COMMANDS_SETUP_HOST_OPTIONS_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "cmd/sotto/commands/setup/host_setup.h"
#include "cmd/sotto/verb.h"
#include "gossip/server/config/first_config.h"

namespace sotto::cli {

struct HostOptions {
  std::string name, dir, password_file;
  std::vector<std::string> bind, advertise, tags;
  bool no_start = false;  // only write the files
};

// `default_bind` completes the help of --bind.
void AddHostOptions(Verb& verb, HostOptions* options, const std::string& default_bind);

// The settings that the options determine. `bind` is empty without --bind, and the cluster is a
// placeholder. ADDRESS_INVALID, USAGE, CONFIG_INVALID.
absl::StatusOr<FirstConfig> SettingsOf(const HostOptions& options, const HostPlace& place);

// A new node's files go to --dir or to the package's directories. If --config or SOTTO_CONFIG names
// another file, this prints a warning and makes the rest of the command ignore that file.
void IgnoreOtherConfig(Context& context, const HostOptions& options);

// Whether this host can listen on the addresses of --bind, and others can send to it. With
// `no_start`, only literal addresses of --advertise are checked: the network may not be up yet.
absl::Status CheckBind(const FirstConfig& first, bool no_start);

// Lines that name the chosen addresses and the host's other ones. Empty if there was no choice.
std::string AddressChoiceText(const std::vector<std::string>& bind, const HostPlace& place);

// The file of --password-file, at a path that sottod can read.
class StorePassword {
 public:
  StorePassword() = default;
  ~StorePassword();
  StorePassword(const StorePassword&) = delete;
  StorePassword& operator=(const StorePassword&) = delete;

  // Changes nothing. Codes of ReadInputFile.
  absl::Status Read(const HostOptions& options, const HostPlace& place);
  // Writes the copy, if one is needed. Codes of AtomicWrite.
  absl::Status Install() const;
  const std::string& path() const { return path_; }  // empty without --password-file

 private:
  std::string path_, text_;
  bool is_copy_ = false;
};

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_COMMANDS_SETUP_HOST_OPTIONS_H_
