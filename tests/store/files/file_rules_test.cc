#include "store/files/file_rules.h"

#include <gtest/gtest.h>
#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <atomic>
#include <csignal>
#include <filesystem>
#include <fstream>
#include <map>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "sotto/coded_error.h"
#include "store/files/pending_writes.h"
#include "tests/support/other_user.h"
#include "tests/support/read_file.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_dir.h"

namespace sotto {
namespace {

void Write(const std::string& path, const std::string& text, mode_t mode) {
  std::ofstream(path) << text;
  ASSERT_EQ(chmod(path.c_str(), mode), 0);
}

std::string CodeOf(const std::string& path) { return ErrorCode(ReadSecretFile(path).status()); }

TEST(ReadSecretFile, ReadsWhatIsOursAndClosed) {
  const TempDir dir;
  Write(dir.File("key"), "secret\n", 0600);
  const auto bytes = ReadSecretFile(dir.File("key"));
  SOTTO_ASSERT_OK(bytes);
  EXPECT_EQ(std::string(bytes->view().begin(), bytes->view().end()), "secret\n");
  SOTTO_EXPECT_OK(CheckSecretFile(dir.File("key")));
  ASSERT_EQ(chmod(dir.File("key").c_str(), 0400), 0);
  SOTTO_EXPECT_OK(ReadSecretFile(dir.File("key")));
}

TEST(ReadSecretFile, RefusesEveryOpenMode) {
  const TempDir dir;
  for (const mode_t mode : {0640, 0604, 0644, 0666, 0620, 0602, 0601, 0610}) {
    Write(dir.File("key"), "secret", mode);
    EXPECT_EQ(CodeOf(dir.File("key")), "SECRET_READABLE") << std::oct << mode;
    EXPECT_THAT(CheckSecretFile(dir.File("key")), HasCode("SECRET_READABLE"));
  }
}

TEST(ReadSecretFile, RefusesWhatIsNoFile) {
  const TempDir dir;
  EXPECT_EQ(CodeOf(dir.File("none")), "FILE_MISSING");
  EXPECT_EQ(CodeOf(dir.File("no/folder")), "FILE_MISSING");
  ASSERT_EQ(mkdir(dir.File("folder").c_str(), 0700), 0);
  EXPECT_EQ(CodeOf(dir.File("folder")), "FILE_NOT_REGULAR");
  // Nobody writes to it: a plain open would wait for ever.
  ASSERT_EQ(mkfifo(dir.File("fifo").c_str(), 0600), 0);
  EXPECT_EQ(CodeOf(dir.File("fifo")), "FILE_NOT_REGULAR");
  EXPECT_EQ(CodeOf("/dev/null"), "FILE_NOT_REGULAR");
  EXPECT_EQ(CodeOf(""), "FILE_MISSING");
  EXPECT_EQ(CodeOf("/"), "FILE_NOT_REGULAR");
}

// ---- links --------------------------------------------------------------------------------------

// A mounted Secret: NAME -> ..data/NAME, ..data -> a folder with a time for its name. The mount is
// a sticky folder that everybody can write.
class MountedSecret : public testing::Test {
 protected:
  MountedSecret() {
    Put("..t1", "one");
    Link("..t1", "..data");
    Link("..data/key", "key");
    const int done = chmod(dir_.path().c_str(), 01777);
    EXPECT_EQ(done, 0);
  }
  std::string File(const std::string& name) const { return dir_.File(name); }
  void Link(const std::string& target, const std::string& name) const {
    const int done = symlink(target.c_str(), File(name).c_str());
    EXPECT_EQ(done, 0) << name;
  }
  void Put(const std::string& folder, const std::string& text) const {
    std::filesystem::create_directory(File(folder));
    Write(File(folder + "/key"), text, 0400);
  }
  // As the kubelet does it.
  void TurnTo(const std::string& folder) const {
    Link(folder, "..new");
    std::filesystem::rename(File("..new"), File("..data"));
  }
  // The text, or the code.
  std::string Read(const std::string& name = "key") const {
    const auto bytes = ReadSecretFile(name.starts_with('/') ? name : File(name));
    return bytes.ok() ? std::string(bytes->view().begin(), bytes->view().end())
                      : ErrorCode(bytes.status());
  }
  const TempDir dir_;
};

TEST_F(MountedSecret, IsReadThroughItsLinks) {
  EXPECT_EQ(Read(), "one");
  Put("..t2", "two");
  TurnTo("..t2");
  EXPECT_EQ(Read(), "two");
  // A folder of it, and an absolute link to it from elsewhere.
  Link("..data", "all");
  EXPECT_EQ(Read("all/key"), "two");
  const TempDir other;
  std::filesystem::create_symlink(File("key"), other.File("link"));
  EXPECT_EQ(Read(other.File("link")), "two");
  EXPECT_THAT(CheckSecretFile(File("key")), HasCode("FILE_NOT_REGULAR"))
      << "SQLite would find the file by its name again";
}

TEST_F(MountedSecret, IsReadWhileItIsExchanged) {
  std::atomic<bool> is_over = false;
  std::thread kubelet([&] {
    for (int i = 2; !is_over; ++i) {
      const std::string next = "..t" + std::to_string(i);
      Put(next, "secret " + std::to_string(i));
      TurnTo(next);
      std::filesystem::remove_all(File("..t" + std::to_string(i - 1)));
    }
  });
  std::set<std::string> seen;
  for (int i = 0; i < 1'000 || (seen.count("secret") == 0 && i < 1'000'000); ++i) {
    seen.insert(Read().substr(0, 6));
  }
  is_over = true;
  kubelet.join();
  seen.erase("one");
  EXPECT_EQ(seen, std::set<std::string>{"secret"});
}

TEST_F(MountedSecret, ObeysTheRulesBehindItsLinks) {
  ASSERT_EQ(chmod(File("..t1/key").c_str(), 0444), 0);
  EXPECT_EQ(Read(), "SECRET_READABLE");
  EXPECT_NE(std::string(ReadSecretFile(File("key")).status().message()).find("defaultMode"),
            std::string::npos);
  ASSERT_EQ(chmod(File("..t1/key").c_str(), 0400), 0);
  ASSERT_EQ(chmod(File("..t1").c_str(), 0775), 0);
  EXPECT_EQ(Read(), "FOLDER_WRITABLE");
  ASSERT_EQ(chmod(File("..t1").c_str(), 0755), 0);
  EXPECT_EQ(Read(), "one") << "the control";
  // Each folder on the way counts, not the last alone.
  ASSERT_EQ(mkdir(File("open").c_str(), 0700), 0);
  Put("open/closed", "three");
  Link("open/closed/key", "through");
  EXPECT_EQ(Read("through"), "three");
  ASSERT_EQ(chmod(File("open").c_str(), 0777), 0);
  EXPECT_EQ(Read("through"), "FOLDER_WRITABLE");
}

TEST_F(MountedSecret, IsNoWayIntoACircleOrIntoProc) {
  Link("circle", "circle");
  EXPECT_EQ(Read("circle"), "FILE_NOT_REGULAR");
  Link("none", "dangling");
  EXPECT_EQ(Read("dangling"), "FILE_MISSING");
  Link("..data", "folder");
  EXPECT_EQ(Read("folder"), "FILE_NOT_REGULAR");
  const std::string self = "/proc/" + std::to_string(getpid());
  for (const std::string& target : {std::string("/proc/self/environ"), self + "/environ",
                                    self + "/root" + File("key"), self + "/fd/0"}) {
    std::filesystem::remove(File("proc"));
    Link(target, "proc");
    EXPECT_EQ(Read("proc"), "FILE_NOT_REGULAR") << target;
  }
}

TEST_F(MountedSecret, TrustsNoLinkOfOthers) {
  if (geteuid() != 0) GTEST_SKIP() << "only root can give a link away";
  Put("mine", "mine");
  const auto give = [&](const std::string& name) {
    ASSERT_EQ(lchown(File(name).c_str(), kOtherUser, kOtherUser), 0);
  };
  // In a sticky folder everybody may make one, to a file that is good by itself.
  Link("mine/key", "theirs");
  EXPECT_EQ(Read("theirs"), "mine");
  give("theirs");
  EXPECT_EQ(Read("theirs"), "FILE_WRONG_OWNER");
  Link("mine", "their-folder");
  EXPECT_EQ(Read("their-folder/key"), "mine");
  // Above the file it is the folder that counts, as with a deployer's link to the newest release.
  give("their-folder");
  EXPECT_EQ(Read("their-folder/key"), "mine");
  give("..data");
  EXPECT_EQ(Read(), "FILE_WRONG_OWNER");
}

// Whoever turns a link as fast as they can is never read.
TEST_F(MountedSecret, IsJudgedAsItIsRead) {
  if (geteuid() != 0) GTEST_SKIP() << "only root can give a folder away";
  Put("..theirs", "stolen");
  ASSERT_EQ(chown(File("..theirs/key").c_str(), kOtherUser, kOtherUser), 0);
  std::atomic<bool> is_over = false;
  std::thread turner([&] {
    while (!is_over) {
      TurnTo("..theirs");
      TurnTo("..t1");
    }
  });
  std::map<std::string, int> seen;
  for (int i = 0; i < 4000; ++i) ++seen[Read()];
  is_over = true;
  turner.join();
  EXPECT_EQ(seen["one"] + seen["FILE_WRONG_OWNER"], 4000);
}

// ---- what root shares ---------------------------------------------------------------------------

void PutAccessList(const std::string& path, const std::vector<posix_acl_xattr_entry>& entries) {
  std::string bytes(4 + entries.size() * sizeof(posix_acl_xattr_entry), '\0');
  bytes[0] = POSIX_ACL_XATTR_VERSION;
  memcpy(bytes.data() + 4, entries.data(), bytes.size() - 4);
  ASSERT_EQ(setxattr(path.c_str(), "system.posix_acl_access", bytes.data(), bytes.size(), 0), 0);
}

TEST(ReadSecretFile, TakesWhatRootSharesWithUs) {
  if (geteuid() != 0) GTEST_SKIP() << "needs a file of root's";
  const TempDir dir;
  ASSERT_EQ(chmod(dir.path().c_str(), 0755), 0);
  const std::string path = dir.File("key");
  const auto as_daemon = [&] { return AsOtherUser([&] { return "read" + CodeOf(path); }); };
  Write(path, "secret", 0440);
  EXPECT_EQ(CodeOf(path), "") << "our own group";
  ASSERT_EQ(chmod(path.c_str(), 0640), 0);
  EXPECT_EQ(CodeOf(path), "SECRET_READABLE") << "a loose umask";
  ASSERT_EQ(chmod(path.c_str(), 0440), 0);
  ASSERT_EQ(chown(path.c_str(), 0, kOtherUser), 0);
  EXPECT_EQ(as_daemon(), "read");
  EXPECT_EQ(CodeOf(path), "SECRET_READABLE") << "root has no need of that group";
  SOTTO_EXPECT_OK(ReadSecretFile(path, {.also_owner = kOtherUser})) << "it checks for the daemon";
  for (const mode_t mode : {0460, 0444, 0450, 0660}) {
    ASSERT_EQ(chmod(path.c_str(), mode), 0);
    EXPECT_EQ(as_daemon(), "readSECRET_READABLE") << std::oct << mode;
  }
}

TEST(ReadSecretFile, GoesByTheAccessList) {
  if (geteuid() != 0) GTEST_SKIP() << "needs a file of root's";
  const TempDir dir;
  ASSERT_EQ(chmod(dir.path().c_str(), 0755), 0);
  const std::string path = dir.File("key");
  const auto as_daemon = [&] { return AsOtherUser([&] { return "read" + CodeOf(path); }); };
  Write(path, "secret", 0400);
  const posix_acl_xattr_entry owner{ACL_USER_OBJ, ACL_READ, 0}, group{ACL_GROUP_OBJ, 0, 0},
      mask{ACL_MASK, ACL_READ, 0}, other{ACL_OTHER, 0, 0}, daemon{ACL_USER, ACL_READ, kOtherUser},
      outsider{ACL_USER, ACL_READ, kOtherUser + 1};
  PutAccessList(path, {owner, daemon, group, mask, other});
  EXPECT_EQ(as_daemon(), "read");
  PutAccessList(path, {owner, outsider, daemon, group, mask, other});
  EXPECT_EQ(as_daemon(), "readSECRET_READABLE") << "an outsider reads it as well";
}

// ---- folders and owners -------------------------------------------------------------------------

TEST(ReadSecretFile, RefusesFoldersThatOthersCanWrite) {
  const TempDir dir;
  const std::string folder = dir.File("pki");
  ASSERT_EQ(mkdir(folder.c_str(), 0700), 0);
  Write(folder + "/key", "secret", 0600);
  for (const mode_t mode : {0777, 0770, 0702}) {
    ASSERT_EQ(chmod(folder.c_str(), mode), 0);
    EXPECT_EQ(CodeOf(folder + "/key"), "FOLDER_WRITABLE") << std::oct << mode;
  }
  // In a sticky folder only the owner of the file can exchange it.
  ASSERT_EQ(chmod(folder.c_str(), 01777), 0);
  EXPECT_EQ(CodeOf(folder + "/key"), "");
  ASSERT_EQ(chmod(folder.c_str(), 0755), 0);
  EXPECT_EQ(CodeOf(folder + "/key"), "");
}

TEST(ReadSecretFile, RefusesForeignOwners) {
  if (geteuid() != 0) GTEST_SKIP() << "only root can give a file away";
  const TempDir dir;
  Write(dir.File("key"), "secret", 0600);
  ASSERT_EQ(chown(dir.File("key").c_str(), kOtherUser, kOtherUser), 0);
  EXPECT_EQ(CodeOf(dir.File("key")), "FILE_WRONG_OWNER");
  SOTTO_EXPECT_OK(ReadSecretFile(dir.File("key"), {.also_owner = kOtherUser}));
  // Its owner could exchange it, were the folder theirs.
  ASSERT_EQ(chown(dir.File("key").c_str(), 0, 0), 0);
  ASSERT_EQ(chown(dir.path().c_str(), kOtherUser, kOtherUser), 0);
  EXPECT_EQ(CodeOf(dir.File("key")), "FOLDER_WRITABLE");
}

TEST(ReadSecretFile, TellsWhatThisUserMayNotOpen) {
  if (geteuid() != 0) GTEST_SKIP() << "needs a file of another user";
  const TempDir dir;
  ASSERT_EQ(chmod(dir.path().c_str(), 0755), 0);
  Write(dir.File("key"), "secret", 0600);
  EXPECT_EQ(AsOtherUser([&] { return CodeOf(dir.File("key")); }), "FILE_UNREADABLE");
  EXPECT_EQ(AsOtherUser([&] { return ErrorCode(CheckSecretFile(dir.File("key"))); }),
            "FILE_UNREADABLE");
}

TEST(ReadSecretFile, HasALimit) {
  const TempDir dir;
  Write(dir.File("key"), std::string(100, 'x'), 0600);
  SOTTO_EXPECT_OK(ReadSecretFile(dir.File("key"), {.bytes_max = 100}));
  EXPECT_THAT(ReadSecretFile(dir.File("key"), {.bytes_max = 99}), HasCode("FILE_TOO_LONG"));
}

TEST(ReadPlainFile, TakesLinksAndReadableFilesButNotWritableOnes) {
  const TempDir dir;
  Write(dir.File("ca"), "text", 0644);
  ASSERT_EQ(symlink(dir.File("ca").c_str(), dir.File("link").c_str()), 0);
  EXPECT_THAT(ReadPlainFile(dir.File("link")), IsOkAndHolds(testing::Eq("text")));
  ASSERT_EQ(chmod(dir.File("ca").c_str(), 0646), 0);
  EXPECT_THAT(ReadPlainFile(dir.File("ca")), HasCode("FILE_WRITABLE"));
  EXPECT_THAT(ReadPlainFile(dir.File("none")), HasCode("FILE_MISSING"));
  EXPECT_THAT(ReadPlainFile(dir.path()), HasCode("FILE_NOT_REGULAR"));
  ASSERT_EQ(chmod(dir.File("ca").c_str(), 0644), 0);
  EXPECT_THAT(ReadPlainFile(dir.File("ca"), 4), IsOk());
  EXPECT_THAT(ReadPlainFile(dir.File("ca"), 3), HasCode("FILE_TOO_LONG"));
}

TEST(AtomicWrite, ReplacesTheWholeFileAndSetsTheMode) {
  const TempDir dir;
  const mode_t before = umask(0077);
  SOTTO_EXPECT_OK(AtomicWrite(dir.File("a"), "one", 0644));
  SOTTO_EXPECT_OK(AtomicWrite(dir.File("a"), "two", 0600));
  SOTTO_EXPECT_OK(AtomicWrite(dir.File("b"), "three", 0644));
  umask(before);
  EXPECT_EQ(ReadFile(dir.File("a")), "two");
  struct stat info {};
  ASSERT_EQ(stat(dir.File("a").c_str(), &info), 0);
  EXPECT_EQ(info.st_mode & 07777, 0600u);
  ASSERT_EQ(stat(dir.File("b").c_str(), &info), 0);
  EXPECT_EQ(info.st_mode & 07777, 0644u);
  EXPECT_THAT(AtomicWrite(dir.File("no/a"), "x", 0600), HasCode("FILE_MISSING"));
  EXPECT_THAT(AtomicWrite(dir.path(), "x", 0600), HasCode("FILE_UNWRITABLE"));
}

TEST(AtomicWrite, ReplacesALinkAndNotWhatItPointsTo) {
  const TempDir dir;
  Write(dir.File("target"), "old", 0600);
  ASSERT_EQ(symlink(dir.File("target").c_str(), dir.File("link").c_str()), 0);
  SOTTO_EXPECT_OK(AtomicWrite(dir.File("link"), "new", 0600));
  EXPECT_EQ(ReadFile(dir.File("target")), "old");
  EXPECT_EQ(ReadFile(dir.File("link")), "new");
}

// A limit on file size stands in for a full disk: the write fails in the middle.
TEST(AtomicWrite, LeavesTheOldFileWhenTheWriteFails) {
  const TempDir dir;
  ASSERT_EQ(chmod(dir.path().c_str(), 0777), 0);
  Write(dir.File("a"), "old", 0644);
  const std::string code = AsOtherUser([&] {
    signal(SIGXFSZ, SIG_IGN);
    const rlimit limit{.rlim_cur = 1000, .rlim_max = 1000};
    if (setrlimit(RLIMIT_FSIZE, &limit) != 0) return std::string("no limit");
    return ErrorCode(AtomicWrite(dir.File("a"), std::string(5000, 'x'), 0600));
  });
  EXPECT_EQ(code, "FILE_UNWRITABLE");
  EXPECT_EQ(ReadFile(dir.File("a")), "old");
  size_t files = 0;
  for ([[maybe_unused]] const auto& entry : std::filesystem::directory_iterator(dir.path())) {
    ++files;
  }
  EXPECT_EQ(files, 1u) << "a half-written file was left behind";
}

TEST(AtomicWrite, TellsAFullDisk) {
  const TempDir dir;
  if (geteuid() != 0 || mount("none", dir.path().c_str(), "tmpfs", 0, "size=16k") != 0) {
    GTEST_SKIP() << "needs a small file system of its own";
  }
  SOTTO_EXPECT_OK(AtomicWrite(dir.File("a"), "old", 0600));
  EXPECT_THAT(AtomicWrite(dir.File("a"), std::string(64 * 1024, 'x'), 0600), HasCode("DISK_FULL"));
  EXPECT_EQ(ReadFile(dir.File("a")), "old");
  EXPECT_EQ(umount(dir.path().c_str()), 0);
}

TEST(AtomicWrite, GivesItsFilesToTheOwnerOfTheFolder) {
  if (geteuid() != 0) GTEST_SKIP() << "only root writes into the folders of others";
  const TempDir dir;
  ASSERT_EQ(chown(dir.path().c_str(), kOtherUser, kOtherUser), 0);
  SOTTO_ASSERT_OK(AtomicWrite(dir.File("a"), "x", 0600));
  SOTTO_ASSERT_OK(MakeFolders(dir.File("b/c"), 0700));
  for (const char* name : {"a", "b", "b/c"}) {
    struct stat info {};
    ASSERT_EQ(stat(dir.File(name).c_str(), &info), 0);
    EXPECT_EQ(info.st_uid, kOtherUser) << name;
  }
}

TEST(AtomicCreate, NeverReplaces) {
  const TempDir dir;
  SOTTO_EXPECT_OK(AtomicCreate(dir.File("a"), "one", 0600));
  EXPECT_THAT(AtomicCreate(dir.File("a"), "two", 0600), HasCode("FILE_EXISTS"));
  EXPECT_EQ(ReadFile(dir.File("a")), "one");
}

TEST(MakeFolders, MakesThemAllOrSaysWhatIsInTheWay) {
  const TempDir dir;
  SOTTO_EXPECT_OK(MakeFolders(dir.File("a/b/c"), 0700));
  SOTTO_EXPECT_OK(MakeFolders(dir.File("a/b/c"), 0755));
  struct stat info {};
  ASSERT_EQ(stat(dir.File("a/b").c_str(), &info), 0);
  EXPECT_EQ(info.st_mode & 07777, 0700u);
  Write(dir.File("file"), "", 0600);
  EXPECT_THAT(MakeFolders(dir.File("file"), 0700), HasCode("FILE_NOT_REGULAR"));
  EXPECT_THAT(MakeFolders(dir.File("file/x"), 0700), HasCode("FILE_NOT_REGULAR"));
  ASSERT_EQ(symlink("/nonexistent", dir.File("dangling").c_str()), 0);
  EXPECT_THAT(MakeFolders(dir.File("dangling"), 0700), HasCode("FILE_NOT_REGULAR"));
}

TEST(PendingWrite, IsFoundByAgeAndDirectoryWhileItRuns) {
  const auto before = PendingWrite::Clock::now(), later = before + std::chrono::hours(1);
  {
    const PendingWrite write("/state/authority/ca.key");
    EXPECT_EQ(PendingWrite::FindOlderThan(later, "/state"), "/state/authority/ca.key");
    EXPECT_FALSE(PendingWrite::FindOlderThan(before, "/state"));
    EXPECT_FALSE(PendingWrite::FindOlderThan(later, "/sta"));
  }
  EXPECT_FALSE(PendingWrite::FindOlderThan(later, "/state"));
}

TEST(RemoveTemporaryFiles, KeepsOtherFilesAndThoseOfRunningProcesses) {
  const TempDir dir;
  const std::string abandoned = ".ca.key.2000000000.7.new";
  const std::string names[] = {abandoned, ".ca.key.1.7.new", ".ca.key.new", "ca.key"};
  for (const std::string& name : names) ASSERT_TRUE(AtomicWrite(dir.File(name), "key", 0600).ok());
  RemoveTemporaryFiles(dir.path());
  for (const std::string& name : names) {
    EXPECT_EQ(std::filesystem::exists(dir.File(name)), name != abandoned) << name;
  }
}

TEST(FolderOf, Table) {
  EXPECT_EQ(FolderOf("a/b/c"), "a/b");
  EXPECT_EQ(FolderOf("a"), ".");
  EXPECT_EQ(FolderOf(""), ".");
  EXPECT_EQ(FolderOf("/c"), "/");
  EXPECT_EQ(FolderOf("/"), "/");
  EXPECT_EQ(FolderOf("a//b//"), "a");
}

TEST(WipeText, LeavesNothing) {
  std::string text(100, 's');
  const char* bytes = text.data();
  WipeText(&text);
  EXPECT_TRUE(text.empty());
  EXPECT_EQ(std::string(bytes, 1), std::string(1, '\0'));
}

}  // namespace
}  // namespace sotto
