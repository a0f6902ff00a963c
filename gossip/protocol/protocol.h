// One node's membership protocol as a state machine: SWIM with suspicion, signed statements and
// Lifeguard's local health. No clock, socket, lock, log, thread or global.
//
// Drive it: call a Handle*() or a command with the present instant, then TakeActions() and carry
// them out in order (some are answered by further Handle*() calls; loop until none is left), then
// arm one timer for NextDeadline() and call HandleTimeout() when it fires. `now` never goes back
// (checked). A late HandleTimeout is safe and is noticed, for silence proves nothing then; an early
// one does nothing. The same options, seed and inputs give the same actions on every machine.
//
// Ownership: values in, values out; statements are shared and const.
// Threads: none; one strand owns it.
// Errors: input that makes no sense is ignored and counted, never fatal; only the driver's own
// broken promises (time going back, a SyncId it never gave) are CHECKed.
//
// Protocol only routes each input to the parts that own the state (decision 0032). A part uses only
// the parts listed before it:
//   membership/      Membership: the rows, the living members, the set hash
//   dissemination/   Disseminator: packets and gossip
//   detector/        HealthMonitor; FailureDetector with Suspicions, Prober and PingRelay
//   sync/            AntiEntropy with SyncTracker, JoinRepair, ContactDialer and Reconnector
//   lifecycle/       LocalMember for this node, PeerLifecycle for the others
//   events/          UserEvents and Queries, behind extension.h
//   state/           StateReplicator, behind extension.h
#ifndef SOTTO_GOSSIP_PROTOCOL_PROTOCOL_H_
#define SOTTO_GOSSIP_PROTOCOL_PROTOCOL_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "gossip/protocol/action.h"
#include "gossip/protocol/messages.h"
#include "gossip/protocol/protocol_values.h"
#include "gossip/protocol/state/state_values.h"
#include "gossip/protocol/statement_ids.h"
#include "sotto/case_book.h"
#include "sotto/event.h"
#include "sotto/member.h"
#include "sotto/options.h"
#include "sotto/set_hash.h"
#include "sotto/standing.h"
#include "sotto/statement.h"
#include "sotto/time.h"

namespace sotto {

struct ProtocolRouter;

class Protocol {
 public:
  // `options` must validate. `contacts` is how many contacts the driver holds; more can be added.
  Protocol(const ProtocolOptions& options, SelfIdentity self, uint32_t contacts, uint64_t seed,
           Instant now);
  ~Protocol();
  Protocol(const Protocol&) = delete;
  Protocol& operator=(const Protocol&) = delete;

  // Call it before Start. `check` says whether the signer of an Alive is ephemeral (decision 0031).
  void SetEphemeralCheck(std::function<bool(const Statement&)> check);

  // ---- the driver's inputs ----------------------------------------------------------------------
  // Begins. With contacts, asks each for its table before it announces, for its name may be alive
  // elsewhere; without, announces.
  void Start(Instant now);
  void HandleTimeout(Instant now);
  // A datagram that opened, from a member whose boot id is known; its statements are verified.
  void HandlePacket(Instant now, const Source& from, const Packet& packet);
  // A verified statement by itself: a hello's, or one whose certificate has come late.
  void HandleStatement(Instant now, const StatementRef& statement);
  // A member has passed on an accusation of this node whose signer cannot be verified here: its
  // certificate is refused, or nobody has it any more. Others may believe it all the same.
  void HandleUnprovenAccusation(Instant now, const Source& from, StatementKind kind,
                                Incarnation incarnation);
  // The answers to actions.
  void HandleSigned(Instant now, const StatementRef& statement);
  void HandleBootPersisted(Instant now, uint32_t boot_number);
  void HandleBootPersistFailed(Instant now, uint32_t boot_number);
  // The ack of `ping`. If the member has restarted, `from` is not the process that was probed.
  // A node without UDP compares the digests to find what it has missed.
  void HandleStreamReply(Instant now, const SendStreamPing& ping, const Source& from,
                         const Ack& ack);
  // The reply to a ping over a stream.
  Ack MakeAck(uint64_t nonce) const;
  // What a ping or an ack over a stream carries, so that a member without UDP learns of ended
  // processes. The receiver passes it to HandleEndedProcesses before it replies.
  std::optional<EndedProcesses> TakeEndedProcesses(Instant now, const Source& to);
  void HandleEndedProcesses(Instant now, const Source& from, const EndedProcesses& ended);
  // The accusation of `member`, or null unless it is suspect. After an ack over a stream, the
  // driver sends it over that stream, asks for the member's own statement, and passes the reply to
  // HandleSyncTable. This lets a member refute although its datagrams are lost.
  StatementRef AccusationForStream(std::string_view member) const;
  // What the driver sends in that exchange: the accusation of `member`, and on a node without UDP
  // those of other suspects too. The set hash does not cover accusations, so no sync spreads them.
  std::vector<StatementRef> AccusationsForStream(std::string_view member) const;
  // The stream of this ping was not begun: this machine refused it (EPERM, ENETUNREACH, EMFILE, …),
  // so that it says nothing about the member. A peer that refuses or is silent needs no report.
  void HandleStreamUnsent(Instant now, uint64_t nonce);
  // What the kernel of a member's host said to a stream of ours: it takes it, or it refuses it at
  // each of the member's addresses. Of a process that is no longer the member's it says nothing.
  void HandleStreamHost(Instant now, std::string_view member, const BootId& boot_id, bool takes);
  // The stream of this ping has connected. A driver that skips this call always starts TLS.
  StreamPingStep PollStreamPing(Instant now, uint64_t nonce);
  void HandleSyncFinished(Instant now, SyncId id, SyncOutcome outcome, const Source* peer);
  // A member has opened a stream to this node.
  void HandleDialled(Instant now);
  // A datagram to this member did not leave this machine: the kernel refused it (EPERM,
  // ENETUNREACH, ENOBUFS, …), or there is no socket for its addresses. A probe whose ping this was
  // tells on us.
  void HandleSendFailed(Instant now, std::string_view member);
  // The event loop ran its timer `lag` after it was due. Call it ahead of HandleTimeout.
  void HandleLoopLag(Instant now, Duration lag);
  // This machine was suspended for so long, of which `now` shows nothing. Call it ahead of any
  // other input.
  void HandleSuspended(Instant now, Duration lasted);
  // Frames of known members were dropped for a key reason since the last call.
  void HandleKeyTrouble(Instant now);
  // The wall clock, about once a minute: only certificates' ends are held against it.
  void HandleWallClock(Instant now, int64_t unix_s);
  // These certificates are refused from now on (a new CA bundle or revocation list): of members
  // whose present statement names one only the name stays, as dead if it was alive. They are sent
  // nothing, and their datagrams are no longer opened, until they say something under another, at
  // any incarnation.
  void HandleUntrusted(Instant now, std::span<const Hash256> certificates);
  // The process took a new boot id (clock jump, clone) and tells by a new Alive.
  void HandleRebooted(Instant now, const BootId& boot_id);

