// The evictions that a node has verified. They stay in force after their CA is removed.
//
// The cluster record holds only lines of trusted CAs, so that all members can agree on it. The node
// therefore stores its own list in one more line behind the record.
// That line has no signature. ClusterRecord::Merge skips it too, so gossip cannot carry one.
//
// The list has only what an operator has evicted. A rejoin also revokes a certificate, but keeping
// that would ban the host's name for company certificates.
//
// An eviction ends if its CA is retired and the successor has not signed it again. The whole list
// is dropped if the node trusts a new CA of sotto and none of its former CAs. That is the result of
// `sotto ca rotate --compromised`, after which no signature of the old CA may count.
// Threads: plain values.
#ifndef SOTTO_CRYPTO_PKI_KEPT_EVICTIONS_H_
#define SOTTO_CRYPTO_PKI_KEPT_EVICTIONS_H_

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>

#include "sotto/certificate.h"

namespace sotto {

class KeptEvictions {
 public:
  KeptEvictions() = default;
  // The evictions in the record of `trust`, and those of the intact lists in `stored`.
  KeptEvictions(const TrustStore& trust, std::string_view stored);

  // As Evictions::UntilMs, for the evictions that the record has lost.
  int64_t UntilMs(std::string_view name) const;
  // The list as one line. Empty if there are no evictions.
  const std::string& line() const { return line_; }
  // Whether `stored` has this list and no other.
  bool IsStoredIn(std::string_view stored) const;

 private:
  void AddOrphan(const std::string& name, int64_t until_ms);

  std::map<std::string, int64_t, std::less<>> orphans_;
  std::string line_;
};

const KeptEvictions& KeptEvictionsOf(const TrustStore& trust);
// What a node stores, and passes to the next TrustStore::Create: the record and the list.
std::string RecordToStore(const TrustStore& trust);

}  // namespace sotto

#endif  // SOTTO_CRYPTO_PKI_KEPT_EVICTIONS_H_
