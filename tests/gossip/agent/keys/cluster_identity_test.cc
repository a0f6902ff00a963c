// Starts of hosts on their own and on other clusters' databases.
#include "gossip/agent/keys/database/cluster_identity.h"

#include <gmock/gmock.h>

#include <algorithm>
#include <filesystem>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "crypto/pki/authority.h"
#include "crypto/sha256.h"
#include "gossip/agent/hosts/roster_inputs.h"
#include "gossip/agent/keys/database/table_repair.h"
#include "gossip/agent/keys/key_startup.h"
#include "gossip/base/clock.h"
#include "sotto/coded_error.h"
#include "store/discovery.h"
#include "store/files/file_rules.h"
#include "store/open_store.h"
#include "tests/support/raw_sqlite.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_dir.h"
#include "tests/support/test_pki.h"

namespace sotto {
namespace {

class ClusterIdentityTest : public testing::Test {
 protected:
  static constexpr char kForeign[] = "STORE_OTHER_CLUSTER";
  static constexpr char kDropIdentity[] = "DELETE FROM ClusterKeyHistory WHERE At = -2";

  struct Host {
    std::string name, ca, cluster = "k";
    bool has_peers = true, accepts_rollback = false;
    KeyOptions keys = {};  // of its last successful start
    KeyId key() const { return keys.keyring->ring().sealing; }
  };

  static std::string NewCa() {
    return CreateAuthority("k", SigningKeyKind::kP256, UnixSeconds()).value().certificate_pem;
  }
  void SetUp() override {
    ASSERT_EQ(Start(live_, "live"), "");
    ASSERT_EQ(Start(staging_, "staging"), "");
  }
  std::string Url(const std::string& file) { return "sqlite:" + folder_.File(file + ".db"); }
  AgentConfig ConfigOf(const Host& host, const std::string& file) {
    AgentConfig config;
    config.node = {host.cluster, host.name, {}, folder_.File(host.name)};
    config.store.url = Url(file);
    config.store.create = true;
    config.tls.cert = folder_.File(host.name + ".crt");
    return config;
  }
  // Returns the error code.
  std::string Start(Host& host, const std::string& file) {
    const std::string dir = folder_.File(host.name);
    KeyStartup start{ConfigOf(host, file), NodeState::Open(dir, host.cluster, host.name).value()};
    start.ca_pem = host.ca;
    start.accept_rollback = host.accepts_rollback;
    start.unix_ms = [this] { return ++now_ms_; };
    if (host.has_peers) start.peers.emplace_back();
    const absl::StatusOr<KeyOptions> keys = OpenKeys(start, nullptr);
    if (!keys.ok()) return ErrorCode(keys.status());
    host.keys = *keys;
    host.keys.state = nullptr;  // releases the directory
    return ErrorCode(KeyLineage::Save(dir, keys->keyring->lineage().Format()));
  }
  void Sql(const std::string& file, const std::string& sql) {
    const auto run = [&](SqlTransaction& transaction) { return transaction.Run(sql).status(); };
    SOTTO_EXPECT_OK(OpenDatabase(Url(file)).value()->Transact(SqlMode::kLocked, run));
  }
  KeyTable Table(const std::string& file, const std::string& cluster = "k") {
    return {OpenDatabase(Url(file)).value(), cluster};
  }
  std::string TakeOver(const Host& host, const std::string& file) {
    const AgentConfig config = ConfigOf(host, file);
    ClusterIdentity identity(config, ReadIdentityEvidence(config, host.ca),
                             [this] { return now_ms_; });
    const auto row = identity.TakeOver(*OpenDatabase(Url(file)).value(), {}, "test");
    return row.value_or(ErrorCode(row.status()));
  }
  void LoseId(const Host& host) {
    EXPECT_TRUE(std::filesystem::remove(folder_.File(host.name + "/cluster-id")));
  }

