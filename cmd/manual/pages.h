// The man pages that the package installs. They are generated from the programs' own command
// definitions and the settings table.
#ifndef SOTTO_CMD_MANUAL_PAGES_H_
#define SOTTO_CMD_MANUAL_PAGES_H_

#include <string>

namespace sotto {

std::string ToolPage();      // sotto(1)
std::string SettingsPage();  // sottod.toml(5)
std::string DaemonPage();    // sottod(8)

}  // namespace sotto

#endif  // SOTTO_CMD_MANUAL_PAGES_H_
