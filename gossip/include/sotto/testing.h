// Runs one application object on each node of a SimCluster, and injects random faults.
// The simulator's seed determines the faults, so SOTTO_SIM_SEED replays them.
//
//   sotto::testing::CheckSeeds(200, [](uint64_t seed) {
//     sotto::testing::SimCluster sim(5, seed);
//     sotto::testing::Chaos<App> chaos(sim, [](auto& c) { return std::make_unique<App>(c); });
//     ASSERT_TRUE(chaos.Run([](App& app, uint32_t /*node*/) { app.Work(); }));
//     ASSERT_TRUE(chaos.RunUntilAll([](App& app) { app.Work(); return app.IsDone(); }));
//   });
//
// Link sotto::testing (CMake), sotto-testing (pkg-config) or @sotto//:testing (Bazel).
// Ownership: the SimCluster must outlive it. It owns the objects and controls the nodes' processes,
// so do not stop or pause a node yourself. Its destructor crashes all nodes.
// Threads: none. Errors: a run returns false, and SimCluster::Report() has the reason.
#ifndef SOTTO_GOSSIP_INCLUDE_SOTTO_TESTING_H_
#define SOTTO_GOSSIP_INCLUDE_SOTTO_TESTING_H_

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "sotto/abseil.h"
#include "sotto/cluster.h"
#include "sotto/sim_cluster.h"

#ifdef GTEST_TEST  // only for a test that has included GoogleTest
#include <gtest/gtest-spi.h>
#endif

