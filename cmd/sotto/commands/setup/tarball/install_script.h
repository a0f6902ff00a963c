// Finds the install script of an unpacked release tarball, and checks that root can safely run it.
// The functions keep no state and only read the file system. Any thread can call them.
#ifndef SOTTO_CMD_SOTTO_COMMANDS_SETUP_TARBALL_INSTALL_SCRIPT_H_
#define SOTTO_CMD_SOTTO_COMMANDS_SETUP_TARBALL_INSTALL_SCRIPT_H_

#include <sys/types.h>

#include <set>
#include <string>

#include "absl/status/status.h"

namespace sotto::cli {

// PREFIX/share/sotto/install for the program PREFIX/bin/NAME. Empty if the program is not in a
// directory named bin, or if the script does not exist. `program` is an absolute path.
std::string InstallScriptOf(const std::string& program);

// The owner of the running program, and the user who ran sudo.
std::set<uid_t> TrustedTarballUsers();

// Checks that only root and `trusted` can rename or replace a directory from `top` down to PREFIX.
// Each directory must belong to one of them. If others can write to it, it must be sticky. The
// owner's private group does not count as others. `program` is below `top` and has no symbolic
// link in its path. FAILED_PRECONDITION NOT_INSTALLED names the first directory that fails.
absl::Status CheckTarballParents(const std::string& program, const std::set<uid_t>& trusted,
                                 const std::string& top = "/");

// Checks PREFIX, the script, its file list, each listed file and the directories between them.
// Each must belong to root or to the program's owner, and only its owner may have write access.
// Call CheckTarballParents first: it checks the directories above PREFIX.
// FAILED_PRECONDITION NOT_INSTALLED names the first path that fails.
absl::Status CheckTarballPermissions(const std::string& program);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_COMMANDS_SETUP_TARBALL_INSTALL_SCRIPT_H_
