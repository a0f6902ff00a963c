// What the certificate reconcilers of one agent share.
//
// Threads: as AgentEnv. Ownership: `env` is borrowed.
#ifndef SOTTO_STORE_AGENT_CERTS_CERT_CONTEXT_H_
#define SOTTO_STORE_AGENT_CERTS_CERT_CONTEXT_H_

#include <functional>
#include <string>

#include "absl/status/statusor.h"
#include "store/agent/agent_env.h"
#include "store/agent/reconciler.h"
#include "store/certificates/issuer.h"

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
  std::function<void(Reconciler*)> wake;  // ReconcilerRunner::Wake
  std::function<bool()> is_evicted;
};

}  // namespace sotto

#endif  // SOTTO_STORE_AGENT_CERTS_CERT_CONTEXT_H_
