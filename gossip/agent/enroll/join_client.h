// Asks the issuer of a join token for a certificate and the cluster key.
#ifndef SOTTO_GOSSIP_AGENT_ENROLL_JOIN_CLIENT_H_
#define SOTTO_GOSSIP_AGENT_ENROLL_JOIN_CLIENT_H_

#include <chrono>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "gossip/agent/enroll/join_bundle.h"
#include "gossip/agent/enroll/token.h"
#include "sotto/member.h"

namespace sotto {

struct Joined {
  std::string cluster;
  std::string certificate_pem;
  std::string authority_pem, revoked_pem;  // the trusted CAs, and the revocation list if any
  std::string evicted;                     // the cluster record (sotto/cluster_record.h)
  std::vector<std::string> contacts;
  std::vector<std::string> contact_names;  // in the same order
  bool is_check = false;            // the token was not used: no certificate, contacts or secrets
  bool uses_kek = false;            // the inviting host has a key-encryption key
  bool knows_previous_key = false;  // the cluster has certified JoinOptions::previous_key_pem
  JoinBundle bundle;
  Endpoint found_at;  // the inviting host
  Endpoint own;       // the local address of that connection, without a port
  std::map<std::string, std::string> lock_voters = {};  // their states, if this host is one of them
};

// Overwrites the cluster key and the KEK.
void WipeJoinBundle(Joined* joined);

struct JoinOptions {
  // Asks only whether joining would succeed.
  bool check_only = false;
  // The private key that this host has used so far. With it, a token for the host's name works
  // while the members still see the host as alive.
  std::string_view previous_key_pem = {};
  // From LimitedGroupOf. An issuer that does not know the host keeps it in this group.
  std::optional<std::string> limited_group = "";
};

// Tries the token's addresses in turn. Store `key_pem` first, so that the request can be repeated
// if the response is lost. Blocks for DNS and then for `within` at most. While an issuer says that
// it is busy, it retries for up to 30 times as long, and then fails with JOIN_BUSY.
// Other errors: UNAVAILABLE JOIN_UNREACHABLE, with the reason for each address; GUEST_WRONG_HOST;
// the issuer's rejection, such as TOKEN_ENDED or NAME_TAKEN; FAILED_PRECONDITION CLOCK_WRONG if
// this host's clock is outside the certificate's validity period.
absl::StatusOr<Joined> AskToJoin(const InviteToken& token, const std::string& name,
                                 const std::string& key_pem, std::chrono::milliseconds within,
                                 const JoinOptions& options = {});

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_ENROLL_JOIN_CLIENT_H_
