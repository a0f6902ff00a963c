// A host that joins, the one that lets it in, and all that may come instead of either.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <csignal>
#include <filesystem>
#include <functional>
#include <future>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "cmd/invite/invite.pb.h"
#include "cmd/invite/join_client.h"
#include "cmd/invite/join_server.h"
#include "cmd/invite/name_reuse.h"
#include "cmd/sottod/agent_queries.h"
#include "cmd/sottod/ephemeral_reaper.h"
#include "cmd/sottod/token_revocation.h"
#include "crypto/ca_rotation.h"
#include "crypto/certificate_request.h"
#include "crypto/guest_channel.h"
#include "gossip/base/clock.h"
#include "store/certificates/certificate_keeper.h"
#include "store/certificates/ephemeral_members.h"
#include "store/certificates/evicted_file.h"
#include "store/certificates/issuer.h"
#include "store/certificates/issuer_list.h"
#include "store/file_rules.h"
#include "tests/crypto/free_guest.h"
#include "tests/gossip/node_fixture.h"
#include "tests/support/read_file.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_dir.h"
#include "tests/support/test_pki.h"

namespace sotto {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Not;

constexpr milliseconds kWithin = seconds(30);

std::string NewKey() { return *CreatePrivateKey(SigningKeyKind::kP256); }

// A host on loopback that is the test's own.
class Listener {
 public:
  Listener() : fd_(socket(AF_INET, SOCK_STREAM, 0)) {
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    EXPECT_EQ(bind(fd_, reinterpret_cast<sockaddr*>(&address), sizeof address), 0);
    EXPECT_EQ(listen(fd_, 16), 0);
    socklen_t size = sizeof address;
    EXPECT_EQ(getsockname(fd_, reinterpret_cast<sockaddr*>(&address), &size), 0);
    endpoint_ = *ParseEndpoint(absl::StrCat("127.0.0.1:", ntohs(address.sin_port)));
  }
  ~Listener() { close(fd_); }
  const Endpoint& endpoint() const { return endpoint_; }

  // The next guest, past the preface.
  int Next() const {
    const int fd = accept(fd_, nullptr, nullptr);
    char first = 0;
    EXPECT_EQ(read(fd, &first, 1), 1);
    return fd;
  }
  absl::StatusOr<std::unique_ptr<GuestChannel>> Accept(const PemPair& key) const {
    return GuestChannel::Accept(Next(), key, GuestChannel::Clock::now() + kWithin);
  }

 private:
  const int fd_;
  Endpoint endpoint_;
};

class JoinTest : public NodeTest {
 protected:
  void SetUp() override {
    NodeTest::SetUp();
    std::signal(SIGPIPE, SIG_IGN);
    PutAuthority(authority_);
    JoinServer::Options options;
    options.cluster = kCluster;
    options.state_dir = folder_.path();
    options.gift = [this]() -> absl::StatusOr<ClusterGift> {
      ++gifts_;
      if (gift_) return gift_();
      return Gift();
    };
    options.log = [this](const LogRecord& record) {
      const std::lock_guard lock(mutex_);
      log_.push_back(FormatRecord(record));
    };
    server_ = std::make_unique<JoinServer>(std::move(options));
    NodeOptions node = Options("gw-1");
    node.on_guest = [this](int fd) { server_->Receive(fd); };
    node.certificates =
        std::make_shared<CertificateKeeper>(kCluster, "gw-1", folder_.path(), nullptr);
    node.on_agent_query = [this](const ReceivedQuery& query) { return queries_.Answer(query); };
    queries_.Register(std::string(kRevokeTokensTopic), [this](auto&, const std::string& body) {
      return AnswerTokenRevocation(*node_, *server_, folder_.path(), body, [](auto&) {});
    });
    node_ = Start(std::move(node));
    ASSERT_NE(node_, nullptr);
    server_->Begin(node_.get());
  }
  void TearDown() override {
    queries_.Clear();
    if (server_) server_->Stop();
    node_ = nullptr;
    server_ = nullptr;
  }

