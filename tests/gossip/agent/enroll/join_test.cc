// Tests a joining host and the issuer that admits it, and invalid peers in place of either.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <chrono>
#include <filesystem>
#include <future>
#include <list>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "crypto/pki/certificate_request.h"
#include "crypto/pki/guest_channel.h"
#include "gossip/agent/certs/evicted_file.h"
#include "gossip/agent/certs/issuer.h"
#include "gossip/agent/enroll/invite.pb.h"
#include "gossip/agent/enroll/join_client.h"
#include "gossip/agent/enroll/join_server.h"
#include "gossip/agent/eviction/token_revocation.h"
#include "gossip/base/clock.h"
#include "gossip/base/error_details.h"
#include "store/files/file_rules.h"
#include "tests/crypto/free_guest.h"
#include "tests/gossip/agent/enroll/join_fixture.h"
#include "tests/support/read_file.h"
#include "tests/support/status_matchers.h"
#include "tests/support/test_pki.h"

namespace sotto {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::Not;

// A loopback listener that the test controls.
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

  // Accepts the next guest and reads its preface.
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

TEST_F(JoinTest, AJoiningHostReceivesAllThatAMemberNeeds) {
  const InviteToken token = Invite();
  const std::string key = NewKey();
  const auto joined = AskToJoin(token, "gw-2", key, kWithin);
  SOTTO_ASSERT_OK(joined);
  EXPECT_EQ(joined->cluster, kCluster);
  EXPECT_THAT(joined->contacts, ElementsAre(Address(*node_)));
  EXPECT_EQ(ToString(joined->found_at), Address(*node_));
  EXPECT_EQ(ToString(joined->own), "127.0.0.1:0");
  EXPECT_EQ(joined->bundle.key, "the cluster's key");
  EXPECT_EQ(joined->bundle.kek, "the KEK");
  EXPECT_EQ(joined->bundle.profile, "local");
  EXPECT_EQ(joined->bundle.store_url, "");
  EXPECT_TRUE(HasAdmitted("gw-2"));
  EXPECT_THAT(Log(), Not(HasSubstr("the cluster's key")));

  NodeOptions options = Options("gw-2");
  options.tls = {joined->authority_pem, joined->certificate_pem, key, ""};
  options.join = joined->contacts;
  const std::unique_ptr<Node> node = Start(std::move(options));
  ASSERT_NE(node, nullptr);
  EXPECT_TRUE(Eventually([&] { return Alive(*node_) == 2 && Alive(*node) == 2; }));
}

TEST_F(JoinTest, AHostCanRetryAfterALostReply) {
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

TEST_F(JoinTest, ARequestIsValidOnlyInItsSession) {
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

TEST_F(JoinTest, AHostWithTheWrongKeyReceivesNoRequest) {
  const Listener listener;
  InviteToken token = Invite();
  const Endpoint host = token.addresses.front();
  token.addresses = {listener.endpoint()};
  // The listener presents a member's own key pair, then that of an issuer elsewhere.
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

TEST_F(JoinTest, AHostThatDialsItselfNamesTheSetting) {
  InviteToken token = Invite();
  token.addresses = {Listener().endpoint()};
  const absl::Status refused = AskToJoin(token, "gw-2", NewKey(), milliseconds(300)).status();
  EXPECT_THAT(refused, HasCode("JOIN_UNREACHABLE"));
  EXPECT_THAT(std::string(refused.message()), HasSubstr("this host's own address"));
  EXPECT_THAT(std::string(refused.message()), HasSubstr("gossip.bind"));
  EXPECT_TRUE(HasOwnAdvice(refused)) << "the usual advice is about the firewall";
}

TEST_F(JoinTest, TheErrorListsEveryUnreachableAddress) {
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

TEST_F(JoinTest, AnIssuerOfAnUnsupportedReleaseIsRefused) {
  const Listener listener;
  InviteToken token = Invite();
  token.host_key = *HostKeyOf(authority_);
  token.addresses = {listener.endpoint()};
  auto served = std::async(std::launch::async, [&] {
    const auto channel = listener.Accept(authority_);
    SOTTO_ASSERT_OK(channel);
    SOTTO_EXPECT_OK((*channel)->Read());
    invite::JoinAnswer answer;
    answer.set_unix_s(UnixSeconds());
    answer.set_is_check(true);
    SOTTO_EXPECT_OK((*channel)->Write(answer.SerializeAsString()));
  });
  EXPECT_THAT(AskToJoin(token, "gw-2", NewKey(), kWithin), HasCode("JOIN_VERSION"));
  served.get();
}

TEST_F(JoinTest, AWrongClockIsReported) {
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
    answer.set_keeps_limits(true);
    answer.set_unix_s(long_ago.now());
    answer.set_certificate(long_ago.Issue("gw-2").certificate_pem);
    SOTTO_EXPECT_OK((*channel)->Write(answer.SerializeAsString()));
  });
  const auto joined = AskToJoin(token, "gw-2", NewKey(), kWithin);
  EXPECT_THAT(joined, HasCode("CLOCK_WRONG"));
  EXPECT_THAT(std::string(joined.status().message()), HasSubstr("2000 days ahead"));
  served.get();
}

TEST_F(JoinTest, AHostWithoutATokenLearnsNothingAboutTheCluster) {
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
  EXPECT_EQ(bundles_, 0);
}

TEST_F(JoinTest, RefusesInvalidAndTakenNames) {
  const std::string authority = AuthorityFolderIn(folder_.path()) + "/ca.crt";
  const InviteToken token = Invite();
  for (const std::string& name : {std::string("gw 2"), std::string(), std::string("../gw-2"),
                                  std::string(129, 'n'), std::string("ca")}) {
    EXPECT_THAT(AskToJoin(token, name, NewKey(), kWithin), HasCode("MEMBER_NAME_INVALID")) << name;
  }
  EXPECT_EQ(ReadFile(authority), authority_.certificate_pem);
  // A live member's name is taken, even for a token that was issued for that name.
  EXPECT_THAT(AskToJoin(token, "gw-1", NewKey(), kWithin), HasCode("NAME_TAKEN"));
  EXPECT_THAT(AskToJoin(Invite({.name = "gw-1"}), "gw-1", NewKey(), kWithin),
              HasCode("NAME_TAKEN"));
  SOTTO_EXPECT_OK(AskToJoin(token, "gw-2", NewKey(), kWithin)) << "no refusal has counted";
}

TEST_F(JoinTest, ANamedTokenReplacesAMemberThatHasLeft) {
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

TEST_F(JoinTest, InvitingAndJoiningRequireTheCaKey) {
  const InviteToken token = Invite();
  ASSERT_EQ(remove((AuthorityFolderIn(folder_.path()) + "/ca.key").c_str()), 0);
  EXPECT_THAT(issuer_->tokens.Create({}), HasCode("NO_ISSUER"));
  EXPECT_THAT(AskToJoin(token, "gw-2", NewKey(), kWithin), HasCode("NO_ISSUER"));
  PutAuthority(authority_);
  SOTTO_EXPECT_OK(AskToJoin(token, "gw-2", NewKey(), kWithin));
}

// The status code decides between the exit codes 75 and 7.
TEST_F(JoinTest, OnlyADatabaseProblemMakesTheRefusalTemporary) {
  const InviteToken token = Invite();
  for (const auto code : {absl::StatusCode::kUnavailable, absl::StatusCode::kPermissionDenied}) {
    bundle_ = [code]() -> absl::StatusOr<JoinBundle> {
      return CodedError(code, "ISSUER_NOT_SYNCED", "not now");
    };
    const absl::Status status = AskToJoin(token, "gw-2", NewKey(), kWithin).status();
    EXPECT_THAT(status, HasCode("ISSUER_NOT_SYNCED"));
    EXPECT_EQ(status.code(), code);
  }
}

TEST_F(JoinTest, EachRefusalHasACode) {
  const InviteToken token = Invite();
  bundle_ = []() -> absl::StatusOr<JoinBundle> { return absl::UnknownError("who knows"); };
  EXPECT_THAT(AskToJoin(token, "gw-2", NewKey(), kWithin), HasCode("INTERNAL"));
  bundle_ = [] {
    return absl::StatusOr<JoinBundle>(
        CodedError(absl::StatusCode::kFailedPrecondition, "KEY_MISSING", "no key"));
  };
  EXPECT_THAT(AskToJoin(token, "gw-2", NewKey(), kWithin), HasCode("KEY_MISSING"));
  bundle_ = nullptr;
  SOTTO_EXPECT_OK(AskToJoin(token, "gw-2", NewKey(), kWithin)) << "no refusal has counted";
  const auto channel = Connect(token);
  SOTTO_ASSERT_OK(channel);
  invite::JoinRequest request = Request(token, "gw-2", NewKey(), (*channel)->session());
  request.set_version(2);
  EXPECT_EQ(Say(**channel, request).code(), "JOIN_VERSION");
}

TEST_F(JoinTest, AHostOfAnUnsupportedReleaseIsRefusedAndKeepsTheToken) {
  const InviteToken token = Invite();
  const auto channel = Connect(token);
  SOTTO_ASSERT_OK(channel);
  invite::JoinRequest request = Request(token, "gw-2", NewKey(), (*channel)->session());
  request.clear_takes_withheld_key();
  EXPECT_EQ(Say(**channel, request).code(), "JOIN_VERSION");
  SOTTO_EXPECT_OK(AskToJoin(token, "gw-2", NewKey(), kWithin));
}

TEST_F(JoinTest, AnIssuerThatInvitesItselfIsToldHowToRejoin) {
  const auto advice = ::testing::HasSubstr("`sotto issuer add --recovery FILE` on another member");
  const auto refusal = [&](const InviteToken& token) {
    return std::string(AskToJoin(token, "gw-1", NewKey(), kWithin).status().message());
  };
  EXPECT_THAT(refusal(Invite({.name = "gw-1"})), advice);
  EXPECT_THAT(refusal(Invite()), ::testing::Not(advice)) << "a new host only needs another name";
}

TEST_F(JoinTest, AnOfflineHostWithACertificateKeepsItsName) {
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
  EXPECT_EQ(offer->bundle.key + offer->bundle.kek + offer->certificate_pem + offer->evicted, "");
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
  EXPECT_THAT(AskTokenRevocation(issuer_->env, "gw-2", kWithin).pending, ElementsAre("gw-1"));
  Evict("gw-2");
  for (int repeat = 0; repeat < 2; ++repeat) {
    const TokenRevocation result = AskTokenRevocation(issuer_->env, "gw-2", kWithin);
    EXPECT_THAT(result.revoked_on, ElementsAre("gw-1"));
    EXPECT_THAT(result.unsupported, ElementsAre("old"));
    EXPECT_THAT(result.admitted, ElementsAre("gw-3"));
    EXPECT_EQ(result.tokens, 1u);
  }
  SOTTO_ASSERT_OK(AtomicWrite(folder_.File("invitations"), "damaged", 0600));
  EXPECT_EQ(AskTokenRevocation(issuer_->env, "gw-2", kWithin).failed["gw-1"],
            "INVITATIONS_CORRUPT");
}

TEST_F(JoinTest, TheReplyIncludesAReloadedRevocationList) {
  const auto list = CreateRevocationList(authority_, {"0123456789abcdef"}, UnixSeconds(), 86'400);
  SOTTO_ASSERT_OK(list);
  TlsMaterial tls = Options("gw-1").tls;
  tls.crl_pem = *list;
  SOTTO_ASSERT_OK(node_->ReloadTls(tls));
  const auto joined = AskToJoin(Invite(), "gw-2", NewKey(), kWithin);
  SOTTO_ASSERT_OK(joined);
  EXPECT_EQ(joined->revoked_pem, *list);
}

TEST_F(JoinTest, TheReplyIncludesAnIntermediateCa) {
  const TestPki pki("unit");
  OddCertificate odd;
  odd.organization = "root";
  odd.is_ca = true;
  const PemPair root = pki.Make(odd);
  odd.issuer = &root;
  odd.organization = "below";
  const PemPair below = pki.Make(odd);
  PutAuthority(below);
  EXPECT_THAT(issuer_->tokens.Create({}), HasCode("ISSUER_NOT_TRUSTED"));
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

TEST_F(JoinTest, SilentAndGarbageConnectionsAreClosedAndDoNotBlockAJoin) {
  const InviteToken token = Invite();
  std::vector<int> silent;
  for (int i = 0; i < 3; ++i) silent.push_back(Knock());
  const int garbage = Knock();
  const std::string noise(100'000, '\x16');
  static_cast<void>(send(garbage, noise.data(), noise.size(), MSG_NOSIGNAL | MSG_DONTWAIT));
  silent.push_back(garbage);
  // All guests send first, so that the issuer's timeouts for them overlap.
  std::list<FreeGuest> guests;
  for (const std::string& said :
       {std::string("\0\0\1\0half", 8), std::string("\xff\xff\xff\xff", 4),
        std::string("\0\0\0\4junk", 8), std::string("\0", 1)}) {
    FreeGuest& guest = guests.emplace_back(Knock());
    ASSERT_TRUE(guest.is_connected());
    guest.Say(said);
  }
  for (FreeGuest& guest : guests) EXPECT_EQ(guest.Hear(), "");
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

TEST_F(JoinTest, ConnectionsBeyondTheQueueLimitAreRejected) {
  Invite();  // the server serves no connection before the first token exists
  std::vector<int> ends;
  for (int i = 0; i < 40; ++i) ends.push_back(Knock());
  char byte = 0;
  std::array<char, 64> alert{};
  EXPECT_EQ(recv(ends.back(), alert.data(), alert.size(), MSG_DONTWAIT), 7) << "told to retry";
  EXPECT_EQ(recv(ends.back(), &byte, 1, MSG_DONTWAIT), 0) << "closed at once";
  EXPECT_EQ(recv(ends[4], &byte, 1, MSG_DONTWAIT), -1) << "has its turn, or waits for it";
  for (const int fd : ends) close(fd);
}

TEST_F(JoinTest, StopWaitsOnlyForRequestsInProgress) {
  const InviteToken token = Invite({.uses = 20});
  std::promise<void> release;
  bundle_ = [&, released = release.get_future().share()] {
    released.wait();
    return absl::StatusOr<JoinBundle>(Bundle());
  };
  std::vector<std::future<absl::Status>> guests;
  for (int i = 0; i < 10; ++i) {
    guests.push_back(std::async(std::launch::async, [&, i] {
      return AskToJoin(token, absl::StrCat("gw-", i + 2), NewKey(), kWithin).status();
    }));
  }
  ASSERT_TRUE(Eventually([&] { return bundles_ == 4; }));
  std::atomic<bool> has_stopped{false};
  auto stopped = std::async(std::launch::async, [&] {
    issuer_->server.Stop();
    has_stopped = true;
  });
  // Once shutdown has begun, new connections are rejected immediately.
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
  EXPECT_EQ(bundles_, 4);
  // This host's retries overlap with those of the rejected guests.
  EXPECT_THAT(AskToJoin(token, "gw-2", NewKey(), kWithin), HasCode("JOIN_UNREACHABLE"));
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
}

TEST_F(JoinTest, RejectedHostsRetryUntilAllHaveJoined) {
  const InviteToken token = Invite({.uses = 50});
  std::vector<std::future<absl::Status>> guests;
  for (int i = 0; i < 50; ++i) {
    guests.push_back(std::async(std::launch::async, [&, i] {
      return AskToJoin(token, absl::StrCat("web-", i), NewKey(), kWithin).status();
    }));
  }
  for (auto& guest : guests) SOTTO_EXPECT_OK(guest.get());
}

TEST_F(JoinTest, SlowHostsDoNotDelayAnother) {
  const InviteToken token = Invite({.uses = 2});
  std::promise<void> release;
  std::atomic<bool> is_waiting{false};
  bundle_ = [&, released = release.get_future().share()] {
    if (!is_waiting.exchange(true)) released.wait();
    return absl::StatusOr<JoinBundle>(Bundle());
  };
  auto slow = std::async(std::launch::async,
                         [&] { return AskToJoin(token, "slow", NewKey(), kWithin).status(); });
  EXPECT_TRUE(Eventually([&] { return is_waiting.load(); }));
  const auto silent_after_handshake = Connect(token);
  SOTTO_EXPECT_OK(silent_after_handshake);
  SOTTO_EXPECT_OK(AskToJoin(token, "fast", NewKey(), kWithin));
  release.set_value();
  SOTTO_EXPECT_OK(slow.get());
}

TEST_F(JoinTest, AnIssuerThatStaysBusyIsReportedAsBusy) {
  const Listener listener;
  InviteToken token = Invite();
  token.addresses = {listener.endpoint()};
  auto served = std::async(std::launch::async, [&] { GuestChannel::TurnAway(listener.Next()); });
  EXPECT_THAT(Connect(token), HasCode("JOIN_BUSY"));
  served.get();
}

}  // namespace
}  // namespace sotto