  TempDir folder_;
  int64_t now_ms_ = 1'800'000'000'000;
  Host live_{"a", NewCa()}, staging_{"s", NewCa()};
};

TEST_F(ClusterIdentityTest, AStrangerWritesNothingAndKeepsItsOwnDatabase) {
  staging_.accepts_rollback = true;
  Host fresh{"t", staging_.ca};
  EXPECT_EQ(Start(staging_, "live"), kForeign);
  EXPECT_EQ(Start(fresh, "live"), kForeign);
  EXPECT_EQ(Table("live").Read()->members.size(), 1U);
  EXPECT_EQ(Start(staging_, "staging"), "");
  EXPECT_EQ(Start(fresh, "staging"), "");
}

TEST_F(ClusterIdentityTest, ACommonFirstKeyDoesNotUniteTwoClusters) {
  SOTTO_ASSERT_OK(ImportClusterKey(*OpenSystemsTable(Url("twin"), {.create = true}).value(),
                                   live_.keys.keyring->ring().Keys().front(), {}, false));
  Host twin{"t", NewCa()};
  ASSERT_EQ(Start(twin, "twin"), "");
  EXPECT_EQ(twin.key(), live_.key());
  EXPECT_EQ(Start(twin, "live"), kForeign);
}

TEST_F(ClusterIdentityTest, LaterKeysSeparateClustersWithOneCaAndOneFirstKey) {
  KeyTable live(live_.keys.database, "k", [this] { return ++now_ms_; });
  SOTTO_ASSERT_OK(live.Replace({}, KeyTable::ReplaceReason::kImport,
                               {DrawClusterKey("k", 1).value(), 0, "test"}));
  SOTTO_ASSERT_OK(ImportClusterKey(*OpenSystemsTable(Url("twin"), {.create = true}).value(),
                                   live_.keys.keyring->ring().Keys().front(), {}, false));
  Host twin{"t", live_.ca};
  ASSERT_EQ(Start(twin, "twin"), "");
  RawSqlite file(folder_.File("twin.db"));
  file.Run("ATTACH '" + folder_.File("live.db") + "' AS live");
  for (const char* table : {"Systems", "ClusterKeys", "ClusterKeyHistory"}) {
    file.Run(absl::StrCat("REPLACE INTO main.", table, " SELECT * FROM live.", table));
  }
  EXPECT_EQ(Start(twin, "twin"), kForeign);
}

TEST_F(ClusterIdentityTest, UnderOneCaOnlyAHostWithoutPeersChangesClusters) {
  Host twin{"t", live_.ca};
  ASSERT_EQ(Start(twin, "twin"), "");
  EXPECT_EQ(Start(twin, "live"), kForeign);
  twin.has_peers = false;
  ASSERT_EQ(Start(twin, "live"), "");
  EXPECT_EQ(twin.key(), live_.key());
}

TEST_F(ClusterIdentityTest, TheKeysIdentifyTheDatabaseOfAnEarlierRelease) {
  Sql("live", kDropIdentity);
  LoseId(live_);
  EXPECT_EQ(Start(staging_, "live"), kForeign);
  EXPECT_EQ(Start(live_, "live"), "");
  Host fresh{"t", staging_.ca};
  EXPECT_EQ(Start(fresh, "live"), kForeign);
}

TEST_F(ClusterIdentityTest, ANewHostWithoutPeersDoesNotClaimAUsedDatabase) {
  Sql("live", kDropIdentity);
  Host fresh{"t", staging_.ca, "k", /*has_peers=*/false};
  EXPECT_EQ(Start(fresh, "live"), "");
  EXPECT_EQ(Start(live_, "live"), "");
}

TEST_F(ClusterIdentityTest, MembersConvergeAfterOneDrewASecondId) {
  Sql("live", kDropIdentity);
  Host second{"b", live_.ca};
  EXPECT_EQ(Start(second, "live"), "");
  EXPECT_EQ(Start(live_, "live"), "");
  live_.ca = NewCa();  // now only the id can match
  EXPECT_EQ(Start(live_, "live"), "");
}

TEST_F(ClusterIdentityTest, AMoveMayRenumberTheNewestKeyButNotReturnToAnOlderOne) {
  const auto create = [&](const std::string& file, const ClusterKeyRef& key) {
    SOTTO_EXPECT_OK(
        ImportClusterKey(*OpenSystemsTable(Url(file), {.create = true}).value(), key, {}, false));
    Host host{file, live_.ca};
    EXPECT_EQ(Start(host, file), "");
  };
  const ClusterKeyRef next = DrawClusterKey("k", 1).value();
  Host mover{"m", live_.ca};
  ASSERT_EQ(Start(mover, "m/sotto"), "");
  create("old", mover.keys.keyring->ring().Keys().front());
  create("new", next);
  SOTTO_ASSERT_OK(
      Table("m/sotto").Replace({}, KeyTable::ReplaceReason::kImport, {next, 0, "test"}));
  ASSERT_EQ(Start(mover, "m/sotto"), "");
  EXPECT_EQ(Start(mover, "old"), "KEY_ROLLBACK");
  EXPECT_EQ(Start(mover, "new"), "");
  EXPECT_EQ(mover.key(), next->id());
  // After the move, the former file excuses no rollback.
  SOTTO_ASSERT_OK(Table("new").Replace({}, KeyTable::ReplaceReason::kImport,
                                       {DrawClusterKey("k", 1).value(), 0, "test"}));
  ASSERT_EQ(Start(mover, "new"), "");
  create("restored", next);
  EXPECT_EQ(Start(mover, "restored"), "KEY_ROLLBACK");
}

TEST_F(ClusterIdentityTest, TheOwnChainCountsInALargeBundle) {
  const TestPki pki("k");
  const auto digest = [](const PemPair& ca) {
    return ShortDigest(Certificate::FromPem(ca.certificate_pem).value()->PublicKeyDer());
  };
  std::vector<PemPair> roots;
  for (int i = 0; i < 30; ++i)
    roots.push_back(pki.Make({.organization = absl::StrCat("root", i), .is_ca = true}));
  // The CAs with the highest digests count anyway.
  const PemPair& root = *std::ranges::min_element(roots, {}, digest);
  const PemPair issuing = pki.Make({.issuer = &root, .organization = "issuing", .is_ca = true});
  std::string bundle = issuing.certificate_pem;
  for (const PemPair& one : roots) bundle += one.certificate_pem;
  const std::string leaf = pki.Make({.issuer = &issuing}).certificate_pem;
  for (const std::string first : {"small", "large"}) {
    Host small{first + "1", root.certificate_pem}, large{first + "2", bundle};
    SOTTO_ASSERT_OK(AtomicWrite(folder_.File(large.name + ".crt"), leaf, 0644));
    EXPECT_EQ(Start(first == "small" ? small : large, first), "");
    EXPECT_EQ(Start(first == "small" ? large : small, first), "") << first;
    EXPECT_EQ(Start(large, "live"), kForeign);
  }
}

TEST_F(ClusterIdentityTest, SurvivesCaReplacements) {
  Host late{"b", live_.ca};
  live_.ca = NewCa();
  EXPECT_EQ(Start(live_, "live"), "");
  LoseId(live_);
  live_.ca = NewCa();
  EXPECT_EQ(Start(live_, "live"), "");
  Host joiner{"c", live_.ca};
  EXPECT_EQ(Start(joiner, "live"), "");
  EXPECT_EQ(Start(late, "live"), "");
}

TEST_F(ClusterIdentityTest, AHostRejoinsAfterAnEarlierReleaseResetTheCa) {
  SOTTO_ASSERT_OK(Table("live").Replace({}, KeyTable::ReplaceReason::kImport,
                                        {DrawClusterKey("k", 1).value(), 0, "ca rotate"}));
  Host rejoined{"b", NewCa()}, stranger{"t", staging_.ca};
  EXPECT_EQ(Start(rejoined, "live"), "");
  EXPECT_EQ(Start(stranger, "live"), kForeign);
}

TEST_F(ClusterIdentityTest, ANewHostInTheEmptiedDatabaseLocksNobodyOut) {
  for (const std::string table : {"Systems", "ClusterKeys", "ClusterKeyHistory"})
    Sql("live", "DELETE FROM " + table);
  Host fresh{"b", live_.ca};
  EXPECT_EQ(Start(fresh, "live"), "");
  EXPECT_EQ(Start(live_, "live"), "");
  EXPECT_EQ(Start(fresh, "live"), "");
}

TEST_F(ClusterIdentityTest, ASecondClusterGetsItsOwnRow) {
  const std::string shared = Table("live").Read()->value;
  Host second{"b", NewCa(), "second"};
  ASSERT_EQ(Start(second, "live"), "");
  EXPECT_EQ(Table("live", "second").Read()->row, "ClusterEncryptionKey:second");
  EXPECT_NE(Table("live", "second").Read()->value, shared);
  EXPECT_EQ(Table("live").Read()->value, shared);
}

TEST_F(ClusterIdentityTest, AWrappedKeyLeavesTheRowOfAnotherClusterAlone) {
  const std::string shared = Table("live").Read()->value;
  KeyTable second = Table("live", "second");
  SOTTO_ASSERT_OK(second.Adopt({}, "an earlier release"));
  const ClusterKeyRef key = DrawClusterKey("second", 1).value();
  const KeyPolicy policy{.keks = KekRing::Create(HandOverSecret(*key).value(), {}).value()};
  SOTTO_ASSERT_OK(second.Replace(policy, KeyTable::ReplaceReason::kImport, {key, 0, "test"}));
  EXPECT_EQ(second.Read()->row, "ClusterEncryptionKey:second");
  EXPECT_EQ(Table("live").Read()->value, shared);
}

TEST_F(ClusterIdentityTest, TakesNoKeyFromAClusterWithAnotherName) {
  Host second{"b", NewCa(), "second"};
  ASSERT_EQ(Start(second, "second"), "");
  EXPECT_EQ(Start(second, "live"), kForeign);
  EXPECT_EQ(TakeOver(second, "live"), "ClusterEncryptionKey:second");
  EXPECT_EQ(Start(second, "live"), "");
  EXPECT_EQ(Start(live_, "live"), "");
}

TEST_F(ClusterIdentityTest, ATakeOverEndsEveryAccessOfTheOtherCluster) {
  EXPECT_EQ(TakeOver(live_, "live"), "");
  Sql("live", "INSERT INTO Systems VALUES ('Version', '9')");
  EXPECT_EQ(TakeOver(staging_, "live"), kForeign);  // a member has just written its row
  now_ms_ += 180'000;
  EXPECT_EQ(TakeOver(staging_, "live"), "ClusterEncryptionKey:k");
  ASSERT_EQ(Start(staging_, "live"), "");
  EXPECT_EQ(staging_.keys.keyring->ring().Find(live_.key()), nullptr);

  KeyTable table(live_.keys.database, "k");
  const KeyMember member{"s", 1, 1, "", 1};
  DiscoveryTable discovery(live_.keys.database, "k", "s");
  const SqlTime deadline = std::chrono::steady_clock::now() + std::chrono::minutes(1);
  for (const absl::Status& status :
       {table.Read().status(), table.Prepare({}, {}).status(), table.Acknowledge(member),
        table.Record({&member, 1}), table.ForgetMember("s").status(), table.History(1).status(),
        discovery.Register("127.0.0.1", 1, deadline).status(), discovery.Read(deadline).status(),
        discovery.Remove(deadline).status(), discovery.CleanUp(deadline).status()}) {
    EXPECT_EQ(ErrorCode(status), kForeign);
  }
}

TEST_F(ClusterIdentityTest, TheRefusedStartOfAnOlderStrangerCausesNoRepair) {
  const Roster roster(RosterOptionsOf(ConfigOf(live_, "live"), {}, UnixMillis));
  KeyTable table = Table("live");
  SOTTO_ASSERT_OK(table.Acknowledge({"s", std::nullopt, 5, "KEY_ROLLBACK", 1}));
  EXPECT_EQ(LostGeneration(table.Read().value(), roster), 0U);
  LocalKeyring member({"k", "b", {.generation_seen = 3}, {}}, {});
  EXPECT_EQ(ErrorCode(member.Look(table).status), "KEY_ROLLBACK");
  RecordRefusedStart(member, table);
  EXPECT_EQ(LostGeneration(table.Read().value(), roster), 3U);
}

}  // namespace
}  // namespace sotto
