// manual DIR: writes the man pages and the example configuration of a package.
#include <fstream>
#include <iostream>
#include <string>

#include "cmd/manual/pages.h"
#include "gossip/server/config/config.h"

int main(int argc, char** argv) {
  if (argc != 2) {
    std::cerr << "usage: manual DIR\n";
    return 2;
  }
  const std::string folder = std::string(argv[1]) + "/";
  const std::pair<const char*, std::string> files[] = {
      {"sotto.1", sotto::ToolPage()},
      {"sottod.toml.5", sotto::SettingsPage()},
      {"sottod.8", sotto::DaemonPage()},
      {"sottod.toml", sotto::DefaultConfigText({})},
  };
  for (const auto& [name, text] : files) {
    std::ofstream file(folder + name);
    file << text << std::flush;
    if (!file) {
      std::cerr << "manual: " << folder << name << " cannot be written\n";
      return 1;
    }
  }
  return 0;
}
