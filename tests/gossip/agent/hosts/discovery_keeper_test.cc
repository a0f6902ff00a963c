// The keeper of discovery rows, with real nodes over an SQLite file.
#include "gossip/agent/hosts/discovery_keeper.h"

#include <gtest/gtest.h>

#include <atomic>
#include <future>
#include <memory>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gossip/agent/hosts/first_contacts.h"
#include "gossip/agent/paused_loop_internal.h"
#include "gossip/base/clock.h"
#include "gossip/node/contacts.h"
#include "gossip/node/node_internals.h"
#include "store/open_store.h"
#include "store/schema.h"
#include "tests/gossip/node_fixture.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_dir.h"

namespace sotto {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;
using testing::SizeIs;
using testing::UnorderedElementsAre;

SqlTime Soon() { return steady_clock::now() + seconds(20); }

Endpoint At(const std::string& text) {
  const auto endpoint = ParseEndpoint(text);
  EXPECT_TRUE(endpoint.ok()) << text;
  return endpoint.value_or(Endpoint());
}

DiscoveryRow RowAt(const std::string& host, uint16_t port = 7950) { return {"id", host, port, 0}; }

class JoinCandidatesTest : public testing::Test {
 protected:
  std::vector<std::string> Of(const std::vector<DiscoveryRow>& rows,
                              const std::vector<Endpoint>& own,
                              const std::vector<Endpoint>& known = {}) {
    return JoinCandidates(rows, own, known, random_);
  }
  std::mt19937_64 random_{1};
};

TEST_F(JoinCandidatesTest, LeaveOutWhoIsKnown) {
  EXPECT_THAT(Of({RowAt("10.0.3.1"), RowAt("10.0.3.2"), RowAt("10.0.3.3"), RowAt("10.0.3.3", 8000),
                  RowAt("gw-4.internal")},
                 {At("10.0.3.1:7950")}, {At("10.0.3.3:7950")}),
              UnorderedElementsAre("10.0.3.2:7950", "10.0.3.3:8000", "gw-4.internal:7950"));
}

TEST_F(JoinCandidatesTest, OneSpellingEach) {
  EXPECT_THAT(Of({RowAt("fd00::1"), RowAt("fd00:0:0::1"), RowAt("FD00::0:1")}, {}),
              ElementsAre("[fd00::1]:7950"));
  EXPECT_THAT(Of({RowAt("fd00:0:0::1")}, {At("[fd00::1]:7950")}), IsEmpty());
}

TEST_F(JoinCandidatesTest, AnotherMachinesLoopbackIsNobodys) {
  const std::vector<DiscoveryRow> rows = {RowAt("127.0.0.1", 6379), RowAt("::1", 22),
                                          RowAt("localhost", 25)};
  EXPECT_THAT(Of(rows, {At("10.0.3.1:7950")}), IsEmpty());
  EXPECT_THAT(Of(rows, {At("127.0.0.1:7950")}), SizeIs(3));
}

class DiscoveryKeeperTest : public NodeTest {
 protected:
  void SetUp() override {
    NodeTest::SetUp();
    StoreOptions options;
    options.create = true;
    auto database = OpenDatabase("sqlite:" + folder_.File("s.db"), options);
    SOTTO_ASSERT_OK(database);
    database_ = *std::move(database);
    SOTTO_ASSERT_OK(CheckStore(*database_, true));
    SOTTO_ASSERT_OK(EnsureSchema(*database_, Soon()));
    Run("INSERT INTO Systems VALUES ('Version', '9')");
  }

