// Watches a key rotation through its four steps: prepare, spread, activate and retire.
//
// The daemons finish a rotation by themselves. This class starts it, shows its progress and waits.
// It activates the key itself only to apply --skip or --retire-after.
// Units: seconds. Threads: none. Errors: in the record; the calls are tried again for kPatience
// where time may heal them.
#ifndef SOTTO_CMD_SOTTO_ROTATION_ROTATION_H_
#define SOTTO_CMD_SOTTO_ROTATION_ROTATION_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "cmd/sotto/rotation/key_calls.h"
#include "gossip/agent/completion.h"

namespace sotto::cli {

enum class Step { kPrepare = 1, kSpread, kActivate, kRetire };

struct RotationOrder {
  std::vector<std::string> skip;  // living members that are not waited for
  double timeout_s = 60;          // for the spread, and again for the sealing
  std::optional<int64_t> retire_after_s;
  bool now = false;                   // the keys have leaked: destroy all older ones in the end
  std::vector<std::string> lock_out;  // hosts that `now` may lock out
  bool after_eviction = false;        // wait for the key change that an eviction has ordered
};

struct NodeProgress {
  enum class Kind { kOk, kWaiting, kSkipped, kAbsent };
  KeyHolder member;
  Kind kind = Kind::kWaiting;
  double seconds = 0;  // of the step: until it was through, or until now
};

// Where the known members stand in one step.
struct RotationProgress {
  Step step = Step::kSpread;
  std::vector<NodeProgress> nodes;  // by name
  size_t reached = 0;               // of all known ones
  size_t living = 0;                // that are waited for
  size_t living_reached = 0;
  Completion<KeyChangeStage> completion;
  std::string store_code;  // why the daemon cannot look into its database; or empty

  std::vector<const NodeProgress*> Of(NodeProgress::Kind kind) const;
  std::vector<std::string> NamesOf(NodeProgress::Kind kind) const;
};
RotationProgress ProgressOf(const KeyStatus& status, Step step, uint64_t generation,
                            const std::vector<std::string>& skip);

// What the operator must know before the key changes: "CODE: …", or empty.
std::string RotationWarning(const KeyStatus& status, const RotationOrder& order);

// "KEY_NOT_DESTROYED: …" if a leaked or exposed key remains in a row of Systems; otherwise empty.
std::string LeftKeyWarning(const api::KeyStatus& status);

enum class RotationEnd { kDone, kStalled, kInterrupted, kFailed };

// All that is known of the rotation, as it goes on and when it has ended.
struct RotationRecord {
  std::string cluster;
  std::string store;                // the daemon's database
  std::string left_key;             // the LeftKeyWarning of the last look
  KeyName from, to;                 // generation 0 of `to`: nothing was begun
  std::string kek;                  // that wraps the new key in the store; or empty
  std::string remark;               // what the user is to know of the store: "CODE: …"; or empty
  bool needs_only_restart = false;  // `remark` only says that another program reads the key
  bool resumed = false;             // the key was already prepared
  std::vector<std::string> removed_early;  // the retired keys that made room for it
  bool activated = false;
  bool removed = false;
  bool automatic = false;         // the daemons finish the rotation without this program
  bool is_leak_recorded = false;  // the daemons know that the older keys have leaked
  bool may_have_started = false;  // the daemon did not answer a request for the new key
  KeySecurity security;           // of the last look
  Step step = Step::kPrepare;
  std::string retire_at;  // of the old key, UTC; or empty
  int64_t retire_after_s = 0;
  bool is_old_key_kept = false;  // past `retire_at`, for a host that is down
  RotationProgress progress;     // of the last look
  // Frames that members dropped for key reasons meanwhile, and how many members told.
  uint64_t key_drops = 0;
  size_t key_drops_members = 0;
  double seconds = 0;
  RotationEnd end = RotationEnd::kFailed;
  absl::Status status;  // kFailed: why; kStalled: why it cannot be activated, where that was said
};

// Displays the rotation. This base class displays nothing.
class RotationView {
 public:
  virtual ~RotationView() = default;
  // Both keys are known.
  virtual void Begin(const RotationRecord& /*record*/) {}
  // After each look in steps 2 and 3.
  virtual void Look(const RotationRecord& /*record*/) {}
  virtual void StepDone(Step /*step*/, double /*seconds*/, const RotationRecord& /*record*/) {}
  virtual void End(const RotationRecord& /*record*/) {}
};

class Pause {
 public:
  virtual ~Pause() = default;
  virtual double Now() = 0;                // never goes back
  virtual bool Sleep(double seconds) = 0;  // false: the user wants to stop
  virtual bool interrupted() const = 0;
};

class Rotation {
 public:
  // How long a call that fails is tried again: the daemon restarts, the row was just written.
  static constexpr double kPatience = 5;

  // All borrowed.
  Rotation(KeyCalls* calls, Pause* pause, RotationView* view, RotationOrder order);

  RotationRecord Run();

 private:
  bool Open();
  bool Spread();
  bool Seal();
  bool Retire();
  bool AwaitDestruction();
  absl::StatusOr<PreparedKey> Start();

  bool ReadStatus();
  bool Look(Step step);
  void NameAbsentMembers();
  bool Wait();
  bool Stop(RotationEnd end, absl::Status status = absl::OkStatus());
  void BeginStep(Step step);
  double StepSeconds() const { return pause_->Now() - step_began_; }
  void CountDrops();
  template <typename Call>
  auto Patiently(const Call& call);

  KeyCalls* const calls_;
  Pause* const pause_;
  RotationView* const view_;
  const RotationOrder order_;
  RotationRecord record_;
  KeyStatus status_;  // of the last look
  double step_began_ = 0;
  std::map<std::string, double> through_;  // of this step: when each was first seen to be through
  std::map<std::string, uint64_t> drops_;  // the counter of each member that told
};

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_ROTATION_ROTATION_H_
