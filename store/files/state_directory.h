// Access to the files of a state directory, by the table in state_files.h.
//
// Most files are optional, so their absence proves nothing. The inventory therefore lists those
// that were written and not removed. It exists from the agent's first start.
// Threads: any, with one writer for each file. Calls block on the disk, and writes are durable.
#ifndef SOTTO_STORE_FILES_STATE_DIRECTORY_H_
#define SOTTO_STORE_FILES_STATE_DIRECTORY_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "store/files/state_files.h"

namespace sotto {

class StateDirectory {
 public:
  explicit StateDirectory(std::string path) : path_(std::move(path)) {}

  const std::string& path() const { return path_; }
  std::string PathOf(StateFile file) const { return path_ + "/" + FileNameOf(file); }
  std::string CorruptPathOf(StateFile file) const;
  std::string DatabaseUrl() const { return "sqlite:" + PathOf(StateFile::kDatabase); }
  bool Has(StateFile file) const;

  // The body of a file with a header. NOT_FOUND FILE_MISSING; any other failure is STATE_CORRUPT.
  absl::StatusOr<std::string> Read(StateFile file) const;
  // Adds the header and the checksum. STATE_UNWRITABLE.
  absl::Status Write(StateFile file, std::string_view body) const;
  // Writes exactly these bytes, and makes no copy of them. Codes of AtomicWrite.
  absl::Status WriteBytes(StateFile file, std::string_view bytes) const;
  // Adds a line with its own header and checksum, and creates the file if needed. A failure or a
  // crash damages no earlier line. STATE_UNWRITABLE.
  absl::Status AppendLine(StateFile file, std::string_view line) const;
  // The intact lines from AppendLine or Write, without their line feeds. Errors: as for Read.
  absl::StatusOr<std::vector<std::string>> ReadLines(StateFile file, size_t bytes_max) const;
  // OK if the file does not exist. STATE_UNWRITABLE.
  absl::Status Remove(StateFile file) const;
  // Renames the file to NAME.corrupt. If it is missing, creates that empty. STATE_UNWRITABLE.
  absl::Status SetAside(StateFile file) const;

  // Whether a program with an embedded server ran the node last. The CLI must not start, stop or
  // signal such a node.
  bool IsEmbedded() const { return Has(StateFile::kEmbedded); }
  // Writes only if the mark changes. STATE_UNWRITABLE.
  absl::Status SetEmbedded(bool is_embedded) const;

  // STATE_CORRUPT if the file is in the inventory, but does not exist.
  absl::Status CheckNotLost(StateFile file) const;
  bool HasLost(StateFile file) const { return !CheckNotLost(file).ok(); }
  // Creates the inventory if it is missing, damaged or out of date, and adds the files that exist.
  absl::Status TakeInventory(uint32_t boot_number) const;
  // Keeps the inventory valid. Call it before the node's boot number changes on disk.
  absl::Status NoteBootNumber(uint32_t from, uint32_t to) const;

 private:
  std::string path_;
};

using StateKind = StateFileInfo::Kind;

// Classifies a directory entry by its name and the start of its content.
StateKind KindOfState(std::string_view name, std::string_view content);

}  // namespace sotto

#endif  // SOTTO_STORE_FILES_STATE_DIRECTORY_H_
