// One run of the agent simulator: the rotation simulator's world, with certificates and tokens.
//
// Each admission creates a new Host, so several hosts can have one name. Threads: none.
#ifndef SOTTO_TESTS_SIM_AGENT_CLUSTER_H_
#define SOTTO_TESTS_SIM_AGENT_CLUSTER_H_

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "cmd/agent/enroll/invitations.h"
#include "gossip/node.h"
#include "tests/sim/rotation_node.h"

namespace sotto::rotation_sim {

class SimAgent;

// Issuers by Host::index, each with its Host::state_losses when it stored some fact.
using Witnesses = std::map<size_t, uint64_t>;

struct Token {
  InviteToken value;
  InviteParams params;
  Host* issuer = nullptr;
  Witnesses revoked_on = {};
  std::string record_at_revocation = {};  // empty: no operator has revoked it
};

// What a Host has in addition.
struct Identity {
  CertificateRef certificate;
  std::string certificate_pem;
  std::shared_ptr<const AliveClaims> claims;
  int64_t ephemeral_s = 0;
  std::vector<std::string> seeds;

  // What the checks know.
  size_t key = 0;              // for CertificateRequest
  int64_t evicted_ms = 0;      // when an operator first ordered its eviction
  Witnesses admitted_by;       // empty for the first hosts
  std::vector<Token*> tokens;  // the one that it used, and those issued for it since
  Witnesses companions;        // permanent hosts that it must remember, with its own losses
};

// A request for one of a fixed set of private keys, signed with kSession.
inline constexpr char kSession[] = "session";
const std::string& CertificateRequest(size_t key);

struct Cluster {
  static constexpr size_t kIssuers = 2;  // the first hosts

  // Starts two to four hosts. The first one has no seed address, as after `sotto init`.
  Cluster(uint64_t seed, size_t hosts);

  // The host is not started.
  Host& Add(const std::string& pem, CertificateRef certificate, const ClusterKeyRef& key,
            const std::string& record);
  Identity& Of(const Host& host) { return identities[host.index]; }
  std::string AddressOf(const Host& host);
  TrustStoreRef TrustFor(const ClusterRecord& record);
  void Run(int64_t duration_ms) { world.RunUntil(world.now_ms + duration_ms); }
  // The host has left or was forgotten, so no node has to count it any longer.
  void Release(const Host& host);

  std::deque<Identity> identities;  // by Host::index
  std::deque<Token> tokens;
  size_t keys_used = 0;
  World world;

 private:
  void Tick();

  std::map<uint64_t, TrustStoreRef> trust_;  // by the record's digest
};

}  // namespace sotto::rotation_sim

#endif  // SOTTO_TESTS_SIM_AGENT_CLUSTER_H_
