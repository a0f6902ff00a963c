// The entries of the cluster record that concern admissions: replaced hosts and revoked tokens.
//
// Threads: as plain functions.
#ifndef SOTTO_CMD_AGENT_ENROLL_ADMISSION_ENTRIES_H_
#define SOTTO_CMD_AGENT_ENROLL_ADMISSION_ENTRIES_H_

#include <cstdint>
#include <string>
#include <string_view>

#include "crypto/pki/cluster_record.h"

namespace sotto {

// An admission is dated at least this long after the last eviction of its name. The margin exists
// because a new CA signs each eviction again with a slightly later time.
inline constexpr int64_t kAdmissionMarginMs = 1'000;

// The earliest time that a new admission of `name` can have without being revoked.
int64_t EarliestAdmissionMs(const ClusterRecord& record, std::string_view name);

// Marks the eviction of `name` up to `until_ms` as a replacement. A replacement revokes the former
// host's certificate, but not the token that it may share with other hosts.
RecordEntry ReplacementEntry(const ClusterRecord& record, const std::string& name,
                             int64_t until_ms);
// Up to which admission time an operator has evicted `name`. Replacements do not count. 0: never.
int64_t EvictedUntilMs(const ClusterRecord& record, std::string_view name);

// Records that a token is revoked, so that a restored `invitations` file cannot revive it.
// `evicted`: the host whose eviction revoked the token; may be empty.
RecordEntry RevokedTokenEntry(std::string_view secret_hash, int64_t expires_unix_s,
                              const std::string& evicted);
// Null if the record has no such entry. Its value is `evicted`.
const RecordEntry* FindRevokedToken(const ClusterRecord& record, std::string_view secret_hash);

}  // namespace sotto

#endif  // SOTTO_CMD_AGENT_ENROLL_ADMISSION_ENTRIES_H_
