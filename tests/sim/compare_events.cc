// Prints the delivery of user events by gossip and by direct copies, for each fault and loss rate.
//
//   compare_events MEMBERS TRIALS [FAULT]
//
// It exits with 1 if a simulation fails, and with 2 for wrong arguments.
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <string>

#include "tests/sim/event_trials.h"

namespace sotto::sim {
namespace {

constexpr int kMembersMin = 5;

bool PrintEventFigures(EventDesign design, uint32_t members, int trials, const char* only_fault) {
  EventTrials cluster(design, members, /*seed=*/1);
  for (const EventFault fault : kEventFaults) {
    if (only_fault != nullptr && ToString(fault) != only_fault) continue;
    for (const int loss : {0, 10, 30}) {
      const EventFigures figures = cluster.Run(fault, loss, trials);
      if (const std::string failure = cluster.failure(); !failure.empty()) {
        std::puts(failure.c_str());
        return false;
      }
      const size_t expected = figures.delays.size() + figures.missing;
      const auto millis = [&](size_t per_mille) {
        return static_cast<int>(figures.Delay(per_mille).millis());
      };
      std::printf("%-7s %-16s %4d %8zu %8zu %6d %6d %6d %6d %6zu\n",
                  design == EventDesign::kDirect ? "direct" : "gossip",
                  std::string(ToString(fault)).c_str(), loss, expected, figures.missing,
                  millis(500), millis(990), millis(999), millis(1'000),
                  static_cast<size_t>(figures.statement_bytes) / expected);
      std::fflush(stdout);
    }
  }
  return true;
}

}  // namespace
}  // namespace sotto::sim

int main(int argc, char** argv) {
  using sotto::sim::EventDesign;
  const auto members = static_cast<int>(argc > 1 ? std::strtol(argv[1], nullptr, 10) : 0);
  const auto trials = static_cast<int>(argc > 2 ? std::strtol(argv[2], nullptr, 10) : 0);
  if (members < sotto::sim::kMembersMin || trials < 1 || argc > 4) {
    std::fputs("usage: compare_events MEMBERS TRIALS [FAULT], with at least 5 members\n", stderr);
    return 2;
  }
  std::puts("Delays are in ms. Bytes are those of all statements, per expected delivery.");
  std::puts("design  fault            loss expected  missing    p50    p99  p99.9    max  bytes");
  for (const EventDesign design : {EventDesign::kGossip, EventDesign::kDirect}) {
    const char* fault = argc > 3 ? argv[3] : nullptr;
    if (!sotto::sim::PrintEventFigures(design, static_cast<uint32_t>(members), trials, fault))
      return 1;
  }
  return 0;
}
