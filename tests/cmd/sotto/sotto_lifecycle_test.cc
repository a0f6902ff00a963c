// sotto backup, restore and reset on a node that is not running, and the environment's effect on
// commands. tests/e2e/certificates/token_rejoin_test.cc has the cases with running daemons.
#include <fcntl.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <poll.h>
#include <sys/file.h>
#include <sys/inotify.h>
#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <functional>
#include <map>
#include <string>
#include <thread>
#include <vector>

#include "cmd/sotto/lifecycle/archive.h"
#include "gossip/agent/certs/evicted_file.h"
#include "gossip/agent/certs/issuer_list.h"
#include "gossip/agent/enroll/invitations.h"
#include "gossip/agent/enroll/invite.pb.h"
#include "gossip/agent/enroll/preshared_token.h"
#include "gossip/base/clock.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"
#include "store/files/state_directory.h"
#include "tests/cmd/sotto/fake_daemon.h"
#include "tests/support/read_file.h"
#include "tests/support/temp_dir.h"

namespace sotto::testing {
namespace {

namespace fs = std::filesystem;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::Key;
using ::testing::Not;

class Variable {
 public:
  Variable(const char* name, const std::string& value) : name_(name) {
    setenv(name, value.c_str(), 1);
  }
  ~Variable() { unsetenv(name_); }
  Variable(const Variable&) = delete;
  Variable& operator=(const Variable&) = delete;

 private:
  const char* name_;
};

class Lifecycle : public ::testing::Test {
 protected:
  void SetUp() override { ASSERT_EQ(Init("a").exit, 0); }

  std::string Path(const std::string& name) const { return dir_.File(name); }
  RunResult Init(const std::string& node) const {
    return RunSotto({"init", "edge", "--dir", Path(node), "--name", node, "--bind",
                     "127.0.0.1:7950", "--no-start"});
  }
  RunResult Reset(const std::string& node) const {
    return RunSotto({"reset", "--dir", Path(node), "--yes"});
  }
  RunResult Restore(const std::string& node) const {
    return RunSotto({"restore", Path("backup"), "--dir", Path(node), "--no-start"});
  }
  std::string Backup(const std::string& node) const {
    const RunResult result = RunSotto({"backup", "-", "--dir", Path(node)});
    EXPECT_EQ(result.exit, 0) << result.err;
    return result.out;
  }
  void Write(const std::string& name, const std::string& text) const {
    fs::create_directories(fs::path(Path(name)).parent_path());
    std::ofstream(Path(name)) << text;
  }
  std::map<std::string, std::string> Files(const std::string& node) const {
    std::map<std::string, std::string> files;
    for (const auto& file : fs::recursive_directory_iterator(Path(node))) {
      if (!file.is_directory()) files[fs::relative(file, Path(node))] = ReadFile(file.path());
    }
    return files;
  }

