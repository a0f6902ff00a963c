#include "cmd/sottod/services/service_file.h"

#include <fstream>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "cmd/api/codec.h"
#include "cmd/api/json_text.h"
#include "cmd/sottod/services/service_json.h"

namespace sotto {
namespace {

std::optional<LocalService> ParseServiceLine(const std::string& line, bool is_same_boot) {
  const std::vector<std::string> words = absl::StrSplit(line, absl::MaxSplits(' ', 3));
  if (words.size() != 4) return std::nullopt;
  const std::optional<boost::json::value> json = api::ParseJson(words[3]);
  if (!json) return std::nullopt;
  LocalService service{.config = ServiceConfigOf(api::FromJson<api::AddServiceRequest>(*json)),
                       .draining = words[1] == "draining"};
  if (!CheckServiceConfig(service.config).ok()) return std::nullopt;
  if (words[0] != "api") service.config.origin = words[0];
  const bool has_no_check = !service.IsFromConfig() && !service.config.check;
  if (has_no_check || (is_same_boot && words[2] == "ok")) {
    service.failure = ServiceReason::kNone;
  } else if (is_same_boot) {
    service.failure = ParseServiceReason(words[2]).value_or(ServiceReason::kError);
  }
  return service;
}

}  // namespace

ServiceFile::ServiceFile(const std::string& state_dir, std::string host_boot_id)
    : boot_line_("boot " + std::move(host_boot_id)),
      file_(state_dir + "/services", "sotto-services 1",
            "its drain flags and the services that were added through the API") {}

LocalServices ServiceFile::Load(const LogSink& log) {
  LocalServices services;
  const auto parse = [&](const std::string& body) {
    const std::vector<std::string> lines = absl::StrSplit(body, '\n', absl::SkipEmpty());
    LocalServices parsed;
    for (size_t i = 1; i < lines.size(); ++i) {
      const auto service = ParseServiceLine(lines[i], lines.front() == boot_line_);
      if (!service) return false;
      parsed[service->config.id] = *service;
    }
    services = std::move(parsed);
    return true;
  };
  file_.Load(parse, log);
  return services;
}

absl::Status ServiceFile::Save(const LocalServices& services) {
  std::string body = services.empty() ? "" : boot_line_ + "\n";
  for (const auto& [id, service] : services) {
    ServiceConfig stored = service.config;
    if (service.IsFromConfig()) stored.check.reset();
    const bool passes = service.failure == ServiceReason::kNone;
    absl::StrAppend(&body, service.IsFromConfig() ? "config " : "api ",
                    service.draining ? "draining " : "serving ",
                    passes ? "ok" : std::string(ToString(service.failure)), " ",
                    api::JsonLine(api::ToJson(AddRequestOf(stored))), "\n");
  }
  return file_.Save(body);
}

std::string ReadHostBootId() {
  std::string id;
  std::ifstream("/proc/sys/kernel/random/boot_id") >> id;
  return id;
}

}  // namespace sotto
