#include "crypto/pki/pem_cache.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <memory>
#include <thread>

#include "crypto/pki/certificate.h"
#include "gossip/base/coded_error.h"
#include "tests/support/test_pki.h"

namespace sotto {
namespace {

constexpr int64_t kNow = 1'800'000'000;

CredentialsRef Parse(const PemPair& pair) {
  return Credentials::FromPem(pair.certificate_pem, pair.key_pem).value();
}

TEST(PemCacheTest, ParsesTheSameBytesOnce) {
  const PemPair pair = TestPki("edge-prod", kNow).Issue("gw-1");
  const PemCache cache;
  const CredentialsRef first = Parse(pair);
  EXPECT_EQ(Parse(pair), first);
  EXPECT_EQ(Certificate::FromPem(pair.certificate_pem).value(), first->certificate());
}

TEST(PemCacheTest, StillRefusesAWrongKey) {
  const TestPki pki("edge-prod", kNow);
  const PemPair one = pki.Issue("gw-1");
  const PemPair other = pki.Issue("gw-2");
  const PemCache cache;
  EXPECT_EQ(Parse(one)->certificate()->Identity().value().name, "gw-1");
  EXPECT_EQ(Parse(other)->certificate()->Identity().value().name, "gw-2");
  for (int attempt = 0; attempt < 2; ++attempt) {
    EXPECT_EQ(ErrorCode(Credentials::FromPem(one.certificate_pem, other.key_pem).status()),
              "CERT_KEY_MISMATCH");
    EXPECT_EQ(ErrorCode(Credentials::FromPem(one.certificate_pem, "").status()),
              "KEY_FILE_UNREADABLE");
  }
}

TEST(PemCacheTest, ServesOnlyItsOwnThread) {
  const PemPair pair = TestPki("edge-prod", kNow).Issue("gw-1");
  const PemCache cache;
  const CredentialsRef own = Parse(pair);
  std::thread([&] { EXPECT_NE(Parse(pair)->certificate(), own->certificate()); }).join();
}

TEST(PemCacheTest, ReleasesThePrivateKeyWhenDestroyed) {
  const PemPair pair = TestPki("edge-prod", kNow).Issue("gw-1");
  auto cache = std::make_unique<PemCache>();
  const std::weak_ptr<const Credentials> credentials = Parse(pair);
  EXPECT_FALSE(credentials.expired());
  cache.reset();
  EXPECT_TRUE(credentials.expired());
  const CredentialsRef uncached = Parse(pair);
  EXPECT_NE(Parse(pair), uncached);
}

}  // namespace
}  // namespace sotto
