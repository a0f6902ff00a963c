// Names in gossip.bind and gossip.advertise, on machines that these tests make up.
#include "gossip/server/config/own_address.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <map>
#include <string>
#include <vector>

#include "cmd/sottod/address_watch.h"
#include "cmd/sottod/self_restart.h"
#include "gossip/server/config/automatic_bind.h"
#include "sotto/endpoint_text.h"
#include "tests/support/status_matchers.h"

namespace sotto {
namespace {

using ::testing::ElementsAre;

HostView MakeHost(const std::vector<std::pair<std::string, std::string>>& addresses,
                  const std::string& outward = "", const std::string& outward_v6 = "") {
  HostView host;
  // A leading "~" marks a short-lived address.
  for (const auto& [interface, ip] : addresses) {
    const bool is_short_lived = ip.starts_with('~');
    host.addresses.push_back(
        {interface, *ParseIp(ip.substr(is_short_lived ? 1 : 0)), is_short_lived});
  }
  host.look_up = [](const std::string& name) {
    const std::map<std::string, std::vector<std::string>> names = {
        {"gw-1", {"127.0.1.1"}},
        {"gw-1.internal", {"fd00::5", "10.0.3.11"}},
        {"gw-2.internal", {"10.0.3.12"}}};
    std::vector<Endpoint> out;
    if (!names.contains(name)) return out;
    for (const std::string& ip : names.at(name)) out.push_back(*ParseIp(ip));
    return out;
  };
  host.outward = [outward, outward_v6](bool is_ipv6) {
    return ParseIp(is_ipv6 ? outward_v6 : outward);
  };
  return host;
}

const HostView& Host() {
  static const HostView host = MakeHost({{"lo", "127.0.0.1"},
                                         {"eth0", "10.0.3.11"},
                                         {"eth1", "192.168.7.2"},
                                         {"eth0", "10.0.3.99"},
                                         {"eth0", "fe80::1"},
                                         {"eth0", "fd00::5"},
                                         {"wg0", "fe80::2"}},
                                        "192.168.7.2", "fd00::5");
  return host;
}

ConfigResult Load(const std::string& gossip, const HostView& host = Host()) {
  ConfigResult result = LoadConfigText(
      "[node]\ncluster='c'\nname='n'\n[sync.tls]\nca='a'\ncert='b'\n"
      "key='c'\n[gossip]\n" +
          gossip,
      "f");
  EXPECT_TRUE(result.ok()) << result.status();
  ChooseAddresses(&result, host);
  return result;
}

std::vector<std::string> Lines(const ConfigResult& result) {
  std::vector<std::string> lines;
  for (const ConfigFinding& finding : result.findings) {
    lines.push_back(finding.code + " " + finding.message);
  }
  return lines;
}

TEST(ChooseAddresses, TakesWhatTheNameMeansAndNamesTheOthers) {
  const struct {
    const char *bind, *address, *others;
  } rows[] = {
      {"eth0:7950", "10.0.3.11:7950", "; other candidates: 10.0.3.99, [fd00::5]"},
      {"eth1", "192.168.7.2:7950", ""},
      {"[eth0]:8000", "[fd00::5]:8000", ""},
      {"lo:7950", "127.0.0.1:7950", ""},
      {"gw-1.internal:7950", "10.0.3.11:7950", "; other candidates: [fd00::5]"},
      {"[gw-1.internal]:7950", "[fd00::5]:7950", ""},
      {"gw-1:7950", "127.0.1.1:7950", ""},
      {"auto:7950", "192.168.7.2:7950", "; other candidates: 10.0.3.11, 10.0.3.99, [fd00::5]"},
      {"[auto]:7950", "[fd00::5]:7950", ""},
  };
  for (const auto& row : rows) {
    const ConfigResult result = Load("bind='" + std::string(row.bind) + "'\n");
    EXPECT_THAT(result.config.gossip.bind, ElementsAre(row.address)) << row.bind;
    ASSERT_EQ(result.findings.size(), 1u) << row.bind;
    EXPECT_EQ(result.findings[0].level, FindingLevel::kNote);
    EXPECT_TRUE(result.findings[0].message.ends_with(std::string(" resolves to ") + row.address +
                                                     row.others))
        << result.findings[0].message;
  }
}

TEST(ChooseAddresses, LeavesAddressesAlone) {
  const ConfigResult result =
      Load("bind=['10.0.3.11:7950','[fd00::9]:7950']\nadvertise='1.2.3.4'\n");
  EXPECT_THAT(result.config.gossip.bind, ElementsAre("10.0.3.11:7950", "[fd00::9]:7950"));
  EXPECT_THAT(Lines(result), ElementsAre());
}

TEST(ChooseAddresses, SaysWhyThereIsNone) {
  const std::pair<const char*, const char*> rows[] = {
      {"eth9:7950",
       "eth9: not a resolvable host name or an interface with an address; available interfaces: "
       "eth0, eth1, lo, "
       "wg0"},
      {"wg0:7950", "wg0: the interface has no address that other hosts can reach"},
      {"[eth1]:7950", "eth1: the interface has no IPv6 address that other hosts can reach"},
      {"gw-2.internal:7950",
       "gw-2.internal: resolves to 10.0.3.12, which is not an address of this host"},
  };
  for (const auto& [bind, why] : rows) {
    EXPECT_THAT(Lines(Load("bind='" + std::string(bind) + "'\n")),
                ElementsAre("ADDRESS_NOT_LOCAL gossip.bind: " + std::string(why)));
  }
  EXPECT_THAT(Lines(Load("bind=['eth0:7950','gw-1.internal:7950']\n")),
              ::testing::Contains(
                  "CONFIG_CONTRADICTION gossip.bind: two entries resolve to the same address"));
  // Others may be told an address that is a router's.
  EXPECT_THAT(Load("bind='eth0'\nadvertise='gw-2.internal'\n").config.gossip.advertise,
              ElementsAre("10.0.3.12:7950"));
}

TEST(ChooseAddresses, DoesWithoutARouteToElsewhere) {
  const auto only = [](const HostView& host) { return Load("bind='auto'\n", host); };
  EXPECT_THAT(only(MakeHost({{"lo", "127.0.0.1"}, {"eth0", "10.9.0.2"}})).config.gossip.bind,
              ElementsAre("10.9.0.2:7950"));
  EXPECT_THAT(only(MakeHost({{"eth0", "fd00::2"}})).config.gossip.bind,
              ElementsAre("[fd00::2]:7950"));
  EXPECT_THAT(
      Lines(only(MakeHost({{"lo", "127.0.0.1"}}))),
      ElementsAre(
          "ADDRESS_NOT_LOCAL gossip.bind: auto: only the loopback interface has an address"));
}

TEST(ChooseAddresses, ANewAddressNeedsARestart) {
  const ConfigResult before = Load("bind='eth0'\n");
  const ConfigResult after = Load("bind='eth0'\n", MakeHost({{"eth0", "10.0.3.50"}}));
  EXPECT_THAT(ConfigDiff(before, Load("bind='eth0'\n")), ElementsAre());
  ASSERT_EQ(ConfigDiff(before, after).size(), 1u);
  EXPECT_EQ(ConfigDiff(before, after)[0].key, "gossip.bind");
}

TEST(ChooseAddresses, PrefersAnAddressThatLasts) {
  const HostView host = MakeHost(
      {{"eth0", "~169.254.1.1"}, {"eth0", "~fd00::77"}, {"eth0", "fd01::5"}, {"eth0", "fd00::5"}},
      "", "fd00::77");
  EXPECT_THAT(Load("bind='auto'\n", host).config.gossip.bind, ElementsAre("[fd00::5]:7950"));
  EXPECT_THAT(Load("bind='eth0'\n", host).config.gossip.bind, ElementsAre("[fd01::5]:7950"));
}

TEST(ChooseAddresses, ADualStackPairUsesTheVersionsThatExist) {
  const auto bound = [](const HostView& host) {
    const ConfigResult result = Load("bind=['auto','[auto]']\n", host);
    EXPECT_TRUE(result.ok()) << result.status();
    return result.config.gossip.bind;
  };
  EXPECT_THAT(bound(Host()), ElementsAre("192.168.7.2:7950", "[fd00::5]:7950"));
  EXPECT_THAT(bound(MakeHost({{"eth0", "10.0.0.2"}})), ElementsAre("10.0.0.2:7950"));
  EXPECT_THAT(bound(MakeHost({{"eth0", "fd00::2"}})), ElementsAre("[fd00::2]:7950"));
  EXPECT_FALSE(Load("bind=['auto','[auto]']\n", MakeHost({{"lo", "127.0.0.1"}})).ok());
}

TEST(AutomaticBind, NamesTheAddressThatReachedTheCluster) {
  EXPECT_THAT(AutomaticBind(Host(), std::nullopt), ElementsAre("auto:7950"));
  EXPECT_THAT(AutomaticBind(Host(), ParseIp("10.0.3.11")), ElementsAre("eth0:7950", "[eth0]:7950"));
  EXPECT_THAT(AutomaticBind(Host(), ParseIp("10.0.3.99")), ElementsAre("10.0.3.99:7950"));
  EXPECT_THAT(AutomaticBind(Host(), ParseIp("127.0.0.1")), ElementsAre("127.0.0.1:7950"));
  const HostView ipv6 = MakeHost(
      {{"docker0", "172.17.0.1"}, {"eth0", "~fd00::77"}, {"eth0", "fd00::5"}}, "", "fd00::77");
  EXPECT_THAT(AutomaticBind(ipv6, std::nullopt), ElementsAre("[auto]:7950"));
  EXPECT_THAT(AutomaticBind(ipv6, ParseIp("fd00::77")), ElementsAre("[auto]:7950"));
}

TEST(LostAddressFix, NamesTheSettingAndItsNewValue) {
  EXPECT_THAT(
      LostAddressFix(Host(), *ParseEndpoint("10.0.3.7:8000")),
      ::testing::HasSubstr(R"(replace "10.0.3.7:8000" with "eth0:8000" (now 10.0.3.11:8000))"));
}

std::string Change(const std::vector<std::string>& bind, const HostView& before,
                   const HostView& after) {
  Config::Gossip gossip;
  gossip.bind = bind;
  return AddressWatch(gossip, before).FindChange(after);
}

TEST(AddressWatch, MovesWhenTheAddressIsGoneOrABetterOneAppears) {
  const HostView first = MakeHost({{"eth0", "10.0.0.2"}}, "10.0.0.2");
  const HostView second = MakeHost({{"eth0", "10.0.0.3"}}, "10.0.0.3");
  const HostView dual = MakeHost({{"eth0", "10.0.0.2"}, {"eth0", "fd00::2"}}, "10.0.0.2");
  EXPECT_EQ(Change({"auto:7950"}, first, second),
            "auto:7950 changed from 10.0.0.2:7950 to 10.0.0.3:7950");
  EXPECT_NE(Change({"eth0:7950"}, first, second), "");
  EXPECT_NE(Change({"auto:7950"}, MakeHost({{"docker0", "172.17.0.1"}}),
                   MakeHost({{"docker0", "172.17.0.1"}, {"eth0", "10.0.0.2"}}, "10.0.0.2")),
            "");
  EXPECT_NE(Change({"[eth0]:7950"}, dual, MakeHost({{"eth0", "~fd00::2"}, {"eth0", "fd01::2"}})),
            "");
  EXPECT_NE(Change({"auto:7950", "[auto]:7950"}, first, dual), "");
  EXPECT_NE(Change({"auto:7950", "[auto]:7950"}, dual, first), "");
}

TEST(AddressWatch, StaysOtherwise) {
  const HostView first = MakeHost({{"eth0", "10.0.0.2"}, {"docker0", "172.17.0.1"}}, "10.0.0.2");
  const HostView virtual_ip =
      MakeHost({{"eth0", "10.0.0.100"}, {"eth0", "10.0.0.2"}}, "10.0.0.100");
  const HostView no_lease = MakeHost({{"docker0", "172.17.0.1"}});
  for (const HostView& after : {first, virtual_ip, no_lease, MakeHost({})}) {
    for (const char* bind : {"auto:7950", "eth0:7950", "10.0.0.2:7950", "gw-1.internal:7950"}) {
      EXPECT_EQ(Change({bind}, first, after), "") << bind;
    }
    EXPECT_EQ(Change({"auto:7950", "[auto]:7950"}, first, after), "");
  }
}

// The restart executes this test again, which reports through its exit status.
TEST(SelfRestart, ClosesInheritableDescriptors) {
  constexpr int kDescriptor = 200, kClosed = 7, kOpen = 8;
  std::string program = "test", filter = "--gtest_filter=SelfRestart.ClosesInheritableDescriptors";
  char* argv[] = {program.data(), filter.data(), nullptr};
  const SelfRestart restart(argv);
  if (restart.was_restarted()) _exit(fcntl(kDescriptor, F_GETFD) < 0 ? kClosed : kOpen);
  EXPECT_EXIT(
      {
        if (dup2(STDOUT_FILENO, kDescriptor) == kDescriptor) restart.Exec();
      },
      ::testing::ExitedWithCode(kClosed), "");
}

TEST(VirtualIp, IsNeverChosen) {
  HostView host = MakeHost({{"eth0", "~10.0.3.100"}, {"eth0", "10.0.3.11"}}, "10.0.3.100");
  host.addresses[0].is_virtual = true;
  for (const char* bind : {"bind='auto'\n", "bind='eth0'\n"}) {
    EXPECT_THAT(Load(bind, host).config.gossip.bind, ElementsAre("10.0.3.11:7950"));
  }
  host.addresses.pop_back();
  for (const char* bind : {"bind='auto'\n", "bind='eth0'\n"}) EXPECT_FALSE(Load(bind, host).ok());
  EXPECT_THAT(AutomaticBind(host, ParseIp("10.0.3.100")), ElementsAre("auto:7950"));
}

TEST(LookAtThisHost, KnowsItsLoopback) {
  ConfigResult result = Load("bind='lo'\n", LookAtThisHost());
  EXPECT_THAT(result.config.gossip.bind, ElementsAre("127.0.0.1:7950"));
}

TEST(ParseOwnAddress, RefusesWhatIsNoName) {
  for (const char* text : {"[10.0.0.1]:7950", "[]:7950", "[eth0:7950", "[eth0]7950", "[fd00:::1]",
                           "eth0:7950:1", "a b", "[eth0]:x"}) {
    EXPECT_THAT(ParseOwnAddress(text, 7950).status(), HasCode("ADDRESS_INVALID")) << text;
  }
}

}  // namespace
}  // namespace sotto
