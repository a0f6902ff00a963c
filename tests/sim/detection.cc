#include "tests/sim/detection.h"

#include <algorithm>
#include <map>
#include <numeric>
#include <span>

#include "gossip/testing/world.h"

namespace sotto::sim {
namespace {

constexpr Duration kPatience = Duration::Minutes(2);
// A ping over a new stream has six messages, so it takes 1.2 s.
constexpr Duration kSlowStreamDelay = Duration::Millis(200);

// The side of a fault that each node is on. A single victim is on side 1.
using Sides = std::vector<uint32_t>;

// Whether side 0 lists all other nodes as dead. With `is_mutual`, every side must do so.
bool IsKnownToAll(const World& world, const Sides& sides, bool is_mutual) {
  for (uint32_t observer = 0; observer < world.size(); ++observer) {
    if (sides[observer] != 0 && !is_mutual) continue;
    for (uint32_t member = 0; member < world.size(); ++member) {
      if (sides[member] == sides[observer]) continue;
      if (world.StateAt(observer, world.name(member)) != MemberState::kDead) return false;
    }
  }
  return true;
}

// Splits off groups of these sizes. The remaining nodes are side 0.
Sides Split(World& world, const std::vector<uint32_t>& sizes) {
  // The names fix the ring, so each seed draws other groups.
  std::vector<uint32_t> nodes(world.size());
  std::iota(nodes.begin(), nodes.end(), 0);
  world.rng().Shuffle(std::span<uint32_t>(nodes));
  Sides sides(world.size());
  auto next = nodes.begin();
  for (uint32_t group = 0; group < sizes.size(); ++group) {
    for (uint32_t i = 0; i < sizes[group]; ++i) sides[*next++] = group + 1;
  }
  std::vector<std::vector<uint32_t>> groups(sizes.size() + 1);
  for (const uint32_t node : nodes) groups[sides[node]].push_back(node);
  world.network().Split(groups);
  return sides;
}

// The groups that a fault splits off. Empty unless the fault is a partition.
std::vector<uint32_t> GroupSizes(const DetectionCase& what) {
  if (what.fault == Fault::kSplitInHalves) return {what.nodes / 2};
  if (what.fault == Fault::kSplitInThirds) return {what.nodes / 3, (what.nodes + 1) / 3};
  if (what.fault == Fault::kMinorityCutOff || what.fault == Fault::kMinorityWithBrokenLink) {
    return {what.minority};
  }
  return {};
}

void SplitAndHeal(World& world, Duration rest) {
  const Sides sides = Split(world, {world.size() * 3 / 8});
  world.Expect(world.RunUntil([&] { return IsKnownToAll(world, sides, true); }, kPatience),
               "the earlier partition is detected");
  world.network().MendAll();
  world.ExpectAgreement(world.HealBound(), "healed");
  world.RunFor(rest);
}

void PartForAMinute(World& world) {
  for (uint32_t a = 0; a < world.size() / 2; ++a) {
    for (uint32_t b = world.size() / 2; b < world.size(); ++b) world.network().CutBoth(a, b);
  }
  world.RunFor(Duration::Minutes(1));
  world.network().MendAll();
  world.ExpectAgreement(world.HealBound(), "healed");
  world.RunFor(Duration::Seconds(2));
}

Sides CutOff(World& world, Fault fault, uint32_t victim) {
  if (fault == Fault::kInboundDropped || fault == Fault::kInboundRejected) {
    for (uint32_t i = 0; i < world.size(); ++i) world.network().CutOneWay(i, victim);
    world.ForgeRefusals(victim, fault == Fault::kInboundRejected);
  } else {
    if (fault == Fault::kHostGone) world.network().Isolate(victim);
    world.Crash(victim);
  }
  Sides sides(world.size());
  sides[victim] = 1;
  return sides;
}

void BreakLinkOnSmallSide(World& world, const Sides& sides) {
  std::vector<uint32_t> small;
  for (uint32_t node = 0; node < world.size(); ++node) {
    if (sides[node] == 1) small.push_back(node);
  }
  world.network().CutBoth(small.front(), small.back());
}

// Only deaths within one side are false.
void MeasureLastingFault(World& world, const DetectionCase& what, uint32_t victim,
                         DetectionResult* result) {
  const Instant begun = world.now();
  const std::vector<uint32_t> sizes = GroupSizes(what);
  const bool is_partition = !sizes.empty();
  const Sides sides = is_partition ? Split(world, sizes) : CutOff(world, what.fault, victim);
  if (what.fault == Fault::kMinorityWithBrokenLink) BreakLinkOnSmallSide(world, sides);
  std::map<std::string, uint32_t> side_of;
  for (uint32_t i = 0; i < world.size(); ++i) side_of[world.name(i)] = sides[i];
  world.Watch([&](uint32_t node, const Event& event) {
    result->false_deaths += event.kind == EventKind::kDied && side_of[event.member] == sides[node];
  });
  const bool is_mutual = is_partition && what.awaits_minority;
  if (world.RunUntil([&] { return IsKnownToAll(world, sides, is_mutual); }, kPatience)) {
    result->times.push_back(world.now() - begun);
  } else {
    ++result->missed;
  }
  world.Watch(nullptr);
}

void LeaveOnlySlowStreams(World& world, Fault fault, uint32_t victim) {
  LinkQuality outbound = world.network().Quality(victim, victim);
  outbound.stream_delay = kSlowStreamDelay;
  LinkQuality inbound = outbound;
  outbound.drops_datagrams = fault == Fault::kUdpOutboundDropped || fault == Fault::kUdpDropped;
  inbound.drops_datagrams = fault == Fault::kUdpInboundDropped || fault == Fault::kUdpDropped;
  for (uint32_t i = 0; i < world.size(); ++i) {
    world.network().Set(victim, i, outbound);
    world.network().Set(i, victim, inbound);
  }
  world.RefuseSends(victim, fault == Fault::kUdpSendsRefused);
}

// Every death is false.
void MeasureHarmlessFault(World& world, const DetectionCase& what, uint32_t victim,
                          DetectionResult* result) {
  world.Watch([result](uint32_t, const Event& event) {
    result->false_deaths += event.kind == EventKind::kDied;
  });
  Duration span = Duration::Minutes(1);
  if (what.fault == Fault::kProcessStopped || what.fault == Fault::kRestarted) {
    const bool is_stopped = what.fault == Fault::kProcessStopped;
    is_stopped ? world.Pause(victim) : world.Crash(victim);
    world.RunFor(what.away);
    is_stopped ? world.Resume(victim) : world.Restart(victim);
    span = Duration::Seconds(30);
  } else if (what.fault == Fault::kRefusedThoughItRuns) {
    world.ForgeRefusals(victim, true);
  } else if (what.fault == Fault::kOneInboundLink) {
    for (uint32_t i = 2; i < world.size(); ++i) {
      world.network().CutOneWay((victim + i) % world.size(), victim);
    }
  } else {
    LeaveOnlySlowStreams(world, what.fault, victim);
  }
  world.RunFor(span);
}

void Run(World& world, const DetectionCase& what, DetectionResult* result) {
  ProtocolOptions former = what.protocol;
  former.quick_checks = former.hasty = false;
  for (uint32_t i = 0; what.half_former && i < world.size(); i += 2) world.UseProtocol(i, former);
  world.StartAll();
  if (!world.ExpectAgreement(Duration::Seconds(30), "start")) return;
  // Runs for a random time, so that the nodes are not in step as they are after a common start.
  world.RunFor(world.rng().Between(Duration::Seconds(5), Duration::Seconds(15)));
  LinkQuality quality;
  quality.loss_percent = what.loss_percent;
  world.network().SetAll(quality);
  if (what.fault == Fault::kKillAfterHeal) PartForAMinute(world);
  if (what.after_heal) SplitAndHeal(world, *what.after_heal);
  const uint32_t victim = static_cast<uint32_t>(world.rng().Below(world.size()));
  switch (what.fault) {
    case Fault::kProcessKilled:
    case Fault::kHostGone:
    case Fault::kKillAfterHeal:
    case Fault::kSplitInHalves:
    case Fault::kSplitInThirds:
    case Fault::kMinorityCutOff:
    case Fault::kMinorityWithBrokenLink:
    case Fault::kInboundDropped:
    case Fault::kInboundRejected:
      return MeasureLastingFault(world, what, victim, result);
    default:
      return MeasureHarmlessFault(world, what, victim, result);
  }
}

}  // namespace

Duration DetectionResult::Percentile(int percent) const {
  if (times.empty()) return {};
  const size_t rank = (times.size() * static_cast<size_t>(percent) + 99) / 100;
  return times[std::clamp<size_t>(rank, 1, times.size()) - 1];
}

DetectionResult MeasureDetection(const DetectionCase& what) {
  DetectionResult result;
  for (uint64_t seed = 1; seed <= what.seeds; ++seed) {
    WorldOptions options;
    options.scenario = "detection";
    options.seed = seed;
    options.nodes = what.nodes;
    options.protocol = what.protocol;
    World world(options);
    Run(world, what, &result);
    if (!world.failed()) continue;
    if (result.broken++ == 0) result.report = world.Report();
  }
  std::sort(result.times.begin(), result.times.end());
  return result;
}

}  // namespace sotto::sim
