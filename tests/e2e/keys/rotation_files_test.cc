// Keys that are carried from host to host by hand; hosts that start on a copy of another's file, or
// on a database server of their own; and programs that keep their key.
#include <signal.h>
#include <sys/stat.h>

#include <boost/json.hpp>
#include <filesystem>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "sotto/node.h"
#include "sotto/store.h"
#include "tests/e2e/own_files.h"
#include "tests/support/host_network.h"
#include "tests/support/wait.h"

namespace sotto {
namespace {

// The key is changed by hand, and each host removes the old one from its own file.
TEST_P(OwnFiles, EachIsCleanedByItsHost) {
  // n2 used the file of n1 before it had its own.
  RawSqlite(FileOf(0)).Run(
      "INSERT INTO ClusterMembers (ClusterName, Name, GenerationHeld, GenerationSealing, "
      "Trouble, LastSeenAt) SELECT ClusterName, 'n2', 1, 1, '', 1000 FROM ClusterKeys");
  const std::string next = folder_.File("next.key");
  ASSERT_EQ(Keys(0, {"generate", "--to", next}), 0) << last_;
  for (const int node : All()) {
    ASSERT_EQ(Keys(node, {"import", "--prepared", "--from", next}), 0) << last_;
  }
  const std::string id =
      RawSqlite(FileOf(0)).Run("SELECT KeyId FROM ClusterKeys WHERE State = 'PREPARED'");
  ASSERT_TRUE(Eventually([&] { return Keys(0, {"activate", id}) == 0; }, Seconds(30))) << last_;
  EXPECT_TRUE(Eventually([&] { return AllSealWith(All(), id); }, Seconds(20)));
  for (const int node : All()) {
    EXPECT_TRUE(Eventually(
        [&] {
          return RawSqlite(FileOf(node))
                     .Run("SELECT COUNT(*) FROM ClusterKeys WHERE State <> 'REMOVED'") == "1";
        },
        Seconds(40)))
        << lab_->LogOf(node);
  }
  EXPECT_TRUE(lab_->AllAgree(All(), All())) << Views();
}

// Three hosts with three keys, none of which another one knows, as an earlier release could leave
// them.
TEST_P(OwnFiles, AreBroughtTogetherByTheWordsOfTheManual) {
  for (const int node : {1, 2}) {
    const std::string own = folder_.File(absl::StrCat("own", node, ".key"));
    ASSERT_EQ(Keys(node, {"generate", "--to", own}), 0) << last_;
    lab_->Kill(node);
    std::filesystem::remove(FileOf(node));
    std::filesystem::remove_all(lab_->File(node, "state"));
    ASSERT_EQ(Keys(node, {"import", "--from", own}), 0) << last_;
    ASSERT_TRUE(lab_->Start(node).ok());
  }
  ASSERT_TRUE(Eventually(
      [&] {
        return lab_->AllAgree({0}, {0}) && lab_->AllAgree({1}, {1}) && lab_->AllAgree({2}, {2});
      },
      Seconds(40)))
      << Views();
  const std::string id = SealsWith(0);
  // What the store of each says is not to be made worse.
  ASSERT_TRUE(Eventually(
      [&] {
        return Keys(1, {"verify", "--repair"}) == 1 &&
               last_.find("KEY_MISMATCH") != std::string::npos;
      },
      Seconds(40)))
      << last_;
  EXPECT_NE(SealsWith(1), id);
  const std::string good = folder_.File("good.key");
  ASSERT_EQ(Keys(0, {"export", "--to", good}), 0) << last_;
  for (const int node : {1, 2}) {
    EXPECT_EQ(Keys(node, {"import", "--from", good}), 5) << last_;
    EXPECT_NE(last_.find("--replace"), std::string::npos) << last_;
    // The one that was brought back first may be in sight already.
    ASSERT_EQ(Keys(node, {"import", "--from", good, "--replace", "--yes"}), 0) << last_;
  }
  ASSERT_TRUE(lab_->WaitAgree(All(), All(), Seconds(60))) << Views();
  EXPECT_TRUE(AllSealWith(All(), id));
}

// Three hosts with a network namespace and a database file each.
class OnABadNetwork : public FilesTest {
 protected:
  void SetUp() override {
    auto network = HostNetwork::Create(3);
    if (absl::IsPermissionDenied(network.status())) {
      GTEST_SKIP() << "network namespaces need root: " << network.status();
    }
    ASSERT_TRUE(network.ok()) << network.status();
    network_ = std::move(*network);
    LabOptions options;
    for (int i = 0; i < 3; ++i) {
      options.hosts.push_back({network_->ip(i), network_->net_namespace(i)});
    }
    MakeLab(options);
    for (int i = 0; i < 3; ++i) {
      Copy(lab_->store_path(), i);
      AddNode("sqlite:" + FileOf(i), "500ms", "");
    }
    for (const int node : All()) ASSERT_TRUE(lab_->Start(node).ok());
    ASSERT_TRUE(lab_->WaitAgree(All(), All(), Seconds(20))) << Views();
  }

