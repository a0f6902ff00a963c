// What the leave of an embedded server reports if its topic messages have reached nobody.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <utility>

#include "sotto/cluster.h"
#include "sotto/server.h"
#include "tests/support/daemon_cluster.h"
#include "tests/support/status_matchers.h"
#include "tests/support/unix_http.h"

namespace sotto {
namespace {

class CutOffServer : public DaemonTest {
 protected:
  // The server publishes while its seed is not running.
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(MakeLab({.relay = false}));
    SOTTO_ASSERT_OK(lab_->AddNode({.name = "seed"}));
    SOTTO_ASSERT_OK(lab_->AddNode({.name = "job"}));
    auto server = Server::Start({
        .config_file = lab_->File(1, "sottod.toml"),
        .log = [this](const LogRecord& record) { is_unheard_ |= record.event == "leave_unheard"; },
    });
    SOTTO_ASSERT_OK(server);
    server_ = std::move(*server);
    SOTTO_ASSERT_OK(server_->agent().cluster().topics().Publish("t", "x", {}));
  }

  bool is_unheard_ = false;  // read it after the server has stopped
  std::unique_ptr<Server> server_;
};

TEST_F(CutOffServer, TheProgramsLeaveFailsAndStillLeaves) {
  EXPECT_THAT(server_->Leave(Seconds(30)), HasCode("MESSAGE_TIMEOUT"));
  EXPECT_TRUE(server_->agent().node().View()->standing.left);
  server_.reset();
  EXPECT_FALSE(is_unheard_);
}

TEST_F(CutOffServer, TheOperatorsLeaveReportsOnlyTheAnnouncement) {
  const HttpReply reply = UnixHttp(lab_->File(1, "admin.sock")).Post("/v1/leave", "{}");
  EXPECT_THAT(reply.body, ::testing::HasSubstr(R"("heard":true)"));
  EXPECT_THAT(server_->Leave(Seconds(30)), HasCode("MESSAGE_TIMEOUT"));
}

}  // namespace
}  // namespace sotto
