// Evictions and replacements by an issuer that does not know the host's certificate.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <iostream>
#include <string>

#include "cmd/agent/certs/issuer.h"
#include "cmd/agent/completion.h"
#include "cmd/agent/enroll/last_admission.h"
#include "crypto/pki/limited_groups.h"
#include "gossip/protocol/said.h"
#include "tests/sim/agent/actions.h"
#include "tests/sim/agent/ca_cluster.h"
#include "tests/sim/agent/node.h"
#include "tests/sim/agent/token_commands.h"

namespace sotto::agent_sim {
namespace {

using ::testing::Contains;
using ::testing::ElementsAre;
using ::testing::IsEmpty;

constexpr int64_t kAheadMs = 1'800'000;

CertificateRef SignedBy(const Authority& ca, const std::string& name, int64_t admitted_ms) {
  const IssueRequest request{.identity = {kCluster, CertificateRole::kNode, name},
                             .not_before_unix_s = ca.certificates[0]->not_before_unix_s(),
                             .not_after_unix_s = ca.certificates[0]->not_after_unix_s(),
                             .admitted_unix_ms = admitted_ms};
  return Certificate::FromPem(IssueCertificate(ca.pair, request).value().certificate_pem).value();
}

// `first_` admits the host "lost" while `second_` is down.
class UnknownHost : public ::testing::Test {
 protected:
  void SetUp() override {
    world_.Wait(5'000);
    second_.node = nullptr;
  }
  void TearDown() override {
    EXPECT_EQ(world_.result.violation, "");
    if (HasFailure()) std::cout << world_.result.history;
  }

  Host& JoinAndCrash(const InviteParams& params, int64_t clock_offset_ms = 0) {
    first_.clock_offset_ms = clock_offset_ms;
    Host* const host = JoinAs(world_, first_, *Invite(world_, first_, params), "lost");
    first_.clock_offset_ms = 0;
    world_.Wait(10'000);
    host->node = nullptr;
    world_.Wait(30'000);
    return *host;
  }
  // A restart empties the member table.
  void Restart(Host& host) {
    host.node = nullptr;
    StartHost(world_, host);
  }
  void StartSecond() {
    StartHost(world_, second_);
    world_.Wait(30'000);
    ASSERT_EQ(second_.node->AdmittedMsOf("lost"), 0);
  }
  EvictOutcome Order(const EvictOrder& order) {
    for (Host& host : world_.hosts) {
      if (host.name != order.name || host.is_evicted || order.check) continue;
      host.is_evicted = true;
      host.evicted_ms = world_.now_ms;
    }
    absl::StatusOr<EvictOutcome> outcome;
    second_.node->Run([&] { outcome = AgentOf(second_).admin.Evict(order); });
    return outcome.value();
  }
  EvictOutcome Evict() { return Order({.name = "lost", .rekey = true}); }
  EvictOutcome Check() { return Order({.name = "lost", .check = true}); }
  int64_t RevokedUntilMs() const { return second_.node->record().evictions().UntilMs("lost"); }
  // Adds a member that confirms every record, and gives `answer_` to the agent's queries.
  void AddWitness() {
    world_.answer_for_crowd = [this](const std::string&, const QueryParams& query) {
      return query.name == kAgentQueryName ? answer_ : std::string(kEvictedAnswer);
    };
    second_.node->SetCrowdMember("witness", SignedBy(ClusterAuthority(), "witness", 1));
  }

  CaCluster world_{1, TokenLayout(3)};
  Host &first_ = world_.hosts[0], &second_ = world_.hosts[1], &db_ = world_.hosts[2];
  std::string answer_;
};

TEST_F(UnknownHost, AnEvictionCoversWhatAnIssuerHasOnDiskAndTheNameCanReturn) {
  const Host& lost = JoinAndCrash({}, kAheadMs);
  Restart(first_);
  Restart(db_);
  StartSecond();
  const EvictOutcome outcome = Evict();
  EXPECT_EQ(JudgeEviction(outcome).stage, EvictionStage::kDone);
  EXPECT_THAT(outcome.issuers_down, IsEmpty());
  EXPECT_TRUE(db_.node->Refuses(lost));

  world_.Wait(10'000);
  const Host* next = JoinAs(world_, second_, *Invite(world_, second_, {.name = "lost"}), "lost");
  ASSERT_NE(next, nullptr);
  world_.Wait(10'000);
  EXPECT_EQ(JudgeEviction(Check()).stage, EvictionStage::kDone);
  EXPECT_TRUE(db_.node->SeesAlive(*next));
}

TEST_F(UnknownHost, AnEvictionCoversWhatOnlyAnOrdinaryMemberKnows) {
  const Host& lost = JoinAndCrash({}, kAheadMs);
  first_.node = nullptr;
  StartSecond();
  EXPECT_EQ(JudgeEviction(Evict()).stage, EvictionStage::kDone);
  EXPECT_TRUE(db_.node->Refuses(lost));
}

TEST_F(UnknownHost, AnEvictionNamesAnIssuerThatIsDownAndCanBeRepeated) {
  const Host& lost = JoinAndCrash({}, kAheadMs);
  first_.node = nullptr;
  Restart(db_);
  StartSecond();
  const EvictOutcome outcome = Evict();
  EXPECT_EQ(JudgeEviction(outcome).stage, EvictionStage::kDone);
  EXPECT_THAT(outcome.issuers_down, ElementsAre(first_.name));
  StartHost(world_, first_);
  world_.Wait(30'000);
  EXPECT_THAT(Evict().issuers_down, IsEmpty());
  EXPECT_TRUE(db_.node->Refuses(lost));
}

TEST_F(UnknownHost, AnEvictionCoversAReadmissionThatOnlyTheRecordShows) {
  JoinAndCrash({}, kAheadMs);
  const Host& next = JoinAndCrash({.name = "lost"});
  first_.node = nullptr;
  Restart(db_);
  StartSecond();
  Evict();
  EXPECT_TRUE(db_.node->Refuses(next));
}

TEST_F(UnknownHost, ALateAnswerLeavesTheEvictionUnfinishedUntilItIsRepeated) {
  StartSecond();
  AddWitness();
  answer_ = "pending";
  EXPECT_THAT(Evict().issuers_pending, Contains("witness"));
  const int64_t admitted_ms = world_.now_ms + kAheadMs;
  answer_ = "later " + SignedBy(ClusterAuthority(), "lost", admitted_ms)->der();
  const EvictOutcome outcome = Check();
  EXPECT_EQ(JudgeEviction(outcome).stage, EvictionStage::kSpreading);
  EXPECT_EQ(outcome.uncovered_unix_ms, admitted_ms);
  EXPECT_LT(RevokedUntilMs(), admitted_ms);
  EXPECT_EQ(Evict().uncovered_unix_ms, 0);
  EXPECT_EQ(RevokedUntilMs(), admitted_ms);
}

TEST_F(UnknownHost, AnAnswerWithoutProofNeitherExtendsNorBlocksAnEviction) {
  StartSecond();
  AddWitness();
  const int64_t future_ms = world_.now_ms + kAheadMs;
  for (const std::string& proof : {std::string(), std::to_string(future_ms),
                                   SignedBy(ForeignAuthority(), "lost", future_ms)->der(),
                                   SignedBy(ClusterAuthority(), "witness", future_ms)->der()}) {
    answer_ = "later " + proof;
    const int64_t started_ms = world_.now_ms;
    EXPECT_GT(JudgeEviction(Evict()).stage, EvictionStage::kSpreading);
    EXPECT_GE(RevokedUntilMs(), started_ms);
    EXPECT_LT(RevokedUntilMs(), future_ms);
  }
}

TEST(LastAdmission, TheLongestCertificateFitsIntoAnAnswer) {
  const std::string cluster(40, 'c'), name(kMemberNameBytesMax, 'n');
  const PemPair ca = CreateAuthority(cluster, SigningKeyKind::kP256, 1'000, 1'000).value();
  const IssueRequest request{
      .identity = {cluster, CertificateRole::kNode, name},
      .not_before_unix_s = 1'100,
      .not_after_unix_s = 1'200,
      .admitted_unix_ms = 1,
      .mark = {std::string(kLimitedGroupBytesMax, 'g'), std::string(16, 'f'), 86'400, true}};
  const std::string pem = IssueCertificate(ca, request).value().certificate_pem;
  EXPECT_LE(("later " + Certificate::FromPem(pem).value()->der()).size(), kAnswerBytesMax);
}

}  // namespace
}  // namespace sotto::agent_sim
