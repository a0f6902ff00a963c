#include "cmd/sotto/commands/setup/host_setup.h"

#include <fcntl.h>
#include <pwd.h>
#include <signal.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <chrono>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "cmd/demo/demo.h"
#include "cmd/sotto/commands/keys/store_target.h"
#include "cmd/sotto/commands/local_files.h"
#include "cmd/sotto/commands/run_program.h"
#include "cmd/sotto/commands/setup/tarball/install_script.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/output/text.h"
#include "crypto/pki/certificate_request.h"
#include "gossip/base/clock.h"
#include "gossip/base/descriptor.h"
#include "gossip/base/poller.h"
#include "gossip/base/status_macros.h"
#include "gossip/base/subprocess.h"
#include "gossip/server/api/client/api_client.h"
#include "gossip/server/config/check_config.h"
#include "gossip/server/config/config.h"
#include "gossip/server/config/own_address.h"
#include "sotto/coded_error.h"
#include "sotto/member.h"
#include "store/files/file_rules.h"
#include "store/files/secret_text.h"
#include "store/files/state_directory.h"
#include "store/open_store.h"
#include "store/sql/store_url.h"

namespace sotto::cli {
namespace {

// A first start takes about 70 round trips to the database. systemd allows the same time.
constexpr std::chrono::seconds kStartWithin{90};
constexpr char kPackageFolder[] = "/etc/sotto";
constexpr char kPackageState[] = "/var/lib/sotto";

absl::Status NotInstalled(std::string_view why) {
  return WithAdvice(
      CodedError(absl::StatusCode::kFailedPrecondition, codes::kNotInstalled, why),
      {.fix = "Install the sotto package, run bin/sotto from the unpacked release tarball, or "
              "add --dir DIR to run without a service."});
}

std::string OwnProgramPath() {
  std::error_code ignored;
  return std::filesystem::read_symlink("/proc/self/exe", ignored);
}

// Installs the tarball's programs, user, directories and unit, unless the host already has them.
absl::Status InstallFromTarball() {
  const std::string program = OwnProgramPath();
  const std::string script = InstallScriptOf(program);
  if (script.empty()) return absl::OkStatus();
  // The installed copy has nothing to install, and /usr/local may be writable by a group.
  if (program == "/usr/local/bin/sotto" && FileExists(kPackageFolder) &&
      FileExists(kPackageState)) {
    return absl::OkStatus();
  }
  if (geteuid() != 0) {
    if (FileExists(kPackageFolder)) return absl::OkStatus();
    return CodedError(absl::StatusCode::kFailedPrecondition, codes::kNeedsRoot,
                      "only root can install the sottod service");
  }
  SOTTO_RETURN_IF_ERROR(CheckTarballParents(program, TrustedTarballUsers()));
  SOTTO_RETURN_IF_ERROR(CheckTarballPermissions(program));
  if (RunProgram({"/bin/sh", script, "--if-missing"}) == 0) return absl::OkStatus();
  return WithAdvice(CodedError(absl::StatusCode::kFailedPrecondition, codes::kNotInstalled,
                               script + " could not install the sottod service"),
                    {.fix = "Fix the error above, then run the same command again."});
}

// The user sotto may have no access to an unpacked tarball, so the service runs the installed copy.
std::string SottodFor(const HostPlace& place) {
  if (place.is_service && !InstallScriptOf(OwnProgramPath()).empty()) {
    for (const char* installed : {"/usr/local/bin/sottod", "/usr/bin/sottod"}) {
      if (FileExists(installed)) return installed;
    }
  }
  std::string path;
  return FindSottod(&path).ok() ? path : "sottod";
}

// The owner of an existing node's state directory, if root runs this command for another user.
const passwd* ServiceUserOf(const HostPlace& place) {
  const uid_t owner = place.keeps_config ? FolderOwner(place.state_dir).value_or(0) : 0;
  return owner == 0 ? nullptr : getpwuid(owner);
}

// The command that starts sottod without a service manager. Root runs it as the service's user.
std::vector<std::string> StartLine(const HostPlace& place) {
  std::vector<std::string> words;
  if (place.is_service && geteuid() == 0) {
    RunProgram({"install", "-d", "-o", "sotto", "-g", "sotto", "-m", "0750", "/run/sotto"});
    words = {"setpriv", "--reuid=sotto", "--regid=sotto", "--init-groups"};
  } else if (const passwd* user = ServiceUserOf(place)) {
    words = {"setpriv", "--reuid=" + std::to_string(user->pw_uid),
             "--regid=" + std::to_string(user->pw_gid), "--init-groups"};
  }
  words.insert(words.end(), {SottodFor(place), "--config", place.config});
  for (const std::string& set : place.sets) words.insert(words.end(), {"--set", set});
  return words;
}

std::string LogOf(const HostPlace& place) {
  return StateDirectory(place.state_dir).PathOf(StateFile::kLog);
}

// Starts sottod in a new session, so that it outlives this command. Returns its process ID.
absl::StatusOr<pid_t> Detach(const HostPlace& place) {
  const std::vector<std::string> words = StartLine(place);
  const auto failed = [&words](int error) {
    return CodedError(absl::StatusCode::kUnavailable, codes::kStartFailed,
                      "cannot start " + words[0] + ": " + std::strerror(error));
  };
  const Descriptor input(open("/dev/null", O_RDONLY | O_CLOEXEC));
  if (!input.ok()) return failed(errno);
  const std::string path = LogOf(place);
  const Descriptor log(
      open(path.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_NOFOLLOW | O_CLOEXEC, 0600));
  if (!log.ok()) return failed(errno);
  const StartedSubprocess child = StartSubprocess({.argv = words,
                                                   .search_path = true,
                                                   .stdin_fd = input.get(),
                                                   .stdout_fd = log.get(),
                                                   .stderr_fd = log.get(),
                                                   .group = SubprocessOptions::Group::kNewSession});
  if (child.error != 0) return failed(child.error);
  return child.pid;
}

// Returns the last error in a log, or else its last line.
std::string LastError(const std::string& path) {
  std::ifstream file(path);
  std::string line, last, error;
  while (std::getline(file, line)) {
    const bool is_error =
        absl::StartsWithIgnoreCase(line, "error ") || line.find("\"error\"") != std::string::npos;
    if (is_error) error = line;
    last = line;
  }
  return error.empty() ? last : error;
}

// The last error that the unit has logged since then. Empty if the journal has no entry.
std::string JournalError(const std::string& unit, int64_t since_unix_s) {
  std::string folder = "/tmp/sotto-journal-XXXXXX";
  if (mkdtemp(folder.data()) == nullptr) return {};
  const std::string file = folder + "/lines";
  RunProgram({"journalctl", "--sync"}, file);
  RunProgram({"journalctl", "--quiet", "--no-pager", "--output=cat", "--lines=200", "--unit", unit,
              "--since=@" + std::to_string(since_unix_s)},
             file);
  std::string line = LastError(file);
  std::error_code ignored;
  std::filesystem::remove_all(folder, ignored);
  return line;
}

absl::Status StartUnit(const HostPlace& place) {
  const int64_t began_unix_s = UnixSeconds();
  const int exit = place.keeps_config
                       ? RunProgram({"systemctl", "start", "--quiet", place.unit})
                       : RunProgram({"systemctl", "enable", "--now", "--quiet", place.unit});
  if (exit == 0) return absl::OkStatus();
  const std::string why = JournalError(place.unit, began_unix_s);
  if (!place.keeps_config) {
    RunProgram({"systemctl", "disable", "--now", "--quiet", place.unit});
    std::filesystem::remove(place.config);
  }
  absl::Status failed = CodedError(absl::StatusCode::kUnavailable, codes::kStartFailed,
                                   "systemd could not start " + place.unit);
  return WithAdvice(
      failed, {.why = why.empty() ? "The journal has no entry." : why,
               .fix = "Fix the cause, then run the same command again. Full log: journalctl -u " +
                      place.unit + " -n 20"});
}

}  // namespace

bool HostPlace::IsEmbedded() const { return StateDirectory(state_dir).IsEmbedded(); }

bool HasSystemd() { return FileExists("/run/systemd/system"); }

absl::StatusOr<HostPlace> PlaceFor(const std::string& dir) {
  HostPlace place;
  if (dir.empty()) {
    place = {std::string(kDefaultConfigPath), kPackageFolder, kPackageState, "", true};
    if (HasSystemd()) place.unit = "sottod";
    if (!FileExists(place.config)) SOTTO_RETURN_IF_ERROR(InstallFromTarball());
    for (const char* folder : {kPackageFolder, kPackageState}) {
      if (!FileExists(folder)) return NotInstalled(std::string(folder) + " does not exist");
      if (access(folder, W_OK) != 0) {
        const int error = errno;
        const std::string message =
            std::string("cannot write to ") + folder + ": " + std::strerror(error);
        return CodedError(absl::StatusCode::kFailedPrecondition,
                          error == EACCES ? codes::kNeedsRoot : codes::kFolderUnwritable, message);
      }
    }
  } else {
    const std::string whole = NormalPath(dir);
    place = {whole + "/sottod.toml", whole, whole + "/state", whole + "/admin.sock", false};
    SOTTO_RETURN_IF_ERROR(MakeFolders(whole, 0700));
  }
  if (!FileExists(place.config)) return place;
  return WithAdvice(
      CodedError(absl::StatusCode::kAlreadyExists, codes::kHostSetUp,
                 place.config + " already exists, and nothing was changed"),
      {.fix = "Check the node: " + ToolFor(place) + " status\n" +
              StartInstruction(place, "If it is not running: ") +
              "\nTo run another node on this host, add --dir DIR. To start over: sotto reset" +
              (dir.empty() ? "" : " --dir " + ShellQuote(dir))});
}

absl::StatusOr<std::string> OwnName(const std::string& given) {
  if (!given.empty()) return given;
  std::array<char, 256> host{};
  if (gethostname(host.data(), host.size() - 1) == 0 && IsValidMemberName(host.data())) {
    return std::string(host.data());
  }
  return WithAdvice(
      CodedError(absl::StatusCode::kInvalidArgument, codes::kMemberNameInvalid,
                 "the hostname \"" + std::string(host.data()) + "\" is not a valid node name"),
      {.fix = "Choose a name with --name, for example --name gw-1."});
}

absl::StatusOr<std::string> KeyOnDisk(const HostPlace& place) {
  const std::string path = place.Pki("node.key");
  if (FileExists(path)) {
    FileRules rules;
    rules.also_owner = FolderOwner(FolderOf(path));
    SOTTO_ASSIGN_OR_RETURN(const SecretBytes key, ReadSecretText(path, SecretForm::kPem, rules));
    return std::string(key.view().begin(), key.view().end());
  }
  SOTTO_RETURN_IF_ERROR(MakeFolders(FolderOf(path), 0700));
  SOTTO_ASSIGN_OR_RETURN(std::string key, CreatePrivateKey(SigningKeyKind::kP256));
  SOTTO_RETURN_IF_ERROR(AtomicCreate(path, key, 0600));
  return key;
}

absl::Status WriteFirstConfig(const FirstConfig& first, const std::string& path,
                              bool create_store) {
  const DefaultConfigParams& params = first.params;
  SOTTO_RETURN_IF_ERROR(MakeFolders(FolderOf(path), 0755));
  if (create_store) {
    const std::string url = params.store_url.empty()
                                ? StateDirectory(params.state_dir).DatabaseUrl()
                                : params.store_url;
    SOTTO_ASSIGN_OR_RETURN(const StoreUrl parsed, ParseStoreUrl(url));
    SOTTO_RETURN_IF_ERROR(MakeFolders(params.state_dir, 0700));
    StoreOptions options;
    options.create = true;
    options.ca = ConfiguredStoreCa(path, url);
    std::string holder = params.password_file;  // a file that the service's user may own
    if (!holder.empty()) options.password = "file:" + holder;
    if (parsed.dialect == SqlDialect::kSqlite) {
      holder = parsed.path;
      SOTTO_RETURN_IF_ERROR(MakeFolders(FolderOf(holder), 0700));
    }
    options.also_owner = FolderOwner(FolderOf(holder));
    SOTTO_RETURN_IF_ERROR(OpenSystemsTable(url, options).status());
  }
  return AtomicCreate(path, FirstConfigText(first), 0644);
}

absl::Status CheckFirstConfig(const FirstConfig& first, const std::string& path) {
  ConfigResult loaded = LoadConfigText(FirstConfigText(first), path);
  if (loaded.ok()) ChooseAddresses(&loaded, LookAtThisHost());
  CheckOptions options;
  options.open_store = false;
  for (const ConfigFinding& finding : WorstFirst(CheckConfig(loaded, options))) {
    if (finding.level != FindingLevel::kError) break;
    absl::Status status =
        CodedError(absl::StatusCode::kFailedPrecondition, finding.code, finding.message);
    return WithAdvice(status, {.fix = finding.fix});
  }
  return absl::OkStatus();
}

absl::Status StartHost(Context& context, const HostPlace& place) {
  pid_t child = 0;  // without systemd
  if (!place.unit.empty()) {
    SOTTO_RETURN_IF_ERROR(StartUnit(place));
  } else {
    SOTTO_ASSIGN_OR_RETURN(child, Detach(place));
  }
  SOTTO_ASSIGN_OR_RETURN(const std::string socket, place.socket.empty()
                                                       ? context.SocketPath()
                                                       : absl::StatusOr<std::string>(place.socket));
  const Poller poller(kStartWithin, std::chrono::milliseconds(50));
  bool has_ended = false;
  while (!has_ended && !poller.IsOver()) {
    if (ApiClient(socket, 1).Call(api::kGetVersion).ok()) return absl::OkStatus();
    poller.Wait();
    has_ended = child != 0 && waitpid(child, nullptr, WNOHANG) == child;
  }
  if (has_ended && !place.keeps_config) std::filesystem::remove(place.config);
  const std::string log = LogOf(place);
  absl::Status failed = CodedError(
      absl::StatusCode::kUnavailable, codes::kStartFailed,
      has_ended ? "sottod exited during startup" : "sottod does not respond on " + socket);
  failed = WithAdvice(failed, {.why = LastError(log)});
  if (has_ended)
    return WithAdvice(failed, {.fix = "Fix the cause, then run the same command again."});
  return WithAdvice(failed,
                    {.fix = "sotto --config " + ShellQuote(place.config) + " config check"});
}

std::string StartInstruction(const HostPlace& place, const std::string& lead) {
  if (place.IsEmbedded()) return "Start the program that embeds this node.";
  if (place.unit.empty()) return lead + "sottod --config " + ShellQuote(place.config);
  return lead + (place.keeps_config ? "systemctl start " : "systemctl enable --now ") + place.unit;
}

std::string EmbeddingHint(const HostPlace& place) {
  if (place.is_service || place.keeps_config || place.IsEmbedded()) return "";
  return "If your own program embeds sotto::Server, start it with that file instead, as this "
         "user.\n";
}

std::string ToolFor(const HostPlace& place) {
  return place.is_service ? "sotto" : "sotto --target unix:" + ShellQuote(place.socket);
}

}  // namespace sotto::cli
