// Tests the bookkeeping of this node's own probes and of the pings that it relays for others.
#include "gossip/protocol/detector/probes.h"

#include <cstdint>
#include <optional>
#include <vector>

#include "gossip/protocol/detector/relays.h"
#include "gtest/gtest.h"

namespace sotto {
namespace {

const Instant kStart = Instant() + Duration::Hours(2);

TEST(Probes, AProbeWithAFailedSendIsVoidUnlessAllRelaysNack) {
  Probes probes;
  probes.Open(1, {.member = 5, .started = kStart});
  probes.Open(2, {.member = 6, .started = kStart});
  EXPECT_EQ(probes.NoteRefused(5), std::vector<uint64_t>{1});
  Probe& probe = *probes.Find(1);
  EXPECT_TRUE(probe.IsVoid());
  probe.indirect = true;
  probe.relays = {{.relay = 6}, {.relay = 7}};
  EXPECT_TRUE(probe.IsVoid());
  for (Probe::Asked& asked : probe.relays) asked.nacked = true;
  EXPECT_FALSE(probe.IsVoid());
  EXPECT_TRUE(probes.NoteRefused(5).empty()) << "others are asked already";
}

TEST(Probes, AProbeIsBlockedLocallyOnlyIfSendsToAllRelaysFailToo) {
  Probes probes;
  probes.Open(1, {.member = 5, .started = kStart});
  probes.NoteRefused(5);
  Probe& probe = *probes.Find(1);
  probe.indirect = true;
  probe.relays = {{.relay = 6}, {.relay = 7}};
  probes.NoteRefused(6);
  EXPECT_FALSE(probes.IsAnySwallowed());
  probes.NoteRefused(7);
  EXPECT_TRUE(probes.IsAnySwallowed());
  probe.is_check = true;
  EXPECT_FALSE(probes.IsAnySwallowed());
}

TEST(Probes, AreFoundByStartTimeAndByUnansweredMember) {
  Probes probes;
  probes.Open(1, {.member = 5, .started = kStart});
  probes.Open(2, {.member = 5, .started = kStart + Duration::Seconds(1), .indirect = true});
  EXPECT_EQ(probes.BegunUntil(kStart), std::vector<uint64_t>{1});
  EXPECT_EQ(probes.Unanswered(5), std::vector<uint64_t>{2});
  EXPECT_TRUE(probes.Take(1).has_value());
  EXPECT_FALSE(probes.Take(1).has_value());
  EXPECT_EQ(probes.Find(1), nullptr);
}

TEST(Relays, AreLimitedPerProberAndInTotal) {
  Relays relays;
  uint64_t nonce = 0;
  while (!relays.IsFull(1)) {
    ++nonce;
    relays.Open(nonce, {.prober = 1, .target = 2, .nonce = nonce});
  }
  EXPECT_EQ(nonce, Relays::kOfProberMax);
  EXPECT_FALSE(relays.IsFull(3));
  ASSERT_TRUE(relays.Take(1).has_value());
  EXPECT_FALSE(relays.IsFull(1));
  for (uint32_t prober = 10; !relays.IsFull(prober); ++prober) {
    while (!relays.IsFull(prober)) relays.Open(++nonce, {.prober = prober});
  }
  EXPECT_EQ(relays.Nonces().size(), Relays::kMax);
}

}  // namespace
}  // namespace sotto
