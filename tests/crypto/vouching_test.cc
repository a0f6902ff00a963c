// The rules for company certificates. Credentials::Vouch signs whatever a dishonest node asks for,
// so each refusal here is the verifier's.
#include "crypto/pki/vouching.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <openssl/rsa.h>

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "crypto/pki/certificate_internal.h"
#include "crypto/pki/member_pattern.h"
#include "crypto/pki/member_trust.h"
#include "crypto/pki/public_key_internal.h"
#include "crypto/pki/validity.h"
#include "crypto/pki/vouching_internal.h"
#include "gossip/base/bytes.h"
#include "sotto/coded_error.h"
#include "tests/support/status_matchers.h"
#include "tests/support/test_pki.h"

namespace sotto {
namespace {

using ::testing::ElementsAre;

constexpr char kPattern[] = "dns:{name}.shop.example";
constexpr char kOwnUri[] = "sotto://edge-prod/node/gw-1";

class VouchingTest : public ::testing::Test {
 protected:
  TrustStoreRef Trust(std::string_view members = kPattern, std::string_view crl = {},
                      std::string_view record = {}) const {
    return TrustStore::Create(root_.certificate_pem, crl, "edge-prod", 1, nullptr, record, members)
        .value();
  }
  // By default, gw-1's certificate from the root.
  CredentialsRef Company(OddCertificate odd = {}) const {
    if (odd.issuer == nullptr) odd.issuer = &root_;
    if (odd.hosts.empty() && odd.uris.empty()) odd.hosts = {"gw-1.shop.example"};
    return pki_.Use(pki_.Make(odd));
  }
  static CredentialsRef Vouch(const CredentialsRef& company, const std::string& name = "gw-1") {
    return company->Vouch({"edge-prod", CertificateRole::kNode, name}).value();
  }
  // The error code, or else the name.
  std::string Verdict(const std::string& der, const TrustStoreRef& trust) const {
    const auto certificate = Certificate::FromDer(internal::BytesOf(der));
    if (!certificate.ok()) return ErrorCode(certificate.status());
    const auto member = VerifyMember(*trust, *certificate, pki_.now(), 0);
    return member.ok() ? member->name : ErrorCode(member.status());
  }
  std::string Verdict(const CredentialsRef& node, std::string_view members = kPattern) const {
    return Verdict(node->certificate()->der(), Trust(members));
  }
  // The node replaces `from` in its certificate, and signs that with `signer`.
  static std::string Edited(const CredentialsRef& node, const std::string& from,
                            const std::string& to, const CredentialsRef& signer) {
    const std::string& der = node->certificate()->der();
    const size_t body_bytes = 4 + (internal::BytesOf(der)[6] << 8U) + internal::BytesOf(der)[7];
    std::string body = der.substr(4, body_bytes);
    body.replace(body.find(from), from.size(), to);
    return Assembled(body + der.substr(4 + body_bytes, 12),
                     internal::EcdsaDer(signer->Sign(body).value()));
  }
  static std::string Assembled(const std::string& front, const std::string& signature) {
    const std::string all =
        front + '\x03' + static_cast<char>(signature.size() + 1) + '\0' + signature;
    return std::string("\x30\x82") + static_cast<char>(all.size() >> 8) +
           static_cast<char>(all.size() & 0xff) + all;
  }

