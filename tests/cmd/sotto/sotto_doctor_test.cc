// Tests the operator commands `sotto doctor`, `sotto debug bundle` and `sotto mkpasswd`.
#include <gtest/gtest.h>
#include <linux/filter.h>
#include <poll.h>
#include <sys/socket.h>

#include <array>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/local/stream_protocol.hpp>
#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <fstream>
#include <string>
#include <thread>

#include "absl/strings/str_replace.h"
#include "cmd/web/accounts.h"
#include "tests/cmd/sotto/fake_daemon.h"
#include "tests/support/read_file.h"
#include "tests/support/temp_dir.h"

namespace sotto::testing {
namespace {

// A member list in which gw-1 is this node. gw-2, gw-3 and so on have the given states.
std::string MembersAt(const std::string& address, const std::vector<std::string>& states) {
  std::string json = R"({"schema":"sotto.members/1","data":[{"name":"gw-1","self":true})";
  for (size_t i = 0; i < states.size(); ++i) {
    json += R"(,{"name":"gw-)" + std::to_string(i + 2) + R"(","state":")" + states[i] +
            R"(","addresses":[")" + address + R"("]})";
  }
  return json + "]}";
}

class DoctorTest : public ::testing::Test {
 protected:
  DoctorTest() {
    daemon_.Answer("GET /v1/status", kStatusJson);
    // The mtu check connects to each member. Only gw-2 listens.
    const std::string refused = "127.0.0.1:" + std::to_string(closed_.local_endpoint().port());
    const std::string address = "127.0.0.1:" + std::to_string(peer_.local_endpoint().port());
    daemon_.Answer("GET /v1/members",
                   absl::StrReplaceAll(std::string(kMembersJson), {{"10.0.3.12:7950", address},
                                                                   {"10.0.4.13:7950", refused},
                                                                   {"10.0.4.14:7950", refused}}));
    daemon_.Answer("GET /v1/reach?timeout_s=3.000000", kReachJson);
    daemon_.Answer("GET /v1/keys/status?ask=1", kKeyStatusJson);
    daemon_.Answer("GET /v1/certs/members", kMemberCertsJson);
  }
  RunResult Run(std::vector<std::string> words) {
    words.insert(words.begin(), {"--target", "unix:" + dir_.File("admin.sock"), "--config",
                                 dir_.File("none.toml")});
    return RunSotto(words);
  }
  // Runs the mtu check for members with these states. They all have the peer's address.
  RunResult CheckMtuOf(const std::vector<std::string>& states) {
    const TempDir dir;
    FakeDaemon daemon(dir.File("s"));
    daemon.Answer("GET /v1/members",
                  MembersAt("127.0.0.1:" + std::to_string(peer_.local_endpoint().port()), states));
    return RunSotto(
        {"--target", dir.File("s"), "--config", dir.File("none.toml"), "doctor", "--only", "mtu"});
  }
  // The peer's socket drops packets of more than 1,200 bytes.
  void DropLargePackets() {
    std::array<sock_filter, 4> rules = {{{BPF_LD | BPF_LEN, 0, 0, 0},
                                         {BPF_JMP | BPF_JGT, 0, 1, 1'200},
                                         {BPF_RET, 0, 0, 0},
                                         {BPF_RET, 0, 0, 1'200}}};
    const sock_fprog filter{4, rules.data()};
    const int result =
        setsockopt(peer_.native_handle(), SOL_SOCKET, SO_ATTACH_FILTER, &filter, sizeof filter);
    if (result != 0 && errno == EPERM) GTEST_SKIP() << "this kernel lets only root filter TCP";
    ASSERT_EQ(result, 0);
  }
  std::string Shell(const std::string& command) {
    std::string out;
    FILE* const pipe = popen(command.c_str(), "r");
    char buffer[4'096];
    while (const size_t size = fread(buffer, 1, sizeof buffer, pipe)) out.append(buffer, size);
    pclose(pipe);
    return out;
  }

  boost::asio::io_context io_;
  boost::asio::ip::tcp::acceptor peer_{io_, {boost::asio::ip::address_v4::loopback(), 0}};
  boost::asio::ip::tcp::socket closed_{io_, {boost::asio::ip::address_v4::loopback(), 0}};
  TempDir dir_;
  FakeDaemon daemon_{dir_.File("admin.sock")};
};

TEST_F(DoctorTest, TheKeyCheckIsNotOkDuringAKeySplit) {
  FakeDaemon daemon(dir_.File("split"));
  daemon.Answer("GET /v1/status", R"({"schema":"sotto.status/1","data":{"health":"critical",
      "ready":true,"findings":[{"code":"KEY_SPLIT","level":"red","text":"split by keys"}]}})");
  daemon.Answer("GET /v1/keys/status?ask=1", R"({"schema":"sotto.key_status/1","data":{}})");
  const RunResult result = RunSotto({"--target", dir_.File("split"), "--config",
                                     dir_.File("none.toml"), "doctor", "--only", "key"});
  EXPECT_TRUE(result.out.contains("KEY_SPLIT: split by keys")) << result.out << result.err;
}

TEST_F(DoctorTest, ASkippedMtuCheckMentionsNoLogLine) {
  const RunResult result = CheckMtuOf({"dead"});
  EXPECT_TRUE(result.out.contains("skip")) << result.out;
  EXPECT_FALSE(result.out.contains("stream_refused")) << result.out;
}

TEST_F(DoctorTest, ReportsProblemsWithAdvice) {
  const RunResult all = Run({"doctor"});
  EXPECT_EQ(all.exit, 1) << all.err;
  for (const char* const check :
       {"config", "sottod", "ports", "mtu", "key", "certificates", "database", "clock"}) {
    EXPECT_TRUE(all.out.contains(std::string("  ") + check)) << check << "\n" << all.out;
  }
  EXPECT_TRUE(all.out.contains("gw-3 -> gw-1")) << all.out;
  EXPECT_TRUE(all.out.contains("\n  do  ")) << all.out;
  const RunResult one = Run({"doctor", "--only", "ports"});
  EXPECT_EQ(one.exit, 1);
  EXPECT_FALSE(one.out.contains("database")) << one.out;
  const RunResult none = Run({"doctor", "--only", "port"});
  EXPECT_EQ(none.exit, 2);
  EXPECT_TRUE(none.err.contains("ports, mtu")) << none.err;
}

TEST(Doctor, ShowsEveryWarningOfTheNode) {
  const TempDir dir;
  FakeDaemon daemon(dir.File("s"));
  daemon.Answer("GET /v1/status",
                R"({"schema":"sotto.status/1","data":{"health":"critical","ready":true,"findings":[
      {"code":"ISOLATED","level":"red","text":"a","command":"sotto explain ISOLATED"},
      {"code":"STATE_UNWRITABLE","level":"yellow","text":"b"}]}})");
  const RunResult result = RunSotto(
      {"--target", dir.File("s"), "--config", dir.File("none.toml"), "doctor", "--only", "sottod"});
  EXPECT_EQ(result.exit, 1);
  EXPECT_TRUE(
      result.out.contains("ISOLATED: a\n  do  sotto explain ISOLATED\n  and STATE_UNWRITABLE: b"))
      << result.out;
}

