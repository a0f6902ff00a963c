// Agent::Start with bad options, bad tokens and damaged state. No cluster is involved.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include <filesystem>
#include <fstream>
#include <functional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gossip/agent/enroll/enrollment_file.h"
#include "gossip/agent/enroll/token.h"
#include "gossip/agent/keys/key_startup.h"
#include "gossip/base/descriptor.h"
#include "sotto/agent.h"
#include "store/files/node_state.h"
#include "store/files/state_directory.h"
#include "tests/support/read_file.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_dir.h"

namespace sotto {
namespace {

class AgentStart : public ::testing::Test {
 protected:
  void SetUp() override {
    options_.node.state_dir = folder_.File("agent");
    options_.node.name = "app";
    options_.gossip.bind = {"127.0.0.1:0"};
    // The token leads to a port that this test holds and does not listen on.
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    socklen_t size = sizeof address;
    ASSERT_EQ(bind(port_.get(), reinterpret_cast<sockaddr*>(&address), size), 0);
    ASSERT_EQ(getsockname(port_.get(), reinterpret_cast<sockaddr*>(&address), &size), 0);
    InviteToken token;
    token.addresses = {*ParseEndpoint(absl::StrCat("127.0.0.1:", ntohs(address.sin_port)))};
    options_.token = ToString(token);
  }

  const std::string& dir() const { return options_.node.state_dir; }
  absl::Status Start() const { return Agent::Start(options_).status(); }
  void ExpectNotEnrolled(const std::string& reason) {
    options_.token.clear();
    const absl::Status status = Start();
    EXPECT_THAT(status, HasCode("NOT_ENROLLED"));
    EXPECT_THAT(std::string(status.message()), ::testing::HasSubstr(reason));
  }