  TempDir dir_;
};

TEST_F(Lifecycle, ResetAsksWarnsAndLetsInitRunAgain) {
  const auto before = Files("a");
  const RunResult unasked = RunSotto({"reset", "--dir", Path("a")});
  EXPECT_EQ(unasked.exit, 5);
  EXPECT_THAT(unasked.err, HasSubstr("last issuer"));
  EXPECT_EQ(Files("a"), before);
  EXPECT_EQ(Reset("a").exit, 0);
  EXPECT_THAT(Files("a"), ElementsAre(Key("edge.recovery.before-reset")));
  EXPECT_THAT(Reset("a").out, HasSubstr("Nothing to reset"));
  EXPECT_EQ(Init("a").exit, 0);
  EXPECT_EQ(Reset("a").exit, 0);
  EXPECT_EQ(Files("a").at("edge.recovery.before-reset"), before.at("edge.recovery"));
}

TEST_F(Lifecycle, ResetKeepsWhatTheOperatorAdded) {
  const std::string config =
      ReadFile(Path("a/sottod.toml")) + "[[handler]]\non = ['member_died']\nrun = ['/bin/true']\n";
  Write("a/sottod.toml", config);
  fs::rename(Path("a/state/sotto.db"), Path("a/state/shared.db"));
  Write("a/conf.d/10-store.toml", "store.url = 'sqlite:" + Path("a/state/shared.db") + "'\n");
  Write("a/state/handler.sh", "#!/bin/sh\n");
  Write("a/state/roster.old", "sotto-roster 1\n");
  Write("a/state/added-later", "sotto-added-later 1\n");
  Write("elsewhere/file", "");
  fs::create_symlink(Path("elsewhere"), Path("a/state/authority/link"));
  EXPECT_EQ(Reset("a").exit, 0);
  EXPECT_THAT(Files("a"),
              ElementsAre(Key("conf.d/10-store.toml"), Key("edge.recovery.before-reset"),
                          Key("sottod.toml.before-reset"), Key("state/handler.sh"),
                          Key("state/roster.old"), Key("state/shared.db")));
  EXPECT_EQ(ReadFile(Path("a/sottod.toml.before-reset")), config);
  EXPECT_TRUE(fs::exists(Path("elsewhere/file")));
}

TEST_F(Lifecycle, ADirectoryWithTheNameOfAStateFileIsNeitherSavedNorDeleted) {
  Write("a/state/roster/notes", "the operator's notes");
  EXPECT_THAT(Backup("a"), Not(HasSubstr("the operator's notes")));
  EXPECT_EQ(Reset("a").exit, 0);
  EXPECT_TRUE(fs::exists(Path("a/state/roster/notes")));
}

TEST_F(Lifecycle, ResetTouchesNothingThatItIsUnsureOf) {
  Write("other/pki/node.key", "of another program");
  Write("other/state/peers", "of another program");
  EXPECT_THAT(Reset("other").out, HasSubstr("Nothing to reset"));
  EXPECT_EQ(Files("other").size(), 2u);
  const std::string config = Path("a/sottod.toml");
  EXPECT_EQ(RunSotto({"reset", "--config", config, "--target", Path("b.sock"), "--yes"}).exit, 2);
  Write("a/sottod.toml", "[node");
  EXPECT_EQ(Reset("a").exit, 78);
  EXPECT_TRUE(fs::exists(Path("a/pki/node.key")));
  fs::remove(config);
  EXPECT_EQ(Reset("a").exit, 0);
  EXPECT_THAT(Files("a"), ElementsAre(Key("edge.recovery.before-reset")));
}

TEST_F(Lifecycle, ABackupIsPrivateAndReplacesOnlyABackup) {
  const std::vector<std::string> backup = {"backup", Path("backup"), "--dir", Path("a")};
  EXPECT_EQ(RunSotto(backup).exit, 0);
  EXPECT_EQ(RunSotto(backup).exit, 0);
  EXPECT_EQ(fs::status(Path("backup")).permissions(),
            fs::perms::owner_read | fs::perms::owner_write);
  const auto before = Files("a");
  EXPECT_EQ(RunSotto({"backup", Path("a/state/sotto.db"), "--dir", Path("a")}).exit, 5);
  const RunResult occupied = Restore("a");
  EXPECT_EQ(occupied.exit, 5);
  EXPECT_THAT(occupied.err, HasSubstr("sotto reset --dir"));
  EXPECT_EQ(Files("a"), before);
}

TEST_F(Lifecycle, ADamagedNodeDoesNotReplaceABackup) {
  const StateDirectory state(Path("a/state"));
  ASSERT_TRUE(state.Write(StateFile::kServices, "").ok());
  ASSERT_TRUE(state.TakeInventory(1).ok());
  const std::string good = Backup("a");
  Write("backup", good);
  const auto expect_refusal = [&] {
    EXPECT_EQ(RunSotto({"backup", Path("backup"), "--dir", Path("a")}).exit, 5);
    EXPECT_TRUE(ReadFile(Path("backup")) == good);
    const RunResult partial = RunSotto({"backup", "-", "--dir", Path("a")});
    EXPECT_EQ(partial.exit, 3);
    EXPECT_THAT(partial.err, HasSubstr("STATE_FILE_DAMAGED"));
  };
  for (const std::string name : {"a/state/authority/ca.key", "a/state/authority/ca.crt",
                                 "a/state/services", "a/pki/node.key"}) {
    SCOPED_TRACE(name);
    fs::rename(Path(name), Path("intact"));
    if (name.starts_with("a/state/")) expect_refusal();
    Write(name, "");
    expect_refusal();
    fs::rename(Path("intact"), Path(name));
  }
  ASSERT_TRUE(state.SetAside(StateFile::kServices).ok());
  expect_refusal();
}

TEST_F(Lifecycle, AFormerIssuerNeedsNoCaKeyIfAnotherIssuerExists) {
  const std::string key = Path("a/state/authority/ca.key");
  const CredentialsRef ca =
      Credentials::FromPem(ReadFile(Path("a/state/authority/ca.crt")), ReadFile(key)).value();
  const std::vector<CertificateRef> trusted = {ca->certificate()};
  fs::remove(key);
  ClusterRecord record;
  const auto backup_after = [&](const std::string& name, IssuerState state) {
    const RecordEntry entry = EntryFor({name, 1, CaKeyId(*ca->certificate()), state}, record);
    record.Merge(SignRecordEntry(*ca, "edge", entry).value(), "edge", trusted);
    EXPECT_TRUE(WriteEvicted(Path("a/state"), record.Text()).ok());
    return RunSotto({"backup", Path("backup"), "--dir", Path("a")}).exit;
  };
  EXPECT_EQ(backup_after("b", IssuerState::kActive), 0);
  EXPECT_EQ(backup_after("a", IssuerState::kActive), 5);
  EXPECT_EQ(backup_after("a", IssuerState::kWithdrawn), 0);
  EXPECT_EQ(backup_after("b", IssuerState::kWithdrawn), 5);
  EXPECT_EQ(Restore("restored").exit, 0);
}

TEST_F(Lifecycle, ARestoredVoterDoesNotReportItsLeasesAsLost) {
  const StateDirectory state(Path("a/state"));
  ASSERT_TRUE(state.Write(StateFile::kLeases, "").ok());
  ASSERT_TRUE(state.TakeInventory(1).ok());
  Write("backup", Backup("a"));
  ASSERT_EQ(Restore("b").exit, 0);
  EXPECT_FALSE(StateDirectory(Path("b/state")).HasLost(StateFile::kLeases));
}

TEST_F(Lifecycle, ADamagedTokenListKeepsItsIntactLinesAndAnUnreadableOneStays) {
  const std::string name = "a/state/preshared-tokens";
  const CertificateIdentity self{"edge", CertificateRole::kNode, "a"};
  Write(name, "0123\n?\nabcd\n45");
  EXPECT_TRUE(RegisterPresharedTokens(Path("a/state"), self, "", {}).ok());
  EXPECT_EQ(ReadFile(Path(name)), "0123\nabcd\n");
  fs::remove(Path(name));
  fs::remove(Path(name + ".corrupt"));
  fs::create_directory(Path(name));
  EXPECT_FALSE(RegisterPresharedTokens(Path("a/state"), self, "", {}).ok());
  EXPECT_TRUE(fs::exists(Path(name)));
}

TEST_F(Lifecycle, ARestoreElsewhereUsesOnlyTheNewDirectoryAndKeepsSettingsFromVariables) {
  {
    const Variable level("SOTTO_LOG__LEVEL", "debug");
    Write("backup", Backup("a"));
  }
  const auto before = Files("a");
  const RunResult restored = Restore("b");
  EXPECT_EQ(restored.exit, 0) << restored.err;
  Write("backup", Backup("b"));
  EXPECT_EQ(Restore("c").exit, 0);
  const std::string shown = RunSotto({"--config", Path("c/sottod.toml"), "config", "show"}).out;
  EXPECT_THAT(shown, HasSubstr("\"debug\""));
  EXPECT_THAT(shown, Not(HasSubstr(Path("a/"))));
  EXPECT_THAT(shown, Not(HasSubstr(Path("b/"))));
  EXPECT_EQ(Files("c").at("state/authority/ca.key"), before.at("state/authority/ca.key"));
  EXPECT_EQ(Reset("c").exit, 0);
  EXPECT_TRUE(fs::is_empty(Path("c")));
  EXPECT_EQ(Files("a"), before);
}

TEST_F(Lifecycle, TlsFilesInUtf16SurviveARestoreAndServeInit) {
  for (const std::string name : {"a/pki/ca.crt", "a/pki/node.crt", "a/pki/node.key"}) {
    std::string wide = "\xff\xfe";
    for (const char c : ReadFile(Path(name))) wide += {c, '\0'};
    Write(name, wide);
  }
  Write("backup", Backup("a"));
  const RunResult restored = Restore("b");
  EXPECT_EQ(restored.exit, 0) << restored.err;
  EXPECT_EQ(ReadFile(Path("b/pki/node.key")), ReadFile(Path("a/pki/node.key")));
  fs::remove(Path("a/sottod.toml"));
  const RunResult again = Init("a");
  EXPECT_EQ(again.exit, 0) << again.err;
}

TEST_F(Lifecycle, BadBackupsAreRefusedBeforeAnythingIsWritten) {
  const std::string good = Backup("a");
  ASSERT_EQ(Init("z").exit, 0);
  std::vector<std::string> bad = {"", "text", good + "\n", good, good};
  bad[3][good.size() / 2] ^= 1;
  bad[4][cli::kArchiveMagic.size()] = '2';
  for (size_t size = 1; size < good.size(); size += 997) bad.push_back(good.substr(0, size));
  const auto add = [&](const std::function<void(cli::Archive&)>& change) {
    cli::Archive archive = *cli::DecodeArchive(good);
    change(archive);
    bad.push_back(cli::EncodeArchive(archive));
  };
  for (const std::string& name : std::vector<std::string>{
           "../x", Path("x"), "state/../../x", "state/authority/../x", "state/handler.sh",
           "state/authority/ca.key/x", "conf.d/x.sh", "pki/x", "state//peers", "x\n0 y"}) {
    add([&](cli::Archive& archive) { archive[name] = "x"; });
  }
  for (const auto& entry : cli::DecodeArchive(good).value_or(cli::Archive())) {
    // A node runs without these.
    if (entry.first.starts_with("state/authority/") || entry.first == "state/setup") continue;
    add([&](cli::Archive& archive) { archive.erase(entry.first); });
    add([&](cli::Archive& archive) { archive[entry.first] = "garbage"; });
  }
  add([&](cli::Archive& archive) { archive["state/sotto.db"].resize(5000); });
  add([&](cli::Archive& archive) { archive["pki/node.key"] = ReadFile(Path("z/pki/node.key")); });
  add([&](cli::Archive& archive) { archive["settings"] = "node.name = 'z'\n"; });
  add([&](cli::Archive& archive) { archive["conf.d/zzz.toml"] = "node.state_dir = '/x'\n"; });
  for (size_t i = 0; i < bad.size(); ++i) {
    Write("backup", bad[i]);
    EXPECT_THAT(Restore("b").err, HasSubstr("BACKUP_INVALID")) << i;
    ASSERT_FALSE(fs::exists(Path("b")) || fs::exists(Path("x"))) << i;
  }
}

TEST_F(Lifecycle, ARestoreRevokesTokensWithoutAGroupAndListsTheValidGroupTokens) {
  const int64_t now_s = UnixSeconds();
  Invitations saved(Path("a/state"));
  const InviteToken plain = saved.Add({}, {*ParseEndpoint("127.0.0.1:7950")}, now_s).value();
  InviteToken valid, revoked;
  valid.secret.fill(1);
  revoked.secret.fill(2);
  std::vector<invite::GroupToken> entries;
  for (const InviteToken* token : {&valid, &revoked}) {
    invite::GroupToken& entry = entries.emplace_back();
    entry.set_secret_hash(SecretHashOf(*token));
    entry.set_group("web");
    entry.set_ends_unix_s(now_s + 3'600);
    entry.set_revoked(token == &revoked);
  }
  const auto decrypt = [](const invite::GroupToken&) { return "key"; };
  ASSERT_TRUE(saved.CopyGroupTokens(entries, decrypt, {}, now_s).ok());
  Write("backup", Backup("a"));

  const RunResult result = Restore("b");
  ASSERT_EQ(result.exit, 0) << result.err;
  EXPECT_THAT(result.err, HasSubstr(TokenIdOf(plain)));
  EXPECT_THAT(result.err, HasSubstr(TokenIdOf(valid)));
  EXPECT_THAT(result.err, Not(HasSubstr(TokenIdOf(revoked))));
  const auto check = [&](const InviteToken& token) {
    const std::string secret(token.secret.begin(), token.secret.end());
    return Invitations(Path("b/state")).Check(secret, {"web-1", "key"}, now_s).status();
  };
  EXPECT_EQ(ErrorCode(check(plain)), "TOKEN_ENDED");
  EXPECT_TRUE(check(valid).ok());
  // An interrupted restore can be repeated only if it writes the same files.
  const std::string file = Files("a").at("state/invitations");
  EXPECT_EQ(Invitations::Restore(file, now_s + 86'400)->file, Files("b").at("state/invitations"));
}

TEST_F(Lifecycle, ARestoreSkipsTransientFiles) {
  cli::Archive archive = *cli::DecodeArchive(Backup("a"));
  const std::vector<std::string> names = {"last-served", "renders", "leases"};
  for (const std::string& name : names) archive["state/" + name] = "sotto-" + name + " 1\n";
  Write("backup", cli::EncodeArchive(archive));
  const RunResult restored = Restore("b");
  EXPECT_EQ(restored.exit, 0) << restored.err;
  for (const std::string& name : names) EXPECT_FALSE(fs::exists(Path("b/state/" + name))) << name;
}

TEST_F(Lifecycle, ARestoreAsksBeforeItStartsHandlersAndNamesAMissingKek) {
  Write("a/conf.d/10.toml", "encryption.kek = 'file:" + Path("kek") +
                                "'\n[[handler]]\non = ['member_died']\nrun = ['/bin/true']\n");
  Write("backup", Backup("a"));
  const RunResult unasked = RunSotto({"restore", Path("backup"), "--dir", Path("b")});
  EXPECT_EQ(unasked.exit, 5);
  EXPECT_THAT(unasked.err, HasSubstr("/bin/true"));
  EXPECT_FALSE(fs::exists(Path("b")));
  const RunResult restored = Restore("b");
  EXPECT_EQ(restored.exit, 3);
  EXPECT_THAT(restored.err, HasSubstr(Path("kek")));
}

TEST_F(Lifecycle, ARestoreAsksBeforeItSendsAFileToADatabaseServer) {
  Write("a/conf.d/10.toml", "[store]\nurl = 'postgres://me@/keys?host=" + Path("server") +
                                "'\npassword_file = '" + Path("secret") + "'\n");
  Write("backup", Backup("a"));
  const RunResult unasked = Restore("b");
  EXPECT_EQ(unasked.exit, 5);
  EXPECT_THAT(unasked.err, HasSubstr(Path("secret") + " to log in to postgres://"));
  EXPECT_FALSE(fs::exists(Path("b")));
}

TEST_F(Lifecycle, InitAcceptsADatabaseThatHoldsOnlyAKey) {
  const std::string url = "sqlite:" + Path("a/state/sotto.db");
  ASSERT_EQ(RunSotto({"keys", "generate", "--cluster", "edge", "--to", Path("key")}).exit, 0);
  ASSERT_EQ(
      RunSotto({"keys", "import", "--from", Path("key"), "--cluster", "edge", "--store", url}).exit,
      0);
  const RunResult result = RunSotto({"init", "edge", "--dir", Path("b"), "--name", "b", "--bind",
                                     "127.0.0.1:7950", "--store", url, "--no-start"});
  EXPECT_EQ(result.exit, 0) << result.err;
}

TEST_F(Lifecycle, InitAndResetRemoveTheTemporaryFilesOfAKilledInit) {
  const std::vector<std::string> temporary = {
      "a/.edge.recovery.841.6.new", "a/.sottod.toml.810.9.new", "a/pki/.node.crt.676.4.new"};
  const auto interrupt = [&] {
    for (const std::string& name : temporary) Write(name, "secret");
  };
  Write("a/.notes.1.2.new", "the operator's");
  Write("a/.sottod.toml.new", "the operator's");
  for (const bool has_config : {true, false}) {
    interrupt();
    if (!has_config) fs::remove(Path("a/sottod.toml"));
    EXPECT_EQ(Init("a").exit, 0);
    for (const std::string& name : temporary) EXPECT_FALSE(fs::exists(Path(name))) << name;
  }
  interrupt();
  EXPECT_EQ(Reset("a").exit, 0);
  EXPECT_THAT(Files("a"), ElementsAre(Key(".notes.1.2.new"), Key(".sottod.toml.new"),
                                      Key("edge.recovery.before-reset")));
}

TEST_F(Lifecycle, InitChecksTheAdvertisedAddressEvenWithoutAStart) {
  for (const char* address : {"0.0.0.0", "[::]:7950", "224.0.0.1"}) {
    const RunResult result = RunSotto(
        {"init", "edge", "--dir", Path("b"), "--name", "b", "--advertise", address, "--no-start"});
    EXPECT_NE(result.exit, 0) << address;
    EXPECT_THAT(result.err, HasSubstr("--advertise"));
    EXPECT_TRUE(fs::is_empty(Path("b"))) << address;
  }
}

TEST_F(Lifecycle, AnInterruptedRestoreCanBeRepeatedWithTheSameBackup) {
  Write("backup", Backup("a"));
  ASSERT_EQ(Restore("b").exit, 0);
  const auto whole = Files("b");
  EXPECT_EQ(Restore("b").exit, 0);
  for (const char* name : {"b/sottod.toml", "b/state/authority/ca.key"}) fs::remove(Path(name));
  Write("b/state/authority/.ca.key.12.3.new", "half");
  const RunResult again = Restore("b");
  EXPECT_EQ(again.exit, 0) << again.err;
  EXPECT_EQ(Files("b"), whole);
  for (const char* name : {"b/state/authority/other", "b/state/roster", "b/pki/node.key"}) {
    Write(name, "not from this backup");
    const auto before = Files("b");
    EXPECT_EQ(Restore("b").exit, 5) << name;
    EXPECT_EQ(Files("b"), before);
    fs::remove(Path(name));
  }
}

TEST_F(Lifecycle, ResetWaitsForADaemonThatHasClosedItsSocketButNotExited) {
  const int lock = open(Path("a/state/lock").c_str(), O_CREAT | O_RDWR | O_CLOEXEC, 0600);
  ASSERT_EQ(flock(lock, LOCK_EX), 0);
  pollfd watch{inotify_init1(IN_CLOEXEC), POLLIN, 0};
  ASSERT_GE(inotify_add_watch(watch.fd, Path("a/state/lock").c_str(), IN_OPEN), 0);
  // It exits after the command has tested the lock twice.
  const std::jthread daemon([lock, &watch] {
    inotify_event event{};
    for (int tests = 0; tests < 2 && poll(&watch, 1, 30'000) == 1; ++tests) {
      EXPECT_GT(read(watch.fd, &event, sizeof event), 0);
    }
    close(watch.fd);
    close(lock);
  });
  const RunResult result = Reset("a");
  EXPECT_EQ(result.exit, 0) << result.err;
}

TEST_F(Lifecycle, InitWarnsThatItDoesNotWriteTheFileInSottoConfig) {
  const Variable config("SOTTO_CONFIG", Path("b/sottod.toml"));
  const RunResult elsewhere = Init("c");
  EXPECT_EQ(elsewhere.exit, 0) << elsewhere.err;
  EXPECT_THAT(elsewhere.err,
              HasSubstr("uses " + Path("c/sottod.toml") + ", not " + Path("b/sottod.toml")));
  EXPECT_FALSE(fs::exists(Path("b")));
  EXPECT_THAT(Init("b").err, Not(HasSubstr("warning")));
}

TEST_F(Lifecycle, AVariableAffectsOnlyItsCommandAndATokenIsNeverPrinted) {
  const std::string secret(100, 'q');
  const Variable token("SOTTO_TOKEN", "sotto1-" + secret);
  const Variable follow("SOTTO_NO_START", "perhaps");
  EXPECT_EQ(RunSotto({"version"}).exit, 0);
  EXPECT_THAT(RunSotto({"mkpasswd", "--generate", "alice"}).out, HasSubstr("$2b$"));
  for (const char* name : {"SOTTO_YES", "SOTTO_TARGET", "SOTTO_GOSSIP__PROFILE"}) {
    const Variable wrong(name, "sotto1-r" + secret);
    for (const RunResult& result :
         {RunSotto({"--config", Path("a/sottod.toml"), "status", "-o", "json"}),
          RunSotto({"--config", Path("a/sottod.toml"), "config", "check"})}) {
      EXPECT_THAT(result.out + result.err, Not(HasSubstr(secret.substr(0, 20)))) << name;
    }
  }
}

TEST_F(Lifecycle, TheToolFindsTheSocketInTheSameLayersAsTheDaemon) {
  FakeDaemon daemon(Path("s"));
  daemon.Answer("GET /v1/members", kMembersJson);
  Write("partial.toml", "node.cluster = 'edge'\n");
  EXPECT_EQ(RunSotto({"--config", Path("partial.toml"), "members"}).exit, 78);
  const Variable socket("SOTTO_ADMIN__SOCKET", Path("s"));
  const Variable unrelated("SOTTO_TAG_A__B", "1");
  EXPECT_EQ(RunSotto({"members"}).exit, 0);
  EXPECT_EQ(RunSotto({"--config", Path("partial.toml"), "members"}).exit, 0);
  EXPECT_EQ(RunSotto({"--config", Path("a/sottod.toml"), "members"}).exit, 0);
}

TEST_F(Lifecycle, DoctorReportsAStoppedDaemonOnce) {
  const RunResult result = RunSotto({"--config", Path("a/sottod.toml"), "doctor"});
  EXPECT_EQ(result.exit, 1);
  EXPECT_THAT(result.out, HasSubstr("DAEMON_UNREACHABLE"));
  EXPECT_EQ(result.out.find("DAEMON_UNREACHABLE"), result.out.rfind("DAEMON_UNREACHABLE"));
}

TEST_F(Lifecycle, WithoutPermissionEveryCommandSaysSo) {
  fs::permissions(Path("a"), fs::perms::none);
  const auto says_sudo = [&] {
    if (geteuid() == 0 && setuid(65534) != 0) return false;
    bool all = true;
    for (std::vector<std::string> words : std::vector<std::vector<std::string>>{{"status"},
                                                                                {"doctor"},
                                                                                {"config", "check"},
                                                                                {"config", "show"},
                                                                                {"reset", "--yes"},
                                                                                {"backup", "-"},
                                                                                {"restore", "-"}}) {
      words.insert(words.end(), {"--config", Path("a/sottod.toml")});
      const RunResult result = RunSotto(words);
      const std::string text = result.out + result.err;
      std::cerr << text;
      all = all && result.exit != 0 && text.find("ermission denied") != std::string::npos &&
            text.find("sudo") != std::string::npos;
    }
    return all;
  };
  EXPECT_EXIT(_exit(says_sudo() ? 0 : 1), ::testing::ExitedWithCode(0), "");
  fs::permissions(Path("a"), fs::perms::owner_all);
}

}  // namespace
}  // namespace sotto::testing
