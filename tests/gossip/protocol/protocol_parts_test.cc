// Tests each part of the protocol without Protocol. A fixture builds one part and only the parts
// below it, and the test calls the part's timers by hand.
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "gossip/protocol/context.h"
#include "gossip/protocol/detector/failure_detector.h"
#include "gossip/protocol/detector/health_monitor.h"
#include "gossip/protocol/dissemination/disseminator.h"
#include "gossip/protocol/events/queries.h"
#include "gossip/protocol/events/user_events.h"
#include "gossip/protocol/extension.h"
#include "gossip/protocol/lifecycle/local_member.h"
#include "gossip/protocol/lifecycle/peer_lifecycle.h"
#include "gossip/protocol/membership/membership.h"
#include "gossip/protocol/sync/anti_entropy.h"
#include "gossip/protocol/sync/sync_table.h"
#include "gossip/testing/fake_signer.h"

namespace sotto::testing {
namespace {

class MembershipPart : public ::testing::Test {
 protected:
  static constexpr Incarnation kFirst = Incarnation::Of(1, 0);

  static StatementRef AliveOf(std::string_view name, uint32_t counter = 0) {
    return FakeAlive(MakeFakeProcess(name), Incarnation::Of(1, counter));
  }
  static StatementRef SuspectBy(std::string_view accuser, std::string_view subject) {
    return FakeAccusation(StatementKind::kSuspect, subject, kFirst, accuser);
  }

  // Sets what LocalMember sets when the node announces itself.
  void Activate() {
    self.started = self.announced = true;
    self.alive = AliveOf("me");
  }
  MemberEntry& AddAlive(std::string_view name) {
    MemberEntry& member = members.Add(name, {});
    members.Apply(member, AliveOf(name));
    members.AdoptAlive(member, member.row.owner());
    members.SetState(member, MemberState::kAlive);
    return member;
  }

  // Removes the actions of type A from the output and returns them.
  template <typename A>
  std::vector<A> Take() {
    std::vector<A> taken;
    std::erase_if(ctx.actions, [&taken](const Action& action) {
      if (const A* match = std::get_if<A>(&action)) taken.push_back(*match);
      return std::holds_alternative<A>(action);
    });
    return taken;
  }
  std::vector<EventKind> TakeEvents() {
    std::vector<EventKind> kinds;
    for (const EmitEvent& emit : Take<EmitEvent>()) kinds.push_back(emit.event.kind);
    return kinds;
  }
  // Advances the clock to the next timer of this kind, and drops earlier timers. Returns its id.
  uint64_t RunTo(TimerKind kind) {
    while (ctx.timers.Next() != Instant::Never()) {
      ctx.now = std::max(ctx.now, ctx.timers.Next());
      const TimerId timer = ctx.timers.TakeDue(ctx.now).value();
      if (timer.kind == kind) return timer.id;
    }
    ADD_FAILURE() << "no such timer is armed";
    return 0;
  }

