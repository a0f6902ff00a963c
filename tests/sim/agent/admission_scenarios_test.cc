// Evictions and replacements by an issuer that does not know the host's certificate.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <iostream>
#include <string>

#include "crypto/pki/limited_groups.h"
#include "gossip/agent/certs/issuer.h"
#include "gossip/agent/completion.h"
#include "gossip/agent/enroll/last_admission.pb.h"
#include "sotto/said.h"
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
constexpr char kRefused[] = "GROUP_RULES_NOT_ENFORCED";

InviteParams LimitedToken() { return {.group = "web", .allow = "service:web"}; }

CertificateRef SignedBy(const Authority& ca, const std::string& name, int64_t admitted_ms) {
  const IssueRequest request{.identity = {kCluster, CertificateRole::kNode, name},
                             .not_before_unix_s = ca.certificates[0]->not_before_unix_s(),
                             .not_after_unix_s = ca.certificates[0]->not_after_unix_s(),
                             .admitted_unix_ms = admitted_ms};
  return Certificate::FromPem(IssueCertificate(ca.pair, request).value().certificate_pem).value();
}

std::string LastAdmissionAnswer(const Certificate& certificate) {
  invite::LastAdmissionAnswer answer;
  answer.set_certificate(certificate.der());
  return answer.SerializeAsString();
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
  // The refusal's code, or the group that `second_` gives to a new host with the name.
  std::string Replace(const InviteParams& params) {
    const Token* token = Invite(world_, second_, params);
    if (token == nullptr) return "no token";
    const std::string result = TryToken(world_, second_, *token, params.name, ++world_.keys_used);
    if (result != "admitted") return result;
    const MemberGroup group =
        MemberGroupOf(*Issuer::Open(second_.directory)->LastIssued(params.name));
    return group.requires_rule ? group.name : "unlimited";
  }
  // Afterwards, no live member has the host's certificate.
  void LoseFirstIssuer() {
    Remove(world_, first_);
    StartSecond();
    Restart(second_);
    Restart(db_);
    world_.Wait(30'000);
  }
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
  LoseFirstIssuer();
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

TEST_F(UnknownHost, AReplacementRevokesWhatOnlyAnotherMemberKnows) {
  const Host& lost = JoinAndCrash({}, kAheadMs);
  StartSecond();
  EXPECT_EQ(Replace({.name = "lost"}), "unlimited");
  EXPECT_TRUE(db_.node->Refuses(lost));
}

TEST_F(UnknownHost, AReplacementGetsTheGroupThatOnlyAnotherMemberKnows) {
  JoinAndCrash(LimitedToken());
  first_.node = nullptr;
  StartSecond();
  EXPECT_EQ(Replace({.name = "lost", .host_group = ""}), kRefused);
  EXPECT_EQ(Replace({.name = "lost"}), "web");
}

TEST_F(UnknownHost, AReplacementOfAnUnknownGroupNeedsTheOperatorsWord) {
  JoinAndCrash(LimitedToken());
  LoseFirstIssuer();
  EXPECT_EQ(Replace({.name = "lost"}), kRefused);
  Evict();
  EXPECT_EQ(Replace({.name = "lost"}), kRefused);
  EXPECT_EQ(Replace({.name = "lost", .host_group = "wbe"}), "no token");
  EXPECT_EQ(Replace({.host_group = "web"}), "no token");
  EXPECT_EQ(Replace({.name = "lost", .host_group = "web"}), "web");
  EXPECT_EQ(Replace({.name = "lost"}), "web");
  EXPECT_EQ(FindGroupEntry(second_.node->record(), "web")->allow, LimitedToken().allow);
}

TEST_F(UnknownHost, ANewNameAnIssuerAndAHostWithoutAGroupAreUnlimited) {
  ASSERT_NE(Invite(world_, first_, LimitedToken()), nullptr);
  JoinAndCrash({});
  LoseFirstIssuer();
  EXPECT_EQ(Replace({.name = "lost"}), kRefused);
  EXPECT_EQ(Replace({.name = "lost", .host_group = ""}), "unlimited");
  EXPECT_EQ(Replace({.name = "new"}), "unlimited");
  Order({.name = first_.name});
  EXPECT_EQ(Replace({.name = first_.name}), "unlimited");
}

TEST_F(UnknownHost, ALaterCertificateWithoutTheGroupLiftsNoKnownLimit) {
  JoinAndCrash(LimitedToken());
  StartSecond();
  ASSERT_EQ(Replace({.name = "lost"}), "web");
  world_.Wait(10'000);
  AddWitness();
  answer_ = LastAdmissionAnswer(*SignedBy(ClusterAuthority(), "lost", world_.now_ms));
  EXPECT_EQ(Replace({.name = "lost"}), "web");
}

TEST_F(UnknownHost, AClusterWithoutRulesAsksForNoGroup) {
  JoinAndCrash({.group = "web"});
  LoseFirstIssuer();
  EXPECT_EQ(Replace({.name = "lost"}), "unlimited");
}

TEST_F(UnknownHost, AMemberCannotPassOffAnotherCertificateAsTheFormerHosts) {
  JoinAndCrash(LimitedToken());
  const CertificateRef older = SignedBy(ClusterAuthority(), "lost", 1);
  JoinAndCrash({.name = "lost"});
  LoseFirstIssuer();
  AddWitness();
  for (const CertificateRef& proof : {older, SignedBy(ForeignAuthority(), "lost", world_.now_ms),
                                      SignedBy(ClusterAuthority(), "witness", world_.now_ms)}) {
    answer_ = LastAdmissionAnswer(*proof);
    EXPECT_EQ(Replace({.name = "lost"}), kRefused);
  }
}

TEST_F(UnknownHost, AnyMemberCanSupplyTheFormerHostsCertificate) {
  ASSERT_NE(Invite(world_, first_, LimitedToken()), nullptr);
  StartSecond();
  AddWitness();
  const int64_t admitted_ms = world_.now_ms + kAheadMs;
  answer_ = LastAdmissionAnswer(*SignedBy(ClusterAuthority(), "lost", admitted_ms));
  EXPECT_EQ(Replace({.name = "lost"}), "unlimited");
  EXPECT_EQ(RevokedUntilMs(), admitted_ms);
}

TEST(LastAdmission, TheLongestCertificateFitsIntoAnAnswer) {
  const std::string cluster(40, 'c'), name(kMemberNameBytesMax, 'n');
  const PemPair ca = CreateAuthority(cluster, SigningKeyKind::kP256, 1'000, 1'000).value();
  const IssueRequest request{.identity = {cluster, CertificateRole::kNode, name},
                             .not_before_unix_s = 1'100,
                             .not_after_unix_s = 1'200,
                             .admitted_unix_ms = 1,
                             .mark = {std::string(kLimitedGroupBytesMax, 'g'), std::string(16, 'f'),
                                      86'400, true, kStartMs}};
  const std::string pem = IssueCertificate(ca, request).value().certificate_pem;
  EXPECT_LE(("later " + Certificate::FromPem(pem).value()->der()).size(), kAnswerBytesMax);
}

}  // namespace
}  // namespace sotto::agent_sim
