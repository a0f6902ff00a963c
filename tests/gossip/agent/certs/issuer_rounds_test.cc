// Tests with real nodes that an issuer automatically renews the certificates that are due.
#include "gossip/agent/certs/issuer_rounds.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <filesystem>
#include <memory>
#include <mutex>
#include <optional>
#include <stop_token>
#include <string>
#include <thread>
#include <vector>

#include "crypto/pki/certificate_request.h"
#include "crypto/pki/succession.h"
#include "gossip/agent/certs/certificate_keeper.h"
#include "gossip/agent/certs/issuer.h"
#include "gossip/agent/certs/renewed_pair.h"
#include "sotto/eviction.h"
#include "store/files/file_rules.h"
#include "tests/gossip/node_fixture.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_dir.h"
#include "tests/support/wait.h"

namespace sotto {
namespace {

constexpr int64_t kDayS = 86'400;

// Rejects every certificate, and records those that it was offered.
class StubbornCourier final : public CertificateCourier {
 public:
  std::string Request(const sotto::Certificate& /*used*/, bool /*succeeds*/) override {
    ++rounds_;
    return request_;
  }
  int rounds() const { return rounds_; }
  std::optional<TlsMaterial> Take(const std::string& certificate,
                                  const TlsMaterial& /*used*/) override {
    const std::lock_guard lock(mutex_);
    brought_.push_back(certificate);
    return std::nullopt;
  }
  std::vector<std::string> Brought() {
    const std::lock_guard lock(mutex_);
    return brought_;
  }

 private:
  const std::string request_ = *CreateCertificateRequest(*CreatePrivateKey(SigningKeyKind::kP256));
  std::atomic<int> rounds_{0};
  std::mutex mutex_;
  std::vector<std::string> brought_;
};

// A real node's environment, with a monotonic clock that the test advances.
class VirtualClockEnv final : public NodeEnv {
 public:
  using NodeEnv::NodeEnv;
  Instant Now() const override { return now_; }
  void Advance(Duration time) { now_ = now_ + time; }

 private:
  Instant now_;
};

// Runs the rounds that are due, as a daemon does. Each tick is one virtual second. The real pause
// between ticks keeps the rounds within the node's rate limit for queries.
class TickedRounds {
 public:
  TickedRounds(const std::string& state_dir, Node* node)
      : env_(node, [](const LogRecord&) {}),
        rounds_({kCluster, "", state_dir, &env_, nullptr, [] { return false; }},
                [](const IssuerRounds::Report&) {}) {}
  ~TickedRounds() { env_.Stop(); }

 private:
  VirtualClockEnv env_;
  IssuerRounds rounds_;
  std::jthread ticker_{[this](const std::stop_token& stop) {
    while (!stop.stop_requested()) {
      env_.Advance(Duration::Seconds(1));
      if (rounds_.IsDue()) rounds_.Step();
      std::this_thread::sleep_for(std::chrono::milliseconds(50));
    }
  }};
};

class IssuerRoundsTest : public NodeTest {
 protected:
  // A node whose certificate has ten of three hundred days left.
  NodeOptions Due(const std::string& name, const std::vector<std::string>& join) {
    NodeOptions options = Options(name);
    IssueRequest request;
    request.identity = {kCluster, CertificateRole::kNode, name};
    request.not_before_unix_s = now_ - 290 * kDayS;
    request.not_after_unix_s = now_ + 10 * kDayS;
    PemPair pair = *IssueCertificate(authority_, request);
    options.tls.cert_pem = pair.certificate_pem;
    options.tls.key_pem = pair.key_pem;
    options.join = join;
    const std::string folder = folder_.File(name);
    SOTTO_EXPECT_OK(MakeFolders(folder, 0700));
    auto keeper = std::make_shared<CertificateKeeper>(kCluster, name, folder, nullptr);
    keeper->SetConfigured(UseRenewedPair(folder, &pair));
    options.certificates = std::move(keeper);
    return options;
  }
  // Renews its certificate, and joins `contact` if there is one.
  std::unique_ptr<Node> StartKept(NodeOptions options, const Node* contact) {
    const std::string folder = folder_.File(options.name);
    SOTTO_EXPECT_OK(MakeFolders(folder, 0700));
    if (contact != nullptr) options.join = {Address(*contact)};
    if (options.certificates == nullptr) {
      options.certificates =
          std::make_shared<CertificateKeeper>(kCluster, options.name, folder, nullptr);
    }
    return Start(std::move(options));
  }
  void PutAuthority(const std::string& state_dir) {
    const std::string folder = AuthorityFolderIn(state_dir);
    SOTTO_ASSERT_OK(MakeFolders(folder, 0700));
    SOTTO_ASSERT_OK(AtomicWrite(folder + "/ca.crt", authority_.certificate_pem, 0644));
    SOTTO_ASSERT_OK(AtomicWrite(folder + "/ca.key", authority_.key_pem, 0600));
  }

