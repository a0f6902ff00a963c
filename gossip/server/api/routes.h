// The route table of the admin API. Each route has a method, a path, a permission, a thread pool,
// and the types of its request and response. The daemon, its clients and the OpenAPI document all
// use this table.
//
// Ownership: the routes are constants. Threads: any. Errors: none.
#ifndef SOTTO_GOSSIP_SERVER_API_ROUTES_H_
#define SOTTO_GOSSIP_SERVER_API_ROUTES_H_

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "gossip/server/api/leases/messages.h"
#include "gossip/server/api/queries/messages.h"
#include "gossip/server/api/requests.h"
#include "gossip/server/api/responses.h"
#include "gossip/server/api/services/messages.h"
#include "gossip/server/api/topics/messages.h"
#include "gossip/server/api/type.h"

namespace sotto::api {

// Each level includes the ones before it.
enum class Permission : uint8_t {
  kRead,   // also allowed on admin.view_socket
  kApp,    // also allowed on admin.app_socket
  kAdmin,  // any user who may use admin.socket
  kOwner,  // root and the daemon's own user, because the route exposes keys or uses the CA key
};

// The threads that run a route.
enum class Pool : uint8_t {
  kInline,    // the server's thread: the route only reads memory
  kStatus,    // a separate thread, so that waiting commands cannot delay the status
  kCommands,  // the route may wait for the database or for other members
};

enum class Style : uint8_t {
  kPlain,
  kPaged,        // the envelope has `next`
  kIgnoresBody,  // the daemon does not read the request's body
  kEventStream,  // server-sent events: the response as `snapshot`, then each `event` or `resync`
  kQueryStream,  // server-sent events: each `reply`, then the response as `summary`
  kStateStream,  // server-sent events: the response as `snapshot`, then each `change`
  kListStream,   // server-sent events: the response as `snapshot`, again after each change
  kRawBody,      // the request is in the URL, and the body has any bytes
  kTopicStream,  // the frames of topics/frames.h
  kHeldStream,   // server-sent events: the response as `open`, then only comments
  kAskedStream,  // server-sent events: the response as `open`, then each `query`
};

struct Route {
  std::string_view method;
  std::string_view path;  // may end in "{name}"
  Permission permission = Permission::kOwner;
  Pool pool = Pool::kCommands;
  std::string_view schema;  // of the response
  std::string_view summary;
  Style style = Style::kPlain;
  TypeRef request = nullptr;
  TypeRef data = nullptr;

