// What `sotto` does with a daemon that is missing, frozen, refusing, odd, or doing as it is told.
#include <gtest/gtest.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include <boost/json.hpp>
#include <chrono>
#include <cstring>
#include <fstream>
#include <functional>
#include <memory>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

#include "cmd/sotto/cli.h"
#include "tests/cmd/sotto/fake_daemon.h"
#include "tests/support/other_user.h"
#include "tests/support/temp_dir.h"

namespace sotto::testing {
namespace {

bool Has(const std::string& text, const std::string& part) {
  return text.find(part) != std::string::npos;
}

std::string Envelope(const std::string& schema, const std::string& data) {
  return R"({"schema":"sotto.)" + schema +
         R"(/1","observer":"gw-1","as_of":"2026-11-21T14:02:11.120Z","complete":true,"data":)" +
         data + "}";
}

std::string Problem(int status, const std::string& code, const std::string& fix) {
  return R"({"status":)" + std::to_string(status) + R"(,"code":")" + code +
         R"(","title":"t","detail":"what happened","fix":")" + fix + "\"}";
}

TEST(Unreachable, NoSocketIsExit4) {
  TempDir dir;
  const std::string path = dir.File("admin.sock");
  const RunResult result = RunSotto({"--target", "unix:" + path, "members"});
  EXPECT_EQ(result.exit, 4);
  EXPECT_EQ(result.out, "");
  EXPECT_TRUE(
      Has(result.err, "error DAEMON_UNREACHABLE: cannot connect to the node at " + path + "\n"))
      << result.err;
  EXPECT_TRUE(Has(result.err, "  tried   socket exists: no\n")) << result.err;
  EXPECT_TRUE(Has(result.err, "\n  do      ")) << result.err;
}

TEST(Unreachable, ASocketThatNobodyHears) {
  TempDir dir;
  const std::string path = dir.File("s");
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  std::memcpy(address.sun_path, path.data(), path.size());
  const int fd = socket(AF_UNIX, SOCK_STREAM, 0);
  ASSERT_EQ(bind(fd, reinterpret_cast<sockaddr*>(&address), sizeof address), 0);
  close(fd);
  const RunResult result = RunSotto({"--target", path, "status"});
  EXPECT_EQ(result.exit, 4);
  EXPECT_TRUE(Has(result.err, "socket exists: yes")) << result.err;
  std::ofstream(dir.File("file")) << "x";
  EXPECT_TRUE(
      Has(RunSotto({"--target", dir.File("file"), "status"}).err, "the path is not a socket"));
}

TEST(Unreachable, AnotherUsersSocketIsExit7) {
  if (geteuid() != 0) GTEST_SKIP() << "needs root, to become somebody else";
  TempDir dir;  // mode 0700
  FakeDaemon daemon(dir.File("s"));
  daemon.Answer("GET /v1/status", kStatusJson);
  const std::string path = dir.File("s");
  EXPECT_EQ(RunSotto({"--target", path, "status"}).exit, 0);
  const std::string told = AsOtherUser([&] {
    const RunResult result = RunSotto({"--target", path, "status"});
    return std::to_string(result.exit) + " " + result.err;
  });
  EXPECT_TRUE(Has(told, "7 error DAEMON_FORBIDDEN")) << told;
}

// A process that listens, and is then stopped.
class Frozen {
 public:
  explicit Frozen(const std::string& path) {
    int ready[2];
    EXPECT_EQ(pipe(ready), 0);
    pid_ = fork();
    if (pid_ == 0) {
      sockaddr_un address{};
      address.sun_family = AF_UNIX;
      std::memcpy(address.sun_path, path.data(), path.size());
      const int fd = socket(AF_UNIX, SOCK_STREAM, 0);
      const bool ok = bind(fd, reinterpret_cast<sockaddr*>(&address), sizeof address) == 0 &&
                      listen(fd, 1) == 0;
      if (!ok || write(ready[1], "x", 1) != 1) _exit(1);
      while (true) pause();
    }
    char byte;
    EXPECT_EQ(read(ready[0], &byte, 1), 1);
    close(ready[0]);
    close(ready[1]);
    kill(pid_, SIGSTOP);
    int status = 0;
    EXPECT_EQ(waitpid(pid_, &status, WUNTRACED), pid_);
  }
  ~Frozen() {
    kill(pid_, SIGKILL);
    waitpid(pid_, nullptr, 0);
  }
  pid_t pid() const { return pid_; }

 private:
  pid_t pid_ = -1;
};

