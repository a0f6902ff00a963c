#include "gossip/server/admin/api_json.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "crypto/frame/frame_codec.h"
#include "gossip/agent/diagnostics/finding_list.h"
#include "gossip/agent/diagnostics/reach_findings.h"
#include "gossip/agent/enroll/token.h"
#include "gossip/base/error_details.h"
#include "gossip/base/text.h"
#include "gossip/server/admin/health.h"
#include "gossip/server/admin/json_parts.h"
#include "gossip/server/api/client/duration_text.h"
#include "gossip/server/api/json_text.h"
#include "gossip/server/codes/codes.h"
#include "gossip/server/evidence_text.h"
#include "gossip/server/program/version.h"
#include "gossip/server/text.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

constexpr uint64_t kApiVersion = 1;

// In the order of CaStatus's enums.
constexpr const char* kCaPhases[] = {"stable", "rotating", "retiring", "resetting", "rejoining"};
constexpr const char* kCaSteps[] = {"done",       "renewing",        "storing",
                                    "needs_key",  "earlier_release", "down",
                                    "locked_out", "must_rejoin"};

Observer ObserverOf(const DaemonSnapshot& s) { return {s.node, s.unix_ms}; }

api::Strings AddressesOf(const std::vector<Endpoint>& endpoints) {
  api::Strings out;
  for (const Endpoint& endpoint : endpoints) out.push_back(ToString(endpoint));
  return out;
}

api::Incarnation AdminToApi(Incarnation incarnation) {
  return {incarnation.boot_number(), incarnation.counter()};
}

api::Map<std::string> AdminToApi(const std::vector<Tag>& tags) {
  api::Map<std::string> out;
  for (const Tag& tag : tags) out.emplace_back(tag.key, tag.value);
  return out;
}

api::Member AdminToApi(const DaemonSnapshot& s, const MemberInfo& member) {
  api::Member out{.name = member.name,
                  .self = member.is_self,
                  .state = std::string(ToString(member.state)),
                  .since_s = std::max(0.0, Seconds(s.now - member.since)),
                  .addresses = AddressesOf(member.claims->addresses),
                  .tags = AdminToApi(member.claims->tags),
                  .incarnation = AdminToApi(member.incarnation),
                  .boot_id = Hex(member.claims->boot_id.bytes),
                  .suspected_by = member.accusers,
                  .version = member.claims->software};
  if (member.rtt) out.rtt_s = Seconds(*member.rtt);
  if (member.dies_at) out.dies_in_s = std::max(0.0, Seconds(*member.dies_at - s.now));
  if (member.owner) out.certificate_sha256 = Hex(member.owner->certificate.bytes);
  if (member.owner) {
    out.group = member.owner->group.name;
    if (const GroupRule* rule = s.view->rules.RuleOf(member.owner->group)) out.allow = rule->Text();
  }
  if (member.claims->not_after_unix_s != 0)
    out.certificate_not_after = UtcSeconds(member.claims->not_after_unix_s);
  return out;
}

api::Certificate AdminToApi(const CertificateSummary& c, int64_t now_unix_ms) {
  return {.use = c.use,
          .subject = c.subject,
          .issuer = c.issuer,
          .serial = c.serial,
          .key = c.key,
          .not_before = UtcSeconds(c.not_before_unix_s),
          .not_after = UtcSeconds(c.not_after_unix_s),
          .valid_s = c.not_after_unix_s - now_unix_ms / 1000,
          .sha256 = Hex(c.sha256.bytes),
          .expiry = std::string(ToString(JudgeExpiry(ToValidityItem(c), now_unix_ms / 1000)))};
}

api::MemberCounts CountMembers(const DaemonSnapshot& s) {
  uint64_t counts[5] = {};
  for (const MemberInfo* member : ListedMembers(s)) ++counts[static_cast<size_t>(member->state)];
  const auto of = [&counts](MemberState state) { return counts[static_cast<size_t>(state)]; };
  return {.alive = of(MemberState::kAlive),
          .suspect = of(MemberState::kSuspect),
          .dead = of(MemberState::kDead),
          .left = of(MemberState::kLeft),
          .forgotten = of(MemberState::kForgotten)};
}

