// Hosts that join through an issuer which has missed the revocation of their token.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <iostream>
#include <string>
#include <tuple>

#include "crypto/pki/removal.h"
#include "gossip/agent/certs/issuer.h"
#include "gossip/agent/diagnostics/member_health.h"
#include "gossip/agent/enroll/group_tokens.h"
#include "tests/sim/agent/actions.h"
#include "tests/sim/agent/ca_cluster.h"
#include "tests/sim/agent/host_checks.h"
#include "tests/sim/agent/node.h"
#include "tests/sim/agent/token_commands.h"

namespace sotto::agent_sim {
namespace {

using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::SizeIs;

class LateAdmission : public ::testing::Test {
 protected:
  void SetUp() override {
    world_.Wait(5'000);
    token_ = Invite(world_, first_, {.group = "web", .allow = "service:web"});
    ASSERT_NE(token_, nullptr);
    world_.Wait(5'000);
  }
  void TearDown() override {
    EXPECT_EQ(world_.result.violation, "");
    if (HasFailure()) std::cout << world_.result.history;
  }
  void RevokeInPartition() {
    cut_off_.side = 1;
    Revoke(world_, first_, *token_);
    world_.Wait(1'000);
  }
  Host& Join(Host& issuer, Token& token, const std::string& name) {
    Host* const host = JoinAs(world_, issuer, token, name);
    EXPECT_NE(host, nullptr) << name;
    world_.Wait(5'000);
    return host == nullptr ? world_.hosts.back() : *host;
  }
  void EndPartition() {
    for (Host& host : world_.hosts) host.side = 0;
    world_.Wait(90'000);
  }
  GroupMark MarkOf(const Host& host) const {
    return GroupMarkOf(*host.node->MemberCertificates().at(host.name));
  }

  CaCluster world_{1, TokenLayout(3)};
  Host &first_ = world_.hosts[0], &cut_off_ = world_.hosts[1];
  Token* token_ = nullptr;
};

TEST_F(LateAdmission, IsEvictedWithANewKeyWhileEarlierHostsStay) {
  cut_off_.side = 1;
  const Host& early = Join(cut_off_, *token_, "early");
  RevokeInPartition();
  const Host& late = Join(cut_off_, *token_, "late");
  EndPartition();
  EXPECT_TRUE(KnowsEviction(first_, late));
  EXPECT_FALSE(late.had.contains(first_.node->ring().sealing()->id()));
  EXPECT_THAT(RekeyOrders(first_.node->record()), SizeIs(1));
  EXPECT_THAT(world_.result.history, HasSubstr("evicted the host that joined as late"));
  EXPECT_TRUE(first_.node->SeesAlive(early));
  EXPECT_EQ(FindUnhealed(world_), "");
}

TEST_F(LateAdmission, OfAnEvictedHostIsEvictedAgain) {
  Host& worker = Join(first_, *token_, "worker");
  cut_off_.side = 1;
  EvictThrough(world_, first_, worker);
  worker.node = nullptr;
  world_.Wait(2'000);
  const Host& again = Join(cut_off_, *token_, "other");
  EndPartition();
  EXPECT_TRUE(KnowsEviction(first_, again));
  EXPECT_FALSE(again.had.contains(first_.node->ring().sealing()->id()));
}

TEST_F(LateAdmission, IsEvictedEvenIfTheHostNeverStarts) {
  RevokeInPartition();
  ASSERT_EQ(TryToken(world_, cut_off_, *token_, "hidden", 1), "admitted");
  EndPartition();
  EXPECT_TRUE(FindRemoval(first_.node->record(), "hidden").has_value());
  EXPECT_EQ(FindUnhealed(world_), "");
}

TEST_F(LateAdmission, IsEvictedByAnotherIssuerIfItsOwnHasNoCaKey) {
  RevokeInPartition();
  const Host& late = Join(cut_off_, *token_, "late");
  std::filesystem::remove(CaKeyPathIn(cut_off_.directory));
  EndPartition();
  EXPECT_TRUE(KnowsEviction(first_, late));
}

TEST_F(LateAdmission, CountsFromTheEarlierOfTwoRevocations) {
  RevokeInPartition();
  const Host& late = Join(cut_off_, *token_, "late");
  Revoke(world_, cut_off_, *token_);
  EndPartition();
  EXPECT_TRUE(KnowsEviction(first_, late));
}

TEST_F(LateAdmission, SparesAHostThatAnOperatorReadmittedInThePartition) {
  RevokeInPartition();
  Join(cut_off_, *token_, "late").node = nullptr;
  world_.Wait(kSettleMs);
  const Host& invited = Join(cut_off_, *Invite(world_, cut_off_, {.name = "late"}), "late");
  ASSERT_EQ(MarkOf(invited).token, TokenIdOf(token_->value));
  EndPartition();
  EXPECT_TRUE(first_.node->SeesAlive(invited));
  EXPECT_THAT(Removals(first_.node->record()), IsEmpty());
}

TEST_F(LateAdmission, SparesAHostThatAnOperatorReadmitsAfterTheEviction) {
  RevokeInPartition();
  Host& late = Join(cut_off_, *token_, "late");
  EndPartition();
  ASSERT_TRUE(KnowsEviction(first_, late));
  Remove(world_, late);
  const Host& invited = Join(first_, *Invite(world_, first_, {.name = "late"}), "late");
  cut_off_.node = nullptr;  // a restart reads the issued certificates again
  StartHost(world_, cut_off_);
  world_.Wait(60'000);
  EXPECT_TRUE(cut_off_.node->SeesAlive(invited));
  EXPECT_EQ(FindUnhealed(world_), "");
}

TEST_F(LateAdmission, SparesALaterHostWithTheSameName) {
  RevokeInPartition();
  ASSERT_EQ(TryToken(world_, cut_off_, *token_, "web-1", 1), "admitted");
  world_.Wait(5'000);
  const Host& later = Join(first_, *Invite(world_, first_, {.group = "web"}), "web-1");
  EndPartition();
  EXPECT_TRUE(FindRemoval(first_.node->record(), "web-1").has_value());
  EXPECT_TRUE(cut_off_.node->SeesAlive(later));
  EXPECT_EQ(FindUnhealed(world_), "");
}

TEST_F(LateAdmission, ChangesTheKeyOnceIfTheOtherSideReplacedTheHost) {
  RevokeInPartition();
  Host& thief = Join(cut_off_, *token_, "web-3");
  thief.node = nullptr;
  Token* const invitation = Invite(world_, first_, {.name = "web-3", .host_group = "web"});
  ASSERT_NE(invitation, nullptr);
  const Host& invited = Join(first_, *invitation, "web-3");
  ASSERT_GE(first_.node->record().evictions().UntilMs("web-3"), thief.admitted_ms);
  EndPartition();
  const auto key = first_.node->ring().sealing()->id();
  EXPECT_FALSE(thief.had.contains(key));
  EXPECT_THAT(RekeyOrders(first_.node->record()), SizeIs(1));
  EXPECT_THAT(world_.result.history, HasSubstr("evicted the host that joined as web-3"));
  cut_off_.node = nullptr;
  StartHost(world_, cut_off_);
  world_.Wait(60'000);
  EXPECT_EQ(invited.node->ring().sealing()->id(), key);
  EXPECT_TRUE(cut_off_.node->SeesAlive(invited));
  EXPECT_EQ(FindUnhealed(world_), "");
}

class LateAdmissionWithUnreadableFile : public LateAdmission,
                                        public ::testing::WithParamInterface<const char*> {};

TEST_P(LateAdmissionWithUnreadableFile, IsEvictedOnceTheFileIsReadable) {
  RevokeInPartition();
  ASSERT_EQ(TryToken(world_, cut_off_, *token_, "hidden", 1), "admitted");
  const std::string file = AuthorityFolderIn(cut_off_.directory) + "/" + GetParam();
  std::filesystem::rename(file, file + ".aside");
  std::filesystem::create_directory(file);
  EndPartition();
  ASSERT_THAT(Removals(first_.node->record()), IsEmpty());
  std::filesystem::remove(file);
  std::filesystem::rename(file + ".aside", file);
  world_.Wait(10'000);
  EXPECT_TRUE(FindRemoval(first_.node->record(), "hidden").has_value());
}

INSTANTIATE_TEST_SUITE_P(Files, LateAdmissionWithUnreadableFile,
                         ::testing::Values("ca.key", "hidden.crt"));

TEST_F(LateAdmission, SparesAKnownHostThatAFastClockAdmitted) {
  cut_off_.clock_offset_ms = 600'000;
  const Host& early = Join(cut_off_, *token_, "early");
  Revoke(world_, first_, *token_);
  EXPECT_EQ(TokenRevocationTimes(first_.node->record()).at(TokenIdOf(token_->value)),
            early.admitted_ms + 1);
  world_.Wait(30'000);
  EXPECT_TRUE(first_.node->SeesAlive(early));
}

enum class Way : uint8_t { kById, kAll, kEviction, kInterrupted };

// The first parameter: the revoking issuer's clock is slow. Otherwise the admitting one's is fast.
class LateAdmissionWithWrongClock : public LateAdmission,
                                    public ::testing::WithParamInterface<std::tuple<bool, Way>> {
 protected:
  void RevokeOnFirst(Way way, Host& worker) {
    if (way == Way::kById) return Revoke(world_, first_, *token_);
    if (way == Way::kEviction) {
      EvictThrough(world_, first_, worker);
      worker.node = nullptr;
      return;
    }
    AgentParts& agent = AgentOf(first_);
    first_.node->Run([&] {
      EXPECT_TRUE(way == Way::kAll ? agent.admin.EndInvitations().ok()
                                   : agent.tokens->RevokeAll().ok());
    });
    if (way == Way::kInterrupted) world_.Wait(10'000);
  }
};

TEST_P(LateAdmissionWithWrongClock, SparesAHostThatOnlyAnotherIssuerKnows) {
  const auto [is_revoker_slow, way] = GetParam();
  Host& worker = Join(first_, *token_, "worker");
  (is_revoker_slow ? first_ : cut_off_).clock_offset_ms = is_revoker_slow ? -120'000 : 120'000;
  ASSERT_EQ(TryToken(world_, cut_off_, *token_, "unseen", 1), "admitted");
  const int64_t admitted_ms =
      AdmittedMs(*Issuer::Open(cut_off_.directory).value().LastIssued("unseen"));
  RevokeOnFirst(way, worker);
  const std::string id = TokenIdOf(token_->value);
  EXPECT_EQ(TokenRevocationTimes(first_.node->record())[id], admitted_ms + 1);
  world_.Wait(30'000);
  EXPECT_EQ(TokenRevocationTimes(cut_off_.node->record())[id], admitted_ms + 1);
  EXPECT_FALSE(FindRemoval(cut_off_.node->record(), "unseen").has_value());
}

INSTANTIATE_TEST_SUITE_P(Ways, LateAdmissionWithWrongClock,
                         ::testing::Combine(::testing::Bool(),
                                            ::testing::Values(Way::kById, Way::kAll, Way::kEviction,
                                                              Way::kInterrupted)));

TEST_F(LateAdmission, OnlyAnIssuerCanMoveTheTime) {
  cut_off_.clock_offset_ms = 120'000;
  ASSERT_EQ(TryToken(world_, cut_off_, *token_, "unseen", 1), "admitted");
  const Host& worker = Join(first_, *token_, "worker");
  // With this file, the worker would report the admission that the fast clock dated.
  std::filesystem::copy_file(cut_off_.directory + "/invitations",
                             worker.directory + "/invitations");
  cut_off_.side = 1;
  const int64_t revoked_ms = first_.node->UnixMs();
  Revoke(world_, first_, *token_);
  EXPECT_NEAR(TokenRevocationTimes(first_.node->record())[TokenIdOf(token_->value)], revoked_ms,
              1'000);
}

TEST_F(LateAdmission, NeedsARevocationWithATime) {
  cut_off_.side = 1;
  const std::string id = TokenIdOf(token_->value);
  const Issuer issuer = Issuer::Open(first_.directory).value();
  first_.node->LearnRecord(GroupTokenRevocation(*first_.node->Trust(), issuer, id).value());
  world_.Wait(1'000);
  const Host& late = Join(cut_off_, *token_, "late");
  EndPartition();
  EXPECT_EQ(TryToken(world_, cut_off_, *token_, "later", 1), "TOKEN_ENDED");
  EXPECT_TRUE(first_.node->SeesAlive(late));
}

TEST_F(LateAdmission, ACaRotationKeepsBothTimesAndEvictsNobody) {
  const Host& early = Join(first_, *token_, "early");
  const GroupMark mark = MarkOf(early);
  Revoke(world_, first_, *token_);
  const auto times = TokenRevocationTimes(first_.node->record());
  world_.RotateCa(cut_off_);
  world_.Wait(180'000);
  ASSERT_EQ(world_.FindUnfinished(), "");
  EXPECT_EQ(MarkOf(early), mark);
  EXPECT_EQ(TokenRevocationTimes(first_.node->record()), times);
  EXPECT_TRUE(first_.node->SeesAlive(early));
}

TEST_F(LateAdmission, AFailedEvictionIsAWarningUntilItSucceeds) {
  RevokeInPartition();
  ASSERT_EQ(TryToken(world_, cut_off_, *token_, "hidden", 1), "admitted");
  // A node whose clock is before the start of its own certificate refuses to evict. The full
  // disk keeps it from renewing that certificate.
  cut_off_.storage.writes_left = 0;
  cut_off_.clock_offset_ms = -2 * kBackdateS * 1'000;
  cut_off_.node->LearnRecord(first_.node->record().Text());
  world_.Wait(10'000);
  const auto warning = ::testing::Contains(
      ::testing::Field(&HealthNote::text, HasSubstr("hidden joined with a token")));
  const auto notes = [this] {
    AgentStatus status = AgentOf(cut_off_).admin.Status();
    AgentOf(cut_off_).admin.AddNodeFindings(&status);
    return DiagnoseAgent(status);
  };
  EXPECT_THAT(notes(), warning);
  cut_off_.storage = {};
  cut_off_.clock_offset_ms = 0;
  world_.Wait(10'000);
  EXPECT_THAT(notes(), ::testing::Not(warning));
  EXPECT_TRUE(FindRemoval(cut_off_.node->record(), "hidden").has_value());
}

}  // namespace
}  // namespace sotto::agent_sim