  const FakeProcess process = MakeFakeProcess("me");
  LocalState self{{"test", "me", process.boot_id, 1, {}, process.addresses}};
  ProtocolContext ctx{ProtocolOptions::Lan(), self, 1, Instant::FromNanos(1'000'000'000'000)};
  Membership members{ctx};
};

TEST(IsLivingState, HoldsForAliveAndSuspectOnly) {
  EXPECT_TRUE(IsLiving(MemberState::kAlive));
  EXPECT_TRUE(IsLiving(MemberState::kSuspect));
  EXPECT_FALSE(IsLiving(MemberState::kDead));
  EXPECT_FALSE(IsLiving(MemberState::kLeft));
  EXPECT_FALSE(IsLiving(MemberState::kForgotten));
}

TEST_F(MembershipPart, SetStateReturnsTheChangeAndKeepsTheCounts) {
  const SetHash empty = members.hash();
  MemberEntry& a = AddAlive("a");
  EXPECT_NE(members.hash(), empty);
  EXPECT_EQ(members.SetState(a, MemberState::kSuspect), Membership::Change::kNone);
  EXPECT_EQ(members.suspects(), 1U);
  EXPECT_EQ(members.SetState(a, MemberState::kDead), Membership::Change::kNoLongerLiving);
  EXPECT_EQ(members.suspects(), 0U);
  EXPECT_EQ(members.hash(), empty);
  EXPECT_EQ(members.CountVoters().known, 2U);
  members.Hide(a);
  EXPECT_EQ(members.CountVoters().known, 1U);
  EXPECT_EQ(members.SetState(a, MemberState::kAlive), Membership::Change::kNowLiving);
  EXPECT_TRUE(ctx.actions.empty());
}

TEST_F(MembershipPart, TheRingSkipsSuspects) {
  AddAlive("a");
  AddAlive("b");
  MemberEntry* first = members.NextOnRing();
  members.SetState(*first, MemberState::kSuspect);
  ASSERT_NE(members.NextOnRing(), nullptr);
  EXPECT_NE(members.NextOnRing(), first);
  members.SetState(*first, MemberState::kAlive);
  EXPECT_EQ(members.NextOnRing(), first);
}

TEST_F(MembershipPart, OneAccuserIntroducesAtMostSixteenNames) {
  for (int i = 0; i < 16; ++i) {
    ASSERT_TRUE(members.MayIntroduce("liar"));
    members.Add("ghost" + std::to_string(i), "liar");
  }
  EXPECT_FALSE(members.MayIntroduce("liar"));
  EXPECT_TRUE(members.MayIntroduce("other"));
  members.Apply(*members.OldestUnlisted(), AliveOf("ghost0"));
  EXPECT_TRUE(members.MayIntroduce("liar"));
}

TEST_F(MembershipPart, TheSyncTableNamesTheDeadAndOffersTheirTombstones) {
  Activate();
  AddAlive("a");
  members.SetState(AddAlive("b"), MemberState::kDead);
  const SyncTable table = BuildSyncTable(members, self);
  EXPECT_EQ(table.statements.size(), 2U);
  EXPECT_EQ(table.dead_names, std::vector<std::string>{"b"});
  const auto tombstones = FindTombstones(members, {{AliveOf("a"), AliveOf("b")}, {}});
  ASSERT_EQ(tombstones.size(), 1U);
  EXPECT_EQ(tombstones[0]->subject, "b");
}

class DisseminatorPart : public MembershipPart {
 protected:
  Disseminator gossip{ctx, members};
};

TEST_F(DisseminatorPart, SendsNothingBeforeTheNodeIsActive) {
  gossip.Broadcast(BroadcastClass::kJoin, AliveOf("b"));
  gossip.SendMessages(AddAlive("a"), {Ping{7}});
  EXPECT_TRUE(gossip.queue().empty());
  EXPECT_TRUE(ctx.actions.empty());
}

TEST_F(DisseminatorPart, GossipsABroadcastUpToTheTransmitLimit) {
  Activate();
  gossip.AddTarget(AddAlive("a"));
  gossip.Broadcast(BroadcastClass::kUpdate, AliveOf("b"));
  for (int i = 0; i < gossip.TransmitLimit(); ++i) {
    RunTo(TimerKind::kGossip);
    gossip.OnTimer();
    EXPECT_EQ(Take<SendPacket>().size(), 1U);
  }
  EXPECT_TRUE(gossip.queue().empty());
  EXPECT_FALSE(ctx.timers.IsArmed({TimerKind::kGossip, 0}));
}

TEST_F(DisseminatorPart, PiggybacksBroadcastsOnMessages) {
  Activate();
  const StatementRef news = AliveOf("b");
  gossip.Broadcast(BroadcastClass::kUpdate, news);
  gossip.SendMessages(AddAlive("a"), {Ping{7}});
  EXPECT_EQ(Take<SendPacket>().at(0).packet.statements, std::vector{news});
}

class HealthMonitorPart : public DisseminatorPart {
 protected:
  HealthMonitor health{ctx, members, gossip};
};

TEST_F(HealthMonitorPart, ReportsIsolationUntilTrafficArrives) {
  Activate();
  AddAlive("a");
  health.Start();
  EXPECT_FALSE(health.NoteTraffic());
  ctx.now += Duration::Seconds(10);
  health.OnIsolationTimer();
  EXPECT_EQ(TakeEvents(), std::vector{EventKind::kIsolated});
  EXPECT_FALSE(health.MayAccuse());
  ASSERT_TRUE(health.NoteTraffic());
  health.EndSilence();
  EXPECT_EQ(TakeEvents(), std::vector{EventKind::kReconnected});
  EXPECT_TRUE(health.MayAccuse());
}

TEST_F(HealthMonitorPart, OnlyALongSendOutageExtendsSuspicions) {
  health.NoteProbeUnsent();
  EXPECT_TRUE(health.IsMute());
  EXPECT_FALSE(health.NoteReply());
  health.NoteProbeUnsent();
  ctx.now += ctx.options.probe_interval * 3;
  EXPECT_TRUE(health.NoteReply());
  EXPECT_FALSE(health.IsMute());
}

TEST_F(HealthMonitorPart, ReportsAMinorityWhenMostMembersAreDead) {
  members.SetState(AddAlive("a"), MemberState::kDead);
  health.minority().Update();
  EXPECT_FALSE(health.minority().is_minority());
  members.SetState(AddAlive("b"), MemberState::kDead);
  health.minority().Update();
  EXPECT_EQ(TakeEvents(), std::vector{EventKind::kMinority});
}

class SuspicionsPart : public HealthMonitorPart {
 protected:
  Suspicions suspicions{ctx, members, gossip, health};
};

TEST_F(SuspicionsPart, ReturnsTheVerdictAtTheDeadlineWithoutApplyingIt) {
  MemberEntry& a = AddAlive("a");
  suspicions.Suspect(a, "b");
  EXPECT_EQ(TakeEvents(), std::vector{EventKind::kSuspected});
  EXPECT_EQ(suspicions.OnTimer(a), std::nullopt);
  ctx.now = suspicions.DeadlineOf(a);
  EXPECT_EQ(suspicions.OnTimer(a), MemberState::kDead);
  EXPECT_EQ(a.state, MemberState::kSuspect);
}

TEST_F(SuspicionsPart, DropsAnAccusationThatWasRefutedWhileItWasSigned) {
  Activate();
  MemberEntry& a = AddAlive("a");
  suspicions.Accuse(a, StatementKind::kSuspect);
  const StatementRef accusation = FakeSign(Take<SignStatement>().at(0).draft, process);
  members.Apply(a, AliveOf("a", 1));
  suspicions.OnSigned(accusation);
  EXPECT_TRUE(gossip.queue().empty());
}

class ProberPart : public SuspicionsPart {
 protected:
  Prober prober{ctx, members, gossip, health, suspicions};
};

TEST_F(ProberPart, OnlyTheTargetsAckCompletesADirectProbe) {
  Activate();
  MemberEntry& a = AddAlive("a");
  prober.StartProbe(a);
  const uint64_t nonce = std::get<Ping>(Take<SendPacket>().at(0).packet.messages.at(0)).nonce;
  ctx.now += Duration::Millis(3);
  EXPECT_FALSE(prober.OnAck(AddAlive("b"), nonce));
  EXPECT_TRUE(prober.OnAck(a, nonce));
  EXPECT_EQ(a.rtt, Duration::Millis(3));
  EXPECT_FALSE(prober.OnAck(a, nonce));
}

TEST_F(ProberPart, AnUnansweredProbeTriesARelayAndAStreamAndThenSuspects) {
  Activate();
  MemberEntry& a = AddAlive("a");
  AddAlive("b");
  prober.StartProbe(a);
  prober.OnProbeTimeout(RunTo(TimerKind::kProbeTimeout));
  EXPECT_EQ(ctx.counters.indirect_asked, 1U);
  EXPECT_EQ(Take<SendStreamPing>().size(), 1U);
  prober.OnProbeEnd(RunTo(TimerKind::kProbeEnd));
  EXPECT_EQ(a.state, MemberState::kSuspect);
}

class FallbackStreamsPart : public ProberPart {
 protected:
  void SetUp() override {
    Activate();
    target.knows_us = true;
  }