TEST(Frozen, IsExit6AtTheDeadlineAndNamed) {
  TempDir dir;
  const Frozen frozen(dir.File("s"));
  const std::string pid = std::to_string(frozen.pid());
  // Often enough to fill the queue of the listener too.
  for (int i = 0; i < 4; ++i) {
    const auto begin = std::chrono::steady_clock::now();
    const RunResult result = RunSotto({"--target", dir.File("s"), "--timeout", "200ms", "members"});
    const double took =
        std::chrono::duration<double>(std::chrono::steady_clock::now() - begin).count();
    EXPECT_EQ(result.exit, 6);
    EXPECT_GE(took, 0.19);
    EXPECT_LT(took, 5);
    EXPECT_TRUE(Has(result.err, "error DAEMON_TIMEOUT")) << result.err;
    if (i > 0) continue;
    const RunResult post =
        RunSotto({"--target", dir.File("s"), "--timeout", "200ms", "tags", "unset", "a"});
    EXPECT_TRUE(Has(post.err, "  state   Unknown. The node received the request")) << post.err;
    EXPECT_TRUE(Has(result.err, "(pid " + pid + ")")) << result.err;
    EXPECT_TRUE(Has(result.err, "The process is stopped")) << result.err;
    EXPECT_TRUE(Has(result.err, "  do      kill -CONT " + pid + "\n")) << result.err;
  }
}

TEST(Answers, ProblemsBecomeExitCodes) {
  const std::pair<int, int> rows[] = {{400, 1},  {403, 7}, {404, 1},  {409, 5},
                                      {429, 75}, {500, 1}, {503, 75}, {504, 6}};
  for (const auto& [status, exit] : rows) {
    TempDir dir;
    FakeDaemon daemon(dir.File("s"));
    daemon.Answer("GET /v1/tags", Problem(status, "SOME_CODE", "do this"), status);
    const RunResult result = RunSotto({"--target", dir.File("s"), "tags"});
    EXPECT_EQ(result.exit, exit) << status;
    EXPECT_TRUE(Has(result.err,
                    std::string(exit == 5 ? "refused" : "error") + " SOME_CODE: what happened\n"))
        << result.err;
    EXPECT_TRUE(Has(result.err, "  do      do this\n")) << result.err;
  }
}

TEST(Answers, OddOnesAreToldAndNeverCrash) {
  const std::string rows[] = {
      "",
      "garbage\r\n\r\n",
      "SSH-2.0-OpenSSH_9.2\r\n",
      "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n",
      "HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\n{\"a",
      "HTTP/1.1 200 OK\r\nContent-Length: 300\r\n\r\n{\"a\":1}",
      "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n[]",
      "HTTP/1.1 200 OK\r\nContent-Length: 99999999999\r\n\r\n",
      "HTTP/1.1 200 OK\r\nContent-Length: 7\r\n\r\n{\"a\":1}",
      "HTTP/1.1 502 X\r\nContent-Length: 4\r\n\r\noops",
      "HTTP/1.1 200 OK\r\nContent-Length: 3000\r\n\r\n" + std::string(3000, '['),
  };
  for (const std::string& bytes : rows) {
    TempDir dir;
    FakeDaemon daemon(dir.File("s"));
    daemon.AnswerRaw("GET /v1/members", bytes);
    const RunResult result = RunSotto({"--target", dir.File("s"), "--timeout", "2s", "members"});
    EXPECT_TRUE(result.exit == 1 || result.exit == 4) << bytes << result.exit << result.err;
    EXPECT_TRUE(Has(result.err, "error API_BAD_ANSWER") || Has(result.err, "error DAEMON_GONE"))
        << result.err;
    EXPECT_EQ(result.out, "");
  }
}

TEST(Answers, FieldsOfAnotherShapeAreShownAsUnknown) {
  const char* shapes[] = {"null",
                          "5",
                          "[]",
                          "{}",
                          R"([null,5,"x",[],{}])",
                          R"([{"name":5,"state":[],"since_s":"x","addresses":{},"tags":[1],
                              "incarnation":7,"rtt_s":-1e400}])",
                          R"([{"name":null,"state":"new-state","since_s":1e300,"tags":{"a":{}}}])"};
  for (const char* shape : shapes) {
    TempDir dir;
    FakeDaemon daemon(dir.File("s"));
    for (const char* call :
         {"GET /v1/members", "GET /v1/status", "GET /v1/events?limit=50", "GET /v1/keys?ask=1",
          "GET /v1/keys/status?ask=1", "GET /v1/keys/history?limit=50", "POST /v1/keys/verify",
          "GET /v1/tags", "GET /v1/certs", "GET /v1/members/x"}) {
      daemon.Answer(call, Envelope("x", shape));
    }
    for (const char* format : {"table", "wide", "json", "jsonl", "tsv"}) {
      for (const std::vector<std::string>& verb : {std::vector<std::string>{"members"},
                                                   {"status"},
                                                   {"events"},
                                                   {"keys", "ls"},
                                                   {"keys", "status"},
                                                   {"keys", "history"},
                                                   {"keys", "verify"},
                                                   {"keys", "rotate", "--dry-run"},
                                                   {"tags"},
                                                   {"certs", "ls", "--running"},
                                                   {"members", "show", "x"}}) {
        std::vector<std::string> args = {"--target", dir.File("s"), "-o", format};
        args.insert(args.end(), verb.begin(), verb.end());
        const RunResult result = RunSotto(args);
        EXPECT_TRUE(result.exit == 0 || result.exit == 1) << shape << verb[0] << result.err;
      }
    }
  }
}

