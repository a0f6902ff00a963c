// The known hosts and the reaper in virtual time, their runner, and whom a start dials.
#include "gossip/agent/hosts/known_hosts.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <cstdlib>
#include <future>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "crypto/pki/authority.h"
#include "crypto/pki/removal.h"
#include "gossip/agent/agent_queries.h"
#include "gossip/agent/hosts/ephemeral_reaper.h"
#include "gossip/agent/hosts/first_contacts.h"
#include "gossip/node/contacts.h"
#include "sotto/endpoint_text.h"
#include "tests/gossip/server/fake_backend.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_dir.h"

namespace sotto {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;
using testing::UnorderedElementsAre;

constexpr MemberState kAlive = MemberState::kAlive, kDead = MemberState::kDead;

// One node, with a member table that the test sets.
class FakeNode : public AgentEnv {
 public:
  explicit FakeNode(std::string own_name) : name(std::move(own_name)) { Restart(); }

  Instant Now() const override { return now; }
  int64_t UnixMs() const override { return 1'800'000'000'000 + (now - Instant()).millis(); }
  void Log(const LogRecord&) override {}
  std::shared_ptr<const NodeView> View() const override {
    auto view = std::make_shared<NodeView>();
    view->now = now;
    view->standing.announced = true;
    for (const auto& [member, info] : table) view->members.push_back(info);
    return view;
  }
  bool IsResponsive() const override { return true; }
  TrustStoreRef Trust() const override { return nullptr; }
  std::map<std::string, CertificateRef> MemberCertificates() const override {
    ++certificate_scans;
    return {};
  }
  std::map<std::string, int64_t> EphemeralDelaysOf(const std::vector<std::string>&) const override {
    return delays_s;
  }
  absl::Status Forget(std::string_view member) override {
    table.at(std::string(member)).state = MemberState::kForgotten;
    return absl::OkStatus();
  }
  absl::StatusOr<Answers> Ask(QueryParams params) override {
    const std::string body = params.payload.substr(params.payload.find('\n') + 1);
    ++queries;
    Answers answers;
    for (FakeNode* peer : peers) {
      answers[peer->name] = peer->is_bare_node ? "" : peer->hosts->Answer(name, body);
    }
    return answers;
  }
  void CheckRevocation(const std::string& member, const std::vector<Endpoint>&) override {
    checked.push_back(member);
  }
  // KnownHosts does not call these.
  bool Sleep(std::chrono::milliseconds) override { std::abort(); }
  std::vector<Refusal> Refusals() const override { std::abort(); }
  TlsMaterial Tls() const override { std::abort(); }
  absl::Status ReloadTls(const TlsMaterial&) override { std::abort(); }
  absl::Status MergeRecord(std::string_view) override { std::abort(); }
  void SyncSoon(std::string_view) override { std::abort(); }
  absl::Status SendEvent(std::string_view, std::string_view) override { std::abort(); }
  absl::Status RefreshKeys() override { std::abort(); }
  FrameCounts CountFrames() const override { std::abort(); }
  void Answer(const QueryId&, std::string_view) override { std::abort(); }
  absl::Status StartQuery(const QueryParams&, const QueryReplyCallback&,
                          const QueryEndCallback&) override {
    std::abort();
  }
  absl::StatusOr<PingResult> Ping(std::string_view, std::chrono::milliseconds) override {
    std::abort();
  }
  absl::StatusOr<RecordSpread> SpreadRecord(std::string_view, std::chrono::milliseconds,
                                            ExtraTime) override {
    std::abort();
  }