api::Standing AdminToApi(const Standing& standing) {
  return {.announced = standing.announced,
          .isolated = standing.isolated,
          .minority = standing.minority,
          .name_conflict = standing.name_conflict,
          .leaving = standing.leaving,
          .left = standing.left,
          .health_score = static_cast<uint64_t>(standing.health_score),
          .broadcasts_queued = standing.broadcasts_queued};
}

api::FrameCounts FramesOf(const NodeStats& stats) {
  api::FrameCounts out{.sent = stats.frames_sent,
                       .received = stats.frames_received,
                       .hellos_sent = stats.hellos_sent,
                       .hellos_received = stats.hellos_received,
                       .bytes_sent = stats.udp_bytes_sent,
                       .bytes_received = stats.udp_bytes_received,
                       .send_errors = stats.send_errors};
  for (size_t i = 1; i < kDropReasons; ++i) {
    out.dropped.emplace_back(ToString(static_cast<DropReason>(i)), stats.drops[i]);
  }
  return out;
}

api::SyncCounts SyncsOf(const NodeStats& stats) {
  return {.equal = stats.syncs_equal,
          .merged = stats.syncs_merged,
          .failed = stats.syncs_failed,
          .busy = stats.syncs_busy,
          .bytes_sent = stats.sync_bytes_sent,
          .bytes_received = stats.sync_bytes_received,
          .tls_accepted = stats.tls_accepted,
          .tls_dialed = stats.tls_dialed,
          .refused = {stats.refusals.begin(), stats.refusals.end()}};
}

api::StoreStatus AdminToApi(const StoreSummary& store) {
  return {{.url = store.url, .ok = store.ok, .code = store.code, .message = Shorten(store.message)},
          store.last_read_s_ago,
          store.read_ms};
}

api::KeyInUse KeyInUseOf(const DaemonSnapshot& s) {
  const NodeView& view = *s.view;
  api::KeyInUse out{.id = ToString(view.sealing_key),
                    .algorithm = std::string(ToString(view.algorithm)),
                    .frames_sealed = s.stats.frames_sealed,
                    .held = view.keys.size()};
  for (const KeySummary& key : s.keys) {
    if (key.id == view.sealing_key) out.generation = key.generation;
  }
  return out;
}

std::optional<api::NodeCertificate> NodeCertificateOf(const DaemonSnapshot& s) {
  for (const CertificateSummary& summary : s.certificates) {
    if (summary.use != "node") continue;
    const api::Certificate full = AdminToApi(summary, s.unix_ms);
    return api::NodeCertificate{full.subject, full.not_after, full.valid_s};
  }
  return std::nullopt;
}

api::Handler AdminToApi(const HandlerStats& handler) {
  return {.on = handler.on,
          .program = handler.program,
          .runs = handler.runs,
          .failed = handler.failed,
          .dropped = handler.dropped,
          .waiting = handler.waiting,
          .last_error = handler.last_error};
}

// Converts an instant of the node's clock to wall-clock time.
std::string WallTimeOf(const DaemonSnapshot& s, Instant at) {
  return api::FormatUtc(s.unix_ms - (s.now - at).nanos() / 1'000'000);
}

api::Evidence AdminToApi(const Evidence& evidence) {
  return {.direct_failed = evidence.direct_failed,
          .relays_asked = evidence.relays_asked,
          .relays_nacked = evidence.relays_nacked,
          .stream = evidence.stream == Evidence::Stream::kFailed ? "failed" : "not_tried",
          .silent_s = Seconds(evidence.silent_for),
          .health_score = evidence.health_score};
}

