// Tests the manual key rotation of docs/key-rotation.md on three hosts with one SQLite file each.
// One host is down, and the hosts use different generation numbers.
#include <boost/json.hpp>
#include <string>
#include <vector>

#include "tests/e2e/own_files.h"
#include "tests/support/wait.h"

namespace sotto {
namespace {

class ByHand : public FilesTest {
 protected:
  void SetUp() override {
    RotationTest::SetUp();
    for (int i = 0; i < 3; ++i) {
      Copy(lab_->store_path(), i);
      AddNode("sqlite:" + FileOf(i));
    }
    for (const int node : All()) ASSERT_TRUE(lab_->Start(node).ok());
    ASSERT_TRUE(lab_->WaitAgree(All(), All(), Seconds(20))) << Views();
  }

  bool Said(const std::string& text) const { return last_.find(text) != std::string::npos; }
  // Generates a key in `file` and returns its fingerprint.
  std::string Generate(const std::string& file) {
    EXPECT_EQ(Keys(0, {"generate", "--to", folder_.File(file)}), 0) << last_;
    const size_t dash = last_.find('-');
    return dash == std::string::npos || dash < 4 ? "" : last_.substr(dash - 4, 9);
  }
  int Import(int node, const std::string& file) {
    return Keys(node, {"import", "--prepared", "--from", folder_.File(file)}).value_or(-1);
  }
  // Whether the node's sottod has read the PREPARED key from its database file.
  bool HasTaken(int node) const {
    const json::value status = Status(node);
    const json::value& next = status.at("next");
    for (const json::value& row : status.at("members").as_array()) {
      if (row.at("name").as_string() != lab_->name(node)) continue;
      return next.is_object() && row.at("held") == next.at("generation");
    }
    return false;
  }
  bool AllHoldThePreparedKey() {
    return Eventually(
        [&] {
          return Keys(1, {"ls"}) == 0 && Said("PREPARED") && Said("3 of 3") && !Said("missing");
        },
        Seconds(20));
  }
  void RemoveItAndActivateAnother() {
    ASSERT_EQ(Keys(1, {"remove", "2"}), 0) << last_;
    const std::string id = Generate("next.key");
    ASSERT_EQ(Import(1, "next.key"), 0) << last_;
    ASSERT_TRUE(Eventually([&] { return Keys(1, {"activate", id}) == 0; }, Seconds(30))) << last_;
    EXPECT_TRUE(Eventually([&] { return AllSealWith({0, 1, 2}, id); }, Seconds(30)));
  }
};

// The other members have already received the key when it is removed.
TEST_P(ByHand, ARemovedKeyMakesRoomForTheNextEverywhere) {
  Generate("odd.key");
  ASSERT_EQ(Import(1, "odd.key"), 0) << last_;
  ASSERT_TRUE(AllHoldThePreparedKey()) << last_;
  RemoveItAndActivateAnother();
}

TEST_P(ByHand, AMemberThatRestartedRemovesTheKeyToo) {
  Generate("odd.key");
  ASSERT_EQ(Import(1, "odd.key"), 0) << last_;
  ASSERT_TRUE(AllHoldThePreparedKey()) << last_;
  ASSERT_TRUE(Eventually([&] { return HasTaken(0); }, Seconds(20)));
  lab_->Kill(0);
  ASSERT_TRUE(lab_->Start(0).ok());
  ASSERT_TRUE(lab_->WaitAgree(All(), All(), Seconds(20))) << Views();
  RemoveItAndActivateAnother();
}

TEST_P(ByHand, TheKeyIsRotatedWhileOneHostIsDown) {
  // This puts n2's generation numbers one ahead of the others'.
  Generate("odd.key");
  ASSERT_EQ(Import(1, "odd.key"), 0) << last_;
  ASSERT_EQ(Keys(1, {"remove", "2"}), 0) << last_;
  const std::string id = Generate("next.key");
  ASSERT_EQ(Import(1, "next.key"), 0) << last_;
  ASSERT_TRUE(Eventually([&] { return HasTaken(1); }, Seconds(20)));
  // The other members receive the key from n2.
  EXPECT_TRUE(Eventually([&] { return Keys(0, {"ls"}) == 0 && Said("3 of 3") && !Said("missing"); },
                         Seconds(20)))
      << last_;
  lab_->Kill(2);
  ASSERT_TRUE(Eventually([&] { return lab_->AllAgree({0, 1}, {0, 1}); }, Seconds(30)));
  // Activation must also work if the participating members have restarted since then.
  for (const int node : {0, 1}) {
    lab_->Kill(node);
    ASSERT_TRUE(lab_->Start(node).ok());
  }
  ASSERT_TRUE(Eventually([&] { return lab_->AllAgree({0, 1}, {0, 1}); }, Seconds(30)));

  // n1 receives the key from n2.
  ASSERT_TRUE(Eventually([&] { return Keys(1, {"activate", id}) == 0; }, Seconds(20))) << last_;
  EXPECT_TRUE(Said("n3 (") && Said("lacks the key")) << last_;
  ASSERT_TRUE(Eventually([&] { return AllSealWith({0, 1}, id); }, Seconds(20)));

  ASSERT_TRUE(lab_->Start(2).ok());
  ASSERT_TRUE(lab_->WaitAgree(All(), All(), Seconds(40))) << Views();
  EXPECT_TRUE(Eventually([&] { return AllSealWith(All(), id); }, Seconds(20)));

  // Importing the wrong file needs confirmation, because it would cut the host off.
  Generate("wrong.key");
  const std::vector<std::string> replace = {"import", "--replace", "--from",
                                            folder_.File("wrong.key")};
  EXPECT_EQ(Keys(0, replace), 5) << last_;
  EXPECT_TRUE(Said("n2 and n3") && Said("--yes")) << last_;
  EXPECT_TRUE(AllSealWith(All(), id));
}

INSTANTIATE_TEST_SUITE_P(Files, ByHand, testing::Values(SqlDialect::kSqlite), NameOfStore);

}  // namespace
}  // namespace sotto
