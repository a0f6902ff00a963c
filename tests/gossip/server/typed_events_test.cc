// Tests the typed events from which the server derives its health and its event history.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gossip/agent/agent_env.h"
#include "gossip/base/mutex.h"
#include "gossip/protocol/action.h"
#include "gossip/protocol/lease/values.h"
#include "gossip/server/event_output.h"
#include "tests/gossip/node_fixture.h"
#include "tests/support/status_matchers.h"

namespace sotto {
namespace {

using SyncReportTest = NodeTest;

TEST_F(SyncReportTest, ANodeWithoutALogReportsHowItsSyncsEnd) {
  Mutex mutex;
  std::vector<SyncReport> reports;
  InternalNodeOptions options{Options("a")};
  options.log = nullptr;
  options.on_sync = [&](const SyncReport& report) {
    const MutexLock lock(mutex);
    reports.push_back(report);
  };
  const auto node = NodeInternals::Start(std::move(options));
  SOTTO_ASSERT_OK(node);
  const auto member = Start(Options("b"));
  NodeOptions foreign = Options("c");
  const PemPair other_ca = *CreateAuthority(kCluster, SigningKeyKind::kP256, now_ - 3'600);
  foreign.tls = Certificate("c", other_ca);
  foreign.tls.ca_pem = other_ca.certificate_pem;
  const auto stranger = Start(std::move(foreign));
  SOTTO_ASSERT_OK((*node)->Join({Address(*member), Address(*stranger)}, seconds(30)));

  const MutexLock lock(mutex);
  const auto success = std::ranges::find(reports, true, &SyncReport::has_succeeded);
  ASSERT_NE(success, reports.end());
  EXPECT_EQ(success->peer, "b");
  EXPECT_EQ(success->reason, SyncReason::kJoin);
  const auto failure = std::ranges::find(reports, false, &SyncReport::has_succeeded);
  ASSERT_NE(failure, reports.end());
  EXPECT_EQ(failure->peer, Address(*stranger));
  EXPECT_NE(failure->error, "");
}

TEST(EventOutputTest, TheHistoryShowsChangesOfLocksAndOfTheCluster) {
  const auto log = DaemonLog::Open({.may_use_stderr = false});
  SOTTO_ASSERT_OK(log);
  EventOutput output(Config(), log->get());
  using Type = lease::HolderChange::Type;
  for (const Type type : {Type::kAcquired, Type::kReleased, Type::kExpired}) {
    output.OnHolderChange(
        {type, {.name = "job", .member = "gw-2", .token = 7, .age = Duration::Millis(12'500)}});
  }
  output.OnClusterChange({"gw-1", "forgot gw-3"});
  std::vector<std::string> lines;
  for (const RingEvent& event : output.history().ReadLast(10).events) {
    lines.push_back(absl::StrCat(event.event, " ", event.member, ": ", event.detail));
  }
  EXPECT_THAT(lines, testing::ElementsAre("lock_acquired gw-2: lock job, token 7",
                                          "lock_released gw-2: lock job, token 7, held for 12 s",
                                          "lock_expired gw-2: lock job, token 7, held for 12 s",
                                          "cluster_changed gw-1: forgot gw-3"));
}

}  // namespace
}  // namespace sotto
