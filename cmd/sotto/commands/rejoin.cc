#include "cmd/sotto/commands/rejoin.h"

#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

#include <chrono>
#include <filesystem>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "cmd/sotto/commands/host_daemon.h"
#include "cmd/sotto/commands/local_files.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/output/text.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/status_macros.h"
#include "store/certificates/issuer.h"
#include "store/file_rules.h"

namespace sotto::cli {
namespace {

constexpr std::chrono::seconds kAskWithin{20};

struct Host {
  Config config;
  HostDaemon daemon;
  HostPlace place;
};

absl::StatusOr<Config> Load(const std::string& path, const std::vector<std::string>& sets) {
  ConfigSources sources{path, SottoEnvironment(), {}};
  for (const std::string& text : sets) SOTTO_RETURN_IF_ERROR(ParseOverride(text, &sources));
  ConfigResult loaded = LoadConfig(sources);
  if (!loaded.ok()) return WithLine(loaded.status(), "do", "sotto config check");
  return std::move(loaded.config);
}

absl::StatusOr<Host> FindHost(const std::string& path) {
  Host host;
  SOTTO_ASSIGN_OR_RETURN(host.config, Load(path, {}));
  host.daemon = FindDaemon(host.config);
  SOTTO_ASSIGN_OR_RETURN(host.config, Load(path, host.daemon.sets));
  host.place = {path, FolderOf(path), host.config.node.state_dir, host.config.admin.socket,
                path == kDefaultConfigPath};
  host.place.keeps_config = true;
  host.place.sets = host.daemon.sets;
  // A service that fails at every start has no process to find.
  const bool is_unit_down = host.daemon.pid == 0 && host.place.is_service && HasSystemd();
  host.place.unit = is_unit_down ? "sottod" : host.daemon.unit;
  return host;
}

absl::Status AlreadySetUp(const Host& host, const std::string& why) {
  const std::string& name = host.config.node.name;
  absl::Status status = CodedError(absl::StatusCode::kAlreadyExists, "HOST_SET_UP",
                                   "this host is already configured as " + name + " in " +
                                       host.place.config + ", and nothing was changed");
  status = WithLine(std::move(status), "why", why);
  status = WithLine(std::move(status), "do", "Check the node: " + ToolFor(host.place) + " status");
  status = WithLine(std::move(status), "do",
                    "To rejoin, use a new token from `sotto invite " + name + "` on an issuer.");
  status = WithLine(std::move(status), "do",
                    "To start over: sotto reset --config " + ShellQuote(host.place.config));
  return WithLine(std::move(status), "do", "To run another node on this host, add --dir DIR.");
}

// Scripts repeat the command of the first join, and expect HOST_SET_UP.
absl::Status Explain(const Host& host, const absl::Status& refusal) {
  const std::string code = ErrorCode(refusal);
  const bool is_for_a_new_host = code == "TOKEN_USED_UP" || code == "NAME_TAKEN";
  if (!is_for_a_new_host && !host.daemon.has_peers) return refusal;
  return AlreadySetUp(host, "The token cannot be used to rejoin: " +
                                std::string(refusal.message()) + " (" + code + ").");
}

// A lost state directory gets the owner that sottod runs as.
absl::Status MakeStateDirectory(const Host& host) {
  const std::string& path = host.config.node.state_dir;
  if (FileExists(path)) return absl::OkStatus();
  SOTTO_RETURN_IF_ERROR(MakeFolders(path, 0700));
  struct stat owner {};
  const passwd* service = host.place.is_service ? getpwnam("sotto") : nullptr;
  if (service != nullptr) {
    owner.st_uid = service->pw_uid;
    owner.st_gid = service->pw_gid;
  } else if (stat(host.config.tls.key.c_str(), &owner) != 0) {
    return absl::OkStatus();
  }
  if (geteuid() != 0 || owner.st_uid == 0) return absl::OkStatus();
  if (lchown(path.c_str(), owner.st_uid, owner.st_gid) == 0) return absl::OkStatus();
  return CodedError(absl::StatusCode::kPermissionDenied, "FOLDER_UNWRITABLE",
                    "cannot set the owner of " + path);
}

// Everything that can refuse the rejoin, before the daemon stops and the token is used.
absl::StatusOr<Joined> Check(const Host& host, const InviteToken& token, const JoinHostFlags& flags,
                             PendingKey* key, const std::string& previous_key) {
  absl::StatusOr<Joined> offer = AskWithKey(token, host.config.node.name, key,
                                            {.check_only = true, .previous_key_pem = previous_key});
  absl::Status status = offer.ok() ? CheckSameCluster(host.config, *offer, flags.new_ca)
                                   : Explain(host, offer.status());
  if (status.ok()) status = MakeStateDirectory(host);
  if (status.ok()) status = CheckInstallable(host.config, *offer);
  if (status.ok()) return offer;
  // An issuer of release de741cc may have admitted the key, which the next attempt then needs.
  const bool is_unused = offer.ok() ? offer->is_check : absl::IsPermissionDenied(offer.status());
  if (is_unused && key->is_new()) key->Remove();
  return status;
}

absl::StatusOr<Joined> StopAndAsk(Context& context, const Host& host, const InviteToken& token,
                                  PendingKey* key, const std::string& previous_key) {
  HostDaemon daemon = host.daemon;
  daemon.unit = host.place.unit;
  if (daemon.pid != 0) context.Note("Stopping sottod.");
  SOTTO_RETURN_IF_ERROR(StopDaemon(host.config, daemon));
  absl::StatusOr<Joined> joined =
      AskWithKey(token, host.config.node.name, key, {.previous_key_pem = previous_key});
  if (joined.ok() || daemon.pid == 0) return joined;
  const bool is_back = StartHost(context, host.place).ok();
  return WithLine(joined.status(), "state",
                  is_back ? "sottod was restarted with its former files." : "sottod is stopped.");
}

void NoteUnusedSettings(Context& context, const Config& config, const JoinHostFlags& flags,
                        const Joined& joined) {
  if (!joined.revoked_pem.empty() && config.tls.crl.empty()) {
    context.Note("The cluster uses a revocation list, but sync.tls.crl is not set on this host.");
  }
  if (!flags.bind.empty() && config.gossip.bind != std::vector{flags.bind}) {
    context.Note("A rejoin keeps the configuration, so --bind has no effect.");
  }
  if (!flags.password_file.empty() && flags.password_file != config.store.password_file) {
    context.Note("A rejoin keeps the configuration, so --password-file has no effect.");
  }
}

}  // namespace

std::string ExistingConfig(const Context& context, const JoinHostFlags& flags) {
  const std::string path = flags.dir.empty() ? context.ConfigPath() : flags.dir + "/sottod.toml";
  std::error_code ignored;
  return FileExists(path) ? std::filesystem::absolute(path, ignored).lexically_normal().string()
                          : "";
}

absl::StatusOr<Joined> AskWithKey(const InviteToken& token, const std::string& name,
                                  PendingKey* key, const JoinOptions& options) {
  absl::StatusOr<Joined> joined = AskToJoin(token, name, key->pem(), kAskWithin, options);
  if (ErrorCode(joined.status()) != "CERT_REVOKED" || key->is_new()) return joined;
  SOTTO_RETURN_IF_ERROR(key->Replace());
  return AskToJoin(token, name, key->pem(), kAskWithin, options);
}

absl::StatusOr<JoinedHost> Rejoin(Context& context, const std::string& config_path,
                                  const InviteToken& token, const JoinHostFlags& flags) {
  const AuthorityLock one_join_at_a_time(FolderOf(config_path));
  SOTTO_ASSIGN_OR_RETURN(const Host host, FindHost(config_path));
  const Config& config = host.config;
  if (!flags.name.empty() && flags.name != config.node.name) {
    return AlreadySetUp(host,
                        "A host keeps its name when it rejoins, but --name is " + flags.name + ".");
  }
  PendingKey key(config.tls.key);
  SOTTO_RETURN_IF_ERROR(key.Open());
  std::string previous_key = PreviousKey(config);
  const absl::Cleanup wipe_key = [&previous_key] { WipeText(&previous_key); };
  SOTTO_ASSIGN_OR_RETURN(Joined joined, Check(host, token, flags, &key, previous_key));
  WipeGift(&joined);
  SOTTO_ASSIGN_OR_RETURN(joined, StopAndAsk(context, host, token, &key, previous_key));
  const absl::Status installed = InstallIdentity(config, joined, key.pem());
  WipeGift(&joined);
  if (!installed.ok()) {
    return WithLine(
        WithLine(installed, "state", "sottod is stopped, and the rejoin is incomplete."), "do",
        "Fix the cause, then run the same command again.");
  }
  NoteUnusedSettings(context, config, flags, joined);
  if (!flags.no_start) SOTTO_RETURN_IF_ERROR(StartHost(context, host.place));
  key.Remove();
  return JoinedHost{host.place, config.node.name, std::move(joined), /*is_rejoin=*/true};
}

}  // namespace sotto::cli