TEST(UnsupportedDaemon, GetsNoHealthVerdict) {
  const TempDir dir;
  FakeDaemon daemon(dir.File("s"));
  daemon.Answer("GET /v1/status", R"({"schema":"sotto.status/1","data":{"health":"healthy"}})");
  for (std::vector<std::string> words : {std::vector<std::string>{"status"},
                                         {"wait", "--ready"},
                                         {"wait", "--healthy"},
                                         {"doctor", "--only", "sottod"}}) {
    words.insert(words.begin(), {"--target", dir.File("s"), "--config", dir.File("none.toml")});
    const RunResult result = RunSotto(words);
    EXPECT_EQ(result.exit, 1) << words[4];
    EXPECT_TRUE((result.out + result.err).contains("an older release")) << result.out << result.err;
  }
}

TEST(Doctor, SkipsChecksThatTheUserMayNotRun) {
  const TempDir dir;
  FakeDaemon daemon(dir.File("s"));
  for (const char* call : {"GET /v1/keys/status?ask=1", "GET /v1/reach?timeout_s=3.000000"}) {
    daemon.Answer(call, R"({"status":403,"code":"NOT_PERMITTED","title":"t","detail":"d"})", 403);
  }
  const RunResult result = RunSotto({"--target", dir.File("s"), "--config", dir.File("none.toml"),
                                     "doctor", "--only", "ports,key"});
  EXPECT_EQ(result.exit, 0) << result.out;
  EXPECT_TRUE(result.out.contains("needs access to the admin socket")) << result.out;
  EXPECT_TRUE(result.out.contains("2 checks: 0 failures")) << result.out;
}