  void ExpectNewKey() {
    const std::string leaked = SealsWith(0);
    ASSERT_EQ(Keys(0, {"rotate", "--now"}), 0) << last_;
    EXPECT_NE(SealsWith(0), leaked);
    EXPECT_TRUE(AllSealWith(All(), SealsWith(0)));
  }

  std::unique_ptr<HostNetwork> network_;
};

TEST_P(OnABadNetwork, AMemberWithoutUdpConfirmsTheKey) {
  network_->RefuseSends(2, HostNetwork::Protocols::kUdp);
  ExpectNewKey();
}

TEST_P(OnABadNetwork, AMemberBehindABrokenLinkConfirmsTheKey) {
  network_->CutOneWay(0, 2);
  network_->CutOneWay(2, 0);
  ExpectNewKey();
}

// Two hosts with an address each, off loopback.
class OnTwoHosts : public FilesTest {
 protected:
  void SetUp() override {
    auto network = HostNetwork::Create(2);
    if (absl::IsPermissionDenied(network.status())) {
      GTEST_SKIP() << "hosts of our own take root: " << network.status();
    }
    ASSERT_TRUE(network.ok()) << network.status();
    network_ = std::move(*network);
    LabOptions options;
    for (int i = 0; i < 2; ++i) {
      options.hosts.push_back({network_->ip(i), network_->net_namespace(i)});
    }
    MakeLab(options);
  }

