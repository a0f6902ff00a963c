// The table of all files in a node's state directory. The daemon, backup, restore, reset and rejoin
// read it, and docs/reference/state-files.md is generated from it.
//
// Threads: constant data.
#ifndef SOTTO_STORE_FILES_STATE_FILES_H_
#define SOTTO_STORE_FILES_STATE_FILES_H_

#include <sys/types.h>

#include <cstdint>
#include <span>
#include <string>

namespace sotto {

enum class StateFile : uint8_t {
  kDatabase,
  kKeyCache,
  kKnownKeys,
  kKeyHistory,
  kClusterId,
  kRoster,
  kEvicted,
  kApart,
  kAccessRemovals,
  kNodeState,
  kPeers,
  kRenewed,
  kAuthority,
  kInvitations,
  kPresharedTokens,
  kIssuerContact,
  kIssuerWithdrawal,
  kCaHistory,
  kReplacedCa,
  kCaRenew,
  kCaRejoin,
  kRevoked,
  kDocument,
  kStateWriters,
  kServices,
  kTags,
  kLastServed,
  kRenders,
  kHandledEvents,
  kHandlerQueue,
  kLockVoters,
  kLeases,
  kSetup,
  kEnrollment,
  kPki,
  kEmbedded,
  kInventory,
  kLeft,
  kRejoinUnfinished,
  kLock,
  kLog,  // stays last
};

struct StateFileInfo {
  enum class Access : uint8_t { kPublic, kPrivate, kSecret };

  // What a starting agent does if the file is damaged or has disappeared.
  enum class Loss : uint8_t {
    kHarmless,  // Nothing: the file is rebuilt, or no guarantee depends on it.
    kReader,    // The file's reader reports the loss.
    // The inventory lists the files with the following policies.
    kLog,         // It logs a warning.
    kRelearn,     // It reports STATE_CORRUPT until it has seen every known member.
    kWarn,        // It reports STATE_FILE_DAMAGED until the operator deletes NAME.corrupt.
    kStartEmpty,  // The same, but RecoverableFile checks the content and reports the loss.
    kRefuse,      // It does not start.
  };

  // What backup and reset do with a directory entry.
  enum class Kind : uint8_t {
    kForeign,    // Both leave it alone.
    kData,       // It is backed up, and reset deletes it.
    kDatabase,   // A snapshot is backed up. Reset deletes it unless other nodes use it.
    kTransient,  // It is not backed up, and reset deletes it.
  };

  enum class Rejoin : uint8_t {
    kKeep,
    kDelete,  // It belongs to the former certificate or keys.
    kUpdate,  // A step of the rejoin rewrites or removes it.
  };

  bool is_directory() const { return file == StateFile::kAuthority || file == StateFile::kPki; }
  mode_t mode() const {
    if (is_directory()) return 0700;
    return access == Access::kPublic ? 0644 : 0600;
  }

  StateFile file;
  const char* name;
  const char* header;  // The first line (checked_file.h). Null if the file has another format.
  Access access;
  Loss loss;
  Kind kind;
  Rejoin rejoin;
  const char* content;
  const char* effect;  // of a loss, with the remedy
};

std::span<const StateFileInfo> AllStateFiles();
const StateFileInfo& InfoOf(StateFile file);
std::string FileNameOf(StateFile file);

}  // namespace sotto

#endif  // SOTTO_STORE_FILES_STATE_FILES_H_
