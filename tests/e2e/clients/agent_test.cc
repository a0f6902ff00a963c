// An Agent in this process is a member of a cluster of real daemons.
#include "sotto/agent.h"

#include <fcntl.h>
#include <gmock/gmock.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <atomic>
#include <boost/asio/io_context.hpp>
#include <boost/json/object.hpp>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "gossip/agent/agent_queries.h"
#include "gossip/agent/hosts/known_hosts.h"
#include "gossip/base/descriptor.h"
#include "gossip/network/udp_transport.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"
#include "tests/e2e/tool.h"
#include "tests/support/daemon_cluster.h"
#include "tests/support/in_child.h"
#include "tests/support/json_path.h"
#include "tests/support/read_file.h"
#include "tests/support/status_matchers.h"
#include "tests/support/wait.h"

// In this process, the flush of a file hangs while its path contains this text.
static std::atomic<const char*> hung_file{nullptr};
static std::atomic<int> hung_flushes{0};

// NOLINTNEXTLINE(readability-identifier-naming): it replaces the C library's function
extern "C" int fsync(int fd) {
  if (const char* const name = hung_file; name != nullptr) {
    const std::string path = std::filesystem::read_symlink("/proc/self/fd/" + std::to_string(fd));
    if (path.find(name) != std::string::npos) {
      ++hung_flushes;
      hung_file.wait(name);
    }
  }
  return static_cast<int>(syscall(SYS_fsync, fd));
}

namespace sotto {
namespace {

class EmbeddedAgent : public DaemonTest {
 protected:
  void SetUp() override {
    LabOptions options;
    options.sotto = std::filesystem::current_path().string() + "/cmd/sotto/sotto";
    options.relay = false;
    MakeLab(options);
    for (int i = 0; i < 2; ++i) {
      ASSERT_TRUE(lab_->AddMember({}).ok());
      ASSERT_TRUE(lab_->Start(i).ok());
      ASSERT_TRUE(Eventually([&] { return lab_->Get(i, "/v1/version").ok(); }, Seconds(60)));
    }
    ASSERT_TRUE(lab_->WaitAgree(All(), All(), Seconds(30))) << Views();
  }

  std::string Dir() const { return folder_.File("app"); }

  std::string Invite(const boost::json::object& body = {{"uses", 1}}) {
    const auto answer = lab_->Post(0, "/v1/invite", body);
    EXPECT_THAT(answer, IsOk());
    return answer.ok() ? At(*answer, "data.token")->as_string().c_str() : "";
  }

  // Runs the CLI on the issuer.
  std::optional<int> Sotto(std::vector<std::string> words) {
    words.insert(words.begin(), {"--config", lab_->File(0, "sottod.toml"), "--target",
                                 "unix:" + lab_->File(0, "admin.sock"), "--yes"});
    std::filesystem::remove(folder_.File("tool.log"));
    Tool tool(words, folder_.File("tool.log"));
    const std::optional<int> exit = tool.Wait(Seconds(90));
    output_ = tool.Output();
    return exit;
  }

  AgentOptions Options(const std::string& token) {
    AgentOptions options;
    options.node.state_dir = Dir();
    options.node.name = "app";
    options.gossip.bind = {"127.0.0.1:0"};
    options.token = token;
    options.on_event = [this](Agent&, const Event& event, const NodeView&) {
      if (event.kind == EventKind::kJoined && event.member != "app") ++joins_;
    };
    options.on_user_event = [this](Agent&, const UserEvent& event) {
      if (event.name == "deploy") ++deploys_;
    };
    options.on_query = [](Agent& agent, const ReceivedQuery& query) {
      agent.node().Answer(query.id, "from the program").IgnoreError();
    };
    return options;
  }

  absl::Status Restart(const std::string& token) {
    agent_.reset();
    joins_ = deploys_ = 0;
    auto agent = Agent::Start(Options(token));
    if (!agent.ok()) return agent.status();
    agent_ = *std::move(agent);
    return absl::OkStatus();
  }

