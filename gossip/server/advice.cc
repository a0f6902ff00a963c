#include "gossip/server/advice.h"

#include <unistd.h>

#include "absl/strings/cord.h"
#include "absl/strings/str_cat.h"
#include "gossip/agent/findings/setup_advice.h"
#include "gossip/agent/settings.h"
#include "gossip/base/error_details.h"
#include "gossip/server/config/address.h"
#include "gossip/server/config/service_user.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"

namespace sotto {
namespace {

constexpr char kRealFixPayload[] = "sotto/fix";

CodeAdvice GeneralAdvice(const absl::Status& error, const RealValues& values) {
  if (HasOwnAdvice(error)) return {};
  return FindAdvice(ErrorCode(error), *values.setup, values.placeholders);
}

}  // namespace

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
  const CodeAdvice advice = GeneralAdvice(error, values);
  if (advice.fix.empty()) return text;
  const auto stored = error.GetPayload(kRealFixPayload);
  return absl::StrCat(text, "\n  why     ", advice.why, "\n  do      ",
                      stored ? std::string(*stored) : advice.fix);
}

absl::Status WithRealValues(absl::Status error, const RealValues& values) {
  const std::string fix = GeneralAdvice(error, values).fix;
  if (!fix.empty()) error.SetPayload(kRealFixPayload, absl::Cord(fix));
  return error;
}

}  // namespace sotto
