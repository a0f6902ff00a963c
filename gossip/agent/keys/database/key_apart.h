// Whom a node has met that keeps its keys in another store (rotation_plan.h, StoreSharing::apart),
// kept on disk: a node that starts alone must not make a key that they would never learn.
//
// The file has one name on each line, and exists only while there are names. In a damaged file,
// the lines that are names still count. Threads: none; the owner serialises calls.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_DATABASE_KEY_APART_H_
#define SOTTO_GOSSIP_AGENT_KEYS_DATABASE_KEY_APART_H_

#include <cstddef>
#include <set>
#include <string>

#include "absl/status/status.h"
#include "sotto/options.h"
#include "store/files/state_directory.h"

namespace sotto {

class KeyApart {
 public:
  // A full member table. Of more names, the first in sorted order are kept.
  static constexpr size_t kNamesMax = ProtocolOptions().members_max;

  // Reads the file; a missing one has no names. Empty `folder`: nothing is kept.
  explicit KeyApart(const std::string& folder);

  const std::set<std::string>& names() const { return names_; }
  // STATE_CORRUPT if the file was damaged or had disappeared. Constant.
  const absl::Status& damage() const { return damage_; }

  // Durable on return; does nothing where the file says the same. The names count in any case.
  // STATE_UNWRITABLE.
  absl::Status Set(std::set<std::string> names);

 private:
  const StateDirectory directory_;
  absl::Status damage_;
  std::set<std::string> names_;
  bool is_stored_ = true;  // the file holds `names_`
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_DATABASE_KEY_APART_H_
