// Every setting with its default, its values and its meaning: for docs/reference/configuration.md
// and `sotto config reference`.
#ifndef SOTTO_GOSSIP_SERVER_CONFIG_REFERENCE_H_
#define SOTTO_GOSSIP_SERVER_CONFIG_REFERENCE_H_

#include <string>
#include <vector>

namespace sotto {

struct SettingPage {
  std::string key;       // "gossip.probe_interval"
  std::string fallback;  // "1s; local 500ms, wan 5s"; "must be set"
  std::string values;    // "time, 10ms to 1h"
  std::string meaning;
  bool reloadable = false;
};

// In the schema's order; then handlers.
std::vector<SettingPage> SettingPages();

// As Markdown, one table for each section.
std::string ConfigReference();

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_CONFIG_REFERENCE_H_
