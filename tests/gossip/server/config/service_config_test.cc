// [[service]] and [dns]: what is accepted, and how each mistake is reported.
#include "gossip/server/config/services/service_config.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <utility>
#include <vector>

#include "gossip/server/config/config.h"
#include "gossip/server/config/services/service_findings.h"
#include "gossip/state/shared_check.h"
#include "sotto/endpoint_text.h"
#include "tests/support/status_matchers.h"

namespace sotto {
namespace {

using ::testing::HasSubstr;

ConfigResult Load(const std::string& text) {
  return LoadConfigText(text +
                            "\n[node]\ncluster = 'edge'\nname = 'gw-1'\n[gossip]\nbind = "
                            "'127.0.0.1:7950'\n[sync.tls]\nca = 'a'\ncert = 'b'\nkey = 'c'\n",
                        "/etc/sotto/sottod.toml");
}

constexpr char kWeb[] = "[[service]]\nname = 'web'\nport = 8080\n";

TEST(ServiceConfig, ReadsEachKindOfCheckAndSurvivesItsOwnToml) {
  const ConfigResult result = Load(std::string(kWeb) + R"(
labels = { zone = "a" }
check = { http = "/healthz", interval = "500ms", fall = 3 }
[[service]]
name = "web"
id = "web-2"
address = "10.0.0.7"
port = 8081
weight = 5
[service.check]
run = ["checks/web", "--deep"]
[[service]]
name = "worker"
port = 1
check.ttl = "30s")");
  SOTTO_ASSERT_OK(result.status());
  const std::vector<ServiceConfig>& services = result.config.services;
  ASSERT_EQ(services.size(), 3u);
  EXPECT_EQ(services[0].id, "web");
  const ServiceCheck http = services[0].check.value_or(ServiceCheck());
  EXPECT_EQ(http.Timeout(), Duration::Millis(500));
  EXPECT_EQ(std::pair(http.Rise(), http.Fall()), (std::pair<int64_t, int64_t>(2, 3)));
  EXPECT_THAT(ToToml(services), HasSubstr(R"(run = ["/etc/sotto/checks/web", "--deep"])"));
  EXPECT_EQ(services[2].KindOfCheck(), CheckKind::kTtl);
  const ConfigResult again = Load("service = " + ToToml(services));
  SOTTO_ASSERT_OK(again.status());
  EXPECT_TRUE(ConfigDiff(result, again).empty());
  EXPECT_EQ(again.config.services[0].check, services[0].check);
  EXPECT_EQ(RecordOf(again.config.services[1]), RecordOf(services[1]));
}

TEST(ServiceConfig, SharesOnlyAPlainCheckWithTheMembers) {
  const std::pair<std::string, std::string> rows[] = {
      {"", "tcp 0"},
      {"check = { tcp = true, port = 8080 }", "tcp 0"},
      {"check = { tcp = true, port = 81 }", "tcp 81"},
      {"check = { http = '/up' }", "http 0 2000 /up"},
      {"check = { http = '/', port = 81, timeout = '1s', statuses = [429] }", "http 81 1000 / 429"},
      {"check = { http = '/up?token=a' }", "private"},
      {"check = { http = '/up', headers = { Host = 'a' } }", "private"},
      {"check = { http = '/up', tls = true }", "private"},
      {"check = { tcp = true, tls = true }", "private"},
      {"check = { http = '/up', address = '127.0.0.1' }", "private"},
      {"check = { run = ['/bin/true'] }", "private"},
      {"check = { ttl = '1s' }", "private"}};
  for (const auto& [setting, shared] : rows) {
    const ConfigResult result = Load(kWeb + setting);
    SOTTO_ASSERT_OK(result.status());
    EXPECT_EQ(EncodeSharedCheck(RecordOf(result.config.services.at(0)).check), shared) << setting;
  }
}

TEST(ServiceConfig, SharesTheIntervalOnlyIfItSlowsTheMembersDown) {
  const auto shared = [](const std::string& settings) {
    const ConfigResult result = Load(kWeb + ("check = { http = '/', " + settings + " }"));
    const SharedCheck check = RecordOf(result.config.services.at(0)).check;
    return std::vector{check.interval_ms, check.rise, check.fall};
  };
  EXPECT_EQ(shared("interval = '30s', rise = 1, fall = 3"), (std::vector<uint32_t>{30'000, 1, 3}));
  EXPECT_EQ(shared("interval = '500ms'"), (std::vector<uint32_t>{2'000, 2, 2}));
}

TEST(ServiceConfig, NamesEachMistake) {
  const std::string web = kWeb;
  const std::pair<std::string, const char*> mistakes[] = {
      {"[service]\nname = 'web'", "two pairs of brackets"},
      {"[[service]]\nname = 'web'", "service.port is not set"},
      {"[[service]]\nname = 'a.b'\nport = 80", "\"a.b\""},
      {web + "tags = 'a'", "service.tags: expected a list"},
      {web + "tags = ['']", "the tag"},
      {web + "check = { tcp = true, tls_skip_verify = true }", "need check.tls"},
      {web + "check = { tcp = true, tls = true, tls_ca = 'ca.pem' }", "absolute path"},
      {web + "check = { tcp = true, tls = true, tls_server_name = '.test' }", "a host name"},
      {web + "check = { ttl = '5s', tls = true }", "apply only to http and tcp"},
      {"[catalog]\ncheck_networks = ['10.0.0.0/33']", "prefix length"},
      {"[[service]]\nname = 'web'\nport = '80'", ":3:8: service.port: expected an integer"},
      {"[[service]]\nname = 'web'\nport = 65616", "port is 65616"},
      {web + "wieght = 2", ":4:1: unknown setting \"service.wieght\"; did you mean \"weight\"?"},
      {web + "labels = { a = 'x;y' }", "the label \"a\""},
      {web + "check = {}", "exactly one of"},
      {web + "check = { tcp = true, ttl = '1s' }", "exactly one of"},
      {web + "check = { http = 'http://localhost/' }", "not a URL"},
      {web + R"(check = { http = "/a\r\nb" })", "no spaces"},
      {web + "check = { tcp = true, interval = '1ms' }", "check.interval is 1ms"},
      {web + "check = { tcp = true, address = 'localhost' }", "must be an IP address"},
      {web + "check = { ttl = '5s', fall = 2 }", "a ttl check has no"},
      {web + "check = { run = 'true' }", "not run by a shell"},
      {web + "check = { run = ['true'] }", "PATH is not searched"},
      {web + web, "the id \"web\" is already used at /etc/sotto/sottod.toml:1:1"},
      {"[consul]\nbind = 'example'", "consul.bind"},
      {"[consul]\ndatacenter = ''", "consul.datacenter"},
      {"[dns]\nbind = 'example'", "dns.bind"},
      {"[dns]\ndomain = 'a..b'", "not a domain name"}};
  for (const auto& [text, message] : mistakes) {
    EXPECT_THAT(std::string(Load(text).status().message()), HasSubstr(message)) << text;
  }
}

TEST(ServiceConfig, RefusesMoreInstancesThanAMemberCanOffer) {
  std::string text;
  for (size_t i = 0; i < kServicesMax; ++i) text += kWeb + ("id = 'w" + std::to_string(i) + "'\n");
  SOTTO_EXPECT_OK(Load(text).status());
  EXPECT_THAT(std::string(Load(text + kWeb).status().message()), HasSubstr("the limit is 64"));
}

TEST(ServiceConfig, NormalizesTheDnsSettings) {
  const ConfigResult result = Load("[dns]\nbind = '7953'\ndomain = 'Edge.Internal.'");
  EXPECT_EQ(result.config.dns.bind, "127.0.0.1:7953");
  EXPECT_EQ(result.config.dns.domain, "edge.internal");
}

TEST(ServiceConfig, ValidatesHeadersAndStatuses) {
  const auto load = [](const std::string& check) {
    return Load(kWeb + ("check = {" + check + "}"));
  };
  EXPECT_TRUE(load("http = '/', headers = { Host = 'a' }, statuses = [429]").ok());
  for (const char* check :
       {"tcp = true, statuses = [200]", "http = '/', statuses = [99]", "http = '/', statuses = []",
        "http = '/', headers = { 'a b' = 'c' }", R"(http = '/', headers = { a = "b\nc" })"}) {
    EXPECT_FALSE(load(check).ok()) << check;
  }
}

TEST(ServiceConfig, TheApiMayCheckOnlyTheAllowedNetworks) {
  const Endpoint address = ParseIp("203.0.113.9").value_or(Endpoint());
  SOTTO_EXPECT_OK(CheckApiMayProbe(address, {"fd00::/8", "203.0.113.8/31"}));
  EXPECT_FALSE(CheckApiMayProbe(address, {"203.0.113.8/32", "203.0.113.0/29", "::/0"}).ok());
}

TEST(ServiceConfig, ChecksProgramsAndAddressesAgainstTheHost) {
  const auto findings = [](const std::string& more) {
    return CheckServicesOnHost(Load(kWeb + more).config.services);
  };
  const auto missing = findings("check = { run = ['/no/such/program'] }");
  ASSERT_EQ(missing.size(), 1u);
  EXPECT_EQ(missing[0].code, "FILE_MISSING");
  const auto loopback = findings("address = '127.0.0.1'");
  ASSERT_EQ(loopback.size(), 1u);
  EXPECT_EQ(loopback[0].code, "ADDRESS_LOOPBACK");
  const auto remote = findings("address = '203.0.113.9'\ncheck = { tcp = true }");
  EXPECT_TRUE(remote.empty()) << "the configuration file may check any address";
  EXPECT_TRUE(
      findings("address = '203.0.113.9'\ncheck = { tcp = true, address = '127.0.0.1' }").empty());
}

}  // namespace
}  // namespace sotto
