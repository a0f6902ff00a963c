#include "tests/sim/anomalies.h"

#include <functional>
#include <set>

#include "gossip/testing/world.h"

namespace sotto::sim {
namespace {

constexpr Duration kSpan = Duration::Minutes(2);
constexpr Duration kQuiet = Duration::Seconds(15);  // after the start, as in Lifeguard's paper
constexpr Duration kDeafFor = Duration::Seconds(20);

// Nodes 0 to ill - 1 are faulty. This is a random choice, because names are hashed onto the ring.
AnomalyResult Run(const char* name, uint32_t nodes, uint32_t ill, uint64_t seed,
                  const ProtocolOptions& protocol, const std::function<void(World&)>& plague) {
  AnomalyResult result;
  WorldOptions options;
  options.scenario = name;
  options.seed = seed;
  options.nodes = nodes;
  options.protocol = protocol;
  World world(options);
  world.StartAll();
  if (!world.ExpectAgreement(Duration::Minutes(2), "start")) {
    result.broken = world.Report();
    return result;
  }
  world.RunFor(kQuiet);
  std::set<std::string> ill_names;
  for (uint32_t i = 0; i < ill; ++i) ill_names.insert(world.name(i));
  world.Watch([&](uint32_t node, const Event& event) {
    const bool is_ill = ill_names.contains(event.member);
    const bool at_the_well = node >= ill;
    if (event.kind == EventKind::kDied && !is_ill) {
      ++result.false_deaths;
      result.at_the_well += at_the_well;
    } else if (event.kind == EventKind::kDied && at_the_well) {
      ++result.ill_deaths;
    } else if (event.kind == EventKind::kReturned && is_ill && at_the_well) {
      ++result.ill_returns;
    }
  });
  plague(world);
  if (world.failed()) result.broken = world.Report();
  return result;
}

}  // namespace

AnomalyResult MeasureBlocked(const BlockedMembers& what) {
  return Run("lifeguard", what.nodes, what.ill, what.seed, what.protocol, [&](World& world) {
    const Instant end = world.now() + kSpan;
    while (world.now() < end && !world.failed()) {
      for (uint32_t i = 0; i < what.ill; ++i) world.HoldTraffic(i);
      world.RunFor(what.blocked);
      for (uint32_t i = 0; i < what.ill; ++i) world.ReleaseTraffic(i);
      world.RunFor(what.free);
    }
  });
}

AnomalyResult MeasureDeaf(const DeafMembers& what) {
  return Run("rapid", what.nodes, what.ill, what.seed, what.protocol, [&](World& world) {
    if (what.lost_percent > 0) {
      LinkQuality quality;
      quality.loss_percent = static_cast<int>(what.lost_percent);
      for (uint32_t a = 0; a < what.ill; ++a) {
        for (uint32_t b = 0; b < what.nodes; ++b) world.network().Set(a, b, quality);
      }
      world.RunFor(kSpan);
      return;
    }
    for (Instant end = world.now() + kSpan; world.now() < end && !world.failed();) {
      for (uint32_t a = 0; a < what.ill; ++a) {
        for (uint32_t b = 0; b < what.nodes; ++b) world.network().CutOneWay(b, a);
      }
      world.RunFor(kDeafFor);
      world.network().MendAll();
      world.RunFor(kDeafFor);
    }
  });
}

}  // namespace sotto::sim