  std::unique_ptr<HostNetwork> network_;
};

// n1 leads, and its rotation is due from the first moment.
TEST_P(OnTwoHosts, ACopyOfTheOthersFileSplitsNobody) {
  const std::string due = "[rotation]\ninterval = \"3s\"\n";
  Copy(lab_->store_path(), 1);
  AddNode("sqlite:" + FileOf(0), "500ms", due);
  AddNode("sqlite:" + FileOf(1), "500ms", due);
  ASSERT_TRUE(lab_->Start(1).ok());
  ASSERT_TRUE(Eventually([&] { return !SealsWith(1).empty(); }, Seconds(20)));
  const std::string id = SealsWith(1);
  Copy(FileOf(1), 0);
  ASSERT_EQ(RawSqlite(FileOf(0)).Run("SELECT Name FROM ClusterMembers"), "n2");
  ASSERT_TRUE(lab_->Start(0).ok());
  ASSERT_TRUE(lab_->WaitAgree(All(), All(), Seconds(20))) << Views();

  ASSERT_TRUE(Eventually(
      [&] {
        return !SealsWith(0).empty() && SealsWith(0) != id && AllSealWith(All(), SealsWith(0));
      },
      Seconds(40)))
      << lab_->LogOf(0);
  lab_->Kill(1);
  ASSERT_TRUE(lab_->WaitAgree({0}, {0}, Seconds(20))) << Views();
  ASSERT_EQ(Keys(0, {"rotate"}), 0) << last_;
  ASSERT_TRUE(lab_->Start(1).ok());
  EXPECT_TRUE(lab_->WaitAgree(All(), All(), Seconds(30))) << Views();
}

TEST_P(OnTwoHosts, OneFileForBothIsRotated) {
  AddNode(StoreUrl());
  AddNode(StoreUrl());
  for (const int node : All()) ASSERT_TRUE(lab_->Start(node).ok());
  ASSERT_TRUE(lab_->WaitAgree(All(), All(), Seconds(20))) << Views();
  ASSERT_EQ(Keys(0, {"rotate"}), 0) << last_;
  EXPECT_TRUE(AllSealWith(All(), ActiveId()));
}

// Each host reaches a database of its own as localhost.
class OwnServers : public FilesTest {};

TEST_P(OwnServers, TheKeyPassesFromOneToTheOther) {
  const std::string due = "[rotation]\ninterval = \"20s\"\n";
  AddNode(StoreUrl(), "500ms", due);
  ASSERT_TRUE(lab_->Start(0).ok());
  ASSERT_TRUE(Eventually([&] { return !SealsWith(0).empty(); }, Seconds(20)));
  const std::string id = SealsWith(0);
  const std::string other = server_->NewDatabase();
  const auto session = server_->Session(other);
  session->Run("CREATE TABLE Systems (Name VARCHAR(64) PRIMARY KEY, Value VARCHAR(1024))");
  session->Run("INSERT INTO Systems VALUES ('ClusterEncryptionKey', '" +
               Sql("SELECT Value FROM Systems WHERE Name = 'ClusterEncryptionKey'") + "')");
  AddNode(server_->TcpUrl(other, "localhost", server_->TlsParameters()), "500ms", due);
  ASSERT_TRUE(lab_->Start(1).ok());
  ASSERT_TRUE(lab_->WaitAgree(All(), All(), Seconds(20))) << Views();
  // Each finds out by itself that its database is its own.
  for (const int node : All()) {
    ASSERT_TRUE(Eventually([&] { return std::filesystem::exists(lab_->File(node, "state/apart")); },
                           Seconds(10)));
  }

  lab_->Kill(1);
  ASSERT_TRUE(lab_->WaitAgree({0}, {0}, Seconds(30))) << Views();
  EXPECT_TRUE(Holds(Seconds(25), [&] { return SealsWith(0) == id; })) << lab_->LogOf(0);
  ASSERT_EQ(Keys(0, {"rotate"}), 0) << last_;
  ASSERT_TRUE(lab_->Start(1).ok());
  EXPECT_TRUE(lab_->WaitAgree(All(), All(), Seconds(30))) << Views();
  EXPECT_TRUE(Eventually([&] { return AllSealWith(All(), SealsWith(0)); }, Seconds(20)));
}

TEST_P(OwnServers, ANewHostIsToldThatItsKeyMayBeItsOwn) {
  AddNode(StoreUrl());
  AddNode(server_->TcpUrl(server_->NewDatabase(), "localhost", server_->TlsParameters()));
  Tool check({"--config", lab_->File(1, "sottod.toml"), "config", "check"},
             folder_.File("check.log"));
  ASSERT_TRUE(check.Wait(Seconds(30)).has_value());
  EXPECT_NE(check.Output().find("reject this node unless they share this database"),
            std::string::npos)
      << check.Output();
  EXPECT_NE(check.Output().find("sotto keys import --from FILE"), std::string::npos);
  ASSERT_TRUE(lab_->Start(1).ok());
  EXPECT_TRUE(Eventually(
      [&] { return lab_->LogOf(1).find("key_may_be_alone") != std::string::npos; }, Seconds(20)));
}

// This process embeds a node, which joins two daemons.
class BesideAProgram : public FilesTest {
 protected:
  // `url`: of the program's store.
  void StartWith(const std::string& url, bool keeps_keys) {
    program_ = AddNode(url);
    NodeFiles files;
    files.ca = lab_->File(program_, "ca.crt");
    files.cert = lab_->File(program_, "node.crt");
    files.key = lab_->File(program_, "node.key");
    files.store = url;
    files.state = lab_->File(program_, "state");
    NodeOptions options = NodeOptions::Local();
    options.bind = {lab_->bind(program_)};
    options.join = {lab_->advertised(0)};
    const absl::Status loaded = LoadNodeFiles(files, &options);
    ASSERT_TRUE(loaded.ok()) << loaded;
    if (!keeps_keys) options.courier = nullptr;
    absl::StatusOr<std::unique_ptr<Node>> node = Node::Start(options);
    ASSERT_TRUE(node.ok()) << node.status();
    node_ = *std::move(node);
    ASSERT_TRUE(lab_->WaitAgree({0, 1}, All(), Seconds(20))) << Views();
  }

