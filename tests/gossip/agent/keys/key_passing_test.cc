// Tests key transfer between members with separate stores: the common order of keys, which keys
// decrypt an offer, and which claims of a member are accepted.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <vector>

#include "crypto/kek/envelope.h"
#include "gossip/agent/keys/exchange/passed_key.h"
#include "gossip/agent/keys/keyring/key_lineage.h"
#include "gossip/agent/keys/keyring/local_keyring.h"
#include "sotto/coded_error.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_dir.h"

namespace sotto {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::SizeIs;

constexpr char kCluster[] = "edge";

ClusterKeyRef MakeKey(uint8_t seed, uint64_t generation = 1) {
  std::vector<uint8_t> bytes(32);
  for (size_t i = 0; i < bytes.size(); ++i) bytes[i] = static_cast<uint8_t>(0x91 * seed + 11 * i);
  return *ClusterKey::Create(SecretBytes(bytes), kCluster, generation);
}

// A member whose key table the test sets.
class Member {
 public:
  explicit Member(KeyPolicy policy = {})
      : policy_(std::move(policy)), agent_({kCluster, "gw-1", policy_}, NodeKeys()) {}

  // `keys` holds key seeds and states, oldest first. The last ACTIVE key encrypts.
  void Store(const std::vector<std::pair<uint8_t, KeyState>>& keys) {
    KeyRows rows;
    rows.row = "ClusterEncryptionKey";
    for (const auto& [seed, state] : keys) {
      KeyRow row;
      row.generation = rows.keys.size() + 1;
      const ClusterKeyRef key = MakeKey(seed, row.generation);
      row.id = key->id();
      row.state = state;
      if (state != KeyState::kRemoved) row.value = *KeyRowText(*key, policy_);
      if (state == KeyState::kActive) rows.value = row.value;
      rows.keys.push_back(std::move(row));
    }
    SOTTO_EXPECT_OK(agent_.Judge(std::move(rows)).status);
  }
  KeyPeer Peer() const {
    KeyPeer peer;
    peer.sealing = agent_.ring().sealing;
    peer.known = agent_.KnownKeys();
    return peer;
  }
  std::string OfferTo(const Member& other, uint8_t seed) const {
    return agent_.OfferTo(MakeKey(seed)->id(), other.Peer());
  }
  const NodeKey* Find(uint8_t seed) {
    ring_ = agent_.ring();
    return ring_.Find(MakeKey(seed)->id());
  }
  LocalKeyring& agent() { return agent_; }

