// Which instances of lost members are probed, served and stored.
#include <gmock/gmock.h>

#include <filesystem>
#include <string>
#include <utility>
#include <vector>

#include "gossip/agent/catalog/instance_lists.pb.h"
#include "gossip/agent/catalog/last_served_file.h"
#include "gossip/agent/catalog/stale_policy.h"
#include "sotto/endpoint_text.h"
#include "store/files/checked_file.h"
#include "tests/support/temp_dir.h"

namespace sotto {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using Reach = StalePolicy::Reach;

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
  // Returns the numbers of the selected backends. A "?" follows a fallback.
  std::string After(Duration time) {
    input_.now = input_.now + time;
    StalePolicy::Input input = input_;
    for (const ServiceInstance& one : std::exchange(live_, {})) policy_.RemoveLive(one);
    std::erase_if(input.instances, [this](const ServiceInstance& one) {
      if (one.member_state != MemberState::kAlive) return false;
      policy_.AddLive(live_.emplace_back(one));
      return true;
    });
    std::string members;
    for (const ServiceInstance& one : policy_.Select(input)) {
      members += one.member + (one.fallback ? "?" : "");
    }
    return members;
  }
  std::string FromPassingTo(const std::string& kinds) {
    Set(std::string(kinds.size(), 'p'));
    EXPECT_EQ(After({}), "");
    Set(kinds);
    return After({});
  }

  StalePolicy policy_;
  StalePolicy::Input input_{};  // with the instances of all members
  std::vector<ServiceInstance> live_;
};

TEST_F(StalePolicyTest, FollowsTheTableInTheManual) {
  const struct {
    Reach reach;
    const char* backends;
    const char* selected;
  } rows[] = {{Reach::kMoreThanHalf, "px", "2?"},     {Reach::kMoreThanHalf, "ppxxx", ""},
              {Reach::kMoreThanHalf, "pdxs", "3?4?"}, {Reach::kMoreThanHalf, "xxs", "123"},
              {Reach::kMoreThanHalf, "fdx", "3"},     {Reach::kHalfOrLess, "pppx", "4"},
              {Reach::kHalfOrLess, "xx", "12"}};
  for (const auto& row : rows) {
    input_.reach = row.reach;
    EXPECT_EQ(FromPassingTo(row.backends), row.selected) << row.backends;
  }
}

TEST_F(StalePolicyTest, ExactlyHalfIsNoMajority) {
  EXPECT_EQ(StalePolicy::ReachOf(1, 0, 0), Reach::kMoreThanHalf);
  EXPECT_EQ(StalePolicy::ReachOf(3, 1, 1), Reach::kMoreThanHalf);
  EXPECT_EQ(StalePolicy::ReachOf(2, 1, 1), Reach::kUncertain);
  EXPECT_EQ(StalePolicy::ReachOf(2, 0, 2), Reach::kHalfOrLess);
  EXPECT_EQ(StalePolicy::ReachOf(1, 0, 1), Reach::kHalfOrLess);
}

TEST_F(StalePolicyTest, DecidesForEachServiceAndTag) {
  EXPECT_EQ(FromPassingTo("ppxxxx"), "");
  input_.instances[0].service.tags = input_.instances[4].service.tags = {"green"};
  input_.instances[1].service.tags = {"big"};
  input_.instances[2].service.name = "db";
  input_.instances[3].service.tags = {"blue"};
  input_.instances[5].service.tags = {"green", "big"};
  EXPECT_EQ(After({}), "34?5?6?");
}

TEST_F(StalePolicyTest, ANewPrimaryReplacesTheOldOneAtOnce) {
  EXPECT_EQ(FromPassingTo("xf"), "1");
  Set("xp");
  EXPECT_EQ(After({}), "1?");
}

TEST_F(StalePolicyTest, ANewInstanceDoesNotReplaceOneWhoseMemberHasReturned) {
  EXPECT_EQ(FromPassingTo("xxxf"), "123");
  Set("xxxp");
  input_.returned = {"1"};
  EXPECT_EQ(After({}), "12?3?");
  input_.returned.insert("3");
  EXPECT_EQ(After(StalePolicy::kReturnTime), "12?3?");
  EXPECT_EQ(After(StalePolicy::kStateWaitTime), "1?2?3?");
}

TEST_F(StalePolicyTest, TheOfferChangesWhenALiveInstanceBeginsOrCeasesToPass) {
  FromPassingTo("xfp");
  std::string changes;
  for (const char* kinds : {"xfp", "xpp", "xpp", "xpd", "xfp", "xfp"}) {
    Set(kinds);
    After({});
    changes += policy_.HasOfferChanged(input_.instances[0]) ? "+" : "-";
  }
  EXPECT_EQ(changes, "-+-++-");
}

