// The file `enrollment` in the state directory of an agent that joined with a token. It holds the
// settings that `sotto join` would write to sottod.toml, and no secrets. It is written last, so it
// marks the enrollment as complete.
//
// The format is that of checked_file.h, with one "KEY VALUE" line per field. Readers skip unknown
// keys. Threads: as plain functions; they block on the disk.
#ifndef SOTTO_GOSSIP_AGENT_ENROLL_ENROLLMENT_FILE_H_
#define SOTTO_GOSSIP_AGENT_ENROLL_ENROLLMENT_FILE_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace sotto {

struct Enrollment {
  std::string cluster, name;
  std::string token_id;  // the token's public id
  std::string profile;
  std::string store_url;  // empty: the node uses a local SQLite file
  bool uses_kek = false;
  std::vector<std::string> contacts;
};

// NOT_FOUND FILE_MISSING, DATA_LOSS STATE_CORRUPT.
absl::StatusOr<Enrollment> ReadEnrollment(const std::string& state_dir);
// Durable on return. STATE_UNWRITABLE.
absl::Status WriteEnrollment(const std::string& state_dir, const Enrollment& enrollment);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_ENROLL_ENROLLMENT_FILE_H_
