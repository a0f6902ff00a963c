// Tokens, admission, eviction and health under faults. SIM_SEED=N runs that seed instead of the
// fixed ones, and SIM_SEEDS=M runs M seeds from there.
#include "tests/sim/agent_sim.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <iostream>

#include "cmd/agent/certs/issuer.h"
#include "cmd/agent/certs/issuer_list.h"
#include "cmd/agent/enroll/invite.pb.h"
#include "gossip/base/coded_error.h"
#include "tests/sim/agent_checks.h"
#include "tests/sim/agent_commands.h"
#include "tests/sim/agent_process.h"
#include "tests/sim/rotation_actions.h"
#include "tests/sim/rotation_network.h"
#include "tests/support/seeds.h"

namespace sotto::rotation_sim {
namespace {

using ::testing::HasSubstr;

TEST(AgentSim, KeepsEveryInvariant) {
  const SeedRange seeds = SeedsFromEnvironment(40);
  std::map<std::string, uint64_t> counts;
  for (uint64_t seed = seeds.first; seed < seeds.end(); ++seed) {
    const RotationSimResult run = RunAgentSim(seed);
    if (seeds.count == 1) std::cout << run.history;
    EXPECT_TRUE(run.violation.empty()) << "SIM_SEED=" << seed << " shows: " << run.violation;
    for (const auto& [kind, count] : run.counts) counts[kind] += count;
  }
  for (const auto& [kind, count] : counts) std::cout << kind << "=" << count << " ";
  std::cout << "\n";
  if (seeds.is_chosen) return;
  for (const char* kind : {"join:ok", "join:TOKEN_ENDED", "revoke:ok", "evict:ok", "forget:ok",
                           "node_evicted", "ephemeral_forgotten", "command_interrupted", "restore",
                           "restart_checked", "trouble_checked"}) {
    EXPECT_GT(counts[kind], 0u) << kind;
  }
}

TEST(AgentSim, RepeatsItselfBySeed) { EXPECT_EQ(RunAgentSim(2).history, RunAgentSim(2).history); }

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

