#include "store/files/state_directory.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <functional>
#include <mutex>
#include <optional>
#include <set>
#include <tuple>

#include "absl/strings/escaping.h"
#include "gossip/base/check.h"
#include "gossip/base/descriptor.h"
#include "gossip/base/fork_watch.h"
#include "gossip/base/retry.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/files/checked_file.h"
#include "store/files/file_info.h"
#include "store/files/file_judge.h"
#include "store/files/file_rules.h"
#include "store/files/inventory.pb.h"

namespace sotto {
namespace {

// The largest file is a full roster (gossip/agent/hosts/roster.h), with up to 200 bytes for each
// host.
constexpr size_t kCheckedFileBytesMax = size_t{32} << 20;
constexpr char kCorruptSuffix[] = ".corrupt";

absl::Status AsUnwritable(const absl::Status& status) {
  if (status.ok()) return status;
  return CodedError(status.code(), codes::kStateUnwritable, std::string(status.message()));
}

absl::Status FailedTo(const char* verb, const std::string& path) {
  const int error = errno;
  return WriteFailure(error, codes::kStateUnwritable,
                      path + ": cannot " + verb + " the file: " + ErrorText(error));
}

absl::StatusOr<std::string> ReadStateText(const std::string& path, size_t bytes_max) {
  absl::StatusOr<std::string> text = ReadPlainFile(path, bytes_max);
  if (text.ok() || absl::IsNotFound(text.status())) return text;
  return CodedError(absl::StatusCode::kDataLoss, codes::kStateCorrupt,
                    std::string(text.status().message()));
}

struct Inventory {
  std::set<std::string> names;
  uint32_t boot_number = 0;
  bool operator==(const Inventory&) const = default;
};

bool BelongsInInventory(StateFile file) { return InfoOf(file).loss >= StateFileInfo::Loss::kLog; }

std::optional<Inventory> ReadInventory(const StateDirectory& directory) {
  const absl::StatusOr<std::string> body = directory.Read(StateFile::kInventory);
  std::string bytes;
  files::Inventory stored;
  if (!body.ok() || !absl::Base64Unescape(*body, &bytes) || !stored.ParseFromString(bytes)) {
    return std::nullopt;
  }
  return Inventory{{stored.names().begin(), stored.names().end()}, stored.boot_number()};
}

absl::Status WriteInventory(const StateDirectory& directory, const Inventory& inventory) {
  files::Inventory stored;
  for (const std::string& name : inventory.names) stored.add_names(name);
  stored.set_boot_number(inventory.boot_number);
  const StateFileInfo& info = InfoOf(StateFile::kInventory);
  const std::string body = absl::Base64Escape(stored.SerializeAsString()) + "\n";
  return AsUnwritable(
      AtomicWrite(directory.PathOf(info.file), WithChecksum(info.header, body), info.mode()));
}

// Does nothing if the directory has no inventory.
absl::Status EditInventory(const StateDirectory& directory,
                           const std::function<void(Inventory&)>& edit) {
  const auto changed = [&]() -> std::optional<Inventory> {
    const std::optional<Inventory> before = ReadInventory(directory);
    std::optional<Inventory> after = before;
    if (after) edit(*after);
    return after == before ? std::nullopt : after;
  };
  // Changes are rare, so most writers do not wait for each other.
  if (!changed()) return absl::OkStatus();
  static PerProcess<std::mutex> mutex;
  const std::lock_guard lock(mutex.Get());
  const std::optional<Inventory> inventory = changed();
  return inventory ? WriteInventory(directory, *inventory) : absl::OkStatus();
}

// Whether the first line looks like "sotto-roster 1".
bool HasStateHeader(std::string_view content) {
  const std::string_view line = content.substr(0, content.find('\n'));
  const size_t space = line.find_first_not_of("abcdefghijklmnopqrstuvwxyz-");
  return line.starts_with("sotto-") && space < line.size() - 1 && line[space] == ' ' &&
         line.find_first_not_of("0123456789", space + 1) == std::string_view::npos;
}

}  // namespace

std::string StateDirectory::CorruptPathOf(StateFile file) const {
  return PathOf(file) + kCorruptSuffix;
}

bool StateDirectory::Has(StateFile file) const { return FileExists(PathOf(file)); }

absl::StatusOr<std::string> StateDirectory::Read(StateFile file) const {
  SOTTO_CHECK(InfoOf(file).header != nullptr);
  SOTTO_ASSIGN_OR_RETURN(const std::string text, ReadStateText(PathOf(file), kCheckedFileBytesMax));
  const absl::StatusOr<std::string> body = CheckedBody(InfoOf(file).header, text);
  return body.ok() ? body : WithContext(body.status(), PathOf(file));
}

absl::StatusOr<std::vector<std::string>> StateDirectory::ReadLines(StateFile file,
                                                                   size_t bytes_max) const {
  SOTTO_CHECK(InfoOf(file).header != nullptr);
  SOTTO_ASSIGN_OR_RETURN(const std::string text, ReadStateText(PathOf(file), bytes_max));
  return CheckedLines(InfoOf(file).header, text);
}

absl::Status StateDirectory::AppendLine(StateFile file, std::string_view line) const {
  const std::string body = std::string(line) + "\n";
  const std::string path = PathOf(file);
  const Descriptor out(open(path.c_str(), O_WRONLY | O_APPEND | O_NOFOLLOW | O_CLOEXEC));
  if (!out.ok()) return errno == ENOENT ? Write(file, body) : FailedTo("open", path);
  const std::string text = WithChecksum(InfoOf(file).header, body);
  const off_t size = lseek(out.get(), 0, SEEK_END);
  // Other files need the space on a full disk, and a retry adds the line again.
  const auto undo = [&](absl::Status status) {
    std::ignore = ftruncate(out.get(), size);
    return status;
  };
  for (std::string_view rest = text; !rest.empty();) {
    const ssize_t written = write(out.get(), rest.data(), rest.size());
    if (written < 0 && errno != EINTR) return undo(FailedTo("write", path));
    if (written > 0) rest.remove_prefix(static_cast<size_t>(written));
  }
  return fdatasync(out.get()) == 0 ? absl::OkStatus() : undo(FailedTo("flush", path));
}

absl::Status StateDirectory::Write(StateFile file, std::string_view body) const {
  SOTTO_CHECK(InfoOf(file).header != nullptr);
  return AsUnwritable(WriteBytes(file, WithChecksum(InfoOf(file).header, body)));
}

absl::Status StateDirectory::WriteBytes(StateFile file, std::string_view bytes) const {
  SOTTO_RETURN_IF_ERROR(AtomicWrite(PathOf(file), bytes, InfoOf(file).mode()));
  if (BelongsInInventory(file)) {
    // The write has taken effect. If this fails, the next write or start lists the file.
    EditInventory(*this, [file](Inventory& all) {
      all.names.insert(FileNameOf(file));
    }).IgnoreError();
  }
  return absl::OkStatus();
}

absl::Status StateDirectory::Remove(StateFile file) const {
  // In this order, a crash cannot make the file look lost.
  SOTTO_RETURN_IF_ERROR(
      EditInventory(*this, [file](Inventory& all) { all.names.erase(FileNameOf(file)); }));
  const std::string target = PathOf(file);
  return unlink(target.c_str()) == 0 || errno == ENOENT ? absl::OkStatus()
                                                        : FailedTo("delete", target);
}

absl::Status StateDirectory::SetAside(StateFile file) const {
  const std::string source = PathOf(file);
  const std::string copy = CorruptPathOf(file);
  if (std::rename(source.c_str(), copy.c_str()) != 0) {
    if (errno != ENOENT) return FailedTo("rename", source);
    if (!FileExists(copy)) SOTTO_RETURN_IF_ERROR(AsUnwritable(AtomicWrite(copy, "", 0600)));
  }
  // If this fails, the next start reports the loss again.
  Remove(file).IgnoreError();
  return absl::OkStatus();
}

absl::Status StateDirectory::SetEmbedded(bool is_embedded) const {
  if (is_embedded == IsEmbedded()) return absl::OkStatus();
  return is_embedded ? Write(StateFile::kEmbedded, "") : Remove(StateFile::kEmbedded);
}

absl::Status StateDirectory::CheckNotLost(StateFile file) const {
  if (Has(file) || !ReadInventory(*this).value_or(Inventory()).names.contains(FileNameOf(file))) {
    return absl::OkStatus();
  }
  return CodedError(absl::StatusCode::kDataLoss, codes::kStateCorrupt,
                    PathOf(file) + " is missing");
}

absl::Status StateDirectory::TakeInventory(uint32_t boot_number) const {
  const std::optional<Inventory> stored = ReadInventory(*this);
  Inventory inventory{{}, boot_number};
  if (stored && stored->boot_number >= boot_number) inventory = *stored;
  for (const StateFileInfo& info : AllStateFiles()) {
    if (BelongsInInventory(info.file) && Has(info.file)) inventory.names.insert(info.name);
  }
  return stored == inventory ? absl::OkStatus() : WriteInventory(*this, inventory);
}

absl::Status StateDirectory::NoteBootNumber(uint32_t from, uint32_t to) const {
  return EditInventory(*this, [from, to](Inventory& inventory) {
    if (inventory.boot_number >= from) inventory.boot_number = to;
  });
}

StateKind KindOfState(std::string_view name, std::string_view content) {
  for (const StateFileInfo& info : AllStateFiles()) {
    if (!name.starts_with(info.name)) continue;
    const std::string_view suffix = name.substr(std::string_view(info.name).size());
    const bool is_journal = suffix == "-journal" || suffix == "-shm" || suffix == "-wal";
    if (suffix.empty() || (info.kind == StateKind::kDatabase && is_journal)) return info.kind;
    if (suffix == kCorruptSuffix && info.kind == StateKind::kData) return StateKind::kTransient;
    if (suffix.starts_with(".replaced-") && info.file == StateFile::kAuthority)
      return StateKind::kTransient;
  }
  if (name.starts_with('.') && name.ends_with(".new")) return StateKind::kTransient;  // AtomicWrite
  // A later release may add files. A name with a dot, such as "evicted.old", is an operator's copy.
  const bool is_state = name.find('.') == std::string_view::npos && HasStateHeader(content);
  return is_state ? StateKind::kData : StateKind::kForeign;
}

}  // namespace sotto
