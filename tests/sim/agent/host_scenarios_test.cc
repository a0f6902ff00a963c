// Hosts that are reset or return, and the rule that the issuers get from `sotto run`.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <iostream>
#include <string>
#include <vector>

#include "crypto/pki/limited_groups.h"
#include "gossip/agent/enroll/preshared_token.h"
#include "tests/sim/agent/actions.h"
#include "tests/sim/agent/ca_cluster.h"
#include "tests/sim/agent/host_checks.h"
#include "tests/sim/agent/network.h"
#include "tests/sim/agent/node.h"
#include "tests/sim/agent/token_commands.h"

namespace sotto::agent_sim {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

class HostScenario : public ::testing::Test {
 protected:
  void SetUp() override { world_.Wait(6'000); }
  void TearDown() override {
    EXPECT_EQ(world_.result.violation, "");
    if (HasFailure()) std::cout << world_.result.history;
  }
  void Stop(Host& host) {
    SayGoodbye(*host.node);
    host.node = nullptr;
    world_.Wait(3'000);
  }
  Host* JoinByName(const std::string& name) {
    Host* const host = JoinAs(world_, first_, *Invite(world_, first_, {.name = name}), name);
    world_.Wait(10'000);
    return host;
  }

  CaCluster world_{1, TokenLayout(4)};
  Host &first_ = world_.hosts[0], &second_ = world_.hosts[1];
  Host &db_ = world_.hosts[2], &web_ = world_.hosts[3];
};

TEST_F(HostScenario, AResetBlocksNoChangeEvenOnAMemberThatWasDown) {
  Stop(first_);
  EXPECT_TRUE(ResetHost(world_, web_));
  world_.Wait(10'000);
  EXPECT_THAT(AgentOf(second_).roster().Down(), ElementsAre(first_.name));
  StartHost(world_, first_);
  world_.Wait(20'000);
  RotateNowOn(world_, first_, {});
  world_.RotateCa(first_);
  world_.Wait(120'000);
  EXPECT_EQ(world_.result.counts["rotate_now_done"], 1u);
  EXPECT_EQ(world_.FindUnfinished(), "");
}

TEST_F(HostScenario, AnIssuerCanBeResetDuringACaRotation) {
  Stop(web_);
  world_.RotateCa(first_);
  world_.Wait(20'000);
  EXPECT_TRUE(ResetHost(world_, second_));
  StartHost(world_, web_);
  world_.Wait(180'000);
  EXPECT_EQ(world_.FindUnfinished(), "");
  EXPECT_EQ(HealthOf(first_), "");
}

TEST_F(HostScenario, AResetBehindAPartitionIsNotConfirmed) {
  web_.side = db_.side = 1;
  EXPECT_FALSE(ResetHost(world_, web_));
  world_.Wait(30'000);
  EXPECT_FALSE(ResetHost(world_, db_));
}

TEST_F(HostScenario, AHostCountsAgainAfterAnInterruptedReset) {
  web_.node->Run([&] { EXPECT_TRUE(AgentOf(web_).admin.PrepareReset()); });
  web_.node = nullptr;
  StartHost(world_, web_);
  world_.Wait(10'000);
  Stop(web_);
  EXPECT_THAT(AgentOf(first_).roster().Down(), ElementsAre(web_.name));
}

TEST_F(HostScenario, AReinstalledIssuerNeedsNoNewCaAndCountsAgain) {
  EXPECT_TRUE(ResetHost(world_, second_));
  Host* const successor = JoinByName(second_.name);
  ASSERT_NE(successor, nullptr);
  EXPECT_EQ(HealthOf(first_), "");
  Stop(*successor);
  world_.Wait(20'000);
  EXPECT_THAT(AgentOf(first_).roster().Down(), ElementsAre(second_.name));
}

TEST_F(HostScenario, EvictingAResetIssuerStillDemandsANewCa) {
  EXPECT_TRUE(ResetHost(world_, second_));
  EvictThrough(world_, first_, second_);
  world_.Wait(10'000);
  ASSERT_NE(JoinByName(second_.name), nullptr);
  EXPECT_THAT(HealthOf(first_), HasSubstr("EVICTED_ISSUER"));
}

TEST_F(HostScenario, ALimitedWorkerStaysEphemeralWithANamedToken) {
  InviteParams params{.group = "workers", .ephemeral_s = 600};
  params.allow = "none";
  Host* const worker = JoinAs(world_, first_, *Invite(world_, first_, params), "worker");
  ASSERT_NE(worker, nullptr);
  world_.Wait(5'000);
  Stop(*worker);
  const Host* const successor = JoinByName("worker");
  ASSERT_NE(successor, nullptr);
  EXPECT_EQ(successor->ephemeral_s, 600);
}

TEST_F(HostScenario, ANameThatDiffersOnlyInCaseIsTakenUntilItsHostIsReset) {
  Token& token = *Invite(world_, first_, {.group = "any"});
  const auto ask = [&](const std::string& name) {
    return TryToken(world_, first_, token, name, ++world_.keys_used);
  };
  EXPECT_EQ(ask("unstarted"), "admitted");
  EXPECT_EQ(ask("Unstarted"), "NAME_TAKEN");
  Host* const host = JoinByName("app");
  ASSERT_NE(host, nullptr);
  EXPECT_EQ(ask("APP"), "NAME_TAKEN");
  Stop(*host);
  EXPECT_EQ(JoinByName("App"), nullptr);
  StartHost(world_, *host);
  world_.Wait(10'000);
  ResetHost(world_, *host);
  world_.Wait(3'000);
  EXPECT_EQ(ask("APP"), "admitted");
}

class MemberAllowScenario : public HostScenario {
 protected:
  // Restarts the issuer with this value, and returns the group's rule.
  std::string RestartWith(Host& issuer, const std::string& value) {
    issuer.node = nullptr;
    StartHost(world_, issuer);
    AgentOf(issuer).AddMemberRule(value);
    world_.Wait(20'000);
    return FindGroupEntry(web_.node->record(), kPresharedMembersGroup).value_or(GroupEntry()).allow;
  }
  void SetByCommand(const std::string& allow) {
    first_.node->Run([&] {
      EXPECT_TRUE(AgentOf(first_).admin.SetGroupRule(kPresharedMembersGroup, allow).ok());
    });
  }
  std::string Note() {
    std::vector<HealthNote> notes;
    AgentOf(first_).member_rule->AddNotes(&notes);
    return notes.empty() ? "" : notes.front().text;
  }
};

TEST_F(MemberAllowScenario, OnlyUnlimitedLiftsTheRule) {
  EXPECT_EQ(RestartWith(first_, "service:a"), "service:a");
  EXPECT_THAT(Note(), IsEmpty());
  EXPECT_EQ(RestartWith(first_, ""), "service:a");
  EXPECT_THAT(Note(), HasSubstr("was removed"));
  EXPECT_EQ(HealthOf(first_), "");
  EXPECT_EQ(RestartWith(first_, "unlimited"), "");
  EXPECT_THAT(Note(), IsEmpty());
}

TEST_F(MemberAllowScenario, OnlyAChangedValueReplacesTheRuleOfACommand) {
  RestartWith(first_, "service:a");
  SetByCommand("none");
  EXPECT_EQ(RestartWith(first_, "service:a"), "none");
  EXPECT_THAT(Note(), HasSubstr("is service:a"));
  EXPECT_EQ(RestartWith(second_, "service:b"), "none") << "a new issuer";
  EXPECT_EQ(RestartWith(first_, "service:b"), "service:b");
  EXPECT_EQ(RestartWith(first_, "service:c"), "service:c");
  EXPECT_EQ(RestartWith(second_, "service:b"), "service:c") << "a restart during a rollout";
  SetByCommand("none");
  EXPECT_EQ(RestartWith(second_, "service:c"), "none") << "the end of that rollout";
  EXPECT_EQ(RestartWith(first_, ""), "none");
  EXPECT_THAT(Note(), IsEmpty());
  world_.RotateCa(first_);
  world_.Wait(120'000);
  EXPECT_EQ(RestartWith(second_, "service:c"), "none");
  EXPECT_EQ(RestartWith(second_, "service:b"), "service:b") << "a rollback";
}

}  // namespace
}  // namespace sotto::agent_sim
