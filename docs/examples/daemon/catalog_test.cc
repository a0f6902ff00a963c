// Runs the production Catalog through partitions and crashes, in virtual time.
#include "catalog.h"

#include <gtest/gtest.h>
#include <sotto/testing.h>

#include <algorithm>
#include <chrono>
#include <functional>
#include <random>
#include <utility>
#include <vector>

namespace {

using namespace std::chrono_literals;

// Every node can reach it, also during a partition.
struct FakeDatabase : Database {
  absl::StatusOr<std::string> Read(const std::string& key) override {
    std::string value = rows[key];
    if (during_next_read) std::exchange(during_next_read, nullptr)();
    return value;
  }
  absl::Status Write(const std::string& key, const std::string& value) override {
    rows[key] = value;
    return absl::OkStatus();
  }
  absl::Status WriteReport(uint64_t fencing_token) override {
    report_tokens.push_back(fencing_token);
    return absl::OkStatus();
  }

  std::map<std::string, std::string> rows = {{"tea", "3"}};
  std::vector<uint64_t> report_tokens;
  std::function<void()> during_next_read;
};

TEST(CatalogTest, CatchesUpAfterAPartition) {
  FakeDatabase database;
  sotto::testing::SimCluster sim(3, /*seed=*/7);
  sim.StartAll();
  auto a = Catalog::Start(sim.cluster(0), database).value();
  auto b = Catalog::Start(sim.cluster(1), database).value();
  sim.RunFor(10s);
  sim.Partition({{0, 2}, {1}});
  sim.RunFor(30s);
  EXPECT_EQ(b->Get("tea").value(), "3");
  ASSERT_TRUE(a->Set("tea", "4").ok());
  sim.Heal();
  EXPECT_TRUE(sim.RunUntil([&] { return b->Get("tea").value() == "4"; }, 60s)) << sim.Report();
}

// Five nodes that each run a catalog. Three of them are the lock's voters.
struct Deployment {
  explicit Deployment(uint64_t seed = 1) : sim(5, seed) {
    Repair();
    sim.cluster(0).leases().SetVoters({.voters = {"n0", "n1", "n2"}}, nullptr);
    sim.RunFor(5s);
  }

  void Crash(uint32_t node) {
    sim.Crash(node);  // first, so that the catalog cannot release its lock
    catalogs.erase(node);
  }

  // Heals the network, and starts the nodes that are down.
  void Repair() {
    sim.Heal();
    for (uint32_t node = 0; node < sim.size(); ++node) {
      if (sim.running(node)) continue;
      sim.Start(node);
      catalogs[node] = Catalog::Start(sim.cluster(node), database).value();
    }
    EXPECT_TRUE(sim.RunUntil([&] { return sim.Agreed(); }, 120s));
  }

  // Ticks all catalogs at the same instant, and returns how many of them ran the job.
  size_t Tick() {
    const size_t before = database.report_tokens.size();
    for (const auto& [node, catalog] : catalogs) EXPECT_TRUE(catalog->Tick().ok());
    return database.report_tokens.size() - before;
  }

  // Reads every key on every node, and returns how many values were stale.
  int ReadAll() {
    int stale = 0;
    for (const auto& [node, catalog] : catalogs) {
      for (const auto& [key, value] : database.rows) stale += catalog->Get(key).value() != value;
    }
    return stale;
  }

  FakeDatabase database;
  sotto::testing::SimCluster sim;
  std::map<uint32_t, std::unique_ptr<Catalog>> catalogs;  // of the running nodes
};

void InjectFault(Deployment& app, std::mt19937_64& random) {
  if (random() % 3 == 0) return app.Crash(random() % app.sim.size());
  std::vector<std::vector<uint32_t>> sides(2);
  for (uint32_t node = 0; node < app.sim.size(); ++node) sides[random() % 2].push_back(node);
  app.sim.Partition(sides);
}

void RunWithFaults(Deployment& app) {
  std::mt19937_64 random(app.sim.seed());  // SOTTO_SIM_SEED then replays the faults too
  for (int second = 0; second < 45; ++second) {
    if (random() % 10 == 0) InjectFault(app, random);
    if (const uint32_t writer = random() % app.sim.size(); app.sim.running(writer)) {
      const std::string key = random() % 2 ? "tea" : "milk";
      ASSERT_TRUE(app.catalogs[writer]->Set(key, std::to_string(second)).ok());
    }
    app.ReadAll();  // fills the caches
    ASSERT_LE(app.Tick(), 1u) << "several nodes ran the job";
    app.sim.RunFor(1s);
  }
  app.Repair();
  // Nothing ticks during this wait, so expiry cannot hide a lost invalidation.
  ASSERT_TRUE(app.sim.RunUntil([&] { return app.ReadAll() == 0; }, 30s)) << "a cache stays stale";
  ASSERT_TRUE(app.sim.RunUntil([&] { return app.Tick() == 1; }, 30s)) << "no node runs the job";
  ASSERT_TRUE(std::ranges::is_sorted(app.database.report_tokens)) << "a former holder ran the job";
}

TEST(CatalogTest, SurvivesRandomPartitionsAndCrashes) {
  for (uint64_t seed = 1; seed <= 25; ++seed) {
    Deployment app(seed);
    RunWithFaults(app);
    ASSERT_FALSE(HasFailure()) << app.sim.Report();
  }
}

TEST(CatalogTest, AStaleValueExpires) {
  Deployment app;
  app.ReadAll();
  app.database.rows["tea"] = "4";  // without an invalidation
  for (uint64_t tick = 1; tick < Catalog::kMaxAgeTicks; ++tick) app.Tick();
  EXPECT_EQ(app.ReadAll(), 5);
  app.Tick();
  EXPECT_EQ(app.ReadAll(), 0);
}

TEST(CatalogTest, DoesNotCacheAValueThatChangedDuringTheRead) {
  Deployment app;
  app.database.during_next_read = [&] {
    ASSERT_TRUE(app.catalogs[1]->Set("tea", "4").ok());
    app.sim.RunFor(1s);
  };
  EXPECT_EQ(app.catalogs[0]->Get("tea").value(), "3");
  EXPECT_EQ(app.catalogs[0]->Get("tea").value(), "4");
}

}  // namespace
