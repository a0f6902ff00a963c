// Compares the library with the known answers that tests/vectors/make_protocol_vectors.py derives
// from docs/internals/protocol.md. A failure means that a released format has changed.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "crypto/kek/envelope.h"
#include "crypto/kek/secret_transfer.h"
#include "crypto/pki/certificate_request.h"
#include "crypto/pki/guest_channel.h"
#include "crypto/pki/member_trust.h"
#include "crypto/sha256.h"
#include "gossip/agent/certs/ca_key_transfer.h"
#include "gossip/agent/enroll/invite.pb.h"
#include "gossip/agent/enroll/preshared_token.h"
#include "gossip/agent/enroll/token.h"
#include "gossip/agent/keys/exchange/passed_key.h"
#include "gossip/agent/keys/keyring/key_lineage.h"
#include "gossip/agent/keys/revocation/key_labels.h"
#include "gossip/wire/statement_codec.h"
#include "sotto/endpoint_text.h"
#include "tests/crypto/vectors.h"
#include "tests/support/status_matchers.h"

namespace sotto {
namespace {

using testing::ToHex;
using testing::VectorCase;

constexpr char kVectorCluster[] = "edge-prod";
constexpr int64_t kWhileValidUnixS = 1'800'000'000;

std::vector<VectorCase> Cases(std::string_view name, size_t count) {
  std::vector<VectorCase> cases = testing::ReadVectors("protocol.txt", name);
  EXPECT_EQ(cases.size(), count) << name;
  return cases;
}

VectorCase Case(std::string_view name) { return Cases(name, 1).at(0); }

std::array<uint8_t, 16> SixteenBytes(const testing::Bytes& bytes) {
  std::array<uint8_t, 16> array{};
  std::copy_n(bytes.begin(), array.size(), array.begin());
  return array;
}

ClusterKeyRef ClusterKeyOf(const testing::Bytes& bytes) {
  return ClusterKey::Create(SecretBytes(bytes), kVectorCluster, 1).value();
}

class ProtocolVectorsTest : public ::testing::Test {
 protected:
  DropReason Verify(const std::string& bytes, const CertificateRef& certificate) const {
    UnverifiedStatement parsed;
    const DropReason reason = ParseStatement(bytes, &parsed);
    if (reason != DropReason::kNone) return reason;
    const CertificateIdentity identity =
        trust_->Verify(*certificate, {}, CertificateRole::kNode, kWhileValidUnixS).value();
    return VerifyStatementBy(parsed, *certificate, identity, *trust_);
  }

  // The content that the generator gives a statement of this kind.
  static StatementDraft DraftOf(StatementKind kind, const BootId& boot_id) {
    StatementDraft draft;
    draft.kind = kind;
    draft.subject = IsOfItself(kind) ? "gw-1" : "gw-2";
    draft.incarnation = Incarnation::Of(7, 2);
    if (kind == StatementKind::kAlive) {
      draft.tags = {{"role", "db"}};
      draft.capabilities = kCapabilityState | kCapabilityBus;
      draft.findings = {"KEY_EXPOSED"};
    } else if (kind == StatementKind::kSuspect || kind == StatementKind::kDead) {
      draft.evidence = Evidence{true, 3, 2, Evidence::Stream::kFailed, 4, Duration::Millis(1500)};
    } else if (kind == StatementKind::kUserEvent) {
      draft.said = std::make_shared<const Said>(SaidEvent{"deploy", "v2", 300, true, 290});
    } else if (kind == StatementKind::kQuery) {
      draft.said =
          std::make_shared<const Said>(SaidQuery{"load", "?", 301, 2000, {{"gw-*"}, {}}, true, 2});
    } else if (kind == StatementKind::kAnswer) {
      draft.said = std::make_shared<const Said>(SaidAnswer{{}, "gw-2", false, "0.5"});
    } else if (kind == StatementKind::kState) {
      draft.state = std::make_shared<const StateHead>(
          StateHead{boot_id, uint64_t{7} << 32 | 1, Sha256(std::string_view(""))});
    }
    return draft;
  }

