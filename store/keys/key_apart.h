// Whom a node has met that keeps its keys in another store (rotation_plan.h, StoreSharing::apart),
// kept on disk: a node that starts alone must not make a key that they would never learn.
//
// One text file, apart, in the node's state folder (0600), replaced whole and flushed: a line that
// says what it is, then a name a line. No name, no file. Of a damaged one the lines that are names
// count. Threads: none; the owner serialises calls. The folder's lock is NodeState's.
#ifndef SOTTO_STORE_KEYS_KEY_APART_H_
#define SOTTO_STORE_KEYS_KEY_APART_H_

#include <cstddef>
#include <set>
#include <string>

#include "absl/status/status.h"
#include "gossip/protocol/options.h"

namespace sotto {

class KeyApart {
 public:
  // A full member table. Of more names, the first in sorted order are kept.
  static constexpr size_t kNamesMax = ProtocolOptions().members_max;

  // Reads the file; a missing one has no names. Empty `folder`: nothing is kept.
  explicit KeyApart(const std::string& folder);

  const std::set<std::string>& names() const { return names_; }

  // Durable on return; does nothing where the file says the same. The names count in any case.
  // STATE_UNWRITABLE.
  absl::Status Set(std::set<std::string> names);

 private:
  const std::string path_;
  std::set<std::string> names_;
  std::string on_disk_;  // what the file holds
};

}  // namespace sotto

#endif  // SOTTO_STORE_KEYS_KEY_APART_H_
