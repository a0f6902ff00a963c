#include "gossip/server/services/probe.h"

#include <chrono>
#include <memory>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "gossip/base/duration.h"
#include "gossip/server/config/handlers.h"
#include "gossip/server/config/services/service_findings.h"
#include "gossip/server/services/check_address.h"
#include "gossip/server/services/check_tls.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

using std::chrono::milliseconds;

constexpr size_t kDetailBytesMax = 200;
constexpr milliseconds kKillGrace{100};

CheckResult RunCommand(const ServiceConfig& service, const ServiceCheck& check,
                       const StopSignal& stop) {
  // The file is checked before each run, because it may have been replaced since the start.
  const absl::StatusOr<std::string> program = ResolveProgram(check.run.front());
  if (!program.ok()) return {ServiceReason::kError, std::string(program.status().message())};
  const ProgramResult result =
      RunProgram({.program = *program,
                  .argv = check.run,
                  .environment = {{"PATH", std::string(kProgramSearchPath)},
                                  {"SOTTO_CHECK_SERVICE", service.name},
                                  {"SOTTO_CHECK_ID", service.id},
                                  {"SOTTO_CHECK_SERVICE_PORT", absl::StrCat(service.port)}},
                  .timeout = milliseconds(check.Timeout().millis()),
                  .grace = kKillGrace,
                  .output_bytes_max = kDetailBytesMax,
                  .truncates_output = true},
                 stop);
  if (result.status.ok()) return {ServiceReason::kNone, "exit code 0"};
  const std::string code = ErrorCode(result.status);
  if (code == codes::kHandlerTimeout) {
    return {ServiceReason::kTimeout,
            absl::StrCat(check.run.front(), ": killed after ", ToText(check.Timeout()))};
  }
  std::string errors(absl::StripAsciiWhitespace(result.error_text));
  if (errors.size() > kDetailBytesMax) errors.erase(0, errors.size() - kDetailBytesMax);
  const std::string output(absl::StripAsciiWhitespace(result.output));
  errors = absl::StrCat(output, output.empty() || errors.empty() ? "" : "; ", errors);
  return {code == codes::kHandlerFailed ? ServiceReason::kExitStatus : ServiceReason::kError,
          std::string(result.status.message()), errors};
}

}  // namespace

CheckResult RunProbe(const ServiceConfig& service, const Endpoint& own_address,
                     const StopSignal& stop, const std::vector<std::string>& allowed_networks) {
  const ServiceCheck check = service.check.value_or(ServiceCheck());
  if (service.RunsCommand()) return RunCommand(service, check, stop);
  const Endpoint target = CheckedEndpoint(service, own_address);
  // An address can move to another host at any time. Only the file may allow a remote one.
  if (service.origin.empty() || !ConfiguredCheckAddress(service)) {
    const absl::Status local = CheckApiMayProbe(target, allowed_networks);
    if (!local.ok()) return {ServiceReason::kError, std::string(local.message())};
  }
  SocketCheck socket_check{target, check.Timeout(), check.http, check.headers, check.statuses};
  if (check.tls) {
    socket_check.start_tls = [&](int fd) { return std::make_unique<CheckTls>(fd, check, target); };
  }
  return RunSocketCheck(socket_check, stop.fd());
}

}  // namespace sotto
