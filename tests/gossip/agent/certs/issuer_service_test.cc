// When an issuer tells the members of its entry in the record.
#include "gossip/agent/certs/issuer_service.h"

#include <gtest/gtest.h>

#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "gossip/agent/certs/issuer.h"
#include "gossip/agent/certs/renewed_pair.h"
#include "tests/gossip/node_fixture.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_dir.h"

namespace sotto {
namespace {

// A real node's environment. The test decides whether the node is announced, and who confirms.
class SpreadCountingEnv final : public NodeEnv {
 public:
  using NodeEnv::NodeEnv;
  std::shared_ptr<const NodeView> View() const override {
    auto view = std::make_shared<NodeView>(*NodeEnv::View());
    view->standing.announced = is_announced;
    return view;
  }
  absl::StatusOr<RecordSpread> SpreadRecord(std::string_view, std::chrono::milliseconds,
                                            ExtraTime) override {
    ++spreads;
    RecordSpread spread;
    spread.pending = silent;
    return spread;
  }

  bool is_announced = true;
  std::vector<std::string> silent;
  int spreads = 0;
};

class IssuerServiceTest : public NodeTest {
 protected:
  void SetUp() override {
    NodeTest::SetUp();
    const NodeOptions options = Options("gw-1");
    PemPair pair{options.tls.cert_pem, options.tls.key_pem};
    keeper_.SetConfigured(UseRenewedPair(state_.path(), &pair));
    keeper_.SetInUse(pair.certificate_pem, pair.key_pem);
    SOTTO_ASSERT_OK(InstallAuthority(state_.path(), authority_));
    node_ = Start(options);
    ASSERT_NE(node_, nullptr);
    env_.SetNode(node_.get());
    service_.emplace(CertContext{kCluster, "gw-1", state_.path(), &env_, [](Reconciler*) {},
                                 [] { return false; }},
                     &keeper_);
  }
  int SpreadsIn(int steps) {
    env_.spreads = 0;
    for (int i = 0; i < steps; ++i) service_->Step();
    return env_.spreads;
  }

  const TempDir state_;
  CertificateKeeper keeper_{kCluster, "gw-1", state_.path(), nullptr};
  std::unique_ptr<Node> node_;
  SpreadCountingEnv env_{nullptr, [](const LogRecord&) {}};
  std::optional<IssuerService> service_;
};

TEST_F(IssuerServiceTest, SpreadsItsEntryAfterTheNodeIsAnnounced) {
  env_.is_announced = false;
  EXPECT_EQ(SpreadsIn(5), 0);
  env_.is_announced = true;
  EXPECT_EQ(SpreadsIn(5), 1);
}

TEST_F(IssuerServiceTest, TriesThreeTimesIfAMemberDoesNotConfirm) {
  env_.silent = {"gw-2"};
  EXPECT_EQ(SpreadsIn(5), 3);
}

}  // namespace
}  // namespace sotto
