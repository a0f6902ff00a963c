// The verbs that work on files: keys, certificates, the configuration.
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <boost/json.hpp>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <string>
#include <vector>

#include "crypto/pki/authority.h"
#include "sotto/certificate.h"
#include "tests/cmd/sotto/fake_daemon.h"
#include "tests/support/read_file.h"
#include "tests/support/temp_dir.h"

namespace sotto::testing {
namespace {

namespace json = boost::json;

bool Has(const std::string& text, const std::string& part) {
  return text.find(part) != std::string::npos;
}

mode_t ModeOf(const std::string& path) {
  struct stat info {};
  return stat(path.c_str(), &info) == 0 ? info.st_mode & 07777 : 0;
}

void WriteSecret(const std::string& path, const std::string& text) {
  std::ofstream(path) << text;
  chmod(path.c_str(), 0600);
}

// The data of a JSON answer.
json::value DataOf(const RunResult& result) {
  EXPECT_EQ(result.exit, 0) << result.err;
  return json::parse(result.out).at("data");
}

class Files : public ::testing::Test {
 protected:
  // A configuration with its store, without certificates.
  void Init() {
    const RunResult result =
        RunSotto({"--config", Config(), "config", "init", "--cluster", "edge-prod", "--name",
                  "gw-1", "--bind", "127.0.0.1:7950", "--create-store"});
    ASSERT_EQ(result.exit, 0) << result.err;
  }
  std::string Config() const { return dir_.File("c/sottod.toml"); }
  std::string Key() const { return dir_.File("cluster.key"); }

