// Tests the programs on a host without the PostgreSQL and MySQL client libraries.
#include <sys/stat.h>

#include <fstream>
#include <iterator>
#include <regex>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "cmd/demo/process.h"
#include "tests/support/daemon_cluster.h"
#include "tests/support/find_program.h"

namespace sotto {
namespace {

class DatabaseClient : public DaemonTest {
 protected:
  // The exit code and the output of a process.
  struct Ended {
    int exit = -1;
    std::string output;
  };

  // `env` holds pairs of name and value.
  Ended Run(const std::vector<std::string>& argv,
            const std::vector<std::pair<std::string, std::string>>& env = {}) {
    ChildProcess::Options options;
    options.argv = argv;
    options.env = env;
    options.output = folder_.File(absl::StrCat("output-", ++runs_));
    const auto process = ChildProcess::Start(options);
    EXPECT_TRUE(process.ok()) << process.status();
    if (!process.ok()) return {};
    const auto exit = (*process)->Wait(Seconds(20));
    std::ifstream file(options.output);
    return {exit.value_or(-1), std::string(std::istreambuf_iterator<char>(file), {})};
  }

  static std::string TestSotto() {
    return std::regex_replace(TestSottod(), std::regex("/sottod/sottod$"), "/sotto/sotto");
  }

 private:
  int runs_ = 0;
};

TEST_F(DatabaseClient, NoProgramLinksAClientLibrary) {
  for (const std::string& program : {TestSottod(), TestSotto()}) {
    const Ended listed = Run({FindProgram("ldd"), program});
    EXPECT_EQ(listed.exit, 0) << listed.output;
    EXPECT_NE(listed.output.find("libsqlite3.so"), std::string::npos) << listed.output;
    for (const char* client : {"libpq", "libmariadb", "libldap", "libkrb5"}) {
      EXPECT_EQ(listed.output.find(client), std::string::npos) << program << "\n" << listed.output;
    }
  }
}

// The dynamic linker stops at the first file with a matching name, so empty files hide a library.
TEST_F(DatabaseClient, ConfigCheckAndStartupNameTheMissingPackage) {
  LabOptions options;
  options.relay = false;
  MakeLab(options);
  const std::string broken = folder_.File("lib");
  ASSERT_EQ(mkdir(broken.c_str(), 0755), 0);
  for (const char* name : {"/libpq.so.5", "/libmariadb.so.3"}) std::ofstream(broken + name) << "";

  struct Row {
    std::string url, package;
  };
  for (const Row& row :
       {Row{absl::StrCat("postgres://sotto@/app?host=", folder_.path()), "libpq5"},
        Row{absl::StrCat("mysql://sotto@/app?socket=", folder_.File("no.sock")), "libmariadb3"}}) {
    LabNodeSpec spec;
    spec.store_url = row.url;
    const auto node = lab_->AddNode(spec);
    ASSERT_TRUE(node.ok()) << node.status();
    const std::string config = lab_->File(*node, "sottod.toml");
    const std::string advice = "apt install " + row.package;

    const Ended checked =
        Run({TestSotto(), "--config", config, "config", "check"}, {{"LD_LIBRARY_PATH", broken}});
    EXPECT_EQ(checked.exit, 78) << checked.output;
    EXPECT_NE(checked.output.find("DB_CLIENT_MISSING"), std::string::npos) << checked.output;
    EXPECT_NE(checked.output.find(advice), std::string::npos) << checked.output;

    // On exit code 78 systemd does not restart the daemon, because only an operator can fix this.
    const Ended started = Run({TestSottod(), "--config", config}, {{"LD_LIBRARY_PATH", broken}});
    EXPECT_EQ(started.exit, 78) << started.output;
    EXPECT_NE(started.output.find("DB_CLIENT_MISSING"), std::string::npos) << started.output;
    EXPECT_NE(started.output.find(advice), std::string::npos) << started.output;

    // With the library available, the only problem is the missing server.
    const Ended away = Run({TestSotto(), "--config", config, "config", "check"});
    EXPECT_EQ(away.output.find("DB_CLIENT_MISSING"), std::string::npos) << away.output;
    EXPECT_NE(away.output.find("DB_REFUSED"), std::string::npos) << away.output;
  }
}

}  // namespace
}  // namespace sotto
