// From a node's folder to its options, and what stands in the way.
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <chrono>
#include <fstream>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "crypto/kek/envelope.h"
#include "crypto/pki/authority.h"
#include "sotto/store.h"
#include "store/cluster_key.h"
#include "store/files/file_rules.h"
#include "store/files/kek_source.h"
#include "store/files/node_state.h"
#include "store/open_store.h"
#include "store/schema.h"
#include "store/tables/key_table.h"
#include "tests/gossip/node_fixture.h"
#include "tests/support/raw_sqlite.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_dir.h"
#include "tests/support/test_pki.h"

namespace sotto {
namespace {

constexpr char kPlainKey[] = "IAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=";

class NodeFilesTest : public ::testing::Test {
 protected:
  void SetUp() override {
    const PemPair pair = pki_.Issue("gw-1");
    for (const char* sub : {"/pki", "/state"}) {
      ASSERT_THAT(MakeFolders(folder_.path() + sub, 0700), IsOk());
    }
    Write("pki/ca.crt", pki_.ca_pem(), 0644);
    Write("pki/node.crt", pair.certificate_pem, 0644);
    Write("pki/node.key", pair.key_pem, 0600);
    auto table =
        OpenSystemsTable("sqlite:" + folder_.File("state/sotto.db"), StoreOptions{.create = true});
    ASSERT_THAT(table, IsOk());
    ASSERT_THAT((*table)->InsertIfAbsent(kClusterKeyRow, *GenerateKeyText(24)), IsOk());
  }

  void Write(const std::string& name, const std::string& text, mode_t mode) {
    ASSERT_THAT(AtomicWrite(folder_.File(name), text, mode), IsOk());
  }

  // The error of loading, which must have changed nothing.
  absl::Status Refused() {
    NodeOptions options;
    options.bind = {"127.0.0.1:0"};
    const absl::Status status = LoadNodeFiles(files_, &options);
    EXPECT_TRUE(options.name.empty() && options.tls.key_pem.empty() && options.keys.empty());
    EXPECT_EQ(1u, options.boot_number);
    EXPECT_EQ(nullptr, options.persist_boot);
    return status;
  }

