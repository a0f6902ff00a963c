// What an eviction requires beyond refusing the host: an entry of the cluster record.
//
// An eviction without such an entry only revokes the host's certificates. That is the case for
// `sotto evict --keep-key`, for a replaced host, and for evictions of earlier releases.
// Threads: plain values.
#ifndef SOTTO_CRYPTO_PKI_REMOVAL_H_
#define SOTTO_CRYPTO_PKI_REMOVAL_H_

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "sotto/cluster_record.h"

namespace sotto {

struct Removal {
  std::string name;
  // The entry applies once the record evicts `name` up to this time, in Unix milliseconds.
  int64_t until_ms = 0;
  // Each new value orders one change of the cluster key. 0 orders none.
  int64_t rekey = 0;
  // The host used a database that members still use, so it may be able to read new keys there.
  bool has_store_access = false;
  friend bool operator==(const Removal&, const Removal&) = default;
};

// The entry for `removal`, with a version above that of the entry which `record` has for the name.
RecordEntry EntryFor(const Removal& removal, const ClusterRecord& record);

std::optional<Removal> FindRemoval(const ClusterRecord& record, std::string_view name);
// The removals whose eviction is in the record too, sorted by name.
std::vector<Removal> Removals(const ClusterRecord& record);
// One word for each key change that `record` orders. A new word means a new order.
std::set<std::string> RekeyOrders(const ClusterRecord& record);

}  // namespace sotto

#endif  // SOTTO_CRYPTO_PKI_REMOVAL_H_
