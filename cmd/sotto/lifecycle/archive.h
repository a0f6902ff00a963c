// The file format of `sotto backup`:
//
//   sotto backup, format 1\n
//   SIZE NAME\n, then SIZE bytes and \n      for each entry, in the order of the names
//   sha256 HEX\n                             of everything before this line
//
// A name says what an entry is, never where to write it. The format has no links, owners or modes.
#ifndef SOTTO_CMD_SOTTO_LIFECYCLE_ARCHIVE_H_
#define SOTTO_CMD_SOTTO_LIFECYCLE_ARCHIVE_H_

#include <cstddef>
#include <map>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "store/files/state_directory.h"

namespace sotto::cli {

inline constexpr size_t kArchiveBytesMax = size_t{256} << 20;
inline constexpr std::string_view kArchiveMagic = "sotto backup, format ";

// The file in conf.d with the settings that `sotto restore` had to change.
inline constexpr char kRestoreDropIn[] = "zz-restore.toml";

// The content of each entry, by name:
//   settings                      "KEY = VALUE" lines for settings that no file holds
//   sottod.toml, conf.d/NAME      the configuration
//   pki/{ca.crt,ca.crl,node.crt,node.key}
//   state/NAME, state/authority/…  the state directory; state/sotto.db is the SQLite database
using Archive = std::map<std::string, std::string>;

inline std::string EntryOf(StateFile file) { return "state/" + FileNameOf(file); }

std::string EncodeArchive(const Archive& archive);
// BACKUP_INVALID: the framing, the checksum or a name is wrong, or a required entry is missing.
absl::StatusOr<Archive> DecodeArchive(std::string_view bytes);

absl::Status InvalidBackup(const std::string& why);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_LIFECYCLE_ARCHIVE_H_