  // Runs a probe until it dials, and returns its nonce.
  uint64_t Dial() {
    prober.StartProbe(target);
    prober.OnProbeTimeout(RunTo(TimerKind::kProbeTimeout));
    Take<SendPacket>();
    return Take<SendStreamPing>().at(0).nonce;
  }
  StreamPingStep Poll(uint64_t nonce) { return prober.streams().Poll(nonce); }
  Duration TimeUntilHandshake(uint64_t nonce) {
    const Instant connected = ctx.now;
    StreamPingStep step = Poll(nonce);
    for (; step.wait > Duration(); step = Poll(nonce)) ctx.now += step.wait;
    EXPECT_FALSE(step.hangs_up);
    return ctx.now - connected;
  }

  MemberEntry& target = AddAlive("target");
  MemberEntry& relay = AddAlive("relay");
};

TEST_F(FallbackStreamsPart, HangsUpAfterADirectOrRelayedAck) {
  for (MemberEntry* from : {&relay, &target}) {
    const uint64_t nonce = Dial();
    ASSERT_GT(Poll(nonce).wait, Duration());
    ASSERT_TRUE(prober.OnAck(*from, nonce));
    EXPECT_TRUE(Poll(nonce).hangs_up);
  }
}

TEST_F(FallbackStreamsPart, TheAckOfARepeatedPingCompletesTheProbe) {
  const uint64_t nonce = Dial();
  Poll(nonce);
  const Ping repeated = std::get<Ping>(Take<SendPacket>().at(0).packet.messages.at(0));
  EXPECT_TRUE(prober.OnAck(target, repeated.nonce));
  EXPECT_TRUE(Poll(nonce).hangs_up);
}

TEST_F(FallbackStreamsPart, OtherAcksDoNotEndTheStream) {
  const uint64_t nonce = Dial();
  prober.OnAck(AddAlive("unasked"), nonce);
  prober.OnAck(target, nonce + 1);
  EXPECT_FALSE(Poll(nonce).hangs_up);
}

TEST_F(FallbackStreamsPart, OnlyTheFirstProbeWaitsAfterUdpIsLost) {
  const uint64_t nonce = Dial();
  EXPECT_EQ(TimeUntilHandshake(nonce), Duration::Millis(50));
  prober.OnStreamAck(nonce);
  EXPECT_EQ(TimeUntilHandshake(Dial()), Duration());
}

TEST_F(FallbackStreamsPart, DoesNotWaitForAMemberThatNeverSentADatagram) {
  target.knows_us = false;
  EXPECT_EQ(TimeUntilHandshake(Dial()), Duration());
}

TEST_F(FallbackStreamsPart, DoesNotWaitOnALongLink) {
  prober.meter().OnStream(&target, Duration::Millis(80));
  EXPECT_EQ(TimeUntilHandshake(Dial()), Duration());
}

TEST_F(FallbackStreamsPart, DoesNotWaitAfterASlowConnect) {
  const uint64_t nonce = Dial();
  ctx.now += Duration::Millis(200);
  EXPECT_EQ(TimeUntilHandshake(nonce), Duration());
}

TEST_F(FallbackStreamsPart, FetchesARefutationAtOnceEvenAfterAnAck) {
  const uint64_t nonce = Dial();
  members.Apply(target, SuspectBy("relay", "target"));
  suspicions.Suspect(target, "relay");
  EXPECT_EQ(TimeUntilHandshake(nonce), Duration());
  prober.OnAck(target, nonce);
  EXPECT_EQ(TimeUntilHandshake(nonce), Duration());
}

TEST_F(FallbackStreamsPart, OnlyADirectAckEndsTheTestOfABrokenLink) {
  prober.links().NoteRelayed(target.number, relay);
  for (int i = 0; i < 4; ++i) prober.links().Retest();
  const uint64_t nonce = Take<SendStreamPing>().at(0).nonce;
  prober.OnAck(relay, nonce);
  EXPECT_FALSE(Poll(nonce).hangs_up);
  prober.OnAck(target, nonce);
  EXPECT_TRUE(Poll(nonce).hangs_up);
}

TEST_F(FallbackStreamsPart, StopsWaitingOnALinkThatCarriesOnlyTcp) {
  ASSERT_TRUE(prober.OnAck(relay, Dial()));
  for (int i = 0; i < 4; ++i) prober.links().Retest();
  EXPECT_GT(TimeUntilHandshake(Take<SendStreamPing>().at(0).nonce), Duration());
  prober.links().OnStreamAck(target);
  EXPECT_EQ(TimeUntilHandshake(Dial()), Duration());
}

using PingRelayPart = DisseminatorPart;

TEST_F(PingRelayPart, ReturnsTheRequestWhenTheTargetAcks) {
  Activate();
  PingRelay relay(ctx, members, gossip);
  const MemberEntry& a = AddAlive("a");
  const MemberEntry& b = AddAlive("b");
  relay.OnIndirectPing(a, {42, "b"});
  const uint64_t nonce = std::get<Ping>(Take<SendPacket>().at(0).packet.messages.at(0)).nonce;
  EXPECT_FALSE(relay.OnAck(a, nonce));
  const Relay request = relay.OnAck(b, nonce).value();
  EXPECT_EQ(request.prober, a.number);
  EXPECT_EQ(request.nonce, 42U);
  EXPECT_EQ(ctx.timers.Next(), Instant::Never());
}

class FailureDetectorPart : public HealthMonitorPart {
 protected:
  FailureDetector detector{ctx, members, gossip, health};
};

TEST_F(FailureDetectorPart, AnAccusationStartsASuspicionAndACheck) {
  Activate();
  MemberEntry& a = AddAlive("a");
  const StatementRef accusation = SuspectBy("b", "a");
  detector.OnAccusation(a, accusation, nullptr, true);
  EXPECT_EQ(a.state, MemberState::kSuspect);
  EXPECT_EQ(ctx.counters.checks, 1U);
  EXPECT_TRUE(gossip.queue().Holds(*accusation));
}

TEST_F(FailureDetectorPart, ADiscreditedAccuserStartsNothing) {
  Activate();
  MemberEntry& a = AddAlive("a");
  for (int i = 0; i < SignerRecords::kOutcomes; ++i) {
    detector.suspicions().accusers().Refuted(ctx.now, "b");
  }
  detector.OnAccusation(a, SuspectBy("b", "a"), nullptr, true);
  EXPECT_EQ(a.state, MemberState::kAlive);
  EXPECT_EQ(ctx.counters.accusations_ignored, 1U);
}

class AntiEntropyPart : public HealthMonitorPart {
 protected:
  // Finishes the only sync that was requested, and returns its reason.
  SyncReason FinishSync(SyncOutcome outcome) {
    const std::vector<StartSync> started = Take<StartSync>();
    EXPECT_EQ(started.size(), 1U);
    sync.OnSyncFinished(sync.syncs().Finish(started.at(0).id, outcome), outcome, nullptr, false);
    return started.at(0).reason;
  }

