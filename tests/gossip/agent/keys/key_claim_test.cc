// The text of a member's report about its keys.
#include "gossip/agent/keys/keyring/key_claim.h"

#include <gtest/gtest.h>

#include <random>
#include <string>

#include "sotto/key_courier.h"
#include "tests/support/seeds.h"

namespace sotto {
namespace {

// It is short enough that the text omits nothing.
KeyClaim RandomClaim(uint64_t seed) {
  std::mt19937_64 random(seed);
  const auto coin = [&] { return random() % 2 == 0; };
  const auto number = [&] { return coin() ? random() : random() % 3; };
  const auto host = [&] { return "gw-" + std::to_string(random() % 1000); };
  KeyClaim claim;
  claim.held = number();
  claim.sealing = number();
  claim.held_id = KeyId{static_cast<uint32_t>(number())};
  claim.sealing_id = KeyId{static_cast<uint32_t>(number())};
  if (coin()) claim.trouble = "KEK_MISSING";
  claim.keks.resize(random() % 4);
  for (KekId& kek : claim.keks) {
    for (uint8_t& byte : kek.bytes) byte = static_cast<uint8_t>(random());
  }
  claim.key_drops = number();
  claim.takes_keys = coin();
  claim.leak_digest = number();
  claim.stale_keys = number();
  claim.is_exposed = coin();
  claim.down.resize(random() % 6);
  for (std::string& name : claim.down) name = host();
  claim.orders_digest = number();
  if (coin()) claim.has_schedule = coin();
  if (coin()) claim.is_row_shared = coin();
  if (coin()) {
    claim.shared_row_host = host();
    claim.shared_row_age_s = static_cast<uint32_t>(number());
  }
  return claim;
}

TEST(KeyClaimTest, SurvivesItsText) {
  EXPECT_TRUE(ParseKeyClaim(FormatKeyClaim(KeyClaim())) == KeyClaim());
  const SeedRange seeds = SeedsFromEnvironment(500);
  for (uint64_t seed = seeds.first; seed < seeds.end(); ++seed) {
    const KeyClaim claim = RandomClaim(seed);
    const std::string text = FormatKeyClaim(claim);
    ASSERT_TRUE(ParseKeyClaim(text) == claim) << "SIM_SEED=" << seed << ": " << text;
  }
}

TEST(KeyClaimTest, TheLongestOneFits) {
  KeyClaim claim;
  claim.held = claim.sealing = claim.key_drops = ~uint64_t{0};
  claim.trouble = std::string(48, 'T');
  claim.keks.assign(33, KekId());  // one more than is told
  const std::string text = FormatKeyClaim(claim);
  EXPECT_LE(text.size(), kKeyClaimBytesMax);
  const auto back = ParseKeyClaim(text);
  ASSERT_TRUE(back.has_value()) << text;
  EXPECT_EQ(back->keks.size(), 32u);
}

TEST(KeyClaimTest, NothingElseIsOne) {
  const std::string start = "keys1 1:00000001 1:00000001 0 - -", rest = " takes 1 0 -";
  EXPECT_TRUE(ParseKeyClaim(start + rest).has_value());
  EXPECT_TRUE(ParseKeyClaim(start + " takes").value().takes_keys);
  EXPECT_FALSE(ParseKeyClaim(start).has_value());
  EXPECT_FALSE(ParseKeyClaim("").has_value());
  for (const std::string& text :
       {std::string("keys1"), std::string("keys2 1:00000001 1:00000001 0 - -"),
        std::string("keys1 1 1:00000001 0 - -"), std::string("keys1 x:00000001 1:00000001 0 - -"),
        std::string("keys1 1:0000001 1:00000001 0 - -"),
        std::string("keys1 1:00000001 1:00000001 -1 - -"),
        std::string("keys1 1:00000001 1:00000001 0 lower -"),
        std::string("keys1 1:00000001 1:00000001 0 - kek"),
        std::string("keys1 99999999999999999999:00000001 1:00000001 0 - -"),
        "keys1 1:00000001 1:00000001 0 " + std::string(600, 'A') + " -"}) {
    EXPECT_FALSE(ParseKeyClaim(text + rest).has_value()) << text;
  }
}

}  // namespace
}  // namespace sotto
