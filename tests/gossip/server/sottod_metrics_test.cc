// Tests the Prometheus metrics. The cases that need promtool are in promtool_test.cc.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <set>
#include <string>

#include "gossip/server/admin/metrics.h"
#include "sotto/endpoint_text.h"
#include "sotto/state_update.h"
#include "tests/gossip/server/fake_backend.h"
#include "tests/gossip/server/matched_names.h"
#include "tests/support/read_file.h"

namespace sotto {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

// A rate needs an initial value, and an alert needs an existing series.
TEST(Metrics, EverySeriesExistsFromTheStart) {
  DaemonSnapshot fresh = WithView(MakeSnapshot(), [](NodeView& view) { view.members.resize(1); });
  fresh.stats = NodeStats();
  fresh.handlers.clear();
  DaemonSnapshot busy = fresh;
  busy.stats = MakeSnapshot().stats;
  busy.stats.protocol.probe_rtt.Add(Duration::Millis(3));
  busy.stats.protocol.died_after.Add(Duration::Seconds(5));
  busy.handlers = MakeSnapshot().handlers;
  const std::string text = MetricsText(fresh);
  const std::string series = "\n(sotto_[^ ]+) ";
  EXPECT_EQ(MatchedNames(text, series), MatchedNames(MetricsText(busy), series));
  for (const char* line :
       {"sotto_frames_dropped_total{reason=\"bad_tag\"} 0", "sotto_members{state=\"dead\"} 0",
        "sotto_member_changes_total{to=\"died\"} 0", "sotto_probes_total{result=\"failed\"} 0",
        "sotto_suspicion_seconds_count{end=\"died\"} 0",
        "sotto_handler_runs_total{result=\"ok\"} 0", "sotto_health_findings{level=\"red\"} 0",
        "sotto_sql_up 1"}) {
    EXPECT_THAT(text, HasSubstr("\n" + std::string(line) + "\n"));
  }
}

TEST(Metrics, ManyClusterFindingsDoNotHideThisNodesProblem) {
  DaemonSnapshot s = MakeSnapshot();
  StateEntries unheld;
  for (int i = 100; i < 400; ++i) unheld["_sotto/vip/v" + std::to_string(i)] = "";
  StateDocument document;
  document.member = "gw-2";
  document.visible = true;
  document.entries = std::make_shared<const StateEntries>(unheld);
  s.cluster_state = ClusterState().With({{"gw-2", document}}, /*ready=*/true);
  s.lasting_notes.push_back({"NODE_UNRESPONSIVE", NoteLevel::kRed, "text"});
  const std::string text = MetricsText(s);
  EXPECT_THAT(text, HasSubstr("subject=\"v100\""));
  EXPECT_THAT(text, Not(HasSubstr("subject=\"v399\"")));
  EXPECT_THAT(text, HasSubstr("\nsotto_cluster_finding{code=\"NODE_UNRESPONSIVE\""));
}

TEST(Metrics, NameTheServicesThatFailOnThisNode) {
  DaemonSnapshot s = MakeSnapshot();
  const auto fail = [&](const std::string& member, const std::string& name) {
    Service service{.name = name, .port = 80};
    service.status = ServiceStatus::kFailing;
    StateDocument document;
    document.member = member;
    document.visible = true;
    document.address = *ParseEndpoint("10.0.0.1:7950");
    document.entries =
        std::make_shared<const StateEntries>(ApplyStateUpdate({}, {.offer = {service}}).value());
    s.cluster_state = s.cluster_state->With({{member, document}}, /*ready=*/true);
  };
  fail(s.node, "web");
  fail("another-host", "db");
  s.lasting_notes.push_back({"SERVICE_FAILING", NoteLevel::kYellow, "text"});
  const std::string text = MetricsText(s);
  EXPECT_THAT(text, HasSubstr("subject=\"db\""));
  EXPECT_THAT(MatchedNames(text, "\nsotto_health_finding_subject(.*)"),
              testing::ElementsAre("{code=\"SERVICE_FAILING\",subject=\"web\"} 1"));
}

TEST(Metrics, ACandidateKeepsItsLockVisible) {
  DaemonSnapshot s = MakeSnapshot();
  s.locks = {{"vip-a", {"gw-2", 5'000, 1, 0}}};
  s.vips = {{.lock = "vip-a", .standbys = {"gw-1"}}, {.lock = "vip-b"}};
  const std::string text = MetricsText(s);
  EXPECT_THAT(MatchedNames(text, "\nsotto_lock_held(.*)"),
              testing::ElementsAre("{lock=\"vip-a\"} 1", "{lock=\"vip-b\"} 0"));
  EXPECT_THAT(text, HasSubstr("\nsotto_vip_standbys{lock=\"vip-a\"} 1\n"));
}

TEST(Metrics, OnlyAHeldLockHasAHolder) {
  DaemonSnapshot s = MakeSnapshot();
  s.locks = {{"job", {"", 1'000, 3, 2}}, {"vip", {"gw-2", 5'000, 1, 0}}};
  const std::string text = MetricsText(s);
  EXPECT_THAT(text, HasSubstr("\nsotto_lock_held{lock=\"job\"} 0\n"));
  EXPECT_THAT(text, HasSubstr("\nsotto_lock_expiries_total{lock=\"job\"} 2\n"));
  EXPECT_THAT(MatchedNames(text, "\nsotto_lock_acquired_timestamp_seconds(.*)"),
              testing::ElementsAre("{lock=\"vip\",member=\"gw-2\"} 5"));
}

TEST(Metrics, DurationsAreHistogramsInSeconds) {
  DaemonSnapshot s = MakeSnapshot();
  s.stats.protocol.probe_rtt.Add(Duration::Micros(100));
  s.stats.protocol.probe_rtt.Add(Duration::Micros(150));
  s.stats.protocol.probe_rtt.Add(Duration::Seconds(9));
  const std::string text = MetricsText(s);
  EXPECT_THAT(text, HasSubstr("\nsotto_probe_rtt_seconds_count 3\n"));
  EXPECT_THAT(text, HasSubstr("\nsotto_probe_rtt_seconds_sum 9.0002"));
  EXPECT_THAT(text, HasSubstr("\nsotto_probe_rtt_seconds_bucket{le=\"0.0001\"} 1\n"));
  EXPECT_THAT(text, HasSubstr("\nsotto_probe_rtt_seconds_bucket{le=\"0.0002\"} 2\n"));
  EXPECT_THAT(text, HasSubstr("\nsotto_probe_rtt_seconds_bucket{le=\"+Inf\"} 3\n"));
}

TEST(Metrics, AMemberHasSeriesAsLongAsItIsListed) {
  const std::string text = MetricsText(MakeSnapshot());
  EXPECT_THAT(text, HasSubstr("\nsotto_member_state{member=\"gw-3\",state=\"suspect\"} 1\n"));
  EXPECT_THAT(text, HasSubstr("\nsotto_member_state{member=\"gw-3\",state=\"alive\"} 0\n"));
  EXPECT_THAT(text, Not(HasSubstr("gw-4")));  // forgotten
  EXPECT_THAT(text, Not(HasSubstr("gw-5")));  // dead for too long to be listed
  const auto many = [](size_t count) {
    return MetricsText(WithView(MakeSnapshot(), [count](NodeView& view) {
      const MemberInfo one = view.members[1];
      view.members.assign(count, one);
    }));
  };
  EXPECT_THAT(many(kMemberSeriesMax), HasSubstr("\nsotto_member_state{"));
  EXPECT_THAT(many(kMemberSeriesMax + 1), Not(HasSubstr("sotto_member_state")));
  EXPECT_THAT(many(kMemberSeriesMax + 1), HasSubstr("\nsotto_members{state=\"alive\"} 201\n"));
}

// Short-lived hosts that each have a new name stay listed for days.
TEST(Metrics, TheSeriesLimitDropsTheMembersThatLeftFirst) {
  const std::string text = MetricsText(WithView(MakeSnapshot(), [](NodeView& view) {
    for (size_t i = 0; i < kMemberSeriesMax; ++i) {
      view.members.push_back(MakeMember("a-" + std::to_string(i), MemberState::kLeft,
                                        view.now - Duration::Seconds(static_cast<int64_t>(i))));
    }
  }));
  EXPECT_EQ(MatchedNames(text, "\nsotto_member_state\\{member=\"([^\"]+)\"").size(),
            kMemberSeriesMax);
  for (const char* stays : {"gw-1", "gw-2", "gw-3", "a-0", "a-196"}) {
    EXPECT_THAT(text, HasSubstr("member=\"" + std::string(stays) + "\"")) << stays;
  }
  EXPECT_THAT(text, Not(HasSubstr("member=\"a-197\"")));
  EXPECT_THAT(text, HasSubstr("\nsotto_members{state=\"left\"} 200\n"));
}

TEST(Metrics, CaExpiryIsTheEarliestInTheNodesChain) {
  DaemonSnapshot s = MakeSnapshot();
  const auto authority = [](const char* subject, const char* issuer, int64_t end) {
    CertificateSummary out;
    out.use = "ca";
    out.subject = subject;
    out.issuer = issuer;
    out.not_after_unix_s = end;
    return out;
  };
  CertificateSummary node = s.certificates[0];
  node.issuer = "CN=site";
  s.certificates = {node, authority("CN=site", "CN=root", 5'000'000'000),
                    authority("CN=root", "CN=root", 4'000'000'000),
                    authority("CN=root", "CN=root", 3'000'000'000),     // since renewed
                    authority("CN=other", "CN=other", 2'000'000'000)};  // another cluster's
  EXPECT_THAT(MetricsText(s),
              HasSubstr("\nsotto_cert_expiry_timestamp_seconds{cert=\"ca\"} 4000000000\n"));
}

// The alerts and the dashboard use only existing metrics, and the docs list every metric family.
TEST(Monitoring, AlertsDashboardAndDocsMatchTheMetricFamilies) {
  std::set<std::string> families;
  for (const auto& family : MetricFamilies(MakeSnapshot())) families.insert(family.name);
  const std::string folder = "cmd/sottod/monitoring/";
  for (const std::string& file : {folder + "alerts.yml", folder + "grafana.json"}) {
    const auto used = MatchedNames(ReadFile(file), "\\b(sotto_\\w+?)(?:_bucket|_count|_sum)?\\b");
    EXPECT_GE(used.size(), 8u) << file;
    for (const std::string& name : used) EXPECT_TRUE(families.contains(name)) << file << name;
  }
  EXPECT_EQ(families,
            MatchedNames(ReadFile("docs/reference/monitoring.md"), "\n\\| `(sotto_\\w+)"));
}

}  // namespace
}  // namespace sotto