  // ---- round trips ------------------------------------------------------------------------------
  // MemberInfo::round_trip of this member. An unknown name gives that of the farthest member.
  Duration RoundTripTo(std::string_view member) const;
  // The driver has timed one round trip to the member, such as a TCP connect.
  void HandleRoundTrip(Instant now, std::string_view member, Duration measured);

  // ---- state sync, both ends --------------------------------------------------------------------
  // The whole mergeable state that is told unasked: the alive and suspect, our own Alive only once
  // announced.
  SyncTable MakeSyncTable() const;
  // A client's reply to a server that told `theirs`, or `ids` in place of the statements.
  SyncReply ReplyTo(const SyncTable& theirs, std::span<const uint64_t> ids) const;
  // Merges what the other end told. True if anything changed here.
  bool HandleSyncTable(Instant now, const Source& from, const SyncTable& table);
  // Tombstones that the other end lacks, given the names it calls alive or dead.
  std::vector<StatementRef> TombstonesFor(const SyncTable& other) const;
  SetHash set_hash() const;

  // ---- user events, both ends of a sync ---------------------------------------------------------
  // The digest of all that is held (0: nothing) and the Lamport clock, told beside the tables.
  uint64_t event_digest() const;
  uint64_t event_clock() const;
  std::vector<uint64_t> EventIds() const;
  StatementDifference CompareEvents(std::span<const uint64_t> theirs) const;
  std::vector<StatementRef> FindEvents(std::span<const uint64_t> ids) const;
  // What the other end sent that we lacked (perhaps nothing) with its clock. Until a starter has
  // settled, what it fetches tells what was said before; who dials it says nothing about that.
  void HandleSyncEvents(Instant now, const Source& from, SyncSide side,
                        std::span<const StatementRef> events, uint64_t clock);

  // ---- member state -----------------------------------------------------------------------------
  // Call it before Start. Without it, the node has no member state.
  // The last two arguments are NodeOptions::expected_members and NodeOptions::was_only_member.
  void EnableState(StateHasher hasher, StateEntries initial, std::vector<std::string> expected = {},
                   bool was_only_member = false);
  // Replaces this member's document. The driver has checked the keys and the limits.
  void SetState(Instant now, StateEntriesRef entries);
  // Its entries are null until the first write.
  const StateDocument& own_state() const;
  // A sync with SyncReason::kState. The client first sends a message with only `wants_summary`. The
  // server answers each message. The client passes in each answer, until it has nothing to send.
  StateExchange AnswerStateExchange(Instant now, const Source& from, const StateExchange& request);
  std::optional<StateExchange> ContinueStateExchange(Instant now, const Source& from,
                                                     const StateExchange& answer);

  // Call it before Start if the driver runs a bus::Machine. Other members then dial it.
  void EnableBus();

  // ---- limited groups ---------------------------------------------------------------------------
  // Call it before Start, and whenever the rules or this node's certificate change.
  void SetGroupRules(GroupRules rules, MemberGroup own_group);
  const GroupRules& rules() const;
  const MemberGroup& own_group() const;
  // Empty if the other member is not limited. A member without a known certificate may use nothing.
  std::optional<GroupRule> RuleOf(std::string_view member) const;

