// The entries of the cluster record that concern admissions: replaced hosts and revoked tokens.
//
// Threads: as plain functions.
#ifndef SOTTO_CRYPTO_PKI_ADMISSION_ENTRIES_H_
#define SOTTO_CRYPTO_PKI_ADMISSION_ENTRIES_H_

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "sotto/cluster_record.h"

namespace sotto {

// An admission is dated at least this long after the last eviction of its name. The margin exists
// because a new CA signs each eviction again with a slightly later time.
inline constexpr int64_t kAdmissionMarginMs = 1'000;

// The earliest time that a new admission of `name` can have without being revoked.
int64_t EarliestAdmissionMs(const ClusterRecord& record, std::string_view name);

// Marks the eviction of `name` up to `until_ms` as a replacement. A replacement revokes the former
// host's certificate, but not the token that it may share with other hosts.
// After an operator's eviction, the entry records a readmission and the tokens stay revoked.
RecordEntry ReplacementEntry(const ClusterRecord& record, const std::string& name,
                             int64_t until_ms);

// Up to which admission time a later host has replaced the hosts of `name`. 0: never. Unlike
// NameHistory::has_successor, this outlasts the eviction of that host.
int64_t ReplacedUntilMs(const ClusterRecord& record, std::string_view name);

// What became of the host that had a name.
enum class HostFate : uint8_t {
  kUnaffected,  // no certificate with the name was revoked
  kReadmitted,  // the host was admitted after the last revocation
  kReplaced,    // the host is revoked, and a later host has the name
  kEvicted,     // the host is revoked, and no later host is known
};
inline bool IsRevoked(HostFate fate) { return fate >= HostFate::kReplaced; }

// What the record says about one name. A revocation alone is no eviction, because every token for
// a name also revokes the name's earlier certificates.
struct NameHistory {
  int64_t revoked_until_ms = 0;
  bool has_successor = false;  // an issuer has admitted a host after that time

  // `admitted_ms`: the latest admission of the name that the caller has seen, or 0.
  HostFate FateOf(int64_t admitted_ms) const;
};
NameHistory HistoryOfName(const ClusterRecord& record, std::string_view name);
// For every revoked name. A full record drops its oldest replacements. A name that may have lost
// its entry is presumed to have a successor, unless a removal (removal.h) proves the eviction.
std::map<std::string, NameHistory> HistoriesOfNames(const ClusterRecord& record);

// Up to which admission time an operator has evicted `name`. Replacements do not count. 0: never.
int64_t EvictedUntilMs(const ClusterRecord& record, std::string_view name);

// Records that a token is revoked, so that a restored `invitations` file cannot revive it.
// `evicted`: the host whose eviction revoked the token; may be empty.
RecordEntry RevokedTokenEntry(std::string_view secret_hash, int64_t expires_unix_s,
                              const std::string& evicted);
// Null if the record has no such entry. Its value is `evicted`.
const RecordEntry* FindRevokedToken(const ClusterRecord& record, std::string_view secret_hash);

}  // namespace sotto

#endif  // SOTTO_CRYPTO_PKI_ADMISSION_ENTRIES_H_
