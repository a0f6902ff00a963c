// Admits hosts that have a join token: checks the request, signs a certificate, and sends what a
// new member needs, including the cluster key. A host that is admitted under an existing name
// revokes the former host's certificate.
//
// Threads: safe. A few threads of its own serve one guest each, and excess guests must retry.
// Ownership: the node is borrowed from Begin() to Stop().
#ifndef SOTTO_STORE_ENROLL_JOIN_SERVER_H_
#define SOTTO_STORE_ENROLL_JOIN_SERVER_H_

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "gossip/base/log.h"
#include "gossip/node.h"
#include "store/enroll/cluster_gift.h"
#include "store/enroll/invitations.h"
#include "store/enroll/token.h"

namespace sotto {

// The event by which all members hear of an admission: the new member's name, and its certificate's
// serial.
inline constexpr std::string_view kAdmittedEvent = "sotto:admitted";

class JoinServer {
 public:
  struct Options {
    std::string cluster, state_dir;
    // Asked for each guest. May block.
    std::function<absl::StatusOr<ClusterGift>()> gift;
    LogSink log;
    // Asked before each token and each admission. An error refuses it. May block; may be null.
    std::function<absl::Status(Node&)> may_admit = nullptr;
    // kDead or kLeft for a permanent host that the roster counts as down. May be null.
    std::function<std::optional<MemberState>(const std::string& name)> down_state = nullptr;
  };
  explicit JoinServer(Options options);
  ~JoinServer();
  JoinServer(const JoinServer&) = delete;
  JoinServer& operator=(const JoinServer&) = delete;

  // From here on guests are let in. Stop() waits for those that are being served.
  void Begin(Node* node);
  void Stop();

  // The next three are those of TokenDesk. Before Begin() they fail with NODE_NOT_READY.
  absl::StatusOr<InviteToken> Invite(const InviteParams& params);
  absl::StatusOr<std::vector<TokenInfo>> ListTokens();
  absl::StatusOr<UnconfirmedIssuers> RevokeToken(const std::string& id);
  // Revokes all unexpired tokens and returns their number. Codes of Invitations::Add.
  absl::StatusOr<size_t> EndInvitations();
  // Applies the node's record to the tokens, as Invitations::Reconcile, and adds the revoked tokens
  // to the record. Every admission does this first. Call it between Begin() and Stop().
  absl::Status Reconcile();
  // Reconciles, then reports what the eviction of `name` did to this node's tokens.
  absl::StatusOr<RevokedTokens> RevokeTokensOf(const std::string& name);
  // Takes over what NodeOptions::on_guest is given. Any thread.
  void Receive(int fd);

 private:
  class Impl;
  const std::unique_ptr<Impl> impl_;
};

}  // namespace sotto

#endif  // SOTTO_STORE_ENROLL_JOIN_SERVER_H_
