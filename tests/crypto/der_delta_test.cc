// A delta must rebuild the exact bytes, and must be small for certificates of one cluster.
#include <gtest/gtest.h>

#include <cstddef>
#include <random>
#include <string>

#include "crypto/pki/der_delta_internal.h"
#include "tests/support/test_pki.h"

namespace sotto {
namespace {

void ExpectRoundTrip(const std::string& base, const std::string& bytes) {
  EXPECT_EQ(internal::ApplyDelta(base, internal::MakeDelta(base, bytes)), bytes)
      << "base of " << base.size() << " bytes, input of " << bytes.size();
}

std::string RandomText(std::mt19937& random, size_t size, unsigned alphabet) {
  std::string bytes(size, '\0');
  for (char& byte : bytes) byte = static_cast<char>(random() % alphabet);
  return bytes;
}

TEST(DerDeltaTest, RebuildsEqualAndUnrelatedBytesOfEveryLength) {
  std::mt19937 random(1);
  for (size_t size = 0; size < 800; ++size) {
    const std::string bytes = RandomText(random, size, 256);
    ExpectRoundTrip(bytes, bytes);
    ExpectRoundTrip("", bytes);
    ExpectRoundTrip(bytes, "");
    ExpectRoundTrip(RandomText(random, 500, 256), bytes);
  }
}

TEST(DerDeltaTest, RebuildsEditedBytes) {
  std::mt19937 random(2);
  for (int round = 0; round < 300; ++round) {
    // A small alphabet gives many accidental matches.
    const unsigned alphabet = round % 2 == 0 ? 2 : 256;
    const std::string base = RandomText(random, random() % Certificate::kDerBytesMax, alphabet);
    std::string bytes = base;
    for (int edit = 0; edit < 8; ++edit) {
      const size_t at = random() % (bytes.size() + 1);
      const size_t removed = random() % 300;
      bytes.replace(at, removed, RandomText(random, random() % 300, alphabet));
    }
    ExpectRoundTrip(base, bytes);
  }
}

TEST(DerDeltaTest, SavesOverAThirdOfAMembersCertificate) {
  const TestPki pki("edge-prod", 1'800'000'000);
  const std::string base = pki.Node("gw-1")->certificate()->der();
  const std::string der = pki.Node("gw-2")->certificate()->der();
  ExpectRoundTrip(base, der);
  EXPECT_LT(internal::MakeDelta(base, der).size(), der.size() * 2 / 3);
}

}  // namespace
}  // namespace sotto
