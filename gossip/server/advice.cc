#include "gossip/server/advice.h"

#include <unistd.h>

#include "absl/strings/str_cat.h"
#include "gossip/agent/findings/setup_advice.h"
#include "gossip/agent/settings.h"
#include "gossip/base/error_advice.h"
#include "gossip/server/config/address.h"
#include "gossip/server/config/service_user.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"

namespace sotto {

RealValues RealValuesOf(const Config& config, bool is_embedded) {
  RealValues real;
  *real.setup = ConfiguredSetup(config) | (is_embedded ? NodeSetup::kEmbedded : 0);
  Placeholders& values = real.placeholders;
  for (const std::string& text : config.gossip.bind) {
    const absl::StatusOr<ConfigAddress> address = ParseConfigAddress(text, kDefaultPort);
    if (!address.ok() || address->port == 0) continue;
    values.port = address->port;
    break;
  }
  values.socket = config.admin.socket;
  values.socket_dir = FolderOf(config.admin.socket);
  values.state_dir = config.node.state_dir;
  if (!config.log.file.empty()) values.log_dir = FolderOf(config.log.file);
  values.user = UserName(geteuid());
  return real;
}

std::string AdviceText(const absl::Status& error, const RealValues& values) {
  const std::string code = ErrorCode(error);
  std::string text = absl::StrCat("error", code.empty() ? "" : " ", code, ": ", error.message());
  const ErrorAdvice advice = AdviceFor(error, *values.setup, values.placeholders);
  if (!advice.why.empty()) absl::StrAppend(&text, "\n  why     ", advice.why);
  if (!advice.fix.empty()) absl::StrAppend(&text, "\n  do      ", advice.fix);
  return text;
}

absl::Status WithRealValues(const absl::Status& error, const RealValues& values) {
  if (!AttachedAdvice(error).fix.empty()) return error;
  return WithAdvice(error, {.fix = AdviceFor(error, *values.setup, values.placeholders).fix});
}

}  // namespace sotto
