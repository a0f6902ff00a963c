// The history that sotto-web keeps, in virtual time, and the summary of a reachability report.
#include <boost/json/serialize.hpp>
#include <boost/json/value.hpp>
#include <string>
#include <vector>

#include "cmd/web/feed/chart_history.h"
#include "cmd/web/feed/event_history.h"
#include "cmd/web/feed/reach_summary.h"
#include "gossip/server/api/codec.h"
#include "gtest/gtest.h"

namespace sotto {
namespace {

boost::json::value ParsedFeedJson(const std::string& text) { return api::ParseJson(text).value(); }

std::string FeedField(const std::string& json, const std::string& pointer) {
  return boost::json::serialize(ParsedFeedJson(json).at_pointer(pointer));
}

api::Status StatusAt(double up_s, uint64_t received, const std::string& boot_id = "1") {
  return {.up_s = up_s, .boot_id = boot_id, .frames = {.received = received}};
}

TEST(ChartHistory, KeepsOneHour) {
  ChartHistory history;
  const std::vector<api::Member> members{{.name = "a", .state = "alive", .rtt_s = 0.002}};
  for (int64_t s = 0; s <= 7200; ++s) history.Add(s * 1000, StatusAt(0, 0), members);
  EXPECT_EQ(FeedField(history.Json(""), "/t/0"), "3600000");
  EXPECT_EQ(ParsedFeedJson(history.Json("a")).at("t").as_array().size(), 721u);
  EXPECT_EQ(ParsedFeedJson(history.Json("a")).at("rtt_ms").as_array().size(), 721u);
  history.Add(1000, StatusAt(0, 0), members);  // the clock was set back
  EXPECT_EQ(history.Json("a"), "{\"t\":[1000],\"rtt_ms\":[2]}\n");
}

TEST(ChartHistory, HasNoRateAcrossARestart) {
  ChartHistory history;
  history.Add(0, StatusAt(1, 100), {});
  history.Add(5000, StatusAt(6, 150), {});
  history.Add(60'000, StatusAt(10, 500, "2"), {});
  history.Add(65'000, StatusAt(14, 508, "2"), {});
  EXPECT_EQ(FeedField(history.Json(""), "/received"), "[null,10,null,2]");
}

TEST(ChartHistory, HasRoundTripsOnlyWhileAMemberIsAlive) {
  ChartHistory history;
  history.Add(0, {}, {});
  history.Add(5000, {}, {{.name = "a", .state = "alive", .rtt_s = 0.003}});
  history.Add(10'000, {}, {{.name = "a", .state = "dead", .rtt_s = 0.003}});
  EXPECT_EQ(FeedField(history.Json("a"), "/rtt_ms"), "[null,3,null]");
  EXPECT_EQ(FeedField(history.Json(""), "/dead"), "[0,0,1]");
  EXPECT_EQ(FeedField(history.Json("unknown"), "/rtt_ms"), "[null,null,null]");
}

TEST(EventHistory, DropsTheOldestAndPagesInBothDirections) {
  EventHistory history;
  for (size_t i = 0; i < EventHistory::kEventsMax + 5; ++i) history.Add({.event = "joined"}, "{}");
  uint64_t id = 0;
  EXPECT_EQ(history.ReadAfter(&id, 4).size(), 2u);
  EXPECT_EQ(id, 7u);
  const std::string third = history.PageJson({.before = 9986, .limit = 10});
  EXPECT_EQ(FeedField(third, "/matches"), "10000");
  EXPECT_EQ(FeedField(third, "/offset"), "20");
  EXPECT_EQ(FeedField(third, "/events/0/id"), "9985");
  EXPECT_EQ(FeedField(third, "/previous"), "9996");
  EXPECT_EQ(FeedField(history.PageJson({.before = 9996, .limit = 10}), "/previous"), "0");
  EXPECT_EQ(ParsedFeedJson(history.PageJson({.limit = 9999})).at("events").as_array().size(),
            EventHistory::kPageMax);
}

TEST(EventHistory, OtherEventsDoNotDisplaceTheTimeline) {
  EventHistory history;
  history.Add({.event = "died", .member = "a"}, "{}");
  for (size_t i = 0; i < EventHistory::kChangesMax; ++i) {
    history.Add({.event = "user_event", .member = "a"}, "{}");
    history.Add({.event = "updated", .member = "a"}, "{}");
  }
  EXPECT_EQ(FeedField(history.PageJson({.severity = "critical"}), "/matches"), "0");
  EXPECT_EQ(FeedField(history.TimelineJson("a"), "/changes"), R"([["","a","died"]])");
  for (size_t i = 0; i < EventHistory::kChangesMax; ++i) {
    history.Add({.event = "joined", .member = "b"}, "{}");
  }
  EXPECT_EQ(FeedField(history.TimelineJson("a"), "/changes"), "[]");
  EXPECT_EQ(ParsedFeedJson(history.TimelineJson("")).at("changes").as_array().size(),
            EventHistory::kChangesMax);
}

TEST(EventHistory, AUserEventCannotPoseAsAnEviction) {
  EventHistory history;
  history.Add({.event = "user_event", .message = {.name = "sotto:evicted"}}, "{}");
  EXPECT_EQ(FeedField(history.PageJson({.severity = "warning"}), "/matches"), "0");
  EXPECT_EQ(FeedField(history.PageJson({.type = "security"}), "/matches"), "0");
  EXPECT_EQ(FeedField(history.PageJson({.type = "user"}), "/matches"), "1");
}

TEST(EventHistory, FindsTheShownWordsInAnyOrderAndCase) {
  EventHistory history;
  history.Add({.event = "died", .member = "gw-3", .by = {"a", "b", "c", "d", "gw-9"}}, "{}");
  EXPECT_EQ(FeedField(history.PageJson({}), "/events/0/summary"),
            R"json(["was declared dead (reported by a, b, c, d and 1 more)",""])json");
  history.Add({.event = "user_event",
               .member = "gw-1",
               .message = {.name = "deploy", .content = {.payload = "ÉTÉ ΟΔΟΣ"}}},
              "{}");
  const auto matches = [&](const std::string& text) {
    return FeedField(history.PageJson({.text = text}), "/matches");
  };
  for (const char* text : {"dead", " DEAD  gw-3", "died", "gw-9", "été sent", "οδος"}) {
    EXPECT_EQ(matches(text), "1") << text;
  }
  for (const char* text : {"dead gw-1", "ete", "\xc3", "\xff"}) {
    EXPECT_EQ(matches(std::string("dead ") + text), "0") << text;
  }
  EXPECT_EQ(matches(" "), "2");
}

TEST(ReachSummary, KeepsTheMembersWithFaults) {
  api::Reach reach;
  for (int i = 0; i < 100; ++i) reach.members.push_back(std::to_string(i));
  reach.rows = {{"0", {{"1", "udp"}, {"50", "udp"}}}, {"98", {{"99", "nothing"}}}};
  const std::string summary = ReachSummaryJson(reach, "");
  EXPECT_EQ(FeedField(summary, "/members"), "100");
  EXPECT_EQ(FeedField(summary, "/udp"), "2");
  EXPECT_EQ(FeedField(summary, "/data/rows"), R"({"0":{"1":"udp"},"98":{"99":"nothing"}})");
  EXPECT_EQ(ParsedFeedJson(summary).at_pointer("/data/members").as_array().size(),
            kMatrixMembersMax);
}

}  // namespace
}  // namespace sotto
