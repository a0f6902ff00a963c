#include "gossip/agent/completion.h"

#include <algorithm>

namespace sotto {
namespace {

std::vector<std::string> NamesExcept(std::vector<std::string> names,
                                     const std::vector<std::string>& excluded) {
  std::erase_if(names,
                [&](const std::string& name) { return std::ranges::count(excluded, name) > 0; });
  return names;
}

}  // namespace

Completion<KeyChangeStage> JudgeKeyChange(uint64_t generation,
                                          const std::vector<LiveMemberKeys>& members,
                                          const std::vector<std::string>& exposed,
                                          const std::vector<std::string>& skip) {
  std::vector<std::string> lacking, not_switched;
  for (const LiveMemberKeys& member : members) {
    if (member.sealing >= generation || std::ranges::count(skip, member.name) > 0) continue;
    (member.held < generation ? lacking : not_switched).push_back(member.name);
  }
  if (members.empty() || !lacking.empty()) return {KeyChangeStage::kSpreading, lacking};
  if (!not_switched.empty()) return {KeyChangeStage::kSwitching, not_switched};
  const std::vector<std::string> unsafe = NamesExcept(exposed, skip);
  return {unsafe.empty() ? KeyChangeStage::kDone : KeyChangeStage::kExposed, unsafe};
}

Completion<EvictionStage> JudgeEviction(const std::vector<std::string>& unheard,
                                        const std::vector<std::string>& issuers_pending,
                                        const std::vector<std::string>& earlier_release) {
  if (!NamesExcept(unheard, earlier_release).empty()) return {EvictionStage::kSpreading, unheard};
  std::vector<std::string> missing = NamesExcept(issuers_pending, earlier_release);
  if (!missing.empty()) {
    missing.insert(missing.end(), unheard.begin(), unheard.end());
    return {EvictionStage::kRevokingTokens, missing};
  }
  missing = unheard.empty() ? issuers_pending : unheard;
  return {missing.empty() ? EvictionStage::kDone : EvictionStage::kEarlierRelease, missing};
}

}  // namespace sotto
