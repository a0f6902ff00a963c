// A real Prometheus scrapes five daemons, with the alerts and the dashboard that sotto ships.
#include <gmock/gmock.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <boost/json.hpp>
#include <fstream>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "cmd/demo/process.h"
#include "tests/support/daemon_cluster.h"
#include "tests/support/find_program.h"
#include "tests/support/read_file.h"
#include "tests/support/unix_http.h"
#include "tests/support/wait.h"

namespace sotto {
namespace {

namespace json = boost::json;

constexpr char kFolder[] = "cmd/sottod/monitoring";
constexpr uint16_t kHttpPort = 7951, kPrometheusPort = 9090;

class MonitoringTest : public DaemonTest {
 protected:
  void SetUp() override {
    ASSERT_TRUE(HasProgram("prometheus"))
        << "this test needs Debian's package prometheus: tools/setup ci";
  }

  // Each node has its own loopback address, so every port is free.
  std::string IpOf(int node) const {
    const std::string& bind = lab_->bind(node);
    return bind.substr(0, bind.find(':'));
  }

  void StartMonitoredNodes(int count) {
    for (int i = 0; i < count; i++) {
      const auto node = lab_->AddNode({});
      ASSERT_TRUE(node.ok()) << node.status();
      std::ofstream(lab_->File(*node, "sottod.toml"), std::ios::app)
          << "\n[http]\nbind = \"" << IpOf(*node) << ":" << kHttpPort << "\"\n";
      ASSERT_TRUE(lab_->Start(*node).ok());
    }
    ASSERT_TRUE(lab_->WaitAgree(All(), All(), Seconds(15))) << Views();
  }

  void StartPrometheus() {
    std::vector<std::string> targets;
    for (const int node : All())
      targets.push_back(absl::StrCat("\"", IpOf(node), ":", kHttpPort, "\""));
    char cwd[4096];
    ASSERT_NE(getcwd(cwd, sizeof cwd), nullptr);
    const std::string config = folder_.File("prometheus.yml");
    std::ofstream(config) << "global: {scrape_interval: 1s, evaluation_interval: 1s}\n"
                          << "rule_files: [\"" << cwd << "/" << kFolder << "/alerts.yml\"]\n"
                          << "scrape_configs:\n  - job_name: sotto\n    static_configs:\n"
                          << "      - targets: [" << absl::StrJoin(targets, ", ") << "]\n";
    auto started = ChildProcess::Start(
        {.argv = {FindProgram("prometheus"), "--config.file=" + config,
                  "--storage.tsdb.path=" + folder_.File("tsdb"),
                  absl::StrCat("--web.listen-address=", IpOf(0), ":", kPrometheusPort),
                  "--log.level=warn"},
         .env = {{"GOMAXPROCS", "1"}},
         .output = folder_.File("prometheus.log"),
         .uid = {}});
    ASSERT_TRUE(started.ok()) << started.status();
    prometheus_ = *std::move(started);
  }

  // Returns the "data" field of a Prometheus API response, or null if there is none.
  json::value Api(const std::string& path) const {
    UnixHttp http(IpOf(0), kPrometheusPort);
    if (!http.connected()) return nullptr;
    http.Send("GET /api/v1/" + path + " HTTP/1.0\r\n\r\n");
    http.WaitForEnd();
    const size_t head = http.input().find("\r\n\r\n");
    boost::system::error_code error;
    const json::value answer = head == std::string::npos
                                   ? json::value()
                                   : json::parse(http.input().substr(head + 4), error);
    if (error || !answer.is_object()) return nullptr;
    const json::value* data = answer.as_object().if_contains("data");
    return data == nullptr ? json::value() : *data;
  }

  json::array Query(const std::string& expression) const {
    std::string escaped;
    for (const char c : expression) absl::StrAppend(&escaped, "%", absl::Hex(c, absl::kZeroPad2));
    const json::value data = Api("query?query=" + escaped);
    return data.is_object() ? data.at("result").as_array() : json::array();
  }

  // Returns the value of an expression, or nothing unless it yields exactly one series.
  std::optional<double> Number(const std::string& expression) const {
    const json::array result = Query(expression);
    if (result.size() != 1) return std::nullopt;
    return std::stod(std::string(result[0].at("value").at(1).as_string()));
  }
  bool Becomes(const std::string& expression, double wanted) const {
    return Eventually([&] { return Number(expression) == wanted; }, Seconds(30));
  }

  std::unique_ptr<ChildProcess> prometheus_;
};

void SendJunk(const std::string& ip, uint16_t port) {
  const int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  sockaddr_in to{};
  to.sin_family = AF_INET;
  to.sin_port = htons(port);
  inet_pton(AF_INET, ip.c_str(), &to.sin_addr);
  EXPECT_EQ(sendto(fd, "junk", 4, 0, reinterpret_cast<const sockaddr*>(&to), sizeof to), 4);
  close(fd);
}

TEST_F(MonitoringTest, PrometheusSeesTheClusterAndADeath) {
  LabOptions options;
  options.relay = false;
  MakeLab(options);
  ASSERT_NO_FATAL_FAILURE(StartMonitoredNodes(5));
  ASSERT_NO_FATAL_FAILURE(StartPrometheus());
  ASSERT_TRUE(Becomes("count(up{job='sotto'} == 1)", 5))
      << ReadFile(folder_.File("prometheus.log"));
  EXPECT_TRUE(Becomes("min(sotto_members{state='alive'})", 5));
  EXPECT_TRUE(Becomes("count(count by (key_id) (sotto_key_seals_total))", 1));
  EXPECT_TRUE(Becomes("count(time() - sotto_start_time_seconds < 600)", 5));

  // Produces data for the panel of rejected datagrams.
  const std::string& bind = lab_->bind(1);
  SendJunk(IpOf(1), static_cast<uint16_t>(std::stoi(bind.substr(bind.find(':') + 1))));
  const json::value board = json::parse(ReadFile(absl::StrCat(kFolder, "/grafana.json")));
  for (const json::value& panel : board.at("panels").as_array()) {
    for (const json::value& target : panel.at("targets").as_array()) {
      const std::string expression =
          absl::StrReplaceAll(std::string(target.at("expr").as_string()),
                              {{"$cluster", "demo"}, {"$__rate_interval", "1m"}});
      EXPECT_TRUE(Eventually([&] { return !Query(expression).empty(); }, Seconds(20)))
          << panel.at("title") << ": " << expression;
    }
  }
  const auto sound_rules = [this] {
    size_t sound = 0;
    const json::value data = Api("rules");
    if (!data.is_object()) return sound;
    for (const json::value& group : data.at("groups").as_array()) {
      for (const json::value& rule : group.at("rules").as_array()) {
        sound += rule.at("health").as_string() == "ok" ? 1 : 0;
      }
    }
    return sound;
  };
  EXPECT_TRUE(Eventually([&] { return sound_rules() >= 11; }, Seconds(20))) << sound_rules();

  lab_->Kill(4);
  EXPECT_TRUE(Becomes("count(up{job='sotto'} == 0)", 1));
  EXPECT_TRUE(Becomes("min(sotto_members{state='dead'})", 1));
  EXPECT_TRUE(Becomes("min(sotto_suspicion_seconds_count{end='died'})", 1));
  EXPECT_TRUE(Becomes("count(ALERTS{alertname='SottoMemberDead'})", 1));
}

}  // namespace
}  // namespace sotto
