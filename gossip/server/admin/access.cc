#include "gossip/server/admin/access.h"

#include <unistd.h>

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "gossip/base/error_details.h"
#include "gossip/server/config/handlers.h"
#include "sotto/coded_error.h"
#include "sotto/said.h"

namespace sotto {
namespace {

absl::Status AccessDenied(const std::string& message) {
  return CodedError(absl::StatusCode::kPermissionDenied, codes::kNotPermitted, message);
}

absl::Status TriggerDenied(const std::string& message) {
  return AdvisedError(absl::StatusCode::kPermissionDenied, codes::kNotPermitted, message);
}

const char* GroupSettingOf(api::Permission level) {
  if (level == api::Permission::kRead) return "admin.view_group";
  return level == api::Permission::kApp ? "admin.app_group" : "admin.group";
}

// User events and queries start handlers on other members.
template <typename Message>
absl::Status CheckAppTrigger(const SocketPolicy& policy, const ApiRequest& request,
                             const std::string& kind) {
  Message message;
  // The route's handler parses the same bytes, and reports the error.
  if (!api::ParseRequest(request.target, request.body, &message).ok()) return absl::OkStatus();
  if (kind == "query" && IsShellQuery(message.name)) {
    return TriggerDenied("this query name is reserved for the node. Use a name without _sotto/");
  }
  const std::string trigger = absl::StrCat(kind, ":", message.name);
  const auto allows = [&](const std::string& allowed) { return TriggerMatches(allowed, trigger); };
  if (std::ranges::any_of(policy.app_triggers, allows)) return absl::OkStatus();
  return TriggerDenied(absl::StrCat(
      "an application may not send this ", kind == "query" ? "query" : "user event",
      ", because it can start handlers. To allow it, add ", kind, ":NAME to admin.app_triggers"));
}

}  // namespace

absl::Status CheckAccess(const SocketPolicy& policy, const PeerCredentials& peer,
                         const ApiRequest& request) {
  if (!MayAdminister(peer, geteuid(), policy.group)) {
    return AccessDenied(
        absl::StrCat("user ", peer.uid,
                     " is not root, not the user that runs the node, and not in the group set in ",
                     GroupSettingOf(policy.level)));
  }
  const api::Route* const route = request.target.route;
  // A request without a route runs nothing, and gets 404 or 405.
  if (policy.level == api::Permission::kApp && route == nullptr) return absl::OkStatus();
  if (api::RequiredPermission(request.target) > policy.level) {
    return AccessDenied(
        policy.level == api::Permission::kRead
            ? "admin.view_socket is read-only: it accepts no changes and no queries to other "
              "members"
            : "this request is for operators: the application socket serves only reads, services, "
              "state, topics, locks and answers to queries");
  }
  if (policy.level != api::Permission::kApp) return absl::OkStatus();
  if (route == &api::kPostEvent) {
    return CheckAppTrigger<api::EventRequest>(policy, request, "user_event");
  }
  if (route == &api::kPostQuery)
    return CheckAppTrigger<api::QueryRequest>(policy, request, "query");
  return absl::OkStatus();
}

}  // namespace sotto
