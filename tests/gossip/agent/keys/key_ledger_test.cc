// Marks on keys, the age of the active key, the roster, and the words of a key query.
#include "gossip/agent/keys/revocation/key_ledger.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "crypto/kek/envelope.h"
#include "crypto/pki/authority.h"
#include "crypto/pki/removal.h"
#include "gossip/agent/certs/evicted_file.h"
#include "gossip/agent/hosts/roster.h"
#include "gossip/agent/keys/exchange/key_query.h"
#include "gossip/agent/keys/exchange/passed_key.h"
#include "sotto/coded_error.h"
#include "store/files/state_directory.h"
#include "tests/support/read_file.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_dir.h"

namespace sotto {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::Not;

constexpr char kCluster[] = "edge";
constexpr int64_t kNow = 1'800'000'000'000;
constexpr int64_t kDay = 86'400'000;

ClusterKeyRef MakeKey(uint8_t seed, uint64_t generation = 1) {
  std::vector<uint8_t> bytes(32);
  for (size_t i = 0; i < bytes.size(); ++i) bytes[i] = static_cast<uint8_t>(0x91 * seed + 11 * i);
  return *ClusterKey::Create(SecretBytes(bytes), kCluster, generation);
}

KeyId Id(uint8_t seed) { return MakeKey(seed)->id(); }

// A record that evicts `name`, and orders a key change if `rekey`.
ClusterRecord Evicting(const std::string& name, bool rekey) {
  static const PemPair kAuthority = *CreateAuthority(kCluster, SigningKeyKind::kP256, kNow / 1000);
  const CredentialsRef ca = *Credentials::FromPem(kAuthority.certificate_pem, kAuthority.key_pem);
  std::string lines = *SignEviction(*ca, kCluster, name, kNow);
  if (rekey) lines += *SignRecordEntry(*ca, kCluster, EntryFor(Removal{name, kNow, kNow}, {}));
  ClusterRecord record;
  EXPECT_TRUE(record.Merge(lines, kCluster, std::vector{ca->certificate()}));
  return record;
}

// A node whose table holds the keys `first` to `last`, of which the last is active.
class Host {
 public:
  Host(uint8_t first, uint8_t last) : first_(first), last_(last) { Start({}); }

  void Start(const ClusterRecord& record) {
    ledger = nullptr;
    state_ = nullptr;
    state_ = *NodeState::Open(folder.path(), kCluster, "gw");
    agent = std::make_unique<LocalKeyring>(
        LocalKeyring::Options{kCluster, "gw", {}, {}, KeyLineage::Load(folder.path())}, NodeKeys());
    Read();
    ledger = std::make_unique<KeyLedger>(agent.get(), state_);
    ledger->OnRecord(record);
    SOTTO_EXPECT_OK(ledger->Save());
  }
  void Rotate() {
    ledger->LabelNew(Id(last_ + 1));
    ReadLateKey();
  }
  // The table gets a key that another host made, without a label.
  void ReadLateKey() {
    ++last_;
    Read();
  }
  void CloseLeaks() const { ledger->CloseLeaks(ledger->labels().OpenLeaks()); }
  void Hear(const Host& other, int64_t their_now = kNow) const {
    ledger->Merge(other.ledger->Export(ledger->Digest(), their_now), kNow);
  }
  KeyMark Mark(uint8_t seed) const { return ledger->Verdict(Id(seed)); }
  KeyPeer Peer() const { return {agent->ring().sealing, agent->KnownKeys()}; }

  TempDir folder;
  std::unique_ptr<LocalKeyring> agent;
  std::unique_ptr<KeyLedger> ledger;

 private:
  void Read() {
    KeyRows rows;
    for (uint8_t seed = first_; seed <= last_; ++seed) {
      KeyRow& row = rows.keys.emplace_back();
      row.generation = rows.keys.size();
      row.id = Id(seed);
      row.state = seed == last_ ? KeyState::kActive : KeyState::kRetired;
      rows.value = row.value = *KeyRowText(*MakeKey(seed, row.generation), {});
    }
    SOTTO_EXPECT_OK(agent->Judge(std::move(rows)).status);
    for (uint8_t seed = first_; seed <= last_; ++seed) agent->NoteNumber(Id(seed), seed);
  }