  const PemPair authority_{Case("authority").Text("certificate"), Case("authority").Text("key")};
  const TrustStoreRef trust_ = TrustStore::Create(authority_.certificate_pem, "", kVectorCluster, 1,
                                                  nullptr, "", "dns:{name}.shop.example")
                                   .value();
  const VectorCase node_ = Case("node");
  const CertificateRef certificate_ = Certificate::FromDer(node_["certificate"]).value();
};

// Ed25519 is deterministic, so even the signatures must be equal.
TEST_F(ProtocolVectorsTest, SignsAndVerifiesEachKindOfStatement) {
  StatementContext context;
  context.cluster = kVectorCluster;
  context.name = "gw-1";
  context.identity =
      ProcessIdentity::CreateForTest(kVectorCluster, "gw-1", SixteenBytes(node_["boot_nonce"]),
                                     node_["x25519_private"])
          .value();
  context.addresses = {ParseEndpoint("10.0.3.11:7950").value()};
  context.credentials = Credentials::FromPem(ToPem(*certificate_), node_.Text("key")).value();
  context.software = "0.8.0";
  uint8_t kind = 0;
  for (const VectorCase& one : Cases("statement", 9)) {
    SCOPED_TRACE(one.Text("kind"));
    const StatementDraft draft =
        DraftOf(static_cast<StatementKind>(++kind), context.identity->boot_id());
    EXPECT_EQ(SignDraft(draft, context).value()->bytes, one.Text("bytes"));
    EXPECT_EQ(Verify(one.Text("bytes"), certificate_), DropReason::kNone);
  }
}

TEST_F(ProtocolVectorsTest, AP256SignatureNeedsTheLowSAndTheRightKind) {
  const VectorCase one = Case("p256-statement");
  const CertificateRef certificate = Certificate::FromDer(one["certificate"]).value();
  EXPECT_EQ(Verify(one.Text("bytes"), certificate), DropReason::kNone);
  EXPECT_EQ(Verify(one.Text("high_s"), certificate), DropReason::kBadSignature);
  EXPECT_EQ(Verify(one.Text("other_kind"), certificate), DropReason::kBadSignature);
}

TEST_F(ProtocolVectorsTest, AVoucherCoversTheName) {
  const auto verify = [this](const testing::Bytes& der) {
    return VerifyMember(*trust_, Certificate::FromDer(der).value(), kWhileValidUnixS, 0);
  };
  for (const VectorCase& one : Cases("voucher", 2)) {
    EXPECT_EQ(verify(one["certificate"]).value().name, "gw-1");
    EXPECT_THAT(verify(one["other_name"]), HasCode("CERT_UNTRUSTED"));
  }
}

TEST_F(ProtocolVectorsTest, TheHandOverSecretDecryptsTheNextKey) {
  for (const VectorCase& one : Cases("hand-over", 4)) {
    const KekRef secret = HandOverSecret(*ClusterKeyOf(one["old_key"])).value();
    EXPECT_EQ(ToHex(secret->secret().view()), ToHex(one["secret"]));
    const PassedKey passed = DecodePassedKey(one.Text("offer")).value();
    EXPECT_EQ(passed.automatic, one.Text("flags").starts_with('a'));
    EXPECT_EQ(passed.succeeds, one.Text("flags").ends_with('s'));
    EXPECT_EQ(EncodePassedKey(passed), one.Text("offer"));
    const KekRingRef ring = KekRing::Create(secret, {}).value();
    const ClusterKeyRef key = UnwrapKey(passed.wrapped, kVectorCluster, ring.get()).value();
    EXPECT_EQ(ToHex(key->secret().view()), ToHex(one["new_key"]));
    EXPECT_EQ(key->generation(), 12u);
  }
}

TEST_F(ProtocolVectorsTest, EncodesAndVerifiesLabels) {
  const VectorCase one = Case("labels");
  const ClusterKeyRef stale = ClusterKeyOf(one["stale_key"]);
  const ClusterKeyRef fresh = ClusterKeyOf(one["fresh_key"]);
  const LabelSecrets secrets = {{stale->id(), HandOverSecret(*stale).value()},
                                {fresh->id(), HandOverSecret(*fresh).value()}};
  const LeakId closed{1000, 5}, open{2000, 6};
  KeyLabels expected;
  expected.evictions = 0x1122334455667788;
  expected.leaks = {{closed, true}, {open, false}};
  expected.keys[stale->id()].leaks.insert(closed);
  expected.keys[fresh->id()] = expected.FreshLabel();
  EXPECT_EQ(EncodeLabels(expected, secrets), one.Text("envelope"));
  EXPECT_TRUE(VerifyLabels(one.Text("envelope"), secrets) == expected);
}

TEST_F(ProtocolVectorsTest, TransfersTheCaKey) {
  const VectorCase one = Case("ca-key");
  const TransferKey receiver{SecretBytes(one["receiver_private"]), one.Text("receiver_public")};
  const std::string own = EncryptCaKey(authority_, *certificate_, one.Text("offer")).value();
  for (const std::string& encrypted : {one.Text("encrypted"), own}) {
    const SecretBytes key = DecryptTransfer(receiver, "sotto/1 ca-key", encrypted).value();
    EXPECT_EQ(std::string(key.view().begin(), key.view().end()), authority_.key_pem);
  }
}

TEST_F(ProtocolVectorsTest, WritesAndReadsAToken) {
  const VectorCase one = Case("token");
  InviteToken token;
  token.secret = SixteenBytes(one["secret"]);
  token.host_key = HostKeyOf({ToPem(*certificate_), ""}).value();
  token.addresses = {ParseEndpoint("10.0.3.11:7950").value(),
                     ParseEndpoint("[2001:db8::1]:7950").value()};
  token.dns_names = {"sotto.example:7950"};
  EXPECT_EQ(ToString(token), one.Text("text"));
  EXPECT_TRUE(ParseToken(one.Text("text")).value() == token);
  EXPECT_EQ(TokenIdOf(token), one.Text("id"));
}

TEST_F(ProtocolVectorsTest, AJoinSecretDeterminesTheTokenAndTheHostKey) {
  for (const VectorCase& one : Cases("join-secret", 2)) {
    const JoinRole role =
        one.Text("group") == "preshared-issuers" ? JoinRole::kIssuer : JoinRole::kMember;
    InviteToken token = PresharedToken::Derive(one.Text("join_secret"), role).value().token();
    token.dns_names = {"sotto.example:7950"};
    EXPECT_EQ(ToString(token), one.Text("token"));
  }
}

TEST_F(ProtocolVectorsTest, AJoinRequestIsBoundToItsSession) {
  const VectorCase one = Case("join-request");
  invite::JoinRequest request;
  ASSERT_TRUE(request.ParseFromString(one.Text("bytes")));
  EXPECT_EQ(request.version(), 1u);
  EXPECT_EQ(request.secret(), one.Text("secret"));
  EXPECT_EQ(request.name(), "gw-1");
  EXPECT_THAT(PublicKeyOf(request.certificate_request(), one.Text("challenge")),
              IsOkAndHolds(one.Text("public_key")));
  EXPECT_THAT(PublicKeyOf(request.certificate_request(), std::string(64, '0')),
              HasCode("REQUEST_INVALID"));
}

}  // namespace
}  // namespace sotto
