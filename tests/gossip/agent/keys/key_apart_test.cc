// What a node remembers of members with another store.
#include "gossip/agent/keys/database/key_apart.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <string>

#include "tests/support/status_matchers.h"
#include "tests/support/temp_dir.h"

namespace sotto {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;

class KeyApartTest : public testing::Test {
 protected:
  TempDir dir_;
  const std::string file_ = dir_.File("apart");
};

TEST_F(KeyApartTest, RemembersNamesUntilThereIsNone) {
  KeyApart apart(dir_.path());
  EXPECT_THAT(apart.names(), IsEmpty());
  SOTTO_ASSERT_OK(apart.Set({}));
  EXPECT_NE(access(file_.c_str(), F_OK), 0);
  SOTTO_ASSERT_OK(apart.Set({"gw-3", "gw-2"}));
  struct stat info{};
  ASSERT_EQ(stat(file_.c_str(), &info), 0);
  EXPECT_EQ(info.st_mode & 0777u, 0600u);
  EXPECT_THAT(KeyApart(dir_.path()).names(), ElementsAre("gw-2", "gw-3"));
  SOTTO_ASSERT_OK(apart.Set({}));
  EXPECT_NE(access(file_.c_str(), F_OK), 0);
}

TEST_F(KeyApartTest, OfADamagedFileCountsWhatIsAName) {
  std::ofstream(file_) << "sotto-apa\ngw-2\n\x01\x02 \ngw-";
  EXPECT_THAT(KeyApart(dir_.path()).names(), ElementsAre("gw-", "gw-2", "sotto-apa"));
}

TEST_F(KeyApartTest, ReportsEveryTruncation) {
  SOTTO_ASSERT_OK(KeyApart(dir_.path()).Set({"gw-2", "gw-3"}));
  SOTTO_EXPECT_OK(KeyApart(dir_.path()).damage());
  for (auto size = std::filesystem::file_size(file_); size-- > 0;) {
    std::filesystem::resize_file(file_, size);
    EXPECT_THAT(KeyApart(dir_.path()).damage(), HasCode("STATE_CORRUPT")) << size;
  }
}

TEST_F(KeyApartTest, ReadsTheFormatWithoutAChecksum) {
  std::ofstream(file_) << "sotto-apart 1\ngw-2\n";
  const KeyApart apart(dir_.path());
  SOTTO_EXPECT_OK(apart.damage());
  EXPECT_THAT(apart.names(), ElementsAre("gw-2"));
}

TEST_F(KeyApartTest, NamesCountWhereTheDiskRefusesThem) {
  KeyApart apart(dir_.File("missing"));
  EXPECT_THAT(apart.Set({"gw-2"}), HasCode("STATE_UNWRITABLE"));
  EXPECT_THAT(apart.names(), ElementsAre("gw-2"));
}

}  // namespace
}  // namespace sotto
