// Scenarios on links with delay, with the default options.
#include <cstdint>
#include <string>
#include <vector>

#include "tests/sim/scenarios.h"

namespace sotto::sim {
namespace {

constexpr Duration kFarTrip = Duration::Millis(600);

void SetRoundTrip(World& world, uint32_t a, uint32_t b, Duration trip, int loss_percent = 0) {
  const LinkQuality link{.loss_percent = loss_percent,
                         .delay_min = trip * 48 / 100 + Duration::Micros(200),
                         .delay_max = trip * 52 / 100 + Duration::Millis(1)};
  world.network().Set(a, b, link);
  world.network().Set(b, a, link);
}

// Node n is in site n % sites.
void FormSites(World& world, uint32_t sites, Duration trip, int loss_percent = 0) {
  for (uint32_t a = 0; a < world.size(); ++a) {
    for (uint32_t b = 0; b < a; ++b) {
      if (a % sites != b % sites) SetRoundTrip(world, a, b, trip, loss_percent);
    }
  }
}

void DrawRoundTrips(World& world) {
  Rng& rng = world.rng();
  for (uint32_t a = 0; a < world.size(); ++a) {
    for (uint32_t b = 0; b < a; ++b) {
      const Duration choices[] = {Duration(), kFarTrip, rng.Between(Duration(), kFarTrip)};
      SetRoundTrip(world, a, b, choices[rng.Below(3)], static_cast<int>(rng.Below(2)));
    }
  }
}

bool StartSettled(World& world) {
  world.ForbidFalseDeaths(true);
  world.StartAll();
  if (!world.ExpectAgreement(Duration::Seconds(60), "start")) return false;
  world.RunFor(Duration::Seconds(30));
  return true;
}

void FarSitesAreQuiet(World& world) {
  FormSites(world, 3, kFarTrip, /*loss_percent=*/1);
  if (!StartSettled(world)) return;
  const WorldCounters before = world.counters();
  world.RunFor(Duration::Minutes(5));
  const WorldCounters& after = world.counters();
  world.Expect(after.lost > before.lost, "datagrams were lost");
  world.Expect(after.accused - before.accused <= 1, "at most one member was accused");
  world.Expect(after.stream_pings - before.stream_pings <= (after.lost - before.lost) * 2,
               "only a loss causes a TCP ping");
}

void ChangingDelays(World& world) {
  DrawRoundTrips(world);
  if (!StartSettled(world)) return;
  for (int phase = 0; phase < 3; ++phase) {
    DrawRoundTrips(world);
    world.RunFor(world.rng().Between(Duration(), Duration::Seconds(30)));
    const auto victim = static_cast<uint32_t>(world.rng().Below(world.size()));
    world.Crash(victim);
    if (world.rng().Below(2) == 0) world.network().Isolate(victim);
    if (!world.ExpectAgreement(world.DeathBound(), "crash")) return;
    world.network().MendAll();
    world.Restart(victim);
    if (!world.ExpectAgreement(world.HealBound(), "return")) return;
  }
}

void EstimatesFollowTheLinks(World& world) {
  if (!StartSettled(world)) return;
  const auto expect_estimates = [&world](Duration between_sites) {
    for (uint32_t a = 0; a < world.size(); ++a) {
      for (uint32_t b = 0; b < world.size(); ++b) {
        const Duration real = a % 2 == b % 2 ? Duration() : between_sites;
        const Duration estimate = world.core(a).RoundTripTo(world.name(b));
        world.Expect(estimate >= real * 9 / 10 && estimate <= real * 11 / 10 + Duration::Millis(3),
                     world.name(a) + " estimates " + std::to_string(estimate.millis()) + " ms to " +
                         world.name(b) + ", for " + std::to_string(real.millis()));
      }
    }
  };
  world.Pause(0);
  world.RunFor(Duration::Seconds(2));
  world.Resume(0);
  world.RunFor(Duration::Millis(100));
  expect_estimates({});
  for (const Duration trip : {kFarTrip, Duration::Millis(1'500), Duration()}) {
    FormSites(world, 2, trip);
    world.RunFor(Duration::Seconds(8) * world.size());
    expect_estimates(trip);
  }
}

// Above 17 members, late acks count only after a TCP connection has measured a far member.
void LargeClusterBecomesFar(World& world) {
  if (!StartSettled(world)) return;
  FormSites(world, 2, kFarTrip);
  world.RunFor(Duration::Seconds(4) * world.size());
  const WorldCounters before = world.counters();
  world.RunFor(Duration::Seconds(30));
  world.Expect(world.counters().stream_pings == before.stream_pings, "no probe times out");
  for (uint32_t node = 1; node < world.size(); node += 2) {
    world.Expect(world.core(node).RoundTripTo(world.name(0)) >= kFarTrip * 9 / 10,
                 world.name(node) + " knows the distance");
  }
}

void FarMembersWithBrokenPaths(World& world) {
  FormSites(world, 2, kFarTrip);
  if (!StartSettled(world)) return;
  world.network().CutBoth(0, 2);
  for (uint32_t other = 0; other < world.size(); ++other) {
    LinkQuality link = world.network().Quality(other, 1);
    link.drops_datagrams = true;
    world.network().Set(other, 1, link);
    world.network().Set(1, other, link);
  }
  world.RunFor(Duration::Minutes(3));
  world.ExpectAgreement(world.HealBound(), "broken paths");
}

// The mean time in which node 0 declares the lost hosts in its site dead.
Duration DetectNearHosts(World& world) {
  constexpr uint32_t kLosses = 12;
  Duration total;
  for (uint32_t loss = 0; loss < kLosses && !world.failed(); ++loss) {
    world.RunFor(world.rng().Between(Duration::Seconds(30), Duration::Seconds(40)));
    const uint32_t victim = 2 + 2 * (loss % ((world.size() - 1) / 2));
    const Instant lost_at = world.now();
    world.Crash(victim);
    world.network().Isolate(victim);
    world.RunUntil([&] { return world.StateAt(0, world.name(victim)) == MemberState::kDead; },
                   world.DeathBound());
    total += world.now() - lost_at;
    world.ExpectAgreement(world.DeathBound(), "loss");
    world.network().MendAll();
    world.Restart(victim);
    world.ExpectAgreement(world.HealBound(), "return");
  }
  return total / kLosses;
}

void NearHostBesideFarOnes(World& world) {
  if (!StartSettled(world)) return;
  const Duration in_one_site = DetectNearHosts(world);
  FormSites(world, 2, kFarTrip);
  const Duration beside_far = DetectNearHosts(world);
  world.Expect(beside_far <= in_one_site * 115 / 100,
               "detection took " + std::to_string(beside_far.millis()) + " ms, and " +
                   std::to_string(in_one_site.millis()) + " ms in one site");
}

}  // namespace

const std::vector<Scenario>& DistanceScenarios() {
  static const std::vector<Scenario> kScenarios = {
      {"far_sites", "600 ms and 1 % loss cause hardly any suspicion", 5, 2, FarSitesAreQuiet},
      {"far_changing", "on changing delays, only crashed members die", 6, 3, ChangingDelays},
      {"far_estimates", "estimates follow the links, and ignore a stall", 6, 2,
       EstimatesFollowTheLinks},
      {"far_large", "a large cluster adapts to a new delay", 20, 1, LargeClusterBecomesFar},
      {"far_broken", "far relays and TCP keep a member alive", 4, 4, FarMembersWithBrokenPaths},
      {"far_and_near", "far members do not delay the detection of a near one", 5, 3,
       NearHostBesideFarOnes},
  };
  return kScenarios;
}

}  // namespace sotto::sim
