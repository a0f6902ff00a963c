// Tests that the man pages cover every command, flag and setting, and escape troff syntax.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <sstream>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "cmd/manual/man_page.h"
#include "cmd/manual/pages.h"
#include "gossip/server/config/reference.h"
#include "tests/cmd/sotto/fake_daemon.h"
#include "tests/support/read_file.h"

namespace sotto {
namespace {

using ::testing::EndsWith;
using ::testing::HasSubstr;

TEST(ManPage, EscapesTroffSyntax) {
  ManPage page("x", 1, "y");
  page.Paragraph(".TH is no request\n.nor this");
  EXPECT_THAT(page.text(), EndsWith(".PP\n\\&.TH is no request\n\\&.nor this\n"));
  page.Paragraph("'nor this, a\\fBb");
  EXPECT_THAT(page.text(), EndsWith(".PP\n\\(aqnor this, a\\efBb\n"));
  page.Paragraph("say `sotto status -q`");
  EXPECT_THAT(page.text(), EndsWith("say \\fBsotto status \\-q\\fP\n"));
  page.Lines("say `this`");
  EXPECT_THAT(page.text(), EndsWith(".nf\nsay \\(gathis\\(ga\n.fi\n"));
  page.Section("a \"b\"");
  EXPECT_THAT(page.text(), EndsWith(".SH \"a \\(dqb\\(dq\"\n"));
}

TEST(Manual, DocumentsEverySetting) {
  const std::string page = SettingsPage();
  for (const SettingPage& setting : SettingPages()) {
    const std::string leaf = setting.key.substr(setting.key.rfind('.') + 1);
    EXPECT_THAT(page, HasSubstr(absl::StrCat(".B \"", leaf, "\"\n")));
  }
  EXPECT_THAT(page, HasSubstr(".SH \"[sync.tls]\"\n"));
}

// The completion script is an independent list of the commands, each with its full path.
TEST(Manual, DocumentsEveryCommand) {
  const std::string page = ToolPage();
  std::istringstream script(testing::RunSotto({"completion", "fish"}).out);
  int verbs = 0;
  const std::string start = "complete -c sotto -n '__sotto_at \"";
  for (std::string line; std::getline(script, line);) {
    const size_t verb = line.find("\"' -a ");
    if (!line.starts_with(start) || verb == std::string::npos || line[verb + 6] == '\'') continue;
    const std::string name = line.substr(verb + 6, line.find(' ', verb + 6) - verb - 6);
    const std::string path =
        absl::StrCat(line.substr(start.size(), verb - start.size()), " ", name);
    EXPECT_THAT(page, HasSubstr(absl::StrReplaceAll(".SS \"" + path, {{"-", "\\-"}})));
    ++verbs;
  }
  EXPECT_GT(verbs, 50);
}

TEST(Manual, ListsTheSameExitCodesAsTheDocs) {
  const std::string docs = ReadFile("docs/scripting.md");
  const std::string page = ToolPage();
  std::istringstream exits(page.substr(page.find(".SH \"EXIT STATUS\"")));
  int codes = 0;
  for (std::string line; std::getline(exits, line) && line != ".SH \"SEE ALSO\"";) {
    if (!line.starts_with(".B \"")) continue;
    std::string meaning;
    std::getline(exits, meaning);
    EXPECT_THAT(docs, HasSubstr("| " + line.substr(4, line.size() - 5) + " | " + meaning + " |"));
    ++codes;
  }
  EXPECT_EQ(codes, 10);
}

TEST(Manual, DocumentsTheDaemonsFlagsAndSignals) {
  const std::string page = DaemonPage();
  for (const char* word :
       {"\\-\\-accept\\-rollback", "SIGHUP: reload", "75: temporary", "\\-\\-set"}) {
    EXPECT_THAT(page, HasSubstr(word));
  }
}

}  // namespace
}  // namespace sotto
