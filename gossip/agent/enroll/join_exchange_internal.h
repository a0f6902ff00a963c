// The network steps of one join request, shared by the join and the bootstrap code.
//
// Threads: as plain functions; they block. The caller blocks SIGPIPE.
#ifndef SOTTO_GOSSIP_AGENT_ENROLL_JOIN_EXCHANGE_INTERNAL_H_
#define SOTTO_GOSSIP_AGENT_ENROLL_JOIN_EXCHANGE_INTERNAL_H_

#include <random>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "crypto/pki/guest_channel.h"
#include "gossip/agent/enroll/invite.pb.h"
#include "gossip/agent/enroll/join_client.h"
#include "gossip/agent/enroll/token.h"

namespace sotto::internal {

// The token's addresses, then those of its DNS names in random order. `failures` gets the names
// that do not resolve.
std::vector<Endpoint> AddressesOf(const InviteToken& token, std::mt19937& random,
                                  std::string* failures);

// Connects before the deadline and returns the socket. On failure, returns -1 and sets `why`.
int Dial(const Endpoint& address, GuestChannel::Clock::time_point deadline, Endpoint* own,
         std::string* why);

// Sends `request`, completed from the other arguments, and takes over `fd`. A refusal is an
// answer with a code. If large segments stall, it asks again with small ones and the same amount of
// time. Codes of GuestChannel.
absl::StatusOr<invite::JoinAnswer> Exchange(int fd, const InviteToken& token,
                                            invite::JoinRequest request, const std::string& key_pem,
                                            const JoinOptions& options,
                                            GuestChannel::Clock::time_point deadline);

// Waits for the guest's first bytes. Returns the id of its group token; empty for another token.
absl::StatusOr<std::string> ReadSelector(int fd);

}  // namespace sotto::internal

#endif  // SOTTO_GOSSIP_AGENT_ENROLL_JOIN_EXCHANGE_INTERNAL_H_
