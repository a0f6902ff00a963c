// Tests the lookup of rows by name, number and boot id after any sequence of changes.
#include "gossip/protocol/membership/member_table.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <map>
#include <string>

#include "gossip/protocol/membership/on_demand.h"
#include "gossip/protocol/rng.h"

namespace sotto {
namespace {

constexpr size_t kAccusers = 5;

BootId BootOf(uint64_t number) {
  BootId id;
  for (size_t i = 0; i < id.bytes.size(); ++i) id.bytes[i] = static_cast<uint8_t>(number >> i * 8);
  return id;
}

TEST(MemberTable, LookupsStayCorrectAfterRandomChanges) {
  // Boot ids with the same ending make the longest hash chains, so many rows share few endings.
  Rng rng(7);
  MemberTable table(kAccusers);
  std::map<std::string, uint64_t> boots;
  for (int step = 0; step < 20'000; ++step) {
    const std::string name = "node-" + std::to_string(rng.Below(300));
    MemberEntry* member = table.Find(name);
    ASSERT_EQ(member != nullptr, boots.contains(name));
    const uint64_t boot = rng.Below(40) << 32 | static_cast<uint64_t>(step);
    if (!member) {
      MemberEntry& added = table.Add(name);
      table.SetBoot(added, BootOf(boot));
      boots[name] = boot;
    } else if (rng.Chance(1, 2)) {
      table.SetBoot(*member, BootOf(boot));
      boots[name] = boot;
    } else {
      const uint32_t number = member->number;
      table.Remove(*member);
      EXPECT_EQ(table.Find(number), nullptr);
      EXPECT_EQ(table.Find(BootOf(boots[name])), nullptr);
      boots.erase(name);
    }
    if (step % 100 != 0) continue;
    ASSERT_EQ(table.size(), boots.size());
    auto expected = boots.begin();
    for (const auto& row : table.rows()) {
      ASSERT_EQ(row->name, expected->first) << "sorted by name";
      EXPECT_EQ(table.Find(row->name), row.get());
      EXPECT_EQ(table.Find(row->number), row.get());
      EXPECT_EQ(table.Find(BootOf(expected->second)), row.get());
      ++expected;
    }
  }
}

TEST(MemberTable, NeverReusesANumber) {
  MemberTable table(kAccusers);
  const uint32_t first = table.Add("a").number;
  table.Remove(*table.Find("a"));
  EXPECT_NE(table.Add("a").number, first);
  EXPECT_EQ(table.Find(first), nullptr);
}

TEST(MemberTable, ADuplicateBootIdStaysWithItsFirstOwner) {
  MemberTable table(kAccusers);
  MemberEntry& first = table.Add("a");
  MemberEntry& second = table.Add("b");
  table.SetBoot(first, BootOf(0));
  table.SetBoot(second, BootOf(0));
  EXPECT_EQ(table.Find(BootOf(0)), &first);
  table.Remove(second);
  EXPECT_EQ(table.Find(BootOf(0)), &first);
  table.ForgetBoot(first);
  EXPECT_EQ(table.Find(BootOf(0)), nullptr);
}

TEST(OnDemand, HasTheDefaultValueUntilEdited) {
  struct Part {
    int number = 3;
  };
  OnDemand<Part> part;
  EXPECT_EQ(part->number, 3);
  part.Edit().number = 4;
  EXPECT_EQ(part->number, 4);
  part.Reset();
  EXPECT_EQ(part->number, 3);
}

}  // namespace
}  // namespace sotto
