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
// One class, a file for each mechanism:
//   protocol.cc         inputs, the clock's rules (pause), timers, views
//   protocol_self.cc    our own statements: start, twin check, boot number, refutation, leave
//   protocol_table.cc   what statements do to rows, and what is concluded from rows
//   protocol_suspicion.cc   suspicions: their begin, timer and end; accusations that we sign
//   protocol_probe.cc   probes, and pings through others (SWIM's ping-req)
//   protocol_check.cc   asking the accused oneself, and what that shortens
//   protocol_rtt.cc     pings for the application, measured round trips
//   protocol_datagram.cc    the application's datagrams to one member
//   protocol_health.cc  our own health: the score, pauses, refused sends, isolation
//   protocol_census.cc  asking many at once, to know whether this is the smaller side
//   protocol_gossip.cc  packets and broadcasts
//   protocol_sync.cc    contacts, retries, hash syncs, tables
//   protocol_join.cc    what a joiner has missed while it joined
//   protocol_events.cc  user events, and finding those that were missed
//   protocol_queries.cc queries, ours and others', and answers on their way
#ifndef SOTTO_GOSSIP_PROTOCOL_PROTOCOL_H_
#define SOTTO_GOSSIP_PROTOCOL_PROTOCOL_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "gossip/base/member.h"
#include "gossip/base/rate_limit.h"
#include "gossip/base/time.h"
#include "gossip/protocol/action.h"
#include "gossip/protocol/broadcast_queue.h"
#include "gossip/protocol/case_book.h"
#include "gossip/protocol/census.h"
#include "gossip/protocol/digest_watch.h"
#include "gossip/protocol/doubters.h"
#include "gossip/protocol/event.h"
#include "gossip/protocol/gossip_circle.h"
#include "gossip/protocol/hearing.h"
#include "gossip/protocol/joining.h"
#include "gossip/protocol/local_health.h"
#include "gossip/protocol/member_table.h"
#include "gossip/protocol/messages.h"
#include "gossip/protocol/options.h"
#include "gossip/protocol/probe_order.h"
#include "gossip/protocol/probes.h"
#include "gossip/protocol/protocol_values.h"
#include "gossip/protocol/queries.h"
#include "gossip/protocol/reach.h"
#include "gossip/protocol/relays.h"
#include "gossip/protocol/retry_list.h"
#include "gossip/protocol/rng.h"
#include "gossip/protocol/row.h"
#include "gossip/protocol/send_trouble.h"
#include "gossip/protocol/set_hash.h"
#include "gossip/protocol/signer_record.h"
#include "gossip/protocol/standing.h"
#include "gossip/protocol/statement.h"
#include "gossip/protocol/suspicion.h"
#include "gossip/protocol/timers.h"
#include "gossip/protocol/user_events.h"

namespace sotto {

class Protocol {
 public:
  // `options` must validate. `contacts` is how many contacts the driver holds; more can be added.
  Protocol(const ProtocolOptions& options, SelfIdentity self, uint32_t contacts, uint64_t seed,
           Instant now);
  Protocol(const Protocol&) = delete;
  Protocol& operator=(const Protocol&) = delete;

  // Call it before Start. `check` says whether the signer of an Alive is ephemeral (decision 0031).
  void SetEphemeralCheck(std::function<bool(const Statement&)> check) {
    is_ephemeral_ = std::move(check);
  }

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
  void HandleStreamAck(Instant now, uint64_t nonce);
  // The stream of this ping was not begun: this machine refused it (EPERM, ENETUNREACH, EMFILE, …),
  // so that it says nothing about the member. A peer that refuses or is silent needs no report.
  void HandleStreamUnsent(Instant now, uint64_t nonce);
  // What the kernel of a member's host said to a stream of ours: it takes it, or it refuses it at
  // each of the member's addresses. Of a process that is no longer the member's it says nothing.
  void HandleStreamHost(Instant now, std::string_view member, const BootId& boot_id, bool takes);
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
  // The process took a new boot id (fork, clock jump, clone) and tells by a new Alive.
  void HandleRebooted(Instant now, const BootId& boot_id);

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
  SetHash set_hash() const { return set_hasher_.value(); }

