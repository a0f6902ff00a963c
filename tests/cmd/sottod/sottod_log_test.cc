#include <gmock/gmock.h>
#include <google/protobuf/wrappers.pb.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <boost/json.hpp>
#include <cstdio>
#include <fstream>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "cmd/sottod/process.h"
#include "gossip/server/advice.h"
#include "gossip/server/codes/advice.h"
#include "gossip/server/config/service_user.h"
#include "gossip/server/log/event_log.h"
#include "gossip/server/log/log.h"
#include "gossip/server/text.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_dir.h"

namespace sotto {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;

constexpr int64_t kStartMs = 1'795'269'731'120;  // 2026-11-21T14:02:11.120Z

class LogTest : public testing::Test {
 protected:
  std::shared_ptr<DaemonLog> OpenLog(LogShape shape, LogLevel level = LogLevel::kInfo) {
    DaemonLog::Options options;
    options.level = level;
    options.shape = shape;
    options.file = folder_.File("log");
    options.unix_ms = [this] { return now_ms_; };
    auto log = DaemonLog::Open(std::move(options));
    EXPECT_THAT(log, IsOk());
    std::shared_ptr<DaemonLog> opened = *std::move(log);
    log_ = opened;
    return opened;
  }

  std::vector<std::string> Lines(const std::string& name = "log") const {
    if (const auto log = log_.lock()) log->Flush();
    std::ifstream file(folder_.File(name));
    std::vector<std::string> lines;
    for (std::string line; std::getline(file, line);) lines.push_back(line);
    return lines;
  }

  static LogRecord Rejected(const std::string& reason, const std::string& peer = "10.0.0.9:1") {
    return {LogLevel::kWarn, "frame_rejected", {{"peer", peer}, {"reason", reason}}};
  }