  const uint8_t first_;
  uint8_t last_;
  std::shared_ptr<NodeState> state_;
};

TEST(KeyLedger, AnEvictionMarksTheKeysHeldWhenItIsLearned) {
  Host host(1, 2);
  EXPECT_FALSE(host.ledger->OnRecord(Evicting("x", /*rekey=*/false)));
  EXPECT_EQ(host.Mark(2), KeyMark::kNone);
  EXPECT_TRUE(host.ledger->OnRecord(Evicting("x", true)));
  host.Rotate();
  EXPECT_FALSE(host.ledger->OnRecord(Evicting("x", true)));
  SOTTO_ASSERT_OK(host.ledger->Save());
  host.Start(Evicting("x", true));
  EXPECT_EQ(host.Mark(2), KeyMark::kExposed);
  EXPECT_EQ(host.Mark(3), KeyMark::kNone);
}

TEST(KeyLedger, ARestartWritesTheKnownKeysOnlyIfTheyDiffer) {
  Host host(1, 2);
  const std::string path = host.folder.File("known-keys");
  // A write replaces the file, so the link then names the old one.
  const std::string link = host.folder.File("link");
  std::filesystem::create_hard_link(path, link);
  host.Start({});
  EXPECT_TRUE(std::filesystem::equivalent(path, link));
  host.Rotate();  // the process stops before it saves the new key
  host.Start({});
  EXPECT_TRUE(KeyLineage::Load(host.folder.path()).Knows(Id(3)));
  std::filesystem::remove(path);
  host.Start({});
  EXPECT_TRUE(KeyLineage::Load(host.folder.path()).Knows(Id(3)));
}

TEST(KeyLedger, ALeakCoversKeysThatThisNodeHasNeverSeen) {
  Host here(1, 1);
  const Host there(1, 3);
  SOTTO_ASSERT_OK(here.ledger->AddLeak({}, kNow));
  there.Hear(here);
  EXPECT_EQ(here.Mark(3), KeyMark::kLeaked);
  EXPECT_EQ(there.Mark(3), KeyMark::kLeaked);
  here.ReadLateKey();
  here.CloseLeaks();
  EXPECT_EQ(here.Mark(2), KeyMark::kLeaked) << "the key in use is replaced first";
  EXPECT_EQ(here.Mark(3), KeyMark::kDestroyed);
}

TEST(KeyLedger, ACertificateAloneCannotReportALeak) {
  const Host host(1, 1), member(1, 1), outsider(9, 9);
  SOTTO_ASSERT_OK(outsider.ledger->AddLeak({}, kNow));
  SOTTO_ASSERT_OK(member.ledger->AddLeak({}, kNow));
  EXPECT_FALSE(host.ledger->MergeLabels(outsider.ledger->ExportLabels(), kNow));
  // A fingerprint is public, so the outsider can also name the host's key.
  const KeyLabels forged = outsider.ledger->labels().For({Id(1)});
  const LabelSecrets wrong = {{Id(1), outsider.agent->lineage().SecretOf(Id(9))}};
  EXPECT_FALSE(host.ledger->MergeLabels(EncodeLabels(forged, wrong), kNow));
  EXPECT_EQ(host.Mark(1), KeyMark::kNone);
  EXPECT_TRUE(host.ledger->MergeLabels(member.ledger->ExportLabels(), kNow));
  EXPECT_EQ(host.Mark(1), KeyMark::kLeaked);
}

// A member gives `host` the key `seed`, which is older than the key that `host` uses.
absl::Status PassOlderKey(const Host& host, uint8_t seed, const std::string& labels) {
  const KekRef secret = host.agent->lineage().SecretOf(host.agent->ring().sealing);
  return host.ledger->Take(EncodePassedKey({false, false, *WrapKey(*MakeKey(seed, seed), *secret)}),
                           labels, kNow);
}

TEST(KeyLedger, ALeakCoversAnOlderKeyThatArrivesLater) {
  Host host(5, 5);
  SOTTO_ASSERT_OK(host.ledger->AddLeak({}, kNow));
  host.Rotate();
  SOTTO_ASSERT_OK(PassOlderKey(host, 2, EncodeLabels({})));
  EXPECT_EQ(host.Mark(2), KeyMark::kLeaked);
  host.CloseLeaks();
  EXPECT_EQ(host.agent->ring().keys.size(), 1U);
  SOTTO_ASSERT_OK(host.ledger->Save());
  host.Start({});
  EXPECT_THAT(PassOlderKey(host, 3, EncodeLabels({})), HasCode("KEY_RETURNS"));
  EXPECT_THAT(PassOlderKey(host, 4, ""), HasCode("KEY_RETURNS"));
  EXPECT_EQ(host.agent->ring().keys.size(), 1U);
  EXPECT_EQ(host.Mark(6), KeyMark::kNone);
}

TEST(KeyLedger, ALeakSparesTheReplacementAndLaterKeys) {
  Host host(1, 1), peer(1, 1);
  SOTTO_ASSERT_OK(host.ledger->AddLeak({}, kNow));
  host.Rotate();
  host.CloseLeaks();
  peer.ReadLateKey();
  peer.Hear(host);
  peer.Rotate();
  host.ReadLateKey();
  host.Hear(peer);
  EXPECT_EQ(peer.Mark(2), KeyMark::kNone);
  EXPECT_EQ(host.Mark(3), KeyMark::kNone);
}

TEST(KeyLedger, ALeakSparesAReplacementThatIsNotYetInTheTable) {
  Host host(1, 1);
  Host peer(1, 1);
  SOTTO_ASSERT_OK(host.ledger->AddLeak({}, kNow));
  peer.Hear(host);
  host.ledger->LabelNew(Id(2));
  SOTTO_ASSERT_OK(host.agent->NoteMade(*MakeKey(2)));
  peer.Hear(host);
  host.Hear(peer);
  EXPECT_EQ(host.Mark(2), KeyMark::kNone);
  EXPECT_EQ(peer.ledger->marks().Of(Id(2)), KeyMark::kNone);
}

TEST(KeyLedger, WithOnlyTheSystemsRowAKeyIsFreshIfItWasWrittenAfterTheEviction) {
  Host host(1, 1);
  host.ledger->OnRecord(Evicting("x", true));
  host.ledger->NoteRowKey(Id(2));
  SOTTO_ASSERT_OK(host.ledger->Save());
  host.Start(Evicting("x", true));
  host.ledger->NoteRowKey(Id(3));
  EXPECT_EQ(host.Mark(2), KeyMark::kExposed);
  EXPECT_EQ(host.Mark(3), KeyMark::kNone);
}

TEST(KeyLedger, WithOnlyTheSystemsRowAnOldKeyNeverBecomesFresh) {
  Host host(1, 2);
  host.ledger->OnRecord(Evicting("x", true));
  host.ledger->NoteRowKey(Id(2));
  host.ledger->NoteRowKey(Id(1));
  EXPECT_EQ(host.Mark(1), KeyMark::kExposed);
}

TEST(KeyLineage, AKeyReplacesAFalseSecret) {
  KeyLineage lineage;
  lineage.AddSecret(Id(2), 1, *HandOverSecret(*MakeKey(9)));
  SOTTO_ASSERT_OK(lineage.Add(*MakeKey(2), 2));
  EXPECT_EQ(lineage.SecretOf(Id(2))->id(), (*HandOverSecret(*MakeKey(2)))->id());
}

TEST(KeyLedger, ALeakMarkCountsForAKeyThatThisNodeAlreadyRejects) {
  Host host(1, 1);
  SOTTO_ASSERT_OK(host.ledger->AddLeak({}, kNow));
  host.Rotate();
  host.ledger->Destroy({Id(1)});
  host.CloseLeaks();
  host.ledger->Merge(absl::StrCat("mark ", ToString(Id(7)), " 1 2\n"), kNow);
  EXPECT_THAT(host.ledger->Leaked(), ElementsAre(Id(7)));
}

TEST(KeyLedger, InheritsTheSecretOfAKeyThatOnlyDecrypts) {
  const Host host(5, 5), member(2, 5);
  SOTTO_ASSERT_OK(PassOlderKey(host, 2, ""));
  EXPECT_FALSE(host.agent->lineage().Knows(Id(2)));
  host.Hear(member);
  EXPECT_TRUE(host.agent->lineage().Knows(Id(2)));
}

TEST(KeyLedger, ACrashBetweenTheRecordAndTheMarksLosesNothing) {
  Host host(1, 1);
  host.Start(Evicting("x", true));
  EXPECT_EQ(host.Mark(1), KeyMark::kExposed);
}

TEST(KeyLedger, AJoinerTrustsItsKeyOnceAMemberSendsTheLabel) {
  Host host(2, 2), member(1, 1);
  member.ledger->OnRecord(Evicting("x", true));
  member.Rotate();
  std::filesystem::remove(host.folder.File("key-history"));
  std::filesystem::remove(host.folder.File("known-keys"));
  host.Start(Evicting("x", true));
  EXPECT_EQ(host.Mark(2), KeyMark::kExposed);
  host.ledger->MergeLabels(member.ledger->ExportLabels(), kNow);
  EXPECT_EQ(host.Mark(2), KeyMark::kNone);
  SOTTO_EXPECT_OK(host.ledger->damage());
}

TEST(KeyLedger, EachDamagedFileIsReportedUntilAMemberWasHeard) {
  for (const char* file : {"key-history", "known-keys", "evicted", "node.state"}) {
    for (const char* text : {"", "garbage\n"}) {
      SCOPED_TRACE(absl::StrCat(file, " '", text, "'"));
      Host host(1, 1);
      std::ofstream(host.folder.File(file)) << text;
      host.Start({});
      host.Start({});
      host.ledger->OnCaughtUp();
      EXPECT_EQ(ErrorCode(host.ledger->damage()), "STATE_CORRUPT");
      host.Hear(Host(1, 1));
      host.ledger->OnCaughtUp();
      SOTTO_EXPECT_OK(host.ledger->damage());
    }
  }
}

TEST(KeyLedger, AMissingRecordIsReported) {
  Host host(1, 1);
  host.ledger->OnRecord(Evicting("x", false));
  SOTTO_ASSERT_OK(host.ledger->Save());
  host.Start({});
  EXPECT_THAT(std::string(host.ledger->damage().message()), HasSubstr("evicted"));
}

TEST(KeyLedger, ReadsTheEvictionsOfFormat2) {
  const TempDir folder;
  const std::string lines = Evicting("x", false).Text();
  std::ofstream(folder.File("evicted")) << lines;
  absl::Status problem = absl::UnknownError("");
  EXPECT_EQ(ReadEvicted(folder.path(), &problem), lines);
  SOTTO_EXPECT_OK(problem);
}

TEST(KeyLedger, ReadsRecordEntriesThatAnOldReleaseStoredWhenItJoined) {
  const TempDir folder;
  const std::string lines = Evicting("x", false).Text() + "+issuer n1@17@87 1 :YWN c2ln\n";
  std::ofstream(folder.File("evicted")) << lines;
  absl::Status problem = absl::UnknownError("");
  EXPECT_EQ(ReadEvicted(folder.path(), &problem), lines);
  SOTTO_EXPECT_OK(problem);
}

TEST(KeyLedger, NoMemberCanDestroyTheActiveKey) {
  Host host(1, 2);
  host.ledger->Merge(absl::StrCat("mark ", ToString(Id(2)), " 2 3\n"), kNow);
  host.ledger->ApplyToKeyring();
  EXPECT_EQ(host.agent->ring().keys.size(), 2U);
  EXPECT_EQ(host.Mark(2), KeyMark::kLeaked);
  EXPECT_EQ(host.Mark(1), KeyMark::kLeaked) << "older keys have leaked too";
}

TEST(KeyLedger, AFloodOfMarksDisplacesNoMarkOnAHeldKey) {
  Host host(1, 2);
  host.ledger->Merge(absl::StrCat("mark ", ToString(Id(1)), " 0 1\n"), kNow);
  for (uint32_t round = 0; round < 4; ++round) {
    std::string flood;
    for (uint32_t i = 0; i < 200; ++i) {
      absl::StrAppend(&flood, "mark ", ToString(KeyId{round * 200 + i}), " 2 3\n");
    }
    host.ledger->Merge(flood, kNow);
  }
  EXPECT_EQ(host.Mark(1), KeyMark::kExposed);
  EXPECT_EQ(host.ledger->marks().With(KeyMark::kDestroyed).size(), KeyMarks::kMax - 1);
}

TEST(KeyLedger, ALaterJoinerServesAnAbsentHostUntilItsKeyIsDestroyed) {
  const Host absent(1, 1), restored(1, 2);
  Host member(1, 2), joiner(2, 2);
  EXPECT_THAT(joiner.agent->OfferTo(Id(2), absent.Peer()), IsEmpty());
  joiner.Hear(member);
  const std::string offer = joiner.agent->OfferTo(Id(2), absent.Peer());
  SOTTO_EXPECT_OK(absent.agent->Take(offer));
  EXPECT_FALSE(Host(9, 9).agent->Take(offer).ok()) << "a certificate alone gets no key";

  member.ledger->Destroy({Id(1)});
  joiner.Hear(member);
  joiner.ledger->ApplyToKeyring();
  joiner.Hear(restored);
  EXPECT_THAT(joiner.agent->OfferTo(Id(2), {Id(1), {Id(1)}}), IsEmpty());
  SOTTO_ASSERT_OK(joiner.ledger->Save());
  EXPECT_THAT(ReadFile(joiner.folder.File("known-keys")), Not(HasSubstr(ToString(Id(1)))));
}

TEST(KeyLedger, TheKeysAgeSpreadsWhateverTheClocksSay) {
  Host old(1, 1), joiner(1, 1);
  KeyRow active;
  active.id = Id(1);
  active.activated_ms = kNow + 365 * kDay;  // this host's clock is a year ahead
  old.ledger->ActiveSince(active, active.activated_ms);
  joiner.Hear(old, active.activated_ms + 20 * kDay);
  active.activated_ms = kNow;
  EXPECT_EQ(joiner.ledger->ActiveSince(active, kNow), kNow - 20 * kDay);
  active.activated_ms = kNow + 365 * kDay;
  EXPECT_EQ(old.ledger->ActiveSince(active, kNow), kNow) << "its clock is right again";
}

// Otherwise the two could never confirm each other's marks.
TEST(KeyLedger, TakesAMarkWithAnUnknownNumberAndLowersTheNumber) {
  Host host(1, 2);
  host.ledger->Merge(absl::StrCat("mark ", ToString(Id(7)), " 99 3\n"), kNow);
  EXPECT_EQ(host.ledger->marks().Text(),
            absl::StrCat("mark ", ToString(Id(7)), " ", host.agent->HighestKnownNumber(), " 3\n"));
}

TEST(KeyLedger, ARowFromAnotherClockDoesNotAgeANewKey) {
  Host host(1, 1);
  KeyRow active;
  active.id = Id(1);
  active.activated_ms = kNow;
  host.ledger->ActiveSince(active, kNow);
  host.Rotate();
  active.id = Id(2);
  EXPECT_EQ(host.ledger->ActiveSince(active, kNow + 365 * kDay), kNow + 365 * kDay);
}

TEST(KeyLedger, TheReconcilerHearsOfAKeyThatACommandDestroyed) {
  Host host(1, 2);
  host.ledger->Destroy({Id(1)});
  EXPECT_EQ(host.agent->ring().keys.size(), 1U);
  EXPECT_TRUE(host.ledger->ApplyToKeyring());
  EXPECT_FALSE(host.ledger->ApplyToKeyring());
}

TEST(KeyLedger, LosingBothKeyFilesIsReported) {
  Host host(1, 1);
  SOTTO_ASSERT_OK(Roster({host.folder.path()}).Save());
  std::filesystem::remove(host.folder.File("key-history"));
  std::filesystem::remove(host.folder.File("known-keys"));
  host.Start(Evicting("x", true));
  EXPECT_EQ(ErrorCode(host.ledger->damage()), "STATE_CORRUPT");
  EXPECT_EQ(host.Mark(1), KeyMark::kExposed);
}

// A first start that crashes before it writes the roster leaves an empty history.
TEST(KeyLedger, OnlyAHistoryWithContentImpliesARoster) {
  const TempDir folder;
  const std::shared_ptr<NodeState> state = *NodeState::Open(folder.path(), kCluster, "gw");
  const Host host(1, 1);
  SOTTO_ASSERT_OK(KeyLedger(host.agent.get(), state).Save());
  KeyLedger restarted(host.agent.get(), state);
  SOTTO_EXPECT_OK(restarted.damage());
  EXPECT_FALSE(restarted.had_history());
  restarted.OnRecord({});
  SOTTO_ASSERT_OK(restarted.Save());
  EXPECT_TRUE(KeyLedger(host.agent.get(), state).had_history());
}

TEST(KeyLedger, SkipsLinesThatItCannotUse) {
  Host host(1, 2);
  const uint64_t digest = host.ledger->Digest();
  const std::string other = ToString(Id(7));
  host.ledger->Merge(absl::StrCat("\n\nkey\nmark x y z\nkey ", other, " 1 !!\nkey ", other, " 99 ",
                                  std::string(43, 'B'), "=\nmark ", other, " 1 7\nage ", other,
                                  " -5\nnew kind 1\n"),
                     kNow);
  EXPECT_EQ(host.ledger->Digest(), digest);
}

class RosterTest : public testing::Test {
 protected:
  void Start() { roster_ = std::make_unique<Roster>(Roster::Options{folder_.path()}); }
  void SetUp() override { Start(); }
  Roster::Census See(const std::vector<std::pair<std::string, MemberState>>& members,
                     int64_t now_ms = kNow, int64_t admitted_ms = 0) {
    NodeView view;
    view.now = Instant() + Duration::Millis(now_ms - kNow);
    for (const auto& [name, state] : members) {
      const auto claims = std::make_shared<AliveClaims>();
      MemberInfo& member = view.members.emplace_back();
      member.name = name;
      member.state = state;
      member.claims = claims;
    }
    roster_->Update(
        view, [&](const std::string&) { return admitted_ms; },
        [&](const std::vector<std::string>&) { return ephemeral_s_; });
    SOTTO_EXPECT_OK(roster_->Save());
    return *roster_->Get();
  }

