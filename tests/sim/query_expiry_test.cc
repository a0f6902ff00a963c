// Tests what the broadcast queues still deliver when a partition heals.
#include <gtest/gtest.h>

#include <cstdint>
#include <functional>
#include <set>
#include <string>
#include <string_view>
#include <variant>

#include "gossip/testing/world.h"
#include "sotto/said.h"

namespace sotto::sim {
namespace {

constexpr Duration kQueryTimeout = Duration::Seconds(2);

// Cuts off the first `side` of five nodes, and lets node 0 `send`. The partition heals `delay`
// later. Returns the nodes of the other side that then receive a query or an event.
std::set<uint32_t> ReceiversAfterHeal(uint64_t seed, uint32_t side, Duration delay,
                                      const std::function<void(World&)>& send) {
  World world({.scenario = "query_expiry", .seed = seed, .nodes = 5});
  world.StartAll();
  EXPECT_TRUE(world.ExpectAgreement(Duration::Minutes(1), "start")) << world.Report();
  for (uint32_t inside = 0; inside < side; ++inside) {
    for (uint32_t outside = side; outside < world.size(); ++outside) {
      world.network().CutBoth(inside, outside);
    }
  }
  world.RunFor(Duration::Minutes(1));
  std::set<uint32_t> receivers;
  world.WatchSaid([&](uint32_t node, const Action& action) {
    const bool is_delivery = std::holds_alternative<DeliverQuery>(action) ||
                             std::holds_alternative<DeliverUserEvent>(action);
    if (is_delivery && node >= side) receivers.insert(node);
  });
  send(world);
  world.RunFor(delay);
  world.network().MendAll();
  EXPECT_TRUE(world.ExpectAgreement(world.HealBound(), "heal")) << world.Report();
  world.RunFor(Duration::Seconds(10));
  return receivers;
}

// In how many runs the other side receives the query. With a side of two, the relay has queued it.
int CountLateDeliveries(std::string_view name, uint32_t side, Duration timeout = kQueryTimeout) {
  int runs = 0;
  for (uint64_t seed = 1; seed <= 5; ++seed) {
    runs += !ReceiversAfterHeal(seed, side, kQueryTimeout * 2, [&](World& world) {
               EXPECT_TRUE(world.Query(0, {.name = std::string(name), .timeout = timeout}));
             }).empty();
  }
  return runs;
}

class QueryExpiry : public ::testing::TestWithParam<uint32_t> {};

TEST_P(QueryExpiry, AUserQueryIsNotDeliveredAfterItsTimeout) {
  EXPECT_EQ(CountLateDeliveries("restart", GetParam()), 0);
}

TEST_P(QueryExpiry, AKeyQueryIsNotDeliveredAfterItsTimeout) {
  EXPECT_EQ(CountLateDeliveries(kKeysQueryName, GetParam()), 0);
}

TEST_P(QueryExpiry, AUserQueryIsStillDeliveredWithinItsTimeout) {
  EXPECT_GT(CountLateDeliveries("restart", GetParam(), Duration::Minutes(5)), 0);
}

TEST_P(QueryExpiry, RevocationsAndGapNoticesStayQueued) {
  EXPECT_GT(CountLateDeliveries(kEvictedQueryName, GetParam()), 0);
  EXPECT_GT(CountLateDeliveries(kTopicGapQueryName, GetParam()), 0);
}

TEST_P(QueryExpiry, AUserEventArrivesAfterTheHeal) {
  const auto send = [](World& world) { EXPECT_TRUE(world.SendEvent(0, "deploy")); };
  EXPECT_EQ(ReceiversAfterHeal(1, GetParam(), Duration::Minutes(1), send).size(), 5 - GetParam());
}

INSTANTIATE_TEST_SUITE_P(Sides, QueryExpiry, ::testing::Values(1U, 2U));

}  // namespace
}  // namespace sotto::sim
