// A replica's settings, and the certificate that it signs from them.
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <filesystem>
#include <string>

#include "gossip/agent/certs/replica_certificate.h"
#include "gossip/agent/settings.h"
#include "gossip/server/config/check_config.h"
#include "gossip/server/config/config.h"
#include "gossip/server/config/replica_settings.h"
#include "store/files/file_rules.h"
#include "store/files/node_state.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_dir.h"
#include "tests/support/test_pki.h"

namespace sotto {
namespace {

class ReplicaTest : public ::testing::Test {
 protected:
  ReplicaTest() { Mount(pki_.ca_pem(), pki_); }

  void Mount(const std::string& bundle, const TestPki& signer) {
    SOTTO_EXPECT_OK(AtomicWrite(dir_.File("ca.crt"), bundle, 0444));
    SOTTO_EXPECT_OK(AtomicWrite(dir_.File("ca.key"), signer.authority().key_pem, 0400));
  }
  ConfigResult LoadWith(Environment env = {}) const {
    env.insert({{"SOTTO_NODE__CLUSTER", "shop"},
                {"SOTTO_NODE__NAME", "pod-1"},
                {"SOTTO_NODE__STATE_DIR", dir_.File("scratch")},
                {"SOTTO_STORE__URL", "postgres://sotto@127.0.0.1/app"},
                {"SOTTO_SYNC__TLS__CA", dir_.File("ca.crt")},
                {"SOTTO_SYNC__TLS__CA_KEY", dir_.File("ca.key")}});
    return LoadConfig({"", env, {}});
  }
  absl::Status Store(const Environment& env = {}) const {
    return StoreReplicaCertificate(LoadWith(env).config, pki_.now());
  }
  std::string StoredPem() const { return ReadPlainFile(LoadWith().config.tls.cert).value_or(""); }
  absl::Status VerifyStored(const TestPki& signer, int64_t now) const {
    const auto pair =
        Credentials::FromPem(StoredPem(), ReadPlainFile(LoadWith().config.tls.key).value_or(""));
    if (!pair.ok()) return pair.status();
    return signer.Trust()
        ->Verify(*(*pair)->certificate(), {}, CertificateRole::kNode, now)
        .status();
  }

