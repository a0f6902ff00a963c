#include "cmd/sotto/commands/keys/store_target.h"

#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <system_error>
#include <utility>

#include "cmd/sotto/commands/local_files.h"
#include "cmd/sotto/complaint.h"
#include "gossip/agent/eviction/stored_eviction.h"
#include "gossip/agent/groups/stored_rules.h"
#include "gossip/agent/keys/database/cluster_identity.h"
#include "gossip/agent/settings.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/config/check_config.h"
#include "sotto/coded_error.h"
#include "sotto/member.h"
#include "store/files/file_rules.h"
#include "store/files/kek_source.h"
#include "store/open_store.h"
#include "store/sql/store_url.h"

namespace sotto::cli {
namespace {

// Caps the extra time that a far server gets, but never shortens the default deadline. A long
// timeout does not become the deadline, because a silent server in a list would use up its share.
void ApplyTimeout(const Context& context, StoreOptions* options) {
  constexpr double kLongTimeoutS = 10;
  const double timeout_s = context.TimeoutOr(kLongTimeoutS);
  if (timeout_s >= kLongTimeoutS) return;
  const std::chrono::milliseconds timeout(static_cast<int64_t>(timeout_s * 1000));
  options->deadline = std::max(options->deadline, timeout);
  options->is_deadline_strict = true;
}

// A host without a certificate yet cannot have been evicted.
absl::Status CheckHostNotEvicted(const Config& config, const StoreTarget& target) {
  const auto files = ReadTlsFiles(config, ServiceOwner(config));
  if (!files.ok()) return absl::OkStatus();
  SOTTO_ASSIGN_OR_RETURN(const auto database, OpenDatabase(target.url, target.options));
  return CheckStoredEvictions(config, *files, *database);
}

}  // namespace

std::string WholeStoreUrl(const std::string& url) {
  const auto path = SqlitePath(url);
  if (!path.ok()) return url;
  std::error_code failed;
  const std::filesystem::path whole = std::filesystem::weakly_canonical(*path, failed);
  return failed ? url : "sqlite:" + std::filesystem::absolute(whole).string();
}

void SetPasswordFile(const std::string& password_file, StoreOptions* options) {
  if (password_file.empty()) return;
  options->password = "file:" + password_file;
  options->also_owner = FolderOwner(FolderOf(password_file));
}

void SetFileOwner(const std::string& url, StoreOptions* options) {
  const auto path = SqlitePath(url);
  if (path.ok()) options->also_owner = FolderOwner(FolderOf(*path));
}

std::string ConfiguredStoreCa(const std::string& config_path, const std::string& url) {
  const Config::Store store = LoadConfig({config_path, SottoEnvironment(), {}}).config.store;
  const auto hosts = ParseStoreUrl(store.url).value_or(StoreUrl()).hosts;
  const auto typed = ParseStoreUrl(url).value_or(StoreUrl()).hosts;
  return hosts.empty() || std::ranges::find_first_of(hosts, typed) != hosts.end() ? store.ca : "";
}

Verb& AddDatabaseFlags(Verb& verb, StoreFlags* flags) {
  return verb
      .Text("--store", &flags->store, "URL",
            "Database URL (default: store.url in the configuration)")
      .Text("--password-file", &flags->password_file, "FILE",
            "File with the database password (mode 0600)")
      .Text("--cluster", &flags->cluster, "NAME",
            "Name of the cluster (default: node.cluster in the configuration)");
}

std::string LocalActor() { return "uid " + std::to_string(getuid()); }

absl::Status CheckClusterName(const std::string& name) {
  if (IsValidClusterName(name)) return absl::OkStatus();
  return CodedError(
      absl::StatusCode::kInvalidArgument, codes::kClusterNameInvalid,
      "\"" + name +
          "\" is not a valid cluster name: use 1 to 40 characters from A-Z a-z 0-9 . _ -");
}

absl::StatusOr<std::string> ClusterOf(const Context& context, const std::string& given,
                                      std::string_view why) {
  std::string cluster = given;
  if (cluster.empty()) {
    const auto config = LoadSettings(context);
    if (!config.ok()) {
      return WithAdvice(WithContext(config.status(), why),
                        {.fix = "Pass --cluster NAME or --config FILE."});
    }
    cluster = config->node.cluster;
  }
  SOTTO_RETURN_IF_ERROR(CheckClusterName(cluster));
  return cluster;
}

absl::Status CheckOwnCluster(const Context& context, const std::string& cluster, Database& database,
                             bool is_named) {
  const auto config = LoadSettings(context);
  if (!config.ok() || config->node.cluster != cluster) return absl::OkStatus();
  IdentityEvidence evidence = ReadIdentityEvidence(*config);
  evidence.accepts_unknown_keys = is_named;
  return CheckStoreOwner(*config, std::move(evidence), database);
}

absl::StatusOr<StoreTarget> StoreTargetOf(const Context& context, const StoreFlags& flags) {
  StoreTarget target;
  Config config;
  if (flags.store.empty() || flags.cluster.empty()) {
    SOTTO_ASSIGN_OR_RETURN(config, LoadSettings(context));
    target.cluster = config.node.cluster;
    target.url = config.store.url;
    // The file's password is for the file's database.
    if (flags.store.empty()) target.options = StoreOptionsOf(config, ServiceOwner(config));
    target.policy = KeyPolicyOf(config, nullptr);
  }
  KekSettings settings = KekSettingsOf(config, ServiceOwner(config));
  if (!flags.kek.empty()) settings = {.source = flags.kek};
  if (!flags.kek_active.empty()) settings.active = flags.kek_active;
  KekLoader loader;
  SOTTO_ASSIGN_OR_RETURN(target.policy.keks, loader.Load(settings));
  if (!flags.store.empty()) {
    target.url = flags.store;
    target.options.ca = ConfiguredStoreCa(context.flags().config, target.url);
  }
  if (!flags.cluster.empty()) target.cluster = flags.cluster;
  SOTTO_RETURN_IF_ERROR(CheckClusterName(target.cluster));
  target.url = WholeStoreUrl(target.url);
  SOTTO_ASSIGN_OR_RETURN(const StoreUrl parsed, ParseStoreUrl(target.url));
  target.shown = parsed.display;
  SetPasswordFile(flags.password_file, &target.options);
  SetFileOwner(target.url, &target.options);
  if (flags.store.empty() && IsServerStore(config)) {
    SOTTO_RETURN_IF_ERROR(CheckHostNotEvicted(config, target));
  }
  StoreOptions existing = target.options;
  existing.create = false;
  if (parsed.dialect != SqlDialect::kSqlite) ApplyTimeout(context, &target.options);
  // With both flags, the command does not use this host's configuration.
  if (flags.accepts_other_cluster || (!flags.store.empty() && !flags.cluster.empty()))
    return target;
  if (const auto database = OpenDatabase(target.url, existing); database.ok()) {
    SOTTO_RETURN_IF_ERROR(
        CheckOwnCluster(context, target.cluster, **database, !flags.store.empty()));
  }
  return target;
}

absl::StatusOr<StoreTarget> UnlimitedStoreTargetOf(const Context& context, const StoreFlags& flags,
                                                   std::string_view action) {
  if (const absl::StatusOr<Config> config = LoadSettings(context); config.ok()) {
    SOTTO_RETURN_IF_ERROR(CheckHostUnlimited(*config, ServiceOwner(*config), action));
  }
  return StoreTargetOf(context, flags);
}

}  // namespace sotto::cli
