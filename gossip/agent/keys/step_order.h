// The points of KeyReconciler::Step whose order keeps the keys safe, and a check of that order.
//
// To "apply" the ledger is to drop the destroyed keys from the keyring. To "install" is to give
// the keyring's keys to the node. step_order.cc lists which points may follow each point.
// Threads: one at a time. Errors: a wrong order breaks key_invariants::kStepOrder.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_STEP_ORDER_H_
#define SOTTO_GOSSIP_AGENT_KEYS_STEP_ORDER_H_

#include <cstdint>
#include <string_view>

namespace sotto {

enum class StepPoint : uint8_t {
  // BeginStep
  kApplyAtBegin,  // a member's order takes effect even if the database is down

  // ReadTable. It reads again after each of its writes.
  kReadOrders,
  kApplyOrders,  // the table's orders count before its keys do
  kJudgeKeys,
  kApplyJudgedKeys,  // the key that was in use until now may have to be destroyed
  kNumberTakenKey,
  kSaveTakenKey,  // the number of a member's key is on disk before the table has the key

  // ContinueWithoutTable, in place of the next three phases
  kInstallWithoutTable,

  // MaintainRows
  kRemoveKeys,

  // SwitchKeys
  kSaveBeforeSwitch,   // the generation is on disk before the node encrypts with a newer key
  kCacheBeforeSwitch,  // a start rejects a cache that is older than that generation
  kInstall,
  kAcknowledge,  // members may encrypt with a key as soon as this node's row names it

  // AdvanceKeyChange
  kDriveKeyChange,
  kApplyAfterChange,  // the node drops a destroyed key before it confirms the destruction
  kInstallAfterChange,

  // SaveState
  kSaveAtEnd,  // the node confirms only what is on disk

  // FinishStep
  kPublish,
  kAnswerMembers,
};

class StepOrder {
 public:
  // `node` is borrowed.
  explicit StepOrder(std::string_view node) : node_(node) {}

  // Call it from the function that does the point's work, also if there is nothing to do.
  void Pass(StepPoint point);

 private:
  const std::string_view node_;
  StepPoint last_ = StepPoint::kAnswerMembers;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_STEP_ORDER_H_