TEST(Commands, ReloadNamesAppliedAndPendingSettings) {
  TempDir dir;
  FakeDaemon daemon(dir.File("s"));
  daemon.Answer("POST /v1/reload",
                Envelope("reload", R"({"applied":["log.level","node.tags"],"unchanged":[],)"
                                   R"("needs_restart":["http.bind"]})"));
  const RunResult result = RunSotto({"--target", dir.File("s"), "reload"});
  EXPECT_EQ(result.exit, 0);
  EXPECT_EQ(result.out,
            "gw-1 reloaded its configuration. Applied: log.level, node.tags. Restart sottod to "
            "apply: http.bind.\n");
  EXPECT_EQ(RunSotto({"--target", dir.File("absent"), "reload"}).exit, 4);
}

TEST(Commands, SayToTheDaemonWhatWasAsked) {
  TempDir dir;
  FakeDaemon daemon(dir.File("s"));
  daemon.Answer("POST /v1/join", Envelope("join", R"({"answered":1})"));
  daemon.Answer("POST /v1/leave", Envelope("leave", R"({"heard":true})"));
  daemon.Answer("POST /v1/forget", Envelope("forget", R"({"name":"gw-4"})"));
  daemon.Answer("GET /v1/members?all=1", kMembersJson);
  daemon.Answer("POST /v1/tags", kTagsJson);
  const std::string target = "unix:" + dir.File("s");
  EXPECT_EQ(RunSotto({"--target", target, "join", "a:1", "b", "--timeout", "5s"}).out,
            "gw-1: 1 contact of 2 answered\n");
  EXPECT_EQ(RunSotto({"--target", target, "--yes", "leave"}).out,
            "gw-1 left the cluster. sottod is stopping.\n");
  EXPECT_TRUE(Has(RunSotto({"--target", target, "--yes", "forget", "gw-4"}).out,
                  "gw-4 was removed from the member list"));
  EXPECT_TRUE(Has(RunSotto({"--target", target, "--yes", "forget", "gw-4", "gw-3", "gw-4"}).out,
                  "gw-4 and gw-3 were removed from the member list"));
  EXPECT_EQ(
      RunSotto({"--target", target, "tags", "set", "--temporary", "role=gateway", "zone=a=b"}).exit,
      0);
  EXPECT_EQ(RunSotto({"--target", target, "tags", "unset", "zone"}).exit, 0);
  std::vector<std::string> bodies;
  for (const auto& request : daemon.requests()) {
    if (request.line.rfind("POST", 0) == 0) bodies.push_back(request.body);
  }
  ASSERT_EQ(bodies.size(), 8u);
  EXPECT_EQ(boost::json::parse(bodies[0]),
            boost::json::parse(R"({"contacts":["a:1","b:7950"],"timeout_s":4})"));
  EXPECT_EQ(boost::json::parse(bodies[2]), boost::json::parse(R"({"name":"gw-4"})"));
  EXPECT_EQ(bodies[3], bodies[2]);
  EXPECT_EQ(boost::json::parse(bodies[4]), boost::json::parse(R"({"name":"gw-3"})"));
  EXPECT_EQ(boost::json::parse(bodies[5]),
            boost::json::parse(R"({"set":{"role":"gateway","zone":"a=b"}})"));
  EXPECT_EQ(boost::json::parse(bodies[6]), boost::json::parse(R"({"unset":["zone"]})"));
  EXPECT_EQ(boost::json::parse(bodies[7]),
            boost::json::parse(R"({"unset":["zone"],"persist":true})"));
}

TEST(Commands, AMemberMayBeCalledAsAVerbIs) {
  TempDir dir;
  FakeDaemon daemon(dir.File("s"));
  daemon.Answer("GET /v1/members/status", kMemberJson);
  daemon.Answer("GET /v1/members/ls", kMemberJson);
  EXPECT_EQ(RunSotto({"--target", dir.File("s"), "members", "show", "status"}).exit, 0);
  EXPECT_EQ(RunSotto({"--target", dir.File("s"), "members", "show", "ls"}).exit, 0);
}

