// The settings of sottod, typed; and how they come together.
//
// Layers, later ones win: defaults < the file < conf.d/*.toml beside it < SOTTO_SECTION__KEY in the
// environment < --set section.key=value. One table (schema.h) drives all of them, `config show`,
// the text of `config init`, and the suggestions for misspelt keys. Relative paths in a file are
// taken from that file's folder; elsewhere from the working folder.
#ifndef SOTTO_GOSSIP_SERVER_CONFIG_CONFIG_H_
#define SOTTO_GOSSIP_SERVER_CONFIG_CONFIG_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "gossip/server/config/handlers.h"
#include "gossip/server/config/services/service_config.h"
#include "sotto/agent_config.h"
#include "sotto/log.h"
#include "sotto/options.h"
#include "sotto/statement.h"
#include "sotto/time.h"

namespace sotto {

inline constexpr uint16_t kDefaultPort = 7950;
inline constexpr std::string_view kDefaultConfigPath = "/etc/sotto/sottod.toml";
inline constexpr char kServiceAppSocket[] = "/run/sotto-app/app.sock";
// Names a second drop-in directory, for files that are mounted into a container.
inline constexpr char kDropInsVariable[] = "SOTTO_DROP_INS";
// sockaddr_un holds 108 bytes, the final NUL included.
inline constexpr size_t kSocketPathBytesMax = 107;

enum class LogFormat : uint8_t { kAuto, kText, kJson };

// The agent's settings, and those that only the daemon has.
struct Config : AgentConfig {
  struct Admin {
    std::string socket;
    std::string group;  // empty: this user alone
    // Another socket, at which nothing can be changed; empty: none.
    std::string view_socket;
    std::string view_group;
    std::string app_socket;  // empty: kServiceAppSocket under the systemd unit
    std::string app_group;
    std::vector<std::string> app_triggers;  // in the syntax of a handler's `on`
  };
  struct Http {
    std::string bind;                   // "127.0.0.1:7951"; empty: off
    std::vector<std::string> hosts;     // names beside this machine's own; see http_bind.h
    bool service_discovery = false;     // serve /sd for Prometheus
    std::string tls_cert{}, tls_key{};  // paths; empty: plain HTTP
  };
  struct Dns {
    std::string bind;    // "127.0.0.1:7953"; empty: off
    std::string domain;  // lower case, without a final dot
    Duration ttl;
    int64_t addresses_max = 0;  // 0: no limit
  };
  struct Catalog {
    std::vector<std::string> never_stale;     // service names, or "*"
    std::vector<std::string> check_networks;  // such as "172.17.0.0/16"
  };
  struct Consul {
    std::string bind;  // "127.0.0.1:8500"; empty: off
    std::string datacenter;
  };
  struct Log {
    LogLevel level = LogLevel::kInfo;
    LogFormat format = LogFormat::kAuto;
    std::string file;  // empty: standard error
  };