  TempDir folder_;
  std::unique_ptr<Roster> roster_;
  std::map<std::string, int64_t> ephemeral_s_;
};

constexpr MemberState kAlive = MemberState::kAlive;

TEST_F(RosterTest, RemembersAbsentHostsAcrossARestartUntilTheirTimeIsUp) {
  See({{"a", kAlive}, {"b", kAlive}, {"c", MemberState::kLeft}});
  Start();
  constexpr int64_t kMet = kNow + 30 * kDay;
  EXPECT_THAT(See({}, kMet).dead, ElementsAre("a", "b")) << "this node may be the one cut off";
  EXPECT_THAT(See({{"a", kAlive}}, kMet).left, ElementsAre("c"));
  EXPECT_THAT(See({{"a", kAlive}}, kMet + 3 * kDay).left, IsEmpty());
  Start();
  EXPECT_THAT(See({{"a", kAlive}}).dead, ElementsAre("b"));
  EXPECT_THAT(See({{"a", kAlive}}, kNow + 5 * kDay).dead, IsEmpty());
}

TEST_F(RosterTest, AnEphemeralHostCountsOnlyWhileItIsLive) {
  using Voters = std::pair<size_t, size_t>;
  ephemeral_s_ = {{"a", 0}, {"e", 60}, {"f", 60}};
  const Roster::Census census =
      See({{"a", MemberState::kDead}, {"e", kAlive}, {"f", MemberState::kDead}});
  EXPECT_THAT(census.live, ElementsAre("e"));
  EXPECT_THAT(census.gone, ElementsAre("f"));
  EXPECT_EQ(census.Voters(), Voters(1, 2));
  Start();
  ephemeral_s_.clear();
  EXPECT_THAT(See({}).dead, ElementsAre("a"));
  EXPECT_THAT(roster_->Down(), ElementsAre("a"));
  ephemeral_s_ = {{"f", 0}};
  EXPECT_THAT(See({{"f", MemberState::kDead}}).dead, ElementsAre("a", "f")) << "another host";

  Roster::Census only_ephemeral;
  only_ephemeral.live = only_ephemeral.ephemeral = {"e"};
  only_ephemeral.is_self_ephemeral = true;
  EXPECT_EQ(only_ephemeral.Voters(), Voters(2, 2));
  only_ephemeral.dead = {"a"};
  EXPECT_EQ(only_ephemeral.Voters(), Voters(0, 1));
}

TEST_F(RosterTest, ReadsTheColumnsOfOlderFiles) {
  const StateDirectory state(folder_.path());
  SOTTO_ASSERT_OK(state.Write(StateFile::kRoster, "a 0 0 0 0 0 boot=7\nb 0 2 0 0 3\n"));
  Start();
  EXPECT_THAT(See({}).dead, ElementsAre("a", "b"));
  EXPECT_EQ(state.Read(StateFile::kRoster).value_or(""), "a 0 1 0 0 7\nb 0 1 0 0 3\n");
}

TEST_F(RosterTest, ForgetsAHostThatLeftUntilItReturns) {
  See({{"a", MemberState::kLeft}});
  roster_->Forget("a");
  EXPECT_THAT(See({{"a", MemberState::kLeft}}).gone, ElementsAre("a"));
  EXPECT_THAT(See({{"a", kAlive}}).live, ElementsAre("a"));
}

TEST_F(RosterTest, TellsAnEvictedHostFromItsSuccessor) {
  See({{"x", kAlive}});
  roster_->OnRecord(Evicting("x", false));
  EXPECT_FALSE(See({{"x", MemberState::kDead}}).Knows("x"));
  EXPECT_THAT(See({{"x", kAlive}}, kNow, kNow + 1).live, ElementsAre("x"));
  Start();
  roster_->OnRecord(Evicting("x", false));
  EXPECT_THAT(See({}).dead, ElementsAre("x"));
}

TEST(KeyQuery, RoundTripsAndSkipsJunk) {
  KeyQuery query{7, Id(1), std::nullopt, Id(2), 99, {Id(3)}, {"a", "b", "c", "d"}};
  const KeyQuery read = DecodeKeyQuery(EncodeKeyQuery(query) + " use=x = waits=\x1b[0m new=1");
  EXPECT_EQ(read.hold, Id(1));
  EXPECT_EQ(read.use, std::nullopt);
  EXPECT_EQ(read.settled, Id(2));
  EXPECT_EQ(read.leak_digest, 99U);
  EXPECT_THAT(read.waits_for, ElementsAre("a", "b", "c"));
}

}  // namespace
}  // namespace sotto
