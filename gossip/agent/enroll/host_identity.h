// Requests an identity with a token, and installs it at the configured paths: the private key, the
// certificates, the cluster record and the cluster key. It removes what they replace.
//
// Every step can be repeated after an interruption. Threads: none; all calls block on the disk.
#ifndef SOTTO_GOSSIP_AGENT_ENROLL_HOST_IDENTITY_H_
#define SOTTO_GOSSIP_AGENT_ENROLL_HOST_IDENTITY_H_

#include <chrono>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "crypto/wiped_text.h"
#include "gossip/agent/enroll/join_client.h"
#include "sotto/agent_config.h"

namespace sotto {

// How long a join waits for the issuer.
inline constexpr std::chrono::seconds kIssuerTimeout{20};

// The private key for the new certificate. It is stored next to the node's key until the join is
// complete, so that an interrupted join can repeat its request with the same token.
class PendingKey {
 public:
  explicit PendingKey(const std::string& node_key_path) : path_(node_key_path + ".join") {}
  PendingKey(const PendingKey&) = delete;
  PendingKey& operator=(const PendingKey&) = delete;

  // Reads the key of an interrupted join, or creates one. Codes of AtomicWrite.
  absl::Status Open();
  absl::Status Replace();  // with a new key
  absl::Status Replace(const std::string& pem);
  void Remove();

  const std::string& pem() const { return pem_; }
  bool is_new() const { return is_new_; }  // this process created it

 private:
  const std::string path_;
  WipedText pem_;
  bool is_new_ = false;
};

// AskToJoin with `key`. If the cluster has revoked that key, it tries again with a new one.
absl::StatusOr<Joined> AskWithKey(const InviteToken& token, const std::string& name,
                                  PendingKey* key, const JoinOptions& options);

// An issuer sends each member's first address, which may be of an IP version that this host lacks.
// This replaces the issuer's own address with the one that answered.
void UseAnsweringAddress(Joined* joined);

// The private key that the node has used so far; empty if it cannot be read.
WipedText PreviousKey(const AgentConfig& config);

// Whether the node's certificate is for its name, and is valid now according to its own files.
// With an `offer`, the issuer's CAs and revocations decide instead.
bool HasValidCertificate(const AgentConfig& config, const Joined* offer = nullptr);

// Whether `offer` is from the cluster that this host's files belong to. FAILED_PRECONDITION
// JOIN_OTHER_CLUSTER: it has another name. JOIN_OTHER_CA: it has an unrelated CA, and
// `accept_new_ca` is false.
absl::Status CheckSameCluster(const AgentConfig& config, const Joined& offer, bool accept_new_ca);

// The node's group if its files say that it is limited, and otherwise empty.
// Null if the host has no readable certificate.
std::optional<std::string> LimitedGroupOf(const AgentConfig& config);

// Whether InstallIdentity can succeed, as far as that is known in advance. It creates missing
// directories. FOLDER_UNWRITABLE, STATE_OTHER_NODE, JOIN_SETTINGS_DIFFER; codes of OpenDatabase.
absl::Status CheckInstallable(const AgentConfig& config, const Joined& offer);

// sottod must be stopped: STATE_IN_USE. Codes of AtomicWrite and of the store.
absl::Status InstallIdentity(const AgentConfig& config, const Joined& joined,
                             const std::string& key_pem);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_ENROLL_HOST_IDENTITY_H_