  TempDir folder_;
  std::weak_ptr<DaemonLog> log_;
  int64_t now_ms_ = kStartMs;
};

TEST_F(LogTest, TextFormIsOneLineWithTimeLevelEventAndFields) {
  OpenLog(LogShape::kText)->Write({LogLevel::kInfo, "ready", {{"node", "gw-1"}, {"note", "a b"}}});
  EXPECT_THAT(Lines(), ElementsAre("2026-11-21T14:02:11.120Z info ready node=gw-1 note=\"a b\""));
}

TEST_F(LogTest, JournalFormBeginsWithThePriority) {
  const auto log = OpenLog(LogShape::kJournal, LogLevel::kDebug);
  log->Write({LogLevel::kDebug, "a", {}});
  log->Write({LogLevel::kInfo, "b", {}});
  log->Write({LogLevel::kWarn, "c", {}});
  log->Write({LogLevel::kError, "d", {}});
  EXPECT_THAT(Lines(), ElementsAre("<7>debug a", "<6>info b", "<4>warn c", "<3>error d"));
}

TEST_F(LogTest, JsonFormSurvivesWhatOthersSend) {
  OpenLog(LogShape::kJson)
      ->Write({LogLevel::kInfo, "sync", {{"peer", "quote\" newline\n bad\xff"}, {"count", "7"}}});
  const auto lines = Lines();
  ASSERT_EQ(lines.size(), 1u);
  const auto line = boost::json::parse(lines[0]).as_object();
  EXPECT_EQ(line.at("t"), "2026-11-21T14:02:11.120Z");
  EXPECT_EQ(line.at("level"), "info");
  EXPECT_EQ(line.at("event"), "sync");
  EXPECT_EQ(line.at("peer"), "quote\" newline\n bad\xEF\xBF\xBD");
  EXPECT_EQ(line.at("count"), 7);
}

TEST_F(LogTest, AControlCharacterStartsNoLineOfItsOwn) {
  OpenLog(LogShape::kText)->Write({LogLevel::kInfo, "x", {{"peer", "a\nerror fake"}}});
  EXPECT_EQ(Lines().size(), 1u);
}

TEST_F(LogTest, NothingOfOthersActsOrHidesInAnyForm) {
  const std::string said =
      "a\xc2\x9b"
      "31m\x7f\xe2\x80\xae"
      "b";  // CSI, DEL, right-to-left
  for (const LogShape shape : {LogShape::kText, LogShape::kJournal, LogShape::kJson}) {
    const std::string line = FormatLine({LogLevel::kWarn, "x", {{"detail", said}}}, shape, 0);
    for (const char* raw : {"\xc2\x9b", "\x7f", "\xe2\x80\xae"}) {
      EXPECT_THAT(line, Not(HasSubstr(raw)));
    }
    if (shape != LogShape::kJson) continue;
    const boost::json::value parsed = boost::json::parse(line);
    EXPECT_EQ(std::string(parsed.at("detail").as_string()), said);
  }
}

TEST_F(LogTest, TheLevelCanChangeWhileRunning) {
  const auto log = OpenLog(LogShape::kJournal, LogLevel::kWarn);
  log->Write({LogLevel::kInfo, "hidden", {}});
  log->set_level(LogLevel::kDebug);
  log->Write({LogLevel::kDebug, "shown", {}});
  log->set_level(LogLevel::kError);
  log->Write({LogLevel::kWarn, "hidden", {}});
  EXPECT_THAT(Lines(), ElementsAre("<7>debug shown"));
}

TEST_F(LogTest, OneLineAMinuteForEachReasonWithTheCountOfAll) {
  const auto log = OpenLog(LogShape::kText);
  for (int i = 0; i < 200; ++i) log->Write(Rejected("made_up", "10.0.0." + std::to_string(i)));
  log->Write(Rejected("another"));
  EXPECT_EQ(Lines().size(), 2u);
  now_ms_ += DaemonLog::kRepeatMs - 1;
  log->Write(Rejected("made_up"));
  log->Tick();
  EXPECT_EQ(Lines().size(), 2u);  // not yet
  now_ms_ += 1;
  log->Write(Rejected("made_up", "10.9.9.9:1"));
  const auto lines = Lines();
  ASSERT_EQ(lines.size(), 3u);  // now
  EXPECT_THAT(lines[0], Not(HasSubstr("count=")));
  EXPECT_THAT(lines[2], HasSubstr("peer=10.9.9.9:1 reason=made_up count=201"));
}

TEST_F(LogTest, TickTellsTheCountWhenNoFurtherLineComes) {
  const auto log = OpenLog(LogShape::kText);
  for (int i = 0; i < 3; ++i) log->Write(Rejected("made_up"));
  now_ms_ += DaemonLog::kRepeatMs;
  log->Tick();
  ASSERT_EQ(Lines().size(), 2u);
  EXPECT_THAT(Lines()[1], HasSubstr("count=2"));
  now_ms_ += DaemonLog::kRepeatMs;
  log->Tick();
  EXPECT_EQ(Lines().size(), 2u);
}

TEST_F(LogTest, CountsThatRecordsBringAreAddedUp) {
  const auto log = OpenLog(LogShape::kText);
  LogRecord many = Rejected("made_up");
  many.fields.emplace_back("count", "100");
  log->Write(many);
  log->Write(many);
  log->Write(many);
  EXPECT_THAT(Lines()[0], HasSubstr("count=100"));
  log->Finish();
  ASSERT_EQ(Lines().size(), 2u);
  EXPECT_THAT(Lines()[1], HasSubstr("count=200"));
}

TEST_F(LogTest, AClockSetBackDoesNotSilenceAReason) {
  const auto log = OpenLog(LogShape::kText);
  log->Write(Rejected("made_up"));
  now_ms_ -= 3'600'000;
  log->Write(Rejected("made_up"));
  EXPECT_EQ(Lines().size(), 2u);
}

TEST_F(LogTest, NormalEventsAreNeverHeldBack) {
  const auto log = OpenLog(LogShape::kText);
  for (int i = 0; i < 5; ++i) log->Write({LogLevel::kInfo, "sync", {{"reason", "routine"}}});
  EXPECT_EQ(Lines().size(), 5u);
}

TEST_F(LogTest, ASecondPartitionIsLoggedBeforeItsRecovery) {
  const auto log = OpenLog(LogShape::kJournal);
  for (int i = 0; i < 2; ++i) {
    for (const EventKind kind : {EventKind::kMinority, EventKind::kIsolated}) {
      Event event;
      event.kind = kind;
      log->Write(ToLogRecord(event));
    }
    log->Write({LogLevel::kWarn, "health_changed", {{"health", "broken"}, {"code", "MINORITY"}}});
    log->Write({LogLevel::kInfo, "health_changed", {{"health", "healthy"}}});
    now_ms_ += 10'000;
  }
  now_ms_ += DaemonLog::kRepeatMs;
  log->Tick();
  ASSERT_EQ(Lines().size(), 8u);
  EXPECT_EQ(Lines().back(), "<6>info health_changed health=healthy");
}

TEST_F(LogTest, OtherMembersFindingsCannotHideThisNodesOwn) {
  const auto log = OpenLog(LogShape::kJournal);
  for (uint64_t i = 0; i < DaemonLog::kCodedLinesMax; ++i) {
    log->Write({LogLevel::kInfo, "finding_started", {{"scope", "cluster"}}});
  }
  log->Write({LogLevel::kInfo, "finding_started", {{"scope", "node"}}});
  EXPECT_EQ(Lines().back(), "<6>info finding_started scope=node");
}

TEST_F(LogTest, RecordsWithoutAReasonAreNeverHeldBack) {
  const auto log = OpenLog(LogShape::kText);
  for (int i = 0; i < 5; ++i) log->Write({LogLevel::kInfo, "member_joined", {{"member", "gw-2"}}});
  EXPECT_EQ(Lines().size(), 5u);
}

TEST_F(LogTest, MadeUpReasonsCannotFloodTheLog) {
  const auto log = OpenLog(LogShape::kText);
  for (int i = 0; i < 5'000; ++i) log->Write(Rejected("reason-" + std::to_string(i)));
  EXPECT_LE(Lines().size(), DaemonLog::kRepeatsMax + 1);
}

TEST_F(LogTest, NoKindOfRecordIsUnlimited) {
  const auto log = OpenLog(LogShape::kJournal);
  for (uint64_t i = 0; i < DaemonLog::kLinesMax + 5; ++i) {
    log->Write({LogLevel::kInfo, "stream_refused", {{"code", "TLS_PEER_CLOSED"}}});
    log->Write({LogLevel::kWarn, "plain", {}});
    if (i % 100 == 0) log->Flush();
  }
  log->Write({LogLevel::kInfo, "other", {}});
  EXPECT_EQ(Lines().size(), DaemonLog::kCodedLinesMax + DaemonLog::kLinesMax + 1);
  now_ms_ += DaemonLog::kRepeatMs;
  log->Tick();
  EXPECT_THAT(Lines(), testing::Contains("<4>warn plain count=5"));
  EXPECT_THAT(Lines(), testing::Contains("<6>info stream_refused code=TLS_PEER_CLOSED count=1945"));
}

TEST_F(LogTest, ProtobufWritesNothingToStandardError) {
  SilenceProtobuf();
  testing::internal::CaptureStderr();
  EXPECT_FALSE(google::protobuf::StringValue().ParseFromString("\x0a\x02\xff\xfe"));
  EXPECT_EQ(testing::internal::GetCapturedStderr(), "");
}

TEST_F(LogTest, AWarningWithAKnownCodeHasItsHint) {
  const auto log = OpenLog(LogShape::kText);
  log->Write(Rejected("unknown_key"));
  log->Write({LogLevel::kInfo, "note", {{"code", "CERT_EXPIRED"}}});
  ASSERT_EQ(Lines().size(), 2u);
  EXPECT_THAT(Lines()[0], HasSubstr("hint="));
  EXPECT_THAT(Lines()[1], Not(HasSubstr("hint=")));
}

TEST_F(LogTest, AHintHasTheValuesOfThisNode) {
  Config config;
  config.gossip.bind = {"127.0.0.1:7952"};
  config.admin.socket = "/srv/a/admin.sock";
  const Placeholders values = RealValuesOf(config).placeholders;
  const auto fix_of = [&](const char* code) { return FindAdvice(code, 0, values).fix; };
  EXPECT_THAT(fix_of("STREAMS_EXHAUSTED"), HasSubstr("`ss -tn sport = :7952`"));
  // The port in use can also be that of DNS or HTTP.
  EXPECT_THAT(fix_of("ADDRESS_IN_USE"), Not(HasSubstr("7952")));
  EXPECT_THAT(fix_of("DAEMON_UNREACHABLE"), HasSubstr("unix:/srv/a/admin.sock"));
  EXPECT_THAT(fix_of("ADMIN_FOLDER_UNSAFE"), HasSubstr(" /srv/a"));
  // The daemon's user, whatever it is called.
  const std::string owner = UserName(geteuid());
  EXPECT_THAT(fix_of("NOT_PERMITTED"), HasSubstr("sudo -u " + owner + " sotto status"));
  EXPECT_THAT(fix_of("DB_UNREADABLE"), HasSubstr("chown " + owner + ": "));
}

TEST_F(LogTest, ReopenFollowsAFileThatWasMovedAside) {
  const auto log = OpenLog(LogShape::kJournal);
  log->Write({LogLevel::kInfo, "before", {}});
  ASSERT_EQ(std::rename(folder_.File("log").c_str(), folder_.File("log.1").c_str()), 0);
  SOTTO_ASSERT_OK(log->Reopen());
  log->Write({LogLevel::kInfo, "after", {}});
  EXPECT_THAT(Lines("log.1"), ElementsAre("<6>info before"));
  EXPECT_THAT(Lines("log"), ElementsAre("<6>info after"));
}

TEST_F(LogTest, AFileThatCannotBeOpenedIsAnErrorWithItsCode) {
  DaemonLog::Options options;
  options.file = folder_.File("log") + "/below/a/file";
  std::ofstream(folder_.File("log")) << "a file, not a folder";
  EXPECT_THAT(DaemonLog::Open(std::move(options)), HasCode("LOG_UNWRITABLE"));
}

TEST_F(LogTest, AMessageFillsNoMoreThanItsShare) {
  OpenLog(LogShape::kText)
      ->Write({LogLevel::kError, "reload_refused", {{"message", std::string(862'000, 'x')}}});
  ASSERT_EQ(Lines().size(), 1u);
  EXPECT_LT(Lines()[0].size(), kMessageBytesMax + 200);
  EXPECT_THAT(Lines()[0], HasSubstr("xxx… (857904 more bytes)"));
}

TEST_F(LogTest, LinesOfManyThreadsAreWhole) {
  const auto log = OpenLog(LogShape::kJson);
  std::vector<std::thread> threads;
  for (int t = 0; t < 4; ++t) {
    threads.emplace_back([&log] {
      for (int i = 0; i < 200; ++i) log->Write({LogLevel::kInfo, "e", {{"k", "v"}}});
    });
  }
  for (std::thread& thread : threads) thread.join();
  const auto lines = Lines();
  EXPECT_EQ(lines.size(), 800u);
  for (const std::string& line : lines) EXPECT_TRUE(boost::json::parse(line).is_object());
}

}  // namespace
}  // namespace sotto
