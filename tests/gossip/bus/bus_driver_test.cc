// BusDriver with a host that only counts its steps.
#include "gossip/bus/bus_driver.h"

#include <gtest/gtest.h>

#include <chrono>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "tests/gossip/protocol/core_driver.h"

namespace sotto {
namespace {

struct CountingBusHost final : BusHost {
  explicit CountingBusHost(testing::DriverSetup setup = {}) : driver(std::move(setup)) {}

  Instant Now() override { return driver.now; }
  const Protocol& Membership() override { return driver.core; }
  BootId OwnBootId() override { return driver.self.boot_id; }
  void WakeAt(Instant /*time*/) override { ++wake_ups; }
  bool MayBlock() override { return false; }
  bool ExpectsMembers() override { return false; }
  void Gossip(const QueryRequest& /*query*/) override {}
  void Dial(const bus::DialStream& /*dial*/) override {}
  void Close(bus::StreamId /*stream*/) override {}
  bool CanWrite(bus::StreamId /*stream*/) override { return false; }
  void Write(bus::StreamId /*stream*/, std::span<const bus::Frame> /*frames*/) override {}
  void Deliver(const bus::DeliverMessage& /*message*/) override {}
  void Deliver(std::shared_ptr<IncomingCall> /*call*/) override {}
  std::optional<MemberGroup> GroupOfDialer(const BootId& /*boot_id*/) override { return {}; }

  testing::CoreDriver driver;
  int wake_ups = 0;
};

TEST(BusDriverTest, OnlyAUsedBusStepsAfterALeave) {
  CountingBusHost host;
  BusDriver bus(host, "me", std::make_shared<std::recursive_mutex>(), nullptr, nullptr, {});
  const auto wake_ups_after_leave = [&] {
    host.wake_ups = 0;
    bus.OnEndedProcesses({{{testing::FakeBootId("a", 1), Duration()}}});
    bus.OnEvent({.kind = EventKind::kLeft, .member = "a"});
    return host.wake_ups;
  };
  EXPECT_EQ(wake_ups_after_leave(), 0);
  bus.Step();
  EXPECT_EQ(wake_ups_after_leave(), 1);
}

void MeetWithBus(testing::CoreDriver& driver, const std::string& name) {
  StatementDraft draft{StatementKind::kAlive, name, testing::Inc(1)};
  draft.capabilities = kCapabilityBus;
  driver.core.HandleStatement(driver.now, testing::FakeSign(draft, driver.Peer(name)));
  driver.Settle();
}

TEST(BusDriverTest, TheMemberListFollowsFewAndManyChanges) {
  CountingBusHost host;
  BusDriver bus(host, "me", std::make_shared<std::recursive_mutex>(), nullptr, nullptr, {});
  bus.Step();
  MeetWithBus(host.driver, "a");
  host.driver.Meet("without-bus");
  bus.Step();
  ASSERT_EQ(bus.Members().size(), 1U);
  const uint64_t revision = host.driver.core.members_revision();
  for (int i = 0; i < 300; ++i) MeetWithBus(host.driver, "b" + std::to_string(i));
  ASSERT_FALSE(host.driver.core.MembersChangedSince(revision).has_value());
  bus.Step();
  EXPECT_EQ(bus.Members().size(), 301U);
}

TEST(BusDriverTest, AMemberIsDroppedWithItsRowAlthoughThatHasNoEvent) {
  testing::DriverSetup setup;
  setup.options.show_left = Duration::Minutes(1);
  setup.options.keep_left = Duration::Minutes(3);
  CountingBusHost host(setup);
  testing::CoreDriver& driver = host.driver;
  BusDriver bus(host, "me", std::make_shared<std::recursive_mutex>(), nullptr, nullptr, {});
  MeetWithBus(driver, "a");
  driver.core.HandleStatement(driver.now, testing::FakeLeave(driver.Peer("a"), testing::Inc(1, 1)));
  driver.Settle();
  bus.Step();
  EXPECT_TRUE(bus.Members().at(0).has_left);
  const uint64_t revision = driver.core.members_revision();
  driver.RunFor(driver.options.keep_left + Duration::Seconds(1));
  EXPECT_EQ(driver.core.MembersChangedSince(revision), std::vector<std::string>{"a"});
  bus.Step();
  EXPECT_TRUE(bus.Members().empty());
}

TEST(BusDriverTest, AMemberWithoutCallsIsNeverSentOne) {
  CountingBusHost host;
  host.driver.Meet("old");
  ASSERT_EQ(host.driver.core.Find("old")->claims->capabilities & kCapabilityCalls, 0U);
  std::vector<std::function<void()>> posted;
  const auto runner = std::make_shared<CallbackRunner>(
      [&](std::function<void()> work) { posted.push_back(std::move(work)); });
  BusDriver bus(host, "me", std::make_shared<std::recursive_mutex>(), runner, nullptr, {});
  MemberReply reply;
  const Cluster::ReplyCallback done = [&](MemberReply result) { reply = std::move(result); };
  bus.Call("old", "logs", "", std::chrono::seconds(5), done, {});
  ASSERT_EQ(posted.size(), 1U);
  posted.front()();
  EXPECT_EQ(reply.payload.status(), CallNotServed("old", "logs"));
  EXPECT_EQ(reply.ran, MemberReply::Ran::kNo);
}

}  // namespace
}  // namespace sotto