  // ---- user events, both ends of a sync ---------------------------------------------------------
  // The digest of all that is held (0: nothing) and the Lamport clock, told beside the tables.
  uint64_t event_digest() const { return events_.digest(); }
  uint64_t event_clock() const { return lamport_; }
  std::vector<uint64_t> EventIds() const { return events_.Ids(); }
  StatementDifference CompareEvents(std::span<const uint64_t> theirs) const {
    return events_.Compare(theirs);
  }
  std::vector<StatementRef> FindEvents(std::span<const uint64_t> ids) const {
    return events_.Find(ids);
  }
  // What the other end sent that we lacked (perhaps nothing) with its clock. Until a starter has
  // settled, what it fetches tells what was said before; who dials it says nothing about that.
  void HandleSyncEvents(Instant now, const Source& from, SyncSide side,
                        std::span<const StatementRef> events, uint64_t clock);

  // ---- what this member says --------------------------------------------------------------------
  // To all. Its own application hears it as well.
  Say PrepareEvent(Instant now, std::string_view name, std::string_view payload, bool coalesce);
  // Of all that match. QueryReplied and QueryEnded follow, under the statement's hash.
  Say PrepareQuery(Instant now, const QueryRequest& request);
  // The answer to a DeliverQuery, once; an empty one says "nothing to say".
  Say PrepareAnswer(Instant now, const Hash256& query, std::string_view payload);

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
  // False if the name is unknown or our own.
  bool Forget(Instant now, std::string_view name);

  // Begins a routine sync with some living member now, or with the lost ones where none lives: the
  // driver hopes for something of its own on that stream (a key). `from`: rather with that member.
  // At most one a second.
  void SeekSync(Instant now, std::string_view from = {});

  // ---- outputs ----------------------------------------------------------------------------------
  std::vector<Action> TakeActions();
  Instant NextDeadline() const { return timers_.Next(); }
  // Those ahead of it are routine, which may wait for a small part of a probe interval.
  Instant NextUrgentDeadline() const { return timers_.NextUrgent(); }

  // ---- views ------------------------------------------------------------------------------------
  // Sorted by name. Without `all`, only what is still shown.
  std::vector<MemberInfo> Members(bool all = false) const;
  std::optional<MemberInfo> Find(std::string_view name) const;
  // The Alive of the process with this boot id, if it is the one its member runs now (or null). The
  // frame codec's question for each new session.
  StatementRef FindBoot(const BootId& boot_id) const;
  // Why this member, or this node itself, was suspected: its last cases, the newest last.
  std::vector<SuspicionCase> CasesOf(std::string_view name) const { return cases_.Of(name); }
  Standing standing() const;
  ViewAgreement view_agreement() const;
  const ProtocolCounters& counters() const { return counters_; }
  Incarnation incarnation() const { return incarnation_; }
  // Null until signed.
  const StatementRef& own_alive() const { return own_alive_; }

 private:
  // ---- protocol.cc
  void Enter(Instant now);
  // Later than this, the process was not merely slow.
  Duration LateMax() const { return options_.late_max(); }
  // `late`: the timers by the clock; `unseen`: what the clock does not show.
  void OnPause(Duration late, Duration unseen);
  void Fire(TimerId timer);
  // A deadline that is past already is due now: only a sleeping process may be late.
  void Arm(TimerKind kind, Instant at, uint64_t id = 0) {
    timers_.Arm({kind, id}, std::max(at, now_));
  }
  void Cancel(TimerKind kind, uint64_t id = 0) { timers_.Cancel({kind, id}); }
  void Emit(EventKind kind, const MemberEntry& about, std::vector<std::string> by = {},
            std::string detail = {});
  MemberInfo InfoOf(const MemberEntry& member) const;
  // Takes part: has announced itself, and is neither gone nor silenced.
  bool IsActive() const;
  // Listens, and may still say so.
  bool IsSilent() const { return standing_.name_conflict || standing_.left; }
  // The alive and suspect, this node among them.
  size_t LivingCount() const { return living_.size() + 1; }
  int TransmitLimit() const;

