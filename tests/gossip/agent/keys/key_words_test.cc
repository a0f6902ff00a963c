// Tests the formats that carry the rotation policy and a key's provenance.
#include <gtest/gtest.h>

#include <string>

#include "gossip/agent/keys/exchange/key_query.h"
#include "gossip/agent/keys/keyring/local_keyring.h"
#include "store/tables/key_provenance.h"

namespace sotto {
namespace {

TEST(KeyWords, AFullAnswerKeepsItsPolicyAndPrefersDownHostsToARelayedReport) {
  KeyClaim claim{.held = 1,
                 .sealing = 1,
                 .down = {"row"},
                 .orders_digest = 5,
                 .has_schedule = false,
                 .is_row_shared = true,
                 .shared_row_host = "gw-1"};
  EXPECT_TRUE(
      FormatKeyClaim(claim).ends_with(" orders=5 schedule=off row=shared row shared=gw-1:0"));
  EXPECT_EQ(ParseKeyClaim(FormatKeyClaim(claim)).value().down, claim.down);
  claim.down.assign(500, "n");
  const KeyClaim full = ParseKeyClaim(FormatKeyClaim(claim)).value();
  EXPECT_EQ(full.has_schedule, false);
  EXPECT_EQ(full.is_row_shared, true);
  EXPECT_EQ(full.shared_row_host, "");
}

TEST(KeyWords, AMalformedRetentionIsIgnoredAndAHugeOneIsLimited) {
  for (const std::string value : {"", "5", "9f3c-21aa", "9f3c-21aa:-1", "9f3c-21aa:x", "x:5"}) {
    EXPECT_FALSE(DecodeKeyQuery("0 retire=" + value).retention.has_value()) << value;
  }
  EXPECT_EQ(DecodeKeyQuery("0 retire=9f3c-21aa:9223372036854775807").retention.value().left_ms,
            KeyRetention::kLeftMaxMs);
}

TEST(KeyWords, AProvenanceCountsTheHostsThatDoNotFit) {
  KeyProvenance made{KeyProvenance::kLeak, "007", "uid 0", 1'000, {"gw-3"}};
  EXPECT_EQ(DecodeProvenance(EncodeProvenance(made)), made);
  made.lock_out.assign(50, std::string(128, 'n'));
  const KeyProvenance cut = DecodeProvenance(EncodeProvenance(made)).value();
  EXPECT_FALSE(cut.lock_out.empty());
  EXPECT_EQ(cut.lock_out.size() + cut.lock_out_omitted, 50u);
}

TEST(KeyWords, AMalformedProvenanceIsUnknown) {
  for (const KeyProvenance& made :
       {KeyProvenance(), {"sql", "a\nb"}, {"sql", "a", "\xff"}, {"sql", "a", "", -1}}) {
    EXPECT_FALSE(DecodeProvenance(EncodeProvenance(made)).has_value());
  }
  EXPECT_FALSE(DecodeProvenance("\xff\xff").has_value());
}

}  // namespace
}  // namespace sotto
