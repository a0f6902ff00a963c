// sotto backup: writes the configuration, certificates, state and database of a node to one file.
#include <sys/stat.h>

#include <algorithm>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <cerrno>
#include <chrono>
#include <cstdlib>
#include <fstream>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/commands/local_files.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/lifecycle/archive.h"
#include "cmd/sotto/lifecycle/backup_damage.h"
#include "cmd/sotto/lifecycle/node_layout.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/verb.h"
#include "gossip/agent/settings.h"
#include "gossip/base/error_details.h"
#include "gossip/base/poller.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/api/client/api_client.h"
#include "gossip/server/config/check_config.h"
#include "gossip/server/config/service_user.h"
#include "sotto/coded_error.h"
#include "store/files/checked_file.h"
#include "store/files/file_rules.h"
#include "store/files/secret_source.h"
#include "store/files/state_directory.h"
#include "store/files/typed_path.h"
#include "store/sql/sqlite_snapshot.h"
#include "store/sql/store_url.h"

namespace sotto::cli {
namespace {

constexpr std::chrono::milliseconds kRetryPause{20};

struct BackupFlags {
  std::string file, dir;
};

absl::Status AddFile(const std::string& path, const std::string& name, Archive* archive) {
  SOTTO_ASSIGN_OR_RETURN(std::string content, ReadPlainFile(path, kArchiveBytesMax));
  (*archive)[name] = std::move(content);
  return absl::OkStatus();
}

// A restore writes what came from a variable to a file.
absl::Status AddPem(const std::string& source, const std::string& name, Archive* archive) {
  if (!IsVariableSource(source)) {
    SOTTO_RETURN_IF_ERROR(WithContext(CheckTypedPath(source), name));
    return AddFile(source, name, archive);
  }
  SOTTO_ASSIGN_OR_RETURN((*archive)[name], ReadPemSource(source));
  return absl::OkStatus();
}

// Adds a file, or a directory with the files up to `depth` levels below it.
absl::Status AddTree(const std::string& path, const std::string& name, int depth,
                     Archive* archive) {
  struct stat info{};
  // A file that sottod has deleted since the listing is no longer part of the state.
  if (stat(path.c_str(), &info) != 0 && errno == ENOENT) return absl::OkStatus();
  if (!S_ISDIR(info.st_mode) || depth == 0) {
    const absl::Status added = AddFile(path, name, archive);
    return ErrorCode(added) == codes::kFileMissing ? absl::OkStatus() : added;
  }
  SOTTO_ASSIGN_OR_RETURN(const std::vector<std::string> children, ListDirectory(path));
  for (const std::string& child : children) {
    if (child.front() == '.') continue;  // an unfinished write
    SOTTO_RETURN_IF_ERROR(AddTree(absl::StrCat(path, "/", child), absl::StrCat(name, "/", child),
                                  depth - 1, archive));
  }
  return absl::OkStatus();
}

// The node's identity, and the settings that the saved configuration files do not contain.
std::string ExtraSettings(const ConfigResult& loaded, const HostPlace& place) {
  const std::string restore_file = place.folder + "/conf.d/" + kRestoreDropIn;
  std::string text;
  for (const ConfigValue& value : loaded.values) {
    const bool is_extra = value.origin.starts_with("SOTTO_") || value.origin.starts_with("--set") ||
                          value.origin.starts_with(restore_file);
    const bool is_identity = value.key == "node.cluster" || value.key == "node.name";
    if (is_identity || (is_extra && value.key != "handler" && value.key != "service")) {
      absl::StrAppend(&text, value.key, " = ", value.value, "\n");
    }
  }
  return text;
}

// A restored queue would repeat old runs. Only the lines "ID SENDER" stay, which list the events
// that must not run (gossip/server/handlers/handled_events.cc).
void OmitHandlerQueues(Archive* archive) {
  const auto file = archive->find(EntryOf(StateFile::kHandledEvents));
  if (file == archive->end()) return;
  const char* const header = InfoOf(StateFile::kHandledEvents).header;
  const absl::StatusOr<std::string> body = CheckedBody(header, file->second);
  if (!body.ok()) return;
  std::string kept;
  for (const absl::string_view line : absl::StrSplit(*body, '\n')) {
    if (line.find(' ') != absl::string_view::npos) absl::StrAppend(&kept, line, "\n");
  }
  file->second = WithChecksum(header, kept);
}

absl::StatusOr<Archive> ReadFiles(const ConfigResult& loaded, const HostPlace& place) {
  const Config& config = loaded.config;
  Archive archive{{"settings", ExtraSettings(loaded, place)}, {"sottod.toml", ""}};
  for (const std::string& path : loaded.files) {
    const std::string file = path.substr(path.rfind('/') + 1);
    // The files of SOTTO_DROP_INS are mounted again. A restored copy would define everything twice.
    const bool is_mounted = path != place.config && FolderOf(path) != place.folder + "/conf.d" &&
                            std::getenv(kDropInsVariable) != nullptr;
    if (file == kRestoreDropIn || is_mounted) continue;
    SOTTO_RETURN_IF_ERROR(
        AddFile(path, path == place.config ? "sottod.toml" : "conf.d/" + file, &archive));
  }
  SOTTO_RETURN_IF_ERROR(AddPem(config.tls.ca, "pki/ca.crt", &archive));
  SOTTO_RETURN_IF_ERROR(AddPem(config.tls.cert, "pki/node.crt", &archive));
  SOTTO_RETURN_IF_ERROR(AddPem(config.tls.key, "pki/node.key", &archive));
  if (!config.tls.crl.empty()) {
    SOTTO_RETURN_IF_ERROR(WithContext(CheckTypedPath(config.tls.crl), "sync.tls.crl"));
    SOTTO_RETURN_IF_ERROR(AddFile(config.tls.crl, "pki/ca.crl", &archive));
  }
  SOTTO_ASSIGN_OR_RETURN(const std::vector<StateEntry> entries, ListState(config.node.state_dir));
  for (const StateEntry& entry : entries) {
    if (entry.name == FileNameOf(StateFile::kRejoinUnfinished)) {
      return CodedError(absl::StatusCode::kFailedPrecondition, codes::kRejoinUnfinished,
                        "the last `sotto join` on this host did not finish");
    }
    if (entry.kind != StateKind::kData) continue;
    SOTTO_RETURN_IF_ERROR(
        AddTree(config.node.state_dir + "/" + entry.name, "state/" + entry.name, 2, &archive));
  }
  OmitHandlerQueues(&archive);
  return archive;
}

// If no file changes while the database is copied, the result is what a power loss at that moment
// would have left on the disk. sottod recovers from that.
absl::StatusOr<Archive> Snapshot(const ConfigResult& loaded, const HostPlace& place,
                                 double timeout_s) {
  // The service's user can edit the configuration, so it must not make root read other files.
  const ServiceUser as_service(loaded.config.node.state_dir);
  const absl::StatusOr<std::string> database = SqlitePath(loaded.config.store.url);
  const Poller poller(std::chrono::duration<double>(timeout_s), kRetryPause);
  do {
    SOTTO_ASSIGN_OR_RETURN(Archive before, ReadFiles(loaded, place));
    std::string image;
    if (database.ok()) {
      SOTTO_ASSIGN_OR_RETURN(image, SnapshotSqlite(*database, kArchiveBytesMax));
    }
    SOTTO_ASSIGN_OR_RETURN(const Archive after, ReadFiles(loaded, place));
    if (before == after) {
      if (database.ok()) before[EntryOf(StateFile::kDatabase)] = std::move(image);
      return before;
    }
  } while (poller.Wait() && !poller.IsOver());
  return CodedError(absl::StatusCode::kUnavailable, codes::kBackupBusy,
                    "the node's files kept changing, so no backup was written");
}

// Only an earlier backup is replaced.
absl::Status WriteBackup(const std::string& path, const std::string& bytes) {
  if (!FileExists(path)) return AtomicCreate(path, bytes, 0600);
  struct stat info{};
  std::string start(kArchiveMagic.size(), '\0');
  const bool is_file = lstat(path.c_str(), &info) == 0 && S_ISREG(info.st_mode);
  if (is_file) std::ifstream(path).read(start.data(), static_cast<std::streamsize>(start.size()));
  if (is_file && (info.st_size == 0 || start == kArchiveMagic)) {
    return AtomicWrite(path, bytes, 0600);
  }
  return WithAdvice(CodedError(absl::StatusCode::kAlreadyExists, codes::kFileExists,
                               path + " exists and is not a sotto backup, so it was not replaced"),
                    {.fix = "Choose another file name."});
}

std::vector<std::string> NotIncluded(const Config& config) {
  std::vector<std::string> items;
  if (IsServerStore(config)) items.push_back("the database " + RedactStoreUrl(config.store.url));
  if (!config.store.password.empty() || !config.store.password_file.empty()) {
    items.emplace_back("the database password");
  }
  if (!config.encryption.kek.empty()) {
    items.push_back("the key-encryption key " + config.encryption.kek);
  }
  if (!config.handlers.empty()) items.emplace_back("the programs that handlers run");
  if (std::ranges::any_of(config.services, &ServiceConfig::RunsCommand)) {
    items.emplace_back("the programs that service checks run");
  }
  return items;
}

void Report(Context& context, const BackupFlags& flags, const Config& config,
            const Archive& archive) {
  const bool has_ca_key = archive.contains(EntryOf(StateFile::kAuthority) + "/ca.key");
  const std::vector<std::string> missing = NotIncluded(config);
  if (flags.file != "-") {
    const boost::json::object data{
        {"file", flags.file},
        {"cluster", config.node.cluster},
        {"node", config.node.name},
        {"ca_key", has_ca_key},
        {"not_included", boost::json::array(missing.begin(), missing.end())}};
    PrintDone(context, LocalEnvelope("sotto.backup/1", data),
              "Wrote a backup of " + config.node.name + " to " + flags.file + ".");
  }
  context.Note(has_ca_key ? "It contains this node's keys and the CA private key. Keep it secret."
                          : "It contains this node's keys. Keep it secret.");
  if (!missing.empty()) context.Note("Back up separately: " + JoinWords(missing) + ".");
}

int ReportDamage(Context& context, const std::vector<std::string>& damage, bool is_written) {
  const std::string outcome = is_written ? "the backup was written, but it is incomplete: "
                                         : "the existing file was not replaced: ";
  Complaint complaint{is_written ? kExitPartial : kExitRefused,
                      codes::kStateFileDamaged,
                      outcome + absl::StrJoin(damage, "; "),
                      {}};
  complaint.Add("do", "Keep your earlier backups. Repair the node, then back it up again.");
  if (!is_written) complaint.Add("do", "To save the node as it is, choose a new file name.");
  return context.Fail(complaint);
}

// Returns the exit code.
absl::StatusOr<int> Backup(Context& context, const BackupFlags& flags) {
  if (flags.file.empty() || (flags.file == "-" && context.streams().out_is_terminal)) {
    return UsageStatus("\"sotto backup\" needs a file name, or - with standard output redirected");
  }
  SOTTO_ASSIGN_OR_RETURN(const HostPlace place, DefaultPlace(context, flags.dir));
  if (!FileExists(place.config) && !context.HasReplicaVariables() &&
      (!place.is_service || SottoEnvironment().empty())) {
    return WithAdvice(
        CodedError(absl::StatusCode::kNotFound, codes::kFileMissing,
                   "there is no node to back up: " + place.config + " does not exist"),
        {.fix = "Select the node with --dir DIR or --config FILE."});
  }
  SOTTO_ASSIGN_OR_RETURN(const LocalNode node, LoadNode(place));
  if (!PolicyOf(node.loaded.config).keeps_state) {
    return AdvisedError(
        absl::StatusCode::kFailedPrecondition, codes::kConfigContradiction,
        "a replica has nothing to restore. Back up the database and the CA instead");
  }
  SOTTO_RETURN_IF_ERROR(CheckTarget(context, flags.dir, node.loaded.config.admin.socket));
  SOTTO_ASSIGN_OR_RETURN(Archive archive, Snapshot(node.loaded, place, context.TimeoutOr(30)));
  const std::vector<std::string> damage = FindBackupDamage(archive, node.loaded.config);
  if (damage.empty()) {
    // The inventory also lists files that no backup has. The restored node creates a new one.
    archive.erase(EntryOf(StateFile::kInventory));
  } else if (struct stat old{};
             flags.file != "-" && stat(flags.file.c_str(), &old) == 0 && old.st_size > 0) {
    return ReportDamage(context, damage, false);
  }
  const std::string bytes = EncodeArchive(archive);
  if (bytes.size() > kArchiveBytesMax) return InvalidBackup("it would be larger than 256 MiB");
  SOTTO_RETURN_IF_ERROR(DecodeArchive(bytes).status());
  if (flags.file == "-") {
    context.out() << bytes;
  } else {
    SOTTO_RETURN_IF_ERROR(WriteBackup(flags.file, bytes));
  }
  if (!damage.empty()) return ReportDamage(context, damage, true);
  Report(context, flags, node.loaded.config, archive);
  return kExitOk;
}

}  // namespace

void AddBackup(Verb& root) {
  const auto flags = std::make_shared<BackupFlags>();
  root.Sub("backup", "Write a consistent backup of this node to one file")
      .Details(
          "sottod can keep running. The file has mode 0600 and is not encrypted. It contains the "
          "configuration, the certificates and private key, the state directory and the SQLite "
          "database. It does not contain a key-encryption key or the data of a database server.")
      .Word("FILE", &flags->file, true,
            "File to write, or - for standard output; an earlier backup is replaced")
      .Text("--dir", &flags->dir, "DIR", "Back up the node that was set up with --dir DIR")
      .Example("sotto backup /var/backups/gw-1.backup", "Back up this node, as root")
      .RunWith(Backup, flags);
}

}  // namespace sotto::cli
