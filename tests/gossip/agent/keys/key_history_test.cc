// The text of the state file `key-history`.
#include "gossip/agent/keys/revocation/key_history.h"

#include <gtest/gtest.h>

#include <random>
#include <string>

#include "tests/support/seeds.h"

namespace sotto {
namespace {

KeyHistory RandomHistory(uint64_t seed) {
  std::mt19937_64 random(seed);
  const auto coin = [&] { return random() % 2 == 0; };
  const auto number = [&] { return coin() ? random() : random() % 3; };
  const auto millis = [&] { return static_cast<int64_t>(number() / 2); };
  const auto key = [&] { return KeyId{static_cast<uint32_t>(number())}; };
  const auto host = [&] { return "gw-" + std::to_string(random() % 1000); };
  KeyHistory history;
  history.labels.SetEvictions(number());
  while (coin()) {
    history.labels.leaks[history.labels.AddLeak(1'764'000'000'000, random())] = coin();
    history.labels.keys[key()] = history.labels.FreshLabel();
  }
  for (bool* flag : {&history.has_run, &history.has_own_row, &history.has_other_program,
                     &history.has_record, &history.has_lost_record}) {
    *flag = coin();
  }
  if (coin()) history.consent = {{number(), number()}, {}};
  while (history.consent && coin()) history.consent->lock_out.insert(host());
  if (coin()) history.row_key = {key(), number()};
  while (coin()) history.evicted_rows[host()] = {number(), millis(), coin()};
  while (coin()) history.shared_rows[host()] = millis();
  if (coin()) history.damage = "the roster of " + host() + " is damaged;  own-row";
  while (coin()) history.active_since[key()] = coin() ? millis() : -millis();
  while (coin()) history.marks.Raise({key(), static_cast<KeyMark>(1 + random() % 3), number()});
  return history;
}

TEST(KeyHistoryTest, SurvivesItsText) {
  const SeedRange seeds = SeedsFromEnvironment(500);
  for (uint64_t seed = seeds.first; seed < seeds.end(); ++seed) {
    const KeyHistory history = RandomHistory(seed);
    const std::string text = FormatKeyHistory(history);
    ASSERT_TRUE(ParseKeyHistory(text) == history) << "SIM_SEED=" << seed << ":\n" << text;
  }
}

TEST(KeyHistoryTest, KeepsTheReleasedText) {
  const std::string text =
      "orders 0 0\n"
      "lock-out 17 4 gw-2 gw-3\n"
      "row 9f3c-21aa 12\n"
      "evicted-row gw-4 99 1764000000000 1\n"
      "shared-row gw-5 1764000000001\n"
      "own-row\n"
      "other-program\n"
      "has-record\n"
      "lost-record\n"
      "damage the roster is missing\n"
      "active 9f3c-21aa 1764000000002\n"
      "mark 41d0-77be 3 2\n";
  EXPECT_EQ(FormatKeyHistory(ParseKeyHistory(text)), text);
  EXPECT_EQ(FormatKeyHistory({}), "");
}

TEST(KeyHistoryTest, SkipsLinesThatItCannotUse) {
  const KeyHistory history =
      ParseKeyHistory("\nlater 1 2\nactive x 1\nshared-row gw-1 -1\nlabels ?\nrow\nown-row");
  EXPECT_EQ(FormatKeyHistory(history), "own-row\n");
}

TEST(KeyHistoryTest, TheActiveKeyHasTheLatestTime) {
  EXPECT_FALSE(KeyHistory().ActiveKey());
  EXPECT_EQ(ParseKeyHistory("active 0000-0001 9\nactive 0000-0002 5\n").ActiveKey(), KeyId{1});
  EXPECT_EQ(ParseKeyHistory("active 0000-0001 5\nactive 0000-0002 5\n").ActiveKey(), KeyId{2});
}

}  // namespace
}  // namespace sotto