  Admin admin;
  Http http;
  Dns dns;
  Catalog catalog;
  Consul consul;
  Log log;
  std::vector<HandlerConfig> handlers;  // [[handler]], in the order of the files
  std::vector<ServiceConfig> services;  // [[service]], in the order of the files
};

enum class FindingLevel : uint8_t { kNote, kWarning, kError };

// "note", "warning", "error".
std::string_view ToString(FindingLevel level);

// One thing that is wrong, or worth saying.
struct ConfigFinding {
  FindingLevel level = FindingLevel::kError;
  std::string code;     // CONFIG_UNKNOWN_KEY, SECRET_READABLE, …
  std::string where;    // "/etc/sotto/sottod.toml:14:1", "SOTTO_NODE__NAME", "--set node.name"
  std::string message;  // lower case, without `where`
  std::string fix;      // a line to paste, or empty
  size_t count = 1;     // how many it stands for: the last one of many tells the rest
  std::string setting;  // the setting whose value was refused, if `where` does not name it
};

// Of a file that is wrong from end to end, the first ones will do.
inline constexpr size_t kFindingsMax = 20;
size_t CountFindings(const std::vector<ConfigFinding>& findings, FindingLevel level);

// "/etc/sotto/sottod.toml:14:1: unknown key "encription"; did you mean "encryption"?"
std::string ToString(const ConfigFinding& finding);
// Sorts errors first, then warnings, then notes. The sort is stable.
std::vector<ConfigFinding> WorstFirst(std::vector<ConfigFinding> findings);

// "error   /etc/sotto/sottod.toml:14:1: unknown key "encription"". Padding aligns the locations.
std::string FindingLine(const ConfigFinding& finding);

// One setting as it came out, for `config show --origin` and for reload.
struct ConfigValue {
  std::string key;     // "gossip.bind"
  std::string value;   // as TOML
  std::string origin;  // "default", "profile lan", or as ConfigFinding::where
  bool reloadable = false;
  std::string chosen;  // the addresses that its names stand for here, as TOML; empty: no names
};

struct ConfigResult {
  Config config;                        // meaningful only if ok()
  std::vector<ConfigValue> values;      // every key of the schema, then "service" and "handler"
  std::vector<ConfigFinding> findings;  // in the order of the files and lines; kFindingsMax + 1
  std::vector<std::string> files;       // that were read
  bool ok() const;                      // no finding of level kError
  // OK, or FAILED_PRECONDITION CONFIG_INVALID with every error, one a line.
  absl::Status status() const;
  // Where `key` came from; "default" for a key that nobody set.
  std::string OriginOf(std::string_view key) const;
};

using Environment = std::map<std::string, std::string>;
// The variables of this process that are settings: SOTTO_SECTION__KEY, and without their values
// those that nearly name one (SettingMeantBy). Others that begin with SOTTO_ are not copied: one of
// them may be a secret.
Environment SottoEnvironment();

struct ConfigSources {
  // Empty: kDefaultConfigPath if it is there, else no file. A path that is given must exist.
  std::string path;
  Environment env;
  std::vector<std::pair<std::string, std::string>> overrides;  // "section.key", text
  // If set, the base of relative paths that come from no file. It makes them absolute.
  std::string working_directory = {};
  // Set only by the start of a node: see DefaultReplicaName.
  std::string name_suffix{};
};

// Reads and checks everything that can be checked without a look at the world. All errors at once.
ConfigResult LoadConfig(const ConfigSources& sources);
// The same for a text in hand, as if it lay at `name`; conf.d is not read.
ConfigResult LoadConfigText(std::string_view text, std::string_view name,
                            const ConfigSources& sources = {});

// "section.key=value" as --set takes it; INVALID_ARGUMENT CONFIG_SYNTAX without "=".
absl::Status ParseOverride(std::string_view text, ConfigSources* sources);

// The keys in which two results differ, those first that need no restart.
struct ConfigChange {
  std::string key;
  bool reloadable = false;
};
std::vector<ConfigChange> ConfigDiff(const ConfigResult& before, const ConfigResult& after);

// "/run/sotto/admin.sock" for root or where /run/sotto is writable, else below XDG_RUNTIME_DIR (or
// /tmp/sotto-<uid> where there is none).
std::string DefaultSocketPath();
// FAILED_PRECONDITION SOCKET_PATH_TOO_LONG.
absl::Status CheckSocketPath(std::string_view path);

struct DefaultConfigParams {
  std::string cluster = "edge-prod";
  std::string name;  // empty: left to the host's name
  std::string bind = "10.0.3.11:7950";
  std::vector<std::string> join = {"10.0.3.12:7950", "10.0.3.13:7950"};
  std::string folder = "/etc/sotto";  // certificates lie in folder/pki
  std::string state_dir = "/var/lib/sotto";
  std::string store_url;  // empty: sqlite in state_dir
  std::string password_file;
  std::string socket;    // empty: the default, as a comment
  std::string kek;       // encryption.kek; empty: a comment
  bool has_crl = false;  // folder/pki/ca.crl
  std::string profile = "lan";
};
// A commented file for `sotto config init`; LoadConfigText takes it without a finding.
std::string DefaultConfigText(const DefaultConfigParams& params);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_CONFIG_CONFIG_H_
