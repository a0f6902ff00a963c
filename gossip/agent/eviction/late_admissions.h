// Evicts the hosts that joined with a group token after it was revoked.
//
// An issuer in a partition has missed the revocation, and admits such hosts. Every issuer compares
// the time of each revocation with the certificates of the members, and with those that it issued.
// An eviction covers only the late admission, so it cannot undo a later one by an operator.
// Threads: AddNotes from any; otherwise as Reconciler. Ownership: all pointers are borrowed.
// Errors: a failed eviction is a health warning, and is tried again.
#ifndef SOTTO_GOSSIP_AGENT_EVICTION_LATE_ADMISSIONS_H_
#define SOTTO_GOSSIP_AGENT_EVICTION_LATE_ADMISSIONS_H_

#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "gossip/agent/certs/cert_context.h"
#include "gossip/agent/eviction/evictor.h"
#include "gossip/base/mutex.h"
#include "sotto/health_note.h"

namespace sotto {

class LateAdmissions final : public Reconciler {
 public:
  LateAdmissions(CertContext context, Evictor* evictor, KeyReconciler* keys)
      : context_(std::move(context)), evictor_(*evictor), keys_(*keys) {}

  bool IsDue() override;
  // Evicts at most one host, so that many of them do not delay a stop.
  bool Step() override;
  void AddNotes(std::vector<HealthNote>* notes) const;

 private:
  using Revocations = std::map<std::string, int64_t>;  // as from TokenRevocationTimes
  struct LateHost {
    std::string name, token;
    int64_t admitted_ms = 0;
  };

  // Changes whenever a step could give another result. Empty if no revocation has a time.
  std::string Inputs() const;
  // Includes the hosts that are already evicted.
  std::vector<LateHost> FindLateHosts(const Issuer& issuer, const ClusterRecord& record);
  absl::StatusOr<std::string> SignLines(const Issuer& issuer, const ClusterRecord& record,
                                        const LateHost& host);
  absl::Status Evict(const Issuer& issuer, const ClusterRecord& record, const LateHost& host);

  const CertContext context_;
  AgentEnv& env_ = *context_.env;
  Evictor& evictor_;
  KeyReconciler& keys_;
  std::string inputs_;  // of the last step that left nothing to do
  // The issued certificates are on disk, and are read again only when the revocations change.
  Revocations scanned_for_;
  std::vector<LateHost> issued_;

  mutable Mutex mutex_;
  std::vector<HealthNote> failures_ ABSL_GUARDED_BY(mutex_);  // at most one
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_EVICTION_LATE_ADMISSIONS_H_
