// The generator against its reference, and what depends on it: shuffles, the probe order,
// back-offs.
#include "gossip/protocol/rng.h"

#include <algorithm>
#include <map>
#include <numeric>
#include <set>
#include <vector>

#include "gossip/protocol/detector/probe_order.h"
#include "gossip/protocol/sync/retry_list.h"
#include "gossip/testing/fake_signer.h"
#include "gtest/gtest.h"

namespace sotto {
namespace {

// splitmix64 and xoshiro256**, written anew from the paper: an oracle independent of rng.cc.
struct Reference {
  explicit Reference(uint64_t seed) {
    for (uint64_t& word : s) {
      seed += 0x9e3779b97f4a7c15;
      uint64_t z = seed;
      z = (z ^ z >> 30) * 0xbf58476d1ce4e5b9;
      z = (z ^ z >> 27) * 0x94d049bb133111eb;
      word = z ^ z >> 31;
    }
  }
  uint64_t Next() {
    const auto rotl = [](uint64_t x, int k) { return x << k | x >> (64 - k); };
    const uint64_t result = rotl(s[1] * 5, 7) * 9;
    const uint64_t t = s[1] << 17;
    s[2] ^= s[0];
    s[3] ^= s[1];
    s[1] ^= s[2];
    s[0] ^= s[3];
    s[2] ^= t;
    s[3] = rotl(s[3], 45);
    return result;
  }
  uint64_t s[4];
};

TEST(Rng, FollowsTheReferenceForEverySeed) {
  for (const uint64_t seed : {uint64_t{0}, uint64_t{1}, uint64_t{42}, UINT64_MAX}) {
    Rng rng(seed);
    Reference reference(seed);
    for (int i = 0; i < 1'000; ++i) ASSERT_EQ(rng.Next(), reference.Next()) << seed;
  }
  // splitmix64's published first output for seed 0 anchors both.
  EXPECT_EQ(Reference(0).s[0], 0xe220a8397b1dcdafu);
}

TEST(Rng, BelowIsUniformAndStaysBelow) {
  Rng rng(3);
  for (const uint64_t bound :
       {uint64_t{1}, uint64_t{2}, uint64_t{7}, uint64_t{1} << 63, UINT64_MAX}) {
    for (int i = 0; i < 1'000; ++i) ASSERT_LT(rng.Below(bound), bound);
  }
  std::vector<int> counts(7);
  for (int i = 0; i < 70'000; ++i) ++counts[rng.Below(7)];
  for (const int count : counts) EXPECT_NEAR(count, 10'000, 500);
}

TEST(Rng, BetweenReachesBothEnds) {
  Rng rng(4);
  std::set<int64_t> seen;
  for (int i = 0; i < 200; ++i) {
    seen.insert(rng.Between(Duration::Nanos(-1), Duration::Nanos(2)).nanos());
  }
  EXPECT_EQ(seen, (std::set<int64_t>{-1, 0, 1, 2}));
}

TEST(Rng, ForksAreIndependentAndRepeatable) {
  Rng a(9), b(9);
  Rng fork_a = a.Fork(), fork_b = b.Fork();
  EXPECT_EQ(fork_a.Next(), fork_b.Next());
  EXPECT_NE(fork_a.Next(), a.Next());
}

TEST(Rng, ShuffleGivesEveryOrder) {
  Rng rng(5);
  std::map<std::vector<int>, int> seen;
  for (int i = 0; i < 6'000; ++i) {
    std::vector<int> items = {1, 2, 3};
    rng.Shuffle(std::span<int>(items));
    ++seen[items];
  }
  ASSERT_EQ(seen.size(), 6u);
  for (const auto& [order, count] : seen) EXPECT_NEAR(count, 1'000, 150);
}

TEST(ProbeOrder, VisitsEverybodyOnceARound) {
  Rng rng(6);
  ProbeOrder order;
  EXPECT_EQ(order.Next(rng), std::nullopt);
  for (uint32_t i = 0; i < 10; ++i) order.Insert(i, rng);
  std::set<uint32_t> rest;
  while (rest.size() < 10) rest.insert(*order.Next(rng));  // ends the round that insertion broke up
  std::vector<std::vector<uint32_t>> rounds(3);
  for (auto& round : rounds) {
    for (int i = 0; i < 10; ++i) round.push_back(*order.Next(rng));
  }
  // Two probes of one member are at most two rounds apart.
  std::map<uint32_t, size_t> last;
  std::vector<uint32_t> all;
  for (const auto& round : rounds) all.insert(all.end(), round.begin(), round.end());
  for (size_t i = 0; i < all.size(); ++i) {
    if (last.contains(all[i])) {
      EXPECT_LT(i - last[all[i]], 20u);
    }
    last[all[i]] = i;
  }
  EXPECT_EQ(last.size(), 10u);
  EXPECT_NE(rounds[0], rounds[1]);
}

TEST(ProbeOrder, RemovalAndInsertionDisturbNobodyElse) {
  Rng rng(8);
  ProbeOrder order;
  for (uint32_t i = 0; i < 6; ++i) order.Insert(i, rng);
  while (order.Next(rng) != 5u) {
  }
  // A fresh round begins somewhere; take two of it, remove one seen and one unseen.
  std::vector<uint32_t> seen;
  std::set<uint32_t> unique;
  while (unique.size() < 6) {
    const uint32_t m = *order.Next(rng);
    if (!unique.insert(m).second) continue;
    seen.push_back(m);
  }
  order.Remove(seen[0]);
  order.Remove(77);  // unknown
  std::map<uint32_t, int> counts;
  for (int i = 0; i < 50; ++i) ++counts[*order.Next(rng)];
  EXPECT_EQ(counts.size(), 5u);
  EXPECT_EQ(counts.count(seen[0]), 0u);
  for (const auto& [member, count] : counts) EXPECT_NEAR(count, 10, 1);
}

TEST(RetryList, BacksOffWithJitterUpToTheBound) {
  Rng rng(10);
  for (int attempts = 0; attempts < 80; ++attempts) {
    const Duration full = std::min(Duration::Seconds(30),
                                   Duration::Seconds(1) * (int64_t{1} << std::min(attempts, 10)));
    const Duration wait =
        JitteredBackOff(Duration::Seconds(1), Duration::Seconds(30), attempts, rng);
    EXPECT_GE(wait, full / 2) << attempts;
    EXPECT_LE(wait, full) << attempts;
  }
}

TEST(RetryList, ServesTheLongestOverdueAndComesBackForEver) {
  Rng rng(11);
  RetryList list(Duration::Seconds(1), Duration::Seconds(30));
  Instant now = Instant::FromNanos(1);
  const StatementRef to = testing::FakeAlive(testing::MakeFakeProcess("a"), Incarnation::Of(1, 0));
  list.Add(now, "a", to, rng);
  list.Add(now, "b", to, rng);
  list.Add(now, "a", to, rng);
  EXPECT_EQ(list.size(), 2u);
  EXPECT_FALSE(list.TakeDue(now, rng));
  std::map<std::string, int> taken;
  const Instant end = now + Duration::Minutes(30);
  while (list.NextDue() < end) {
    EXPECT_FALSE(list.TakeDue(list.NextDue() - Duration::Nanos(1), rng));
    ++taken[list.TakeDue(list.NextDue(), rng)->name];
  }
  EXPECT_GE(taken["a"], 1'800 / 30);
  EXPECT_GE(taken["b"], 1'800 / 30);
  list.ExpectAll(end, Duration::Seconds(1), rng);
  EXPECT_LE(list.NextDue(), end + Duration::Seconds(1));
  list.Remove("a");
  list.Remove("b");
  EXPECT_EQ(list.NextDue(), Instant::Never());
}

}  // namespace
}  // namespace sotto
