// Revocation lists, intermediate authorities, and the files they come in.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "crypto/pki/authority.h"
#include "sotto/certificate.h"
#include "tests/support/status_matchers.h"
#include "tests/support/test_pki.h"

namespace sotto {
namespace {

constexpr int64_t kNow = 1'800'000'000;
constexpr int64_t kDayS = 86'400;
constexpr char kNode[] = "sotto://edge-prod/node/gw-1";

class TrustStoreTest : public ::testing::Test {
 protected:
  static absl::StatusOr<CertificateIdentity> Verify(const TrustStore& trust, const PemPair& pair,
                                                    int64_t now = kNow) {
    const auto credentials = Credentials::FromPem(pair.certificate_pem, pair.key_pem);
    if (!credentials.ok()) return credentials.status();
    return trust.Verify(*(*credentials)->certificate(), (*credentials)->chain(),
                        CertificateRole::kNode, now);
  }
  static absl::StatusOr<CertificateIdentity> VerifyLeafAlone(const TrustStore& trust,
                                                             const PemPair& pair) {
    const auto leaf = Certificate::FromPem(pair.certificate_pem);
    return trust.Verify(**leaf, {}, CertificateRole::kNode, kNow);
  }
  static absl::StatusOr<TrustStoreRef> Trust(const std::string& ca, const std::string& crl = "") {
    return TrustStore::Create(ca, crl, "edge-prod", 1);
  }
  static std::string SerialOf(const PemPair& pair) {
    return (*Certificate::FromPem(pair.certificate_pem))->SerialHex();
  }
  // `pair` with further certificates behind its own.
  static PemPair With(PemPair pair, std::initializer_list<const PemPair*> above) {
    for (const PemPair* one : above) pair.certificate_pem += one->certificate_pem;
    return pair;
  }

