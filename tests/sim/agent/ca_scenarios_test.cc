// Scripted issuer changes, renewals and CA replacements. SIM_MEMBERS sizes the large cluster.
#include <gtest/gtest.h>

#include <iostream>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "crypto/pki/ca_rotation.h"
#include "crypto/pki/certificate_request.h"
#include "crypto/sha256.h"
#include "gossip/agent/certs/ca_rotator.h"
#include "gossip/base/error_details.h"
#include "gossip/node/spread_record.h"
#include "store/files/file_rules.h"
#include "tests/sim/agent/ca_cluster.h"
#include "tests/support/seeds.h"

namespace sotto::agent_sim {
namespace {

// The first host loses power at that flush of the command. Returns whether the command succeeded.
bool RotateUntilFlush(CaCluster& cluster, bool is_compromised, int flushes) {
  Host& host = cluster.hosts[0];
  const uint64_t& accepted = cluster.result.counts[is_compromised ? "ca_reset" : "ca_rotate"];
  const uint64_t before = accepted;
  host.storage.writes_left = flushes;
  cluster.RotateCa(host, is_compromised);
  cluster.Wait(100);
  cluster.Crash(host);
  host.storage = {};
  cluster.Heal();
  cluster.Wait(12'000);
  return accepted > before;
}

TEST(CaSim, APlannedRotationWaitsForAMissingCapabilityButNotForAnOldVersion) {
  CaCluster cluster(1, 3, 1);
  Host& old = cluster.hosts[2];
  old.version = "0.8.0";
  const auto rotations_with = [&](uint64_t capabilities) {
    old.capabilities = capabilities;
    cluster.Crash(old);
    cluster.Start(old);
    cluster.Wait(12'000);
    cluster.RotateCa(cluster.hosts[0]);
    cluster.Wait(1'000);
    return cluster.result.counts["ca_rotate"];
  };
  EXPECT_EQ(rotations_with(kRequiredCapabilities & ~kCapabilityGroupRules), 0u);
  EXPECT_EQ(rotations_with(kRequiredCapabilities), 1u);
  cluster.CheckFinishes();
  EXPECT_EQ(cluster.result.violation, "") << cluster.result.history;
}

TEST(CaSim, AReplacementThatMeetsADiskErrorFinishesOrChangesNothing) {
  for (const bool is_compromised : {false, true}) {
    for (int flushes = 0; flushes < 7; ++flushes) {
      CaCluster cluster(1, 2, 1);
      if (RotateUntilFlush(cluster, is_compromised, flushes) && is_compromised) {
        cluster.CheckReset(cluster.hosts[0]);
      } else {
        cluster.CheckFinishes();
      }
      EXPECT_EQ(cluster.result.violation, "") << cluster.result.history;
    }
  }
}

TEST(CaSim, ACertificateIsNotStoredBeforeItsCa) {
  CaCluster cluster(1, 2, 1);
  Host& host = cluster.hosts[1];
  host.storage.writes_left = 0;
  cluster.RotateCa(cluster.hosts[0]);
  cluster.Wait(30'000);
  ASSERT_GT(cluster.result.counts["certificate_not_renewed"], 0u);
  host.storage = {};
  AgentOf(host).tls->keeper()->Repair();
  cluster.Crash(host);
  cluster.Heal();
  cluster.CheckFinishes();
  EXPECT_EQ(cluster.result.violation, "") << cluster.result.history;
}

TEST(CaSim, TheStatusNeverListsARetiredCa) {
  for (uint64_t seed = 1; seed <= 5; ++seed) {
    int outdated = 0, current = 0;
    CaCluster cluster(seed, 3, 3);
    cluster.loss_percent = 20;  // a step then waits for answers while the retirement arrives
    cluster.RotateCa(cluster.hosts[0]);
    SimNode* node = cluster.NodeOf("gw-1");
    const std::string old_ca = CaFingerprint(*NewestCa(*node->Trust()));
    node->Spawn(20, [&] {
      while (FindCa(*node->Trust(), old_ca) != nullptr) {
        if (!node->Sleep(std::chrono::milliseconds(10))) return;
      }
      ++(node->agent().ca->Status().cas.size() == 1 ? current : outdated);
    });
    cluster.Wait(200'000);
    EXPECT_EQ(outdated, 0) << seed;
    EXPECT_EQ(current, 1) << seed;
  }
}

TEST(CaSim, ARotationEndsOnlyWhenNoHostTrustsTheOldCa) {
  for (uint64_t seed = 1; seed <= 8; ++seed) {
    int trusting = -1;
    CaCluster cluster(seed, 3, 3);
    cluster.delay_max_ms = 300;
    cluster.loss_percent = 10;  // any issuer may then be the first to retire the old CA
    SimNode* node = cluster.NodeOf("gw-0");
    const std::string old_ca = CaFingerprint(*NewestCa(*node->Trust()));
    cluster.RotateCa(cluster.hosts[0]);
    node->Spawn(20, [&] {
      while (FindCa(*node->Trust(), old_ca) != nullptr ||
             node->agent().ca->Status().phase != CaPhase::kStable) {
        if (!node->Sleep(std::chrono::milliseconds(20))) return;
      }
      trusting = 0;
      for (const auto& [name, other] : cluster.Running()) {
        trusting += FindCa(*other->Trust(), old_ca) != nullptr ? 1 : 0;
      }
    });
    for (int i = 0; i < 40 && trusting < 0; ++i) cluster.Wait(5'000);
    EXPECT_EQ(trusting, 0) << seed;
  }
}

TEST(CaSim, HealthSaysThatNoRunningIssuerHasTheNewKey) {
  CaCluster cluster(1, 3, 2);
  cluster.hosts[1].side = 1;
  cluster.RotateCa(cluster.hosts[0]);
  cluster.Wait(30'000);
  cluster.Crash(cluster.hosts[0]);
  cluster.hosts[1].side = 0;
  cluster.Wait(60'000);
  for (const auto& [name, node] : cluster.Running()) {
    const std::string health = CaHealthOf(*node);
    EXPECT_NE(health.find("No running issuer has the key of the new CA"), health.npos) << health;
  }
}

TEST(CaSim, AResetThatWaitsForTheDiskReplacesTheClusterKeyOnce) {
  CaCluster cluster(1, 2, 1);
  CaKeeper& ca = *AgentOf(cluster.hosts[0]).ca;
  ASSERT_TRUE(ca.Rotate({ca.Prepare(true)->fingerprint, {}}).ok());
  cluster.hosts[0].storage.writes_left = 0;
  cluster.Wait(30'000);
  cluster.hosts[0].storage = {};
  cluster.CheckReset(cluster.hosts[0]);
  EXPECT_EQ(cluster.result.violation, "") << cluster.result.history;
  EXPECT_EQ(cluster.result.counts["secrets_replaced"], 1u);
}

TEST(CaSim, ASecondResetKeepsNamingTheHostsOfTheFirstEvenIfItFails) {
  for (int flushes = 0; flushes < 7; ++flushes) {
    CaCluster cluster(1, 2, 1);
    ASSERT_TRUE(RotateUntilFlush(cluster, true, Storage::kUnlimited));
    RotateUntilFlush(cluster, true, flushes);
    cluster.CheckReset(cluster.hosts[0]);
    EXPECT_EQ(cluster.result.violation, "") << cluster.result.history;
  }
}

TEST(CaSim, AHostThatLostTheNewKeyAndWasAddedUnderTheOldCaGetsTheNewKey) {
  CaCluster cluster(1, 3, 3);
  Host& old_issuer = cluster.hosts[2];
  old_issuer.side = 1;
  cluster.RotateCa(cluster.hosts[0]);
  cluster.Wait(30'000);
  cluster.DeleteKey(cluster.hosts[1]);
  cluster.Wait(10'000);
  cluster.Crash(cluster.hosts[0]);
  old_issuer.side = 0;
  cluster.Wait(10'000);
  cluster.AddIssuer(old_issuer, cluster.hosts[1]);
  cluster.Wait(10'000);
  cluster.Heal();
  cluster.CheckFinishes();
  EXPECT_EQ(cluster.result.violation, "") << cluster.result.history;
}

TEST(CaSim, TheLoserOfTwoRotationsKeepsTheWinnersKey) {
  CaCluster cluster(1, 1, 1);
  const std::string& directory = cluster.hosts[0].directory;
  const PemPair loser = *CreateAuthority(kCluster, SigningKeyKind::kP256, kStartMs / 1'000);
  const PemPair winner = *CreateAuthority(kCluster, SigningKeyKind::kP256, kStartMs / 1'000 + 1);
  for (const CaChange change : {CaChange::kPlanned, CaChange::kCompromised}) {
    const StagedCa staged(directory, change);
    ASSERT_TRUE(staged.Write(loser).ok() && InstallAuthority(directory, winner).ok());
    EXPECT_TRUE(staged.Install().ok());
    EXPECT_FALSE(staged.Exists());
    EXPECT_EQ(Issuer::Open(directory)->authority().key_pem,
              (change == CaChange::kPlanned ? winner : loser).key_pem);
  }
}

TEST(CaSim, AFailedWriteLeavesAMatchingCaKeyAndCertificate) {
  for (int flushes = 0; flushes < 7; ++flushes) {
    CaCluster cluster(1, 1, 1);
    Host& host = cluster.hosts[0];
    const PemPair old = Issuer::Open(host.directory)->authority();
    const PemPair next = *CreateAuthority(kCluster, SigningKeyKind::kP256, kStartMs / 1'000);
    cluster.Crash(host);
    {
      Storage filling;
      filling.writes_left = flushes;
      const StorageScope disk(&filling);
      EXPECT_EQ(InstallAuthority(host.directory, next).ok(), flushes == 6);
    }
    const PemPair& expected = flushes == 0 ? old : next;
    const PemPair opened = Issuer::Open(host.directory)->authority();
    EXPECT_EQ(opened.certificate_pem, expected.certificate_pem) << flushes;
    EXPECT_EQ(opened.key_pem, expected.key_pem) << flushes;
    EXPECT_EQ(*ReadCaCertificate(host.directory), expected.certificate_pem) << flushes;
    cluster.Start(host);
    EXPECT_EQ(*ReadPlainFile(CaCertificatePathIn(host.directory)), expected.certificate_pem);
    EXPECT_EQ(*ReadPlainFile(CaKeyPathIn(host.directory)), expected.key_pem);
  }
}

TEST(CaSim, AHostThatGetsAndLosesTheKeyOnAFullDiskDoesNotStayListed) {
  CaCluster cluster(1, 2, 1);
  Host& host = cluster.hosts[1];
  const Issuer issuer = Issuer::Open(cluster.hosts[0].directory).value();
  ASSERT_TRUE(InstallAuthority(host.directory, issuer.authority()).ok());
  host.storage.writes_left = 0;
  cluster.Wait(40'000);
  EXPECT_EQ(PossibleIssuers(cluster.NodeOf("gw-0")->Trust()->record()).size(), 2u);
  cluster.DeleteKey(host);
  cluster.Wait(100);
  host.storage = {};
  cluster.CheckFinishes();
  EXPECT_EQ(PossibleIssuers(cluster.NodeOf("gw-0")->Trust()->record()).size(), 1u);
  EXPECT_FALSE(MayHaveCaKey(host.directory));
  EXPECT_EQ(cluster.result.violation, "") << cluster.result.history;
}

TEST(CaSim, AddingAnIssuerThatIsDownSucceedsAndShowsInHealth) {
  CaCluster cluster(1, 2, 2);
  SimNode& node = *cluster.NodeOf("gw-0");
  cluster.Crash(cluster.hosts[1]);
  cluster.Wait(10'000);
  const IssuerOutcome added = node.agent().issuers->Add("gw-1").value();
  EXPECT_TRUE(added.is_done) << added.waiting_for;
  EXPECT_NE(CaHealthOf(node).find("ISSUER_PENDING"), std::string::npos);
}

TEST(CaSim, AnUnansweredIssuerChangeDoesNotBlameTheStateDirectory) {
  CaCluster cluster(1, 2, 1);
  SimNode& node = *cluster.NodeOf("gw-0");
  // Uses up the query budget, so that no member is asked.
  QueryParams query;
  query.filter.names = {"nobody"};
  for (int sent = 0; node.StartQuery(query, nullptr, nullptr).ok(); ++sent) ASSERT_LT(sent, 1'000);
  const absl::Status status = node.agent().issuers->Add("gw-1").status();
  EXPECT_TRUE(absl::IsUnavailable(status)) << status;
  EXPECT_TRUE(HasOwnAdvice(status)) << status;
}

TEST(CaSim, AResetDuringARetirementNamesTheHostsThatMustRejoin) {
  CaCluster cluster(1, 2, 1);
  SimNode& node = *cluster.NodeOf("gw-0");
  cluster.RotateCa(cluster.hosts[0]);
  ASSERT_TRUE(
      cluster.Wait(60'000, [&] { return node.agent().ca->Status().phase == CaPhase::kRetiring; }));
  ASSERT_TRUE(node.agent().ca->Rotate({node.agent().ca->Prepare(true)->fingerprint, {}}).ok());
  cluster.Wait(5'000, [&] { return node.agent().ca->Status().phase != CaPhase::kResetting; });
  EXPECT_EQ(node.agent().ca->Status().phase, CaPhase::kRejoining);
}

TEST(CaSim, OverlappingCommandsAllRestoreADeletedKey) {
  // In seeds 785 and 845, a "sent" entry replaces the withdrawal that a command has just received.
  const SeedRange seeds = SeedsFromEnvironment(70, /*default_first=*/780);
  for (uint64_t seed = seeds.first; seed < seeds.end(); ++seed) {
    CaCluster cluster(seed, 3, 3);
    cluster.DeleteKey(cluster.hosts[2]);
    ASSERT_TRUE(cluster.Wait(10'000, [&] { return !cluster.HasKey(cluster.hosts[2]); }));
    int finished = 0;
    for (const char* const issuer : {"gw-0", "gw-1", "gw-0", "gw-1"}) {
      SimNode* const node = cluster.NodeOf(issuer);
      node->Spawn(cluster.Between(0, 1'000), [&, node] {
        const IssuerOutcome added = node->agent().issuers->Add("gw-2").value();
        EXPECT_TRUE(added.is_done) << "SIM_SEED=" << seed << ": " << added.waiting_for;
        EXPECT_TRUE(cluster.HasKey(cluster.hosts[2])) << "SIM_SEED=" << seed;
        ++finished;
      });
    }
    ASSERT_TRUE(cluster.Wait(60'000, [&] { return finished == 4; }));
  }
}

TEST(CaSim, AnIssuerThatLostItsKeyInAPartitionCanBeAddedAgain) {
  for (const int64_t cut_off_ms : {100, 10'000}) {  // it looks alive, or dead
    CaCluster cluster(1, 2, 2);
    cluster.hosts[1].side = 1;
    cluster.DeleteKey(cluster.hosts[1]);
    cluster.Wait(cut_off_ms);
    cluster.AddIssuer(cluster.hosts[0], cluster.hosts[1]);
    cluster.Wait(20'000);
    cluster.hosts[1].side = 0;
    cluster.CheckFinishes();
    EXPECT_EQ(cluster.result.violation, "") << cluster.result.history;
  }
}

TEST(CaSim, AHostThatHasWithdrawnRefusesTheKeyUntilItIsAddedAgain) {
  CaCluster cluster(1, 2, 2);
  Host& host = cluster.hosts[1];
  SimNode& node = *cluster.NodeOf(host.name);
  const IssuerEntry entry = Issuers(node.Trust()->record()).at(1);
  host.side = 1;
  cluster.DeleteKey(host);
  ASSERT_TRUE(cluster.Wait(
      10'000, [&] { return StateOf(entry, node.Trust()->record()) == IssuerState::kWithdrawn; }));
  ASSERT_EQ(StateOf(entry, cluster.NodeOf("gw-0")->Trust()->record()), IssuerState::kActive);
  EXPECT_EQ(
      node.agent().queries->Answer({"gw-0", "_sotto/agent", "issuer-offer\n" + entry.ca, {}, {}}),
      "c" + node.Trust()->record().LineOf(kIssuerKind, SubjectOf(entry)));
  host.side = 0;
  cluster.AddIssuer(cluster.hosts[0], host);
  EXPECT_TRUE(cluster.Wait(20'000, [&] { return MayHaveCaKey(host.directory); }));
  cluster.CheckFinishes();
  EXPECT_EQ(cluster.result.violation, "") << cluster.result.history;
}

TEST(CaSim, AddingAnIssuerWhoseWithdrawalWasMissedSendsTheKeyAtOnce) {
  CaCluster cluster(1, 2, 2);
  Host& host = cluster.hosts[1];
  SimNode& sender = *cluster.NodeOf("gw-0");
  const IssuerEntry entry = Issuers(sender.Trust()->record()).at(1);
  host.side = 1;
  cluster.DeleteKey(host);
  ASSERT_TRUE(cluster.Wait(10'000, [&] {
    return StateOf(entry, cluster.NodeOf(host.name)->Trust()->record()) == IssuerState::kWithdrawn;
  }));
  host.side = 0;
  // The sender sees the host again before their records have been synced.
  sender.SeeAlive(host);
  ASSERT_EQ(StateOf(entry, sender.Trust()->record()), IssuerState::kActive);
  const IssuerOutcome added = sender.agent().issuers->Add(host.name).value();
  EXPECT_TRUE(added.is_done) << added.waiting_for;
  EXPECT_TRUE(cluster.HasKey(host));
}

TEST(CaSim, AnAcceptedRotationSurvivesACrashAndTheLossOfTheKey) {
  CaCluster cluster(1, 2, 1);
  cluster.RotateCa(cluster.hosts[0]);
  ASSERT_TRUE(cluster.Wait(5'000, [&] { return cluster.result.counts["ca_rotate"] > 0; }));
  cluster.Crash(cluster.hosts[0]);
  cluster.Start(cluster.hosts[0]);
  cluster.DeleteKey(cluster.hosts[0]);
  cluster.CheckFinishes();
  EXPECT_EQ(cluster.result.violation, "") << cluster.result.history;
}

TEST(CaSim, TheOldCaStaysForALimitedTimeWhileAMemberHasMissedARenewal) {
  for (const bool catches_up : {true, false}) {
    std::map<std::string, std::string> views = {{"gw-0", "new"}, {"gw-1", "old"}};
    CaCluster cluster(1, 2, 1);
    for (const auto& view : views) {
      cluster.NodeOf(view.first)
          ->agent()
          .queries->Register(
              CaRotator::kViewTopic,
              [&view](const std::string&, const std::string&) { return view.second; });
    }
    cluster.RotateCa(cluster.hosts[0]);
    cluster.Wait(60'000);
    EXPECT_TRUE(IsRotatingCa(*cluster.NodeOf("gw-0")->Trust()));
    if (catches_up) views["gw-1"] = "new";
    cluster.Wait(catches_up ? 10'000 : 60'000);
    EXPECT_FALSE(IsRotatingCa(*cluster.NodeOf("gw-0")->Trust()));
  }
}

TEST(CaSim, AMemberThatIsEvictedDuringARoundIsNotRenewed) {
  CaCluster cluster(1, 1, 1);
  SimNode& node = *cluster.NodeOf("gw-0");
  const Issuer issuer = Issuer::Open(node.host().directory).value();
  for (const char* name : {"web-1", "web-2", "web-3"}) {
    node.SetCrowdMember(name, *Certificate::FromPem(IssuedPair(name, 500).certificate_pem));
  }
  const std::string eviction =
      *issuer.EvictUntil({kCluster, CertificateRole::kNode, "web-2"}, kStartMs);
  cluster.answer_for_crowd = [&](const std::string& /*member*/, const QueryParams& query) {
    if (query.name == kCertificateQueryName)
      cluster.Require(node.MergeRecord(eviction), "evicting");
    return *CreateCertificateRequest(*CreatePrivateKey(SigningKeyKind::kP256));
  };
  cluster.Wait(10'000);
  EXPECT_EQ(issuer.LastIssued("web-2"), nullptr);
  EXPECT_NE(issuer.LastIssued("web-3"), nullptr);
}

TEST(CaSim, FewMembersOfALargeClusterFetchTheRecordFromTheIssuer) {
  const auto direct = [](size_t size, const char* query) {
    std::set<size_t> members;
    for (size_t i = 0; i < size; ++i) {
      if (FetchesRecordFromSender(absl::StrCat("web-", i), Sha256(std::string(query)), size))
        members.insert(i);
    }
    return members;
  };
  EXPECT_EQ(direct(250, "first").size(), 250u);
  EXPECT_GT(direct(10'000, "first").size(), 90u);
  EXPECT_LT(direct(10'000, "first").size(), 170u);
  EXPECT_NE(direct(10'000, "first"), direct(10'000, "second"));
}

// One real issuer among members that only answer. The limit is one hour for 10,000 members.
void ExpectReplacementInTime(uint64_t size, uint32_t loss_percent) {
  CaCluster cluster(1, 1, 1);
  SimNode& issuer = *cluster.NodeOf("gw-0");
  for (uint64_t i = 1; i < size; ++i) {
    const std::string name = absl::StrCat("web-", i);
    issuer.SetCrowdMember(name, *Certificate::FromPem(IssuedPair(name, 0).certificate_pem));
  }
  const std::string request = *CreateCertificateRequest(*CreatePrivateKey(SigningKeyKind::kP256));
  std::set<std::string> renewed;
  cluster.loss_percent = loss_percent;
  cluster.answer_for_crowd = [&](const std::string& member, const QueryParams& query) {
    if (query.name == kCertificateQueryName) {
      const std::vector<uint8_t> der(query.payload.begin(), query.payload.end());
      issuer.SetCrowdMember(member, *Certificate::FromDer(der));
      renewed.insert(member);
    }
    if (query.name == kEvictedQueryName) return std::string(kEvictedAnswer);
    return renewed.contains(member) ? "" : request;
  };
  cluster.RotateCa(cluster.hosts[0]);
  const int64_t limit_ms = 200'000 + 340 * static_cast<int64_t>(size);
  EXPECT_TRUE(cluster.Wait(limit_ms, [&] {
    return renewed.size() == size - 1 && issuer.agent().ca->Notes().empty();
  })) << CaHealthOf(issuer);
  EXPECT_LE(cluster.now_ms - kStartMs, limit_ms);
  EXPECT_FALSE(IsRotatingCa(*issuer.Trust()));
  EXPECT_EQ(cluster.result.counts["rate_limited"], 0u) << "other queries must still pass";
  std::cout << size << " members took " << (cluster.now_ms - kStartMs) / 1'000 << " s\n";
}

TEST(CaSim, AMemberWithADifferentRecordLosesItsEarlierConfirmation) {
  CaCluster cluster(1, 1, 1);
  SimNode& issuer = *cluster.NodeOf("gw-0");
  std::map<std::string, bool> has_same_record = {{"web-1", true}, {"web-2", false}};
  for (const auto& [name, unused] : has_same_record) {
    issuer.SetCrowdMember(name, *Certificate::FromPem(IssuedPair(name, 0).certificate_pem));
  }
  const std::string request = *CreateCertificateRequest(*CreatePrivateKey(SigningKeyKind::kP256));
  std::set<std::string> renewed;
  cluster.answer_for_crowd = [&](const std::string& member, const QueryParams& query) {
    if (query.name == kCertificateQueryName) {
      const std::vector<uint8_t> der(query.payload.begin(), query.payload.end());
      issuer.SetCrowdMember(member, *Certificate::FromDer(der));
      renewed.insert(member);
    }
    if (query.name != kEvictedQueryName) return renewed.contains(member) ? "" : request;
    return std::string(has_same_record[member] ? kEvictedAnswer : "");
  };
  cluster.RotateCa(cluster.hosts[0]);
  cluster.Wait(120'000);
  ASSERT_EQ(renewed.size(), 2u);
  has_same_record = {{"web-1", false}, {"web-2", true}};
  const auto is_retired = [&] { return !IsRotatingCa(*issuer.Trust()); };
  EXPECT_FALSE(cluster.Wait(120'000, is_retired));
  has_same_record["web-1"] = true;
  EXPECT_TRUE(cluster.Wait(120'000, is_retired));
}

TEST(CaSim, ALargeClusterGetsThreeCertificatesASecondDespiteLoss) {
  ExpectReplacementInTime(NumberFromEnvironment("SIM_MEMBERS", 1).value_or(300), 1);
}

TEST(CaSim, AReplacementFinishesAlthoughEveryQueryLosesAnswers) { ExpectReplacementInTime(100, 5); }

}  // namespace
}  // namespace sotto::agent_sim
