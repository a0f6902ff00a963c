// Scripted admissions and evictions, and their effect on keys and health.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <chrono>
#include <iostream>
#include <set>
#include <string>
#include <vector>

#include "crypto/pki/ca_rotation.h"
#include "crypto/pki/limited_groups.h"
#include "gossip/agent/certs/issuer.h"
#include "gossip/agent/certs/issuer_list.h"
#include "gossip/agent/enroll/invite.pb.h"
#include "gossip/agent/enroll/replacement.h"
#include "sotto/coded_error.h"
#include "sotto/sim_cluster.h"
#include "tests/sim/agent/actions.h"
#include "tests/sim/agent/ca_cluster.h"
#include "tests/sim/agent/host_checks.h"
#include "tests/sim/agent/key_checks.h"
#include "tests/sim/agent/network.h"
#include "tests/sim/agent/node.h"
#include "tests/sim/agent/token_commands.h"

namespace sotto::agent_sim {
namespace {

using ::testing::HasSubstr;

class AgentScenario : public ::testing::Test {
 protected:
  void TearDown() override {
    EXPECT_EQ(world_.result.violation, "");
    if (HasFailure()) std::cout << world_.result.history;
  }
  void KillAndStart(Host& host) {
    host.node = nullptr;
    StartHost(world_, host);
  }

