#include "gossip/server/admin/group_access.h"

#include <algorithm>
#include <initializer_list>
#include <string_view>

#include "gossip/agent/findings/services.h"
#include "gossip/base/group_refusal.h"
#include "gossip/server/services/service_registry.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

bool IsRouteIn(const api::Route& route, std::initializer_list<const api::Route*> routes) {
  return std::ranges::contains(routes, &route);
}

// Completes "this host may not". Empty unless every limited host is refused the route.
std::string_view RefusedActionOf(const api::Route& route) {
  if (IsRouteIn(route, {&api::kPostForget, &api::kPostEvict})) return "remove other hosts";
  if (IsRouteIn(route, {&api::kPostKeyPrepare, &api::kPostKeyReplace, &api::kPostKeyActivate,
                        &api::kPostKeyRemove})) {
    return "change the cluster key";
  }
  if (IsRouteIn(route, {&api::kPostIssuer, &api::kPostIssuerRemove, &api::kPostCaPrepare,
                        &api::kPostCaRotate, &api::kPostCaRecovery})) {
    return "manage the CA";
  }
  if (IsRouteIn(route, {&api::kPostInvite, &api::kGetTokens, &api::kPostTokenRevoke,
                        &api::kPostInviteEnd, &api::kPostGroup})) {
    return "manage join tokens or rules";
  }
  return &route == &api::kPostLeaseVoters ? "change the lock voters" : "";
}

}  // namespace

LimitedAccess LimitedAccessOf(const api::Route& route) {
  if (IsRouteIn(route, {&api::kPostTopic, &api::kGetTopic, &api::kPostEvent, &api::kPostQuery,
                        &api::kPostLeaseAcquire, &api::kPostLeaseRenew, &api::kPostPublisher})) {
    return LimitedAccess::kByNode;
  }
  if (IsRouteIn(route, {&api::kPostService, &api::kPostKeyVerify}))
    return LimitedAccess::kByRequest;
  if (!RefusedActionOf(route).empty()) return LimitedAccess::kRefused;
  const bool reads = route.permission == api::Permission::kRead ||
                     IsRouteIn(route, {&api::kGetPing, &api::kGetRtt, &api::kGetKeys, &api::kGetCa,
                                       &api::kGetLocalServices, &api::kGetCost});
  const bool is_local =
      IsRouteIn(route, {&api::kPostTags, &api::kPostJoin, &api::kPostLeave, &api::kPostReload,
                        &api::kPostState, &api::kPostServiceRemove, &api::kPostServiceDrain,
                        &api::kPostServiceUndrain, &api::kPostHostDrain, &api::kPostHostUndrain,
                        &api::kPostServicePass, &api::kPostServiceFail, &api::kPostRenderReport,
                        &api::kPostVipReport, &api::kPostLeaseRelease, &api::kPostPublisherClose,
                        &api::kPostFinish});
  // Every member may answer the queries that reach it.
  const bool answers = IsRouteIn(route, {&api::kPostResponder, &api::kPostAnswer});
  return reads || is_local || answers ? LimitedAccess::kOpen : LimitedAccess::kUndecided;
}

absl::Status CheckGroupAccess(const NodeView& view, const ApiRequest& request) {
  const api::Route* const route = request.target.route;
  if (route == nullptr || view.rules.Allows(view.group, Permission::kAdminister)) {
    return absl::OkStatus();
  }
  const auto check = [&view](Permission permission, std::string_view name) {
    return CheckGroupRule(view.rules, view.group, permission, name);
  };
  const LimitedAccess access = LimitedAccessOf(*route);
  if (access == LimitedAccess::kUndecided) return check(Permission::kAdminister, "use this route");
  if (access == LimitedAccess::kRefused) {
    return check(Permission::kAdminister, RefusedActionOf(*route));
  }
  // The route's handler parses the same bytes, and reports an error in them.
  const auto parse = [&request](auto* message) {
    return api::ParseRequest(request.target, request.body, message).ok();
  };
  if (api::AddServiceRequest service; route == &api::kPostService && parse(&service)) {
    return check(Permission::kService, service.name);
  }
  if (api::VerifyKeysRequest keys; route == &api::kPostKeyVerify && parse(&keys) && keys.repair) {
    return check(Permission::kAdminister, "repair the stored keys");
  }
  return absl::OkStatus();
}

void AddForbiddenServiceNotes(const NodeView& view, const ServiceRegistry& services,
                              std::vector<HealthNote>* notes) {
  if (view.rules.Allows(view.group, Permission::kAdminister)) return;
  for (const auto& [id, service] : services.List()) {
    const absl::Status allowed =
        CheckGroupRule(view.rules, view.group, Permission::kService, service.config.name);
    if (allowed.ok()) continue;
    notes->push_back(findings::kServiceForbidden.Note(id, allowed.message()));
  }
}

}  // namespace sotto
