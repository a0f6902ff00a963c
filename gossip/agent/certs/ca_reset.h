// `sotto ca rotate --compromised` on this host: a new CA and a new cluster key that owe nothing to
// the old ones. Nothing is sent to other members, because the thief could send the same.
//
// Threads: one call at a time; the calls block. Ownership: `env` is borrowed.
#ifndef SOTTO_GOSSIP_AGENT_CERTS_CA_RESET_H_
#define SOTTO_GOSSIP_AGENT_CERTS_CA_RESET_H_

#include <functional>
#include <string>

#include "absl/status/status.h"
#include "crypto/pki/authority.h"
#include "gossip/agent/agent_env.h"
#include "gossip/agent/certs/staged_ca.h"
#include "sotto/agent_config.h"

namespace sotto {

class CaReset {
 public:
  struct Parts {
    AgentConfig config;
    // Revokes all join tokens, and calls KeyReconciler::ResetKey.
    std::function<absl::Status()> replace_secrets;
    // Makes the node read its certificates from the disk again.
    std::function<absl::Status()> reload_tls;
  };
  CaReset(AgentEnv* env, Parts parts);

  // Stores the intent. After OK, call Finish until it succeeds, also after a restart.
  absl::Status Begin(const PemPair& ca);
  bool is_unfinished() const { return staged_.Exists(); }
  absl::Status Finish();

 private:
  AgentEnv& env_;
  const Parts parts_;
  const StagedCa staged_;
  bool are_secrets_replaced_ = false;  // for the staged CA
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_CERTS_CA_RESET_H_
