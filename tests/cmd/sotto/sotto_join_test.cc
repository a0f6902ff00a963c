// Tests how `sotto join` distinguishes contacts from a token.
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "tests/cmd/sotto/fake_daemon.h"
#include "tests/support/temp_dir.h"

namespace sotto::testing {
namespace {

class Join : public ::testing::Test {
 protected:
  Join() : daemon_(dir_.File("s")) {
    daemon_.Answer(
        "POST /v1/join",
        R"({"schema":"sotto.join/1","observer":"gw-1","as_of":"2026-11-21T14:02:11.120Z",)"
        R"("complete":true,"data":{"answered":1}})");
  }
  RunResult Ask(std::vector<std::string> words) {
    words.insert(words.begin(), {"--target", "unix:" + dir_.File("s"), "join"});
    return RunSotto(words);
  }

  TempDir dir_;
  FakeDaemon daemon_;
};

// Neither the total length of the names nor their prefix matters.
TEST_F(Join, HostNamesAreNotParsedAsAToken) {
  const std::string name = "database-server-of-the-west-00";
  for (const std::vector<std::string>& hosts :
       {std::vector<std::string>{name + "1", name + "2", name + "3"}, {"sotto1-a:7950"}}) {
    EXPECT_NE(Ask(hosts).out.find("answered"), std::string::npos);
    EXPECT_NE(daemon_.requests().back().body.find(hosts.front()), std::string::npos);
  }
}

// A token is secret, so it must not be sent to the daemon for a DNS lookup.
TEST_F(Join, ADamagedTokenIsNotTreatedAsAHostName) {
  const std::string bare(70, 'a');
  EXPECT_NE(Ask({bare}).err.find("TOKEN_INVALID"), std::string::npos);
  EXPECT_NE(Ask({"sotto1-" + bare, "b"}).err.find("TOKEN_INCOMPLETE"), std::string::npos);
  EXPECT_TRUE(daemon_.requests().empty());
}

}  // namespace
}  // namespace sotto::testing
