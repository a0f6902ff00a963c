// A simulated cluster with its operator: commands, faults and the invariants of certificates.
//
// A violation starts with the name of its invariant:
//   finish    Without faults, an accepted CA replacement finishes, and no warning remains.
//   refusal   A CA replacement that reported an error never takes effect.
//   blocker   While one host prevents that, the issuers name it, and no member hides the rotation.
//   lock-out  Every host that the operator did not name can still start and connect.
//   eviction  An eviction that a member has stored outlasts the CA that signed it.
//   issuer    An issuer gets the new CA key, and the record lists exactly the hosts with the key.
//   renewal   Every certificate that is due is renewed, also after clock jumps.
//   reset     After --compromised, the host rejects all others and names them.
// Threads: none.
#ifndef SOTTO_TESTS_SIM_CA_CLUSTER_H_
#define SOTTO_TESTS_SIM_CA_CLUSTER_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>

#include "tests/sim/ca_node.h"

namespace sotto::rotation_sim {

class CaCluster : public CaWorld {
 public:
  // The hosts are gw-0, gw-1 and so on. The first `issuers` of them have the CA key.
  CaCluster(uint64_t seed, size_t size, size_t issuers, int64_t certificate_age_days = 0);
  // A certificate of the first CA.
  PemPair Issue(const std::string& name, int64_t age_days) const;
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
  void CheckFinishes();
  void CheckReset(const Host& host);

 private:
  void Run(const Host& host, const std::string& name,
           const std::function<absl::Status(CaNode&)>& command);
  // Fails unless `violation` returns an empty text within that time.
  void Expect(int64_t within_ms, const std::function<std::string()>& violation);
  // `sotto issuer add --recovery`, if the operator has deleted the last copy of the newest key.
  void RecoverKey();
  std::string Unfinished(const CaNode& node) const;

  const PemPair first_ca_;
  std::map<std::string, PemPair> recovery_files_;  // by fingerprint
  std::set<std::string> replaced_cas_, refused_cas_, evicted_, issuers_;
  bool has_deleted_key_ = false;
};

// The seed selects the cluster, the commands and the faults.
RotationSimResult RunCaSim(uint64_t seed);

}  // namespace sotto::rotation_sim

#endif  // SOTTO_TESTS_SIM_CA_CLUSTER_H_