api::Suspicion AdminToApi(const DaemonSnapshot& s, const SuspicionCase& one) {
  api::Suspicion out{.began = WallTimeOf(s, one.began),
                     .incarnation = AdminToApi(one.incarnation),
                     .end = std::string(ToString(one.end))};
  if (one.ended) out.ended = WallTimeOf(s, *one.ended);
  if (one.answered_with) out.answered_with = AdminToApi(*one.answered_with);
  for (const Accuser& accuser : one.accusers) {
    out.accusers.push_back({.name = accuser.name,
                            .said = accuser.kind == StatementKind::kDead ? "dead" : "suspect",
                            .heard = WallTimeOf(s, accuser.heard),
                            .text = EvidenceText(accuser)});
    if (accuser.evidence) out.accusers.back().evidence = AdminToApi(*accuser.evidence);
  }
  return out;
}

api::Event AdminToApi(const RingEvent& event) {
  api::Event out{.seq = event.seq,
                 .t = api::FormatUtc(event.unix_ms),
                 .event = event.event,
                 .member = event.member,
                 .by = event.by,
                 .incarnation = AdminToApi(event.incarnation),
                 .detail = Shorten(event.detail)};
  if (event.said) {
    out.message = {.name = event.said->name,
                   .content = api::EncodePayload(event.said->payload),
                   .lamport = event.said->lamport,
                   .replayed = event.said->replayed};
  }
  return out;
}

}  // namespace

std::string VersionJson(const Observer& observer, std::string_view version) {
  return Respond(api::kGetVersion, observer,
                 {.version = std::string(version),
                  .api = kApiVersion,
                  .frame_version = kFrameVersion,
                  .commit = std::string(BuildCommit())});
}

std::string StatusJson(const DaemonSnapshot& s) {
  const NodeView& view = *s.view;
  const std::vector<HealthNote> notes = FindHealthNotes(s);
  api::Status out{.cluster = s.cluster,
                  .node = s.node,
                  .version = s.version,
                  .pid = static_cast<uint64_t>(s.pid),
                  .up_s = s.up_s,
                  .health = std::string(OverallHealth(notes)),
                  .members = CountMembers(s),
                  .views = {.agree = view.views_agree,
                            .known = view.views_known,
                            .set_hash = absl::StrFormat("%016x", view.set_hash.low)},
                  .standing = AdminToApi(view.standing),
                  .incarnation = AdminToApi(view.incarnation),
                  .boot_id = Hex(view.boot_id.bytes),
                  .bound = AddressesOf(view.bound),
                  .advertised = AddressesOf(view.advertised),
                  .key = KeyInUseOf(s),
                  .frames = FramesOf(s.stats),
                  .sync = SyncsOf(s.stats),
                  .store = AdminToApi(s.store),
                  .certificate = NodeCertificateOf(s),
                  .embedded = s.is_embedded};
  for (const HealthNote& note : notes) {
    out.notes.push_back(
        {note.code, std::string(ToString(note.level)), Shorten(note.text), note.members});
  }
  out.findings.emplace();
  for (const HealthFinding& one : ListFindings(s, notes)) {
    out.findings->push_back({one.code, std::string(ToString(one.level)), Shorten(one.text),
                             one.members, one.is_local, one.subject, one.layer, one.cause,
                             one.remedy, one.command});
  }
  std::vector<HealthCheck> checks = CheckLiveness(s);
  for (HealthCheck& check : CheckIssuerReadiness(s, notes)) checks.push_back(std::move(check));
  const auto failed = std::ranges::find(checks, false, &HealthCheck::ok);
  out.ready = failed == checks.end();
  if (failed != checks.end()) out.not_ready_reason = failed->reason;
  for (const Refusal& refusal : s.refusals) {
    out.refusals.push_back(
        {api::FormatUtc(refusal.unix_ms), refusal.code, refusal.peer, Shorten(refusal.message)});
  }
  for (const HandlerStats& handler : s.handlers) out.handlers.push_back(AdminToApi(handler));
  return Respond(api::kGetStatus, ObserverOf(s), out);
}

std::string MembersJson(const DaemonSnapshot& s, bool all) {
  std::vector<api::Member> members;
  members.reserve(s.view->members.size());
  for (const MemberInfo* listed : ListedMembers(s)) {
    const MemberInfo& member = *listed;
    if (all || IsShown(s, member)) members.push_back(AdminToApi(s, member));
  }
  return Respond(api::kGetMembers, ObserverOf(s), members);
}

