#include "cmd/api/routes.h"

namespace sotto::api {

constinit const decltype(kGetVersion) kGetVersion(
    {"GET", "/v1/version", Permission::kRead, Pool::kInline, "sotto.version/1",
     "Get the versions of the daemon, the API and the frame format"});
constinit const decltype(kGetStatus) kGetStatus({"GET", "/v1/status", Permission::kRead,
                                                 Pool::kStatus, "sotto.status/1",
                                                 "Get the health and counters of this node"});
constinit const decltype(kGetMembers) kGetMembers({"GET", "/v1/members", Permission::kRead,
                                                   Pool::kInline, "sotto.members/1",
                                                   "List the members"});
constinit const decltype(kGetMember) kGetMember({"GET", "/v1/members/{name}", Permission::kRead,
                                                 Pool::kStatus, "sotto.member/1",
                                                 "Get one member and its suspicions"});
constinit const decltype(kGetTags) kGetTags({"GET", "/v1/tags", Permission::kRead, Pool::kInline,
                                             "sotto.tags/1", "Get this node's tags"});
constinit const decltype(kPostTags) kPostTags({"POST", "/v1/tags", Permission::kAdmin,
                                               Pool::kCommands, "sotto.tags/1",
                                               "Change this node's tags"});
constinit const decltype(kPostJoin) kPostJoin({"POST", "/v1/join", Permission::kAdmin,
                                               Pool::kCommands, "sotto.join/1",
                                               "Connect to the given members"});
constinit const decltype(kPostLeave) kPostLeave({"POST", "/v1/leave", Permission::kAdmin,
                                                 Pool::kCommands, "sotto.leave/1",
                                                 "Leave the cluster and stop the daemon"});
constinit const decltype(kGetCost) kGetCost({"GET", "/v1/cost", Permission::kAdmin, Pool::kCommands,
                                             "sotto.cost/1",
                                             "Get the warnings for a change without making it"});
constinit const decltype(kPostForget) kPostForget({"POST", "/v1/forget", Permission::kAdmin,
                                                   Pool::kCommands, "sotto.forget/1",
                                                   "Remove a member from the list"});
constinit const decltype(kPostEvict) kPostEvict({"POST", "/v1/evict", Permission::kOwner,
                                                 Pool::kCommands, "sotto.evict/1",
                                                 "Evict a host permanently"});
constinit const decltype(kPostReload) kPostReload({"POST", "/v1/reload", Permission::kAdmin,
                                                   Pool::kCommands, "sotto.reload/1",
                                                   "Reload the configuration"});
constinit const decltype(kGetEvents) kGetEvents({"GET", "/v1/events", Permission::kRead,
                                                 Pool::kInline, "sotto.events/1",
                                                 "List recent events", Style::kPaged});
constinit const decltype(kGetStream) kGetStream({"GET", "/v1/stream", Permission::kRead,
                                                 Pool::kInline, "sotto.members/1",
                                                 "Follow events as they happen",
                                                 Style::kEventStream});
constinit const decltype(kPostEvent) kPostEvent({"POST", "/v1/event", Permission::kApp,
                                                 Pool::kCommands, "sotto.event/1",
                                                 "Broadcast a user event"});
constinit const decltype(kPostQuery) kPostQuery({"POST", "/v1/query", Permission::kApp,
                                                 Pool::kCommands, "sotto.query/1",
                                                 "Send a query and follow the replies",
                                                 Style::kQueryStream});
constinit const decltype(kPostTopic) kPostTopic({"POST", "/v1/topics/{name}", Permission::kApp,
                                                 Pool::kInline, "sotto.published/1",
                                                 "Publish a message, or a batch of messages",
                                                 Style::kRawBody});
constinit const decltype(kGetTopic) kGetTopic({"GET", "/v1/topics/{name}", Permission::kApp,
                                               Pool::kInline, "", "Subscribe to a topic",
                                               Style::kTopicStream});
constinit const decltype(kGetPing) kGetPing({"GET", "/v1/ping/{name}", Permission::kAdmin,
                                             Pool::kCommands, "sotto.ping/1",
                                             "Ping a member over UDP and TCP"});
constinit const decltype(kGetRtt) kGetRtt({"GET", "/v1/rtt", Permission::kApp, Pool::kStatus,
                                           "sotto.rtt/1",
                                           "Estimate the round-trip time between two members"});
constinit const decltype(kGetReach) kGetReach({"GET", "/v1/reach", Permission::kRead,
                                               Pool::kCommands, "sotto.reach/1",
                                               "Check which members can reach each other"});
constinit const decltype(kGetKeys) kGetKeys({"GET", "/v1/keys", Permission::kAdmin, Pool::kCommands,
                                             "sotto.keys/1", "List the cluster keys"});
constinit const decltype(kGetKeyStatus) kGetKeyStatus({"GET", "/v1/keys/status", Permission::kRead,
                                                       Pool::kCommands, "sotto.key_status/1",
                                                       "Get the state of key rotation"});
constinit const decltype(kGetKeyHistory) kGetKeyHistory({"GET", "/v1/keys/history",
                                                         Permission::kRead, Pool::kCommands,
                                                         "sotto.key_history/1",
                                                         "List key changes"});
constinit const decltype(kPostKeyPrepare) kPostKeyPrepare({"POST", "/v1/keys/prepare",
                                                           Permission::kAdmin, Pool::kCommands,
                                                           "sotto.key_prepare/1",
                                                           "Store a new key"});
constinit const decltype(kPostKeyReplace) kPostKeyReplace(
    {"POST", "/v1/keys/replace", Permission::kAdmin, Pool::kCommands, "sotto.key_prepare/1",
     "Store the key that replaces the exposed keys"});
constinit const decltype(kPostKeyActivate) kPostKeyActivate({"POST", "/v1/keys/activate",
                                                             Permission::kAdmin, Pool::kCommands,
                                                             "sotto.key_activate/1",
                                                             "Activate a key"});
constinit const decltype(kPostKeyRemove) kPostKeyRemove({"POST", "/v1/keys/remove",
                                                         Permission::kAdmin, Pool::kCommands,
                                                         "sotto.key_remove/1", "Remove a key"});
constinit const decltype(kPostKeyVerify) kPostKeyVerify({"POST", "/v1/keys/verify",
                                                         Permission::kAdmin, Pool::kCommands,
                                                         "sotto.key_verify/1",
                                                         "Check the stored keys for consistency"});
constinit const decltype(kGetCerts) kGetCerts({"GET", "/v1/certs", Permission::kRead, Pool::kInline,
                                               "sotto.certs/1",
                                               "List the certificates that this node uses"});
constinit const decltype(kGetMemberCerts) kGetMemberCerts({"GET", "/v1/certs/members",
                                                           Permission::kRead, Pool::kStatus,
                                                           "sotto.member_certs/1",
                                                           "List the members' certificates"});
constinit const decltype(kPostIssuer) kPostIssuer({"POST", "/v1/issuers", Permission::kOwner,
                                                   Pool::kCommands, "sotto.issuer_added/1",
                                                   "Make a member an issuer"});
constinit const decltype(kPostIssuerRemove) kPostIssuerRemove({"POST", "/v1/issuers/remove",
                                                               Permission::kOwner, Pool::kCommands,
                                                               "sotto.issuer_removed/1",
                                                               "Delete this node's CA key"});
constinit const decltype(kGetCa) kGetCa({"GET", "/v1/ca", Permission::kAdmin, Pool::kCommands,
                                         "sotto.ca/1", "Get the state of CA rotation"});
constinit const decltype(kPostCaPrepare) kPostCaPrepare({"POST", "/v1/ca/prepare",
                                                         Permission::kOwner, Pool::kCommands,
                                                         "sotto.ca_recovery/1",
                                                         "Create the next CA"});
constinit const decltype(kPostCaRotate) kPostCaRotate({"POST", "/v1/ca/rotate", Permission::kOwner,
                                                       Pool::kCommands, "sotto.ca/1",
                                                       "Start or continue a CA rotation"});
constinit const decltype(kPostCaRecovery) kPostCaRecovery({"POST", "/v1/ca/recovery",
                                                           Permission::kOwner, Pool::kCommands,
                                                           "sotto.ca_recovery/1",
                                                           "Export the CA and its private key"});
constinit const decltype(kPostInvite) kPostInvite({"POST", "/v1/invite", Permission::kOwner,
                                                   Pool::kCommands, "sotto.invite/1",
                                                   "Create a join token"});
constinit const decltype(kGetTokens) kGetTokens({"GET", "/v1/invite/tokens", Permission::kOwner,
                                                 Pool::kCommands, "sotto.tokens/1",
                                                 "List the join tokens"});
constinit const decltype(kPostTokenRevoke) kPostTokenRevoke({"POST", "/v1/invite/revoke",
                                                             Permission::kOwner, Pool::kCommands,
                                                             "sotto.token_revoked/1",
                                                             "Revoke one join token"});
constinit const decltype(kPostInviteEnd) kPostInviteEnd(
    {"POST", "/v1/invite/end", Permission::kOwner, Pool::kCommands, "sotto.invitations_ended/1",
     "Revoke all join tokens of this issuer", Style::kIgnoresBody});
constinit const decltype(kGetGroups) kGetGroups({"GET", "/v1/groups", Permission::kRead,
                                                 Pool::kStatus, "sotto.groups/1",
                                                 "List the rules of limited groups"});
constinit const decltype(kPostGroup) kPostGroup({"POST", "/v1/groups", Permission::kOwner,
                                                 Pool::kCommands, "sotto.group_rule/1",
                                                 "Set or lift the rule of a group"});
constinit const decltype(kGetState) kGetState({"GET", "/v1/state", Permission::kRead, Pool::kStatus,
                                               "sotto.state/1",
                                               "Get the state of the live members"});
constinit const decltype(kGetStateStream) kGetStateStream(
    {"GET", "/v1/state/stream", Permission::kRead, Pool::kInline, "sotto.state/1",
     "Follow changes of the members' state", Style::kStateStream});
constinit const decltype(kPostState) kPostState({"POST", "/v1/state", Permission::kApp,
                                                 Pool::kCommands, "sotto.state_updated/1",
                                                 "Change this node's state"});
constinit const decltype(kGetServices) kGetServices({"GET", "/v1/services", Permission::kRead,
                                                     Pool::kStatus, "sotto.services/1",
                                                     "List the service instances of all members"});
constinit const decltype(kGetServicesStream) kGetServicesStream(
    {"GET", "/v1/services/stream", Permission::kRead, Pool::kInline, "sotto.services/1",
     "Follow the list of service instances", Style::kListStream});
constinit const decltype(kGetLocalServices) kGetLocalServices(
    {"GET", "/v1/services/local", Permission::kApp, Pool::kStatus, "sotto.local_services/1",
     "List this node's instances with their check results"});
constinit const decltype(kPostService) kPostService({"POST", "/v1/services", Permission::kApp,
                                                     Pool::kCommands, "sotto.local_service/1",
                                                     "Add or replace an instance on this node"});
constinit const decltype(kPostServiceRemove) kPostServiceRemove(
    {"POST", "/v1/services/remove", Permission::kApp, Pool::kCommands, "sotto.local_service/1",
     "Remove an instance from this node"});
constinit const decltype(kPostServiceDrain) kPostServiceDrain({"POST", "/v1/services/drain",
                                                               Permission::kApp, Pool::kCommands,
                                                               "sotto.local_service/1",
                                                               "Stop serving an instance"});
constinit const decltype(kPostServiceUndrain) kPostServiceUndrain(
    {"POST", "/v1/services/undrain", Permission::kApp, Pool::kCommands, "sotto.local_service/1",
     "Serve a drained instance again"});
constinit const decltype(kPostHostDrain) kPostHostDrain(
    {"POST", "/v1/host/drain", Permission::kAdmin, Pool::kCommands, "sotto.local_services/1",
     "Stop serving this node's present and future instances"});
constinit const decltype(kPostHostUndrain) kPostHostUndrain(
    {"POST", "/v1/host/undrain", Permission::kAdmin, Pool::kCommands, "sotto.local_services/1",
     "Serve all instances of this node again"});
constinit const decltype(kPostServicePass) kPostServicePass(
    {"POST", "/v1/services/pass", Permission::kApp, Pool::kStatus, "sotto.local_service/1",
     "Report that an instance with a TTL check is healthy"});
constinit const decltype(kPostServiceFail) kPostServiceFail(
    {"POST", "/v1/services/fail", Permission::kApp, Pool::kStatus, "sotto.local_service/1",
     "Report that an instance with a TTL check is unhealthy"});
constinit const decltype(kPostRenderReport) kPostRenderReport(
    {"POST", "/v1/render/report", Permission::kApp, Pool::kStatus, "sotto.render_report/1",
     "Report whether a rendered file is up to date"});
constinit const decltype(kPostVipReport) kPostVipReport(
    {"POST", "/v1/vips/report", Permission::kAdmin, Pool::kStatus, "sotto.vip_notice/1",
     "Report the state of a candidate for a virtual IP address"});
constinit const decltype(kGetVips) kGetVips(
    {"GET", "/v1/vips", Permission::kRead, Pool::kStatus, "sotto.vips/1",
     "List the holder and the standbys of each virtual IP address"});
constinit const decltype(kGetEvictions) kGetEvictions({"GET", "/v1/evictions", Permission::kRead,
                                                       Pool::kStatus, "sotto.evictions/1",
                                                       "List the names of the evicted hosts"});
constinit const decltype(kGetOwner) kGetOwner({"GET", "/v1/owner", Permission::kRead, Pool::kStatus,
                                               "sotto.owner/1",
                                               "Find the instances that own a key"});
constinit const decltype(kGetLeases) kGetLeases({"GET", "/v1/leases", Permission::kRead,
                                                 Pool::kInline, "sotto.leases/1",
                                                 "List the held leases and the voters"});
constinit const decltype(kPostLeaseAcquire) kPostLeaseAcquire({"POST", "/v1/leases/acquire",
                                                               Permission::kApp, Pool::kInline,
                                                               "sotto.lease/1", "Acquire a lease"});
constinit const decltype(kPostLeaseRenew) kPostLeaseRenew({"POST", "/v1/leases/renew",
                                                           Permission::kApp, Pool::kInline,
                                                           "sotto.lease/1", "Renew a lease"});
constinit const decltype(kPostLeaseRelease) kPostLeaseRelease({"POST", "/v1/leases/release",
                                                               Permission::kApp, Pool::kInline,
                                                               "sotto.lease_released/1",
                                                               "Release a lease"});
constinit const decltype(kPostLeaseVoters) kPostLeaseVoters({"POST", "/v1/leases/voters",
                                                             Permission::kAdmin, Pool::kInline,
                                                             "sotto.lease_voters/1",
                                                             "Name or reset the voters"});

std::span<const Route* const> AllRoutes() {
  static constexpr const Route* kAll[] = {&kGetVersion,
                                          &kGetStatus,
                                          &kGetMembers,
                                          &kGetMember,
                                          &kGetTags,
                                          &kPostTags,
                                          &kPostJoin,
                                          &kPostLeave,
                                          &kGetCost,
                                          &kPostForget,
                                          &kPostEvict,
                                          &kPostReload,
                                          &kGetEvents,
                                          &kGetStream,
                                          &kPostEvent,
                                          &kPostQuery,
                                          &kPostTopic,
                                          &kGetTopic,
                                          &kGetPing,
                                          &kGetRtt,
                                          &kGetReach,
                                          &kGetKeys,
                                          &kGetKeyStatus,
                                          &kGetKeyHistory,
                                          &kPostKeyPrepare,
                                          &kPostKeyReplace,
                                          &kPostKeyActivate,
                                          &kPostKeyRemove,
                                          &kPostKeyVerify,
                                          &kGetCerts,
                                          &kGetMemberCerts,
                                          &kPostIssuer,
                                          &kPostIssuerRemove,
                                          &kGetCa,
                                          &kPostCaPrepare,
                                          &kPostCaRotate,
                                          &kPostCaRecovery,
                                          &kPostInvite,
                                          &kGetTokens,
                                          &kPostTokenRevoke,
                                          &kPostInviteEnd,
                                          &kGetGroups,
                                          &kPostGroup,
                                          &kGetState,
                                          &kGetStateStream,
                                          &kPostState,
                                          &kGetServices,
                                          &kGetServicesStream,
                                          &kGetLocalServices,
                                          &kPostService,
                                          &kPostServiceRemove,
                                          &kPostServiceDrain,
                                          &kPostServiceUndrain,
                                          &kPostHostDrain,
                                          &kPostHostUndrain,
                                          &kPostServicePass,
                                          &kPostServiceFail,
                                          &kPostRenderReport,
                                          &kPostVipReport,
                                          &kGetVips,
                                          &kGetEvictions,
                                          &kGetOwner,
                                          &kGetLeases,
                                          &kPostLeaseAcquire,
                                          &kPostLeaseRenew,
                                          &kPostLeaseRelease,
                                          &kPostLeaseVoters};
  return kAll;
}

}  // namespace sotto::api