TEST_F(StalePolicyTest, ACoveredInstanceHasOnlyItsExpiryAhead) {
  FromPassingTo("ppp");
  EXPECT_EQ(policy_.NextExpiry(), Instant::Never());
  EXPECT_EQ(FromPassingTo("ppx"), "");
  EXPECT_EQ(policy_.NextExpiry(), input_.now + StalePolicy::kGiveUpTime);
  After(StalePolicy::kGiveUpTime);
  EXPECT_EQ(policy_.NextExpiry(), Instant::Never());
}

TEST_F(StalePolicyTest, ASuspicionKeepsAnInstanceButBringsNoneBack) {
  EXPECT_EQ(FromPassingTo("xpp"), "");
  input_.reach = Reach::kUncertain;
  Set("xxp");
  EXPECT_EQ(After({}), "1?2");
  Set("xxs");
  EXPECT_EQ(After({}), "1?23");
  Set("xxx");
  EXPECT_EQ(After({}), "123");
}

TEST_F(StalePolicyTest, ARestartDoesNotBringBackADeadMember) {
  Set("xx");
  policy_.Remember(input_.instances[0], /*was_live=*/false);
  policy_.Remember(input_.instances[1], /*was_live=*/true);
  input_.is_ready = false;
  EXPECT_EQ(After({}), "1?2");
  input_.is_ready = true;
  Set("xp");
  EXPECT_EQ(After({}), "1?");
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
  Set("xxxx");
  EXPECT_EQ(After(StalePolicy::kGiveUpTime), "123");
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
  input_.reach = Reach::kHalfOrLess;
  EXPECT_EQ(After(StalePolicy::kGiveUpTime), "12");
  input_.reach = Reach::kMoreThanHalf;
  EXPECT_EQ(After(StalePolicy::kGiveUpTime / 2), "12");
  EXPECT_EQ(After(StalePolicy::kGiveUpTime / 2), "1");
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
  probed.instance.service.check = {SharedCheck::Kind::kHttp, 81, "/up", {204}, 500, 30'000, 1, 3};
  probed.is_reached = probed.has_passed = true;
  drained.instance.service.status = ServiceStatus::kDraining;
  LastServedFile(dir.path()).Save({});
  EXPECT_TRUE(std::filesystem::is_empty(dir.path()));
  LastServedContent content;
  for (const auto& one : {probed, foreign, drained, StoredInstance()}) content.Add(one);
  LastServedFile(dir.path()).Save(content);
  EXPECT_THAT(LastServedFile(dir.path()).Load(), ElementsAre(probed, foreign, drained));
  const std::string path = dir.File("last-served");
  std::filesystem::last_write_time(
      path, std::filesystem::last_write_time(path) - 2 * LastServedFile::kAgeMax);
  probed.is_reached = probed.has_passed = probed.is_recent = foreign.is_recent = false;
  EXPECT_THAT(LastServedFile(dir.path()).Load(), ElementsAre(probed, foreign, drained));
}

TEST(LastServedFileTest, EncodesOneListForEachService) {
  LastServedContent content;
  for (size_t i = 1; i <= 20; ++i) {
    StoredInstance one{Backend(i, 'x'), /*is_recent=*/i > 2, /*is_signed=*/true};
    if (i % 2 == 0) one.instance.service.name = "db";
    content.Add(one);
  }
  const std::string body = CheckedBody(kInstanceListsHeader, content.Encode()).value();
  lists::Lists message;
  ASSERT_TRUE(message.ParseFromString(body));
  EXPECT_EQ(message.SerializeAsString(), body);
  ASSERT_EQ(message.lists_size(), 2);
  EXPECT_EQ(message.lists(0).name(), "db");
  EXPECT_EQ(message.lists(1).instances_size(), 9);
  EXPECT_EQ(message.unprobed_size(), 2);
}

TEST(LastServedFileTest, OnlyALargeFileWaitsLonger) {
  EXPECT_EQ(LastServedFile::PauseAfter(1), Duration::Seconds(4));
  EXPECT_EQ(LastServedFile::PauseAfter(800), Duration::Seconds(4));
  EXPECT_EQ(LastServedFile::PauseAfter(2'000), Duration::Seconds(10));
  EXPECT_EQ(LastServedFile::PauseAfter(1'000'000), Duration::Seconds(50));
}

}  // namespace
}  // namespace sotto
