#include "gossip/server/start_checks.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "absl/strings/cord.h"
#include "absl/strings/str_cat.h"
#include "gossip/agent/findings/network.h"
#include "gossip/base/error_details.h"
#include "gossip/base/status_macros.h"
#include "gossip/base/text.h"
#include "gossip/server/config/check_config.h"
#include "gossip/server/config/check_places.h"
#include "gossip/server/config/config.h"
#include "gossip/server/program/start_exit.h"
#include "sotto/endpoint_text.h"

namespace sotto {
namespace {

constexpr char kFindingsPayload[] = "sotto/findings";

}  // namespace

std::vector<ConfigFinding> CheckStart(const ConfigResult& loaded, bool check_only) {
  if (!loaded.ok()) return loaded.findings;
  CheckOptions options;
  options.open_store = check_only;
  options.is_start = !check_only;
  return CheckConfig(loaded, options);
}

std::string FindingsText(const std::vector<ConfigFinding>& findings) {
  std::string text;
  for (const ConfigFinding& finding : WorstFirst(findings)) {
    absl::StrAppend(&text, FindingLine(finding), " [", finding.code, "]\n");
    const bool is_error = finding.level == FindingLevel::kError;
    if (is_error && !finding.fix.empty()) absl::StrAppend(&text, "  do      ", finding.fix, "\n");
  }
  absl::StrAppend(&text, Plural(CountFindings(findings, FindingLevel::kError), "error"), ", ",
                  Plural(CountFindings(findings, FindingLevel::kWarning), "warning"), ".");
  const StartExit exit = ExitOfFindings(findings);
  if (exit != kStartReady) text += " Nothing was started.";
  if (exit == kStartTryAgain) text += " The problem may be temporary: try again later.";
  return text;
}

absl::Status StatusOfFindings(const std::vector<ConfigFinding>& findings) {
  const StartExit exit = ExitOfFindings(findings);
  if (exit == kStartReady) return absl::OkStatus();
  const absl::StatusCode kind = exit == kStartTryAgain ? absl::StatusCode::kUnavailable
                                                       : absl::StatusCode::kFailedPrecondition;
  absl::Status status =
      AdvisedError(kind, WorstFirst(findings).front().code, FindingsText(findings));
  status.SetPayload(kFindingsPayload, absl::Cord("1"));
  return status;
}

bool IsStatusOfFindings(const absl::Status& status) {
  return status.GetPayload(kFindingsPayload).has_value();
}

absl::StatusOr<std::shared_ptr<DaemonLog>> OpenServerLog(const Config& config,
                                                         const std::vector<ConfigFinding>& findings,
                                                         DaemonLog::Options options) {
  options.real_values = RealValuesOf(config);
  options.level = config.log.level;
  options.file = config.log.file;
  options.shape = ChooseShape(config.log.format, !options.file.empty());
  SOTTO_ASSIGN_OR_RETURN(std::shared_ptr<DaemonLog> log, DaemonLog::Open(std::move(options)));
  for (const ConfigFinding& finding : findings) {
    log->Write({finding.level == FindingLevel::kNote ? LogLevel::kInfo : LogLevel::kWarn,
                "config_note",
                {{"code", finding.code}, {"where", finding.where}, {"message", finding.message}}});
  }
  return log;
}

std::vector<HealthNote> CheckAdvertised(const Config& config, const NodeView& view) {
  std::vector<HealthNote> notes;
  const bool has_outside_contact = HasOutsideContact(config.gossip);
  const bool has_outside_listener =
      std::any_of(view.bound.begin(), view.bound.end(),
                  [](const Endpoint& endpoint) { return !IsLoopback(endpoint); });
  for (const Endpoint& endpoint : view.advertised) {
    if (IsWildcard(endpoint) || IsUnroutable(endpoint)) {
      notes.push_back(findings::kAdvertisesNoHost.Note(ToString(endpoint)));
    } else if (IsLoopback(endpoint) && (has_outside_contact || has_outside_listener)) {
      notes.push_back(findings::kAdvertisesLoopback.Note(ToString(endpoint)));
    }
  }
  return notes;
}

}  // namespace sotto
