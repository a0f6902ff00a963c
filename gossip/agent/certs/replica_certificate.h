// The certificate that a replica signs for itself with the CA key in sync.tls.ca_key.
//
// It has the validity period of its CA, so it needs no renewal and does not depend on the clock.
// The CA key is wiped from memory before each function returns, and is never written.
// Threads: plain functions that block on the disk.
// Errors: CA_EXPIRED, CERT_HOLDS_KEY, CERT_KEY_MISMATCH if the key belongs to no CA in
// sync.tls.ca, and the codes of unusable files.
#ifndef SOTTO_GOSSIP_AGENT_CERTS_REPLICA_CERTIFICATE_H_
#define SOTTO_GOSSIP_AGENT_CERTS_REPLICA_CERTIFICATE_H_

#include <cstdint>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "crypto/pki/authority.h"
#include "sotto/agent_config.h"

namespace sotto {

// Writes nothing. The caller wipes the new private key.
absl::StatusOr<PemPair> SignReplicaCertificate(const AgentConfig& config, int64_t now_unix_s);

// Writes sync.tls.cert and sync.tls.key, unless they hold a pair for this name from this CA.
// It also has the errors of NodeState::Open.
absl::Status StoreReplicaCertificate(const AgentConfig& config, int64_t now_unix_s);

// NO_ISSUER, for each command that would store a CA key on a replica.
absl::Status ReplicaIsNoIssuer();

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_CERTS_REPLICA_CERTIFICATE_H_