TEST_F(DoctorTest, FindsAnMtuBlackHole) {
  EXPECT_EQ(Run({"doctor", "--only", "mtu"}).exit, 0);
  DropLargePackets();
  if (IsSkipped()) return;
  const RunResult result = Run({"doctor", "--only", "mtu"});
  EXPECT_EQ(result.exit, 1);
  EXPECT_TRUE(result.out.contains("small TCP packets reach gw-2")) << result.out;
  EXPECT_TRUE(result.out.contains("could not test gw-3")) << result.out;
}

TEST_F(DoctorTest, NamesEachMemberBehindAnMtuBlackHoleUnlessItHasLeft) {
  DropLargePackets();
  if (IsSkipped()) return;
  const RunResult result = CheckMtuOf({"alive", "dead", "left"});
  EXPECT_EQ(result.exit, 1);
  EXPECT_TRUE(result.out.contains("gw-2") && result.out.contains("gw-3")) << result.out;
  EXPECT_FALSE(result.out.contains("could not")) << result.out;
  EXPECT_FALSE(result.out.contains("gw-4")) << result.out;
}

TEST_F(DoctorTest, NamesTheMembersWhoseMtuItCouldNotTest) {
  const RunResult result = Run({"doctor", "--only", "mtu"});
  EXPECT_TRUE(result.out.contains("could not test gw-3")) << result.out;
  EXPECT_FALSE(result.out.contains("gw-4")) << "gw-4 is dead: " << result.out;
  peer_.close();
  const RunResult none = Run({"doctor", "--only", "mtu"});
  EXPECT_TRUE(none.out.contains("could not test gw-2")) << none.out;
}

