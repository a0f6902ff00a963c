#include "gossip/agent/eviction/evictor.h"

#include <algorithm>
#include <chrono>
#include <memory>
#include <set>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "crypto/pki/admission_entries.h"
#include "crypto/pki/removal.h"
#include "gossip/agent/certs/issuer.h"
#include "gossip/agent/certs/issuer_list.h"
#include "gossip/agent/enroll/revocation_dating.h"
#include "gossip/agent/eviction/token_revocation.h"
#include "gossip/agent/hosts/member_support.h"
#include "gossip/base/error_details.h"
#include "gossip/base/status_macros.h"
#include "gossip/base/status_record.h"
#include "gossip/protocol/events/send_budget.h"
#include "sotto/certificate.h"
#include "sotto/coded_error.h"
#include "sotto/event.h"

namespace sotto {
namespace {

constexpr std::chrono::milliseconds kConfirmWithin{1'500};

absl::Status Invalid(const std::string& message) {
  return CodedError(absl::StatusCode::kInvalidArgument, codes::kEvictionInvalid, message);
}

absl::Status CheckLines(const std::string& lines, const std::string& name, const TrustStore& trust,
                        int64_t admitted_ms) {
  const Evictions& known = trust.evictions();
  if (known.size() >= Evictions::kMax && known.UntilMs(name) == 0) {
    return CodedError(absl::StatusCode::kResourceExhausted, codes::kEvictionsFull,
                      absl::StrCat(known.size(), " hosts are evicted already, which is the limit"));
  }
  Evictions told;
  if (!told.Add(lines, trust.cluster(), trust.authorities()) || told.UntilMs(name) == 0) {
    return Invalid(absl::StrCat("no CA of this cluster signed the eviction of ", name));
  }
  if (told.UntilMs(name) >= admitted_ms) return absl::OkStatus();
  return Invalid(absl::StrCat("the eviction is dated before ", name,
                              " joined. The clock of the host that signed it is behind"));
}

// An eviction covers the admissions up to now, so a clock that is behind would revoke nothing.
absl::Status CheckClock(const AgentEnv& env) {
  SOTTO_ASSIGN_OR_RETURN(const CertificateRef own, Certificate::FromPem(env.Tls().cert_pem));
  if (env.UnixS() >= own->not_before_unix_s()) return absl::OkStatus();
  return Invalid(
      "this host's clock is behind the start of its own certificate. Set the clock, or "
      "run the command on another host that has the CA key. Nothing was changed");
}

// An admission can be dated up to kAdmissionMarginMs ahead. Another issuer may just have admitted a
// host that this node does not see, so its eviction must reach that far.
int64_t UnseenAdmissionMarginMs(const AgentEnv& env, const std::string& name) {
  const std::shared_ptr<const NodeView> view = env.View();
  const MemberInfo* member = view->Find(name);
  if (member != nullptr && member->state == MemberState::kAlive) return 0;
  const std::vector<IssuerEntry> issuers = IssuerEntries(env.Trust()->record());
  const auto is_other = [&](const IssuerEntry& one) { return one.name != OwnNameIn(*view); };
  return std::ranges::any_of(issuers, is_other) ? kAdmissionMarginMs : 0;
}

// The name's latest admission by the member table, the record and the issuers' reports.
int64_t KnownAdmissionMs(const AgentEnv& env, const Roster& roster, const std::string& name) {
  const TrustStoreRef trust = env.Trust();
  const ClusterRecord& record = trust->record();
  int64_t known_ms = env.AdmittedMsOf(name);
  if (HistoryOfName(record, name).has_successor) {
    known_ms = std::max(known_ms, EarliestAdmissionMs(record, name));
  }
  for (const IssuerEntry& issuer : IssuerEntries(record)) {
    if (issuer.name == name) known_ms = std::max(known_ms, issuer.admitted_ms);
  }
  for (const Roster::Newcomer& host : roster.Newcomers()) {
    if (host.name == name) known_ms = std::max(known_ms, host.admitted_ms);
  }
  return known_ms;
}

// The date of an admission that the recorded eviction misses, or 0.
int64_t UncoveredMs(const AgentEnv& env, const Roster& roster, const EvictOrder& order,
                    const TokenRevocation& answers) {
  // A check may come after a readmission.
  const int64_t known_ms = order.check ? 0 : KnownAdmissionMs(env, roster, order.name);
  const int64_t latest_ms = std::max(known_ms, answers.uncovered_ms);
  return latest_ms > env.Trust()->evictions().UntilMs(order.name) ? latest_ms : 0;
}

std::vector<std::string> IssuersDown(const AgentEnv& env, const Roster& roster) {
  std::set<std::string> names;
  for (const IssuerEntry& issuer : PossibleIssuers(env.Trust()->record())) {
    names.insert(issuer.name);
  }
  const Roster::CensusRef census = roster.Get();
  for (const std::string& name : census->gone) names.erase(name);
  const std::shared_ptr<const NodeView> view = env.View();
  for (const MemberInfo& member : view->members) {
    if (IsLiving(member.state)) names.erase(member.name);
  }
  return {names.begin(), names.end()};
}

absl::StatusOr<std::string> SignLines(AgentEnv& env, KeyReconciler& keys,
                                      const std::string& state_dir, const EvictOrder& order,
                                      int64_t admitted_ms) {
  const TrustStoreRef trust = env.Trust();
  const ClusterRecord& record = trust->record();
  SOTTO_ASSIGN_OR_RETURN(const Issuer issuer, Issuer::Require(state_dir, env.Tls().ca_pem));
  const Removal former = FindRemoval(record, order.name).value_or(Removal{order.name});
  Removal removal = former;
  std::string lines = record.evictions().LineOf(order.name);
  if (order.access_removed) {
    removal.has_store_access = false;
  } else {
    SOTTO_ASSIGN_OR_RETURN(
        lines, issuer.Evict({trust->cluster(), CertificateRole::kNode, order.name}, admitted_ms,
                            env.UnixMs() + UnseenAdmissionMarginMs(env, order.name)));
    removal.has_store_access = former.has_store_access || keys.SharesStoreWith(order.name);
  }
  Evictions signed_now;
  signed_now.Add(lines, trust->cluster(), trust->authorities());
  const int64_t until_ms = signed_now.UntilMs(order.name);
  // Only a new order replaces a confirmation that the database has lost.
  const bool confirms_again =
      order.access_removed && std::ranges::count(keys.access().Lost(), order.name) > 0;
  if (order.rekey || confirms_again) removal.rekey = std::max(former.rekey + 1, until_ms);
  if (removal == former) return lines;
  removal.until_ms = until_ms;
  SOTTO_ASSIGN_OR_RETURN(const std::string entry,
                         issuer.SignEntry(trust->cluster(), EntryFor(removal, record)));
  return lines + entry;
}

// The lines that the members must confirm.
absl::StatusOr<std::string> LinesFor(AgentEnv& env, KeyReconciler& keys,
                                     const std::string& state_dir, const EvictOrder& order,
                                     int64_t admitted_ms) {
  const TrustStoreRef trust = env.Trust();
  const std::string eviction = trust->evictions().LineOf(order.name);
  const bool is_new = !order.check && !order.access_removed;
  if (!is_new && eviction.empty()) {
    return CodedError(absl::StatusCode::kNotFound, codes::kMemberUnknown,
                      absl::StrCat("no host named ", order.name, " was evicted"));
  }
  if (order.check)
    return eviction + trust->record().LineOf(ClusterRecord::kRemovalKind, order.name);
  if (is_new && order.name == keys.settings().node) {
    return AdvisedError(absl::StatusCode::kFailedPrecondition, codes::kMemberIsSelf,
                        "a node cannot evict itself. Run the command on another member");
  }
  SOTTO_RETURN_IF_ERROR(CheckClock(env));
  std::string lines = order.line;
  if (lines.empty()) {
    SOTTO_ASSIGN_OR_RETURN(lines, SignLines(env, keys, state_dir, order, admitted_ms));
  } else if (!is_new) {
    lines = eviction + lines;
  }
  if (!lines.ends_with('\n')) lines += '\n';
  if (is_new) {
    SOTTO_RETURN_IF_ERROR(CheckLines(lines, order.name, *trust, env.AdmittedMsOf(order.name)));
  }
  return lines;
}

// An eviction that this node signs covers at least the admissions up to `admitted_ms`.
absl::StatusOr<EvictOutcome> RecordEviction(AgentEnv& env, const Evictor::Parts& parts,
                                            const EvictOrder& order, int64_t admitted_ms) {
  KeyReconciler& keys = parts.keys;
  SOTTO_ASSIGN_OR_RETURN(const std::string lines,
                         LinesFor(env, keys, parts.state_dir, order, admitted_ms));
  SOTTO_ASSIGN_OR_RETURN(RecordSpread spread, env.SpreadRecord(lines, kConfirmWithin));
  EvictOutcome outcome;
  outcome.refused_by = std::move(spread.stored);
  outcome.unwritable = spread.unwritable;
  std::merge(spread.pending.begin(), spread.pending.end(), spread.unwritable.begin(),
             spread.unwritable.end(), std::back_inserter(outcome.unheard));
  const std::shared_ptr<const NodeView> view = env.View();
  outcome.earlier_release = MembersLackingCapabilities(*view);
  std::erase(outcome.earlier_release, order.name);
  outcome.down = keys.DownHosts(*view);
  outcome.issuers_down = IssuersDown(env, parts.roster);
  const TrustStoreRef trust = env.Trust();
  const std::optional<Removal> removal = FindRemoval(trust->record(), order.name);
  outcome.has_store_access = removal && removal->has_store_access;
  const std::vector<std::string> issuers = EvictedIssuers(trust->record());
  outcome.was_issuer = std::binary_search(issuers.begin(), issuers.end(), order.name);
  // If only the evicted host rejected this node, the key change needs the database back.
  parts.guard.Update();
  return outcome;
}

// Adds what the members say about the host's tokens and admissions.
void AskAboutHost(AgentEnv& env, const Roster& roster, const EvictOrder& order,
                  EvictOutcome* outcome) {
  const TokenRevocation tokens = AskTokenRevocation(env, order.name, std::chrono::seconds(1));
  outcome->ended_invitations = tokens.tokens;
  outcome->admitted_hosts = tokens.admitted;
  outcome->admitted_hosts_truncated = tokens.admitted_omitted > 0;
  outcome->issuers_pending = tokens.pending;
  for (const auto& [issuer, code] : tokens.failed) outcome->issuers_pending.push_back(issuer);
  outcome->uncovered_unix_ms = UncoveredMs(env, roster, order, tokens);
  if (outcome->uncovered_unix_ms == 0) return;
  // The members have stored the eviction, but it does not make them reject that host.
  for (std::string& name : std::exchange(outcome->refused_by, {})) {
    outcome->unheard.push_back(std::move(name));
  }
  std::ranges::sort(outcome->unheard);
}

// Returns whether the roster or the database knew the host.
absl::StatusOr<bool> ForgetStored(const Evictor::Parts& parts, const std::string& name) {
  const bool was_listed = parts.roster.Forget(name);
  const absl::Status saved = parts.roster.Save();
  const absl::StatusOr<bool> had_row = parts.keys.Forget(name);
  SOTTO_RETURN_IF_ERROR(saved);
  SOTTO_RETURN_IF_ERROR(had_row.status());
  return *had_row || was_listed;
}

// With `is_known`, it is no error if nothing was left to remove.
absl::Status ForgetHost(AgentEnv& env, const Evictor::Parts& parts, const std::string& name,
                        bool is_known) {
  const absl::Status status = env.Forget(name);
  // A host that the member table lacks may still have a row that keeps a key in use.
  if (!status.ok() && ErrorCode(status) != codes::kMemberUnknown) return status;
  const absl::StatusOr<bool> had_row = ForgetStored(parts, name);
  const bool was_awaited = parts.stop_awaiting(name);
  if (!status.ok() && !is_known) {
    return was_awaited || (had_row.ok() && *had_row) ? absl::OkStatus() : status;
  }
  if (!had_row.ok()) {
    return WithContext(had_row.status(),
                       absl::StrCat("the member ", name,
                                    " was removed from the member list but is still in the "
                                    "database; run `sotto forget` for it again"));
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status Evictor::Forget(const std::string& name) {
  return ForgetHost(env_, parts_, name, parts_.roster.Get()->Knows(name));
}

absl::StatusOr<bool> Evictor::ForgetEverywhere(const std::string& name) {
  const std::shared_ptr<const NodeView> view = env_.View();
  const MemberInfo* member = view->Find(name);
  const bool is_alive =
      member != nullptr && (member->is_self || member->state == MemberState::kAlive);
  // A host that was reset is already forgotten, which must not fail the operator's command.
  absl::Status status = ForgetHost(env_, parts_, name, parts_.roster.Remembers(name));
  KnownHosts::Announced announced;
  if (!is_alive && IsValidMemberName(name)) announced = parts_.hosts.AnnounceForgotten(name);
  if (status.ok() || (announced.was_known && ErrorCode(status) == codes::kMemberUnknown)) {
    return announced.is_understood;
  }
  return status;
}

absl::StatusOr<EvictOutcome> Evictor::Evict(const EvictOrder& order) {
  const int64_t margin_ms = UnseenAdmissionMarginMs(env_, order.name);
  const bool was_withheld = !parts_.keys.access().Lost().empty();
  // Notes the host's group token while its certificate is still known. A failure is reported below.
  parts_.tokens.Reconcile().IgnoreError();
  const int64_t known_ms = KnownAdmissionMs(env_, parts_.roster, order.name);
  SOTTO_ASSIGN_OR_RETURN(EvictOutcome outcome, RecordEviction(env_, parts_, order, known_ms));
  // The key change that follows needs a repaired table.
  if (was_withheld) parts_.keys.AwaitRepair();
  if (order.access_removed) return outcome;
  AskAboutHost(env_, parts_.roster, order, &outcome);
  if (order.check) return outcome;
  DateRevocations(env_, parts_.state_dir, parts_.tokens.invitations()).IgnoreError();
  if (const int64_t later_ms = outcome.uncovered_unix_ms; later_ms != 0 && order.line.empty()) {
    SOTTO_ASSIGN_OR_RETURN(outcome, RecordEviction(env_, parts_, order, later_ms));
    AskAboutHost(env_, parts_.roster, order, &outcome);
  }
  // The eviction stands even if a step below fails, so a failure is only logged.
  const absl::Status forgotten = Forget(order.name);
  if (!forgotten.ok() && ErrorCode(forgotten) != codes::kMemberUnknown) {
    env_.Log(StatusRecord(LogLevel::kWarn, "evicted_not_forgotten", forgotten,
                          {{"member", order.name}}));
  }
  const absl::Status told = env_.SendEvent(kEvictedEvent, order.name);
  if (!told.ok()) {
    env_.Log({LogLevel::kInfo, "eviction_no_event", {{"code", ErrorCode(told)}}});
  }
  // A token that the operator creates next must be newer than the eviction.
  const int64_t ahead_ms = env_.Trust()->evictions().UntilMs(order.name) - env_.UnixMs();
  if (margin_ms > 0 && ahead_ms >= 0) {
    env_.Sleep(std::chrono::milliseconds(std::min(ahead_ms, margin_ms) + 1));
  }
  return outcome;
}

}  // namespace sotto