  // ---- protocol_self.cc
  void TryAnnounce();
  bool MustAskTwin() const;
  void OnTwinAnswered(SyncOutcome outcome, const Source* peer);
  void SignAlive(BroadcastClass broadcast_class);
  void RaiseIncarnation(BroadcastClass broadcast_class);
  void RequestBoot(uint64_t boot_number);
  void FallSilent(std::string detail);
  bool LearnAboutSelf(const StatementRef& statement, const MemberEntry* source);
  void LearnRival(const Statement& statement);
  void AnswerAgain(const StatementRef& accusation, const MemberEntry& source);
  void OnAccused(const Statement& accusation, const MemberEntry* source);
  // Refutes what this accuser says at our present incarnation, now or as soon as it may.
  void AnswerAccuser(const std::string& name, bool believed);
  // Our own Alive, to one that holds an older one.
  void SendOwnAlive(MemberEntry& member);
  // Signs anew with fewer tags an own Alive that no datagram holds; true if it does.
  bool ReduceTags(const Statement& alive);
  void Refute();
  void OnOwnAliveSigned(const StatementRef& statement);
  void OnLeaveSigned(const StatementRef& statement);
  void FinishLeave();
  void TellAccusers();
  // What the table holds under our name: our own Alive, or once we are silent the rival's.
  StatementRef OwnStatement() const;

  // ---- protocol_table.cc
  MemberEntry* FindMember(std::string_view name) const { return members_.Find(name); }
  // `accuser` is who speaks of the name, or empty if the name speaks itself. Null if there is no
  // room.
  MemberEntry* FindOrCreate(std::string_view name, std::string_view accuser);
  bool MayBringUp(std::string_view accuser) const;
  MemberEntry* ByNumber(uint64_t number) const {
    return members_.Find(static_cast<uint32_t>(number));
  }
  // Folds a statement into its row. `quiet`: others know it already, do not gossip it on. `source`
  // is asked for O when that is missing. True if the row changed.
  bool Learn(const StatementRef& statement, const MemberEntry* source, bool quiet);
  bool IsLeftToOthers(const MemberEntry& member, const StatementRef& previous,
                      const MemberEntry* source) const;
  void OnOwnerChanged(MemberEntry& member, const StatementRef& previous, bool quiet);
  void OnOwnerAlive(MemberEntry& member, const StatementRef& previous, bool quiet);
  void OnOwnerLeft(MemberEntry& member, bool quiet);
  void AdoptAlive(MemberEntry& member, const StatementRef& alive);
  // An accusation at O's incarnation, new or heard again; `source` has sent it, if known.
  void OnEffective(MemberEntry& member, const StatementRef& accusation, const MemberEntry* source,
                   bool tell_on);
  // Starts or confirms; true if it moved the timer.
  bool Suspect(MemberEntry& member, std::string_view accuser);
  void OnSuspicionOver(MemberEntry& member);
  // When a suspicion ends as things are: one that doubts itself waits for the longest time.
  Instant EndOf(const MemberEntry& member) const;
  void ArmSuspicion(const MemberEntry& member);
  void Condemn(MemberEntry& member, MemberState state, std::vector<std::string> by,
               std::string detail);
  // Ends the suspicion, and lets the accusers' records know how.
  enum class SuspicionEnd : uint8_t { kRefuted, kConfirmed, kMoot };
  void EndSuspicion(MemberEntry& member, SuspicionEnd end);
  void EndCase(const MemberEntry& member, SuspicionEnd end);
  void SetState(MemberEntry& member, MemberState state);
  void SetLiving(MemberEntry& member, bool living);
  void UpdateHash(MemberEntry& member);
  void ArmStateTimer(MemberEntry& member);
  void OnMemberTimer(MemberEntry& member);
  void Drop(MemberEntry& member);
  // Its certificate is refused: nothing that it said under it holds any longer.
  void Refuse(MemberEntry& member);
  // Hides a member whose certificate is refused here: there is no statement of its own left that an
  // accusation could have effect on. True if it was not hidden before.
  bool ForgetRefused(MemberEntry& member, const StatementRef& forget, bool quiet);
  // At which an accusation of `member` is signed; nothing if it has never said anything.
  static std::optional<Incarnation> AccusedAt(const MemberEntry& member);
  void NoteIfEphemeral(MemberEntry& member);
  // The members that count toward the majority, this node included. Ephemeral members count only
  // if no other member does. Counting just the live ones could give both sides a majority.
  struct Voters {
    size_t living = 0;
    size_t known = 0;  // the living, and the dead that are shown
    bool omits_ephemeral = false;
  };
  Voters CountVoters() const;
  void CheckMinority();
  bool HasExpired(const MemberEntry& member) const;
  std::vector<std::string> AccusersOf(const MemberEntry& member) const;
  // Has our own accusation of `member` signed, unless we have one; `tell` sends it to the accused.
  struct Accuse {
    bool broadcast = false;
    bool tell = false;
  };
  void RequestAccusation(MemberEntry& member, StatementKind kind, Accuse how);
  const StatementRef* OwnAccusationOf(const MemberEntry& member) const {
    return member.row.AccusationBy(self_.name);
  }
  void OnAccusationSigned(const StatementRef& statement);