TEST(Commands, ALeaveWarnsOnlyIfNoMemberAnswered) {
  TempDir dir;
  FakeDaemon daemon(dir.File("s"));
  for (const std::string field : {R"(,"answered":false)", R"(,"answered":true)", ""})
    daemon.Answer("POST /v1/leave", Envelope("leave", R"({"heard":true)" + field + "}"));
  for (const bool warns : {true, false, false}) {
    const RunResult result = RunSotto({"--target", dir.File("s"), "--yes", "leave"});
    EXPECT_EQ(result.exit, 0);
    EXPECT_EQ(Has(result.err, "no member answered"), warns) << result.err;
  }
}

TEST(Commands, AnUnheardGoodbyeIsExit3) {
  TempDir dir;
  FakeDaemon daemon(dir.File("s"));
  daemon.Answer("POST /v1/leave", Envelope("leave", R"({"heard":false})"));
  EXPECT_EQ(RunSotto({"--target", dir.File("s"), "--yes", "leave"}).exit, 3);
  // A script has to say that it means it.
  const RunResult unasked = RunSotto({"--target", dir.File("s"), "leave"});
  EXPECT_EQ(unasked.exit, 5);
  EXPECT_TRUE(Has(unasked.err, "refused CONFIRMATION_NEEDED")) << unasked.err;
  EXPECT_TRUE(Has(unasked.err, "again with --yes")) << unasked.err;
  daemon.Answer("GET /v1/members?all=1", kMembersJson);
  EXPECT_EQ(RunSotto({"--target", dir.File("s"), "forget", "gw-1"}).exit, 5);
  EXPECT_EQ(daemon.requests().back().line.rfind("GET", 0), 0u);
}

TEST(Commands, EventsOfBeforeARestartMayBeMissing) {
  TempDir dir;
  FakeDaemon daemon(dir.File("s"));
  const std::string answer =
      R"({"schema":"sotto.events/1","observer":"a","as_of":"x","complete":false,"next":7,"data":[]})";
  daemon.Answer("GET /v1/events?since=99&limit=1000", answer);
  daemon.Answer("GET /v1/events?limit=1", answer);
  // A number of before the daemon's restart: events may have been missed, and that is said.
  EXPECT_EQ(RunSotto({"--target", dir.File("s"), "events", "--since", "99"}).exit, 3);
  EXPECT_EQ(RunSotto({"--target", dir.File("s"), "events", "-n", "0"}).out, "");
}

TEST(Commands, AskOnATerminalUnlessToldNotTo) {
  TempDir dir;
  FakeDaemon daemon(dir.File("s"));
  daemon.Answer("POST /v1/leave", Envelope("leave", R"({"heard":true})"));
  RunOptions terminal;
  terminal.in_is_terminal = terminal.err_is_terminal = true;
  terminal.in = "n\n";
  const RunResult no = RunSotto({"--target", dir.File("s"), "--color", "never", "leave"}, terminal);
  EXPECT_EQ(no.exit, 5);
  EXPECT_TRUE(Has(no.err, "[y/N] refused NOT_CONFIRMED: cancelled; nothing was changed")) << no.err;
  ASSERT_EQ(daemon.requests().size(), 2) << "only the checks";
  EXPECT_EQ(daemon.requests()[0].line, "GET /v1/leases");
  EXPECT_EQ(daemon.requests()[1].line, "GET /v1/cost?leave=1&skip_voters=1");
  terminal.in = "y\n";
  EXPECT_EQ(RunSotto({"--target", dir.File("s"), "leave"}, terminal).exit, 0);
  terminal.in = "";
  EXPECT_EQ(RunSotto({"--target", dir.File("s"), "leave", "--yes"}, terminal).exit, 0);
}

TEST(Commands, AnUnknownMemberBringsTheNearestName) {
  TempDir dir;
  FakeDaemon daemon(dir.File("s"));
  daemon.Answer("GET /v1/members?all=1", kMembersJson);
  daemon.Answer("POST /v1/forget", Problem(404, "MEMBER_UNKNOWN", ""), 404);
  daemon.Answer("GET /v1/members/gw3", Problem(404, "MEMBER_UNKNOWN", ""), 404);
  for (const std::vector<std::string>& verb :
       {std::vector<std::string>{"forget", "gw3"}, {"members", "show", "gw3"}}) {
    std::vector<std::string> args = {"--target", dir.File("s")};
    args.insert(args.end(), verb.begin(), verb.end());
    const RunResult result = RunSotto(args);
    EXPECT_EQ(result.exit, 1);
    EXPECT_TRUE(Has(result.err, "did you mean \"gw-3\"?")) << result.err;
  }
}

