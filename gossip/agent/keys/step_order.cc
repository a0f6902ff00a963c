#include "gossip/agent/keys/step_order.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "gossip/agent/keys/key_invariants.h"

namespace sotto {
namespace {

struct StepRule {
  std::string name;
  std::vector<StepPoint> next;  // the only points that may follow
};

// A read that fails passes no point. kInstallWithoutTable can therefore replace each kReadOrders.
StepRule RuleOf(StepPoint point) {
  using enum StepPoint;
  switch (point) {
    case kApplyAtBegin:
      return {"kApplyAtBegin", {kReadOrders, kInstallWithoutTable}};
    case kReadOrders:
      return {"kReadOrders", {kApplyOrders}};
    case kApplyOrders:
      return {"kApplyOrders", {kJudgeKeys, kReadOrders, kInstallWithoutTable}};
    case kJudgeKeys:
      return {"kJudgeKeys", {kApplyJudgedKeys}};
    case kApplyJudgedKeys:
      return {"kApplyJudgedKeys",
              {kRemoveKeys, kNumberTakenKey, kReadOrders, kInstallWithoutTable}};
    case kNumberTakenKey:
      return {"kNumberTakenKey", {kSaveTakenKey}};
    case kSaveTakenKey:
      return {"kSaveTakenKey", {kRemoveKeys, kNumberTakenKey, kReadOrders, kInstallWithoutTable}};
    case kInstallWithoutTable:
      return {"kInstallWithoutTable", {kSaveAtEnd}};
    case kRemoveKeys:
      return {"kRemoveKeys", {kSaveBeforeSwitch}};
    case kSaveBeforeSwitch:
      return {"kSaveBeforeSwitch", {kCacheBeforeSwitch}};
    case kCacheBeforeSwitch:
      return {"kCacheBeforeSwitch", {kInstall}};
    case kInstall:
      return {"kInstall", {kAcknowledge}};
    case kAcknowledge:
      return {"kAcknowledge", {kDriveKeyChange}};
    case kDriveKeyChange:
      return {"kDriveKeyChange", {kApplyAfterChange}};
    case kApplyAfterChange:
      return {"kApplyAfterChange", {kInstallAfterChange, kSaveAtEnd}};
    case kInstallAfterChange:
      return {"kInstallAfterChange", {kSaveAtEnd}};
    case kSaveAtEnd:
      return {"kSaveAtEnd", {kPublish}};
    case kPublish:
      return {"kPublish", {kAnswerMembers}};
    case kAnswerMembers:
      return {"kAnswerMembers", {kApplyAtBegin}};
  }
  return {};
}

}  // namespace

void StepOrder::Pass(StepPoint point) {
  const StepPoint last = std::exchange(last_, point);
  if (!AreKeyInvariantsObserved()) return;
  const StepRule rule = RuleOf(last);
  const bool holds = std::ranges::find(rule.next, point) != rule.next.end();
  CheckKeyInvariant({key_invariants::kStepOrder, holds, node_,
                     holds ? "" : RuleOf(point).name + " follows " + rule.name});
}

}  // namespace sotto
