// The warning about changed TLS files, with a real node and a virtual clock for the watch.
#include "gossip/agent/certs/tls_watch.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <filesystem>
#include <fstream>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gossip/agent/certs/replica_certificate.h"
#include "tests/gossip/node_fixture.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_dir.h"
#include "tests/support/test_pki.h"

namespace sotto {
namespace {

class TlsWatchTest : public NodeTest {
 protected:
  struct Env : NodeEnv {
    using NodeEnv::NodeEnv;
    Instant Now() const override { return now; }
    Instant now;
  };

  void SetUp() override {
    NodeTest::SetUp();
    config_.node.cluster = kCluster;
    config_.node.name = "a";
    config_.node.state_dir = dir_.File("state");
    config_.tls.ca = dir_.File("ca.crt");
    config_.tls.cert = dir_.File("tls.crt");
    config_.tls.key = dir_.File("tls.key");
    Write(config_.tls.ca, pki_.ca_pem());
    Put(pki_.Issue("a"));
  }

  void StartWatch() {
    const absl::StatusOr<TlsFiles> files = ReadTlsFiles(config_);
    SOTTO_ASSERT_OK(files);
    NodeOptions options = Options("a");
    options.tls = ToMaterial(*files);
    node_ = Start(std::move(options));
    env_.SetNode(node_.get());
    identity_ = std::make_unique<TlsIdentity>(config_, *files, [](const LogRecord&) {});
    SOTTO_ASSERT_OK(identity_->Begin(&env_));
    watch_ = std::make_unique<TlsWatch>(&env_, identity_.get(), [this] { return is_evicted_; });
  }

  // A new file, because two writes within one clock tick can have the same stamp.
  void Write(const std::string& path, const std::string& text) {
    std::ofstream(path + ".new") << text;
    chmod((path + ".new").c_str(), 0600);
    if (std::filesystem::exists(path)) std::filesystem::rename(path, absl::StrCat(path, ++old_));
    std::filesystem::rename(path + ".new", path);
  }
  void Put(const PemPair& pair) {
    Write(config_.tls.cert, pair.certificate_pem);
    Write(config_.tls.key, pair.key_pem);
  }
  PemPair IssueFor(int64_t from_s, int64_t until_s) {
    IssueRequest request = pki_.Request("a");
    request.not_before_unix_s = pki_.now() + from_s;
    request.not_after_unix_s = pki_.now() + until_s;
    return pki_.Issue(request);
  }

