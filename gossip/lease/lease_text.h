// Turns the lease machine's results into errors and words, for the library, health and the API.
//
// Threads: any. Errors: none.
#ifndef SOTTO_GOSSIP_LEASE_LEASE_TEXT_H_
#define SOTTO_GOSSIP_LEASE_LEASE_TEXT_H_

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "gossip/protocol/lease/values.h"

namespace sotto {

// `name` is the lease's, or empty for an operation on the voters.
absl::Status LeaseStatusOf(const lease::Result& result, const std::string& name);

enum class VoterState : uint8_t {
  kVoting,
  kWaiting,
  kUnreachable,
  kLostState,
  kChanging,
  kResetting,
  kDiskFailed,
  kUnknown,  // from a newer release
};
// The state's name in the API, such as "lost_state".
std::string_view VoterStateOf(lease::ReplyCode code);
VoterState ParseVoterState(std::string_view name);
// "gw-2 does not answer, gw-3 cannot write to its disk". Voters without a problem are left out.
std::string DescribeVoterProblems(std::span<const lease::VoterStatus> voters);

enum class VotersState : uint8_t { kOk, kNoVoters, kNoMajority, kNeedsReset };
VotersState VotersStateOf(const lease::VoterList& list, std::span<const lease::VoterStatus> voters,
                          bool had_voters);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_LEASE_LEASE_TEXT_H_