  CaCluster world_{1, TokenLayout(4)};
  Host &first_ = world_.hosts[0], &second_ = world_.hosts[1];
  Host &db_ = world_.hosts[2], &web_ = world_.hosts[3];
};

TEST_F(AgentScenario, ACaRotationWaitsForAHostThatAnEvictedIssuerAdmitted) {
  world_.Wait(4'000);
  Host* const host = JoinAs(world_, first_, *Invite(world_, first_, {.uses = 1}), "late");
  ASSERT_NE(host, nullptr);
  host->node = nullptr;
  world_.Wait(1'000);
  ASSERT_FALSE(AgentOf(second_).roster().Get()->Knows("late"));
  EvictThrough(world_, second_, first_);
  world_.Wait(5'000);
  KillAndStart(second_);
  world_.RotateCa(second_);
  world_.Wait(120'000);
  EXPECT_THAT(CaHealthOf(*second_.node), HasSubstr("Down: late."));
  StartHost(world_, *host);
  world_.Wait(180'000);
  EXPECT_EQ(world_.FindUnfinished(), "");
  EXPECT_TRUE(second_.node->SeesAlive(*host));
}

TEST(CaRotation, WaitsForAHostThatJoinedAndStoppedWhileTheIssuerWasDown) {
  for (const bool evicts_other_issuer : {false, true}) {
    SCOPED_TRACE(evicts_other_issuer);
    CaCluster world(1, TokenLayout(3));
    Host &issuer = world.hosts[0], &other = world.hosts[1];
    world.Wait(4'000);
    issuer.node = nullptr;
    Host* const host = JoinAs(world, other, *Invite(world, other, {.uses = 1}), "late");
    ASSERT_NE(host, nullptr);
    world.Wait(5'000);
    SayGoodbye(*host->node);
    host->node = nullptr;
    StartHost(world, issuer);
    world.Wait(5'000);
    ASSERT_FALSE(AgentOf(issuer).roster().Get()->Knows("late"));
    if (evicts_other_issuer) EvictThrough(world, issuer, other);
    world.RotateCa(issuer);
    world.Wait(120'000);
    EXPECT_THAT(CaHealthOf(*issuer.node), HasSubstr("Down: late."));
    StartHost(world, *host);
    world.Wait(180'000);
    EXPECT_EQ(world.FindUnfinished(), "");
    EXPECT_TRUE(issuer.node->SeesAlive(*host));
    EXPECT_EQ(world.result.violation, "") << world.result.history;
  }
}

TEST(CaRotation, StopsWaitingForAReportedHostThatAnotherMemberForgetsOrEvicts) {
  for (const bool evicts : {false, true}) {
    SCOPED_TRACE(evicts);
    CaCluster world(1, TokenLayout(3));
    Host &issuer = world.hosts[0], &other = world.hosts[1];
    world.Wait(4'000);
    issuer.node = nullptr;
    Host* const host = JoinAs(world, other, *Invite(world, other, {.uses = 1}), "late");
    ASSERT_NE(host, nullptr);
    world.Wait(5'000);
    SayGoodbye(*host->node);
    host->node = nullptr;
    StartHost(world, issuer);
    world.Wait(5'000);
    world.RotateCa(issuer);
    world.Wait(120'000);
    ASSERT_THAT(CaHealthOf(*issuer.node), HasSubstr("Down: late."));
    if (evicts) {
      EvictThrough(world, other, *host);
    } else {
      ForgetThrough(world, other, *host);
    }
    world.Wait(180'000);
    EXPECT_EQ(world.FindUnfinished(), "");
    EXPECT_EQ(world.result.violation, "") << world.result.history;
  }
}

TEST_F(AgentScenario, ACaRotationLearnsOfMoreStoppedHostsThanFitIntoOneAnswer) {
  world_.Wait(4'000);
  first_.node = nullptr;
  Token& token = *Invite(world_, second_, {.uses = 10});
  std::vector<std::string> names;
  for (char letter = 'a'; letter <= 'j'; ++letter) {
    Host* const host = JoinAs(world_, second_, token, names.emplace_back(60, letter));
    ASSERT_NE(host, nullptr);
    world_.Wait(3'000);
    SayGoodbye(*host->node);
    host->node = nullptr;
  }
  StartHost(world_, first_);
  world_.Wait(5'000);
  world_.RotateCa(first_);
  world_.Wait(60'000);
  first_.node->Run([&] {
    EXPECT_EQ(HostsAt(AgentOf(first_).ca->Status(), CaStep::kDown), names);
    for (const std::string& name : names) EXPECT_TRUE(AgentOf(first_).admin.Forget(name).ok());
  });
  world_.Wait(60'000);
  EXPECT_EQ(world_.FindUnfinished(), "");
}

TEST_F(AgentScenario, AnUnusedAdmissionDelaysOnlyACaRotationAndCanBeForgotten) {
  world_.Wait(4'000);
  const Token& token = *Invite(world_, first_, {.uses = 1});
  second_.side = 1;
  ASSERT_EQ(TryToken(world_, first_, token, "unused", 1), "admitted");
  world_.Wait(2'000);
  second_.side = 0;
  RotateNowOn(world_, first_, {});
  world_.Wait(30'000);
  EXPECT_EQ(FindUnhealed(world_), "");
  world_.RotateCa(second_);
  world_.Wait(120'000);
  EXPECT_THAT(CaHealthOf(*second_.node), HasSubstr("Down: unused."));
  db_.node->Run([&] { EXPECT_TRUE(AgentOf(db_).admin.Forget("unused").ok()); });
  world_.Wait(120'000);
  EXPECT_EQ(world_.FindUnfinished(), "");
}

TEST_F(AgentScenario, AFirstNodeThatWasKilledEarlyLearnsOfItsEviction) {
  world_.Wait(600);
  first_.node = nullptr;
  EvictThrough(world_, second_, first_);
  StartHost(world_, first_);
  world_.Wait(100);
  EXPECT_THAT(HealthOf(first_), HasSubstr("EVICTED"));
  first_.side = 1;
  KillAndStart(first_);
  EXPECT_THAT(HealthOf(first_), HasSubstr("EVICTED"));
}

constexpr char kWorkerRule[] = "service:batch";

Host* JoinWorker(World& world, Host& issuer, const std::string& allow) {
  world.Wait(5'000);
  Token* token = Invite(world, issuer, {.name = "", .group = "workers", .allow = allow});
  Host* worker = token == nullptr ? nullptr : JoinAs(world, issuer, *token, "worker");
  world.Wait(10'000);
  return worker;
}

// The rule that `observer` applies to the certificate that `worker` uses now.
std::string RuleAt(const Host& observer, const Host& worker) {
  const GroupRules rules = GroupRulesOf(observer.node->record());
  const GroupRule* rule =
      rules.RuleOf(MemberGroupOf(*worker.node->MemberCertificates().at(worker.name)));
  return rule == nullptr ? "unlimited" : rule->Text();
}

absl::StatusOr<RuleOutcome> SetWorkerRule(Host& issuer, const std::string& allow) {
  absl::StatusOr<RuleOutcome> outcome;
  issuer.node->Run([&] { outcome = AgentOf(issuer).admin.SetGroupRule("workers", allow); });
  return outcome;
}

TEST_F(AgentScenario, ALimitOutlastsAPartitionRestartsAndACaRotation) {
  world_.Wait(5'000);
  db_.side = 1;
  Host* worker = JoinWorker(world_, first_, kWorkerRule);
  ASSERT_NE(worker, nullptr);
  // A hostile worker can pass on its token's entry without the rule.
  const std::string token = TokenIdOf(world_.tokens.back().value);
  ASSERT_TRUE(db_.node->MergeRecord(first_.node->record().LineOf("token", token)).ok());
  EXPECT_EQ(RuleAt(db_, *worker), "none");
  EXPECT_THAT(SetWorkerRule(first_, kWorkerRule).value().unconfirmed,
              ::testing::ElementsAre("db1"));
  db_.side = 0;
  world_.Wait(60'000);
  world_.RotateCa(second_);
  world_.Wait(1'000);
  world_.CheckFinishes();
  EXPECT_EQ(FindCa(*db_.node->Trust(), CaFingerprint(*ClusterAuthority().certificates[0])),
            nullptr);
  for (Host& host : world_.hosts) {
    KillAndStart(host);
    EXPECT_EQ(RuleAt(host, *worker), kWorkerRule) << host.name;
  }
  EXPECT_TRUE(MemberGroupOf(*worker->node->MemberCertificates().at("worker")).requires_rule);
}

TEST_F(AgentScenario, TheFirstRuleMarksTheCertificatesOfItsGroupOrHealthWarns) {
  Host* worker = JoinWorker(world_, first_, "");
  ASSERT_NE(worker, nullptr);
  worker->storage.writes_left = 0;
  ASSERT_TRUE(SetWorkerRule(first_, kWorkerRule).ok());
  world_.Wait(70'000);
  EXPECT_THAT(HealthOf(db_), HasSubstr("GROUP_RULES_NOT_ENFORCED"));
  worker->storage = {};
  world_.Wait(30'000);
  EXPECT_TRUE(MemberGroupOf(*db_.node->MemberCertificates().at("worker")).requires_rule);
  EXPECT_THAT(HealthOf(db_), ::testing::Not(HasSubstr("GROUP_RULES_NOT_ENFORCED")));
}

TEST(LimitedGroup, TheAuditRevokesARejoinWithoutTheGroupButNotALaterHostWithTheName) {
  for (const bool is_rejoin : {true, false}) {
    SCOPED_TRACE(is_rejoin);
    CaCluster world(1, TokenLayout(2));
    Host &auditor = world.hosts[0], &other = world.hosts[1];
    ASSERT_NE(JoinWorker(world, auditor, kWorkerRule), nullptr);
    const CertificateIdentity member{kCluster, CertificateRole::kNode, "reused"};
    ASSERT_EQ(TryToken(world, auditor, world.tokens.back(), member.name, 2), "admitted");
    world.Wait(10'000);

    // The other issuer revokes the limited certificate, and signs one without the group.
    const Issuer issuer = Issuer::Open(other.directory).value();
    other.node->Run(
        [&] { EXPECT_TRUE(RevokeReplaced(*other.node, issuer, member, world.now_ms).ok()); });
    world.Wait(is_rejoin ? 1'000 : 120'000);
    const CertificateRef unlimited =
        issuer.Sign(member, CertificateRequest(3), kSession, {}, world.now_ms).value();
    const auto is_revoked = [&] {
      return auditor.node->record().evictions().UntilMs(member.name) >= AdmittedMs(*unlimited);
    };
    ASSERT_FALSE(is_revoked());
    world.answer_for_crowd = [](const std::string&, const QueryParams&) { return std::string(); };
    auditor.node->SetCrowdMember(member.name, unlimited);
    EXPECT_EQ(world.Wait(30'000, is_revoked), is_rejoin) << world.result.history;
    EXPECT_EQ(world.result.violation, "") << world.result.history;
  }
}

TEST_F(AgentScenario, AWorkerThatBecameAnIssuerBeyondAPartitionIsReported) {
  Host* worker = JoinWorker(world_, first_, "");
  ASSERT_NE(worker, nullptr);
  first_.side = 1;
  world_.AddIssuer(second_, *worker);
  world_.Wait(30'000);
  ASSERT_TRUE(world_.HasKey(*worker));
  EXPECT_EQ(ErrorCode(SetWorkerRule(second_, "none").status()), "GROUP_HOST_PRIVILEGED");
  ASSERT_TRUE(SetWorkerRule(first_, "none").ok());
  first_.side = 0;
  world_.Wait(60'000);
  EXPECT_THAT(HealthOf(db_), HasSubstr("GROUP_HOST_PRIVILEGED"));
  world_.RotateCa(second_);
  world_.Wait(120'000);
  EXPECT_FALSE(Issuer::OpenTrusted(worker->directory, db_.node->Tls().ca_pem).ok());
  EXPECT_TRUE(MemberGroupOf(*worker->node->MemberCertificates().at("worker")).requires_rule);
  EXPECT_THAT(HealthOf(db_), ::testing::Not(HasSubstr("GROUP_HOST_PRIVILEGED")));
}

TEST(LimitedGroup, APowerLossDuringAnEmergencyCaReplacementKeepsTheRuleAndTheGroup) {
  for (int flushes = 0; flushes < 24; flushes += 2) {
    CaCluster world(1, TokenLayout(2));
    Host& issuer = world.hosts[0];
    Host* worker = JoinWorker(world, world.hosts[1], kWorkerRule);
    ASSERT_NE(worker, nullptr);
    issuer.storage.writes_left = flushes;
    world.RotateCa(issuer, /*is_compromised=*/true);
    world.Wait(500);
    world.Crash(issuer);
    issuer.storage = {};
    world.Heal();
    world.Wait(12'000);
    EXPECT_EQ(RuleAt(issuer, *worker), kWorkerRule) << flushes;
    const CertificateRef saved = Issuer::Open(issuer.directory)->LastIssued("worker");
    EXPECT_EQ(AgentOf(issuer).tokens->invitations().LastMarkOf("worker", {saved})->group,
              "workers");
    EXPECT_EQ(world.result.violation, "") << world.result.history;
  }
}

// What a worker with `certificate` and no local checks achieves at a member with `record`.
// The agent simulation has no protocol, so this part runs in the protocol simulator.
std::set<std::string> EffectsOfUncheckedWorker(const Certificate& certificate,
                                               const ClusterRecord& record) {
  constexpr std::chrono::seconds kStep{10}, kTtl{2}, kNoWait{0};
  std::set<std::string> effects;
  sotto::testing::SimCluster cluster(2, 7);
  GroupRules lifted;
  lifted.Set("workers", std::nullopt);
  cluster.SetGroup(0, MemberGroupOf(certificate));
  cluster.SetRules(0, lifted);
  cluster.SetRules(1, GroupRulesOf(record));
  cluster.OnDatagram(1, [&](auto&) { effects.insert("datagram"); });
  cluster.OnEvent(1, [&](const WatchItem& item) {
    if (const auto* event = std::get_if<UserEvent>(&item.body))
      effects.insert("event " + event->name);
  });
  cluster.StartAll();
  cluster.RunFor(kStep);
  cluster.leases(1).SetVoters({{"n1"}}, [](const absl::Status& set) { EXPECT_TRUE(set.ok()); });
  cluster.RunFor(kStep);
  const auto on_topic = [&](const TopicItem& item) {
    if (item.kind == TopicItem::kMessage) effects.emplace(item.payload);
  };
  for (const std::string name : {"own", "other"}) {
    const auto subscription = cluster.topics(1).Subscribe(name, on_topic).value();
    const auto lease = cluster.leases(0).Request(name, {kTtl}).value();
    EXPECT_TRUE(cluster.Offer(0, {.name = name, .port = 80}).ok());
    EXPECT_TRUE(cluster.SendEvent(0, name, ""));
    cluster.RunFor(kStep);
    EXPECT_TRUE(cluster.topics(0).Publish(name, "topic " + name, kNoWait).ok());
    cluster.RunFor(kStep);
    if (lease->Token()) effects.insert("lock " + name);
    if (!cluster.State(1)->Instances(name, InstanceFilter::kAll).value().empty())
      effects.insert("service " + name);
  }
  EXPECT_TRUE(cluster.SendDatagram(0, "n1", "x"));
  cluster.leases(0).SetVoters({{"n0"}}, [&](const absl::Status& set) {
    if (set.ok()) effects.insert("voters");
  });
  cluster.RunFor(6 * kStep);
  return effects;
}

TEST(LimitedGroup, AWorkerWithoutLocalChecksDoesOnlyItsJobAfterACaReplacement) {
  for (const bool is_compromised : {false, true}) {
    SCOPED_TRACE(is_compromised);
    CaCluster world(1, TokenLayout(2));
    Host& issuer = world.hosts[0];
    ASSERT_NE(JoinWorker(world, world.hosts[1], "service:own,lock:own,topic:own,event:own"),
              nullptr);
    world.RotateCa(issuer, is_compromised);
    world.Wait(120'000);
    CertificateRef used = issuer.node->MemberCertificates()["worker"];
    if (is_compromised) {
      const Token* token = Invite(world, issuer, {.name = "worker"});
      ASSERT_NE(token, nullptr);
      ASSERT_EQ(TryToken(world, issuer, *token, "worker", ++world.keys_used), "admitted");
      used = Issuer::Open(issuer.directory)->LastIssued("worker");
    }
    const TrustStoreRef trust = issuer.node->Trust();
    ASSERT_EQ(FindCa(*trust, CaFingerprint(*ClusterAuthority().certificates[0])), nullptr);
    ASSERT_NE(used, nullptr);
    ASSERT_TRUE(trust->Verify(*used, {}, CertificateRole::kNode, kAnyTime).ok());
    EXPECT_THAT(EffectsOfUncheckedWorker(*used, trust->record()),
                ::testing::ElementsAre("event own", "lock own", "service own", "topic own"));
    EXPECT_THAT(EffectsOfUncheckedWorker(*used, ClusterRecord()), ::testing::IsEmpty());
    const CertificateRef unlimited = issuer.node->MemberCertificates().at(issuer.name);
    EXPECT_THAT(EffectsOfUncheckedWorker(*unlimited, trust->record()), ::testing::SizeIs(10));
    EXPECT_EQ(world.result.violation, "") << world.result.history;
  }
}

TEST(LimitedGroup, ANewRuleNeverPushesAnotherOutOfTheRecord) {
  ClusterRecord record;
  absl::StatusOr<GroupEntry> next = PlanRuleChange(record, {"first", "none", 1});
  for (size_t i = 0; next.ok() && i < ClusterRecord::kEntriesPerKindMax; ++i) {
    record.Merge(*SignRecordEntry(*ClusterAuthority().credentials, kCluster, ToRecordEntry(*next)),
                 kCluster, ClusterAuthority().certificates);
    next = PlanRuleChange(record, {std::to_string(i), "none", 2});
  }
  EXPECT_EQ(ErrorCode(next.status()), "INVITATIONS_FULL");
  EXPECT_EQ(PlanRuleChange(record, {"first", "lock:a", 1}).value().version, 2);
}

TEST_F(AgentScenario, ANodeWhosePeersAllLeftLearnsOfItsEviction) {
  world_.Wait(5'000);
  for (Host* host : {&second_, &db_, &web_}) {
    SayGoodbye(*host->node);
    host->node = nullptr;
  }
  world_.Wait(5'000);
  first_.side = 1;
  StartHost(world_, second_);
  EvictThrough(world_, second_, first_);
  world_.Wait(5'000);
  ASSERT_EQ(HealthOf(first_), "");
  first_.side = 0;
  world_.Wait(35'000);
  EXPECT_THAT(HealthOf(first_), HasSubstr("EVICTED"));
}

TEST_F(AgentScenario, ANodeThatMissedAnEvictionStopsDialingThatHost) {
  world_.Wait(5'000);
  web_.node = nullptr;
  EvictThrough(world_, first_, db_);
  StartHost(world_, web_);
  world_.Wait(kSettleMs);
  KillAndStart(web_);
  EXPECT_THAT(web_.node->contacts(), ::testing::ElementsAre(first_.address(), second_.address()));
}

TEST_F(AgentScenario, AHostThatRejoinsAfterItsEvictionStaysHealthy) {
  world_.Wait(5'000);
  EvictThrough(world_, first_, db_);
  Remove(world_, db_);
  Token& token = *Invite(world_, first_, {.name = db_.name});
  const Host& rejoined = *JoinAs(world_, first_, token, db_.name);
  world_.Wait(5'000);
  RotateOn(world_, first_);  // makes each node write its row
  world_.Wait(kSettleMs);
  EXPECT_EQ(HealthOf(rejoined), "");
}

TEST_F(AgentScenario, AHostThatJoinsAfterAnEvictionDoesNotWarnAboutTheNewKey) {
  world_.Wait(5'000);
  EvictThrough(world_, first_, db_);
  world_.Wait(kSettleMs);
  const Host& late = *JoinAs(world_, first_, *Invite(world_, first_, {}), "late");
  EXPECT_FALSE(world_.Wait(70'000, [&] { return Reports(*late.node, "KEY_EXPOSED"); }));
}

TEST_F(AgentScenario, AHostThatJoinsWithAnExposedKeyWarns) {
  world_.Wait(5'000);
  web_.storage.writes_left = 0;  // delays the replacement
  EvictThrough(world_, first_, db_);
  Token& token = *Invite(world_, first_, {.uses = 2});
  const Host& late = *JoinAs(world_, first_, token, "late");
  EXPECT_TRUE(world_.Wait(2'000, [&] { return Reports(*late.node, "KEY_EXPOSED"); }));
  Host& alone = *JoinAs(world_, first_, token, "alone");
  alone.side = 1;
  EXPECT_TRUE(world_.Wait(62'000, [&] { return Reports(*alone.node, "KEY_EXPOSED"); }));
}

TEST_F(AgentScenario, ALateJoinerDoesNotLockOutAStoppedHostWithANamedToken) {
  Host& named = *JoinAs(world_, first_, *Invite(world_, first_, {.name = "named"}), "named");
  world_.Wait(5'000);
  SayGoodbye(*named.node);
  named.node = nullptr;
  Host& late = *JoinAs(world_, first_, *Invite(world_, first_, {}), "late");
  world_.Wait(5'000);
  RotateNowOn(world_, late, {});
  world_.Wait(40'000);
  EXPECT_EQ(world_.result.counts["leaked_keys_destroyed"], 0u);
  StartHost(world_, named);
  world_.Wait(kSettleMs);
  EXPECT_EQ(FindUnhealed(world_), "");
}

TEST_F(AgentScenario, AnEvictionALeakAndACaReplacementFinishAcrossABrokenLink) {
  world_.Wait(5'000);
  world_.broken_link = {first_.index, web_.index};
  world_.RotateCa(first_);
  EvictThrough(world_, first_, db_);
  RotateNowOn(world_, first_, {});
  world_.Wait(90'000);
  EXPECT_EQ(world_.result.counts["rotate_now_done"], 1u);
  EXPECT_EQ(world_.result.counts["ca_rotate"], 1u);
  EXPECT_EQ(FindUnhealed(world_) + world_.FindUnfinished(), "");
}

TEST_F(AgentScenario, ARestartDoesNotEndAMinority) {
  Host& fifth = *JoinAs(world_, first_, *Invite(world_, first_, {}), "fifth");
  world_.Wait(5'000);
  db_.node = web_.node = fifth.node = nullptr;
  world_.Wait(kSettleMs);
  KillAndStart(first_);
  world_.Wait(kSettleMs);
  EXPECT_EQ(HealthOf(first_), "MINORITY");
  ForgetThrough(world_, second_, fifth);
  EXPECT_EQ(HealthOf(first_), "");
}

TEST_F(AgentScenario, ANewHostListsADeadHostThatHadJoinedWithAToken) {
  Host& lost = *JoinAs(world_, first_, *Invite(world_, first_, {.name = "lost"}), "lost");
  world_.Wait(5'000);
  lost.node = nullptr;
  world_.Wait(kSettleMs);
  for (Host* host : {&first_, &second_, &db_, &web_}) {
    KillAndStart(*host);
    world_.Wait(5'000);
  }
  const Host& late = *JoinAs(world_, first_, *Invite(world_, first_, {}), "late");
  world_.Wait(kSettleMs);
  EXPECT_THAT(AgentOf(late).hosts->Dead(),
              ::testing::ElementsAre(::testing::Field(&MemberInfo::name, "lost")));
  EvictThrough(world_, first_, lost);
  world_.Wait(kSettleMs);
  EXPECT_TRUE(AgentOf(late).hosts->Dead().empty());
}

TEST_F(AgentScenario, ARevocationNamesAnUnreachedHostThatMayHaveTheCaKey) {
  world_.Wait(5'000);
  const Token& token = *Invite(world_, first_, {.group = "web"});
  AgentParts& agent = AgentOf(first_);
  const ClusterRecord& record = first_.node->record();
  const IssuerEntry sent{db_.name, db_.admitted_ms, Issuers(record).at(0).ca, IssuerState::kSent};
  first_.node->LearnRecord(
      Issuer::Open(first_.directory)->SignEntry(kCluster, EntryFor(sent, record)).value());
  db_.side = web_.side = 1;
  UnconfirmedIssuers unconfirmed;
  first_.node->Run([&] { unconfirmed = agent.tokens->Revoke(TokenIdOf(token.value)).value(); });
  EXPECT_THAT(unconfirmed, ::testing::ElementsAre(db_.name));
}

TEST_F(AgentScenario, AnEvictionStopsAnAdmissionThatIsInProgress) {
  world_.Wait(5'000);
  const Token& token = *Invite(world_, first_, {.name = db_.name});
  db_.node = nullptr;
  world_.Wait(kSettleMs);
  world_.After(1, [this] { EvictThrough(world_, second_, db_); });
  EXPECT_EQ(TryToken(world_, first_, token, db_.name, 1), "TOKEN_ENDED");
}

TEST_F(AgentScenario, AnEvictionCoversAHostThatJustJoinedAcrossAPartition) {
  world_.Wait(5'000);
  first_.side = 1;
  Host& host = *JoinAs(world_, first_, *Invite(world_, first_, {.name = "web2"}), "web2");
  ASSERT_GT(host.admitted_ms, world_.now_ms);
  EvictThrough(world_, second_, host);
  EXPECT_TRUE(second_.node->Refuses(host));
}

TEST_F(AgentScenario, AnIssuerThatNeverSawTheEvictedHostRefusesItsName) {
  world_.Wait(5'000);
  Token& token = *Invite(world_, first_, {.group = "web"});
  first_.side = 1;
  Host& host = *JoinAs(world_, first_, token, "web2");
  EvictThrough(world_, second_, host);
  EXPECT_EQ(TryToken(world_, second_, token, "web2", 2), "NAME_TAKEN");
  EXPECT_EQ(TryToken(world_, second_, *Invite(world_, second_, {.group = "web"}), "web2", 2),
            "admitted");
}

TEST_F(AgentScenario, AnEvictedNameCannotReturnWithTheTokenOfItsEarlierHost) {
  world_.Wait(5'000);
  Token& earlier = *Invite(world_, first_, {.group = "web"});
  Host& former = *JoinAs(world_, first_, earlier, "web2");
  world_.Wait(5'000);
  SayGoodbye(*former.node);
  former.node = nullptr;
  Host* const host = JoinAs(world_, second_, *Invite(world_, first_, {.group = "web"}), "web2");
  ASSERT_NE(host, nullptr);
  world_.Wait(10'000);
  const Token& unused = *Invite(world_, first_, {.group = "web"});
  EvictThrough(world_, second_, *host);
  world_.Wait(kSettleMs);
  EXPECT_EQ(TryToken(world_, second_, earlier, "web2", 3), "NAME_TAKEN");
  EXPECT_EQ(TryToken(world_, second_, unused, "web2", 3), "admitted");
}

TEST_F(AgentScenario, AnEvictionOfAnUnknownHostStopsItsAdmission) {
  world_.Wait(5'000);
  Token& token = *Invite(world_, first_, {.group = "web"});
  first_.side = 1;
  JoinAs(world_, first_, token, "web2")->is_evicted = true;
  AgentParts& agent = AgentOf(second_);
  ASSERT_TRUE(agent.admissions->HostKey(TokenIdOf(token.value)).ok());
  // The issuer reads the cluster key after it has checked the request, and before it signs.
  const auto evict = [&]() -> absl::StatusOr<JoinBundle> {
    EXPECT_TRUE(agent.evictor->Evict({.name = "web2", .rekey = true}).ok());
    return JoinBundle();
  };
  Admissions admissions(agent.env, agent.tokens.get(), {kCluster, second_.directory, evict});
  invite::JoinRequest request;
  request.set_version(kEnrollVersion);
  request.set_takes_withheld_key(true);
  request.set_secret(std::string(token.value.secret.begin(), token.value.secret.end()));
  request.set_name("web2");
  request.set_certificate_request(CertificateRequest(2));
  absl::Status status;
  second_.node->Run([&] { status = admissions.Answer(request, kSession).status(); });
  EXPECT_EQ(ErrorCode(status), "NAME_TAKEN");
  EXPECT_EQ(TryToken(world_, second_, token, "web2", 2), "NAME_TAKEN");
}

}  // namespace
}  // namespace sotto::agent_sim
