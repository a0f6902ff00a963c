#include "cmd/sotto/commands/setup/tarball/install_script.h"

#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <set>
#include <string>

#include "absl/status/status.h"
#include "tests/support/other_user.h"
#include "tests/support/temp_dir.h"

namespace sotto::cli {
namespace {

constexpr const char* kTarballPaths[] = {"",
                                         "/bin",
                                         "/bin/sottod",
                                         "/share",
                                         "/share/sotto",
                                         "/share/sotto/install",
                                         "/share/sotto/files"};

class UnpackedTarball : public ::testing::Test {
 protected:
  void SetUp() override {
    std::filesystem::create_directories(dir_.File("bin"));
    std::filesystem::create_directories(dir_.File("share/sotto"));
    for (const char* file : {"bin/sotto", "bin/sottod", "share/sotto/install"}) {
      std::ofstream(dir_.File(file)) << "\n";
    }
    std::ofstream(dir_.File("share/sotto/files")) << "755 bin/sotto\n755 bin/sottod\n";
    ASSERT_EQ(chmod(program_.c_str(), 0755), 0);
    for (const char* path : kTarballPaths) ASSERT_EQ(chmod((dir_.path() + path).c_str(), 0755), 0);
  }

  void ExpectRefusal(const std::string& reason) const {
    const absl::Status status = CheckTarballPermissions(program_);
    EXPECT_NE(std::string(status.message()).find(reason), std::string::npos) << status;
  }

  // Only root can give a file to another user.
  void CheckOwners() const {
    for (const char* name : kTarballPaths) {
      const std::string path = dir_.path() + name;
      ASSERT_EQ(chown(path.c_str(), kOtherUser, kOtherUser), 0);
      ExpectRefusal(path + " belongs to neither");
      ASSERT_EQ(chown(program_.c_str(), kOtherUser, kOtherUser), 0);
      EXPECT_TRUE(CheckTarballPermissions(program_).ok()) << path;
      ASSERT_EQ(chown(program_.c_str(), 0, 0), 0);
      ASSERT_EQ(chown(path.c_str(), 0, 0), 0);
    }
  }

  const TempDir dir_;
  const std::string program_ = dir_.File("bin/sotto");
};

TEST_F(UnpackedTarball, OnlyAProgramInBinHasAnInstallScript) {
  EXPECT_EQ(InstallScriptOf(program_), dir_.File("share/sotto/install"));
  EXPECT_EQ(InstallScriptOf(dir_.File("downloads/sotto")), "");
  EXPECT_EQ(InstallScriptOf(""), "");
  std::filesystem::remove(dir_.File("share/sotto/install"));
  EXPECT_EQ(InstallScriptOf(program_), "");
}

TEST_F(UnpackedTarball, AcceptsOnlyFilesOfRootOrOfTheProgramsOwner) {
  EXPECT_TRUE(CheckTarballPermissions(program_).ok());
  // A sandbox may map no user other than root.
  if (geteuid() == 0 && chown(program_.c_str(), kOtherUser, kOtherUser) == 0) {
    ASSERT_EQ(chown(program_.c_str(), 0, 0), 0);
    CheckOwners();
  }
}

TEST_F(UnpackedTarball, RefusesWhatOtherUsersCanWrite) {
  for (const char* name : kTarballPaths) {
    const std::string path = dir_.path() + name;
    for (const mode_t mode : {0775U, 0757U, 01777U}) {
      ASSERT_EQ(chmod(path.c_str(), mode), 0);
      ExpectRefusal(path + " is writable by other users");
    }
    ASSERT_EQ(chmod(path.c_str(), 0755), 0);
  }
}

TEST_F(UnpackedTarball, RefusesAMissingFileAndASymbolicLink) {
  const std::string path = dir_.File("bin/sottod");
  std::filesystem::remove(path);
  ExpectRefusal(path + " is missing");
  std::filesystem::create_symlink(program_, path);
  ExpectRefusal(path + " is not a regular file");
}

// The checks start at the temporary directory, because a sandbox changes the owners above it.
class TarballParents : public ::testing::Test {
 protected:
  void SetUp() override {
    std::filesystem::create_directories(prefix_);
    for (const std::string& path : {dir_.path(), parent_, prefix_}) {
      ASSERT_EQ(chmod(path.c_str(), 0755), 0);
    }
  }

  std::string Problem(const std::set<uid_t>& trusted = {geteuid()}) const {
    return std::string(CheckTarballParents(prefix_ + "/bin/sotto", trusted, dir_.path()).message());
  }

  const TempDir dir_;
  const std::string parent_ = dir_.File("downloads");
  const std::string prefix_ = parent_ + "/sotto";
};

TEST_F(TarballParents, ADirectoryThatOthersCanWriteMustBeSticky) {
  EXPECT_EQ(Problem(), "");
  for (const std::string& path : {dir_.path(), parent_}) {
    ASSERT_EQ(chmod(path.c_str(), 0757), 0);
    EXPECT_NE(Problem().find(path + " is writable by other users"), std::string::npos) << Problem();
    ASSERT_EQ(chmod(path.c_str(), 01777), 0);
    EXPECT_EQ(Problem(), "");
  }
}

TEST_F(TarballParents, EachDirectoryNeedsATrustedOwner) {
  ASSERT_EQ(chmod(dir_.path().c_str(), 01777), 0);
  // Root is always trusted, and a sandbox may map no other user.
  if (geteuid() != 0 || chown(parent_.c_str(), kOtherUser, kOtherUser) == 0) {
    const std::string first = geteuid() == 0 ? parent_ : dir_.path();
    EXPECT_NE(Problem({}).find(first + " belongs to another"), std::string::npos) << Problem({});
  }
  EXPECT_EQ(Problem({geteuid(), kOtherUser}), "");
}

TEST_F(TarballParents, OnlyAPrivateGroupMayWrite) {
  constexpr uid_t kDaemon = 1;  // on Debian, this user has the private group 1
  ASSERT_EQ(chmod(parent_.c_str(), 0775), 0);
  if (geteuid() != 0) return;  // the user's group may or may not be private
  EXPECT_NE(Problem().find(parent_ + " is writable"), std::string::npos) << Problem();
  if (chown(parent_.c_str(), kDaemon, kDaemon) != 0) return;  // a sandbox may map no other user
  EXPECT_EQ(Problem({kDaemon}), "");
  ASSERT_EQ(chown(parent_.c_str(), kDaemon, kOtherUser), 0);
  EXPECT_NE(Problem({kDaemon}).find(parent_ + " is writable"), std::string::npos);
}

TEST_F(TarballParents, ASymbolicLinkIsRefused) {
  std::filesystem::rename(parent_, dir_.File("moved"));
  std::filesystem::create_directory_symlink("moved", parent_);
  EXPECT_NE(Problem().find(parent_ + " is not an accessible"), std::string::npos) << Problem();
}

}  // namespace
}  // namespace sotto::cli
