// The service registry with its checks and its file, and the file of the state keys.
#include "gossip/server/services/service_registry.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include <array>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <functional>
#include <future>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "gossip/agent/document/document_file.h"
#include "gossip/base/descriptor.h"
#include "gossip/protocol/action.h"
#include "gossip/server/services/process_reports.h"
#include "gossip/server/services/service_file.h"
#include "gossip/server/services/state_sync_watch.h"
#include "sotto/endpoint_text.h"
#include "tests/gossip/node_fixture.h"
#include "tests/support/read_file.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_dir.h"

namespace sotto {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using enum ServiceReason;

Endpoint Loopback() { return ParseIp("127.0.0.1").value_or(Endpoint()); }

void IgnoreLog(const LogRecord&) {}

// A loopback port. It refuses connections until Listen(), and then answers only in Reply().
class Backend {
 public:
  Backend() {
    sockaddr_in address{.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    socklen_t size = sizeof address;
    EXPECT_EQ(bind(fd_.get(), reinterpret_cast<sockaddr*>(&address), size), 0);
    EXPECT_EQ(getsockname(fd_.get(), reinterpret_cast<sockaddr*>(&address), &size), 0);
    port_ = ntohs(address.sin_port);
  }
  int64_t port() const { return port_; }
  void Listen() { EXPECT_EQ(listen(fd_.get(), 1024), 0); }
  Descriptor Accept() { return Descriptor(accept(fd_.get(), nullptr, nullptr)); }
  // Returns the request.
  std::string Reply(const std::string& response) {
    const Descriptor client = Accept();
    std::array<char, 2048> request{};
    EXPECT_GT(recv(client.get(), request.data(), request.size() - 1, 0), 0);
    send(client.get(), response.data(), response.size(), MSG_NOSIGNAL);
    return request.data();
  }

 private:
  Descriptor fd_{socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)};
  int64_t port_ = 0;
};

ServiceConfig Named(const std::string& name, int64_t port = 80,
                    std::optional<ServiceCheck> check = std::nullopt) {
  return {.name = name, .id = name, .port = port, .check = std::move(check)};
}

ServiceConfig Configured(ServiceConfig service) {
  service.origin = "sottod.toml:1:1";
  return service;
}

CheckResult ProbeOnce(int64_t port, ServiceCheck check) {
  check.timeout = check.timeout.value_or(Duration::Seconds(30));
  return RunProbe(Named("web", port, check), Loopback(), StopSignal());
}

TEST(Probe, HttpPassesOnlyOn2xxAndFollowsNoRedirect) {
  Backend backend;
  backend.Listen();
  const std::pair<std::string, ServiceReason> cases[] = {
      {"HTTP/1.1 204 No Content\r\n\r\n", kNone},
      {"HTTP/1.1 103 Early Hints\r\n\r\nHTTP/1.1 200 OK\r\n\r\n", kNone},
      {"HTTP/1.0 200 OK\r\n\r\n" + std::string(100'000, 'x'), kNone},
      {"HTTP/1.1 302 Found\r\nLocation: /other\r\n\r\n", kHttpStatus},
      {"HTTP/1.1 503 Busy\r\n\r\n", kHttpStatus},
      {"SSH-2.0-OpenSSH_9.2\r\n", kError},
      {"", kError}};
  for (const auto& one : cases) {
    std::string request;
    std::thread server([&] { request = backend.Reply(one.first); });
    const CheckResult result = ProbeOnce(backend.port(), {.http = "/healthz?a=1"});
    server.join();
    EXPECT_EQ(result.reason, one.second) << result.detail;
    EXPECT_TRUE(request.starts_with("GET /healthz?a=1 HTTP/1.1\r\n")) << request;
  }
}

TEST(Probe, ReportsRefusalsAndTimeouts) {
  Backend backend;
  EXPECT_EQ(ProbeOnce(backend.port(), {.tcp = true}).reason, kRefused);
  backend.Listen();
  EXPECT_EQ(ProbeOnce(backend.port(), {.tcp = true}).reason, kNone);
  EXPECT_EQ(ProbeOnce(1, {.tcp = true, .port = backend.port()}).reason, kNone);
  EXPECT_EQ(ProbeOnce(backend.port(), {.http = "/", .timeout = Duration::Millis(100)}).reason,
            kTimeout);
}

TEST(Probe, RunsACommand) {
  const auto shell = [](const char* script, Duration timeout = Duration::Seconds(30)) {
    return ProbeOnce(80, {.run = {"/bin/sh", "-c", script}, .timeout = timeout});
  };
  EXPECT_EQ(shell("test $SOTTO_CHECK_ID = web").reason, kNone);
  const CheckResult failed = shell("echo no database >&2; exit 3");
  EXPECT_EQ(failed.reason, kExitStatus);
  EXPECT_THAT(failed.detail, HasSubstr("exit code 3"));
  EXPECT_EQ(failed.error_output, "no database");
  EXPECT_EQ(shell("trap '' TERM; sleep 600", Duration::Millis(100)).reason, kTimeout);
  EXPECT_EQ(ProbeOnce(80, {.run = {"/no/such/program"}}).reason, kError);
}

TEST(LocalService, ChangesOnlyAfterRiseOrFallResultsInARow) {
  LocalService service;
  service.Define(Named("web", 80, ServiceCheck{.tcp = true, .rise = 2, .fall = 3}));
  const std::pair<ServiceReason, ServiceReason> steps[] = {
      {kNone, kStarting}, {kRefused, kRefused}, {kNone, kRefused}, {kNone, kNone},
      {kTimeout, kNone},  {kTimeout, kNone},    {kNone, kNone},    {kTimeout, kNone},
      {kTimeout, kNone},  {kTimeout, kTimeout}, {kNone, kTimeout}, {kNone, kNone}};
  for (const auto& [result, expected] : steps) {
    service.Count(result);
    EXPECT_EQ(service.Record().reason, expected);
  }
  service.Define(Named("web", 80, ServiceCheck{.http = "/"}));
  EXPECT_EQ(service.Record().status, ServiceStatus::kPassing) << "the same backend";
  service.Define(Named("web", 81, ServiceCheck{.http = "/"}));
  EXPECT_EQ(service.Record().reason, kStarting);
}

TEST(LocalService, OneResultDecidesAfterADrainOnlyIfItsProbePassed) {
  const ServiceCheck tcp{.tcp = true, .rise = 3, .fall = 3};
  const auto undrained = [](const std::optional<ServiceCheck>& check, ServiceReason failure) {
    LocalService service{.config = Named("web", 80, check), .failure = failure, .draining = true};
    service.EndDrain();
    return service;
  };
  for (const ServiceReason result : {kNone, kRefused}) {
    LocalService service = undrained(tcp, kNone);
    service.Define(service.config);  // the restarted application registers again
    EXPECT_EQ(service.Record().reason, kStarting);
    service.Count(result);
    service.EndDrain();  // has no effect without a drain
    EXPECT_EQ(service.Record().reason, result);
  }
  LocalService failing = undrained(tcp, kRefused);
  failing.Count(kNone);
  EXPECT_EQ(failing.Record().reason, kRefused);
  EXPECT_EQ(undrained(std::nullopt, kNone).Record().status, ServiceStatus::kPassing);
  EXPECT_EQ(undrained(ServiceCheck{.ttl = Duration::Hours(1)}, kNone).Record().reason, kStarting);
}

// The registry publishes into a document with the node's rules.
class Registry : public ::testing::Test {
 protected:
  Registry() { std::filesystem::create_directory(Dir()); }
  std::string Dir() const { return temp_.File("state"); }

  void Start(const std::vector<ServiceConfig>& configured = {}, const std::string& boot = "a",
             const StateEntries& keys = {}) {
    if (registry_ != nullptr) registry_->Stop(/*for_restart=*/true);
    registry_.reset();
    uptime_s_ += gap_s_;
    registry_ = std::make_unique<ServiceRegistry>(Dir(), configured, IgnoreLog,
                                                  HostBoot{boot, [this] { return uptime_s_; }});
    document_ = keys;
    SOTTO_ASSERT_OK(Publish({.offer = registry_->FirstOffers(keys)}));
    registry_->Begin(std::bind_front(&Registry::Publish, this), Loopback());
  }

  absl::Status Publish(const StateUpdate& update) {
    const std::lock_guard lock(mutex_);
    const absl::StatusOr<StateEntries> next = ApplyStateUpdate(document_, update);
    if (next.ok()) document_ = *next;
    return next.status();
  }

  // The published status or reason, or "absent".
  std::string Seen(const std::string& id) {
    const std::lock_guard lock(mutex_);
    const auto found = document_.find(ServiceKey(id));
    if (found == document_.end()) return "absent";
    const Service service = DecodeServiceRecord(id, found->second).value_or(Service());
    return std::string(service.reason == kNone ? ToString(service.status)
                                               : ToString(service.reason));
  }
  bool Becomes(const std::string& id, const std::string& status) {
    return Eventually([&] { return Seen(id) == status; });
  }

  std::vector<std::string> Findings() const {
    registry_->List();  // waits for a change that is published, but not yet in the summary
    std::vector<std::string> codes;
    for (const HealthNote& note : registry_->Summary().notes) codes.push_back(note.code);
    return codes;
  }

  // Without its directory, every write fails, also for root.
  void BreakDisk() { std::filesystem::rename(Dir(), temp_.File("away")); }
  void RepairDisk() { std::filesystem::rename(temp_.File("away"), Dir()); }

  const ServiceCheck long_ttl_{.ttl = Duration::Hours(1)};
  int64_t uptime_s_ = 0;
  int64_t gap_s_ = 1;  // between the exit and the next start
  TempDir temp_;
  std::mutex mutex_;
  StateEntries document_;
  std::unique_ptr<ServiceRegistry> registry_;
};

TEST_F(Registry, AnApplicationChangesOnlyItsOwnInstances) {
  const AppUser alice = 1001, bob = 1002;
  const std::vector<ServiceConfig> configured = {Configured(Named("db", 80, long_ttl_))};
  Start(configured);
  SOTTO_ASSERT_OK(registry_->Add(Named("web", 80, long_ttl_), alice));
  SOTTO_ASSERT_OK(registry_->Add(Named("web", 81, long_ttl_)));  // it stays Alice's
  SOTTO_ASSERT_OK(registry_->Add(Named("cache", 80, long_ttl_)));
  Start(configured);
  for (const std::string id : {"web", "cache", "db"}) {
    const std::string refusal = id == "db" ? "SERVICE_IN_CONFIG" : "NOT_PERMITTED";
    EXPECT_EQ(ErrorCode(registry_->Add(Named(id), bob).status()), refusal);
    EXPECT_EQ(ErrorCode(registry_->Remove(id, bob).status()), refusal);
    EXPECT_EQ(ErrorCode(registry_->SetDraining(id, true, bob).status()), "NOT_PERMITTED");
    EXPECT_EQ(ErrorCode(registry_->SetDraining(id, false, bob).status()), "NOT_PERMITTED");
    EXPECT_EQ(ErrorCode(registry_->Report(id, true, bob).status()), "NOT_PERMITTED");
  }
  SOTTO_ASSERT_OK(registry_->Report("web", true, alice));
  SOTTO_ASSERT_OK(registry_->SetDraining("web", true, alice));
  EXPECT_EQ(Seen("web"), "draining");
  SOTTO_ASSERT_OK(registry_->Remove("web", alice));
  SOTTO_ASSERT_OK(registry_->Add(Named("web"), bob));
}

TEST_F(Registry, OnlyTheOperatorEndsItsDrain) {
  const AppUser app = 1001;
  const auto add_again = [&] {
    EXPECT_TRUE(registry_->Remove("web", app).ok());
    Start();
    EXPECT_TRUE(registry_->Add(Named("web"), app).ok());
    return Seen("web");
  };
  Start();
  SOTTO_ASSERT_OK(registry_->Add(Named("web"), app));
  const std::string serving = Seen("web");
  SOTTO_ASSERT_OK(registry_->SetDraining("web", true, app));
  EXPECT_EQ(add_again(), serving);
  const std::function<absl::Status()> ends[] = {
      [&] { return registry_->SetDraining("web", false).status(); },
      [&] { return registry_->UndrainHost(); },
      [&] {
        EXPECT_TRUE(registry_->Remove("web").ok());
        return registry_->Add(Named("web"), app).status();
      }};
  for (const auto& end : ends) {
    SOTTO_ASSERT_OK(registry_->SetDraining("web", true));
    EXPECT_EQ(add_again(), "draining");
    EXPECT_EQ(ErrorCode(registry_->SetDraining("web", false, app).status()), "SERVICE_DRAINING");
    SOTTO_ASSERT_OK(end());
    EXPECT_EQ(add_again(), serving);
  }
}

TEST_F(Registry, AHostDrainCoversLaterInstancesAndSurvivesARestart) {
  const AppUser app = 1001;
  Start();
  SOTTO_ASSERT_OK(registry_->DrainHost());
  EXPECT_THAT(Findings(), ElementsAre("SERVICE_DRAINING"));
  Start({Configured(Named("db"))});
  SOTTO_ASSERT_OK(registry_->Configure({Configured(Named("db")), Configured(Named("cache"))}));
  SOTTO_ASSERT_OK(registry_->Add(Named("web"), app));
  EXPECT_EQ(ErrorCode(registry_->SetDraining("web", false, app).status()), "SERVICE_DRAINING");
  BreakDisk();
  EXPECT_EQ(ErrorCode(registry_->UndrainHost()), "STATE_UNWRITABLE");
  RepairDisk();
  for (const char* id : {"db", "cache", "web"}) EXPECT_EQ(Seen(id), "draining");
  SOTTO_ASSERT_OK(registry_->SetDraining("db", false));
  EXPECT_EQ(Seen("db"), "passing");
  SOTTO_ASSERT_OK(registry_->UndrainHost());
  EXPECT_THAT(Findings(), IsEmpty());
  Start({Configured(Named("new"))});
  for (const char* id : {"new", "web"}) EXPECT_EQ(Seen(id), "passing");
}

TEST_F(Registry, AnUndrainIgnoresACheckThatBeganEarlier) {
  Backend backend;
  backend.Listen();
  const std::string ok = "HTTP/1.1 200 OK\r\n\r\n";
  const ServiceCheck http{.http = "/", .interval = Duration::Hours(1), .rise = 1};
  Start({Configured(Named("web", backend.port(), http))});
  backend.Reply(ok);
  ASSERT_TRUE(Becomes("web", "passing"));
  SOTTO_ASSERT_OK(registry_->SetDraining("web", true));
  SOTTO_ASSERT_OK(registry_->SetDraining("web", false));
  ASSERT_EQ(Seen("web"), "draining");
  const Descriptor earlier = backend.Accept();
  SOTTO_ASSERT_OK(registry_->DrainHost());
  SOTTO_ASSERT_OK(registry_->UndrainHost());
  send(earlier.get(), ok.data(), ok.size(), MSG_NOSIGNAL);
  backend.Reply("HTTP/1.1 503 Starting\r\n\r\n");
  EXPECT_TRUE(Becomes("web", "http_status"));
  EXPECT_EQ(registry_->Summary().checks_passed, 1U);
  backend.Reply(ok);  // the retry does not wait for the interval
  EXPECT_TRUE(Becomes("web", "passing"));
}

TEST_F(Registry, AnUndrainNeedsANewReportToATtlCheck) {
  const ServiceConfig web = Named("web", 80, ServiceCheck{.ttl = Duration::Hours(1)});
  Start();
  SOTTO_ASSERT_OK(registry_->Add(web));
  for (const bool is_whole_host : {false, true}) {
    const auto undrain = [&] {
      return is_whole_host ? registry_->UndrainHost()
                           : registry_->SetDraining("web", false).status();
    };
    SOTTO_ASSERT_OK(registry_->SetDraining("web", true));
    SOTTO_ASSERT_OK(registry_->Report("web", true));
    SOTTO_ASSERT_OK(undrain());
    EXPECT_EQ(Seen("web"), "starting");
    EXPECT_FALSE(registry_->List().at("web").is_rechecking);
    registry_->Stop(/*for_restart=*/true);
    Start();
    SOTTO_ASSERT_OK(registry_->Add(web));
    EXPECT_EQ(Seen("web"), "starting");
    SOTTO_ASSERT_OK(registry_->Report("web", true));
    SOTTO_ASSERT_OK(undrain());
    EXPECT_EQ(Seen("web"), "passing");
  }
}

TEST_F(Registry, StoresNothingUntilItIsUsed) {
  Start();
  registry_->Tick();
  registry_.reset();
  EXPECT_TRUE(std::filesystem::is_empty(Dir()));
}

TEST_F(Registry, AHangingCheckDelaysNothingElse) {
  Backend backend;
  const ServiceCheck hangs{.run = {"/bin/sh", "-c", "sleep 600"}, .timeout = Duration::Hours(1)};
  const ServiceCheck tcp{
      .tcp = true, .interval = Duration::Millis(100), .timeout = Duration::Seconds(30)};
  Start({Configured(Named("a", 1, hangs)), Configured(Named("web", backend.port(), tcp))});
  EXPECT_TRUE(Becomes("web", "refused"));
  EXPECT_THAT(Findings(), ElementsAre("SERVICE_FAILING", "SERVICE_STARTING"));
  backend.Listen();
  EXPECT_TRUE(Becomes("web", "passing"));
  SOTTO_EXPECT_OK(registry_->Configure({Configured(Named("web", backend.port(), tcp))}));
  EXPECT_EQ(Seen("a"), "absent");
  EXPECT_EQ(Seen("web"), "passing");
}

TEST_F(Registry, RemovesAnExpiredInstancePermanently) {
  Start();
  const Duration soon = Duration::Millis(100);
  SOTTO_ASSERT_OK(registry_->Add(
      Named("kept", 1, ServiceCheck{.ttl = Duration::Hours(1), .remove_after = soon})));
  SOTTO_ASSERT_OK(registry_->Add(Named("job", 1, ServiceCheck{.ttl = soon, .remove_after = soon})));
  EXPECT_TRUE(Becomes("job", "absent"));
  Start();
  EXPECT_EQ(Seen("job"), "absent");
  EXPECT_EQ(Seen("kept"), "starting");
}

TEST_F(Registry, StoresTagsAndNewNames) {
  Start();
  ServiceConfig service = Named("node_exporter", 1, long_ttl_);
  service.tags = {"a \"b\""};
  SOTTO_ASSERT_OK(registry_->Add(service));
  SOTTO_ASSERT_OK(registry_->SetDraining(service.id, true));
  Start();
  EXPECT_EQ(Seen(service.id), "draining");
  EXPECT_EQ(registry_->List().at(service.id).config.tags, service.tags);
}

TEST(ProcessReportsTest, AProblemOrSilenceIsAFindingButACleanExitIsNot) {
  const TempDir dir;
  const ProcessReports::Clock::time_point start;
  ProcessReports reports(dir.path(), start);
  const auto count_at = [&reports](ProcessReports::Clock::time_point now) {
    std::vector<HealthNote> notes;
    reports.AddNotes(now, &notes);
    return notes.size();
  };
  EXPECT_TRUE(reports.Set({"/held", "DISK_FULL", 15}, start).ok());
  EXPECT_TRUE(reports.Set({"/killed", "", 15}, start).ok());
  EXPECT_EQ(count_at(start), 1u);
  EXPECT_TRUE(reports.Set({.file = "/held"}, start).ok());
  EXPECT_EQ(count_at(start + std::chrono::seconds(14)), 0u);
  const auto later = start + std::chrono::hours(1);
  EXPECT_EQ(count_at(later), 1u);
  EXPECT_TRUE(reports.Set({"/killed", "", 15}, later).ok());
  EXPECT_EQ(count_at(later), 0u);
}

TEST(ProcessReportsTest, AnApplicationCannotRemoveAnotherUsersReport) {
  const TempDir dir;
  const ProcessReports::Clock::time_point now;
  ProcessReports reports(dir.path(), now);
  EXPECT_TRUE(reports.Set({"/operator", "DISK_FULL", 15}, now).ok());
  EXPECT_TRUE(reports.Set({"/application", "DISK_FULL", 15}, now, 1000).ok());
  EXPECT_TRUE(reports.Set({.file = "/operator"}, now, 1001).ok());
  EXPECT_TRUE(reports.Set({.file = "/application"}, now, 1001).ok());
  std::vector<HealthNote> before, after;
  reports.AddNotes(now, &before);
  ASSERT_EQ(before.size(), 2u);
  EXPECT_THAT(before[0].text, HasSubstr("user 1000"));
  EXPECT_EQ(before[0].level, NoteLevel::kNote);
  EXPECT_EQ(before[1].level, NoteLevel::kYellow);
  EXPECT_TRUE(reports.Set({.file = "/application"}, now).ok());
  reports.AddNotes(now, &after);
  EXPECT_EQ(after.size(), 1u);
}

TEST(ProcessReportsTest, AnApplicationLeavesRoomForOthers) {
  const TempDir dir;
  ProcessReports reports(dir.path(), {});
  const auto fill = [&reports](const std::string& prefix, AppUser user) {
    size_t count = 0;
    while (count < 1000 && reports.Set({prefix + std::to_string(count), "", 15}, {}, user).ok())
      ++count;
    return count;
  };
  for (const int user : {1, 2, 3, 4})
    EXPECT_EQ(fill("/app", user), ProcessReports::kFilesPerUserMax);
  EXPECT_EQ(fill("/app", 5), 0u);
  EXPECT_EQ(fill("/operator", std::nullopt), ProcessReports::kFilesMax);
  EXPECT_EQ(fill("/app", 1), ProcessReports::kFilesPerUserMax);  // renewals still work
}

TEST(ProcessReportsTest, AVipHolderOutranksAnotherProcessAndIsMissedAfterARestart) {
  const TempDir dir;
  const ProcessReports::Clock::time_point start;
  {
    ProcessReports reports(dir.path(), start);
    uint64_t process = 0;
    for (const char* state : {"standby", "holder", "fault"}) {
      ASSERT_TRUE(
          reports.SetVip({.lock = "vip", .state = state, .process = ++process, .ttl_s = 5}, start)
              .ok());
    }
    EXPECT_EQ(reports.Vips(start).at("vip").state, "holder");
  }
  ProcessReports reports(dir.path(), start);
  EXPECT_TRUE(reports.Vips(start).empty());
  const auto later = start + ProcessReports::kStartGrace;
  EXPECT_EQ(reports.Vips(later).at("vip").state, "fault");
  ASSERT_TRUE(reports.SetVip({.lock = "vip"}, later).ok());
  EXPECT_TRUE(reports.Vips(later).empty());
}

TEST(ProcessReportsTest, ARestartHidesNoMissingProcess) {
  const TempDir dir;
  const ProcessReports::Clock::time_point start;
  {
    ProcessReports reports(dir.path(), start);
    EXPECT_TRUE(reports.Set({"/killed", "", 15}, start).ok());
    for (const char* file : {"/running", "/stopped", "/killed-later"}) {
      EXPECT_TRUE(reports.Set({file, "", 60}, start, 1000).ok());
    }
    EXPECT_TRUE(reports.Set({.file = "/stopped"}, start, 1000).ok());
    std::vector<HealthNote> notes;
    reports.AddNotes(start + std::chrono::seconds(15), &notes);
  }
  ProcessReports reports(dir.path(), start);
  const auto names = [](const char* file) {
    return ::testing::Field(&HealthNote::text, HasSubstr(file));
  };
  std::vector<HealthNote> at_once, later;
  reports.AddNotes(start, &at_once);
  EXPECT_THAT(at_once, ElementsAre(names("/killed ")));
  EXPECT_TRUE(reports.Set({"/running", "", 60}, start, 1000).ok());
  reports.AddNotes(start + ProcessReports::kStartGrace, &later);
  EXPECT_THAT(later, ElementsAre(names("/killed "), names("/killed-later ")));
}

TEST_F(Registry, ATtlExpiresWithoutReports) {
  Start();
  SOTTO_ASSERT_OK(registry_->Add(Named("job", 1, long_ttl_)));
  EXPECT_EQ(Seen("job"), "starting");
  SOTTO_ASSERT_OK(registry_->Report("job", false));
  EXPECT_EQ(Seen("job"), "reported");
  SOTTO_ASSERT_OK(registry_->Report("job", true));
  EXPECT_EQ(Seen("job"), "passing");
  SOTTO_ASSERT_OK(registry_->Add(Named("job", 1, ServiceCheck{.ttl = Duration::Millis(100)})));
  EXPECT_TRUE(Becomes("job", "ttl_expired"));
}

TEST_F(Registry, ARestartKeepsHealthAndDrainFlagsAndARebootOnlyTheFlags) {
  const std::vector<ServiceConfig> configured = {Configured(Named("web", 80, long_ttl_)),
                                                 Configured(Named("old"))};
  Start(configured);
  SOTTO_ASSERT_OK(registry_->Add(Named("job", 1, long_ttl_)));
  SOTTO_ASSERT_OK(registry_->Add(Named("plain")));
  SOTTO_ASSERT_OK(registry_->SetDraining("old", true));
  for (const char* id : {"web", "job"}) SOTTO_ASSERT_OK(registry_->Report(id, true));
  const auto all = [this] {
    return std::vector{Seen("web"), Seen("job"), Seen("plain"), Seen("old")};
  };
  Start(configured);
  EXPECT_THAT(all(), ElementsAre("passing", "passing", "passing", "draining"));
  Start(configured, "another boot");
  EXPECT_THAT(all(), ElementsAre("starting", "starting", "passing", "draining"));
  Start({}, "another boot");
  EXPECT_THAT(all(), ElementsAre("absent", "starting", "passing", "absent"));
}

TEST_F(Registry, HealthSurvivesNeitherAStopNorALateStart) {
  const std::vector<ServiceConfig> configured = {Configured(Named("web", 80, long_ttl_))};
  Start(configured);
  SOTTO_ASSERT_OK(registry_->Report("web", true));
  registry_.reset();
  Start(configured);
  EXPECT_EQ(Seen("web"), "starting");
  SOTTO_ASSERT_OK(registry_->Report("web", true));
  gap_s_ = ServiceFile::kRestartGapMaxS + 1;
  Start(configured);
  EXPECT_EQ(Seen("web"), "starting");
}

TEST_F(Registry, ARestartRenewsNoTtlAndTheFirstFailureCounts) {
  const Backend backend;
  const ServiceCheck tcp{.tcp = true, .interval = Duration::Hours(1), .fall = 5};
  LocalServices stored;
  stored["job"] = {.config = Named("job", 1, long_ttl_), .ttl_left = Duration::Millis(1)};
  stored["web"] = {.config = Named("web", backend.port(), tcp)};
  for (auto& [id, service] : stored) service.failure = kNone;
  SOTTO_ASSERT_OK(ServiceFile(Dir(), {"a", [] { return 0; }}).Save({stored}, /*with_health=*/true));
  Start();
  EXPECT_TRUE(Becomes("job", "ttl_expired"));
  EXPECT_TRUE(Becomes("web", "refused"));
}

TEST_F(Registry, AWrappedLineIsReadAndWrittenBackPlainly) {
  const std::string body =
      "running\n"
      R"(config serving - 0 {"name":"sotto-wrapped","port":1,"line":)"
      R"("api serving - 0 {\"name\":\"web\",\"id\":\"a:1\",\"port\":80}"})"
      "\n";
  SOTTO_ASSERT_OK(RecoverableFile(Dir(), StateFile::kServices).Save(body));
  ServiceFile file(Dir(), {"a", [] { return 0; }});
  const StoredServices loaded = file.Load(IgnoreLog);
  ASSERT_TRUE(loaded.instances.contains("a:1"));
  SOTTO_ASSERT_OK(file.Save(loaded, /*with_health=*/false));
  std::string text;
  std::getline(std::ifstream(Dir() + "/services"), text, '\0');
  EXPECT_THAT(text, ::testing::HasSubstr("\napi serving - 0 {"));
  EXPECT_TRUE(file.Load(IgnoreLog).instances.contains("a:1"));
}

// A save for a restart reads the uptime, so that function can stall it.
TEST_F(Registry, ADrainDoesNotWaitForAStalledSave) {
  std::promise<void> entered, release;
  bool stalls = false;
  const auto uptime = [&]() -> int64_t {
    if (stalls) {
      entered.set_value();
      release.get_future().wait();
    }
    return 0;
  };
  registry_ = std::make_unique<ServiceRegistry>(Dir(), std::vector{Configured(Named("web"))},
                                                IgnoreLog, HostBoot{"a", uptime});
  registry_->Begin([this](const StateUpdate& update) { return Publish(update); }, Loopback());
  stalls = true;
  std::thread saver([&] { registry_->Stop(/*for_restart=*/true); });
  entered.get_future().wait();
  std::thread drainer([&] { SOTTO_EXPECT_OK(registry_->SetDraining("web", true)); });
  EXPECT_TRUE(Becomes("web", "draining"));
  release.set_value();
  saver.join();
  drainer.join();
}

TEST_F(Registry, ADrainReturnsOnAHungDiskAndOverridesAWaitingUndrain) {
  std::promise<void> entered, release;
  const auto uptime = [&]() -> int64_t {
    entered.set_value();
    release.get_future().wait();
    return 0;
  };
  registry_ = std::make_unique<ServiceRegistry>(Dir(), std::vector{Configured(Named("web"))},
                                                IgnoreLog, HostBoot{"a", uptime});
  registry_->Begin([this](const StateUpdate& update) { return Publish(update); }, Loopback());
  std::thread saver([&] { registry_->Stop(/*for_restart=*/true); });
  entered.get_future().wait();
  std::thread undrainer(
      [&] { EXPECT_THAT(registry_->SetDraining("web", false), HasCode("SERVICE_DRAINING")); });
  // The undrain starts at the latest while the first drain waits, so the second one follows it.
  for (int i = 0; i < 2; ++i) {
    EXPECT_THAT(registry_->SetDraining("web", true), HasCode("STATE_UNWRITABLE"));
  }
  EXPECT_THAT(Findings(), ElementsAre("SERVICE_DRAINING", "STATE_UNWRITABLE"));
  release.set_value();
  saver.join();
  undrainer.join();
  EXPECT_EQ(Seen("web"), "draining");
  registry_.reset();
  EXPECT_THAT(ReadFile(Dir() + "/services"), HasSubstr("config draining"));
}

TEST_F(Registry, ANewConfiguredInstanceDoesNotDisplacePublishedOnes) {
  StateEntries keys;
  for (size_t i = 2; i < kStateKeysMax; ++i) keys[std::to_string(i)] = "";
  Start({Configured(Named("old"))}, "a", keys);
  SOTTO_ASSERT_OK(registry_->Add(Named("web")));
  for (int start = 0; start < 2; ++start) {
    Start({Configured(Named("cfg")), Configured(Named("old"))}, "a", keys);
    EXPECT_THAT((std::vector{Seen("cfg"), Seen("old"), Seen("web")}),
                ElementsAre("absent", "passing", "passing"));
    EXPECT_THAT(Findings(), ElementsAre("SERVICE_NOT_PUBLISHED"));
  }
}

TEST_F(Registry, RefusesBadChangesAndKeepsTheFile) {
  Start({Configured(Named("web"))});
  for (size_t i = 1; i < kServicesMax; ++i) {
    SOTTO_ASSERT_OK(registry_->Add(Named("s" + std::to_string(i))));
  }
  const std::string file = ReadFile(Dir() + "/services");
  EXPECT_THAT(registry_->Add(Named("more")), HasCode("STATE_TOO_LARGE"));
  EXPECT_THAT(registry_->Configure({Configured(Named("web")), Configured(Named("more"))}),
              HasCode("STATE_TOO_LARGE"));
  EXPECT_THAT(registry_->Add(Named("web", 81)), HasCode("SERVICE_IN_CONFIG"));
  EXPECT_THAT(registry_->Remove("web"), HasCode("SERVICE_IN_CONFIG"));
  EXPECT_THAT(registry_->Add(Named("bad!")), HasCode("SERVICE_INVALID"));
  EXPECT_THAT(registry_->SetDraining("none", true), HasCode("SERVICE_UNKNOWN"));
  EXPECT_THAT(registry_->Report("web", true), HasCode("SERVICE_NO_TTL"));
  EXPECT_EQ(ReadFile(Dir() + "/services"), file);
  EXPECT_EQ(registry_->List().size(), kServicesMax);
}

TEST_F(Registry, AFailedDiskRefusesChangesButNotFailuresOrDrains) {
  Start({Configured(Named("web"))});
  SOTTO_ASSERT_OK(registry_->Add(Named("job", 1, long_ttl_)));
  BreakDisk();
  EXPECT_THAT(registry_->Add(Named("new")), HasCode("STATE_UNWRITABLE"));
  EXPECT_THAT(registry_->Remove("job"), HasCode("STATE_UNWRITABLE"));
  EXPECT_EQ(Seen("new"), "absent");
  SOTTO_EXPECT_OK(registry_->Report("job", false));
  EXPECT_EQ(Seen("job"), "reported");
  EXPECT_THAT(registry_->SetDraining("web", true), HasCode("STATE_UNWRITABLE"));
  EXPECT_EQ(Seen("web"), "draining");
  EXPECT_THAT(Findings(), ElementsAre("SERVICE_FAILING", "SERVICE_DRAINING", "STATE_UNWRITABLE"));
  RepairDisk();
  EXPECT_TRUE(Eventually([&] {
    registry_->Tick();
    return Findings().size() == 2;
  }));
  EXPECT_THAT(ReadFile(Dir() + "/services"), HasSubstr("config draining"));
}

TEST_F(Registry, AnInstanceThatDoesNotFitIsAFindingUntilThereIsRoom) {
  StateEntries keys;
  for (size_t i = 0; i < kStateKeysMax; ++i) keys[std::to_string(i)] = "";
  Start({Configured(Named("web"))}, "a", keys);
  EXPECT_THAT(Findings(), ElementsAre("SERVICE_NOT_PUBLISHED"));
  EXPECT_THAT(registry_->Add(Named("more")), HasCode("STATE_TOO_LARGE"));
  EXPECT_THAT(ReadFile(Dir() + "/services"), ::testing::Not(HasSubstr("more")));
  SOTTO_ASSERT_OK(Publish({.unset = {"0"}}));
  registry_->Tick();
  EXPECT_TRUE(Becomes("web", "passing"));
  EXPECT_TRUE(Eventually([&] { return Findings().empty(); }));
}

TEST_F(Registry, ADamagedFileIsKeptAndReportedUntilItsCopyIsDeleted) {
  Start();
  SOTTO_ASSERT_OK(registry_->Add(Named("job")));
  registry_.reset();
  std::filesystem::resize_file(Dir() + "/services", 40);
  for (int start = 0; start < 2; ++start) {
    Start({Configured(Named("web"))});
    EXPECT_EQ(Seen("web"), "passing");
    EXPECT_THAT(Findings(), ElementsAre("STATE_FILE_DAMAGED"));
  }
  EXPECT_TRUE(std::filesystem::remove(Dir() + "/services.corrupt"));
  registry_->RecheckLoss();
  EXPECT_TRUE(Eventually([&] { return Findings().empty(); }));
}

TEST(StateSyncWatch, WarnsWhileStateSyncsKeepFailing) {
  StateSyncWatch watch;
  const auto at = [](int s) { return StateSyncWatch::Clock::time_point(std::chrono::seconds(s)); };
  const auto sync = [&](int s, bool has_succeeded, SyncReason reason = SyncReason::kState) {
    watch.OnSync({reason, "n2", has_succeeded}, at(s));
  };
  const auto warning = [&](int s) {
    std::vector<HealthNote> notes;
    watch.AddNotes(at(s), &notes);
    return notes.empty() ? "" : notes[0].text;
  };
  sync(0, false);
  sync(30, false, SyncReason::kRetry);
  EXPECT_EQ(warning(31), "");
  sync(32, false);
  sync(33, true, SyncReason::kRoutine);
  EXPECT_THAT(warning(34), HasSubstr("TCP to n2"));
  EXPECT_EQ(warning(100), "");
  sync(100, false);
  EXPECT_EQ(warning(100), "");
  sync(130, false);
  EXPECT_THAT(warning(130), HasSubstr("30 s"));
  sync(131, true);
  EXPECT_EQ(warning(131), "");
}

TEST(DocumentFile, KeepsAnyBytesAndReportsDamage) {
  const TempDir dir;
  const StateEntries entries = {{"a/b", std::string("\0\xff\n x", 5)}, {"empty", ""}};
  DocumentFile first(dir.path());
  EXPECT_THAT(first.Load(IgnoreLog), IsEmpty());
  SOTTO_ASSERT_OK(first.Save(entries));
  EXPECT_TRUE(
      ReadFile(dir.File("document")).starts_with("sotto-document 1\na/b AP8KIHg=\nempty \n"));
  EXPECT_EQ(DocumentFile(dir.path()).Load(IgnoreLog), entries);

  std::ofstream(dir.File("document"), std::ios::app) << "x";
  DocumentFile damaged(dir.path());
  EXPECT_THAT(damaged.Load(IgnoreLog), IsEmpty());
  std::vector<HealthNote> notes;
  damaged.AddNotes(&notes);
  ASSERT_EQ(notes.size(), 1u);
  EXPECT_THAT(notes[0].text, HasSubstr(dir.File("document.corrupt")));
  std::filesystem::remove(dir.File("document.corrupt"));
  damaged.AddNotes(&notes);
  EXPECT_EQ(notes.size(), 2u) << "a health report must not read the disk";
  damaged.loss_check().Step();
  notes.clear();
  damaged.AddNotes(&notes);
  EXPECT_THAT(notes, IsEmpty());
  EXPECT_THAT(DocumentFile(dir.File("missing")).Save(entries), HasCode("STATE_UNWRITABLE"));
}

TEST(DocumentFile, LeavesAnUnreadableFileAloneAndRefusesWrites) {
  const TempDir dir;
  std::filesystem::create_directory(dir.File("document"));
  DocumentFile file(dir.path());
  EXPECT_THAT(file.Load(IgnoreLog), IsEmpty());
  EXPECT_THAT(file.Save({{"a", "b"}}), HasCode("STATE_UNWRITABLE"));
  EXPECT_FALSE(std::filesystem::exists(dir.File("document.corrupt")));
  std::vector<HealthNote> notes;
  file.AddNotes(&notes);
  ASSERT_EQ(notes.size(), 1u);
  EXPECT_EQ(notes[0].code, "STATE_FILE_DAMAGED");
  EXPECT_EQ(notes[0].level, NoteLevel::kYellow);
  EXPECT_THAT(notes[0].text, ::testing::HasSubstr("The node runs without this file"));
}

}  // namespace
}  // namespace sotto
