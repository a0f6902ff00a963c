// Finds the install script of an unpacked release tarball, and checks that root can safely run it.
// The functions keep no state and only read the file system. Any thread can call them.
#ifndef SOTTO_CMD_SOTTO_COMMANDS_SETUP_TARBALL_INSTALL_SCRIPT_H_
#define SOTTO_CMD_SOTTO_COMMANDS_SETUP_TARBALL_INSTALL_SCRIPT_H_

#include <string>

#include "absl/status/status.h"

namespace sotto::cli {

// PREFIX/share/sotto/install for the program PREFIX/bin/NAME. Empty if the program is not in a
// directory named bin, or if the script does not exist. `program` is an absolute path.
std::string InstallScriptOf(const std::string& program);

// Checks PREFIX, the script, its file list, each listed file and the directories between them.
// Each must belong to root or to the program's owner, and only its owner may have write access.
// Directories above PREFIX are not checked: whoever can change them can also replace the program.
// FAILED_PRECONDITION NOT_INSTALLED names the first path that fails.
absl::Status CheckTarballPermissions(const std::string& program);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_COMMANDS_SETUP_TARBALL_INSTALL_SCRIPT_H_
