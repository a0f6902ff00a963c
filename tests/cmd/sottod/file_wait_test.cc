// Which defects make sottod wait for its TLS files, and how that wait ends without them.
#include "cmd/sottod/file_wait.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <filesystem>
#include <fstream>
#include <string>

#include "gossip/server/program/start_exit.h"
#include "tests/support/read_file.h"
#include "tests/support/temp_dir.h"
#include "tests/support/test_pki.h"

namespace sotto {
namespace {

class FileWaitTest : public testing::Test {
 protected:
  static constexpr char kWithMembers[] = "sync.tls.members = 'dns:{name}.corp.example'\n";

  FileWaitTest() {
    const PemPair pair = pki_.Issue("gw-1");
    Write("ca.crt", pki_.ca_pem());
    Write("tls.crt", pair.certificate_pem);
    Write("tls.key", pair.key_pem);
  }

  void Write(const std::string& name, const std::string& text) {
    std::ofstream(dir_.File(name)) << text;
    chmod(dir_.File(name).c_str(), 0600);
  }

  // Expects the exit code 78, and returns whether a wait came before it.
  bool Waits(const std::string& more = kWithMembers) {
    Write("log", "");
    const ConfigResult loaded = LoadConfigText(
        "node.cluster = 'edge'\nnode.name = 'gw-1'\nnode.state_dir = 'state'\nlog.file = 'log'\n"
        "gossip.bind = '127.0.0.1:0'\nstore.url = 'sqlite:s.db'\nsync.tls.ca = 'ca.crt'\n"
        "sync.tls.cert = 'tls.crt'\nsync.tls.key = 'tls.key'\n" +
            more,
        dir_.File("sottod.toml"));
    EXPECT_TRUE(loaded.ok()) << loaded.status();
    const auto findings = CheckStartAndAwaitFiles(loaded, std::chrono::seconds(0));
    EXPECT_EQ(ExitOfFindings(findings.value()), kStartBadConfig);
    return ReadFile(dir_.File("log")).find("tls_files_awaited") != std::string::npos;
  }

  TempDir dir_;
  TestPki pki_{"edge"};
};

TEST_F(FileWaitTest, WaitsForMissingEmptyOrMismatchedFiles) {
  EXPECT_TRUE(Waits(std::string(kWithMembers) + "sync.tls.crl = 'missing'"));
  Write("tls.key", pki_.Issue("gw-1").key_pem);
  EXPECT_TRUE(Waits());
  Write("tls.key", "");
  EXPECT_TRUE(Waits());
}

TEST_F(FileWaitTest, FailsAtOnceIfWaitingCannotHelp) {
  Write("tls.crt", "damaged");
  EXPECT_FALSE(Waits());
  std::filesystem::remove(dir_.File("tls.crt"));
  EXPECT_FALSE(Waits(/*more=*/""));
  EXPECT_FALSE(Waits(std::string(kWithMembers) + "encryption.kek = 'file:/missing/kek'"));
}

}  // namespace
}  // namespace sotto
