#include "store/files/state_folder.h"

#include <gtest/gtest.h>
#include <sys/stat.h>

#include <filesystem>
#include <fstream>
#include <string>

#include "store/files/node_state.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_dir.h"

namespace sotto {
namespace {

mode_t ModeOf(const std::string& path) {
  struct stat info{};
  return stat(path.c_str(), &info) == 0 ? info.st_mode & 07777 : 0;
}

class Volume : public testing::Test {
 protected:
  Volume() { Mount(); }
  // As the kubelet does with fsGroup, at each mount.
  void Mount() const {
    for (const auto& entry : std::filesystem::recursive_directory_iterator(dir_.path())) {
      const mode_t more = entry.is_directory() ? 02770 : 0660;
      EXPECT_EQ(chmod(entry.path().c_str(), ModeOf(entry.path()) | more), 0);
    }
    EXPECT_EQ(chmod(dir_.path().c_str(), 02775), 0);
  }
  void Put(const std::string& name, const std::string& text) const {
    std::ofstream(dir_.File(name)) << text;
  }
  const TempDir dir_;
  const std::string own_ = dir_.File("state");
};

TEST_F(Volume, HasAFolderForTheStateThatIsClosedAtEachStart) {
  EXPECT_EQ(StateFolderIn(dir_.path()), own_);
  EXPECT_EQ(StateFolderIn(dir_.path() + "/"), own_);
  for (int life = 1; life <= 2; ++life) {
    const auto state = NodeState::Open(StateFolderIn(dir_.path()), "c", "n");
    SOTTO_ASSERT_OK(state);
    SOTTO_ASSERT_OK((*state)->Bump());
    EXPECT_EQ((*state)->boot_number(), static_cast<uint32_t>(life));
    EXPECT_EQ(ModeOf(own_), 0700u);
    EXPECT_EQ(ModeOf(own_ + "/node.state"), 0600u);
    EXPECT_EQ(ModeOf(own_ + "/lock"), 0600u);
    Mount();
    EXPECT_EQ(ModeOf(own_) & 020, 020u);
  }
  // It is found when the volume is closed again.
  ASSERT_EQ(chmod(dir_.path().c_str(), 0700), 0);
  EXPECT_EQ(StateFolderIn(dir_.path()), own_);
}

TEST_F(Volume, KeepsWhatStandsInItAlready) {
  Put("sotto.db", "");  // left behind by a start that was refused
  EXPECT_EQ(StateFolderIn(dir_.path()), own_);
  Put("sotto.db", "a key");
  EXPECT_EQ(StateFolderIn(dir_.path()), dir_.path());
  std::filesystem::remove(dir_.File("sotto.db"));
  Put("node.state", "");
  EXPECT_EQ(StateFolderIn(dir_.path()), dir_.path());
}

TEST_F(Volume, TakesTheDatabaseAlong) {
  const std::string named = dir_.path();
  EXPECT_EQ(StoreUrlIn(own_, named, "sqlite:" + named + "/sotto.db"),
            "sqlite:" + own_ + "/sotto.db");
  EXPECT_EQ(StoreUrlIn(named, named, "sqlite:" + named + "/sotto.db"),
            "sqlite:" + named + "/sotto.db");
  for (const std::string& url :
       {std::string("sqlite:/elsewhere/s.db"), std::string("postgres://a@b/c")}) {
    EXPECT_EQ(StoreUrlIn(own_, named, url), url);
  }
  Put("other.db", "a key");
  EXPECT_EQ(StoreUrlIn(own_, named, "sqlite:" + named + "/other.db"),
            "sqlite:" + named + "/other.db");
}

TEST(StateFolder, LeavesOtherFoldersAlone) {
  const TempDir dir;
  ASSERT_EQ(chmod(dir.path().c_str(), 0755), 0);
  EXPECT_EQ(StateFolderIn(dir.path()), dir.path());
  EXPECT_EQ(StateFolderIn(dir.File("none")), dir.File("none"));
  ASSERT_EQ(chmod(dir.path().c_str(), 01777), 0);
  EXPECT_EQ(StateFolderIn(dir.path()), dir.path()) << "sticky: nobody exchanges what is ours";
  // A folder that somebody shares on purpose, and no node has used.
  ASSERT_EQ(chmod(dir.path().c_str(), 02775), 0);
  std::filesystem::create_directory(dir.File("state"));
  ASSERT_EQ(chmod(dir.File("state").c_str(), 02770), 0);
  CloseStateFolder(dir.File("state"));
  EXPECT_EQ(ModeOf(dir.File("state")), 02770u);
}

}  // namespace
}  // namespace sotto