  const TempDir folder_;
};

TEST_F(IssuerRoundsTest, RenewEachMembersCertificate) {
  const std::unique_ptr<Node> first = Start(Due("gw-1", {}));
  ASSERT_NE(first, nullptr);
  const std::unique_ptr<Node> second = Start(Due("gw-2", {Address(*first)}));
  ASSERT_NE(second, nullptr);
  NodeOptions options = Due("gw-3", {Address(*first)});
  const auto stubborn = std::make_shared<StubbornCourier>();
  options.certificates = stubborn;
  const std::unique_ptr<Node> third = Start(std::move(options));
  ASSERT_NE(third, nullptr);
  ASSERT_TRUE(Eventually([&] { return Alive(*first) == 3; }));

  PutAuthority(folder_.File("gw-1"));
  TickedRounds issuer(folder_.File("gw-1"), first.get());
  TickedRounds other(folder_.File("gw-2"), second.get());
  for (const Node* node : {first.get(), second.get()}) {
    EXPECT_TRUE(
        Eventually([&] { return node->View()->certificate_not_after_unix_s > now_ + 700 * kDayS; },
                   seconds(60)));
  }
  EXPECT_TRUE(Eventually([&] { return Alive(*first) == 3 && Alive(*second) == 3; }));

  // A member that does not accept its certificate is offered the same one again.
  ASSERT_TRUE(Eventually([&] { return stubborn->Brought().size() >= 2; }, seconds(60)));
  EXPECT_EQ(stubborn->Brought()[0], stubborn->Brought()[1]);
  EXPECT_FALSE(std::filesystem::exists(AuthorityFolderIn(folder_.File("gw-1")) + "/former"));
}

// Members that trust a second CA soon get certificates from it, even if renewal is not due. An
// evicted host stays evicted after the first CA is gone.
TEST_F(IssuerRoundsTest, ANewCaTakesOver) {
  const PemPair former = authority_;
  const PemPair next = *CreateAuthority(kCluster, SigningKeyKind::kP256, now_);
  const CertificateRef next_ca = *Certificate::FromPem(next.certificate_pem);
  const CredentialsRef signer = *Credentials::FromPem(former.certificate_pem, former.key_pem);
  const std::string evicted = *SignEviction(*signer, kCluster, "mallory", now_ * 1'000);
  std::vector<std::unique_ptr<Node>> nodes;
  for (const std::string name : {"gw-1", "gw-2", "gw-3"}) {
    NodeOptions options = Options(name);
    options.tls.ca_pem = former.certificate_pem + next.certificate_pem;
    options.tls.evicted = evicted;
    nodes.push_back(StartKept(std::move(options), nodes.empty() ? nullptr : nodes.front().get()));
    ASSERT_NE(nodes.back(), nullptr);
  }
  ASSERT_TRUE(Eventually([&] { return Alive(*nodes[0]) == 3; }));
  authority_ = next;
  PutAuthority(folder_.File("gw-1"));
  // The old CA keeps issuing on another node, but no member switches back to it.
  authority_ = former;
  PutAuthority(folder_.File("gw-2"));
  TickedRounds issuer(folder_.File("gw-1"), nodes[0].get());
  TickedRounds old_issuer(folder_.File("gw-2"), nodes[1].get());
  const std::vector<CertificateRef> only_next = {next_ca};
  EXPECT_TRUE(Eventually(
      [&] {
        const auto certificates = nodes[2]->MemberCertificates();
        return certificates.size() == 3 &&
               std::all_of(certificates.begin(), certificates.end(), [&](const auto& member) {
                 return SignerOf(*member.second, only_next) != nullptr;
               });
      },
      seconds(60)));
  EXPECT_TRUE(Eventually(
      [&] {
        Evictions known;
        known.Add(nodes[2]->Tls().evicted, kCluster, only_next);
        return known.UntilMs("mallory") == now_ * 1'000 + 1;
      },
      seconds(60)));
}

TEST_F(IssuerRoundsTest, NoMemberSwitchesToACaBeforeAllTrustIt) {
  const PemPair next = *CreateAuthority(kCluster, SigningKeyKind::kP256, now_);
  const std::string both = authority_.certificate_pem + next.certificate_pem;
  NodeOptions options = Options("gw-1");
  options.tls.ca_pem = both;
  const auto ready = std::make_shared<StubbornCourier>();
  options.certificates = ready;
  const std::unique_ptr<Node> first = StartKept(std::move(options), nullptr);
  ASSERT_NE(first, nullptr);
  options = Options("gw-2");
  TlsMaterial late = options.tls;
  const std::unique_ptr<Node> second = StartKept(std::move(options), first.get());
  ASSERT_NE(second, nullptr);
  ASSERT_TRUE(Eventually([&] { return Alive(*first) == 2; }));
  authority_ = next;
  PutAuthority(folder_.File("gw-1"));
  TickedRounds issuer(folder_.File("gw-1"), first.get());
  // When the third round begins, two rounds have finished.
  ASSERT_TRUE(Eventually([&] { return ready->rounds() >= 3; }, seconds(60)));
  EXPECT_TRUE(ready->Brought().empty());
  late.ca_pem = both;
  SOTTO_ASSERT_OK(second->ReloadTls(late));
  EXPECT_TRUE(Eventually([&] { return !ready->Brought().empty(); }, seconds(60)));
}

}  // namespace
}  // namespace sotto
