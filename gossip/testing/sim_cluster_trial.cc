#include "gossip/testing/sim_cluster_trial.h"

#include <algorithm>
#include <atomic>
#include <cstdio>
#include <cstdlib>
#include <exception>
#include <functional>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_join.h"
#include "sotto/testing.h"

namespace sotto::testing {
namespace {

using TestBody = std::function<void(uint64_t seed)>;

constexpr size_t kRerunsMax = 100;

thread_local Trial* current_trial = nullptr;

std::optional<TrialPlan> ParsePlan(const char* text) {
  char* end = nullptr;
  TrialPlan plan{.seed = std::strtoull(text, &end, 10)};
  if (end == text) return std::nullopt;
  if (*end == ':') plan.faults.emplace();
  if (std::string_view(end) == ":none") return plan;
  for (char separator = ':'; *end == separator && absl::ascii_isdigit(end[1]); separator = ',') {
    plan.faults->insert(std::strtoull(end + 1, &end, 10));
  }
  return *end == '\0' ? std::optional(plan) : std::nullopt;
}

Trial RunTrial(const TestBody& body, const TrialPlan& plan) {
  Trial trial{.plan = plan};
  Trial* const outer = std::exchange(current_trial, &trial);
  try {
    body(plan.seed);
  } catch (const sim::EndlessCallbacks& error) {
    trial.Fail("endless callbacks", error.what());
  } catch (const std::exception& error) {
    trial.Fail(WithoutDigits(error.what()),
               std::string("the test threw an exception: ") + error.what());
  } catch (...) {
    trial.Fail("exception", "the test threw an exception");
  }
  current_trial = outer;
  return trial;
}

// Drops ever smaller groups of faults from `best`, for as long as it fails in the same way.
// Returns false if it reaches the limit of reruns first.
bool Shrink(const TestBody& body, Trial& best) {
  std::set<FaultNumbers> tried;
  const auto try_faults = [&](const FaultNumbers& faults) {
    if (tried.size() == kRerunsMax || !tried.insert(faults).second) return false;
    Trial trial = RunTrial(body, {best.plan.seed, faults});
    if (trial.failure_kind != best.failure_kind) return false;
    best = std::move(trial);
    return true;
  };
  const auto drop_a_group = [&](size_t size) {
    const std::vector faults(best.injected.begin(), best.injected.end());
    for (size_t first = 0; first < faults.size(); first += size) {
      FaultNumbers rest = best.injected;
      for (size_t i = first; i < std::min(first + size, faults.size()); ++i) rest.erase(faults[i]);
      if (try_faults(rest)) return true;
    }
    return false;
  };
  for (size_t size = best.injected.size(); size > 0;) {
    if (!drop_a_group(size)) size = size == 1 ? 0 : (size + 1) / 2;
    size = std::min(size, best.injected.size());
  }
  // Each dropped fault changes the timing, so one fault can suffice although no single one can go.
  for (const uint64_t fault : FaultNumbers(best.injected)) {
    if (best.injected.size() > 2) try_faults({fault});
  }
  return tried.size() < kRerunsMax;
}

std::string DescribeFailure(const Trial& trial, const std::string& remark) {
  const std::string seed = std::to_string(trial.plan.seed);
  const size_t count = trial.injected.size();
  return "Seed " + seed + " fails with " + std::to_string(count) +
         (count == 1 ? " random fault" : " random faults") + remark + ":\n" + trial.timeline +
         "To replay this run: SOTTO_SIM_SEED=" + seed + ":" +
         (count == 0 ? "none" : absl::StrJoin(trial.injected, ",")) + "\n";
}

std::string ShrinkAndDescribe(const TestBody& body, Trial failed) {
  const Trial again = RunTrial(body, failed.plan);
  if (again.failure_kind != failed.failure_kind || again.injected != failed.injected) {
    return DescribeFailure(failed, "") +
           "The test is not deterministic: the same seed did not fail in the same way again.\n"
           "The usual causes are state outside the test's body, a real clock, a thread, random\n"
           "numbers that are not from Chaos::Random, and an order that depends on addresses.\n";
  }
  const bool is_minimal = Shrink(body, failed);
  return DescribeFailure(failed, is_minimal ? "" : " (shrinking stopped at its limit of reruns)");
}

}  // namespace

std::optional<TrialPlan> PlanFromEnvironment() {
  const char* text = std::getenv("SOTTO_SIM_SEED");
  if (!text || !*text) return std::nullopt;
  std::optional<TrialPlan> plan = ParsePlan(text);
  if (!plan) {
    std::fprintf(stderr,
                 "SimCluster: the seed must be a number, not %s. Set SOTTO_SIM_SEED to a value "
                 "from a report, such as 7 or 7:2,5.\n",
                 text);
    std::abort();
  }
  static std::atomic<bool> is_announced{false};
  if (!is_announced.exchange(true)) {
    std::fprintf(
        stderr, "SimCluster: SOTTO_SIM_SEED is set to %s, so no other seed runs.%s\n", text,
        plan->faults ? " Its list of faults applies only in CheckSeeds and FindFailingSeed." : "");
  }
  return plan;
}

std::string WithoutDigits(std::string text) {
  std::erase_if(text, [](unsigned char c) { return absl::ascii_isdigit(c); });
  return text;
}

Trial* Trial::Current() { return current_trial; }

std::optional<uint64_t> Trial::TakeFault() {
  ++last_fault;
  if (plan.faults && !plan.faults->contains(last_fault)) return std::nullopt;
  injected.insert(last_fault);
  return last_fault;
}

void Trial::Fail(const std::string& kind, const std::string& reason) {
  if (failure_kind) return;
  failure_kind = kind;
  if (log) return log->AddFailure(reason);
  timeline += "  FAILED: " + reason + "\n";
}

void chaos_internal::FailAssertion(const char* file, int line, const char* message) {
  const std::string place = std::string(file ? file : "unknown file") + ":" + std::to_string(line);
  current_trial->Fail(place, place + ": " + std::string(absl::StripAsciiWhitespace(message)));
}

std::string FindFailingSeed(uint64_t seeds, const std::function<void(uint64_t seed)>& body) {
  if (seeds == 0) return "The number of seeds is 0, so the test did not run.\n";
  const std::optional<TrialPlan> chosen = PlanFromEnvironment();
  for (uint64_t i = 0; i < (chosen ? 1 : seeds); ++i) {
    Trial trial = RunTrial(body, chosen.value_or(TrialPlan{.seed = i + 1}));
    if (!trial.failure_kind) continue;
    return trial.plan.faults ? DescribeFailure(trial, "")
                             : ShrinkAndDescribe(body, std::move(trial));
  }
  return "";
}

}  // namespace sotto::testing