  TempDir dir_;
  TestPki pki_{"shop"};
};

TEST_F(ReplicaTest, TheCaKeySelectsOtherDefaults) {
  const ConfigResult loaded = LoadWith();
  SOTTO_ASSERT_OK(loaded.status());
  EXPECT_EQ(loaded.config.gossip.protocol.show_left, Duration::Minutes(1));
  EXPECT_EQ(loaded.config.gossip.protocol.keep_dead, Duration::Minutes(3));
  EXPECT_EQ(loaded.config.discovery.interval, Duration::Seconds(5));
  EXPECT_EQ(loaded.config.admin.socket, dir_.File("scratch/admin.sock"));
  EXPECT_EQ(loaded.OriginOf("gossip.bind"), "default with sync.tls.ca_key");
  EXPECT_EQ(LoadWith({{"SOTTO_SYNC__TLS__CA_KEY", ""}}).config.discovery.interval,
            Duration::Seconds(60));
}

TEST_F(ReplicaTest, DefaultTimersYieldToExplicitOnes) {
  const ConfigResult loaded =
      LoadWith({{"SOTTO_GOSSIP__SHOW_DEAD", "1h"}, {"SOTTO_GOSSIP__KEEP_LEFT", "10s"}});
  SOTTO_ASSERT_OK(loaded.status());
  const ProtocolOptions& timers = loaded.config.gossip.protocol;
  EXPECT_EQ(timers.show_dead, Duration::Hours(1));
  EXPECT_EQ(timers.keep_dead, Duration::Hours(1));
  EXPECT_EQ(timers.show_left, Duration::Seconds(10));
  EXPECT_EQ(timers.keep_left, Duration::Seconds(10));
}

TEST_F(ReplicaTest, SettingsThatCannotWorkAreErrors) {
  const Environment wrong = {
      {"SOTTO_NODE__REPLICA", "false"},      {"SOTTO_SYNC__TLS__MEMBERS", "dns:*.svc"},
      {"SOTTO_HTTP__TLS__CERT", "web.crt"},  {"SOTTO_SYNC__TLS__CERT", "node.crt"},
      {"SOTTO_SYNC__TLS__KEY", "node.key"},  {"SOTTO_STORE__URL", "sqlite:/tmp/app.db"},
      {"SOTTO_DISCOVERY__ENABLED", "false"}, {"SOTTO_NODE__STATE_DIR", ""}};
  for (const auto& variable : wrong) {
    const ConfigResult loaded = LoadWith({variable});
    EXPECT_FALSE(loaded.ok());
    ASSERT_EQ(loaded.findings.size(), 1U) << variable.first;
    EXPECT_EQ(EnvironmentName(loaded.findings[0].setting), variable.first);
  }
}

TEST_F(ReplicaTest, NodeReplicaNeedsNoCaKeyAndPermitsASharedIdentity) {
  Environment env = {{"SOTTO_SYNC__TLS__CA_KEY", ""},
                     {"SOTTO_SYNC__TLS__CERT", "/tls.crt"},
                     {"SOTTO_SYNC__TLS__KEY", "/tls.key"},
                     {"SOTTO_GOSSIP__BIND", "127.0.0.1"},
                     {"SOTTO_SYNC__TLS__MEMBERS", "dns:shop.svc"}};
  const ConfigResult host = LoadWith(env);
  ASSERT_EQ(host.findings.size(), 1U);
  EXPECT_EQ(host.findings[0].setting, "sync.tls.members");

  env["SOTTO_NODE__REPLICA"] = "true";
  const ConfigResult loaded = LoadWith(env);
  SOTTO_ASSERT_OK(loaded.status());
  EXPECT_EQ(loaded.config.gossip.protocol.keep_dead, Duration::Minutes(3));
  EXPECT_EQ(loaded.OriginOf("discovery.interval"), "default with node.replica");
  const NodePolicy policy = PolicyOf(loaded.config);
  EXPECT_TRUE(policy.shares_identity);
  EXPECT_FALSE(policy.signs_own_certificate || policy.keeps_state || policy.peers_return);
  EXPECT_EQ(loaded.OriginOf("locks.granted_by"), "default with node.replica");
  env["SOTTO_LOCKS__GRANTED_BY"] = "voters";
  EXPECT_FALSE(LoadWith(env).ok());
}

TEST_F(ReplicaTest, OnlyAReplicaIgnoresTheDefaultFile) {
  EXPECT_TRUE(IsReplicaWithoutFile({"", {{"SOTTO_NODE__REPLICA", "true"}}, {}}));
  EXPECT_FALSE(IsReplicaWithoutFile({"", {{"SOTTO_NODE__REPLICA", "false"}}, {}}));
  const Environment env = {{"SOTTO_SYNC__TLS__CA_KEY", "ca.key"}};
  EXPECT_TRUE(IsReplicaWithoutFile({"", env, {}}));
  EXPECT_TRUE(IsReplicaWithoutFile({"", {}, {{"sync.tls.ca_key", "ca.key"}}}));
  EXPECT_FALSE(IsReplicaWithoutFile({"", env, {{"sync.tls.ca_key", ""}}}));
  EXPECT_FALSE(IsReplicaWithoutFile({"sottod.toml", env, {}}));
  EXPECT_FALSE(IsReplicaWithoutFile({}));
}

TEST_F(ReplicaTest, TheCertificateLastsAsLongAsTheCaWhateverTheClock) {
  SOTTO_ASSERT_OK(StoreReplicaCertificate(LoadWith().config, pki_.now() + 12 * kBackdateS));
  SOTTO_EXPECT_OK(VerifyStored(pki_, pki_.now() - kBackdateS + 1));
  SOTTO_EXPECT_OK(VerifyStored(pki_, pki_.Trust()->authorities()[0]->not_after_unix_s() - 1));
}

TEST_F(ReplicaTest, AStoredPairNeedsTheSameNameKeyAndSigner) {
  SOTTO_ASSERT_OK(Store({{"SOTTO_NODE__NAME", "pod-0"}}));
  const std::string of_other_name = StoredPem();
  SOTTO_ASSERT_OK(Store());
  const std::string first = StoredPem();
  EXPECT_NE(first, of_other_name);

  const TestPki next("shop", pki_.now());
  Mount(next.ca_pem() + pki_.ca_pem(), pki_);
  SOTTO_ASSERT_OK(Store());
  EXPECT_EQ(StoredPem(), first);

  SOTTO_ASSERT_OK(AtomicWrite(LoadWith().config.tls.key, pki_.Issue("pod-1").key_pem, 0600));
  SOTTO_ASSERT_OK(Store());
  SOTTO_EXPECT_OK(VerifyStored(pki_, pki_.now()));

  Mount(pki_.ca_pem() + next.ca_pem(), next);
  SOTTO_ASSERT_OK(Store());
  SOTTO_EXPECT_OK(VerifyStored(next, pki_.now()));
}

TEST_F(ReplicaTest, ARunningNodeKeepsItsPair) {
  SOTTO_ASSERT_OK(Store());
  const std::string first = StoredPem();
  const auto running = NodeState::Open(dir_.File("scratch"), "shop", "pod-1");
  EXPECT_THAT(Store({{"SOTTO_NODE__NAME", "pod-2"}}), HasCode("STATE_IN_USE"));
  EXPECT_EQ(StoredPem(), first);
}

TEST_F(ReplicaTest, AnUnusableCaWritesNothing) {
  EXPECT_THAT(StoreReplicaCertificate(LoadWith().config, pki_.now() + 2 * kAuthorityValidS),
              HasCode("CA_EXPIRED"));
  ASSERT_EQ(chmod(dir_.File("ca.key").c_str(), 0644), 0);
  EXPECT_THAT(Store(), HasCode("SECRET_READABLE"));
  Mount(pki_.ca_pem() + pki_.authority().key_pem, pki_);
  EXPECT_THAT(Store(), HasCode("CERT_HOLDS_KEY"));
  Mount(pki_.ca_pem(), TestPki("shop"));
  EXPECT_THAT(Store(), HasCode("CERT_KEY_MISMATCH"));
  EXPECT_FALSE(std::filesystem::exists(dir_.File("scratch")));
}

TEST_F(ReplicaTest, AnExpiringCaPointsToTheGuide) {
  CheckOptions options;
  options.open_store = false;
  options.now_unix_s = pki_.Trust()->authorities()[0]->not_after_unix_s() - kBackdateS;
  auto findings = CheckConfig(LoadWith({{"SOTTO_GOSSIP__BIND", "127.0.0.1:0"}}), options);
  std::erase_if(findings, [](const ConfigFinding& one) { return one.code == "ADDRESS_LOOPBACK"; });
  EXPECT_FALSE(findings.empty());
  for (const ConfigFinding& finding : findings) {
    EXPECT_EQ(finding.fix, "docs/replicas.md#replace-the-ca") << finding.message;
  }
  EXPECT_FALSE(std::filesystem::exists(dir_.File("scratch")));
}

TEST_F(ReplicaTest, LocalhostGetsAUniqueNameThatTheDirectoryKeeps) {
  Config config = LoadWith().config;
  EXPECT_EQ(DefaultReplicaName(config, "-1"), "pod-1");
  config.node.name = "localhost";
  EXPECT_EQ(DefaultReplicaName(config, "-1"), "localhost-1");
  EXPECT_NE(NewNameSuffix(), NewNameSuffix());
  EXPECT_FALSE(std::filesystem::exists(config.node.state_dir));
  for (const std::string stored : {"localhost", "localhost-1"}) {
    config.node.state_dir = dir_.File(stored);
    SOTTO_ASSERT_OK(NodeState::Open(config.node.state_dir, "shop", stored).value()->Bump());
    EXPECT_EQ(DefaultReplicaName(config, "-2"), stored);
    EXPECT_EQ(DefaultReplicaName(config, ""), stored);
  }
}

}  // namespace
}  // namespace sotto