  AntiEntropy sync{ctx, members, gossip, health, 1};
};

TEST_F(AntiEntropyPart, DialsAnUnreachableContactAgain) {
  sync.Start();
  EXPECT_TRUE(sync.contacts().AwaitsFirstAnswer());
  EXPECT_EQ(FinishSync(SyncOutcome::kUnreachable), SyncReason::kJoin);
  EXPECT_FALSE(sync.contacts().AwaitsFirstAnswer());
  sync.contacts().OnTimer(static_cast<uint32_t>(RunTo(TimerKind::kContact)));
  EXPECT_EQ(FinishSync(SyncOutcome::kUnreachable), SyncReason::kJoin);
}

TEST_F(AntiEntropyPart, SyncsOnceForAHashThatKeepsDiffering) {
  Activate();
  MemberEntry& a = AddAlive("a");
  const uint64_t other = members.hash().low + 1;
  EXPECT_TRUE(sync.OnView(a, other));
  EXPECT_TRUE(ctx.actions.empty());
  ctx.now += ctx.options.sync_settle;
  EXPECT_TRUE(sync.OnView(a, other));
  EXPECT_EQ(FinishSync(SyncOutcome::kMerged), SyncReason::kHash);
  ctx.now += ctx.options.sync_interval;
  EXPECT_TRUE(sync.OnView(a, other));
  EXPECT_TRUE(ctx.actions.empty());
}

TEST_F(AntiEntropyPart, AJoinerIsCaughtUpWhenAMemberHasTheSameHash) {
  Activate();
  const MemberEntry& a = AddAlive("a");
  sync.join().OnContactAnswered("a");
  EXPECT_TRUE(Take<SendPacket>().at(0).hello);
  RunTo(TimerKind::kJoinAgain);
  sync.join().OnTimer();
  const uint64_t nonce = std::get<Ping>(Take<SendPacket>().at(0).packet.messages.at(0)).nonce;
  EXPECT_FALSE(sync.join().is_caught_up());
  EXPECT_TRUE(sync.join().OnAck(a, {nonce, members.hash().low}));
  EXPECT_TRUE(sync.join().is_caught_up());
}

TEST_F(AntiEntropyPart, DialsADeadMemberAfterItsRowIsGone) {
  Activate();
  sync.reconnector().Add(AddAlive("a"));
  sync.reconnector().Rearm();
  sync.reconnector().OnRowRemoved("a");
  RunTo(TimerKind::kRetry);
  sync.reconnector().OnTimer();
  EXPECT_EQ(FinishSync(SyncOutcome::kUnreachable), SyncReason::kRetry);
  EXPECT_TRUE(sync.reconnector().Forget("a"));
  EXPECT_TRUE(sync.reconnector().empty());
}

class LocalMemberPart : public AntiEntropyPart {
 protected:
  void SignAlive() { local.OnAliveSigned(FakeSign(Take<SignStatement>().at(0).draft, process)); }

