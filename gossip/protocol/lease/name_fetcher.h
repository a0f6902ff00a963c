// Fetches the names of the held leases from the former voters, if a new list had no room for them.
// The voter then delays only those names. Each lease has a majority of the former voters, so any
// majority of them reports it.
//
// Ownership: the Machine owns it. Threads: none. Errors: none; without a majority, all names wait.
#ifndef SOTTO_GOSSIP_PROTOCOL_LEASE_NAME_FETCHER_H_
#define SOTTO_GOSSIP_PROTOCOL_LEASE_NAME_FETCHER_H_

#include <cstdint>
#include <string>

#include "gossip/protocol/lease/round.h"
#include "gossip/protocol/lease/values.h"
#include "gossip/protocol/lease/voter.h"
#include "sotto/time.h"

namespace sotto::lease {

class NameFetcher {
 public:
  NameFetcher(Context& ctx, Voter& voter) : ctx_(ctx), voter_(voter) { OnNewList(); }

  void OnNewList();
  void OnReply(const std::string& from, const Message& reply);
  void OnTime();
  Instant NextWake() const { return is_fetching_ ? round_.NextWake() : Instant::Never(); }

 private:
  void AskFrom(uint32_t first_hash);

  Context& ctx_;
  Voter& voter_;
  bool is_fetching_ = false;
  Round round_;
  uint32_t complete_until_ = 0;  // no reply of this round omits a hash up to this one
  NameWaits names_;
};

}  // namespace sotto::lease

#endif  // SOTTO_GOSSIP_PROTOCOL_LEASE_NAME_FETCHER_H_
