// Which hosts the cluster record counts as issuers.
#include "gossip/agent/certs/issuer_list.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "tests/support/test_pki.h"

namespace sotto {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

class IssuerListTest : public ::testing::Test {
 protected:
  void Set(const std::string& name, int64_t admitted_ms, IssuerState state) {
    const IssuerEntry issuer{name, admitted_ms, CaKeyId(*trusted_[0]), state};
    ASSERT_TRUE(
        record_.Merge(*SignRecordEntry(*ca_, "c", EntryFor(issuer, record_)), "c", trusted_));
    EXPECT_EQ(StateOf(issuer, record_), state);
  }
  void Evict(const std::string& name, int64_t until_ms) {
    ASSERT_TRUE(record_.Merge(*SignEviction(*ca_, "c", name, until_ms), "c", trusted_));
  }

  const TestPki pki_;
  const CredentialsRef ca_ = *Credentials::FromPem(pki_.ca_pem(), pki_.authority().key_pem);
  const std::vector<CertificateRef> trusted_ = {ca_->certificate()};
  ClusterRecord record_;
};

TEST_F(IssuerListTest, AnEntryNamesOneAdmission) {
  Set("gw-1", 100, IssuerState::kPending);
  EXPECT_FALSE(IsIssuer(record_, "gw-1", 100));
  EXPECT_EQ(PendingIssuers(record_).size(), 1u);
  Set("gw-1", 100, IssuerState::kActive);
  EXPECT_TRUE(IsIssuer(record_, "gw-1", 100));
  EXPECT_FALSE(IsIssuer(record_, "gw-1", 200));
  EXPECT_THAT(PendingIssuers(record_), IsEmpty());
  Set("gw-1", 100, IssuerState::kWithdrawn);
  EXPECT_THAT(Issuers(record_), IsEmpty());
}

TEST_F(IssuerListTest, EvictedHostsThatHadTheKeyAreListedWhileTheCaIsTrusted) {
  Set("active", 100, IssuerState::kActive);
  Set("moved", 100, IssuerState::kMoved);
  Set("pending", 100, IssuerState::kPending);
  Set("sent", 100, IssuerState::kSent);
  Set("withdrawn", 100, IssuerState::kWithdrawn);
  Set("later", 200, IssuerState::kActive);
  for (const IssuerEntry& one : IssuerEntries(record_)) Evict(one.name, 150);
  EXPECT_THAT(EvictedIssuers(record_), ElementsAre("active", "sent", "withdrawn"));
  EXPECT_THAT(PendingIssuers(record_), IsEmpty());
  ASSERT_EQ(Issuers(record_).size(), 1u);
  EXPECT_EQ(Issuers(record_)[0].name, "later");

  ClusterRecord after_replacement;
  after_replacement.Merge(record_.Text(), "c", *Certificate::AllFromPem(TestPki().ca_pem()));
  EXPECT_THAT(EvictedIssuers(after_replacement), IsEmpty());
}

TEST_F(IssuerListTest, ANewIssuerFitsIntoAFullRecord) {
  for (size_t i = 0; i <= ClusterRecord::kEntriesPerKindMax; ++i) {
    Set("gw", static_cast<int64_t>(i), IssuerState::kActive);
  }
  EXPECT_TRUE(IsIssuer(record_, "gw", ClusterRecord::kEntriesPerKindMax));
}

}  // namespace
}  // namespace sotto
