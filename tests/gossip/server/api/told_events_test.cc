#include "gossip/server/api/client/told_events.h"

#include <gtest/gtest.h>

#include <string>

namespace sotto::api {
namespace {

std::string Said(int lamport, bool replayed, const std::string& name = "deploy") {
  return R"({"event":"user_event","member":"gw-1","name":")" + name + R"(","lamport":)" +
         std::to_string(lamport) + R"(,"replayed":)" + (replayed ? "true}" : "false}");
}

TEST(ToldEvents, AReplayedEventIsARepeatOnlyIfItWasSeenBefore) {
  ToldEvents told;
  EXPECT_FALSE(told.IsRepeated(Said(4, true))) << "nobody has read it yet";
  EXPECT_FALSE(told.IsRepeated(Said(5, false)));
  EXPECT_TRUE(told.IsRepeated(Said(4, true)));
  EXPECT_TRUE(told.IsRepeated(Said(5, true)));
  EXPECT_FALSE(told.IsRepeated(Said(5, false))) << "news, whatever its number";
}

// Lamport times start over if all nodes restart at once.
TEST(ToldEvents, ADifferentEventWithTheSameLamportTimeIsNotARepeat) {
  ToldEvents told;
  for (int lamport = 1; lamport <= 2000; ++lamport) told.IsRepeated(Said(lamport, false));
  EXPECT_FALSE(told.IsRepeated(Said(1999, true, "rollback")));
  EXPECT_FALSE(told.IsRepeated(Said(1, true))) << "forgotten";
  EXPECT_TRUE(told.IsRepeated(Said(1, true)));
}

TEST(ToldEvents, OnlyUserEventsCanBeRepeats) {
  ToldEvents told;
  for (const char* text : {R"({"event":"joined","member":"gw-1","replayed":true})", "{", "", "7"}) {
    EXPECT_FALSE(told.IsRepeated(text)) << text;
    EXPECT_FALSE(told.IsRepeated(text)) << text;
  }
}

}  // namespace
}  // namespace sotto::api