  // The agent has met both daemons in this run, and both see it alive.
  bool BecomesMember() {
    return Eventually(
        [&] {
          return joins_ >= 2 && lab_->StatesAt(0)["app"] == "alive" &&
                 lab_->StatesAt(1)["app"] == "alive";
        },
        Seconds(60));
  }
  void ExpectNewTokenAdvice(const std::string& token, const std::string& file) {
    const std::string message(Restart(token).message());
    EXPECT_THAT(message, testing::HasSubstr(file));
    EXPECT_THAT(message, testing::HasSubstr("start with a new token"));
  }
  std::string Key() const { return ToString(agent_->node().View()->sealing_key); }
  std::string Certificate() const { return agent_->node().Tls().cert_pem; }

  std::string output_;
  std::atomic<int> joins_{0}, deploys_{0};
  std::unique_ptr<Agent> agent_;
};

TEST_F(EmbeddedAgent, ListsADeadMemberAfterARestart) {
  SOTTO_ASSERT_OK(Restart(Invite()));
  ASSERT_TRUE(BecomesMember()) << Views();
  const auto dead = [&] {
    return std::ranges::count(agent_->Members(), MemberState::kDead, &MemberInfo::state);
  };
  lab_->Kill(1);
  ASSERT_TRUE(Eventually([&] { return dead() == 1; }, Seconds(60)));
  SOTTO_ASSERT_OK(Restart(""));
  EXPECT_EQ(dead(), 1);
  for (const MemberInfo& member : agent_->Members()) {
    EXPECT_FALSE(member.claims->addresses.empty()) << member.name;
  }
}

TEST_F(EmbeddedAgent, InALimitedGroupRefusesWhatTheRuleForbids) {
  ASSERT_EQ(Sotto({"invite", "--group", "apps", "--valid", "1d", "--allow", "event:done"}), 0);
  SOTTO_ASSERT_OK(Restart(output_));
  const std::chrono::seconds timeout(1);
  for (const absl::Status& status :
       {agent_->RotateKey(timeout).status(), agent_->Evict("other", timeout).status(),
        agent_->Invite().status(), agent_->node().SendEvent("deploy", "", true)}) {
    EXPECT_EQ(ErrorCode(status), "NOT_PERMITTED");
    EXPECT_THAT(status.ToString(), testing::HasSubstr("event:done"));
  }
  ASSERT_TRUE(BecomesMember()) << Views();
  SOTTO_ASSERT_OK(agent_->node().SendEvent("done", "", true));
}

TEST_F(EmbeddedAgent, KeepsTheLastBackendOfAServiceWhileItsPortAccepts) {
  AgentOptions options = Options(Invite());
  options.never_stale = {"db"};
  auto agent = Agent::Start(std::move(options));
  ASSERT_THAT(agent, IsOk());
  Node& node = (*agent)->node();
  boost::asio::io_context io;
  boost::asio::ip::tcp::acceptor backend(io);
  ASSERT_THAT(BindTcp(backend, *ParseIp(lab_->IpOf(1))), IsOk());
  for (const char* name : {"db", "web"}) {
    const boost::json::object service{{"name", name}, {"port", backend.local_endpoint().port()}};
    ASSERT_THAT(lab_->Post(1, "/v1/services", service), IsOk());
  }
  const auto served = [&node] {
    std::string names;
    for (const auto& one : node.State()->Instances("").value_or(std::vector<ServiceInstance>())) {
      names += one.service.name + (one.stale ? " (stale);" : ";");
    }
    return names;
  };
  ASSERT_TRUE(Eventually([&] { return served() == "db;web;"; }, Seconds(60))) << served();
  lab_->Kill(1);
  ASSERT_TRUE(Eventually([&] { return served() == "web (stale);"; }, Seconds(60))) << served();
  backend.close();
  EXPECT_TRUE(Eventually([&] { return served().empty(); }, Seconds(60))) << served();
}

TEST_F(EmbeddedAgent, JoinsRotatesRenewsRestartsAndIsEvicted) {
  const std::string token = Invite();
  SOTTO_ASSERT_OK(Restart(token));
  ASSERT_TRUE(BecomesMember()) << Views();
  ASSERT_EQ(Sotto({"query", "load", "--node", "app"}), 0) << output_;
  EXPECT_THAT(output_, testing::HasSubstr("from the program"));

  const std::string first_key = Key();
  ASSERT_EQ(Sotto({"keys", "rotate"}), 0) << output_;
  EXPECT_TRUE(Eventually([&] { return Key() == StatusText(0, "key.id"); }, Seconds(60)));
  EXPECT_NE(Key(), first_key);

  // A CA rotation makes every member renew its certificate.
  const std::string first_certificate = Certificate();
  ASSERT_EQ(Sotto({"ca", "rotate"}), 0) << output_;
  const std::string renewed = Certificate();
  EXPECT_NE(renewed, first_certificate);

  for (const std::string& given : {std::string(), token}) {
    SOTTO_ASSERT_OK(Restart(given));
    ASSERT_TRUE(BecomesMember()) << Views();
    EXPECT_EQ(Certificate(), renewed);
    EXPECT_EQ(Key(), StatusText(0, "key.id"));
    EXPECT_FALSE(agent_->is_evicted());
  }

  ASSERT_EQ(Sotto({"evict", "app"}), 0) << output_;
  ASSERT_TRUE(Eventually([&] { return agent_->is_evicted(); }, Seconds(60)));
  EXPECT_THAT(agent_->Problems(), testing::Contains(testing::Field(&HealthNote::code, "EVICTED")));
  Event death;
  death.kind = EventKind::kDied;
  death.member = lab_->name(0);
  EXPECT_FALSE(agent_->MayActOn(death));
  EXPECT_EQ(ErrorCode(agent_->node().topics().Publish("t", "x", {})), "EVICTED");
  SOTTO_ASSERT_OK(Restart(token));
  EXPECT_TRUE(agent_->is_evicted());
  EXPECT_EQ(ErrorCode(agent_->node().topics().Subscribe("t", nullptr).status()), "EVICTED");

  SOTTO_ASSERT_OK(Restart(Invite({{"name", "app"}})));
  EXPECT_TRUE(BecomesMember()) << Views();
  EXPECT_FALSE(agent_->is_evicted());
  SOTTO_EXPECT_OK(agent_->Leave(Seconds(5)));
  EXPECT_TRUE(Eventually([&] { return lab_->StatesAt(0)["app"] == "left"; }, Seconds(60)))
      << Views();
}

TEST_F(EmbeddedAgent, InvitesRotatesAndEvicts) {
  SOTTO_ASSERT_OK(Restart(Invite()));
  ASSERT_TRUE(BecomesMember()) << Views();
  const std::string first_key = Key();
  const absl::StatusOr<KeyId> second_key = agent_->RotateKey(Seconds(60));
  SOTTO_ASSERT_OK(second_key);
  EXPECT_NE(Key(), first_key);
  for (int i = 0; i < 2; ++i) EXPECT_EQ(StatusText(i, "key.id"), ToString(*second_key));

  CostGuard guard{.strict = true};
  EXPECT_THAT(agent_->Evict(lab_->name(0), Seconds(60), guard), HasCode("CONFIRMATION_NEEDED"));
  ASSERT_EQ(guard.warnings.size(), 1u);
  EXPECT_EQ(guard.warnings[0].code, "NO_ISSUER");
  EXPECT_THAT(agent_->Invite(), HasCode("NO_ISSUER"));
  EXPECT_THAT(agent_->Evict(lab_->name(1), Seconds(60)), HasCode("NO_ISSUER"));
  ASSERT_EQ(Sotto({"issuer", "add", "app"}), 0) << output_;
  const absl::StatusOr<std::string> token = agent_->Invite({}, guard);
  SOTTO_ASSERT_OK(token);
  AgentOptions options = Options(*token);
  options.node.state_dir = folder_.File("other");
  options.node.name = "other";
  const auto other = Agent::Start(options);
  SOTTO_ASSERT_OK(other);
  ASSERT_TRUE(Eventually([&] { return agent_->node().View()->members.size() == 4; }, Seconds(60)));

  ASSERT_TRUE(Eventually(
      [&] { return Sotto({"lock", "voters", "set", lab_->name(0), "app", "other"}) == 0; },
      Seconds(60)))
      << output_;
  ASSERT_TRUE(Eventually([&] { return !agent_->CheckVoters({{"app"}}, guard).ok(); }, Seconds(60)));
  EXPECT_THAT(agent_->Leave(Seconds(5), guard), HasCode("CONFIRMATION_NEEDED"));
  EXPECT_THAT(agent_->Evict("otter", Seconds(60)), HasCode("MEMBER_UNKNOWN"));
  const absl::StatusOr<EvictOutcome> outcome = agent_->Evict("other", Seconds(60));
  SOTTO_ASSERT_OK(outcome);
  EXPECT_EQ(outcome->refused_by.size(), 3u);
  EXPECT_EQ(outcome->warnings.size(), 1u);
  EXPECT_NE(Key(), ToString(*second_key));
  for (int i = 0; i < 2; ++i) EXPECT_EQ(StatusText(i, "key.id"), Key());
  EXPECT_TRUE(Eventually([&] { return (*other)->is_evicted(); }, Seconds(60)));
}

TEST_F(EmbeddedAgent, AHungWriteDelaysNoCallback) {
  SOTTO_ASSERT_OK(Restart(Invite()));
  ASSERT_TRUE(BecomesMember()) << Views();
  const auto check = [&](const char* file, const std::vector<std::string>& words) {
    SCOPED_TRACE(file);
    hung_flushes = 0;
    hung_file = file;
    std::thread command([&] { Sotto(words); });
    EXPECT_TRUE(Eventually([&] { return hung_flushes > 0; }, Seconds(60)));
    // The query and its answer both pass through the callback thread.
    EXPECT_TRUE(Eventually(
        [&] {
          NodeEnv env(&agent_->node(), nullptr);
          const auto answers = env.AskAgents(KnownHosts::kTopic, "", {"app"}, Seconds(5));
          return answers.ok() && answers->contains("app");
        },
        Seconds(60)));
    EXPECT_THAT(agent_->Problems(),
                testing::Each(testing::Field(&HealthNote::level, testing::Ne(NoteLevel::kRed))));
    hung_file = nullptr;
    hung_file.notify_all();
    command.join();
  };
  const std::string first_certificate = Certificate();
  check("/.renewed.pem.", {"ca", "rotate"});
  EXPECT_TRUE(Eventually([&] { return Certificate() != first_certificate; }, Seconds(60)));
  check("/.evicted.", {"issuer", "add", lab_->name(1)});
  check("/.ca.key.", {"issuer", "add", "app"});
  EXPECT_TRUE(Eventually([&] { return agent_->Invite().ok(); }, Seconds(60)));
}

// A directory in the place of a file makes the enrollment fail after the token has been used.
TEST_F(EmbeddedAgent, RepeatsAnInterruptedEnrollmentWithTheSameToken) {
  const std::string token = Invite();
  std::filesystem::create_directory(Dir());
  std::filesystem::permissions(Dir(), std::filesystem::perms::owner_all);
  for (const char* file : {"/peers", "/pki/node.crt", "/enrollment"}) {
    std::filesystem::remove(Dir() + file);
    std::filesystem::create_directories(Dir() + file + "/obstacle");
    EXPECT_FALSE(Restart(token).ok()) << file;
    std::filesystem::remove_all(Dir() + file);
    EXPECT_THAT(Restart(""), HasCode("NOT_ENROLLED")) << file;
  }
  SOTTO_ASSERT_OK(Restart(token));
  EXPECT_TRUE(BecomesMember()) << Views();

  // The last step of an enrollment deletes this file.
  const std::string pending_key = Dir() + "/pki/node.key.join";
  ASSERT_TRUE(std::filesystem::copy_file(Dir() + "/pki/node.key", pending_key));
  SOTTO_ASSERT_OK(Restart(token));
  EXPECT_FALSE(std::filesystem::exists(pending_key));

  AgentOptions other = Options(token);
  other.node.state_dir = folder_.File("other");
  other.node.name = "other";
  EXPECT_THAT(Agent::Start(other), HasCode("TOKEN_USED_UP"));
}

TEST_F(EmbeddedAgent, KeepsItsIdentityIfANewTokenFailsAndMissesNoEarlyEvent) {
  SOTTO_ASSERT_OK(Restart(Invite()));
  ASSERT_TRUE(BecomesMember()) << Views();
  const std::string certificate = Certificate();
  const std::string foreign = Invite({{"name", "other"}});
  agent_.reset();
  SOTTO_ASSERT_OK(lab_->Post(0, "/v1/event", boost::json::object{{"name", "deploy"}}));
  SOTTO_ASSERT_OK(Restart(foreign));
  EXPECT_EQ(Certificate(), certificate);
  EXPECT_TRUE(BecomesMember()) << Views();
  EXPECT_TRUE(Eventually([&] { return deploys_ == 1; }, Seconds(60)));
}

TEST_F(EmbeddedAgent, ACallbackCanAskForProblemsDuringDestruction) {
  SOTTO_ASSERT_OK(Restart(Invite()));
  Agent& agent = *agent_;
  Node& node = agent.node();
  std::atomic<bool> is_called{false}, has_asked{false};
  const auto subscription = node.Watch([&](const WatchItem&) {
    if (is_called.exchange(true)) return;
    // The node stops after the parts that use it have been destroyed.
    EXPECT_TRUE(Eventually(
        [&] { return absl::IsCancelled(node.Send("nobody", "x", std::chrono::milliseconds(0))); },
        Seconds(60)));
    EXPECT_THAT(agent.Problems(), testing::IsEmpty());
    has_asked = true;
  });
  EXPECT_TRUE(Eventually([&] { return is_called.load(); }, Seconds(60)));
  agent_.reset();
  EXPECT_TRUE(has_asked);
}

TEST_F(EmbeddedAgent, DamagedStateDoesNotMakeItAcceptAnUnknownCa) {
  AgentOptions options = Options(Invite());
  for (const char* file : {"/enrollment", "/node.state"}) {
    std::filesystem::remove_all(Dir());
    std::filesystem::create_directory(Dir());
    std::filesystem::permissions(Dir(), std::filesystem::perms::owner_all);
    std::ofstream(Dir() + file) << "damaged\n";
    std::filesystem::permissions(Dir() + file, std::filesystem::perms::owner_read);
    EXPECT_THAT(Agent::Start(options), HasCode("JOIN_OTHER_CA")) << file;
  }
  options.accept_new_ca = true;
  SOTTO_EXPECT_OK(Agent::Start(options).status());
}

TEST_F(EmbeddedAgent, ReportsThatItIsIsolated) {
  SOTTO_ASSERT_OK(Restart(Invite()));
  ASSERT_TRUE(BecomesMember()) << Views();
  const auto is_cut_off =
      testing::Contains(testing::Field(&HealthNote::code, testing::AnyOf("ISOLATED", "MINORITY")));
  EXPECT_THAT(agent_->Problems(), testing::Not(is_cut_off));
  for (int i = 0; i < 2; ++i) lab_->Kill(i);
  EXPECT_TRUE(
      Eventually([&] { return testing::Value(agent_->Problems(), is_cut_off); }, Seconds(60)));
  EXPECT_THAT(agent_->Findings().at(0).code, testing::AnyOf("ISOLATED", "MINORITY"));
}

TEST_F(EmbeddedAgent, RejoinsWithItsCaAfterItRanWithItsOwnCertificates) {
  SOTTO_ASSERT_OK(Restart(Invite()));
  ASSERT_TRUE(BecomesMember()) << Views();
  ASSERT_EQ(Sotto({"evict", "app"}), 0) << output_;
  agent_.reset();
  // Like that of sottod, the state directory now has neither an enrollment nor certificates.
  const std::string pki = folder_.File("own-pki");
  std::filesystem::rename(Dir() + "/pki", pki);
  ASSERT_TRUE(std::filesystem::remove(Dir() + "/enrollment"));
  AgentOptions options = Options(Invite({{"name", "app"}}));
  EXPECT_THAT(Agent::Start(options), HasCode("JOIN_OTHER_CA"));
  options.tls.ca = pki + "/ca.crt";
  SOTTO_ASSERT_OK(Agent::Start(options).status());
  options.token.clear();
  SOTTO_ASSERT_OK(Agent::Start(options).status());
  SOTTO_ASSERT_OK(Restart(""));
  EXPECT_TRUE(BecomesMember()) << Views();
}

TEST_F(EmbeddedAgent, AFirstEnrollmentChecksTheGivenCa) {
  AgentOptions options = Options(Invite());
  options.tls.ca = folder_.File("given.crt");
  std::ofstream(options.tls.ca) << "not the cluster's CA\n";
  EXPECT_THAT(Agent::Start(options), HasCode("JOIN_OTHER_CA"));
}

TEST_F(EmbeddedAgent, SaysThatANewTokenRepairsDamagedFiles) {
  const std::string token = Invite();
  SOTTO_ASSERT_OK(Restart(token));
  ASSERT_TRUE(BecomesMember()) << Views();
  SOTTO_ASSERT_OK(agent_->Leave(Seconds(5)));
  ASSERT_TRUE(Eventually([&] { return lab_->StatesAt(0)["app"] == "left"; }, Seconds(60)))
      << Views();
  agent_.reset();
  const std::string garbage(4096, 'x');
  const std::string certificate = ReadFile(Dir() + "/pki/node.crt");
  std::ofstream(Dir() + "/pki/node.crt") << garbage;
  ExpectNewTokenAdvice(token, "certificate");
  std::ofstream(Dir() + "/pki/node.crt") << certificate;
  std::filesystem::remove(Dir() + "/sotto.db-wal");
  std::ofstream(Dir() + "/sotto.db") << garbage;
  ExpectNewTokenAdvice(token, "sotto.db");
  std::ofstream(Dir() + "/pki/node.crt") << garbage;
  std::filesystem::resize_file(Dir() + "/enrollment", 30);
  ExpectNewTokenAdvice(token, "/enrollment is damaged");
  std::filesystem::remove(Dir() + "/enrollment");
  ExpectNewTokenAdvice(token, "/enrollment is missing");
  SOTTO_ASSERT_OK(Restart(Invite({{"name", "app"}})));
  EXPECT_TRUE(BecomesMember()) << Views();
}

TEST_F(EmbeddedAgent, AFailedFirstStartLeavesNoDamage) {
  SOTTO_ASSERT_OK(Restart(Invite()));
  AgentOptions options = Options(Invite());
  options.node.state_dir = folder_.File("other");
  options.node.name = "other";
  options.gossip.bind = {ToString(agent_->node().View()->bound.front())};
  EXPECT_THAT(Agent::Start(options), HasCode("ADDRESS_IN_USE"));
  EXPECT_TRUE(std::filesystem::exists(options.node.state_dir + "/key-history"));
  options.gossip.bind = {"127.0.0.1:0"};
  std::atomic<int> recoveries{0};
  options.log = [&](const LogRecord& record) { recoveries += record.event == "state_recovered"; };
  SOTTO_EXPECT_OK(Agent::Start(options).status());
  EXPECT_EQ(recoveries, 0);
}

TEST_F(EmbeddedAgent, StoresTheKeyEncryptionKeyOfTheCluster) {
  const std::string kek = folder_.File("kek");
  ASSERT_EQ(Sotto({"kek", "generate", "--to", kek}), 0) << output_;
  std::ofstream(lab_->File(0, "conf.d/kek.toml")) << "[encryption]\nkek = \"file:" + kek + "\"\n";
  ASSERT_EQ(Sotto({"reload"}), 0) << output_;
  SOTTO_ASSERT_OK(Restart(Invite()));
  EXPECT_TRUE(std::filesystem::exists(Dir() + "/pki/kek"));
  SOTTO_ASSERT_OK(Restart(""));
  EXPECT_TRUE(BecomesMember()) << Views();
  EXPECT_THAT(agent_->Problems(),
              testing::Not(testing::Contains(testing::Field(&HealthNote::code, "KEY_PLAIN"))));
}

TEST_F(EmbeddedAgent, HoldsALeaseThatOutlivesTheAgent) {
  SOTTO_ASSERT_OK(Restart(Invite()));
  ASSERT_TRUE(BecomesMember()) << Views();
  ASSERT_EQ(Sotto({"lock", "voters", "set", "app"}), 0) << output_;
  const auto acquired = std::make_shared<std::atomic<uint64_t>>(0);
  const LeaseOptions options{.ttl = std::chrono::seconds(60),
                             .on_acquired = [acquired](uint64_t token) { *acquired = token; }};
  std::unique_ptr<Lease> lease = agent_->leases().Request("job", options).value();
  ASSERT_TRUE(Eventually([&] { return *acquired != 0; }, Seconds(60))) << lease->LastFailure();
  const uint64_t first = *acquired;
  EXPECT_TRUE(PassesInChild([&] {
    EXPECT_EQ(lease->Token(), std::nullopt);
    EXPECT_EQ(ErrorCode(agent_->leases().Request("job", {}).status()), "NODE_NOT_READY");
    EXPECT_EQ(ErrorCode(agent_->Leave(Seconds(5))), "NODE_NOT_READY");
    lease.reset();
    agent_.reset();
  }));
  EXPECT_EQ(lease->Token(), first);
  EXPECT_EQ(Sotto({"lock", "job", "--no-wait", "--", "true"}), 75) << output_;

  lease.reset();
  EXPECT_EQ(Sotto({"lock", "job", "--wait", "30s", "--", "true"}), 0) << output_;
  lease = agent_->leases().Request("job", options).value();
  ASSERT_TRUE(Eventually([&] { return *acquired > first; }, Seconds(60))) << lease->LastFailure();

  agent_.reset();
  EXPECT_EQ(lease->Token(), std::nullopt);
  EXPECT_EQ(lease->Remaining().count(), 0);
}

TEST_F(EmbeddedAgent, TheExampleOfTheManualJoinsAndLeaves) {
  int ends[2];
  ASSERT_EQ(pipe2(ends, O_CLOEXEC), 0);
  const Descriptor input(ends[0]);
  auto keeps_input_open = std::make_unique<Descriptor>(ends[1]);
  ChildProcess::Options options;
  options.argv = {std::filesystem::current_path().string() + "/docs/examples/agent", Dir(), "app",
                  "127.0.0.1:0", Invite()};
  options.output = folder_.File("example.log");
  options.input = input.get();
  const auto example = ChildProcess::Start(options);
  SOTTO_ASSERT_OK(example);
  ASSERT_TRUE(Eventually(
      [&] {
        return lab_->StatesAt(1)["app"] == "alive" &&
               ReadFile(options.output).find(lab_->name(1) + " joined") != std::string::npos;
      },
      Seconds(60)))
      << ReadFile(options.output);
  keeps_input_open.reset();
  EXPECT_EQ((*example)->Wait(Seconds(20)), 0) << ReadFile(options.output);
  EXPECT_TRUE(Eventually([&] { return lab_->StatesAt(0)["app"] == "left"; }, Seconds(60)))
      << Views();
}

}  // namespace
}  // namespace sotto