  std::unique_ptr<DiscoveryKeeper> Keep(Node& node, const std::string& name,
                                        milliseconds interval = milliseconds(1'000),
                                        bool is_replica = false) {
    DiscoveryKeeper::Options options;
    options.cluster = kCluster;
    options.node = name;
    options.interval = interval;
    options.is_replica = is_replica;
    options.log = [](const LogRecord&) {};
    return std::make_unique<DiscoveryKeeper>(std::move(options), database_, &node);
  }

  std::unique_ptr<DiscoveryKeeper> KeepReplica(Node& node, const std::string& name) {
    return Keep(node, name, milliseconds(200), /*is_replica=*/true);
  }

  // Writes the row of a node whose clock is ahead by `skew_ms`.
  void WriteRow(const std::string& name, const std::string& address, int64_t skew_ms) {
    const absl::StatusOr<HostPort> at = SplitHostPort(address);
    DiscoveryTable table(database_, kCluster, name, [skew_ms] { return UnixMillis() + skew_ms; });
    SOTTO_EXPECT_OK(table.Register(at->host, at->port, Soon()));
  }

  // As another node sees it.
  std::vector<DiscoveryRow> Rows() {
    auto rows = DiscoveryTable(database_, kCluster, "observer").Read(Soon());
    EXPECT_TRUE(rows.ok()) << rows.status();
    return rows.ok() ? rows->others : std::vector<DiscoveryRow>();
  }

  void Run(const std::string& sql) {
    SOTTO_ASSERT_OK(database_->Transact(SqlMode::kLocked, [&](SqlTransaction& transaction) {
      return transaction.Run(sql).status();
    }));
  }

  TempDir folder_;
  std::shared_ptr<Database> database_;
};

TEST_F(DiscoveryKeeperTest, NodesFindEachOther) {
  auto a = Start(Options("a"));
  auto b = Start(Options("b"));
  const auto of_a = Keep(*a, "a"), of_b = Keep(*b, "b");
  EXPECT_TRUE(Eventually([&] { return Alive(*a) == 2 && Alive(*b) == 2; }));
  EXPECT_THAT(Rows(), SizeIs(2));
  SOTTO_EXPECT_OK(of_a->Report());
}

TEST_F(DiscoveryKeeperTest, TheRowGoesWithAGoodbyeAndStaysAfterACrash) {
  auto a = Start(Options("a"));
  auto b = Start(Options("b"));
  auto of_a = Keep(*a, "a"), of_b = Keep(*b, "b");
  ASSERT_TRUE(Eventually([&] { return Rows().size() == 2; }));
  of_a->Stop(/*remove=*/true);
  of_b.reset();
  const std::vector<DiscoveryRow> rows = Rows();
  ASSERT_THAT(rows, SizeIs(1));
  EXPECT_EQ(rows[0].address(), Address(*b));
  of_a->Stop(/*remove=*/true);  // again: nothing
}

TEST_F(DiscoveryKeeperTest, ALostRowComesBack) {
  auto a = Start(Options("a"));
  const auto keeper = Keep(*a, "a");
  ASSERT_TRUE(Eventually([&] { return Rows().size() == 1; }));
  Run("DELETE FROM ClusterDiscovery");
  EXPECT_TRUE(Eventually([&] { return Rows().size() == 1; }));
  SOTTO_EXPECT_OK(keeper->Report());
}

TEST_F(DiscoveryKeeperTest, ADatabaseThatRefusesIsToldAndGotOver) {
  Run("ALTER TABLE ClusterDiscovery RENAME TO Elsewhere");
  auto a = Start(Options("a"));
  const auto keeper = Keep(*a, "a");
  ASSERT_TRUE(Eventually([&] { return !keeper->Report().ok(); }));
  EXPECT_THAT(keeper->Report(), HasCode("DB_TABLE_MISSING"));
  EXPECT_TRUE(a->IsResponsive(seconds(5)));
  Run("ALTER TABLE Elsewhere RENAME TO ClusterDiscovery");
  EXPECT_TRUE(Eventually([&] { return keeper->Report().ok() && Rows().size() == 1; }));
}

TEST_F(DiscoveryKeeperTest, AFailureEndsLongBeforeTheNextInterval) {
  Run("ALTER TABLE ClusterDiscovery RENAME TO Elsewhere");
  auto a = Start(Options("a"));
  const auto keeper = Keep(*a, "a", std::chrono::hours(1));
  ASSERT_TRUE(Eventually([&] { return !keeper->Report().ok(); }));
  Run("ALTER TABLE Elsewhere RENAME TO ClusterDiscovery");
  EXPECT_TRUE(Eventually([&] { return keeper->Report().ok() && Rows().size() == 1; }));
}

TEST_F(DiscoveryKeeperTest, NoTableIsCreatedInAnEmptiedDatabase) {
  for (const std::string table : {"Systems", "SottoSchema", "ClusterDiscovery"})
    Run("DROP TABLE " + table);
  auto a = Start(Options("a"));
  const auto keeper = Keep(*a, "a");
  ASSERT_TRUE(Eventually([&] { return !keeper->Report().ok(); }));
  EXPECT_THAT(ReadSchemaVersion(*database_, Soon()), IsOkAndHolds(0));
}

TEST_F(DiscoveryKeeperTest, JunkCostsAFewDialsAndTheTrueOneIsFound) {
  auto a = Start(Options("a"));
  auto b = Start(Options("b"));
  const std::string dead = Address(*Start(Options("gone")));
  const auto to_row = [](const std::string& id, const std::string& address) {
    const size_t colon = address.rfind(':');
    return absl::StrCat(
        "INSERT INTO ClusterDiscovery (Id, Type, ClusterName, Hostname, GossipPort, LastPingAt) "
        "VALUES ('",
        id, "', 'sotto', 'unit', '", address.substr(0, colon), "', ", address.substr(colon + 1),
        ", strftime('%s', 'now') * 1000)");
  };
  Run(to_row("dead", dead));
  Run(to_row("self", Address(*a)));
  Run(to_row("junk", "no such host:7950"));
  Run(to_row("zero", "0.0.0.0:7950"));
  Run(to_row("blue", Address(*b)));
  Run("UPDATE ClusterDiscovery SET ClusterName = 'blue' WHERE Id = 'blue'");
  const auto keeper = Keep(*a, "a");
  ASSERT_TRUE(Eventually([&] { return a->Stats().syncs_failed == 1; }));
  // The pause after the first failure is longer than this.
  EXPECT_FALSE(Eventually([&] { return a->Stats().syncs_failed > 1; }, milliseconds(4'000)));
  EXPECT_EQ(Alive(*a), 1u);
  EXPECT_EQ(a->Stats().tls_dialed, 0u);
  Run("UPDATE ClusterDiscovery SET ClusterName = 'unit' WHERE Id = 'blue'");
  EXPECT_TRUE(Eventually([&] { return Alive(*a) == 2 && Alive(*b) == 2; }));
}

TEST_F(DiscoveryKeeperTest, AStarterIsTakenToTheOthersAndToItsTwin) {
  DiscoveryTable me(database_, kCluster, "a");
  const auto hints = [&] {
    return FirstHints(database_, kCluster, "a", {"10.0.3.1:7950"}).value();
  };
  EXPECT_THAT(hints(), IsEmpty());
  SOTTO_ASSERT_OK(me.Register("10.0.3.1", 7950, Soon()));
  EXPECT_THAT(hints(), IsEmpty()) << "its own former life";
  SOTTO_ASSERT_OK(me.Register("10.0.3.9", 7950, Soon()));
  for (int i = 2; i < 9; ++i) {
    SOTTO_ASSERT_OK(DiscoveryTable(database_, kCluster, absl::StrCat("n", i))
                        .Register(absl::StrCat("10.0.3.", i), 7950, Soon()));
  }
  const std::vector<std::string> found = hints();
  ASSERT_THAT(found, SizeIs(kHintsMax));
  EXPECT_EQ(found[0], "10.0.3.9:7950");
  EXPECT_THAT(FirstHints(database_, "another", "a", {}).value(), IsEmpty());
  Run("DROP TABLE ClusterDiscovery");
  EXPECT_THAT(hints(), IsEmpty());
}

TEST_F(DiscoveryKeeperTest, WhoHasLeftIsNotWrittenAnew) {
  auto a = Start(Options("a"));
  const auto keeper = Keep(*a, "a");
  ASSERT_TRUE(Eventually([&] { return Rows().size() == 1; }));
  ASSERT_TRUE(a->Leave(seconds(5)).ok());
  Run("DELETE FROM ClusterDiscovery");
  EXPECT_FALSE(Eventually([&] { return !Rows().empty(); }, milliseconds(2'500)));
}

TEST_F(DiscoveryKeeperTest, OfThreeLoneNodesWithOneNameExactlyOneKeepsIt) {
  std::vector<std::unique_ptr<Node>> nodes;
  std::vector<std::unique_ptr<DiscoveryKeeper>> keepers;
  for (int i = 0; i < 3; ++i) {
    nodes.push_back(Start(Options("a")));
    keepers.push_back(Keep(*nodes.back(), "a", milliseconds(200)));
  }
  const auto conflicts = [&] {
    int count = 0;
    for (const auto& node : nodes) count += node->View()->standing.name_conflict ? 1 : 0;
    return count;
  };
  ASSERT_TRUE(Eventually([&] { return conflicts() >= 2; }));
  EXPECT_FALSE(Eventually([&] { return conflicts() == 3; }, milliseconds(1'000)));
}

TEST_F(DiscoveryKeeperTest, ASeedWithTheSameNameSilencesNoRunningNode) {
  auto one = Start(Options("a")), two = Start(Options("a"));
  for (Node* node : {one.get(), two.get()}) {
    ASSERT_TRUE(Eventually([&] { return node->View()->standing.announced; }));
  }
  one->Join({Address(*two)}, seconds(20)).IgnoreError();
  two->Join({Address(*one)}, seconds(20)).IgnoreError();
  EXPECT_FALSE(one->View()->standing.name_conflict || two->View()->standing.name_conflict);
}

TEST_F(DiscoveryKeeperTest, ANodeThatChangedItsAddressKeepsItsName) {
  auto a = Start(Options("a"));
  const std::string former = Address(*Start(Options("a")));
  WriteRow("a", former, 0);
  const auto keeper = Keep(*a, "a");
  ASSERT_TRUE(Eventually([&] { return a->Stats().syncs_failed == 1; }));
  EXPECT_FALSE(a->View()->standing.name_conflict);
  EXPECT_EQ(Rows().at(0).address(), Address(*a));
}

TEST_F(DiscoveryKeeperTest, FlushFailsWhileARunningReplicaIsUnmet) {
  auto a = Start(Options("a"));
  const std::string closed = Address(*Start(Options("b")));
  const auto keeper = KeepReplica(*a, "a");
  ASSERT_TRUE(Eventually([&] { return a->State()->ready(); }));
  SOTTO_ASSERT_OK(a->topics().Publish("t", "1", {}));
  SOTTO_EXPECT_OK(a->topics().Flush(seconds(20)));
  EXPECT_TRUE(Eventually([&] {
    WriteRow("b", closed, -4 * kDiscoveryStaleMs);
    return ErrorCode(a->topics().Flush(milliseconds(50))) == codes::kMessageTimeout;
  }));
  SOTTO_EXPECT_OK(a->topics().Flush(seconds(20)));  // the row has stopped changing
}

TEST_F(DiscoveryKeeperTest, FlushDeliversToAReplicaThatIsMetLate) {
  auto b = Start(Options("b"));
  std::atomic<int> received{0};
  const auto subscription = b->topics().Subscribe(
      "t", [&](const TopicItem& item) { received += item.payload == "1" ? 1 : 0; });
  // The node must expect members before its state is ready, so its loop starts later.
  PausedLoop loop("test");
  NodeOptions options = Options("a");
  options.io = &loop.io();
  auto a = Start(std::move(options));
  NodeInternals(*a).ExpectMembersFor(seconds(600));
  loop.Release();
  ASSERT_TRUE(Eventually([&] { return a->State()->ready(); }));
  SOTTO_EXPECT_OK(a->topics().Flush({}));  // nothing was published
  SOTTO_ASSERT_OK(a->topics().Publish("t", "1", {}));
  EXPECT_THAT(a->topics().Flush(milliseconds(50)), HasCode("MESSAGE_TIMEOUT"));
  auto flushed = std::async(std::launch::async, [&] { return a->topics().Flush(seconds(30)); });
  EXPECT_EQ(a->Knock(Address(*b)), KnockAnswer::kBegun);
  SOTTO_EXPECT_OK(flushed.get());
  EXPECT_TRUE(Eventually([&] { return received == 1; }));
}

TEST_F(DiscoveryKeeperTest, AReplicaReadsALargeTableOnlyWhileItMissesMembers) {
  Run("WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 500) "
      "INSERT INTO ClusterDiscovery (Id, Type, ClusterName, Hostname, GossipPort, LastPingAt) "
      "SELECT 'old' || i, 'sotto', 'unit', '127.0.0.1', 1, "
      "(strftime('%s', 'now') - 86400) * 1000 FROM n");
  auto a = Start(Options("a")), b = Start(Options("b")), c = Start(Options("c"));
  const auto keeper = KeepReplica(*a, "a");
  ASSERT_TRUE(Eventually([&] {
    WriteRow("b", Address(*b), -4 * kDiscoveryStaleMs);
    return Alive(*a) == 2;
  }));
  // Two refreshes enclose a read that began after the nodes met.
  for (int i = 0; i < 2; ++i) {
    const int64_t now_ms = UnixMillis();
    ASSERT_TRUE(Eventually([&] { return Rows().at(0).last_ping_ms > now_ms; }));
  }
  WriteRow("c", Address(*c), 0);
  EXPECT_FALSE(Eventually([&] { return Alive(*c) > 1; }, milliseconds(1'000)));
  SOTTO_ASSERT_OK(b->Leave(seconds(20)));
  EXPECT_TRUE(Eventually([&] { return Alive(*c) > 1; }));
}

TEST_F(DiscoveryKeeperTest, AReplicaKnowsTheLeaderAfterItsFirstDials) {
  auto a = Start(Options("a"));
  ASSERT_TRUE(Eventually([&] { return a->View()->standing.announced; }));
  AgentConfig config;
  config.tls.ca_key = "ca.key";
  NodeOptions options = Options("b");
  options.hints = {Address(*a)};
  const auto limit = steady_clock::now() + seconds(2);
  auto b = Node::Start(std::move(options)).value();
  AwaitFirstContacts(config, *b);
  EXPECT_TRUE(b->View()->leader == "a" || steady_clock::now() >= limit);
}

}  // namespace
}  // namespace sotto
