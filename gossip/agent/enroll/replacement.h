// Revokes the certificates of a host that a new admission under the same name replaces.
//
// The revocation is an eviction without a removal entry, so the cluster key does not change.
// Threads: as plain functions. Those with an AgentEnv block, so no callback may call them.
#ifndef SOTTO_GOSSIP_AGENT_ENROLL_REPLACEMENT_H_
#define SOTTO_GOSSIP_AGENT_ENROLL_REPLACEMENT_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "gossip/agent/agent_env.h"
#include "gossip/agent/certs/issuer.h"
#include "sotto/certificate.h"

namespace sotto {

// Up to which admission time the certificates of `name` must be revoked; 0: no revocation.
// `known`: certificates of the name that this issuer has seen; null entries are skipped.
int64_t ReplacementUntilMs(const ClusterRecord& record, const std::string& name,
                           const std::vector<CertificateRef>& known, int64_t now_unix_ms);

// Signs the eviction, applies it and sends it to the members. EVICTIONS_FULL; codes of
// Issuer::EvictUntil and Node::MergeRecord.
absl::Status RevokeReplaced(AgentEnv& env, const Issuer& issuer, const CertificateIdentity& member,
                            int64_t until_ms);

// Merges `lines` into the record and sends them to the members, without waiting for them. Codes of
// Node::MergeRecord.
absl::Status PublishLines(AgentEnv& env, const std::string& lines);

// Waits until the lines that revoke certificates of this name, if any, are in the state directory.
// UNAVAILABLE STATE_UNWRITABLE.
absl::Status AwaitStoredEviction(AgentEnv& env, const std::string& state_dir,
                                 const CertificateIdentity& member);

// If the record calls the name evicted, tells the members that it has a host again. A token
// without a name would otherwise leave no trace. Codes of Issuer::SignEntry and PublishLines.
absl::Status RecordReadmission(AgentEnv& env, const Issuer& issuer,
                               const CertificateIdentity& member, int64_t admitted_ms);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_ENROLL_REPLACEMENT_H_
