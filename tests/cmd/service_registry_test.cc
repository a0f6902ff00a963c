// The service registry with its checks and its file, and the file of the state keys.
#include "cmd/sottod/services/service_registry.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include <array>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "gossip/base/descriptor.h"
#include "gossip/base/endpoint_text.h"
#include "store/agent/document/document_file.h"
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

bool Eventually(const std::function<bool()>& condition) {
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds(30);
  while (!condition()) {
    if (std::chrono::steady_clock::now() > deadline) return false;
    std::this_thread::sleep_for(std::chrono::milliseconds(5));
  }
  return true;
}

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
  // Returns the request.
  std::string Reply(const std::string& response) {
    const Descriptor client(accept(fd_.get(), nullptr, nullptr));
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

// The registry publishes into a document with the node's rules.
class Registry : public ::testing::Test {
 protected:
  Registry() { std::filesystem::create_directory(Dir()); }
  std::string Dir() const { return temp_.File("state"); }

  void Start(const std::vector<ServiceConfig>& configured = {}, const std::string& boot = "a",
             const StateEntries& keys = {}) {
    registry_.reset();
    registry_ = std::make_unique<ServiceRegistry>(Dir(), configured, IgnoreLog, boot);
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
    std::vector<std::string> codes;
    for (const HealthNote& note : registry_->Summary().notes) codes.push_back(note.code);
    return codes;
  }

  // Without its directory, every write fails, also for root.
  void BreakDisk() { std::filesystem::rename(Dir(), temp_.File("away")); }
  void RepairDisk() { std::filesystem::rename(temp_.File("away"), Dir()); }

  const ServiceCheck long_ttl_{.ttl = Duration::Hours(1)};
  TempDir temp_;
  std::mutex mutex_;
  StateEntries document_;
  std::unique_ptr<ServiceRegistry> registry_;
};

TEST_F(Registry, StoresNothingUntilItIsUsed) {
  Start();
  registry_->Tick();
  registry_.reset();
  EXPECT_TRUE(std::filesystem::is_empty(Dir()));
}

TEST_F(Registry, AHangingCheckDelaysNothingElse) {
  Backend backend;
  const ServiceCheck hangs{.run = {"/bin/sh", "-c", "sleep 600"}, .timeout = Duration::Hours(1)};
  const ServiceCheck tcp{.tcp = true, .interval = Duration::Millis(100)};
  Start({Configured(Named("a", 1, hangs)), Configured(Named("web", backend.port(), tcp))});
  EXPECT_TRUE(Becomes("web", "refused"));
  EXPECT_THAT(Findings(), ElementsAre("SERVICE_FAILING", "SERVICE_STARTING"));
  backend.Listen();
  EXPECT_TRUE(Becomes("web", "passing"));
  SOTTO_EXPECT_OK(registry_->Configure({Configured(Named("web", backend.port(), tcp))}));
  EXPECT_EQ(Seen("a"), "absent");
  EXPECT_EQ(Seen("web"), "passing");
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
  EXPECT_THAT(registry_->Add(Named("Bad")), HasCode("SERVICE_INVALID"));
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
  EXPECT_THAT(Findings(), IsEmpty());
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
  EXPECT_THAT(DocumentFile(dir.File("missing")).Save(entries), HasCode("STATE_UNWRITABLE"));
}

}  // namespace
}  // namespace sotto
