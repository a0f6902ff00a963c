// Keeps applications from filling this node's state document, and from changing the operator's
// keys. The state file `state-writers` records who last set each key. Anybody may change a key that
// has no recorded writer, such as one from a release before 0.4.0.
//
// Threads: any, but one change at a time. Only the constructor and the destructor wait for the
// file. Errors: NOT_PERMITTED, STATE_TOO_LARGE. A damaged state file counts as empty.
#ifndef SOTTO_GOSSIP_SERVER_APPS_STATE_GUARD_H_
#define SOTTO_GOSSIP_SERVER_APPS_STATE_GUARD_H_

#include <map>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "gossip/agent/background_file.h"
#include "gossip/base/mutex.h"
#include "gossip/server/services/local_service.h"
#include "sotto/health_note.h"
#include "sotto/node.h"
#include "sotto/state_update.h"
#include "store/files/state_directory.h"

namespace sotto {

class StateGuard {
 public:
  // `node` is borrowed.
  StateGuard(const Node& node, const std::string& state_dir);
  ~StateGuard() { file_.Close(); }

  // Whether `user` may apply the update. An operator always may.
  absl::Status Check(const StateUpdate& update, AppUser user);
  // Call it after the update was applied. Returns the keys that the operator has taken over.
  std::vector<std::string> Record(const StateUpdate& update, AppUser user);
  // Reports the limits that are nearly used up. `instance_owners` is by instance id.
  void AddNotes(const std::map<std::string, AppUser>& instance_owners,
                std::vector<HealthNote>* notes);

 private:
  StateEntriesRef OwnEntries() const;
  absl::Status WriteFile();

  const Node& node_;
  const StateDirectory directory_;
  Mutex mutex_;
  std::map<std::string, AppUser> writers_ ABSL_GUARDED_BY(mutex_);
  BackgroundFile file_{[this] { return WriteFile(); }};
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_APPS_STATE_GUARD_H_
