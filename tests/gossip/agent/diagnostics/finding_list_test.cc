// Tests the list of findings, and what a node logs and announces of it.
#include "gossip/agent/diagnostics/finding_list.h"

#include <gmock/gmock.h>

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "gossip/agent/diagnostics/finding_reporter.h"
#include "gossip/agent/diagnostics/member_health.h"
#include "gossip/agent/findings/network.h"
#include "gossip/agent/findings/setup_advice.h"
#include "gossip/agent/hosts/member_support.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"
#include "sotto/state_update.h"

namespace sotto {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using Words = std::vector<std::string>;

// This node is n0, of n0 to n9.
class FindingListTest : public ::testing::Test {
 protected:
  FindingListTest() {
    for (size_t i = 0; i < 10; ++i) {
      view_->members.push_back({.name = "n" + std::to_string(i),
                                .owner = std::make_shared<Statement>(),
                                .is_self = i == 0});
      Reports(i, {});
    }
    status_.node = "n0";
    status_.view = view_;
  }
  void Reports(size_t member, const Words& findings) {
    view_->members[member].claims = std::make_shared<AliveClaims>(
        AliveClaims{.capabilities = kCapabilityLeases, .findings = findings});
  }
  void Runs(size_t member, const std::string& version, uint64_t bits = kRequiredCapabilities) {
    view_->members[member].claims = std::make_shared<AliveClaims>(AliveClaims{
        .addresses = {*ParseEndpoint("10.0.0.1:7950")}, .software = version, .capabilities = bits});
  }
  void Warn(const std::string& code, const std::string& error = "") {
    status_.lasting_notes.push_back(
        {.code = code, .level = NoteLevel::kYellow, .text = "text", .error = error});
  }
  std::vector<HealthFinding> List() const { return ListFindings(status_, DiagnoseAgent(status_)); }
  Words Lines() const {
    Words lines;
    for (const HealthFinding& one : List())
      lines.push_back(one.code + (one.cause.empty() ? "" : " from " + one.cause));
    return lines;
  }

