// Programs that the daemon runs on events: what they are given, how they are ended, what waits.
// With real scripts.
#include <fcntl.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <signal.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <atomic>
#include <boost/json.hpp>
#include <chrono>
#include <condition_variable>
#include <cstdlib>
#include <cstring>
#include <fstream>
#include <functional>
#include <future>
#include <mutex>
#include <optional>
#include <sstream>
#include <string>
#include <thread>
#include <vector>

#include "gossip/agent/diagnostics/reverse_ping.h"
#include "gossip/server/config/handlers.h"
#include "gossip/server/handlers/handler_process.h"
#include "gossip/server/handlers/handler_runner.h"
#include "gossip/server/handlers/handler_successors.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"
#include "tests/support/read_file.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_dir.h"
#include "tests/support/wait.h"

namespace sotto {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using Clock = std::chrono::steady_clock;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::Not;
using testing::UnorderedElementsAre;

std::vector<std::string> LinesOf(const std::string& text) {
  std::vector<std::string> lines;
  std::istringstream in(text);
  for (std::string line; std::getline(in, line);) lines.push_back(line);
  return lines;
}

bool IsRunning(const std::string& pid_text) {
  const pid_t pid = std::atoi(pid_text.c_str());
  if (pid <= 0 || kill(pid, 0) != 0) return false;
  // A zombie that nobody has waited for is dead all the same.
  const std::string stat = ReadFile("/proc/" + std::to_string(pid) + "/stat");
  const size_t end = stat.rfind(')');
  return end != std::string::npos && stat[end + 2] != 'Z';
}

class HandlerTest : public testing::Test {
 protected:
  std::string Script(const std::string& name, const std::string& body) {
    const std::string path = dir_.File(name);
    std::ofstream(path) << "#!/bin/sh\n" << body << "\n";
    EXPECT_EQ(chmod(path.c_str(), 0755), 0);
    return path;
  }

  ProgramRun Of(const std::string& body, milliseconds timeout = seconds(20)) {
    ProgramRun run;
    run.argv = {Script("program", body)};
    run.environment = {{"PATH", "/usr/bin:/bin"}};
    run.timeout = timeout;
    run.grace = milliseconds(100);
    run.output_bytes_max = 1024;
    return run;
  }

  // Runs a script that times out in `loop`. On a busy machine, the timeout can interrupt `setup`
  // instead. The script then runs again with more time.
  ProgramResult TimeOutAfter(const std::string& setup, const std::string& loop,
                             milliseconds grace) {
    const std::string ready = dir_.File("ready");
    ProgramRun run = Of(setup + "; echo > " + ready + "; " + loop, milliseconds(300));
    run.grace = grace;
    for (;; run.timeout *= 2) {
      ProgramResult result = RunProgram(run, stop_);
      if (!ReadFile(ready).empty() || run.timeout > seconds(4)) return result;
    }
  }

  std::string Out() const { return ReadFile(dir_.File("out")); }

