// Measures failure detection with the production core in virtual time, and prints the tables of
// docs/internals/benchmarks.md. They show how soon all members detect a fault, and how many healthy
// members are declared dead while others are faulty.
//
//   detect [faults] [lifeguard] [rapid] [--whole] [--results FILE] [--threads N]
//          [--seeds N] [--nodes 3,5,10,32] [--settings now,fast] [--only TEXT]
//
// Without --whole, it uses part of the Lifeguard paper's grid and smaller clusters. That takes less
// than an hour on two cores. With --results, an interrupted run resumes where it stopped.
// Exit codes: 0 measured, 1 an invariant was violated, 2 usage error.
#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdint>
#include <cstdio>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "tests/sim/anomalies.h"
#include "tests/sim/detection.h"
#include "tests/sim/figures.h"

namespace sotto::sim {
namespace {

struct Settings {
  const char* name;
  ProtocolOptions protocol;
};

std::vector<Settings> AllSettings() {
  ProtocolOptions fast;
  fast.hasty = true;
  ProtocolOptions before;
  before.quick_checks = false;
  ProtocolOptions plain = before;
  plain.lifeguard = {
      .health_scaling = false, .nacks = false, .dynamic_suspicion = false, .buddy = false};
  plain.suspicion_alpha = 5;
  return {{"now", {}}, {"fast", fast}, {"first release", before}, {"plain SWIM", plain}};
}

struct Arguments {
  bool whole = false;
  uint64_t seeds = 100;
  std::vector<uint32_t> nodes = {3, 5, 10, 32};
  int threads = 2;
  std::vector<std::string> settings;  // empty: all
  std::string only;                   // a part of the name of each fault to measure
};

std::vector<Settings> ChosenSettings(const Arguments& arguments) {
  std::vector<Settings> chosen = AllSettings();
  std::erase_if(chosen, [&](const Settings& settings) {
    return !arguments.settings.empty() &&
           std::ranges::count(arguments.settings, settings.name) == 0;
  });
  return chosen;
}

// ---- faults -------------------------------------------------------------------------------------

struct FaultRow {
  const char* name;
  Fault fault;
  uint32_t loss_percent;
  Duration away;
  bool half_former = false;
  uint32_t minority = 0;
  bool awaits_minority = true;
  std::optional<Duration> after_heal;
};

constexpr FaultRow kFaultRows[] = {
    {"process killed, its host alive", Fault::kProcessKilled, 0, {}},
    {"host gone", Fault::kHostGone, 0, {}},
    {"host gone, 10 % loss", Fault::kHostGone, 10, {}},
    {"process killed, every second member of the first release",
     Fault::kProcessKilled,
     0,
     {},
     true},
    {"host gone, every second member of the first release", Fault::kHostGone, 0, {}, true},
    {"process killed 2 s after a partition of a minute", Fault::kKillAfterHeal, 0, {}},
    {"process stopped for 4 s", Fault::kProcessStopped, 0, Duration::Seconds(4)},
    {"process killed and back after 0.3 s", Fault::kRestarted, 0, Duration::Millis(300)},
    {"process killed and back after 2 s", Fault::kRestarted, 0, Duration::Seconds(2)},
    {"streams to one that runs are refused, 10 % loss", Fault::kRefusedThoughItRuns, 10, {}},
    {"split in halves", Fault::kSplitInHalves, 0, {}},
    {"split in thirds", Fault::kSplitInThirds, 0, {}},
    {.name = "split in thirds right after a partition has healed",
     .fault = Fault::kSplitInThirds,
     .after_heal = Duration()},
    {.name = "split in thirds 5 s after a partition has healed",
     .fault = Fault::kSplitInThirds,
     .after_heal = Duration::Seconds(5)},
    {.name = "2 members split off", .fault = Fault::kMinorityCutOff, .minority = 2},
    {.name = "3 members split off", .fault = Fault::kMinorityCutOff, .minority = 3},
    {.name = "5 members split off", .fault = Fault::kMinorityCutOff, .minority = 5},
    {.name = "20 members split off", .fault = Fault::kMinorityCutOff, .minority = 20},
    {.name = "5 members split off, on the large side",
     .fault = Fault::kMinorityCutOff,
     .minority = 5,
     .awaits_minority = false},
    {.name = "3 members split off, with a broken link",
     .fault = Fault::kMinorityWithBrokenLink,
     .minority = 3},
    {"inbound traffic dropped", Fault::kInboundDropped, 0, {}},
    {"inbound traffic rejected", Fault::kInboundRejected, 0, {}},
    {"UDP sends refused, slow streams", Fault::kUdpSendsRefused, 0, {}},
    {"outbound UDP dropped, slow streams", Fault::kUdpOutboundDropped, 0, {}},
    {"inbound UDP dropped, slow streams", Fault::kUdpInboundDropped, 0, {}},
    {"all UDP dropped, slow streams", Fault::kUdpDropped, 0, {}},
    {"receives from only one member", Fault::kOneInboundLink, 0, {}},
};

std::string FaultName(const FaultRow& row, uint32_t nodes, const Settings& settings,
                      uint64_t seeds) {
  return std::string(row.name) + ", n " + std::to_string(nodes) + ", " + settings.name + ", " +
         std::to_string(seeds) + " runs";
}

Figures MeasureFault(const FaultRow& row, uint32_t nodes, const Settings& settings,
                     uint64_t seeds) {
  DetectionCase what;
  what.fault = row.fault;
  what.nodes = nodes;
  what.loss_percent = row.loss_percent;
  what.away = row.away;
  what.half_former = row.half_former;
  what.minority = row.minority;
  what.awaits_minority = row.awaits_minority;
  what.after_heal = row.after_heal;
  what.seeds = seeds;
  what.protocol = settings.protocol;
  const DetectionResult result = MeasureDetection(what);
  if (result.broken > 0) std::fputs(result.report.c_str(), stderr);
  return {static_cast<uint64_t>(result.Percentile(50).millis()),
          static_cast<uint64_t>(result.Percentile(99).millis()), result.false_deaths, result.missed,
          result.broken};
}

// Formats the times as "3.05 / 3.4 s", followed by any false deaths and missed detections.
std::string Told(const Figures& figures) {
  char text[96];
  if (figures[4] > 0) return std::to_string(figures[4]) + " runs broken";
  if (figures[1] == 0) {
    std::snprintf(text, sizeof text, "%llu wrongly dead",
                  static_cast<unsigned long long>(figures[2]));
    return text;
  }
  std::snprintf(text, sizeof text, "%.2f / %.2f s", static_cast<double>(figures[0]) / 1'000,
                static_cast<double>(figures[1]) / 1'000);
  std::string told = text;
  if (figures[2] > 0) told += ", " + std::to_string(figures[2]) + " wrongly dead";
  if (figures[3] > 0) told += ", " + std::to_string(figures[3]) + " not in two minutes";
  return told;
}

// The cluster sizes at which to measure a row.
std::vector<uint32_t> SizesOf(const FaultRow& row, const Arguments& arguments) {
  if (std::string_view(row.name).find(arguments.only) == std::string_view::npos) return {};
  std::vector<uint32_t> sizes = arguments.nodes;
  std::erase_if(sizes, [&](uint32_t nodes) { return nodes <= 2 * row.minority; });
  return sizes;
}

bool ShowFaults(FigureFile& file, const Arguments& arguments) {
  std::vector<Settings> all = ChosenSettings(arguments);
  // No release behaves like plain SWIM.
  std::erase_if(all, [](const Settings& settings) { return !settings.protocol.lifeguard.nacks; });
  std::vector<Measurement> wanted;
  for (const FaultRow& row : kFaultRows) {
    for (const uint32_t nodes : SizesOf(row, arguments)) {
      for (const Settings& settings : all) {
        wanted.push_back({FaultName(row, nodes, settings, arguments.seeds),
                          [=] { return MeasureFault(row, nodes, settings, arguments.seeds); }});
      }
    }
  }
  file.Complete(wanted, arguments.threads);
  std::string header = "| what happened | members |";
  std::string rule = "|---|---|";
  for (const Settings& settings : all) {
    header += std::string(" ") + settings.name + " |";
    rule += "---|";
  }
  std::printf("%s\n%s\n", header.c_str(), rule.c_str());
  bool sound = true;
  for (const FaultRow& row : kFaultRows) {
    for (const uint32_t nodes : SizesOf(row, arguments)) {
      std::printf("| %s | %u |", row.name, nodes);
      for (const Settings& settings : all) {
        const Figures& figures = *file.Find(FaultName(row, nodes, settings, arguments.seeds));
        sound = sound && figures[4] == 0;
        std::printf(" %s |", Told(figures).c_str());
      }
      std::puts("");
    }
  }
  return sound;
}

// ---- the papers' experiments --------------------------------------------------------------------

Figures FiguresOf(const AnomalyResult& result) {
  std::fputs(result.broken.c_str(), stderr);
  return {result.false_deaths, result.at_the_well, result.ill_deaths, result.ill_returns,
          result.broken.empty() ? 0u : 1u};
}

struct Grid {
  uint32_t nodes = 128;
  std::vector<uint32_t> ill = {1, 4, 8, 12, 16, 20, 24, 28, 32};
  std::vector<int64_t> blocked_ms = {128, 512, 2'048, 8'192, 16'384, 32'768};
  std::vector<int64_t> free_ms = {1, 4, 16, 64, 256, 1'024, 4'096, 16'384};
  uint64_t repeats = 10;

  static Grid Part() {
    Grid grid;
    grid.ill = {4, 16, 32};
    grid.blocked_ms = {2'048, 8'192, 32'768};
    grid.free_ms = {64, 1'024, 16'384};
    grid.repeats = 1;
    return grid;
  }
};

bool ShowLifeguard(FigureFile& file, const Arguments& arguments) {
  const Grid grid = arguments.whole ? Grid() : Grid::Part();
  std::vector<Measurement> wanted;
  // Keyed by settings and number of faulty members.
  std::map<std::pair<std::string, uint32_t>, std::vector<std::string>> parts;
  for (const Settings& settings : ChosenSettings(arguments)) {
    for (const uint32_t ill : grid.ill) {
      for (const int64_t blocked : grid.blocked_ms) {
        for (const int64_t free : grid.free_ms) {
          for (uint64_t seed = 1; seed <= grid.repeats; ++seed) {
            const BlockedMembers what{.nodes = grid.nodes,
                                      .ill = ill,
                                      .blocked = Duration::Millis(blocked),
                                      .free = Duration::Millis(free),
                                      .seed = seed,
                                      .protocol = settings.protocol};
            std::string name = std::string("lifeguard, ") + settings.name + ", " +
                               std::to_string(ill) + " blocked for " + std::to_string(blocked) +
                               " ms, free for " + std::to_string(free) + " ms, run " +
                               std::to_string(seed);
            parts[{settings.name, ill}].push_back(name);
            wanted.push_back({std::move(name), [=] { return FiguresOf(MeasureBlocked(what)); }});
          }
        }
      }
    }
  }
  file.Complete(wanted, arguments.threads);
  std::printf("\n%u members, %zu × %zu × %zu cells of the paper's grid, %llu runs each.\n\n",
              grid.nodes, grid.ill.size(), grid.blocked_ms.size(), grid.free_ms.size(),
              static_cast<unsigned long long>(grid.repeats));
  std::puts("| settings | members blocked | healthy ones called dead | … by healthy ones |");
  std::puts("|---|---|---|---|");
  bool sound = true;
  for (const Settings& settings : ChosenSettings(arguments)) {
    uint64_t all = 0, all_by_well = 0;
    for (const uint32_t ill : grid.ill) {
      uint64_t deaths = 0, by_well = 0;
      for (const std::string& name : parts[{settings.name, ill}]) {
        const Figures& figures = *file.Find(name);
        deaths += figures[0];
        by_well += figures[1];
        sound = sound && figures[4] == 0;
      }
      std::printf("| %s | %u | %llu | %llu |\n", settings.name, ill,
                  static_cast<unsigned long long>(deaths),
                  static_cast<unsigned long long>(by_well));
      all += deaths;
      all_by_well += by_well;
    }
    std::printf("| %s | all | %llu | %llu |\n", settings.name, static_cast<unsigned long long>(all),
                static_cast<unsigned long long>(all_by_well));
  }
  return sound;
}

bool ShowRapid(FigureFile& file, const Arguments& arguments) {
  const uint32_t nodes = arguments.whole ? 1'000 : 200;
  const uint32_t ill = nodes / 100;
  struct Row {
    const char* name;
    uint32_t lost_percent;
  };
  constexpr Row kRows[] = {{"hear nothing for 20 of 40 s", 0},
                           {"80 % of what they send is lost", 80}};
  const auto name_of = [&](const Row& row, const Settings& settings) {
    return std::string("rapid, ") + row.name + ", n " + std::to_string(nodes) + ", " +
           settings.name;
  };
  std::vector<Measurement> wanted;
  for (const Row& row : kRows) {
    for (const Settings& settings : ChosenSettings(arguments)) {
      const DeafMembers what{.nodes = nodes,
                             .ill = ill,
                             .lost_percent = row.lost_percent,
                             .protocol = settings.protocol};
      wanted.push_back({name_of(row, settings), [=] { return FiguresOf(MeasureDeaf(what)); }});
    }
  }
  file.Complete(wanted, arguments.threads);
  std::printf(
      "\n%u of %u members; deaths and returns for each pair of an ill and a healthy one.\n\n", ill,
      nodes);
  std::puts("| what is wrong with them | settings | healthy ones called dead | deaths | returns |");
  std::puts("|---|---|---|---|---|");
  const double pairs = static_cast<double>(ill) * (nodes - ill);
  bool sound = true;
  for (const Row& row : kRows) {
    for (const Settings& settings : ChosenSettings(arguments)) {
      const Figures& figures = *file.Find(name_of(row, settings));
      sound = sound && figures[4] == 0;
      std::printf("| %s | %s | %llu | %.2f | %.2f |\n", row.name, settings.name,
                  static_cast<unsigned long long>(figures[0]),
                  static_cast<double>(figures[2]) / pairs, static_cast<double>(figures[3]) / pairs);
    }
  }
  return sound;
}

}  // namespace
}  // namespace sotto::sim

int main(int argc, char** argv) {
  sotto::sim::Arguments arguments;
  std::vector<std::string> parts;
  std::string results;
  CLI::App app("Measures detection in virtual time, and prints tables.");
  app.add_option("parts", parts, "faults, lifeguard, rapid; by default all of them")
      ->check(CLI::IsMember({"faults", "lifeguard", "rapid"}));
  app.add_flag("--whole", arguments.whole, "the whole grid, and 1000 members: many hours");
  app.add_option("--results", results, "keep figures here, and go on from those that it has");
  app.add_option("--threads", arguments.threads)->check(CLI::Range(1, 256));
  app.add_option("--seeds", arguments.seeds, "runs of each fault")->check(CLI::Range(1, 100'000));
  app.add_option("--nodes", arguments.nodes, "sizes for the faults")
      ->delimiter(',')
      ->check(CLI::Range(2, 10'000));
  app.add_option("--settings", arguments.settings, "the settings to compare; by default all")
      ->delimiter(',')
      ->check(CLI::IsMember({"now", "fast", "first release", "plain SWIM"}));
  app.add_option("--only", arguments.only, "measure only the faults whose name contains this text");
  try {
    app.parse(argc, argv);
  } catch (const CLI::ParseError& error) {
    return app.exit(error) == 0 ? 0 : 2;
  }
  const auto wants = [&](const char* part) {
    return parts.empty() || std::find(parts.begin(), parts.end(), part) != parts.end();
  };
  sotto::sim::FigureFile file(results);
  bool sound = true;
  if (wants("faults")) sound = ShowFaults(file, arguments) && sound;
  if (wants("lifeguard")) sound = ShowLifeguard(file, arguments) && sound;
  if (wants("rapid")) sound = ShowRapid(file, arguments) && sound;
  return sound ? 0 : 1;
}
