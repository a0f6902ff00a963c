// Applies changed files of [sync.tls], so that a certificate from an outside CA needs no reload.
//
// Unusable files are logged once and tried again. The node keeps its certificate and its health.
// Threads: a reconciler. Ownership: `env` and `identity` are borrowed.
#ifndef SOTTO_CMD_AGENT_CERTS_TLS_WATCH_H_
#define SOTTO_CMD_AGENT_CERTS_TLS_WATCH_H_

#include <string>

#include "cmd/agent/agent_env.h"
#include "cmd/agent/certs/tls_identity.h"
#include "cmd/agent/reconciler.h"

namespace sotto {

class TlsWatch final : public Reconciler {
 public:
  static constexpr Duration kInterval = Duration::Seconds(8);

  TlsWatch(AgentEnv* env, TlsIdentity* identity) : env_(*env), identity_(*identity) {}

  bool IsDue() override { return env_.Now() >= next_; }
  bool Step() override;

 private:
  AgentEnv& env_;
  TlsIdentity& identity_;
  Instant next_ = env_.Now() + kInterval;
  std::string seen_;     // the changed stamp at the last step
  std::string refused_;  // the stamp of the files that were last logged as unusable
};

}  // namespace sotto

#endif  // SOTTO_CMD_AGENT_CERTS_TLS_WATCH_H_