TEST_F(DoctorTest, LossOnOneConnectionIsNoMtuBlackHole) {
  DropLargePackets();
  if (IsSkipped()) return;
  // The first connection keeps the filter that it has inherited.
  const std::jthread repair([listener = peer_.native_handle()] {
    pollfd first{listener, POLLIN, 0};
    ASSERT_EQ(poll(&first, 1, 60'000), 1);
    const int unused = 0;
    EXPECT_EQ(setsockopt(listener, SOL_SOCKET, SO_DETACH_FILTER, &unused, sizeof unused), 0);
  });
  const RunResult result = Run({"doctor", "--only", "mtu"});
  EXPECT_EQ(result.exit, 0);
  EXPECT_TRUE(result.out.contains("full-size TCP packets reached 1 member")) << result.out;
}

TEST_F(DoctorTest, WarnsOfAnMtuBlackHoleThatItCannotConfirm) {
  DropLargePackets();
  if (IsSkipped()) return;
  // The queue holds two connections: this one and the first probe.
  peer_.listen(1);
  boost::asio::ip::tcp::socket filler(io_);
  filler.connect(peer_.local_endpoint());
  // A host that cannot join lists only dead members.
  const RunResult result = CheckMtuOf({"dead"});
  EXPECT_TRUE(result.out.contains("full-size packets to gw-2 were lost")) << result.out;
  EXPECT_TRUE(result.out.contains("0 failures, 1 warning")) << result.out;
}

TEST(Doctor, FindsBlockedTcpInEitherDirection) {
  // An empty `inbound` stands for a member that cannot ping back.
  const auto ports = [](const std::string& inbound, const std::string& outbound,
                        const std::string& valid_s = "35869") {
    const TempDir dir;
    FakeDaemon daemon(dir.File("s"));
    daemon.Answer("GET /v1/members", kMembersJson);
    daemon.Answer("GET /v1/reach?timeout_s=3.000000",
                  R"({"schema":"sotto.reach/1","data":{"members":["gw-1","gw-2"],"findings":[]}})");
    daemon.Answer("GET /v1/certs/members",
                  absl::StrReplaceAll(std::string(kMemberCertsJson), {{"35869", valid_s}}));
    const std::string ping = R"({"schema":"sotto.ping/1","data":{"udp_s":0.001,"tcp_s":)";
    if (!inbound.empty()) {
      daemon.Answer("GET /v1/ping/gw-2?timeout_s=3.000000&reverse=1", ping + inbound + "}}");
    }
    daemon.Answer("GET /v1/ping/gw-2?timeout_s=3.000000", ping + outbound + "}}");
    return RunSotto({"--target", dir.File("s"), "--config", dir.File("none.toml"), "doctor",
                     "--only", "ports"});
  };
  const RunResult untested = ports("", "0.002");
  EXPECT_TRUE(untested.out.contains("inbound TCP to this node was not tested")) << untested.out;
  const RunResult open = ports("0.002", "0.002");
  EXPECT_EQ(open.exit, 0) << open.out;
  EXPECT_FALSE(open.out.contains("not tested")) << open.out;
  const RunResult inbound = ports("null", "0.002");
  EXPECT_EQ(inbound.exit, 1);
  EXPECT_TRUE(inbound.out.contains("gw-2 -> gw-1: UDP reaches 10.0.3.11:7950")) << inbound.out;
  const RunResult outbound = ports("0.002", "null");
  EXPECT_EQ(outbound.exit, 1);
  EXPECT_TRUE(outbound.out.contains("gw-1 -> gw-2: UDP reaches 10.0.3.12:7950")) << outbound.out;
  const RunResult both = ports("null", "null");
  for (const char* const part : {"gw-2 -> gw-1", "gw-1 -> gw-2", "10.0.3.11", "10.0.3.12"}) {
    EXPECT_TRUE(both.out.contains(part)) << both.out;
  }
  const RunResult expired = ports("null", "null", "-5");
  EXPECT_EQ(expired.exit, 1);
  EXPECT_TRUE(expired.out.contains("the certificate of gw-2 has expired")) << expired.out;
  EXPECT_FALSE(expired.out.contains("firewall")) << expired.out;
}

TEST(Doctor, NamesSeveralBlockedTcpPaths) {
  const auto ports = [](size_t others) {
    const TempDir dir;
    FakeDaemon daemon(dir.File("s"));
    daemon.Answer("GET /v1/members",
                  MembersAt("127.0.0.1:7950", std::vector<std::string>(others, "alive")));
    daemon.Answer("GET /v1/reach?timeout_s=3.000000",
                  R"({"schema":"sotto.reach/1","data":{"members":["gw-1","gw-2"],"findings":[]}})");
    for (size_t i = 0; i < others; ++i) {
      daemon.Answer("GET /v1/ping/gw-" + std::to_string(i + 2) + "?timeout_s=3.000000",
                    R"({"schema":"sotto.ping/1","data":{"udp_s":0.001,"tcp_s":null}})");
    }
    return RunSotto({"--target", dir.File("s"), "--config", dir.File("none.toml"), "doctor",
                     "--only", "ports"});
  };
  const RunResult two = ports(2);
  EXPECT_EQ(two.exit, 1);
  EXPECT_TRUE(two.out.contains("gw-1 -> gw-2") && two.out.contains("gw-1 -> gw-3")) << two.out;
  EXPECT_FALSE(ports(4).out.contains("not tested"));
  EXPECT_TRUE(ports(5).out.contains("The remaining members were not tested"));
}

TEST(Doctor, AMemberWithoutAReportIsNotCalledReachable) {
  const TempDir dir;
  FakeDaemon daemon(dir.File("s"));
  daemon.Answer("GET /v1/reach?timeout_s=3.000000",
                R"({"schema":"sotto.reach/1","data":{"members":["gw-1","gw-2"],)"
                R"("silent":["gw-2"],"findings":[]}})");
  const RunResult ports = RunSotto(
      {"--target", dir.File("s"), "--config", dir.File("none.toml"), "doctor", "--only", "ports"});
  EXPECT_TRUE(ports.out.contains("gw-2 did not send a reachability report")) << ports.out;
  EXPECT_TRUE(ports.out.contains("1 warning")) << ports.out;
}

TEST(Doctor, AHungDaemonIsOneFailureAndTheBundleNamesWhatIsMissing) {
  const TempDir dir;
  // It listens, but accepts no connection.
  boost::asio::io_context io;
  const boost::asio::local::stream_protocol::acceptor hung(io, dir.File("s"));
  const auto run = [&](std::vector<std::string> words) {
    words.insert(words.begin(), {"--target", dir.File("s"), "--config", dir.File("none.toml"),
                                 "--timeout", "0.05s"});
    return RunSotto(words);
  };
  const RunResult doctor = run({"doctor", "--only", "sottod,ports,key"});
  EXPECT_TRUE(doctor.out.contains("DAEMON_TIMEOUT")) << doctor.out;
  EXPECT_TRUE(doctor.out.contains("1 failure,")) << doctor.out;
  const RunResult bundle = run({"debug", "bundle", "--out", dir.File("b.tar.gz")});
  EXPECT_TRUE(bundle.out.contains("an error instead of data: status.json"))
      << bundle.out << bundle.err;
}

TEST_F(DoctorTest, EventsMarksAReplayedEvent) {
  daemon_.Answer("GET /v1/events?limit=50",
                 R"({"schema":"sotto.events/1","data":[{"seq":1,"event":"user_event",)"
                 R"("name":"deploy","payload":"v7","replayed":true}],"next":2})");
  const RunResult result = Run({"events", "--last", "50"});
  EXPECT_TRUE(result.out.contains("(replayed) deploy")) << result.out << result.err;
}

TEST_F(DoctorTest, ABundleContainsNoSecrets) {
  daemon_.Answer("GET /v1/events?limit=10000",
                 R"({"schema":"sotto.events/1","data":[{"seq":1,"event":"user_event",)"
                 R"("payload":"hunter2","payload_base64":"aHVudGVyMg=="},)"
                 R"({"seq":2,"event":"joined","detail":"join sotto1-abcdefgh"}],"next":3})");
  const std::string file = dir_.File("bundle.tar.gz");
  const RunResult result = Run({"debug", "bundle", "--out", file});
  EXPECT_EQ(result.exit, 0) << result.err;
  const auto content = [&](const std::string& name) {
    return Shell("tar xzOf " + file + " --wildcards 'sotto-bundle-gw-1-*/" + name + "'");
  };
  const std::string events = content("events.json");
  EXPECT_TRUE(events.contains("join [redacted]")) << events;
  EXPECT_TRUE(events.contains("\"payload_bytes\": 7")) << events;
  EXPECT_FALSE(events.contains("hunter2") || events.contains("aHVudGVyMg")) << events;
  EXPECT_TRUE(content("SUMMARY.txt").contains("seen from gw-1"));
  EXPECT_TRUE(content("MANIFEST.json").contains("status.json"));
  EXPECT_EQ(Shell("tar tzf " + file + " | grep -v '^sotto-bundle-gw-1-[0-9-]*/'"), "");
  EXPECT_EQ(Shell("stat -c %a " + file), "600\n");
}

TEST_F(DoctorTest, ABundleContainsNoHandlerOutput) {
  const std::string config = dir_.File("a/sottod.toml"), file = dir_.File("bundle.tar.gz");
  ASSERT_EQ(RunSotto({"init", "edge", "--dir", dir_.File("a"), "--name", "a", "--bind",
                      "127.0.0.1:7950", "--no-start"})
                .exit,
            0);
  // The bundle takes the last 4 MiB, which begin inside the first line.
  std::ofstream(dir_.File("a/state/sottod.log"))
      << "warn handler_failed stderr=" << std::string(size_t{4} << 20, '.') << "hunter2\n"
      << "warn handler_failed stderr=hunter2\ninfo ready\n";
  const RunResult result = RunSotto(
      {"--config", config, "--target", dir_.File("admin.sock"), "debug", "bundle", "--out", file});
  ASSERT_EQ(result.exit, 0) << result.err;
  EXPECT_EQ(Shell("tar xzOf " + file + " --wildcards '*/log.txt' | tail -c 200"),
            "warn handler_failed stderr=[redacted]\ninfo ready\n");
}

TEST_F(DoctorTest, ABundleNameMayContainAColon) {
  const std::filesystem::path before = std::filesystem::current_path();
  std::filesystem::current_path(dir_.File("."));
  const RunResult result = Run({"debug", "bundle", "--out", "localhost:40.tar.gz"});
  std::filesystem::current_path(before);
  EXPECT_EQ(result.exit, 0) << result.err;
  EXPECT_TRUE(std::filesystem::exists(dir_.File("localhost:40.tar.gz")));
}

TEST_F(DoctorTest, APipedPasswordMayComeFromWindows) {
  using std::string_literals::operator""s;
  for (const std::string& typed :
       {"pw\nsecond line\n"s, "pw\r\n"s, "\r\npw"s, "\xef\xbb\xbfpw\r\n"s,
        "\xff\xfep\0w\0\r\0\n\0"s, "\xfe\xff\0p\0w\0\n"s}) {
    const RunResult result = RunSotto({"mkpasswd", "bob"}, {.in = typed});
    ASSERT_EQ(result.exit, 0) << result.err;
    EXPECT_TRUE(CheckPassword("pw", result.out.substr(result.out.find('$'), 60))) << typed;
  }
}

TEST_F(DoctorTest, ARecoveryFileMayBeRearranged) {
  const std::string config = dir_.File("a/sottod.toml"),
                    key = dir_.File("a/state/authority/ca.key");
  ASSERT_EQ(RunSotto({"init", "edge", "--dir", dir_.File("a"), "--name", "a", "--bind",
                      "127.0.0.1:7950", "--recovery", dir_.File("r"), "--no-start"})
                .exit,
            0);
  const std::string original = ReadFile(key);
  const std::string certificate = ReadFile(dir_.File("a/state/authority/ca.crt"));
  std::string utf16 = "\xff\xfe";
  for (const char c : ReadFile(dir_.File("r"))) utf16 += {c, '\0'};
  for (const std::string& typed : {utf16, "Key:\n" + original + "Certificate:\n" + certificate}) {
    std::filesystem::remove_all(dir_.File("a/state/authority"));
    const RunResult result =
        RunSotto({"--config", config, "issuer", "add", "--recovery", "-"}, {.in = typed});
    EXPECT_EQ(result.exit, 0) << result.err;
    EXPECT_EQ(ReadFile(key), original);
    EXPECT_EQ(ReadFile(dir_.File("a/state/authority/ca.crt")), certificate);
  }
}

TEST_F(DoctorTest, CheckHasTheOptionsOfAMonitoringPlugin) {
  EXPECT_TRUE(Run({"check", "-V"}).out.starts_with("sotto "));
  EXPECT_EQ(Run({"check", "--version"}).out, Run({"check", "-V"}).out);
  EXPECT_EQ(Run({"config", "check", "-V"}).exit, 2);
  FakeDaemon hung(dir_.File("hung"));
  hung.AnswerStream("GET /v1/status", {}, /*stays_open=*/true);
  const RunResult result = RunSotto({"--target", dir_.File("hung"), "check", "-t", "300ms"});
  EXPECT_EQ(result.exit, 3);
  EXPECT_EQ(result.out,
            RunSotto({"--target", dir_.File("hung"), "check", "--timeout", "300ms"}).out);
}

TEST_F(DoctorTest, PasswordsAndTokensAreShownAsHashes) {
  const RunResult drawn = Run({"mkpasswd", "--generate", "alice"});
  EXPECT_EQ(drawn.exit, 0);
  EXPECT_EQ(drawn.out.find("\"alice\" = \"$2b$12$"), 0u) << drawn.out;
  EXPECT_TRUE(drawn.err.contains("password  ")) << drawn.err;
  const RunResult token = Run({"mkpasswd", "--token", "grafana"});
  EXPECT_EQ(token.out.find("\"grafana\" = \"sha256:"), 0u) << token.out;
  EXPECT_EQ(Run({"mkpasswd", "bob"}).exit, 1) << "an empty input is no password";
}

TEST_F(DoctorTest, ADashboardNeedsANode) {
  const RunResult result = Run({"dashboard", "--no-open", dir_.File("gw-2")});
  EXPECT_EQ(result.exit, 4);
  EXPECT_EQ(result.out, "");
}

TEST(Doctor, IgnoresTheCertificateOfAMemberThatHasLeft) {
  for (const std::string state : {"left", "dead"}) {
    const TempDir dir;
    FakeDaemon daemon(dir.File("s"));
    daemon.Answer("GET /v1/certs/members",
                  R"({"schema":"sotto.member_certs/1","data":[)"
                  R"({"member":"p1","state":"alive","valid_s":86400,"expiry":"ok"},)"
                  R"({"member":"p2","valid_s":-5,"expiry":"expired","state":")" +
                      state + R"("}]})");
    const RunResult result = RunSotto({"--target", dir.File("s"), "--config", dir.File("none.toml"),
                                       "doctor", "--only", "certificates"});
    EXPECT_EQ(result.exit, state == "left" ? 0 : 1) << result.out;
    EXPECT_EQ(result.out.contains("p2"), state == "dead") << result.out;
  }
}

TEST(Doctor, ShowsTheCertificateThatTheDaemonWarnsAbout) {
  const TempDir dir;
  FakeDaemon daemon(dir.File("s"));
  daemon.Answer("GET /v1/certs/members",
                R"({"schema":"sotto.member_certs/1","data":[)"
                R"({"member":"fresh","valid_s":86400,"expiry":"ok"},)"
                R"({"member":"overdue","valid_s":4000000,"expiry":"soon"}]})");
  const RunResult result = RunSotto({"--target", dir.File("s"), "--config", dir.File("none.toml"),
                                     "doctor", "--only", "certificates"});
  EXPECT_TRUE(result.out.contains("the certificate of overdue expires in")) << result.out;
  EXPECT_TRUE(result.out.contains("1 warning")) << result.out;
}

}  // namespace
}  // namespace sotto::testing
