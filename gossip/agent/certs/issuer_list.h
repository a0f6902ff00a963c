// The issuers of a cluster: entries of kind `issuer` in the cluster record (decision 0029).
//
// An entry names one admission of one host and one CA, and that CA signs it. It therefore leaves
// the record when the CA is no longer trusted. Another CA must not sign it again.
// Threads: plain values.
#ifndef SOTTO_GOSSIP_AGENT_CERTS_ISSUER_LIST_H_
#define SOTTO_GOSSIP_AGENT_CERTS_ISSUER_LIST_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sotto/certificate.h"
#include "sotto/cluster_record.h"

namespace sotto {

inline constexpr std::string_view kIssuerKind = "issuer";

enum class IssuerState : uint8_t {
  kPending,    // `sotto issuer add NAME` was run, and the CA key has not been sent
  kSent,       // the CA key was sent, and the host has not confirmed it
  kActive,     // the host has the CA key
  kWithdrawn,  // the host had the CA key and can no longer use it
  kMoved,      // the same host continues as an issuer under a later admission
};

struct IssuerEntry {
  std::string name;
  int64_t admitted_ms = 0;  // AdmittedMs of the host's certificates
  std::string ca;           // CaKeyId
  IssuerState state = IssuerState::kActive;
  friend bool operator==(const IssuerEntry&, const IssuerEntry&) = default;
};

// Identifies a CA by its public key: 32 hex digits.
std::string CaKeyId(const Certificate& authority);

// The subject of the entry, "NAME@ADMITTED_MS@CA", and the reverse, with the default state.
std::string SubjectOf(const IssuerEntry& issuer);
std::optional<IssuerEntry> ParseIssuerSubject(std::string_view subject);
// The entry to sign. Its version is above that of every issuer entry in `record`.
RecordEntry EntryFor(const IssuerEntry& issuer, const ClusterRecord& record);
// The recorded state of `issuer`, whose own `state` is ignored.
std::optional<IssuerState> StateOf(const IssuerEntry& issuer, const ClusterRecord& record);

// Every entry, in any state. Empty: the cluster has had no issuer for the CAs that it trusts.
std::vector<IssuerEntry> IssuerEntries(const ClusterRecord& record);
// The hosts that have a CA key and are not evicted.
std::vector<IssuerEntry> Issuers(const ClusterRecord& record);
// The hosts that still have to receive or confirm a CA key, and are not evicted.
std::vector<IssuerEntry> PendingIssuers(const ClusterRecord& record);
// Issuers(), and the hosts that were sent a CA key but have not confirmed it.
std::vector<IssuerEntry> PossibleIssuers(const ClusterRecord& record);
// Whether this admission is among Issuers().
bool IsIssuer(const ClusterRecord& record, std::string_view name, int64_t admitted_ms);
// The names of the evicted hosts that may have a copy of a trusted CA key. Sorted, each once.
std::vector<std::string> EvictedIssuers(const ClusterRecord& record);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_CERTS_ISSUER_LIST_H_
