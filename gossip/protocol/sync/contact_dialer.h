// Dials each contact (seed node), with backoff, whenever the member behind it is not living.
//
// Ownership: it owns the state of each contact. The driver owns the addresses. Threads: none.
// Errors: a one-time contact whose index is in use stops the process.
#ifndef SOTTO_GOSSIP_PROTOCOL_SYNC_CONTACT_DIALER_H_
#define SOTTO_GOSSIP_PROTOCOL_SYNC_CONTACT_DIALER_H_

#include <cstdint>
#include <map>
#include <set>
#include <string>

#include "gossip/protocol/context.h"
#include "gossip/protocol/membership/membership.h"
#include "gossip/protocol/sync/join_repair.h"
#include "gossip/protocol/sync/sync_tracker.h"

namespace sotto {

class ContactDialer {
 public:
  // The first `contacts` indexes exist from the start.
  ContactDialer(ProtocolContext& ctx, const Membership& members, SyncTracker& syncs,
                JoinRepair& join, uint32_t contacts);

  void Start();
  void Add(uint32_t index);
  // Dials the contact once. False if this node is silent or leaving.
  bool AddOnce(uint32_t index);
  // Whether AddOnce added this contact. Its dial must still be open.
  bool IsOnce(uint32_t index) const { return contacts_.at(index).once; }
  bool empty() const { return contacts_.empty(); }
  // No contact has answered yet, and some first dial is still open and has not stalled.
  bool AwaitsFirstAnswer() const { return !first_round_.empty() && !join_.has_contact_answered(); }

  void OnTimer(uint32_t index);
  // Starts the wait for the rest of the first sync, if this node now knows other members.
  void OnTableReceived();
  // That wait is over. The sync stays open, but no longer delays this node's announcement.
  void OnFirstSyncStalled() { first_round_.clear(); }
  void OnSyncFinished(uint32_t index, SyncOutcome outcome, const Source* peer);
  void OnMemberDied(const MemberEntry& member);

 private:
  struct Contact {
    std::string member;  // the member that last answered at this address
    int attempts = 0;
    bool in_flight = false;
    bool once = false;
  };

  // The contact is this node or a living member.
  bool IsConnected(const Contact& contact) const;
  Duration IdlePause();
  Duration BackOff(int attempts);

  ProtocolContext& ctx_;
  const Membership& members_;
  SyncTracker& syncs_;
  JoinRepair& join_;
  std::map<uint32_t, Contact> contacts_;
  std::set<uint32_t> first_round_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_SYNC_CONTACT_DIALER_H_