namespace sotto::testing {

// All times are virtual. Faults can overlap, and can affect all nodes at once.
struct ChaosOptions {
  // How long the steps and the faults continue.
  std::chrono::milliseconds duration{60'000};
  std::chrono::milliseconds step_interval{500};
  // The mean time between faults. At most one fault begins after each step.
  std::chrono::milliseconds fault_interval{4'000};
  // Keep it above your locks' TTL and the time to detect a failure. Network faults that overlap
  // end together, so a link can stay cut for longer.
  std::chrono::milliseconds fault_duration_max{25'000};
  // From a node's start to the creation of its object. A real server also joins first.
  std::chrono::milliseconds start_delay_max{200};
  // Makes the first three nodes the lock voters, or the first one in a smaller cluster.
  bool set_voters = true;

  bool partitions = true;
  bool one_way_cuts = true;
  bool loss = true;  // up to 40% of the packets
  bool pauses = true;
  // The process ends first, so the object's destructor cannot release a lock.
  bool crashes = true;
  // The object is destroyed first, as in a clean shutdown. A callback of Query, SendAsync or an
  // uncancelled call can still run, so it must not use a plain pointer to the object. The process
  // ends after 2 s, so a member that missed the leave sees a crash.
  bool leaves = true;
  bool restarts = true;  // a crash with an immediate start
  bool connection_resets = true;
};

namespace chaos_internal {

// The part of Chaos that does not depend on the application's type. It is not a public interface.
class Runner {
 public:
  using Factory = std::function<absl::StatusOr<std::shared_ptr<void>>(Cluster&)>;

  static std::unique_ptr<Runner> Create(SimCluster& sim, Factory create,
                                        const ChaosOptions& options);
  virtual ~Runner() = default;

  virtual bool Run(const std::function<void(uint32_t)>& step) = 0;
  virtual bool RunUntilAll(const std::function<bool(uint32_t)>& done,
                           std::chrono::nanoseconds limit) = 0;
  virtual void Fail(std::string_view reason) = 0;
  virtual uint64_t Random(uint64_t bound) = 0;
  virtual void* app(uint32_t node) const = 0;
};

// Fails the run that FindFailingSeed has started on this thread.
void FailAssertion(const char* file, int line, const char* message);

}  // namespace chaos_internal

template <typename App>
class Chaos {
 public:
  // Called after each start of a node. It may also return a plain std::unique_ptr<App>.
  using Factory = std::function<absl::StatusOr<std::unique_ptr<App>>(Cluster&)>;

  Chaos(SimCluster& sim, Factory create, const ChaosOptions& options = {})
      : runner_(chaos_internal::Runner::Create(sim, std::move(create), options)) {}

  // Starts the nodes and their objects, and then injects faults for `duration`. At each step it
  // calls `step` for every object whose node is not paused, in random order and at one instant.
  // Finally it repairs all faults, and waits until the member lists agree. It also waits up to
  // 30 s for state and services. No step runs during that wait. You can call it again.
  //
  // It fails if a callback throws, the factory fails, Fail() is called, or the nodes do not agree.
  // After a failure, the faults stay in place and every later run returns false.
  [[nodiscard]] bool Run(const std::function<void(App&, uint32_t node)>& step) {
    return runner_->Run([&](uint32_t node) { step(*app(node), node); });
  }

  // After Run: calls `done` for every object every 50 ms, until it holds for all of them at once.
  // It injects no faults. It fails as Run does, and also when `limit` passes.
  [[nodiscard]] bool RunUntilAll(const std::function<bool(App&)>& done,
                                 std::chrono::nanoseconds limit = std::chrono::seconds(60)) {
    return runner_->RunUntilAll([&](uint32_t node) { return done(*app(node)); }, limit);
  }

  // Ends the run before the next step. Call it from a step or a callback that finds a violation.
  // Outside of CheckSeeds and FindFailingSeed, a failure that no run has returned makes the
  // destructor print the report and abort, unless an exception is unwinding the stack.
  void Fail(std::string_view reason) { runner_->Fail(reason); }

  // A number below `bound` that the seed determines. Calling it does not change the faults.
  uint64_t Random(uint64_t bound) { return runner_->Random(bound); }

  // Null while the node is down or starting. After a successful Run, every node has an object.
  App* app(uint32_t node) const { return static_cast<App*>(runner_->app(node)); }

 private:
  const std::unique_ptr<chaos_internal::Runner> runner_;
};

// Calls `body` with the seeds 1 to `seeds`. Returns the report of the first failure, or "".
// The body must create its SimCluster, its Chaos and all other state of the test.
// A run fails if its Chaos fails, or if the body throws.
//
// It reruns a failed seed up to 100 times with fewer faults, until none can be dropped. The failure
// must stay the same: the same assertion, or the same reason apart from its digits.
// The report ends with a value for SOTTO_SIM_SEED, which runs the body once with only those faults.
[[nodiscard]] std::string FindFailingSeed(uint64_t seeds,
                                          const std::function<void(uint64_t seed)>& body);

#ifdef GTEST_TEST
// FindFailingSeed for GoogleTest. Include <gtest/gtest.h> before this header.
// A failed assertion in the body also fails the run. The test gets one failure, with the report.
inline void CheckSeeds(uint64_t seeds, const std::function<void(uint64_t seed)>& body,
                       const char* file = __builtin_FILE(), int line = __builtin_LINE()) {
  struct Interceptor : ::testing::ScopedFakeTestPartResultReporter {
    explicit Interceptor(bool& skipped)
        : ScopedFakeTestPartResultReporter(INTERCEPT_ONLY_CURRENT_THREAD, nullptr),
          is_skipped(skipped) {}
    void ReportTestPartResult(const ::testing::TestPartResult& result) override {
      is_skipped |= result.skipped();
      if (!result.failed()) return;
      chaos_internal::FailAssertion(result.file_name(), result.line_number(), result.summary());
    }
    bool& is_skipped;
  };
  bool is_skipped = false;
  const std::string report = FindFailingSeed(seeds, [&](uint64_t seed) {
    const Interceptor interceptor(is_skipped);
    body(seed);
  });
  if (!report.empty()) {
    ADD_FAILURE_AT(file, line) << report;
  } else if (is_skipped) {
    GTEST_SKIP();
  }
}
#endif

}  // namespace sotto::testing

#endif  // SOTTO_GOSSIP_INCLUDE_SOTTO_TESTING_H_
