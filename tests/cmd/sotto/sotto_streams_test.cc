// Tests how `sotto` prints a daemon's event stream, including disconnects and reconnects.
#include <gtest/gtest.h>

#include <algorithm>
#include <boost/json.hpp>
#include <sstream>
#include <string>
#include <vector>

#include "tests/cmd/sotto/fake_daemon.h"
#include "tests/support/temp_dir.h"

namespace sotto::testing {
namespace {

TEST(Streams, FollowPrintsOneEventPerLineUntilTheDaemonExits) {
  TempDir dir;
  FakeDaemon daemon(dir.File("s"));
  daemon.Answer("GET /v1/events?limit=50", kEventsJson);
  const std::string event =
      R"({"seq":884,"t":"2026-11-21T14:03:00.000Z","event":"died","member":"gw-3","by":["gw-2"],)"
      R"("incarnation":{"boot_number":3,"counter":1},"detail":"\u001b[2J"})";
  daemon.AnswerStream("GET /v1/stream?since=884",
                      {"event: snapshot\ndata: {}\n\n: still here\n\nid: 884\neve",
                       "nt: event\ndata: " + event + "\n\n", "event: resync\ndata: {}\n\n"});
  const RunResult table = RunSotto({"--target", dir.File("s"), "events", "-f"});
  EXPECT_EQ(table.exit, 4);  // a script must not mistake a daemon exit for the end of events
  EXPECT_TRUE(table.out.contains("14:03:00.000  gw-3 died by gw-2: \\x1b[2J\n")) << table.out;
  EXPECT_TRUE(table.err.contains("some events were dropped")) << table.err;
  EXPECT_TRUE(table.err.contains("error DAEMON_GONE")) << table.err;
  const RunResult lines = RunSotto({"--target", dir.File("s"), "events", "-f", "-o", "jsonl"});
  EXPECT_EQ(std::count(lines.out.begin(), lines.out.end(), '\n'), 5) << lines.out;
  const std::string last = lines.out.substr(lines.out.rfind('\n', lines.out.size() - 2) + 1);
  EXPECT_EQ(boost::json::parse(last), boost::json::parse(event));
}

std::string ChangeOf(int seq) {
  const std::string number = std::to_string(seq);
  return "id: " + number + "\nevent: event\ndata: {\"seq\":" + number +
         R"(,"t":"2026-11-21T14:03:00.000Z","event":"died","member":"gw-3","by":[]})" + "\n\n";
}

std::string SaidAt(int seq, const char* replayed) {
  const std::string number = std::to_string(seq);
  return "id: " + number + "\nevent: event\ndata: {\"seq\":" + number +
         R"(,"t":"2026-11-21T14:03:00.000Z","event":"user_event","member":"gw-2","by":[],)"
         R"("name":"deploy","payload":"v7","lamport":4,"replayed":)" +
         replayed + "}\n\n";
}

std::string StatusUpFor(const std::string& seconds) {
  std::string text = kStatusJson;
  const std::string before = "\"up_s\":264000.1";
  return text.replace(text.find(before), before.size(), "\"up_s\":" + seconds);
}

TEST(Streams, ResumeWhenTheDaemonReturns) {
  for (const std::vector<std::string>& verb :
       {std::vector<std::string>{"watch", "-c", "3"}, {"events", "-n", "0", "-f"}}) {
    TempDir dir;
    FakeDaemon daemon(dir.File("s"));
    // The connection ends twice: first the same process answers again, then a new one.
    const std::string snapshot = "id: 883\nevent: snapshot\ndata: {}\n\n";
    daemon.Answer("GET /v1/events?limit=1", kEventsJson);
    daemon.AnswerStream("GET /v1/stream", {snapshot, SaidAt(884, "false")});
    daemon.AnswerStream("GET /v1/stream?since=884", {snapshot, SaidAt(884, "false")});
    daemon.Answer("GET /v1/status", StatusUpFor("264000.1"));
    daemon.AnswerStream("GET /v1/stream?since=885", {ChangeOf(885)});
    daemon.Answer("GET /v1/status", StatusUpFor("0"));
    // The new process replays the earlier user event.
    daemon.AnswerStream("GET /v1/stream?since=1", {SaidAt(1, "true"), ChangeOf(2)});
    daemon.Answer("GET /v1/status", "", 404);  // ends `events`, which has no count limit
    std::vector<std::string> args = {"--target", dir.File("s"), "-o", "jsonl"};
    args.insert(args.end(), verb.begin(), verb.end());
    const RunResult result = RunSotto(args);
    EXPECT_EQ(result.exit, verb[0] == "watch" ? 0 : 4) << result.err;
    std::vector<int64_t> told;
    std::istringstream lines(result.out);
    for (std::string line; std::getline(lines, line);) {
      const boost::json::object event = boost::json::parse(line).as_object();
      if (event.contains("seq")) told.push_back(event.at("seq").as_int64());
    }
    EXPECT_EQ(told, (std::vector<int64_t>{884, 885, 2})) << result.out;
    EXPECT_TRUE(result.err.contains("resuming after the last event")) << result.err;
    EXPECT_TRUE(result.err.contains("events from while it was down are missing")) << result.err;
  }
}

TEST(Streams, EndAfterTheReconnectTimeoutOrAtOnceIfRequested) {
  TempDir dir;
  FakeDaemon daemon(dir.File("s"));
  daemon.AnswerStream("GET /v1/stream", {ChangeOf(884)});
  daemon.Answer("GET /v1/status", R"({"status":503,"code":"API_BUSY"})", 503);
  const RunResult away = RunSotto({"--target", dir.File("s"), "--timeout", "300ms", "watch"});
  EXPECT_EQ(away.exit, 4) << away.err;
  EXPECT_TRUE(away.err.contains("waiting to reconnect")) << away.err;
  const RunResult at_once = RunSotto({"--target", dir.File("s"), "watch", "--end-with-daemon"});
  EXPECT_EQ(at_once.exit, 4) << at_once.err;
  EXPECT_FALSE(at_once.err.contains("waiting")) << at_once.err;
}

TEST(Streams, EndWhenTheReaderClosesTheOutput) {
  TempDir dir;
  FakeDaemon daemon(dir.File("s"));
  daemon.Answer("GET /v1/events?limit=50", kEventsJson);
  daemon.AnswerStream("GET /v1/stream", {": still here\n\n"}, /*stays_open=*/true);
  daemon.AnswerStream("GET /v1/stream?since=884", {": still here\n\n"}, /*stays_open=*/true);
  RunOptions options;
  options.reader_gone = true;
  for (const std::vector<std::string>& verb :
       {std::vector<std::string>{"watch"}, {"events", "-f"}, {"members", "-w"}}) {
    std::vector<std::string> args = {"--target", dir.File("s")};
    args.insert(args.end(), verb.begin(), verb.end());
    EXPECT_EQ(RunSotto(args, options).exit, 0) << verb[0];
  }
}

TEST(Streams, WatchedMembersAreRedrawnOnAChange) {
  TempDir dir;
  FakeDaemon daemon(dir.File("s"));
  daemon.Answer("GET /v1/members", kMembersJson);
  const std::string change =
      R"(event: event)"
      "\n"
      R"(data: {"t":"2026-11-21T14:03:00.000Z","event":"died","member":"gw-3","by":[]})"
      "\n\n";
  daemon.AnswerStream("GET /v1/stream", {"event: snapshot\ndata: {}\n\n", change});
  const RunResult plain = RunSotto({"--target", dir.File("s"), "members", "-w"});
  EXPECT_EQ(plain.exit, 4);
  EXPECT_TRUE(plain.out.contains("gw-2  ")) << plain.out;
  EXPECT_TRUE(plain.out.contains("14:03:00.000  gw-3 died\n")) << plain.out;
  EXPECT_FALSE(plain.out.contains("\x1b"));
  RunOptions terminal;
  terminal.out_is_terminal = true;
  const RunResult live = RunSotto({"--target", dir.File("s"), "members", "-w"}, terminal);
  EXPECT_EQ(live.out.rfind("\x1b[H\x1b[2J", 0), 0u) << live.out;
  const RunResult json = RunSotto({"--target", dir.File("s"), "members", "-w", "-o", "json"});
  EXPECT_EQ(boost::json::parse(json.out.substr(0, json.out.find('\n'))),
            boost::json::parse(kMembersJson));
}

// Returns an event that the daemon itself sent.
std::string ToldByDaemon(int seq, const std::string& name, const std::string& payload,
                         const std::string& detail = "") {
  return R"({"seq":)" + std::to_string(seq) + R"(,"detail":")" + detail +
         R"(","t":"2026-11-21T14:03:00.000Z","event":"user_event","member":"gw-1","by":[],)" +
         R"("name":")" + name + R"(","payload":")" + payload + R"(","lamport":4,"replayed":false})";
}

TEST(Streams, DaemonEventsArePrintedAsSentences) {
  TempDir dir;
  FakeDaemon daemon(dir.File("s"));
  const std::string admitted = ToldByDaemon(1, "sotto:admitted", "gw-4 0a1b",
                                            "reports that it admitted gw-4 with certificate 0a1b");
  const std::string evicted =
      ToldByDaemon(2, "sotto:evicted", "gw-4", "reports that it evicted gw-4");
  std::string events = kEventsJson;
  const size_t begin = events.find("\"data\":[") + 8;
  events.replace(begin, events.rfind(']') - begin,
                 admitted + "," + evicted + "," + ToldByDaemon(3, "sotto:evicted", "x"));
  daemon.Answer("GET /v1/events?limit=50", events);
  const RunResult table = RunSotto({"--target", dir.File("s"), "events", "-o", "wide"});
  EXPECT_TRUE(table.out.contains("  reports that it admitted gw-4 with certificate 0a1b\n"))
      << table.out;
  EXPECT_TRUE(table.out.contains("  reports that it evicted gw-4\n")) << table.out;
  const RunResult lines = RunSotto({"--target", dir.File("s"), "events", "-f"});
  EXPECT_EQ(lines.out,
            "14:03:00.000  gw-1 reports that it admitted gw-4 with certificate 0a1b\n"
            "14:03:00.000  gw-1 reports that it evicted gw-4\n"
            "14:03:00.000  gw-1 user_event sotto:evicted \"x\"\n");
}

}  // namespace
}  // namespace sotto::testing