  // ---- protocol_probe.cc
  void StartProbing();
  void OnWatchTick();
  void OnProbeTick();
  void HurryRandomProbe();
  MemberEntry* NextOnRing();
  // The question that a ping of this nonce will be.
  uint64_t OpenProbe(const MemberEntry& member, bool is_check);
  std::optional<Probe> CloseProbe(uint64_t nonce);
  void StartProbe(MemberEntry& member);
  void OnProbeTimeout(uint64_t nonce);
  void OnProbeEnd(uint64_t nonce);
  void OnProbeFailed(MemberEntry& member, const Evidence& evidence, bool heard_anyone);
  void DoubtOurselves(const Probe& probe);
  Evidence EvidenceOf(const Probe& probe, const MemberEntry& member) const;
  void FinishProbe(uint64_t nonce);
  // What one packet may still make this node do.
  struct PacketBudget {
    int pings = 16;
    int relays = 4;
    int wants = 4;
  };
  void HandleMessage(MemberEntry& from, const Message& message, PacketBudget& budget,
                     std::vector<Message>& replies);
  void OnWantOwner(MemberEntry& from, const std::string& name);
  void OnAck(MemberEntry& from, const Ack& ack);
  void OnNack(const MemberEntry& from, uint64_t nonce);
  void OnIndirectPing(MemberEntry& from, const IndirectPing& ask);
  void OnRelayNack(uint64_t nonce);
  void EndRelay(uint64_t nonce);

  // ---- protocol_check.cc
  void CheckAccused(MemberEntry& member);
  // Somebody has concluded that this suspect is dead. True: others may need to hear it as well.
  bool CheckConcluded(MemberEntry& member);
  void Check(MemberEntry& member);
  bool IsConcludedByOthers(const MemberEntry& member) const;
  bool IsUnanswered() const;
  bool IsDoubtful() const;
  size_t VerdictsOn(const MemberEntry& member) const;
  bool AsksHostAgain(MemberEntry& member);
  void NoteSilentHost(MemberEntry& member, const Probe& probe);
  // When what this node has found out itself ends the suspicion; never: that is not enough.
  Instant EarlyEndOf(const MemberEntry& member) const;

  // ---- protocol_health.cc
  // `unseen`: time that has passed besides, of which the clock shows nothing.
  void VoidOverdueProbes(Duration unseen);
  void HoldSuspicions();
  // A valid frame or stream came from a member.
  void Heard();
  void HeardFrom(MemberEntry& member);
  void OnIsolationTimer();
  Duration SilenceMax() const;
  Duration UnansweredMax() const;
  Instant WatchAnswers();
  // Something has left this machine.
  void EndMute();
  // A member has shown that what we send arrives.
  void Answered();
  void UpdateIsolated(std::string detail);
  // It has answered a datagram of ours, or no longer counts.
  void EndRefusal(uint32_t member);
  int HealthFactor() const { return options_.lifeguard.health_scaling ? health_.score() + 1 : 1; }
  Duration ProbeRound() const { return options_.probe_interval * HealthFactor(); }
  bool MayAccuse() const;
  bool HasKeyTrouble() const { return now_ < key_trouble_until_; }

