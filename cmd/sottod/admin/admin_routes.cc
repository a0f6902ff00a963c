#include "cmd/sottod/admin/admin_routes.h"

#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "cmd/config/address.h"
#include "cmd/config/config.h"
#include "cmd/sottod/admin/api_ca.h"
#include "cmd/sottod/admin/api_json.h"
#include "cmd/sottod/admin/api_keys_json.h"
#include "cmd/sottod/admin/api_request.h"
#include "cmd/sottod/admin/api_talk_json.h"
#include "cmd/sottod/admin/api_tokens.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/member.h"
#include "gossip/base/status_macros.h"

namespace sotto {
namespace {

constexpr std::string_view kMemberPath = "/v1/members/";
constexpr std::string_view kStreamPath = "/v1/stream";
constexpr std::string_view kQueryPath = "/v1/query";
constexpr std::string_view kPingPath = "/v1/ping/";
constexpr std::string_view kReachPath = "/v1/reach";

struct Call {
  const ApiRequest& request;
  const ApiTarget& target;
  AdminBackend& backend;
  const EventRing& events;
};

using Answer = absl::StatusOr<std::string>;

Observer CurrentObserver(const AdminBackend& backend) {
  const DaemonSnapshot snapshot = backend.Look();
  return {snapshot.node, snapshot.unix_ms};
}

Answer GetVersion(const Call& call) {
  SOTTO_RETURN_IF_ERROR(call.target.CheckQuery({}));
  const DaemonSnapshot snapshot = call.backend.Look();
  return VersionJson({snapshot.node, snapshot.unix_ms}, snapshot.version);
}

Answer GetStatus(const Call& call) {
  SOTTO_RETURN_IF_ERROR(call.target.CheckQuery({}));
  return StatusJson(call.backend.Snapshot());
}

Answer GetMembers(const Call& call) {
  SOTTO_RETURN_IF_ERROR(call.target.CheckQuery({"all"}));
  SOTTO_ASSIGN_OR_RETURN(const std::optional<uint64_t> all, call.target.Number("all"));
  return MembersJson(call.backend.Look(), all.value_or(0) != 0);
}

Answer GetMember(const Call& call) {
  SOTTO_RETURN_IF_ERROR(call.target.CheckQuery({}));
  const std::string_view name = std::string_view(call.target.path).substr(kMemberPath.size());
  const std::vector<SuspicionCase> cases = call.backend.Cases(name);
  return MemberJson(call.backend.Look(), name, cases);
}

Answer GetPing(const Call& call) {
  SOTTO_RETURN_IF_ERROR(call.target.CheckQuery({"timeout_s", "reverse"}));
  SOTTO_ASSIGN_OR_RETURN(const std::optional<uint64_t> reverse, call.target.Number("reverse"));
  SOTTO_ASSIGN_OR_RETURN(const std::chrono::milliseconds timeout, call.target.Timeout());
  const std::string_view name = std::string_view(call.target.path).substr(kPingPath.size());
  SOTTO_ASSIGN_OR_RETURN(const PingResult outcome, reverse.value_or(0) != 0
                                                       ? call.backend.ReversePing(name, timeout)
                                                       : call.backend.Ping(name, timeout));
  return PingJson(CurrentObserver(call.backend), name, outcome);
}

Answer GetRtt(const Call& call) {
  SOTTO_RETURN_IF_ERROR(call.target.CheckQuery({"a", "b"}));
  const Observer observer = CurrentObserver(call.backend);
  const std::string a = call.target.Text("a");
  if (a.empty()) {
    return BadRequest(
        "the parameter \"a\" is missing: name the member to measure the round-trip time from");
  }
  std::string b = call.target.Text("b");
  if (b.empty()) b = observer.node;
  SOTTO_ASSIGN_OR_RETURN(const Duration rtt, call.backend.Rtt(a, b));
  return RttJson(observer, a, b, rtt);
}

Answer GetReach(const Call& call) {
  SOTTO_RETURN_IF_ERROR(call.target.CheckQuery({"timeout_s"}));
  SOTTO_ASSIGN_OR_RETURN(const std::chrono::milliseconds timeout, call.target.Timeout());
  SOTTO_ASSIGN_OR_RETURN(const ReachReport report, call.backend.Reach(timeout));
  return ReachJson(call.backend.Look(), report);
}

Answer PostEvent(const Call& call) {
  SOTTO_ASSIGN_OR_RETURN(const EventParams params, ParseEventBody(call.request.body));
  SOTTO_RETURN_IF_ERROR(call.backend.SendEvent(params));
  return EventSentJson(CurrentObserver(call.backend), params);
}

Answer GetEvents(const Call& call) {
  SOTTO_RETURN_IF_ERROR(call.target.CheckQuery({"since", "limit"}));
  SOTTO_ASSIGN_OR_RETURN(const std::optional<uint64_t> since, call.target.Number("since"));
  SOTTO_ASSIGN_OR_RETURN(const std::optional<uint64_t> asked, call.target.Number("limit"));
  const size_t limit =
      std::min<uint64_t>(asked.value_or(EventRing::kCapacity), EventRing::kCapacity);
  const EventRing::Page page =
      since ? call.events.Read(*since, limit) : call.events.ReadLast(limit);
  return EventsJson(CurrentObserver(call.backend), page);
}

Answer GetTags(const Call& call) {
  SOTTO_RETURN_IF_ERROR(call.target.CheckQuery({}));
  return TagsJson(CurrentObserver(call.backend), call.backend.Tags());
}

absl::StatusOr<KeyOverview> KeysOf(const Call& call) {
  SOTTO_RETURN_IF_ERROR(call.target.CheckQuery({"ask", "removed"}));
  SOTTO_ASSIGN_OR_RETURN(const std::optional<uint64_t> ask, call.target.Number("ask"));
  SOTTO_ASSIGN_OR_RETURN(const std::optional<uint64_t> removed, call.target.Number("removed"));
  return call.backend.keys().Keys(ask.value_or(0) != 0, removed.value_or(0) != 0);
}

Answer GetKeys(const Call& call) {
  SOTTO_ASSIGN_OR_RETURN(const KeyOverview keys, KeysOf(call));
  return KeysJson(CurrentObserver(call.backend), keys);
}

Answer GetKeyStatus(const Call& call) {
  SOTTO_ASSIGN_OR_RETURN(const KeyOverview keys, KeysOf(call));
  return KeyStatusJson(CurrentObserver(call.backend), keys);
}

Answer GetKeyHistory(const Call& call) {
  SOTTO_RETURN_IF_ERROR(call.target.CheckQuery({"limit"}));
  SOTTO_ASSIGN_OR_RETURN(const std::optional<uint64_t> limit, call.target.Number("limit"));
  SOTTO_ASSIGN_OR_RETURN(
      const std::vector<KeyEvent> rows,
      call.backend.keys().KeyHistory(std::min<uint64_t>(limit.value_or(100), 10'000)));
  return KeyHistoryJson(CurrentObserver(call.backend), rows);
}

// Who gave the order, as the history shows it.
std::string ActorOf(const Call& call) { return absl::StrCat("uid ", call.request.peer_uid); }

Answer PostKeyPrepare(const Call& call) {
  SOTTO_ASSIGN_OR_RETURN(PrepareOrder order, ParsePrepareBody(call.request.body));
  order.actor = ActorOf(call);
  SOTTO_ASSIGN_OR_RETURN(const PrepareOutcome outcome, call.backend.keys().PrepareKey(order));
  return KeyPrepareJson(CurrentObserver(call.backend), outcome);
}

Answer PostKeyReplace(const Call& call) {
  SOTTO_ASSIGN_OR_RETURN(ReplaceOrder order, ParseReplaceBody(call.request.body));
  order.actor = ActorOf(call);
  SOTTO_ASSIGN_OR_RETURN(const PrepareOutcome outcome, call.backend.keys().ReplaceKey(order));
  return KeyPrepareJson(CurrentObserver(call.backend), outcome);
}

Answer PostKeyActivate(const Call& call) {
  SOTTO_ASSIGN_OR_RETURN(ActivateOrder order, ParseActivateBody(call.request.body));
  order.actor = ActorOf(call);
  SOTTO_RETURN_IF_ERROR(call.backend.keys().ActivateKey(order));
  return KeyStepJson("sotto.key_activate/1", CurrentObserver(call.backend), order.generation);
}

Answer PostKeyRemove(const Call& call) {
  SOTTO_ASSIGN_OR_RETURN(RemoveOrder order, ParseRemoveBody(call.request.body));
  order.actor = ActorOf(call);
  SOTTO_RETURN_IF_ERROR(call.backend.keys().RemoveKey(order));
  return KeyStepJson("sotto.key_remove/1", CurrentObserver(call.backend), order.generation);
}

Answer PostKeyVerify(const Call& call) {
  SOTTO_ASSIGN_OR_RETURN(const bool repair, ParseVerifyBody(call.request.body));
  SOTTO_ASSIGN_OR_RETURN(const std::vector<KeyCheck> checks,
                         call.backend.keys().VerifyKeys(repair, ActorOf(call)));
  return KeyVerifyJson(CurrentObserver(call.backend), checks);
}

Answer GetCerts(const Call& call) {
  SOTTO_RETURN_IF_ERROR(call.target.CheckQuery({}));
  return CertsJson(call.backend.Look());
}

Answer GetMemberCerts(const Call& call) {
  SOTTO_RETURN_IF_ERROR(call.target.CheckQuery({}));
  return MemberCertsJson(CurrentObserver(call.backend), call.backend.MemberCertificates());
}

Answer PostJoin(const Call& call) {
  SOTTO_ASSIGN_OR_RETURN(const JoinBody body, ParseJoinBody(call.request.body));
  SOTTO_ASSIGN_OR_RETURN(const int answered, call.backend.Join(body.contacts, body.timeout));
  return JoinJson(CurrentObserver(call.backend), answered);
}

// What takes the authority's key, or gives the cluster's, is more than admin.group has.
absl::Status CheckIsOwner(const Call& call) {
  if (call.request.peer_uid == 0 || call.request.peer_uid == int64_t{geteuid()}) {
    return absl::OkStatus();
  }
  return CodedError(
      absl::StatusCode::kPermissionDenied, "NOT_PERMITTED",
      absl::StrCat("user ", call.request.peer_uid,
                   " may not invite or evict hosts: only root and the user that runs sottod may"));
}

Answer PostEvict(const Call& call) {
  SOTTO_RETURN_IF_ERROR(CheckIsOwner(call));
  SOTTO_ASSIGN_OR_RETURN(const EvictOrder order, ParseEvictBody(call.request.body));
  SOTTO_ASSIGN_OR_RETURN(const EvictOutcome outcome, call.backend.Evict(order));
  return EvictJson(CurrentObserver(call.backend), order.name, outcome);
}

Answer PostInvite(const Call& call) {
  SOTTO_RETURN_IF_ERROR(CheckIsOwner(call));
  SOTTO_ASSIGN_OR_RETURN(const InviteParams params, ParseInviteBody(call.request.body));
  SOTTO_ASSIGN_OR_RETURN(const std::string token, call.backend.Invite(params));
  return InviteJson(CurrentObserver(call.backend), params, token);
}

Answer GetTokens(const Call& call) {
  SOTTO_RETURN_IF_ERROR(CheckIsOwner(call));
  SOTTO_RETURN_IF_ERROR(call.target.CheckQuery({}));
  SOTTO_ASSIGN_OR_RETURN(const std::vector<TokenInfo> tokens, call.backend.ListTokens());
  return TokensJson(CurrentObserver(call.backend), tokens);
}

Answer PostTokenRevoke(const Call& call) {
  SOTTO_RETURN_IF_ERROR(CheckIsOwner(call));
  SOTTO_ASSIGN_OR_RETURN(const std::string id, ParseTokenIdBody(call.request.body));
  SOTTO_ASSIGN_OR_RETURN(const UnconfirmedIssuers unconfirmed, call.backend.RevokeToken(id));
  return TokenRevokedJson(CurrentObserver(call.backend), id, unconfirmed);
}

Answer PostInviteEnd(const Call& call) {
  SOTTO_RETURN_IF_ERROR(CheckIsOwner(call));
  SOTTO_ASSIGN_OR_RETURN(const size_t ended, call.backend.EndInvitations());
  return InvitationsEndedJson(CurrentObserver(call.backend), ended);
}

Answer PostIssuer(const Call& call) {
  SOTTO_RETURN_IF_ERROR(CheckIsOwner(call));
  SOTTO_ASSIGN_OR_RETURN(const std::string name, ParseNameBody(call.request.body));
  SOTTO_ASSIGN_OR_RETURN(const IssuerOutcome outcome, call.backend.AddIssuer(name));
  return IssuerAddedJson(CurrentObserver(call.backend), name, outcome);
}

absl::StatusOr<CaAdmin*> CaOf(const Call& call) {
  if (call.request.method == "POST") SOTTO_RETURN_IF_ERROR(CheckIsOwner(call));
  if (CaAdmin* const ca = call.backend.ca()) return ca;
  return CodedError(absl::StatusCode::kNotFound, "API_UNKNOWN_CALL", "this daemon manages no CA");
}

Answer GetCa(const Call& call) {
  SOTTO_RETURN_IF_ERROR(call.target.CheckQuery({}));
  SOTTO_ASSIGN_OR_RETURN(CaAdmin* const ca, CaOf(call));
  return CaJson(CurrentObserver(call.backend), ca->Status());
}

Answer PostCaPrepare(const Call& call) {
  SOTTO_ASSIGN_OR_RETURN(CaAdmin* const ca, CaOf(call));
  SOTTO_ASSIGN_OR_RETURN(const bool is_compromised, ParseCaPrepareBody(call.request.body));
  SOTTO_ASSIGN_OR_RETURN(const CaRecovery recovery, ca->Prepare(is_compromised));
  return CaRecoveryJson(CurrentObserver(call.backend), recovery);
}

Answer PostCaRotate(const Call& call) {
  SOTTO_ASSIGN_OR_RETURN(CaAdmin* const ca, CaOf(call));
  SOTTO_ASSIGN_OR_RETURN(const CaRotateOrder order, ParseCaRotateBody(call.request.body));
  SOTTO_RETURN_IF_ERROR(ca->Rotate(order));
  return CaJson(CurrentObserver(call.backend), ca->Status());
}

Answer PostCaRecovery(const Call& call) {
  SOTTO_ASSIGN_OR_RETURN(CaAdmin* const ca, CaOf(call));
  SOTTO_RETURN_IF_ERROR(ParseEmptyBody(call.request.body));
  SOTTO_ASSIGN_OR_RETURN(const CaRecovery recovery, ca->Recovery());
  return CaRecoveryJson(CurrentObserver(call.backend), recovery);
}

Answer PostLeave(const Call& call) {
  SOTTO_ASSIGN_OR_RETURN(const std::chrono::milliseconds timeout,
                         ParseTimeoutBody(call.request.body));
  SOTTO_ASSIGN_OR_RETURN(const bool heard, call.backend.Leave(timeout));
  return LeaveJson(CurrentObserver(call.backend), heard);
}

Answer PostForget(const Call& call) {
  SOTTO_ASSIGN_OR_RETURN(const std::string name, ParseNameBody(call.request.body));
  SOTTO_RETURN_IF_ERROR(call.backend.Forget(name));
  return ForgetJson(CurrentObserver(call.backend), name);
}

Answer PostTags(const Call& call) {
  SOTTO_ASSIGN_OR_RETURN(const TagsBody body, ParseTagsBody(call.request.body));
  SOTTO_ASSIGN_OR_RETURN(const std::vector<Tag> tags,
                         call.backend.ChangeTags(body.set, body.unset));
  return TagsJson(CurrentObserver(call.backend), tags);
}

Answer PostReload(const Call& call) {
  SOTTO_RETURN_IF_ERROR(ParseEmptyBody(call.request.body));
  SOTTO_ASSIGN_OR_RETURN(const ReloadSummary summary, call.backend.Reload());
  return ReloadJson(CurrentObserver(call.backend), summary);
}

struct Route {
  std::string_view method;
  std::string_view path;
  Answer (*answer)(const Call&);
};

constexpr Route kRoutes[] = {
    {"GET", "/v1/version", GetVersion},
    {"GET", "/v1/status", GetStatus},
    {"GET", "/v1/members", GetMembers},
    {"GET", "/v1/events", GetEvents},
    {"GET", "/v1/tags", GetTags},
    {"GET", "/v1/keys", GetKeys},
    {"GET", "/v1/certs", GetCerts},
    {"GET", "/v1/certs/members", GetMemberCerts},
    {"POST", "/v1/issuers", PostIssuer},
    {"POST", "/v1/join", PostJoin},
    {"POST", "/v1/invite", PostInvite},
    {"POST", "/v1/invite/end", PostInviteEnd},
    {"GET", "/v1/invite/tokens", GetTokens},
    {"POST", "/v1/invite/revoke", PostTokenRevoke},
    {"POST", "/v1/leave", PostLeave},
    {"POST", "/v1/forget", PostForget},
    {"POST", "/v1/evict", PostEvict},
    {"POST", "/v1/tags", PostTags},
    {"POST", "/v1/reload", PostReload},
    {"POST", "/v1/event", PostEvent},
    {"GET", "/v1/ca", GetCa},
    {"POST", "/v1/ca/prepare", PostCaPrepare},
    {"POST", "/v1/ca/rotate", PostCaRotate},
    {"POST", "/v1/ca/recovery", PostCaRecovery},
    {"GET", "/v1/rtt", GetRtt},
    {"GET", kReachPath, GetReach},
    {"GET", "/v1/keys/status", GetKeyStatus},
    {"GET", "/v1/keys/history", GetKeyHistory},
    {"POST", "/v1/keys/prepare", PostKeyPrepare},
    {"POST", "/v1/keys/replace", PostKeyReplace},
    {"POST", "/v1/keys/activate", PostKeyActivate},
    {"POST", "/v1/keys/remove", PostKeyRemove},
    {"POST", "/v1/keys/verify", PostKeyVerify},
};

// The member that a call is about; empty where it is about none, or about what is no name.
std::string MemberOf(const Call& call) {
  const std::string& path = call.target.path;
  std::string name;
  for (const std::string_view prefix : {kMemberPath, kPingPath}) {
    if (path.starts_with(prefix)) name = path.substr(prefix.size());
  }
  if (path == "/v1/rtt") name = call.target.Text("a");
  if (path == "/v1/forget") name = ParseNameBody(call.request.body).value_or("");
  return IsValidMemberName(name) ? name : "";
}

// `own` and what the request names, for the advice of the pages.
RealValues WithNamed(const Call& call, const RealValues& own) {
  RealValues values = own;
  if (const std::string name = MemberOf(call); !name.empty()) {
    for (const char* command : {"sotto ping ", "sotto members show ", "sotto forget "}) {
      values.emplace_back(absl::StrCat(command, "NAME"), command + name);
    }
  }
  if (call.target.path != "/v1/join") return values;
  const absl::StatusOr<JoinBody> join = ParseJoinBody(call.request.body);
  if (!join.ok() || join->contacts.size() != 1) return values;
  const auto contact = ParseConfigAddress(join->contacts.front(), kDefaultPort);
  if (!contact.ok()) return values;
  values.emplace_back(absl::StrCat("HOST ", kDefaultPort),
                      absl::StrCat(contact->host, " ", contact->port));
  return values;
}

int HttpStatusOf(const absl::Status& status) {
  // 403 is about the caller; a certificate or file that is refused to the daemon is a state to
  // mend.
  if (ErrorCode(status) == "NOT_PERMITTED") return 403;
  switch (status.code()) {
    case absl::StatusCode::kInvalidArgument:
    case absl::StatusCode::kOutOfRange:
      return 400;
    case absl::StatusCode::kNotFound:
      return 404;
    case absl::StatusCode::kAlreadyExists:
    case absl::StatusCode::kAborted:
    case absl::StatusCode::kUnauthenticated:
    case absl::StatusCode::kPermissionDenied:
    case absl::StatusCode::kFailedPrecondition:
      return 409;
    case absl::StatusCode::kResourceExhausted:
      return 429;
    case absl::StatusCode::kUnavailable:
      return 503;
    case absl::StatusCode::kDeadlineExceeded:
      return 504;
    default:
      return 500;
  }
}

// The methods of a call, as the header Allow has them; empty if there is no such call.
std::string MethodsOf(std::string_view path) {
  const auto names_one = [path](std::string_view prefix) {
    return path.starts_with(prefix) && path.size() > prefix.size();
  };
  if (path == kStreamPath) return "GET";
  if (path == kQueryPath) return "POST";
  bool get = names_one(kMemberPath) || names_one(kPingPath);
  bool post = false;
  for (const Route& route : kRoutes) {
    if (route.path != path) continue;
    (route.method == "GET" ? get : post) = true;
  }
  if (!get) return post ? "POST" : "";
  return post ? "GET, HEAD, POST" : "GET, HEAD";
}

}  // namespace

ApiReply Problem(const absl::Status& status, const RealValues& values) {
  const int http_status = HttpStatusOf(status);
  return {http_status, "application/problem+json", ProblemJson(http_status, status, values), ""};
}

ApiReply Problem(int http_status, std::string_view code, std::string_view message) {
  return {http_status, "application/problem+json",
          ProblemJson(http_status, CodedError(absl::StatusCode::kUnknown, code, message)), ""};
}

Pace PaceOf(const ApiRequest& request) {
  if (request.method == "POST") return Pace::kCommand;
  const std::string_view target = request.target;
  const std::string_view path = target.substr(0, target.find('?'));
  if (path == kReachPath || path.starts_with(kPingPath)) return Pace::kCommand;
  if (path == "/v1/invite/tokens") return Pace::kCommand;
  // These ask the database, too.
  if (path.starts_with("/v1/keys") || path == "/v1/ca") return Pace::kCommand;
  const bool asks_node = path == "/v1/status" || path == "/v1/rtt" || path == "/v1/certs/members" ||
                         path.starts_with(kMemberPath);
  return asks_node ? Pace::kSlowLook : Pace::kAtOnce;
}

bool IsLook(const ApiRequest& request) {
  constexpr std::string_view kLooks[] = {"/v1/version",     "/v1/status",        "/v1/members",
                                         "/v1/events",      "/v1/stream",        "/v1/tags",
                                         "/v1/certs",       "/v1/certs/members", "/v1/keys/history",
                                         "/v1/keys/status", kReachPath};
  const std::string_view target = request.target;
  const size_t query = target.find('?');
  const std::string_view path = target.substr(0, query);
  // To ask members for their keys writes down what they say.
  const bool asks = query != std::string_view::npos && target.find("ask=", query) != target.npos;
  return request.method == "GET" && !asks &&
         (path.starts_with(kMemberPath) ||
          std::find(std::begin(kLooks), std::end(kLooks), path) != std::end(kLooks));
}

std::optional<StreamRequest> AsStreamRequest(const ApiRequest& request,
                                             std::string_view last_event_id) {
  if (request.method != "GET" || !request.target.starts_with(kStreamPath)) return std::nullopt;
  const absl::StatusOr<ApiTarget> target = ParseTarget(request.target);
  if (!target.ok() || target->path != kStreamPath) return std::nullopt;
  StreamRequest out;
  out.status = target->CheckQuery({"since"});
  if (!out.status.ok()) return out;
  // A browser or library that reconnects names the last event that it has seen; that wins over the
  // address it was first given.
  const bool resumes = !last_event_id.empty();
  const ApiTarget header{"", {{"Last-Event-ID", std::string(last_event_id)}}};
  const absl::StatusOr<std::optional<uint64_t>> number =
      resumes ? header.Number("Last-Event-ID") : target->Number("since");
  out.status = number.status();
  if (number.ok() && *number) out.since = **number + (resumes ? 1 : 0);
  return out;
}

std::optional<QueryCall> AsQueryCall(const ApiRequest& request) {
  if (request.method != "POST" || !request.target.starts_with(kQueryPath)) return std::nullopt;
  const absl::StatusOr<ApiTarget> target = ParseTarget(request.target);
  if (!target.ok() || target->path != kQueryPath) return std::nullopt;
  QueryCall out;
  out.status = target->CheckQuery({});
  if (!out.status.ok()) return out;
  absl::StatusOr<QueryParams> order = ParseQueryBody(request.body);
  out.status = order.status();
  if (order.ok()) out.order = *std::move(order);
  return out;
}

std::string QueryReplyEvent(const QueryReply& reply) {
  return absl::StrCat("event: reply\ndata: ", QueryReplyJson(reply), "\n\n");
}

std::string QueryEndEvent(const AdminBackend& backend, const QueryParams& params,
                          const QuerySummary& outcome) {
  return absl::StrCat(
      "event: summary\ndata: ", QueryEndJson(CurrentObserver(backend), params, outcome), "\n\n");
}

ApiReply AnswerRequest(const ApiRequest& request, AdminBackend& backend, const EventRing& events,
                       const RealValues& own) {
  const absl::StatusOr<ApiTarget> target = ParseTarget(request.target);
  if (!target.ok()) return Problem(target.status());
  const Call call{request, *target, backend, events};

  const auto reply = [&](const Answer& answer) {
    if (request.method == "POST") {
      backend.Audit(target->path, request.peer_uid, request.peer_pid, answer.status());
    }
    if (!answer.ok()) return Problem(answer.status(), WithNamed(call, own));
    return ApiReply{200, "application/json", *answer, ""};
  };
  for (const Route& route : kRoutes) {
    if (route.path != target->path || route.method != request.method) continue;
    if (request.method == "POST") {
      if (const absl::Status query = target->CheckQuery({}); !query.ok()) return reply(query);
    }
    return reply(route.answer(call));
  }
  const std::string methods = MethodsOf(target->path);
  if (request.method == "GET" && methods.starts_with("GET, HEAD")) {
    return reply(target->path.starts_with(kPingPath) ? GetPing(call) : GetMember(call));
  }
  if (!methods.empty()) {
    ApiReply refusal =
        Problem(405, "API_METHOD", "HTTP method not allowed; this route accepts " + methods);
    refusal.allow = methods;
    return refusal;
  }
  return Problem(404, "API_UNKNOWN_CALL", "sottod has no such API route");
}

}  // namespace sotto
