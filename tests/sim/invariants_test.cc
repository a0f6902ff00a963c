// Each check of the invariants fires when it is fed with a history that breaks it, and only then.
#include "gossip/testing/invariants.h"

#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "gossip/testing/fake_signer.h"
#include "gtest/gtest.h"

namespace sotto::sim {
namespace {

using testing::FakeAccusation;
using testing::FakeAlive;
using testing::FakeProcess;
using testing::MakeFakeProcess;

class InvariantsTest : public ::testing::Test {
 protected:
  InvariantsTest() : invariants_(ProtocolOptions::Lan()), b_(MakeFakeProcess("b")) {
    invariants_.OnStart(0, "a");
  }

  void Tell(EventKind kind, uint32_t counter, std::string member = "b") {
    Event event;
    event.kind = kind;
    event.at = now_;
    event.member = std::move(member);
    event.incarnation = Incarnation::Of(1, counter);
    invariants_.OnEvent(0, event);
  }

  StatementRef Signed(StatementRef statement) {
    invariants_.OnSigned(statement->signer, *statement);
    return statement;
  }

  static MemberInfo Row(const StatementRef& owner, MemberState state = MemberState::kAlive) {
    MemberInfo info;
    info.name = owner->subject;
    info.state = state;
    info.incarnation = owner->incarnation;
    info.owner = owner;
    return info;
  }

  std::string Broken() const {
    return invariants_.violation() ? invariants_.violation()->invariant : "";
  }

