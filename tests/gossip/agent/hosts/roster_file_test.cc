// The text of the file `roster`.
#include "gossip/agent/hosts/roster_file.h"

#include <gtest/gtest.h>

#include <random>
#include <string>

#include "absl/strings/str_cat.h"
#include "sotto/endpoint_text.h"
#include "tests/support/seeds.h"

namespace sotto {
namespace {

RosterFile RandomRosterFile(std::mt19937_64& random) {
  const auto coin = [&] { return random() % 2 == 0; };
  const auto time = [&] { return coin() ? 0 : static_cast<int64_t>(random() >> 2); };
  const auto name = [&] { return absl::StrCat("host-", random() % 20); };
  RosterFile file;
  for (uint64_t i = random() % 10; i > 0; --i) {
    RosterFile::Host& host = file.hosts[name()];
    host = {.state = static_cast<RosterFile::State>(random() % 3),
            .is_unverified = coin(),
            .absent_ms = time(),
            .readmitted_ms = time(),
            .boot = static_cast<uint32_t>(random()),
            .is_ephemeral = coin(),
            .was_declared_dead = coin(),
            .is_live = coin(),
            .database = coin() ? std::optional(random()) : std::nullopt,
            .returned_unix_ms = time(),
            .is_unreported = coin(),
            .needs_key = coin(),
            .died_unix_ms = time()};
    if (coin()) host.left_from.push_back(*ParseEndpoint("10.0.0.1:7950"));
    if (coin()) host.left_from.push_back(*ParseEndpoint("[2001:db8::1]:1"));
    if (coin()) file.tombstones[name()] = {static_cast<uint32_t>(random()), time(), time()};
    if (coin()) file.newcomers[name()] = {time(), coin() ? "" : absl::StrCat(random())};
  }
  return file;
}

TEST(RosterFileTest, ParsesWhatItFormats) {
  const SeedRange seeds = SeedsFromEnvironment(200);
  for (uint64_t seed = seeds.first; seed < seeds.end(); ++seed) {
    std::mt19937_64 random(seed);
    const RosterFile file = RandomRosterFile(random);
    ASSERT_EQ(ParseRoster(FormatRoster(file)), file) << "seed " << seed;
  }
}

TEST(RosterFileTest, ReadsOlderLinesAndSkipsWhatItDoesNotKnow) {
  const RosterFile file = ParseRoster(
      "a 0 2 600000 0 3 live boot=4 database=7 future=1\n"
      "b 9 1 0 0 1\n"
      "bad/name 0 1 0 0 1\n"
      "c forgotten 2 0 5\n");
  EXPECT_EQ(FormatRoster(file), "a 0 1 600000 0 4 live database=7\nc forgotten 2 0 5\n");
}

}  // namespace
}  // namespace sotto
