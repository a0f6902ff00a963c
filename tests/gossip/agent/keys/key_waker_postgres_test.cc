// Tests that a PostgreSQL notification wakes the key keeper.
#include <gtest/gtest.h>

#include <atomic>
#include <memory>
#include <string>
#include <thread>

#include "store/open_store.h"
#include "tests/gossip/agent/keys/key_waker_fixture.h"
#include "tests/support/database_server.h"

namespace sotto {
namespace {

using Clock = KeyWaker::Clock;
using std::chrono::milliseconds;

TEST(KeyWaker, PostgresqlRings) {
  const std::unique_ptr<DatabaseServer> server = DatabaseServer::StartPostgres();
  const std::string name = server->NewDatabase();
  auto database = OpenDatabase(server->SocketUrl(name), server->Options());
  ASSERT_TRUE(database.ok()) << database.status();
  const std::unique_ptr<RawSession> session = server->Session(name);
  KeyWaker bell;
  Waiting waiting(&bell, database->get());
  // Told until it is heard, since nobody says when it listens.
  std::atomic<bool> heard{false};
  std::thread notifier([&] {
    while (!heard) {
      session->Run("NOTIFY sotto_keys, 'another'");
      session->Run("NOTIFY sotto_keys, 'edge'");
    }
  });
  EXPECT_GE(waiting.Took(), PaceOf(KeyWake::kNotified));
  heard = true;
  notifier.join();
  // What was told meanwhile is heard out: a wait without any news lasts its interval.
  constexpr milliseconds kQuiet{1'000};
  while (true) {
    const auto begun = Clock::now();
    bell.Wait(begun, kQuiet, database->get(), "edge");
    if (Clock::now() - begun >= kQuiet) break;
  }
  // Another cluster's changes are not ours.
  Waiting quiet(&bell, database->get());
  for (int i = 0; i < 100; ++i) session->Run("NOTIFY sotto_keys, 'another'");
  bell.Ring(KeyWake::kHint);
  EXPECT_GE(quiet.Took(), PaceOf(KeyWake::kHint));
}

}  // namespace
}  // namespace sotto