  // ---- leases -----------------------------------------------------------------------------------
  // Call it before Start if the driver runs a lease::Machine. Other members then send to it.
  void EnableLeases(bool are_from_database = false);
  // Best effort, and only to a member that has enabled leases. The member need not be alive.
  void SendLeaseDatagram(Instant now, std::string_view member, std::string payload);

  // ---- what this member says --------------------------------------------------------------------
  // To all. Its own application hears it as well.
  Say PrepareEvent(Instant now, std::string_view name, std::string_view payload, bool coalesce);
  // Of all that match. QueryReplied and QueryEnded follow, under the statement's hash.
  Say PrepareQuery(Instant now, const QueryRequest& request);
  // The answer to a DeliverQuery, once. Without a payload, it says that nothing handles the query.
  Say PrepareAnswer(Instant now, const Hash256& query, std::optional<std::string_view> payload);

  // ---- queries over streams ---------------------------------------------------------------------
  // `from` requests the answer of `member` to a verified query.
  StreamQueryStep HandleStreamQuery(Instant now, const Source& from, const StatementRef& query,
                                    std::string_view member);
  StreamQueryStep PollStreamQuery(Instant now, const Hash256& query);
  // False once the member has answered this node's query, or the query has ended.
  bool AwaitsAnswer(const Hash256& query, std::string_view member) const;
  // The reply to a SendStreamQuery. `answer` is verified or null. `clock` is the event_clock() of
  // the member.
  void HandleStreamAnswer(Instant now, const Source& from, const StatementRef& answer,
                          uint64_t clock);

  // ---- commands ---------------------------------------------------------------------------------
  // Adds a contact; it is tried at once. The index is the driver's for the name it resolves.
  void AddContact(Instant now, ContactId contact);
  // A contact for one attempt: dialled now, or at Start, and forgotten whatever comes of it. The
  // index is a fresh one of the driver's. False: this member is silent or leaving; nobody is
  // dialled.
  bool JoinOnce(Instant now, ContactId contact);
  // Says goodbye, and emits LeaveFinished when it has been heard.
  void Leave(Instant now);
  // Replaces our tags; sorted by key, at most kTagsBytesMax (the driver has checked).
  void SetTags(Instant now, std::vector<Tag> tags);
  // Replaces AliveClaims::findings. They are omitted if the Alive would not fit a packet.
  void SetFindings(Instant now, std::vector<std::string> findings);
  // Has our Alive signed anew under a higher counter: new certificate, addresses or versions.
  void Reannounce(Instant now, std::vector<Endpoint> addresses);
  // Sends one ping to a member, whatever is concluded of it, for the application's own sake; an
  // answer within a minute emits PingAnswered. It proves nothing and accuses nobody. The nonce, or
  // 0: the name is unknown or our own, has no address, or kPingsMax are under way.
  static constexpr size_t kPingsMax = 256;
  uint64_t PingMember(Instant now, std::string_view member);
  // Sends a datagram of the application's to a living member, best effort. kUnknown: the name is
  // not that of another living member; kTooLarge, kRateLimited, kNotReady.
  SayResult SendDatagram(Instant now, std::string_view member, std::string_view payload);
  // False if the name is unknown or our own. A limited member changes only its own table.
  bool Forget(Instant now, std::string_view name);

  // Begins a routine sync with some living member now, or with the lost ones where none lives: the
  // driver hopes for something of its own on that stream (a key). `from`: rather with that member.
  // At most one a second.
  void SeekSync(Instant now, std::string_view from = {});

  // ---- outputs ----------------------------------------------------------------------------------
  std::vector<Action> TakeActions();
  Instant NextDeadline() const;
  // Those ahead of it are routine, which may wait for a small part of a probe interval.
  Instant NextUrgentDeadline() const;

  // ---- views ------------------------------------------------------------------------------------
  // Sorted by name. Without `all`, only what is still shown.
  std::vector<MemberInfo> Members(bool all = false) const;
  std::optional<MemberInfo> Find(std::string_view name) const;
  // Whether Members(true) has more than this node.
  bool HasOtherMembers() const;
  // It rises when a member is added or removed, or gets another state or Alive.
  uint64_t members_revision() const;
  // The sorted names of those members, or nothing if there were too many changes to remember.
  std::optional<std::vector<std::string>> MembersChangedSince(uint64_t revision) const;
  // The Alive of the process with this boot id, if it is the one its member runs now (or null). The
  // frame codec's question for each new session.
  StatementRef FindBoot(const BootId& boot_id) const;
  // Why this member, or this node itself, was suspected: its last cases, the newest last.
  std::vector<SuspicionCase> CasesOf(std::string_view name) const;
  Standing standing() const;
  // When all other members can have declared this node dead, if none answers it again. Never if
  // there is no other member, or all have left.
  Instant EarliestVerdict() const;
  ViewAgreement view_agreement() const;
  const ProtocolCounters& counters() const;
  Incarnation incarnation() const;
  // Null until signed.
  const StatementRef& own_alive() const;

 private:
  const std::unique_ptr<ProtocolRouter> router_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_PROTOCOL_H_