  std::string ListOf(const PemPair& pair, int64_t age_s) {
    return pki_.Revoke({pki_.Use(pair)->certificate()->SerialHex()}, pki_.now() - age_s, 86'400);
  }
  bool IsRevoked(const PemPair& pair) {
    const auto verdict = node_->Trust()->Verify(*pki_.Use(pair)->certificate(), {},
                                                CertificateRole::kNode, kAnyTime);
    return ErrorCode(verdict.status()) == "CERT_REVOKED";
  }

  // Runs the watch as the agent's timer does, and returns the warning's text.
  std::string WarningAfter(int duration_s, const std::string& code = "TLS_FILES_UNUSABLE") {
    for (int i = 0; i < duration_s; i += 5) {
      env_.now = env_.now + Duration::Seconds(5);
      if (watch_->IsDue()) watch_->Step();
    }
    std::vector<HealthNote> notes;
    watch_->AddNotes(&notes);
    if (notes.empty()) return "";
    EXPECT_EQ(notes[0].code, code);
    EXPECT_EQ(notes[0].level, NoteLevel::kYellow);
    return notes[0].text;
  }

  TempDir dir_;
  TestPki pki_{kCluster};
  AgentConfig config_;
  int old_ = 0;
  int refusals_ = 0;
  bool is_evicted_ = false;
  std::unique_ptr<Node> node_;
  Env env_{nullptr,
           [this](const LogRecord& one) { refusals_ += one.event == "tls_files_refused"; }};
  std::unique_ptr<TlsIdentity> identity_;
  std::unique_ptr<TlsWatch> watch_;
};

TEST_F(TlsWatchTest, WarnsAfterAMinuteWithTheCurrentCauseUntilItEnds) {
  StartWatch();
  Put(pki_.Make(
      {.issuer = &pki_.authority(), .uris = {"sotto://unit/node/a"}, .usage = "serverAuth"}));
  EXPECT_EQ(WarningAfter(60), "");
  EXPECT_THAT(WarningAfter(20), testing::HasSubstr("clientAuth [CERT_WRONG_USAGE]"));
  std::filesystem::remove(config_.tls.key);
  EXPECT_NE(WarningAfter(10), "") << "another defect must not start the minute again";
  EXPECT_THAT(WarningAfter(10), testing::HasSubstr("FILE_MISSING"));
  Put(IssueFor(-200, -100));
  EXPECT_THAT(WarningAfter(20), testing::HasSubstr("CERT_EXPIRED"));
  Put(pki_.Issue("a"));
  EXPECT_EQ(WarningAfter(15), "");
}

TEST_F(TlsWatchTest, BriefMismatchesDoNotAddUp) {
  StartWatch();
  for (int i = 0; i < 3; ++i) {
    const PemPair next = pki_.Issue("a");
    Write(config_.tls.cert, next.certificate_pem);
    EXPECT_EQ(WarningAfter(50), "");
    Write(config_.tls.key, next.key_pem);
    EXPECT_EQ(WarningAfter(20), "");
  }
  EXPECT_EQ(refusals_, 3);
}

TEST_F(TlsWatchTest, FilesThatOnlyWaitRaiseNoWarning) {
  StartWatch();
  Put(IssueFor(3'600, 7'200));
  EXPECT_EQ(WarningAfter(120), "");
  const TestPki other(kCluster);
  Write(config_.tls.ca, other.ca_pem());
  Put(other.Issue("a"));
  EXPECT_EQ(WarningAfter(120), "");
  EXPECT_EQ(refusals_, 2);

  Put(other.Issue("b"));  // these wait for a reload too, but a restart would fail
  EXPECT_THAT(WarningAfter(90), testing::HasSubstr("CERT_WRONG_NAME"));
  Put(other.Issue("a"));
  SOTTO_ASSERT_OK(identity_->Reload());
  EXPECT_EQ(WarningAfter(10), "");
}

TEST_F(TlsWatchTest, AReplicaWouldSignANewCertificateAtItsRestart) {
  config_.tls.ca_key = dir_.File("ca.key");
  Write(config_.tls.ca_key, pki_.authority().key_pem);
  StartWatch();
  const TestPki next(kCluster);
  Write(config_.tls.ca, next.ca_pem());
  EXPECT_THAT(WarningAfter(90), testing::HasSubstr("sync.tls.ca_key"));
  Write(config_.tls.ca_key, next.authority().key_pem);
  EXPECT_EQ(WarningAfter(10), "");
}

TEST_F(TlsWatchTest, KeepsARevocationThatANewerListOfSottosCaLacks) {
  const PemPair b = pki_.Issue("b"), c = pki_.Issue("c"), renewed = pki_.Issue("a");
  config_.tls.crl = dir_.File("ca.crl");
  Write(config_.tls.crl, ListOf(b, 60));
  StartWatch();
  Write(config_.tls.crl, ListOf(c, 0));  // from another issuer
  Put(renewed);
  EXPECT_THAT(WarningAfter(20, "CRL_MISSING"),
              testing::HasSubstr(pki_.Use(b)->certificate()->SerialHex()));
  EXPECT_TRUE(IsRevoked(b));
  EXPECT_TRUE(IsRevoked(c));
  EXPECT_EQ(node_->Tls().cert_pem, renewed.certificate_pem);

  Write(config_.tls.crl, ListOf(b, 60) + ListOf(c, 0));
  EXPECT_EQ(WarningAfter(20), "");
}

TEST_F(TlsWatchTest, KeepsARevocationDuringARenewalAndBesideAnUnusableCertificate) {
  const PemPair b = pki_.Issue("b"), c = pki_.Issue("c"), d = pki_.Issue("d");
  config_.tls.crl = dir_.File("ca.crl");
  Write(config_.tls.crl, ListOf(b, 0));
  StartWatch();
  Write(config_.tls.crl, ListOf(c, 60));
  SOTTO_ASSERT_OK(identity_->Reload());  // as a renewal does
  EXPECT_TRUE(IsRevoked(b));
  Write(config_.tls.cert, "damaged");
  Write(config_.tls.crl, ListOf(d, 60));
  EXPECT_THAT(WarningAfter(30, "CRL_MISSING"), testing::HasSubstr("lost 2 "));
  EXPECT_TRUE(IsRevoked(b) && IsRevoked(c) && IsRevoked(d));
}

TEST_F(TlsWatchTest, AnEvictedNodeKeepsNoWarningThatCouldNeverEnd) {
  StartWatch();
  Write(config_.tls.cert, "damaged");
  EXPECT_NE(WarningAfter(90), "");
  is_evicted_ = true;
  EXPECT_EQ(WarningAfter(10), "");
}

}  // namespace
}  // namespace sotto
