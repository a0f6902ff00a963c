#include "gossip/server/advice.h"

#include <unistd.h>

#include "absl/strings/cord.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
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

const CodeInfo* PageToAdviseFrom(const absl::Status& error) {
  return error.ok() || HasOwnAdvice(error) ? nullptr : FindCode(ErrorCode(error));
}

}  // namespace

RealValues RealValuesOf(const Config& config, bool is_embedded) {
  RealValues real;
  *real.setup = ConfiguredSetup(config) | (is_embedded ? NodeSetup::kEmbedded : 0);
  auto& values = real.replacements;
  for (const std::string& text : config.gossip.bind) {
    const absl::StatusOr<ConfigAddress> address = ParseConfigAddress(text, kDefaultPort);
    if (!address.ok() || address->port == 0) continue;
    values.emplace_back(absl::StrCat(kDefaultPort), absl::StrCat(address->port));
    break;
  }
  values.emplace_back("/run/sotto/admin.sock", config.admin.socket);
  values.emplace_back("/run/sotto", FolderOf(config.admin.socket));
  values.emplace_back("/var/lib/sotto", config.node.state_dir);
  if (!config.log.file.empty()) {
    values.emplace_back("/var/log/sotto", FolderOf(config.log.file));
  }
  const std::string user = UserName(geteuid());
  for (const char* option : {"-o ", "sudo -u "}) {
    values.emplace_back(absl::StrCat(option, "sotto"), option + user);
  }
  for (const char* command : {"chown ", "chown -R "}) {
    values.emplace_back(absl::StrCat(command, "sotto:"), absl::StrCat(command, user, ":"));
  }
  return real;
}

std::string Advise(const CodeInfo& page, const RealValues& values) {
  const SetupAdvice* variant = FindSetupAdvice(page.code, *values.setup);
  return absl::StrReplaceAll(std::string(variant != nullptr ? variant->fix : page.fix),
                             values.replacements);
}

std::string AdviceText(const absl::Status& error, const RealValues& values) {
  const std::string code = ErrorCode(error);
  std::string text = absl::StrCat("error", code.empty() ? "" : " ", code, ": ", error.message());
  const CodeInfo* page = PageToAdviseFrom(error);
  if (page == nullptr) return text;
  const auto stored = error.GetPayload(kRealFixPayload);
  return absl::StrCat(text, "\n  why     ", std::string(page->why), "\n  do      ",
                      stored ? std::string(*stored) : Advise(*page, values));
}

absl::Status WithRealValues(absl::Status error, const RealValues& values) {
  const CodeInfo* page = PageToAdviseFrom(error);
  if (page == nullptr) return error;
  const std::string fix = Advise(*page, values);
  if (fix != page->fix) error.SetPayload(kRealFixPayload, absl::Cord(fix));
  return error;
}

}  // namespace sotto