TEST(Commands, InviteSaysWhatTheDatabaseMeansForANewHost) {
  const std::string sqlite = "sqlite:/var/lib/sotto/sotto.db";
  const auto notes = [&](const std::string& url) {
    TempDir dir;
    FakeDaemon daemon(dir.File("s"));
    std::string status = kStatusJson;
    daemon.Answer("GET /v1/status", status.replace(status.find(sqlite), sqlite.size(), url));
    daemon.Answer("POST /v1/invite",
                  Envelope("invite", R"({"token":"sotto1-a","uses":1,"valid_s":60,"name":""})"));
    const RunResult result = RunSotto({"--target", dir.File("s"), "invite"});
    EXPECT_EQ(result.out, "sotto join sotto1-a\n");
    return result.err;
  };
  EXPECT_TRUE(Has(notes("postgres://10.0.0.9:5432/app"), "--password-file"));
  EXPECT_TRUE(Has(notes("postgres://127.0.0.1:5432/app"), "own SQLite file"));
  EXPECT_FALSE(Has(notes(sqlite), "database"));
}

TEST(Commands, RevokeAllIsPartialUntilEveryIssuerConfirms) {
  TempDir dir;
  FakeDaemon daemon(dir.File("s"));
  for (const char* data : {R"({"ended":1,"unconfirmed":["gw-2"]})", R"({"ended":1})",
                           R"({"ended":1,"unconfirmed":[]})"}) {
    daemon.Answer("POST /v1/invite/end", Envelope("invitations_ended", data));
  }
  const std::vector<std::string> args = {"--target", dir.File("s"), "invite", "--revoke-all"};
  const RunResult result = RunSotto(args);
  EXPECT_EQ(result.exit, 3);
  EXPECT_TRUE(Has(result.err, "Not confirmed by gw-2")) << result.err;
  EXPECT_FALSE(Has(result.out, "No token")) << result.out;
  EXPECT_EQ(RunSotto(args).exit, 3) << "an answer without the list confirms nothing";
  EXPECT_EQ(RunSotto(args).exit, 0);
}

TEST(Commands, ForgetContinuesAfterAnUnknownName) {
  TempDir dir;
  FakeDaemon daemon(dir.File("s"));
  daemon.Answer("GET /v1/members?all=1", kMembersJson);
  daemon.Answer("POST /v1/forget", Problem(404, "MEMBER_UNKNOWN", ""), 404);
  daemon.Answer("POST /v1/forget", Envelope("forget", R"({"name":"gw-4"})"));
  const RunResult result = RunSotto({"--target", dir.File("s"), "--yes", "forget", "gw3", "gw-4"});
  EXPECT_EQ(result.exit, 3);
  EXPECT_TRUE(Has(result.err, "MEMBER_UNKNOWN")) << result.err;
  EXPECT_TRUE(Has(result.out, "gw-4 was removed")) << result.out;
}

TEST(Commands, ForgetSaysWhenTheOtherNodesWereNotTold) {
  TempDir dir;
  FakeDaemon daemon(dir.File("s"));
  daemon.Answer("GET /v1/members?all=1", kMembersJson);
  daemon.Answer("POST /v1/forget", Envelope("forget", R"({"name":"gw-9"})"));
  const RunResult alone = RunSotto({"--target", dir.File("s"), "forget", "gw-9"});
  EXPECT_EQ(alone.exit, 0);
  EXPECT_TRUE(Has(alone.out, "waits for gw-9. Not every member confirmed it")) << alone.out;
  EXPECT_FALSE(Has(alone.out, "removed from the member list")) << alone.out;
  const RunResult both = RunSotto({"--target", dir.File("s"), "--yes", "forget", "gw-9", "gw-4"});
  EXPECT_TRUE(both.out.starts_with("gw-4 was removed from the member list")) << both.out;
  EXPECT_TRUE(Has(both.out, "waits for gw-9.")) << both.out;
  const RunResult json = RunSotto({"--target", dir.File("s"), "-o", "json", "forget", "gw-9"});
  EXPECT_EQ(boost::json::serialize(boost::json::parse(json.out).at("data").at("local_only")),
            R"(["gw-9"])");
}

TEST(Commands, APartialForgetPrintsOneJsonDocument) {
  TempDir dir;
  FakeDaemon daemon(dir.File("s"));
  daemon.Answer("GET /v1/members?all=1", kMembersJson);
  daemon.Answer("POST /v1/forget", Problem(404, "MEMBER_UNKNOWN", ""), 404);
  daemon.Answer("POST /v1/forget", Envelope("forget", R"({"name":"gw-4"})"));
  const RunResult result =
      RunSotto({"--target", dir.File("s"), "--yes", "-o", "json", "forget", "gw3", "gw-4"});
  EXPECT_EQ(result.exit, 3);
  const boost::json::value document = boost::json::parse(result.out);
  EXPECT_EQ(document.at("complete"), false);
  EXPECT_EQ(boost::json::serialize(document.at("data").at("failed")),
            R"([{"name":"gw3","code":"MEMBER_UNKNOWN"}])");
}

