// What the certificate reconcilers of one agent share.
//
// Threads: as AgentEnv. Ownership: `env` is borrowed.
#ifndef SOTTO_GOSSIP_AGENT_CERTS_CERT_CONTEXT_H_
#define SOTTO_GOSSIP_AGENT_CERTS_CERT_CONTEXT_H_

#include <functional>
#include <string>

#include "absl/status/statusor.h"
#include "gossip/agent/agent_env.h"
#include "gossip/agent/certs/issuer.h"
#include "gossip/agent/reconciler.h"

namespace sotto {

struct CertContext {
  // Both block on the disk.
  absl::StatusOr<Issuer> OpenIssuer() const {
    return Issuer::OpenTrusted(state_dir, env->Tls().ca_pem);
  }
  absl::StatusOr<Issuer> RequireIssuer() const {
    return Issuer::Require(state_dir, env->Tls().ca_pem);
  }

  std::string cluster, name, state_dir;
  AgentEnv* env = nullptr;
  std::function<void(Reconciler*)> wake;  // Scheduler::Wake
  std::function<bool()> is_evicted;
  bool keeps_state = true;  // as in NodePolicy
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_CERTS_CERT_CONTEXT_H_
