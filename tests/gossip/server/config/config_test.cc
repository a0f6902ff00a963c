#include "gossip/server/config/config.h"

#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <fstream>
#include <iterator>
#include <string>
#include <vector>

#include "gossip/server/config/address.h"
#include "gossip/server/config/reference.h"
#include "gossip/server/config/schema.h"
#include "sotto/coded_error.h"
#include "tests/support/read_file.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_dir.h"

namespace sotto {
namespace {

using testing::Contains;
using testing::ElementsAre;
using testing::Eq;
using testing::HasSubstr;
using testing::Not;

constexpr char kMinimal[] =
    "[node]\ncluster = 'edge'\nname = 'gw-1'\n"
    "[gossip]\nbind = '127.0.0.1:7950'\n"
    "[sync.tls]\nca = 'ca.crt'\ncert = 'node.crt'\nkey = 'node.key'\n";

ConfigResult Load(const std::string& more, const ConfigSources& sources = {}) {
  return LoadConfigText(std::string(kMinimal) + more, "/etc/sotto/sottod.toml", sources);
}

std::vector<std::string> Lines(const ConfigResult& result) {
  std::vector<std::string> lines;
  for (const ConfigFinding& finding : result.findings) lines.push_back(ToString(finding));
  return lines;
}

std::vector<std::string> Codes(const ConfigResult& result) {
  std::vector<std::string> codes;
  for (const ConfigFinding& finding : result.findings) codes.push_back(finding.code);
  return codes;
}

void Write(const std::string& path, const std::string& text) {
  std::ofstream(path) << text;
  ASSERT_EQ(chmod(path.c_str(), 0644), 0);
}

// ---- what comes out -----------------------------------------------------------------------------

TEST(LoadConfig, TakesEverySection) {
  const ConfigResult result = LoadConfigText(R"(
[node]
cluster = "edge-prod"
name = "gw-1"
tags = { zone = "fra1-a", role = "gateway" }
state_dir = "state"
[gossip]
bind = ["10.0.3.11", "[fd00::1]:8000"]
advertise = "10.0.3.11:7950"
join = "gw-2.internal"
profile = "wan"
probe_interval = "4.5s"
indirect_probes = 4
datagram_bytes_max = 1400
[encryption]
allow_weak_key = true
allow_hex_looking_key = true
kek = "folder:keks"
kek_active = "2026"
accept_plain_update = true
[store]
url = "sqlite:s.db"
create = true
poll = "30s"
when_down = "refuse"
[sync.tls]
ca = "pki/ca.crt"
cert = "/x/node.crt"
key = "pki/node.key"
crl = "pki/crl.pem"
[admin]
socket = "/run/x.sock"
group = "ops"
[log]
level = "debug"
format = "json"
file = "/var/log/sottod.log"
)",
                                             "/etc/sotto/sottod.toml");
  EXPECT_THAT(Lines(result), ElementsAre());
  const Config& c = result.config;
  EXPECT_EQ(c.node.cluster, "edge-prod");
  EXPECT_EQ(c.node.tags, (std::vector<Tag>{{"role", "gateway"}, {"zone", "fra1-a"}}));
  EXPECT_EQ(c.node.state_dir, "/etc/sotto/state");
  EXPECT_THAT(c.gossip.bind, ElementsAre("10.0.3.11:7950", "[fd00::1]:8000"));
  EXPECT_THAT(c.gossip.advertise, ElementsAre("10.0.3.11:7950"));
  EXPECT_THAT(c.gossip.join, ElementsAre("gw-2.internal:7950"));
  EXPECT_EQ(c.gossip.protocol.probe_interval, Duration::Millis(4500));
  EXPECT_EQ(c.gossip.protocol.probe_timeout, ProtocolOptions::Wan().probe_timeout);
  EXPECT_EQ(c.gossip.protocol.indirect_probes, 4);
  EXPECT_EQ(c.gossip.protocol.packet_bytes_max, 1400u - 37);
  EXPECT_TRUE(c.encryption.allow_weak_key && c.encryption.allow_hex_looking_key);
  EXPECT_EQ(c.encryption.kek, "folder:/etc/sotto/keks");
  EXPECT_EQ(c.encryption.kek_active, "2026");
  EXPECT_TRUE(c.encryption.accept_plain_update);
  EXPECT_EQ(c.store.when_down, "refuse");
  EXPECT_EQ(c.store.url, "sqlite:/etc/sotto/s.db");
  EXPECT_TRUE(c.store.create);
  EXPECT_EQ(c.store.poll, Duration::Seconds(30));
  EXPECT_EQ(c.tls.ca, "/etc/sotto/pki/ca.crt");
  EXPECT_EQ(c.tls.cert, "/x/node.crt");
  EXPECT_EQ(c.tls.crl, "/etc/sotto/pki/crl.pem");
  EXPECT_EQ(c.admin.socket, "/run/x.sock");
  EXPECT_EQ(c.admin.group, "ops");
  EXPECT_EQ(c.log.level, LogLevel::kDebug);
  EXPECT_EQ(c.log.format, LogFormat::kJson);
  EXPECT_EQ(c.log.file, "/var/log/sottod.log");
}

TEST(LoadConfig, DiscoveryIsForDatabasesThatHostsShare) {
  const auto enabled = [](const std::string& text) {
    const ConfigResult result = Load(text);
    EXPECT_THAT(Lines(result), ElementsAre()) << text;
    return result.config.discovery.enabled;
  };
  EXPECT_FALSE(enabled(""));
  EXPECT_FALSE(enabled("[store]\nurl = \"sqlite:s.db\"\n"));
  EXPECT_TRUE(enabled("[store]\nurl = \"postgres://sotto@db/sotto\"\n"));
  EXPECT_TRUE(enabled("[store]\nurl = \"mysql://sotto@db/sotto\"\n"));
  EXPECT_FALSE(
      enabled("[store]\nurl = \"mysql://sotto@db/sotto\"\n[discovery]\nenabled = false\n"));
}

TEST(LoadConfig, TheStateHasAFolderOfItsOwnOnAVolumeOfAGroup) {
  const TempDir dir;
  ASSERT_EQ(chmod(dir.path().c_str(), 02775), 0);
  const std::string folder = dir.path() + "/state";
  // With and without a URL, as `sotto config init` writes one.
  for (const std::string& store :
       {std::string(), "[store]\nurl = 'sqlite:" + dir.path() + "/sotto.db'\n"}) {
    const ConfigResult result =
        LoadConfigText("node.state_dir = '" + dir.path() + "'\n" + store, "/etc/sotto/sottod.toml");
    EXPECT_EQ(result.config.node.state_dir, folder);
    EXPECT_EQ(result.config.store.url, "sqlite:" + folder + "/sotto.db");
  }
}

TEST(LoadConfig, AdviceForAStoreUrlKeepsToTheServer) {
  const ConfigResult result = Load("[store]\nurl = 'postgres://app@db/app?sslkey=/x'\n");
  ASSERT_THAT(Codes(result), ElementsAre("STORE_URL_INVALID"));
  EXPECT_EQ(result.findings[0].fix, "url = \"postgres://app@db/app\"");
  EXPECT_THAT(Codes(Load("[store]\nurl = 'postgres://app@db1:5432,db2:5432/app'\n")),
              ElementsAre("STORE_SERVERS"));
}

TEST(LoadConfig, FillsInDefaults) {
  const ConfigResult result = Load("");
  EXPECT_THAT(Lines(result), ElementsAre());
  EXPECT_EQ(result.config.gossip.profile, "lan");
  EXPECT_EQ(result.config.gossip.protocol.probe_interval, ProtocolOptions::Lan().probe_interval);
  EXPECT_EQ(result.config.store.url, "sqlite:" + result.config.node.state_dir + "/sotto.db");
  EXPECT_EQ(result.config.store.poll, Duration::Seconds(10));
  EXPECT_FALSE(result.config.store.create);
  EXPECT_EQ(result.config.admin.socket, DefaultSocketPath());
  EXPECT_EQ(result.config.log.level, LogLevel::kInfo);
  EXPECT_EQ(result.OriginOf("log.level"), "default");
  EXPECT_EQ(result.OriginOf("gossip.probe_interval"), "profile lan");
  EXPECT_EQ(result.OriginOf("node.cluster"), "/etc/sotto/sottod.toml:2:11");
  ASSERT_EQ(result.values.size(), ConfigSchema().size() + 2);
  EXPECT_EQ(result.values.back().key, "handler");
  EXPECT_EQ(result.values.back().value, "[]");
}

TEST(LoadConfig, EachProfileSetsItsTimers) {
  EXPECT_EQ(
      LoadConfigText("[gossip]\nprofile = 'local'\n", "x").config.gossip.protocol.probe_interval,
      ProtocolOptions::Local().probe_interval);
  EXPECT_EQ(
      LoadConfigText("[gossip]\nprofile = 'wan'\n", "x").config.gossip.protocol.probe_interval,
      ProtocolOptions::Wan().probe_interval);
}

TEST(LoadConfig, PatienceGoesWithEachProfile) {
  EXPECT_FALSE(LoadConfigText("[gossip]\nprofile='wan'\n", "x").config.gossip.protocol.hasty);
  EXPECT_TRUE(LoadConfigText("[gossip]\nprofile='wan'\npatience='fast'\n", "x")
                  .config.gossip.protocol.hasty);
}

TEST(LoadConfig, LayersWinInOrder) {
  const TempDir dir;
  const std::string path = dir.File("sottod.toml");
  Write(path, std::string(kMinimal) +
                  "[log]\nlevel = 'debug'\nfile = 'a'\nformat = 'text'\n"
                  "[admin]\ngroup = 'file'\n");
  ASSERT_EQ(mkdir(dir.File("conf.d").c_str(), 0755), 0);
  Write(dir.File("conf.d/10-a.toml"), "[log]\nlevel = 'info'\nfile = 'b'\n");
  Write(dir.File("conf.d/20-b.toml"), "[log]\nlevel = 'warn'\n");
  Write(dir.File("conf.d/30-c.txt"), "not read");
  Write(dir.File("conf.d/40-d.toml.bak"), "not read");
  ConfigSources sources;
  sources.path = path;
  EXPECT_EQ(LoadConfig(sources).config.log.level, LogLevel::kWarn);
  sources.env = {{"SOTTO_LOG__LEVEL", "error"}, {"SOTTO_GOSSIP__JOIN", "a:1, b:2"}};
  EXPECT_EQ(LoadConfig(sources).config.log.level, LogLevel::kError);
  SOTTO_ASSERT_OK(ParseOverride("log.level=debug", &sources));
  SOTTO_ASSERT_OK(ParseOverride("node.tags=a=1,b=x=y", &sources));
  const ConfigResult result = LoadConfig(sources);
  EXPECT_THAT(Lines(result), ElementsAre());
  EXPECT_EQ(result.config.log.level, LogLevel::kDebug);
  EXPECT_EQ(result.OriginOf("log.level"), "--set log.level");
  EXPECT_EQ(result.config.log.file, dir.File("conf.d/b"));
  EXPECT_EQ(result.OriginOf("log.file"), dir.File("conf.d/10-a.toml") + ":3:8");
  EXPECT_EQ(result.config.log.format, LogFormat::kText);
  EXPECT_THAT(result.config.gossip.join, ElementsAre("a:1", "b:2"));
  EXPECT_EQ(result.OriginOf("gossip.join"), "SOTTO_GOSSIP__JOIN");
  EXPECT_EQ(result.config.node.tags, (std::vector<Tag>{{"a", "1"}, {"b", "x=y"}}));
  EXPECT_EQ(result.files.size(), 3u);
}

TEST(LoadConfig, TellsWhatItPassesOverInConfD) {
  const TempDir dir;
  Write(dir.File("sottod.toml"), kMinimal);
  ASSERT_EQ(mkdir(dir.File("conf.d").c_str(), 0755), 0);
  Write(dir.File("conf.d/10-A.TOML"), "[log]\nlevel = 'warn'\n");
  Write(dir.File("conf.d/20-b.toml.txt"), "[log]\nlevel = 'error'\n");
  Write(dir.File("conf.d/30-c.conf"), "[log]\nlevel = 'error'\n");
  Write(dir.File("conf.d/35-web.hcl"), "service {}\n");
  for (const char* other : {"README", ".40-d.toml", "50-e.toml~", "60-f.toml.dpkg-old"}) {
    Write(dir.File("conf.d/" + std::string(other)), "not read");
  }
  const ConfigResult result = LoadConfig({.path = dir.File("sottod.toml")});
  EXPECT_TRUE(result.ok()) << result.status();
  EXPECT_EQ(result.config.log.level, LogLevel::kWarn);
  const std::string said = ": this file is ignored because its name does not end in .toml";
  EXPECT_THAT(Lines(result), testing::UnorderedElementsAre(dir.File("conf.d/20-b.toml.txt") + said,
                                                           dir.File("conf.d/30-c.conf") + said,
                                                           dir.File("conf.d/35-web.hcl") + said));
}

TEST(LoadConfig, TellsTheFirstOfManyErrorsAndACount) {
  std::string text = kMinimal;
  for (int i = 0; i < 17'000; ++i) text += "key_" + std::to_string(i) + " = 1\n";
  const ConfigResult result = LoadConfigText(text, "f");
  EXPECT_EQ(result.findings.size(), kFindingsMax + 1);
  EXPECT_EQ(CountFindings(result.findings, FindingLevel::kError), 17'000u);
  EXPECT_EQ(Lines(result).back(), "f:30:1: and 16980 more findings that are not shown");
  EXPECT_LT(result.status().message().size(), 4'000u);
  const ConfigResult long_value = Load("[log]\nlevel = '" + std::string(200'000, 'x') + "'\n");
  EXPECT_LT(long_value.status().message().size(), 1'000u);
}

TEST(LoadConfig, TellsWhatStandsBetweenAddresses) {
  ConfigSources sources;
  sources.env = {{"SOTTO_GOSSIP__JOIN", "10.9.8.6:7950 10.9.8.7:7950"}};
  EXPECT_THAT(
      Lines(Load("", sources)),
      ElementsAre("SOTTO_GOSSIP__JOIN: gossip.join: \"10.9.8.6:7950 10.9.8.7:7950\" contains "
                  "several addresses; separate them with commas: "
                  "10.9.8.6:7950,10.9.8.7:7950"));
  sources.env = {{"SOTTO_GOSSIP__JOIN", "gw-2;gw-3"}};
  EXPECT_THAT(Lines(Load("", sources)), ElementsAre(HasSubstr("with commas: gw-2,gw-3")));
  EXPECT_THAT(Lines(LoadConfigText("[gossip]\njoin = 'gw-2, gw-3'\n", "f")),
              Contains(HasSubstr("write a list: [\"gw-2\", \"gw-3\"]")));
}

// Two sources at once are an error, although a later layer wins elsewhere.
TEST(LoadConfig, TakesOneSourceOfTheKekOnly) {
  const std::string text = std::string(kMinimal) + "[encryption]\nkek = 'file:/a'\n";
  ConfigSources sources;
  sources.env = {{"SOTTO_ENCRYPTION__KEK", "env:B"}};
  const ConfigResult two = LoadConfigText(text, "f.toml", sources);
  EXPECT_THAT(Codes(two), testing::ElementsAre("KEK_TWO_SOURCES"));
  EXPECT_THAT(Lines(two)[0], HasSubstr("SOTTO_ENCRYPTION__KEK: encryption.kek"));
  EXPECT_THAT(Lines(two)[0], HasSubstr("f.toml:"));
  sources.env = {{"SOTTO_ENCRYPTION__KEK", "file:/a"}};
  EXPECT_THAT(Lines(LoadConfigText(text, "f.toml", sources)), ElementsAre());
}

TEST(LoadConfig, NeverShowsWhatMayBeAKek) {
  const std::string key = "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=";
  const ConfigResult result =
      LoadConfigText(std::string(kMinimal) + "[encryption]\nkek = '" + key + "'\n", "f.toml");
  EXPECT_THAT(Codes(result), testing::ElementsAre("KEK_SOURCE_INVALID"));
  EXPECT_THAT(std::string(result.status().message()), Not(HasSubstr("AAECAwQF")));
  for (const ConfigValue& value : result.values) {
    EXPECT_THAT(value.value, Not(HasSubstr("AAECAwQF"))) << value.key;
  }
}

TEST(SottoEnvironment, HoldsSettingsAndNoOtherVariable) {
  ASSERT_EQ(setenv("SOTTO_LOG__LEVEL", "debug", 1), 0);
  ASSERT_EQ(setenv("SOTTO_KEK", "a secret", 1), 0);
  const Environment env = SottoEnvironment();
  EXPECT_EQ(env.count("SOTTO_LOG__LEVEL"), 1u);
  EXPECT_EQ(env.count("SOTTO_KEK"), 0u);
  ASSERT_EQ(setenv("SOTTO_STORE_PASSWORD", "a secret", 1), 0);
  const Environment near = SottoEnvironment();
  ASSERT_EQ(near.count("SOTTO_STORE_PASSWORD"), 1u);
  EXPECT_EQ(near.at("SOTTO_STORE_PASSWORD"), "");
  ASSERT_EQ(unsetenv("SOTTO_STORE_PASSWORD"), 0);
  ASSERT_EQ(unsetenv("SOTTO_LOG__LEVEL"), 0);
  ASSERT_EQ(unsetenv("SOTTO_KEK"), 0);
}

TEST(LoadConfig, AStateDirectoryAtTheRootGivesAValidStoreUrl) {
  const ConfigResult result = LoadConfigText("node.state_dir = '/'\n", "f");
  EXPECT_THAT(result.config.store.url, testing::StartsWith("sqlite:/"));
  EXPECT_THAT(result.config.store.url, Not(HasSubstr("//")));
}

TEST(LoadConfig, NeedsTheFileThatIsNamed) {
  const TempDir dir;
  EXPECT_THAT(Codes(LoadConfig({.path = dir.File("none.toml")})),
              testing::ElementsAre("FILE_MISSING"));
  Write(dir.File("open.toml"), kMinimal);
  ASSERT_EQ(chmod(dir.File("open.toml").c_str(), 0666), 0);
  EXPECT_THAT(Codes(LoadConfig({.path = dir.File("open.toml")})),
              testing::Contains("FILE_WRITABLE"));
}

// ---- what is refused ----------------------------------------------------------------------------

TEST(LoadConfig, TellsEveryErrorAtOnceWithItsPlace) {
  const ConfigResult result = LoadConfigText(
      "[encription]\n"
      "allow_weak_key = true\n"
      "[node]\n"
      "cluster = 5\n"
      "nmae = 'x'\n"
      "[gossip]\n"
      "bind = ['127.0.0.1:7950', 7]\n"
      "probe_interval = 500\n"
      "profile = 'lann'\n"
      "probe_timeout = '1ns'\n"
      "gossip_interval = '3 lightyears'\n"
      "[log]\n"
      "cluster = 'x'\n"
      "[sync]\n"
      "tls = 'x'\n",
      "f.toml");
  EXPECT_THAT(
      Lines(result),
      ElementsAre(
          "f.toml:1:2: unknown setting \"encription\"; did you mean \"encryption\"?",
          "f.toml:4:11: node.cluster is an integer; expected a string",
          "f.toml:5:1: unknown setting \"node.nmae\"; did you mean \"node.name\"?",
          "f.toml:7:8: gossip.bind is a list; expected a string or a list of strings",
          "f.toml:8:18: gossip.probe_interval is an integer; expected a duration in quotes, such "
          "as \"500ms\" or \"10s\"",
          "f.toml:9:11: gossip.profile: \"lann\" is not one of local, lan, wan",
          "f.toml:10:17: gossip.probe_timeout: 1ns is outside the allowed range of 1ms to 10m",
          "f.toml:11:19: gossip.gossip_interval: expected a duration such as \"500ms\", \"10s\", "
          "\"1h30m\" or \"7d\", got \"3 lightyears\"",
          "f.toml:13:1: unknown setting \"log.cluster\"; did you mean \"node.cluster\"?",
          "f.toml:15:7: sync.tls is a string; expected a section: [sync.tls]",
          "configuration: sync.tls.ca is required but not set: file or env:NAME with the cluster's "
          "CA certificates (PEM)",
          "configuration: sync.tls.cert is required but not set: file or env:NAME with this node's "
          "certificate (PEM)",
          "configuration: sync.tls.key is required but not set: file with mode 0600, or env:NAME, "
          "with this node's private key (PEM)"));
  EXPECT_FALSE(result.ok());
  EXPECT_THAT(result.status(), HasCode("CONFIG_INVALID"));
  EXPECT_THAT(std::string(result.status().message()), HasSubstr("f.toml:15:7"));
}

// Each key of the schema, misspelt in three ways, is refused and the right one is named.
TEST(LoadConfig, GuessesEveryMisspeltKey) {
  for (const KeySpec& spec : ConfigSchema()) {
    const std::string key(spec.key);
    const size_t dot = key.rfind('.');
    const std::string section = key.substr(0, dot), leaf = key.substr(dot + 1);
    std::string swapped = leaf;
    if (swapped.size() > 2) std::swap(swapped[1], swapped[2]);
    for (const std::string& wrong :
         {leaf + leaf.back(), swapped == leaf ? leaf + "_" : swapped, leaf + "x"}) {
      const std::string text = "[" + section + "]\n" + wrong + " = 1\n";
      const ConfigResult result = LoadConfigText(text, "f");
      ASSERT_FALSE(result.findings.empty());
      EXPECT_EQ(ToString(result.findings[0]), "f:2:1: unknown setting \"" + section + "." + wrong +
                                                  "\"; did you mean \"" + key + "\"?");
      ConfigSources sources;
      sources.env[EnvironmentName(section + "." + wrong)] = "1";
      const ConfigResult of_env = LoadConfigText("", "f", sources);
      EXPECT_THAT(ToString(of_env.findings[0]), HasSubstr(EnvironmentName(key) + "\"?"));
    }
  }
}

TEST(LoadConfig, ACaInTheWrongSectionMeansTheClustersCa) {
  EXPECT_EQ(NearestKey("sync.ca"), "sync.tls.ca");
}

// Each key, given a value of the wrong type, is refused in its own words; and each finds its way
// from the environment and back out as TOML.
TEST(LoadConfig, KnowsTheTypeOfEveryKey) {
  for (const KeySpec& spec : ConfigSchema()) {
    const std::string key(spec.key);
    const size_t dot = key.rfind('.');
    const std::string text =
        "[" + key.substr(0, dot) + "]\n" + key.substr(dot + 1) + " = 1979-05-27\n";
    const ConfigResult result = LoadConfigText(text, "f");
    ASSERT_FALSE(result.findings.empty()) << key;
    EXPECT_EQ(result.findings[0].code, "CONFIG_WRONG_TYPE") << key;
    EXPECT_THAT(result.findings[0].message, testing::StartsWith(key + " is a date")) << key;
  }
}

TEST(LoadConfig, EveryValueSurvivesItsOwnToml) {
  const ConfigResult first = Load("[node.tags]\nrole = 'a \"b\" \\\\ c'\n");
  ASSERT_TRUE(first.ok()) << first.status();
  std::string text;
  for (const ConfigValue& value : first.values) {
    // Dotted keys at the top: the table whole, in one section.
    text += value.key + " = " + value.value + "\n";
  }
  // Optional lists and texts that are empty stay so.
  const ConfigResult second = LoadConfigText(text, "f");
  EXPECT_THAT(Lines(second), ElementsAre());
  ASSERT_EQ(first.values.size(), second.values.size());
  for (size_t i = 0; i < first.values.size(); ++i) {
    EXPECT_EQ(first.values[i].value, second.values[i].value) << first.values[i].key;
  }
  EXPECT_THAT(ConfigDiff(first, second), ElementsAre());
}

struct Bad {
  const char* name;
  const char* text;
  const char* code;
  const char* says;
};

void ExpectRefused(const Bad& row) {
  const ConfigResult result = LoadConfigText(row.text, "f.toml");
  const auto found = std::find_if(
      result.findings.begin(), result.findings.end(), [&](const ConfigFinding& finding) {
        return finding.code == row.code && finding.message.find(row.says) != std::string::npos;
      });
  EXPECT_NE(found, result.findings.end()) << row.name << " gave:\n" << result.status().message();
  for (const std::string& line : Lines(result)) {
    EXPECT_EQ(line.find("pw"), std::string::npos) << "a password in: " << line;
  }
}

TEST(LoadConfig, AFileThatIsNoTomlIsTheOnlyError) {
  EXPECT_THAT(Codes(LoadConfigText("[node\n", "/etc/sotto/sottod.toml")),
              testing::ElementsAre("CONFIG_SYNTAX"));
}

TEST(LoadConfig, RefusesWhatMakesNoSense) {
  const std::string long_name(129, 'n'), long_cluster(41, 'c');
  const std::string too_long = "[node]\ncluster='c'\nname='" + long_name + "'\n";
  const std::string cluster_too_long = "[node]\nname='n'\ncluster='" + long_cluster + "'\n";
  std::string too_many = "[gossip]\njoin=['m0:1'";
  for (int i = 1; i <= 64; ++i) too_many += ",'m" + std::to_string(i) + ":1'";
  too_many += "]\n";
  const std::string long_socket = "[admin]\nsocket = '/" + std::string(107, 's') + "'\n";
  const std::string long_tags = "[node.tags]\na = '" + std::string(511, 'x') + "'\nb = 'x'\n";
  const Bad rows[] = {
      {"syntax", "[node\n", "CONFIG_SYNTAX", "invalid TOML"},
      {"twice", "[node]\nname='a'\nname='b'\n", "CONFIG_SYNTAX", "invalid TOML"},
      {"empty name", "[node]\nname=''\n", "MEMBER_NAME_INVALID", "node.name"},
      {"long name", too_long.c_str(), "MEMBER_NAME_INVALID", "128"},
      {"name with a slash", "[node]\nname='a/b'\n", "MEMBER_NAME_INVALID", "node.name"},
      {"name with a control character", "[node]\nname=\"a\\u0007\"\n", "CONFIG_OUT_OF_RANGE",
       "control character"},
      {"long cluster", cluster_too_long.c_str(), "CLUSTER_NAME_INVALID", "40"},
      {"bind without address", "[gossip]\nbind=':7950'\n", "ADDRESS_INVALID",
       "the host is missing"},
      {"bind by no name", "[gossip]\nbind='eth 0:7950'\n", "ADDRESS_INVALID",
       "not a valid host name"},
      {"a blank at the end", "[log]\nfile='/x '\n", "CONFIG_OUT_OF_RANGE", "ends with a space"},
      {"Windows line ends", "[log]\nfile=\"/x\\r\"\n", "CONFIG_OUT_OF_RANGE", "Windows"},
      {"bind twice", "[gossip]\nbind=['127.0.0.1:1','127.0.0.1:1']\n", "CONFIG_CONTRADICTION",
       "twice"},
      {"port out of range", "[gossip]\nbind='127.0.0.1:65536'\n", "ADDRESS_INVALID", "65535"},
      {"IPv6 without brackets", "[gossip]\njoin='fd00::1:7950'\n", "ADDRESS_INVALID", "brackets"},
      {"too many contacts", too_many.c_str(), "CONFIG_OUT_OF_RANGE",
       "the list has 65 addresses; the maximum is 64"},
      {"join port 0", "[gossip]\njoin='gw-2:0'\n", "ADDRESS_INVALID", "port 0"},
      {"bad IPv4", "[gossip]\njoin='300.1.1.1:1'\n", "ADDRESS_INVALID", "IPv4"},
      {"no addresses", "[gossip]\nbind=[]\n", "CONFIG_MISSING", "gossip.bind"},
      {"too many addresses",
       "[gossip]\nbind=['127.0.0.1:1','127.0.0.1:2','127.0.0.1:3','127.0.0.1:4','127.0.0.1:5']\n",
       "CONFIG_OUT_OF_RANGE", "the maximum is 4"},
      {"timeout over interval", "[gossip]\nprobe_interval='1s'\nprobe_timeout='2s'\n",
       "CONFIG_CONTRADICTION", "gossip.probe"},
      {"no store", "[store]\nurl='nonsense'\n", "STORE_URL_INVALID", "store.url"},
      {"socket too long", long_socket.c_str(), "SOCKET_PATH_TOO_LONG", "107"},
      {"tags too long", long_tags.c_str(), "TAGS_INVALID", "512"},
      {"tag key", "[node.tags]\n'a b' = 'x'\n", "TAGS_INVALID", "key"},
      {"tag value", "[node.tags]\na = 1\n", "CONFIG_WRONG_TYPE", "\"a\" is an integer"},
      {"quoted dot", "'node.name' = 'x'\n", "CONFIG_UNKNOWN_KEY", "node.name"},
      {"datagram too long", "[gossip]\ndatagram_bytes_max = 2049\n", "CONFIG_OUT_OF_RANGE", "2048"},
      {"negative", "[gossip]\nindirect_probes = -1\n", "CONFIG_OUT_OF_RANGE", "-1"},
      {"huge", "[gossip]\nindirect_probes = 9223372036854775807\n", "CONFIG_OUT_OF_RANGE", ""},
      {"array of tables", "[[node]]\nname='x'\n", "CONFIG_WRONG_TYPE", "expected a section"},
  };
  for (const Bad& row : rows) ExpectRefused(row);
}

TEST(LoadConfig, RefusesSourcesAndStoresThatCannotBe) {
  const Bad rows[] = {
      {"no source of a KEK", "[encryption]\nkek='vault:x'\n", "KEK_SOURCE_INVALID",
       "encryption.kek"},
      {"two sources in one text", "[encryption]\nkek='file:/a,env:B'\n", "KEK_TWO_SOURCES", "two"},
      {"a name without a folder", "[encryption]\nkek='file:/a'\nkek_active='a'\n",
       "CONFIG_CONTRADICTION", "requires a folder:PATH source"},
      {"when_down", "[store]\nwhen_down='maybe'\n", "CONFIG_OUT_OF_RANGE", "cached, refuse"},
      {"a password in the URL", "[store]\nurl='postgres://u:pw@h/d'\n", "STORE_URL_INVALID",
       "store.password_file"},
      {"weak TLS", "[store]\nurl='postgres://u@h/d?sslmode=verify-ca'\n", "STORE_URL_INVALID",
       "verify-full"},
      {"a password itself", "[store]\nurl='postgres://u@h/d'\npassword='hunter2'\n",
       "SECRET_SOURCE_INVALID", "env:NAME"},
      {"two passwords",
       "[store]\nurl='postgres://u@h/d'\npassword='env:A'\npassword_file='/etc/x'\n",
       "CONFIG_CONTRADICTION", "one of the two"},
      {"a password for a file", "[store]\nurl='sqlite:/x'\npassword_file='/etc/x'\n",
       "CONFIG_CONTRADICTION", "SQLite"},
  };
  for (const Bad& row : rows) ExpectRefused(row);
}

TEST(LoadConfig, NamesThePlaceOfATimerThatTheProfileContradicts) {
  const ConfigResult result = Load("[log]\n[gossip.x]\n");
  EXPECT_THAT(Codes(result), ElementsAre("CONFIG_UNKNOWN_KEY"));
  const ConfigResult timers =
      LoadConfigText("[gossip]\nprofile = 'wan'\nprobe_interval = '1.5s'\n", "f");
  EXPECT_THAT(Lines(timers),
              testing::Contains(testing::StartsWith("f:3:18: gossip.probe_timeout:")));
}

TEST(LoadConfig, AcceptsTheLimits) {
  EXPECT_TRUE(LoadConfigText(std::string("[node]\ncluster='") + std::string(40, 'c') + "'\nname='" +
                                 std::string(128, 'n') + "'\n[node.tags]\na = '" +
                                 std::string(511, 'x') +
                                 "'\n[gossip]\nbind='[::1]:0'\ndatagram_bytes_max = 2048\n"
                                 "[sync.tls]\nca='a'\ncert='b'\nkey='c'\n"
                                 "[admin]\nsocket='/" +
                                 std::string(106, 's') + "'\n",
                             "f")
                  .ok());
}

TEST(LoadConfig, EnvironmentOfToolsIsNotOurs) {
  ConfigSources sources;
  sources.env = {{"SOTTO_TARGET", "unix:/x"}, {"SOTTO_NO_HEADERS", "1"}, {"PATH", "/bin"}};
  EXPECT_THAT(Lines(Load("", sources)), ElementsAre());
  sources.env = {{"SOTTO_NODE__NAMME", "x"}};
  EXPECT_THAT(
      Lines(Load("", sources)),
      ElementsAre(
          "SOTTO_NODE__NAMME: this environment variable does not match any setting; did you mean "
          "\"SOTTO_NODE__NAME\"?"));
  for (const char* name : {"SOTTO_GOSSIP_BIND", "SOTTO_GOSSIPBIND", "SOTTO_SYNC_TLS__CA"}) {
    sources.env = {{name, ""}};
    const ConfigResult result = Load("", sources);
    const char* right =
        std::string(name).ends_with("CA") ? "SOTTO_SYNC__TLS__CA" : "SOTTO_GOSSIP__BIND";
    EXPECT_THAT(
        Lines(result),
        ElementsAre(std::string(name) +
                    ": this environment variable does not match any setting; did you mean \"" +
                    right + "\"?"));
  }
  sources.env = {{"SOTTO_STORE__CREATE", "yes"}, {"SOTTO_GOSSIP__INDIRECT_PROBES", "three"}};
  EXPECT_THAT(Codes(Load("", sources)), ElementsAre("CONFIG_WRONG_TYPE", "CONFIG_WRONG_TYPE"));
  EXPECT_THAT(ParseOverride("nothing", &sources), HasCode("CONFIG_SYNTAX"));
  sources = {};
  SOTTO_ASSERT_OK(ParseOverride("node.nam=x", &sources));
  EXPECT_THAT(
      Lines(Load("", sources)),
      ElementsAre("--set node.nam: unknown setting \"node.nam\"; did you mean \"node.name\"?"));
}

TEST(LoadConfig, PutsNoForeignBytesOnTheTerminal) {
  const ConfigResult result = LoadConfigText("\"a\\u001b[31m\" = 1\n", "f");
  ASSERT_FALSE(result.findings.empty());
  EXPECT_EQ(result.findings[0].message.find('\x1b'), std::string::npos);
}

// ---- the pieces ---------------------------------------------------------------------------------

TEST(ConfigDiff, TellsWhatNeedsARestart) {
  const auto changes = ConfigDiff(Load("[admin]\ngroup = 'a'\n"),
                                  Load("[admin]\ngroup = 'b'\n[log]\nlevel = 'debug'\n"));
  ASSERT_EQ(changes.size(), 2u);
  EXPECT_EQ(changes[0].key, "log.level");
  EXPECT_TRUE(changes[0].reloadable);
  EXPECT_EQ(changes[1].key, "admin.group");
  EXPECT_FALSE(changes[1].reloadable);
}

TEST(ParseConfigAddress, Table) {
  struct {
    const char* text;
    const char* out;
  } const good[] = {{"10.0.0.1:1", "10.0.0.1:1"},
                    {"10.0.0.1", "10.0.0.1:7950"},
                    {"[::1]:80", "[::1]:80"},
                    {"[fe80::1%eth0]", "[fe80::1%eth0]:7950"},
                    {"gw-2.internal:7", "gw-2.internal:7"}};
  for (const auto& row : good) {
    const auto address = ParseConfigAddress(row.text, 7950);
    SOTTO_ASSERT_OK(address);
    EXPECT_EQ(ToString(*address), row.out);
  }
  for (const char* bad : {"", ":1", "::1", "[::1", "[::1]80", "[10.0.0.1]:1", "a b:1", "h:", "h:x",
                          "h:65536", "h:-1", "h:000001", "1.2.3:1", "-h:1", ".h:1"}) {
    EXPECT_THAT(ParseConfigAddress(bad, 7950), HasCode("ADDRESS_INVALID")) << bad;
  }
}

TEST(DefaultSocketPath, IsShortAndOfThisUser) {
  SOTTO_EXPECT_OK(CheckSocketPath(std::string(107, 's')));
  EXPECT_THAT(CheckSocketPath(std::string(108, 's')), HasCode("SOCKET_PATH_TOO_LONG"));
  if (geteuid() == 0) {
    EXPECT_EQ(DefaultSocketPath(), "/run/sotto/admin.sock");
  }
}

TEST(DefaultConfigText, LoadsWithoutAFinding) {
  DefaultConfigParams params;
  params.name = "gw-1";
  const ConfigResult result = LoadConfigText(DefaultConfigText(params), "sottod.toml");
  EXPECT_THAT(Lines(result), ElementsAre());
  EXPECT_EQ(result.config.gossip.join.size(), 2u);
  EXPECT_EQ(result.config.tls.key, "/etc/sotto/pki/node.key");
  params.cluster = "edge";
  params.socket = "/run/a \"b\".sock";
  params.store_url = "sqlite:/x/y.db";
  const ConfigResult other = LoadConfigText(DefaultConfigText(params), "sottod.toml");
  EXPECT_THAT(Lines(other), ElementsAre());
  EXPECT_EQ(other.config.admin.socket, params.socket);
  EXPECT_EQ(other.config.store.url, params.store_url);
  EXPECT_EQ(other.config.node.cluster, "edge");
}

TEST(Config, TheDoorForMonitoringIsShutOrOnLoopbackUnlessToldElse) {
  EXPECT_EQ(Load("").config.http.bind, "");
  EXPECT_EQ(Load("[http]\nbind = ':7951'\n").config.http.bind, "127.0.0.1:7951");
  EXPECT_EQ(Load("[http]\nbind = '10.0.3.11:7951'\n").config.http.bind, "10.0.3.11:7951");
  const ConfigResult wrong = Load("[http]\nbind = 'gw-1:7951'\nhosts = ['gw-*']\n");
  ASSERT_EQ(wrong.findings.size(), 2u);
  EXPECT_EQ(wrong.findings[0].code, "ADDRESS_INVALID");
  EXPECT_THAT(wrong.findings[0].message, HasSubstr("http.bind: "));
  EXPECT_THAT(wrong.findings[1].message, HasSubstr("http.hosts: "));
}

TEST(ConfigReference, TellsDefaultValuesAndMeaningOfEveryKey) {
  EXPECT_EQ(SettingPages().size(), ConfigSchema().size() + 2);
  for (const SettingPage& page : SettingPages()) {
    EXPECT_FALSE(page.values.empty() || page.meaning.empty()) << page.key;
  }
  EXPECT_THAT(ConfigReference(),
              HasSubstr("| `probe_interval` | 1s; local 500ms, wan 5s | duration, 10ms to 10m |"));
  EXPECT_THAT(ConfigReference(),
              HasSubstr("| `name` | the host name | string | unique name of this node |"));
}

// `sotto config reference` writes what belongs there.
TEST(ConfigReference, TheProtocolAcceptsBothEndsOfEachRange) {
  for (const KeySpec& spec : ConfigSchema()) {
    if (!spec.from_profile || spec.min == spec.max) continue;
    for (const int64_t end : {spec.min, spec.max}) {
      Config config;
      spec.set(config,
               spec.type == ValueType::kDuration ? Value(Duration::Nanos(end)) : Value(end));
      // Only a rule that names another setting may refuse the value.
      if (const auto error = config.gossip.protocol.Validate()) {
        EXPECT_THAT(error->message, HasSubstr("_")) << spec.key << " = " << end;
      }
    }
  }
}

TEST(ConfigReference, StandsInTheDocumentation) {
  const std::string page = ReadFile("docs/reference/configuration.md");
  EXPECT_NE(page.find(ConfigReference()), std::string::npos) << ConfigReference();
}

}  // namespace
}  // namespace sotto
