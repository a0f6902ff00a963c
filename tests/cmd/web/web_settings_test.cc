// Tests how sotto-web reads web.toml and its environment variables.
#include "cmd/web/web_settings.h"

#include <fstream>
#include <map>
#include <string>

#include "sotto/endpoint_text.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_dir.h"

namespace sotto {
namespace {

constexpr char kUser[] =
    "[users]\nalice = \"$2b$05$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW\"\n";

class WebSettingsTest : public ::testing::Test {
 protected:
  absl::StatusOr<WebSettings> Load(const std::string& text,
                                   const std::map<std::string, std::string>& env = {}) {
    std::ofstream(folder_.File("web.toml")) << text;
    return LoadWebSettings(folder_.File("web.toml"), env);
  }
  TempDir folder_;
};

TEST_F(WebSettingsTest, BindsToLoopbackByDefault) {
  const auto settings = Load("");
  SOTTO_ASSERT_OK(settings);
  EXPECT_EQ(ToString(settings->bind), "127.0.0.1:7980");
  EXPECT_FALSE(settings->has_accounts());
  EXPECT_FALSE(settings->open);
}

TEST_F(WebSettingsTest, ANonLoopbackAddressRequiresALogin) {
  const std::string beyond = "[web]\nbind = \"10.0.3.11:7980\"\n";
  EXPECT_THAT(Load(beyond), HasCode("WEB_OPEN_TO_ALL"));
  const auto settings = Load(beyond + "plain_http = true\n" + kUser);
  SOTTO_ASSERT_OK(settings);
  EXPECT_TRUE(settings->has_accounts());
}

TEST_F(WebSettingsTest, AProxyRequiresALogin) {
  EXPECT_THAT(Load("[web]\nbehind_proxy = true\n"), HasCode("WEB_OPEN_TO_ALL"));
}

TEST_F(WebSettingsTest, OpenAppliesOnlyToLoopback) {
  EXPECT_TRUE(Load("[web]\nopen = true\n").value().open);
  EXPECT_TRUE(Load("", {{"SOTTO_WEB_OPEN", "true"}}).value().open);
  EXPECT_THAT(Load("[web]\nopen = \"yes\"\n"), HasCode("WEB_CONFIG_INVALID"));
  EXPECT_THAT(Load("[web]\nopen = true\nbind = \"10.0.3.11:7980\"\n"), HasCode("WEB_OPEN_TO_ALL"));
  EXPECT_THAT(Load("[web]\nopen = true\nbehind_proxy = true\n"), HasCode("WEB_OPEN_TO_ALL"));
}

TEST_F(WebSettingsTest, EnvironmentVariablesOverrideTheFile) {
  const auto settings = Load(std::string("[web]\nsession = \"1h\"\nbehind_proxy = false\n") + kUser,
                             {{"SOTTO_WEB_SESSION", "30m"}, {"SOTTO_WEB_BEHIND_PROXY", "true"}});
  SOTTO_ASSERT_OK(settings);
  EXPECT_EQ(settings->session, std::chrono::minutes(30));
  EXPECT_TRUE(settings->behind_proxy);
}

TEST_F(WebSettingsTest, AnInvalidSettingIsReportedWithTheFileName) {
  for (const char* const text :
       {"[web]\nbnid = \"127.0.0.1:7980\"\n", "[web]\nbind = 7980\n", "[web]\nsession = \"soon\"\n",
        "[web]\ncertificate = \"/a.crt\"\n", "[users]\nalice = \"correct horse\"\n",
        "[tokens]\ngrafana = \"abc\"\n", "[wbe]\nbind = \"a\"\n", "bind = \"a\"\n", "[web\n"}) {
    const auto settings = Load(text);
    EXPECT_THAT(settings, HasCode("WEB_CONFIG_INVALID")) << text;
    EXPECT_NE(settings.status().message().find("web.toml"), absl::string_view::npos) << text;
  }
}

TEST_F(WebSettingsTest, AnExplicitlyNamedFileMustExist) {
  EXPECT_THAT(LoadWebSettings(folder_.File("other.toml"), {}), HasCode("WEB_CONFIG_INVALID"));
}

}  // namespace
}  // namespace sotto