  // ---- protocol_rtt.cc
  void NoteRtt(MemberEntry& from, Duration rtt);
  // Whether the ack answers a ping of the application's.
  bool FinishPing(MemberEntry& from, uint64_t nonce);
  void OnDatagram(MemberEntry& from, const AppDatagram& datagram);

  // ---- protocol_census.cc
  void ConsiderCensus();
  void AskCensus();
  void AskCensusByStream();
  void OnCensusStreamAck();
  void OnCensusTimer();
  void VoidCensus();

  // ---- protocol_gossip.cc
  bool FitsPacket(const Statement& statement) const;
  bool IsKnownToAll() const;
  void Broadcast(BroadcastClass broadcast_class, const StatementRef& statement);
  void ArmGossip();
  void HurryGossip();
  void OnGossipTick();
  // False: there was nothing for it.
  bool GossipTo(MemberEntry& member, size_t bytes, bool count);
  void SendMessages(MemberEntry& member, std::vector<Message> messages);
  void SendStatement(MemberEntry& member, const StatementRef& statement);
  void Send(MemberEntry& member, Packet packet);
  // Tells a process that is not the one in the table, by its own Alive.
  void SendToStale(const StatementRef& to, MemberEntry& member);
  // An accusation with effect about `member`, for it to refute; null if there is none.
  StatementRef AccusationAbout(const MemberEntry& member) const;
  void TellAccused(MemberEntry& member);
  // An accusation of `member` that it has answered, come from `source`: its signer may not know.
  void OnStale(MemberEntry& member, const StatementRef& accusation, const MemberEntry& source);
  // Whether something may be sent on account of what `signer` has said in vain.
  bool MayTell(MemberEntry& signer);
  // Asks `other` what `member` says of itself.
  void AskAbout(const MemberEntry& member, MemberEntry& other);
  void WarnSuspect(MemberEntry& member);
  std::vector<MemberEntry*> PickLiving(size_t count, const MemberEntry* except);

  // ---- protocol_sync.cc
  struct Sync {
    SyncReason reason = SyncReason::kJoin;
    std::optional<uint32_t> contact;
    std::string member;  // whom, unless a contact
    uint64_t own_hash = 0;
    uint64_t their_hash = 0;
    bool learned = false;
  };
  void BeginSync(Sync sync, SyncTarget target);
  void OnContactTimer(uint32_t index);
  void OnContactFinished(uint32_t index, SyncOutcome outcome, const Source* peer);
  void ForgetOneOff(uint32_t index, bool answered);
  // Whoever knows nobody starts by a contact: what its cluster has said is history.
  void ExpectStart();
  void OnRetryTimer();
  void ArmRetry();
  // `with`: that member where it lives, else any.
  void StartRoutineSync(std::string_view with = {});
  void OnRoutineTimer();
  void NoteView(MemberEntry& from, uint64_t hash);
  void ConsiderHashSync();
  void OnHashSyncFinished(const Sync& sync, SyncOutcome outcome);
  void ExpectReturns();
  void ScheduleContactOf(const MemberEntry& member);
  // One that is busy lives, and says when to come again: it is no worse for being asked anew.
  Duration BusyPause() { return sync_rng_.Between(options_.retry_min, options_.retry_min * 2); }

  // ---- protocol_join.cc
  void BeginSettling();
  void TellContacts();
  void SettleAfter(Duration wait);
  void OnJoinTimer();
  void CompareAfterJoin(Joining::With with, const std::vector<MemberEntry*>& asked);
  // Whether others may be joining by our contact as we are.
  bool IsJoiningCrowd() const {
    return joining_.is_under_way() && living_.size() >= Joining::kCrowd;
  }
  void EndJoining();
  // One of our contacts; null: none of them lives.
  MemberEntry* PickContact();
  // Whether the ack answers a ping of ours that compares tables.
  bool OnJoinAck(MemberEntry& from, const Ack& ack);
  void SyncAfterJoin(const MemberEntry& member);
  void OnJoinSyncFinished(const Sync& sync);