  SignerRecords accusers{16, 2};
  CaseBook history;
  LocalMember local{self, ctx, members, gossip, health, sync, accusers, history};
};

TEST_F(LocalMemberPart, AnnouncesAboveTheBootNumberOfAPreviousRun) {
  local.Start();
  local.Apply(FakeAlive(MakeFakeProcess("me", 2), Incarnation::Of(7, 3)), nullptr);
  local.TryAnnounce();
  EXPECT_EQ(Take<PersistBoot>().at(0).boot_number, 8U);
  EXPECT_TRUE(ctx.actions.empty());
  local.OnBootPersisted(8);
  SignAlive();
  EXPECT_TRUE(self.IsActive());
  EXPECT_EQ(self.alive->incarnation, Incarnation::Of(8, 0));
}

TEST_F(LocalMemberPart, RefutesOnlyAnAccusationAtItsIncarnation) {
  local.Start();
  local.TryAnnounce();
  SignAlive();
  local.Apply(FakeAccusation(StatementKind::kSuspect, "me", Incarnation::Of(1, 9), "a"), nullptr);
  EXPECT_EQ(self.incarnation, kFirst);
  local.Apply(SuspectBy("b", "me"), nullptr);
  SignAlive();
  EXPECT_EQ(self.alive->incarnation, Incarnation::Of(1, 1));
  EXPECT_TRUE(gossip.queue().Holds(*self.alive));
}

class PeerLifecyclePart : public FailureDetectorPart {
 protected:
  AntiEntropy sync{ctx, members, gossip, health, 0};
  PeerLifecycle peers{ctx, members, gossip, health, detector, sync};
};

TEST_F(PeerLifecyclePart, AMemberJoinsDiesAndReturns) {
  EXPECT_TRUE(peers.Apply(AliveOf("a"), nullptr, false));
  EXPECT_FALSE(peers.Apply(AliveOf("a"), nullptr, false));
  EXPECT_TRUE(peers.Apply(SuspectBy("b", "a"), nullptr, false));
  RunTo(TimerKind::kMember);
  peers.OnMemberTimer(*members.Find("a"));
  EXPECT_FALSE(sync.reconnector().empty());
  EXPECT_TRUE(peers.Apply(AliveOf("a", 1), nullptr, false));
  EXPECT_TRUE(sync.reconnector().empty());
  EXPECT_EQ(TakeEvents(), (std::vector{EventKind::kJoined, EventKind::kSuspected, EventKind::kDied,
                                       EventKind::kReturned}));
}

class ExtensionPart : public FailureDetectorPart {
 protected:
  ExtensionPart() { Activate(); }
  ExtensionHost Host(uint32_t index = 0) {
    return {index, ctx, members, gossip, detector.prober(), sync};
  }

