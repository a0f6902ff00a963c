// Both ends of the CA key transfer (gossip/agent/certs/ca_key_transfer.h), over agent queries.
//
// The issuer asks for an offer (topic `issuer-offer`), records that the key is about to leave, and
// sends it (topic `issuer-key`). The receiver confirms with its own signed issuer entry.
// Threads: safe. Send and Record block, so do not call them from a callback of the node.
#ifndef SOTTO_GOSSIP_AGENT_CERTS_CA_KEY_EXCHANGE_H_
#define SOTTO_GOSSIP_AGENT_CERTS_CA_KEY_EXCHANGE_H_

#include <atomic>
#include <functional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/status/statusor.h"
#include "gossip/agent/agent_queries.h"
#include "gossip/agent/certs/ca_key_transfer.h"
#include "gossip/agent/certs/cert_context.h"
#include "gossip/agent/certs/certificate_keeper.h"
#include "gossip/agent/certs/issuer.h"
#include "gossip/agent/certs/issuer_list.h"

namespace sotto {

// NOT_PERMITTED if the host belongs to a limited group.
absl::Status CheckMayBecomeIssuer(const ClusterRecord& record, const std::string& name,
                                  const Certificate& certificate);

class CaKeyExchange {
 public:
  // `announce` puts this node's issuer entry into its record.
  CaKeyExchange(CertContext context, CertificateKeeper* keeper, std::function<void()> announce)
      : context_(std::move(context)), keeper_(*keeper), announce_(std::move(announce)) {}

  // Answers the queries of issuers from now on.
  void Serve(AgentQueries* queries);

  // Signs `entry` and spreads it. STATE_UNWRITABLE: no member confirmed that it is on disk.
  absl::Status Record(const Issuer& issuer, const IssuerEntry& entry);
  // OK: `receiver` has the key on disk. CA_KEY_REJECTED, ISSUER_PENDING, and the codes of Record.
  // The status is ABORTED if the receiver has withdrawn.
  absl::Status Send(const Issuer& issuer, const IssuerEntry& receiver);
  // Asks the member whether it has the key of this CA and is not about to delete it.
  bool KeepsKey(const std::string& name, const std::string& ca);
  // While this is set, the node neither confirms nor requests a CA key.
  void set_removing(bool is_removing) { is_removing_ = is_removing; }

 private:
  // OK: at least one member has `line` on disk.
  absl::Status Store(const std::string& line);
  // These return the receiver's answer, which is not empty. It may be a refusal.
  absl::StatusOr<std::string> Ask(const std::string& name, std::string_view topic,
                                  std::string_view body);
  // Asks for an offer, and sends the key if the receiver makes one.
  absl::StatusOr<std::string> Exchange(const Issuer& issuer, const IssuerEntry& receiver);
  absl::StatusOr<std::string> SendKey(const Issuer& issuer, const IssuerEntry& receiver,
                                      const std::string& offer);

  absl::StatusOr<std::string> AnswerOffer(const std::string& ca);
  absl::StatusOr<std::string> AnswerKey(const std::string& from, const std::string& encrypted);
  absl::StatusOr<std::string> Confirmation(const std::string& ca);
  // The CaKeyId of the usable CA key on this node; empty if there is none.
  std::string HeldCa() const;

  const CertContext context_;
  AgentEnv& env_ = *context_.env;
  CertificateKeeper& keeper_;
  const std::function<void()> announce_;
  std::atomic<bool> is_removing_{false};
  CaKeyReceiver receiver_;  // used by handlers only, which run one at a time
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_CERTS_CA_KEY_EXCHANGE_H_
