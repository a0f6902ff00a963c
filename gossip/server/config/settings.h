// One layer of the configuration: the settings that one source makes, and what is wrong with it.
#ifndef SOTTO_GOSSIP_SERVER_CONFIG_SETTINGS_H_
#define SOTTO_GOSSIP_SERVER_CONFIG_SETTINGS_H_

#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "gossip/server/config/config.h"
#include "gossip/server/config/schema.h"

namespace sotto {

struct Setting {
  const KeySpec* spec = nullptr;
  Value value;             // of the spec's type, inside its range
  std::string origin;      // as ConfigFinding::where
  std::string folder;      // that relative paths are taken from; empty: the working folder
  std::string doubt = {};  // from EnvFileDoubt
};

struct Settings {
  std::vector<Setting> settings;
  std::vector<HandlerConfig> handlers;  // programs with a relative path made absolute
  std::vector<ServiceConfig> services;  // likewise
  std::vector<ConfigFinding> findings;
};

// A file's `bytes` as TOML; `name` stands in every origin, its folder is that of relative paths.
// What is no TOML gives one finding, CONFIG_SYNTAX, and no setting.
Settings ReadToml(std::string_view bytes, const std::string& name);
// SOTTO_SECTION__KEY. Other names without two underscores after the prefix belong to the tools.
Settings ReadEnvironment(const Environment& env);
// "SOTTO_GOSSIP__BIND" for SOTTO_GOSSIP_BIND, which misses it by underscores. Letter case and a
// byte-order mark are also ignored. Empty if no setting is meant.
std::string SettingMeantBy(std::string_view variable);
// --set section.key=value.
Settings ReadOverrides(const std::vector<std::pair<std::string, std::string>>& overrides);

// An error in the value of `setting`. Its message is "SETTING: PROBLEM".
ConfigFinding SettingError(std::string_view setting, std::string_view code, std::string where,
                           const std::string& problem, std::string fix = "");

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_CONFIG_SETTINGS_H_
