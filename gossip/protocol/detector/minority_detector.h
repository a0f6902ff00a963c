// Decides whether this node is on the smaller side of a partition. It counts the member list, and
// runs a census (census.h) when many members are silent at once.
//
// Ownership: HealthMonitor owns it. Threads: none. Errors: none.
#ifndef SOTTO_GOSSIP_PROTOCOL_DETECTOR_MINORITY_DETECTOR_H_
#define SOTTO_GOSSIP_PROTOCOL_DETECTOR_MINORITY_DETECTOR_H_

#include "gossip/protocol/context.h"
#include "gossip/protocol/detector/census.h"
#include "gossip/protocol/detector/hearing.h"
#include "gossip/protocol/dissemination/disseminator.h"
#include "gossip/protocol/membership/membership.h"

namespace sotto {

class MinorityDetector {
 public:
  MinorityDetector(ProtocolContext& ctx, Membership& members, Disseminator& gossip,
                   const Hearing& hearing)
      : ctx_(ctx), members_(members), gossip_(gossip), hearing_(hearing), census_(ctx.now) {}

  bool is_minority() const { return is_minority_; }
  // Counts again, and emits an event if the result changed.
  void Update();

  const Census& census() const { return census_; }
  // Starts a census unless one is running or the last one was recent.
  void ConsiderCensus();
  // The same, but with the shorter pause that applies while no member replies.
  void HurryCensus();
  // A dead member has returned. The last census is outdated, so the next one need not wait.
  void OnMemberReturned() { census_.AllowNext(ctx_.now); }
  // The member has joined, or has returned after a death or a leave.
  void NoteArrival(const MemberEntry& member);
  void NoteReply() { census_.Answer(); }
  void OnStreamAck();
  void OnTimer();
  // Silence during a pause of this process proves nothing.
  void OnPause();

 private:
  void PingSample();
  void PingSampleByStream();

  ProtocolContext& ctx_;
  Membership& members_;
  Disseminator& gossip_;
  const Hearing& hearing_;
  Census census_;
  bool is_minority_ = false;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_DETECTOR_MINORITY_DETECTOR_H_
