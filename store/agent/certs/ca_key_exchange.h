// Both ends of the CA key transfer (store/certificates/ca_key_transfer.h), over agent queries.
//
// The issuer asks for an offer (topic `issuer-offer`), records that the key is about to leave, and
// sends it (topic `issuer-key`). The receiver confirms with its own signed issuer entry.
// Threads: safe. Send and Record block, so do not call them from a callback of the node.
#ifndef SOTTO_STORE_AGENT_CERTS_CA_KEY_EXCHANGE_H_
#define SOTTO_STORE_AGENT_CERTS_CA_KEY_EXCHANGE_H_

#include <atomic>
#include <chrono>
#include <functional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/status/statusor.h"
#include "gossip/base/log.h"
#include "gossip/node.h"
#include "store/agent/agent_queries.h"
#include "store/certificates/ca_key_transfer.h"
#include "store/certificates/certificate_keeper.h"
#include "store/certificates/issuer.h"
#include "store/certificates/issuer_list.h"

namespace sotto {

class CaKeyExchange {
 public:
  struct Options {
    std::string cluster, name, state_dir;
    Node* node = nullptr;
    CertificateKeeper* keeper = nullptr;
    LogSink log;
    std::function<void()> announce;  // puts this node's issuer entry into its record
  };

  explicit CaKeyExchange(Options options) : options_(std::move(options)) {}

  // Answers the queries of issuers from now on.
  void Serve(AgentQueries* queries);
  // A running Send returns after its current step.
  void Stop() { is_stopped_ = true; }

  // Signs `entry` and spreads it. STATE_UNWRITABLE: no member confirmed that it is on disk.
  absl::Status Record(const Issuer& issuer, const IssuerEntry& entry);
  // OK: `receiver` has the key on disk. CA_KEY_REJECTED, ISSUER_PENDING, and the codes of Record.
  absl::Status Send(const Issuer& issuer, const IssuerEntry& receiver);

 private:
  using Deadline = std::chrono::steady_clock::time_point;  // no step is retried after it

  // False, without a pause, if the deadline has passed or the daemon is stopping.
  bool PauseForRetry(Deadline deadline) const;
  absl::StatusOr<std::string> Sign(const Issuer& issuer, const IssuerEntry& entry) const;
  // OK: at least one member has `line` on disk.
  absl::Status Store(const std::string& line, Deadline deadline);
  // Both return the receiver's answer, which is not empty. It may be a refusal.
  absl::StatusOr<std::string> Ask(const std::string& name, std::string_view topic,
                                  std::string_view body, Deadline deadline);
  absl::StatusOr<std::string> SendKey(const Issuer& issuer, const IssuerEntry& receiver,
                                      const std::string& offer, Deadline deadline);

  absl::StatusOr<std::string> AnswerOffer(const std::string& ca);
  absl::StatusOr<std::string> AnswerKey(const std::string& from, const std::string& encrypted);
  absl::StatusOr<std::string> Confirmation(const std::string& ca);
  // The CaKeyId of the usable CA key on this node; empty if there is none.
  std::string HeldCa() const;

  const Options options_;
  std::atomic<bool> is_stopped_{false};
  CaKeyReceiver receiver_;  // used by handlers only, which run one at a time
};

}  // namespace sotto

#endif  // SOTTO_STORE_AGENT_CERTS_CA_KEY_EXCHANGE_H_
