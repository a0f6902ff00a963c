#include "tests/support/side_by_side.h"

#include <gtest/gtest.h>
#include <signal.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <iterator>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "cmd/demo/process.h"
#include "gossip/base/check.h"
#include "tests/support/read_file.h"
#include "tests/support/temp_dir.h"
#include "tests/support/wait.h"

namespace sotto {

namespace {

using Clock = std::chrono::steady_clock;

// Names a directory with one file for each case that is still in its set-up.
constexpr char kMark[] = "CASE_SIDE_BY_SIDE";
// A case whose set-up failed never removes its file.
constexpr std::chrono::seconds kSetUpLimit(60);

std::string NameOf(const testing::TestInfo& info) {
  return absl::StrCat(info.test_suite_name(), ".", info.name());
}

std::vector<std::string> CasesToRun() {
  std::vector<std::string> names;
  const testing::UnitTest& program = *testing::UnitTest::GetInstance();
  for (int i = 0; i < program.total_test_suite_count(); i++) {
    const testing::TestSuite& suite = *program.GetTestSuite(i);
    for (int j = 0; j < suite.total_test_count(); j++) {
      if (suite.GetTestInfo(j)->should_run()) names.push_back(NameOf(*suite.GetTestInfo(j)));
    }
  }
  return names;
}

void AwaitSetUpOfAll(const std::filesystem::path& starting, const std::string& name) {
  std::filesystem::remove(starting / name);
  Eventually([&] { return std::filesystem::is_empty(starting); }, kSetUpLimit);
}

// All cases of this program that the filter lets through, each in its process.
class Cases {
 public:
  Cases() : started_(Clock::now()) {
    char self[4096];
    const ssize_t size = readlink("/proc/self/exe", self, sizeof(self));
    SOTTO_CHECK(size > 0);
    const std::vector<std::string> names = CasesToRun();
    const std::filesystem::path starting = folder_.File("starting");
    std::filesystem::create_directory(starting);
    for (const std::string& name : names) std::ofstream(starting / name).flush();
    for (const std::string& name : names) {
      ChildProcess::Options options;
      // The file by which the tool learns of an early end is the first process's own.
      // With the shard variables, only the first shard's process would run its one case.
      options.argv = {"/usr/bin/env",
                      "-u",
                      "TEST_PREMATURE_EXIT_FILE",
                      "-u",
                      "GTEST_TOTAL_SHARDS",
                      "-u",
                      "GTEST_SHARD_INDEX",
                      std::string(self, static_cast<size_t>(size)),
                      absl::StrCat("--gtest_filter=", name),
                      "--gtest_color=no",
                      absl::StrCat("--gtest_output=xml:", folder_.File(name + ".xml"))};
      options.env = {{kMark, starting.string()}};
      options.output = folder_.File(name);
      auto process = ChildProcess::Start(options);
      SOTTO_CHECK(process.ok());
      processes_[name] = std::move(*process);
    }
  }

  Clock::time_point started() const { return started_; }
  ChildProcess& Of(const std::string& name) { return *processes_.at(name); }
  std::string OutputOf(const std::string& name) const { return ReadFile(folder_.File(name)); }

 private:
  TempDir folder_;
  FolderGuard guard_{folder_.path()};
  const Clock::time_point started_;
  std::map<std::string, std::unique_ptr<ChildProcess>> processes_;
};

}  // namespace

bool IsProcessOfCase() { return std::getenv(kMark) != nullptr; }

void RunSideBySide(std::chrono::milliseconds limit, const std::function<void()>& story) {
  const std::string name = NameOf(*testing::UnitTest::GetInstance()->current_test_info());
  if (const char* starting = std::getenv(kMark)) {
    AwaitSetUpOfAll(starting, name);
    return story();
  }
  static Cases cases;
  const auto left = cases.started() + limit - Clock::now();
  const std::optional<int> code = cases.Of(name).Wait(std::max(
      std::chrono::duration_cast<std::chrono::milliseconds>(left), std::chrono::milliseconds(0)));
  if (!code.has_value()) cases.Of(name).Signal(SIGKILL);
  // The notes of a case that passed are worth reading, too: what was said, and how long it took.
  if (code == 0) {
    std::cout << cases.OutputOf(name);
  } else {
    ADD_FAILURE() << (code.has_value() ? absl::StrCat("exit ", *code) : "not done in time") << "\n"
                  << cases.OutputOf(name);
  }
}

}  // namespace sotto
