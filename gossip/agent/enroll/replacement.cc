#include "gossip/agent/enroll/replacement.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "absl/strings/str_cat.h"
#include "crypto/pki/admission_entries.h"
#include "gossip/agent/certs/evicted_file.h"
#include "gossip/agent/enroll/name_reuse.h"
#include "gossip/base/status_macros.h"
#include "gossip/node/ask_and_wait.h"
#include "gossip/node/spread_record.h"
#include "sotto/coded_error.h"
#include "sotto/said.h"

namespace sotto {
namespace {

// Both fit into the time that a joining host has for its request.
constexpr std::chrono::milliseconds kSpreadWithin{500};
constexpr Duration kStoreWithin = Duration::Millis(1'500);
constexpr std::chrono::milliseconds kStorePoll{10};
// Longer lines do not fit into a query. Members then fetch the record.
constexpr size_t kLinesBytesMax = 700;

}  // namespace

int64_t ReplacementUntilMs(const ClusterRecord& record, const std::string& name,
                           const std::vector<CertificateRef>& known, int64_t now_unix_ms) {
  int64_t until_ms = std::max(now_unix_ms, record.evictions().UntilMs(name));
  bool exists = record.evictions().UntilMs(name) != 0;
  for (const CertificateRef& certificate : known) {
    if (certificate == nullptr) continue;
    exists = true;
    until_ms = std::max(until_ms, AdmittedMs(*certificate));
  }
  // A name that this issuer has never seen may belong to a host that is down and that another
  // issuer admitted. Such precautions may fill half of the list; the rest is for known hosts.
  return exists || record.evictions().size() < Evictions::kMax / 2 ? until_ms : 0;
}

absl::Status RevokeReplaced(AgentEnv& env, const Issuer& issuer, const CertificateIdentity& member,
                            int64_t until_ms) {
  const TrustStoreRef trust = env.Trust();
  if (trust->evictions().size() >= Evictions::kMax &&
      trust->evictions().UntilMs(member.name) == 0) {
    return CodedError(
        absl::StatusCode::kResourceExhausted, codes::kEvictionsFull,
        absl::StrCat("the former certificate of ", member.name,
                     " cannot be revoked because the cluster's list of evicted hosts is full"));
  }
  SOTTO_ASSIGN_OR_RETURN(const std::string eviction, issuer.EvictUntil(member, until_ms));
  SOTTO_ASSIGN_OR_RETURN(
      const std::string entry,
      issuer.SignEntry(member.cluster, ReplacementEntry(trust->record(), member.name, until_ms)));
  // A member that misses the query gets the lines from the new host, or from any other member.
  return env.SpreadRecord(eviction + entry, kSpreadWithin, ExtraTime::kNotAwaited).status();
}

absl::Status PublishLines(AgentEnv& env, const std::string& lines) {
  SOTTO_RETURN_IF_ERROR(env.MergeRecord(lines));
  QueryParams query;
  query.name = std::string(kEvictedQueryName);
  query.payload = absl::StrCat(lines.size() <= kLinesBytesMax ? lines : "",
                               std::string(kRecordDigestPrefix), env.Trust()->record().Digest());
  query.timeout = kSpreadWithin;
  query.timeout = ExtendedTimeout(*env.View(), query);
  query.acks = false;
  // If the query cannot be sent, a TLS connection carries the record.
  if (!env.Tell(query).ok()) env.SyncSoon({});
  return absl::OkStatus();
}

absl::Status RecordReadmission(AgentEnv& env, const Issuer& issuer,
                               const CertificateIdentity& member, int64_t admitted_ms) {
  const TrustStoreRef trust = env.Trust();
  const NameHistory history = HistoryOfName(trust->record(), member.name);
  // An eviction that arrived during the admission may revoke the new host too.
  if (history.FateOf(0) != HostFate::kEvicted ||
      admitted_ms < EarliestAdmissionMs(trust->record(), member.name)) {
    return absl::OkStatus();
  }
  const RecordEntry entry =
      ReplacementEntry(trust->record(), member.name, history.revoked_until_ms);
  SOTTO_ASSIGN_OR_RETURN(const std::string line, issuer.SignEntry(member.cluster, entry));
  return PublishLines(env, line);
}

absl::Status AwaitStoredEviction(AgentEnv& env, const std::string& state_dir,
                                 const CertificateIdentity& member) {
  const auto end = env.Now() + kStoreWithin;
  while (true) {
    const TrustStoreRef trust = env.Trust();
    const auto is_stored = [&](const std::string& line) {
      return line.empty() || ("\n" + ReadEvicted(state_dir)).find("\n" + line) != std::string::npos;
    };
    if (is_stored(trust->evictions().LineOf(member.name)) &&
        is_stored(trust->record().LineOf(kSupersededKind, member.name))) {
      return absl::OkStatus();
    }
    if (env.Now() >= end || !env.Sleep(kStorePoll)) break;
  }
  return CodedError(absl::StatusCode::kUnavailable, codes::kStateUnwritable,
                    absl::StrCat("the inviting host cannot store the revocation of the former ",
                                 "certificate of ", member.name, " in ", state_dir));
}

}  // namespace sotto
