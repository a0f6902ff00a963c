#include "gossip/server/config/check_config.h"

#include <grp.h>
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <chrono>
#include <filesystem>
#include <fstream>
#include <string>

#include "gossip/server/config/check_places.h"
#include "sotto/certificate.h"
#include "store/cluster_key.h"
#include "store/files/kek_source.h"
#include "store/files/node_state.h"
#include "store/open_store.h"
#include "store/schema.h"
#include "store/tables/key_table.h"
#include "tests/support/other_user.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_dir.h"
#include "tests/support/test_pki.h"

namespace sotto {
namespace {

using testing::Contains;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

// A folder with everything that a node needs; each test spoils one thing.
class CheckConfigTest : public testing::Test {
 protected:
  CheckConfigTest() : pki_("edge") {
    Write("ca.crt", pki_.ca_pem(), 0644);
    Put(pki_.Issue("gw-1"));
    const auto table = OpenSystemsTable("sqlite:" + dir_.File("s.db"), {.create = true});
    SOTTO_CHECK(table.ok());
    SOTTO_CHECK(LoadOrCreateClusterKey(**table, "edge", {.may_create = true}).ok());
  }

  void Write(const std::string& name, const std::string& text, mode_t mode) {
    std::ofstream(dir_.File(name)) << text;
    SOTTO_CHECK(chmod(dir_.File(name).c_str(), mode) == 0);
  }

  void Put(const PemPair& pair) {
    Write("node.crt", pair.certificate_pem, 0644);
    Write("node.key", pair.key_pem, 0600);
  }

  // "error CERT_EXPIRED sync.tls.cert" for each finding.
  std::vector<std::string> Check(const std::string& more = "",
                                 const std::string& url = "sqlite:s.db") {
    const std::string text =
        std::string(
            "node.cluster = 'edge'\nnode.name = 'gw-1'\nnode.state_dir = 'state'\n"
            "sync.tls.ca = 'ca.crt'\nsync.tls.cert = 'node.crt'\nsync.tls.key = 'node.key'\n"
            "store.url = '") +
        url + "'\n" +
        (more.find("gossip.bind") == std::string::npos ? "gossip.bind = '127.0.0.1:0'\n" : "") +
        (more.find("gossip.") == std::string::npos ? "gossip.advertise = '10.9.8.7:7950'\n" : "") +
        more;
    loaded_ = LoadConfigText(text, dir_.File("sottod.toml"));
    findings_ = CheckConfig(loaded_, Options());
    std::vector<std::string> words;
    for (const ConfigFinding& finding : findings_) {
      const std::string key = finding.message.substr(0, finding.message.find_first_of(": "));
      words.push_back(std::string(ToString(finding.level)) + " " + finding.code + " " + key);
    }
    return words;
  }

  // No name server is asked.
  CheckOptions Options() const {
    CheckOptions options;
    options.now_unix_s = pki_.now();
    options.has_address = [](const std::string& host) { return host != "nowhere.internal"; };
    return options;
  }