 private:
  const KeyPolicy policy_;
  LocalKeyring agent_;
  NodeKeys ring_;
};

constexpr auto kActive = KeyState::kActive;
constexpr auto kPrepared = KeyState::kPrepared;
constexpr auto kRemoved = KeyState::kRemoved;

TEST(KeyPassing, ANewKeyReachesAMemberWithAnotherStore) {
  Member maker;
  Member taker;
  maker.Store({{1, kActive}});
  taker.Store({{1, kActive}});
  maker.Store({{1, kActive}, {2, kPrepared}});
  SOTTO_ASSERT_OK(maker.agent().NoteMade(*MakeKey(2)));
  const std::string offer = maker.OfferTo(taker, 2);
  EXPECT_TRUE(IsPassedKey(offer)) << offer;
  SOTTO_ASSERT_OK(taker.agent().Take(offer));
  ASSERT_THAT(taker.agent().TakenKeys(), SizeIs(1));
  EXPECT_EQ(taker.agent().Claim().held_id, MakeKey(1)->id()) << "it is not in its store yet";
  taker.Store({{1, kActive}, {2, kPrepared}});
  EXPECT_THAT(taker.agent().TakenKeys(), IsEmpty());
  EXPECT_EQ(taker.agent().Claim().held_id, MakeKey(2)->id());
  EXPECT_EQ(taker.agent().NumberOf(MakeKey(2)->id()), 2u);
  EXPECT_EQ(maker.OfferTo(taker, 2), "") << "it has it";
}

TEST(KeyPassing, AMemberThatMissedManyRotationsReceivesTheLatestKey) {
  Member awake;
  Member asleep;
  asleep.Store({{1, kActive}});
  awake.Store({{1, kActive}});
  for (uint8_t seed = 2; seed < 40; ++seed) {
    std::vector<std::pair<uint8_t, KeyState>> keys;
    for (uint8_t old = 1; old < seed; ++old) keys.emplace_back(old, kRemoved);
    keys.emplace_back(seed, kActive);
    awake.Store(keys);
  }
  SOTTO_ASSERT_OK(asleep.agent().Take(awake.OfferTo(asleep, 39)));
  ASSERT_THAT(asleep.agent().TakenKeys(), SizeIs(1));
  // The returning member does not offer its old key to the others.
  EXPECT_EQ(asleep.OfferTo(awake, 1), "");
}

TEST(KeyPassing, AnOfferCannotBeDecryptedWithoutAClusterKey) {
  Member maker;
  Member stranger;
  Member member;
  maker.Store({{1, kActive}});
  member.Store({{1, kActive}});
  maker.Store({{1, kRemoved}, {2, kActive}});
  stranger.Store({{9, kActive}});
  EXPECT_EQ(maker.OfferTo(stranger, 2), "") << "there is nothing that both know";
  const std::string offer = maker.OfferTo(member, 2);
  EXPECT_THAT(stranger.agent().Take(offer), HasCode("KEK_MISSING"));
  std::string changed = offer;
  changed[changed.size() - 10] = changed[changed.size() - 10] == 'A' ? 'B' : 'A';
  EXPECT_FALSE(member.agent().Take(changed).ok());
  for (const char* junk :
       {"sottop1:", "sottop1:x:sottok1:", "sottop1:as:", "sottop1:sa:sottok1:a:1:b"}) {
    EXPECT_FALSE(member.agent().Take(junk).ok()) << junk;
  }
  EXPECT_THAT(member.agent().TakenKeys(), IsEmpty());
}

TEST(KeyPassing, AfterALeakNoSecretOfTheOldKeyIsLeft) {
  Member maker;
  Member absent;
  maker.Store({{1, kActive}});
  absent.Store({{1, kActive}});
  maker.Store({{1, kRemoved}, {2, kActive}});
  EXPECT_NE(maker.OfferTo(absent, 2), "");
  maker.agent().ForgetSecretOf(MakeKey(1)->id());
  EXPECT_EQ(maker.OfferTo(absent, 2), "");
}

KeyPolicy PolicyWithKek() {
  std::vector<uint8_t> bytes(Kek::kKeyBytes);
  for (size_t i = 0; i < bytes.size(); ++i) bytes[i] = static_cast<uint8_t>(3 + 7 * i);
  KeyPolicy policy;
  policy.keks = *KekRing::Create(*Kek::Create(SecretBytes(bytes)), {});
  return policy;
}

TEST(KeyPassing, TheFirstKeyDoesNotReplaceTheSecondWhileTheThirdIsPrepared) {
  Member first(PolicyWithKek());
  Member second(PolicyWithKek());
  first.Store({{1, kActive}, {3, kPrepared}});
  first.agent().NoteNumber(MakeKey(3)->id(), 3);
  second.Store({{2, kActive}});
  second.agent().NoteNumber(MakeKey(2)->id(), 2);
  SOTTO_ASSERT_OK(first.agent().Take(second.OfferTo(first, 2)));
  ASSERT_TRUE(first.Find(2)->opens_only);
  SOTTO_ASSERT_OK(second.agent().Take(first.OfferTo(second, 1)));
  EXPECT_TRUE(second.Find(1)->opens_only);
  EXPECT_THAT(second.agent().TakenKeys(), IsEmpty());

  first.agent().DropWaiting();  // as when the third key is abandoned
  second.agent().DropWaiting();
  EXPECT_EQ(first.Find(2), nullptr) << "the member must offer it again, as the next key";
  EXPECT_NE(second.Find(1), nullptr);
}

TEST(KeyPassing, AConfiguredKekWrapsTheOffer) {
  const KeyPolicy policy = PolicyWithKek();
  Member maker(policy);
  Member member(policy);
  Member without;
  for (Member* each : {&maker, &member, &without}) each->Store({{1, kActive}});
  maker.Store({{1, kActive}, {2, kPrepared}});
  const std::string offer = maker.OfferTo(member, 2);
  EXPECT_THAT(offer, HasSubstr(ToString(policy.keks->active()->id())));
  SOTTO_EXPECT_OK(member.agent().Take(offer));
  EXPECT_THAT(without.agent().Take(offer), HasCode("KEK_MISSING"));
  // A node with a KEK also rejects an offer that is wrapped only with an earlier cluster key.
  without.Store({{1, kActive}, {3, kPrepared}});
  EXPECT_THAT(member.agent().Take(without.OfferTo(member, 3)), HasCode("KEK_MISSING"));
}

// Both sides of a partition created a key, and each side is offered the other's.
TEST(KeyPassing, BothMembersChooseTheSameOfTwoConcurrentKeys) {
  Member left;
  Member right;
  const auto make = [](Member& member, uint8_t seed) {
    member.Store({{1, kActive}});
    member.Store({{1, KeyState::kRetired}, {seed, kActive}});
    SOTTO_ASSERT_OK(member.agent().NoteMade(*MakeKey(seed)));
  };
  make(left, 2);
  make(right, 3);
  const std::string of_left = left.OfferTo(right, 2);
  SOTTO_ASSERT_OK(left.agent().Take(right.OfferTo(left, 3)));
  SOTTO_ASSERT_OK(right.agent().Take(of_left));
  const bool left_wins = MakeKey(2)->id() > MakeKey(3)->id();
  EXPECT_EQ(left.Find(3)->opens_only, left_wins);
  EXPECT_EQ(right.Find(2)->opens_only, !left_wins);
  EXPECT_THAT(left.agent().TakenKeys(), SizeIs(left_wins ? 0 : 1));
  EXPECT_FALSE(left.agent().UseNewer(MakeKey(3)->id())) << "it stands in no store yet";
}

TEST(KeyPassing, ANumberFarAheadIsRefused) {
  Member insider;
  Member member;
  insider.Store({{1, kActive}});
  member.Store({{1, kActive}});
  const KekRef common = member.agent().lineage().NewestOf(std::vector<KeyId>{MakeKey(1)->id()});
  const auto numbered = [&](uint64_t number) {
    return EncodePassedKey({true, true, *WrapKey(*MakeKey(5, number), *common)});
  };
  EXPECT_THAT(member.agent().Take(numbered(5'000'000)), HasCode("KEY_AHEAD"));
  SOTTO_EXPECT_OK(member.agent().Take(numbered(60)));
}

TEST(KeyLineage, SurvivesARestartAndIgnoresACorruptFile) {
  const TempDir folder;
  KeyLineage lineage;
  for (uint8_t seed = 1; seed <= 80; ++seed) SOTTO_ASSERT_OK(lineage.Add(*MakeKey(seed), seed));
  EXPECT_THAT(lineage.ids(), SizeIs(KeyLineage::kKeysMax));
  EXPECT_FALSE(lineage.Knows(MakeKey(1)->id())) << "the oldest go";
  SOTTO_ASSERT_OK(KeyLineage::Save(folder.path(), lineage.Format()));
  const KeyLineage again = KeyLineage::Load(folder.path());
  EXPECT_EQ(again.Format(), lineage.Format());
  EXPECT_EQ(again.highest(), 80u);
  std::string text = lineage.Format();
  text[40] ^= 1;
  EXPECT_THAT(KeyLineage::Parse(text), HasCode("STATE_CORRUPT"));
  SOTTO_ASSERT_OK(KeyLineage::Save(folder.path(), text));
  EXPECT_THAT(KeyLineage::Load(folder.path()).ids(), IsEmpty());
}

TEST(KeyLineage, ANumberIsLearnedOnce) {
  KeyLineage lineage;
  SOTTO_ASSERT_OK(lineage.Add(*MakeKey(1), KeyLineage::kFirstNumber));
  const KeyId id = MakeKey(1)->id();
  EXPECT_TRUE(lineage.SetNumber(id, 7));
  EXPECT_FALSE(lineage.SetNumber(id, 9)) << "an insider must not raise an old key";
  EXPECT_EQ(lineage.RankOf(id).number, 7u);
  EXPECT_THAT(lineage.ids(), ElementsAre(id));
}

}  // namespace
}  // namespace sotto
