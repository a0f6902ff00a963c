// When a node concludes that it is evicted, and when it stops believing that.
#include "gossip/agent/eviction/self_eviction.h"

#include <gtest/gtest.h>

#include <fstream>
#include <string>
#include <vector>

#include "crypto/pki/authority.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_dir.h"

namespace sotto {
namespace {

constexpr int64_t kNow = 1'800'000'000'000;
constexpr int64_t kLater = kNow + 2 * SelfEviction::kRejectionMs;

NodeView Seeing(const std::vector<std::string>& alive) {
  NodeView view;
  for (const std::string& name : alive) view.members.emplace_back().name = name;
  view.members.emplace_back().is_self = true;
  return view;
}

std::vector<Refusal> RejectedBy(const std::vector<std::string>& peers) {
  std::vector<Refusal> refusals;
  for (const std::string& peer : peers) refusals.push_back({kNow, "TLS_REFUSED_REVOKED", peer, ""});
  return refusals;
}

class SelfEvictionTest : public ::testing::Test {
 protected:
  const TempDir folder_;
  SelfEviction self_{folder_.path(), "17"};
};

TEST_F(SelfEvictionTest, AStrangerHasNoEffect) {
  self_.Update(Seeing({}), RejectedBy({"10.0.0.9:7950", "[::1]:7950"}), {}, kNow);
  EXPECT_FALSE(self_.is_evicted());
}

TEST_F(SelfEvictionTest, OneMemberDoesNotOutvoteAnother) {
  self_.Update(Seeing({"liar", "honest"}), RejectedBy({"liar"}), {}, kNow);
  EXPECT_FALSE(self_.is_evicted());
  EXPECT_TRUE(self_.IsRejectedBy("liar"));
  // The lie is forgotten by the time that the node is alone for another reason.
  self_.Update(Seeing({}), RejectedBy({"liar"}), {}, kLater);
  EXPECT_FALSE(self_.is_evicted());
}

TEST_F(SelfEvictionTest, AnIsolatedNodeHasNoSupporters) {
  NodeView view = Seeing({"a", "b", "c"});
  view.standing.isolated = true;
  self_.Update(view, RejectedBy({"a"}), {}, kNow);
  EXPECT_TRUE(self_.is_evicted());
}

TEST_F(SelfEvictionTest, ItLastsAcrossARestartButNotAcrossARejoin) {
  self_.Update(Seeing({"a"}), RejectedBy({"a"}), {}, kNow);
  SOTTO_ASSERT_OK(SelfEviction::Store(folder_.path(), self_.Text()));
  SelfEviction restarted(folder_.path(), "17");
  restarted.Update(Seeing({}), {}, {}, kLater);
  EXPECT_TRUE(restarted.is_evicted());
  EXPECT_EQ(restarted.Text(), restarted.stored_text());
  EXPECT_FALSE(SelfEviction(folder_.path(), "18").is_evicted());
}

TEST_F(SelfEvictionTest, AMemberThatAcceptsTheNodeEndsIt) {
  self_.Update(Seeing({}), RejectedBy({"liar"}), {}, kNow);
  ASSERT_TRUE(self_.is_evicted());
  self_.Update(Seeing({"honest"}), RejectedBy({"liar"}), {}, kNow + 1);
  EXPECT_FALSE(self_.is_evicted());
  EXPECT_EQ(self_.Text(), "");
}

// An issuer that a thief has evicted recovers with `sotto ca rotate --compromised`.
TEST_F(SelfEvictionTest, ANewAdmissionEndsItWithoutARestart) {
  self_.Update(Seeing({}), RejectedBy({"a"}), {}, kNow);
  self_.SetAdmission("17", kNow + 1);
  ASSERT_TRUE(self_.is_evicted());
  self_.SetAdmission("18", kNow + 1);
  self_.Update(Seeing({}), RejectedBy({"a"}), {}, kNow + 2);
  EXPECT_FALSE(self_.is_evicted());
}

TEST_F(SelfEvictionTest, EvictingTheOnlyAccuserEndsIt) {
  self_.Update(Seeing({}), RejectedBy({"liar"}), {}, kNow);
  ASSERT_TRUE(self_.is_evicted());
  const PemPair pem = *CreateAuthority("edge", SigningKeyKind::kP256, kNow / 1000);
  const CredentialsRef ca = *Credentials::FromPem(pem.certificate_pem, pem.key_pem);
  Evictions evictions;
  ASSERT_TRUE(evictions.Add(*SignEviction(*ca, "edge", "liar", kNow + 5), "edge",
                            std::vector{ca->certificate()}));
  self_.Update(Seeing({}), RejectedBy({"liar"}), evictions, kNow + 6);
  EXPECT_FALSE(self_.is_evicted());
}

TEST_F(SelfEvictionTest, ADamagedFileCountsUntilAMemberAcceptsTheNode) {
  std::ofstream(folder_.File("revoked")) << "sotto-revoked 1\n17\n";
  SelfEviction restarted(folder_.path(), "17");
  restarted.Update(Seeing({}), {}, {}, kNow);
  EXPECT_TRUE(restarted.is_evicted());
  restarted.Update(Seeing({"a"}), {}, {}, kNow);
  EXPECT_FALSE(restarted.is_evicted());
}

}  // namespace
}  // namespace sotto
