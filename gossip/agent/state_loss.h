// Applies the loss policies of store/files/state_files.h when an agent starts.
//
// Threads: Load and Save one at a time, the other calls from any thread. AddNotes and IsDue do not
// touch the disk, so a hung disk does not delay a health report.
#ifndef SOTTO_GOSSIP_AGENT_STATE_LOSS_H_
#define SOTTO_GOSSIP_AGENT_STATE_LOSS_H_

#include <atomic>
#include <functional>
#include <list>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "gossip/agent/reconciler.h"
#include "sotto/health_note.h"
#include "sotto/log.h"
#include "store/files/node_state.h"
#include "store/files/state_directory.h"

namespace sotto {

// A file whose loss does not stop the node. If it is damaged or has disappeared, a finding reports
// that until the operator deletes NAME.corrupt.
class RecoverableFile final : public Reconciler {
 public:
  RecoverableFile(const std::string& state_dir, StateFile file)
      : directory_(state_dir), file_(file) {}

  // Passes the body to `parse`, which returns false if it is invalid. It does not read a file
  // without a header. Call it once, before the other methods.
  void Load(const std::function<bool(const std::string& body)>& parse, const LogSink& log);
  // It writes nothing if the body is unchanged. STATE_UNWRITABLE.
  absl::Status Save(const std::string& body);
  void AddNotes(std::vector<HealthNote>* notes) const;

  // A step ends the finding if NAME.corrupt is gone.
  bool IsDue() override { return has_copy_; }
  bool Step() override;

 private:
  StateDirectory directory_;
  StateFile file_;
  std::string body_;                    // as on disk
  bool is_dirty_ = false;               // a write failed, so the disk may hold either body
  std::atomic<bool> has_copy_ = false;  // NAME.corrupt existed at the last check
  absl::Status stuck_;  // the file cannot be read or renamed, and must not be overwritten
};

// Call it before the files are used. Returns those with the policy kWarn, for their findings.
// STATE_CORRUPT: the node must not start. STATE_UNWRITABLE.
absl::StatusOr<std::list<RecoverableFile>> CheckStateFiles(const NodeState& state,
                                                           const LogSink& log);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_STATE_LOSS_H_