  TempDir folder_;
  Descriptor port_{socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)};
  AgentOptions options_;
};

TEST_F(AgentStart, WarnsOfAProfileThatHasNoEffect) {
  int warnings = 0;
  options_.log = [&](const LogRecord& record) {
    warnings += record.event == "profile_ignored" ? 1 : 0;
  };
  options_.token.clear();
  options_.node.cluster = "edge";
  options_.tls.ca = options_.tls.cert = options_.tls.key = folder_.File("missing");
  options_.gossip.profile = "wan";
  EXPECT_FALSE(Start().ok());
  EXPECT_EQ(warnings, 1);
  options_.gossip.protocol = ProtocolOptions::Wan();
  EXPECT_FALSE(Start().ok());
  EXPECT_EQ(warnings, 1);
}

TEST_F(AgentStart, WarnsIfItCannotFindTheMembersOfASharedDatabase) {
  options_.token.clear();
  options_.node.cluster = "edge";
  options_.tls.ca = options_.tls.cert = options_.tls.key = folder_.File("missing");
  const auto warns = [this] {
    bool has_warned = false;
    AgentOptions options = options_;
    options.log = [&](const LogRecord& record) {
      has_warned = has_warned || record.event == "discovery_disabled";
    };
    EXPECT_FALSE(Agent::Start(options).ok());
    return has_warned;
  };
  EXPECT_FALSE(warns());
  options_.store.url = "postgres://app@/app?host=" + folder_.path();
  EXPECT_TRUE(warns());
  options_.discovery.enabled = true;
  EXPECT_FALSE(warns());
  options_.discovery.enabled = false;
  options_.gossip.join = {"127.0.0.1:1"};
  EXPECT_FALSE(warns());
}

TEST_F(AgentStart, NamesTheBadOptionBeforeItUsesTheToken) {
  struct Case {
    std::function<void(AgentOptions&)> spoil;
    const char* code;
    const char* field;
  };
  const std::vector<Case> cases = {
      {[](AgentOptions& o) { o.node.state_dir = ""; }, "OPTIONS_INVALID", "node.state_dir"},
      {[](AgentOptions& o) { o.node.name = ""; }, "OPTIONS_INVALID", "node.name"},
      {[](AgentOptions& o) { o.node.name = "a b"; }, "MEMBER_NAME_INVALID", "name"},
      {[](AgentOptions& o) { o.gossip.bind.clear(); }, "OPTIONS_INVALID", "gossip.bind"},
      {[](AgentOptions& o) { o.gossip.bind = {"no port"}; }, "ADDRESS_INVALID", "bind"},
      {[](AgentOptions& o) { o.node.tags.resize(2, Tag{"a", "1"}); }, "TAGS_INVALID", "tags"},
      {[](AgentOptions& o) { o.store.poll = Duration(); }, "OPTIONS_INVALID", "store.poll"},
      {[](AgentOptions& o) { o.store.when_down = "x"; }, "OPTIONS_INVALID", "store.when_down"},
      {[](AgentOptions& o) { o.rotation.frames_max = -1; }, "OPTIONS_INVALID", "rotation"},
      {[](AgentOptions& o) { o.tls.members = "dns:shop.svc"; }, "OPTIONS_INVALID", "tls.members"},
      {[](AgentOptions& o) { o.node.replica = true; }, "OPTIONS_INVALID", "node.replica"},
      {[](AgentOptions& o) { o.tls.cert = "node.crt"; }, "OPTIONS_INVALID", "token"},
      {[](AgentOptions& o) { o.tls.ca = "missing.crt"; }, "FILE_MISSING", "tls.ca"},
      {[](AgentOptions& o) { std::swap(o.tls.ca, o.token); }, "OPTIONS_INVALID", "tls"},
  };
  for (const Case& one : cases) {
    AgentOptions options = options_;
    one.spoil(options);
    const absl::Status status = Agent::Start(options).status();
    EXPECT_THAT(status, HasCode(one.code)) << one.field;
    EXPECT_THAT(std::string(status.message()), ::testing::StartsWith(one.field));
    EXPECT_FALSE(std::filesystem::exists(dir() + "/pki")) << one.field;
  }
}

TEST_F(AgentStart, RejectsAMalformedTokenAndCreatesNothing) {
  options_.token.resize(options_.token.size() - 4);
  EXPECT_THAT(Start(), HasCode("TOKEN_INCOMPLETE"));
  options_.token = "hello";
  EXPECT_THAT(Start(), HasCode("TOKEN_INVALID"));
  ExpectNotEnrolled("holds no enrollment");
  EXPECT_FALSE(std::filesystem::exists(dir()));
}

TEST_F(AgentStart, FindsTheTokenInPastedTextAndIgnoresABlankOne) {
  const std::string token = options_.token;
  for (const char* blank : {"\n", " \t\r\n", "\xEF\xBB\xBF\r\n"}) {
    options_.token = blank;
    EXPECT_THAT(Start(), HasCode("NOT_ENROLLED"));
  }
  for (const std::string& text : {"\xEF\xBB\xBF" + token, "sotto join " + token + " --yes\r\n"}) {
    options_.token = text;
    EXPECT_THAT(Start(), HasCode("JOIN_UNREACHABLE"));
  }
}

TEST_F(AgentStart, KeepsItsKeyWhileTheIssuerIsUnreachable) {
  options_.token += "\n";  // as read from a file
  EXPECT_THAT(Start(), HasCode("JOIN_UNREACHABLE"));
  const std::string key = ReadFile(dir() + "/pki/node.key.join");
  EXPECT_THAT(key, ::testing::HasSubstr("PRIVATE KEY"));
  EXPECT_THAT(Start(), HasCode("JOIN_UNREACHABLE"));
  EXPECT_EQ(ReadFile(dir() + "/pki/node.key.join"), key);
  ExpectNotEnrolled("unfinished");
}

TEST_F(AgentStart, DoesNotEnrollInADirectoryThatIsInUse) {
  const auto state = NodeState::Open(dir(), "edge", "app");
  SOTTO_ASSERT_OK(state);
  EXPECT_THAT(Start(), HasCode("STATE_IN_USE"));
}

TEST_F(AgentStart, ReadsItsEnrollmentFileAndDetectsDamage) {
  ASSERT_TRUE(std::filesystem::create_directory(dir()));
  std::filesystem::permissions(dir(), std::filesystem::perms::owner_all);
  const std::vector<std::string> contacts = {"127.0.0.1:1", "two\nlines"};
  SOTTO_ASSERT_OK(WriteEnrollment(dir(), {"edge", "app", "0123", "wan", "url", true, contacts}));
  const absl::StatusOr<Enrollment> read = ReadEnrollment(dir());
  SOTTO_ASSERT_OK(read);
  EXPECT_EQ(absl::StrCat(read->cluster, read->name, read->token_id, read->profile, read->store_url),
            "edgeapp0123wanurl");
  EXPECT_TRUE(read->uses_kek);
  EXPECT_EQ(read->contacts, contacts);
  std::ofstream(dir() + "/enrollment", std::ios::app) << "name other\n";
  ExpectNotEnrolled("damaged");
}

TEST_F(AgentStart, TakesNoForeignKeyAfterTheOwnRowWasLost) {
  options_.node.cluster = "k";
  options_.store.url = "sqlite:" + folder_.File("shared.db");
  options_.store.create = true;
  std::filesystem::create_directory(dir());
  std::filesystem::permissions(dir(), std::filesystem::perms::owner_all);
  KeyStartup start{options_, NodeState::Open(dir(), "k", "app").value()};
  // This leaves only the shared row, with a key that the state directory does not list.
  const absl::StatusOr<FirstKeys> first = ReadFirstKeys(start, nullptr);
  SOTTO_ASSERT_OK(first);
  SOTTO_ASSERT_OK(first->database->Transact(SqlMode::kLocked, [](SqlTransaction& transaction) {
    return transaction.Run("DELETE FROM ClusterKeys").status();
  }));
  SOTTO_ASSERT_OK(StateDirectory(dir()).Write(StateFile::kKeyHistory, "own-row\n"));
  for (const bool is_read_only : {true, false}) {
    start.is_read_only = is_read_only;
    EXPECT_THAT(ReadFirstKeys(start, nullptr), HasCode("KEY_ROLLBACK"));
  }
  start.accept_rollback = true;
  SOTTO_EXPECT_OK(ReadFirstKeys(start, nullptr));
}

}  // namespace
}  // namespace sotto