  std::unique_ptr<PeerBook> Book() const {
    return std::make_unique<PeerBook>(directory.path(), "edge", name);
  }
  void Restart() {
    peers.clear();
    table = {{name, MakeMember(name, kAlive, now)}};
    table[name].is_self = true;
    roster = std::make_unique<Roster>(
        Roster::Options{.state_dir = directory.path(), .unix_ms = [this] { return UnixMs(); }});
    hosts = std::make_unique<KnownHosts>(
        this, roster.get(), Book(), [this](const std::string& host) { forgotten.push_back(host); },
        [this](const MemberInfo& host) {
          if (drops_events) return;
          const Event death{EventKind::kDied, now, host.name, Incarnation(), {}, ""};
          if (hosts->WithoutRepeats(death, *View())) missing.push_back(host.name);
        });
  }
  void See(const std::string& member, MemberState state, uint32_t boot = 3) {
    table[member] = MakeMember(member, state, now);
    table[member].incarnation = Incarnation::Of(boot, 1);
    hosts->Step();
  }
  void Meet(FakeNode& peer) {
    peers.push_back(&peer);
    See(peer.name, kAlive);
  }
  void RunFor(int seconds) {
    for (int i = 0; i < seconds; ++i) {
      now += Duration::Seconds(1);
      hosts->Step();
    }
  }
  std::vector<std::string> Dead() const {
    std::vector<std::string> names;
    for (const MemberInfo& member : hosts->Dead()) names.push_back(member.name);
    return names;
  }
  std::set<std::string> StoredPeers() const {
    std::set<std::string> names;
    for (const KnownPeer& peer : Book()->Peers()) names.insert(peer.name);
    return names;
  }

  const std::string name;
  TempDir directory;
  Instant now = Instant() + Duration::Hours(1);
  std::map<std::string, MemberInfo> table;
  std::map<std::string, int64_t> delays_s;
  mutable int certificate_scans = 0;
  std::vector<FakeNode*> peers;
  bool is_bare_node = false;
  bool drops_events = false;  // as a node that stops before its callbacks run
  int queries = 0;
  std::vector<std::string> forgotten, missing, checked;
  std::unique_ptr<Roster> roster;
  std::unique_ptr<KnownHosts> hosts;
};

// The nodes a and b know each other and the live host x.
class KnownHostsTest : public testing::Test {
 protected:
  KnownHostsTest() {
    a_.Meet(b_);
    b_.Meet(a_);
    for (FakeNode* node : {&a_, &b_}) node->See("x", kAlive);
  }
  void RestartA() {
    a_.Restart();
    a_.Meet(b_);
  }

