// Decides whether a key change or an eviction is done. The CLI and Agent both wait by these rules.
//
// Threads: pure functions.
#ifndef SOTTO_GOSSIP_AGENT_COMPLETION_H_
#define SOTTO_GOSSIP_AGENT_COMPLETION_H_

#include <cstdint>
#include <string>
#include <vector>

namespace sotto {

template <typename Stage>
struct Completion {
  Stage stage{};
  std::vector<std::string> waits_for;  // the members that delay this stage
};

enum class KeyChangeStage : uint8_t {
  kSpreading,  // a member lacks the key
  kSwitching,  // a member does not encrypt with it
  kExposed,    // a member encrypts with a key that an outsider may know
  kDone,
};

// A member's generations. 0: the member has not reported one.
struct LiveMemberKeys {
  std::string name;
  uint64_t held = 0;
  uint64_t sealing = 0;
};

// A newer key from a concurrent rotation counts too. Without members, nothing is proven.
Completion<KeyChangeStage> JudgeKeyChange(uint64_t generation,
                                          const std::vector<LiveMemberKeys>& members,
                                          const std::vector<std::string>& exposed,
                                          const std::vector<std::string>& skip = {});

enum class EvictionStage : uint8_t {
  kSpreading,       // a member has not stored the eviction, and would delay the key change too
  kRevokingTokens,  // an issuer has not confirmed that the host's tokens are revoked
  kEarlierRelease,  // only unsupported members are missing, and they may never confirm
  kDone,
};

// The arguments are the fields of EvictOutcome. JudgeKeyChange judges the key change that follows.
Completion<EvictionStage> JudgeEviction(const std::vector<std::string>& unheard,
                                        const std::vector<std::string>& issuers_pending,
                                        const std::vector<std::string>& earlier_release);

// For an EvictOutcome, or its form in the admin API.
template <typename Outcome>
Completion<EvictionStage> JudgeEviction(const Outcome& outcome) {
  return JudgeEviction(outcome.unheard, outcome.issuers_pending, outcome.earlier_release);
}

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_COMPLETION_H_
