// Tests how `sotto join` distinguishes contacts from a token.
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "gossip/agent/enroll/token.h"
#include "sotto/endpoint_text.h"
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

TEST_F(Join, AnOptionsSecondValueIsRefusedInsteadOfIgnored) {
  InviteToken invite;
  invite.addresses = {*ParseEndpoint("127.0.0.1:1")};
  const std::string token = ToString(invite);
  const auto is_refused = [this](std::vector<std::string> words) {
    // The invalid name ends the command before it contacts the issuer.
    words.insert(words.end(), {"--dir", dir_.File("node"), "--name", "a b"});
    return Ask(words).err.find("Repeat --tag") != std::string::npos;
  };
  EXPECT_TRUE(is_refused({token, "--tag", "a=b", "c=d"}));
  EXPECT_TRUE(is_refused({"--bind", "127.0.0.1:2", "127.0.0.1:3", token}));
  EXPECT_TRUE(is_refused({token, "--advertise", "127.0.0.1:2", "127.0.0.1:3"}));
  EXPECT_FALSE(is_refused({"--tag", "a=b", token.substr(0, 40), token.substr(40)}));
  EXPECT_FALSE(is_refused({"token:", token}));
}

}  // namespace
}  // namespace sotto::testing
