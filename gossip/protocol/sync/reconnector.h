// Dials dead members with backoff, without a time limit, so that a partition of any length heals.
// A member whose tombstone has expired is "lost", and is still dialed.
//
// Ownership: it owns the retry list. Threads: none. Errors: none.
#ifndef SOTTO_GOSSIP_PROTOCOL_SYNC_RECONNECTOR_H_
#define SOTTO_GOSSIP_PROTOCOL_SYNC_RECONNECTOR_H_

#include <cstddef>
#include <deque>
#include <functional>
#include <string>
#include <string_view>

#include "gossip/protocol/context.h"
#include "gossip/protocol/membership/member_entry.h"
#include "gossip/protocol/sync/retry_list.h"
#include "gossip/protocol/sync/sync_tracker.h"

namespace sotto {

class Reconnector {
 public:
  Reconnector(ProtocolContext& ctx, SyncTracker& syncs)
      : ctx_(ctx),
        syncs_(syncs),
        retries_(ctx.options.retry_min, ctx.options.retry_max),
        retry_after_(ctx.now),
        hurry_after_(ctx.now) {}

  bool empty() const { return retries_.size() == 0; }
  // Call Rearm after Add.
  void Add(const MemberEntry& member);
  void Remove(std::string_view name) { retries_.Remove(name); }
  // Removes the members whose Alive matches.
  void RemoveIf(const std::function<bool(const StatementRef&)>& matches);
  // Removes a lost member. False if it was not being dialed.
  bool Forget(std::string_view name);
  void OnRowRemoved(std::string_view name);
  // True if the name was lost.
  bool OnRowAdded(std::string_view name);

  void Rearm();
  // Dials all members soon, because a partition may have healed.
  void Hurry();
  void OnTimer();
  void OnSyncFinished(const OpenSync& sync, SyncOutcome outcome, bool reached);

 private:
  ProtocolContext& ctx_;
  SyncTracker& syncs_;
  RetryList retries_;
  std::deque<std::string> lost_;  // oldest first
  size_t in_flight_ = 0;
  Instant retry_after_;
  Instant hurry_after_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_SYNC_RECONNECTOR_H_
