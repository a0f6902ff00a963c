// Runs the production Catalog through random faults, in virtual time.
#include "catalog.h"

#include <gtest/gtest.h>
#include <sotto/testing.h>

#include <algorithm>
#include <chrono>
#include <functional>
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

TEST(CatalogTest, CachesCatchUpAfterRandomFaults) {
  // Nothing calls Tick(), so expiry cannot hide a lost invalidation.
  // 20 seeds keep this example quick. Use 200 in your own test, because some bugs are rare.
  sotto::testing::CheckSeeds(20, [](uint64_t seed) {
    FakeDatabase db;
    sotto::testing::SimCluster sim(5, seed);
    sotto::testing::Chaos<Catalog> chaos(sim, [&](auto& node) { return Catalog::Start(node, db); });
    const auto step = [&](Catalog& app, uint32_t /*node*/) {
      if (chaos.Random(10) == 0) app.Set("tea", std::to_string(chaos.Random(1000))).IgnoreError();
      app.Get("tea").IgnoreError();  // fills the cache
    };
    const auto is_fresh = [&](Catalog& app) { return app.Get("tea").value() == db.rows["tea"]; };
    ASSERT_TRUE(chaos.Run(step) && chaos.RunUntilAll(is_fresh));
  });
}

TEST(CatalogTest, OneNodeAtATimeRunsTheJob) {
  sotto::testing::CheckSeeds(10, [](uint64_t seed) {
    FakeDatabase db;
    sotto::testing::SimCluster sim(5, seed);
    sotto::testing::Chaos<Catalog> chaos(sim, [&](auto& node) { return Catalog::Start(node, db); });
    std::chrono::nanoseconds last_run = -1s;
    const auto step = [&](Catalog& app, uint32_t /*node*/) {
      const size_t reports = db.report_tokens.size();
      EXPECT_TRUE(app.Tick().ok());
      if (db.report_tokens.size() == reports) return;
      if (std::exchange(last_run, sim.Now()) == sim.Now()) chaos.Fail("two nodes ran the job");
      if (!std::ranges::is_sorted(db.report_tokens)) chaos.Fail("a former holder ran the job");
    };
    ASSERT_TRUE(chaos.Run(step));

    db.report_tokens.clear();
    const auto job_ran = [&](Catalog& app) { return app.Tick().ok() && !db.report_tokens.empty(); };
    ASSERT_TRUE(chaos.RunUntilAll(job_ran));
  });
}

// Without Chaos, a test controls the simulator itself.
struct TwoCatalogsTest : testing::Test {
  TwoCatalogsTest() {
    sim.StartAll();
    a = Catalog::Start(sim.cluster(0), db).value();
    b = Catalog::Start(sim.cluster(1), db).value();
    sim.RunFor(10s);
  }

  FakeDatabase db;
  sotto::testing::SimCluster sim{2};
  std::unique_ptr<Catalog> a, b;
};

TEST_F(TwoCatalogsTest, AStaleValueExpires) {
  EXPECT_EQ(a->Get("tea").value(), "3");
  db.rows["tea"] = "4";  // without an invalidation
  for (uint64_t tick = 1; tick < Catalog::kMaxAgeTicks; ++tick) ASSERT_TRUE(a->Tick().ok());
  EXPECT_EQ(a->Get("tea").value(), "3");
  ASSERT_TRUE(a->Tick().ok());
  EXPECT_EQ(a->Get("tea").value(), "4");
}

TEST_F(TwoCatalogsTest, DoesNotCacheAValueThatChangedDuringTheRead) {
  db.during_next_read = [&] {
    ASSERT_TRUE(b->Set("tea", "4").ok());
    sim.RunFor(1s);
  };
  EXPECT_EQ(a->Get("tea").value(), "3");
  EXPECT_EQ(a->Get("tea").value(), "4");
}

}  // namespace
