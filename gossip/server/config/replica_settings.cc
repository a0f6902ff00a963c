#include "gossip/server/config/replica_settings.h"

#include <algorithm>
#include <filesystem>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "crypto/secure_random.h"
#include "gossip/agent/settings.h"
#include "sotto/error_codes.h"
#include "store/files/node_state.h"
#include "store/files/state_files.h"

namespace sotto {
namespace {

constexpr std::string_view kCaKeySetting = "sync.tls.ca_key";
constexpr std::string_view kReplicaSetting = "node.replica";

using GivenSettings = std::map<const KeySpec*, Setting>;

// Null if the setting is not given. An empty text asks for the default.
const Setting* FindGiven(const GivenSettings& given, std::string_view key) {
  const auto found = given.find(FindKey(key));
  const bool is_given = found != given.end() && found->second.value != Value(std::string());
  return is_given ? &found->second : nullptr;
}

std::vector<Setting> ReplicaDefaults(const Config& config, const GivenSettings& given) {
  const bool has_ca_key = PolicyOf(config).signs_own_certificate;
  const std::string origin =
      "default with " + std::string(has_ca_key ? kCaKeySetting : kReplicaSetting);
  std::vector<Setting> defaults;
  const auto add = [&](std::string_view key, Value value) {
    if (FindGiven(given, key) != nullptr) return;
    defaults.push_back({FindKey(key), std::move(value), origin, ""});
  };
  const auto given_or = [&](std::string_view key, Duration fallback) {
    const Setting* setting = FindGiven(given, key);
    return setting == nullptr ? fallback : std::get<Duration>(setting->value);
  };
  // A departed replica never returns, and its record keeps old cluster keys in use.
  constexpr Duration kShow = Duration::Minutes(1);
  constexpr Duration kKeep = Duration::Minutes(3);
  for (const auto& [show, keep] : {std::pair{"gossip.show_dead", "gossip.keep_dead"},
                                   std::pair{"gossip.show_left", "gossip.keep_left"}}) {
    add(show, std::min(kShow, given_or(keep, kKeep)));
    add(keep, std::max(kKeep, given_or(show, kShow)));
  }
  add("discovery.interval", Duration::Seconds(5));
  add("gossip.bind", std::vector<std::string>{"auto"});
  const std::filesystem::path directory = config.node.state_dir;
  add("admin.socket", (directory / "admin.sock").string());
  if (PolicyOf(config).shares_identity) add("locks.granted_by", std::string("database"));
  if (!has_ca_key) return defaults;
  add(kReplicaSetting, true);
  add("sync.tls.cert", (directory / InfoOf(StateFile::kPki).name / "node.crt").string());
  add("sync.tls.key", (directory / InfoOf(StateFile::kPki).name / "node.key").string());
  return defaults;
}

std::vector<ConfigFinding> ReplicaErrors(const Config& config, const GivenSettings& given) {
  std::vector<ConfigFinding> errors;
  const auto add = [&](std::string_view key, const std::string& problem, std::string fix) {
    const Setting* setting = FindGiven(given, key);
    const bool is_given = setting != nullptr;
    errors.push_back(
        SettingError(key, is_given ? codes::kConfigContradiction : codes::kConfigMissing,
                     is_given ? setting->origin : "configuration", problem, std::move(fix)));
  };
  for (const char* key : {"sync.tls.cert", "sync.tls.key"}) {
    if (!PolicyOf(config).signs_own_certificate || FindGiven(given, key) == nullptr) continue;
    add(key, "a node with sync.tls.ca_key creates its own certificate and key",
        "Remove one of the two settings.");
  }
  if (!config.node.replica && FindGiven(given, kReplicaSetting) != nullptr) {
    add(kReplicaSetting, "a node with sync.tls.ca_key is always a replica", "Remove this setting.");
  }
  const Setting* granted_by = FindGiven(given, "locks.granted_by");
  if (PolicyOf(config).shares_identity && granted_by != nullptr &&
      granted_by->value != Value(std::string("database"))) {
    add("locks.granted_by",
        "members that share one identity cannot vote, because each can take a voter's name",
        "Remove this setting, so that the database grants the locks.");
  }
  if (FindGiven(given, "node.state_dir") == nullptr) {
    add("node.state_dir",
        "a replica needs its own directory, because the default is that of the host's sottod",
        "Name a scratch directory, such as SOTTO_NODE__STATE_DIR=/tmp/sotto.");
  }
  if (config.store.url.starts_with("sqlite:")) {
    add("store.url", "replicas need one database server instead of SQLite files",
        "Set store.url to a PostgreSQL or MySQL database.");
  } else if (!config.discovery.enabled) {
    add("discovery.enabled", "replicas find each other through the database",
        "Remove this setting.");
  }
  return errors;
}

// The text that the variables or overrides give to `key`.
std::string TextOutsideFiles(const ConfigSources& sources, std::string_view key) {
  const auto variable = sources.env.find(EnvironmentName(key));
  std::string text = variable == sources.env.end() ? "" : variable->second;
  for (const auto& [overridden, value] : sources.overrides) {
    if (overridden == key) text = value;
  }
  return text;
}

}  // namespace

bool IsReplicaWithoutFile(const ConfigSources& sources) {
  const absl::StatusOr<Value> replica =
      ParseValue(*FindKey(kReplicaSetting), TextOutsideFiles(sources, kReplicaSetting));
  const bool has_ca_key = !TextOutsideFiles(sources, kCaKeySetting).empty();
  return sources.path.empty() && (has_ca_key || (replica.ok() && *replica == Value(true)));
}

std::string DefaultReplicaName(const Config& config, const std::string& suffix) {
  const std::string& host = config.node.name;
  if (host != "localhost" && host != "localhost.localdomain") return host;
  const std::string stored = NodeState::ReadName(config.node.state_dir);
  return stored.empty() ? host + suffix : stored;
}

std::string NewNameSuffix() {
  // Without random numbers, the start fails when it creates the node's key.
  return absl::StrCat("-", absl::Hex(RandomSeed64().value_or(0) >> 16, absl::kZeroPad12));
}

Settings ReplicaSettings(const Config& config, const GivenSettings& given) {
  return {.settings = ReplicaDefaults(config, given), .findings = ReplicaErrors(config, given)};
}

}  // namespace sotto
