// Tells every member about the processes that have ended, so that a subscriber learns of a
// publisher that came and went during an outage (docs/internals/protocol.md, Ended processes).
//
// Pings and acks carry the entries that the receiver has not confirmed, also over streams. There is
// no timer, and nothing is sent once all are confirmed. The output is DeliverEndedProcesses.
// Ownership: Protocol owns it. Its state for each member is MemberEntry::ended. Threads: none.
// Errors: a lost message is repeated with the next ping or ack.
#ifndef SOTTO_GOSSIP_PROTOCOL_ENDED_ENDED_EXCHANGE_H_
#define SOTTO_GOSSIP_PROTOCOL_ENDED_ENDED_EXCHANGE_H_

#include <cstddef>
#include <optional>
#include <string_view>

#include "gossip/protocol/ended/ended_list.h"
#include "gossip/protocol/extension.h"

namespace sotto {

class EndedExchange final : public Extension {
 public:
  explicit EndedExchange(ExtensionHost host) : host_(host) {}

  // What a ping or an ack to the member should carry, in at most `bytes`.
  std::optional<EndedProcesses> TakeMessageFor(MemberEntry& member, size_t bytes);

  bool OnMessage(const MemberEntry& from, const Message& message) override;
  void OnMemberChanged(std::string_view name, const MemberEntry* member) override;

 private:
  void Witness(const BootId& boot_id, bool is_presumed, Duration silent_for = {});
  // True if the entry tells this node something new.
  bool Learn(const EndedProcess& process, bool is_trusted);
  bool MayLackDroppedEntries(const EndedProcesses& message) const;
  // This node has all entries of a member. Returns the least age of the ends that it may lack.
  std::optional<Duration> NoteCaughtUp();

  ExtensionHost host_;
  EndedList list_;
  Instant checked_until_;  // NoteCaughtUp() has accounted for the ends before this time
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_ENDED_ENDED_EXCHANGE_H_
