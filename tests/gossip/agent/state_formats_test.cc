// Pins the bytes of the checksummed state files. Other releases must be able to read them.
#include <gtest/gtest.h>

#include <numeric>
#include <optional>
#include <string>
#include <vector>

#include "gossip/agent/certs/renewed_pair.h"
#include "gossip/agent/keys/keyring/key_cache.h"
#include "gossip/agent/keys/keyring/key_lineage.h"
#include "sotto/endpoint_text.h"
#include "store/files/checked_file.h"
#include "store/files/file_rules.h"
#include "store/files/node_state.h"
#include "store/files/peer_book.h"
#include "tests/support/read_file.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_dir.h"

namespace sotto {
namespace {

SecretBytes SecretFrom(uint8_t first) {
  std::vector<uint8_t> bytes(32);
  std::iota(bytes.begin(), bytes.end(), first);
  return SecretBytes(bytes);
}

KekRef TestKek() { return *Kek::Create(SecretFrom(0), /*allow_weak=*/true); }

TEST(StateFormats, CheckedFile) {
  const std::string text = WithChecksum("sotto-test 1", "a\nb\n");
  EXPECT_EQ(text,
            "sotto-test 1\n"
            "a\n"
            "b\n"
            "crc32 72ad569a\n");
  EXPECT_EQ(CheckedBody("sotto-test 1", text).value_or(""), "a\nb\n");
  EXPECT_EQ(CheckedBody("h", WithChecksum("h", "")).value_or("error"), "");
  for (const char* header : {"sotto-test 2", "sotto-test", "sotto-test 1\na\nb\nc"}) {
    EXPECT_THAT(CheckedBody(header, text), HasCode("STATE_CORRUPT")) << header;
  }
  for (size_t i = 0; i < text.size(); ++i) {
    std::string changed = text;
    changed[i] ^= 0x20;
    EXPECT_THAT(CheckedBody("sotto-test 1", changed), HasCode("STATE_CORRUPT")) << i;
    EXPECT_THAT(CheckedBody("sotto-test 1", text.substr(0, i)), HasCode("STATE_CORRUPT")) << i;
  }
}

TEST(StateFormats, NodeStateInEachVersion) {
  const TempDir dir;
  const auto state = NodeState::Open(dir.path(), "c", "n");
  SOTTO_ASSERT_OK(state);
  const auto expect_file = [&dir](const std::string& text, const NodeState::Memory& memory) {
    EXPECT_EQ(ReadFile(dir.File("node.state")), text);
    EXPECT_TRUE(NodeState::Read(dir.path(), "c", "n").value_or(NodeState::Memory()) == memory);
  };
  SOTTO_ASSERT_OK((*state)->Bump());
  expect_file(
      "sotto-node-state 1\n"
      "cluster c\n"
      "name n\n"
      "boot-number 1\n"
      "crc32 b6b0551b\n",
      {1, 0, {}});
  SOTTO_ASSERT_OK((*state)->RaiseKeyGenerationTo(7));
  expect_file(
      "sotto-node-state 2\n"
      "cluster c\n"
      "name n\n"
      "boot-number 1\n"
      "key-generation 7\n"
      "crc32 d847191b\n",
      {1, 7, {}});
  const KeyGenerations removed{{1, KeyId{0x9f3c21aa}}, {2, KeyId{0x41d077be}}};
  SOTTO_ASSERT_OK((*state)->AddRemovedKeys(removed));
  expect_file(
      "sotto-node-state 3\n"
      "cluster c\n"
      "name n\n"
      "boot-number 1\n"
      "key-generation 7\n"
      "removed-keys 1:9f3c-21aa 2:41d0-77be\n"
      "crc32 fdb0f32b\n",
      {1, 7, removed});
}

TEST(StateFormats, Peers) {
  const TempDir dir;
  PeerBook book(dir.path(), "c", "n1");
  book.Set({"n2", {*ParseEndpoint("10.0.0.2:7950"), *ParseEndpoint("[2001:db8::2]:7950")}, 100});
  SOTTO_ASSERT_OK(book.Save());
  EXPECT_EQ(ReadFile(dir.File("peers")),
            "sotto-peers 1\n"
            "cluster c\n"
            "node n1\n"
            "state member\n"
            "peer n2 100 10.0.0.2:7950,[2001:db8::2]:7950\n"
            "crc32 8c99bffc\n");
  const PeerBook again(dir.path(), "c", "n1");
  SOTTO_EXPECT_OK(again.recovered());
  EXPECT_TRUE(again.Contains("n2"));
}

TEST(StateFormats, KnownKeys) {
  const std::string text =
      "sotto-known-keys 1\n"
      "9f3c-21aa 5 AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=\n"
      "crc32 fa3e504a\n";
  KeyLineage lineage;
  ASSERT_TRUE(lineage.AddSecret(KeyId{0x9f3c21aa}, 5, TestKek()));
  EXPECT_EQ(lineage.Format(), text);
  EXPECT_EQ(KeyLineage::Parse(text).value_or(KeyLineage()).highest(), 5u);
}

// The encrypted box has a random nonce. The reader accepts only text that the writer would produce
// for that box, so reading a fixed file pins both.
TEST(StateFormats, KeyCache) {
  const std::string text =
      "sotto-key-cache 1\n"
      "cluster c\n"
      "node n\n"
      "kek AcWljWFVzZ8\n"
      "box H2e7/b3Q8dcHnYnIDIF5s6o4nvpFnuaK6WVA/WvSOJj/J8dBxyr0PpvZUghoOlKJADtMFvvJyIdK1gpB"
      "JYytXQgEeKtS18uWwyaBCF9AzcUE43JG6fmEHGfK4ykK26zS9qRdLEa424JOH5qP7PciUqsR/NhyuCVt1cbm"
      "s3GPdvGyKNrLwPjIi0L0LnjxWvxWX1Qp6wsX/oiz5sgqRGYR4LSH7RgYh5Q44BghdOvw/3rQqOOpK+Kg4MB3"
      "Cotb+xTl72v7OMuKEzk9K3pYOdu2Eg9anJruQINGrkkEs7J50T8nK/bQdv3VFnU=\n"
      "crc32 ad6cbce0\n";
  const TempDir dir;
  const KeyCachePlace place{dir.path(), "c", "n"};
  const KekRingRef keks = *KekRing::Create(TestKek(), {});
  SOTTO_ASSERT_OK(AtomicWrite(dir.File("key.cache"), text, 0600));
  const auto cache = ReadKeyCache(place, *keks, 1'800'000'000);
  SOTTO_ASSERT_OK(cache);
  EXPECT_EQ(cache->active()->generation(), 8u);
  EXPECT_TRUE(cache->active()->secret() == SecretFrom(80));

  SOTTO_ASSERT_OK(WriteKeyCache(place, *keks, *cache));
  const std::string written = ReadFile(place.path());
  EXPECT_EQ(written.size(), text.size());
  EXPECT_TRUE(written.starts_with(text.substr(0, text.find("box ") + 4))) << written;
}

TEST(StateFormats, RenewedPair) {
  const TempDir dir;
  SOTTO_ASSERT_OK(KeepRenewedPair(dir.path(), "ab12", {"certificate\n", "key\n"}));
  EXPECT_EQ(ReadFile(dir.File("renewed.pem")),
            "in place of ab12\n"
            "certificate\n"
            "key\n"
            "crc32 733497f4\n");
}

}  // namespace
}  // namespace sotto
