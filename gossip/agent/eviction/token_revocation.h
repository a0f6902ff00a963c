// Asks the issuers whether they have revoked the join tokens of an evicted host.
//
// Issuers revoke the tokens by themselves when the eviction reaches their record. The query makes
// them do it at once and reports the result. It can be repeated and gives the same tokens again.
// A member that knows an admission which the eviction misses answers with that certificate instead.
// Threads: AskTokenRevocation blocks; do not call it from a callback of the node.
#ifndef SOTTO_GOSSIP_AGENT_EVICTION_TOKEN_REVOCATION_H_
#define SOTTO_GOSSIP_AGENT_EVICTION_TOKEN_REVOCATION_H_

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "gossip/agent/agent_env.h"
#include "gossip/agent/enroll/token_desk.h"

namespace sotto {

inline constexpr std::string_view kRevokeTokensTopic = "revoke-tokens";

// All lists are sorted. They contain only live members, this node included. An issuer that is down
// revokes the tokens when it returns and learns of the eviction.
struct TokenRevocation {
  std::vector<std::string> revoked_on;        // issuers that have the revocation on disk
  std::map<std::string, std::string> failed;  // error code by issuer; they retry, and admit nobody
  std::vector<std::string> pending;           // no answer in time, or the eviction has not arrived
  // Members that gave an empty answer, as a bare Node does.
  std::vector<std::string> unsupported;
  size_t tokens = 0;                  // revoked before their expiry, on all issuers
  std::vector<std::string> admitted;  // other hosts that joined with the evicted host's tokens
  size_t admitted_omitted = 0;        // further such hosts; each issuer logs them all
  // The latest admission of the name that the eviction misses, or 0. Its witnesses are `pending`.
  int64_t uncovered_ms = 0;
};

// Call it after the eviction of `name` is in this node's record. Takes `timeout` at most.
TokenRevocation AskTokenRevocation(AgentEnv& env, const std::string& name,
                                   std::chrono::milliseconds timeout);

// The handler for kRevokeTokensTopic. Blocks on the disk.
std::string AnswerTokenRevocation(AgentEnv& env, TokenDesk& desk, const std::string& body);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_EVICTION_TOKEN_REVOCATION_H_
