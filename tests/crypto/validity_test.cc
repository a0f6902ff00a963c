#include "crypto/pki/validity.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "crypto/pki/authority.h"
#include "tests/support/test_pki.h"

namespace sotto {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Not;

constexpr int64_t kNow = 1'800'000'000;
constexpr int64_t kDayS = 86'400;

// "2 CERT_EXPIRED" for each finding: its level and code.
std::vector<std::string> Judged(const std::vector<ValidityItem>& items) {
  std::vector<std::string> out;
  for (const ValidityFinding& found : JudgeValidity(items, "gw-1", kNow)) {
    EXPECT_FALSE(found.text.empty());
    EXPECT_FALSE(found.fix.empty());
    out.push_back(std::to_string(static_cast<int>(found.level)) + " " + found.code);
  }
  return out;
}

// Lives for `life` days, of which `left` are to come.
ValidityItem Item(ValidityKind kind, int64_t life, int64_t left, const std::string& name = "O=ca") {
  return {kind, name, "O=ca", kNow + (left - life) * kDayS, kNow + left * kDayS, true};
}

TEST(Validity, SixtyDaysAheadOrInTheLastThirdOfAShorterLife) {
  const struct {
    int64_t life, left;
    bool soon;
  } rows[] = {{800, 61, false}, {800, 59, true}, {7300, 61, false},
              {7300, 59, true}, {90, 31, false}, {90, 29, true},
              {30, 11, false},  {30, 9, true},   {3, 2, false}};
  for (const auto& row : rows) {
    for (const ValidityKind kind : {ValidityKind::kNode, ValidityKind::kAuthority}) {
      std::vector<ValidityItem> items = {Item(kind, row.life, row.left)};
      if (kind == ValidityKind::kAuthority) items.push_back(Item(ValidityKind::kNode, 800, 700));
      if (row.soon) {
        EXPECT_THAT(Judged(items), ElementsAre("1 CERT_EXPIRES_SOON")) << row.life;
      } else if (kind == ValidityKind::kAuthority && row.life >= 800) {
        EXPECT_THAT(Judged(items), ElementsAre("1 CA_EXPIRES_SOON")) << row.life;
      } else {
        EXPECT_THAT(Judged(items), IsEmpty()) << row.life;
      }
    }
  }
}

TEST(Validity, WhatHasEndedOrNotBegun) {
  EXPECT_THAT(Judged({Item(ValidityKind::kNode, 30, 0)}), ElementsAre("2 CERT_EXPIRED"));
  EXPECT_THAT(Judged({Item(ValidityKind::kNode, 30, 31)}), ElementsAre("1 CERT_NOT_YET_VALID"));
  const ValidityItem node = Item(ValidityKind::kNode, 800, 700);
  EXPECT_THAT(Judged({node, Item(ValidityKind::kAuthority, 30, -1)}),
              ElementsAre("2 CERT_EXPIRED"));
  // The one that has ended beside its successor of the same name, and one of nobody here.
  EXPECT_THAT(Judged({node, Item(ValidityKind::kAuthority, 30, -1),
                      Item(ValidityKind::kAuthority, 800, 700)}),
              ElementsAre("0 CERT_EXPIRED"));
  EXPECT_THAT(Judged({node, Item(ValidityKind::kAuthority, 30, -1, "O=other")}),
              ElementsAre("0 CERT_EXPIRED"));
}

TEST(Validity, Lists) {
  EXPECT_THAT(Judged({Item(ValidityKind::kList, 365, 15)}), IsEmpty());
  EXPECT_THAT(Judged({Item(ValidityKind::kList, 365, 13)}), ElementsAre("1 CRL_EXPIRES_SOON"));
  EXPECT_THAT(Judged({Item(ValidityKind::kList, 7, 4)}), IsEmpty());
  EXPECT_THAT(Judged({Item(ValidityKind::kList, 365, -1)}), ElementsAre("1 CRL_EXPIRED"));
  ValidityItem foreign = Item(ValidityKind::kList, 365, 300);
  foreign.counts = false;
  EXPECT_THAT(Judged({foreign}), ElementsAre("1 CRL_WITHOUT_CA"));
  EXPECT_THAT(Judged({foreign, Item(ValidityKind::kList, 365, 300)}),
              ElementsAre("0 CRL_WITHOUT_CA"));
}

// A CA, a node certificate and a revocation list that sotto made `age_s` ago, each for `life_s`.
std::vector<ValidityItem> IssuedBySotto(int64_t life_s, int64_t age_s) {
  const int64_t issued = kNow - age_s;
  const PemPair ca = CreateAuthority("edge", SigningKeyKind::kEd25519, issued, life_s).value();
  IssueRequest request;
  request.identity = {"edge", CertificateRole::kNode, "gw-1"};
  request.not_before_unix_s = issued - kBackdateS;
  request.not_after_unix_s = issued + life_s;
  request.admitted_unix_ms = issued * 1'000;
  const PemPair node = IssueCertificate(ca, request).value();
  const std::string list = CreateRevocationList(ca, {}, issued, life_s, "").value();
  return ValidityItemsOf(*Credentials::FromPem(node.certificate_pem, node.key_pem).value(),
                         *TrustStore::Create(ca.certificate_pem, list, "edge", 1).value());
}

TEST(Validity, BackdatingIsNotPartOfTheLifetime) {
  for (const int64_t days : {1, 7, 14, 28}) {
    SCOPED_TRACE(days);
    const int64_t life = days * kDayS;
    EXPECT_THAT(Judged(IssuedBySotto(life, 0)), IsEmpty());
    EXPECT_THAT(Judged(IssuedBySotto(life, life / 2)), IsEmpty());
    EXPECT_THAT(Judged(IssuedBySotto(life, life * 2 / 3)), ElementsAre("1 CRL_EXPIRES_SOON"));
    EXPECT_THAT(Judged(IssuedBySotto(life, life * 2 / 3 + 1)),
                ElementsAre("1 CERT_EXPIRES_SOON", "1 CERT_EXPIRES_SOON", "1 CRL_EXPIRES_SOON"));
  }
}

class CompanyValidity : public ::testing::Test {
 protected:
  // The findings of a node under a ten-year root, `age_s` after all was issued.
  std::vector<ValidityFinding> FindingsAt(int64_t age_s, const std::string& list = "") const {
    const TrustStoreRef trust = TrustStore::Create(root_.certificate_pem, list, "edge", 1).value();
    return JudgeValidity(ValidityItemsOf(*node_, *trust), "gw-1", kNow + age_s);
  }

