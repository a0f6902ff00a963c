#include "tests/sim/anomalies.h"

#include <algorithm>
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

void BreakLinks(World& world, const BadLinks& what) {
  for (uint32_t from = 0; from < what.nodes; ++from) {
    for (uint32_t to = 0; to < what.nodes; ++to) {
      LinkQuality quality;
      quality.loss_percent = std::max(from < what.lossy ? what.outbound_loss_percent : 0,
                                      to < what.lossy ? what.inbound_loss_percent : 0);
      world.network().Set(from, to, quality);
      if (what.bridges > 0 && std::min(from, to) >= what.bridges && from % 2 != to % 2) {
        world.network().CutOneWay(from, to);
      }
    }
  }
}

}  // namespace

TrafficResult MeasureTraffic(const BadLinks& what) {
  constexpr uint64_t kHeaderBytes = kPacketOverheadBytes + 37 + 8 + 20;
  TrafficResult result;
  result.anomalies = Run("traffic", what.nodes, 0, what.seed, what.protocol, [&](World& world) {
    BreakLinks(world, what);
    world.counters() = {};
    world.RunFor(kSpan);
    const WorldCounters& sum = world.counters();
    const uint64_t node_seconds = what.nodes * static_cast<uint64_t>(kSpan.millis() / 1'000);
    const uint64_t syncs = sum.syncs_equal + sum.syncs_merged + sum.syncs_failed + sum.syncs_busy;
    result.datagram_bytes_per_node_s =
        (sum.bytes + sum.message_bytes + sum.datagrams * kHeaderBytes) / node_seconds;
    result.dials_per_node_minute = (sum.stream_pings + syncs) * 60 / node_seconds;
    result.handshakes_per_node_hour =
        (sum.stream_pings_accepted + syncs - sum.syncs_failed) * 3'600 / node_seconds;
  });
  return result;
}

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
