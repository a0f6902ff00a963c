#include "gossip/server/api/client/older_daemons.h"

#include <gtest/gtest.h>

#include "sotto/coded_error.h"

namespace sotto::api {
namespace {

TEST(OlderDaemons, AStatusNeedsReadinessAndFindings) {
  Status status;
  status.ready = false;
  EXPECT_EQ(ErrorCode(CheckHasVerdicts(status)), "DAEMON_TOO_OLD");
  status.findings.emplace();
  EXPECT_TRUE(CheckHasVerdicts(status).ok());
  status.ready.reset();
  EXPECT_EQ(ErrorCode(CheckHasVerdicts(status)), "DAEMON_TOO_OLD");
}

}  // namespace
}  // namespace sotto::api
