// The web UI's accounts in a build without libxcrypt.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <fstream>
#include <string>

#include "cmd/web/accounts.h"
#include "cmd/web/web_settings.h"

namespace sotto {
namespace {

using ::testing::HasSubstr;

constexpr char kFlag[] = "--@sotto//tools/deps:crypt=";

std::string AnyPasswordHash() { return "$2b$04$" + std::string(53, 'a'); }

absl::Status LoadAccount(const std::string& section, const std::string& hash) {
  const std::string path = ::testing::TempDir() + "/web.toml";
  std::ofstream(path) << "[" << section << "]\nalice = \"" << hash << "\"\n";
  return LoadWebSettings(path, {}).status();
}

TEST(NoCrypt, HashingAPasswordNamesTheFlag) {
  EXPECT_THAT(HashPassword("secret").status().ToString(), HasSubstr(kFlag));
}

TEST(NoCrypt, NoPasswordMatches) { EXPECT_FALSE(CheckLogin("secret", AnyPasswordHash(), 4)); }

TEST(NoCrypt, AConfigurationWithUsersNamesTheFlag) {
  EXPECT_THAT(LoadAccount("users", AnyPasswordHash()).ToString(), HasSubstr(kFlag));
}

TEST(NoCrypt, TokensWork) {
  EXPECT_EQ(LoadAccount("tokens", HashToken("token")), absl::OkStatus());
  EXPECT_TRUE(CheckToken("token", HashToken("token")));
}

}  // namespace
}  // namespace sotto
