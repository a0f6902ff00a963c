#include "crypto/pki/kept_evictions.h"

#include <gtest/gtest.h>

#include <string>

#include "absl/strings/escaping.h"
#include "crypto/pki/admission_entries.h"
#include "sotto/coded_error.h"
#include "tests/support/test_pki.h"

namespace sotto {
namespace {

class KeptEvictionsTest : public ::testing::Test {
 protected:
  static TrustStoreRef Load(const std::string& cas, const std::string& stored) {
    return TrustStore::Create(cas, "", "edge-prod", 1, nullptr, stored).value();
  }
  std::string Evict(const std::string& name) const {
    return SignEviction(*pki_.Use(pki_.authority()), "edge-prod", name, 1'000).value();
  }
  std::string Verdict(const TrustStore& trust, const std::string& name, const PemPair& ca) const {
    const PemPair node = pki_.Make({.issuer = &ca, .uris = {"sotto://edge-prod/node/" + name}});
    return ErrorCode(
        trust.Verify(*pki_.Use(node)->certificate(), {}, CertificateRole::kNode, kAnyTime)
            .status());
  }

  const TestPki pki_;
  const PemPair company_ = pki_.Make({.organization = "company", .is_ca = true});
  const std::string stored_ =
      RecordToStore(*Load(pki_.ca_pem() + company_.certificate_pem, Evict("gone")));
};

TEST_F(KeptEvictionsTest, AnEvictionOutlastsItsCaAndLaterChangesOfTheRoot) {
  const TrustStoreRef migrated = Load(company_.certificate_pem, stored_);
  EXPECT_EQ(Verdict(*migrated, "gone", company_), "CERT_REVOKED");
  EXPECT_EQ(Verdict(*migrated, "other", company_), "");
  const PemPair next = pki_.Make({.organization = "next", .is_ca = true});
  EXPECT_EQ(Verdict(*Load(next.certificate_pem, RecordToStore(*migrated)), "gone", next),
            "CERT_REVOKED");
}

TEST_F(KeptEvictionsTest, TheRecordEqualsThatOfANodeThatNeverSawTheCa) {
  const TrustStoreRef migrated = Load(company_.certificate_pem, stored_);
  const TrustStoreRef fresh = Load(company_.certificate_pem, "");
  EXPECT_EQ(migrated->record().Digest(), fresh->record().Digest());
  EXPECT_NE(migrated->fingerprint(), fresh->fingerprint()) << "they must not share verdicts";
}

TEST_F(KeptEvictionsTest, NeitherARemovedCaNorAMemberCanAddOne) {
  const TrustStoreRef migrated = Load(company_.certificate_pem, stored_ + Evict("late"));
  EXPECT_EQ(Verdict(*migrated, "late", company_), "");
  ClusterRecord received = migrated->record();
  const std::string sent = RecordToStore(*Load(pki_.ca_pem(), Evict("late")));
  EXPECT_FALSE(received.Merge(sent, "edge-prod", migrated->authorities()));
  EXPECT_EQ(received.Text(), "");
}

TEST_F(KeptEvictionsTest, OnlyANewCaOfSottoWithoutAFormerCaDropsThem) {
  const TestPki next;
  const TrustStoreRef reset = Load(next.ca_pem(), stored_);
  EXPECT_EQ(Verdict(*reset, "gone", next.authority()), "");
  EXPECT_EQ(RecordToStore(*reset), "");
  EXPECT_FALSE(KeptEvictionsOf(*reset).IsStoredIn(stored_));
  const std::string both = RecordToStore(*Load(pki_.ca_pem() + next.ca_pem(), stored_));
  EXPECT_EQ(Verdict(*Load(next.ca_pem(), both), "gone", next.authority()), "CERT_REVOKED");
}

TEST_F(KeptEvictionsTest, TheRevocationOfARejoinEndsWithItsCa) {
  const std::string both = pki_.ca_pem() + company_.certificate_pem;
  const std::string replaced =
      SignRecordEntry(*pki_.Use(pki_.authority()), "edge-prod", ReplacementEntry({}, "back", 1'000))
          .value();
  // The entry that marks the replacement can arrive after the revocation.
  const std::string early = RecordToStore(*Load(both, stored_ + Evict("back")));
  const TrustStoreRef migrated =
      Load(company_.certificate_pem, RecordToStore(*Load(both, early + replaced)));
  EXPECT_EQ(Verdict(*migrated, "back", company_), "");
  EXPECT_EQ(Verdict(*migrated, "gone", company_), "CERT_REVOKED");
}

TEST_F(KeptEvictionsTest, ARetiredCaLeavesOnlyWhatItsSuccessorHasSignedAgain) {
  const TestPki next;
  const auto successor = next.Use(next.authority());
  const auto name_of = [](const Credentials& ca) {
    const Hash256& hash = ca.certificate()->sha256();
    return absl::BytesToHexString(std::string(hash.bytes.begin(), hash.bytes.end()));
  };
  const RecordEntry retired{"ca-retired", name_of(*pki_.Use(pki_.authority())), 1,
                            name_of(*successor)};
  const std::string both = pki_.ca_pem() + next.ca_pem();
  const std::string before = RecordToStore(*Load(both, Evict("gone") + Evict("victim")));
  const TrustStoreRef after =
      Load(both, before + SignRecordEntry(*successor, "edge-prod", retired).value() +
                     SignEviction(*successor, "edge-prod", "gone", 1'001).value());
  ASSERT_EQ(after->authorities().size(), 1u);
  EXPECT_EQ(Verdict(*after, "gone", next.authority()), "CERT_REVOKED");
  EXPECT_EQ(Verdict(*after, "victim", next.authority()), "");
}

TEST_F(KeptEvictionsTest, ADamagedListEvictsNobody) {
  const std::string line = KeptEvictionsOf(*Load(company_.certificate_pem, stored_)).line();
  for (size_t at = 0; at + 1 < line.size(); ++at) {
    std::string flipped = line;
    flipped[at] ^= 1;
    for (const std::string& damaged : {flipped, line.substr(0, at)}) {
      EXPECT_EQ(RecordToStore(*Load(company_.certificate_pem, damaged)), "") << damaged;
    }
  }
}

}  // namespace
}  // namespace sotto
