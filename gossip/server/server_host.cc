#include "gossip/server/server_host.h"

#include <sys/resource.h>

#include <filesystem>
#include <optional>
#include <system_error>
#include <utility>

#include "gossip/agent/certs/tls_files.h"
#include "gossip/agent/findings/daemon.h"
#include "gossip/base/error_details.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/advice.h"
#include "gossip/server/config/own_address.h"
#include "gossip/server/config/replica_settings.h"
#include "gossip/server/log/sink_mark.h"
#include "gossip/server/start_checks.h"
#include "sotto/coded_error.h"
#include "store/files/typed_path.h"

namespace sotto {
namespace {

absl::StatusOr<ConfigSources> SourcesOf(const ServerOptions& options) {
  ConfigSources sources{options.config_file, SottoEnvironment(), {}};
  sources.name_suffix = NewNameSuffix();
  for (const std::string& text : options.overrides) {
    SOTTO_RETURN_IF_ERROR(WithContext(ParseOverride(text, &sources), "overrides"));
  }
  // Paths become absolute, because the program may change its directory later.
  std::error_code error;
  sources.working_directory = std::filesystem::current_path(error).string();
  if (IsReplicaWithoutFile(sources) || LooksLikeSecret(sources.path)) return sources;
  const std::filesystem::path path = std::filesystem::absolute(options.config_file, error);
  if (options.config_file.empty() || error) {
    return AdvisedError(absl::StatusCode::kInvalidArgument, codes::kOptionsInvalid,
                        "config_file: set it to the file that `sotto init` or `sotto join` wrote. "
                        "Identical replicas set SOTTO_SYNC__TLS__CA_KEY or SOTTO_NODE__REPLICA "
                        "instead: docs/replicas.md");
  }
  sources.path = path.string();
  return sources;
}

HealthNote UnservedNote(const char* setting) {
  return findings::kSocketUnusable.WithCode(codes::kConfigContradiction)
      .Note(setting, "only sottod serves this protocol; remove the setting");
}

}  // namespace

size_t ProcessHooks::DescriptorBudget() const {
  rlimit limit{};
  return getrlimit(RLIMIT_NOFILE, &limit) == 0 ? limit.rlim_cur / 2 : 0;
}

absl::StatusOr<ServerHost> LoadEmbeddedHost(const ServerOptions& options) {
  ServerHost host;
  SOTTO_ASSIGN_OR_RETURN(host.sources, SourcesOf(options));
  host.loaded = LoadNodeConfig(host.sources);
  const Config& config = host.loaded.config;
  if (host.loaded.ok()) {
    SOTTO_RETURN_IF_ERROR(
        WithRealValues(PrepareIdentity(config), RealValuesOf(config, /*is_embedded=*/true)));
  }
  const std::vector<ConfigFinding> findings = CheckStart(host.loaded, /*check_only=*/false);
  SOTTO_RETURN_IF_ERROR(StatusOfFindings(findings));
  DaemonLog::Options log;
  // For StderrLog(), the log writes by itself, as in sottod, so that log.format and log.file apply.
  std::optional<LogSink> own_sink = SinkMark::CopyIfUnmarked(options.log);
  log.may_use_stderr = !own_sink.has_value();
  if (own_sink.has_value()) log.sink = *std::move(own_sink);
  SOTTO_ASSIGN_OR_RETURN(host.log, OpenServerLog(config, findings, std::move(log)));
  if (!config.dns.bind.empty()) host.start_notes.push_back(UnservedNote("dns.bind"));
  if (!config.consul.bind.empty()) host.start_notes.push_back(UnservedNote("consul.bind"));
  return host;
}

}  // namespace sotto
