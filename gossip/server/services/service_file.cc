#include "gossip/server/services/service_file.h"

#include <boost/json/value.hpp>
#include <ctime>
#include <fstream>
#include <optional>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "gossip/server/api/codec.h"
#include "gossip/server/api/json_text.h"
#include "gossip/server/services/service_json.h"
#include "store/files/state_directory.h"

namespace sotto {
namespace {

constexpr std::string_view kWrapperStart =
    R"(config serving - 0 {"name":"sotto-wrapped","port":1,"line":)";

constexpr char kOperatorDrainsStart[] =
    R"(config serving - 0 {"name":"sotto-drains","port":1,"ids":")";
constexpr char kOperatorDrainsEnd[] = R"("})";

constexpr char kHostDrainedMark[] = " drained";

// Releases up to 0.9.0 wrapped some lines. Returns any other line unchanged.
std::string UnwrapServiceLine(const std::string& line) {
  if (!line.starts_with(kWrapperStart)) return line;
  const auto json = api::ParseJson(line.substr(line.find('{')));
  const boost::json::string* inner = json ? json->at("line").if_string() : nullptr;
  return inner == nullptr ? "" : std::string(*inner);
}

std::optional<LocalService> ParseServiceLine(const std::string& line, bool has_health) {
  const std::vector<std::string> words = absl::StrSplit(line, absl::MaxSplits(' ', 4));
  int32_t ttl_left_ms = 0;
  if (words.size() != 5 || !absl::SimpleAtoi(words[3], &ttl_left_ms)) return std::nullopt;
  const std::optional<boost::json::value> json = api::ParseJson(words[4]);
  if (!json || !json->is_object()) return std::nullopt;
  LocalService service{.config = ServiceConfigOf(api::FromJson<api::AddServiceRequest>(*json)),
                       .draining = words[1] == "draining"};
  if (!CheckServiceConfig(service.config).ok()) return std::nullopt;
  const boost::json::value* owner = json->get_object().if_contains("owner");
  if (owner != nullptr && owner->is_int64()) service.owner = owner->get_int64();
  if (words[0] != "api") service.config.origin = words[0];
  const bool has_no_check = !service.IsFromConfig() && !service.config.check;
  if (has_no_check) {
    service.failure = ServiceReason::kNone;
  } else if (has_health) {
    service.failure = words[2] == "ok"
                          ? ServiceReason::kNone
                          : ParseServiceReason(words[2]).value_or(ServiceReason::kError);
    service.is_restored = true;
    service.ttl_left = Duration::Millis(ttl_left_ms);
  }
  return service;
}

}  // namespace

ServiceFile::ServiceFile(const std::string& state_dir, HostBoot boot)
    : boot_(std::move(boot)), file_(state_dir, StateFile::kServices) {}

StoredServices ServiceFile::Load(const LogSink& log) {
  StoredServices services;
  const auto parse = [&](const std::string& body) {
    const std::vector<std::string> lines = absl::StrSplit(body, '\n', absl::SkipEmpty());
    LocalServices parsed;
    std::vector<std::string> drains;
    for (size_t i = 1; i < lines.size(); ++i) {
      if (absl::string_view ids = lines[i]; absl::ConsumePrefix(&ids, kOperatorDrainsStart)) {
        drains = absl::StrSplit(absl::StripSuffix(ids, kOperatorDrainsEnd), ' ');
        continue;
      }
      const auto service =
          ParseServiceLine(UnwrapServiceLine(lines[i]), IsRecentRestart(lines.front()));
      if (!service) return false;
      parsed[service->config.id] = *service;
    }
    services = {std::move(parsed), !lines.empty() && lines.front().ends_with(kHostDrainedMark),
                std::move(drains)};
    return true;
  };
  file_.Load(parse, log);
  return services;
}

absl::Status ServiceFile::Save(const StoredServices& services, bool with_health) {
  if (services.instances.empty() && !services.is_host_drained && services.operator_drains.empty()) {
    return file_.Save("");
  }
  std::string body =
      with_health ? absl::StrCat("restart ", boot_.id, " ", boot_.uptime_s()) : "running";
  absl::StrAppend(&body, services.is_host_drained ? kHostDrainedMark : "", "\n");
  if (!services.operator_drains.empty()) {
    absl::StrAppend(&body, kOperatorDrainsStart, absl::StrJoin(services.operator_drains, " "),
                    kOperatorDrainsEnd, "\n");
  }
  for (const auto& [id, service] : services.instances) {
    ServiceConfig stored = service.config;
    if (service.IsFromConfig()) stored.check.reset();
    const std::string health(service.failure == ServiceReason::kNone ? "ok"
                                                                     : ToString(service.failure));
    boost::json::value definition = api::ToJson(AddRequestOf(stored));
    if (service.owner) definition.get_object()["owner"] = *service.owner;
    const std::string line = absl::StrCat(
        service.IsFromConfig() ? "config " : "api ", service.draining ? "draining " : "serving ",
        with_health ? absl::StrCat(health, " ", service.ttl_left.millis()) : "- 0", " ",
        api::JsonLine(definition));
    absl::StrAppend(&body, line, "\n");
  }
  return file_.Save(body);
}

bool ServiceFile::IsRecentRestart(const std::string& first_line) const {
  const std::string prefix = absl::StrCat("restart ", boot_.id, " ");
  int64_t exit_s = 0;
  if (boot_.id.empty() || !first_line.starts_with(prefix) ||
      !absl::SimpleAtoi(absl::StripSuffix(first_line.substr(prefix.size()), kHostDrainedMark),
                        &exit_s)) {
    return false;
  }
  const int64_t now_s = boot_.uptime_s();
  return exit_s <= now_s && exit_s >= now_s - kRestartGapMaxS;
}

HostBoot ReadHostBoot() {
  HostBoot boot{.uptime_s = [] {
    timespec now{};
    clock_gettime(CLOCK_BOOTTIME, &now);
    return int64_t{now.tv_sec};
  }};
  std::ifstream("/proc/sys/kernel/random/boot_id") >> boot.id;
  return boot;
}

}  // namespace sotto
