#include "cmd/sotto/lifecycle/restore_plan.h"

#include <cstdlib>
#include <filesystem>
#include <map>
#include <optional>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "cmd/sotto/commands/local_files.h"
#include "cmd/sotto/lifecycle/node_layout.h"
#include "gossip/agent/enroll/invitations.h"
#include "gossip/base/bytes.h"
#include "gossip/base/clock.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/config/check_config.h"
#include "gossip/server/config/schema.h"
#include "sotto/certificate.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"
#include "store/files/node_state.h"
#include "store/files/secret_text.h"
#include "store/files/state_directory.h"
#include "store/sql/sqlite_snapshot.h"

namespace sotto::cli {
namespace {

// Values as TOML, by key.
using SettingValues = std::map<std::string, std::string>;

absl::Status Judge(const std::string& entry, const absl::Status& status) {
  return status.ok() ? status : InvalidBackup(absl::StrCat(entry, ": ", status.message()));
}

// Copies the configuration to `stage`, together with the drop-ins that the target already has.
absl::Status Stage(const Archive& archive, const HostPlace& place, const std::string& stage) {
  SOTTO_RETURN_IF_ERROR(MakeFolders(stage + "/conf.d", 0700));
  SOTTO_RETURN_IF_ERROR(MakeFolders(stage + "/state", 0700));
  for (const auto& [name, content] : archive) {
    if (name == "sottod.toml" || name == EntryOf(StateFile::kNodeState) ||
        name.starts_with("conf.d/")) {
      SOTTO_RETURN_IF_ERROR(AtomicWrite(absl::StrCat(stage, "/", name), content, 0600));
    }
  }
  for (const std::string& path : DropInsOf(place)) {
    if (path.ends_with(std::string("/") + kRestoreDropIn)) continue;  // of an interrupted restore
    SOTTO_ASSIGN_OR_RETURN(const std::string text, ReadPlainFile(path));
    SOTTO_RETURN_IF_ERROR(
        AtomicWrite(stage + "/conf.d" + path.substr(path.rfind('/')), text, 0600));
  }
  return absl::OkStatus();
}

absl::StatusOr<SettingValues> WantedSettings(const Archive& archive, const HostPlace& place) {
  SettingValues wanted;
  const std::vector<std::string> lines =
      absl::StrSplit(archive.at("settings"), '\n', absl::SkipEmpty());
  for (const std::string& line : lines) {
    const std::pair<std::string, std::string> setting =
        absl::StrSplit(line, absl::MaxSplits(" = ", 1));
    if (FindKey(setting.first) == nullptr) return InvalidBackup("it has an unknown setting");
    wanted.insert(setting);
  }
  wanted["node.state_dir"] = QuoteToml(place.state_dir);
  wanted["admin.socket"] = QuoteToml(place.socket);
  wanted["sync.tls.ca"] = QuoteToml(place.Pki("ca.crt"));
  wanted["sync.tls.cert"] = QuoteToml(place.Pki("node.crt"));
  wanted["sync.tls.key"] = QuoteToml(place.Pki("node.key"));
  wanted["sync.tls.crl"] = QuoteToml(archive.contains("pki/ca.crl") ? place.Pki("ca.crl") : "");
  if (archive.contains(EntryOf(StateFile::kDatabase))) {
    wanted["store.url"] = QuoteToml(StateDirectory(place.state_dir).DatabaseUrl());
  }
  return wanted;
}

// The lines that give the wanted values to the settings that have other values in `loaded`.
std::string Overrides(const ConfigResult& loaded, const SettingValues& wanted,
                      const HostPlace& place, const std::string& stage) {
  std::string text;
  for (const ConfigValue& value : loaded.values) {
    const auto found = wanted.find(value.key);
    if (found == wanted.end()) continue;
    const bool is_default = value.origin == "default";
    const bool fits_service = value.key == "admin.socket" && place.is_service &&
                              (is_default || value.value.starts_with("\"/run/"));
    // The default depends on the user who runs sottod.
    const bool is_uncertain = value.key == "node.state_dir" && is_default;
    const bool differs = absl::StrReplaceAll(value.value, {{stage, place.folder}}) != found->second;
    if (!fits_service && (differs || is_uncertain)) {
      absl::StrAppend(&text, value.key, " = ", found->second, "\n");
    }
  }
  return text;
}

// A backup holds each file as it was saved, which may be DER or UTF-16.
absl::StatusOr<std::string> PemOf(const Archive& archive, const std::string& entry) {
  const absl::StatusOr<SecretBytes> pem =
      MeantSecret(internal::BytesOf(archive.at(entry)), SecretForm::kPem);
  SOTTO_RETURN_IF_ERROR(Judge(entry, pem.status()));
  return std::string(pem->view().begin(), pem->view().end());
}

// Returns the `invitations` file to restore. A damaged one stays as it is, and admits no host.
std::string RestoreTokens(const std::string& saved, RestorePlan* plan) {
  const std::optional<Invitations::Restored> restored = Invitations::Restore(saved, UnixSeconds());
  if (!restored) return saved;
  for (const TokenInfo& token : restored->revoked) plan->revoked_tokens.push_back(token.id);
  if (!plan->revoked_tokens.empty()) {
    plan->notes.push_back(absl::StrCat(
        "Revoked the join tokens without a group, because the backup lacks their later uses: ",
        absl::StrJoin(plan->revoked_tokens, ", "), ". Create new ones with `sotto invite`."));
  }
  std::vector<std::string> described;
  for (const TokenInfo& token : restored->group_tokens) {
    plan->valid_group_tokens.push_back(token.id);
    described.push_back(absl::StrCat(token.id, " (", token.group, ")"));
  }
  if (!described.empty()) {
    plan->notes.push_back(absl::StrCat(
        "These group tokens stay valid, unless another member has stored their revocation: ",
        absl::StrJoin(described, ", "),
        ". If one was revoked after the backup, run `sotto invite --revoke ID`."));
  }
  return restored->file;
}

void AddFiles(const Archive& archive, const HostPlace& place, RestorePlan* plan) {
  constexpr std::string_view kState = "state/";
  for (const auto& [name, content] : archive) {
    if (name == "settings" || name == "sottod.toml") continue;
    const std::string path = name.starts_with(kState)
                                 ? place.state_dir + "/" + name.substr(kState.size())
                                 : place.folder + "/" + name;
    if (name == EntryOf(StateFile::kInvitations)) {
      plan->files.emplace_back(path, RestoreTokens(content, plan));
    } else if (!name.starts_with("conf.d/") || !FileExists(path)) {
      plan->files.emplace_back(path, content);
    } else if (ReadPlainFile(path).value_or("") != content) {
      plan->notes.push_back("Kept this host's " + path + ", which differs from the backup.");
    }
  }
  plan->files.emplace_back(place.config, archive.at("sottod.toml"));
}

// A container may have no writable temporary directory, but it has the target's volume.
absl::StatusOr<std::string> MakeStagingDirectory(const HostPlace& place) {
  std::error_code ignored;
  std::string near_target = place.folder;
  while (!FileExists(near_target) && near_target != "/") near_target = FolderOf(near_target);
  for (const std::string& parent :
       {std::filesystem::temp_directory_path(ignored).string(), near_target}) {
    std::string stage = std::filesystem::path(parent) / "sotto-restore-XXXXXX";
    if (!parent.empty() && mkdtemp(stage.data()) != nullptr) return stage;
  }
  return SystemError(codes::kFolderUnwritable, "create a directory in " + near_target);
}

}  // namespace

absl::Status CheckContent(const Archive& archive, const Config& config,
                          const std::string& state_dir) {
  SOTTO_ASSIGN_OR_RETURN(const std::string ca, PemOf(archive, "pki/ca.crt"));
  SOTTO_ASSIGN_OR_RETURN(const std::string certificate, PemOf(archive, "pki/node.crt"));
  SOTTO_ASSIGN_OR_RETURN(std::string key, PemOf(archive, "pki/node.key"));
  const absl::StatusOr<CredentialsRef> own = Credentials::FromPem(certificate, key);
  WipeText(&key);
  SOTTO_RETURN_IF_ERROR(Judge("pki/node.crt", own.status()));
  const absl::StatusOr<CertificateIdentity> identity = (*own)->certificate()->Identity();
  // The start compares a company certificate with sync.tls.members.
  if (config.tls.members.empty()) SOTTO_RETURN_IF_ERROR(Judge("pki/node.crt", identity.status()));
  if (identity.ok() &&
      (identity->cluster != config.node.cluster || identity->name != config.node.name)) {
    return InvalidBackup("its certificate and its configuration are for different nodes");
  }
  SOTTO_RETURN_IF_ERROR(Judge("pki/ca.crt", Certificate::AllFromPem(ca).status()));
  const absl::Status state =
      NodeState::Read(state_dir, config.node.cluster, config.node.name).status();
  // sottod recovers from a damaged node.state.
  if (ErrorCode(state) == codes::kStateOtherNode) {
    return InvalidBackup("its state and its configuration are for different nodes");
  }
  const auto database = archive.find(EntryOf(StateFile::kDatabase));
  if (database != archive.end()) return Judge(database->first, CheckSqliteImage(database->second));
  return IsServerStore(config) ? absl::OkStatus() : InvalidBackup("its database is missing");
}

absl::StatusOr<RestorePlan> PlanRestore(const Archive& archive, const HostPlace& place) {
  std::error_code ignored;
  SOTTO_ASSIGN_OR_RETURN(const std::string stage, MakeStagingDirectory(place));
  const absl::Cleanup remove = [&] { std::filesystem::remove_all(stage, ignored); };
  SOTTO_RETURN_IF_ERROR(Stage(archive, place, stage));
  SOTTO_ASSIGN_OR_RETURN(const SettingValues wanted, WantedSettings(archive, place));
  const ConfigSources sources{stage + "/sottod.toml", {}, {}};
  const std::string overrides = Overrides(LoadConfig(sources), wanted, place, stage);
  RestorePlan plan;
  if (!overrides.empty()) {
    const std::string name = std::string("/conf.d/") + kRestoreDropIn;
    const std::string text =
        "# Written by `sotto restore`. These settings override the other files.\n" + overrides;
    SOTTO_RETURN_IF_ERROR(AtomicWrite(stage + name, text, 0600));
    plan.files.emplace_back(place.folder + name, text);
    plan.notes.push_back("Settings that differ from the saved configuration are in " +
                         place.folder + name + ".");
  }
  ConfigResult loaded = LoadConfig(sources);
  if (!loaded.ok()) {
    return InvalidBackup(absl::StrReplaceAll(loaded.status().message(), {{stage + "/", ""}}));
  }
  for (const ConfigValue& value : loaded.values) {
    const bool is_last_word = value.origin.find(kRestoreDropIn) != std::string::npos;
    if (!is_last_word && ("\n" + overrides).find("\n" + value.key + " = ") != std::string::npos) {
      return InvalidBackup(
          absl::StrCat("a file in conf.d that sorts after ", kRestoreDropIn, " sets ", value.key));
    }
  }
  SOTTO_RETURN_IF_ERROR(CheckContent(archive, loaded.config, stage + "/state"));
  plan.config = std::move(loaded.config);
  AddFiles(archive, place, &plan);
  return plan;
}

}  // namespace sotto::cli
