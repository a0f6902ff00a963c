// sotto run: sets up a node if needed, and runs sottod in the foreground.
#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <functional>
#include <iterator>
#include <memory>
#include <ostream>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

#include "absl/strings/str_join.h"
#include "cmd/demo/demo.h"
#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/commands/local_files.h"
#include "cmd/sotto/commands/setup/group_rules.h"
#include "cmd/sotto/commands/setup/host_repeat.h"
#include "cmd/sotto/container/first_start.h"
#include "cmd/sotto/container/lockout.h"
#include "cmd/sotto/container/supervisor.h"
#include "cmd/sotto/exit_code.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/run_lock_file.h"
#include "cmd/sotto/verb.h"
#include "gossip/agent/groups/member_rule_option.h"
#include "gossip/base/descriptor.h"
#include "gossip/base/error_advice.h"
#include "gossip/base/poller.h"
#include "gossip/base/status_macros.h"
#include "gossip/base/subprocess.h"
#include "gossip/server/config/config.h"
#include "sotto/coded_error.h"
#include "store/files/file_info.h"
#include "store/files/file_rules.h"
#include "store/files/node_state.h"
#include "store/files/secret_source.h"
#include "store/files/state_directory.h"

namespace sotto::cli {
namespace {

namespace fs = std::filesystem;

// Below the volume, because the volume's top directory is often writable by a group or by all.
constexpr char kDefaultNodeDirectory[] = "/var/lib/sotto/node";

absl::StatusOr<std::string> NodeDirectory(const Context& context, const std::string& given) {
  const std::string& config = context.flags().config;
  std::string directory = given;
  if (directory.empty() && !config.empty() && fs::path(config).filename() != "sottod.toml") {
    return UsageError("`sotto run` needs a configuration file named sottod.toml, not " + config,
                      "Use --dir DIR, or run `sottod --config FILE` instead.");
  }
  if (directory.empty()) directory = config.empty() ? kDefaultNodeDirectory : FolderOf(config);
  return NormalPath(directory);
}

// The entries of a node's directory that belong to sotto.
bool IsNodeEntry(const fs::path& path) {
  constexpr std::string_view kNames[] = {"admin.sock",  "conf.d", "creating-cluster",
                                         "kek",         "pki",    kRunLockFile,
                                         "sottod.toml", "state",  "store.password"};
  return path.extension() == ".recovery" ||
         std::ranges::find(kNames, path.filename().string()) != std::end(kNames);
}

// Errors are ignored, because sottod names any file that stays open.
void RemoveGroupAccess(const fs::path& path) {
  std::error_code error, ignored;
  if (fs::is_symlink(path, ignored)) return;
  fs::permissions(path, fs::perms::group_all, fs::perm_options::remove, ignored);
  for (fs::directory_iterator at(path, error), end; !error && at != end; at.increment(error)) {
    RemoveGroupAccess(at->path());
  }
}

// Kubernetes opens every file of a volume to the pod's fsGroup at each mount. The top directory is
// closed last, so that an interrupted call is repeated. Other programs' files are not changed.
void CloseNodeDirectory(const std::string& directory) {
  struct stat top{};
  if (stat(directory.c_str(), &top) != 0 || top.st_uid != geteuid() ||
      (top.st_mode & (S_IWGRP | S_IWOTH)) != S_IWGRP) {
    return;
  }
  std::vector<fs::path> own;
  bool has_other_files = false;
  std::error_code error, ignored;
  for (fs::directory_iterator at(directory, error), end; !error && at != end; at.increment(error)) {
    if (IsNodeEntry(at->path())) {
      own.push_back(at->path());
    } else {
      has_other_files = true;
    }
  }
  const bool has_node = FileExists(directory + "/sottod.toml") ||
                        FileExists(directory + kCreatingMarker) ||
                        FileExists(directory + "/pki/node.key.join");
  if (has_other_files && !has_node) return;
  for (const fs::path& path : own) RemoveGroupAccess(path);
  fs::permissions(directory, fs::perms::group_all, fs::perm_options::remove, ignored);
}

absl::Status DirectoryInUse(const std::string& directory) {
  return WithAdvice(CodedError(absl::StatusCode::kAlreadyExists, codes::kStateInUse,
                               "another process is running the node in " + directory),
                    {.fix = "Stop that process, or give each node its own volume."});
}

absl::Status LockFileUnusable(const std::string& path, uid_t owner, int error) {
  const absl::Status status = CodedError(
      absl::StatusCode::kPermissionDenied, codes::kFolderUnwritable,
      "user " + std::to_string(geteuid()) + " cannot open " + path + ", which belongs to user " +
          std::to_string(owner) + ": " + std::strerror(error));
  return WithAdvice(
      status,
      {.why = "`sotto run` was probably started as another user.",
       .fix = "Run the command as the directory's owner. If the node is stopped, you can delete " +
              path + "."});
}

absl::StatusOr<Descriptor> LockNodeDirectory(const std::string& directory) {
  absl::Status made = MakeFolders(directory, 0700);
  const std::string path = directory + "/" + kRunLockFile;
  Descriptor lock(open(path.c_str(), O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600));
  if (made.ok() && !lock.ok()) {
    const int error = errno;
    struct stat info{};
    if (error != EROFS && lstat(path.c_str(), &info) == 0) {
      return LockFileUnusable(path, info.st_uid, error);
    }
    made = CodedError(absl::StatusCode::kPermissionDenied, codes::kFolderUnwritable,
                      "cannot write to " + directory + ": " + std::strerror(error));
  }
  if (!made.ok()) {
    return WithAdvice(made,
                      {.fix = "Mount a volume at " + FolderOf(directory) + " that user " +
                              std::to_string(geteuid()) + " can write to, or use --dir DIR."});
  }
  if (flock(lock.get(), LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK) {
    return DirectoryInUse(directory);
  }
  CloseNodeDirectory(directory);
  return lock;
}

// A volume that is attached to the wrong container must not change the node's identity unnoticed.
absl::Status CheckSameNode(const ConfiguredHost& host, const RunFlags& flags) {
  const Config::Node& node = host.config.node;
  std::vector<std::string> differences;
  if (!flags.cluster.empty() && flags.cluster != node.cluster) {
    differences.push_back("--cluster is " + flags.cluster + ".");
  }
  if (!flags.host.name.empty() && flags.host.name != node.name) {
    differences.push_back("--name is " + flags.host.name + ".");
  }
  return differences.empty() ? absl::OkStatus() : SetUpDifferently(host, differences);
}

// sottod creates the first cluster key only if it has no seed addresses. It counts a boot only
// after it has stored that key.
bool IsNewFounder(const ConfiguredHost& host, const RunFlags& flags) {
  const Config::Node& node = host.config.node;
  const auto state = NodeState::Read(node.state_dir, node.cluster, node.name);
  return state.ok() && state->boot_number == 0 && WasSetUpBy(host.config, {"init", flags.host});
}

// Addresses can change between two starts, so the options override the stored configuration.
absl::StatusOr<std::vector<std::string>> DaemonCommand(const ConfiguredHost& host,
                                                       const RunFlags& flags,
                                                       const ClusterAccess& access) {
  std::string program;
  if (!FindSottod(&program).ok()) {
    return WithAdvice(
        CodedError(absl::StatusCode::kNotFound, codes::kStartFailed, "cannot find sottod"),
        {.fix = "Install sottod in the same directory as sotto."});
  }
  SOTTO_ASSIGN_OR_RETURN(const FirstConfig given, SettingsOf(flags.host, host.place));
  std::vector<std::string> words{program, "--config", host.place.config};
  const auto set = [&words](const std::string& key, const std::vector<std::string>& values) {
    if (!values.empty())
      words.insert(words.end(), {"--set", key + "=" + absl::StrJoin(values, ",")});
  };
  set("gossip.bind", given.bind);
  set("gossip.advertise", given.advertise);
  if (IsNewFounder(host, flags)) {
    unsetenv("SOTTO_GOSSIP__JOIN");
  } else if (std::getenv("SOTTO_GOSSIP__JOIN") == nullptr) {
    set("gossip.join", access.issuers);
  }
  return words;
}

// A node with state needs no secret, so an unusable one must not keep it down.
absl::StatusOr<ClusterAccess> AccessToResume(Context& context, const AccessFlags& flags) {
  absl::StatusOr<ClusterAccess> access = ReadAccess(flags);
  if (access.ok()) return access;
  SOTTO_ASSIGN_OR_RETURN(ClusterAccess addresses, ReadAccessWithoutSecrets(flags));
  context.err() << Escape("warning " + ErrorCode(access.status()) + ": " +
                          std::string(access.status().message()) +
                          ". The node resumes, and ignores the given join secrets.")
                << std::endl;
  return addresses;
}

// After a failure sottod starts with its former files, and LockoutWatch tries again.
void TryToRejoin(Context& context, const Config& config, const ClusterAccess& access) {
  const absl::Status status = RejoinWithSecret(config, access);
  context.Note(status.ok() ? "The node was locked out, and has rejoined with the member secret."
                           : Escape("The node could not rejoin: " + std::string(status.message())));
}

// Returns only on failure.
absl::Status SetUpAndExecute(Context& context, const RunFlags& flags, bool is_locked_out) {
  const std::string config_path = flags.host.dir + "/sottod.toml";
  const bool is_new = !FileExists(config_path);
  SOTTO_ASSIGN_OR_RETURN(const ClusterAccess access,
                         is_new ? ReadAccess(flags.access) : AccessToResume(context, flags.access));
  if (is_new && flags.bootstrap && (!access.is_issuer() || access.issuers.size() < 2)) {
    return UsageError("--bootstrap needs the issuer secret and at least two addresses in --issuers",
                      "A single issuer cannot tell a first start from a lost volume. Omit "
                      "--bootstrap, and run `sotto bootstrap` once.");
  }
  if (is_new) SOTTO_RETURN_IF_ERROR(SetUpNode(context, flags, access));
  unlink((flags.host.dir + kCreatingMarker).c_str());
  unsetenv("SOTTO_TOKEN");
  SOTTO_ASSIGN_OR_RETURN(const ConfiguredHost host, FindConfiguredHost(config_path));
  SOTTO_RETURN_IF_ERROR(CheckSameNode(host, flags));
  const Config::Node& node = host.config.node;
  if (host.daemon.is_embedded) {
    return UsageError(
        "the node in " + flags.host.dir + " belongs to a program that embeds it",
        "Start that program. To run the node with sottod instead, stop the program and delete " +
            StateDirectory(node.state_dir).PathOf(StateFile::kEmbedded) + ".");
  }
  if (NodeState::IsInUse(node.state_dir)) return DirectoryInUse(flags.host.dir);
  const bool is_member = !access.tokens.empty() && !access.is_issuer();
  if (is_member && (is_locked_out || IsRejoinUnfinished(host.config))) {
    TryToRejoin(context, host.config, access);
  }
  setenv(MemberRuleOption::kVariable, flags.member_allow.c_str(), 1);
  if (access.is_issuer()) {
    SOTTO_RETURN_IF_ERROR(
        RegisterPresharedTokens(node.state_dir, {node.cluster, CertificateRole::kNode, node.name},
                                ReadPemSource(host.config.tls.ca).value_or(""), access.tokens));
  }
  SOTTO_ASSIGN_OR_RETURN(std::vector<std::string> words, DaemonCommand(host, flags, access));
  const std::vector<char*> argv = ExecArray(words);
  execv(argv.front(), argv.data());
  return CodedError(absl::StatusCode::kUnavailable, codes::kStartFailed,
                    "cannot execute " + words.front() + ": " + std::strerror(errno));
}

// A command such as `sotto reset` locks the directory, stops sottod and then changes the files.
// If this process exited at once, the container would end and kill that command halfway.
void AwaitRunningCommand(Context& context, const std::string& directory) {
  constexpr std::chrono::seconds kFinishWithin{20};
  constexpr std::chrono::seconds kExitWithin{1};  // the command unlocks just before it exits
  const auto is_locked = [&directory] {
    const Descriptor fd(open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    return fd.ok() && flock(fd.get(), LOCK_SH | LOCK_NB) != 0 && errno == EWOULDBLOCK;
  };
  if (!is_locked()) return;
  context.Note("Waiting for the command that is changing " + directory + ".");
  const Poller poller(kFinishWithin, std::chrono::milliseconds(50));
  while (is_locked()) {
    if (!poller.Wait()) {
      context.err() << "warning: that command did not finish in time. If it ends with the "
                       "container, run it again.\n";
      return;
    }
  }
  std::this_thread::sleep_for(kExitWithin);
}

absl::StatusOr<int> RunNode(Context& context, RunFlags flags) {
  HideSecretVariables();
  if (!flags.member_allow.empty() && flags.member_allow != MemberRuleOption::kUnlimited) {
    SOTTO_RETURN_IF_ERROR(CheckRuleOption("--member-allow", flags.member_allow));
  }
  SOTTO_ASSIGN_OR_RETURN(flags.host.dir, NodeDirectory(context, flags.host.dir));
  flags.host.no_start = true;
  const char* const bind = std::getenv("SOTTO_GOSSIP__BIND");
  if (flags.host.bind.empty() && bind != nullptr) flags.host.bind = {bind};
  SOTTO_ASSIGN_OR_RETURN(const Descriptor lock, LockNodeDirectory(flags.host.dir));
  LockoutWatch watch(context, flags);
  bool is_locked_out = false;
  std::function<bool()> wants_restart;
  if (watch.is_needed()) wants_restart = [&] { return is_locked_out = watch.ShouldRejoin(); };
  const auto child = [&] { return context.Fail(SetUpAndExecute(context, flags, is_locked_out)); };
  SOTTO_ASSIGN_OR_RETURN(const int code, Supervise(child, wants_restart));
  AwaitRunningCommand(context, flags.host.dir);
  // The advice in sottod's own errors needs a shell on the node, and the container has exited.
  if (code == kExitBadConfig && FileExists(flags.host.dir + "/sottod.toml")) {
    context.Note(
        "If the error above names a damaged or missing file in " + flags.host.dir +
        ", see \"Repair a node\" in docs/containers.md. If another issuer has the CA key, you can "
        "delete that directory and start the node with a join secret or a new token.");
  }
  return code;
}

}  // namespace

void AddRun(Verb& root) {
  const auto flags = std::make_shared<RunFlags>();
  Verb verb = root.Sub("run", "Run a node in the foreground, as the entry point of a container");
  verb.Details(
          "A node with state resumes. A node without state joins with a join secret or a token, "
          "and waits until an issuer answers. A node with the issuer secret becomes an issuer.")
      .Text("--cluster", &flags->cluster, "NAME", "Name of the cluster; an issuer needs it");
  AddAccessOptions(verb, &flags->access, "DNS names or addresses of the issuers");
  verb.Text("--member-secret-file", &flags->access.member_secret_file, "FILE",
            "File with the join secret of other members (default: the value of "
            "SOTTO_MEMBER_SECRET)")
      .Text("--token-file", &flags->token_file, "FILE",
            "File with a token from `sotto invite` (default: the value of SOTTO_TOKEN)")
      .Switch("--bootstrap", &flags->bootstrap,
              "Create the cluster if every issuer confirms that it has no state")
      .Seconds("--forget-members-after", &flags->access.ephemeral_s,
               "On an issuer: forget nodes of the member secret this long after they stop "
               "(default: never)")
      .Text("--member-allow", &flags->member_allow, "RULE",
            "On an issuer: limit the nodes of the member secret, as `sotto invite --allow` does. "
            "The value `unlimited` lifts the limit")
      .Text("--name", &flags->host.name, "NAME", "Name of this node (default: the hostname)")
      .List("--bind", &flags->host.bind, "ADDR",
            "IP address or interface to listen on (default: auto, port 7950)")
      .List("--advertise", &flags->host.advertise, "ADDR",
            "Address that other nodes use (default: the --bind address)")
      .Text("--password-file", &flags->host.password_file, "FILE",
            "File with the password of the cluster's database server")
      .Text("--dir", &flags->host.dir, "DIR",
            "Directory for all files (default: that of --config, or /var/lib/sotto/node)")
      .Example("sotto run --cluster edge --issuers a,b,c --issuer-secret-file s --bootstrap",
               "Run this on the hosts a, b and c to get a cluster of three issuers")
      .Example("sotto run --token-file token", "Join an existing cluster, or resume")
      .RunWith(RunNode, flags);
}

}  // namespace sotto::cli