TEST(Busy, IsTriedAgainAndThenExit75) {
  TempDir dir;
  FakeDaemon daemon(dir.File("s"));
  daemon.Answer("GET /v1/tags", Problem(503, "API_BUSY", ""), 503);
  daemon.Answer("GET /v1/tags", kTagsJson);
  EXPECT_EQ(RunSotto({"--target", dir.File("s"), "tags"}).exit, 0);
  daemon.Answer("POST /v1/tags", kTagsJson);
  daemon.TurnAway(2);
  const RunResult set = RunSotto({"--target", dir.File("s"), "tags", "set", "a=b"});
  EXPECT_EQ(set.exit, 0) << set.err;
  daemon.TurnAway(1'000'000);
  const RunResult never = RunSotto({"--target", dir.File("s"), "--timeout", "300ms", "tags"});
  EXPECT_EQ(never.exit, 75) << never.err;
  EXPECT_TRUE(Has(never.err, "error API_BUSY")) << never.err;
}

std::string StatusWith(int alive, int agree, int known) {
  std::string text = kStatusJson;
  const auto put = [&](const std::string& before, const std::string& after) {
    text.replace(text.find(before), before.size(), after);
  };
  put("\"alive\":5", "\"alive\":" + std::to_string(alive));
  put("\"agree\":4,\"known\":4",
      "\"agree\":" + std::to_string(agree) + ",\"known\":" + std::to_string(known));
  return text;
}

TEST(Wait, ASingleMemberComparesNoViews) {
  TempDir dir;
  FakeDaemon daemon(dir.File("s"));
  daemon.Answer("GET /v1/status", StatusWith(1, 0, 0));
  const RunResult result = RunSotto({"--target", dir.File("s"), "wait", "--members", "1"});
  EXPECT_TRUE(Has(result.out, "1 of 1 member alive")) << result.out;
  EXPECT_FALSE(Has(result.out, "views")) << result.out;
}

TEST(Wait, EndsWhenAllIsAsAsked) {
  TempDir dir;
  FakeDaemon daemon(dir.File("s"));
  daemon.Answer("GET /v1/status", StatusWith(1, 0, 0));
  daemon.Answer("GET /v1/status", StatusWith(3, 0, 2));
  daemon.Answer("GET /v1/status", StatusWith(3, 2, 2));
  daemon.Answer("GET /v1/keys/status?ask=1", kKeyStatusJson);
  const RunResult result = RunSotto(
      {"--target", dir.File("s"), "wait", "--members", "3", "--views-agree", "--key-agreed"});
  EXPECT_EQ(result.exit, 0) << result.err;
  EXPECT_TRUE(Has(result.out, "3 of 3 members alive, views agree 2 of 2")) << result.out;
  EXPECT_TRUE(Has(result.err, "waiting for 2 members to be alive")) << result.err;
  EXPECT_TRUE(Has(result.err, "waiting for all members to see the same member list")) << result.err;
}

TEST(Wait, AsksAllMembersAtOnceWhetherTheyAgree) {
  TempDir dir;
  FakeDaemon daemon(dir.File("s"));
  daemon.Answer("GET /v1/status", StatusWith(4, 0, 0));
  daemon.Answer("GET /v1/reach?timeout_s=2.000000",
                Envelope("reach", R"({"members":["a","b","c","d"],"rows":{"a":{},"b":{},"c":{}},
                                      "silent":[],"differs":["d"]})"));
  daemon.Answer("GET /v1/reach?timeout_s=2.000000",
                Envelope("reach", R"({"members":["a","b","c","d"],"silent":[],"differs":[],
                                      "rows":{"a":{},"b":{},"c":{},"d":{}}})"));
  const RunResult result = RunSotto({"--target", dir.File("s"), "wait", "--views-agree"});
  EXPECT_EQ(result.exit, 0) << result.err;
  EXPECT_TRUE(Has(result.err, "4 members alive, views agree 2 of 3")) << result.err;
  EXPECT_TRUE(Has(result.out, "4 members alive, views agree 3 of 3")) << result.out;
}

TEST(Wait, SaysAtItsDeadlineWhatIsMissing) {
  TempDir dir;
  FakeDaemon daemon(dir.File("s"));
  daemon.Answer("GET /v1/status", StatusWith(3, 1, 2));
  const RunResult result = RunSotto({"--target", dir.File("s"), "wait", "--members", "5",
                                     "--views-agree", "--timeout", "400ms", "--progress", "json"});
  EXPECT_EQ(result.exit, 6);
  EXPECT_EQ(result.out, "");
  EXPECT_TRUE(Has(result.err, "error WAIT_DEADLINE")) << result.err;
  EXPECT_TRUE(
      Has(result.err,
          "still waiting for 2 members to be alive and all members to see the same member list"))
      << result.err;
  EXPECT_TRUE(Has(result.err, "3 of 5 members alive, views agree 1 of 2")) << result.err;
  EXPECT_NO_THROW(boost::json::parse(result.err.substr(0, result.err.find('\n'))));
}