  void ExpectRotation() {
    const std::string before = Sealing();
    EXPECT_EQ(Keys(0, {"rotate"}), 0) << last_;
    EXPECT_NE(ActiveId(), before);
    EXPECT_TRUE(AllSealWith({0, 1}, ActiveId()));
    EXPECT_TRUE(Eventually([&] { return Sealing() == ActiveId(); }, Seconds(20))) << Sealing();
  }
  std::string Sealing() const { return ToString(node_->View()->sealing_key); }

  int program_ = 0;
  std::unique_ptr<Node> node_;
};

TEST_P(BesideAProgram, TheKeyChangesInItToo) {
  StartCluster(2);
  ASSERT_NO_FATAL_FAILURE(StartWith(StoreUrl(), true));
  ExpectRotation();
}

TEST_P(BesideAProgram, WithAFileOfItsOwnItTakesTheKey) {
  Copy(lab_->store_path(), 9);
  StartCluster(2);
  ASSERT_NO_FATAL_FAILURE(StartWith("sqlite:" + FileOf(9), true));
  ExpectRotation();
  EXPECT_TRUE(Eventually(
      [&] {
        return RawSqlite(FileOf(9)).Run("SELECT KeyId FROM ClusterKeys WHERE State = 'ACTIVE'") ==
               ActiveId();
      },
      Seconds(20)));
}

// One that changes its keys itself is named, and can be skipped.
TEST_P(BesideAProgram, RotatesWhereItIsSkipped) {
  StartCluster(2);
  ASSERT_NO_FATAL_FAILURE(StartWith(StoreUrl(), false));

  const std::string refused = Problem(lab_->Post(0, "/v1/keys/prepare", json::object{}));
  EXPECT_NE(refused.find("STORE_NOT_SHARED"), std::string::npos) << refused;
  EXPECT_NE(refused.find(lab_->name(program_) + " is a program that embeds sotto"),
            std::string::npos)
      << refused;
  Tool tool({"--target", "unix:" + lab_->File(0, "admin.sock"), "keys", "rotate", "--skip",
             lab_->name(program_)},
            folder_.File("tool.log"));
  EXPECT_EQ(tool.Wait(Seconds(60)), 0) << tool.Output();
  EXPECT_EQ(ActiveIn(0), 2);
  EXPECT_TRUE(AllSealWith({0, 1}, ActiveId()));
}

INSTANTIATE_TEST_SUITE_P(Files, BesideAProgram, testing::Values(SqlDialect::kSqlite), NameOfStore);
INSTANTIATE_TEST_SUITE_P(Files, OnTwoHosts, testing::Values(SqlDialect::kSqlite), NameOfStore);
INSTANTIATE_TEST_SUITE_P(Files, OnABadNetwork, testing::Values(SqlDialect::kSqlite), NameOfStore);
INSTANTIATE_TEST_SUITE_P(Servers, OwnServers, testing::Values(SqlDialect::kPostgres), NameOfStore);
INSTANTIATE_TEST_SUITE_P(Files, OwnFiles, testing::Values(SqlDialect::kSqlite), NameOfStore);

}  // namespace
}  // namespace sotto