  Cluster cluster_{1, 4};
  World& world_ = cluster_.world;
  Host &first_ = world_.hosts[0], &second_ = world_.hosts[1];
  Host &db_ = world_.hosts[2], &web_ = world_.hosts[3];
};

TEST_F(AgentScenario, AFirstNodeThatWasKilledEarlyLearnsOfItsEviction) {
  cluster_.Run(600);
  first_.node = nullptr;
  EvictThrough(cluster_, second_, first_);
  StartHost(world_, first_);
  cluster_.Run(100);
  EXPECT_THAT(HealthOf(first_), HasSubstr("EVICTED"));
  first_.side = 1;
  KillAndStart(first_);
  EXPECT_THAT(HealthOf(first_), HasSubstr("EVICTED"));
}

TEST_F(AgentScenario, ANodeWhosePeersAllLeftLearnsOfItsEviction) {
  cluster_.Run(5'000);
  for (Host* host : {&second_, &db_, &web_}) {
    SayGoodbye(*host->node);
    host->node = nullptr;
  }
  cluster_.Run(5'000);
  first_.side = 1;
  StartHost(world_, second_);
  EvictThrough(cluster_, second_, first_);
  cluster_.Run(5'000);
  ASSERT_EQ(HealthOf(first_), "");
  first_.side = 0;
  cluster_.Run(35'000);
  EXPECT_THAT(HealthOf(first_), HasSubstr("EVICTED"));
}

TEST_F(AgentScenario, ANodeThatMissedAnEvictionStopsDialingThatHost) {
  cluster_.Run(5'000);
  web_.node = nullptr;
  EvictThrough(cluster_, first_, db_);
  StartHost(world_, web_);
  cluster_.Run(kSettleMs);
  KillAndStart(web_);
  EXPECT_THAT(AgentOf(web_).env.contacts,
              ::testing::ElementsAre(cluster_.AddressOf(first_), cluster_.AddressOf(second_)));
}

TEST_F(AgentScenario, AHostThatRejoinsAfterItsEvictionStaysHealthy) {
  cluster_.Run(5'000);
  EvictThrough(cluster_, first_, db_);
  Remove(world_, db_);
  Token& token = *Invite(cluster_, first_, {.name = db_.name});
  const Host& rejoined = *JoinAs(cluster_, first_, token, db_.name);
  cluster_.Run(5'000);
  RotateOn(world_, first_);  // makes each node write its row
  cluster_.Run(kSettleMs);
  EXPECT_EQ(HealthOf(rejoined), "");
}

TEST_F(AgentScenario, ARestartDoesNotEndAMinority) {
  Host& fifth = *JoinAs(cluster_, first_, *Invite(cluster_, first_, {}), "fifth");
  cluster_.Run(5'000);
  db_.node = web_.node = fifth.node = nullptr;
  cluster_.Run(kSettleMs);
  KillAndStart(first_);
  cluster_.Run(kSettleMs);
  EXPECT_EQ(HealthOf(first_), "MINORITY");
  ForgetThrough(cluster_, second_, fifth);
  EXPECT_EQ(HealthOf(first_), "");
}

TEST_F(AgentScenario, ANewHostListsADeadHostThatHadJoinedWithAToken) {
  Host& lost = *JoinAs(cluster_, first_, *Invite(cluster_, first_, {.name = "lost"}), "lost");
  cluster_.Run(5'000);
  lost.node = nullptr;
  cluster_.Run(kSettleMs);
  for (Host* host : {&first_, &second_, &db_, &web_}) {
    KillAndStart(*host);
    cluster_.Run(5'000);
  }
  const Host& late = *JoinAs(cluster_, first_, *Invite(cluster_, first_, {}), "late");
  cluster_.Run(kSettleMs);
  EXPECT_THAT(AgentOf(late).hosts.Dead(),
              ::testing::ElementsAre(::testing::Field(&MemberInfo::name, "lost")));
  EvictThrough(cluster_, first_, lost);
  cluster_.Run(kSettleMs);
  EXPECT_TRUE(AgentOf(late).hosts.Dead().empty());
}

TEST_F(AgentScenario, ARevocationNamesAnUnreachedHostThatMayHaveTheCaKey) {
  cluster_.Run(5'000);
  const Token& token = *Invite(cluster_, first_, {.group = "web"});
  SimAgent& agent = AgentOf(first_);
  const ClusterRecord& record = first_.node->record();
  const IssuerEntry sent{db_.name, db_.admitted_ms, Issuers(record).at(0).ca, IssuerState::kSent};
  first_.node->LearnRecord(
      Issuer::Open(first_.directory)->SignEntry(kCluster, EntryFor(sent, record)).value());
  db_.side = web_.side = 1;
  UnconfirmedIssuers unconfirmed;
  agent.Run([&] { unconfirmed = agent.tokens.Revoke(TokenIdOf(token.value)).value(); });
  EXPECT_THAT(unconfirmed, ::testing::ElementsAre(db_.name));
}

TEST_F(AgentScenario, AnEvictionStopsAnAdmissionThatIsInProgress) {
  cluster_.Run(5'000);
  const Token& token = *Invite(cluster_, first_, {.name = db_.name});
  db_.node = nullptr;
  cluster_.Run(kSettleMs);
  world_.After(1, [this] { EvictThrough(cluster_, second_, db_); });
  EXPECT_EQ(TryToken(cluster_, first_, token, db_.name, 1), "TOKEN_ENDED");
}

TEST_F(AgentScenario, AnEvictionCoversAHostThatJustJoinedAcrossAPartition) {
  cluster_.Run(5'000);
  first_.side = 1;
  Host& host = *JoinAs(cluster_, first_, *Invite(cluster_, first_, {.name = "web2"}), "web2");
  ASSERT_GT(host.admitted_ms, world_.now_ms);
  EvictThrough(cluster_, second_, host);
  EXPECT_TRUE(second_.node->Refuses(host));
}

TEST_F(AgentScenario, AnIssuerThatNeverSawTheEvictedHostRefusesItsName) {
  cluster_.Run(5'000);
  Token& token = *Invite(cluster_, first_, {.group = "web"});
  first_.side = 1;
  Host& host = *JoinAs(cluster_, first_, token, "web2");
  EvictThrough(cluster_, second_, host);
  EXPECT_EQ(TryToken(cluster_, second_, token, "web2", 2), "NAME_TAKEN");
  EXPECT_EQ(TryToken(cluster_, second_, *Invite(cluster_, second_, {.group = "web"}), "web2", 2),
            "admitted");
}

TEST_F(AgentScenario, AnEvictionOfAnUnknownHostStopsItsAdmission) {
  cluster_.Run(5'000);
  Token& token = *Invite(cluster_, first_, {.group = "web"});
  first_.side = 1;
  JoinAs(cluster_, first_, token, "web2")->is_evicted = true;
  SimAgent& agent = AgentOf(second_);
  ASSERT_TRUE(agent.admissions.HostKey(TokenIdOf(token.value)).ok());
  // The issuer reads the cluster key after it has checked the request, and before it signs.
  const auto evict = [&]() -> absl::StatusOr<ClusterGift> {
    EXPECT_TRUE(agent.evictor.Evict({.name = "web2", .rekey = true}).ok());
    return ClusterGift();
  };
  Admissions admissions(&agent.env, &agent.tokens, {kCluster, second_.directory, evict});
  invite::JoinRequest request;
  request.set_version(kEnrollVersion);
  request.set_secret(std::string(token.value.secret.begin(), token.value.secret.end()));
  request.set_name("web2");
  request.set_certificate_request(CertificateRequest(2));
  absl::Status status;
  agent.Run([&] { status = admissions.Answer(request, kSession).status(); });
  EXPECT_EQ(ErrorCode(status), "NAME_TAKEN");
  EXPECT_EQ(TryToken(cluster_, second_, token, "web2", 2), "NAME_TAKEN");
}

}  // namespace
}  // namespace sotto::rotation_sim