  const std::shared_ptr<NodeView> view_ = std::make_shared<NodeView>();
  AgentStatus status_;
};

TEST_F(FindingListTest, ManyMembersWithOneProblemMakeOneLine) {
  for (size_t i = 1; i < 10; ++i) Reports(i, {"DISK_FULL"});
  EXPECT_THAT(DiagnoseAgent(status_), IsEmpty());
  Warn("DISK_FULL");
  ASSERT_THAT(Lines(), ElementsAre("DISK_FULL"));
  EXPECT_EQ(List()[0].members.size(), 10u);
}

TEST_F(FindingListTest, AMemberReportsOnlyAboutItself) {
  Reports(1, {"MEMBER_DEAD", "NO_ISSUER", "ISOLATED", "OF_A_LATER_RELEASE"});
  ASSERT_THAT(Lines(), ElementsAre("OF_A_LATER_RELEASE"));
  EXPECT_THAT(List()[0].members, ElementsAre("n1"));
}

TEST_F(FindingListTest, AnOldVersionTextIsOnlyANote) {
  for (const char* version : {"0.10.0", "0.10.0+79b186a", "0.11.0", "1.0.0", "", "mine", "0.8"}) {
    Runs(1, version);
    EXPECT_THAT(Lines(), IsEmpty()) << version;
  }
  Runs(1, "0.9.10+2615d0b");
  ASSERT_THAT(Lines(), ElementsAre("VERSION_MISMATCH"));
  EXPECT_EQ(List()[0].level, NoteLevel::kNote);
  EXPECT_THAT(List()[0].members, ElementsAre("n1"));
  EXPECT_THAT(List()[0].text, HasSubstr("n1 (0.9.10+2615d0b)"));
  EXPECT_THAT(MembersLackingCapabilities(*view_), IsEmpty());
}

TEST_F(FindingListTest, ANodeThatHasNotAnnouncedItselfYetIsSupported) {
  Runs(0, "", 0);
  EXPECT_THAT(Lines(), IsEmpty());
  EXPECT_THAT(MembersLackingCapabilities(*view_), IsEmpty());
}

TEST_F(FindingListTest, AMissingCapabilityIsAWarningAboutThatMember) {
  Runs(1, "0.8.0");
  for (const uint64_t bit : {1, 4, 8, 16, 32, 64, 256, 1'024}) {
    Runs(2, "0.10.0", kRequiredCapabilities & ~bit);
    EXPECT_THAT(MembersLackingCapabilities(*view_), ElementsAre("n2")) << bit;
  }
  Runs(2, "", 0);
  ASSERT_THAT(Lines(), ElementsAre("VERSION_MISMATCH"));
  EXPECT_EQ(List()[0].level, NoteLevel::kYellow);
  EXPECT_THAT(List()[0].text, HasSubstr("n1 (0.8.0), n2 (unknown version)"));
  EXPECT_THAT(DiagnoseAgent(status_), IsEmpty()) << "this node stays healthy and ready";
  view_->members[1].state = view_->members[2].state = MemberState::kLeft;
  EXPECT_THAT(Lines(), IsEmpty());
}

TEST_F(FindingListTest, ALimitedHostCannotClaimThatLocksHaveStopped) {
  Reports(1, {"LOCK_NO_MAJORITY", "DISK_FULL"});
  EXPECT_THAT(Lines(), ElementsAre("DISK_FULL", "LOCK_NO_MAJORITY"));
  const auto owner = std::make_shared<Statement>();
  owner->group.name = "edge";
  view_->members[1].owner = owner;
  view_->rules.Set("edge", GroupRule());
  EXPECT_THAT(Lines(), ElementsAre("DISK_FULL"));
}

TEST_F(FindingListTest, AnAddressWithoutAHolderNeedsAValidLockName) {
  for (MemberInfo& member : view_->members) member.claims = std::make_shared<AliveClaims>();
  StateDocument document;
  document.member = "n1";
  document.visible = true;
  document.entries = std::make_shared<const StateEntries>(
      StateEntries{{"_sotto/vip/", ""}, {"_sotto/vip/a://b", ""}, {"_sotto/vip/front", ""}});
  status_.cluster_state = ClusterState().With({{"n1", document}}, /*ready=*/true);
  ASSERT_THAT(Lines(), ElementsAre("VIP_NO_HOLDER"));
  EXPECT_EQ(List()[0].subject, "front");
}

TEST_F(FindingListTest, StoppedLocksOfOneCandidateExplainAnAddressWithoutAHolder) {
  const auto report_stopped_locks = [&](size_t member) {
    view_->members[member].claims =
        std::make_shared<AliveClaims>(AliveClaims{.findings = {"LOCK_NO_MAJORITY"}});
  };
  for (MemberInfo& member : view_->members) member.claims = std::make_shared<AliveClaims>();
  StateDocument first;
  first.member = "n1";
  first.visible = true;
  first.entries = std::make_shared<const StateEntries>(StateEntries{{"_sotto/vip/front", ""}});
  StateDocument second = first;
  second.member = "n2";
  status_.cluster_state = ClusterState().With({{"n1", first}, {"n2", second}}, /*ready=*/true);
  report_stopped_locks(3);
  EXPECT_THAT(Lines(), ElementsAre("LOCK_NO_MAJORITY", "VIP_NO_HOLDER"));
  report_stopped_locks(1);
  EXPECT_THAT(Lines(), ElementsAre("LOCK_NO_MAJORITY", "VIP_NO_HOLDER from LOCK_NO_MAJORITY"));
}

TEST_F(FindingListTest, ServiceFindingsAreRecomputedOnlyAfterAChange) {
  StateDocument document;
  document.member = "n1";
  document.visible = true;
  document.address = *ParseEndpoint("10.0.0.1:7950");
  Service web{.name = "web", .port = 80};
  const auto publish = [&](const StateEntries& keys) {
    document.entries =
        std::make_shared<const StateEntries>(ApplyStateUpdate(keys, {.offer = {web}}).value());
    status_.cluster_state = status_.cluster_state->With({{"n1", document}}, /*ready=*/true);
    return status_.failing_services->NotesFor(status_.cluster_state);
  };
  web.status = ServiceStatus::kFailing;
  const auto failing = publish({});
  EXPECT_THAT(Lines(), ElementsAre("SERVICE_FAILING"));
  EXPECT_EQ(publish({{"unrelated", "key"}}).get(), failing.get());

  web.status = ServiceStatus::kPassing;
  publish({});
  EXPECT_THAT(Lines(), IsEmpty());

  document.visible = false;
  document.member_state = MemberState::kDead;
  publish({});
  EXPECT_THAT(List().at(0).text, HasSubstr("web fails on n1 (member dead)"));

  document.member_state = MemberState::kLeft;
  publish({});
  EXPECT_THAT(Lines(), IsEmpty());
}

TEST_F(FindingListTest, DoesNotSayThatLocksWorkAfterTheyHaveStopped) {
  status_.voters = {"n0", "n1", "n2"};
  status_.failed_voters = {"n2"};
  EXPECT_THAT(Lines(), ElementsAre("LOCK_VOTER_DOWN"));
  Warn("LOCK_NO_MAJORITY");
  EXPECT_THAT(Lines(), ElementsAre("LOCK_NO_MAJORITY"));
}

TEST_F(FindingListTest, CausesComeFirstAndExplainOnlyTheirOwnHost) {
  Warn("CERT_EXPIRES_SOON");
  Warn("DB_FULL");
  Reports(1, {"DISK_FULL", "CLOCK_SKEW"});
  EXPECT_THAT(Lines(), ElementsAre("CLOCK_SKEW", "DISK_FULL", "DB_FULL", "CERT_EXPIRES_SOON"));
  Warn("DISK_FULL");
  EXPECT_EQ(Lines().back(), "DB_FULL from DISK_FULL");
}

TEST_F(FindingListTest, TheNewVoterListKeepsHealthyVotersAndAddsASuitableOne) {
  status_.voters = {"n0", "n1", "n2"};
  status_.failed_voters = {"n2"};
  view_->members[2].state = MemberState::kDead;
  Reports(3, {"DISK_FULL"});
  status_.ephemeral = {"n4"};
  EXPECT_EQ(List().back().command, "sotto lock voters set n0 n1 n5");
  view_->members.resize(5);
  EXPECT_EQ(List().back().command, "sotto lock voters");
}

TEST_F(FindingListTest, AnIsolatedNodeDoesNotAdviseToForgetTheOthers) {
  view_->members[1].state = MemberState::kDead;
  view_->standing.isolated = true;
  ASSERT_THAT(Lines(), ElementsAre("ISOLATED", "MEMBER_DEAD from ISOLATED"));
  EXPECT_EQ(List()[1].command, "");
}

TEST_F(FindingListTest, OneHostWithAnOldKeyLeavesTheOthersHealthy) {
  view_->members[1].state = MemberState::kDead;
  status_.refusals = {
      {.code = "KEY_MISMATCH", .peer = "10.0.0.1:7950", .peer_key = KeyId{7}, .peer_name = "n1"}};
  status_.former_keys = {KeyId{7}};
  EXPECT_THAT(List().at(0).text, HasSubstr("reaches n1, but has a newer"));
  EXPECT_EQ(List().at(0).command, "sotto invite n1");
  EXPECT_EQ(DiagnoseAgent(status_).at(0).level, NoteLevel::kNote);
  view_->members[1].state = MemberState::kAlive;
  EXPECT_THAT(Lines(), ElementsAre("PEERS_REFUSED"));
}

TEST_F(FindingListTest, BothSidesOfACertificateThatIsNotYetValidNameTheClock) {
  status_.refusals = {{.code = "CERT_NOT_YET_VALID", .peer = "n1"}};
  EXPECT_THAT(DiagnoseAgent(status_).at(0).text, HasSubstr("By this host's clock"));

  status_.refusals = {{.code = "TLS_REFUSED", .peer = "10.0.0.1:7950", .peer_name = "n1"}};
  CertificateSummary& own = status_.certificates.emplace_back();
  own.use = "node";
  own.vouches = true;
  own.not_after_unix_s = 90 * 86'400;
  ASSERT_EQ(DiagnoseAgent(status_).at(0).code, "CERT_NOT_ACCEPTED");
  EXPECT_THAT(DiagnoseAgent(status_).at(0).text, HasSubstr("clock"));
  own.not_before_unix_s = -2 * 86'400;
  EXPECT_THAT(DiagnoseAgent(status_).at(0).text, testing::Not(HasSubstr("clock")));
}

TEST_F(FindingListTest, ASplitExplainsTheWarningsOfARestoredMajority) {
  status_.refusals = {{.code = "KEY_MISMATCH", .peer = "issuer"}};
  Warn("NO_ISSUER");
  EXPECT_EQ(DiagnoseAgent(status_).at(0).code, "KEY_SPLIT");
  EXPECT_EQ(Lines().at(1), "NO_ISSUER from KEY_SPLIT");
  EXPECT_EQ(List().at(0).command, "sotto invite n0");
}

TEST_F(FindingListTest, AnUnreadableSharedDatabaseExplainsALockout) {
  view_->standing.isolated = true;
  status_.refusals = {{.code = "KEY_MISMATCH", .peer = "issuer"}};
  status_.store = {.ok = false, .code = "DB_AUTH_FAILED", .is_shared = true};
  status_.lasting_notes = {FindLockout(status_).value()};
  EXPECT_EQ(Lines().at(0), "DB_AUTH_FAILED");
  EXPECT_THAT(Lines(), ::testing::Contains("LOCKED_OUT from DB_AUTH_FAILED"));
  for (const HealthFinding& one : List())
    EXPECT_THAT(one.text + one.remedy, ::testing::Not(HasSubstr("join")));
  status_.store.is_shared = false;  // its own database would not have the key
  EXPECT_EQ(List().at(0).command, "sotto invite n0");
}

TEST_F(FindingListTest, AFailedDatabaseExplainsOnlyTheLocksThatItGrants) {
  Warn("LOCK_NO_MAJORITY");
  status_.store = {.ok = false, .code = "DB_REFUSED", .message = "refused"};
  EXPECT_THAT(Lines(), ElementsAre("DB_REFUSED", "LOCK_NO_MAJORITY"));
  EXPECT_EQ(List()[1].text, "text");
  status_.setup = NodeSetup::kDatabaseLocks;
  status_.lasting_notes[0].error = "DB_REFUSED";
  EXPECT_THAT(Lines(), ElementsAre("DB_REFUSED", "LOCK_NO_MAJORITY from DB_REFUSED"));
  EXPECT_THAT(List()[1].text, HasSubstr("until the database recovers"));
}

TEST_F(FindingListTest, LocksKeepAReasonThatIsNoFailureOfTheDatabase) {
  status_.setup = NodeSetup::kDatabaseLocks;
  // A second writable server or a missing primary key has no error code.
  for (const auto& [store, lock] : {std::pair("DB_TIMEOUT", ""),
                                    {"DB_TIMEOUT", "DB_PERMISSION"},
                                    {"DB_PERMISSION", "DB_PERMISSION"},
                                    {"DB_PERMISSION", "DB_TIMEOUT"}}) {
    status_.store = {.ok = false, .code = store, .message = "failed"};
    status_.lasting_notes.clear();
    Warn("LOCK_NO_MAJORITY", lock);
    ASSERT_THAT(Lines(), ElementsAre(store, "LOCK_NO_MAJORITY")) << lock;
    EXPECT_EQ(List()[1].text, "text");
    EXPECT_NE(List()[1].remedy, "");
  }
}

TEST_F(FindingListTest, ADiskFaultIsNotBlamedOnTheDatabase) {
  status_.setup = NodeSetup::kServerStore;
  status_.store = {.ok = false, .code = "DB_REFUSED", .message = "refused"};
  status_.unmet = {
      StateNotWritten("n0", CodedError(absl::StatusCode::kUnavailable, "DB_REFUSED", "refused"))};
  Warn("STATE_UNWRITABLE", status_.unmet[0].error);
  Warn("STATE_UNWRITABLE");
  Words texts;
  for (const HealthFinding& one : List()) {
    if (one.code != "STATE_UNWRITABLE") continue;
    texts.push_back(one.text);
    if (one.error.empty()) {
      EXPECT_EQ(one.cause, "");
    }
  }
  EXPECT_THAT(texts, ::testing::UnorderedElementsAre("text", HasSubstr("database recovers")));
}

TEST_F(FindingListTest, AReadOnlyDatabaseIsNotBlamedOnTheDisk) {
  status_.setup = NodeSetup::kServerStore;
  status_.unmet = {StateNotWritten(
      "n0", CodedError(absl::StatusCode::kUnavailable, "DB_READ_ONLY", "read-only"))};
  EXPECT_THAT(status_.unmet[0].message, ::testing::Not(HasSubstr("disk")));
  Warn("STATE_UNWRITABLE", status_.unmet[0].error);
  EXPECT_EQ(List().at(0).command, "sotto explain DB_READ_ONLY");
  status_.lasting_notes.push_back({"DB_READ_ONLY", NoteLevel::kNote, "read-only"});
  EXPECT_THAT(Lines(), ElementsAre("DB_READ_ONLY", "STATE_UNWRITABLE from DB_READ_ONLY"));
  EXPECT_EQ(List()[0].level, NoteLevel::kYellow);
}

TEST_F(FindingListTest, ALimitedHostIsToldWhereToRunARemedy) {
  status_.cluster = "edge";
  Warn("NO_ISSUER");
  EXPECT_EQ(List().at(0).command, "sotto issuer add --recovery edge.recovery");
  EXPECT_THAT(List().at(0).remedy, ::testing::Not(HasSubstr("limited group")));
  view_->group.name = "web";
  view_->rules.Set("web", GroupRule());
  EXPECT_THAT(List().at(0).remedy, HasSubstr("not in a limited group"));
}

TEST_F(FindingListTest, AWorkingDatabaseIsNotBlamedForAnotherHostsConnection) {
  status_.store.url = "postgres://10.0.0.9:5432/app";
  for (const char* code : {"DB_REFUSED", "DB_TIMEOUT"}) {
    Reports(1, {code});
    EXPECT_THAT(List().at(0).remedy, HasSubstr("firewall, route, DNS and store.url of n1"));
  }
  Warn("DB_TIMEOUT");
  EXPECT_THAT(List().at(0).remedy, HasSubstr("Repair the database"));
}

TEST_F(FindingListTest, AnExpiredCertificateExplainsAnUnreachableMember) {
  view_->unreachable_for_topics = {"n1", "n2"};
  view_->members[2].claims = std::make_shared<AliveClaims>(AliveClaims{.not_after_unix_s = 100});
  status_.unix_ms = 99'000;
  EXPECT_THAT(List().at(0).text, HasSubstr("Allow TCP"));
  EXPECT_THAT(List().at(0).remedy, HasSubstr("firewalls"));
  status_.unix_ms = 101'000;
  ASSERT_THAT(Lines(), ElementsAre("MEMBER_UNREACHABLE"));
  EXPECT_EQ(List()[0].level, NoteLevel::kYellow);
  EXPECT_THAT(List()[0].text, HasSubstr("The certificate of n2 has expired"));
  EXPECT_THAT(List()[0].remedy, HasSubstr("Renew it"));
}

TEST_F(FindingListTest, AProblemOfThisHostNamesIt) {
  view_->standing.minority = true;
  Warn("STORE_OTHER_CLUSTER");
  ASSERT_THAT(Lines(), ElementsAre("MINORITY", "STORE_OTHER_CLUSTER"));
  for (const HealthFinding& one : List()) EXPECT_THAT(one.members, ElementsAre("n0"));
}

TEST_F(FindingListTest, AChangedAddressExplainsRefusedSends) {
  view_->standing.sends_refused = 2;
  view_->standing.isolated = true;
  EXPECT_THAT(Lines(), ElementsAre("SENDS_REFUSED", "ISOLATED from SENDS_REFUSED"));
  status_.lasting_notes = {findings::kAddressLost.Note("10.0.0.1:7950", "eth0", "10.0.0.2:7950")};
  ASSERT_THAT(Lines(), ElementsAre("ADVERTISE_UNREACHED", "SENDS_REFUSED from ADVERTISE_UNREACHED",
                                   "ISOLATED from ADVERTISE_UNREACHED"));
  EXPECT_THAT(List()[0].remedy, HasSubstr("correct gossip.bind"));
  EXPECT_EQ(List()[1].remedy, "");
}

TEST_F(FindingListTest, AFirewallStaysTheCauseIfTheAddressIsUnchanged) {
  view_->standing.sends_refused = 2;
  view_->standing.inbound = Inbound::kNothing;
  ASSERT_THAT(Lines(), ElementsAre("SENDS_REFUSED", "ADVERTISE_UNREACHED"));
  EXPECT_THAT(List()[1].remedy, HasSubstr("Allow inbound"));
}

TEST_F(FindingListTest, LogsEachFindingAndAnnouncesOnlyLastingOwnCauses) {
  Words log;
  std::vector<Words> sent;
  FindingReporter reporter(
      "n0",
      [&](const LogRecord& record) { log.push_back(record.event + " " + record.fields[0].second); },
      [&](const Words& findings) {
        sent.push_back(findings);
        return true;
      });
  const auto update = [&](int at_s) {
    reporter.Update(Instant() + Duration::Seconds(at_s), List());
  };
  Warn("DISK_FULL");
  update(0);
  EXPECT_THAT(sent, IsEmpty());
  Warn("DB_FULL");
  update(5);
  update(10);
  status_.lasting_notes.clear();
  update(15);
  EXPECT_THAT(sent, ElementsAre(Words{"DISK_FULL"}, Words{}));
  EXPECT_THAT(log, ElementsAre("finding_started DISK_FULL", "finding_started DB_FULL",
                               "finding_ended DB_FULL", "finding_ended DISK_FULL"));
}

class FindingLogTest : public FindingListTest {
 protected:
  // The event, scope and members of each new record.
  Words Update() {
    reporter_.Update(Instant(), List());
    return std::exchange(log_, {});
  }
  void Record(const LogRecord& record) {
    log_.push_back(record.event);
    for (const auto& [name, value] : record.fields) {
      if (name == "scope" || name == "members") log_.back() += " " + value;
    }
  }

  Words log_;
  FindingReporter reporter_{"n0", [this](const LogRecord& record) { Record(record); },
                            [](const Words&) { return true; }};
};

TEST_F(FindingLogTest, NamesEachHostThatEntersOrLeavesAFinding) {
  Reports(1, {"DISK_FULL"});
  EXPECT_THAT(Update(), ElementsAre("finding_started cluster n1"));
  Reports(2, {"DISK_FULL"});
  Reports(3, {"DISK_FULL"});
  EXPECT_THAT(Update(), ElementsAre("finding_started cluster n2,n3"));
  EXPECT_THAT(Update(), IsEmpty());
  Warn("DISK_FULL");
  EXPECT_THAT(Update(), ElementsAre("finding_started node n0"));
  Reports(1, {});
  EXPECT_THAT(Update(), ElementsAre("finding_ended cluster n1"));
  status_.lasting_notes.clear();
  EXPECT_THAT(Update(), ElementsAre("finding_ended node n0"));
  Reports(2, {});
  Reports(3, {});
  EXPECT_THAT(Update(), ElementsAre("finding_ended cluster n2,n3"));
}

TEST_F(FindingLogTest, NamesAllHostsOfManyNotesWithOneCode) {
  for (char name = 'a'; name <= 'q'; ++name) status_.flapping.emplace_back(1, name);
  EXPECT_THAT(Update(), ElementsAre("finding_started node a,b,c,d,e,f,g,h,i,j,k,l,m,n,o",
                                    "finding_started node p,q"));
  EXPECT_THAT(Update(), IsEmpty());
}

TEST_F(FindingLogTest, LogsAFindingWithoutHostsOnce) {
  Warn("KEY_EXPOSED");
  EXPECT_THAT(Update(), ElementsAre("finding_started node"));
  EXPECT_THAT(Update(), IsEmpty());
  status_.lasting_notes.clear();
  EXPECT_THAT(Update(), ElementsAre("finding_ended node"));
}

}  // namespace
}  // namespace sotto
