// Group tokens that are derived from a join secret, so that they can exist before their cluster
// (decision 0037). The secret determines both the token and the TLS key that issuers present.
//
// Threads: plain values and functions. Registering blocks on the disk.
#ifndef SOTTO_GOSSIP_AGENT_ENROLL_PRESHARED_TOKEN_H_
#define SOTTO_GOSSIP_AGENT_ENROLL_PRESHARED_TOKEN_H_

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "crypto/pki/authority.h"
#include "gossip/agent/enroll/token.h"

namespace sotto {

enum class JoinRole : uint8_t { kMember, kIssuer };
inline constexpr char kPresharedMembersGroup[] = "preshared-members";
inline constexpr char kPresharedIssuersGroup[] = "preshared-issuers";

class PresharedToken {
 public:
  // White space around `secret` is ignored. `ephemeral_s` is as in GroupMark, and does not change
  // the token. JOIN_SECRET_INVALID.
  static absl::StatusOr<PresharedToken> Derive(std::string_view secret, JoinRole role,
                                               int64_t ephemeral_s = 0);

  JoinRole role() const { return role_; }
  const InviteToken& token() const { return token_; }  // without addresses
  const PemPair& host_key() const { return host_key_; }
  const GroupMark& mark() const { return mark_; }

 private:
  PresharedToken() = default;

  JoinRole role_ = JoinRole::kMember;
  InviteToken token_;
  PemPair host_key_;
  GroupMark mark_;
};

// A certificate for GuestChannel::Accept. Joining hosts check only its key.
absl::StatusOr<std::string> CertificateForHostKey(std::string_view key_pem);

// Adds `tokens` to the stored cluster record if the node has the CA key. sottod must be stopped.
// A token that this node has ever seen in the record is not added again, so a CA replacement that
// drops a leaked token is final. `ca_pem` is the node's CA file. STATE_UNWRITABLE.
absl::Status RegisterPresharedTokens(const std::string& state_dir, const CertificateIdentity& self,
                                     const std::string& ca_pem,
                                     const std::vector<PresharedToken>& tokens);

// Whether the content of the file `preshared-tokens` has one hexadecimal id on each line.
bool IsIntactTokenList(const std::string& text);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_ENROLL_PRESHARED_TOKEN_H_
