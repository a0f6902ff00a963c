// Tests which settings a reload of sotto-web may change.
#include "cmd/web/web_server.h"

#include "gossip/server/config/http_bind.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_dir.h"

namespace sotto {
namespace {

// If the settings file is briefly missing or unreadable, its accounts must stay in force.
TEST(WebServer, AReloadWithoutUsersIsRefusedBehindAProxy) {
  const TempDir folder;
  WebSettings settings;
  settings.bind = *ParseHttpBind("127.0.0.1:1");
  settings.bind.port = 0;
  settings.behind_proxy = true;
  settings.cookie_secret = folder.File("secret");
  settings.tokens = {{"grafana", "sha256:…"}};
  const auto server = WebServer::Start(settings);
  SOTTO_ASSERT_OK(server);
  SOTTO_EXPECT_OK((*server)->Reload(settings));
  WebSettings defaults;
  defaults.bind = settings.bind;
  EXPECT_THAT((*server)->Reload(defaults), HasCode("WEB_OPEN_TO_ALL"));
}

}  // namespace
}  // namespace sotto
