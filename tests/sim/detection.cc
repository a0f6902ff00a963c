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

// Whether the nodes that are not `lost` list the others as dead, and with `is_mutual` vice versa.
bool IsKnownToAll(const World& world, const std::vector<bool>& lost, bool is_mutual) {
  for (uint32_t observer = 0; observer < world.size(); ++observer) {
    if (lost[observer] && !is_mutual) continue;
    for (uint32_t member = 0; member < world.size(); ++member) {
      if (lost[member] == lost[observer]) continue;
      if (world.StateAt(observer, world.name(member)) != MemberState::kDead) return false;
    }
  }
  return true;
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

// Starts a lasting fault. Returns which nodes it separates from the others.
std::vector<bool> CutOff(World& world, Fault fault, uint32_t victim) {
  std::vector<bool> lost(world.size());
  lost[victim] = true;
  if (fault == Fault::kSplitInHalves) {
    // The names fix the ring, so each seed draws other halves.
    std::vector<uint32_t> nodes(world.size());
    std::iota(nodes.begin(), nodes.end(), 0);
    world.rng().Shuffle(std::span<uint32_t>(nodes));
    const auto middle = nodes.begin() + world.size() / 2;
    world.network().Split({{nodes.begin(), middle}, {middle, nodes.end()}});
    for (uint32_t i = 0; i < world.size(); ++i) lost[nodes[i]] = i < world.size() / 2;
  } else if (fault == Fault::kInboundDropped || fault == Fault::kInboundRejected) {
    for (uint32_t i = 0; i < world.size(); ++i) world.network().CutOneWay(i, victim);
    world.ForgeRefusals(victim, fault == Fault::kInboundRejected);
  } else {
    if (fault == Fault::kHostGone) world.network().Isolate(victim);
    world.Crash(victim);
  }
  return lost;
}

// Only deaths within one side are false.
void MeasureLastingFault(World& world, Fault fault, uint32_t victim, DetectionResult* result) {
  const Instant begun = world.now();
  const std::vector<bool> lost = CutOff(world, fault, victim);
  std::map<std::string, bool> is_lost;
  for (uint32_t i = 0; i < world.size(); ++i) is_lost[world.name(i)] = lost[i];
  world.Watch([&](uint32_t node, const Event& event) {
    result->false_deaths += event.kind == EventKind::kDied && is_lost[event.member] == lost[node];
  });
  const bool is_mutual = fault == Fault::kSplitInHalves;
  if (world.RunUntil([&] { return IsKnownToAll(world, lost, is_mutual); }, kPatience)) {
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
  // Not all in step, as after a common start.
  world.RunFor(world.rng().Between(Duration::Seconds(5), Duration::Seconds(15)));
  LinkQuality quality;
  quality.loss_percent = what.loss_percent;
  world.network().SetAll(quality);
  if (what.fault == Fault::kKillAfterHeal) PartForAMinute(world);
  const uint32_t victim = static_cast<uint32_t>(world.rng().Below(world.size()));
  switch (what.fault) {
    case Fault::kProcessKilled:
    case Fault::kHostGone:
    case Fault::kKillAfterHeal:
    case Fault::kSplitInHalves:
    case Fault::kInboundDropped:
    case Fault::kInboundRejected:
      return MeasureLastingFault(world, what.fault, victim, result);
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
