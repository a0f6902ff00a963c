// The request for an eviction and its result. Plain data.
#ifndef SOTTO_GOSSIP_INCLUDE_SOTTO_EVICT_ORDER_H_
#define SOTTO_GOSSIP_INCLUDE_SOTTO_EVICT_ORDER_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "sotto/health_note.h"

namespace sotto {

// The member to evict, and the signed eviction (sotto/eviction.h). If that is empty, this node
// signs one.
struct EvictOrder {
  std::string name;
  std::string line;             // may be followed by the line of a removal
  bool rekey = false;           // the members replace every key that the host may have
  bool access_removed = false;  // evict nobody: the host can no longer read the shared database
  bool check = false;           // evict nobody: ask the members again about an earlier eviction
};

struct EvictOutcome {
  std::vector<std::string> refused_by;  // living members, this one included
  std::vector<std::string> unheard;     // living ones that did not say so
  size_t ended_invitations = 0;         // of this node, by which it had come in
  // Settings whose secrets it has, as all members do.
  std::vector<std::string> still_knows;
  std::vector<std::string> unwritable;       // of `unheard`: refuse the host, but cannot store that
  std::vector<std::string> down;             // known hosts that are not live
  std::vector<std::string> earlier_release;  // live members that lack a required capability
  bool was_issuer = false;                   // the host has the key of a trusted CA
  bool has_store_access = false;             // it may still read the shared database
  std::vector<std::string> admitted_hosts;   // other hosts that its join tokens admitted
  std::vector<std::string> issuers_pending;  // issuers that have not confirmed revoking the tokens
  bool admitted_hosts_truncated = false;
  std::vector<HealthNote> warnings{};  // what the eviction costs, such as the voters' majority
  // Issuers that are not live. The eviction can miss an admission that only they know.
  std::vector<std::string> issuers_down{};
  // Not 0: the eviction misses an admission of this date, so all live members are `unheard`.
  // Repeat the order. A `line` must be signed for at least this time.
  int64_t uncovered_unix_ms = 0;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_INCLUDE_SOTTO_EVICT_ORDER_H_
