#include "gossip/server/services/service_json.h"

#include <algorithm>
#include <cmath>
#include <iterator>
#include <optional>
#include <utility>

#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "gossip/base/duration.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/api/request_parser.h"
#include "sotto/coded_error.h"
#include "sotto/event.h"

namespace sotto {
namespace {

std::optional<Duration> DurationOf(std::optional<double> seconds) {
  if (!seconds) return std::nullopt;
  return Duration::Millis(std::llround(std::clamp(*seconds, 0.0, 1e9) * 1000));
}

std::optional<double> SecondsOf(std::optional<Duration> time) {
  return time ? std::optional(ToSeconds(*time)) : std::nullopt;
}

template <typename To, typename From>
std::optional<To> CastIfSet(std::optional<From> number) {
  return number ? std::optional(static_cast<To>(*number)) : std::nullopt;
}

}  // namespace

ServiceConfig ServiceConfigOf(const api::AddServiceRequest& request) {
  ServiceConfig service{.name = request.name,
                        .id = request.id.empty() ? request.name : request.id,
                        .address = request.address,
                        .port = static_cast<int64_t>(request.port),
                        .weight = static_cast<int64_t>(request.weight.value_or(1)),
                        .labels = {request.labels.begin(), request.labels.end()},
                        .tags = request.tags};
  if (!request.check) return service;
  const api::CheckRequest& check = *request.check;
  service.check = {.http = check.http.empty() ? std::nullopt : std::optional(check.http),
                   .tcp = check.tcp,
                   .ttl = DurationOf(check.ttl_s),
                   .address = check.address,
                   .port = CastIfSet<int64_t>(check.port),
                   .interval = DurationOf(check.interval_s),
                   .timeout = DurationOf(check.timeout_s),
                   .rise = CastIfSet<int64_t>(check.rise),
                   .fall = CastIfSet<int64_t>(check.fall),
                   .headers = {check.headers.begin(), check.headers.end()},
                   .statuses = {check.statuses.begin(), check.statuses.end()},
                   .tls = check.tls,
                   .remove_after = DurationOf(check.remove_after_s),
                   .tls_ca = check.tls_ca,
                   .tls_server_name = check.tls_server_name,
                   .tls_skip_verify = check.tls_skip_verify};
  return service;
}

api::AddServiceRequest AddRequestOf(const ServiceConfig& service) {
  api::AddServiceRequest request{.name = service.name,
                                 .id = service.id,
                                 .address = service.address,
                                 .port = static_cast<uint64_t>(service.port),
                                 .weight = static_cast<uint64_t>(service.weight),
                                 .labels = {service.labels.begin(), service.labels.end()},
                                 .tags = service.tags};
  if (!service.check) return request;
  const ServiceCheck& check = *service.check;
  request.check = {.http = check.http.value_or(""),
                   .tcp = check.tcp,
                   .ttl_s = SecondsOf(check.ttl),
                   .address = check.address,
                   .port = CastIfSet<uint64_t>(check.port),
                   .interval_s = SecondsOf(check.interval),
                   .timeout_s = SecondsOf(check.timeout),
                   .rise = CastIfSet<uint64_t>(check.rise),
                   .fall = CastIfSet<uint64_t>(check.fall),
                   .tls = check.tls,
                   .headers = {check.headers.begin(), check.headers.end()},
                   .statuses = {check.statuses.begin(), check.statuses.end()},
                   .remove_after_s = SecondsOf(check.remove_after),
                   .tls_ca = check.tls_ca,
                   .tls_server_name = check.tls_server_name,
                   .tls_skip_verify = check.tls_skip_verify};
  return request;
}

absl::StatusOr<StateUpdate> StateUpdateOf(const api::StateUpdateRequest& request) {
  const auto values = api::DecodeStateValues(request.set, request.set_base64);
  if (!values) return api::BadRequest("\"set_base64\" contains a value that is not base64");
  StateUpdate update{.set = {values->begin(), values->end()},
                     .unset = request.unset,
                     .if_version = request.if_version};
  if (update.set.size() == values->size()) return update;
  return api::BadRequest("\"set\" and \"set_base64\" contain the same key");
}

absl::StatusOr<std::vector<api::MemberDocument>> ListDocuments(const ClusterState& state,
                                                               const api::StateRequest& request,
                                                               const std::string& self) {
  SOTTO_RETURN_IF_ERROR(state.CheckReady());
  const auto is_wanted = [&request](const std::string& member) {
    return request.member.empty() || request.member == member;
  };
  std::vector<api::MemberDocument> list;
  bool needs_self = is_wanted(self);
  for (const StateDocument* document : state.Documents()) {
    if (document->is_self && document->member_state == MemberState::kLeft && needs_self) {
      return CodedError(absl::StatusCode::kUnavailable, codes::kStateNotReady,
                        "this node is stopping, and no longer publishes its state");
    }
    const bool is_listed =
        document->visible || (request.all && document->member_state != MemberState::kForgotten);
    if (!is_listed || !is_wanted(document->member)) continue;
    const StateEntries entries = SelectStateKeys(*document->entries, request.prefix);
    if (entries.empty() && !document->is_self) continue;
    needs_self = needs_self && !document->is_self;
    api::MemberDocument row{document->member, document->is_self, document->version};
    for (const auto& [key, value] : entries) {
      api::AddStateValue(key, value, &row.values, &row.values_base64);
    }
    list.push_back(std::move(row));
  }
  if (needs_self) {
    list.insert(std::ranges::lower_bound(list, self, {}, &api::MemberDocument::member),
                {.member = self, .self = true});
  }
  return list;
}

std::set<std::string> ServicesNamedBy(const api::ServicesRequest& request) {
  std::set<std::string> names;
  if (!request.name.empty()) names.insert(request.name);
  if (request.names.empty()) return names;
  for (const auto name : absl::StrSplit(request.names, ',')) names.emplace(name);
  return names;
}

absl::StatusOr<std::vector<ServiceInstance>> ListInstances(const ClusterState& state,
                                                           const api::ServicesRequest& request) {
  const InstanceFilter filter = request.all ? InstanceFilter::kAll : InstanceFilter::kServed;
  const std::set<std::string> names = ServicesNamedBy(request);
  if (names.empty()) return state.InstancesWithTag("", request.tag, filter);
  std::vector<ServiceInstance> instances;
  for (const std::string& name : names) {
    SOTTO_RETURN_IF_ERROR(ValidateServiceName(name));
    SOTTO_ASSIGN_OR_RETURN(auto found, state.InstancesWithTag(name, request.tag, filter));
    std::ranges::move(found, std::back_inserter(instances));
  }
  return instances;
}

absl::StatusOr<api::KeyOwners> FindOwners(const ClusterState& state,
                                          const api::OwnerRequest& request) {
  SOTTO_ASSIGN_OR_RETURN(const Placement placement,
                         state.Owners(request.service, request.key, request.n.value_or(1),
                                      request.min.value_or(1), request.tag));
  return api::KeyOwners{request.service, request.key, ToApi(placement.owners), placement.candidates,
                        absl::StrFormat("%016x", placement.candidates_hash)};
}

api::DocumentChange ToApi(const StateChange& change) {
  api::DocumentChange out{.member = change.member, .unset = change.unset};
  for (const auto& [key, value] : change.set) {
    api::AddStateValue(key, value, &out.set, &out.set_base64);
  }
  return out;
}

std::vector<api::Instance> ToApi(const std::vector<ServiceInstance>& instances) {
  std::vector<api::Instance> list;
  list.reserve(instances.size());
  for (const ServiceInstance& instance : instances) {
    const Service& service = instance.service;
    list.push_back({.service = service.name,
                    .id = service.id,
                    .member = instance.member,
                    .member_state = std::string(ToString(instance.member_state)),
                    .address = service.address,
                    .port = service.port,
                    .weight = service.weight,
                    .labels = {service.labels.begin(), service.labels.end()},
                    .status = std::string(ToString(service.status)),
                    .reason = instance.stale ? "stale" : std::string(ToString(service.reason)),
                    .served = instance.served,
                    .tags = service.tags,
                    .fallback = instance.fallback,
                    .unchecked = instance.unchecked});
  }
  return list;
}

api::LocalInstance ToApi(const LocalService& service) {
  const Service record = service.Record();
  const char* const stored_in = service.IsFromConfig() ? "config" : "api";
  return {.service = record.name,
          .id = record.id,
          .source = service.program_record ? "program" : stored_in,
          .address = record.address,
          .port = record.port,
          .weight = record.weight,
          .labels = {record.labels.begin(), record.labels.end()},
          .status = std::string(ToString(record.status)),
          .reason = std::string(ToString(service.failure)),
          .check = std::string(ToString(service.config.KindOfCheck())),
          .detail = service.detail,
          .tags = record.tags,
          .owner_uid = CastIfSet<uint64_t>(service.owner)};
}

}  // namespace sotto
