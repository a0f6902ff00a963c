#include "cmd/api/client/older_daemons.h"

#include <gtest/gtest.h>

namespace sotto::api {
namespace {

TEST(OlderDaemons, ReadinessIsDerivedOnlyIfTheDaemonOmitsIt) {
  Status status{.node = "gw-1", .standing = {.announced = true}};
  status.notes = {{"ISSUER_PENDING", "yellow", "gw-10 has not received the CA key yet."}};
  EXPECT_TRUE(IsReady(status));
  status.node = "gw-10";
  EXPECT_FALSE(IsReady(status));
  status.ready = true;
  EXPECT_TRUE(IsReady(status));
  status.notes.clear();
  status.ready = false;
  EXPECT_FALSE(IsReady(status));
}

TEST(OlderDaemons, ExpiryIsDerivedOnlyIfTheDaemonOmitsIt) {
  Certificate certificate{.not_before = "2027-01-01T00:00:00Z",
                          .not_after = "2027-01-31T00:00:00Z",
                          .valid_s = 864'000};
  EXPECT_EQ(ExpiryOf(certificate), "ok");
  --certificate.valid_s;
  EXPECT_EQ(ExpiryOf(certificate), "soon");
  certificate.valid_s = 0;
  EXPECT_EQ(ExpiryOf(certificate), "expired");
  certificate.expiry = "ok";
  EXPECT_EQ(ExpiryOf(certificate), "ok");
}

}  // namespace
}  // namespace sotto::api
