// Which instances of lost members are probed, served and stored.
#include <gmock/gmock.h>

#include <filesystem>
#include <string>
#include <vector>

#include "cmd/agent/catalog/last_served_file.h"
#include "cmd/agent/catalog/stale_policy.h"
#include "gossip/base/endpoint_text.h"
#include "tests/support/temp_dir.h"

namespace sotto {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

// `kind`: p(assing), f(ailing), d(raining), s(uspect), or x for a dead member.
ServiceInstance Backend(size_t number, char kind) {
  const std::string name = std::to_string(number), address = "127.0.1." + name;
  ServiceInstance one{.service = {.name = "web", .id = "web", .address = address, .port = 80},
                      .member = name,
                      .endpoint = *ParseEndpoint(address + ":80"),
                      .served = kind == 'p' || kind == 's'};
  if (kind == 'f') one.service.status = ServiceStatus::kFailing;
  if (kind == 'd') one.service.status = ServiceStatus::kDraining;
  if (kind == 's') one.member_state = MemberState::kSuspect;
  if (kind == 'x') one.member_state = MemberState::kDead;
  return one;
}

class StalePolicyTest : public ::testing::Test {
 protected:
  void Set(const std::string& kinds) {
    input_.instances.clear();
    for (const char kind : kinds)
      input_.instances.push_back(Backend(input_.instances.size() + 1, kind));
  }
  // Returns the numbers of the selected backends.
  std::string After(Duration time) {
    input_.now = input_.now + time;
    std::string members;
    for (const ServiceInstance& one : policy_.Select(input_)) members += one.member;
    return members;
  }
  std::string FromPassingTo(const std::string& kinds) {
    Set(std::string(kinds.size(), 'p'));
    EXPECT_EQ(After({}), "");
    Set(kinds);
    return After({});
  }

  StalePolicy policy_;
  StalePolicy::Input input_{};
};

TEST_F(StalePolicyTest, ProbesAServiceThatHasLostHalfOrAllItServed) {
  EXPECT_EQ(FromPassingTo("xxx"), "123");
  EXPECT_EQ(FromPassingTo("ppxs"), "34");
  EXPECT_EQ(FromPassingTo("pdx"), "3");
  EXPECT_EQ(FromPassingTo("ffx"), "3");
  EXPECT_EQ(FromPassingTo("pfx"), "");
  EXPECT_EQ(FromPassingTo("ppx"), "");
  input_.is_cut_off = true;
  EXPECT_EQ(After({}), "3");
}

TEST_F(StalePolicyTest, DecidesForEachServiceAndTag) {
  EXPECT_EQ(FromPassingTo("ppppxxx"), "");
  input_.instances[4].service.name = "db";
  input_.instances[5].service.tags = {"blue"};
  input_.instances[6].service.tags = input_.instances[0].service.tags = {"green"};
  EXPECT_EQ(After({}), "56");
}

TEST_F(StalePolicyTest, DoesNotUndoADrain) {
  EXPECT_EQ(FromPassingTo("dxx"), "23");
  input_.instances[1].endpoint = input_.instances[0].endpoint;
  input_.instances[2].service.status = ServiceStatus::kDraining;
  EXPECT_EQ(After({}), "");
}

TEST_F(StalePolicyTest, SkipsAnAddressThatAnotherMemberHasTaken) {
  input_.live_hosts = {{*ParseIp("127.0.1.1"), "new"}, {*ParseIp("127.0.1.2"), "2"}};
  EXPECT_EQ(FromPassingTo("xx"), "2");
}

TEST_F(StalePolicyTest, AnOldDeathDoesNotCount) {
  EXPECT_EQ(FromPassingTo("pppx"), "");
  Set("ppxx");
  EXPECT_EQ(After(StalePolicy::kLookBack), "");
}

TEST_F(StalePolicyTest, WaitsForTheLastMemberOfAHealedPartition) {
  FromPassingTo("xxx");
  Set("ppx");
  EXPECT_EQ(After(Duration::Seconds(1)), "3");
  EXPECT_EQ(After(StalePolicy::kReturnTime), "");
}

TEST_F(StalePolicyTest, OnlyAMajorityGivesUpOnASilentBackend) {
  FromPassingTo("xx");
  input_.accepts[input_.instances[0].endpoint] = true;
  input_.is_minority = true;
  EXPECT_EQ(After(StalePolicy::kGiveUpTime), "12");
  input_.is_minority = false;
  EXPECT_EQ(After(StalePolicy::kLookBack), "1");
}

TEST(StaleInstances, AreListedButOwnNoKeyAndYieldToADocument) {
  const ServiceInstance kept = Backend(1, 'x');
  ClusterStateRef state = ClusterState().With({}, true)->WithStale(
      {.accepting = {{"1", "web", kept.endpoint}}, .restored = {kept, Backend(2, 'x')}});
  EXPECT_THAT(*state->Instances("web"), ElementsAre(testing::Field(&ServiceInstance::stale, true)));
  EXPECT_EQ(state->Instances("web", InstanceFilter::kAll)->size(), 2U);
  EXPECT_FALSE(state->Owners("web", "key").ok());
  const uint64_t revision = state->services_revision();
  state = state->With({{"1", {.member = "1", .entries = std::make_shared<StateEntries>()}}}, true);
  EXPECT_THAT(*state->Instances("web"), IsEmpty());
  EXPECT_GT(state->services_revision(), revision);
}

TEST(LastServedFileTest, ValidatesInstancesAndProbesNoneFromAnOldFile) {
  const TempDir dir;
  StoredInstance probed{Backend(1, 'x'), true, true}, foreign{Backend(2, 'x'), true, false};
  StoredInstance drained{Backend(3, 'x')};
  probed.instance.service.tags = {"blue"};
  drained.instance.service.status = ServiceStatus::kDraining;
  LastServedFile(dir.path()).Save({});
  EXPECT_TRUE(std::filesystem::is_empty(dir.path()));
  LastServedFile(dir.path()).Save({probed, foreign, drained, StoredInstance()});
  EXPECT_THAT(LastServedFile(dir.path()).Load(), ElementsAre(probed, foreign, drained));
  const std::string path = dir.File("last-served");
  std::filesystem::last_write_time(
      path, std::filesystem::last_write_time(path) - 2 * LastServedFile::kAgeMax);
  probed.is_recent = foreign.is_recent = false;
  EXPECT_THAT(LastServedFile(dir.path()).Load(), ElementsAre(probed, foreign, drained));
}

}  // namespace
}  // namespace sotto