absl::StatusOr<std::string> MemberJson(const DaemonSnapshot& s, std::string_view name,
                                       const std::vector<SuspicionCase>& cases) {
  for (const MemberInfo* listed : ListedMembers(s)) {
    const MemberInfo& member = *listed;
    if (member.name != name) continue;
    api::Member out = AdminToApi(s, member);
    std::vector<api::Suspicion>& suspicions = out.cases.emplace();
    for (const SuspicionCase& one : cases) suspicions.push_back(AdminToApi(s, one));
    return Respond(api::kGetMember, ObserverOf(s), out);
  }
  return CodedError(absl::StatusCode::kNotFound, codes::kMemberUnknown,
                    absl::StrCat("this node knows no member named \"", std::string(name), "\""));
}

std::string EventsJson(const Observer& observer, const EventRing::Page& page) {
  decltype(api::kGetEvents)::Data events;
  for (const RingEvent& event : page.events) events.push_back(AdminToApi(event));
  api::Envelope envelope = EnvelopeOf(observer, !page.gap);
  envelope.next = page.next;
  return api::WriteResponse(api::kGetEvents, envelope, &events);
}

std::string EventJson(const RingEvent& event) {
  return api::JsonLine(api::ToJson(AdminToApi(event)));
}

std::string EvictJson(const Observer& observer, std::string_view name,
                      const EvictOutcome& outcome) {
  return Respond(api::kPostEvict, observer,
                 {.name = std::string(name),
                  .refused_by = outcome.refused_by,
                  .unheard = outcome.unheard,
                  .ended_invitations = outcome.ended_invitations,
                  .still_knows = outcome.still_knows,
                  .unwritable = outcome.unwritable,
                  .down = outcome.down,
                  .earlier_release = outcome.earlier_release,
                  .was_issuer = outcome.was_issuer,
                  .has_store_access = outcome.has_store_access,
                  .admitted_hosts = outcome.admitted_hosts,
                  .admitted_hosts_truncated = outcome.admitted_hosts_truncated,
                  .issuers_pending = outcome.issuers_pending,
                  .issuers_down = outcome.issuers_down,
                  .uncovered_unix_ms = outcome.uncovered_unix_ms,
                  .warnings = ToApiWarnings(outcome.warnings)});
}

std::string TagsJson(const Observer& observer, const std::vector<Tag>& tags,
                     std::optional<bool> changed) {
  api::Envelope envelope = EnvelopeOf(observer, /*complete=*/true);
  envelope.changed = changed;
  const api::Map<std::string> data = AdminToApi(tags);
  return api::WriteResponse(api::kGetTags, envelope, &data);
}

std::string CertsJson(const DaemonSnapshot& s) {
  std::vector<api::Certificate> rows;
  for (const CertificateSummary& c : s.certificates) rows.push_back(AdminToApi(c, s.unix_ms));
  return Respond(api::kGetCerts, ObserverOf(s), rows);
}

std::string MemberCertsJson(const Observer& observer, const std::vector<MemberCertificate>& all) {
  std::vector<api::MemberCertificate> rows;
  for (const MemberCertificate& one : all) {
    rows.push_back({AdminToApi(one.certificate, observer.unix_ms), one.member, one.is_self,
                    std::string(ToString(one.state)), UtcSeconds(one.renewal_unix_s), one.ca_key,
                    one.group, one.reads_ca_key});
  }
  return Respond(api::kGetMemberCerts, observer, rows);
}

std::string CaJson(const Observer& observer, const CaStatus& status) {
  api::CaStatus out{.cluster = status.cluster,
                    .phase = kCaPhases[static_cast<size_t>(status.phase)],
                    .has_key = status.has_key,
                    .shared_store = status.has_shared_store,
                    .kek = status.has_kek};
  for (const CaStatus::Ca& ca : status.cas)
    out.cas.push_back({ca.fingerprint, UtcSeconds(ca.not_after_unix_s)});
  for (const CaStatus::Host& host : status.hosts) {
    out.hosts.push_back({host.name, host.ca, kCaSteps[static_cast<size_t>(host.step)]});
  }
  if (!status.problem.ok()) out.problem = Shorten(Describe(status.problem));
  return Respond(api::kGetCa, observer, out);
}

