// A simulated cluster with its operator: commands, faults and the invariants of certificates.
//
// A violation starts with the name of its invariant:
//   finish    Without faults, an accepted CA replacement finishes, and no warning remains.
//             Exempt: while no host has the newest CA key, until the operator recovers it.
//   refusal   A CA replacement that reported an error never takes effect.
//   blocker   While one host prevents that, the issuers name it, and no member hides the rotation.
//             Exempt: a member that has not heard of the rotation.
//   lock-out  Every host that the operator did not name can still start and connect.
//   eviction  An eviction that a member has stored outlasts the CA that signed it.
//   issuer    An issuer gets the new CA key, and the record lists exactly the hosts with the key.
//             Exempt from the former: from the deletion of its key until it is added again.
//   renewal   Every certificate that is due is renewed, also after clock jumps.
//   reset     After --compromised, the host rejects all others and names them.
// Threads: none.
#ifndef SOTTO_TESTS_SIM_AGENT_CA_CLUSTER_H_
#define SOTTO_TESTS_SIM_AGENT_CA_CLUSTER_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>

#include "tests/sim/agent/node.h"

namespace sotto::agent_sim {

class CaCluster : public World {
 public:
  // The hosts are gw-0, gw-1 and so on. The first `issuers` of them have the CA key.
  CaCluster(uint64_t seed, size_t size, size_t issuers, int64_t certificate_age_days = 0);
  CaCluster(uint64_t seed, const Layout& layout);
  bool HasKey(const Host& host) const;

  // The commands run in the background. They do nothing on a host that is down.
  void RotateCa(const Host& host, bool is_compromised = false);
  void AddIssuer(const Host& host, const Host& receiver);
  // Evicts a host that is not part of the simulation.
  void EvictStranger(const Host& host);
  // Waits for the end of the rotation, then forgets `absent`, as the manual says.
  void LockOut(const Host& host, const Host& absent);
  void DeleteKey(const Host& host);

  void Start(Host& host);
  void Crash(const Host& host);
  // A random fault that ends by itself.
  void AddFault();
  // Waits for the end of all such faults.
  void Heal();

  void CheckNamesBlocker(const Host& blocker);
  // Why the running hosts have not reached their final state; empty if they have.
  std::string FindUnfinished() const;
  void CheckFinishes();
  void CheckReset(const Host& host);

 private:
  void Run(const Host& host, const std::string& name,
           const std::function<absl::Status(SimNode&)>& command);
  // Fails unless `violation` returns an empty text within that time.
  void Expect(int64_t within_ms, const std::function<std::string()>& violation);
  // `sotto issuer add --recovery`, if the operator has deleted the last copy of the newest key.
  void RecoverKey();
  std::string Unfinished(const SimNode& node) const;

  std::map<std::string, PemPair> recovery_files_;  // by fingerprint
  std::set<std::string> replaced_cas_, refused_cas_, evicted_, issuers_;
  bool has_deleted_key_ = false;
};

// The findings about the node's certificates, one per line.
std::string CaHealthOf(const SimNode& node);

}  // namespace sotto::agent_sim

#endif  // SOTTO_TESTS_SIM_AGENT_CA_CLUSTER_H_
