// An issuer named gw-1 with a running node and a join server.
#ifndef SOTTO_TESTS_GOSSIP_AGENT_ENROLL_JOIN_FIXTURE_H_
#define SOTTO_TESTS_GOSSIP_AGENT_ENROLL_JOIN_FIXTURE_H_

#include <gtest/gtest.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include <array>
#include <atomic>
#include <csignal>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "crypto/pki/certificate_request.h"
#include "crypto/pki/guest_channel.h"
#include "gossip/agent/agent_queries.h"
#include "gossip/agent/certs/certificate_keeper.h"
#include "gossip/agent/certs/evicted_file.h"
#include "gossip/agent/certs/issuer.h"
#include "gossip/agent/enroll/admissions.h"
#include "gossip/agent/enroll/invite.pb.h"
#include "gossip/agent/enroll/join_client.h"
#include "gossip/agent/enroll/join_server.h"
#include "gossip/agent/eviction/token_revocation.h"
#include "gossip/base/clock.h"
#include "store/files/file_rules.h"
#include "tests/gossip/node_fixture.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_dir.h"

namespace sotto {

inline constexpr milliseconds kWithin = seconds(30);

inline std::string NewKey() { return *CreatePrivateKey(SigningKeyKind::kP256); }

// The parts of an agent that admit hosts.
struct IssuerParts {
  IssuerParts(const Admissions::Options& options, const LogSink& log)
      : env(nullptr, log),
        tokens(&env, options.state_dir, nullptr),
        admissions(&env, &tokens, options),
        server(&admissions, log) {}
  void Begin(Node* node) {
    env.SetNode(node);
    server.Begin();
  }

  NodeEnv env;
  TokenDesk tokens;
  Admissions admissions;
  JoinServer server;
};

class JoinTest : public NodeTest {
 protected:
  void SetUp() override {
    NodeTest::SetUp();
    std::signal(SIGPIPE, SIG_IGN);
    PutAuthority(authority_);
    Admissions::Options options;
    options.cluster = kCluster;
    options.state_dir = folder_.path();
    options.bundle = [this]() -> absl::StatusOr<JoinBundle> {
      ++bundles_;
      if (bundle_) return bundle_();
      return Bundle();
    };
    const LogSink log = [this](const LogRecord& record) {
      const std::lock_guard lock(mutex_);
      log_.push_back(FormatRecord(record));
    };
    issuer_ = std::make_unique<IssuerParts>(options, log);
    NodeOptions node = Options("gw-1");
    node.on_guest = [this](int fd) { issuer_->server.Receive(fd); };
    node.certificates =
        std::make_shared<CertificateKeeper>(kCluster, "gw-1", folder_.path(), nullptr);
    node.on_agent_query = [this](const ReceivedQuery& query) { return queries_.Answer(query); };
    queries_.Register(std::string(kRevokeTokensTopic), [this](auto&, const std::string& body) {
      return AnswerTokenRevocation(issuer_->env, issuer_->tokens, body);
    });
    node_ = Start(std::move(node));
    ASSERT_NE(node_, nullptr);
    issuer_->Begin(node_.get());
  }
  void TearDown() override {
    queries_.Clear();
    if (issuer_) issuer_->server.Stop();
    node_ = nullptr;
    issuer_ = nullptr;
  }

  void PutAuthority(const PemPair& authority) {
    const std::string folder = AuthorityFolderIn(folder_.path());
    SOTTO_ASSERT_OK(MakeFolders(folder, 0700));
    SOTTO_ASSERT_OK(AtomicWrite(folder + "/ca.crt", authority.certificate_pem, 0644));
    SOTTO_ASSERT_OK(AtomicWrite(folder + "/ca.key", authority.key_pem, 0600));
  }
  JoinBundle Bundle() const { return {"the cluster's key", "the KEK", "local", ""}; }
  InviteToken Invite(const InviteParams& params = {}) {
    auto token = issuer_->tokens.Create(params);
    SOTTO_EXPECT_OK(token);
    return token.value_or(InviteToken());
  }
  void Evict(const std::string& name) {
    const auto issuer = Issuer::Open(folder_.path());
    SOTTO_ASSERT_OK(issuer);
    SOTTO_ASSERT_OK(node_->MergeRecord(*issuer->Evict({kCluster, CertificateRole::kNode, name},
                                                      AdmittedMs(*issuer->LastIssued(name)))));
    ASSERT_TRUE(Eventually([&] {
      const std::string stored = ReadEvicted(folder_.path());
      return stored.substr(0, stored.find("kept-evictions:")) == node_->Tls().evicted;
    }));
  }
  // By the record on the issuer's disk.
  absl::Status Verify(const Joined& joined) const {
    const auto trust = TrustStore::Create(joined.authority_pem, "", kCluster, 1, nullptr,
                                          ReadEvicted(folder_.path()));
    return (*trust)
        ->Verify(**sotto::Certificate::FromPem(joined.certificate_pem), {}, CertificateRole::kNode,
                 UnixSeconds())
        .status();
  }
  // Waits for the log line, which is written after the response is sent.
  bool HasAdmitted(const std::string& name) {
    return Eventually(
        [&] { return Log().find("host_admitted member=" + name) != std::string::npos; });
  }
  std::string Log() {
    const std::lock_guard lock(mutex_);
    std::string all;
    for (const std::string& line : log_) absl::StrAppend(&all, line, "\n");
    return all;
  }

  // Connects directly to the join server through a socket pair, and returns the test's end.
  int Knock() {
    std::array<int, 2> ends{};
    EXPECT_EQ(socketpair(AF_UNIX, SOCK_STREAM, 0, ends.data()), 0);
    issuer_->server.Receive(ends[0]);
    return ends[1];
  }
  // Connects as AskToJoin does, but lets the test write the request.
  absl::StatusOr<std::unique_ptr<GuestChannel>> Connect(const InviteToken& token) {
    const int fd = socket(AF_INET, SOCK_STREAM, 0);
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    address.sin_port = htons(token.addresses.front().port);
    EXPECT_EQ(connect(fd, reinterpret_cast<sockaddr*>(&address), sizeof address), 0);
    return GuestChannel::Connect(fd, token.host_key, GuestChannel::Clock::now() + kWithin);
  }
  static invite::JoinRequest Request(const InviteToken& token, const std::string& name,
                                     const std::string& key, const std::string& session) {
    invite::JoinRequest request;
    request.set_version(1);
    request.set_takes_withheld_key(true);
    request.set_secret(std::string(token.secret.begin(), token.secret.end()));
    request.set_name(name);
    request.set_certificate_request(*CreateCertificateRequest(key, session));
    return request;
  }
  static invite::JoinAnswer Say(GuestChannel& channel, const invite::JoinRequest& request) {
    SOTTO_EXPECT_OK(channel.Write(request.SerializeAsString()));
    const auto bytes = channel.Read(size_t{1} << 20);
    SOTTO_EXPECT_OK(bytes);
    invite::JoinAnswer answer;
    EXPECT_TRUE(bytes.ok() && answer.ParseFromString(*bytes));
    return answer;
  }

  const TempDir folder_;
  std::function<absl::StatusOr<JoinBundle>()> bundle_;  // null: Bundle()
  std::atomic<int> bundles_{0};
  std::mutex mutex_;
  std::vector<std::string> log_;
  AgentQueries queries_;
  std::unique_ptr<IssuerParts> issuer_;
  std::unique_ptr<Node> node_;
};

}  // namespace sotto

#endif  // SOTTO_TESTS_GOSSIP_AGENT_ENROLL_JOIN_FIXTURE_H_