  Invariants invariants_;
  FakeProcess b_;
  Instant now_;
};

TEST_F(InvariantsTest, AnHonestLifeBreaksNothing) {
  Tell(EventKind::kJoined, 0);
  Tell(EventKind::kSuspected, 0);
  Tell(EventKind::kRefuted, 1);
  Tell(EventKind::kUpdated, 2);
  Tell(EventKind::kSuspected, 2);
  Tell(EventKind::kDied, 2);
  Tell(EventKind::kReturned, 3);
  Tell(EventKind::kLeft, 3);
  Tell(EventKind::kReaped, 3);
  Tell(EventKind::kJoined, 4);
  Tell(EventKind::kForgotten, 4);
  EXPECT_EQ(Broken(), "");
}

TEST_F(InvariantsTest, AnIncarnationFallsInEvents) {
  Tell(EventKind::kJoined, 5);
  Tell(EventKind::kUpdated, 4);
  EXPECT_EQ(Broken(), "falling incarnation");
}

TEST_F(InvariantsTest, OnesOwnIncarnationFalls) {
  invariants_.OnOwnState(0, Incarnation::Of(2, 0), Standing{}, std::nullopt, 1);
  EXPECT_EQ(Broken(), "");
  invariants_.OnOwnState(0, Incarnation::Of(1, 9), Standing{}, std::nullopt, 1);
  EXPECT_EQ(Broken(), "falling incarnation");
}

TEST_F(InvariantsTest, AStoredIncarnationFalls) {
  invariants_.OnTable(0, {Row(Signed(FakeAlive(b_, Incarnation::Of(1, 5))))});
  EXPECT_EQ(Broken(), "");
  invariants_.OnTable(0, {Row(Signed(FakeAlive(b_, Incarnation::Of(1, 4))))});
  EXPECT_EQ(Broken(), "falling incarnation");
}

TEST_F(InvariantsTest, TheDeadReturnAtTheIncarnationOfTheirDeath) {
  Tell(EventKind::kJoined, 1);
  Tell(EventKind::kSuspected, 1);
  Tell(EventKind::kDied, 1);
  Tell(EventKind::kReturned, 1);
  EXPECT_EQ(Broken(), "resurrection");
}

TEST_F(InvariantsTest, TheLeftReturnAtTheIncarnationOfTheirLeave) {
  Tell(EventKind::kJoined, 1);
  Tell(EventKind::kLeft, 2);
  Tell(EventKind::kJoined, 2);
  EXPECT_EQ(Broken(), "resurrection");
}

TEST_F(InvariantsTest, ATableResurrectsWithoutAnEvent) {
  Tell(EventKind::kJoined, 1);
  Tell(EventKind::kSuspected, 1);
  Tell(EventKind::kDied, 1);
  StatementRef alive = Signed(FakeAlive(b_, Incarnation::Of(1, 1)));
  invariants_.OnTable(0, {Row(alive, MemberState::kDead)});
  EXPECT_EQ(Broken(), "");
  invariants_.OnTable(0, {Row(alive, MemberState::kAlive)});
  EXPECT_EQ(Broken(), "untold change");
}

TEST_F(InvariantsTest, AForgottenRowMayComeBackAsNew) {
  Tell(EventKind::kJoined, 1);
  Tell(EventKind::kLeft, 1);
  invariants_.OnTable(0, {});
  Tell(EventKind::kJoined, 1);
  EXPECT_EQ(Broken(), "");
}

TEST_F(InvariantsTest, ARowHoldsWhatItsOwnerNeverSigned) {
  invariants_.OnTable(0, {Row(FakeAlive(b_, Incarnation::Of(1, 1)))});
  EXPECT_EQ(Broken(), "forgery");
}

TEST_F(InvariantsTest, AnAliveSignedByAnotherMember) {
  StatementRef forged = FakeAlive(b_, Incarnation::Of(1, 1));
  invariants_.OnSigned("mallory", *forged);
  invariants_.OnTable(0, {Row(forged)});
  EXPECT_EQ(Broken(), "forgery");
}

TEST_F(InvariantsTest, AForgedStatementIsRelayed) {
  SendPacket send;
  send.to = Signed(FakeAlive(b_, Incarnation::Of(1, 1)));
  send.packet.statements = {
      Signed(FakeAccusation(StatementKind::kSuspect, "c", Incarnation(), "b"))};
  invariants_.OnSend(0, send, 3, true);
  EXPECT_EQ(Broken(), "");
  send.packet.statements = {FakeAccusation(StatementKind::kDead, "c", Incarnation(), "b")};
  invariants_.OnSend(0, send, 3, true);
  EXPECT_EQ(Broken(), "forgery");
}

TEST_F(InvariantsTest, TheDeadAreSuspected) {
  Tell(EventKind::kJoined, 1);
  Tell(EventKind::kSuspected, 1);
  Tell(EventKind::kDied, 1);
  Tell(EventKind::kSuspected, 1);
  EXPECT_EQ(Broken(), "impossible event");
}

TEST_F(InvariantsTest, DeathWithoutSuspicion) {
  Tell(EventKind::kJoined, 1);
  Tell(EventKind::kDied, 1);
  EXPECT_EQ(Broken(), "impossible event");
}

TEST_F(InvariantsTest, TheLeftDie) {
  Tell(EventKind::kJoined, 1);
  Tell(EventKind::kLeft, 1);
  Tell(EventKind::kDied, 1);
  EXPECT_EQ(Broken(), "impossible event");
}

TEST_F(InvariantsTest, RefutedWithoutSuspicion) {
  Tell(EventKind::kJoined, 1);
  Tell(EventKind::kRefuted, 2);
  EXPECT_EQ(Broken(), "impossible event");
}

TEST_F(InvariantsTest, JoinsTwice) {
  Tell(EventKind::kJoined, 1);
  Tell(EventKind::kJoined, 2);
  EXPECT_EQ(Broken(), "impossible event");
}

TEST_F(InvariantsTest, ANodeTellsItsOwnDeath) {
  Tell(EventKind::kDied, 1, "a");
  EXPECT_EQ(Broken(), "wrong about itself");
}

TEST_F(InvariantsTest, ANodeSeesItselfSuspect) {
  MemberInfo self;
  self.name = "a";
  self.state = MemberState::kSuspect;
  invariants_.OnOwnState(0, Incarnation::Of(1, 0), Standing{}, self, 1);
  EXPECT_EQ(Broken(), "wrong about itself");
}

TEST_F(InvariantsTest, ALeaverMaySeeItselfLeft) {
  MemberInfo self;
  self.name = "a";
  self.state = MemberState::kLeft;
  Standing standing;
  standing.leaving = true;
  invariants_.OnOwnState(0, Incarnation::Of(1, 0), standing, self, 1);
  EXPECT_EQ(Broken(), "");
  invariants_.OnOwnState(0, Incarnation::Of(1, 0), Standing{}, self, 1);
  EXPECT_EQ(Broken(), "wrong about itself");
}

TEST_F(InvariantsTest, APacketIsTooLarge) {
  SendPacket send;
  send.to = Signed(FakeAlive(b_, Incarnation::Of(1, 1)));
  StatementRef statement = Signed(FakeAlive(MakeFakeProcess("c"), Incarnation::Of(1, 1)));
  size_t fit =
      (ProtocolOptions::Lan().packet_bytes_max - kPacketOverheadBytes) / WireSizeMax(*statement);
  send.packet.statements.assign(fit, statement);
  invariants_.OnSend(0, send, 1000, true);
  EXPECT_EQ(Broken(), "");
  send.packet.statements.assign(fit + 1, statement);
  invariants_.OnSend(0, send, 1000, true);
  EXPECT_EQ(Broken(), "beyond a limit");
}

TEST_F(InvariantsTest, AStatementIsSentOnForEver) {
  SendPacket send;
  send.to = Signed(FakeAlive(b_, Incarnation::Of(1, 1)));
  send.packet.statements = {Signed(FakeAlive(MakeFakeProcess("c"), Incarnation::Of(1, 1)))};
  for (int i = 0; i < 5; ++i) invariants_.OnSend(0, send, 3, true);
  EXPECT_EQ(Broken(), "");
  for (int i = 0; i < 100; ++i) invariants_.OnSend(0, send, 3, true);
  EXPECT_EQ(Broken(), "beyond a limit");
}

TEST_F(InvariantsTest, AToleranceAllowsMoreQuestionsAboutASuspectButNoMoreRelays) {
  const StatementRef accusation =
      FakeAccusation(StatementKind::kSuspect, "c", Incarnation::Of(1, 1), "b");
  const auto count_allowed = [&](Duration tolerance, std::vector<Message> messages) {
    ProtocolOptions options = ProtocolOptions::Lan();
    options.outage_tolerance = tolerance;
    Invariants invariants(options);
    invariants.OnStart(0, "a");
    invariants.OnSigned("b", *accusation);
    const SendPacket send{FakeAlive(b_, Incarnation::Of(1, 1)),
                          {std::move(messages), {accusation}}};
    int sends = 0;
    for (; sends < 100 && !invariants.violation(); ++sends) invariants.OnSend(0, send, 3, true);
    return sends - 1;
  };
  const Duration tolerance = Duration::Seconds(360);
  const int relays = count_allowed(Duration(), {});
  EXPECT_EQ(relays, count_allowed(tolerance, {}));
  EXPECT_EQ(relays, count_allowed(Duration(), {WantOwner{"c"}}));
  EXPECT_EQ(relays + 26, count_allowed(tolerance, {WantOwner{"c"}}));
}

TEST_F(InvariantsTest, AnswersAndFavoursToTheDeadAreNotBroadcasts) {
  SendPacket send;
  send.to = Signed(FakeAlive(b_, Incarnation::Of(1, 1)));
  send.packet.statements = {Signed(FakeAlive(MakeFakeProcess("c"), Incarnation::Of(1, 1)))};
  for (int i = 0; i < 100; ++i) {
    invariants_.OnAsked(0, "c");
    invariants_.OnSend(0, send, 3, true);
    invariants_.OnSend(0, send, 3, false);
  }
  EXPECT_EQ(Broken(), "");
}

TEST_F(InvariantsTest, AQueueGrowsWithoutBound) {
  Standing standing;
  standing.broadcasts_queued = 100;
  invariants_.OnOwnState(0, Incarnation(), standing, std::nullopt, 10);
  EXPECT_EQ(Broken(), "");
  standing.broadcasts_queued = 1'000'000;
  invariants_.OnOwnState(0, Incarnation(), standing, std::nullopt, 10);
  EXPECT_EQ(Broken(), "beyond a limit");
}

TEST_F(InvariantsTest, TheFirstViolationIsKept) {
  Tell(EventKind::kDied, 1, "a");
  Tell(EventKind::kUpdated, 1, "z");
  ASSERT_TRUE(invariants_.violation().has_value());
  EXPECT_EQ(invariants_.violation()->invariant, "wrong about itself");
  EXPECT_EQ(invariants_.violation()->member, "a");
}

TEST_F(InvariantsTest, ARejectionAllowsOneDeathAndAReturnAtAnyIncarnation) {
  Tell(EventKind::kJoined, 5);
  invariants_.OnRejected(0, "b");
  Tell(EventKind::kDied, 0);
  Tell(EventKind::kReturned, 1);
  invariants_.OnRejected(0, "b");
  Tell(EventKind::kDied, 0);
  EXPECT_EQ(Broken(), "");
  Tell(EventKind::kDied, 0);
  EXPECT_EQ(Broken(), "impossible event");
}

TEST_F(InvariantsTest, ARejectedMemberMustDieBeforeItReturns) {
  Tell(EventKind::kJoined, 5);
  invariants_.OnRejected(0, "b");
  Tell(EventKind::kReturned, 1);
  EXPECT_EQ(Broken(), "impossible event");
}

TEST_F(InvariantsTest, ARowIsForgottenOnlyWhenItsTombstoneExpires) {
  const Duration keep = ProtocolOptions::Lan().keep_left;
  Tell(EventKind::kJoined, 5);
  Tell(EventKind::kLeft, 5);
  now_ += keep;
  Tell(EventKind::kJoined, 5);
  Tell(EventKind::kLeft, 5);
  EXPECT_EQ(Broken(), "");
  now_ += keep - Duration::Nanos(1);
  Tell(EventKind::kJoined, 5);
  EXPECT_EQ(Broken(), "resurrection");
}

TEST_F(InvariantsTest, OnlyATombstoneRecreatesADroppedRowWithoutAnEvent) {
  const StatementRef alive = Signed(FakeAlive(b_, Incarnation::Of(1, 0)));
  Tell(EventKind::kJoined, 0);
  Tell(EventKind::kLeft, 0);
  invariants_.OnTable(0, {});
  invariants_.OnTable(0, {Row(alive, MemberState::kLeft)});
  EXPECT_EQ(Broken(), "");
  invariants_.OnTable(0, {Row(alive)});
  EXPECT_EQ(Broken(), "untold change");
}

}  // namespace
}  // namespace sotto::sim