std::string InviteJson(const Observer& observer, const InviteParams& params, std::string_view token,
                       const api::Warnings& warnings) {
  api::Invitation out{.token = std::string(token),
                      .uses = params.uses,
                      .valid_s = params.valid_s,
                      .name = params.name,
                      .group = params.group,
                      .ephemeral_s = params.ephemeral_s,
                      .allow = params.allow,
                      .warnings = warnings};
  if (const absl::StatusOr<InviteToken> parsed = ParseToken(token); parsed.ok())
    out.id = TokenIdOf(*parsed);
  return Respond(api::kPostInvite, observer, out);
}

std::string TokensJson(const Observer& observer, const std::vector<TokenInfo>& tokens) {
  std::vector<api::Token> rows;
  for (const TokenInfo& token : tokens) {
    rows.push_back({.id = token.id,
                    .state = token.state,
                    .group = token.group,
                    .name = token.name,
                    .hosts = token.hosts,
                    .address = token.address,
                    .created_by = token.group.empty() ? observer.node : token.created_by,
                    .created = UtcSeconds(token.created_unix_s),
                    .expires = UtcSeconds(token.expires_unix_s)});
    if (token.uses != 0) rows.back().uses = token.uses;
    if (token.ephemeral_s != 0) rows.back().ephemeral_s = token.ephemeral_s;
  }
  return Respond(api::kGetTokens, observer, rows);
}

std::string GroupsJson(const Observer& observer, const std::vector<GroupEntry>& entries) {
  std::vector<api::Group> rows;
  rows.reserve(entries.size());
  for (const GroupEntry& entry : entries) {
    rows.push_back({entry.group, entry.allow, entry.changed_by, UtcSeconds(entry.changed_unix_s)});
  }
  return Respond(api::kGetGroups, observer, rows);
}

std::string PingJson(const Observer& observer, std::string_view member, const PingResult& outcome) {
  api::Ping out{.member = std::string(member)};
  if (outcome.udp) out.udp_s = Seconds(*outcome.udp);
  if (outcome.tcp) out.tcp_s = Seconds(*outcome.tcp);
  out.tls_group = outcome.tls_group;
  return Respond(api::kGetPing, observer, out, out.udp_s && out.tcp_s);
}

std::string ReachJson(const DaemonSnapshot& s, const ReachReport& report) {
  api::Reach out{.members = report.members, .silent = report.silent, .differs = report.differs};
  for (const auto& [from, hearing] : report.rows) {
    api::Map<std::string> row;
    for (size_t i = 0; i < report.members.size() && i < hearing.size(); ++i) {
      if (report.members[i] != from) row.emplace_back(report.members[i], ToString(hearing[i]));
    }
    out.rows.emplace_back(from, std::move(row));
  }
  for (const ReachFinding& finding : FindReachFaults(report, s.view->members)) {
    out.findings.push_back({finding.from, finding.to, finding.what, finding.text, finding.fix});
  }
  return Respond(api::kGetReach, ObserverOf(s), out,
                 report.silent.empty() && report.differs.empty());
}

std::string ProblemJson(int http_status, const absl::Status& status, const RealValues& values) {
  std::string code = ErrorCode(status);
  if (code.empty()) code = codes::kInternal;
  api::Problem out{.status = http_status,
                   .code = code,
                   .title = code,
                   .detail = Shorten(std::string(status.message())),
                   .detail_has_fix = HasOwnAdvice(status)};
  if (const CodeInfo* info = FindCode(code)) out.title = info->what;
  // An error without a code gets the advice for INTERNAL.
  const absl::Status coded =
      ErrorCode(status).empty() ? CodedError(status.code(), code, "") : status;
  out.fix = AdviceFor(coded, *values.setup, values.placeholders).fix;
  return api::JsonLine(api::ToJson(out));
}

}  // namespace sotto