  TempDir dir_;
  TestPki pki_;
  ConfigResult loaded_;
  std::vector<ConfigFinding> findings_;
};

TEST_F(CheckConfigTest, FindsNothingWhereAllIsWell) {
  EXPECT_THAT(Check(), IsEmpty());
  EXPECT_NE(access(dir_.File("state").c_str(), F_OK), 0) << "the check made a folder";
}

TEST_F(CheckConfigTest, JudgesTheFiles) {
  chmod(dir_.File("node.key").c_str(), 0644);
  EXPECT_THAT(Check(), ElementsAre("error SECRET_READABLE sync.tls.key"));
  EXPECT_EQ(findings_[0].fix, "chmod 0600 " + dir_.File("node.key"));
  EXPECT_EQ(findings_[0].where, dir_.File("sottod.toml") + ":6:16");
  chmod(dir_.File("node.key").c_str(), 0600);
  chmod(dir_.File("ca.crt").c_str(), 0666);
  EXPECT_THAT(Check(), ElementsAre("error FILE_WRITABLE sync.tls.ca"));
  chmod(dir_.File("ca.crt").c_str(), 0644);
  unlink(dir_.File("node.crt").c_str());
  EXPECT_THAT(Check("sync.tls.crl = 'none'\n"),
              ElementsAre("error FILE_MISSING sync.tls.cert", "error FILE_MISSING sync.tls.crl"));
}

TEST_F(CheckConfigTest, JudgesTheCertificate) {
  struct {
    const char* name;
    PemPair pair;
    const char* finding;
  } const rows[] = {
      {"another node's", pki_.Issue("gw-2"), "error CERT_WRONG_NAME sync.tls.cert"},
      {"another CA of the same name", TestPki("edge").Issue("gw-1"),
       "error CERT_UNTRUSTED sync.tls.cert"},
  };
  for (const auto& row : rows) {
    Put(row.pair);
    EXPECT_THAT(Check(), ElementsAre(row.finding)) << row.name;
  }
  Put(TestPki("other").Issue("gw-2"));
  EXPECT_THAT(Check(), ElementsAre("error CERT_UNTRUSTED sync.tls.cert",
                                   "error CERT_OTHER_CLUSTER sync.tls.cert",
                                   "error CERT_WRONG_NAME sync.tls.cert"));
  IssueRequest expired = pki_.Request("gw-1");
  expired.not_before_unix_s = pki_.now() - 1000;
  expired.not_after_unix_s = pki_.now() - 10;
  Put(pki_.Issue(expired));
  // The node would start, and be red until a new one is loaded.
  EXPECT_THAT(Check(), ElementsAre("warning CERT_EXPIRED sync.tls.cert"));
  IssueRequest early = pki_.Request("gw-1");
  early.not_before_unix_s = pki_.now() + 600;
  Put(pki_.Issue(early));
  EXPECT_THAT(Check(), ElementsAre("warning CERT_NOT_YET_VALID sync.tls.cert"));
  IssueRequest soon = pki_.Request("gw-1");
  soon.not_before_unix_s = pki_.now() - 740 * 86'400;
  soon.not_after_unix_s = pki_.now() + 59 * 86'400;
  Put(pki_.Issue(soon));
  EXPECT_THAT(Check(), ElementsAre("warning CERT_EXPIRES_SOON sync.tls.cert"));
  Put(pki_.Issue("gw-1"));
  Write("node.key", pki_.Issue("gw-1").key_pem, 0600);
  EXPECT_THAT(Check(), ElementsAre("error CERT_KEY_MISMATCH sync.tls.cert"));
  Put(pki_.Issue("gw-1"));
  for (const std::string& text :
       {std::string("nothing"), std::string(), pki_.ca_pem() + pki_.ca_pem().substr(0, 300)}) {
    Write("ca.crt", text, 0644);
    EXPECT_THAT(Check(), ElementsAre("error CA_UNREADABLE sync.tls.ca")) << text;
  }
  Write("ca.crt", pki_.ca_pem(), 0644);
  for (const char* name : {"node.crt", "node.key"}) {
    Put(pki_.Issue("gw-1"));
    Write(name, "", 0600);
    EXPECT_EQ(Check().size(), 1u) << name;
  }
}

TEST_F(CheckConfigTest, NamesTheIssuerThatIsMissingAndThoseThatAreThere) {
  Put(TestPki("other").Issue("gw-1"));
  Check();
  ASSERT_EQ(findings_.size(), 2u);
  EXPECT_EQ(findings_[1].code, "CERT_OTHER_CLUSTER");
  const std::string wanted = (*Certificate::FromPem(TestPki("other").ca_pem()))->SubjectText();
  const std::string held = (*Certificate::FromPem(pki_.ca_pem()))->SubjectText();
  EXPECT_THAT(findings_[0].message, HasSubstr("issued by an unknown CA, " + wanted));
  EXPECT_THAT(findings_[0].message, HasSubstr(dir_.File("ca.crt") + " contains " + held));
  Put(TestPki("edge").Issue("gw-1"));
  Check();
  ASSERT_EQ(findings_.size(), 1u);
  EXPECT_THAT(findings_[0].message, HasSubstr(" contains " + held + ", but its key did not sign"));
}

TEST_F(CheckConfigTest, JudgesRevocationLists) {
  const PemPair pair = pki_.Issue("gw-1");
  Put(pair);
  const std::string setting = "sync.tls.crl = '" + dir_.File("ca.crl") + "'\n";
  const std::string serial = (*Certificate::FromPem(pair.certificate_pem))->SerialHex();
  const int64_t now = pki_.now();
  const struct {
    std::string list, finding;
  } rows[] = {
      {"", "error CRL_UNREADABLE sync.tls.crl"},
      {"junk", "error CRL_UNREADABLE sync.tls.crl"},
      {pki_.Revoke({serial}, now, 86'400 * 90), "error CERT_REVOKED sync.tls.cert"},
      {pki_.Revoke({}, now - 86'400 * 90, 86'400), "warning CRL_EXPIRED sync.tls.crl"},
      {pki_.Revoke({}, now - 86'400 * 80, 86'400 * 90), "warning CRL_EXPIRES_SOON sync.tls.crl"},
      {TestPki("edge").Revoke({}, now, 86'400 * 90), "warning CRL_WITHOUT_CA sync.tls.crl"},
  };
  for (const auto& row : rows) {
    Write("ca.crl", row.list, 0644);
    EXPECT_THAT(Check(setting), ElementsAre(row.finding));
  }
  Write("ca.crl", pki_.Revoke({}, now, 86'400 * 90), 0644);
  EXPECT_THAT(Check(setting), IsEmpty());
}

TEST_F(CheckConfigTest, TellsOfAKeyAmongCertificates) {
  const PemPair pair = pki_.Issue("gw-1");
  Put(pair);
  Write("node.crt", pair.certificate_pem + pair.key_pem, 0644);
  EXPECT_THAT(Check(), ElementsAre("warning CERT_HOLDS_KEY sync.tls.cert"));
  Write("node.crt", pair.certificate_pem + pair.key_pem, 0600);
  EXPECT_THAT(Check(), IsEmpty());
  Write("ca.crt", pki_.ca_pem() + pki_.authority().key_pem, 0600);
  EXPECT_THAT(Check(), ElementsAre("warning CERT_HOLDS_KEY sync.tls.ca"));
}

TEST_F(CheckConfigTest, JudgesAddresses) {
  EXPECT_THAT(Check("gossip.bind = '0.0.0.0:0'\n"),
              ElementsAre("error ADDRESS_WILDCARD gossip.bind"));
  EXPECT_THAT(Check("gossip.bind = '203.0.113.1:0'\ngossip.advertise = '10.9.8.7:7950'\n"),
              ElementsAre("error ADDRESS_NOT_LOCAL gossip.bind"));
  EXPECT_THAT(Check("gossip.bind = '[::]:0'\ngossip.advertise = '10.9.8.7:7950'\n"), IsEmpty());
  EXPECT_THAT(Check("gossip.advertise = '0.0.0.0:7950'\n"),
              ElementsAre("error ADDRESS_WILDCARD gossip.advertise"));
  EXPECT_THAT(Check("gossip.advertise = '224.0.0.1:7950'\n"),
              ElementsAre("error ADDRESS_UNROUTABLE gossip.advertise"));
  EXPECT_THAT(Check("gossip.bind = '127.0.0.1:0'\n"),
              ElementsAre("note ADDRESS_LOOPBACK gossip.bind"));
  EXPECT_THAT(Check("gossip.bind = '127.0.0.1:0'\ngossip.join = '10.9.8.6:7950'\n"),
              ElementsAre("warning ADDRESS_LOOPBACK gossip.bind"));
  EXPECT_THAT(Check("gossip.advertise = '10.9.8.7:7950'\ngossip.join = '[fd00::1]:7950'\n"),
              ElementsAre("warning ADDRESS_FAMILY gossip.join"));
}

TEST_F(CheckConfigTest, NamesTheContactsThatHaveNoAddress) {
  EXPECT_THAT(
      Check("gossip.advertise = '10.9.8.7:7950'\n"
            "gossip.join = ['gw-2.internal', 'nowhere.internal:7951']\nstore.create = true\n"),
      ElementsAre("note CONTACT_NOT_RESOLVED gossip.join"));
  EXPECT_THAT(findings_[0].message, HasSubstr("nowhere.internal"));
}

TEST_F(CheckConfigTest, JudgesTheKek) {
  const std::string kek = "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=\n";
  std::filesystem::create_directory(dir_.File("kek"));
  ASSERT_EQ(chmod(dir_.File("kek").c_str(), 0700), 0);
  const std::string setting = "encryption.kek = 'file:kek/a'\n";
  EXPECT_THAT(Check(setting), ElementsAre("error FILE_MISSING encryption.kek"));
  Write("kek/a", kek, 0640);
  EXPECT_THAT(Check(setting), ElementsAre("error SECRET_READABLE encryption.kek"));
  EXPECT_EQ(findings_[0].fix, "chmod 0600 " + dir_.File("kek/a"));
  Write("kek/a", kek, 0600);
  // The row was made without a KEK.
  EXPECT_THAT(Check(setting), ElementsAre("error KEY_PLAIN_REFUSED store.url"));
  EXPECT_THAT(Check(setting + "encryption.accept_plain_update = true\n"), IsEmpty());
  {
    const auto table = OpenSystemsTable("sqlite:" + dir_.File("s.db"));
    const auto keks = LookAtKeks({.source = "file:" + dir_.File("kek/a")});
    SOTTO_ASSERT_OK(keks);
    const KeyPolicy policy{.keks = *keks, .accept_plain = true};
    const auto plain = LoadClusterKey(**table, "edge", policy);
    SOTTO_ASSERT_OK(plain);
    SOTTO_ASSERT_OK(ImportClusterKey(**table, plain->key, policy, false));
  }
  EXPECT_THAT(Check(setting), IsEmpty());
  EXPECT_THAT(Check(), ElementsAre("error KEK_MISSING store.url"));
  // What only the daemon sees is a note, and the wrapped row is then no error.
  EXPECT_THAT(Check("encryption.kek = 'credential:kek'\n"),
              ElementsAre("note KEK_NO_CREDENTIALS encryption.kek"));
  EXPECT_THAT(Check("encryption.kek = 'env:SOTTO_TEST_KEK'\n"),
              ElementsAre("note KEK_VARIABLE_MISSING encryption.kek"));
  Write("b", kek, 0600);
  EXPECT_THAT(Check("encryption.kek = 'file:b'\n"),
              ElementsAre("warning KEK_BESIDE_STORE encryption.kek"));
}

TEST_F(CheckConfigTest, JudgesTheStore) {
  EXPECT_THAT(Check("store.create = true\n"), IsEmpty());
  chmod(dir_.File("s.db").c_str(), 0644);
  EXPECT_THAT(Check(), ElementsAre("error SECRET_READABLE store.url"));
  for (const char* name : {"s.db", "s.db-wal", "s.db-shm"}) unlink(dir_.File(name).c_str());
  EXPECT_THAT(Check(), ElementsAre("error DB_MISSING store.url"));
  EXPECT_THAT(findings_[0].fix, HasSubstr("--set store.create=true"));
  EXPECT_THAT(Check("store.create = true\n"), ElementsAre("note DB_MISSING store.url"));
  EXPECT_NE(access(dir_.File("s.db").c_str(), F_OK), 0) << "the check made a database";
  SOTTO_ASSERT_OK(OpenSystemsTable("sqlite:" + dir_.File("s.db"), {.create = true}));
  EXPECT_THAT(Check(), ElementsAre("note KEY_MISSING store.url"));
  // Others on this machine may have one in a file of theirs.
  EXPECT_THAT(Check("gossip.join = '127.0.0.1:7951'\n"),
              testing::Contains("warning KEY_MISSING store.url"));
  // Another machine may hold the key already: none is made here.
  EXPECT_THAT(Check("gossip.advertise = '10.9.8.7:7950'\ngossip.join = '10.9.8.6:7950'\n"),
              ElementsAre("error KEY_MISSING store.url"));
}

TEST_F(CheckConfigTest, JudgesAServer) {
  // What may pass by itself is no fault of the file.
  const std::string url = "postgres://me@127.0.0.1:1/app?sslmode=disable";
  EXPECT_THAT(Check("", url), ElementsAre("warning DB_REFUSED store.url"));
  EXPECT_THAT(Check("", "mysql://me@127.0.0.1:1/app?ssl-mode=DISABLED"),
              ElementsAre("warning DB_REFUSED store.url"));
  // Too long for the name server to be asked.
  const std::string nowhere = "postgres://me@" + std::string(64, 'd') + ".invalid/app?sslrootcert=";
  EXPECT_THAT(Check("", nowhere + dir_.File("ca.crt")),
              ElementsAre("warning DB_HOST_UNKNOWN store.url"));
  EXPECT_THAT(Check("", nowhere + dir_.File("none")), ElementsAre("error FILE_MISSING store.url"));
  EXPECT_THAT(Check("store.password_file = 'sql.pass'\n", url),
              ElementsAre("error FILE_MISSING store.password_file"));
  Write("sql.pass", "hunter2\n", 0640);
  EXPECT_THAT(Check("store.password_file = 'sql.pass'\n", url),
              ElementsAre("error SECRET_READABLE store.password_file"));
  Write("sql.pass", "hunter2\n", 0600);
  EXPECT_THAT(Check("store.password_file = 'sql.pass'\n", url),
              ElementsAre("warning DB_REFUSED store.url"));
  EXPECT_THAT(Check("store.password = 'env:SOTTO_TEST_NO_SUCH'\n", url),
              ElementsAre("error SECRET_MISSING store.password"));
}

TEST_F(CheckConfigTest, MayMintAKeyOnAServerWhateverTheContacts) {
  Check("gossip.advertise = '10.9.8.7:7950'\ngossip.join = '10.9.8.6:7950'\n");
  EXPECT_FALSE(IsServerStore(loaded_.config));
  EXPECT_FALSE(MayMintKey(loaded_.config));
  Check("gossip.advertise = '10.9.8.7:7950'\ngossip.join = '10.9.8.6:7950'\n",
        "postgres://me@127.0.0.1:1/app?sslmode=disable");
  EXPECT_TRUE(IsServerStore(loaded_.config));
  EXPECT_TRUE(MayMintKey(loaded_.config));
}

TEST_F(CheckConfigTest, JudgesFolderAndGroup) {
  Write("file", "", 0644);
  EXPECT_THAT(Check("admin.group = 'no-such-group-here'\n"),
              ElementsAre("error ADMIN_GROUP_UNKNOWN admin.group"));
  const group* const own = getgrgid(getegid());
  ASSERT_NE(own, nullptr);
  EXPECT_THAT(Check("admin.group = '" + std::string(own->gr_name) + "'\n"), IsEmpty());
  chmod(dir_.path().c_str(), 0755);
  if (geteuid() != 0) return;
  EXPECT_EQ(AsOtherUser([&] {
              const ConfigResult loaded =
                  LoadConfigText("node.state_dir = 'state'\n", dir_.File("f.toml"));
              std::string codes;
              for (const auto& f : CheckConfig(loaded, {.open_store = false})) {
                if (f.code == "STATE_UNWRITABLE") codes += f.code;
              }
              return codes;
            }),
            "STATE_UNWRITABLE");
}

// Root looks at the files of a service: what counts is what the service may do with them.
class CheckServiceTest : public CheckConfigTest {
 protected:
  void SetUp() override {
    if (geteuid() != 0) GTEST_SKIP() << "only root looks at the files of another user's service";
    ASSERT_EQ(chmod(dir_.path().c_str(), 0755), 0);
    std::filesystem::create_directory(dir_.File("state"));
    std::filesystem::rename(dir_.File("s.db"), dir_.File("state/s.db"));
    for (const char* name : {"state", "state/s.db", "node.key"}) Give(name, kOtherUser);
  }

  void Give(const std::string& name, uid_t user) {
    ASSERT_EQ(chown(dir_.File(name).c_str(), user, user), 0);
  }

  std::vector<std::string> CheckService(const std::string& more = "") {
    std::vector<std::string> words = Check(more, "sqlite:state/s.db");
    EXPECT_EQ(geteuid(), 0u);
    EXPECT_EQ(getegid(), 0u);
    return words;
  }
};

TEST_F(CheckServiceTest, FindsNothingWhereTheServiceMayReadAll) {
  EXPECT_THAT(CheckService(), IsEmpty());
}

TEST_F(CheckServiceTest, NeedsTheServicesUserInTheAdminGroup) {
  EXPECT_THAT(CheckService("admin.group = 'nogroup'\n"), IsEmpty());
  ASSERT_THAT(CheckService("admin.group = 'daemon'\n"),
              ElementsAre("error ADMIN_GROUP_SHUT_OUT admin.group"));
  EXPECT_EQ(findings_[0].fix, "usermod -aG daemon nobody");
}

TEST_F(CheckConfigTest, FindsPathsThatTheUnitMakesReadOnly) {
  const std::string units = "etc/systemd/system/";
  std::filesystem::create_directories(dir_.File(units + "multi-user.target.wants"));
  std::filesystem::create_directories(dir_.File(units + "sottod.service.d"));
  std::filesystem::copy_file("cmd/sottod/sottod.service", dir_.File(units + "sottod.service"));
  Config config;
  config.node.state_dir = "/var/lib/sotto";
  config.admin.socket = "/run/sotto/admin.sock";
  const auto refused = [&](const std::string& log) {
    config.log.file = log;
    std::string keys;
    for (const ConfigFinding& one : CheckServiceRights(config, dir_.path())) keys += one.where;
    return keys;
  };
  EXPECT_EQ(refused("/var/log/sotto-2/log"), "") << "the unit is not enabled";
  std::filesystem::create_symlink("../sottod.service",
                                  dir_.File(units + "multi-user.target.wants/sottod.service"));
  for (const char* log : {"", "/var/log/sotto/a/log", "/var/lib/sotto/log", "/dev/null"}) {
    EXPECT_EQ(refused(log), "") << log;
  }
  EXPECT_EQ(refused("/var/log/sotto-2/log"), "log.file");
  const std::string drop_in = units + "sottod.service.d/override.conf";
  Write(drop_in, "[Service]\nReadWritePaths = /srv \\\n -/var/log/sotto-2/\n", 0644);
  EXPECT_EQ(refused("/var/log/sotto-2/log"), "");
  Write(drop_in, "[Service]\nLogsDirectory=\n#ReadWritePaths=/var\n", 0644);
  EXPECT_EQ(refused("/var/log/sotto/log"), "log.file");
  config.admin.socket = "/srv/admin.sock";
  EXPECT_EQ(refused(""), "admin.socket");
  config.node.state_dir = "/srv/another-node";
  EXPECT_EQ(refused("/var/log/sotto/log"), "");
}

TEST_F(CheckServiceTest, JudgesSecretsAsTheServicesUser) {
  Write("kek", "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=\n", 0600);
  Write("sql.pass", "hunter2\n", 0600);
  Give("node.key", 0);
  EXPECT_THAT(
      CheckService("encryption.kek = 'file:kek'\n"),
      ElementsAre("error FILE_UNREADABLE sync.tls.key", "error FILE_UNREADABLE encryption.kek"));
  for (const ConfigFinding& finding : findings_) {
    EXPECT_THAT(finding.message,
                HasSubstr("checked as user nobody, who owns " + dir_.File("state")));
  }
  EXPECT_EQ(findings_[0].fix, "chown nobody " + dir_.File("node.key"));
  Give("node.key", kOtherUser);
  Check("store.password_file = 'sql.pass'\n", "postgres://me@127.0.0.1:1/app?sslmode=disable");
  ASSERT_EQ(findings_.size(), 1u);
  EXPECT_EQ(findings_[0].code, "FILE_UNREADABLE");
  // Root's own group lets the service read nothing; one of the service's does.
  Write("kek", "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=\n", 0440);
  const std::string setting =
      "encryption.accept_plain_update = true\nencryption.kek = 'file:kek'\n";
  EXPECT_THAT(CheckService(setting), ElementsAre("error FILE_UNREADABLE encryption.kek"));
  ASSERT_EQ(chown(dir_.File("kek").c_str(), 0, kOtherUser), 0);
  EXPECT_THAT(CheckService(setting), IsEmpty());
}

TEST_F(CheckServiceTest, JudgesWhatElseTheServiceReads) {
  Give("state/s.db", 0);
  EXPECT_THAT(CheckService(), ElementsAre("error DB_UNREADABLE store.url"));
  ASSERT_FALSE(findings_.empty());
  EXPECT_THAT(findings_[0].message, HasSubstr("checked as user nobody"));
  EXPECT_EQ(findings_[0].fix, "chown nobody " + dir_.File("state/s.db"));
  Give("state/s.db", kOtherUser);
  chmod(dir_.File("ca.crt").c_str(), 0600);
  EXPECT_THAT(CheckService(), ElementsAre("error FILE_UNREADABLE sync.tls.ca"));
  EXPECT_EQ(findings_[0].fix, "chmod a+r " + dir_.File("ca.crt"));
  chmod(dir_.File("ca.crt").c_str(), 0644);
  // The closed folder is at fault, and no file in it.
  std::filesystem::create_directory(dir_.File("pki"));
  std::filesystem::rename(dir_.File("node.key"), dir_.File("pki/node.key"));
  std::filesystem::create_symlink("pki/node.key", dir_.File("node.key"));
  ASSERT_EQ(chmod(dir_.File("pki").c_str(), 0700), 0);
  EXPECT_THAT(CheckService(), ElementsAre("error FILE_UNREADABLE sync.tls.key"));
  Write("sottod.toml", "", 0600);
  loaded_.files = {dir_.File("sottod.toml")};
  const std::vector<ConfigFinding> findings = CheckConfig(loaded_, Options());
  ASSERT_EQ(findings.size(), 2u);
  EXPECT_EQ(findings[0].where, dir_.File("sottod.toml"));
}

// A socket that listens on an address of this test's own.
class Listener {
 public:
  Listener() : fd_(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)) {
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_addr.s_addr = htonl(0x7f004d01);  // 127.0.77.1
    socklen_t size = sizeof address;
    auto* where = reinterpret_cast<sockaddr*>(&address);
    SOTTO_CHECK(bind(fd_, where, size) == 0 && listen(fd_, 1) == 0);
    SOTTO_CHECK(getsockname(fd_, where, &size) == 0);
    address_ = "127.0.77.1:" + std::to_string(ntohs(address.sin_port));
  }
  ~Listener() { close(fd_); }
  const std::string& address() const { return address_; }

 private:
  const int fd_;
  std::string address_;
};

TEST_F(CheckConfigTest, FindsWhatKeepsTheDoorForMonitoringShut) {
  const Listener other;
  EXPECT_THAT(Check("http.bind = '" + other.address() + "'\n"),
              ElementsAre("error ADDRESS_IN_USE http.bind"));
  EXPECT_THAT(Check("http.bind = '192.0.2.7:7951'\n"),
              ElementsAre("error ADDRESS_NOT_LOCAL http.bind"));
  const auto running = NodeState::Open(dir_.File("state"), "edge", "gw-1");
  SOTTO_ASSERT_OK(running);
  EXPECT_THAT(Check("http.bind = '" + other.address() + "'\n"), IsEmpty());
}

TEST_F(CheckConfigTest, FindsAPortThatAnotherProgramHas) {
  const Listener other;
  const std::string setting =
      "gossip.bind = '" + other.address() + "'\ngossip.advertise = '10.9.8.7:7950'\n";
  EXPECT_THAT(Check(setting), ElementsAre("error ADDRESS_IN_USE gossip.bind"));
  // While this node runs, the port is its own, unless it says that it has others.
  const auto running = NodeState::Open(dir_.File("state"), "edge", "gw-1");
  SOTTO_ASSERT_OK(running);
  EXPECT_THAT(Check(setting), IsEmpty());
  CheckOptions options = Options();
  options.held = {other.address()};
  EXPECT_THAT(CheckConfig(loaded_, options), IsEmpty());
  options.held = {"127.0.77.1:1"};
  ASSERT_EQ(CheckConfig(loaded_, options).size(), 1u);
  EXPECT_EQ(CheckConfig(loaded_, options)[0].code, "ADDRESS_IN_USE");
}

TEST_F(CheckConfigTest, FindsTheStateOfAnotherNode) {
  { SOTTO_ASSERT_OK((*NodeState::Open(dir_.File("state"), "edge", "gw-old"))->Bump()); }
  EXPECT_THAT(Check(), ElementsAre("error STATE_OTHER_NODE node.state_dir"));
  Write("state/node.state", "damaged", 0600);
  EXPECT_THAT(Check(), ElementsAre("warning STATE_CORRUPT node.state_dir"));
  EXPECT_EQ(access(dir_.File("state/node.state").c_str(), F_OK), 0) << "the check moved it";
}

TEST_F(CheckConfigTest, FindsAFolderThatIsNoPlaceForTheSocket) {
  std::filesystem::create_directory(dir_.File("run"));
  ASSERT_EQ(chmod(dir_.File("run").c_str(), 0777), 0);
  EXPECT_THAT(Check("admin.socket = 'run/s'\n"),
              ElementsAre("error ADMIN_FOLDER_UNSAFE admin.socket"));
  ASSERT_EQ(chmod(dir_.File("run").c_str(), 0700), 0);
  EXPECT_THAT(Check("admin.socket = 'run/s'\n"), IsEmpty());
  Write("run/s", "", 0600);
  EXPECT_THAT(Check("admin.socket = 'run/s'\n"),
              ElementsAre("error ADMIN_SOCKET_UNUSABLE admin.socket"));
  EXPECT_THAT(Check("admin.socket = 'none/none/s'\n"),
              ElementsAre("error ADMIN_FOLDER_UNUSABLE admin.socket"));
}

TEST_F(CheckConfigTest, FindsALogThatCannotBeWritten) {
  EXPECT_THAT(Check("log.file = '.'\n"), ElementsAre("error LOG_UNWRITABLE log.file"));
  EXPECT_THAT(Check("log.file = 'sottod.log'\n"), IsEmpty());
}

// The start judges the table of keys, once there is one, and not the row of Systems.
TEST_F(CheckConfigTest, JudgesTheTableOfKeysAsTheStartDoes) {
  {
    const auto database = OpenDatabase("sqlite:" + dir_.File("s.db"));
    SOTTO_ASSERT_OK(database);
    SOTTO_ASSERT_OK(
        EnsureSchema(**database, std::chrono::steady_clock::now() + std::chrono::seconds(5)));
    SOTTO_ASSERT_OK(KeyTable(*database, "edge").Adopt({}, "test"));
  }
  EXPECT_THAT(Check(), IsEmpty());
  const auto state = NodeState::Open(dir_.File("state"), "edge", "gw-1");
  SOTTO_ASSERT_OK(state);
  SOTTO_ASSERT_OK((*state)->RaiseKeyGenerationTo(9));
  EXPECT_THAT(Check(), ElementsAre("error KEY_ROLLBACK store.url"));
}

TEST_F(CheckConfigTest, TellsErrorsOfBothKindsAtOnce) {
  chmod(dir_.File("node.key").c_str(), 0640);
  EXPECT_THAT(Check("log.levle = 'info'\n"), ElementsAre("error CONFIG_UNKNOWN_KEY unknown",
                                                         "error SECRET_READABLE sync.tls.key"));
}

TEST_F(CheckConfigTest, ReadsTheFourFiles) {
  Check();
  const auto files = ReadTlsFiles(loaded_.config);
  SOTTO_ASSERT_OK(files);
  EXPECT_EQ(files->ca_pem, pki_.ca_pem());
  EXPECT_TRUE(files->crl_pem.empty());
  EXPECT_NE(files->key_pem.find("PRIVATE KEY"), std::string::npos);
  chmod(dir_.File("node.key").c_str(), 0604);
  const auto refused = ReadTlsFiles(loaded_.config);
  EXPECT_THAT(refused, HasCode("SECRET_READABLE"));
  EXPECT_NE(refused.status().message().find("sync.tls.key"), absl::string_view::npos);
}

TEST_F(CheckConfigTest, MintsOnlyWhereNoOtherMachineIsMeant) {
  Check();
  EXPECT_TRUE(MayMintKey(loaded_.config));
  Check("gossip.join = ['127.0.0.1:7951', '127.0.0.1:7952']\n");
  EXPECT_TRUE(MayMintKey(loaded_.config));
  Check("gossip.join = ['127.0.0.1:7952', 'gw-2.internal']\n");
  EXPECT_FALSE(MayMintKey(loaded_.config));
}

}  // namespace
}  // namespace sotto