  const TestPki pki_{"edge", kNow};
  const PemPair root_ = pki_.Make({.organization = "root", .is_ca = true, .days = 3'650});
  const CredentialsRef node_ = pki_.Use(pki_.Make({.issuer = &root_, .days = 9'000}));
};

TEST_F(CompanyValidity, ARootWarnsSixtyDaysAheadAndNeedsItsSuccessor) {
  EXPECT_THAT(FindingsAt(3'589 * kDayS), IsEmpty());
  for (const auto& [day, code] : {std::pair(3'591, "CERT_EXPIRES_SOON"), {3'651, "CERT_EXPIRED"}}) {
    const std::vector<ValidityFinding> found = FindingsAt(day * kDayS);
    ASSERT_EQ(found.size(), 1u);
    EXPECT_EQ(found[0].code, code);
    EXPECT_THAT(found[0].fix, HasSubstr("successor"));
    EXPECT_THAT(found[0].text, Not(HasSubstr("CA key")));
  }
}

TEST_F(CompanyValidity, AListWarnsInItsLastFivePercent) {
  const std::string list = CreateRevocationList(root_, {}, kNow, 90 * kDayS).value();
  EXPECT_THAT(FindingsAt(83 * kDayS, list), IsEmpty());
  for (const auto& [day, code] : {std::pair(86, "CRL_EXPIRES_SOON"), {91, "CRL_EXPIRED"}}) {
    const std::vector<ValidityFinding> found = FindingsAt(day * kDayS, list);
    ASSERT_EQ(found.size(), 1u);
    EXPECT_EQ(found[0].code, code);
    EXPECT_THAT(found[0].fix, HasSubstr("current list"));
  }
}

TEST_F(CompanyValidity, TheListOfAnotherIntermediateIsToBeKept) {
  const PemPair former = pki_.Make({.issuer = &root_, .organization = "former", .is_ca = true});
  const std::vector<ValidityFinding> found =
      FindingsAt(0, CreateRevocationList(former, {}, kNow, kDayS).value());
  ASSERT_EQ(found.size(), 1u);
  EXPECT_EQ(found[0].level, ValidityLevel::kNote);
  EXPECT_THAT(found[0].text, Not(HasSubstr("no effect")));
  EXPECT_THAT(found[0].fix, HasSubstr("keep the list"));
}

TEST(Validity, ACertificateWithoutAnAdmissionTimeKeepsItsStartDate) {
  const PemPair ca = CreateAuthority("edge", SigningKeyKind::kEd25519, kNow).value();
  IssueRequest request;
  request.identity = {"edge", CertificateRole::kNode, "gw-1"};
  request.not_before_unix_s = kNow - 60;
  request.not_after_unix_s = kNow + 30 * kDayS;
  const std::string pem = IssueCertificate(ca, request).value().certificate_pem;
  EXPECT_EQ(IssuedAt(*Certificate::AllFromPem(pem).value().front()), kNow - 60);
}

}  // namespace
}  // namespace sotto
