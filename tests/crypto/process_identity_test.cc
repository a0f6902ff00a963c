#include <gtest/gtest.h>

#include <array>
#include <thread>
#include <vector>

#include "crypto/frame/frame_codec.h"
#include "tests/support/status_matchers.h"

namespace sotto {
namespace {

// With a known key pair, any holder of the cluster key could decrypt all datagrams.
TEST(ProcessIdentityTest, EachIdentityHasItsOwnKeyPairAndBootId) {
  const ProcessIdentityRef first = ProcessIdentity::Create("edge-prod", "gw-0").value();
  const ProcessIdentityRef second = ProcessIdentity::Create("edge-prod", "gw-0").value();
  EXPECT_NE(first->x25519_public(), second->x25519_public());
  EXPECT_NE(first->boot_id().bytes, second->boot_id().bytes);
}

// The nodes of a process and its checks may use one identity from several threads.
TEST(ProcessIdentityTest, KeyAgreementIsThreadSafe) {
  constexpr int kOthers = 4;
  const auto self = ProcessIdentity::Create("edge-prod", "gw-0");
  SOTTO_ASSERT_OK(self);
  std::vector<std::thread> threads;
  for (int i = 0; i < kOthers; ++i) {
    threads.emplace_back([&] {
      for (int round = 0; round < 50; ++round) {
        const auto other = ProcessIdentity::Create("edge-prod", "gw-1");
        SOTTO_ASSERT_OK(other);
        const auto ours = (*self)->Agree((*other)->x25519_public());
        const auto theirs = (*other)->Agree((*self)->x25519_public());
        SOTTO_ASSERT_OK(ours);
        SOTTO_ASSERT_OK(theirs);
        ASSERT_EQ(*ours, *theirs);
      }
    });
  }
  for (std::thread& thread : threads) thread.join();
}

TEST(ProcessIdentityTest, ASmallOrderPointDoesNotAffectLaterAgreements) {
  const auto self = ProcessIdentity::Create("edge-prod", "gw-0");
  const auto other = ProcessIdentity::Create("edge-prod", "gw-1");
  SOTTO_ASSERT_OK(self);
  SOTTO_ASSERT_OK(other);
  const auto before = (*self)->Agree((*other)->x25519_public());
  SOTTO_ASSERT_OK(before);
  EXPECT_THAT((*self)->Agree({}), HasCode("PEER_KEY_BAD"));
  EXPECT_THAT((*self)->Agree({1}), HasCode("PEER_KEY_BAD"));
  const auto after = (*self)->Agree((*other)->x25519_public());
  SOTTO_ASSERT_OK(after);
  EXPECT_EQ(*before, *after);
}

}  // namespace
}  // namespace sotto
