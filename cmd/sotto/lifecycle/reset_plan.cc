#include "cmd/sotto/lifecycle/reset_plan.h"

#include <algorithm>
#include <filesystem>
#include <set>

#include "absl/strings/str_cat.h"
#include "cmd/sotto/commands/local_files.h"
#include "cmd/sotto/commands/setup/unfinished_writes.h"
#include "cmd/sotto/lifecycle/node_layout.h"
#include "gossip/agent/certs/issuer.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/config/check_config.h"
#include "sotto/certificate.h"
#include "store/files/file_rules.h"
#include "store/files/secret_source.h"
#include "store/files/state_directory.h"
#include "store/open_store.h"
#include "store/sql/store_url.h"
#include "store/tables/key_table.h"

namespace sotto::cli {
namespace {

namespace fs = std::filesystem;

// Symbolic links in the directory are resolved, but not a link at the end.
bool IsSamePath(const fs::path& one, const fs::path& other) {
  std::error_code ignored;
  return one.filename() == other.filename() &&
         fs::equivalent(fs::absolute(one, ignored).parent_path(), other.parent_path(), ignored);
}

void Delete(const std::string& path, ResetPlan* plan) {
  if (FileExists(path)) plan->deleted.push_back(path);
}

void Keep(const std::string& path, const std::string& reason, ResetPlan* plan) {
  if (FileExists(path)) plan->kept.push_back({path, reason});
}

void Rename(const std::string& path, const std::string& reason, ResetPlan* plan) {
  std::string renamed = path + ".before-reset";
  for (int n = 2; FileExists(renamed); ++n) renamed = absl::StrCat(path, ".before-reset-", n);
  plan->kept.push_back({renamed, reason, path});
}

// The recovery file may be the last copy of the CA key, but `sotto init` needs its name.
void PlanRecoveryFile(const HostPlace& place, const Config& config, ResetPlan* plan) {
  for (const std::string& path : RecoveryFilesOf(place, config)) {
    Rename(path, "the recovery file, with the CA private key", plan);
  }
}

void PlanCertificates(const HostPlace& place, const Config& config, ResetPlan* plan) {
  std::error_code ignored;
  // A directory with the CA key, or one that other configurations use, is a manual setup.
  const bool is_ours = place.config == place.folder + "/sottod.toml" &&
                       !fs::is_symlink(place.folder + "/pki", ignored) &&
                       !FileExists(place.Pki("ca.key"));
  std::set<std::string> seen;
  for (const auto& [path, file] : {std::pair{config.tls.key, "node.key"},
                                   {config.tls.cert, "node.crt"},
                                   {config.tls.ca, "ca.crt"},
                                   {config.tls.crl, "ca.crl"}}) {
    if (path.empty() || IsVariableSource(path) || !seen.insert(path).second) continue;
    if (is_ours && IsSamePath(path, place.Pki(file))) {
      Delete(path, plan);
    } else {
      Keep(path, "a TLS file that `sotto init` or `sotto join` did not create", plan);
    }
    Delete(path + ".next", plan);
  }
  if (!IsVariableSource(config.tls.key)) Delete(config.tls.key + ".join", plan);
}

// Several nodes on one machine can share an SQLite file.
bool HasOtherUsers(const Config& config) {
  const auto database =
      OpenDatabase(config.store.url, StoreOptionsOf(config, ServiceOwner(config)));
  if (!database.ok()) return false;
  const absl::StatusOr<ClusterRows> rows = KeyTable(*database, config.node.cluster).Read();
  return rows.ok() &&
         std::any_of(rows->members.begin(), rows->members.end(),
                     [&](const KeyMember& member) { return member.name != config.node.name; });
}

absl::Status PlanState(const Config& config, ResetPlan* plan) {
  const std::string prefix = config.node.state_dir + "/";
  const absl::StatusOr<std::string> sqlite = SqlitePath(config.store.url);
  const bool is_default =
      sqlite.ok() && IsSamePath(*sqlite, prefix + FileNameOf(StateFile::kDatabase));
  const bool is_shared = is_default && HasOtherUsers(config);
  if (!sqlite.ok()) {
    plan->kept.push_back({RedactStoreUrl(config.store.url), "a database server"});
  } else if (!is_default || is_shared) {
    Keep(*sqlite, is_shared ? "a database that other nodes use" : "a database that may be shared",
         plan);
  }
  SOTTO_ASSIGN_OR_RETURN(const std::vector<StateEntry> entries, ListState(config.node.state_dir));
  for (const StateEntry& entry : entries) {
    if (entry.kind == StateKind::kForeign || entry.name == FileNameOf(StateFile::kLock)) continue;
    if (entry.kind != StateKind::kDatabase || !is_shared) Delete(prefix + entry.name, plan);
  }
  // Last, so that an interrupted reset still has leftovers.
  Delete(prefix + FileNameOf(StateFile::kLock), plan);
  return absl::OkStatus();
}

// Whether the file is one from `sotto init`, `join` or `config init` with no settings added.
bool IsGenerated(const HostPlace& place) {
  const std::set<std::string> generated = {
      "node.cluster",        "node.name",      "node.state_dir", "gossip.bind",
      "gossip.advertise",    "gossip.join",    "gossip.profile", "store.url",
      "store.password_file", "encryption.kek", "sync.tls.ca",    "sync.tls.cert",
      "sync.tls.key",        "sync.tls.crl",   "admin.socket",   "log.level"};
  const std::string text = ReadPlainFile(place.config).value_or("");
  const bool has_header =
      text.starts_with("# Configuration of sottod.") || text.starts_with("# sottod. Settings");
  // Other layers would hide what the file itself sets.
  const ConfigResult own = LoadConfigText(text, place.config);
  return has_header && std::all_of(own.values.begin(), own.values.end(), [&](const auto& value) {
           return !value.origin.starts_with(place.config) || generated.contains(value.key);
         });
}

void PlanConfiguration(const HostPlace& place, const Config& config, ResetPlan* plan) {
  const std::string& kek = config.encryption.kek;
  if (!kek.empty()) plan->kept.push_back({kek, "the key-encryption key, which backups need"});
  Keep(config.store.password_file, "the database password", plan);
  Keep(config.log.file, "the log", plan);
  for (const std::string& path : DropInsOf(place)) {
    if (path.ends_with(std::string("/") + kRestoreDropIn)) continue;
    Keep(path, "your settings, which also apply to the next node", plan);
  }
  Delete(place.folder + "/conf.d/" + kRestoreDropIn, plan);
  if (!FileExists(place.config)) return;
  if (IsGenerated(place)) {
    Delete(place.config, plan);
  } else {
    Rename(place.config, "the configuration, which has your own settings", plan);
  }
}

}  // namespace

Config AssumedConfig(const HostPlace& place) {
  Config config;
  config.node.state_dir = place.state_dir;
  config.admin.socket = place.socket;
  config.store.url = StateDirectory(place.state_dir).DatabaseUrl();
  config.tls = {place.Pki("ca.crt"), place.Pki("node.crt"), place.Pki("node.key"),
                place.Pki("ca.crl")};
  const auto certificate = Certificate::FromPem(ReadPemSource(config.tls.cert).value_or(""));
  if (certificate.ok()) {
    const CertificateIdentity identity = (*certificate)->Identity().value_or(CertificateIdentity());
    config.node.cluster = identity.cluster;
    config.node.name = identity.name;
  }
  return config;
}

bool HasLeftovers(const HostPlace& place) {
  const std::string state = place.state_dir + "/";
  const std::vector<std::string> paths = {
      state + FileNameOf(StateFile::kNodeState), state + FileNameOf(StateFile::kDatabase),
      place.Pki("node.key.join"), place.folder + "/conf.d/" + kRestoreDropIn};
  const bool has_only_lock = ListDirectory(state).value_or(std::vector<std::string>()) ==
                             std::vector<std::string>{FileNameOf(StateFile::kLock)};
  return has_only_lock || std::any_of(paths.begin(), paths.end(), FileExists) ||
         !AssumedConfig(place).node.name.empty() || !UnfinishedSetupWrites(place).empty() ||
         (place.is_service && FileExists(AuthorityFolderIn(place.state_dir)));
}

std::vector<std::string> RecoveryFilesOf(const HostPlace& place, const Config& config) {
  const std::string directory = RecoveryDirectory(place);
  const std::string own_cas = ReadPemSource(config.tls.ca).value_or("") +
                              ReadCaCertificate(config.node.state_dir).value_or("");
  std::vector<std::string> paths;
  for (const std::string& name : ListDirectory(directory).value_or(std::vector<std::string>())) {
    if (!name.ends_with(".recovery")) continue;
    const std::string path = absl::StrCat(directory, "/", name);
    std::string text = ReadPlainFile(path).value_or("");
    const std::string certificate = text.substr(0, text.find("-----END CERTIFICATE"));
    if (!certificate.empty() && own_cas.contains(certificate)) paths.push_back(path);
    WipeText(&text);
  }
  return paths;
}

absl::StatusOr<ResetPlan> PlanReset(const HostPlace& place, const Config& config) {
  ResetPlan plan;
  plan.deleted = UnfinishedSetupWrites(place);
  PlanRecoveryFile(place, config, &plan);
  PlanCertificates(place, config, &plan);
  SOTTO_RETURN_IF_ERROR(PlanState(config, &plan));
  if (IsSamePath(config.admin.socket, place.folder + "/admin.sock")) {
    Delete(config.admin.socket, &plan);
    Delete(config.admin.socket + ".lock", &plan);
  }
  PlanConfiguration(place, config, &plan);
  return plan;
}

}  // namespace sotto::cli