TEST(Wait, KeepsTheLastAnswerIfLaterPollsFail) {
  const TempDir dir;
  FakeDaemon daemon(dir.File("s"));
  daemon.Answer("GET /v1/status", StatusWith(3, 2, 2));
  daemon.Answer("GET /v1/status", Problem(503, "API_BUSY", ""), 503);
  const RunResult result =
      RunSotto({"--target", dir.File("s"), "wait", "--members", "5", "--timeout", "2s"});
  EXPECT_EQ(result.exit, 6);
  const std::string error = result.err.substr(result.err.find("error WAIT_DEADLINE"));
  EXPECT_TRUE(Has(error, "3 of 5 members alive")) << error;
}

// Text that calls `then` once, when it first holds `phrase` and is flushed.
class Trigger : public std::stringbuf {
 public:
  Trigger(std::string phrase, std::function<void()> then)
      : phrase_(std::move(phrase)), then_(std::move(then)) {}

 protected:
  int sync() override {
    if (then_ && Has(str(), phrase_)) std::exchange(then_, nullptr)();
    return 0;
  }

 private:
  std::string phrase_;
  std::function<void()> then_;
};

TEST(Wait, OutlastsADaemonThatIsStillStarting) {
  TempDir dir;
  std::unique_ptr<FakeDaemon> daemon;
  Trigger text("waiting for the node on " + dir.File("s"), [&] {
    daemon = std::make_unique<FakeDaemon>(dir.File("s"));
    daemon->Answer("GET /v1/status", StatusWith(3, 2, 2));
  });
  std::istringstream in;
  std::ostringstream out;
  std::ostream err(&text);
  cli::Streams streams;
  streams.in = &in;
  streams.out = &out;
  streams.err = &err;
  EXPECT_EQ(cli::RunCli({"--target", dir.File("s"), "wait", "--members", "3"}, streams), 0);
  EXPECT_NE(daemon, nullptr);
  const RunResult never =
      RunSotto({"--target", dir.File("none"), "wait", "--members", "3", "--timeout", "300ms"});
  EXPECT_EQ(never.exit, 6);
  EXPECT_TRUE(Has(never.err, "DAEMON_UNREACHABLE")) << never.err;
}

std::string KeysThatAgree(bool agreed) {
  std::string text = kKeyStatusJson;
  const std::string before = "\"key_agreed\":true";
  return text.replace(text.find(before), before.size(), agreed ? before : "\"key_agreed\":false");
}

TEST(Wait, ForOneKeyAsksAboutTheKeys) {
  TempDir dir;
  FakeDaemon daemon(dir.File("s"));
  daemon.Answer("GET /v1/status", StatusWith(3, 2, 2));
  daemon.Answer("GET /v1/keys/status?ask=1", KeysThatAgree(false));
  daemon.Answer("GET /v1/keys/status?ask=1", Problem(503, "API_BUSY", ""), 503);
  daemon.Answer("GET /v1/keys/status?ask=1", KeysThatAgree(true));
  const RunResult result = RunSotto({"--target", dir.File("s"), "wait", "--key-agreed"});
  EXPECT_EQ(result.exit, 0) << result.err;
  EXPECT_TRUE(Has(result.err, "waiting for every live member to use the active key"));
  EXPECT_EQ(daemon.requests().size(), 5u);  // where there was no room, it comes again
  FakeDaemon never(dir.File("n"));
  never.Answer("GET /v1/status", StatusWith(3, 2, 2));
  never.Answer("GET /v1/keys/status?ask=1", KeysThatAgree(false));
  EXPECT_EQ(
      RunSotto({"--target", dir.File("n"), "wait", "--key-agreed", "--timeout", "300ms"}).exit, 6);
}

TEST(Wait, KeyTroubleIsNoAgreement) {
  TempDir dir;
  FakeDaemon daemon(dir.File("s"));
  daemon.Answer("GET /v1/keys/status?ask=1", KeysThatAgree(true));
  std::string trouble = StatusWith(3, 2, 2);
  trouble.replace(trouble.find("CERT_ENDS_SOON"), 14, "KEY_TROUBLE");
  daemon.Answer("GET /v1/status", trouble);
  EXPECT_EQ(
      RunSotto({"--target", dir.File("s"), "wait", "--key-agreed", "--timeout", "300ms"}).exit, 6);
}

