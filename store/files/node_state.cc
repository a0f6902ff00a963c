#include "store/files/node_state.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <limits>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "gossip/base/fork_watch.h"
#include "gossip/base/retry.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/files/checked_file.h"
#include "store/files/file_judge.h"
#include "store/files/file_rules.h"
#include "store/files/state_directory.h"
#include "store/files/state_folder.h"

namespace sotto {
namespace {

constexpr size_t kStateBytesMax = 16'384;

absl::Status Unwritable(const absl::Status& cause) {
  return CodedError(cause.code(), codes::kStateUnwritable,
                    absl::StrCat("cannot save the node state: ", cause.message()));
}

// The lock's descriptor.
absl::StatusOr<Descriptor> TakeLock(const std::string& folder) {
  const std::string path = StateDirectory(folder).PathOf(StateFile::kLock);
  Descriptor fd(open(path.c_str(), O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600));
  if (!fd.ok()) {
    const int error = errno;
    return WriteFailure(error, codes::kStateUnwritable,
                        absl::StrCat(path, ": cannot open the lock file: ", ErrorText(error)));
  }
  if (flock(fd.get(), LOCK_EX | LOCK_NB) != 0) {
    const int error = errno;
    if (error == EWOULDBLOCK) {
      return CodedError(absl::StatusCode::kAlreadyExists, codes::kStateInUse,
                        absl::StrCat(folder, ": another sottod is using this state directory"));
    }
    return CodedError(absl::StatusCode::kPermissionDenied, codes::kStateUnwritable,
                      absl::StrCat(path, ": cannot lock the file (errno ", error, ")"));
  }
  return fd;
}

// "12:9f3c-21aa 13:41d0-77be".
std::string RemovedText(const KeyGenerations& keys) {
  return absl::StrJoin(keys, " ", [](std::string* out, const auto& key) {
    absl::StrAppend(out, key.first, ":", ToString(key.second));
  });
}

bool ParseRemoved(const std::string& text, KeyGenerations* keys) {
  for (const std::string& word : std::vector<std::string>(absl::StrSplit(text, ' '))) {
    const size_t colon = word.find(':');
    if (colon == std::string::npos) return false;
    const std::optional<KeyId> id = ParseKeyId(std::string_view(word).substr(colon + 1));
    uint64_t generation = 0;
    if (!id || !absl::SimpleAtoi(word.substr(0, colon), &generation)) return false;
    keys->emplace(generation, *id);
  }
  return true;
}

void MergeRemoved(const KeyGenerations& added, KeyGenerations* keys) {
  keys->insert(added.begin(), added.end());
  while (keys->size() > NodeState::kRemovedKeysMax) keys->erase(keys->begin());
}

}  // namespace

// Each version has one line more than the one before. The lowest that can hold the data is
// written, because Parse compares a file with this output.
std::string NodeState::Format(const std::string& cluster, const std::string& name,
                              const Memory& memory) {
  const int version = !memory.removed_keys.empty() ? 3 : memory.key_generation > 0 ? 2 : 1;
  std::string body = absl::StrCat("cluster ", cluster, "\nname ", name, "\nboot-number ",
                                  memory.boot_number, "\n");
  if (version >= 2) absl::StrAppend(&body, "key-generation ", memory.key_generation, "\n");
  if (version >= 3) {
    absl::StrAppend(&body, "removed-keys ", RemovedText(memory.removed_keys), "\n");
  }
  return WithChecksum(absl::StrCat("sotto-node-state ", version), body);
}

bool NodeState::Parse(const std::string& text, std::string* cluster, std::string* name,
                      Memory* memory) {
  const std::vector<std::string> lines = absl::StrSplit(text, '\n');
  if (lines.size() < 6 || lines.size() > 8) return false;
  const auto after = [](const std::string& line, std::string_view prefix) {
    return line.starts_with(prefix) ? line.substr(prefix.size()) : std::string();
  };
  *cluster = after(lines[1], "cluster ");
  *name = after(lines[2], "name ");
  if (!absl::SimpleAtoi(after(lines[3], "boot-number "), &memory->boot_number)) return false;
  if (lines.size() > 6 &&
      !absl::SimpleAtoi(after(lines[4], "key-generation "), &memory->key_generation)) {
    return false;
  }
  if (lines.size() > 7 && !ParseRemoved(after(lines[5], "removed-keys "), &memory->removed_keys)) {
    return false;
  }
  return Format(*cluster, *name, *memory) == text;
}

absl::StatusOr<std::unique_ptr<NodeState>> NodeState::Open(const std::string& folder,
                                                           std::string_view cluster,
                                                           std::string_view name) {
  std::unique_ptr<NodeState> state(new NodeState());
  state->folder_ = folder;
  state->cluster_ = std::string(cluster);
  state->name_ = std::string(name);
  const absl::Status made = MakeFolders(folder, 0700);
  if (!made.ok()) return Unwritable(made);
  CloseStateFolder(folder);
  SOTTO_ASSIGN_OR_RETURN(state->lock_fd_, TakeLock(folder));
  MarkParentOnly(state->lock_fd_.get());

  const StateDirectory directory(folder);
  state->recovered_ = directory.CheckNotLost(StateFile::kNodeState);
  absl::StatusOr<Memory> memory = Read(folder, cluster, name);
  if (ErrorCode(memory.status()) != codes::kStateCorrupt) {
    SOTTO_ASSIGN_OR_RETURN(state->memory_, std::move(memory));
    return state;
  }
  const std::string path = directory.PathOf(StateFile::kNodeState);
  const std::string aside = directory.CorruptPathOf(StateFile::kNodeState);
  SOTTO_RETURN_IF_ERROR(directory.SetAside(StateFile::kNodeState));
  state->recovered_ =
      CodedError(absl::StatusCode::kDataLoss, codes::kStateCorrupt,
                 absl::StrCat(path, ": the state file is damaged and was moved to ", aside,
                              ". The node recovers its restart counter from the cluster. Its "
                              "record of used and removed keys is lost"));
  return state;
}

absl::StatusOr<NodeState::Memory> NodeState::Read(const std::string& folder,
                                                  std::string_view cluster, std::string_view name) {
  const std::string path = StateDirectory(folder).PathOf(StateFile::kNodeState);
  const absl::StatusOr<std::string> text = ReadPlainFile(path, kStateBytesMax);
  if (ErrorCode(text.status()) == codes::kFileMissing) return Memory();
  const bool is_damaged_size = ErrorCode(text.status()) == codes::kFileTooLong;
  if (!text.ok() && !is_damaged_size) {
    return CodedError(absl::StatusCode::kPermissionDenied, codes::kStateUnreadable,
                      absl::StrCat(text.status().message()));
  }
  std::string of_cluster, of_name;
  Memory memory;
  if (is_damaged_size || !Parse(*text, &of_cluster, &of_name, &memory)) {
    return CodedError(absl::StatusCode::kDataLoss, codes::kStateCorrupt,
                      absl::StrCat(path, ": the state file is damaged"));
  }
  if (of_cluster != cluster || of_name != name) {
    return CodedError(
        absl::StatusCode::kFailedPrecondition, codes::kStateOtherNode,
        absl::StrCat(path, ": the state file belongs to node \"", of_name, "\" in cluster \"",
                     of_cluster, "\", but this is node \"", std::string(name), "\" in cluster \"",
                     std::string(cluster), "\""));
  }
  return memory;
}

std::string NodeState::ReadName(const std::string& folder) {
  const absl::StatusOr<std::string> text =
      ReadPlainFile(StateDirectory(folder).PathOf(StateFile::kNodeState), kStateBytesMax);
  std::string cluster, name;
  Memory memory;
  return text.ok() && Parse(*text, &cluster, &name, &memory) ? name : "";
}

NodeState::~NodeState() {
  if (lock_fd_.ok()) ForgetParentOnly(lock_fd_.get());
}

bool NodeState::IsInUse(const std::string& folder) {
  const std::string path = StateDirectory(folder).PathOf(StateFile::kLock);
  const Descriptor fd(open(path.c_str(), O_RDONLY | O_NOFOLLOW | O_CLOEXEC));
  return fd.ok() && flock(fd.get(), LOCK_SH | LOCK_NB) != 0 && errno == EWOULDBLOCK;
}

uint32_t NodeState::boot_number() const {
  const std::lock_guard<std::mutex> lock(mutex_);
  return memory_.boot_number;
}

uint64_t NodeState::key_generation() const {
  const std::lock_guard<std::mutex> lock(mutex_);
  return memory_.key_generation;
}

KeyGenerations NodeState::removed_keys() const {
  const std::lock_guard<std::mutex> lock(mutex_);
  return memory_.removed_keys;
}

absl::Status NodeState::Write(Memory memory) {
  const StateDirectory directory(folder_);
  SOTTO_RETURN_IF_ERROR(directory.NoteBootNumber(memory_.boot_number, memory.boot_number));
  const absl::Status written =
      directory.WriteBytes(StateFile::kNodeState, Format(cluster_, name_, memory));
  if (!written.ok()) return Unwritable(written);
  memory_ = std::move(memory);
  return absl::OkStatus();
}

absl::StatusOr<uint32_t> NodeState::Bump() { return BumpWithKeys(0, {}); }

absl::StatusOr<uint32_t> NodeState::BumpWithKeys(uint64_t key_generation,
                                                 const KeyGenerations& removed_keys) {
  const std::lock_guard<std::mutex> lock(mutex_);
  Memory next = memory_;
  if (next.boot_number == std::numeric_limits<uint32_t>::max()) {
    return CodedError(
        absl::StatusCode::kResourceExhausted, codes::kStateExhausted,
        absl::StrCat(folder_,
                     ": the node's restart counter (boot number) has reached its maximum"));
  }
  ++next.boot_number;
  next.key_generation = std::max(next.key_generation, key_generation);
  MergeRemoved(removed_keys, &next.removed_keys);
  SOTTO_RETURN_IF_ERROR(Write(std::move(next)));
  return memory_.boot_number;
}

absl::Status NodeState::RaiseTo(uint32_t boot_number) {
  const std::lock_guard<std::mutex> lock(mutex_);
  if (boot_number <= memory_.boot_number) return absl::OkStatus();
  Memory next = memory_;
  next.boot_number = boot_number;
  return Write(std::move(next));
}

absl::Status NodeState::RaiseKeyGenerationTo(uint64_t generation) {
  const std::lock_guard<std::mutex> lock(mutex_);
  if (generation <= memory_.key_generation) return absl::OkStatus();
  Memory next = memory_;
  next.key_generation = generation;
  return Write(std::move(next));
}

absl::Status NodeState::AddRemovedKeys(const KeyGenerations& keys) {
  const std::lock_guard<std::mutex> lock(mutex_);
  Memory next = memory_;
  MergeRemoved(keys, &next.removed_keys);
  return next == memory_ ? absl::OkStatus() : Write(std::move(next));
}

absl::Status NodeState::AcceptRollbackTo(uint64_t generation) {
  const std::lock_guard<std::mutex> lock(mutex_);
  Memory next{memory_.boot_number, generation, {}};
  return next == memory_ ? absl::OkStatus() : Write(std::move(next));
}

}  // namespace sotto
