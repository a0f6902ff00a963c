// Decides whether a new cluster may be created, and by which issuer (decision 0037).
//
// An issuer without state waits on its gossip port and says so. If all issuers say so, the one with
// the smallest name gets the bootstrap request. Silence never counts as "no state".
// Threads: WaitingIssuer starts background threads. The functions block on DNS and the network.
#ifndef SOTTO_GOSSIP_AGENT_ENROLL_BOOTSTRAP_H_
#define SOTTO_GOSSIP_AGENT_ENROLL_BOOTSTRAP_H_

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "gossip/agent/enroll/preshared_token.h"
#include "sotto/member.h"

namespace sotto {

// Answers join requests with CLUSTER_NOT_CREATED until it is destroyed.
class WaitingIssuer {
 public:
  struct Options {
    std::string cluster, name;
    std::vector<Endpoint> addresses;   // to listen on
    std::vector<std::string> issuers;  // as for TryBootstrap
    std::vector<PresharedToken> tokens;
    std::function<bool()> is_empty;  // false: requests get no answer. Must be thread-safe.
  };
  // ADDRESS_IN_USE, ADDRESS_NOT_PERMITTED, ADDRESS_NOT_LOCAL.
  static absl::StatusOr<std::unique_ptr<WaitingIssuer>> Start(Options options);
  virtual ~WaitingIssuer() = default;

  // Whether a holder of the issuer secret has told this process to create the cluster.
  virtual bool AwaitRequest(std::chrono::milliseconds timeout) = 0;
};

enum class BootstrapResult : uint8_t { kClusterExists, kRequested };

// Asks each of `issuers` ("host:port", one for each issuer) once. UNAVAILABLE
// BOOTSTRAP_UNCONFIRMED: none has a cluster, but one gave no answer, one has another list of
// issuers or another cluster name, or two are the same node.
absl::StatusOr<BootstrapResult> TryBootstrap(const PresharedToken& issuer_token,
                                             const std::vector<std::string>& issuers);

// For a founder that was interrupted and is not listening: OK if all other issuers still have no
// state. FAILED_PRECONDITION BOOTSTRAP_OBSOLETE: one has a cluster. BOOTSTRAP_UNCONFIRMED.
absl::Status CheckOtherIssuersEmpty(const PresharedToken& issuer_token,
                                    const std::vector<std::string>& issuers,
                                    const std::string& cluster);

// `token` with `issuers` in place of its addresses.
InviteToken WithAddresses(InviteToken token, const std::vector<std::string>& issuers);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_ENROLL_BOOTSTRAP_H_
