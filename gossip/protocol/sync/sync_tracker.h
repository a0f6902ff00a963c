// Asks the driver for syncs, and remembers why each open one was started.
//
// Ownership: it owns the open syncs. Threads: none.
// Errors: finishing a sync that is not open stops the process.
#ifndef SOTTO_GOSSIP_PROTOCOL_SYNC_SYNC_TRACKER_H_
#define SOTTO_GOSSIP_PROTOCOL_SYNC_SYNC_TRACKER_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "gossip/protocol/context.h"
#include "gossip/protocol/membership/membership.h"

namespace sotto {

struct OpenSync {
  SyncReason reason = SyncReason::kJoin;
  std::optional<uint32_t> contact;
  std::string member;  // the peer, unless it is a contact
  uint64_t own_hash = 0;
  uint64_t their_hash = 0;
  bool learned = false;  // the peer's table changed this node's
  bool repeats = false;  // another routine sync with the member follows this one
};

class SyncTracker {
 public:
  SyncTracker(ProtocolContext& ctx, const Membership& members) : ctx_(ctx), members_(members) {}

  void Begin(OpenSync sync, SyncTarget target);
  void BeginWith(SyncReason reason, const MemberEntry& member) {
    Begin({.reason = reason, .member = member.name}, member.alive);
  }
  // Null if no such sync is open.
  OpenSync* Find(SyncReason reason, std::string_view member);
  // A table from `peer` changed this node's table.
  void NoteLearned(std::string_view peer);
  // Also records the result in the member's entry. `peer` identifies a contact.
  OpenSync Finish(SyncId id, SyncOutcome outcome, const Source* peer = nullptr);

  // Whether `peer` answers a dial to a contact, and not a sync with a member that this node chose.
  bool IsContact(std::string_view peer) const;
  // The wait after a busy reply. A busy peer is alive, so the wait does not grow.
  Duration BusyPause() {
    return ctx_.sync_rng.Between(ctx_.options.retry_min, ctx_.options.retry_min * 2);
  }

 private:
  ProtocolContext& ctx_;
  const Membership& members_;
  std::map<uint64_t, OpenSync> open_;
  uint64_t next_id_ = 1;
  uint32_t failures_ = 0;
  bool was_fruitless_ = false;  // the last merge with a member changed nothing
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_SYNC_SYNC_TRACKER_H_
