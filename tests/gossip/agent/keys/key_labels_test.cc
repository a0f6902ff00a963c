#include "gossip/agent/keys/revocation/key_labels.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <limits>
#include <string>

#include "gossip/agent/keys/keyring/key_lineage.h"
#include "store/tables/key_table.h"

namespace sotto {
namespace {

constexpr int64_t kLabelTimeMs = 1'800'000'000'000;
constexpr KeyId kFirstKey{1}, kSecondKey{2};

KekRef NewLabelSecret() { return HandOverSecret(*DrawClusterKey("edge", 1).value()).value(); }

KeyLabels AfterAnEvictionAndALeak() {
  KeyLabels labels;
  labels.SetEvictions(7);
  labels.AddLeak(kLabelTimeMs, 1);
  labels.keys[kFirstKey] = labels.keys[kSecondKey] = labels.FreshLabel();
  return labels;
}

TEST(KeyLabels, ALabelForAnEvictionThatIsNotYetKnownIsWorthless) {
  KeyLabels own;
  own.Merge(AfterAnEvictionAndALeak(), kLabelTimeMs);
  own.SetEvictions(7);
  EXPECT_EQ(own.Judge(kFirstKey), KeyMark::kExposed);
  own.Merge(AfterAnEvictionAndALeak(), kLabelTimeMs);
  EXPECT_EQ(own.Judge(kFirstKey), KeyMark::kNone);
}

TEST(KeyLabels, AnotherKeyWithTheSameFingerprintGetsNoLabel) {
  LabelSecrets secrets = {{kFirstKey, NewLabelSecret()}, {kSecondKey, NewLabelSecret()}};
  const std::string bytes = EncodeLabels(AfterAnEvictionAndALeak(), secrets);
  secrets[kSecondKey] = NewLabelSecret();
  EXPECT_EQ(VerifyLabels(bytes, secrets).Judge(kFirstKey), KeyMark::kNone);
  EXPECT_EQ(VerifyLabels(bytes, secrets).Judge(kSecondKey), KeyMark::kLeaked);
}

TEST(KeyLabels, NoChangedByteYieldsOtherLabels) {
  const KeyLabels labels = AfterAnEvictionAndALeak().For({kFirstKey});
  const LabelSecrets secrets = {{kFirstKey, NewLabelSecret()}};
  const std::string bytes = EncodeLabels(labels, secrets);
  ASSERT_EQ(VerifyLabels(bytes, secrets), labels);
  for (size_t i = 0; i < bytes.size(); ++i) {
    std::string changed = bytes;
    changed[i] = static_cast<char>(changed[i] ^ 1);
    const KeyLabels read = VerifyLabels(changed, secrets);
    EXPECT_TRUE(read == labels || read == KeyLabels()) << i;
  }
}

TEST(KeyLabels, ManyOpenOrdersDoNotDisplaceAClosedOne) {
  KeyLabels labels;
  labels.leaks[labels.AddLeak(kLabelTimeMs, 0)] = true;
  for (uint64_t i = 1; i < 30; ++i) labels.AddLeak(kLabelTimeMs, i);
  EXPECT_EQ(labels.leaks.size(), KeyLabels::kLeaksMax);
  EXPECT_EQ(labels.Judge(kFirstKey), KeyMark::kDestroyed);
}

TEST(KeyLabels, ANewOrderCountsDespiteAWrongClockAndInventedSerials) {
  KeyLabels own, invented;
  for (uint64_t i = 0; i < KeyLabels::kLeaksMax; ++i) {
    invented.leaks[{std::numeric_limits<uint64_t>::max(), i}] = true;
    own.AddLeak(kLabelTimeMs, i);
  }
  EXPECT_FALSE(own.Merge(invented, kLabelTimeMs));
  own.keys[kFirstKey] = own.FreshLabel();
  own.AddLeak(/*now_ms=*/0, 0);
  EXPECT_EQ(own.Judge(kFirstKey), KeyMark::kLeaked);
}

}  // namespace
}  // namespace sotto