  TempDir dir_;
  StopSignal stop_;
};

// ---- one run ------------------------------------------------------------------------------------

// A link is led elsewhere between the check and the start: what was checked runs, under the name of
// the link.
TEST_F(HandlerTest, WhatWasJudgedRunsThoughItsLinkIsFlipped) {
  const std::string link = dir_.File("link");
  ASSERT_EQ(symlink(Script("good", "echo good").c_str(), link.c_str()), 0);
  const auto program = ResolveProgram(link);
  SOTTO_ASSERT_OK(program.status());
  ASSERT_EQ(unlink(link.c_str()), 0);
  ASSERT_EQ(symlink(Script("bad", "echo bad").c_str(), link.c_str()), 0);
  ProgramRun run = Of("");
  run.program = *program;
  run.argv = {link};
  EXPECT_EQ(RunProgram(run, stop_).output, "good\n");
  run.program = "/bin/sh";
  run.argv = {"called", "-c", "echo $0"};
  EXPECT_EQ(RunProgram(run, stop_).output, "called\n");
}

TEST_F(HandlerTest, AProgramGetsItsWordsItsEnvironmentItsInputAndNothingElse) {
  setenv("SOTTO_TEST_SECRET", "hunter2", 1);
  ProgramRun run = Of("printf '%s|' \"$@\"; cat; env | sort; pwd; ls /proc/self/fd | tr '\\n' ' '");
  run.argv.insert(run.argv.end(), {"a b", "", "$HOME;x"});
  run.environment.emplace_back("SOTTO_EVENT", "two\nlines");
  run.input = "in put\n";
  const int leak = open("/dev/null", O_RDONLY);  // without O_CLOEXEC
  const ProgramResult result = RunProgram(run, stop_);
  close(leak);
  SOTTO_EXPECT_OK(result.status);
  EXPECT_THAT(result.output, HasSubstr("a b||$HOME;x|in put\n"));
  EXPECT_THAT(result.output, HasSubstr("PATH=/usr/bin:/bin"));
  EXPECT_THAT(result.output, HasSubstr("SOTTO_EVENT=two\nlines"));
  EXPECT_THAT(result.output, Not(HasSubstr("hunter2")));
  EXPECT_THAT(result.output, Not(HasSubstr("HOME=")));
  EXPECT_THAT(result.output, HasSubstr("\n/\n"));
  EXPECT_THAT(result.output, HasSubstr("0 1 2 3 ")) << "3 is ls's own";
  EXPECT_THAT(result.output, Not(HasSubstr(" 4 ")));
}

TEST_F(HandlerTest, HowItEndedIsTold) {
  ProgramResult failed = RunProgram(Of("echo it broke >&2; exit 3"), stop_);
  EXPECT_THAT(failed.status, HasCode("HANDLER_FAILED"));
  EXPECT_THAT(std::string(failed.status.message()), HasSubstr("exit code 3"));
  EXPECT_EQ(failed.error_text, "it broke\n");
  EXPECT_THAT(std::string(RunProgram(Of("kill -SEGV $$"), stop_).status.message()),
              HasSubstr("signal 11"));
  ProgramRun missing = Of("");
  missing.argv[0] = dir_.File("none");
  EXPECT_THAT(RunProgram(missing, stop_).status, HasCode("HANDLER_NOT_STARTED"));
  std::ofstream(dir_.File("program")) << "#!/no/such/shell\n";
  missing.argv[0] = dir_.File("program");
  EXPECT_THAT(RunProgram(missing, stop_).status, HasCode("HANDLER_NOT_STARTED"));
}

TEST_F(HandlerTest, AFailedRunNamesTheFaultOfAScriptsFirstLine) {
  const ProgramRun run = Of("");
  const struct {
    const char* text;
    const char* code;
    const char* fault;
  } rows[] = {{"#!/bin/sh\r\ntrue\r\n", "HANDLER_NOT_STARTED", "CRLF"},
              {"#!/usr/bin/env sh\r\ntrue\r\n", "HANDLER_FAILED", "CRLF"},
              {"true\n", "HANDLER_NOT_STARTED", "no #! line"},
              {"", "HANDLER_NOT_STARTED", "no #! line"},
              {"\xef\xbb\xbf#!/bin/sh\n", "HANDLER_NOT_STARTED", "byte order mark"}};
  for (const auto& row : rows) {
    std::ofstream(run.argv[0]) << row.text;
    const absl::Status status = RunProgram(run, stop_).status;
    EXPECT_THAT(status, HasCode(row.code));
    EXPECT_THAT(std::string(status.message()), HasSubstr(row.fault));
  }
  SOTTO_EXPECT_OK(CheckScriptStart(Script("good", "printf 'a\r\n'")));
  SOTTO_EXPECT_OK(CheckScriptStart("/bin/sh"));
}

TEST_F(HandlerTest, ALostExitStatusIsAFailure) {
  const auto before = signal(SIGCHLD, SIG_IGN);
  const ProgramResult lost = RunProgram(Of("echo it broke >&2; exit 3"), stop_);
  ProgramRun slow = Of("exec sleep 600");
  slow.timeout = std::chrono::milliseconds(50);
  EXPECT_THAT(RunProgram(slow, stop_).status, HasCode("HANDLER_TIMEOUT"));
  signal(SIGCHLD, before);
  EXPECT_THAT(lost.status, HasCode("HANDLER_FAILED"));
  EXPECT_THAT(std::string(lost.status.message()), HasSubstr("ignores SIGCHLD or reaps all"));
  EXPECT_EQ(lost.error_text, "it broke\n");
}

TEST_F(HandlerTest, AFailureNeverPassesWhileAnotherThreadReapsAllChildren) {
  std::atomic<bool> is_done = false;
  std::thread reaper([&] {
    while (!is_done) {
      if (waitpid(-1, nullptr, 0) < 0) std::this_thread::yield();
    }
  });
  const ProgramRun run = Of("exit 3");
  for (int i = 0; i < 20; ++i) {
    EXPECT_THAT(RunProgram(run, stop_).status, HasCode("HANDLER_FAILED"));
  }
  is_done = true;
  reaper.join();
}

TEST_F(HandlerTest, InputThatNobodyReadsAndMuchOfBothDoNotHang) {
  ProgramRun run = Of("exit 0");
  run.input.assign(1 << 20, 'x');
  SOTTO_EXPECT_OK(RunProgram(run, stop_).status);
  run = Of("cat; cat /dev/zero | head -c 100000 >&2");
  run.input.assign(300'000, 'x');
  run.output_bytes_max = 300'000;
  const ProgramResult result = RunProgram(run, stop_);
  SOTTO_EXPECT_OK(result.status);
  EXPECT_EQ(result.output, run.input);
  EXPECT_LE(result.error_text.size(), 1024u);
}

TEST_F(HandlerTest, AnAnswerThatIsTooLongIsRefusedWhole) {
  const ProgramResult exact = RunProgram(Of("head -c 1024 /dev/zero"), stop_);
  SOTTO_EXPECT_OK(exact.status);
  EXPECT_EQ(exact.output.size(), 1024u);
  const ProgramResult result = RunProgram(Of("head -c 1025 /dev/zero"), stop_);
  EXPECT_THAT(result.status, HasCode("HANDLER_OUTPUT_TOO_LONG"));
  EXPECT_EQ(result.output, "");
  EXPECT_THAT(RunProgram(Of("yes"), stop_).status, HasCode("HANDLER_OUTPUT_TOO_LONG"));
}

TEST_F(HandlerTest, AtItsLimitTheWholeGroupEnds) {
  const std::string pids = dir_.File("pids");
  const std::string setup = "echo $$ > " + pids +
                            "; (trap '' TERM; echo $$; sleep 1000) & echo $! >> " + pids +
                            "; trap '' TERM";
  const auto begin = Clock::now();
  const ProgramResult result =
      TimeOutAfter(setup, "while :; do sleep 1000; done", milliseconds(100));
  EXPECT_THAT(result.status, HasCode("HANDLER_TIMEOUT"));
  EXPECT_LT(Clock::now() - begin, seconds(15));
  const auto lines = LinesOf(ReadFile(pids));
  ASSERT_EQ(lines.size(), 2u);
  for (const std::string& pid : lines) {
    EXPECT_TRUE(Eventually([&] { return !IsRunning(pid); }, seconds(20))) << pid;
  }
}

TEST_F(HandlerTest, SigtermComesFirstSoThatItCanTidyUp) {
  const std::string out = dir_.File("out");
  const ProgramResult result = TimeOutAfter("trap 'echo tidied > " + out + "; exit 0' TERM",
                                            "while :; do sleep 0.01; done", seconds(20));
  EXPECT_THAT(result.status, HasCode("HANDLER_TIMEOUT"));
  EXPECT_EQ(Out(), "tidied\n");
}

TEST_F(HandlerTest, WhatItLeavesBehindEndsWithIt) {
  const std::string pids = dir_.File("pids");
  // The one left behind holds standard output open, too.
  const auto begin = Clock::now();
  SOTTO_EXPECT_OK(RunProgram(Of("sleep 1000 & echo $! > " + pids), stop_).status);
  EXPECT_LT(Clock::now() - begin, seconds(15));
  EXPECT_TRUE(Eventually([&] { return !IsRunning(ReadFile(pids)); }, seconds(20)));
}

TEST_F(HandlerTest, AStopEndsItAtOnce) {
  const std::string started = dir_.File("started");
  std::thread stopper([&] {
    EXPECT_TRUE(Eventually([&] { return !ReadFile(started).empty(); }, seconds(20)));
    stop_.Stop();
  });
  EXPECT_THAT(RunProgram(Of("echo yes > " + started + "; sleep 1000"), stop_).status,
              HasCode("HANDLER_STOPPED"));
  stopper.join();
}

TEST_F(HandlerTest, ItDiesWithItsParent) {
  const std::string pid_file = dir_.File("pid");
  const ProgramRun run = Of("echo $$ > " + pid_file + "; exec sleep 1000");
  const pid_t daemon = fork();
  if (daemon == 0) {
    StopSignal stop;
    RunProgram(run, stop);
    _exit(0);
  }
  ASSERT_TRUE(Eventually([&] { return ReadFile(pid_file).ends_with("\n"); }, seconds(20)));
  EXPECT_TRUE(IsRunning(ReadFile(pid_file)));
  ASSERT_EQ(kill(daemon, SIGKILL), 0);
  waitpid(daemon, nullptr, 0);
  EXPECT_TRUE(Eventually([&] { return !IsRunning(ReadFile(pid_file)); }, seconds(20)));
}

TEST_F(HandlerTest, SigpipeWorksInItAsUsual) {
  const ProgramResult result = RunProgram(Of("yes | head -n 1"), stop_);
  SOTTO_EXPECT_OK(result.status);
  EXPECT_EQ(result.output, "y\n");
}

// ---- handlers -----------------------------------------------------------------------------------

UserEvent Numbered(const std::string& from, size_t number, const std::string& name = "deploy") {
  UserEvent event;
  event.from = from;
  event.name = name;
  event.payload = std::to_string(number);
  std::memcpy(event.id.bytes.data(), &number, sizeof number);
  return event;
}

class RunnerTest : public HandlerTest {
 protected:
  HandlerConfig Config(std::vector<std::string> on, const std::string& name,
                       const std::string& body) {
    HandlerConfig config;
    config.on = std::move(on);
    config.run = {Script(name, body)};
    config.timeout = Duration::Seconds(20);
    return config;
  }

  void Start(std::vector<HandlerConfig> handlers) {
    runner_ = std::make_unique<HandlerRunner>(
        std::move(handlers), HandlerIdentity{"edge-prod", "gw-1", "/run/sotto/admin.sock"},
        std::vector<Tag>{{"zone-a", "fra 1"}}, [this](const LogRecord& record) {
          std::lock_guard lock(mutex_);
          log_ += FormatRecord(record) + "\n";
        });
  }

  void Died(const std::string& member) {
    Event event;
    event.kind = EventKind::kDied;
    event.member = member;
    event.by = {"gw-2"};
    event.incarnation = Incarnation::Of(3, 1);
    MemberInfo info;
    info.name = member;
    info.state = MemberState::kDead;
    AliveClaims claims;
    claims.addresses = {*ParseEndpoint("10.0.0.3:7950")};
    claims.tags = {{"role", "gate\"way"}};
    info.claims = std::make_shared<const AliveClaims>(std::move(claims));
    runner_->OnEvent("member_died", event, &info);
  }

  bool WaitForRuns(uint64_t runs) {
    return Eventually(
        [&] {
          uint64_t all = 0;
          for (const HandlerStats& stats : runner_->Stats()) all += stats.runs;
          return all >= runs;
        },
        seconds(20));
  }

  std::string Log() {
    std::lock_guard lock(mutex_);
    return log_;
  }

  // A worker counts a run before it logs the failure.
  bool WaitForLog(const std::string& text) {
    return Eventually([&] { return Log().find(text) != std::string::npos; }, seconds(20));
  }

  std::mutex mutex_;
  std::string log_;
  std::unique_ptr<HandlerRunner> runner_;
};

TEST_F(RunnerTest, AMemberEventIsALineOfJsonAndVariables) {
  Start({Config({"member_died"}, "h", "{ env | grep ^SOTTO_ | sort; cat; } > " + dir_.File("out")),
         Config({"member_left"}, "other", "echo wrong > " + dir_.File("wrong"))});
  Died("gw-3");
  ASSERT_TRUE(WaitForRuns(1));
  const auto lines = LinesOf(Out());
  ASSERT_EQ(lines.size(), 9u) << Out();
  EXPECT_THAT(
      std::vector<std::string>(lines.begin(), lines.begin() + 8),
      ElementsAre("SOTTO_CLUSTER=edge-prod", "SOTTO_COUNT=1", "SOTTO_EVENT=member_died",
                  "SOTTO_MEMBER=gw-3", "SOTTO_NODE=gw-1", R"(SOTTO_TAGS={"zone-a":"fra 1"})",
                  "SOTTO_TAG_ZONE_A=fra 1", "SOTTO_TARGET=unix:/run/sotto/admin.sock"));
  const boost::json::value line = boost::json::parse(lines[8]);
  EXPECT_EQ(line.at("member").as_string(), "gw-3");
  EXPECT_EQ(line.at("state").as_string(), "dead");
  EXPECT_EQ(line.at("addresses").as_array()[0].as_string(), "10.0.0.3:7950");
  EXPECT_EQ(line.at("tags").at("role").as_string(), "gate\"way");
  EXPECT_EQ(line.at("by").as_array()[0].as_string(), "gw-2");
  EXPECT_EQ(ReadFile(dir_.File("wrong")), "");
}

TEST(TagVariables, NoTagIsLostOrPosesAsAnother) {
  using Variable = std::pair<std::string, std::string>;
  EXPECT_THAT(
      TagVariables({{"S", "0"}, {"a-b", "1"}, {"a.c", "3"}, {"a_b", "2"}}),
      UnorderedElementsAre(Variable("SOTTO_TAGS", R"({"S":"0","a-b":"1","a.c":"3","a_b":"2"})"),
                           Variable("SOTTO_TAG_S", "0"), Variable("SOTTO_TAG_A_C", "3")));
  EXPECT_THAT(TagVariables({}), ElementsAre(Variable("SOTTO_TAGS", "{}")));
}

TEST_F(RunnerTest, EventsOfOneHandlerRunOneByOneInOrder) {
  const std::string lock = dir_.File("lock");
  Start({Config({"*"}, "h",
                "mkdir " + lock + " || echo overlap >> " + dir_.File("out") + "; sleep 0.01; " +
                    "echo \"$SOTTO_MEMBER$SOTTO_USER_EVENT$(cat | wc -c)\" >> " + dir_.File("out") +
                    "; rmdir " + lock)});
  std::string expected;
  for (int i = 0; i < 20; ++i) {
    UserEvent event = Numbered("gw-2", static_cast<size_t>(i), "e" + std::to_string(i));
    event.payload = std::string(static_cast<size_t>(i), 'p');
    runner_->OnUserEvent(event);
    expected += "e" + std::to_string(i) + std::to_string(i) + "\n";
  }
  ASSERT_TRUE(WaitForRuns(20));
  EXPECT_EQ(Out(), expected);
}

TEST_F(RunnerTest, WhatWaitsIsBoundedAndTheRestIsCounted) {
  const std::string gate = dir_.File("gate");
  HandlerConfig slow = Config({"member_died"}, "slow",
                              "while [ ! -e " + gate +
                                  " ]; do sleep 0.01; done; echo $SOTTO_MEMBER "
                                  ">> " +
                                  dir_.File("out"));
  slow.queue = 2;
  Start({slow, Config({"member_died"}, "quick", "true")});
  Died("m0");
  ASSERT_TRUE(
      Eventually([&] { return runner_->Stats()[0].waiting == 0; }, seconds(20)));  // it runs
  for (int i = 1; i <= 5; ++i) Died("m" + std::to_string(i));
  EXPECT_EQ(runner_->Stats()[0].dropped, 3u);
  EXPECT_EQ(runner_->Stats()[0].waiting, 2u);
  EXPECT_TRUE(Eventually([&] { return runner_->Stats()[1].runs == 6; }, seconds(20)))
      << "a slow one holds up no other";
  std::ofstream(gate).flush();
  ASSERT_TRUE(Eventually([&] { return runner_->Stats()[0].runs == 3; }, seconds(20)));
  EXPECT_EQ(Out(), "m0\nm1\nm2\n");
  EXPECT_THAT(Log(), HasSubstr("code=HANDLER_QUEUE_FULL"));
}

TEST_F(RunnerTest, ABatchTakesNeighboursOfOneKind) {
  const std::string gate = dir_.File("gate");
  HandlerConfig handler = Config({"*"}, "h",
                                 "while [ ! -e " + gate +
                                     " ]; do sleep 0.01; done; echo "
                                     "\"$SOTTO_EVENT $SOTTO_COUNT $(cat | wc -l)\" >> " +
                                     dir_.File("out"));
  handler.batch = true;
  Start({handler});
  Died("m0");
  ASSERT_TRUE(Eventually([&] { return runner_->Stats()[0].waiting == 0; }, seconds(20)));
  for (int i = 1; i <= 3; ++i) Died("m" + std::to_string(i));
  runner_->OnUserEvent(Numbered("gw-2", 1));
  runner_->OnUserEvent(Numbered("gw-2", 2));
  Died("m4");
  std::ofstream(gate).flush();
  ASSERT_TRUE(WaitForRuns(5));
  EXPECT_EQ(Out(),
            "member_died 1 1\nmember_died 3 3\nuser_event 1 0\nuser_event 1 0\nmember_died 1 1\n");
}

TEST_F(RunnerTest, AQueryIsAnsweredByTheOutput) {
  Start({Config({"query:load"}, "h", "echo \"$SOTTO_QUERY_NAME from $SOTTO_FROM: $(cat)\""),
         Config({"*"}, "all", "echo wrong > " + dir_.File("wrong"))});
  std::mutex mutex;
  std::vector<std::string> answers;
  const auto answer = [&](std::string payload) {
    std::lock_guard lock(mutex);
    answers.push_back(std::move(payload));
  };
  EXPECT_TRUE(runner_->OnQuery({"gw-2", "load", "now?"}, Clock::time_point::max(), answer));
  EXPECT_FALSE(runner_->OnQuery({"gw-2", "disk", ""}, Clock::time_point::max(), answer));
  ASSERT_TRUE(Eventually(
      [&] {
        std::lock_guard lock(mutex);
        return !answers.empty();
      },
      seconds(20)));
  EXPECT_THAT(answers, ElementsAre("load from gw-2: now?\n"));
  EXPECT_EQ(ReadFile(dir_.File("wrong")), "") << "* does not mean queries";
}

TEST_F(RunnerTest, AFailedOrLateQueryHandlerAnswersNothing) {
  Start({Config({"query"}, "h", "echo half; exit 1")});
  const auto never = [](const std::string& payload) { ADD_FAILURE() << payload; };
  EXPECT_TRUE(runner_->OnQuery({"gw-2", "a", ""}, Clock::time_point::max(), never));
  EXPECT_TRUE(runner_->OnQuery({"gw-2", "b", ""}, Clock::now(), never));
  ASSERT_TRUE(WaitForRuns(2));
  EXPECT_EQ(runner_->Stats()[0].failed, 2u);
  EXPECT_TRUE(WaitForLog("code=HANDLER_FAILED")) << Log();
  EXPECT_TRUE(WaitForLog("code=HANDLER_TOO_LATE")) << Log();
  EXPECT_THAT(runner_->Stats()[0].last_error, HasSubstr("HANDLER_TOO_LATE"));
}

TEST_F(RunnerTest, AProgramThatOthersCameToWriteIsNotRun) {
  const HandlerConfig handler = Config({"*"}, "h", "echo ran > " + dir_.File("out"));
  Start({handler});
  ASSERT_EQ(chmod(handler.run[0].c_str(), 0777), 0);
  Died("gw-3");
  ASSERT_TRUE(WaitForRuns(1));
  EXPECT_EQ(Out(), "");
  EXPECT_TRUE(WaitForLog("code=FILE_WRITABLE")) << Log();
}

TEST_F(RunnerTest, AChangeOfHandlersLeavesTheOthersAlone) {
  const HandlerConfig stays = Config({"*"}, "stays", "echo stays >> " + dir_.File("out"));
  const std::string pid = dir_.File("pid");
  Start({stays, Config({"*"}, "goes", "echo $$ > " + pid + "; exec sleep 1000")});
  Died("gw-3");
  ASSERT_TRUE(Eventually([&] { return ReadFile(pid).ends_with("\n"); }, seconds(20)));
  ASSERT_TRUE(Eventually([&] { return runner_->Stats()[0].runs == 1; }, seconds(20)));
  const std::vector<HandlerStats> before = runner_->Stats();
  runner_->Replace({Config({"*"}, "new", "true"), stays});
  EXPECT_FALSE(IsRunning(ReadFile(pid)));
  const std::vector<HandlerStats> after = runner_->Stats();
  ASSERT_EQ(after.size(), 2u);
  EXPECT_EQ(after[1].runs, 1u) << "the same worker";
  EXPECT_EQ(after[1].worker, before[0].worker);
  EXPECT_NE(after[0].worker, before[1].worker) << "its counts are new";
  Died("gw-3");
  EXPECT_TRUE(WaitForRuns(3));
}

TEST_F(RunnerTest, ARunThatAStopOrAReloadInterruptsIsLogged) {
  for (const std::string how : {"stop", "reload"}) {
    const std::string started = dir_.File(how + ".started");
    Start({Config({"*"}, how, "echo yes > " + started + "; exec sleep 1000")});
    Died("gw-3");
    ASSERT_TRUE(Eventually([&] { return !ReadFile(started).empty(); }, seconds(20)));
    if (how == "stop") {
      runner_->Stop();
    } else {
      runner_->Replace({});
    }
    EXPECT_THAT(Log(),
                ::testing::ContainsRegex("handler_failed code=HANDLER_STOPPED .*/" + how + ": "));
  }
}

TEST_F(RunnerTest, ItsThreadsHaveAName) {
  Start({Config({"*"}, "h", "true")});
  Died("gw-3");
  ASSERT_TRUE(WaitForRuns(1));
  // The kernel can still list a thread that the previous case has joined.
  EXPECT_TRUE(Eventually([] {
    size_t named = 0;
    for (const auto& thread : std::filesystem::directory_iterator("/proc/self/task")) {
      named += ReadFile(thread.path() / "comm") == "sotto-handler\n" ? 1 : 0;
    }
    return named == 1;
  }));
}

TEST_F(RunnerTest, TheEndOfTheDaemonIsTheEndOfItsPrograms) {
  const std::string pid = dir_.File("pid");
  Start({Config({"*"}, "h", "echo $$ > " + pid + "; exec sleep 1000")});
  Died("gw-3");
  Died("gw-4");
  ASSERT_TRUE(Eventually([&] { return ReadFile(pid).ends_with("\n"); }, seconds(20)));
  const auto begin = Clock::now();
  runner_.reset();
  EXPECT_LT(Clock::now() - begin, seconds(10));
  EXPECT_FALSE(IsRunning(ReadFile(pid)));
}

HandlerConfig HandlerOn(const std::string& event, std::vector<std::string> run) {
  HandlerConfig config;
  config.on = {"user_event:" + event};
  config.run = std::move(run);
  return config;
}

TEST(FindSuccessors, FollowsEditsRenamesAndDuplicates) {
  const HandlerConfig a = HandlerOn("deploy", {"/old/install"});
  const HandlerConfig b = HandlerOn("deploy", {"/old/audit"});
  const HandlerConfig moved_a = HandlerOn("deploy", {"/new/install"});
  const HandlerConfig moved_b = HandlerOn("deploy", {"/new/audit"});
  constexpr std::nullopt_t kNone = std::nullopt;
  EXPECT_THAT(FindSuccessors({a, b}, {moved_b, moved_a}), ElementsAre(1u, 0u));
  EXPECT_THAT(FindSuccessors({a, b}, {moved_b}), ElementsAre(kNone, 0u));
  EXPECT_THAT(FindSuccessors({a}, {b, HandlerOn("dep*", a.run)}), ElementsAre(1u));
  EXPECT_THAT(FindSuccessors({a}, {HandlerOn("purge", a.run), b}), ElementsAre(1u));
  EXPECT_THAT(FindSuccessors({a}, {HandlerOn("*", b.run)}), ElementsAre(kNone));
  EXPECT_THAT(FindSuccessors({a}, {a, a}), ElementsAre(0u));
  EXPECT_THAT(FindSuccessors({a, a}, {a}), ElementsAre(0u, kNone));
}

// Handlers get their events from the thread that also answers this query.
TEST(ReversePing, DoesNotBlockTheThreadOfCallbacks) {
  AgentQueries queries;
  std::promise<void> may_end;
  ServeReversePings(
      [end = may_end.get_future().share()](const std::string&, milliseconds) {
        end.wait();
        PingResult result;
        result.udp = Duration::Nanos(7);
        return result;
      },
      &queries);
  const auto ask = [&queries](const std::string& from, const std::string& id) {
    ReceivedQuery query;
    query.from = from;
    query.payload = "reverse-ping\n" + id;
    return queries.Answer(query);
  };
  EXPECT_EQ(ask("gw-2", "1"), "pending");
  EXPECT_EQ(ask("gw-3", "1"), "");
  may_end.set_value();
  EXPECT_TRUE(Eventually([&] { return ask("gw-2", "1") != "pending"; }, seconds(20)));
  EXPECT_EQ(ask("gw-2", "1"), "7 -");
  EXPECT_EQ(ask("gw-2", "2"), "pending");
}

}  // namespace
}  // namespace sotto
