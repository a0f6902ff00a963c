// `sotto ca rotate --compromised` on this host: a new CA and a new cluster key that owe nothing to
// the old ones. Nothing is sent to other members, because the thief could send the same.
//
// Threads: one call at a time; the calls block. Ownership: the parts are borrowed.
#ifndef SOTTO_STORE_AGENT_CERTS_CA_RESET_H_
#define SOTTO_STORE_AGENT_CERTS_CA_RESET_H_

#include <functional>

#include "absl/status/status.h"
#include "crypto/pki/authority.h"
#include "gossip/node.h"
#include "store/agent/admission/token_desk.h"
#include "store/agent/agent_config.h"
#include "store/certificates/staged_ca.h"
#include "store/keys/key_keeper.h"

namespace sotto {

class CaReset {
 public:
  struct Parts {
    AgentConfig config;
    Node* node = nullptr;
    KeyKeeper* keys = nullptr;
    TokenDesk* tokens = nullptr;
    // Makes the node read its certificates from the disk again.
    std::function<absl::Status()> reload_tls;
  };
  explicit CaReset(Parts parts);

  // Stores the intent. After OK, call Finish until it succeeds, also after a restart.
  absl::Status Begin(const PemPair& ca);
  bool is_unfinished() const { return staged_.Exists(); }
  absl::Status Finish();

 private:
  absl::Status ReplaceClusterKey();

  const Parts parts_;
  const StagedCa staged_;
};

}  // namespace sotto

#endif  // SOTTO_STORE_AGENT_CERTS_CA_RESET_H_
