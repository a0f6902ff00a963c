#include "gossip/server/admin/admin_routes.h"

#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cmath>
#include <type_traits>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "gossip/agent/enroll/token.h"
#include "gossip/agent/findings/releases.h"
#include "gossip/agent/hosts/member_support.h"
#include "gossip/agent/keys/unmet.h"
#include "gossip/base/clock.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/admin/api_json.h"
#include "gossip/server/admin/api_keys_json.h"
#include "gossip/server/admin/recovery_reply.h"
#include "gossip/server/api/json_text.h"
#include "gossip/server/apps/state_guard.h"
#include "gossip/server/config/address.h"
#include "gossip/server/config/config.h"
#include "gossip/server/config/services/service_findings.h"
#include "gossip/server/handlers/api_responders.h"
#include "gossip/server/leases/lease_routes.h"
#include "gossip/server/leases/vip_monitor.h"
#include "gossip/server/services/check_address.h"
#include "gossip/server/services/service_json.h"
#include "gossip/server/services/service_registry.h"
#include "gossip/server/topics/watched_publishers.h"
#include "sotto/coded_error.h"
#include "sotto/group_rule.h"
#include "sotto/member.h"

namespace sotto {
namespace {

constexpr double kCommandTimeoutS = 5;

struct Call {
  const ApiRequest& request;
  AdminBackend& backend;
  const EventRing& events;
  Placeholders* advice;                            // for the advice in an error
  std::shared_ptr<const SecretBytes>* secret_end;  // for HttpResponse
};

using Answer = absl::StatusOr<std::string>;

Observer CurrentObserver(const AdminBackend& backend) {
  const DaemonSnapshot snapshot = backend.Look();
  return {snapshot.node, snapshot.unix_ms};
}

// Who made the request, as the key history shows it.
std::string ActorOf(const Call& call) { return absl::StrCat("uid ", call.request.peer_uid); }

void AdviseAbout(const Call& call, const std::string& member) {
  if (IsValidMemberName(member)) call.advice->member = member;
}

std::chrono::milliseconds TimeoutFrom(std::optional<double> seconds) {
  return std::chrono::milliseconds(
      std::max<int64_t>(1, std::llround(seconds.value_or(kCommandTimeoutS) * 1000)));
}

std::vector<Tag> TagsFrom(const api::Map<std::string>& map) {
  std::vector<Tag> tags;
  for (const auto& [key, value] : map) tags.push_back({key, value});
  return tags;
}

absl::StatusOr<std::string> PayloadFrom(const api::RequestPayload& content) {
  if (!content.payload_base64) return content.payload.value_or("");
  if (content.payload) return api::BadRequest("set only one of \"payload\" and \"payload_base64\"");
  std::string bytes;
  if (absl::Base64Unescape(*content.payload_base64, &bytes)) return bytes;
  return api::BadRequest("\"payload_base64\" is not valid base64");
}

absl::StatusOr<CaAdmin*> CaOf(const Call& call) {
  if (CaAdmin* const ca = call.backend.cluster().ca()) return ca;
  return CodedError(absl::StatusCode::kNotFound, codes::kApiUnknownCall,
                    "this daemon manages no CA");
}

absl::StatusOr<std::vector<HealthNote>> GuardChange(const Call& call, const PlannedChange& change,
                                                    bool is_strict) {
  std::vector<HealthNote> warnings = call.backend.cluster().Cost(change);
  SOTTO_RETURN_IF_ERROR(CheckCost(warnings, is_strict));
  return warnings;
}

Answer GetCost(const Call& call, const api::CostRequest& request) {
  if (request.group.empty() != request.allow.empty()) {
    return api::BadRequest("set both of \"group\" and \"allow\", or neither");
  }
  if (std::string error; !request.allow.empty() && !GroupRule::Parse(request.allow, &error)) {
    return api::BadRequest("\"allow\" is not a valid rule: " + error);
  }
  const std::vector<std::string> voters = absl::StrSplit(request.voters, ',', absl::SkipEmpty());
  const PlannedChange change{.evict = request.evict,
                             .leave = request.leave,
                             .voters = voters,
                             .group = request.group,
                             .allow = request.allow,
                             .skip_voters = request.skip_voters};
  return Respond(api::kGetCost, CurrentObserver(call.backend),
                 ToApiWarnings(call.backend.cluster().Cost(change)));
}

Answer GetVersion(const Call& call, const api::EmptyRequest&) {
  const DaemonSnapshot snapshot = call.backend.Look();
  return VersionJson({snapshot.node, snapshot.unix_ms}, snapshot.version);
}

Answer GetStatus(const Call& call, const api::EmptyRequest&) {
  return StatusJson(call.backend.Snapshot());
}

Answer GetMembers(const Call& call, const api::MembersRequest& request) {
  return MembersJson(call.backend.Look(), request.all);
}

Answer GetMember(const Call& call, const api::MemberRequest& request) {
  AdviseAbout(call, request.name);
  const std::vector<SuspicionCase> cases = call.backend.Cases(request.name);
  return MemberJson(call.backend.Look(), request.name, cases);
}

Answer GetTags(const Call& call, const api::EmptyRequest&) {
  return TagsJson(CurrentObserver(call.backend), call.backend.Tags());
}

Answer PostTags(const Call& call, const api::TagsRequest& request) {
  SOTTO_ASSIGN_OR_RETURN(
      const TagsOutcome outcome,
      call.backend.ChangeTags(TagsFrom(request.set), request.unset, request.persist));
  return TagsJson(CurrentObserver(call.backend), outcome.tags, outcome.is_changed);
}

Answer PostJoin(const Call& call, const api::JoinRequest& request) {
  if (const auto contact = ParseConfigAddress(request.contacts.front(), kDefaultPort);
      contact.ok() && request.contacts.size() == 1) {
    call.advice->contact = absl::StrCat(contact->host, " ", contact->port);
  }
  SOTTO_ASSIGN_OR_RETURN(const int answered,
                         call.backend.Join(request.contacts, TimeoutFrom(request.timeout_s)));
  return Respond(api::kPostJoin, CurrentObserver(call.backend), {static_cast<uint64_t>(answered)});
}

Answer PostLeave(const Call& call, const api::LeaveRequest& request) {
  const int64_t start_ns = SteadyNanos();
  SOTTO_ASSIGN_OR_RETURN(const auto warnings, GuardChange(call, {.leave = true}, request.strict));
  std::chrono::milliseconds timeout = TimeoutFrom(request.timeout_s);
  // The wait for a silent voter counts towards the timeout.
  timeout -=
      std::min(timeout / 2, std::chrono::milliseconds((SteadyNanos() - start_ns) / 1'000'000));
  SOTTO_ASSIGN_OR_RETURN(const LeaveOutcome left, call.backend.Leave(timeout, request.reset));
  return Respond(api::kPostLeave, CurrentObserver(call.backend),
                 {left.is_heard, left.is_forgotten, left.keeps_row, ToApiWarnings(warnings),
                  left.is_answered});
}

Answer PostForget(const Call& call, const api::NameRequest& request) {
  AdviseAbout(call, request.name);
  SOTTO_ASSIGN_OR_RETURN(const bool announced, call.backend.cluster().Forget(request.name));
  return Respond(api::kPostForget, CurrentObserver(call.backend), {request.name, announced});
}

Answer PostEvict(const Call& call, const api::EvictRequest& request) {
  if (!IsValidMemberName(request.name))
    return api::BadRequest("\"name\" is not a valid member name");
  const EvictOrder order{.name = request.name,
                         .line = request.line,
                         .rekey = request.rekey.value_or(false),
                         .access_removed = request.access_removed,
                         .check = request.check};
  const PlannedChange change{.evict = order.check || order.access_removed ? "" : order.name};
  SOTTO_ASSIGN_OR_RETURN(const auto warnings, GuardChange(call, change, request.strict));
  SOTTO_ASSIGN_OR_RETURN(EvictOutcome outcome, call.backend.cluster().Evict(order));
  outcome.warnings = warnings;
  return EvictJson(CurrentObserver(call.backend), request.name, outcome);
}

Answer PostReload(const Call& call, const api::EmptyRequest&) {
  SOTTO_ASSIGN_OR_RETURN(const ReloadSummary summary, call.backend.Reload());
  return Respond(api::kPostReload, CurrentObserver(call.backend),
                 {summary.applied, summary.unchanged, summary.needs_restart});
}

Answer GetEvents(const Call& call, const api::EventsRequest& request) {
  const size_t limit =
      std::min<uint64_t>(request.limit.value_or(EventRing::kCapacity), EventRing::kCapacity);
  const EventRing::Page page =
      request.since ? call.events.Read(*request.since, limit) : call.events.ReadLast(limit);
  return EventsJson(CurrentObserver(call.backend), page);
}

Answer PostEvent(const Call& call, const api::EventRequest& request) {
  SOTTO_ASSIGN_OR_RETURN(const std::string payload, PayloadFrom(request.content));
  SOTTO_RETURN_IF_ERROR(call.backend.SendEvent({request.name, payload, request.coalesce}));
  return Respond(api::kPostEvent, CurrentObserver(call.backend), {request.name, payload.size()});
}

Answer GetPing(const Call& call, const api::PingRequest& request) {
  AdviseAbout(call, request.name);
  const std::chrono::milliseconds timeout = TimeoutFrom(request.timeout_s);
  SOTTO_ASSIGN_OR_RETURN(const PingResult outcome,
                         request.reverse ? call.backend.cluster().ReversePing(request.name, timeout)
                                         : call.backend.Ping(request.name, timeout));
  return PingJson(CurrentObserver(call.backend), request.name, outcome);
}

Answer GetRtt(const Call& call, const api::RttRequest& request) {
  if (request.a.empty())
    return api::BadRequest(
        "the parameter \"a\" is missing: name the member to measure the round-trip time from");
  AdviseAbout(call, request.a);
  const Observer observer = CurrentObserver(call.backend);
  const std::string& b = request.b.empty() ? observer.node : request.b;
  SOTTO_ASSIGN_OR_RETURN(const Duration rtt, call.backend.Rtt(request.a, b));
  return Respond(api::kGetRtt, observer, {request.a, b, Seconds(rtt)});
}

Answer GetReach(const Call& call, const api::TimeoutRequest& request) {
  SOTTO_ASSIGN_OR_RETURN(const ReachReport report,
                         call.backend.cluster().Reach(TimeoutFrom(request.timeout_s)));
  return ReachJson(call.backend.Look(), report);
}

Answer GetKeys(const Call& call, const api::KeysRequest& request) {
  SOTTO_ASSIGN_OR_RETURN(const KeyOverview keys,
                         call.backend.cluster().keys().Keys(request.ask, request.removed));
  return KeysJson(CurrentObserver(call.backend), keys);
}

Answer GetKeyStatus(const Call& call, const api::KeyStatusRequest& request) {
  const bool is_leaked = request.dry_run == "now";
  if (!request.dry_run.empty() && request.dry_run != "rotate" && !is_leaked)
    return api::BadRequest("\"dry_run\" must be rotate or now");
  // The parameter `ask` needs the admin permission, and so must a dry run.
  if (!request.dry_run.empty() && !request.ask) return api::BadRequest("\"dry_run\" needs \"ask\"");
  KeyAdmin& admin = call.backend.cluster().keys();
  SOTTO_ASSIGN_OR_RETURN(KeyOverview keys, admin.Keys(request.ask, request.removed));
  if (!request.dry_run.empty()) {
    const std::vector<std::string> skip = absl::StrSplit(request.skip, ',', absl::SkipEmpty());
    keys.obstacle = admin.CheckRotation(is_leaked, skip);
  }
  return KeyStatusJson(CurrentObserver(call.backend), keys);
}

Answer GetKeyHistory(const Call& call, const api::KeyHistoryRequest& request) {
  const uint64_t limit = std::min<uint64_t>(request.limit.value_or(100), 10'000);
  SOTTO_ASSIGN_OR_RETURN(const std::vector<KeyEvent> rows,
                         call.backend.cluster().keys().KeyHistory(limit));
  return KeyHistoryJson(CurrentObserver(call.backend), rows);
}

Answer PostKeyPrepare(const Call& call, const api::PrepareKeyRequest& request) {
  const PrepareOrder order{
      .actor = ActorOf(call), .skip = request.skip, .automatic = request.automatic};
  SOTTO_ASSIGN_OR_RETURN(const PrepareOutcome outcome,
                         call.backend.cluster().keys().PrepareKey(order));
  return KeyPrepareJson(CurrentObserver(call.backend), outcome);
}

Answer PostKeyReplace(const Call& call, const api::ReplaceKeyRequest& request) {
  const ReplaceOrder order{.actor = ActorOf(call),
                           .skip = request.skip,
                           .leaked = request.leaked,
                           .lock_out = request.lock_out};
  SOTTO_ASSIGN_OR_RETURN(const PrepareOutcome outcome,
                         call.backend.cluster().keys().ReplaceKey(order));
  return KeyPrepareJson(CurrentObserver(call.backend), outcome);
}

Answer PostKeyActivate(const Call& call, const api::ActivateKeyRequest& request) {
  const ActivateOrder order{.generation = request.generation,
                            .skip = request.skip,
                            .retire_after_s = request.retire_after_s,
                            .actor = ActorOf(call)};
  SOTTO_RETURN_IF_ERROR(call.backend.cluster().keys().ActivateKey(order));
  return Respond(api::kPostKeyActivate, CurrentObserver(call.backend), {request.generation});
}

Answer PostKeyRemove(const Call& call, const api::RemoveKeyRequest& request) {
  const RemoveOrder order{
      .generation = request.generation, .lock_out = request.lock_out, .actor = ActorOf(call)};
  SOTTO_RETURN_IF_ERROR(call.backend.cluster().keys().RemoveKey(order));
  return Respond(api::kPostKeyRemove, CurrentObserver(call.backend), {request.generation});
}

Answer PostKeyVerify(const Call& call, const api::VerifyKeysRequest& request) {
  SOTTO_ASSIGN_OR_RETURN(const std::vector<KeyCheck> checks,
                         call.backend.cluster().keys().VerifyKeys(request.repair, ActorOf(call)));
  return KeyVerifyJson(CurrentObserver(call.backend), checks);
}

Answer GetCerts(const Call& call, const api::EmptyRequest&) {
  return CertsJson(call.backend.Look());
}

Answer GetMemberCerts(const Call& call, const api::EmptyRequest&) {
  return MemberCertsJson(CurrentObserver(call.backend),
                         call.backend.cluster().MemberCertificates());
}

Answer PostIssuer(const Call& call, const api::NameRequest& request) {
  SOTTO_ASSIGN_OR_RETURN(const IssuerOutcome outcome,
                         call.backend.cluster().AddIssuer(request.name));
  return Respond(api::kPostIssuer, CurrentObserver(call.backend),
                 {request.name, outcome.waiting_for, !outcome.was_issuer}, outcome.is_done);
}

Answer PostIssuerRemove(const Call& call, const api::RemoveIssuerRequest& request) {
  // Without `allow_last`, the removal itself refuses unless another issuer confirms its key.
  const auto warnings = call.backend.cluster().Cost({.delete_ca_key = request.allow_last});
  SOTTO_ASSIGN_OR_RETURN(const bool had_key,
                         call.backend.cluster().RemoveIssuer(request.allow_last));
  return Respond(api::kPostIssuerRemove, CurrentObserver(call.backend),
                 {had_key, ToApiWarnings(warnings)});
}

Answer GetCa(const Call& call, const api::EmptyRequest&) {
  SOTTO_ASSIGN_OR_RETURN(CaAdmin* const ca, CaOf(call));
  return CaJson(CurrentObserver(call.backend), ca->Status());
}

Answer RespondWithRecovery(const auto& route, const Call& call,
                           absl::StatusOr<CaRecovery> recovery) {
  if (!recovery.ok()) return recovery.status();
  std::string body = Respond(route, CurrentObserver(call.backend), {recovery->fingerprint, ""});
  *call.secret_end = SpliceRecovery(std::move(recovery->text), &body);
  return body;
}

Answer PostCaPrepare(const Call& call, const api::PrepareCaRequest& request) {
  SOTTO_ASSIGN_OR_RETURN(CaAdmin* const ca, CaOf(call));
  return RespondWithRecovery(api::kPostCaPrepare, call, ca->Prepare(request.compromised));
}

Answer PostCaRotate(const Call& call, const api::RotateCaRequest& request) {
  SOTTO_ASSIGN_OR_RETURN(CaAdmin* const ca, CaOf(call));
  for (const std::string& name : request.lock_out) {
    if (!IsValidMemberName(name)) return api::BadRequest("\"lock_out\" must contain member names");
  }
  SOTTO_RETURN_IF_ERROR(ca->Rotate({request.fingerprint, request.lock_out}));
  return CaJson(CurrentObserver(call.backend), ca->Status());
}

Answer PostCaRecovery(const Call& call, const api::EmptyRequest&) {
  SOTTO_ASSIGN_OR_RETURN(CaAdmin* const ca, CaOf(call));
  return RespondWithRecovery(api::kPostCaRecovery, call, ca->Recovery());
}

absl::StatusOr<InviteParams> InviteParamsOf(const api::InviteRequest& request) {
  InviteParams params;
  params.name = request.name;
  params.group = request.group;
  const bool is_group = !params.group.empty();
  if (is_group && request.uses) return api::BadRequest("a group token has no \"uses\"");
  params.uses = static_cast<uint32_t>(request.uses.value_or(is_group ? 0 : 1));
  params.valid_s = request.valid_s.value_or(params.valid_s);
  // The limit of a group token is checked where the token is created.
  if (!is_group && params.valid_s > api::kTokenNumberMax) {
    return api::BadRequest(
        absl::StrCat("\"valid_s\" must be an integer from 1 to ", api::kTokenNumberMax));
  }
  params.ephemeral_s = request.ephemeral_s.value_or(0);
  params.addresses = request.addresses;
  if (request.allow == "") return api::BadRequest("\"allow\" is empty; \"none\" allows nothing");
  params.allow = request.allow.value_or("");
  params.host_group = request.host_group;
  return params;
}

Answer PostInvite(const Call& call, const api::InviteRequest& request) {
  SOTTO_ASSIGN_OR_RETURN(InviteParams params, InviteParamsOf(request));
  const PlannedChange change{.group = params.group, .allow = params.allow};
  SOTTO_ASSIGN_OR_RETURN(auto warnings, GuardChange(call, change, request.strict));
  SOTTO_ASSIGN_OR_RETURN(const std::string token, call.backend.cluster().Invite(params));
  if (!params.allow.empty()) {
    const std::vector<std::string> names = MembersLackingCapabilities(*call.backend.Look().view);
    if (!names.empty())
      warnings.push_back(findings::kRuleMayNotBeEnforced.NoteAbout(names, NameList(names)));
  }
  for (const GroupEntry& entry : call.backend.cluster().ListGroupRules()) {
    if (entry.group == params.group) params.allow = entry.allow;
  }
  return InviteJson(CurrentObserver(call.backend), params, token, ToApiWarnings(warnings));
}

Answer GetGroups(const Call& call, const api::EmptyRequest&) {
  return GroupsJson(CurrentObserver(call.backend), call.backend.cluster().ListGroupRules());
}

Answer PostGroup(const Call& call, const api::GroupRuleRequest& request) {
  if (request.allow.empty() != request.unlimited) {
    return api::BadRequest("set exactly one of \"allow\" and \"unlimited\"");
  }
  const PlannedChange change{.group = request.group, .allow = request.allow};
  SOTTO_ASSIGN_OR_RETURN(const auto warnings, GuardChange(call, change, request.strict));
  SOTTO_ASSIGN_OR_RETURN(const RuleOutcome outcome,
                         call.backend.cluster().SetGroupRule(request.group, request.allow));
  return Respond(api::kPostGroup, CurrentObserver(call.backend),
                 {request.group, outcome.entry.allow, outcome.is_changed, outcome.unconfirmed,
                  outcome.not_enforcing, ToApiWarnings(warnings)},
                 outcome.unconfirmed.empty());
}

Answer GetTokens(const Call& call, const api::EmptyRequest&) {
  SOTTO_ASSIGN_OR_RETURN(const std::vector<TokenInfo> tokens, call.backend.cluster().ListTokens());
  return TokensJson(CurrentObserver(call.backend), tokens);
}

Answer PostTokenRevoke(const Call& call, const api::RevokeTokenRequest& request) {
  if (request.id.size() != kTokenIdDigits ||
      request.id.find_first_not_of("0123456789abcdef") != std::string::npos) {
    return api::BadRequest(
        absl::StrCat("\"id\" must have ", kTokenIdDigits, " hexadecimal digits"));
  }
  SOTTO_ASSIGN_OR_RETURN(const UnconfirmedIssuers unconfirmed,
                         call.backend.cluster().RevokeToken(request.id));
  return Respond(api::kPostTokenRevoke, CurrentObserver(call.backend), {request.id, unconfirmed},
                 unconfirmed.empty());
}

Answer PostInviteEnd(const Call& call, const api::EmptyRequest&) {
  SOTTO_ASSIGN_OR_RETURN(const RevokeAllOutcome outcome, call.backend.cluster().EndInvitations());
  return Respond(api::kPostInviteEnd, CurrentObserver(call.backend),
                 {outcome.tokens, outcome.unconfirmed}, outcome.unconfirmed.empty());
}

Observer StateObserver(const StateAdmin& state) { return {state.self, UnixMillis()}; }

Answer GetState(const StateAdmin& state, const api::StateRequest& request) {
  SOTTO_ASSIGN_OR_RETURN(const auto list, ListDocuments(*state.node->State(), request, state.self));
  return Respond(api::kGetState, StateObserver(state), list);
}

Answer PostState(const StateAdmin& state, const api::StateUpdateRequest& request, AppUser user) {
  SOTTO_ASSIGN_OR_RETURN(const StateUpdate update, StateUpdateOf(request));
  SOTTO_RETURN_IF_ERROR(state.guard->Check(update, user));
  const ClusterStateRef before = state.node->State();
  const StateDocument* own = before->StateOf(state.self);
  SOTTO_ASSIGN_OR_RETURN(const uint64_t version, state.node->UpdateState(update));
  const std::vector<std::string> taken_over = state.guard->Record(update, user);
  return Respond(api::kPostState, StateObserver(state),
                 {version, version != (own == nullptr ? 0 : own->version), taken_over});
}

Answer GetServices(const StateAdmin& state, const api::ServicesRequest& request) {
  SOTTO_ASSIGN_OR_RETURN(const auto instances, ListInstances(*state.node->State(), request));
  return Respond(api::kGetServices, StateObserver(state), ToApi(instances));
}

Answer GetOwner(const StateAdmin& state, const api::OwnerRequest& request) {
  SOTTO_ASSIGN_OR_RETURN(const api::KeyOwners owners, FindOwners(*state.node->State(), request));
  return Respond(api::kGetOwner, StateObserver(state), owners);
}

Answer PostRenderReport(const StateAdmin& state, const api::RenderReport& report, AppUser user) {
  SOTTO_RETURN_IF_ERROR(state.reports->Set(report, ProcessReports::Clock::now(), user));
  return Respond(api::kPostRenderReport, StateObserver(state), report);
}

Answer PostAnswer(const StateAdmin& state, const api::AnswerQueryRequest& request) {
  SOTTO_ASSIGN_OR_RETURN(const std::string payload, PayloadFrom(request.content));
  SOTTO_RETURN_IF_ERROR(state.responders->Answer(*state.node, request.id, payload));
  return Respond(api::kPostAnswer, StateObserver(state), {});
}

Answer PostVipReport(const StateAdmin& state, const api::VipReport& report) {
  SOTTO_ASSIGN_OR_RETURN(const api::VipNotice notice, state.vips->Report(report));
  return Respond(api::kPostVipReport, StateObserver(state), notice);
}

Answer GetVips(const StateAdmin& state, const api::VipsRequest& request) {
  if (request.all) SOTTO_RETURN_IF_ERROR(state.node->State()->CheckReady());
  return Respond(api::kGetVips, StateObserver(state),
                 request.all ? state.vips->ListAll() : state.vips->List());
}

Answer GetEvictions(const StateAdmin& state, const api::EmptyRequest&) {
  return Respond(api::kGetEvictions, StateObserver(state),
                 {state.evicted(), state.replaced(), state.forgotten()});
}

Answer GetLocalServices(const StateAdmin& state, const api::EmptyRequest&, AppUser user) {
  const auto view = state.node->View();
  const Endpoint own_address = DefaultCheckAddress(view->advertised, view->bound);
  std::vector<api::LocalInstance> list;
  for (const auto& [id, service] : state.services->List()) {
    if (!service.Admits(user)) continue;
    // A target can hold a password, so no other response has it.
    list.emplace_back(ToApi(service)).target = DescribeCheckTarget(service.config, own_address);
  }
  return Respond(api::kGetLocalServices, StateObserver(state), list);
}

// All changes of an instance have the same response.
Answer ServiceAnswer(const StateAdmin& state, const absl::StatusOr<LocalService>& service) {
  if (!service.ok()) return service.status();
  return Respond(api::kPostService, StateObserver(state), ToApi(*service));
}

Answer PostService(const StateAdmin& state, const api::AddServiceRequest& request, AppUser user) {
  const ServiceConfig config = ServiceConfigOf(request);
  SOTTO_RETURN_IF_ERROR(CheckServiceConfig(config));
  SOTTO_RETURN_IF_ERROR(state.guard->Check({.offer = {RecordOf(config)}}, user));
  const LocalServices before = state.services->List();
  SOTTO_ASSIGN_OR_RETURN(const LocalService added, state.services->Add(config, user));
  const auto old = before.find(added.config.id);
  api::LocalInstance instance = ToApi(added);
  instance.changed = old == before.end() ||
                     ToToml(std::vector{old->second.config}) != ToToml(std::vector{added.config});
  return Respond(api::kPostService, StateObserver(state), instance);
}

Answer PostServiceRemove(const StateAdmin& state, const api::ServiceIdRequest& request,
                         AppUser user) {
  return ServiceAnswer(state, state.services->Remove(request.id, user));
}

template <bool kDraining>
Answer PostServiceDrain(const StateAdmin& state, const api::ServiceIdRequest& request,
                        AppUser user) {
  return ServiceAnswer(state, state.services->SetDraining(request.id, kDraining, user));
}

template <bool kDraining>
Answer PostHostDrain(const StateAdmin& state, const api::EmptyRequest&) {
  SOTTO_RETURN_IF_ERROR(kDraining ? state.services->DrainHost() : state.services->UndrainHost());
  std::vector<api::LocalInstance> list;
  for (const auto& [id, service] : state.services->List()) list.push_back(ToApi(service));
  return Respond(api::kPostHostDrain, StateObserver(state), list);
}

template <bool kPassing>
Answer PostServiceReport(const StateAdmin& state, const api::ServiceIdRequest& request,
                         AppUser user) {
  return ServiceAnswer(state, state.services->Report(request.id, kPassing, user));
}

// Turns one of the handlers above into a handler of a Call. A route with `kIsLocal` also works on
// a node that has no access to the cluster's state.
template <auto kHandler, bool kIsLocal = false>
constexpr auto kOnState = [](const Call& call, const auto& request) -> Answer {
  if (const StateAdmin* state = call.backend.state()) {
    if (!kIsLocal) SOTTO_RETURN_IF_ERROR(state->access());
    const AppUser user =
        call.request.is_application ? AppUser(call.request.peer_uid) : std::nullopt;
    if constexpr (requires { kHandler(*state, request, user); }) {
      return kHandler(*state, request, user);
    } else {
      return kHandler(*state, request);
    }
  }
  return CodedError(absl::StatusCode::kNotFound, codes::kApiUnknownCall,
                    "this daemon has no state");
};

struct Binding {
  const api::Route* route;
  Answer (*run)(const Call&);
};

// The compiler checks that the handler takes the route's request type.
template <const auto& kRoute, auto kHandler>
constexpr Binding kBind = {&kRoute, [](const Call& call) -> Answer {
                             typename std::remove_cvref_t<decltype(kRoute)>::Request request;
                             const absl::Status parsed = api::ParseRequest(
                                 call.request.target, call.request.body, &request);
                             if (!parsed.ok()) return parsed;
                             return kHandler(call, request);
                           }};

// The server handles the streams itself.
constexpr Binding kBindings[] = {
    kBind<api::kGetVersion, GetVersion>,
    kBind<api::kGetStatus, GetStatus>,
    kBind<api::kGetMembers, GetMembers>,
    kBind<api::kGetMember, GetMember>,
    kBind<api::kGetTags, GetTags>,
    kBind<api::kPostTags, PostTags>,
    kBind<api::kPostJoin, PostJoin>,
    kBind<api::kPostLeave, PostLeave>,
    kBind<api::kGetCost, GetCost>,
    kBind<api::kPostForget, PostForget>,
    kBind<api::kPostEvict, PostEvict>,
    kBind<api::kPostReload, PostReload>,
    kBind<api::kGetEvents, GetEvents>,
    kBind<api::kPostEvent, PostEvent>,
    kBind<api::kPostAnswer, kOnState<PostAnswer, true>>,
    kBind<api::kGetPing, GetPing>,
    kBind<api::kGetRtt, GetRtt>,
    kBind<api::kGetReach, GetReach>,
    kBind<api::kGetKeys, GetKeys>,
    kBind<api::kGetKeyStatus, GetKeyStatus>,
    kBind<api::kGetKeyHistory, GetKeyHistory>,
    kBind<api::kPostKeyPrepare, PostKeyPrepare>,
    kBind<api::kPostKeyReplace, PostKeyReplace>,
    kBind<api::kPostKeyActivate, PostKeyActivate>,
    kBind<api::kPostKeyRemove, PostKeyRemove>,
    kBind<api::kPostKeyVerify, PostKeyVerify>,
    kBind<api::kGetCerts, GetCerts>,
    kBind<api::kGetMemberCerts, GetMemberCerts>,
    kBind<api::kPostIssuer, PostIssuer>,
    kBind<api::kPostIssuerRemove, PostIssuerRemove>,
    kBind<api::kGetCa, GetCa>,
    kBind<api::kPostCaPrepare, PostCaPrepare>,
    kBind<api::kPostCaRotate, PostCaRotate>,
    kBind<api::kPostCaRecovery, PostCaRecovery>,
    kBind<api::kPostInvite, PostInvite>,
    kBind<api::kGetTokens, GetTokens>,
    kBind<api::kPostTokenRevoke, PostTokenRevoke>,
    kBind<api::kPostInviteEnd, PostInviteEnd>,
    kBind<api::kGetGroups, GetGroups>,
    kBind<api::kPostGroup, PostGroup>,
    kBind<api::kGetState, kOnState<GetState>>,
    kBind<api::kPostState, kOnState<PostState>>,
    kBind<api::kGetServices, kOnState<GetServices>>,
    kBind<api::kGetOwner, kOnState<GetOwner>>,
    kBind<api::kGetLocalServices, kOnState<GetLocalServices, /*kIsLocal=*/true>>,
    kBind<api::kPostService, kOnState<PostService>>,
    kBind<api::kPostServiceRemove, kOnState<PostServiceRemove>>,
    kBind<api::kPostServiceDrain, kOnState<PostServiceDrain<true>, /*kIsLocal=*/true>>,
    kBind<api::kPostServiceUndrain, kOnState<PostServiceDrain<false>>>,
    kBind<api::kPostHostDrain, kOnState<PostHostDrain<true>, /*kIsLocal=*/true>>,
    kBind<api::kPostHostUndrain, kOnState<PostHostDrain<false>>>,
    kBind<api::kPostServicePass, kOnState<PostServiceReport<true>>>,
    kBind<api::kPostServiceFail, kOnState<PostServiceReport<false>>>,
    kBind<api::kGetEvictions, kOnState<GetEvictions, /*kIsLocal=*/true>>,
    kBind<api::kPostRenderReport, kOnState<PostRenderReport, /*kIsLocal=*/true>>,
    kBind<api::kPostVipReport, kOnState<PostVipReport, /*kIsLocal=*/true>>,
    kBind<api::kGetVips, kOnState<GetVips>>,
};

absl::Status CheckOwner(const ApiRequest& request) {
  if (api::RequiredPermission(request.target) != api::Permission::kOwner || request.peer_uid == 0 ||
      request.peer_uid == int64_t{geteuid()}) {
    return absl::OkStatus();
  }
  return CodedError(
      absl::StatusCode::kPermissionDenied, codes::kNotPermitted,
      absl::StrCat(
          "user ", request.peer_uid,
          " may not invite or evict hosts: only root and the user that runs the node may"));
}

Answer RunHandler(const Binding& binding, const Call& call) {
  if (binding.route->HasBody())
    SOTTO_RETURN_IF_ERROR(api::CheckParameterNames(call.request.target));
  SOTTO_RETURN_IF_ERROR(CheckOwner(call.request));
  return binding.run(call);
}

int HttpStatusOf(const absl::Status& status) {
  // 403 is about the caller; a certificate or file that is refused to the daemon is a state to
  // mend.
  if (ErrorCode(status) == codes::kNotPermitted) return 403;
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

}  // namespace

bool RefreshUndrainReply(const ApiRequest& request, const StateAdmin& state, ApiReply& reply) {
  const bool is_host = request.target.route == &api::kPostHostUndrain;
  api::ServiceIdRequest named;
  if (!is_host && !api::ParseRequest(request.target, request.body, &named).ok()) return true;
  const AppUser user = request.is_application ? AppUser(request.peer_uid) : std::nullopt;
  std::vector<api::LocalInstance> list;
  bool is_final = true;
  for (const auto& [id, service] : state.services->List()) {
    if (!is_host && (id != named.id || !service.Admits(user))) continue;
    list.push_back(ToApi(service));
    is_final &= service.draining || !service.is_rechecking;
  }
  if (list.empty()) return true;  // a later request has removed them
  reply.body = is_host ? Respond(api::kPostHostUndrain, StateObserver(state), list)
                       : Respond(api::kPostServiceUndrain, StateObserver(state), list.front());
  return is_final;
}

ApiReply Problem(const absl::Status& status, const RealValues& values) {
  const int http_status = HttpStatusOf(status);
  return {http_status, "application/problem+json", ProblemJson(http_status, status, values), ""};
}

ApiReply Problem(int http_status, std::string_view code, std::string_view message) {
  return {http_status, "application/problem+json",
          ProblemJson(http_status, CodedError(absl::StatusCode::kUnknown, code, message)), ""};
}

absl::StatusOr<std::optional<uint64_t>> StreamStartOf(const ApiRequest& request,
                                                      std::string_view last_event_id) {
  if (last_event_id.empty()) {
    api::StreamRequest stream;
    SOTTO_RETURN_IF_ERROR(api::ParseRequest(request.target, request.body, &stream));
    return stream.since;
  }
  // A client that reconnects sends the last event that it saw. That overrides `since`.
  SOTTO_RETURN_IF_ERROR(api::CheckParameterNames(request.target));
  SOTTO_ASSIGN_OR_RETURN(const uint64_t last,
                         api::ParseWholeNumber("Last-Event-ID", last_event_id));
  return std::optional<uint64_t>(last + 1);
}

absl::StatusOr<QueryParams> QueryParamsOf(const ApiRequest& request) {
  api::QueryRequest query;
  SOTTO_RETURN_IF_ERROR(api::ParseRequest(request.target, request.body, &query));
  QueryParams params;
  params.name = query.name;
  SOTTO_ASSIGN_OR_RETURN(params.payload, PayloadFrom(query.content));
  params.filter.names = query.names;
  for (const auto& [key, glob] : query.tags) params.filter.tags.push_back({key, glob});
  std::sort(params.filter.tags.begin(), params.filter.tags.end());
  params.acks = query.acks;
  params.relays = static_cast<int>(query.relays);
  if (query.timeout_s) params.timeout = TimeoutFrom(query.timeout_s);
  return params;
}

std::string QueryReplyEvent(const QueryReply& reply) {
  const api::QueryReply out{reply.from, reply.is_ack, api::EncodePayload(reply.payload),
                            reply.unhandled};
  return ServerEvent("reply", api::JsonLine(api::ToJson(out)));
}

std::string QueryEndEvent(const AdminBackend& backend, const QueryParams& params,
                          const QuerySummary& outcome) {
  return ServerEvent("summary", Respond(api::kPostQuery, CurrentObserver(backend),
                                        {.name = params.name,
                                         .expected = outcome.expected,
                                         .acked = outcome.acked,
                                         .answered = outcome.answered,
                                         .silent = outcome.silent,
                                         .timed_out = outcome.timed_out,
                                         .unhandled = outcome.unhandled},
                                        outcome.silent.empty()));
}

ApiReply AnswerRequest(const ApiRequest& request, AdminBackend& backend, const EventRing& events,
                       const RealValues& own) {
  const api::Target& target = request.target;
  if (!target.status.ok()) return Problem(target.status);
  if (target.allow.empty())
    return Problem(404, codes::kApiUnknownCall, "the node has no such API route");
  // The server answers these itself if its backend has leases and topics.
  if (IsLeaseRoute(target.route))
    return Problem(404, codes::kApiUnknownCall, "the node has no leases");
  if (target.route == &api::kPostTopic || IsPublisherRoute(target.route)) {
    return Problem(404, codes::kApiUnknownCall, "the node has no topics");
  }
  if (target.route == &api::kPostResponder) {
    return Problem(404, codes::kApiUnknownCall, "the node has no responders");
  }
  for (const Binding& binding : kBindings) {
    if (binding.route != target.route) continue;
    RealValues advice = own;
    ApiReply reply;
    Answer answer =
        RunHandler(binding, {request, backend, events, &advice.placeholders, &reply.secret_end});
    // Heartbeats would flood the log. The registry logs each change of health.
    const bool is_repeated =
        binding.route == &api::kPostRenderReport || binding.route == &api::kPostVipReport ||
        binding.route == &api::kPostServicePass || binding.route == &api::kPostServiceFail;
    const bool is_heartbeat =
        is_repeated && (answer.ok() || ErrorCode(answer.status()) == codes::kApiTooLarge);
    // So would answers, of which all but the first to a query fail.
    if (binding.route->HasBody() && !is_heartbeat && binding.route != &api::kPostAnswer)
      backend.Audit(target.path, request.peer_uid, request.peer_pid, answer.status());
    if (!answer.ok()) return Problem(answer.status(), advice);
    reply.body = *std::move(answer);
    return reply;
  }
  ApiReply refusal = Problem(405, codes::kApiMethod,
                             "HTTP method not allowed; this route accepts " + target.allow);
  refusal.allow = target.allow;
  return refusal;
}

}  // namespace sotto
