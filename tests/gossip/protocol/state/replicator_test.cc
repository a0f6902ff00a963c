// One protocol core under forged, replayed and misordered state messages.
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "gossip/protocol/state/delta.h"
#include "gossip/protocol/state/document_store.h"
#include "gossip/protocol/state/repair_schedule.h"
#include "tests/gossip/protocol/core_driver.h"

namespace sotto::testing {
namespace {

StatementRef HeadOf(const std::string& name, uint64_t version, const StateEntries& entries,
                    uint32_t life = 1) {
  StatementDraft draft{StatementKind::kState, name, Inc(life), {}};
  draft.state = std::make_shared<const StateHead>(
      StateHead{FakeBootId(name, life), version, FakeHash(EncodeStateEntries(entries))});
  return FakeSign(draft, MakeFakeProcess(name, life));
}

class ReplicatorTest : public ::testing::Test {
 protected:
  ReplicatorTest() {
    d_.core.EnableState(FakeHash, {});
    d_.core.Start(d_.now);
    d_.Settle();
    for (const char* name : {"owner", "relay", "third"}) Boot(name, 1);
    d_.Answer({"owner", "relay", "third"});
  }

  void Boot(const std::string& name, uint32_t life) {
    StatementDraft draft{StatementKind::kAlive, name, Inc(life), {}};
    draft.capabilities = kCapabilityState;
    d_.core.HandleStatement(d_.now, FakeSign(draft, MakeFakeProcess(name, life)));
    d_.Settle();
  }
  void Gossip(const std::string& from, const StatementRef& head, const StateEntries& entries) {
    d_.Receive(from, {{*MakeWholeDelta(*head, entries, 1'000)}, {head}});
  }
  void Write(uint64_t version, const std::string& value, uint32_t life = 1) {
    Gossip("relay", HeadOf("owner", version, {{"k", value}}, life), {{"k", value}});
  }
  StateExchange Request(const StateExchange& request) {
    StateExchange answer =
        d_.core.AnswerStateExchange(d_.now, {"relay", FakeBootId("relay")}, request);
    d_.Settle();
    return answer;
  }
  std::string Value() {
    const StateDocument& document = d_.documents["owner"];
    return !document.entries ? "none" : !document.visible ? "hidden" : document.entries->at("k");
  }
  std::string SyncTargets() const {
    std::string names;
    for (const auto& sync : d_.Syncs(SyncReason::kState)) {
      names += std::get<StatementRef>(sync.call.target)->subject + " ";
    }
    return names;
  }

  CoreDriver d_{{.start = false}};
};

TEST_F(ReplicatorTest, AForgedDeltaIsNeitherStoredNorRelayed) {
  const StatementRef head = HeadOf("owner", 1, {{"k", "real"}});
  Gossip("relay", head, {{"k", "forged"}});
  Gossip("relay", head, {{"k", "forged again"}});
  d_.RunFor(Duration::Millis(100));
  EXPECT_EQ(Value(), "none");
  EXPECT_EQ(d_.core.counters().state_rejected, 1u) << "the second one is not even hashed";
  EXPECT_TRUE(d_.SentStatements(StatementKind::kState, "owner").empty());
  EXPECT_EQ(SyncTargets(), "owner ");
  Gossip("third", head, {{"k", "real"}});
  d_.RunFor(Duration::Millis(100));
  EXPECT_EQ(Value(), "real");
  EXPECT_FALSE(d_.SentStatements(StatementKind::kState, "owner", "relay").empty());
}

TEST_F(ReplicatorTest, AForgedDocumentInASyncIsRejected) {
  const StateExchange request{
      .documents = {{HeadOf("owner", 1, {{"k", "real"}}), EncodeStateEntries({{"k", "forged"}})},
                    {d_.AliveOf("owner", Inc(9)), ""}}};
  d_.core.AnswerStateExchange(d_.now, {"relay", FakeBootId("relay")}, request);
  d_.Settle();
  EXPECT_EQ(Value(), "none");
  EXPECT_EQ(d_.core.counters().state_rejected, 1u);
}

TEST_F(ReplicatorTest, AMemberWithoutTheCapabilityIsNotAskedForState) {
  d_.Meet("stateless");
  d_.Receive("stateless", {{}, {HeadOf("owner", 1, {{"k", "v"}})}});
  d_.RunFor(Duration::Seconds(1));
  EXPECT_EQ(SyncTargets(), "owner ");
}

TEST_F(ReplicatorTest, AReplayChangesNothing) {
  Write(2, "new");
  Write(1, "old");
  EXPECT_EQ(Value(), "new");
  Boot("owner", 2);
  Write(9, "from the previous process");
  EXPECT_EQ(Value(), "new");
  d_.RunFor(DocumentStore::kRestartGrace);
  Write(9, "from the previous process");
  EXPECT_EQ(Value(), "none");
}

TEST_F(ReplicatorTest, AnOwnerThatDiesRightAfterARestartKeepsItsHiddenDocument) {
  Write(1, "old");
  Boot("owner", 2);
  d_.Answer("owner", false);
  d_.RunFor(DocumentStore::kRestartGrace - Duration::Millis(100));
  ASSERT_EQ(Value(), "hidden");
  d_.RunFor(DocumentStore::kRestartGrace);
  EXPECT_EQ(Value(), "hidden");
  Boot("owner", 3);
  d_.RunFor(Duration::Millis(10));
  EXPECT_EQ(Value(), "none");
}

TEST_F(ReplicatorTest, AHeadCreatesNoMemberButWaitsForItsAlive) {
  Gossip("relay", HeadOf("new", 1, {{"k", "v"}}), {{"k", "v"}});
  EXPECT_FALSE(d_.core.Find("new"));
  EXPECT_FALSE(d_.documents.contains("new"));
  Boot("new", 1);
  EXPECT_TRUE(d_.documents["new"].visible);
}

TEST_F(ReplicatorTest, AMissingDocumentIsFetchedFromTheSenderThenFromTheOwner) {
  d_.Tell("relay", HeadOf("owner", 1, {{"k", "v"}}));
  for (int i = 0; i < 2; ++i) {
    d_.RunFor(Duration::Millis(10));
    d_.FinishSync(SyncReason::kState, SyncOutcome::kUnreachable);
  }
  d_.RunFor(Duration::Seconds(2));
  EXPECT_EQ(SyncTargets(), "relay owner ");
}

TEST_F(ReplicatorTest, ALowerVersionOfANewProcessIsTakenOnlyFromTheOwnerAfterTheGracePeriod) {
  Write(100, "old");
  Boot("owner", 2);
  Write(1, "restored", 2);
  EXPECT_EQ(d_.SentStatements(StatementKind::kState, "owner", "owner").at(0)->state->version, 100u);
  const StateEntries entries{{"k", "restored"}};
  const auto push = [&](const std::string& from, uint32_t life) {
    d_.core.AnswerStateExchange(
        d_.now, {from, FakeBootId(from, life)},
        {.documents = {{HeadOf("owner", 1, entries, 2), EncodeStateEntries(entries)}}});
    d_.Settle();
    return Value();
  };
  EXPECT_EQ(push("owner", 2), "old");
  d_.RunFor(DocumentStore::kRestartGrace);
  EXPECT_EQ(push("relay", 1), "none");
  EXPECT_EQ(push("owner", 2), "restored");
}

TEST_F(ReplicatorTest, TheOwnerContinuesAboveTheVersionOfItsPreviousProcess) {
  d_.core.SetState(d_.now, std::make_shared<const StateEntries>(StateEntries{{"k", "v"}}));
  d_.Settle();
  d_.Tell("relay", d_.signed_statements.back());
  EXPECT_EQ(d_.Signed(StatementKind::kState, "me"), 1u) << "an echo changes nothing";
  d_.Tell("relay", HeadOf("me", Inc(9, 7).value(), {}, 9));
  EXPECT_EQ(d_.signed_statements.back()->state->version, Inc(9, 8).value());
}

TEST_F(ReplicatorTest, TheOwnerSignsAgainWithANewCertificateOrBootId) {
  d_.core.SetState(d_.now, std::make_shared<const StateEntries>(StateEntries{{"k", "v"}}));
  d_.Settle();
  d_.core.SetTags(d_.now, {{"role", "web"}});
  d_.Settle();
  EXPECT_EQ(d_.Signed(StatementKind::kState, "me"), 1u);
  d_.self.certificate = 1;
  d_.core.Reannounce(d_.now, d_.self.addresses);
  d_.Settle();
  EXPECT_EQ(d_.Signed(StatementKind::kState, "me"), 2u);
  d_.self.boot_id = FakeBootId("me", 2);
  d_.core.HandleRebooted(d_.now, d_.self.boot_id);
  d_.Settle();
  EXPECT_EQ(d_.signed_statements.back()->state->boot_id, d_.self.boot_id);
}

TEST_F(ReplicatorTest, AnEvictionDropsTheDocumentAndItsVersion) {
  Write(UINT64_MAX, "stolen key");
  const Hash256 certificates[] = {FakeCertificate("owner", 0)};
  d_.core.HandleUntrusted(d_.now, certificates);
  d_.RunFor(Duration::Seconds(1));
  EXPECT_EQ(Value(), "none");
  EXPECT_TRUE(d_.SentStatements(StatementKind::kState, "owner").empty());
  Boot("owner", 2);
  Write(1, "new host", 2);
  EXPECT_EQ(Value(), "new host");
}

TEST_F(ReplicatorTest, HiddenDocumentsAreBounded) {
  for (size_t i = 0; i < DocumentStore::kHiddenMax + 5; ++i) {
    const std::string name = "m" + std::to_string(i);
    Boot(name, 1);
    Gossip("relay", HeadOf(name, 1, {{"k", "v"}}), {{"k", "v"}});
    d_.Tell("relay", FakeLeave(d_.Peer(name), Inc(1)));
  }
  size_t held = 0;
  for (const auto& [name, document] : d_.documents) held += document.entries != nullptr;
  EXPECT_EQ(held, DocumentStore::kHiddenMax);
}

TEST_F(ReplicatorTest, AServerThatMakesNoProgressEndsTheSync) {
  d_.Tell("relay", HeadOf("owner", 1, {{"k", "v"}}));
  d_.RunFor(Duration::Millis(10));
  const Source relay{"relay", FakeBootId("relay")};
  const StateExchange summary{.control = {.summary = {{FakeBootId("owner"), 1}}}};
  const auto request = d_.core.ContinueStateExchange(d_.now, relay, summary);
  ASSERT_TRUE(request);
  EXPECT_EQ(request->control.wanted, std::vector<BootId>{FakeBootId("owner")});
  EXPECT_FALSE(d_.core.ContinueStateExchange(d_.now, relay, summary));
  EXPECT_FALSE(d_.core.ContinueStateExchange(d_.now, relay, {.control = {.answered = 2}}));
}

TEST_F(ReplicatorTest, ANodeThatWaitsForARestartedMemberIsNotACompleteSource) {
  d_.RunFor(Duration::Seconds(3));
  const auto is_starting = [&] {
    d_.Forget();
    d_.Receive("relay", {{Ping{7}}, {}});
    const bool in_ack = std::get<Ack>(d_.sent.at(0).packet.messages.at(0)).state_starting;
    EXPECT_EQ(Request({.control = {.wants_summary = true}}).control.starting, in_ack);
    return in_ack;
  };
  Write(1, "old");
  EXPECT_FALSE(is_starting());
  Boot("owner", 2);
  EXPECT_TRUE(is_starting());
  Write(2, "new", 2);
  EXPECT_FALSE(is_starting());
}

TEST_F(ReplicatorTest, DocumentsPushedOverTlsCountAgainstTheirOwnersLimit) {
  const auto push = [&](uint64_t version) {
    const StateEntries entries{{"k", std::to_string(version)}};
    Request({.documents = {{HeadOf("owner", version, entries), EncodeStateEntries(entries)}}});
  };
  for (uint64_t version = 1; version <= 100; ++version) push(version);
  EXPECT_EQ(Value(), "21") << "the first document and a burst of 20";
  d_.RunFor(Duration::Millis(50));
  push(100);
  EXPECT_EQ(Value(), "100");
}

TEST_F(ReplicatorTest, ARepeatedBootIdIsAnsweredOnce) {
  Write(1, "v");
  const StateExchange answer =
      Request({.control = {.wanted = std::vector<BootId>(50, FakeBootId("owner"))}});
  EXPECT_EQ(answer.documents.size(), 1u);
  EXPECT_EQ(answer.control.answered, 50u);
}

TEST_F(ReplicatorTest, TheHigherHashWinsBetweenTwoDocumentsWithOneVersion) {
  const auto entry = [](uint64_t version, const std::string& value) {
    return SummaryEntryOf(*HeadOf("owner", version, {{"k", value}}));
  };
  std::string low = "a", high = "b";
  if (IsNewer(entry(1, low), entry(1, high))) std::swap(low, high);
  Write(1, low);
  d_.Tell("relay", HeadOf("third", 1, {{"k", "v"}}));  // starts a sync
  d_.RunFor(Duration::Millis(10));
  const auto request = d_.core.ContinueStateExchange(d_.now, {"relay", FakeBootId("relay")},
                                                     {.control = {.summary = {entry(1, high)}}});
  ASSERT_TRUE(request);
  EXPECT_EQ(request->control.wanted, std::vector<BootId>{FakeBootId("owner")});
  Write(1, high);
  EXPECT_EQ(Value(), high);
  Write(1, low);
  EXPECT_EQ(Value(), high);
}

TEST_F(ReplicatorTest, AFailedSignatureIsRetried) {
  d_.core.SetState(d_.now, std::make_shared<const StateEntries>(StateEntries{{"k", "v"}}));
  ASSERT_FALSE(d_.core.TakeActions().empty());  // the driver never signs this draft
  d_.RunFor(Duration::Seconds(10));
  EXPECT_EQ(d_.Signed(StatementKind::kState, "me"), 1u);
}

TEST_F(ReplicatorTest, ASyncThatLosesARequestedDocumentDoesNotMakeTheNodeReady) {
  d_.Answer({"owner", "relay", "third"}, false);
  const StateEntries entries{{"k", "v"}};
  const StatementRef head = HeadOf("owner", 1, entries);
  const auto is_starting_after_sync = [&](std::vector<EncodedDocument> documents) {
    d_.Tell("relay", head);
    d_.RunFor(Duration::Millis(10));
    const Source relay{"relay", FakeBootId("relay")};
    EXPECT_TRUE(d_.core.ContinueStateExchange(d_.now, relay,
                                              {.control = {.summary = {SummaryEntryOf(*head)}}}));
    EXPECT_FALSE(d_.core.ContinueStateExchange(
        d_.now, relay, {.control = {.answered = 1}, .documents = std::move(documents)}));
    d_.FinishSync(SyncReason::kState, SyncOutcome::kEqual);
    return Request({}).control.starting;
  };
  EXPECT_TRUE(is_starting_after_sync({}));
  EXPECT_FALSE(is_starting_after_sync({{head, EncodeStateEntries(entries)}}));
}

TEST(RepairScheduleTest, AnUnreachableMemberDoesNotDelaySyncsWithOthers) {
  constexpr Duration kSecond = Duration::Seconds(1);
  Instant now = Instant::FromNanos(1);
  RepairSchedule schedule({kSecond, kSecond * 15, kSecond * 30}, now);
  int failed = 0;
  for (uint64_t digest = 100; digest < 190; ++digest, now += kSecond) {
    schedule.NoteTheirs(now, 1, digest, false);
    if (!schedule.TakeDue(now)) continue;
    schedule.Finished(now, false);
    ++failed;
  }
  EXPECT_EQ(failed, 7);
  schedule.NoteTheirs(now, 1, 200, false);
  schedule.NoteTheirs(now, 2, 7, false);
  EXPECT_EQ(schedule.TakeDue(now + kSecond), 2u);
  schedule.Finished(now + kSecond, false);
  schedule.NoteTheirs(now + kSecond, 3, 7, false);
  EXPECT_EQ(schedule.NextDue(), Instant::Never()) << "this digest has just been tried";
}

TEST(RepairScheduleTest, ARedirectedSyncPausesTheMemberThatWasDialed) {
  constexpr Duration kSecond = Duration::Seconds(1);
  Instant now = Instant::FromNanos(1);
  RepairSchedule schedule({kSecond, kSecond * 15, kSecond * 30}, now);
  schedule.NoteTheirs(now, 2, 20, false);
  EXPECT_FALSE(schedule.Differs(2)) << "gossip may still remove this difference";
  now += kSecond;
  schedule.NoteTheirs(now, 1, 10, false);
  schedule.NoteTheirs(now, 2, 20, false);
  EXPECT_TRUE(schedule.Differs(2));
  now += kSecond;
  ASSERT_EQ(schedule.TakeDue(now), 1u);
  schedule.Redirect(2);
  schedule.Finished(now, false);
  schedule.NoteTheirs(now, 2, 20, false);
  schedule.NoteTheirs(now, 1, 10, false);
  EXPECT_EQ(schedule.TakeDue(now + kSecond), 1u);
  schedule.NoteOwn(now + kSecond, 20);
  EXPECT_FALSE(schedule.Differs(2));
}

}  // namespace
}  // namespace sotto::testing
