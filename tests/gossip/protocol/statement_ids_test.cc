#include "gossip/protocol/statement_ids.h"

#include <gtest/gtest.h>

#include <memory>
#include <string_view>
#include <vector>

#include "gossip/testing/fake_signer.h"

namespace sotto {
namespace {

using Ids = std::vector<uint64_t>;

StatementRef WithId(uint64_t id, uint64_t lamport) {
  auto made = std::make_shared<Statement>(*testing::FakeSaid(
      testing::MakeFakeProcess("a"), SaidEvent{"deploy", "", lamport}, Incarnation::Of(1, 0)));
  for (size_t i = 0; i < 8; ++i) made->hash.bytes[i] = static_cast<uint8_t>(id >> (56 - 8 * i));
  return made;
}

TEST(StatementIds, CompareFindsWhatEachSideLacks) {
  const StatementRef one = WithId(1, 1), two = WithId(2, 2), three = WithId(3, 3);
  const StatementDifference difference =
      Compare(std::vector{two, one}, IdsOf(std::vector{three, two}));
  EXPECT_EQ(difference.lacking, std::vector{one});
  EXPECT_EQ(difference.wanted, Ids{3});
}

// A reply with more rows than were requested is rejected entirely, so each row must be counted.
TEST(StatementIds, ASharedIdIsRequestedOncePerStatement) {
  const StatementRef first = WithId(7, 1), second = WithId(7, 2), other = WithId(8, 3);
  const std::vector<StatementRef> theirs = {first, other, second};
  for (const std::vector<StatementRef>& ours :
       {std::vector<StatementRef>{}, {first}, {other}, {second, other}, {first, second}}) {
    const StatementDifference difference = Compare(ours, IdsOf(theirs));
    EXPECT_EQ(Pick(theirs, difference.wanted).size(), difference.wanted.size());
  }
}

}  // namespace
}  // namespace sotto