  // ---- protocol_events.cc
  enum class Path : uint8_t { kOwn, kGossip, kSync };
  // A statement of a said kind, verified; `source` has sent it, if known.
  void HearSaid(const StatementRef& statement, const MemberEntry* source);
  // Whether it was new and is told here.
  bool HearEvent(const StatementRef& statement, Path path);
  void Deliver(const StatementRef& statement);
  void OnSaidSigned(const StatementRef& statement);
  // Whether `lamport` is one that the clock may follow.
  bool WitnessLamport(uint64_t lamport);
  // Whether `from` answers as a contact of ours, and not as a member that we have picked.
  bool IsFromContact(const Source& from) const;
  // A contact says how far the cluster is; what lies before is history to us.
  void TakeStart(std::span<const StatementRef> events, uint64_t clock);
  // Said by a process of its member that has since been replaced.
  bool IsOfFormerLife(const Statement& statement) const;
  SayResult MaySay(const Said& said, size_t payload_bytes) const;
  RateLimit SayLimit() const {
    return RateLimit::PerSecond(options_.event_burst, options_.events_per_s);
  }
  // The next Lamport time; spends what the rate allows.
  uint64_t SpendSay();
  uint64_t ShownEventDigest() const;
  void NoteEvents();
  Ack AckOf(uint64_t nonce) const { return {nonce, set_hash().low, ShownEventDigest()}; }
  void NoteAck(MemberEntry& from, const Ack& ack);
  void DropUntrustedEvents(std::span<const Hash256> certificates);
  void CheckEventsSoon();
  void ArmEventSync();
  void OnEventSyncTimer();
  void OnEventSyncFinished(SyncOutcome outcome);
  void OnCoalesceTimer();

  // ---- protocol_queries.cc
  using InternalTable =
      std::map<std::string, std::function<std::string(const Protocol&, const SaidQuery&)>,
               std::less<>>;
  static const InternalTable& InternalQueries();
  void HearQuery(const StatementRef& statement, const MemberEntry* source);
  void HearAnswer(const StatementRef& statement, const MemberEntry* source);
  void OnQuerySigned(const StatementRef& statement);
  void OnAnswerSigned(const StatementRef& statement);
  // Hands a query that asks us to the application, or answers it where it is the node's own.
  void TakeQuery(const StatementRef& statement, Instant deadline);
  void OnReply(const QueryKey& query, std::string_view from, bool is_ack, std::string payload);
  void OnQueryTimer();
  void EndQueries();
  void SendAnswers();
  void OnReceipt(const MemberEntry& from, uint64_t answer);
  std::string AnswerReach() const;
  Reach ReachOf(const MemberEntry& member) const;

  const ProtocolOptions options_;
  SelfIdentity self_;
  Instant now_;
  Rng probe_rng_;
  Rng gossip_rng_;
  Rng sync_rng_;
  Rng nonce_rng_;
  Timers timers_;
  std::vector<Action> actions_;
  Standing standing_;  // the flags; standing() adds what the parts know
  ProtocolCounters counters_;
  bool started_ = false;

  // Ourselves.
  Incarnation incarnation_;
  StatementRef own_alive_;
  StatementRef own_leave_;
  BroadcastClass sign_class_ = BroadcastClass::kJoin;
  bool tell_announced_ = false;
  uint32_t boot_wanted_ = 0;  // asked to be persisted, 0 if nothing is
  int boot_attempts_ = 0;
  bool sign_pending_ = false;
  std::optional<BootId> rival_;    // the process above which we have put ourselves
  std::optional<BootId> cleared_;  // a supposed twin that did not answer
  bool twin_asked_ = false;
  // Accusers at the present incarnation, not yet answered; whether they are believed.
  std::map<std::string, bool, std::less<>> accused_by_;
  std::string told_by_;                 // who passed the last of these accusations on
  std::vector<std::string> answer_to_;  // accusers who get our refutation first
  Instant refute_after_;
  Instant refute_doubted_after_;   // those that are not believed
  std::vector<Tag> fitting_tags_;  // of the last own Alive that a datagram holds

