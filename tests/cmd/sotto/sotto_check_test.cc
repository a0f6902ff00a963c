// Compares the output of `sotto check`, which monitoring systems read, with golden/check*.txt.
// docs/internals/testing.md says how to update the golden files.
#include <gtest/gtest.h>
#include <unistd.h>

#include <algorithm>
#include <boost/json/parse.hpp>
#include <boost/json/serialize.hpp>
#include <cstdlib>
#include <fstream>
#include <functional>
#include <memory>
#include <sstream>
#include <string>
#include <vector>

#include "absl/strings/str_replace.h"
#include "crypto/pki/validity.h"
#include "tests/cmd/sotto/fake_daemon.h"
#include "tests/support/read_file.h"
#include "tests/support/temp_dir.h"

namespace sotto::testing {
namespace {

namespace json = boost::json;

using Change = std::function<void(json::object& data)>;

json::object Note(const char* level, const char* code, const std::string& text) {
  return {{"level", level}, {"code", code}, {"text", text}};
}

Change Notes(const json::array& notes) {
  return [notes](json::object& data) { data["notes"] = notes; };
}

// Returns the node's real warning for a certificate that expires soon.
std::string EndsSoonText() {
  const ValidityItem node{ValidityKind::kNode, "sotto://c/node/gw-1", "O=c", 0, 800 * 86'400, true};
  const auto findings = JudgeValidity({&node, 1}, "gw-1", 779 * 86'400);
  return findings.empty() ? "" : findings.front().text;
}

class Check : public ::testing::Test {
 protected:
  // Serves the status of a healthy five-node cluster, modified by `change`.
  void Serve(const Change& change, bool has_keys = true) {
    daemon_.reset();
    daemon_ = std::make_unique<FakeDaemon>(dir_.File("s"));
    json::value status = json::parse(kStatusJson);
    json::object& data = status.at("data").as_object();
    data["health"] = "healthy";
    data["notes"] = json::array();
    if (change) change(data);
    daemon_->Answer("GET /v1/status", json::serialize(status));
    if (has_keys) daemon_->Answer("GET /v1/keys", kKeysJson);
  }

  RunResult Ask(std::vector<std::string> args) {
    args.insert(args.begin(), {"--target", "unix:" + dir_.File("s")});
    return RunSotto(args);
  }

  // Records one case for the golden file: the flags, the output line and the exit code.
  void Tell(const std::string& title, const std::vector<std::string>& flags) {
    std::vector<std::string> args = {"check"};
    args.insert(args.end(), flags.begin(), flags.end());
    const RunResult result = Ask(args);
    EXPECT_EQ(result.err, "") << title;
    EXPECT_EQ(std::count(result.out.begin(), result.out.end(), '\n'), 1) << result.out;
    EXPECT_LT(result.out.size(), 1024u) << "NRPE would cut it";
    story_ << "# " << title << "\n$ sotto";
    for (const std::string& word : args) story_ << " " << word;
    story_ << "\n"
           << absl::StrReplaceAll(result.out, {{dir_.File("s"), "SOCKET"},
                                               {"pid " + std::to_string(getpid()), "pid PID"}})
           << "exit " << result.exit << "\n\n";
  }

  void ExpectStory(const std::string& name) {
    if (const char* update = std::getenv("SOTTO_UPDATE_GOLDEN")) {
      std::ofstream(std::string(update) + "/" + name) << story_.str();
      return;
    }
    EXPECT_EQ(story_.str(), ReadFile("tests/cmd/sotto/golden/" + name));
  }

  TempDir dir_;
  std::unique_ptr<FakeDaemon> daemon_;
  std::ostringstream story_;
};

TEST_F(Check, ReportsTheStatusInOneLine) {
  Serve(nullptr);
  Tell("all is well", {});
  Tell("within its limits", {"--members-min", "4", "--key-max-age", "40d", "--cert-within", "5d"});
  Tell("too few for a warning", {"--members-min", "6,3"});
  Tell("too few for more than that", {"--members-min", "9,6"});
  Tell("an old key", {"--key-max-age", "12h,2d"});
  Tell("a certificate that ends", {"--cert-within", "30d,22d"});

  json::object own = Note("yellow", "CERT_EXPIRES_SOON", EndsSoonText());
  own["members"].emplace_array().push_back("gw-1");
  Serve(Notes(json::array(1, own)));
  Tell("health looks 60 days ahead", {});
  Tell("a limit that is given replaces that", {"--cert-within", "14d,3d"});

  Serve([](json::object& data) {
    data["members"] = json::parse(R"({"alive":1,"suspect":1,"dead":3,"left":0,"forgotten":0})");
    data["notes"] = {Note("red", "ISOLATED", "nobody has been heard for two probe rounds"),
                     Note("yellow", "NOT_ANNOUNCED", "up for 12 s, and not announced yet"),
                     Note("note", "VIEWS_DIFFER", "1 of 2 members hold the same table")};
  });
  Tell("cut off", {"--members-min", "3"});

  Serve([](json::object& data) { data["certificate"] = nullptr; }, /*has_keys=*/false);
  Tell("what is not known is no fault", {});
  Tell("unless it is asked for", {"--key-max-age", "40d", "--members-min", "3"});

  const std::string hostile =
      "gw-9|alive=0;'\"\n| \x1b[31mdead=9\nSOTTO OK " + std::string(500, 'x');
  Serve(Notes({Note("yellow", "HANDLER_TROUBLE", hostile), Note("yellow", "B_B", hostile),
               Note("yellow", "C_C", hostile), Note("yellow", "D_D", hostile)}));
  Tell("text of others stays text", {});
  ExpectStory("check.txt");
}

TEST_F(Check, ReportsUsageAndConnectionErrors) {
  Tell("no daemon", {});
  Serve(nullptr);
  Tell("a limit that is none", {"--members-min", "many"});
  Tell("an empty one after the comma", {"--cert-within", "5d,"});
  Tell("in the wrong order", {"--members-min", "3,5"});
  Tell("a flag that is none", {"--member-min", "3"});
  Tell("a word too many", {"now"});
  Tell("a time that is none", {"--timeout", "soon"});
  daemon_.reset();
  daemon_ = std::make_unique<FakeDaemon>(dir_.File("s"));
  daemon_->AnswerStream("GET /v1/status", {}, /*stays_open=*/true);
  Tell("a daemon that hangs", {"--timeout", "300ms"});
  ExpectStory("check_unknown.txt");
}

TEST_F(Check, ABadFlagBeforeTheCommandReportsUnknown) {
  const RunResult before = RunSotto({"--tiemout", "5", "check"});
  EXPECT_EQ(before.exit, 3) << before.out;
  EXPECT_TRUE(before.out.starts_with("SOTTO UNKNOWN: USAGE: ")) << before.out;
  EXPECT_EQ(RunSotto({"--tiemout", "5", "config", "check"}).exit, 2);
  EXPECT_EQ(RunSotto({"members", "check"}).exit, 2);
}

TEST_F(Check, JsonOutputReportsTheSameState) {
  Serve(nullptr);
  const RunResult result = Ask({"check", "-o", "json", "--members-min", "6"});
  EXPECT_EQ(result.exit, 1);
  const json::value answer = json::parse(result.out);
  EXPECT_EQ(answer.at("schema"), "sotto.check/1");
  EXPECT_EQ(answer.at("data").at("state"), "WARNING");
  EXPECT_EQ(answer.at("data").at("values").at("alive"), 5);
  const RunResult wrong = Ask({"check", "-o", "json", "--members-min", "x"});
  EXPECT_EQ(wrong.exit, 3);
  EXPECT_EQ(json::parse(wrong.out).at("data").at("state"), "UNKNOWN");
}

TEST_F(Check, ACertificateLimitReplacesOnlyTheFindingAboutThisNode) {
  for (const bool is_own : {true, false}) {
    Serve([is_own](json::object& data) {
      json::object note = Note("yellow", "CERT_EXPIRES_SOON", "any wording");
      if (is_own) note["members"].emplace_array().push_back(data["node"]);
      data["notes"].emplace_array().push_back(note);
    });
    EXPECT_EQ(Ask({"check", "--cert-within", "1d"}).exit, is_own ? 0 : 1);
  }
}

}  // namespace
}  // namespace sotto::testing