  TestPki pki_;
  TempDir folder_;
  NodeFiles files_ = NodeFiles::In(folder_.path());
};

TEST_F(NodeFilesTest, ALargeRevocationListIsReadAsPemOrDer) {
  std::vector<std::string> serials;
  for (int i = 0; i < 30'000; ++i) serials.push_back(absl::StrCat("1234567890abcdef1234567", i));
  const std::string pem = pki_.Revoke(serials, pki_.now(), 3'600);
  ASSERT_GT(pem.size(), kPlainFileBytesMax);
  const size_t body = pem.find('\n');
  std::string der;
  ASSERT_TRUE(absl::Base64Unescape(pem.substr(body, pem.find("-----END") - body), &der));
  files_.crl = folder_.File("ca.crl");
  for (const std::string& bytes : {pem, der}) {
    Write("ca.crl", bytes, 0644);
    NodeOptions options;
    ASSERT_THAT(LoadNodeFiles(files_, &options), IsOk());
    EXPECT_TRUE(options.tls.crl_pem == pem);
  }
}

TEST_F(NodeFilesTest, OptionsThatStartANode) {
  NodeOptions options = NodeOptions::Local();
  options.bind = {"127.0.0.1:0"};
  ASSERT_THAT(LoadNodeFiles(files_, &options), IsOk());
  EXPECT_EQ("edge-prod", options.cluster);
  EXPECT_EQ("gw-1", options.name);
  EXPECT_EQ(AeadAlgorithm::kAes192Gcm, options.keys.front()->algorithm());
  EXPECT_EQ(1u, options.boot_number);
  EXPECT_THAT(options.Validate(), IsOk());
  auto node = Node::Start(std::move(options));
  ASSERT_THAT(node, IsOk());
  EXPECT_EQ("gw-1", (*node)->View()->members.front().name);
}

// Each would be answered by all: a join would cost the square of the cluster's size.
TEST_F(NodeFilesTest, HostsWithAFileEachAskNobodyForKeysWhenOneJoins) {
  std::vector<std::unique_ptr<Node>> nodes;
  for (const std::string name : {"a-1", "a-2", "a-3"}) {
    for (const char* sub : {"/pki", "/state"}) {
      ASSERT_THAT(MakeFolders(folder_.File(name + sub), 0700), IsOk());
    }
    const PemPair pair = pki_.Issue(name);
    Write(name + "/pki/ca.crt", pki_.ca_pem(), 0644);
    Write(name + "/pki/node.crt", pair.certificate_pem, 0644);
    Write(name + "/pki/node.key", pair.key_pem, 0600);
    const NodeFiles files = NodeFiles::In(folder_.File(name));
    const auto table = OpenSystemsTable(files.store, StoreOptions{.create = true});
    ASSERT_THAT(table, IsOk());
    ASSERT_THAT((*table)->InsertIfAbsent(kClusterKeyRow, kPlainKey), IsOk());
    NodeOptions options = NodeOptions::Local();
    options.bind = {"127.0.0.1:0"};
    if (!nodes.empty()) options.join = {ToString(nodes[0]->View()->bound.front())};
    ASSERT_THAT(LoadNodeFiles(files, &options), IsOk());
    auto node = Node::Start(std::move(options));
    ASSERT_THAT(node, IsOk());
    nodes.push_back(*std::move(node));
    const auto is_noted = [&] {
      std::string apart;
      std::getline(std::ifstream(folder_.File("a-1/state/apart")), apart, '\0');
      return apart.find(name) != std::string::npos;
    };
    ASSERT_TRUE(nodes.size() == 1 || Eventually(is_noted, seconds(30))) << name;
  }
  for (const auto& node : nodes) EXPECT_EQ(node->Stats().protocol.queries_sent, 0u);
}

TEST_F(NodeFilesTest, EachLifeHasAHigherNumber) {
  NodeOptions options;
  ASSERT_THAT(LoadNodeFiles(files_, &options), IsOk());
  EXPECT_EQ(1u, options.boot_number);
  ASSERT_THAT(options.persist_boot(7), IsOk());
  // The folder is this life's until its options and its node are gone.
  EXPECT_THAT(Refused(), HasCode("STATE_IN_USE"));
  options = NodeOptions();
  ASSERT_THAT(LoadNodeFiles(files_, &options), IsOk());
  EXPECT_EQ(8u, options.boot_number);
}

TEST_F(NodeFilesTest, NamesThatAreSetStayAndMustFitTheCertificate) {
  NodeOptions options;
  options.bind = {"127.0.0.1:0"};
  options.name = "gw-2";
  ASSERT_THAT(LoadNodeFiles(files_, &options), IsOk());
  EXPECT_EQ("gw-2", options.name);
  EXPECT_EQ("edge-prod", options.cluster);
  EXPECT_THAT(Node::Start(std::move(options)), HasCode("CERT_WRONG_NAME"));
}

TEST_F(NodeFilesTest, AWrappedKeyNeedsItsKek) {
  const std::string kek = "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=\n";
  Write("kek", kek, 0600);
  const auto wrap = [&](uint64_t generation) {
    const auto keks = LookAtKeks({.source = "file:" + folder_.File("kek")});
    ASSERT_THAT(keks, IsOk());
    const auto table = OpenSystemsTable(files_.store);
    ASSERT_THAT(table, IsOk());
    const auto old = (*table)->Get(kClusterKeyRow);
    ASSERT_THAT(old, IsOk());
    const ClusterKeyRef key =
        *ParseClusterKeyText(kPlainKey, "edge-prod", KeyPolicy{.keks = *keks});
    const auto numbered = ClusterKey::Create(key->secret().Clone(), "edge-prod", generation);
    ASSERT_THAT((*table)->Replace(kClusterKeyRow, *old, *WrapKey(**numbered, *(*keks)->active())),
                IsOk());
  };
  wrap(5);
  EXPECT_THAT(Refused(), HasCode("KEK_MISSING"));
  files_.kek = "file:" + folder_.File("none");
  EXPECT_THAT(Refused(), HasCode("FILE_MISSING"));
  files_.kek = "file:" + folder_.File("kek");
  {
    NodeOptions options;
    ASSERT_THAT(LoadNodeFiles(files_, &options), IsOk());
    EXPECT_EQ(5u, options.keys.front()->generation());
  }
  wrap(4);
  EXPECT_THAT(Refused(), HasCode("KEY_ROLLBACK"));
}

// As a daemon on the same store does, whatever became of the row in Systems.
TEST_F(NodeFilesTest, TheActiveKeyOfTheTableCounts) {
  const std::shared_ptr<Database> database = *OpenDatabase(files_.store);
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds(5);
  ASSERT_THAT(EnsureSchema(*database, deadline), IsOk());
  const auto systems = OpenSystemsTable(files_.store);
  ASSERT_THAT(systems, IsOk());
  const std::string first = *(*systems)->Get(kClusterKeyRow);
  const auto expect_key = [&](KeyId id, size_t count) {
    NodeOptions options;
    ASSERT_THAT(LoadNodeFiles(files_, &options), IsOk());
    EXPECT_EQ(options.keys.front()->id(), id);
    EXPECT_EQ(options.keys.size(), count) << "what others may still seal with is understood";
  };
  const KeyId first_id = (*ParseClusterKey(first, "edge-prod", {}))->id();
  expect_key(first_id, 1);  // no daemon has filled the table

  KeyTable table(database, "edge-prod");
  ASSERT_THAT(table.Adopt({}, "gw-1"), IsOk());
  const auto next = table.Prepare({}, {nullptr, false, "gw-1"});
  ASSERT_THAT(next, IsOk());
  expect_key(first_id, 2);
  ASSERT_THAT(table.Activate({}, {next->generation, {}, 86'400'000, "gw-1"}), IsOk());
  expect_key(next->id, 2);
  std::string held = *(*systems)->Get(kClusterKeyRow);
  for (const std::string& other : {first, std::string("no key"), *GenerateKeyText()}) {
    ASSERT_THAT((*systems)->Replace(kClusterKeyRow, held, other), IsOk());
    expect_key(next->id, 2);
    held = other;
  }
}

// What protects a daemon from a database that was set back protects a program.
TEST_F(NodeFilesTest, AnOldKeyIsNotSealedWithAgain) {
  const std::string old = folder_.File("old.db");
  const auto load = [&] {
    NodeOptions options;
    return LoadNodeFiles(files_, &options);
  };
  const std::string first_days = folder_.File("first.db");
  RawSqlite(folder_.File("state/sotto.db")).Run("VACUUM INTO '" + first_days + "'");
  const std::shared_ptr<Database> database = *OpenDatabase(files_.store);
  ASSERT_THAT(EnsureSchema(*database, std::chrono::steady_clock::now() + std::chrono::seconds(5)),
              IsOk());
  KeyTable table(database, "edge-prod");
  ASSERT_THAT(table.Adopt({}, "gw-1"), IsOk());
  RawSqlite(folder_.File("state/sotto.db")).Run("VACUUM INTO '" + old + "'");
  const KeyId removed = (*table.Read()).active()->id;
  const auto next = table.Prepare({}, {nullptr, false, "gw-1"});
  ASSERT_THAT(next, IsOk());
  ASSERT_THAT(table.Activate({}, {next->generation, {}, 0, "gw-1"}), IsOk());
  ASSERT_THAT(table.Remove({1, {}, "gw-1"}), IsOk());
  ASSERT_THAT(load(), IsOk());
  const auto memory = NodeState::Read(files_.state, "edge-prod", "gw-1");
  ASSERT_THAT(memory, IsOk());
  EXPECT_EQ(memory->key_generation, 2u);
  EXPECT_EQ(memory->removed_keys, (std::map<uint64_t, KeyId>{{1, removed}}));

  for (const std::string& backup : {old, first_days}) {
    ASSERT_EQ(0, chmod(backup.c_str(), 0600));
    files_.store = "sqlite:" + backup;
    EXPECT_THAT(Refused(), HasCode("KEY_ROLLBACK")) << backup;
  }
  // The removed key, as a newer one.
  RawSqlite(old).Run("UPDATE ClusterKeys SET Generation = 3");
  files_.store = "sqlite:" + old;
  EXPECT_THAT(Refused(), HasCode("KEY_RETURNS"));
}

TEST_F(NodeFilesTest, WhatIsWrongIsNamed) {
  const auto begins = [](const absl::Status& status, const std::string& words) {
    return std::string(status.message()).rfind(words, 0) == 0;
  };
  ASSERT_EQ(0, chmod(files_.key.c_str(), 0640));
  EXPECT_THAT(Refused(), HasCode("SECRET_READABLE"));
  EXPECT_TRUE(begins(Refused(), "key: ")) << Refused();
  ASSERT_EQ(0, chmod(files_.key.c_str(), 0600));

  files_.crl = folder_.File("none.crl");
  EXPECT_THAT(Refused(), HasCode("FILE_MISSING"));
  EXPECT_TRUE(begins(Refused(), "crl: ")) << Refused();
  files_.crl.clear();

  files_.cert = files_.ca;  // a CA's has no name of a node
  EXPECT_THAT(Refused(), HasCode("CERT_NO_IDENTITY"));
  files_.cert = folder_.File("bad.crt");
  Write("bad.crt", "no certificate", 0644);
  EXPECT_THAT(Refused(), HasCode("CERT_UNREADABLE"));
  EXPECT_TRUE(begins(Refused(), "cert: ")) << Refused();
  files_.cert = folder_.File("pki/node.crt");

  files_.store = "sqlite:" + folder_.File("none.db");
  EXPECT_THAT(Refused(), HasCode("DB_MISSING"));
  files_.store = "postgres://u:pw@db/x";
  EXPECT_THAT(Refused(), HasCode("STORE_URL_INVALID"));
  EXPECT_TRUE(begins(Refused(), "store: ")) << Refused();
}

}  // namespace
}  // namespace sotto