  AntiEntropy sync{ctx, members, gossip, health, 0};
  UserMessageGate gate{ctx, members};
};

TEST_F(ExtensionPart, EachExtensionHasItsOwnTimers) {
  Host(0).Arm(5, ctx.now);
  Host(1).Arm(5, ctx.now);
  Host(0).Arm(5, Instant::Never());
  const uint64_t id = RunTo(TimerKind::kExtension);
  EXPECT_EQ(ExtensionHost::ExtensionOf(id), 1U);
  EXPECT_EQ(ExtensionHost::TimerOf(id), 5U);
  EXPECT_EQ(ctx.timers.Next(), Instant::Never());
}

TEST_F(ExtensionPart, UserEventsDeliversOnceAndLeavesQueriesUnclaimed) {
  UserEvents events(Host(), gate);
  const FakeProcess a = MakeFakeProcess("a");
  const StatementRef event = FakeSaid(a, SaidEvent{"deploy", "v2", 4}, kFirst);
  EXPECT_TRUE(events.OnStatement(event, nullptr));
  EXPECT_TRUE(events.OnStatement(event, nullptr));
  EXPECT_EQ(Take<DeliverUserEvent>().size(), 1U);
  EXPECT_EQ(gate.clock(), 4U);
  EXPECT_FALSE(events.OnStatement(FakeSaid(a, SaidQuery{"load", "", 5, 1000}, kFirst), nullptr));
  Ack ack;
  events.AddDigest(ack);
  EXPECT_NE(ack.events, 0U);
}

TEST_F(ExtensionPart, UserEventsRequestsASyncWhenADigestDiffers) {
  UserEvents events(Host(), gate);
  events.OnAck(AddAlive("a"), {.events = 99});
  events.OnTimer(ExtensionHost::TimerOf(RunTo(TimerKind::kExtension)));
  EXPECT_EQ(Take<StartSync>().at(0).reason, SyncReason::kEvents);
}

TEST_F(ExtensionPart, QueriesResendsAnAnswerUntilItsReceiptArrives) {
  Queries queries(Host(), gate);
  const MemberEntry& a = AddAlive("a");
  const SaidQuery query{.name = "load", .lamport = 1, .timeout_ms = 60'000, .acks = false};
  ASSERT_TRUE(queries.OnStatement(FakeSaid(MakeFakeProcess("a"), query, kFirst), &a));
  const Say say = queries.PrepareAnswer(Take<DeliverQuery>().at(0).query.id, "0.5");
  const StatementRef answer = FakeSign(say.draft.value(), process);
  ASSERT_TRUE(queries.OnSigned(answer));
  queries.OnTimer(ExtensionHost::TimerOf(RunTo(TimerKind::kExtension)));
  EXPECT_EQ(Take<SendPacket>().size(), 2U);
  EXPECT_FALSE(queries.OnMessage(a, Ping{1}));
  EXPECT_TRUE(queries.OnMessage(a, AnswerReceipt{PrefixOf(answer->hash)}));
  EXPECT_EQ(ctx.timers.Next(), Instant::Never());
}

}  // namespace
}  // namespace sotto::testing