  TestPki pki_{"edge-prod", kNow};
};

// ---- revocation ---------------------------------------------------------------------------------

TEST_F(TrustStoreTest, AListPastItsDateRevokesWhomItNamesAndRefusesNobodyElse) {
  const PemPair bad = pki_.Issue("gw-1");
  const PemPair good = pki_.Issue("gw-2");
  const TrustStoreRef trust = pki_.Trust(pki_.Revoke({SerialOf(bad)}, kNow, kDayS));
  for (const int64_t now : {kNow - 2 * kDayS, kNow, kNow + 20 * kDayS}) {
    EXPECT_THAT(Verify(*trust, bad, std::max(now, kNow - 200)), HasCode("CERT_REVOKED")) << now;
    SOTTO_EXPECT_OK(Verify(*trust, good, std::max(now, kNow - 200)));
  }
}

// The order of docs/certificates.md, with a list set all the time. Both authorities have one name.
TEST_F(TrustStoreTest, AChangeOfAuthorityWorksWithAListAtEveryStep) {
  const TestPki next("edge-prod", kNow);
  const PemPair thrown_out = pki_.Issue("gw-2");
  const PemPair old_one = pki_.Issue("gw-1");
  const PemPair new_one = next.Issue("gw-1");
  const PemPair new_bad = next.Issue("gw-3");
  const std::string old_list = pki_.Revoke({SerialOf(thrown_out)}, kNow, kDayS);
  const std::string new_list = next.Revoke({SerialOf(new_bad)}, kNow, kDayS);

  const auto both = Trust(pki_.ca_pem() + next.ca_pem(), old_list);
  SOTTO_ASSERT_OK(both);
  SOTTO_EXPECT_OK(Verify(**both, old_one));
  SOTTO_EXPECT_OK(Verify(**both, new_one));
  EXPECT_THAT(Verify(**both, thrown_out), HasCode("CERT_REVOKED"));

  for (const std::string& lists : {old_list + new_list, new_list + old_list}) {
    const auto two = Trust(next.ca_pem() + pki_.ca_pem(), lists);
    SOTTO_ASSERT_OK(two);
    SOTTO_EXPECT_OK(Verify(**two, old_one));
    SOTTO_EXPECT_OK(Verify(**two, new_one));
    EXPECT_THAT(Verify(**two, thrown_out), HasCode("CERT_REVOKED"));
    EXPECT_THAT(Verify(**two, new_bad), HasCode("CERT_REVOKED"));
  }

  const auto after = Trust(next.ca_pem(), old_list);
  SOTTO_ASSERT_OK(after);
  SOTTO_EXPECT_OK(Verify(**after, new_one));
  EXPECT_THAT(Verify(**after, thrown_out), HasCode("CERT_UNTRUSTED"));
  ASSERT_EQ((*after)->RevocationLists().size(), 1u);
  EXPECT_FALSE((*after)->RevocationLists()[0].counts);
}

TEST_F(TrustStoreTest, AListOfAnotherAuthorityRevokesNobody) {
  const PemPair node = pki_.Issue("gw-1");
  const TestPki other("edge-prod", kNow);
  const auto trust = Trust(pki_.ca_pem(), other.Revoke({SerialOf(node)}, kNow, kDayS));
  SOTTO_ASSERT_OK(trust);
  SOTTO_EXPECT_OK(Verify(**trust, node));
  EXPECT_FALSE((*trust)->RevocationLists()[0].counts);
}

// One bit of a list, wherever it lies: the list is refused, or does what it did.
TEST_F(TrustStoreTest, AChangedListIsRefused) {
  const PemPair bad = pki_.Issue("gw-1");
  const std::string list = pki_.Revoke({SerialOf(bad)}, kNow, kDayS);
  const size_t first = list.find('\n') + 1;
  const size_t end = list.find("-----END");
  int refused = 0;
  for (size_t at = first; at < end; at += 7) {
    if (list[at] == '\n' || list[at] == '=') continue;
    std::string changed = list;
    changed[at] = changed[at] == 'A' ? 'B' : 'A';
    const auto trust = Trust(pki_.ca_pem(), changed);
    if (!trust.ok()) {
      EXPECT_THAT(trust, HasCode("CRL_UNREADABLE"));
      ++refused;
    } else if (Verify(**trust, bad).ok()) {
      // The name or key id of its signer was changed, which is another authority's list.
      EXPECT_FALSE((*trust)->RevocationLists()[0].counts) << at;
    }
  }
  EXPECT_GT(refused, 20);
  EXPECT_THAT(Trust(pki_.ca_pem(), "junk"), HasCode("CRL_UNREADABLE"));
  EXPECT_THAT(Trust(pki_.ca_pem(), list + list.substr(0, 200)), HasCode("CRL_UNREADABLE"));
}

TEST_F(TrustStoreTest, ANewListKeepsWhatTheFormerHad) {
  const PemPair one = pki_.Issue("gw-1");
  const PemPair two = pki_.Issue("gw-2");
  const std::string first = pki_.Revoke({SerialOf(one)}, kNow, kDayS);
  const auto second =
      CreateRevocationList(pki_.authority(), {SerialOf(two), SerialOf(one)}, kNow, kDayS, first);
  SOTTO_ASSERT_OK(second);
  const TrustStoreRef trust = pki_.Trust(*second);
  EXPECT_THAT(Verify(*trust, one), HasCode("CERT_REVOKED"));
  EXPECT_THAT(Verify(*trust, two), HasCode("CERT_REVOKED"));
  const RevocationListInfo info = trust->RevocationLists()[0];
  EXPECT_EQ(info.number, "02");
  EXPECT_EQ(info.revoked, 2u);
  EXPECT_TRUE(info.counts);
  const TestPki other("edge-prod", kNow);
  for (const std::string& former :
       {other.Revoke({}, kNow, kDayS), std::string("junk"), std::string("\n"), first + first}) {
    EXPECT_THAT(CreateRevocationList(pki_.authority(), {}, kNow, kDayS, former),
                HasCode("CRL_UNREADABLE"));
  }
}

// ---- intermediate authorities -------------------------------------------------------------------

class IntermediateTest : public TrustStoreTest {
 protected:
  const PemPair root_ = pki_.Make({.organization = "root", .is_ca = true, .days = 900});
  const PemPair between_ =
      pki_.Make({.issuer = &root_, .organization = "between", .is_ca = true, .days = 60});
  const PemPair leaf_ = pki_.Make({.issuer = &between_, .uris = {kNode}, .days = 90});
};

TEST_F(IntermediateTest, BehindTheLeafItIsEnough) {
  const auto trust = Trust(root_.certificate_pem);
  SOTTO_ASSERT_OK(trust);
  const auto alone = Verify(**trust, leaf_);
  EXPECT_THAT(alone, HasCode("CERT_UNTRUSTED"));
  EXPECT_THAT(std::string(alone.status().message()), ::testing::HasSubstr("O=between"));
  SOTTO_EXPECT_OK(Verify(**trust, With(leaf_, {&between_})));
  // Seen once, it vouches for the others under it, whose statements name the leaf alone.
  SOTTO_EXPECT_OK(VerifyLeafAlone(**trust, leaf_));
  SOTTO_EXPECT_OK(VerifyLeafAlone(**trust, pki_.Make({.issuer = &between_, .uris = {kNode}})));
  // Another store of the same process knows it only through the same pool.
  EXPECT_THAT(VerifyLeafAlone(**Trust(root_.certificate_pem), leaf_), HasCode("CERT_UNTRUSTED"));
  const auto next =
      TrustStore::Create(root_.certificate_pem, "", "edge-prod", 2, (*trust)->issuers());
  SOTTO_EXPECT_OK(VerifyLeafAlone(**next, leaf_));
}

TEST_F(IntermediateTest, InAnyOrderWithTheRootAndAnOldLeaf) {
  const auto trust = Trust(root_.certificate_pem);
  PemPair mixed = leaf_;
  mixed.certificate_pem = root_.certificate_pem + between_.certificate_pem +
                          pki_.Issue("gw-1").certificate_pem + leaf_.certificate_pem;
  SOTTO_EXPECT_OK(Verify(**trust, mixed));
}

TEST_F(IntermediateTest, WithoutItsRootItIsWhereTheChainEnds) {
  const auto trust = Trust(between_.certificate_pem);
  SOTTO_ASSERT_OK(trust);
  SOTTO_EXPECT_OK(Verify(**trust, leaf_));
  const PemPair sister = pki_.Make({.issuer = &root_, .organization = "sister", .is_ca = true});
  const PemPair outsider = pki_.Make({.issuer = &sister, .uris = {kNode}});
  EXPECT_THAT(Verify(**trust, With(outsider, {&sister})), HasCode("CERT_UNTRUSTED"));
}

TEST_F(IntermediateTest, WhoMayNotIssueIsNone) {
  const auto trust = Trust(root_.certificate_pem + pki_.ca_pem());
  SOTTO_ASSERT_OK(trust);
  // A leaf as an authority.
  const PemPair leaf = pki_.Make({.issuer = &root_, .organization = "leaf", .uris = {kNode}});
  const PemPair under_leaf = pki_.Make({.issuer = &leaf, .uris = {kNode}});
  EXPECT_THAT(Verify(**trust, With(under_leaf, {&leaf})), HasCode("CERT_UNTRUSTED"));
  // An authority under one whose path length is 0, as sotto makes them.
  const PemPair deep = pki_.Make({.issuer = &pki_.authority(), .organization = "x", .is_ca = true});
  const PemPair under_deep = pki_.Make({.issuer = &deep, .uris = {kNode}});
  EXPECT_THAT(Verify(**trust, With(under_deep, {&deep})), HasCode("CERT_UNTRUSTED"));
  // Neither is remembered.
  EXPECT_THAT((*trust)->LearnIssuer(*Certificate::FromPem(leaf.certificate_pem), kNow),
              HasCode("CERT_UNTRUSTED"));
  EXPECT_THAT(VerifyLeafAlone(**trust, under_deep), HasCode("CERT_UNTRUSTED"));
  EXPECT_THAT(VerifyLeafAlone(**trust, under_leaf), HasCode("CERT_UNTRUSTED"));
}

TEST_F(IntermediateTest, AnEndedOneEndsWhatStandsUnderIt) {
  const auto trust = Trust(root_.certificate_pem);
  const PemPair pair = With(leaf_, {&between_});
  SOTTO_EXPECT_OK(Verify(**trust, pair, kNow + 59 * kDayS));
  EXPECT_THAT(Verify(**trust, pair, kNow + 61 * kDayS), HasCode("CERT_EXPIRED"));
}

TEST_F(IntermediateTest, ListsOfTheRootAndOfTheIntermediateCount) {
  const auto list = [](const PemPair& authority, const PemPair& bad) {
    return *CreateRevocationList(authority, {SerialOf(bad)}, kNow, kDayS);
  };
  const PemPair good = pki_.Make({.issuer = &between_, .uris = {kNode}});
  const auto by_between = Trust(root_.certificate_pem, list(between_, leaf_));
  SOTTO_ASSERT_OK(by_between);
  EXPECT_THAT(Verify(**by_between, With(leaf_, {&between_})), HasCode("CERT_REVOKED"));
  SOTTO_EXPECT_OK(Verify(**by_between, With(good, {&between_})));
  EXPECT_TRUE((*by_between)->RevocationLists()[0].counts);
  const auto by_root = Trust(root_.certificate_pem, list(root_, between_));
  SOTTO_ASSERT_OK(by_root);
  EXPECT_THAT(Verify(**by_root, With(good, {&between_})), HasCode("CERT_REVOKED"));
}

// ---- files as people save them ------------------------------------------------------------------

std::string Replaced(std::string text, const std::string& from, const std::string& to) {
  for (size_t at = 0; (at = text.find(from, at)) != std::string::npos; at += to.size()) {
    text.replace(at, from.size(), to);
  }
  return text;
}

std::string Utf16(const std::string& text) {
  std::string wide = "\xff\xfe";
  for (const char c : text) wide += {c, '\0'};
  return wide;
}

TEST_F(TrustStoreTest, FilesAsPeopleSaveThem) {
  const PemPair node = pki_.Issue("gw-1");
  struct Habit {
    const char* name;
    std::string (*save)(const std::string&);
  };
  const Habit habits[] = {
      {"byte order mark", [](const std::string& t) { return "\xef\xbb\xbf" + t; }},
      {"CRLF", [](const std::string& t) { return Replaced(t, "\n", "\r\n"); }},
      {"blank lines", [](const std::string& t) { return "\n\n" + Replaced(t, "\n", "\n\n"); }},
      {"indented", [](const std::string& t) { return "  " + Replaced(t, "\n", " \n\t"); }},
      {"text around", [](const std::string& t) { return "Bag Attributes\n: x\n" + t + "bye"; }},
      {"no newline at the end", [](const std::string& t) { return t.substr(0, t.size() - 1); }},
      {"UTF-16", [](const std::string& t) { return Utf16(t); }},
  };
  const std::string list = pki_.Revoke({SerialOf(node)}, kNow, kDayS);
  for (const Habit& habit : habits) {
    const auto trust = Trust(habit.save(pki_.ca_pem()), habit.save(list));
    SOTTO_ASSERT_OK(trust) << habit.name;
    const PemPair saved{habit.save(node.certificate_pem), habit.save(node.key_pem)};
    EXPECT_THAT(Verify(**trust, saved), HasCode("CERT_REVOKED")) << habit.name;
  }
  // `cat` of files without a newline at the end; the key in the certificate's file.
  const std::string ca = pki_.ca_pem().substr(0, pki_.ca_pem().size() - 1);
  const auto two = Trust(ca + TestPki("edge-prod", kNow).ca_pem());
  SOTTO_ASSERT_OK(two);
  EXPECT_EQ((*two)->authorities().size(), 2u);
  const std::string whole = node.key_pem + node.certificate_pem;
  SOTTO_EXPECT_OK(Credentials::FromPem(whole, whole));
  // What the browser saves, and what a web server gives as a list.
  const std::string der = (*Certificate::FromPem(pki_.ca_pem()))->der();
  SOTTO_EXPECT_OK(Trust(der));
}

TEST_F(TrustStoreTest, ADamagedBundleIsRefusedWithThePlace) {
  const std::string good = pki_.ca_pem();
  const std::string other = TestPki("edge-prod", kNow).ca_pem();
  const auto lines = std::count(good.begin(), good.end(), '\n');
  const std::string second = "line " + std::to_string(lines + 1) + ":";
  const std::string cut = other.substr(0, 200);
  for (const std::string& bundle :
       {good + cut, good + cut + good, good + Replaced(other, "M", "?"),
        good + Replaced(other, "A", ""), good + other.substr(other.find('\n') + 1)}) {
    const auto trust = Trust(bundle);
    EXPECT_THAT(trust, HasCode("CA_UNREADABLE"));
    if (bundle.find("BEGIN", good.size()) != std::string::npos) {
      EXPECT_THAT(std::string(trust.status().message()), ::testing::HasSubstr(second));
    }
  }
}

TEST_F(TrustStoreTest, ABundleOfHundredsIsReadWhole) {
  std::string bundle;
  for (int i = 0; i < 70; ++i) {
    bundle += pki_.Make({.organization = "ca " + std::to_string(i), .is_ca = true}).certificate_pem;
  }
  const auto trust = Trust(bundle + pki_.ca_pem());
  SOTTO_ASSERT_OK(trust);
  EXPECT_EQ((*trust)->authorities().size(), 71u);
  SOTTO_EXPECT_OK(Verify(**trust, pki_.Issue("gw-1")));
}

TEST_F(TrustStoreTest, WhatIsMissingIsSaid) {
  const PemPair node = pki_.Issue("gw-1");
  const auto swapped = Credentials::FromPem(node.key_pem, node.certificate_pem);
  EXPECT_THAT(swapped, HasCode("CERT_UNREADABLE"));
  EXPECT_THAT(std::string(swapped.status().message()), ::testing::HasSubstr("only PRIVATE KEY"));
}

}  // namespace
}  // namespace sotto