  bool HasBody() const { return method == "POST"; }
  bool HasJsonBody() const { return HasBody() && style != Style::kRawBody; }
  bool IsStream() const {
    return style == Style::kEventStream || style == Style::kQueryStream ||
           style == Style::kStateStream || style == Style::kListStream ||
           style == Style::kTopicStream || style == Style::kHeldStream ||
           style == Style::kAskedStream;
  }
  // The path without "{name}".
  std::string_view Prefix() const { return path.substr(0, path.find('{')); }
};

template <typename RequestType, typename DataType>
struct TypedRoute : Route {
  using Request = RequestType;
  using Data = DataType;
  constexpr explicit TypedRoute(const Route& route) : Route(route) {
    request = TypeOf<Request>;
    data = TypeOf<Data>;
  }
};

inline constexpr TypedRoute<EmptyRequest, Version> kGetVersion(
    {"GET", "/v1/version", Permission::kRead, Pool::kInline, "sotto.version/1",
     "Get the versions of the daemon, the API and the frame format"});
inline constexpr TypedRoute<EmptyRequest, Status> kGetStatus(
    {"GET", "/v1/status", Permission::kRead, Pool::kStatus, "sotto.status/1",
     "Get the health and counters of this node"});
inline constexpr TypedRoute<MembersRequest, std::vector<Member>> kGetMembers(
    {"GET", "/v1/members", Permission::kRead, Pool::kInline, "sotto.members/1",
     "List the members"});
inline constexpr TypedRoute<MemberRequest, Member> kGetMember(
    {"GET", "/v1/members/{name}", Permission::kRead, Pool::kStatus, "sotto.member/1",
     "Get one member and its suspicions"});
inline constexpr TypedRoute<EmptyRequest, Map<std::string>> kGetTags(
    {"GET", "/v1/tags", Permission::kRead, Pool::kInline, "sotto.tags/1", "Get this node's tags"});
inline constexpr TypedRoute<TagsRequest, Map<std::string>> kPostTags(
    {"POST", "/v1/tags", Permission::kAdmin, Pool::kCommands, "sotto.tags/1",
     "Change this node's tags"});
inline constexpr TypedRoute<JoinRequest, Joined> kPostJoin({"POST", "/v1/join", Permission::kAdmin,
                                                            Pool::kCommands, "sotto.join/1",
                                                            "Connect to the given members"});
inline constexpr TypedRoute<LeaveRequest, Left> kPostLeave(
    {"POST", "/v1/leave", Permission::kAdmin, Pool::kCommands, "sotto.leave/1",
     "Leave the cluster and stop the daemon"});
inline constexpr TypedRoute<CostRequest, Warnings> kGetCost(
    {"GET", "/v1/cost", Permission::kAdmin, Pool::kCommands, "sotto.cost/1",
     "Get the warnings for a change without making it"});
inline constexpr TypedRoute<NameRequest, Forgotten> kPostForget({"POST", "/v1/forget",
                                                                 Permission::kAdmin,
                                                                 Pool::kCommands, "sotto.forget/1",
                                                                 "Remove a member from the list"});
inline constexpr TypedRoute<EvictRequest, Eviction> kPostEvict({"POST", "/v1/evict",
                                                                Permission::kOwner, Pool::kCommands,
                                                                "sotto.evict/1",
                                                                "Evict a host permanently"});
inline constexpr TypedRoute<EmptyRequest, Reloaded> kPostReload({"POST", "/v1/reload",
                                                                 Permission::kAdmin,
                                                                 Pool::kCommands, "sotto.reload/1",
                                                                 "Reload the configuration"});
inline constexpr TypedRoute<EventsRequest, std::vector<Event>> kGetEvents(
    {"GET", "/v1/events", Permission::kRead, Pool::kInline, "sotto.events/1", "List recent events",
     Style::kPaged});
inline constexpr TypedRoute<StreamRequest, std::vector<Member>> kGetStream(
    {"GET", "/v1/stream", Permission::kRead, Pool::kInline, "sotto.members/1",
     "Follow events as they happen", Style::kEventStream});
inline constexpr TypedRoute<EventRequest, EventSent> kPostEvent({"POST", "/v1/event",
                                                                 Permission::kApp, Pool::kCommands,
                                                                 "sotto.event/1",
                                                                 "Broadcast a user event"});
inline constexpr TypedRoute<QueryRequest, QuerySummary> kPostQuery(
    {"POST", "/v1/query", Permission::kApp, Pool::kCommands, "sotto.query/1",
     "Send a query and follow the replies", Style::kQueryStream});
inline constexpr TypedRoute<Responder, Responder> kPostResponder(
    {"POST", "/v1/responders", Permission::kApp, Pool::kInline, "sotto.responder/1",
     "Receive the queries with these names, while this connection is open", Style::kAskedStream});
inline constexpr TypedRoute<AnswerQueryRequest, EmptyRequest> kPostAnswer(
    {"POST", "/v1/responders/answer", Permission::kApp, Pool::kStatus, "sotto.answered/1",
     "Answer a query that a responder has received"});
inline constexpr TypedRoute<PublishRequest, Published> kPostTopic(
    {"POST", "/v1/topics/{name}", Permission::kApp, Pool::kInline, "sotto.published/1",
     "Publish a message, or a batch of messages", Style::kRawBody});
inline constexpr TypedRoute<SubscribeRequest, EmptyRequest> kGetTopic(
    {"GET", "/v1/topics/{name}", Permission::kApp, Pool::kInline, "", "Subscribe to a topic",
     Style::kTopicStream});
inline constexpr TypedRoute<OpenPublisherRequest, PublisherId> kPostPublisher(
    {"POST", "/v1/publishers", Permission::kApp, Pool::kInline, "sotto.publisher/1",
     "Open a publisher. If this connection ends before the publisher is closed, subscribers get a "
     "gap",
     Style::kHeldStream});
inline constexpr TypedRoute<PublisherId, PublisherId> kPostPublisherClose(
    {"POST", "/v1/publishers/close", Permission::kApp, Pool::kInline, "sotto.publisher/1",
     "Close a publisher that has published everything"});
inline constexpr TypedRoute<EmptyRequest, EmptyRequest> kPostFinish(
    {"POST", "/v1/publishers/finish", Permission::kApp, Pool::kInline, "sotto.finished/1",
     "Promise that this node has published everything, so that its leave causes no gap"});
inline constexpr TypedRoute<PingRequest, Ping> kGetPing({"GET", "/v1/ping/{name}",
                                                         Permission::kAdmin, Pool::kCommands,
                                                         "sotto.ping/1",
                                                         "Ping a member over UDP and TCP"});
inline constexpr TypedRoute<RttRequest, Rtt> kGetRtt(
    {"GET", "/v1/rtt", Permission::kApp, Pool::kStatus, "sotto.rtt/1",
     "Estimate the round-trip time between two members"});
inline constexpr TypedRoute<TimeoutRequest, Reach> kGetReach(
    {"GET", "/v1/reach", Permission::kRead, Pool::kCommands, "sotto.reach/1",
     "Check which members can reach each other"});
inline constexpr TypedRoute<KeysRequest, std::vector<Key>> kGetKeys(
    {"GET", "/v1/keys", Permission::kAdmin, Pool::kCommands, "sotto.keys/1",
     "List the cluster keys"});
inline constexpr TypedRoute<KeyStatusRequest, KeyStatus> kGetKeyStatus(
    {"GET", "/v1/keys/status", Permission::kRead, Pool::kCommands, "sotto.key_status/1",
     "Get the state of key rotation"});
inline constexpr TypedRoute<KeyHistoryRequest, std::vector<KeyChange>> kGetKeyHistory(
    {"GET", "/v1/keys/history", Permission::kRead, Pool::kCommands, "sotto.key_history/1",
     "List key changes"});
inline constexpr TypedRoute<PrepareKeyRequest, PreparedKey> kPostKeyPrepare(
    {"POST", "/v1/keys/prepare", Permission::kAdmin, Pool::kCommands, "sotto.key_prepare/1",
     "Store a new key"});
inline constexpr TypedRoute<ReplaceKeyRequest, PreparedKey> kPostKeyReplace(
    {"POST", "/v1/keys/replace", Permission::kAdmin, Pool::kCommands, "sotto.key_prepare/1",
     "Store the key that replaces the exposed keys"});
inline constexpr TypedRoute<ActivateKeyRequest, KeyStep> kPostKeyActivate(
    {"POST", "/v1/keys/activate", Permission::kAdmin, Pool::kCommands, "sotto.key_activate/1",
     "Activate a key"});
inline constexpr TypedRoute<RemoveKeyRequest, KeyStep> kPostKeyRemove(
    {"POST", "/v1/keys/remove", Permission::kAdmin, Pool::kCommands, "sotto.key_remove/1",
     "Remove a key"});
inline constexpr TypedRoute<VerifyKeysRequest, std::vector<KeyCheck>> kPostKeyVerify(
    {"POST", "/v1/keys/verify", Permission::kAdmin, Pool::kCommands, "sotto.key_verify/1",
     "Check the stored keys for consistency"});
inline constexpr TypedRoute<EmptyRequest, std::vector<Certificate>> kGetCerts(
    {"GET", "/v1/certs", Permission::kRead, Pool::kInline, "sotto.certs/1",
     "List the certificates that this node uses"});
inline constexpr TypedRoute<EmptyRequest, std::vector<MemberCertificate>> kGetMemberCerts(
    {"GET", "/v1/certs/members", Permission::kRead, Pool::kStatus, "sotto.member_certs/1",
     "List the members' certificates"});
inline constexpr TypedRoute<NameRequest, IssuerAdded> kPostIssuer(
    {"POST", "/v1/issuers", Permission::kOwner, Pool::kCommands, "sotto.issuer_added/1",
     "Make a member an issuer"});
inline constexpr TypedRoute<RemoveIssuerRequest, IssuerRemoved> kPostIssuerRemove(
    {"POST", "/v1/issuers/remove", Permission::kOwner, Pool::kCommands, "sotto.issuer_removed/1",
     "Delete this node's CA key"});
inline constexpr TypedRoute<EmptyRequest, CaStatus> kGetCa({"GET", "/v1/ca", Permission::kAdmin,
                                                            Pool::kCommands, "sotto.ca/1",
                                                            "Get the state of CA rotation"});
inline constexpr TypedRoute<PrepareCaRequest, CaRecovery> kPostCaPrepare(
    {"POST", "/v1/ca/prepare", Permission::kOwner, Pool::kCommands, "sotto.ca_recovery/1",
     "Create the next CA"});
inline constexpr TypedRoute<RotateCaRequest, CaStatus> kPostCaRotate(
    {"POST", "/v1/ca/rotate", Permission::kOwner, Pool::kCommands, "sotto.ca/1",
     "Start or continue a CA rotation"});
inline constexpr TypedRoute<EmptyRequest, CaRecovery> kPostCaRecovery(
    {"POST", "/v1/ca/recovery", Permission::kOwner, Pool::kCommands, "sotto.ca_recovery/1",
     "Export the CA and its private key"});
inline constexpr TypedRoute<InviteRequest, Invitation> kPostInvite(
    {"POST", "/v1/invite", Permission::kOwner, Pool::kCommands, "sotto.invite/1",
     "Create a join token"});
inline constexpr TypedRoute<EmptyRequest, std::vector<Token>> kGetTokens(
    {"GET", "/v1/invite/tokens", Permission::kOwner, Pool::kCommands, "sotto.tokens/1",
     "List the join tokens"});
inline constexpr TypedRoute<RevokeTokenRequest, TokenRevoked> kPostTokenRevoke(
    {"POST", "/v1/invite/revoke", Permission::kOwner, Pool::kCommands, "sotto.token_revoked/1",
     "Revoke one join token"});
inline constexpr TypedRoute<EmptyRequest, InvitationsEnded> kPostInviteEnd(
    {"POST", "/v1/invite/end", Permission::kOwner, Pool::kCommands, "sotto.invitations_ended/1",
     "Revoke all join tokens of this issuer", Style::kIgnoresBody});
inline constexpr TypedRoute<EmptyRequest, std::vector<Group>> kGetGroups(
    {"GET", "/v1/groups", Permission::kRead, Pool::kStatus, "sotto.groups/1",
     "List the rules of limited groups"});
inline constexpr TypedRoute<GroupRuleRequest, GroupRuleSet> kPostGroup(
    {"POST", "/v1/groups", Permission::kOwner, Pool::kCommands, "sotto.group_rule/1",
     "Set or lift the rule of a group"});
inline constexpr TypedRoute<StateRequest, std::vector<MemberDocument>> kGetState(
    {"GET", "/v1/state", Permission::kRead, Pool::kStatus, "sotto.state/1",
     "Get the state of the live members"});
inline constexpr TypedRoute<StateStreamRequest, std::vector<MemberDocument>> kGetStateStream(
    {"GET", "/v1/state/stream", Permission::kRead, Pool::kInline, "sotto.state/1",
     "Follow changes of the members' state", Style::kStateStream});
inline constexpr TypedRoute<StateUpdateRequest, StateUpdated> kPostState(
    {"POST", "/v1/state", Permission::kApp, Pool::kCommands, "sotto.state_updated/1",
     "Change this node's state"});
inline constexpr TypedRoute<ServicesRequest, std::vector<Instance>> kGetServices(
    {"GET", "/v1/services", Permission::kRead, Pool::kStatus, "sotto.services/1",
     "List the service instances of all members"});
inline constexpr TypedRoute<ServicesRequest, std::vector<Instance>> kGetServicesStream(
    {"GET", "/v1/services/stream", Permission::kRead, Pool::kInline, "sotto.services/1",
     "Follow the list of service instances", Style::kListStream});
inline constexpr TypedRoute<EmptyRequest, std::vector<LocalInstance>> kGetLocalServices(
    {"GET", "/v1/services/local", Permission::kApp, Pool::kStatus, "sotto.local_services/1",
     "List this node's instances with their check results"});
inline constexpr TypedRoute<AddServiceRequest, LocalInstance> kPostService(
    {"POST", "/v1/services", Permission::kApp, Pool::kCommands, "sotto.local_service/1",
     "Add or replace an instance on this node"});
inline constexpr TypedRoute<ServiceIdRequest, LocalInstance> kPostServiceRemove(
    {"POST", "/v1/services/remove", Permission::kApp, Pool::kCommands, "sotto.local_service/1",
     "Remove an instance from this node"});
inline constexpr TypedRoute<ServiceIdRequest, LocalInstance> kPostServiceDrain(
    {"POST", "/v1/services/drain", Permission::kApp, Pool::kCommands, "sotto.local_service/1",
     "Stop serving an instance"});
inline constexpr TypedRoute<ServiceIdRequest, LocalInstance> kPostServiceUndrain(
    {"POST", "/v1/services/undrain", Permission::kApp, Pool::kCommands, "sotto.local_service/1",
     "Serve a drained instance again"});
inline constexpr TypedRoute<EmptyRequest, std::vector<LocalInstance>> kPostHostDrain(
    {"POST", "/v1/host/drain", Permission::kAdmin, Pool::kCommands, "sotto.local_services/1",
     "Stop serving this node's present and future instances"});
inline constexpr TypedRoute<EmptyRequest, std::vector<LocalInstance>> kPostHostUndrain(
    {"POST", "/v1/host/undrain", Permission::kAdmin, Pool::kCommands, "sotto.local_services/1",
     "Serve all instances of this node again"});
inline constexpr TypedRoute<ServiceIdRequest, LocalInstance> kPostServicePass(
    {"POST", "/v1/services/pass", Permission::kApp, Pool::kStatus, "sotto.local_service/1",
     "Report that an instance with a TTL check is healthy"});
inline constexpr TypedRoute<ServiceIdRequest, LocalInstance> kPostServiceFail(
    {"POST", "/v1/services/fail", Permission::kApp, Pool::kStatus, "sotto.local_service/1",
     "Report that an instance with a TTL check is unhealthy"});
inline constexpr TypedRoute<RenderReport, RenderReport> kPostRenderReport(
    {"POST", "/v1/render/report", Permission::kApp, Pool::kStatus, "sotto.render_report/1",
     "Report whether a rendered file is up to date"});
inline constexpr TypedRoute<VipReport, VipNotice> kPostVipReport(
    {"POST", "/v1/vips/report", Permission::kAdmin, Pool::kStatus, "sotto.vip_notice/1",
     "Report the state of a candidate for a virtual IP address"});
inline constexpr TypedRoute<VipsRequest, std::vector<VipStatus>> kGetVips(
    {"GET", "/v1/vips", Permission::kRead, Pool::kStatus, "sotto.vips/1",
     "List the holder and the standbys of each virtual IP address"});
inline constexpr TypedRoute<EmptyRequest, EvictedMembers> kGetEvictions(
    {"GET", "/v1/evictions", Permission::kRead, Pool::kStatus, "sotto.evictions/1",
     "List the names of the evicted hosts"});
inline constexpr TypedRoute<OwnerRequest, KeyOwners> kGetOwner(
    {"GET", "/v1/owner", Permission::kRead, Pool::kStatus, "sotto.owner/1",
     "Find the instances that own a key"});
inline constexpr TypedRoute<EmptyRequest, LeaseOverview> kGetLeases(
    {"GET", "/v1/leases", Permission::kRead, Pool::kInline, "sotto.leases/1",
     "List the held leases and the voters"});
inline constexpr TypedRoute<AcquireLeaseRequest, GrantedLease> kPostLeaseAcquire(
    {"POST", "/v1/leases/acquire", Permission::kApp, Pool::kInline, "sotto.lease/1",
     "Acquire a lease"});
inline constexpr TypedRoute<LeaseHandleRequest, GrantedLease> kPostLeaseRenew(
    {"POST", "/v1/leases/renew", Permission::kApp, Pool::kInline, "sotto.lease/1",
     "Renew a lease"});
inline constexpr TypedRoute<LeaseHandleRequest, ReleasedLease> kPostLeaseRelease(
    {"POST", "/v1/leases/release", Permission::kApp, Pool::kInline, "sotto.lease_released/1",
     "Release a lease"});
inline constexpr TypedRoute<LeaseVotersRequest, LeaseVotersNamed> kPostLeaseVoters(
    {"POST", "/v1/leases/voters", Permission::kAdmin, Pool::kInline, "sotto.lease_voters/1",
     "Name or reset the voters"});

std::span<const Route* const> AllRoutes();

}  // namespace sotto::api

#endif  // SOTTO_GOSSIP_SERVER_API_ROUTES_H_
