// The route table of the admin API. Each route has a method, a path, a permission, a thread pool,
// and the types of its request and response. The daemon, its clients and the OpenAPI document all
// use this table.
//
// Ownership: the routes are constants. Threads: any. Errors: none.
#ifndef SOTTO_CMD_API_ROUTES_H_
#define SOTTO_CMD_API_ROUTES_H_

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "cmd/api/leases/messages.h"
#include "cmd/api/requests.h"
#include "cmd/api/responses.h"
#include "cmd/api/services/messages.h"
#include "cmd/api/topics/messages.h"
#include "cmd/api/type.h"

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
           style == Style::kTopicStream;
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

extern const TypedRoute<EmptyRequest, Version> kGetVersion;
extern const TypedRoute<EmptyRequest, Status> kGetStatus;
extern const TypedRoute<MembersRequest, std::vector<Member>> kGetMembers;
extern const TypedRoute<MemberRequest, Member> kGetMember;
extern const TypedRoute<EmptyRequest, Map<std::string>> kGetTags;
extern const TypedRoute<TagsRequest, Map<std::string>> kPostTags;
extern const TypedRoute<JoinRequest, Joined> kPostJoin;
extern const TypedRoute<LeaveRequest, Left> kPostLeave;
extern const TypedRoute<CostRequest, Warnings> kGetCost;
extern const TypedRoute<NameRequest, Forgotten> kPostForget;
extern const TypedRoute<EvictRequest, Eviction> kPostEvict;
extern const TypedRoute<EmptyRequest, Reloaded> kPostReload;
extern const TypedRoute<EventsRequest, std::vector<Event>> kGetEvents;
extern const TypedRoute<StreamRequest, std::vector<Member>> kGetStream;
extern const TypedRoute<EventRequest, EventSent> kPostEvent;
extern const TypedRoute<QueryRequest, QuerySummary> kPostQuery;
extern const TypedRoute<PublishRequest, Published> kPostTopic;
extern const TypedRoute<SubscribeRequest, EmptyRequest> kGetTopic;
extern const TypedRoute<PingRequest, Ping> kGetPing;
extern const TypedRoute<RttRequest, Rtt> kGetRtt;
extern const TypedRoute<TimeoutRequest, Reach> kGetReach;
extern const TypedRoute<KeysRequest, std::vector<Key>> kGetKeys;
extern const TypedRoute<KeyStatusRequest, KeyStatus> kGetKeyStatus;
extern const TypedRoute<KeyHistoryRequest, std::vector<KeyChange>> kGetKeyHistory;
extern const TypedRoute<PrepareKeyRequest, PreparedKey> kPostKeyPrepare;
extern const TypedRoute<ReplaceKeyRequest, PreparedKey> kPostKeyReplace;
extern const TypedRoute<ActivateKeyRequest, KeyStep> kPostKeyActivate;
extern const TypedRoute<RemoveKeyRequest, KeyStep> kPostKeyRemove;
extern const TypedRoute<VerifyKeysRequest, std::vector<KeyCheck>> kPostKeyVerify;
extern const TypedRoute<EmptyRequest, std::vector<Certificate>> kGetCerts;
extern const TypedRoute<EmptyRequest, std::vector<MemberCertificate>> kGetMemberCerts;
extern const TypedRoute<NameRequest, IssuerAdded> kPostIssuer;
extern const TypedRoute<RemoveIssuerRequest, IssuerRemoved> kPostIssuerRemove;
extern const TypedRoute<EmptyRequest, CaStatus> kGetCa;
extern const TypedRoute<PrepareCaRequest, CaRecovery> kPostCaPrepare;
extern const TypedRoute<RotateCaRequest, CaStatus> kPostCaRotate;
extern const TypedRoute<EmptyRequest, CaRecovery> kPostCaRecovery;
extern const TypedRoute<InviteRequest, Invitation> kPostInvite;
extern const TypedRoute<EmptyRequest, std::vector<Token>> kGetTokens;
extern const TypedRoute<RevokeTokenRequest, TokenRevoked> kPostTokenRevoke;
extern const TypedRoute<EmptyRequest, InvitationsEnded> kPostInviteEnd;
extern const TypedRoute<EmptyRequest, std::vector<Group>> kGetGroups;
extern const TypedRoute<GroupRuleRequest, GroupRuleSet> kPostGroup;
extern const TypedRoute<StateRequest, std::vector<MemberDocument>> kGetState;
extern const TypedRoute<StateRequest, std::vector<MemberDocument>> kGetStateStream;
extern const TypedRoute<StateUpdateRequest, StateUpdated> kPostState;
extern const TypedRoute<ServicesRequest, std::vector<Instance>> kGetServices;
extern const TypedRoute<ServicesRequest, std::vector<Instance>> kGetServicesStream;
extern const TypedRoute<EmptyRequest, std::vector<LocalInstance>> kGetLocalServices;
extern const TypedRoute<AddServiceRequest, LocalInstance> kPostService;
extern const TypedRoute<ServiceIdRequest, LocalInstance> kPostServiceRemove;
extern const TypedRoute<ServiceIdRequest, LocalInstance> kPostServiceDrain;
extern const TypedRoute<ServiceIdRequest, LocalInstance> kPostServiceUndrain;
extern const TypedRoute<EmptyRequest, std::vector<LocalInstance>> kPostHostDrain;
extern const TypedRoute<EmptyRequest, std::vector<LocalInstance>> kPostHostUndrain;
extern const TypedRoute<ServiceIdRequest, LocalInstance> kPostServicePass;
extern const TypedRoute<ServiceIdRequest, LocalInstance> kPostServiceFail;
extern const TypedRoute<RenderReport, RenderReport> kPostRenderReport;
extern const TypedRoute<VipReport, VipNotice> kPostVipReport;
extern const TypedRoute<VipsRequest, std::vector<VipStatus>> kGetVips;
extern const TypedRoute<EmptyRequest, EvictedMembers> kGetEvictions;
extern const TypedRoute<OwnerRequest, KeyOwners> kGetOwner;
extern const TypedRoute<EmptyRequest, LeaseOverview> kGetLeases;
extern const TypedRoute<AcquireLeaseRequest, GrantedLease> kPostLeaseAcquire;
extern const TypedRoute<LeaseHandleRequest, GrantedLease> kPostLeaseRenew;
extern const TypedRoute<LeaseHandleRequest, ReleasedLease> kPostLeaseRelease;
extern const TypedRoute<LeaseVotersRequest, LeaseVotersNamed> kPostLeaseVoters;

std::span<const Route* const> AllRoutes();

}  // namespace sotto::api

#endif  // SOTTO_CMD_API_ROUTES_H_
