// Tests certificate requests, and the key and validity of the certificates that a CA signs.
#include "crypto/pki/certificate_request.h"

#include <gtest/gtest.h>

#include <string>

#include "crypto/pki/authority.h"
#include "sotto/coded_error.h"
#include "tests/support/status_matchers.h"
#include "tests/support/test_pki.h"

namespace sotto {
namespace {

constexpr int64_t kNow = 1'800'000'000;
constexpr SigningKeyKind kKinds[] = {SigningKeyKind::kP256, SigningKeyKind::kEd25519};

class CertificateRequestTest : public ::testing::Test {
 protected:
  const TestPki pki_{"edge-prod", kNow};
};

TEST_F(CertificateRequestTest, YieldsACertificateForTheRequestedKey) {
  for (const SigningKeyKind authority_kind : kKinds) {
    const TestPki pki("edge-prod", kNow, authority_kind);
    for (const SigningKeyKind kind : kKinds) {
      const auto key = CreatePrivateKey(kind);
      SOTTO_ASSERT_OK(key);
      const auto request = CreateCertificateRequest(*key, "a session");
      SOTTO_ASSERT_OK(request);
      EXPECT_LE(request->size(), 1'000u) << "more does not fit into an answer between members";
      const auto pem =
          SignCertificateRequest(pki.authority(), *request, pki.Request("gw-2"), "a session");
      SOTTO_ASSERT_OK(pem);
      const auto pair = Credentials::FromPem(*pem, *key);
      SOTTO_ASSERT_OK(pair);
      const CertificateRef certificate = (*pair)->certificate();
      EXPECT_EQ(certificate->KeyText(), kind == SigningKeyKind::kP256 ? "EC P-256" : "ED25519");
      EXPECT_EQ(certificate->not_before_unix_s(), pki.Request("gw-2").not_before_unix_s);
      EXPECT_EQ(certificate->not_after_unix_s(), pki.Request("gw-2").not_after_unix_s);
      const auto who = pki.Trust()->Verify(*certificate, {}, CertificateRole::kNode, kNow);
      SOTTO_ASSERT_OK(who);
      EXPECT_EQ(who->name, "gw-2");
    }
  }
}

TEST_F(CertificateRequestTest, RequestsForTheSameKeyHaveTheSamePublicKey) {
  for (const SigningKeyKind kind : kKinds) {
    const auto key = CreatePrivateKey(kind);
    const auto other = CreatePrivateKey(kind);
    const auto first = PublicKeyOf(*CreateCertificateRequest(*key, "a"), "a");
    SOTTO_ASSERT_OK(first);
    EXPECT_THAT(PublicKeyOf(*CreateCertificateRequest(*key, "b"), "b"), IsOkAndHolds(*first));
    EXPECT_NE(*PublicKeyOf(*CreateCertificateRequest(*other)), *first);
  }
}

TEST_F(CertificateRequestTest, IsValidOnlyForItsChallenge) {
  const auto key = CreatePrivateKey(SigningKeyKind::kP256);
  const std::string of_session(64, 'a');
  for (const std::string& made_for : {std::string(), of_session}) {
    const auto request = CreateCertificateRequest(*key, made_for);
    SOTTO_ASSERT_OK(request);
    SOTTO_EXPECT_OK(PublicKeyOf(*request, made_for));
    for (const std::string& asked :
         {std::string(), of_session, of_session + "a", std::string(63, 'a'), std::string("b")}) {
      if (asked == made_for) continue;
      EXPECT_THAT(PublicKeyOf(*request, asked), HasCode("REQUEST_INVALID"));
      EXPECT_THAT(SignCertificateRequest(pki_.authority(), *request, pki_.Request("gw-2"), asked),
                  HasCode("REQUEST_INVALID"));
    }
  }
}

// Knowing a member's public key is not enough to get a certificate for it.
TEST_F(CertificateRequestTest, ASubstitutedPublicKeyIsRejected) {
  for (const SigningKeyKind kind : kKinds) {
    std::string request = *CreateCertificateRequest(*CreatePrivateKey(kind));
    const std::string own = *PublicKeyOf(request);
    const std::string others = *PublicKeyOf(*CreateCertificateRequest(*CreatePrivateKey(kind)));
    const size_t at = request.find(own);
    ASSERT_NE(at, std::string::npos);
    ASSERT_EQ(own.size(), others.size());
    request.replace(at, own.size(), others);
    EXPECT_THAT(PublicKeyOf(request), HasCode("REQUEST_INVALID"));
  }
}

TEST_F(CertificateRequestTest, CorruptionIsDetected) {
  for (const SigningKeyKind kind : kKinds) {
    const std::string request = *CreateCertificateRequest(*CreatePrivateKey(kind), "a session");
    const std::string key = *PublicKeyOf(request, "a session");
    for (size_t size = 0; size < request.size(); ++size) {
      EXPECT_THAT(PublicKeyOf(request.substr(0, size), "a session"), HasCode("REQUEST_INVALID"));
    }
    EXPECT_THAT(PublicKeyOf(request + '\0', "a session"), HasCode("REQUEST_INVALID"));
    size_t taken = 0;
    for (size_t i = 0; i < request.size(); ++i) {
      std::string damaged = request;
      damaged[i] = static_cast<char>(damaged[i] ^ 1);
      const auto found = PublicKeyOf(damaged, "a session");
      // DER has more than one way to encode the number of bits used in a signature's last byte.
      if (found.ok()) ++taken;
      EXPECT_EQ(found.value_or(key), key) << i;
    }
    EXPECT_LE(taken, 1u);
  }
}

TEST_F(CertificateRequestTest, GarbageIsRejected) {
  for (const std::string& garbage :
       {std::string(), std::string("x"), std::string(100'000, '0'), std::string(4, '\xff'),
        *CreatePrivateKey(SigningKeyKind::kP256), pki_.Node("gw-1")->certificate()->der()}) {
    EXPECT_THAT(PublicKeyOf(garbage), HasCode("REQUEST_INVALID"));
    EXPECT_THAT(SignCertificateRequest(pki_.authority(), garbage, pki_.Request("gw-2")),
                HasCode("REQUEST_INVALID"));
  }
  for (const std::string& key : {std::string(), std::string("junk"), pki_.ca_pem()}) {
    EXPECT_THAT(CreateCertificateRequest(key), HasCode("KEY_FILE_UNREADABLE"));
  }
}

TEST_F(CertificateRequestTest, OtherKindsOfKeysAreRefused) {
  OddCertificate odd;
  odd.issuer = &pki_.authority();
  for (const char* kind : {"RSA", "P-384"}) {
    odd.key = kind;
    const auto request = CreateCertificateRequest(pki_.Make(odd).key_pem);
    SOTTO_ASSERT_OK(request);
    EXPECT_THAT(PublicKeyOf(*request), HasCode("REQUEST_INVALID")) << kind;
  }
}

TEST_F(CertificateRequestTest, SigningValidatesTheNameAndTheDates) {
  const std::string request = *CreateCertificateRequest(*CreatePrivateKey(SigningKeyKind::kP256));
  const auto authority = Certificate::FromPem(pki_.ca_pem());
  SOTTO_ASSERT_OK(authority);
  IssueRequest issue = pki_.Request("gw-2");
  issue.not_after_unix_s = (*authority)->not_after_unix_s();
  SOTTO_EXPECT_OK(SignCertificateRequest(pki_.authority(), request, issue));
  ++issue.not_after_unix_s;
  EXPECT_THAT(SignCertificateRequest(pki_.authority(), request, issue),
              HasCode("CERT_VALIDITY_INVALID"));
  issue.not_after_unix_s = issue.not_before_unix_s;
  EXPECT_THAT(SignCertificateRequest(pki_.authority(), request, issue),
              HasCode("CERT_VALIDITY_INVALID"));
  EXPECT_THAT(SignCertificateRequest(pki_.authority(), request, pki_.Request("gw,URI:x")),
              HasCode("MEMBER_NAME_INVALID"));
}

TEST_F(CertificateRequestTest, SigningRequiresAMatchingCaCertificateAndKey) {
  const std::string request = *CreateCertificateRequest(*CreatePrivateKey(SigningKeyKind::kP256));
  EXPECT_THAT(SignCertificateRequest(pki_.Issue("gw-1"), request, pki_.Request("gw-2")),
              HasCode("CA_UNREADABLE"));
  const TestPki other("edge-prod", kNow);
  EXPECT_THAT(SignCertificateRequest({pki_.ca_pem(), other.authority().key_pem}, request,
                                     pki_.Request("gw-2")),
              HasCode("CERT_KEY_MISMATCH"));
}

}  // namespace
}  // namespace sotto
