#include "gossip/server/config/services/service_findings.h"

#include <map>
#include <string>

#include "absl/strings/str_cat.h"
#include "gossip/server/config/handlers.h"
#include "gossip/server/config/own_address.h"
#include "gossip/server/config/services/ip_network.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"
#include "sotto/state_update.h"

namespace sotto {
namespace {

ConfigFinding FindingAbout(const ServiceConfig& service, FindingLevel level,
                           const absl::Status& status) {
  const std::string code = ErrorCode(status);
  return {level, code, service.origin, absl::StrCat("service ", service.id, ": ", status.message()),
          "sotto explain " + code};
}

}  // namespace

std::vector<ConfigFinding> CheckServiceList(const std::vector<ServiceConfig>& services) {
  std::vector<ConfigFinding> findings;
  std::map<std::string, std::string> origins;
  StateEntries document;
  for (const ServiceConfig& service : services) {
    if (const auto [first, is_new] = origins.emplace(service.id, service.origin); !is_new) {
      findings.push_back({FindingLevel::kError, codes::kConfigContradiction, service.origin,
                          absl::StrCat("service: the id \"", service.id, "\" is already used at ",
                                       first->second, "; give each instance its own id"),
                          absl::StrCat("id = \"", service.name, "-", service.port, "\"")});
      continue;
    }
    absl::StatusOr<StateEntries> next = ApplyStateUpdate(document, {.offer = {RecordOf(service)}});
    if (!next.ok()) {
      findings.push_back(FindingAbout(service, FindingLevel::kError, next.status()));
      break;
    }
    document = *std::move(next);
  }
  return findings;
}

std::vector<ConfigFinding> CheckServicesOnHost(const std::vector<ServiceConfig>& services,
                                               std::optional<uid_t> also_owner) {
  std::vector<ConfigFinding> findings;
  for (const ServiceConfig& service : services) {
    if (const std::optional<Endpoint> own = ParseIp(service.address); own && IsLoopback(*own)) {
      findings.push_back({FindingLevel::kWarning, codes::kAddressLoopback, service.origin,
                          absl::StrCat("service ", service.id, ": other hosts cannot use the ",
                                       "loopback address ", service.address),
                          "Remove `address`, and let the backend listen on the node's address."});
    }
    if (service.RunsCommand()) {
      const absl::Status status = CheckProgram(service.check->run.front(), also_owner);
      if (!status.ok()) {
        findings.push_back(FindingAbout(service, FindingLevel::kError, status));
      } else if (const auto script = CheckScriptStart(service.check->run.front()); !script.ok()) {
        findings.push_back(FindingAbout(service, FindingLevel::kWarning, script));
      }
    }
  }
  return findings;
}

std::optional<Endpoint> ConfiguredCheckAddress(const ServiceConfig& service) {
  if (!service.check || !service.check->Connects()) return std::nullopt;
  const std::string& text =
      service.check->address.empty() ? service.address : service.check->address;
  return text.empty() ? std::nullopt : ParseIp(text);
}

absl::Status CheckIsThisHost(const Endpoint& ip) {
  if (IsLoopback(ip)) return absl::OkStatus();
  const HostView host = LookAtThisHost();
  if (FindLocal(host, ip) != nullptr) return absl::OkStatus();
  const std::string text = ToString(ip);
  return CodedError(absl::StatusCode::kInvalidArgument, codes::kCheckNotLocal,
                    absl::StrCat(text.substr(0, text.rfind(':')),
                                 " is not an address of this host, so the node does not check it"));
}

absl::Status CheckApiMayProbe(const Endpoint& ip, const std::vector<std::string>& networks) {
  for (const std::string& text : networks) {
    const std::optional<IpNetwork> network = IpNetwork::Parse(text);
    if (network && network->Contains(ip)) return absl::OkStatus();
  }
  return CheckIsThisHost(ip);
}

}  // namespace sotto