  const TestPki pki_;
  const PemPair root_ = pki_.Make({.organization = "corp", .is_ca = true});
};

TEST_F(VouchingTest, UsualKeysVouchAndTheNodeSignsWithP256) {
  for (const char* key : {"EC", "P-384", "RSA"}) {
    const CredentialsRef company = Company({.key = key});
    const CredentialsRef node = NodeCredentials(company, *Trust(), "gw-1").value();
    EXPECT_EQ(Verdict(node), "gw-1") << key;
    EXPECT_TRUE(node->certificate()->VerifySignature("text", node->Sign("text").value()));
    EXPECT_EQ(CompanyCertificateOf(*node->certificate())->der(), company->certificate()->der());
    SOTTO_EXPECT_OK(TlsContext::Create(node, Trust(), kAlpnSync, pki_.now()));
    EXPECT_NE(Vouch(company)->certificate()->PublicKeyDer(), node->certificate()->PublicKeyDer());
  }
}

TEST_F(VouchingTest, AnRsaKeySignsTheDocumentedMessageWithPss) {
  const CredentialsRef company = Company({.key = "RSA"});
  const CertificateRef node = Vouch(company)->certificate();
  const std::string message = std::string(64, ' ') + "sotto/1 vouch" + '\0' + kOwnUri + '\0' +
                              node->PublicKeyDer() + company->certificate()->der();
  const std::string signature = internal::ReadVoucher(node->native().x509.get())->signature;
  const internal::EvpMdCtxPtr context(EVP_MD_CTX_new());
  EVP_PKEY_CTX* options = nullptr;
  EVP_DigestVerifyInit(context.get(), &options, EVP_sha256(), nullptr, company->native().key.get());
  EVP_PKEY_CTX_set_rsa_padding(options, RSA_PKCS1_PSS_PADDING);
  EXPECT_EQ(EVP_DigestVerify(context.get(), internal::BytesOf(signature).data(), signature.size(),
                             internal::BytesOf(message).data(), message.size()),
            1);
}

TEST_F(VouchingTest, ASottoCertificateIsUsedAsItIsAndNeverVouches) {
  const CredentialsRef plain = Company({.uris = {kOwnUri}});
  EXPECT_EQ(NodeCredentials(plain, *Trust(), "gw-1").value(), plain);
  EXPECT_EQ(Verdict(Vouch(plain)), "CERT_WRONG_USAGE");
}

TEST_F(VouchingTest, WithoutAPatternOnlyASottoUriGetsIn) {
  EXPECT_EQ(Verdict(Vouch(Company()), ""), "CERT_NO_IDENTITY");
  EXPECT_EQ(Verdict(Vouch(Company({.uris = {kOwnUri}, .key = "P-384"})), ""), "gw-1");
  EXPECT_EQ(Verdict(Company()), "CERT_NO_IDENTITY") << "a company certificate alone";
}

TEST_F(VouchingTest, ASottoUriVouchesOnlyForItself) {
  for (const char* uri :
       {"sotto://edge-prod/node/gw-2", "sotto://other/node/gw-1", "sotto://edge-prod/admin/gw-1"}) {
    const auto company = Company({.uris = {uri}, .hosts = {"gw-1.shop.example"}, .key = "P-384"});
    EXPECT_EQ(Verdict(Vouch(company)), "CERT_WRONG_NAME") << uri;
    EXPECT_EQ(Verdict(Vouch(company), "dns:gw-1.shop.example"), "CERT_WRONG_NAME") << uri;
  }
}

TEST_F(VouchingTest, ThePatternBindsTheNameTheClusterAndTheRole) {
  const CredentialsRef company = Company();
  EXPECT_EQ(Verdict(Vouch(company, "gw-2")), "CERT_WRONG_NAME");
  EXPECT_EQ(Verdict(company->Vouch({"other", CertificateRole::kNode, "gw-1"}).value()),
            "CERT_OTHER_CLUSTER");
  const auto admin = company->Vouch({"edge-prod", CertificateRole::kAdmin, "gw-1"}).value();
  EXPECT_THAT(Trust()->Verify(*admin->certificate(), {}, CertificateRole::kAdmin, pki_.now()),
              HasCode("CERT_WRONG_NAME"));
}

TEST_F(VouchingTest, NamesMatchByteForByte) {
  for (const std::string& host :
       {std::string("gw-1.SHOP.example"), std::string("*.shop.example"),
        std::string("gw-1.shop.example."), std::string("gw-1.shop.example.org"),
        std::string("gw-1.shop.example\0.org", 22), std::string(".shop.example")}) {
    EXPECT_EQ(Verdict(Vouch(Company({.hosts = {host}}))), "CERT_NO_IDENTITY") << host;
  }
  EXPECT_EQ(Verdict(Vouch(Company({.hosts = {"a.b.shop.example"}}), "a.b")), "CERT_NO_IDENTITY");
  EXPECT_EQ(Verdict(Vouch(Company({.hosts = {"GW-1.shop.example"}}), "GW-1")), "CERT_NO_IDENTITY");
  EXPECT_EQ(Verdict(Vouch(Company({.uris = {"gw-1.shop.example"}}))), "CERT_NO_IDENTITY");
  EXPECT_EQ(Verdict(Vouch(Company({.hosts = {"gw-1.shop.example", "gw-2.shop.example"}}))),
            "CERT_NO_IDENTITY");
  const char* spiffe = "uri:spiffe://corp/shop/{name}";
  EXPECT_EQ(Verdict(Vouch(Company({.uris = {"spiffe://corp/shop/gw-1"}})), spiffe), "gw-1");
  EXPECT_EQ(Verdict(Vouch(Company({.uris = {"spiffe://corp/shop/x/gw-1"}})), spiffe),
            "CERT_NO_IDENTITY");
}

TEST_F(VouchingTest, ACommonNameNeverCounts) {
  OddRequest request = pki_.Request("gw-1");
  request.common_name_only = true;
  request.not_after_unix_s = pki_.now() + 60;
  const CredentialsRef company = pki_.Use(IssueOdd(root_, request));
  EXPECT_EQ(Verdict(Vouch(company), "dns:{name}"), "CERT_NO_IDENTITY");
}

TEST_F(VouchingTest, ASharedIdentityTakesAnyNameButOnlyThatIdentity) {
  EXPECT_EQ(Verdict(Vouch(Company({.hosts = {"shop.svc"}}), "pod.7"), "dns:shop.svc"), "pod.7");
  EXPECT_EQ(Verdict(Vouch(Company({.hosts = {"shop.svc2"}})), "dns:shop.svc"), "CERT_NO_IDENTITY");
}

TEST_F(VouchingTest, CasGroupMembersAndVouchedCertificatesNeverVouch) {
  EXPECT_EQ(Verdict(Vouch(Company({.is_ca = true}))), "CERT_WRONG_USAGE");
  EXPECT_EQ(Verdict(Vouch(Vouch(Company()))), "CERT_UNTRUSTED");
  OddRequest request = pki_.Request("gw-1");
  request.not_after_unix_s = pki_.now() + 60;
  request.uri_override = "spiffe://corp/gw-1";
  const auto verdict = [&] {
    return Verdict(Vouch(pki_.Use(IssueOdd(root_, request))), "uri:spiffe://corp/{name}");
  };
  EXPECT_EQ(verdict(), "gw-1");
  request.mark = {"web", "token"};
  EXPECT_EQ(verdict(), "CERT_WRONG_USAGE");
}

TEST_F(VouchingTest, AMissingUsageIsUnrestrictedButOneUsageIsTooFew) {
  EXPECT_EQ(Verdict(Vouch(Company({.usage = ""}))), "gw-1");
  EXPECT_EQ(Verdict(Vouch(Company({.usage = "serverAuth"}))), "CERT_WRONG_USAGE");
  EXPECT_EQ(Verdict(Vouch(Company({.usage = "clientAuth"}))), "CERT_WRONG_USAGE");
}

TEST_F(VouchingTest, OpenSslJudgesTheCompanyCertificate) {
  const PemPair other = pki_.Make({.organization = "corp", .is_ca = true});
  EXPECT_EQ(Verdict(Vouch(Company({.issuer = &other}))), "CERT_UNTRUSTED");
  EXPECT_EQ(Verdict(Vouch(Company({.key = "RSA", .rsa_bits = 1'024}))), "CERT_WEAK_KEY");
  EXPECT_EQ(Verdict(Vouch(Company({.sha1 = true}))), "CERT_WEAK_KEY");
  EXPECT_EQ(Verdict(Vouch(Company({.days = 0}))), "CERT_EXPIRED");
  const CredentialsRef company = Company();
  const std::string list =
      CreateRevocationList(root_, {company->certificate()->SerialHex()}, pki_.now(), 60).value();
  EXPECT_EQ(Verdict(Vouch(company)->certificate()->der(), Trust(kPattern, list)), "CERT_REVOKED");
}

TEST_F(VouchingTest, AnEvictionCoversEveryLaterCertificate) {
  const std::string line = SignEviction(*pki_.Use(root_), "edge-prod", "gw-1", 1'000).value();
  EXPECT_EQ(Verdict(Vouch(Company())->certificate()->der(), Trust(kPattern, "", line)),
            "CERT_REVOKED");
}

TEST_F(VouchingTest, TheNodeChoosesNoField) {
  const CredentialsRef node = Vouch(Company());
  const std::string not_after =
      internal::DerOf(i2d_ASN1_TIME, X509_get0_notAfter(node->certificate()->native().x509.get()));
  const auto verdict = [&](const std::string& from, const std::string& to) {
    return Verdict(Edited(node, from, to, node), Trust());
  };
  EXPECT_EQ(verdict("sotto", "sotto"), "gw-1");
  EXPECT_EQ(verdict("sotto", "corp."), "CERT_UNTRUSTED") << "the issuer";
  EXPECT_EQ(verdict("\x02\x01\x01\x30", "\x02\x01\x02\x30"), "CERT_UNTRUSTED") << "the serial";
  EXPECT_EQ(verdict(not_after, "\x17\x0d" + std::string("491231235959Z")), "CERT_UNTRUSTED");
}

TEST_F(VouchingTest, BothSignaturesCount) {
  const CredentialsRef company = Company();
  const CredentialsRef node = Vouch(company), thief = pki_.Node("thief");
  EXPECT_EQ(Verdict(Edited(node, "sotto", "sotto", thief), Trust()), "CERT_UNTRUSTED");
  EXPECT_EQ(Verdict(Edited(node, node->certificate()->PublicKeyDer(),
                           thief->certificate()->PublicKeyDer(), thief),
                    Trust()),
            "CERT_UNTRUSTED");
  // With a shared identity, a stolen node key must not get another name either.
  EXPECT_EQ(Verdict(Edited(node, "node/gw-1", "node/gw-2", node), Trust("dns:gw-1.shop.example")),
            "CERT_UNTRUSTED");
}

TEST_F(VouchingTest, NobodyCanMakeASecondValidEncoding) {
  const std::string der = Vouch(Company())->certificate()->der();
  const TrustStoreRef trust = Trust();
  EXPECT_EQ(Verdict(std::string("\x30\x83\0", 3) + der.substr(2), trust), "CERT_UNREADABLE");
  for (size_t at = 0; at < der.size(); at += 3) {
    std::string changed = der;
    changed[at] = static_cast<char>(changed[at] ^ 1);
    EXPECT_NE(Verdict(changed, trust), "gw-1") << at;
  }
}

TEST_F(VouchingTest, MembersPassOnTheIntermediateButFilesNeedTheirOwn) {
  const TrustStoreRef trust = Trust();
  std::vector<std::pair<PemPair, CredentialsRef>> nodes;
  for (const char* name : {"first", "second"}) {
    const PemPair ca = pki_.Make({.issuer = &root_, .organization = name, .is_ca = true});
    const CredentialsRef company = Company({.issuer = &ca});
    SOTTO_ASSERT_OK(trust->LearnIssuer(pki_.Use(ca)->certificate(), pki_.now()));
    nodes.emplace_back(ca, company);
  }
  for (const auto& [ca, company] : nodes) {
    const CertificateRef kept =
        VerifyMember(*trust, Vouch(company)->certificate(), pki_.now(), 0).value().certificate;
    ASSERT_EQ(trust->IssuersOf(*kept).size(), 1U);
    EXPECT_EQ(ToPem(*trust->IssuersOf(*kept)[0]), ca.certificate_pem);
    EXPECT_THAT(FindDefects(*company, *trust), ElementsAre(HasCode("CERT_UNTRUSTED")));
  }
}

TEST_F(VouchingTest, AVerdictIsKeptOnlyUnderTheSamePattern) {
  const TrustStoreRef trust = Trust(), same = Trust(), other = Trust("dns:{name}.other.example");
  const CertificateRef kept =
      VerifyMember(*trust, Vouch(Company())->certificate(), pki_.now(), 0).value().certificate;
  EXPECT_EQ(TrustChange(*trust, *same, pki_.now()).QuickVerdict(*kept, "gw-1"), absl::OkStatus());
  EXPECT_EQ(TrustChange(*trust, *other, pki_.now()).QuickVerdict(*kept, "gw-1"), std::nullopt);
  const std::string list = CreateRevocationList(root_, {"01"}, pki_.now(), 60).value();
  const std::string line = SignEviction(*pki_.Use(root_), "edge-prod", "gw-1", 1'000).value();
  for (const TrustStoreRef& next : {Trust(kPattern, list), Trust(kPattern, "", line)}) {
    EXPECT_EQ(TrustChange(*trust, *next, pki_.now()).QuickVerdict(*kept, "gw-1"), std::nullopt);
  }
  EXPECT_EQ(TrustChange(*trust, *same, kept->not_after_unix_s()).QuickVerdict(*kept, "gw-1"),
            std::nullopt);
}

TEST_F(VouchingTest, AllDefectsAreFoundAtOnce) {
  EXPECT_THAT(FindDefects(*Company({.sha1 = true, .usage = "serverAuth"}), *Trust("")),
              ElementsAre(HasCode("CERT_WEAK_KEY"), HasCode("CERT_WRONG_USAGE"),
                          HasCode("CERT_NO_IDENTITY")));
  const std::vector<std::string> hosts(80, std::string(40, 'x'));
  EXPECT_THAT(Company({.hosts = hosts})->Vouch({"edge-prod", CertificateRole::kNode, "gw-1"}),
              HasCode("CERT_UNREADABLE"));
}

TEST_F(VouchingTest, AShortOutsideCertificateWarnsInItsLastTwentieth) {
  const CredentialsRef company = Company({.days = 20});
  const int64_t end = company->certificate()->not_after_unix_s();
  const std::vector<ValidityItem> items = ValidityItemsOf(*company, *Trust());
  EXPECT_TRUE(JudgeValidity(items, "gw-1", end - 86'400 - 60).empty());
  const std::vector<ValidityFinding> found = JudgeValidity(items, "gw-1", end - 86'400 + 60);
  ASSERT_EQ(found.size(), 1U);
  EXPECT_EQ(found[0].fix, "have it renewed by its issuer, O=corp");
  EXPECT_FALSE(IsOutside(*pki_.Node("gw-1")->certificate()));
  const ValidityItem yearly = ValidityItemsOf(*Company({.days = 365}), *Trust())[0];
  EXPECT_EQ(JudgeExpiry(yearly, yearly.not_after_unix_s - 59 * 86'400), Expiry::kSoon);
}

TEST(MemberPatternTest, RefusesWhatCouldMatchTooMuchOrNothing) {
  for (const char* text :
       {"shop.example", "dns:", "cn:{name}", "dns:*.shop.example", "dns:{node}.a",
        "dns:{name}.{name}", "dns:a b", "uri:sotto://a/node/{name}"}) {
    EXPECT_THAT(MemberPattern::Parse(text), HasCode("OPTIONS_INVALID")) << text;
  }
}

TEST(MemberPatternTest, SuggestsAPatternThatMatches) {
  const auto suggested = [](const std::vector<std::string>& names) {
    return SuggestPattern(names, "p1").Text();
  };
  EXPECT_EQ(suggested({"dns:p1", "dns:shop.svc", "dns:p1.shop.svc"}), "dns:{name}.shop.svc");
  EXPECT_EQ(suggested({"uri:spiffe://corp/shop/p1"}), "uri:spiffe://corp/shop/{name}");
  EXPECT_EQ(suggested({"dns:*.svc", "dns:shop1.svc"}), "dns:shop1.svc");
  EXPECT_EQ(suggested({"dns:shop", "dns:shop.prod", "dns:shop.prod.svc"}), "dns:shop.prod.svc");
  EXPECT_EQ(suggested({"dns:localhost.localdomain", "dns:p1", "dns:shop.svc"}), "dns:shop.svc");
  EXPECT_EQ(suggested({"dns:*.svc", "dns:shop"}), "");
}

}  // namespace
}  // namespace sotto
