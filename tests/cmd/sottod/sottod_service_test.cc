// The systemd unit: systemd understands every line of it, and the manual quotes it correctly.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/wait.h>

#include <cstdlib>
#include <fstream>
#include <regex>
#include <string>

#include "tests/support/read_file.h"
#include "tests/support/temp_dir.h"

namespace sotto {
namespace {

using ::testing::HasSubstr;

const char kUnit[] = "cmd/sottod/sottod.service";

TEST(SottodService, SystemdHasNothingToSayAgainstIt) {
  // The program is not installed where the tests run.
  std::string unit = ReadFile(kUnit);
  for (const std::string program : {"/usr/bin/sottod", "/usr/bin/sotto"}) {
    const size_t at = unit.find(program);
    ASSERT_NE(at, std::string::npos);
    unit.replace(at, program.size(), "/bin/true");
  }
  const TempDir folder;
  std::ofstream(folder.File("sottod.service")) << unit;
  const std::string command = "systemd-analyze verify --man=no " + folder.File("sottod.service") +
                              " > " + folder.File("out") + " 2>&1";
  const int status = std::system(command.c_str());
  ASSERT_TRUE(WIFEXITED(status));
  EXPECT_EQ(WEXITSTATUS(status), 0);
  EXPECT_EQ(ReadFile(folder.File("out")), "");
}

TEST(SottodService, HasEverySettingThatTheManualQuotes) {
  const std::string page = ReadFile("docs/systemd.md");
  const size_t start = page.find("| Setting in the unit |");
  ASSERT_NE(start, std::string::npos);
  const std::string table = page.substr(start, page.find("\n\n", start) - start);
  const std::regex setting("`(\\w+=[^`]*)`");
  int settings = 0;
  for (std::sregex_iterator it(table.begin(), table.end(), setting), end; it != end; ++it) {
    EXPECT_THAT(ReadFile(kUnit), HasSubstr("\n" + it->str(1) + "\n"));
    ++settings;
  }
  EXPECT_GE(settings, 10);
}

}  // namespace
}  // namespace sotto
