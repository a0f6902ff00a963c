// The seam between membership and the features that use its traffic (decision 0032). Protocol
// routes to each Extension, and an extension acts only through its ExtensionHost. The seam is
// internal: extensions are compiled in, and are as deterministic as the rest of the core.
//
// Ownership: Protocol owns the extensions, and each extension owns its host.
// Threads: none. Errors: input that no extension claims is counted and ignored.
#ifndef SOTTO_GOSSIP_PROTOCOL_EXTENSION_H_
#define SOTTO_GOSSIP_PROTOCOL_EXTENSION_H_

#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>
#include <utility>

#include "gossip/protocol/context.h"
#include "gossip/protocol/membership/membership.h"

namespace sotto {

class AntiEntropy;
class Disseminator;
class Prober;

// Each method does nothing by default. No method is called from inside a call to the host.
class Extension {
 public:
  virtual ~Extension() = default;

  // These three are offered to each extension in turn, until one returns true.
  // A verified statement of a kind that is not membership. `source` sent it and may be null.
  virtual bool OnStatement(const StatementRef& /*statement*/, const MemberEntry* /*source*/) {
    return false;
  }
  // The driver has signed such a statement for this node.
  virtual bool OnSigned(const StatementRef& /*statement*/) { return false; }
  // A message that the core does not handle.
  virtual bool OnMessage(const MemberEntry& /*from*/, const Message& /*message*/) { return false; }

  // A member's state, Alive or row has changed. It may be this node. `member` is null if the row is
  // gone. The call comes before any other call that follows the change, and may repeat.
  virtual void OnMemberChanged(std::string_view /*name*/, const MemberEntry* /*member*/) {}

  // A timer that this extension armed.
  virtual void OnTimer(uint32_t /*timer*/) {}

  // Piggybacks a digest of the extension's state on an outgoing ack.
  virtual void AddDigest(Ack& /*ack*/) const {}
  // An ack answered a ping of this node. It may carry the sender's digest.
  virtual void OnAck(const MemberEntry& /*from*/, const Ack& /*ack*/) {}
  // Any sync that this node started has ended.
  virtual void OnSyncFinished(SyncReason /*reason*/, SyncOutcome /*outcome*/) {}
  // This node was paused or isolated, and may have missed broadcasts.
  virtual void OnResumed() {}
  // These certificates are rejected from now on.
  virtual void OnUntrusted(std::span<const Hash256> /*certificates*/) {}
};

// What one extension may read and do.
class ExtensionHost {
 public:
  // `index` is the extension's position in the router's list.
  ExtensionHost(uint32_t index, ProtocolContext& ctx, Membership& members, Disseminator& gossip,
                Prober& prober, AntiEntropy& sync)
      : index_(index),
        ctx_(ctx),
        members_(members),
        gossip_(gossip),
        prober_(prober),
        sync_(sync) {}

  // Decodes the id of a TimerKind::kExtension timer.
  static uint32_t ExtensionOf(uint64_t id) { return static_cast<uint32_t>(id >> 32); }
  static uint32_t TimerOf(uint64_t id) { return static_cast<uint32_t>(id); }

  Instant now() const { return ctx_.now; }
  const ProtocolOptions& options() const { return ctx_.options; }
  const LocalState& self() const { return ctx_.self; }
  const Membership& members() const { return members_; }
  const GroupRules& rules() const { return ctx_.rules; }
  ProtocolCounters& counters() { return ctx_.counters; }
  // Draws from this stream do not affect membership.
  Rng& rng() { return ctx_.extension_rng; }

  // Each extension numbers its own timers. Instant::Never() cancels the timer.
  void Arm(uint32_t timer, Instant at);
  // Passes an action to the driver, such as a delivery or a SignStatement.
  void Output(Action action) { ctx_.actions.push_back(std::move(action)); }

  // ---- datagrams
  // Gossips the statement at a lower priority than membership, but not after `expires`.
  void Broadcast(const StatementRef& statement, Instant expires = Instant::Never());
  void Send(MemberEntry& to, const StatementRef& statement);
  // The packet carries no broadcasts, so a member cannot use them up by provoking replies.
  void Send(MemberEntry& to, Message message);
  void Send(MemberEntry& to, Packet packet);
  // Sends the statement to `count` random living members.
  void SendToSome(size_t count, const MemberEntry* except, const StatementRef& statement);
  // Probes a living member, so that OnAck gets its current digest.
  void RequestDigest(MemberEntry& member);
  // Whether only TCP probes succeed. Gossip then fails in at least one direction.
  bool ReliesOnStreams() const;

  // ---- syncs
  // A random living member. There must be one.
  const MemberEntry& PickSyncPeer();
  void RequestSync(SyncReason reason, const MemberEntry& member);

  // ---- joining
  // This node knows what happened before it joined, or has nobody to ask.
  bool IsCaughtUp() const;
  // Whether `peer` answers a dial to a contact.
  bool IsContact(std::string_view peer) const;
  // A member that is not a contact has sent its state.
  void NoteStateFromMember();

 private:
  uint32_t index_;
  ProtocolContext& ctx_;
  Membership& members_;
  Disseminator& gossip_;
  Prober& prober_;
  AntiEntropy& sync_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_EXTENSION_H_