  FakeNode a_{"a"}, b_{"b"};
};

TEST_F(KnownHostsTest, AResetCoversAnAdmissionThatIsDatedInTheFuture) {
  Roster& roster = *a_.roster;
  const int64_t admitted_ms = a_.UnixMs() + kAdmissionMarginMs;
  roster.AddNewcomer({"new", admitted_ms, "ca"});
  a_.table["new"] = MakeMember("new", kAlive, a_.now);
  roster.NoteReset(a_.table["new"]);
  a_.table["new"].state = MemberState::kLeft;
  roster.Update(*a_.View(), [&](const std::string&) { return admitted_ms; });
  EXPECT_THAT(roster.Down(), IsEmpty());
  EXPECT_THAT(roster.Newcomers(), IsEmpty());

  roster.AddNewcomer({"new", admitted_ms, "ca"});  // a late report from another issuer
  EXPECT_THAT(roster.Newcomers(), IsEmpty());
  roster.AddNewcomer({"new", admitted_ms + 1, "ca"});  // a successor
  EXPECT_EQ(roster.Newcomers().size(), 1u);
}

TEST_F(KnownHostsTest, ReportsAMinorityThatOnlyTheRosterShows) {
  std::vector<bool> changes;
  const auto restart = [&] {
    a_.Restart();
    changes.clear();
    a_.hosts->WatchMinority(Duration::Minutes(1), [&](bool is) { changes.push_back(is); });
  };
  restart();
  a_.RunFor(10);
  EXPECT_THAT(changes, IsEmpty());
  a_.RunFor(1);
  EXPECT_THAT(changes, ElementsAre(true));

  restart();
  EXPECT_THAT(changes, ElementsAre(true));
  a_.See("b", kAlive);
  EXPECT_THAT(changes, ElementsAre(true, false));
  a_.See("b", kDead);
  EXPECT_THAT(changes, ElementsAre(true, false, true));
  a_.now += Duration::Minutes(2);
  ASSERT_TRUE(a_.hosts->IsDue());
  a_.hosts->Step();
  EXPECT_THAT(changes, ElementsAre(true, false, true, false));
}

TEST_F(KnownHostsTest, WaitsOnlyForTheHostsThatWereLive) {
  a_.delays_s["ephemeral"] = 60;
  a_.See("ephemeral", kAlive);
  a_.See("dead", kDead);
  a_.See("left", MemberState::kLeft);
  a_.Restart();
  EXPECT_THAT(a_.roster->Awaited(), ElementsAre("b", "ephemeral", "x"));
  a_.RunFor(10);
  EXPECT_THAT(a_.Dead(), ElementsAre("dead"));
  a_.RunFor(1);
  EXPECT_THAT(a_.Dead(), ElementsAre("b", "dead", "x"));
  a_.Restart();
  EXPECT_THAT(a_.Dead(), ElementsAre("b", "dead", "x"));
  a_.See("x", kAlive);
  EXPECT_THAT(a_.Dead(), ElementsAre("b", "dead"));
}

TEST_F(KnownHostsTest, AHostThatMissesARestartOfAllIsDead) {
  b_.Restart();
  RestartA();
  a_.RunFor(10);
  EXPECT_THAT(a_.Dead(), ElementsAre("x"));
}

TEST_F(KnownHostsTest, OnlyAStepWritesTheFirstPeer) {
  FakeNode node("c");
  node.table["a"] = MakeMember("a", kAlive, node.now);
  EXPECT_TRUE(node.hosts->NoteFirstPeer(*node.View()));
  EXPECT_FALSE(node.hosts->NoteFirstPeer(*node.View()));
  EXPECT_THAT(node.StoredPeers(), IsEmpty());
  node.hosts->first_peer_writer().Step();
  EXPECT_THAT(node.StoredPeers(), ElementsAre("a"));
}

TEST_F(KnownHostsTest, ReportsADeathDuringARestartOnce) {
  b_.Restart();
  for (int restarts = 0; restarts < 2; ++restarts) {
    RestartA();
    a_.RunFor(30);
    EXPECT_THAT(a_.missing, ElementsAre("x"));
  }
}

TEST_F(KnownHostsTest, ReportsNoDeathWhileItIsCutOff) {
  a_.See("late", kAlive);
  a_.Restart();
  a_.RunFor(30);
  a_.Meet(b_);
  a_.RunFor(5);
  EXPECT_THAT(a_.missing, IsEmpty());
  a_.See("late", kAlive);
  a_.RunFor(10);
  EXPECT_THAT(a_.missing, ElementsAre("x"));
}

TEST_F(KnownHostsTest, AnUnreportedDeathSurvivesRestarts) {
  b_.See("x", kDead);
  RestartA();
  ASSERT_THAT(a_.Dead(), ElementsAre("x"));
  for (const bool drops_events : {true, false, false}) {
    a_.drops_events = drops_events;
    RestartA();
    a_.RunFor(12);
    EXPECT_EQ(a_.missing.size(), drops_events ? 0u : 1u);
  }
}

TEST_F(KnownHostsTest, TheTimeOfADeathSurvivesARestart) {
  const Instant died = b_.now;
  b_.See("x", kDead);
  a_.now = b_.now = died + Duration::Minutes(7);
  b_.Restart();
  EXPECT_EQ(b_.hosts->Dead().at(0).since, died);
  RestartA();
  EXPECT_EQ(a_.hosts->Dead().at(0).since, died);
  b_.now += Duration::Hours(10'000);
  b_.Restart();
  EXPECT_EQ(b_.hosts->Dead().at(0).since, b_.now) << "a wrong clock must not hide the host";
}

TEST_F(KnownHostsTest, TheAnswerOfALimitedMemberForgetsNoHost) {
  for (FakeNode* node : {&a_, &b_}) node->See("x", kDead);
  b_.See("x", MemberState::kForgotten);
  a_.table["b"].owner = std::make_shared<Statement>(Statement{.group = {"workers", true}});
  a_.See("c", kAlive);
  a_.RunFor(10);
  EXPECT_EQ(a_.table["x"].state, kDead);
  a_.table["b"].owner = nullptr;
  a_.See("d", kAlive);
  a_.RunFor(10);
  EXPECT_EQ(a_.table["x"].state, MemberState::kForgotten);
}

TEST(AgentQueries, ALimitedMemberReachesOnlyItsOwnHandlers) {
  AgentQueries queries;
  queries.Register("hosts", [](auto&, auto&) { return "merged"; });
  const ReceivedQuery query{.payload = "hosts\n", .is_from_limited = true};
  EXPECT_EQ(queries.Answer(query), "");
  queries.RegisterForLimited("hosts", [](auto&, auto&) { return "reported"; });
  EXPECT_EQ(queries.Answer(query), "reported");
  EXPECT_EQ(queries.Answer({.payload = query.payload}), "merged");
}

TEST(DueToForget, ALimitedMemberLeavesItToTheNextOne) {
  NodeView view{
      .members = {{.name = "a"}, {.name = "b", .is_self = true}, {.name = "e", .state = kDead}}};
  const auto due = [&view] {
    return DueToForget(view, {{"e", 60}}, Instant() + Duration::Seconds(60));
  };
  EXPECT_THAT(due(), IsEmpty());
  view.members[0].owner = std::make_shared<Statement>(Statement{.group = {"workers", true}});
  EXPECT_THAT(due(), ElementsAre("e"));
  view.group = view.members[0].owner->group;
  EXPECT_THAT(due(), IsEmpty());
}

TEST_F(KnownHostsTest, ANewNodeListsADeadHostButDoesNotCountIt) {
  a_.See("x", kDead);
  FakeNode newcomer("c");
  newcomer.Meet(a_);
  a_.Meet(newcomer);
  newcomer.RunFor(12);
  newcomer.Restart();
  EXPECT_THAT(newcomer.Dead(), ElementsAre("x"));
  EXPECT_THAT(newcomer.missing, IsEmpty());
  EXPECT_FALSE(newcomer.roster->Get()->Knows("x"));
  a_.hosts->AnnounceForgotten("x");
  EXPECT_THAT(newcomer.Dead(), IsEmpty());
}

// Changes the cluster record for the name x, and gives it to a and to the new node c.
class HostFateTest : public KnownHostsTest {
 protected:
  void Evict(int64_t until_ms) { Add(*SignEviction(*ca_, "edge", "x", until_ms)); }
  void Replace(int64_t until_ms) {
    Add(*SignRecordEntry(*ca_, "edge", ReplacementEntry(record_, "x", until_ms)));
    Evict(until_ms);
  }
  void Add(const std::string& line) {
    record_.Merge(line, "edge", std::vector{ca_->certificate()});
    for (FakeNode* node : {&a_, &c_}) node->roster->OnRecord(record_);
  }
  HostFate Fate(int64_t admitted_ms) { return HistoryOfName(record_, "x").FateOf(admitted_ms); }

  const PemPair pem_ = *CreateAuthority("edge", SigningKeyKind::kP256, a_.UnixS());
  const CredentialsRef ca_ = *Credentials::FromPem(pem_.certificate_pem, pem_.key_pem);
  ClusterRecord record_;
  FakeNode c_{"c"};
};

TEST_F(HostFateTest, FollowsTheLatestChangeOfTheName) {
  EXPECT_EQ(Fate(0), HostFate::kUnaffected);
  Replace(5'000);
  EXPECT_EQ(Fate(0), HostFate::kReplaced);
  EXPECT_EQ(Fate(6'000), HostFate::kReadmitted);
  Evict(5'001);
  EXPECT_EQ(Fate(0), HostFate::kReplaced) << "a new CA has only signed the line again";
  Evict(6'000);
  EXPECT_EQ(Fate(6'000), HostFate::kEvicted);
  Replace(6'000);
  EXPECT_EQ(Fate(6'000), HostFate::kReplaced);
  EXPECT_EQ(EvictedUntilMs(record_, "x"), 6'000) << "the evicted host's tokens stay revoked";
}

TEST_F(HostFateTest, AFullRecordDoesNotTurnAReplacementIntoAnEviction) {
  Replace(5'000);
  for (size_t i = 0; i < ClusterRecord::kEntriesPerKindMax; ++i) {
    Add(*SignRecordEntry(*ca_, "edge", ReplacementEntry(record_, std::to_string(i), 9'000)));
  }
  ASSERT_EQ(record_.Find("replaced", "x"), nullptr);
  EXPECT_EQ(c_.roster->FateOf("x"), HostFate::kReplaced);
  Evict(7'000);
  Add(*SignRecordEntry(*ca_, "edge", EntryFor(Removal{"x", 7'000}, record_)));
  EXPECT_EQ(c_.roster->FateOf("x"), HostFate::kEvicted);
  Evict(20'000);
  EXPECT_EQ(c_.roster->FateOf("x"), HostFate::kEvicted) << "a newer entry would have been kept";
}

TEST_F(HostFateTest, ANewNodeListsADeadSuccessorButNoEvictedHost) {
  const HostStatus dead{"x", 1, HostStatus::kDead};
  Evict(5'000);
  EXPECT_TRUE(c_.roster->IsEvicted("x"));
  EXPECT_THAT(c_.roster->NamesWith(HostFate::kEvicted), ElementsAre("x"));
  EXPECT_FALSE(c_.roster->AddUnverified(dead));
  Replace(9'000);
  EXPECT_FALSE(c_.roster->IsEvicted("x"));
  EXPECT_TRUE(c_.roster->NamesWith(HostFate::kEvicted).empty());
  EXPECT_THAT(c_.roster->NamesWith(HostFate::kReplaced), ElementsAre("x"));
  EXPECT_TRUE(c_.roster->AddUnverified(dead));
  c_.RunFor(1);
  EXPECT_THAT(c_.Dead(), ElementsAre("x"));
}

TEST_F(HostFateTest, AMemberThatMissedAnEvictionForgetsTheHost) {
  Evict(5'000);
  for (const MemberState state : {kDead, MemberState::kLeft}) {
    a_.See("x", state);
    EXPECT_TRUE(a_.hosts->Step()) << "it asks for another step";
    EXPECT_EQ(a_.table["x"].state, state);
    a_.RunFor(10);
    EXPECT_EQ(a_.table["x"].state, MemberState::kForgotten);
    EXPECT_THAT(a_.StoredPeers(), ElementsAre("b"));
  }
}

TEST_F(HostFateTest, TheNameOfAReplacedHostStaysListed) {
  Replace(5'000);
  a_.See("x", kDead);
  a_.RunFor(20);
  EXPECT_EQ(a_.table["x"].state, kDead);
  EXPECT_THAT(a_.roster->Get()->gone, IsEmpty());
}

TEST_F(KnownHostsTest, AnOutdatedRosterDoesNotSpread) {
  FakeNode newcomer("c"), settled("d");
  settled.Meet(b_);
  settled.RunFor(61);
  a_.See("x", kDead);
  b_.See("x", MemberState::kForgotten);
  a_.Restart();
  a_.peers = {&newcomer, &settled};
  a_.Meet(b_);
  EXPECT_FALSE(settled.roster->StatusOf("x"));
  for (FakeNode* node : {&a_, &newcomer}) node->RunFor(6);
  EXPECT_THAT(newcomer.Dead(), IsEmpty());
}

TEST_F(KnownHostsTest, OnlyALoneMemberChecksItsRevocation) {
  a_.See("x", MemberState::kLeft);
  EXPECT_THAT(a_.checked, IsEmpty());
  a_.See("b", MemberState::kLeft);
  a_.RunFor(29);
  EXPECT_THAT(a_.checked, ElementsAre("b", "x"));
  a_.hosts->MarkLeft(true);
  a_.RunFor(60);
  EXPECT_EQ(a_.checked.size(), 2u);
}

TEST_F(KnownHostsTest, LearnsOfADeathFromAMember) {
  b_.See("x", kDead);
  RestartA();
  EXPECT_THAT(a_.Dead(), ElementsAre("x"));
}

TEST_F(KnownHostsTest, AHostThatLeftMeanwhileIsNotDead) {
  b_.See("x", MemberState::kLeft);
  RestartA();
  a_.RunFor(20);
  EXPECT_THAT(a_.Dead(), IsEmpty());
  EXPECT_THAT(a_.roster->Get()->left, ElementsAre("x"));
}

TEST_F(KnownHostsTest, AHostThatTheOthersDroppedLongAgoIsNotDead) {
  b_.See("x", MemberState::kLeft);
  b_.table.erase("x");
  b_.RunFor(1);
  RestartA();
  a_.RunFor(20);
  EXPECT_THAT(a_.Dead(), IsEmpty());
}

TEST_F(KnownHostsTest, ABareNodeConfirmsNoDeath) {
  b_.is_bare_node = true;
  RestartA();
  a_.RunFor(20);
  EXPECT_THAT(a_.Dead(), IsEmpty());
  EXPECT_FALSE(a_.hosts->AnnounceForgotten("x").is_understood);
}

TEST_F(KnownHostsTest, ForgetReachesANodeThatWasDown) {
  a_.See("x", kDead);
  b_.peers.clear();
  b_.See("x", MemberState::kForgotten);
  b_.Restart();
  RestartA();
  EXPECT_THAT(a_.Dead(), IsEmpty());
  EXPECT_FALSE(a_.roster->Get()->Knows("x"));
  EXPECT_THAT(a_.forgotten, ElementsAre("x"));
  EXPECT_THAT(a_.StoredPeers(), ElementsAre("b"));
}

TEST_F(KnownHostsTest, ForgetCrossesAHealedPartition) {
  for (FakeNode* node : {&a_, &b_}) node->See("x", kDead);
  b_.See("a", kDead);
  b_.See("x", MemberState::kForgotten);
  EXPECT_TRUE(a_.roster->Get()->Knows("x"));
  b_.See("a", kAlive);
  a_.RunFor(1);
  EXPECT_EQ(a_.table["x"].state, MemberState::kForgotten);
  const int queries = a_.queries + b_.queries;
  for (FakeNode* node : {&a_, &b_}) node->RunFor(60);
  EXPECT_EQ(a_.queries + b_.queries, queries) << "settled nodes send nothing";
}

TEST_F(KnownHostsTest, AnOldTombstoneDoesNotHideALaterDeath) {
  a_.See("x", MemberState::kForgotten);
  b_.See("x", kDead, /*boot=*/4);
  RestartA();
  b_.RunFor(1);
  EXPECT_THAT(b_.roster->Get()->dead, ElementsAre("x"));
}

TEST_F(KnownHostsTest, AnOldTombstoneDoesNotCoverAReturnOrAReusedName) {
  for (const uint32_t boot : {3U, 1U}) {
    for (FakeNode* node : {&a_, &b_}) {
      node->peers.clear();
      node->See("x", kAlive);
      node->See("x", MemberState::kForgotten);
      node->RunFor(5);
    }
    b_.See("x", kAlive, boot);
    b_.See("x", kDead, boot);
    b_.Restart();
    RestartA();
    b_.RunFor(1);
    EXPECT_THAT(b_.Dead(), ElementsAre("x")) << boot;
  }
}

TEST_F(KnownHostsTest, OnlyForgetAppliesToEveryBoot) {
  a_.See("x", kDead);
  a_.Restart();
  EXPECT_FALSE(a_.roster->Merge({"x", HostStatus::kAnyBoot, HostStatus::kLeft}));
  EXPECT_THAT(a_.Dead(), ElementsAre("x"));
}

TEST_F(KnownHostsTest, ANodeThatNeverKnewTheHostCanForgetIt) {
  b_.See("x", kDead);
  FakeNode newcomer("c");
  newcomer.Meet(b_);
  EXPECT_FALSE(newcomer.hosts->AnnounceForgotten("y").was_known);
  EXPECT_TRUE(newcomer.hosts->AnnounceForgotten("x").was_known);
  EXPECT_FALSE(b_.roster->Get()->Knows("x"));
  newcomer.hosts->AnnounceForgotten("a");
  EXPECT_THAT(b_.roster->Get()->live, ElementsAre("a"));
  EXPECT_THAT(b_.hosts->Answer("a", "\xff\xff not protobuf"), testing::Not(IsEmpty()));
}

TEST_F(KnownHostsTest, ThePeersFileKeepsLiveAndDeadHosts) {
  a_.See("suspect", MemberState::kSuspect);
  a_.table["dead"] = MakeMember("dead", kDead, a_.now - Duration::Minutes(5));
  a_.See("x", MemberState::kLeft);
  EXPECT_THAT(a_.StoredPeers(), UnorderedElementsAre("b", "dead", "suspect"));
  EXPECT_EQ(a_.Book()->Peers().back().name, "dead") << "it was last seen when it died";
}

TEST_F(KnownHostsTest, FillsThePeersFileWithLiveMembersOfALargeCluster) {
  for (int i = 1'000; i < 4'000; ++i) {
    const std::string name = "y" + std::to_string(i);
    a_.table[name] = MakeMember(name, kAlive, a_.now);
  }
  a_.RunFor(1);
  const std::set<std::string> names = a_.StoredPeers();
  ASSERT_EQ(names.size(), PeerBook::kPeersMax);
  EXPECT_EQ(*names.begin(), "y" + std::to_string(4'000 - PeerBook::kPeersMax));
}

TEST_F(KnownHostsTest, ALeavingNodeKeepsPeersThatLeaveToo) {
  a_.hosts->BeginLeave();
  a_.See("x", MemberState::kLeft);
  EXPECT_THAT(a_.StoredPeers(), ElementsAre("b", "x"));
}

TEST_F(KnownHostsTest, ARemovedNodeStaysOutUntilItMeetsAMember) {
  a_.hosts->MarkLeft(true);
  EXPECT_TRUE(a_.Book()->left()) << "durable at once";
  a_.RunFor(1);
  EXPECT_THAT(ChooseContacts(*a_.Book(), false, 8, 1), IsEmpty());
  EXPECT_EQ(ChooseContacts(*a_.Book(), true, 8, 1).size(), 2u);
  a_.Restart();
  a_.RunFor(1);
  EXPECT_TRUE(a_.Book()->left()) << "alone";
  a_.Meet(b_);
  EXPECT_FALSE(a_.Book()->left());
}

TEST_F(KnownHostsTest, TheReaperSparesAHostThatReturnsDuringAPass) {
  a_.delays_s = {{"e1", 60}, {"e2", 60}};
  for (const char* name : {"e1", "e2", "x"}) a_.See(name, kDead);
  std::vector<std::string> reaped;
  EphemeralReaper reaper(&a_, {}, [&](const std::string& name) {
    reaped.push_back(name);
    return a_.Forget(name);
  });
  a_.RunFor(59);
  EXPECT_FALSE(reaper.IsDue());
  a_.RunFor(1);
  EXPECT_TRUE(reaper.IsDue());
  EXPECT_TRUE(reaper.Step());
  a_.See("e1", kAlive);
  EXPECT_FALSE(reaper.Step());
  EXPECT_THAT(reaped, ElementsAre("e2"));
}

TEST_F(KnownHostsTest, TheReaperReadsAllCertificatesOnlyWhenItMayForgetAHost) {
  a_.delays_s = {{"e1", 60}};
  for (const char* name : {"e1", "x"}) a_.See(name, kDead);
  EphemeralReaper reaper(&a_, {}, [&](const std::string& name) { return a_.Forget(name); });
  const auto scans_of_a_check = [&] {
    a_.certificate_scans = 0;
    reaper.IsDue();
    return a_.certificate_scans;
  };
  a_.RunFor(59);
  EXPECT_EQ(scans_of_a_check(), 0);
  a_.RunFor(1);
  EXPECT_EQ(scans_of_a_check(), 1);
  a_.delays_s[a_.name] = 60;
  EXPECT_EQ(scans_of_a_check(), 0) << "an ephemeral node forgets nobody";
}

TEST(ReconcilerRunner, AHungStepDelaysNoOtherAndLosesNoWakeUp) {
  struct Scripted : Reconciler {
    bool IsDue() override { return true; }
    bool Step() override { return on_step(++steps); }
    std::function<bool(int)> on_step;
    std::atomic<int> steps = 0;
  } hung, other;
  std::promise<void> is_hung, released, other_done, hung_done;
  hung.on_step = [&](int step) {
    (step == 1 ? is_hung : hung_done).set_value();
    if (step == 1) released.get_future().wait();
    return false;
  };
  other.on_step = [&](int step) {
    if (step == 3) other_done.set_value();
    return step < 3;
  };
  ReconcilerRunner runner;
  runner.Add(&hung);
  runner.Add(&other);
  runner.Wake(&hung);
  is_hung.get_future().wait();
  runner.Tick();
  other_done.get_future().wait();
  runner.Wake(&hung);
  runner.Wake(&hung);
  released.set_value();
  hung_done.get_future().wait();
  runner.Stop();
  EXPECT_EQ(hung.steps, 2);
  EXPECT_EQ(other.steps, 3);
}

TEST(ChooseContacts, TakesHalfByFreshnessAndTheRestByChance) {
  const TempDir dir;
  PeerBook book(dir.path(), "c", "n1");
  for (int i = 10; i < 60; ++i) {
    const std::string number = std::to_string(i);
    book.Set({"m" + number, {*ParseEndpoint("10.0.0." + number + ":7950")}, i});
  }
  const auto one = ChooseContacts(book, false, 4, 1);
  const auto other = ChooseContacts(book, false, 4, 2);
  ASSERT_EQ(one.size(), 4u);
  EXPECT_EQ(one[0], "10.0.0.59:7950");
  EXPECT_EQ(one[1], "10.0.0.58:7950");
  EXPECT_EQ(other[1], one[1]);
  EXPECT_NE(one, other);
  EXPECT_EQ(ChooseContacts(book, false, 4, 1), one);
  EXPECT_EQ(ChooseContacts(book, false, 100, 1).size(), 50u);
}

// Remembered peers must not push the number of contacts over the limit.
TEST(AddKnownContacts, LeavesRoomForTheConfigured) {
  const TempDir dir;
  PeerBook book(dir.path(), "c", "n1");
  for (int i = 10; i < 60; ++i) {
    const std::string number = std::to_string(i);
    book.Set({"m" + number, {*ParseEndpoint("10.0.0." + number + ":7950")}, i});
  }
  for (const size_t count : {size_t{0}, size_t{40}, size_t{50}, kContactsMax, kContactsMax + 5}) {
    std::vector<std::string> configured;
    for (size_t i = 0; i < count; ++i) configured.push_back("gw-" + std::to_string(i) + ":7950");
    const auto contacts = AddKnownContacts(configured, book, false, 1);
    EXPECT_EQ(contacts.size(), std::max(count, std::min(kContactsMax, count + kKnownContactsMax)));
    EXPECT_TRUE(std::equal(configured.begin(), configured.end(), contacts.begin()));
  }
  const auto twice = AddKnownContacts({"10.0.0.59:7950"}, book, false, 1);
  EXPECT_EQ(std::count(twice.begin(), twice.end(), "10.0.0.59:7950"), 1);
}

}  // namespace
}  // namespace sotto
