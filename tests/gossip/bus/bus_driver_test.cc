// BusDriver with a host that only counts its steps.
#include "gossip/bus/bus_driver.h"

#include <gtest/gtest.h>

#include <memory>
#include <mutex>
#include <optional>
#include <span>

#include "tests/gossip/protocol/core_driver.h"

namespace sotto {
namespace {

struct CountingBusHost final : BusHost {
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

}  // namespace
}  // namespace sotto
