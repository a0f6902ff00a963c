// sotto restore: sets up a node from a file that `sotto backup` wrote.
#include <unistd.h>

#include <algorithm>
#include <array>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <filesystem>
#include <memory>
#include <string>
#include <vector>

#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/commands/local_files.h"
#include "cmd/sotto/commands/run_program.h"
#include "cmd/sotto/commands/setup/unfinished_writes.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/lifecycle/node_layout.h"
#include "cmd/sotto/lifecycle/restore_plan.h"
#include "cmd/sotto/lock/voter_guard.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/verb.h"
#include "gossip/agent/certs/issuer.h"
#include "gossip/base/retry.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/api/client/api_client.h"
#include "gossip/server/config/check_config.h"
#include "gossip/server/program/start_exit.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"
#include "store/files/node_state.h"
#include "store/files/state_directory.h"
#include "store/sql/store_url.h"

namespace sotto::cli {
namespace {

struct RestoreFlags {
  std::string file, dir;
  bool no_start = false;
};

absl::StatusOr<Archive> ReadArchive(Context& context, const std::string& file) {
  if (file != "-") {
    SOTTO_ASSIGN_OR_RETURN(const std::string bytes, ReadFileOrPipe(file, kArchiveBytesMax));
    return DecodeArchive(bytes);
  }
  std::string bytes;
  std::array<char, 4096> chunk{};
  while (context.in() && bytes.size() <= kArchiveBytesMax) {
    context.in().read(chunk.data(), chunk.size());
    bytes.append(chunk.data(), static_cast<size_t>(context.in().gcount()));
  }
  if (bytes.size() > kArchiveBytesMax) return InvalidBackup("it is larger than 256 MiB");
  return DecodeArchive(bytes);
}

// Whether an interrupted restore of the same backup can have left this file or directory.
bool IsPartOf(const RestorePlan& plan, const std::string& path) {
  std::error_code ignored;
  if (std::filesystem::is_directory(std::filesystem::symlink_status(path, ignored))) {
    const absl::StatusOr<std::vector<std::string>> names = ListDirectory(path);
    return names.ok() && std::all_of(names->begin(), names->end(), [&](const std::string& name) {
             return IsPartOf(plan, path + "/" + name);
           });
  }
  const std::string name = std::filesystem::path(path).filename();
  if (name.starts_with('.') && name.ends_with(".new")) return true;
  // The check of the restored configuration opens the database.
  if (name == FileNameOf(StateFile::kDatabase) + "-shm") return true;
  const absl::StatusOr<std::string> content = ReadPlainFile(path, kArchiveBytesMax);
  if (!content.ok()) return false;
  if (name == FileNameOf(StateFile::kLock) || name == FileNameOf(StateFile::kDatabase) + "-wal") {
    return content->empty();
  }
  return std::any_of(plan.files.begin(), plan.files.end(), [&](const auto& file) {
    return file.first == path && file.second == *content;
  });
}

// A restore never overwrites a file, and never mixes the backup with the state of another time.
absl::Status CheckVacant(const HostPlace& place, const RestorePlan& plan) {
  std::vector<std::string> paths = {place.config, place.folder + "/conf.d/" + kRestoreDropIn};
  for (const char* file : {"node.key", "node.crt"}) paths.push_back(place.Pki(file));
  SOTTO_ASSIGN_OR_RETURN(const std::vector<StateEntry> entries, ListState(place.state_dir));
  for (const StateEntry& entry : entries) {
    const bool is_harmless =
        entry.kind == StateKind::kForeign || entry.name == FileNameOf(StateFile::kLog);
    if (!is_harmless) paths.push_back(place.state_dir + "/" + entry.name);
  }
  const bool may_resume =
      StateDirectory(place.state_dir).Has(StateFile::kLock) && !NodeState::IsInUse(place.state_dir);
  const auto found = std::find_if(paths.begin(), paths.end(), [&](const std::string& path) {
    return FileExists(path) && !(may_resume && IsPartOf(plan, path));
  });
  if (found == paths.end()) return absl::OkStatus();
  const absl::Status status = CodedError(absl::StatusCode::kAlreadyExists, codes::kHostSetUp,
                                         *found + " already exists, and nothing was changed");
  return WithAdvice(status, {.why = "A restore does not overwrite the files of a node.",
                             .fix = "Remove that node with `" + ResetCommand(place) +
                                    "`, or restore to another directory with --dir DIR."});
}

absl::StatusOr<RestorePlan> Prepare(Context& context, const RestoreFlags& flags,
                                    const HostPlace& place) {
  SOTTO_RETURN_IF_ERROR(CheckTarget(context, flags.dir, place.socket));
  SOTTO_RETURN_IF_ERROR(CheckSocketPath(place.socket));
  SOTTO_RETURN_IF_ERROR(CheckNoEmbedderRuns(place.state_dir));
  SOTTO_ASSIGN_OR_RETURN(const Archive archive, ReadArchive(context, flags.file));
  absl::StatusOr<RestorePlan> plan = PlanRestore(archive, place);
  SOTTO_RETURN_IF_ERROR(plan.ok() ? CheckVacant(place, *plan) : CheckVacant(place, {}));
  if (place.is_service && !FileExists(place.config)) SOTTO_RETURN_IF_ERROR(PlaceFor("").status());
  return plan;
}

// The checksum does not prove who wrote a backup, and these settings reach beyond the node's files.
// The database is contacted even with --no-start, by the check of the restored configuration.
bool ConfirmSettings(Context& context, const RestoreFlags& flags, const Config& config) {
  const Config::Store& store = config.store;
  const std::string& password = store.password_file.empty() ? store.password : store.password_file;
  const bool sends_password = IsServerStore(config) && !password.empty();
  const bool runs_programs =
      !config.handlers.empty() || std::ranges::any_of(config.services, &ServiceConfig::RunsCommand);
  const bool starts_more = !flags.no_start && (runs_programs || !config.log.file.empty());
  if (!sends_password && !starts_more) return true;
  if (sends_password) {
    context.Note("The backup uses the password from " + password + " to log in to " +
                 RedactStoreUrl(store.url));
  }
  const auto show = [&context](const std::string& what, const std::vector<std::string>& words) {
    std::string text = "The backup has a " + what + " that runs:";
    for (const std::string& word : words) text += " " + ShellQuote(word);
    context.Note(text);
  };
  for (const HandlerConfig& handler : config.handlers) show("handler", handler.run);
  for (const ServiceConfig& service : config.services) {
    if (service.RunsCommand()) show("service check", service.check->run);
  }
  if (!config.log.file.empty()) context.Note("The backup sets log.file to " + config.log.file);
  return context.Confirm("Restore the node with these settings?");
}

// Writes all files or none.
absl::Status WriteFiles(const RestorePlan& plan, const HostPlace& place) {
  SOTTO_RETURN_IF_ERROR(MakeFolders(place.folder, 0700));
  const AuthorityLock one_command_at_a_time(place.folder);
  SOTTO_RETURN_IF_ERROR(CheckVacant(place, plan));
  // With this file, `reset` and `restore` recognize what an interrupted restore has left.
  std::vector<std::pair<std::string, std::string>> files = {
      {StateDirectory(place.state_dir).PathOf(StateFile::kLock), ""}};
  files.insert(files.end(), plan.files.begin(), plan.files.end());
  std::vector<std::string> written;
  for (const auto& [path, content] : files) {
    for (const std::string& temporary : UnfinishedWritesOf(path)) unlink(temporary.c_str());
    if (FileExists(path) && ReadPlainFile(path, kArchiveBytesMax).value_or("") == content) continue;
    absl::Status status = MakeFolders(FolderOf(path), 0700);
    if (status.ok()) status = AtomicCreate(path, content, path == place.config ? 0644 : 0600);
    if (status.ok()) {
      written.push_back(path);
      continue;
    }
    for (const std::string& undone : written) unlink(undone.c_str());
    const std::string authority = AuthorityFolderIn(place.state_dir);
    for (const std::string& name : ListDirectory(authority).value_or(std::vector<std::string>())) {
      rmdir((authority + "/").append(name).c_str());
    }
    rmdir(authority.c_str());
    return WithAdvice(status, {.state = "Nothing was restored."});
  }
  return absl::OkStatus();
}

// The backup may depend on things that this host lacks: a KEK, a password or an address.
absl::Status Start(Context& context, const RestoreFlags& flags, HostPlace place) {
  context.flags().config = place.config;
  for (const ConfigFinding& finding : FindingsOf(context, /*shallow=*/false)) {
    if (finding.level != FindingLevel::kError) continue;
    if (flags.no_start && IsRetryable(finding.code, RetryWithin::kService)) {
      context.Note("sottod cannot start yet: " + finding.message);
      continue;
    }
    const absl::Status status =
        CodedError(absl::StatusCode::kFailedPrecondition, finding.code, finding.message);
    return WithAdvice(status, {.fix = finding.fix});
  }
  if (flags.no_start) return absl::OkStatus();
  if (!place.unit.empty() && RunProgram({"systemctl", "enable", "--quiet", place.unit}) != 0) {
    return CodedError(absl::StatusCode::kUnavailable, codes::kStartFailed,
                      "systemd could not enable " + place.unit);
  }
  place.keeps_config = true;
  SOTTO_ASSIGN_OR_RETURN(const Config config, LoadSettings(context));
  place.socket = config.admin.socket;
  return StartHost(context, place);
}

void AwaitLocks(Context& context, const RestoreFlags& flags, const HostPlace& place) {
  if (!StateDirectory(place.state_dir).Has(StateFile::kLockVoters)) return;
  context.Note(
      "A backup has no lock voter state. A working majority of the voters gives a restored voter "
      "its vote back. If most voters were lost, all locks stay stopped until you run `sotto lock "
      "voters reset`.");
  if (flags.no_start) return;
  const absl::StatusOr<Config> config = LoadSettings(context);
  if (config.ok()) AwaitRestoredVote(context, ApiClient(config->admin.socket, 2));
}

absl::StatusOr<int> RunRestore(Context& context, RestoreFlags flags) {
  SOTTO_ASSIGN_OR_RETURN(const HostPlace place, DefaultPlace(context, flags.dir));
  SOTTO_ASSIGN_OR_RETURN(const RestorePlan plan, Prepare(context, flags, place));
  if (!ConfirmSettings(context, flags, plan.config)) return context.Fail(context.NotConfirmed());
  SOTTO_RETURN_IF_ERROR(WriteFiles(plan, place));
  for (const std::string& note : plan.notes) context.Note(note);
  if (place.IsEmbedded()) flags.no_start = true;
  const absl::Status started = Start(context, flags, place);
  if (!started.ok()) {
    Complaint complaint = ComplaintOf(started);
    complaint.exit = kExitPartial;
    if (complaint.code == codes::kStartFailed) {
      // StartHost advises repeating the command, but a second restore would be refused.
      std::erase_if(complaint.lines, [](const auto& line) { return line.first == "do"; });
      complaint.Add("do", ToolFor(place) + " config check");
    }
    return context.Fail(complaint.Add("state", "The files are restored, but sottod is not running.")
                            .Add("do", StartInstruction(place, "After fixing the cause, run: ")));
  }
  AwaitLocks(context, flags, place);
  const Config::Node& node = plan.config.node;
  const auto to_json = [](const std::vector<std::string>& ids) {
    return boost::json::array(ids.begin(), ids.end());
  };
  const boost::json::object data{{"cluster", node.cluster},
                                 {"node", node.name},
                                 {"config", place.config},
                                 {"started", !flags.no_start},
                                 {"revoked_tokens", to_json(plan.revoked_tokens)},
                                 {"valid_group_tokens", to_json(plan.valid_group_tokens)},
                                 {"changed", true}};
  return PrintDone(
      context, LocalEnvelope("sotto.restore/1", data),
      "Restored " + node.name + " of cluster " + node.cluster +
          (flags.no_start ? ". " + StartInstruction(place, "Start it with: ")
                          : " and started sottod. Check it with: " + ToolFor(place) + " status"));
}

}  // namespace

void AddRestore(Verb& root) {
  const auto flags = std::make_shared<RestoreFlags>();
  root.Sub("restore", "Restore a node from a backup and start it")
      .Details(
          "The original node must not be running. The backup is checked before anything is "
          "written. A host that already has a node is refused; run `sotto reset` first. Join "
          "tokens without a group are revoked, and the valid group tokens are listed. The exit "
          "status is 3 if the files were restored but sottod cannot start.")
      .Word("FILE", &flags->file, true, "File from `sotto backup`, or - for standard input")
      .Text("--dir", &flags->dir, "DIR", "Keep all files in DIR and run without systemd")
      .Switch("--no-start", &flags->no_start, "Write the files, but do not start sottod")
      .Example("sotto restore /var/backups/gw-1.backup", "Restore gw-1 on this host, as root")
      .RunWith(RunRestore, flags);
}

}  // namespace sotto::cli
