#include "sotto/cluster_record.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "crypto/pki/limited_groups.h"
#include "sotto/certificate.h"
#include "sotto/coded_error.h"
#include "tests/support/test_pki.h"

namespace sotto {
namespace {

constexpr char kCluster[] = "edge-prod";

class ClusterRecordTest : public ::testing::Test {
 protected:
  std::string Line(const RecordEntry& entry) const {
    return SignRecordEntry(*ca_, kCluster, entry).value();
  }
  bool Merge(ClusterRecord* record, const std::string& text) const {
    return record->Merge(text, kCluster, std::vector{ca_->certificate()});
  }

  const TestPki pki_{kCluster};
  const CredentialsRef ca_ = pki_.Use(pki_.authority());
};

TEST_F(ClusterRecordTest, MergesInAnyOrder) {
  std::vector<std::string> lines = {Line({"token", "a", 1, "z"}), Line({"token", "a", 2, "x"}),
                                    Line({"token", "a", 2, "y"}),
                                    SignEviction(*ca_, kCluster, "gw-1", 5).value(),
                                    SignEviction(*ca_, kCluster, "gw-1", 9).value()};
  ClusterRecord all;
  ASSERT_TRUE(Merge(&all, absl::StrJoin(lines, "")));
  EXPECT_EQ(all.Find("token", "a")->value, "y");
  EXPECT_EQ(all.evictions().UntilMs("gw-1"), 9);
  std::sort(lines.begin(), lines.end());
  do {
    ClusterRecord record;
    for (const std::string& line : lines) Merge(&record, line);
    ASSERT_EQ(record.Text(), all.Text());
    ASSERT_EQ(record.Digest(), all.Digest());
  } while (std::next_permutation(lines.begin(), lines.end()));
  EXPECT_FALSE(Merge(&all, all.Text()));
  EXPECT_TRUE(all.Covers(lines.front()));
  EXPECT_FALSE(all.Covers(Line({"token", "a", 3, ""})));
  EXPECT_FALSE(all.Covers("nothing\n"));
}

TEST_F(ClusterRecordTest, RejectsForgedLines) {
  const TestPki other(kCluster);
  const RecordEntry entry{"token", "a", 1, "x"};
  const std::string good = Line(entry);
  for (const std::string& forged :
       {SignRecordEntry(*other.Use(other.authority()), kCluster, entry).value(),
        SignRecordEntry(*pki_.Node("gw-1"), kCluster, entry).value(),
        SignRecordEntry(*ca_, "other", entry).value(), absl::StrReplaceAll(good, {{" a ", " b "}}),
        absl::StrReplaceAll(good, {{" 1 ", " 2 "}}),
        absl::StrReplaceAll(good, {{"+token", "+issuer"}})}) {
    ClusterRecord record;
    EXPECT_FALSE(Merge(&record, forged)) << forged;
    EXPECT_EQ(record.Text(), "");
  }
}

TEST_F(ClusterRecordTest, AGarbledLineChangesNothingAndSparesTheNextOne) {
  const RecordEntry entry{"token", "a", 1, std::string("x \n\0", 4)};
  const std::string line = Line(entry), next = Line({"token", "b", 1, ""});
  for (size_t at = 0; at + 1 < line.size(); ++at) {
    std::string flipped = line;
    flipped[at] = static_cast<char>(flipped[at] ^ 0x11);
    for (const std::string& garbled : {flipped, line.substr(0, at) + "\n"}) {
      ClusterRecord record;
      Merge(&record, garbled + next);
      ASSERT_NE(record.Find("token", "b"), nullptr) << at;
      // Base64 has bits that carry nothing, so a few changes leave the entry intact.
      for (const RecordEntry& kept : record.Entries("token")) {
        ASSERT_TRUE(kept.subject == "b" || kept == entry) << at;
      }
    }
  }
}

TEST_F(ClusterRecordTest, RefusesToSignBeyondTheLimits) {
  for (const RecordEntry& entry : std::vector<RecordEntry>{
           {"", "a", 1, ""},
           {"Token", "a", 1, ""},
           {"token", "a b", 1, ""},
           {"token", std::string(RecordEntry::kSubjectBytesMax + 1, 'a'), 1, ""},
           {"token", "a", 0, ""},
           {"token", "a", 1, std::string(RecordEntry::kValueBytesMax + 1, 'a')}}) {
    EXPECT_EQ(ErrorCode(SignRecordEntry(*ca_, kCluster, entry).status()), "RECORD_INVALID");
  }
}

TEST_F(ClusterRecordTest, AFullKindKeepsTheHighestVersionsInAnyOrder) {
  std::vector<std::string> lines;
  for (int64_t i = 1; i <= int64_t{ClusterRecord::kEntriesPerKindMax} + 2; ++i) {
    lines.push_back(Line({"token", absl::StrCat("t", i), i, ""}));
  }
  ClusterRecord rising, falling;
  Merge(&rising, absl::StrJoin(lines, ""));
  Merge(&falling, absl::StrJoin(lines.rbegin(), lines.rend(), ""));
  EXPECT_EQ(rising.Entries("token").size(), ClusterRecord::kEntriesPerKindMax);
  EXPECT_EQ(rising.Find("token", "t2"), nullptr);
  EXPECT_EQ(rising.Text(), falling.Text());
  EXPECT_FALSE(Merge(&rising, lines.front()));
}

TEST_F(ClusterRecordTest, LimitsTheNumberOfKinds) {
  ClusterRecord record;
  for (size_t i = 1; i <= ClusterRecord::kKindsMax + 1; ++i) {
    EXPECT_EQ(Merge(&record, Line({std::string(i, 'k'), "a", 1, ""})),
              i <= ClusterRecord::kKindsMax);
  }
}

TEST_F(ClusterRecordTest, OnlyAnExplicitEntryLiftsTheLimitOfAGroup) {
  ClusterRecord record;
  const auto may_offer = [&record](bool is_marked) {
    return GroupRulesOf(record).Allows(DecodeGroup(EncodeGroup({"web", is_marked})),
                                       Permission::kService, "web");
  };
  EXPECT_TRUE(may_offer(false));
  EXPECT_FALSE(may_offer(true));
  for (const char* unreadable : {"", "\x10\x01\xff"}) {
    ASSERT_TRUE(Merge(&record, Line({std::string(kGroupRuleKind), "web", 1, unreadable})));
    EXPECT_FALSE(may_offer(false));
  }
  ASSERT_TRUE(Merge(&record, Line(ToRecordEntry({"web", "", 2}))));
  EXPECT_TRUE(may_offer(true));
}

}  // namespace
}  // namespace sotto
