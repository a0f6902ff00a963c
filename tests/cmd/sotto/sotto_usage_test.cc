// The command line itself: what is wrong with it, and what its help says.
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <boost/json/parse.hpp>
#include <cstdlib>
#include <fstream>
#include <span>
#include <sstream>
#include <string>
#include <vector>

#include "cmd/sotto/cli.h"
#include "cmd/sotto/context.h"
#include "gossip/server/api/client/advice.h"
#include "sotto/event.h"
#include "tests/cmd/sotto/fake_daemon.h"
#include "tests/support/other_user.h"
#include "tests/support/temp_dir.h"

namespace sotto::testing {
namespace {

struct BadUsage {
  std::vector<std::string> args;
  std::string said;
};

void ExpectUsageErrors(std::span<const BadUsage> rows) {
  for (const BadUsage& row : rows) {
    const RunResult result = RunSotto(row.args);
    EXPECT_EQ(result.exit, 2) << row.said << "\n" << result.err;
    EXPECT_NE(result.err.find(row.said), std::string::npos) << row.said << "\n" << result.err;
    EXPECT_EQ(result.err.rfind("error ", 0), 0u) << result.err;
    EXPECT_LE(std::count(result.err.begin(), result.err.end(), '\n'), 8) << result.err;
    EXPECT_EQ(result.err.find('\x1b'), std::string::npos);
    EXPECT_EQ(result.out, "") << row.said;
  }
}

TEST(Usage, NamesTheWrongWordAndTheNearestRightOne) {
  const BadUsage rows[] = {
      {{"mebmers"}, "\"sotto\" has no command \"mebmers\"; did you mean \"members\"?"},
      {{"services", "register", "web", "80"}, "has no command \"register\""},
      {{"members", "shwo"}, "\"sotto members\" has no command \"shwo\"; did you mean \"show\"?"},
      {{"members", "-o", "jsonl", "--al"}, "has no option \"--al\"; did you mean \"--all\"?"},
      {{"status", "json", "--outptu"}, "takes no arguments; unexpected argument \"json\""},
      {{"status", "--outptu", "json"}, "\"--outptu\"; did you mean \"--output\"?"},
      {{"status", "-z"}, "has no option \"-z\""},
      {{"status", "-qz"}, "has no option \"-z\""},
      {{"status", "-o"}, "-o needs a value: table|wide|json|jsonl|tsv"},
      {{"status", "-o", "jsn"}, "did you mean \"json\"?"},
      {{"status", "--timeout", "soon"}, "expected a duration such as \"500ms\""},
      {{"status", "--timeout", "0"}, "expected a duration above 0 and at most 7d"},
      {{"status", "--color=blue"}, "expected auto, always or never"},
      {{"wait"}, "needs a condition"},
      {{"wait", "--members", "-1"}, "whole number from 0"},
      {{"wait", "--members", "99999999999999999999"}, "whole number from 0"},
      {{"forget"}, "\"sotto forget\" needs MEMBER"},
      {{"invite", "--ephemeral", "1m"}, "--ephemeral needs --group"},
      {{"invite", "--group", "web"}, "--group needs --valid"},
      {{"invite", "--allow", "none"}, "need --group"},
      {{"invite", "--group", "web", "--allow", "none"}, "or --no-token"},
      {{"invite", "--group", "web", "--no-token"}, "exactly one of --allow and --unlimited"},
      {{"invite", "--group", "web", "--valid", "1d", "--allow", ""}, "--allow"},
      {{"invite", "--group", "web", "--valid", "1d", "--allow", "web"}, "does not start with"},
      {{"invite", "--group", "web", "--valid", "1d", "--unlimited"}, "create no token"},
      {{"invite", "--no-group"}, "need a NAME"},
      {{"invite", "gw-2", "--no-group", "--host-group", "web"}, "only one of --host-group"},
      {{"invite", "--valid", "8d"}, "at most 7d"},
      {{"evict", "a", "b"}, "at most 1 argument; unexpected argument \"b\""},
      {{"join"}, "\"sotto join\" needs TOKEN|ADDR"},
      {{"keys"},
       "\"sotto keys\" needs a command: ls, status, rotate, prepare, activate, remove, verify, "
       "history, generate, import or export"},
      {{"keys", "generate"}, "needs --to FILE"},
      {{"keys", "generate", "--to", "x", "--bits", "100"}, "expected 128, 192 or 256"},
      {{"keys", "generate", "--to", "-"}, "needs --to FILE"},
      {{"members", "show", ""}, "is not a valid member name"},
      {{"members", "show", "a b"}, "is not a valid member name"},
      {{"forget", "a/b"}, "is not a valid member name"},
      {{"join", "a:b:c"}, "ADDRESS_INVALID"},
      {{"certs", "issue", "a", "a"}, "\"a\" is given twice"},
      {{"certs", "issue", "a b"}, "MEMBER_NAME_INVALID"},
      {{"config", "init", "--bind", "127.0.0.1:7950"}, "needs --cluster NAME"},
      {{"config", "init", "--cluster", "c"}, "needs --bind ADDR"},
      {{"keys", "import"}, "needs --from FILE"},
      {{"kek"}, "\"sotto kek\" needs a command: generate, ls, check or rekey"},
      {{"kek", "generate"}, "needs --to FILE"},
      {{"kek", "generate", "--to", "-"}, "needs --to FILE"},
      {{"kek", "rekey", "--backup", "a", "--rollback", "b"}, "cannot be used together"},
      {{"store"}, "\"sotto store\" needs a command: copy"},
      {{"store", "copy", "--from", "sqlite:/a"}, "needs --from URL and --to URL"},
      {{"store", "copy", "--from", "sqlite:/a", "--to", "sqlite:/b", "--cluster", "a b"},
       "CLUSTER_NAME_INVALID"},
      {{"certs", "ca", "create"}, "needs --cluster NAME"},
      {{"events", "--since", "yesterday"}, "--since expects a duration"},
      {{"tags", "set", "novalue"}, "expected a tag as KEY=VALUE"},
      {{"tags", "set", "a=1", "a=2"}, "\"a\" is given twice"},
      {{"--target", "localhost:7950", "status"}, "is not the path of a Unix socket"},
      {{"--target", "unix:/" + std::string(200, 'x'), "status"}, "SOCKET_PATH_TOO_LONG"},
      {{"sta\x1b[31mtus"}, "\\x1b[31m"},
      {{""}, "has no command \"\""},
      {{"-"}, "has no command \"-\""},
      {{"--", "--help"}, "has no command \"--help\""},
      {{"--="}, "has no option \"--\""},
      {{"---"}, "has no option"},
  };
  ExpectUsageErrors(rows);
}

TEST(Usage, SuggestsOneEquivalentForAGuess) {
  const std::pair<std::vector<std::string>, std::string> cases[] = {
      {{"info"}, "did you mean \"sotto status\"?"},
      {{"force-leave", "gw-2"}, "did you mean \"sotto forget\"?"},
      {{"kv", "put", "k", "v"}, "did you mean \"sotto state set\"?"},
      {{"drain"}, "did you mean \"sotto services drain\"?"},
      {{"keys", "list"}, "did you mean \"sotto keys ls\"?"},
      {{"keys", "-list"}, "did you mean \"sotto keys ls\"?"},
      {{"services", "deregister", "web"}, "did you mean \"sotto services rm\"?"},
      {{"members", "--json"}, "did you mean \"-o json\"?"},
      {{"vip", "ls", "--", "bad"}, "expected a unicast address"},
      {{"xyzzy"}, "has no command \"xyzzy\"\n"},
  };
  for (const auto& [args, text] : cases) {
    const auto result = RunSotto(args);
    EXPECT_EQ(result.exit, 2) << text;
    EXPECT_NE(result.err.find(text), std::string::npos) << result.err;
  }
}

TEST(Usage, OfTheKeysVerbs) {
  const BadUsage rows[] = {
      {{"keys", "rotat"}, "did you mean \"rotate\"?"},
      {{"keys", "activate"}, "needs GEN"},
      {{"keys", "activate", "new"},
       "GEN must be a generation number or a fingerprint, got \"new\""},
      {{"keys", "activate", "0"}, "GEN must be a generation number"},
      {{"keys", "activate", "13x"}, "GEN must be a generation number"},
      {{"keys", "activate", "99999999999999999999"}, "GEN must be a generation number"},
      {{"keys", "activate", "13", "14"}, "at most 1 argument; unexpected argument \"14\""},
      {{"keys", "activate", "13", "--skip", "a b"}, "is not a valid member name"},
      {{"keys", "activate", "13", "--skip"}, "--skip needs a value: MEMBER"},
      {{"keys", "activate", "13", "--retire-after", "soon"}, "--retire-after: expected a duration"},
      {{"keys", "remove"}, "needs GEN"},
      {{"keys", "remove", "--", "-1"}, "GEN must be a generation number"},
      {{"keys", "remove", "12", "--yes-lock-out", "a/b"}, "is not a valid member name"},
      {{"keys", "rotate", "13"}, "takes no arguments; unexpected argument \"13\""},
      {{"keys", "rotate", "--skip", ""}, "is not a valid member name"},
      {{"keys", "rotate", "--retire-after", "99999d"}, "--retire-after: expected at most 3650d"},
      {{"keys", "rotate", "--now", "--retire-after", "1h"},
       "--now cannot be combined with --retire-after"},
      {{"keys", "rotate", "--timeout", "0"}, "expected a duration above 0"},
      {{"keys", "history", "--limit", "0"}, "whole number from 1"},
      {{"keys", "status", "--wiat"}, "did you mean \"--wait\"?"},
  };
  ExpectUsageErrors(rows);
}

TEST(Usage, SurvivesEveryMixOfOddWords) {
  const std::vector<std::string> words = {"members", "show",      "-o",  "json", "--",   "-",
                                          "",        "--timeout", "=",   "-w=",  "\xff", "--help=x",
                                          "keys",    "status",    "-oo", "%s",   "help"};
  // Nothing listens there, so that whatever parses ends at once.
  TempDir dir;
  for (const std::string& a : words) {
    for (const std::string& b : words) {
      for (const std::string& c : {std::string("members"), std::string("-o")}) {
        const RunResult result =
            RunSotto({"--target", dir.File("none.sock"), "--timeout", "100ms", a, b, c});
        EXPECT_TRUE(result.exit == 0 || result.exit == 2 || result.exit == 4 || result.exit == 1)
            << a << "|" << b << "|" << c << ": " << result.exit << result.err;
      }
    }
  }
}

TEST(Help, StartsWithUsageAndGroupsTheCommands) {
  for (const std::vector<std::string>& args :
       {std::vector<std::string>{}, {"--help"}, {"-h"}, {"help"}}) {
    const RunResult result = RunSotto(args);
    EXPECT_EQ(result.exit, 0);
    EXPECT_EQ(result.err, "");
    EXPECT_LE(std::count(result.out.begin(), result.out.end(), '\n'), 80) << result.out;
    EXPECT_TRUE(result.out.starts_with("Usage: sotto COMMAND [options]\n")) << result.out;
    size_t at = 0;
    for (const char* part :
         {"\nCommands:\n  Add and remove nodes\n    init ", "\n  Troubleshoot\n    doctor ",
          "\nOptions:\n", "\nExamples:\n", "sotto init"}) {
      at = result.out.find(part, at);
      ASSERT_NE(at, std::string::npos) << part << result.out;
    }
  }
}

// The paths of all commands below `app`, such as {"keys", "import"}.
void CollectCommands(const CLI::App& app, const std::vector<std::string>& path,
                     std::vector<std::vector<std::string>>* all) {
  for (const CLI::App* command : app.get_subcommands([](const CLI::App*) { return true; })) {
    std::vector<std::string> below = path;
    below.push_back(command->get_name());
    all->push_back(below);
    CollectCommands(*command, below, all);
  }
}

// Whether a line under "Examples:" runs `command`, such as "keys import".
bool HasExampleOf(const std::string& help, const std::string& command) {
  const size_t at = help.find("\nExamples:\n");
  if (at == std::string::npos) return false;
  std::istringstream lines(help.substr(at + 1));
  for (std::string line; std::getline(lines, line) && !line.empty();) {
    if (!line.starts_with("  #") && line.find(" " + command) != std::string::npos) return true;
  }
  return false;
}

TEST(Help, EveryCommandHasItsOwnWithAnExample) {
  std::stringstream unused;
  cli::Context context({.in = &unused, .out = &unused, .err = &unused});
  CLI::App root;
  cli::BuildTree(root, context);
  std::vector<std::vector<std::string>> commands;
  CollectCommands(root, {}, &commands);
  EXPECT_GT(commands.size(), 60u);
  for (std::vector<std::string> args : commands) {
    std::string command;
    for (const std::string& word : args) command += (command.empty() ? "" : " ") + word;
    args.emplace_back("--help");
    const RunResult result = RunSotto(args);
    EXPECT_EQ(result.exit, 0) << command;
    EXPECT_TRUE(result.out.starts_with("Usage: sotto " + command + " ")) << result.out;
    EXPECT_TRUE(HasExampleOf(result.out, command)) << result.out;
    EXPECT_LE(std::count(result.out.begin(), result.out.end(), '\n'), 40) << result.out;
    std::istringstream lines(result.out);
    for (std::string line; std::getline(lines, line);) EXPECT_LE(line.size(), 120u) << line;
  }
}

TEST(Help, ShowsAliasesAndOnlyTheCommandsOwnDetails) {
  EXPECT_NE(RunSotto({"watch", "--help"}).out.find("--end-with-daemon, --exit-with-daemon\n"),
            std::string::npos);
  EXPECT_NE(RunSotto({"kek", "--help"}).out.find("Without a KEK"), std::string::npos);
  EXPECT_EQ(RunSotto({"kek", "generate", "--help"}).out.find("Without a KEK"), std::string::npos);
}

TEST(Advice, NamesOnlyCommandsThatApplyToTheHost) {
  using api::DaemonSetup;
  const std::string service = "/run/sotto/admin.sock", own = "/run/user/7/sotto/admin.sock";
  EXPECT_EQ(api::SetupOf(service, {own, true, true}), DaemonSetup::kService);
  EXPECT_EQ(api::SetupOf(own, {own, true, true}), DaemonSetup::kService);
  EXPECT_EQ(api::SetupOf(service, {own, true, false}), DaemonSetup::kManual);
  EXPECT_EQ(api::SetupOf("/srv/a/admin.sock", {own, true, true}), DaemonSetup::kManual);
  EXPECT_EQ(api::SetupOf(own, {own, false, true}), DaemonSetup::kNone);
  EXPECT_NE(api::StartAdvice(DaemonSetup::kNone).find("sotto init"), std::string::npos);
  for (const auto advice : {api::StartAdvice, api::TimeoutAdvice, api::LeaveAdvice}) {
    EXPECT_NE(advice(DaemonSetup::kService).find("ctl "), std::string::npos);
    EXPECT_EQ(advice(DaemonSetup::kManual).find("ctl "), std::string::npos);
    EXPECT_EQ(advice(DaemonSetup::kNone).find("ctl "), std::string::npos);
  }
  TempDir dir;
  const RunResult result = RunSotto({"--target", dir.File("none"), "status"});
  EXPECT_NE(result.err.find("sottod --config FILE"), std::string::npos) << result.err;
}

TEST(Usage, ProgramsReadFailuresAsJson) {
  TempDir dir;
  const std::vector<std::string> rows[] = {
      {"mebmers", "-o", "json"},
      {"-ojson", "members", "--al"},
      {"wait", "--output=json", "--members", "-1"},
      {"-o", "json", "wait"},
      {"-o", "json", "keys"},
      {"-o", "json", "status"},
      {"-o", "json", "members", "-w"},
      {"-o", "json", "events", "-f"},
      {"-o", "json", "watch"},
      {"-o", "json", "top"},
      {"-o", "json", "query", "load"},
      {"-o", "json", "ping", "gw-2"},
      {"-o", "json", "keys", "rotate"},
      {"-o", "json", "config", "show", "nothing"},
      {"-o", "json", "explain", "NO_SUCH_CODE"},
      {"-o", "json", "certs", "show", "none.crt"},
  };
  for (std::vector<std::string> args : rows) {
    args.insert(args.begin(), {"--target", dir.File("none")});
    const RunResult result = RunSotto(args);
    ASSERT_NE(result.exit, 0) << result.out;
    boost::system::error_code bad;
    const boost::json::value answer = boost::json::parse(result.out, bad);
    ASSERT_TRUE(!bad && answer.is_object()) << args.back() << ": " << result.out << result.err;
    const boost::json::object& error = answer.get_object();
    EXPECT_EQ(error.at("schema"), "sotto.error/1");
    EXPECT_EQ(error.at("exit"), result.exit);
    const std::string code(error.at("code").as_string());
    EXPECT_NE(result.err.find(" " + code + ": "), std::string::npos) << result.err;
    EXPECT_FALSE(error.at("message").as_string().empty());
    EXPECT_TRUE(error.contains("why") && error.at("do").is_string()) << result.out;
  }
}

// Permission that is missing is no daemon that is missing.
TEST(Permission, IsWhatIsSaidToBeMissing) {
  if (geteuid() != 0) GTEST_SKIP() << "needs root, to take permission from another user";
  TempDir dir;
  ASSERT_EQ(chmod(dir.path().c_str(), 0755), 0);
  std::ofstream(dir.File("sottod.toml")) << "[admin]\nsocket = \"run/s\"\n";
  ASSERT_EQ(chmod(dir.File("sottod.toml").c_str(), 0600), 0);
  const auto run = [](const std::vector<std::string>& args) {
    return AsOtherUser([&] {
      const RunResult result = RunSotto(args);
      return std::to_string(result.exit) + " " + result.err;
    });
  };
  const std::string closed = run({"--config", dir.File("sottod.toml"), "members"});
  EXPECT_NE(closed.find("permission denied for the configuration file " + dir.File("sottod.toml")),
            std::string::npos)
      << closed;
  EXPECT_NE(closed.find("do      Run the command with sudo"), std::string::npos) << closed;
  EXPECT_EQ(closed.find("not running"), std::string::npos) << closed;
  // A file in a closed directory is not reported as missing.
  ASSERT_EQ(mkdir(dir.File("etc").c_str(), 0700), 0);
  std::ofstream(dir.File("etc/sottod.toml")) << "\n";
  const std::string checked = AsOtherUser([&] {
    return RunSotto({"--config", dir.File("etc/sottod.toml"), "config", "check"}).out;
  });
  EXPECT_NE(checked.find("permission denied"), std::string::npos) << checked;
  EXPECT_EQ(checked.find("config init"), std::string::npos) << checked;
  const std::string listed = run({"--config", dir.File("etc/sottod.toml"), "kek", "ls"});
  EXPECT_NE(listed.find("permission denied"), std::string::npos) << listed;
  // The folder of the service's socket is closed, so that nobody can say whether it is there.
  ASSERT_EQ(mkdir(dir.File("run").c_str(), 0700), 0);
  FakeDaemon daemon(dir.File("run/s"));
  EXPECT_EQ(AsOtherUser([&] { return cli::SocketToAsk(dir.File("none"), dir.File("run/s")); }),
            dir.File("run/s"));
  EXPECT_EQ(cli::SocketToAsk(dir.File("none"), dir.File("run/t")), dir.File("none"));
  const std::string refused = run({"--target", dir.File("run/s"), "members"});
  EXPECT_NE(refused.find("DAEMON_FORBIDDEN"), std::string::npos) << refused;
  EXPECT_NE(refused.find("admin.group"), std::string::npos) << refused;
}

TEST(Flags, ComeFromTheEnvironmentAndTheCommandLineWins) {
  TempDir dir;
  FakeDaemon daemon(dir.File("s"));
  daemon.Answer("GET /v1/tags", kTagsJson);
  setenv("SOTTO_TARGET", dir.File("s").c_str(), 1);
  setenv("SOTTO_OUTPUT", "tsv", 1);
  EXPECT_EQ(RunSotto({"tags"}).out, "role\tgateway\nzone\tfra1-a\n");
  EXPECT_EQ(RunSotto({"tags", "-o", "table"}).out, "role=gateway\nzone=fra1-a\n");
  setenv("SOTTO_OUTPUT", "tvs", 1);
  const RunResult bad = RunSotto({"tags"});
  EXPECT_EQ(bad.exit, 2);
  EXPECT_NE(bad.err.find("did you mean \"tsv\"?"), std::string::npos) << bad.err;
  unsetenv("SOTTO_OUTPUT");
  unsetenv("SOTTO_TARGET");
}

TEST(Explain, KnowsItsCodesAndTheNearest) {
  const RunResult page = RunSotto({"explain", "daemon_unreachable"});
  EXPECT_EQ(page.exit, 0) << page.err;
  EXPECT_EQ(page.out.rfind("DAEMON_UNREACHABLE\n  what  ", 0), 0u) << page.out;
  EXPECT_NE(page.out.find("\n  do    Otherwise: "), std::string::npos) << page.out;
  EXPECT_LT(page.out.find("\n  do    For a replica: "), page.out.find("Otherwise: ")) << page.out;
  const RunResult near = RunSotto({"explain", "KEY_BAD_LENGHT"});
  EXPECT_EQ(near.exit, 1);
  EXPECT_NE(near.err.find("did you mean \"KEY_BAD_LENGTH\"?"), std::string::npos) << near.err;
  EXPECT_NE(near.err.find("sotto explain KEY_BAD_LENGTH"), std::string::npos) << near.err;
  EXPECT_NE(RunSotto({"explain"}).out.find("\nKEY_BAD_LENGTH "), std::string::npos);
  EXPECT_NE(RunSotto({"explain", "events"}).out.find("\nsuspected "), std::string::npos);
}

TEST(Explain, LeadsFromALeakToEachResponse) {
  const RunResult page = RunSotto({"explain", "LEAK"});
  EXPECT_EQ(page.exit, 0) << page.err;
  EXPECT_EQ(page.out.rfind("leak\n  what  ", 0), 0u) << page.out;
  const std::string json = RunSotto({"explain", "leak", "-o", "json"}).out;
  for (const char* command :
       {"sotto keys rotate --now", "sotto evict NAME", "sotto store take-over --compromised"}) {
    EXPECT_NE(json.find(command), std::string::npos) << json;
  }
}

TEST(Explain, KnowsEveryWordOfEvents) {
  const std::string words = "\n" + RunSotto({"explain", "events"}).out;
  int count = 0;
  for (; ToString(static_cast<EventKind>(count)) != "unknown"; ++count) {
    const std::string word(ToString(static_cast<EventKind>(count)));
    EXPECT_NE(words.find("\n" + word + " "), std::string::npos) << word;
  }
  for (const std::string word :
       {"lock_acquired", "lock_released", "lock_expired", "service_passing", "service_failing",
        "service_draining", "service_removed", "cluster_changed"}) {
    EXPECT_NE(words.find("\n" + word + " "), std::string::npos) << word;
    ++count;
  }
  EXPECT_EQ(std::count(words.begin(), words.end(), '\n'),
            count + 4);  // user_event, query, and no word too many
}

TEST(OptionVariables, OnlyListedOptionsReadOne) {
  const auto error_with = [](const char* name, const char* value, const char* command) {
    const TempDir dir;
    std::vector<std::string> args = {"--target", dir.File("none"), command};
    if (args.back() == "render") args.insert(args.end(), {"--template", dir.File("none")});
    setenv(name, value, 1);
    const RunResult result = RunSotto(args);
    unsetenv(name);
    return result.err;
  };
  EXPECT_NE(error_with("SOTTO_TTL", "x", "lock").find("--ttl"), std::string::npos);
  EXPECT_EQ(error_with("SOTTO_EVERY", "x", "lock").find("--every"), std::string::npos);
  EXPECT_NE(error_with("SOTTO_WAIT", "1s:2h", "render").find("--wait"), std::string::npos);
  EXPECT_EQ(error_with("SOTTO_WAIT", "2h", "render").find("--wait"), std::string::npos);
}

TEST(Version, SaysItsOwnWithoutADaemon) {
  TempDir dir;
  const RunResult alone = RunSotto({"--target", dir.File("none"), "version"});
  EXPECT_EQ(alone.exit, 0) << alone.err;
  EXPECT_EQ(alone.out.rfind("sotto 0.", 0), 0u);
  EXPECT_EQ(RunSotto({"--version", "--target", dir.File("none")}).out, alone.out);
  FakeDaemon daemon(dir.File("s"));
  daemon.Answer("GET /v1/version",
                R"({"schema":"sotto.version/1","observer":"a","as_of":"x","complete":true,
                    "data":{"version":"9.9.9","api":1,"frame_version":1}})");
  setenv("SOTTO_TARGET", dir.File("s").c_str(), 1);
  EXPECT_EQ(RunSotto({"--version"}).out, alone.out);
  unsetenv("SOTTO_TARGET");
  EXPECT_NE(RunSotto({"--target", dir.File("s"), "version"}).out.find("sottod 9.9.9\n"),
            std::string::npos);
  FakeDaemon stamped(dir.File("t"));
  stamped.Answer("GET /v1/version",
                 R"({"schema":"sotto.version/1","observer":"a","as_of":"x","complete":true,
                     "data":{"version":"9.9.9","api":1,"frame_version":1,"commit":"1f0c5a2"}})");
  EXPECT_NE(RunSotto({"--target", dir.File("t"), "version"}).out.find("sottod 9.9.9+1f0c5a2\n"),
            std::string::npos);
}

}  // namespace
}  // namespace sotto::testing