  TempDir dir_;
};

TEST_F(Files, AGeneratedKeyGoesToItsFileAlone) {
  for (const auto& [bits, length] : {std::pair{"128", 24}, {"192", 32}, {"256", 44}}) {
    const std::string file = dir_.File(std::string("k") + bits);
    const RunResult result =
        RunSotto({"keys", "generate", "--to", file, "--bits", bits, "--cluster", "edge-prod"});
    EXPECT_EQ(result.exit, 0) << result.err;
    const std::string key = ReadFile(file);
    EXPECT_EQ(key.size(), static_cast<size_t>(length) + 1);
    EXPECT_EQ(ModeOf(file), 0600u);
    // "9f3c-21aa" and nothing more.
    EXPECT_EQ(result.out.size(), 10u) << result.out;
    EXPECT_EQ(result.out[4], '-');
    EXPECT_FALSE(Has(result.out + result.err, key.substr(0, 20)));
  }
}

TEST_F(Files, AKeyFileIsNeverOverwritten) {
  WriteSecret(Key(), "old");
  const RunResult result = RunSotto({"keys", "generate", "--to", Key(), "--cluster", "edge-prod"});
  EXPECT_EQ(result.exit, 5);
  EXPECT_TRUE(Has(result.err, "refused FILE_EXISTS")) << result.err;
  EXPECT_EQ(ReadFile(Key()), "old");
}

TEST_F(Files, TheClustersNameIsPartOfTheFingerprint) {
  const RunResult nameless =
      RunSotto({"--config", dir_.File("none.toml"), "keys", "generate", "--to", Key()});
  EXPECT_EQ(nameless.exit, 1);
  EXPECT_TRUE(Has(nameless.err, "Pass --cluster NAME")) << nameless.err;
  EXPECT_FALSE(std::filesystem::exists(Key()));
  EXPECT_EQ(RunSotto({"keys", "generate", "--to", Key(), "--cluster", "a b"}).exit, 2);
}

TEST_F(Files, AnImportedKeyHasTheFingerprintOfTheGeneratedOne) {
  Init();
  const RunResult made = RunSotto({"--config", Config(), "keys", "generate", "--to", Key()});
  ASSERT_EQ(made.exit, 0) << made.err;
  const std::string id = made.out.substr(0, 9);
  const json::value first =
      DataOf(RunSotto({"--config", Config(), "keys", "import", "--from", Key(), "-o", "json"}));
  EXPECT_EQ(first.at("id").as_string(), id);
  EXPECT_TRUE(first.at("created").as_bool());
  // The same key again changes nothing; from standard input it is the same key.
  RunOptions piped;
  piped.in = ReadFile(Key());
  const json::value again = DataOf(
      RunSotto({"--config", Config(), "keys", "import", "--from", "-", "-o", "json"}, piped));
  EXPECT_EQ(again.at("id").as_string(), id);
  EXPECT_FALSE(again.at("created").as_bool());
}

TEST_F(Files, AKekGoesToItsFileAloneAndWrapsWhatIsImported) {
  Init();
  const std::string kek = dir_.File("kek");
  const RunResult made = RunSotto({"kek", "generate", "--to", kek});
  ASSERT_EQ(made.exit, 0) << made.err;
  EXPECT_EQ(made.out.size(), 12u) << made.out;
  const std::string id = made.out.substr(0, 11);
  EXPECT_EQ(ModeOf(kek), 0600u);
  const std::string text = ReadFile(kek);
  EXPECT_EQ(text.size(), 45u);
  EXPECT_FALSE(Has(made.out + made.err, text.substr(0, 8)));
  EXPECT_EQ(RunSotto({"kek", "generate", "--to", kek}).exit, 5) << "never over another one";
  EXPECT_EQ(ReadFile(kek), text);

  ASSERT_EQ(RunSotto({"--config", Config(), "keys", "generate", "--to", Key()}).exit, 0);
  // A plain row first, then the same key with a KEK: wrapped in place.
  ASSERT_EQ(RunSotto({"--config", Config(), "keys", "import", "--from", Key()}).exit, 0);
  std::ofstream(Config(), std::ios::app) << "[encryption]\nkek = \"file:" << kek << "\"\n";
  const json::value wrapped =
      DataOf(RunSotto({"--config", Config(), "keys", "import", "--from", Key(), "-o", "json"}));
  EXPECT_EQ(wrapped.at("kek").as_string(), id);
  EXPECT_TRUE(wrapped.at("created").as_bool());
  const std::string database = ReadFile(dir_.File("c/state/sotto.db"));
  EXPECT_TRUE(Has(database + ReadFile(dir_.File("c/state/sotto.db-wal")), "sottok1:" + id));
  const json::value again =
      DataOf(RunSotto({"--config", Config(), "keys", "import", "--from", Key(), "-o", "json"}));
  EXPECT_FALSE(again.at("created").as_bool());
  // Without the KEK there is no telling which key the row holds.
  const RunResult blind = RunSotto({"keys", "import", "--from", Key(), "--cluster", "edge-prod",
                                    "--store", "sqlite:" + dir_.File("c/state/sotto.db")});
  EXPECT_TRUE(Has(blind.err, "KEY_EXISTS")) << blind.err;
  const RunResult named =
      RunSotto({"keys", "import", "--from", Key(), "--cluster", "edge-prod", "--kek", "file:" + kek,
                "--store", "sqlite:" + dir_.File("c/state/sotto.db")});
  EXPECT_EQ(named.exit, 0) << named.err;
  EXPECT_EQ(chmod(kek.c_str(), 0644), 0);
  const RunResult open = RunSotto({"--config", Config(), "keys", "import", "--from", Key()});
  EXPECT_TRUE(Has(open.err, "SECRET_READABLE")) << open.err;
}

TEST_F(Files, AnotherKeyIsRefused) {
  Init();
  ASSERT_EQ(RunSotto({"--config", Config(), "keys", "generate", "--to", Key()}).exit, 0);
  ASSERT_EQ(RunSotto({"--config", Config(), "keys", "import", "--from", Key()}).exit, 0);
  ASSERT_EQ(RunSotto({"--config", Config(), "keys", "generate", "--to", dir_.File("other")}).exit,
            0);
  const RunResult result =
      RunSotto({"--config", Config(), "keys", "import", "--from", dir_.File("other")});
  EXPECT_EQ(result.exit, 5);
  EXPECT_TRUE(Has(result.err, "refused KEY_EXISTS")) << result.err;
}

TEST_F(Files, AHostGivesUpItsKeyForThatOfTheOthers) {
  Init();
  const std::string other = dir_.File("other");
  const std::string out = dir_.File("exported");
  const auto run = [&](std::vector<std::string> words) {
    words.insert(words.begin(), {"--config", Config(), "keys"});
    return RunSotto(words);
  };
  EXPECT_TRUE(Has(run({"export", "--to", out}).err, "KEY_MISSING"));
  ASSERT_EQ(run({"generate", "--to", Key()}).exit, 0);
  ASSERT_EQ(run({"generate", "--to", other}).exit, 0);
  ASSERT_EQ(run({"import", "--from", Key()}).exit, 0);
  // As long as no node has used the store, and with tables of sotto's.
  for (const bool is_used : {false, true}) {
    if (is_used) {
      ASSERT_EQ(run({"import", "--prepared", "--from", Key()}).exit, 5) << "it is in use";
    }
    const RunResult refused = run({"import", "--from", other});
    EXPECT_EQ(refused.exit, 5);
    EXPECT_TRUE(Has(refused.err, "--replace")) << refused.err;
    const RunResult replaced = run({"import", "--from", other, "--replace"});
    EXPECT_EQ(replaced.exit, 0) << replaced.err;
    const RunResult exported = run({"export", "--to", out});
    ASSERT_EQ(exported.exit, 0) << exported.err;
    EXPECT_EQ(ReadFile(out), ReadFile(other));
    EXPECT_EQ(ModeOf(out), 0600u);
    EXPECT_FALSE(Has(exported.out + exported.err, ReadFile(out).substr(0, 8)));
    EXPECT_EQ(run({"export", "--to", out}).exit, 5) << "never over another file";
    ASSERT_EQ(unlink(out.c_str()), 0);
    ASSERT_EQ(run({"import", "--from", Key(), "--replace"}).exit, 0);
  }
  for (const char* screen : {"-", "/dev/stdout", "/dev/tty"}) {
    const RunResult shown = run({"export", "--to", screen});
    EXPECT_NE(shown.exit, 0);
    EXPECT_FALSE(Has(shown.out + shown.err, ReadFile(Key()).substr(0, 8))) << screen;
  }
}

TEST_F(Files, ThePreparedKeyLiesBesideTheOneInUse) {
  Init();
  ASSERT_EQ(RunSotto({"--config", Config(), "keys", "generate", "--to", Key()}).exit, 0);
  const std::vector<std::string> import = {"--config", Config(), "keys",
                                           "import",   "--from", dir_.File("new"),
                                           "-o",       "json",   "--prepared"};
  ASSERT_EQ(RunSotto({"--config", Config(), "keys", "generate", "--to", dir_.File("new")}).exit, 0);
  // There must be a key in use.
  EXPECT_TRUE(Has(RunSotto(import).err, "KEY_MISSING"));
  ASSERT_EQ(RunSotto({"--config", Config(), "keys", "import", "--from", Key()}).exit, 0);
  const RunResult first = RunSotto(import);
  ASSERT_EQ(first.exit, 0) << first.err;
  EXPECT_TRUE(Has(first.err, "Run `sotto keys rotate` on this host")) << first.err;
  EXPECT_FALSE(Has(first.err, "every host")) << first.err;
  const auto data = DataOf(first);
  EXPECT_EQ(data.at("generation").to_number<int>(), 2);
  EXPECT_EQ(data.at("state").as_string(), "prepared");
  EXPECT_TRUE(data.at("created").as_bool());
  // The same again is nothing new, another one beside it is refused, and so is the one in use.
  EXPECT_FALSE(DataOf(RunSotto(import)).at("created").as_bool());
  ASSERT_EQ(RunSotto({"--config", Config(), "keys", "generate", "--to", dir_.File("third")}).exit,
            0);
  for (const std::string& other : {dir_.File("third"), Key()}) {
    const RunResult refused =
        RunSotto({"--config", Config(), "keys", "import", "--prepared", "--from", other});
    EXPECT_EQ(refused.exit, 5) << refused.err;
    EXPECT_TRUE(Has(refused.err, "refused KEY_STATE")) << refused.err;
  }
  // The row in use is as it was.
  EXPECT_FALSE(
      DataOf(RunSotto({"--config", Config(), "keys", "import", "--from", Key(), "-o", "json"}))
          .at("created")
          .as_bool());
}

TEST_F(Files, BadKeysEachHaveTheirCodeAndAreNeverShown) {
  Init();
  const std::string url = "sqlite:" + dir_.File("c/state/sotto.db");
  const std::pair<std::string, std::string> rows[] = {
      {"", "KEY_EMPTY"},
      {"\n", "KEY_EMPTY"},
      {"not base64 at all", "KEY_BAD_BASE64"},
      {"AAECAwQFBgcICQoLDA0ODw", "KEY_BAD_BASE64"},
      {"AAECAwQFBgcICQoLDA0O", "KEY_BAD_LENGTH"},
      {"00112233445566778899aabbccddeeff", "KEY_LOOKS_HEX"},
      {"cGFzc3dvcmRwYXNzd29yZA==", "KEY_WEAK"},
      {std::string(1025, 'A'), "KEY_TOO_LONG"},
  };
  for (const auto& [text, code] : rows) {
    WriteSecret(Key(), text);
    const RunResult result =
        RunSotto({"keys", "import", "--from", Key(), "--store", url, "--cluster", "edge-prod"});
    EXPECT_EQ(result.exit, 1) << code;
    EXPECT_TRUE(Has(result.err, "error " + code)) << result.err;
    if (text.size() > 8) {
      EXPECT_FALSE(Has(result.out + result.err, text.substr(0, 16)));
    }
  }
  chmod(Key().c_str(), 0644);
  const RunResult open =
      RunSotto({"keys", "import", "--from", Key(), "--store", url, "--cluster", "edge-prod"});
  EXPECT_EQ(open.exit, 5);
  EXPECT_TRUE(Has(open.err, "SECRET_READABLE")) << open.err;
}

TEST_F(Files, AKeyIsNotTypedAtATerminal) {
  Init();
  RunOptions terminal;
  terminal.in_is_terminal = true;
  const RunResult result =
      RunSotto({"--config", Config(), "keys", "import", "--from", "-"}, terminal);
  EXPECT_EQ(result.exit, 2) << result.err;
}

TEST_F(Files, AMissingStoreIsNotMadeByAnImport) {
  ASSERT_EQ(RunSotto({"keys", "generate", "--to", Key(), "--cluster", "c"}).exit, 0);
  const std::string db = dir_.File("none.db");
  const RunResult result =
      RunSotto({"keys", "import", "--from", Key(), "--store", "sqlite:" + db, "--cluster", "c"});
  EXPECT_EQ(result.exit, 1);
  EXPECT_TRUE(Has(result.err, "DB_MISSING")) << result.err;
  EXPECT_FALSE(std::filesystem::exists(db));
  const RunResult server = RunSotto({"keys", "import", "--from", Key(), "--store",
                                     "postgres://u:hunter2@h/db", "--cluster", "c"});
  EXPECT_TRUE(Has(server.err, "STORE_URL_INVALID")) << server.err;
  EXPECT_FALSE(Has(server.err, "hunter2")) << server.err;
}

TEST_F(Files, AHiddenFileNameKeepsTheAdviceFields) {
  const RunResult result =
      RunSotto({"keys", "import", "--from", "hunter2", "--store", "sqlite:" + dir_.File("a.db"),
                "--cluster", "c", "-o", "json"});
  EXPECT_TRUE(Has(result.out, "FILE_MISSING")) << result.out;
  EXPECT_FALSE(Has(result.out, "null")) << result.out;
  EXPECT_FALSE(Has(result.out + result.err, "hunter2")) << result.out << result.err;
}

class Certs : public Files {
 protected:
  RunResult Sotto(std::vector<std::string> args) {
    args.insert(args.end(), {"--dir", Pki()});
    return RunSotto(args);
  }
  void Create() {
    const RunResult result = Sotto({"certs", "ca", "create", "--cluster", "edge-prod"});
    ASSERT_EQ(result.exit, 0) << result.err;
  }
  std::string Pki() const { return dir_.File("pki"); }
};

TEST_F(Certs, AnIssuedCertificateSpeaksForItsNode) {
  Create();
  EXPECT_EQ(ModeOf(Pki() + "/ca.key"), 0600u);
  EXPECT_EQ(ModeOf(Pki() + "/ca.crt"), 0644u);
  const RunResult issued = Sotto({"certs", "issue", "gw-1", "gw-2", "--days", "7"});
  ASSERT_EQ(issued.exit, 0) << issued.err;
  EXPECT_TRUE(Has(issued.out, "sotto://edge-prod/node/gw-2")) << issued.out;
  EXPECT_EQ(ModeOf(Pki() + "/gw-1.key"), 0600u);
  EXPECT_EQ(ModeOf(Pki() + "/gw-1.crt"), 0644u);
  const auto trust = TrustStore::Create(ReadFile(Pki() + "/ca.crt"), "", "edge-prod", 1);
  ASSERT_TRUE(trust.ok()) << trust.status();
  const auto leaf = Certificate::FromPem(ReadFile(Pki() + "/gw-1.crt"));
  ASSERT_TRUE(leaf.ok());
  const auto identity = (*trust)->Verify(**leaf, {}, CertificateRole::kNode, time(nullptr));
  ASSERT_TRUE(identity.ok()) << identity.status();
  EXPECT_EQ(identity->name, "gw-1");
  EXPECT_NEAR(static_cast<double>((*leaf)->not_after_unix_s() - time(nullptr)), 7 * 86'400.0, 60);
  EXPECT_TRUE(
      Credentials::FromPem(ReadFile(Pki() + "/gw-1.crt"), ReadFile(Pki() + "/gw-1.key")).ok());
}

TEST_F(Certs, AnAdminIsNoNode) {
  Create();
  ASSERT_EQ(Sotto({"certs", "issue", "ann", "--admin", "--kind", "ed25519"}).exit, 0);
  const auto leaf = Certificate::FromPem(ReadFile(Pki() + "/ann.crt"));
  ASSERT_TRUE(leaf.ok());
  EXPECT_EQ(ToUri(*(*leaf)->Identity()), "sotto://edge-prod/admin/ann");
}

TEST_F(Certs, NothingIsOverwritten) {
  Create();
  const std::string before = ReadFile(Pki() + "/ca.crt");
  const RunResult again = Sotto({"certs", "ca", "create", "--cluster", "other"});
  EXPECT_EQ(again.exit, 5);
  EXPECT_TRUE(Has(again.err, "refused FILE_EXISTS")) << again.err;
  EXPECT_EQ(ReadFile(Pki() + "/ca.crt"), before);
  ASSERT_EQ(Sotto({"certs", "issue", "gw-1"}).exit, 0);
  // All names are looked at first: gw-0 is not made either.
  EXPECT_EQ(Sotto({"certs", "issue", "gw-0", "gw-1"}).exit, 5);
  EXPECT_FALSE(std::filesystem::exists(Pki() + "/gw-0.key"));
  EXPECT_EQ(Sotto({"certs", "issue", "ca"}).exit, 5);
  EXPECT_EQ(ReadFile(Pki() + "/ca.crt"), before);
}

TEST_F(Certs, RenewingReplacesThePairAndKeepsTheFormerCertificate) {
  Create();
  ASSERT_EQ(Sotto({"certs", "issue", "gw-1", "--kind", "ed25519"}).exit, 0);
  const std::string before = ReadFile(Pki() + "/gw-1.crt");
  const RunResult refused = Sotto({"certs", "issue", "gw-1"});
  EXPECT_EQ(refused.exit, 5);
  EXPECT_TRUE(Has(refused.err, "sotto certs issue gw-1 --renew --dir")) << refused.err;
  ASSERT_EQ(Sotto({"certs", "issue", "gw-1", "--renew"}).exit, 0);
  const std::string after = ReadFile(Pki() + "/gw-1.crt");
  EXPECT_NE(after, before);
  EXPECT_TRUE(Credentials::FromPem(after, ReadFile(Pki() + "/gw-1.key")).ok());
  EXPECT_EQ(ModeOf(Pki() + "/gw-1.key"), 0600u);
  const auto former = Certificate::FromPem(before);
  EXPECT_EQ(ReadFile(Pki() + "/former/gw-1-" + (*former)->SerialHex() + ".crt"), before);
  const auto renewed = Certificate::FromPem(after);
  EXPECT_EQ((*renewed)->KeyText(), "ED25519");
  EXPECT_NEAR(static_cast<double>((*renewed)->not_after_unix_s() - time(nullptr)), 800 * 86'400.0,
              60);
  // The authority's own files are named like those of a node "ca".
  const std::string ca = ReadFile(Pki() + "/ca.key");
  EXPECT_EQ(Sotto({"certs", "issue", "ca", "--renew"}).exit, 5);
  EXPECT_EQ(ReadFile(Pki() + "/ca.key"), ca);
}

TEST_F(Certs, AnUnfinishedFirstCaInstallationCanIssue) {
  Create();
  std::ofstream(Pki() + "/ca.key", std::ios::app)
      << "\nsotto will move this certificate to ca.crt:\n"
      << ReadFile(Pki() + "/ca.crt");
  std::filesystem::remove(Pki() + "/ca.crt");
  const RunResult issued = Sotto({"certs", "issue", "gw-1"});
  EXPECT_EQ(issued.exit, 0) << issued.err;
}

TEST_F(Certs, AnOperatorsRenewalKeepsTheGroupButIsNoUseOfItsToken) {
  Create();
  ASSERT_EQ(Sotto({"certs", "issue", "gw-1"}).exit, 0);
  const std::string path = Pki() + "/gw-1.crt";
  const CertificateRef first = Certificate::FromPem(ReadFile(path)).value();
  IssueRequest request;
  request.identity = first->Identity().value();
  request.not_before_unix_s = first->not_before_unix_s();
  request.not_after_unix_s = first->not_after_unix_s();
  request.mark = {.group = "web", .token = "t1", .token_used_unix_ms = 5};
  const PemPair ca{ReadFile(Pki() + "/ca.crt"), ReadFile(Pki() + "/ca.key")};
  std::ofstream(path) << IssueCertificate(ca, request).value().certificate_pem;
  ASSERT_EQ(Sotto({"certs", "issue", "gw-1", "--renew"}).exit, 0);
  EXPECT_EQ(GroupMarkOf(*Certificate::FromPem(ReadFile(path)).value()), (GroupMark{"web", "t1"}));
}

TEST_F(Certs, RevokingANameTakesAllThatWasIssuedToItAndKeepsTheRest) {
  Create();
  ASSERT_EQ(Sotto({"certs", "issue", "gw", "gw-1", "gw-2", "gw-3"}).exit, 0);
  const std::string first = ReadFile(Pki() + "/gw-2.crt");
  const std::string alike = ReadFile(Pki() + "/gw-1.crt");
  ASSERT_EQ(Sotto({"certs", "issue", "gw-1", "--renew"}).exit, 0);
  ASSERT_EQ(Sotto({"certs", "issue", "gw-2", "--renew"}).exit, 0);
  const auto third = Certificate::FromPem(ReadFile(Pki() + "/gw-3.crt"));
  ASSERT_EQ(Sotto({"certs", "revoke", (*third)->SerialHex()}).exit, 0);
  ASSERT_EQ(Sotto({"certs", "revoke", "gw"}).exit, 0);
  const RunResult revoked = Sotto({"certs", "revoke", "gw-2"});
  ASSERT_EQ(revoked.exit, 0) << revoked.err;
  EXPECT_TRUE(Has(revoked.out, "4 certificates revoked in total")) << revoked.out;
  const auto trust =
      TrustStore::Create(ReadFile(Pki() + "/ca.crt"), ReadFile(Pki() + "/ca.crl"), "edge-prod", 1);
  ASSERT_TRUE(trust.ok()) << trust.status();
  const auto is_good = [&](const std::string& pem) {
    return (*trust)
        ->Verify(**Certificate::FromPem(pem), {}, CertificateRole::kNode, time(nullptr))
        .ok();
  };
  EXPECT_TRUE(is_good(ReadFile(Pki() + "/gw-1.crt")));
  EXPECT_TRUE(is_good(alike)) << "it is not gw's";
  EXPECT_FALSE(is_good(ReadFile(Pki() + "/gw-2.crt")));
  EXPECT_FALSE(is_good(first));
  EXPECT_FALSE(is_good(ReadFile(Pki() + "/gw-3.crt")));
  // A slip in a name is told, and so is a list that cannot be carried on.
  EXPECT_EQ(Sotto({"certs", "revoke", "gw-9"}).exit, 1);
  EXPECT_EQ(Sotto({"certs", "revoke", "ab"}).exit, 1);
  std::ofstream(Pki() + "/ca.crl") << "";
  EXPECT_TRUE(Has(Sotto({"certs", "revoke", "gw-1"}).err, "CRL_UNREADABLE"));
  EXPECT_EQ(ReadFile(Pki() + "/ca.crl"), "");
}

TEST_F(Certs, BadNamesAreRefusedBeforeAnythingIsWritten) {
  Create();
  for (const std::string& name :
       {std::string("../x"), std::string("a/b"), std::string(""), std::string("a b"),
        std::string("-x"), std::string(129, 'a'), std::string("x\n"), std::string(".x")}) {
    const RunResult result = Sotto({"certs", "issue", "fine", "--", name});
    EXPECT_NE(result.exit, 0) << name;
    EXPECT_FALSE(std::filesystem::exists(Pki() + "/fine.key")) << name;
  }
  EXPECT_EQ(Sotto({"certs", "issue", "a", "a"}).exit, 2);
  for (const char* cluster : {"a b", "a/b", "aaaaaaaaaabbbbbbbbbbccccccccccddddddddddx"}) {
    EXPECT_EQ(
        RunSotto({"certs", "ca", "create", "--dir", dir_.File("p2"), "--cluster", cluster}).exit,
        2);
  }
  EXPECT_FALSE(std::filesystem::exists(dir_.File("p2")));
}

TEST_F(Certs, WithoutACaTheNextStepIsTold) {
  const RunResult result = Sotto({"certs", "issue", "gw-1"});
  EXPECT_EQ(result.exit, 1);
  EXPECT_TRUE(Has(result.err, "FILE_MISSING")) << result.err;
  EXPECT_TRUE(Has(result.err, "sotto certs ca create")) << result.err;
}

TEST_F(Certs, ListAndShowTellExpiryAndSurviveRubbish) {
  Create();
  IssueRequest request;
  request.identity = {"edge-prod", CertificateRole::kNode, "gw-1"};
  request.not_before_unix_s = time(nullptr) - 28 * 86'400;
  request.not_after_unix_s = time(nullptr) + 2 * 86'400;
  const auto old =
      IssueCertificate({ReadFile(Pki() + "/ca.crt"), ReadFile(Pki() + "/ca.key")}, request);
  ASSERT_TRUE(old.ok()) << old.status();
  std::ofstream(Pki() + "/gw-1.crt") << old->certificate_pem;
  const RunResult table = Sotto({"certs", "ls"});
  EXPECT_EQ(table.exit, 0) << table.err;
  EXPECT_TRUE(Has(table.out, "ca ")) << table.out;
  EXPECT_TRUE(Has(table.out, "sotto://edge-prod/node/gw-1")) << table.out;
  const json::value rows = DataOf(Sotto({"certs", "ls", "-o", "json"}));
  ASSERT_EQ(rows.as_array().size(), 2u);
  EXPECT_EQ(rows.at(0).at("use").as_string(), "ca");
  EXPECT_EQ(rows.at(1).at("state").as_string(), "ends soon");
  json::value one = DataOf(Sotto({"certs", "show", "gw-1", "-o", "json"}));
  one.as_object()["valid_s"] = rows.at(1).at("valid_s");  // a second may have passed
  EXPECT_EQ(one, rows.at(1));
  EXPECT_TRUE(Has(Sotto({"certs", "show", Pki() + "/ca.crt"}).out, "O=edge-prod"));
  EXPECT_EQ(Sotto({"certs", "show", "nobody"}).exit, 1);
  // As Windows names them, beside where the command runs.
  const std::string here = "node-" + std::to_string(getpid()) + ".cer";
  std::filesystem::copy_file(Pki() + "/gw-1.crt", here);
  EXPECT_TRUE(Has(Sotto({"certs", "show", here}).out, "gw-1"));
  std::filesystem::remove(here);
  std::ofstream(Pki() + "/odd.crt") << "rubbish";
  const RunResult odd = Sotto({"certs", "ls"});
  EXPECT_EQ(odd.exit, 3);
  EXPECT_TRUE(Has(odd.out, "unreadable")) << odd.out;
  EXPECT_TRUE(Has(odd.out, "gw-1")) << odd.out;
}

TEST_F(Certs, ARevokedCertificateIsShownAsRevokedWithTheDate) {
  Create();
  ASSERT_EQ(Sotto({"certs", "issue", "gw-1", "gw-2"}).exit, 0);
  const RunResult revoked = Sotto({"certs", "revoke", "gw-2"});
  EXPECT_TRUE(Has(revoked.err, "sotto keys rotate")) << revoked.err;
  EXPECT_TRUE(Has(revoked.err, "no daemon confirmed")) << revoked.err;
  const json::value rows = DataOf(Sotto({"certs", "ls", "-o", "json"}));
  ASSERT_EQ(rows.as_array().size(), 3u);
  EXPECT_EQ(rows.at(1).at("state"), "valid");
  EXPECT_TRUE(rows.at(1).at("revoked_at").is_null());
  EXPECT_EQ(rows.at(2).at("state"), "revoked");
  const std::string day = std::string(rows.at(2).at("revoked_at").as_string()).substr(0, 10);
  EXPECT_TRUE(Has(Sotto({"certs", "ls"}).out, "revoked " + day));
  const RunResult shown = RunSotto({"certs", "show", Pki() + "/gw-2.crt"});
  EXPECT_TRUE(Has(shown.out, "revoked_at  " + day)) << shown.out;
  // A list that cannot be read is told, and not taken for one that revokes nobody.
  std::ofstream(Pki() + "/ca.crl") << "rubbish";
  const RunResult odd = Sotto({"certs", "ls"});
  EXPECT_EQ(odd.exit, 3);
  EXPECT_TRUE(Has(odd.err, "CRL_UNREADABLE")) << odd.err;
}

TEST_F(Certs, WithoutAFolderItLooksWhereTheConfigurationSays) {
  Create();
  ASSERT_EQ(Sotto({"certs", "issue", "gw-1"}).exit, 0);
  ASSERT_EQ(Sotto({"certs", "revoke", "gw-1"}).exit, 0);
  std::filesystem::rename(Pki() + "/gw-1.crt", dir_.File("node.pem"));
  std::filesystem::rename(Pki() + "/ca.crl", dir_.File("lists.pem"));
  std::ofstream(dir_.File("c.toml"))
      << "[node]\ncluster = \"edge-prod\"\nname = \"gw-1\"\n[gossip]\nbind = \"127.0.0.1:0\"\n"
      << "[sync.tls]\nca = \"pki/ca.crt\"\ncert = \"node.pem\"\nkey = \"pki/gw-1.key\"\n"
      << "crl = \"lists.pem\"\n";
  const RunResult result = RunSotto({"--config", dir_.File("c.toml"), "certs", "ls"});
  EXPECT_EQ(result.exit, 0) << result.err;
  EXPECT_TRUE(Has(result.out, Pki() + "/ca.crt")) << result.out;
  EXPECT_TRUE(Has(result.out, dir_.File("node.pem"))) << result.out;
  EXPECT_TRUE(Has(result.out, "revoked 20")) << result.out;
  const RunResult shown = RunSotto({"--config", dir_.File("c.toml"), "certs", "show", "node.pem"});
  EXPECT_TRUE(Has(shown.out, "state       revoked")) << shown.out << shown.err;
}

TEST_F(Files, InitWritesAConfigurationThatChecks) {
  Init();
  EXPECT_EQ(ModeOf(Config()), 0644u);
  EXPECT_EQ(ModeOf(dir_.File("c/state/sotto.db")), 0600u);
  const std::string before = ReadFile(Config());
  EXPECT_TRUE(Has(before, "edge-prod"));
  const RunResult again =
      RunSotto({"--config", Config(), "config", "init", "--cluster", "c", "--bind", "127.0.0.1:1"});
  EXPECT_EQ(again.exit, 5);
  EXPECT_EQ(ReadFile(Config()), before);
  const RunResult shallow = RunSotto({"--config", Config(), "config", "check", "--shallow"});
  EXPECT_EQ(shallow.exit, 0) << shallow.out;
  EXPECT_TRUE(Has(shallow.out, "0 errors, 0 warnings")) << shallow.out;
  EXPECT_TRUE(Has(shallow.out, ". This check did not start the node.\n")) << shallow.out;
  // Deep: the certificates are not there yet.
  const RunResult deep = RunSotto({"--config", Config(), "config", "check"});
  EXPECT_EQ(deep.exit, 78);
  EXPECT_TRUE(Has(deep.out, "ca.crt")) << deep.out;
}

TEST_F(Files, InitWithoutAStoreMakesNone) {
  ASSERT_EQ(RunSotto({"--config", Config(), "config", "init", "--cluster", "c", "--bind",
                      "127.0.0.1:7950"})
                .exit,
            0);
  EXPECT_FALSE(std::filesystem::exists(dir_.File("c/state")));
  const RunResult bad = RunSotto({"--config", dir_.File("d/x.toml"), "config", "init", "--cluster",
                                  "c", "--bind", "nonsense:x:y"});
  EXPECT_EQ(bad.exit, 2) << bad.err;
  EXPECT_FALSE(std::filesystem::exists(dir_.File("d")));
}

TEST_F(Files, CheckNamesFileLineAndColumn) {
  std::ofstream(dir_.File("bad.toml")) << "[node]\ncluster = \"c\"\n[encription]\nx = 1\n";
  const RunResult result = RunSotto({"--config", dir_.File("bad.toml"), "config", "check"});
  EXPECT_EQ(result.exit, 78);
  EXPECT_TRUE(Has(result.out, dir_.File("bad.toml") + ":3:")) << result.out;
  EXPECT_TRUE(Has(result.out, "did you mean \"encryption\"?")) << result.out;
  EXPECT_TRUE(Has(result.out, ". This check did not start the node.\n")) << result.out;
  const RunResult json_result =
      RunSotto({"--config", dir_.File("bad.toml"), "config", "check", "-o", "json"});
  EXPECT_EQ(json_result.exit, 78);
  EXPECT_EQ(json::parse(json_result.out).at("schema").as_string(), "sotto.findings/1");
  EXPECT_EQ(RunSotto({"--config", dir_.File("none.toml"), "config", "check"}).exit, 78);
}

// The word first, what ends a start before what does not.
TEST_F(Files, CheckSaysWhatIsAnErrorAndWhatIsNot) {
  const std::string file = dir_.File("c.toml");
  std::ofstream(file) << "[node]\ncluster = \"c\"\nname = \"n\"\nstate_dir = \"state\"\n"
                      << "[gossip]\nbind = \"127.0.0.1:0\"\njoin = \"10.9.8.6:7950\"\n"
                      << "[store]\ncreate = true\n"
                      << "[sync.tls]\nca = \"a\"\ncert = \"b\"\nkey = \"k\"\n";
  const RunResult result = RunSotto({"--config", file, "config", "check"});
  EXPECT_EQ(result.exit, 78);
  std::string levels;
  std::istringstream lines(result.out);
  for (std::string line; std::getline(lines, line) && line[0] != '3';) {
    if (line[0] == ' ') continue;  // what to do
    EXPECT_EQ(line.find_first_not_of(' ', line.find(' ')), 8u) << line;
    levels += line[0];
  }
  EXPECT_EQ(levels, "eeewn") << result.out;
}

// The advice of each step leads to the next one, and not back.
TEST_F(Files, WhoForgotTheStoreIsToldHowToMakeIt) {
  const std::vector<std::string> init = {"--config",  Config(), "config", "init",
                                         "--cluster", "c",      "--bind", "127.0.0.1:7950"};
  ASSERT_EQ(RunSotto(init).exit, 0);
  const RunResult check = RunSotto({"--config", Config(), "config", "check"});
  const std::string way = "sottod --config " + Config() + " --set store.create=true";
  EXPECT_TRUE(Has(check.out, way)) << check.out;
  const RunResult again = RunSotto(init);
  EXPECT_EQ(again.exit, 5);
  EXPECT_TRUE(Has(again.err, "do      sotto --config " + Config() + " config check")) << again.err;
  std::vector<std::string> with_store = init;
  with_store.emplace_back("--create-store");
  const RunResult late = RunSotto(with_store);
  EXPECT_EQ(late.exit, 5);
  EXPECT_TRUE(Has(late.err, "run once: " + way)) << late.err;
  EXPECT_FALSE(Has(RunSotto({"explain", "DB_MISSING"}).out, "config init"));
}

TEST_F(Files, ShowTellsWhichLayerWon) {
  Init();
  const RunResult result = RunSotto(
      {"--config", Config(), "config", "show", "node.name", "log", "--origin", "-o", "tsv"});
  EXPECT_EQ(result.exit, 0) << result.err;
  EXPECT_TRUE(Has(result.out, "node.name\t\"gw-1\"\t" + Config() + ":")) << result.out;
  EXPECT_FALSE(Has(result.out, "node.cluster")) << result.out;
  setenv("SOTTO_LOG__LEVEL", "debug", 1);
  EXPECT_TRUE(
      Has(RunSotto({"--config", Config(), "config", "show", "--origin"}).out, "SOTTO_LOG__LEVEL"));
  unsetenv("SOTTO_LOG__LEVEL");
  const RunResult unknown = RunSotto({"--config", Config(), "config", "show", "node.nmae"});
  EXPECT_EQ(unknown.exit, 2);
  EXPECT_TRUE(Has(unknown.err, "did you mean \"node.name\"?")) << unknown.err;
}

TEST_F(Files, TheConfigurationNamesTheSocket) {
  const std::string socket = dir_.File("admin/s");
  std::filesystem::create_directory(dir_.File("admin"));
  ASSERT_EQ(RunSotto({"--config", Config(), "config", "init", "--cluster", "c", "--bind",
                      "127.0.0.1:7950", "--socket", socket})
                .exit,
            0);
  FakeDaemon daemon(socket);
  daemon.Answer("GET /v1/tags", kTagsJson);
  EXPECT_EQ(RunSotto({"--config", Config(), "tags"}).exit, 0);
  const RunResult missing = RunSotto({"--config", dir_.File("none.toml"), "tags"});
  EXPECT_EQ(missing.exit, 78) << missing.err;
}

}  // namespace
}  // namespace sotto::testing