  // The table.
  MemberTable members_;
  std::vector<MemberEntry*> living_;  // the alive and suspect others, in no meaningful order
  std::deque<std::pair<Instant, uint32_t>> recently_dead_;
  MemberEntry* own_ = nullptr;
  std::map<uint32_t, std::string> unlisted_;  // by number; who brought the name up
  size_t dead_shown_ = 0;
  std::function<bool(const Statement&)> is_ephemeral_;
  bool has_met_ephemeral_ = false;
  size_t suspicions_ = 0;
  SetHasher set_hasher_;
  Instant hash_changed_at_;
  SignerRecords signers_;
  CaseBook cases_;
  std::map<std::pair<std::string, StatementKind>, Accuse> accusations_wanted_;  // being signed
  int64_t wall_unix_s_ = 0;  // 0: unknown, or doubted
  bool clock_suspect_ = false;

  // Probing.
  ProbeOrder probe_order_;
  MemberEntry* next_on_ring_ = nullptr;  // null: to be looked for
  Probes probes_;
  Relays relays_;
  struct AppPing {
    uint32_t member = 0;
    Instant sent;
  };
  std::map<uint64_t, AppPing> pings_;

  // Whether this node is itself the sick one, cut off, or on the smaller side.
  Hearing hearing_;
  LocalHealth health_;
  SendTrouble send_trouble_;
  Doubters doubters_;
  Census census_;
  uint32_t last_heard_from_ = 0;  // its number
  Instant key_trouble_until_;
  Instant key_trouble_told_;

  // Dissemination.
  BroadcastQueue broadcasts_;
  GossipCircle circle_;
  Instant gossip_after_;
  Instant random_probe_after_;  // where tables differ

  // Sync.
  struct Contact {
    std::string member;  // who answered there last
    int attempts = 0;
    bool in_flight = false;
    bool once = false;  // a one-off join
  };
  std::map<uint32_t, Contact> contacts_;
  std::set<uint32_t> first_round_;  // contacts whose first answer we await before announcing
  bool contact_answered_ = false;
  std::map<uint64_t, Sync> syncs_;
  uint64_t next_sync_ = 1;
  bool was_fruitless_ = false;  // the last sync of tables, contacts' aside, taught us nothing
  RetryList retries_;
  std::deque<std::string> lost_;  // in retries_ although their tombstones are gone
  size_t retries_in_flight_ = 0;
  Instant retry_after_;
  Instant expect_after_;
  Instant seek_after_;
  static constexpr size_t kViewsMax = 4;
  std::vector<std::pair<uint32_t, uint64_t>> views_;     // last acks of distinct members
  std::deque<std::pair<uint64_t, uint64_t>> fruitless_;  // pairs of hashes
  Instant differ_since_ = Instant::Never();
  Instant hash_sync_after_;
  int hash_sync_attempts_ = 0;  // that changed nothing
  int hash_sync_failures_ = 0;  // that did not come about
  bool hash_sync_in_flight_ = false;

  // Joining.
  Joining joining_;

  // What members say.
  struct EventSync {
    DigestWatch::Due with;
    uint64_t own_before = 0;
  };
  UserEventStore events_;
  EventCoalescer coalescer_;
  DigestWatch digests_;
  SignerRecords say_rates_;      // of each origin, at a multiple of what a node allows itself
  SignerRecords answer_rates_;   // answers and questions passed on for each member
  SignerRecords receipt_rates_;  // receipts for answers to us, for each member
  TokenBucket own_says_;
  uint64_t lamport_ = 0;
  uint64_t start_lamport_ = 0;           // what others were at when we started: older is history
  uint64_t query_start_ = 0;             // the same for queries
  bool events_begun_ = false;            // the start is known, or there is nobody to ask
  bool telling_history_ = false;         // while events of before our start are heard
  bool check_events_ = false;            // we were away for longer than digests are shown
  std::optional<EventSync> event_sync_;  // in flight
  OwnQueries own_queries_;
  HeardQueries heard_queries_;
  AnswerOutbox outbox_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_PROTOCOL_H_