TEST(Wait, UntilTheNodeIsHealthyAndSaysElseWhatIsWrong) {
  TempDir dir;
  FakeDaemon daemon(dir.File("s"));
  const auto with_health = [](const std::string& health) {
    std::string text = StatusWith(3, 2, 2);
    const std::string before = "\"health\":\"warning\"";
    return text.replace(text.find(before), before.size(), "\"health\":\"" + health + "\"");
  };
  daemon.Answer("GET /v1/status", with_health("critical"));
  daemon.Answer("GET /v1/status", with_health("warning"));
  daemon.Answer("GET /v1/status", with_health("healthy"));
  const RunResult result = RunSotto({"--target", dir.File("s"), "wait", "--healthy"});
  EXPECT_EQ(result.exit, 0) << result.err;
  EXPECT_TRUE(Has(result.err, "waiting for this node to be HEALTHY")) << result.err;
  EXPECT_TRUE(Has(result.out, "health HEALTHY")) << result.out;
  FakeDaemon ill(dir.File("i"));
  ill.Answer("GET /v1/status", with_health("warning"));
  const RunResult late =
      RunSotto({"--target", dir.File("i"), "wait", "--healthy", "--timeout", "300ms"});
  EXPECT_EQ(late.exit, 6);
  EXPECT_TRUE(
      Has(late.err, "error WAIT_DEADLINE: timed out after 300ms waiting for a healthy node"));
  EXPECT_TRUE(Has(late.err, "warning CERT_ENDS_SOON: ")) << late.err;
}

// A rolling restart goes on to the next host when this one is back, not when it has begun.
TEST(Wait, AHealthyNodeThatHasMetNobodyIsNotThereYet) {
  TempDir dir;
  const auto healthy = [](const std::string& before, const std::string& after) {
    std::string text = StatusWith(1, 0, 0);
    text.replace(text.find("\"warning\""), 9, "\"healthy\"");
    return text.replace(text.find(before), before.size(), after);
  };
  FakeDaemon daemon(dir.File("s"));
  daemon.Answer("GET /v1/status", healthy("\"ready\":true", "\"ready\":false"));
  daemon.Answer("GET /v1/status", healthy("CERT_ENDS_SOON\",\"level\":\"yellow",
                                          "CONTACTS_UNREACHED\",\"level\":\"note"));
  daemon.Answer("GET /v1/status", healthy("\"alive\":1", "\"alive\":2"));
  const RunResult result = RunSotto({"--target", dir.File("s"), "wait", "--healthy"});
  EXPECT_EQ(result.exit, 0) << result.err;
  EXPECT_TRUE(Has(result.err, "waiting for this node to join another member")) << result.err;
  EXPECT_TRUE(Has(result.out, "2 members alive")) << result.out;
  EXPECT_EQ(daemon.requests().size(), 3u);
}

TEST(Output, QuietKeepsDataAndDropsTalk) {
  TempDir dir;
  FakeDaemon daemon(dir.File("s"));
  daemon.Answer("GET /v1/tags", kTagsJson);
  daemon.Answer("POST /v1/leave", Envelope("leave", R"({"heard":true})"));
  EXPECT_EQ(RunSotto({"--target", dir.File("s"), "-q", "tags"}).out, "role=gateway\nzone=fra1-a\n");
  const RunResult leave = RunSotto({"--target", dir.File("s"), "-q", "--yes", "leave"});
  EXPECT_EQ(leave.exit, 0);
  EXPECT_EQ(leave.out + leave.err, "");
}

TEST(Output, AnAnswerThatCannotBeWrittenIsAnError) {
  TempDir dir;
  FakeDaemon daemon(dir.File("s"));
  daemon.Answer("GET /v1/tags", kTagsJson);
  std::istringstream in;
  std::ofstream out("/dev/full");
  std::ostringstream err;
  cli::Streams streams;
  streams.in = &in;
  streams.out = &out;
  streams.err = &err;
  EXPECT_EQ(cli::RunCli({"--target", dir.File("s"), "tags"}, streams), 1);
  EXPECT_TRUE(Has(err.str(), "error OUTPUT_FAILED")) << err.str();
}

TEST(Advice, TheGeneralTextIsOmittedIfTheMessageHasItsOwn) {
  const TempDir dir;
  FakeDaemon daemon(dir.File("s"));
  daemon.Answer("GET /v1/status",
                R"({"code":"NOT_PERMITTED","detail":"choose another id","detail_has_fix":true})",
                403);
  const RunResult result = RunSotto({"--target", dir.File("s"), "status"});
  EXPECT_TRUE(Has(result.err, "NOT_PERMITTED: choose another id")) << result.err;
  EXPECT_FALSE(Has(result.err, "root")) << result.err;
}

}  // namespace
}  // namespace sotto::testing
