#include "gossip/server/admin/prometheus_targets.h"

#include <boost/json.hpp>
#include <string>
#include <utility>

#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/admin/admin_routes.h"
#include "gossip/server/api/request_parser.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"

namespace sotto {
namespace {

// Returns "" for all services.
absl::StatusOr<std::string> RequestedService(std::string_view url) {
  const api::Target target = api::ParseTarget("GET", url);
  SOTTO_RETURN_IF_ERROR(target.status);
  if (target.query.empty()) return std::string();
  const auto& [name, service] = *target.query.begin();
  if (target.query.size() > 1 || name != "service") {
    return api::BadRequest("the only parameter of /sd is service");
  }
  SOTTO_RETURN_IF_ERROR(ValidateServiceName(service));
  return service;
}

boost::json::object TargetGroup(const ServiceInstance& instance) {
  const Service& service = instance.service;
  boost::json::object labels;
  const auto add = [&labels](const std::string& name, std::string_view value) {
    labels["__meta_sotto_" + name] = std::string(value);
  };
  add("service", service.name);
  add("id", service.id);
  add("member", instance.member);
  add("member_state", ToString(instance.member_state));
  add("status", ToString(service.status));
  // The commas at both ends let a regular expression match ",TAG,".
  if (!service.tags.empty()) add("tags", "," + absl::StrJoin(service.tags, ",") + ",");
  for (const auto& [name, value] : service.labels) {
    add("label_" + absl::StrReplaceAll(name, {{".", "_"}, {"-", "_"}}), value);
  }
  boost::json::object group;
  group["targets"].emplace_array().emplace_back(ToString(instance.endpoint));
  group["labels"] = std::move(labels);
  return group;
}

}  // namespace

HttpResponse AnswerPrometheusTargets(std::string_view url, const ClusterState& state) {
  const auto refuse = [](int http_status, const absl::Status& status) {
    return Problem(http_status, ErrorCode(status), std::string(status.message()));
  };
  const absl::StatusOr<std::string> service = RequestedService(url);
  if (!service.ok()) return refuse(400, service.status());
  const auto instances = state.Instances(*service, InstanceFilter::kAll);
  if (!instances.ok()) return refuse(503, instances.status());
  boost::json::array groups;
  for (const ServiceInstance& instance : *instances) {
    if (instance.member_state <= MemberState::kDead) groups.push_back(TargetGroup(instance));
  }
  return {200, "application/json", boost::json::serialize(groups) + "\n"};
}

}  // namespace sotto
