// The member certificates that the periodic checks need: those of issuers, and those that are due
// for renewal.
//
// Finding them reads every certificate on the node's thread. The result is therefore reused until
// the live members or the trust store change, or another certificate becomes due.
// Threads: any but the node's own.
#ifndef SOTTO_GOSSIP_AGENT_CERTS_WATCHED_CERTIFICATES_H_
#define SOTTO_GOSSIP_AGENT_CERTS_WATCHED_CERTIFICATES_H_

#include <cstdint>
#include <functional>
#include <map>
#include <string>

#include "gossip/base/mutex.h"
#include "sotto/certificate.h"
#include "sotto/set_hash.h"

namespace sotto {

class WatchedCertificates {
 public:
  using ByMember = std::map<std::string, CertificateRef>;
  // The set hash does not cover members that are down, so a result also expires.
  static constexpr int64_t kReuseMaxS = 300;

  // An issuer's certificate is null if it is unknown. A zero `live_members` prevents reuse.
  ByMember Get(SetHash live_members, const TrustStore& trust, int64_t now_unix_s,
               const std::function<ByMember()>& read_all);

 private:
  struct Result {
    SetHash live_members;
    uint64_t trust_generation = 0;
    int64_t from_unix_s = 0;
    int64_t until_unix_s = 0;
    ByMember certificates;
  };

  Mutex mutex_;  // not held during `read_all`
  Result last_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_CERTS_WATCHED_CERTIFICATES_H_
