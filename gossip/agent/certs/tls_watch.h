// Applies changed files of [sync.tls], so that a certificate from an outside CA needs no reload.
//
// Unusable files are logged once and tried again. The node keeps its certificate.
// Threads: a reconciler; AddNotes from any thread. Ownership: `env` and `identity` are borrowed.
#ifndef SOTTO_GOSSIP_AGENT_CERTS_TLS_WATCH_H_
#define SOTTO_GOSSIP_AGENT_CERTS_TLS_WATCH_H_

#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "gossip/agent/agent_env.h"
#include "gossip/agent/certs/tls_file_watch.h"
#include "gossip/agent/certs/tls_identity.h"
#include "gossip/agent/reconciler.h"

namespace sotto {

class TlsWatch final : public Reconciler {
 public:
  static constexpr Duration kInterval = Duration::Seconds(8);

  TlsWatch(AgentEnv* env, TlsIdentity* identity, std::function<bool()> is_evicted)
      : env_(*env), identity_(*identity), is_evicted_(std::move(is_evicted)) {}

  bool IsDue() override;
  bool Step() override;
  // Warns of files that would not work after a restart, or would lose revocations then.
  void AddNotes(std::vector<HealthNote>* notes) const {
    files_.AddNotes(notes);
    identity_.AddNotes(notes);
  }

 private:
  AgentEnv& env_;
  TlsIdentity& identity_;
  const std::function<bool()> is_evicted_;
  Instant next_ = env_.Now() + kInterval;
  TlsFileWatch files_{"sync.tls"};
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_CERTS_TLS_WATCH_H_