  void PutAuthority(const PemPair& authority) {
    const std::string folder = AuthorityFolderIn(folder_.path());
    SOTTO_ASSERT_OK(MakeFolders(folder, 0700));
    SOTTO_ASSERT_OK(AtomicWrite(folder + "/ca.crt", authority.certificate_pem, 0644));
    SOTTO_ASSERT_OK(AtomicWrite(folder + "/ca.key", authority.key_pem, 0600));
  }
  ClusterGift Gift() const { return {"the cluster's key", "the KEK", "local", ""}; }
  InviteToken Invite(const InviteParams& params = {}) {
    auto token = server_->Invite(params);
    SOTTO_EXPECT_OK(token);
    return token.value_or(InviteToken());
  }
  void Evict(const std::string& name) {
    const auto issuer = Issuer::Open(folder_.path());
    SOTTO_ASSERT_OK(issuer);
    SOTTO_ASSERT_OK(node_->MergeRecord(*issuer->Evict({kCluster, CertificateRole::kNode, name},
                                                      AdmittedMs(*issuer->LastIssued(name)))));
    ASSERT_TRUE(Eventually([&] { return ReadEvicted(folder_.path()) == node_->Tls().evicted; }));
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
  // It is written once the answer is on its way.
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

  // A connection to the server alone; the other end is the test's.
  int Knock() {
    std::array<int, 2> ends{};
    EXPECT_EQ(socketpair(AF_UNIX, SOCK_STREAM, 0, ends.data()), 0);
    server_->Receive(ends[0]);
    return ends[1];
  }
  // As AskToJoin does, with what the test wants to say of itself.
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
  std::function<absl::StatusOr<ClusterGift>()> gift_;  // null: Gift()
  std::atomic<int> gifts_{0};
  std::mutex mutex_;
  std::vector<std::string> log_;
  AgentQueries queries_;
  std::unique_ptr<JoinServer> server_;
  std::unique_ptr<Node> node_;
};

TEST_F(JoinTest, AHostIsGivenWhatAMemberNeeds) {
  const InviteToken token = Invite();
  const std::string key = NewKey();
  const auto joined = AskToJoin(token, "gw-2", key, kWithin);
  SOTTO_ASSERT_OK(joined);
  EXPECT_EQ(joined->cluster, kCluster);
  EXPECT_THAT(joined->contacts, ElementsAre(Address(*node_)));
  EXPECT_EQ(ToString(joined->found_at), Address(*node_));
  EXPECT_EQ(ToString(joined->own), "127.0.0.1:0");
  EXPECT_EQ(joined->gift.key, "the cluster's key");
  EXPECT_EQ(joined->gift.kek, "the KEK");
  EXPECT_EQ(joined->gift.profile, "local");
  EXPECT_EQ(joined->gift.store_url, "");
  EXPECT_TRUE(HasAdmitted("gw-2"));
  EXPECT_THAT(Log(), Not(HasSubstr("the cluster's key")));

  NodeOptions options = Options("gw-2");
  options.tls = {joined->authority_pem, joined->certificate_pem, key, ""};
  options.join = joined->contacts;
  const std::unique_ptr<Node> node = Start(std::move(options));
  ASSERT_NE(node, nullptr);
  EXPECT_TRUE(Eventually([&] { return Alive(*node_) == 2 && Alive(*node) == 2; }));
}

TEST_F(JoinTest, ALostAnswerIsGivenAgain) {
  const InviteToken token = Invite();
  const std::string key = NewKey();
  {
    const auto channel = Connect(token);
    SOTTO_ASSERT_OK(channel);
    SOTTO_ASSERT_OK(
        (*channel)->Write(Request(token, "gw-2", key, (*channel)->session()).SerializeAsString()));
  }
  ASSERT_TRUE(HasAdmitted("gw-2"));
  EXPECT_THAT(AskToJoin(token, "gw-3", NewKey(), kWithin), HasCode("TOKEN_USED_UP"));
  EXPECT_THAT(AskToJoin(token, "gw-2", NewKey(), kWithin), HasCode("TOKEN_USED_UP"));
  const auto joined = AskToJoin(token, "gw-2", key, kWithin);
  SOTTO_ASSERT_OK(joined);
  SOTTO_EXPECT_OK(Credentials::FromPem(joined->certificate_pem, key));
}

TEST_F(JoinTest, ARequestIsGoodInItsSessionAlone) {
  const InviteToken token = Invite();
  const auto first = Connect(token);
  const auto second = Connect(token);
  SOTTO_ASSERT_OK(first);
  SOTTO_ASSERT_OK(second);
  const invite::JoinRequest request = Request(token, "gw-2", NewKey(), (*first)->session());
  EXPECT_EQ(Say(**second, request).code(), "REQUEST_INVALID");
  const invite::JoinAnswer answer = Say(**first, request);
  EXPECT_EQ(answer.code(), "");
  EXPECT_EQ(answer.key(), "the cluster's key");
}

TEST_F(JoinTest, AnotherHostIsToldNothing) {
  const Listener listener;
  InviteToken token = Invite();
  const Endpoint host = token.addresses.front();
  token.addresses = {listener.endpoint()};
  // A member's own pair, and that of who invites elsewhere.
  const TlsMaterial member = Certificate("gw-1", authority_);
  const PemPair pairs[] = {{member.cert_pem, member.key_pem}, authority_};
  for (const PemPair& shown : pairs) {
    for (const bool has_another : {false, true}) {
      auto heard = std::async(std::launch::async, [&]() -> absl::Status {
        const auto channel = listener.Accept(shown);
        return channel.ok() ? (*channel)->Read().status() : channel.status();
      });
      if (has_another) token.addresses.push_back(host);
      const auto joined = AskToJoin(token, "gw-2", NewKey(), kWithin);
      EXPECT_THAT(heard.get(), HasCode("GUEST_CUT"));
      if (has_another) {
        EXPECT_THAT(joined.status(), ::testing::AnyOf(IsOk(), HasCode("TOKEN_USED_UP")));
      } else {
        EXPECT_THAT(joined, HasCode("GUEST_WRONG_HOST"));
      }
      token.addresses.resize(1);
    }
  }
  EXPECT_TRUE(HasAdmitted("gw-2"));
}

TEST_F(JoinTest, NobodyThereIsSaidOfEachAddress) {
  const Listener silent;
  InviteToken token = Invite();
  const Endpoint host = token.addresses.front();
  {
    const Listener gone;
    token.addresses = {gone.endpoint(), silent.endpoint()};
  }
  const auto refused = AskToJoin(token, "gw-2", NewKey(), milliseconds(300));
  EXPECT_THAT(refused, HasCode("JOIN_UNREACHABLE"));
  for (const Endpoint& address : token.addresses) {
    EXPECT_THAT(std::string(refused.status().message()), HasSubstr(ToString(address)));
  }
  token.addresses.back() = host;
  SOTTO_EXPECT_OK(AskToJoin(token, "gw-2", NewKey(), kWithin));
}

TEST_F(JoinTest, AWrongClockIsTold) {
  const Listener listener;
  const TestPki long_ago("unit", UnixSeconds() - 2'000 * 86'400);
  InviteToken token = Invite();
  token.host_key = *HostKeyOf(authority_);
  token.addresses = {listener.endpoint()};
  auto served = std::async(std::launch::async, [&] {
    const auto channel = listener.Accept(authority_);
    SOTTO_ASSERT_OK(channel);
    SOTTO_EXPECT_OK((*channel)->Read());
    invite::JoinAnswer answer;
    answer.set_unix_s(long_ago.now());
    answer.set_certificate(long_ago.Issue("gw-2").certificate_pem);
    SOTTO_EXPECT_OK((*channel)->Write(answer.SerializeAsString()));
  });
  const auto joined = AskToJoin(token, "gw-2", NewKey(), kWithin);
  EXPECT_THAT(joined, HasCode("CLOCK_WRONG"));
  EXPECT_THAT(std::string(joined.status().message()), HasSubstr("2000 days ahead"));
  served.get();
}

TEST_F(JoinTest, WhoHasNoTokenHearsNothingOfTheCluster) {
  const InviteToken token = Invite();
  InviteToken guessed = token;
  guessed.secret[0] ^= 1;
  const auto ask = [&] {
    const auto channel = Connect(token);
    SOTTO_EXPECT_OK(channel);
    return Say(**channel, Request(guessed, "gw-1", NewKey(), (*channel)->session()));
  };
  const auto expect_silence = [&](const std::string& heard) {
    for (const std::string& name : {std::string(kCluster), std::string("gw-1"), folder_.path()}) {
      EXPECT_EQ(heard.find(name), std::string::npos) << name;
    }
  };
  const invite::JoinAnswer answer = ask();
  EXPECT_EQ(answer.code(), "TOKEN_UNKNOWN");
  EXPECT_GT(answer.unix_s(), 0);
  expect_silence(answer.SerializeAsString());
  ASSERT_EQ(remove((AuthorityFolderIn(folder_.path()) + "/ca.key").c_str()), 0);
  expect_silence(ask().SerializeAsString());
  FreeGuest guest(Knock());
  ASSERT_TRUE(guest.is_connected());
  EXPECT_GT(guest.HostCertificate().size(), 100u);
  expect_silence(guest.HostCertificate());
  EXPECT_EQ(gifts_, 0);
}

TEST_F(JoinTest, RefusesNamesThatAreNotFree) {
  const std::string authority = AuthorityFolderIn(folder_.path()) + "/ca.crt";
  const InviteToken token = Invite();
  for (const std::string& name : {std::string("gw 2"), std::string(), std::string("../gw-2"),
                                  std::string(129, 'n'), std::string("ca")}) {
    EXPECT_THAT(AskToJoin(token, name, NewKey(), kWithin), HasCode("MEMBER_NAME_INVALID")) << name;
  }
  EXPECT_EQ(ReadFile(authority), authority_.certificate_pem);
  // A living member's, and who is invited by name does not shut it out either.
  EXPECT_THAT(AskToJoin(token, "gw-1", NewKey(), kWithin), HasCode("NAME_TAKEN"));
  EXPECT_THAT(AskToJoin(Invite({.name = "gw-1"}), "gw-1", NewKey(), kWithin),
              HasCode("NAME_TAKEN"));
  SOTTO_EXPECT_OK(AskToJoin(token, "gw-2", NewKey(), kWithin)) << "no refusal has counted";
}

TEST_F(JoinTest, AMemberThatIsGoneGivesItsPlaceToWhoIsInvitedByName) {
  {
    NodeOptions options = Options("gw-2");
    options.join = {Address(*node_)};
    const std::unique_ptr<Node> node = Start(std::move(options));
    ASSERT_TRUE(Eventually([&] { return Alive(*node_) == 2; }));
    SOTTO_EXPECT_OK(node->Leave(seconds(10)));
  }
  ASSERT_TRUE(Eventually([&] { return StateOf(*node_, "gw-2") == MemberState::kLeft; }));
  EXPECT_THAT(AskToJoin(Invite(), "gw-2", NewKey(), kWithin), HasCode("NAME_TAKEN"));
  SOTTO_EXPECT_OK(AskToJoin(Invite({.name = "gw-2"}), "gw-2", NewKey(), kWithin));
}

TEST_F(JoinTest, WithoutAnAuthorityThereIsNoInvitation) {
  const InviteToken token = Invite();
  ASSERT_EQ(remove((AuthorityFolderIn(folder_.path()) + "/ca.key").c_str()), 0);
  EXPECT_THAT(server_->Invite({}), HasCode("NO_ISSUER"));
  EXPECT_THAT(AskToJoin(token, "gw-2", NewKey(), kWithin), HasCode("NO_ISSUER"));
  PutAuthority(authority_);
  SOTTO_EXPECT_OK(AskToJoin(token, "gw-2", NewKey(), kWithin));
}

TEST_F(JoinTest, EachRefusalHasACode) {
  const InviteToken token = Invite();
  gift_ = []() -> absl::StatusOr<ClusterGift> { return absl::UnknownError("who knows"); };
  EXPECT_THAT(AskToJoin(token, "gw-2", NewKey(), kWithin), HasCode("INTERNAL"));
  gift_ = [] {
    return absl::StatusOr<ClusterGift>(
        CodedError(absl::StatusCode::kFailedPrecondition, "KEY_MISSING", "no key"));
  };
  EXPECT_THAT(AskToJoin(token, "gw-2", NewKey(), kWithin), HasCode("KEY_MISSING"));
  gift_ = nullptr;
  SOTTO_EXPECT_OK(AskToJoin(token, "gw-2", NewKey(), kWithin)) << "no refusal has counted";
  const auto channel = Connect(token);
  SOTTO_ASSERT_OK(channel);
  invite::JoinRequest request = Request(token, "gw-2", NewKey(), (*channel)->session());
  request.set_version(2);
  EXPECT_EQ(Say(**channel, request).code(), "JOIN_VERSION");
}

TEST_F(JoinTest, WhoHasACertificateKeepsItsNameWhileAway) {
  const auto issuer = Issuer::Open(folder_.path());
  SOTTO_ASSERT_OK(issuer);
  SOTTO_ASSERT_OK(issuer->Sign({kCluster, CertificateRole::kNode, "gw-9"},
                               *CreateCertificateRequest(NewKey())));
  EXPECT_THAT(AskToJoin(Invite(), "gw-9", NewKey(), kWithin), HasCode("NAME_TAKEN"));
  SOTTO_EXPECT_OK(AskToJoin(Invite({.name = "gw-9"}), "gw-9", NewKey(), kWithin));
}

TEST_F(JoinTest, ACheckUsesNoTokenAndRevealsNoSecret) {
  const InviteToken token = Invite({.name = "gw-2"});
  const auto offer = AskToJoin(token, "gw-2", NewKey(), kWithin, {.check_only = true});
  SOTTO_ASSERT_OK(offer);
  EXPECT_TRUE(offer->is_check);
  EXPECT_TRUE(offer->uses_kek);
  EXPECT_EQ(offer->cluster, kCluster);
  EXPECT_EQ(offer->gift.key + offer->gift.kek + offer->certificate_pem + offer->evicted, "");
  SOTTO_EXPECT_OK(AskToJoin(token, "gw-2", NewKey(), kWithin));
}

TEST_F(JoinTest, AReplacementRevokesTheFormerCertificateBeforeTheAnswer) {
  const InviteToken shared = Invite({.uses = 3});
  const auto former = AskToJoin(shared, "gw-2", NewKey(), kWithin);
  SOTTO_ASSERT_OK(former);
  const InviteToken token = Invite({.name = "gw-2"});
  const std::string key = NewKey();
  for (int repeat = 0; repeat < 2; ++repeat) {
    const auto next = AskToJoin(token, "gw-2", key, kWithin);
    SOTTO_ASSERT_OK(next);
    EXPECT_THAT(Verify(*former), HasCode("CERT_REVOKED"));
    SOTTO_EXPECT_OK(Verify(*next));
  }
  SOTTO_EXPECT_OK(AskToJoin(shared, "gw-3", NewKey(), kWithin));
}

TEST_F(JoinTest, AReplacementThatCannotBeStoredIsRefused) {
  const InviteToken token = Invite({.name = "gw-2"});
  const std::string key = NewKey();
  std::filesystem::create_directory(folder_.File("evicted"));
  EXPECT_THAT(AskToJoin(token, "gw-2", key, kWithin), HasCode("STATE_UNWRITABLE"));
  std::filesystem::remove(folder_.File("evicted"));
  ASSERT_TRUE(Eventually([&] { return !ReadEvicted(folder_.path()).empty(); }));
  const auto joined = AskToJoin(token, "gw-2", key, kWithin);
  SOTTO_ASSERT_OK(joined);
  SOTTO_EXPECT_OK(Verify(*joined));
}

TEST_F(JoinTest, OnlyTheHolderOfItsKeyReplacesALiveMember) {
  NodeOptions options = Options("gw-2");
  const std::string own_key = options.tls.key_pem, other_key = NewKey();
  options.join = {Address(*node_)};
  const std::unique_ptr<Node> node = Start(std::move(options));
  ASSERT_TRUE(Eventually([&] { return Alive(*node_) == 2; }));
  const InviteToken token = Invite({.name = "gw-2"});
  EXPECT_THAT(AskToJoin(token, "gw-2", NewKey(), kWithin, {.previous_key_pem = other_key}),
              HasCode("NAME_TAKEN"));
  EXPECT_THAT(AskToJoin(Invite(), "gw-2", NewKey(), kWithin, {.previous_key_pem = own_key}),
              HasCode("NAME_TAKEN"));
  SOTTO_EXPECT_OK(AskToJoin(token, "gw-2", NewKey(), kWithin, {.previous_key_pem = own_key}));
  EXPECT_TRUE(Eventually([&] { return Alive(*node_) == 1; }));
}

TEST_F(JoinTest, ARevokedKeyCostsNeitherTheTokenNorTheName) {
  const std::string key = NewKey();
  SOTTO_ASSERT_OK(AskToJoin(Invite(), "gw-2", key, kWithin));
  Evict("gw-2");
  const InviteToken token = Invite();
  EXPECT_THAT(AskToJoin(token, "gw-2", key, kWithin), HasCode("CERT_REVOKED"));
  SOTTO_EXPECT_OK(AskToJoin(token, "gw-2", NewKey(), kWithin));
}

TEST_F(JoinTest, TheIssuersReportTheRevokedTokens) {
  const InviteToken token = Invite({.uses = 5});
  for (const char* name : {"gw-2", "gw-3"})
    SOTTO_ASSERT_OK(AskToJoin(token, name, NewKey(), kWithin));
  NodeOptions options = Options("old");
  options.join = {Address(*node_)};
  const std::unique_ptr<Node> old = Start(std::move(options));
  ASSERT_TRUE(Eventually([&] { return Alive(*node_) == 2 && Alive(*old) == 2; }));
  EXPECT_THAT(AskTokenRevocation(*node_, "gw-2", kWithin).pending, ElementsAre("gw-1"));
  Evict("gw-2");
  for (int repeat = 0; repeat < 2; ++repeat) {
    const TokenRevocation result = AskTokenRevocation(*node_, "gw-2", kWithin);
    EXPECT_THAT(result.revoked_on, ElementsAre("gw-1"));
    EXPECT_THAT(result.unsupported, ElementsAre("old"));
    EXPECT_THAT(result.admitted, ElementsAre("gw-3"));
    EXPECT_EQ(result.tokens, 1u);
  }
  SOTTO_ASSERT_OK(AtomicWrite(folder_.File("invitations"), "damaged", 0600));
  EXPECT_EQ(AskTokenRevocation(*node_, "gw-2", kWithin).failed["gw-1"], "INVITATIONS_CORRUPT");
}

TEST_F(JoinTest, ARevocationListThatCameByReloadComesAlong) {
  const auto list = CreateRevocationList(authority_, {"0123456789abcdef"}, UnixSeconds(), 86'400);
  SOTTO_ASSERT_OK(list);
  TlsMaterial tls = Options("gw-1").tls;
  tls.crl_pem = *list;
  SOTTO_ASSERT_OK(node_->ReloadTls(tls));
  const auto joined = AskToJoin(Invite(), "gw-2", NewKey(), kWithin);
  SOTTO_ASSERT_OK(joined);
  EXPECT_EQ(joined->revoked_pem, *list);
}

TEST_F(JoinTest, AnIntermediateAuthorityComesAlong) {
  const TestPki pki("unit");
  OddCertificate odd;
  odd.organization = "root";
  odd.is_ca = true;
  const PemPair root = pki.Make(odd);
  odd.issuer = &root;
  odd.organization = "below";
  const PemPair below = pki.Make(odd);
  PutAuthority(below);
  EXPECT_THAT(server_->Invite({}), HasCode("ISSUER_NOT_TRUSTED"));
  TlsMaterial tls = Options("gw-1").tls;
  tls.ca_pem += root.certificate_pem;
  SOTTO_ASSERT_OK(node_->ReloadTls(tls));
  const auto joined = AskToJoin(Invite(), "gw-2", NewKey(), kWithin);
  SOTTO_ASSERT_OK(joined);
  const auto certificates = Certificate::AllFromPem(joined->certificate_pem);
  SOTTO_ASSERT_OK(certificates);
  ASSERT_EQ(certificates->size(), 2u);
  const auto trust = TrustStore::Create(root.certificate_pem, "", kCluster, 1);
  SOTTO_ASSERT_OK(trust);
  SOTTO_EXPECT_OK((*trust)->Verify(*certificates->front(), *certificates, CertificateRole::kNode,
                                   UnixSeconds()));
}

TEST_F(JoinTest, NoiseEndsAndHoldsNobodyUpForLong) {
  const InviteToken token = Invite();
  std::vector<int> silent;
  for (int i = 0; i < 3; ++i) silent.push_back(Knock());
  const int garbage = Knock();
  const std::string noise(100'000, '\x16');
  static_cast<void>(send(garbage, noise.data(), noise.size(), MSG_NOSIGNAL | MSG_DONTWAIT));
  silent.push_back(garbage);
  for (const std::string& said :
       {std::string("\0\0\1\0half", 8), std::string("\xff\xff\xff\xff", 4),
        std::string("\0\0\0\4junk", 8), std::string("\0", 1)}) {
    FreeGuest guest(Knock());
    ASSERT_TRUE(guest.is_connected());
    guest.Say(said);
    EXPECT_EQ(guest.Hear(), "");
  }
  SOTTO_EXPECT_OK(AskToJoin(token, "gw-2", NewKey(), kWithin));
  for (const int fd : silent) {
    const timeval patience{30, 0};
    setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience);
    std::array<char, 4096> chunk{};
    ssize_t size = 0;
    while ((size = read(fd, chunk.data(), chunk.size())) > 0) {
    }
    EXPECT_TRUE(size == 0 || errno == ECONNRESET) << "it hangs";
    close(fd);
  }
}

TEST_F(JoinTest, MoreThanCanWaitAreTurnedAway) {
  Invite();  // before the first nobody is listened to
  std::vector<int> ends;
  for (int i = 0; i < 40; ++i) ends.push_back(Knock());
  char byte = 0;
  std::array<char, 64> alert{};
  EXPECT_EQ(recv(ends.back(), alert.data(), alert.size(), MSG_DONTWAIT), 7) << "told to retry";
  EXPECT_EQ(recv(ends.back(), &byte, 1, MSG_DONTWAIT), 0) << "closed at once";
  EXPECT_EQ(recv(ends[4], &byte, 1, MSG_DONTWAIT), -1) << "has its turn, or waits for it";
  for (const int fd : ends) close(fd);
}

TEST_F(JoinTest, TheEndWaitsForWhoIsServedAndForNobodyElse) {
  const InviteToken token = Invite({.uses = 20});
  std::promise<void> release;
  gift_ = [&, released = release.get_future().share()] {
    released.wait();
    return absl::StatusOr<ClusterGift>(Gift());
  };
  std::vector<std::future<absl::Status>> guests;
  for (int i = 0; i < 10; ++i) {
    guests.push_back(std::async(std::launch::async, [&, i] {
      return AskToJoin(token, absl::StrCat("gw-", i + 2), NewKey(), kWithin).status();
    }));
  }
  ASSERT_TRUE(Eventually([&] { return gifts_ == 4; }));
  std::atomic<bool> has_stopped{false};
  auto stopped = std::async(std::launch::async, [&] {
    server_->Stop();
    has_stopped = true;
  });
  // Once the end has begun, whoever comes is turned away at once.
  const bool is_closed = Eventually([&] {
    const int fd = Knock();
    pollfd ready{fd, POLLIN, 0};
    const bool is_away = poll(&ready, 1, 500) == 1;
    close(fd);
    return is_away;
  });
  EXPECT_TRUE(is_closed);
  EXPECT_FALSE(has_stopped);
  release.set_value();
  stopped.get();
  EXPECT_EQ(gifts_, 4);
  int joined = 0;
  for (auto& guest : guests) {
    const absl::Status status = guest.get();
    if (status.ok()) {
      ++joined;
    } else {
      EXPECT_THAT(status, HasCode("JOIN_UNREACHABLE"));
    }
  }
  EXPECT_EQ(joined, 4);
  EXPECT_THAT(AskToJoin(token, "gw-2", NewKey(), kWithin), HasCode("JOIN_UNREACHABLE"));
}

TEST_F(JoinTest, HostsThatAreTurnedAwayRetryUntilAllAreIn) {
  const InviteToken token = Invite({.uses = 24});
  std::vector<std::future<absl::Status>> guests;
  for (int i = 0; i < 24; ++i) {
    guests.push_back(std::async(std::launch::async, [&, i] {
      return AskToJoin(token, absl::StrCat("web-", i), NewKey(), kWithin).status();
    }));
  }
  for (auto& guest : guests) SOTTO_EXPECT_OK(guest.get());
}

TEST_F(JoinTest, AnIssuerThatStaysBusyIsReportedAsBusy) {
  const Listener listener;
  InviteToken token = Invite();
  token.addresses = {listener.endpoint()};
  auto served = std::async(std::launch::async, [&] { GuestChannel::TurnAway(listener.Next()); });
  EXPECT_THAT(Connect(token), HasCode("JOIN_BUSY"));
  served.get();
}

class GroupTest : public JoinTest {
 protected:
  // A second issuer, gw-2, which is not connected to the first until Link is called.
  struct Second {
    TempDir folder;
    std::unique_ptr<JoinServer> server;
    std::unique_ptr<Node> node;
    ~Second() {
      if (server) server->Stop();
    }
  };
  void StartSecond(const PemPair& authority, std::optional<MemberState> others = std::nullopt) {
    SOTTO_ASSERT_OK(InstallAuthority(second_.folder.path(), authority));
    second_.server = std::make_unique<JoinServer>(JoinServer::Options{
        kCluster, second_.folder.path(), [this] { return absl::StatusOr<ClusterGift>(Gift()); },
        [](const LogRecord&) {}, nullptr,
        [others](const std::string& name) { return name == "gw-1" ? others : std::nullopt; }});
    NodeOptions options = Options("gw-2");
    options.on_guest = [this](int fd) { second_.server->Receive(fd); };
    options.certificates =
        std::make_shared<CertificateKeeper>(kCluster, "gw-2", second_.folder.path(), nullptr);
    options.tls.evicted = node_->Tls().evicted;
    second_.node = Start(std::move(options));
    ASSERT_NE(second_.node, nullptr);
    second_.server->Begin(second_.node.get());
  }
  void Link() {
    SOTTO_ASSERT_OK(second_.node->Join({Address(*node_)}, kWithin));
    ASSERT_TRUE(Eventually([&] { return Alive(*node_) >= 2 && Alive(*second_.node) >= 2; }));
  }
  InviteToken AtSecond(InviteToken token) const {
    token.addresses = second_.node->View()->advertised;
    return token;
  }
  void ListAsIssuer(const std::string& name, int64_t admitted_ms) {
    const auto ca = *Credentials::FromPem(authority_.certificate_pem, authority_.key_pem);
    const IssuerEntry entry{name, admitted_ms, CaKeyId(*ca->certificate())};
    SOTTO_ASSERT_OK(node_->MergeRecord(
        *SignRecordEntry(*ca, kCluster, EntryFor(entry, node_->Trust()->record()))));
  }

  struct Host {
    Joined joined;
    std::string key = NewKey();
    std::unique_ptr<Node> node;
    CertificateRef certificate() const {
      return *sotto::Certificate::FromPem(joined.certificate_pem);
    }
  };
  Host Launch(const InviteToken& token, const std::string& name) {
    Host host;
    auto joined = AskToJoin(token, name, host.key, kWithin);
    SOTTO_EXPECT_OK(joined);
    if (!joined.ok()) return host;
    host.joined = *std::move(joined);
    NodeOptions options = Options(name);
    options.tls = {host.joined.authority_pem, host.joined.certificate_pem, host.key, ""};
    options.tls.evicted = host.joined.evicted;
    options.join = host.joined.contacts;
    host.node = Start(std::move(options));
    EXPECT_TRUE(Becomes(*node_, name, MemberState::kAlive));
    return host;
  }
  bool Becomes(const Node& observer, const std::string& name, MemberState state) {
    return Eventually([&] {
      const auto view = observer.View();
      return std::ranges::any_of(view->members, [&](const MemberInfo& member) {
        return member.name == name && member.state == state;
      });
    });
  }
  void Leave(Host* host, const std::string& name) {
    ASSERT_NE(host->node, nullptr);
    SOTTO_EXPECT_OK(host->node->Leave(kWithin));
    EXPECT_TRUE(Becomes(*node_, name, MemberState::kLeft));
    host->node = nullptr;
  }
  static absl::Status Ask(const InviteToken& token, const std::string& name) {
    return AskToJoin(token, name, NewKey(), kWithin).status();
  }

  Second second_;
};

TEST_F(GroupTest, ATokenReusesItsOwnNameOnceTheHostHasLeft) {
  const InviteToken tokens[] = {Invite({.uses = 10}), Invite({.group = "web"})};
  const InviteToken others[] = {Invite({.uses = 10}), Invite({.group = "db"})};
  for (const InviteToken& token : tokens) {
    const std::string name = token.is_for_group ? "web-1" : "ip-5";
    Host host = Launch(token, name);
    for (int round = 0; round < 2; ++round) {
      EXPECT_THAT(Ask(token, name), HasCode("NAME_TAKEN")) << "it is alive";
      Leave(&host, name);
      for (const InviteToken& other : others) EXPECT_THAT(Ask(other, name), HasCode("NAME_TAKEN"));
      const Joined former = host.joined;
      host = Launch(token, name);
      EXPECT_THAT(Verify(former), HasCode("CERT_REVOKED"));
      SOTTO_EXPECT_OK(Verify(host.joined));
    }
  }
  EXPECT_EQ(node_->Trust()->evictions().size(), 0u);
  EXPECT_FALSE(std::filesystem::exists(AuthorityFolderIn(folder_.path()) + "/former"));
}

TEST_F(GroupTest, ADeadHostKeepsItsNameUntilItIsForgotten) {
  Launch(Invite({.group = "web"}), "web-1");
  ASSERT_TRUE(Becomes(*node_, "web-1", MemberState::kDead));
  const InviteToken next = Invite({.group = "web"});
  EXPECT_THAT(Ask(next, "web-1"), HasCode("NAME_TAKEN"));
  SOTTO_ASSERT_OK(node_->Forget("web-1"));
  ASSERT_TRUE(Becomes(*node_, "web-1", MemberState::kForgotten));
  const std::string key = NewKey();
  const auto joined = AskToJoin(next, "web-1", key, kWithin);
  SOTTO_ASSERT_OK(joined);
  EXPECT_THAT(Ask(next, "web-1"), HasCode("NAME_TAKEN")) << "the new host has not started yet";
  const auto repeated = AskToJoin(next, "web-1", key, kWithin);
  SOTTO_ASSERT_OK(repeated);
  EXPECT_EQ(repeated->certificate_pem, joined->certificate_pem);
}

TEST_F(GroupTest, AnEphemeralHostWithoutItsPermanentMembersIsInTheMinority) {
  const Host host = Launch(Invite({.group = "web", .ephemeral_s = 600}), "web-1");
  ASSERT_NE(host.node, nullptr);
  ASSERT_TRUE(Becomes(*host.node, "gw-1", MemberState::kAlive));
  queries_.Clear();
  server_->Stop();
  node_ = nullptr;
  // One of two permanent members would not be a minority.
  EXPECT_TRUE(Eventually([&] { return host.node->View()->standing.minority; }, kWithin));
}

TEST_F(GroupTest, AHostWithAnUnknownPreviousKeyCostsNoEviction) {
  JoinOptions options;
  options.previous_key_pem = NewKey();
  SOTTO_ASSERT_OK(AskToJoin(Invite({.group = "web"}), "web-1", NewKey(), kWithin, options));
  EXPECT_EQ(node_->Trust()->evictions().size(), 0u);
}

TEST_F(GroupTest, ReuseBesideAnEarlierReleaseLeavesHalfOfTheEvictions) {
  NodeOptions options = Options("gw-old");
  options.software = "?";  // invalid, so the node announces no version
  options.join = {Address(*node_)};
  std::unique_ptr<Node> earlier = Start(std::move(options));
  ASSERT_TRUE(Becomes(*node_, "gw-old", MemberState::kAlive));
  const InviteToken token = Invite({.group = "web"});
  for (const char* name : {"web-1", "web-2"}) {
    Host host = Launch(token, name);
    Leave(&host, name);
  }
  earlier = nullptr;
  SOTTO_ASSERT_OK(Ask(token, "web-1"));
  EXPECT_EQ(node_->Trust()->evictions().size(), 1u);

  const auto ca = *Credentials::FromPem(authority_.certificate_pem, authority_.key_pem);
  std::string lines;
  for (size_t i = 1; i < Evictions::kMax / 2; ++i) {
    lines += *SignEviction(*ca, kCluster, absl::StrCat("gone-", i), 1);
  }
  SOTTO_ASSERT_OK(node_->MergeRecord(lines));
  EXPECT_THAT(Ask(token, "web-2"), HasCode("EVICTIONS_FULL"));
  EXPECT_EQ(node_->Trust()->evictions().size(), Evictions::kMax / 2);
}

TEST_F(GroupTest, WithoutGroupTokensLiveMembersAreReportedAsPermanent) {
  const Host host = Launch(Invite(), "web-1");
  EXPECT_EQ(EphemeralDelays(*node_), (std::map<std::string, int64_t>{{"gw-1", 0}, {"web-1", 0}}));
}

TEST_F(GroupTest, TheNameOfAnIssuerIsNeverReused) {
  const InviteToken token = Invite({.group = "web", .ephemeral_s = 60});
  Host host = Launch(token, "web-1");
  EXPECT_EQ(EphemeralDelays(*node_)["web-1"], 60);
  ListAsIssuer("web-1", AdmittedMs(*host.certificate()));
  ListAsIssuer("gw-7", 1);
  EXPECT_EQ(EphemeralDelays(*node_)["web-1"], 0);
  Leave(&host, "web-1");
  for (const char* name : {"web-1", "gw-7"}) EXPECT_THAT(Ask(token, name), HasCode("NAME_TAKEN"));
}

TEST_F(GroupTest, AnyIssuerAdmitsReusesAndRevokes) {
  const InviteToken token = Invite({.valid_s = 3'650 * 86'400LL, .group = "web"});
  const InviteToken kept = Invite({.group = "web"});
  StartSecond(authority_);
  Link();
  Host host = Launch(token, "web-1");
  ASSERT_TRUE(Becomes(*second_.node, "web-1", MemberState::kAlive));
  Leave(&host, "web-1");
  ASSERT_TRUE(Becomes(*second_.node, "web-1", MemberState::kLeft));
  Launch(AtSecond(token), "web-1");
  EXPECT_TRUE(Eventually([&] { return ErrorCode(Verify(host.joined)) == "CERT_REVOKED"; }));

  EXPECT_THAT(second_.server->RevokeToken("0123456789abcdef"), HasCode("TOKEN_UNKNOWN"));
  SOTTO_ASSERT_OK(second_.server->RevokeToken(TokenIdOf(token)));
  ASSERT_TRUE(Eventually([&] {
    return node_->Trust()->record().Digest() == second_.node->Trust()->record().Digest();
  }));
  EXPECT_THAT(Ask(token, "web-2"), HasCode("TOKEN_ENDED"));
  SOTTO_EXPECT_OK(Ask(kept, "web-2"));
  const auto listed = server_->ListTokens();
  SOTTO_ASSERT_OK(listed);
  std::map<std::string, std::string> states;
  for (const TokenInfo& one : *listed) states[one.id] = one.state + " " + one.created_by;
  EXPECT_EQ(states, (std::map<std::string, std::string>{{TokenIdOf(token), "revoked gw-1"},
                                                        {TokenIdOf(kept), "valid gw-1"}}));
}

TEST_F(GroupTest, AnEvictionRevokesTheTokenForEveryIssuer) {
  const InviteToken token = Invite({.group = "web"});
  SOTTO_ASSERT_OK(Ask(token, "web-1"));
  Evict("web-1");
  EXPECT_THAT(Ask(token, "web-2"), HasCode("TOKEN_ENDED"));
  std::filesystem::remove(folder_.path() + "/invitations");
  const auto listed = server_->ListTokens();
  SOTTO_ASSERT_OK(listed);
  ASSERT_EQ(listed->size(), 1u);
  EXPECT_EQ(listed->front().state, "revoked") << "the record says so";
}

TEST_F(GroupTest, ATokenOutlivesTheCaThatItWasCreatedUnder) {
  const InviteToken token = Invite({.group = "web"});
  const auto old_ca = *Credentials::FromPem(authority_.certificate_pem, authority_.key_pem);
  const PemPair next = *CreateSuccessor(*node_->Trust(), UnixSeconds());
  SOTTO_ASSERT_OK(node_->MergeRecord(*SignSuccession(
      *old_ca, *node_->Trust(), **sotto::Certificate::FromPem(next.certificate_pem))));
  PutAuthority(next);
  SOTTO_ASSERT_OK(server_->Reconcile());
  StartSecond(next);
  SOTTO_EXPECT_OK(Ask(AtSecond(token), "web-1"));
}

TEST_F(GroupTest, ARestartedIssuerWaitsForAMemberBeforeItAcceptsOlderTokens) {
  const InviteToken token = Invite({.group = "web"});
  const int64_t created_ms = UnixMillis();
  ListAsIssuer("gw-1", 0);
  ASSERT_TRUE(Eventually([&] { return UnixMillis() > created_ms; }));
  StartSecond(authority_, MemberState::kDead);
  EXPECT_THAT(Ask(AtSecond(token), "web-1"), HasCode("ISSUER_NOT_SYNCED"));
  SOTTO_EXPECT_OK(Ask(*second_.server->Invite({.group = "web"}), "web-2"));
  Link();
  SOTTO_EXPECT_OK(Ask(AtSecond(token), "web-1"));
}

TEST_F(GroupTest, ATokenNamesADnsNameAndSkipsHostsThatDoNotKnowIt) {
  StartSecond(authority_);
  const std::string name = absl::StrCat("localhost:", node_->View()->advertised.front().port);
  const InviteToken token = Invite({.group = "web", .addresses = {Address(*second_.node), name}});
  EXPECT_THAT(token.dns_names, ElementsAre(name));
  EXPECT_THAT(ParseToken(ToString(token)), IsOkAndHolds(token));
  SOTTO_EXPECT_OK(Ask(token, "web-1"));
  InviteToken guessed = token;
  guessed.secret[0] ^= 1;
  EXPECT_THAT(AskToJoin(guessed, "web-2", NewKey(), milliseconds(300)),
              HasCode("JOIN_UNREACHABLE"));
}

TEST_F(GroupTest, RefusesInvalidParameters) {
  for (const InviteParams& params :
       {InviteParams{.group = "a b"}, InviteParams{.name = "gw-2", .group = "web"},
        InviteParams{.valid_s = INT64_MAX, .group = "web"}, InviteParams{.ephemeral_s = 60},
        InviteParams{.group = "web", .ephemeral_s = 86'401}, InviteParams{.addresses = {"a b:1"}},
        InviteParams{.addresses = {"0.0.0.0:1"}},
        InviteParams{.addresses = {"a:1", "b:1", "c:1", "d:1"}}}) {
    EXPECT_THAT(server_->Invite(params), HasCode("INVITATION_INVALID"));
  }
  SOTTO_EXPECT_OK(server_->Invite(
      {.group = std::string(40, 'g'), .addresses = {std::string(249, 'a') + ":65535"}}));
}

TEST_F(GroupTest, TheEphemeralMarkSurvivesARenewal) {
  const InviteToken token = Invite({.group = "web", .ephemeral_s = 600});
  const Host host = Launch(token, "web-1");
  const GroupMark mark{"web", TokenIdOf(token), 600};
  EXPECT_EQ(GroupMarkOf(*host.certificate()), mark);
  EXPECT_TRUE(Eventually([&] { return EphemeralDelays(*host.node)["web-1"] == 600; }));
  const auto renewed = Issuer::Open(folder_.path())
                           ->Renew({kCluster, CertificateRole::kNode, "web-1"}, *host.certificate(),
                                   *CreateCertificateRequest(NewKey()));
  SOTTO_ASSERT_OK(renewed);
  EXPECT_EQ(GroupMarkOf(**renewed), mark);
}

TEST_F(GroupTest, ANameThatNeverStartedIsFreeAfterTenMinutes) {
  NameFacts facts;
  facts.applicant = {"web-1", KeyHashOf("new")};
  facts.grant.former = Invitations::Guest{"web-1", KeyHashOf("old"), 1'000};
  facts.now_unix_ms = 600'000;
  EXPECT_THAT(PlanNameReuse(facts, {}), HasCode("NAME_TAKEN"));
  facts.now_unix_ms = 601'000;
  EXPECT_EQ(PlanNameReuse(facts, {}).value_or(NameReuse()).revoke_until_ms, 601'000);
  facts.is_awaited = true;
  EXPECT_THAT(PlanNameReuse(facts, {}), HasCode("NAME_TAKEN"));
}

TEST_F(GroupTest, AnIssuerRemembersABoundedNumberOfHosts) {
  const TempDir folder;
  Invitations book(folder.path());
  invite::GroupToken token;
  token.set_secret_hash(KeyHashOf("secret"));
  token.set_group("web");
  token.set_ends_unix_s(100);
  std::vector<Invitations::GroupHost> hosts;
  for (size_t i = 0; i < Invitations::kGroupHostsMax + 2; ++i) {
    hosts.push_back({TokenIdOfHash(token.secret_hash()),
                     {absl::StrCat("web-", i), "key", static_cast<int64_t>(i) + 1}});
  }
  const auto copy = [&] {
    return book.CopyGroupTokens(
        {token}, [](const auto&) { return "key"; }, hosts, 1);
  };
  EXPECT_THAT(copy(), IsOkAndHolds(IsEmpty())) << "all are members";
  hosts.resize(1);
  EXPECT_THAT(copy(), IsOkAndHolds(ElementsAre("web-1", "web-2")));
}

TEST(DueToForget, OnlyPermanentMembersForgetAndOnlyEphemeralOnes) {
  const std::map<std::string, int64_t> delays = {{"a", 60}, {"d", 60}, {"e", 60}, {"f", 60}};
  const auto due = [&](const std::string& self, int64_t after_s) {
    NodeView view;
    for (const char* name : {"a", "b", "c", "d", "e", "f", "g"}) {
      MemberInfo& member = view.members.emplace_back();
      member.name = name;
      member.is_self = name == self;
    }
    view.members[3].state = view.members[6].state = MemberState::kDead;
    view.members[4].state = MemberState::kLeft;
    view.members[5].state = MemberState::kSuspect;
    return DueToForget(view, delays, Instant() + Duration::Seconds(after_s));
  };
  EXPECT_THAT(due("b", 59), IsEmpty());
  EXPECT_THAT(due("b", 60), ElementsAre("d", "e"));
  EXPECT_THAT(due("c", 60), IsEmpty());
  EXPECT_THAT(due("c", 90), ElementsAre("d", "e"));
  EXPECT_THAT(due("a", 9'000), IsEmpty());
}

}  // namespace
}  // namespace sotto
