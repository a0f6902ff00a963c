// Measures how much faster than real time a SimCluster of five nodes runs an application.
//
//   bazel run --config=opt //tools/bench:simulator
//
// Each node subscribes to one topic, publishes to it, and requests one lock. In each simulated
// minute, one node is partitioned for 20 s. Each row is the median of five seeds.
// The first line is the time for 100 seeds of Chaos with default options. `-- chaos` stops there.
#include <chrono>
#include <cstdint>
#include <cstdio>
#include <memory>
#include <string>
#include <vector>

#include "gossip/base/check.h"
#include "sotto/sim_cluster.h"
#include "sotto/testing.h"
#include "tools/bench/measure.h"

namespace sotto::bench {
namespace {

using namespace std::chrono_literals;

constexpr uint32_t kNodes = 5;
constexpr uint32_t kMinutes = 10;
constexpr uint64_t kSeeds = 5;

class Workload {
 public:
  Workload(const ProtocolOptions& protocol, int rate, uint64_t seed)
      : sim_({.nodes = kNodes, .seed = seed, .protocol = protocol}), interval_(1000ms / rate) {
    sim_.StartAll();
    SOTTO_CHECK(sim_.RunUntil([this] { return sim_.Agreed(); }, 60s));
    sim_.cluster(0).leases().SetVoters({{"n0", "n1", "n2"}}, nullptr);
    for (uint32_t node = 0; node < kNodes; ++node) StartApplication(sim_.cluster(node));
  }

  void Run() {
    for (uint32_t minute = 0; minute < kMinutes; ++minute) {
      sim_.RunFor(20s);
      std::vector<uint32_t> majority;
      for (uint32_t i = 1; i < kNodes; ++i) majority.push_back((minute + i) % kNodes);
      sim_.Partition({{minute % kNodes}, majority});
      sim_.RunFor(20s);
      sim_.Heal();
      sim_.RunFor(20s);
    }
    SOTTO_CHECK(!sim_.broken() && deliveries_ > 0 && grants_ > 1);
  }

  double simulated_seconds() const { return Seconds(sim_.Now()); }
  int deliveries() const { return deliveries_; }
  int grants() const { return grants_; }

 private:
  void StartApplication(Cluster& cluster) {
    const auto on_item = [this](const TopicItem& item) {
      if (item.kind == TopicItem::kMessage) ++deliveries_;
    };
    subscriptions_.push_back(cluster.topics().Subscribe("cache", on_item).value());
    const LeaseOptions options{.on_acquired = [this](uint64_t) { ++grants_; }};
    leases_.push_back(cluster.leases().Request("job", options).value());
    KeepPublishing(cluster);
  }

  void KeepPublishing(Cluster& cluster) {
    SOTTO_CHECK(cluster.topics().Publish("cache", std::string(100, 'x'), {}).ok());
    sim_.After(interval_, [this, &cluster] { KeepPublishing(cluster); });
  }

  testing::SimCluster sim_;
  const std::chrono::milliseconds interval_;
  std::vector<std::unique_ptr<TopicSubscription>> subscriptions_;
  std::vector<std::unique_ptr<Lease>> leases_;
  int deliveries_ = 0;
  int grants_ = 0;
};

void PrintRow(const char* timers, const ProtocolOptions& protocol, int rate) {
  std::vector<double> by_cpu, by_wall, deliveries, grants;
  for (uint64_t seed = 1; seed <= kSeeds; ++seed) {
    const double cpu_start = CpuSeconds();
    const Clock::time_point wall_start = Clock::now();
    Workload workload(protocol, rate, seed);
    workload.Run();
    by_cpu.push_back(workload.simulated_seconds() / (CpuSeconds() - cpu_start));
    by_wall.push_back(workload.simulated_seconds() / Seconds(Clock::now() - wall_start));
    deliveries.push_back(workload.deliveries());
    grants.push_back(workload.grants());
  }
  std::printf("%-6s  %15d  %10.0f  %11.0f  %10.0fx  %11.0fx\n", timers, rate, Median(deliveries),
              Median(grants), Median(by_cpu), Median(by_wall));
}

struct ChaosApp {
  explicit ChaosApp(Cluster& cluster)
      : subscription(cluster.topics().Subscribe("cache", [](const TopicItem&) {}).value()),
        lease(cluster.leases().Request("job", {}).value()) {}

  std::unique_ptr<TopicSubscription> subscription;
  std::unique_ptr<Lease> lease;
};

void PrintChaosTime() {
  const double cpu_start = CpuSeconds();
  const Clock::time_point wall_start = Clock::now();
  for (uint64_t seed = 1; seed <= 100; ++seed) {
    testing::SimCluster sim(kNodes, seed);
    testing::Chaos<ChaosApp> chaos(sim, [](Cluster& c) { return std::make_unique<ChaosApp>(c); });
    SOTTO_CHECK(chaos.Run([&](ChaosApp&, uint32_t node) {
      SOTTO_CHECK(sim.topics(node).Publish("cache", std::string(100, 'x'), {}).ok());
    }));
  }
  std::printf("100 seeds of Chaos: %.1f s of CPU time, %.1f s of wall time\n",
              CpuSeconds() - cpu_start, Seconds(Clock::now() - wall_start));
}

}  // namespace
}  // namespace sotto::bench

int main(int argc, char** argv) {
  sotto::bench::PrintChaosTime();
  if (argc > 1 && std::string(argv[1]) == "chaos") return 0;
  std::puts("timers  messages/s/node  deliveries  lock grants  by CPU time  by wall time");
  for (const int rate : {1, 10}) {
    sotto::bench::PrintRow("lan", sotto::ProtocolOptions::Lan(), rate);
    sotto::bench::PrintRow("local", sotto::ProtocolOptions::Local(), rate);
  }
}
