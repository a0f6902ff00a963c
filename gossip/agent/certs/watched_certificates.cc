#include "gossip/agent/certs/watched_certificates.h"

#include <algorithm>
#include <utility>

#include "crypto/pki/validity.h"
#include "gossip/agent/certs/issuer_list.h"
#include "gossip/agent/certs/renewal_rules.h"

namespace sotto {

WatchedCertificates::ByMember WatchedCertificates::Get(SetHash live_members,
                                                       const TrustStore& trust, int64_t now_unix_s,
                                                       const std::function<ByMember()>& read_all) {
  {
    const MutexLock lock(mutex_);
    const bool is_unchanged = live_members != SetHash() && live_members == last_.live_members &&
                              trust.generation() == last_.trust_generation;
    if (is_unchanged && now_unix_s >= last_.from_unix_s && now_unix_s < last_.until_unix_s) {
      return last_.certificates;
    }
  }
  Result result{live_members, trust.generation(), now_unix_s, now_unix_s + kReuseMaxS, {}};
  ByMember all = read_all();
  for (const auto& [name, certificate] : all) {
    if (NeedsRenewal(*certificate, now_unix_s)) {
      result.certificates[name] = certificate;
    } else {
      result.until_unix_s = std::min(result.until_unix_s, RenewalDueAt(*certificate));
    }
  }
  for (const IssuerEntry& issuer : IssuerEntries(trust.record())) {
    result.certificates[issuer.name] = all[issuer.name];
  }
  const MutexLock lock(mutex_);
  last_ = std::move(result);
  return last_.certificates;
}

}  // namespace sotto
