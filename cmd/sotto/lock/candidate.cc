#include "cmd/sotto/lock/candidate.h"

#include <poll.h>

#include <algorithm>
#include <set>

#include "absl/strings/str_cat.h"
#include "gossip/agent/lease/boot_clock.h"
#include "gossip/base/status_macros.h"
#include "gossip/protocol/lease/values.h"
#include "gossip/protocol/reply_wait.h"
#include "sotto/coded_error.h"

namespace sotto::cli {
namespace {

// The daemon notices only at the grant that a client has gone, so each wait is short.
constexpr Duration kWaitPerCall = Duration::Seconds(1);
constexpr Duration kCallTimeout = Duration::Seconds(2);
constexpr Duration kListingTimeout = ReplyWait({}, kRoundTripMax) + kCallTimeout;
constexpr Duration kLateReleaseTimeout = Duration::Millis(500);
constexpr Duration kServiceTimeout = Duration::Millis(200);  // it must not delay a renewal much
constexpr Duration kRetryPause = Duration::Millis(50);
constexpr Duration kConfirmationTime = Duration::Seconds(5);
// With --if-held, the rivals exit before the voters have stored the grant, so the winner must wait
// for slow disks. A much longer wait could start the job after a rival's --hold-at-least.
constexpr Duration kSlowGrantTime = Duration::Seconds(10);
constexpr Duration kUnconfirmedHolderTime = lease::kTtlMax + kConfirmationTime;
constexpr Duration kUnconfirmedHolderPause = Duration::Millis(500);

double InSeconds(Duration time) { return static_cast<double>(time.millis()) / 1000; }

// sottod answers a renewal or a release only after the voters or the database have answered.
std::string DescribeLeaseFailure(const absl::Status& status) {
  if (ErrorCode(status) != codes::kDaemonTimeout) return std::string(status.message());
  return "the node did not confirm the request in time. It may be waiting for other members or the "
         "database";
}

bool IsWorthWaiting(const std::string& code, const LockCandidate::Terms& terms) {
  if (code == codes::kDaemonUnreachable) {
    return terms.outlasts_errors || (terms.wait > Duration() && terms.wait != Duration::Max());
  }
  if (code == codes::kLockNoVoters || code == codes::kLockResetNeeded) return terms.outlasts_errors;
  return code == codes::kLockHeld || code == codes::kLockNoMajority || code == codes::kLockLost ||
         code == codes::kLockNotEligible || code == codes::kApiBusy ||
         code == codes::kDaemonTimeout || code == codes::kDaemonGone ||
         code == codes::kStateNotReady || (code == codes::kLockLimit && terms.wait > Duration());
}

// The statuses of this node's instances of the service. The instances of applications count only
// if the operator has none.
absl::StatusOr<std::set<std::string>> LocalStatuses(const ApiClient& client,
                                                    const std::string& service) {
  std::set<std::string> statuses;
  std::set<std::string> of_applications;
  SOTTO_ASSIGN_OR_RETURN(const auto local, client.Call(api::kGetLocalServices));
  for (const api::LocalInstance& instance : local.data) {
    if (instance.service != service) continue;
    (instance.owner_uid ? of_applications : statuses).insert(instance.status);
  }
  if (!statuses.empty()) return statuses;
  if (!of_applications.empty()) return of_applications;
  // An application's local list has only the instances that it has added.
  SOTTO_ASSIGN_OR_RETURN(const auto cluster,
                         client.Call(api::kGetServices, {.name = service, .all = true}));
  for (const api::Instance& instance : cluster.data) {
    if (instance.member == cluster.observer) statuses.insert(instance.status);
  }
  return statuses;
}

}  // namespace

absl::Status NotEligibleError(const std::string& reason) {
  return CodedError(absl::StatusCode::kUnavailable, codes::kLockNotEligible, reason);
}

void CandidateFlags::AddTo(Verb& verb) {
  verb.Text("--while-service", &service, "NAME",
            "Compete and hold only while this service passes on this node")
      .Number("--priority", &priority, 1, lease::kPriorityMax, "N",
              "The waiter with the highest priority goes first, 1 to 255")
      .Seconds("--preempt-after", &preempt_after_s,
               "Yield once a higher priority has waited this long (default: never)")
      .Number("--unhealthy-priority", &unhealthy_priority, 1, lease::kPriorityMax, "N",
              "While the service fails, keep competing with this priority")
      .Text("--notify", &notify, "COMMAND", "A shell command to run when SOTTO_LOCK_STATE changes");
}

const char* CandidateFlags::Problem() const {
  if (preempt_after_s > 0 && priority == 0) return "--preempt-after needs --priority";
  if (unhealthy_priority > 0 &&
      (service.empty() || preempt_after_s == 0 || unhealthy_priority >= priority)) {
    return "--unhealthy-priority needs --while-service, --preempt-after and a higher --priority";
  }
  return nullptr;
}

void LockCandidate::SetTimeout(Duration timeout) {
  client_.set_timeout_s(std::max(InSeconds(timeout), 0.001));
}

template <typename R>
absl::Status LockCandidate::Ask(const R& route, const typename R::Request& request,
                                Duration timeout) {
  SetTimeout(timeout);
  const Instant sent = BootNow();
  const auto response = client_.Call(route, request);
  if (!response.ok()) return response.status();
  lease_ = response->data;
  deadline_ = sent + Duration::Millis(static_cast<int64_t>(lease_.valid_s * 1000));
  // A late reply to an earlier call gives less time, so the next renewal is due sooner.
  const Duration interval = flags_.ttl() / lease::kRenewalsPerTtl;
  renew_at_ = std::min(sent + interval, deadline_ - flags_.ttl() * 3 / 4);
  return absl::OkStatus();
}

LockCandidate::Acquisition LockCandidate::Acquire(const Terms& terms) {
  const Instant give_up = BootNow() + terms.wait;
  outranked_since_ = Instant::Never();
  is_preempted_ = false;
  renewal_ = absl::OkStatus();
  std::string last_reason;
  for (bool is_first = true;; is_first = false) {
    const absl::Status status = Attempt(terms, give_up - BootNow());
    const std::string code = ErrorCode(status);
    const bool is_held = code == codes::kLockHeld;
    const std::string reason =
        code == codes::kLockNotEligible ? std::string(status.message()) : code;
    if (const int signal = signals_.Take(status.ok() || is_held ? Duration() : kRetryPause * 4)) {
      if (status.ok()) Release();
      return {.signal = signal};
    }
    // Once it waits, the command also waits through restarts of the daemon and through repairs.
    if (status.ok() || (is_first && !IsWorthWaiting(code, terms))) return {status};
    // The default path of the socket depends on directories that sottod creates when it starts.
    if (code == codes::kDaemonUnreachable) client_ = context_.Client().value_or(client_);
    notifier_.Enter(is_held ? "standby" : "fault");
    if (terms.on_refusal) terms.on_refusal(status);
    // The database shows no live holder, so keep asking past the deadline. A new daemon must watch
    // the row for one TTL, and --no-wait would otherwise never get an abandoned lock.
    const bool is_unconfirmed = is_held && absl::IsUnavailable(status);
    if (is_unconfirmed && BootNow() >= give_up && BootNow() < give_up + kUnconfirmedHolderTime) {
      if (const int signal = signals_.Take(kUnconfirmedHolderPause)) return {.signal = signal};
    } else if (BootNow() >= give_up) {
      const bool is_final = BootNow() >= give_up + kConfirmationTime;
      if (const auto result = GiveUp(terms, status, is_final)) return *result;
      if (const int signal = signals_.Take(kRetryPause)) return {.signal = signal};
    } else if (std::exchange(last_reason, reason) != reason) {
      context_.Note("Waiting: " + std::string(status.message()) + ".");
    }
  }
}

absl::Status LockCandidate::Attempt(const Terms& terms, Duration left) {
  SOTTO_RETURN_IF_ERROR(CheckEligible(terms));
  const Duration wait = std::clamp(left, Duration(), kWaitPerCall);
  api::AcquireLeaseRequest request{
      flags_.name, InSeconds(std::max(flags_.ttl(), terms.shortest_ttl)), InSeconds(wait)};
  if (priority_ > 0) request.priority = static_cast<uint64_t>(priority_);
  Duration timeout = wait + std::clamp(left, kWaitPerCall, flags_.ttl() / 2) + kCallTimeout;
  // The last attempt must also outlast the retries after a split vote between far rivals.
  if (terms.confirms_holder || left <= kWaitPerCall) {
    timeout = std::max(timeout, std::min(left, wait) + kSlowGrantTime);
  }
  SOTTO_RETURN_IF_ERROR(Ask(api::kPostLeaseAcquire, request, timeout));
  absl::Status status = CheckEligible(terms);  // it may have changed during the wait
  if (status.ok() && BootNow() >= deadline_ - terms.needed) {
    status =
        Ask(api::kPostLeaseRenew, {lease_.handle}, std::min(kCallTimeout, deadline_ - BootNow()));
  }
  if (!status.ok()) Release();
  return status;
}

absl::Status LockCandidate::CheckEligible(const Terms& terms) {
  if (terms.check) SOTTO_RETURN_IF_ERROR(terms.check());
  return CheckService(kCallTimeout);
}

// It also sets the priority.
absl::Status LockCandidate::CheckService(Duration timeout) {
  if (flags_.service.empty()) return absl::OkStatus();
  SetTimeout(timeout);
  SOTTO_ASSIGN_OR_RETURN(const auto statuses, LocalStatuses(client_, flags_.service));
  const auto has = [&statuses](const char* status) { return statuses.contains(status); };
  if (has("passing") || (has("failing") && flags_.unhealthy_priority > 0)) {
    priority_ = has("passing") ? flags_.priority : flags_.unhealthy_priority;
    return absl::OkStatus();
  }
  const char* state = has("failing") ? "failing" : has("draining") ? "draining" : "not registered";
  return NotEligibleError(absl::StrCat("service ", flags_.service, " is ", state, " on this node"));
}

// Returns nothing if another attempt is worthwhile. LOCK_HELD can also mean a split vote, or voters
// that wait after a change. A voter that pauses for a second causes LOCK_NO_MAJORITY. Neither may
// cost a scheduled run.
std::optional<LockCandidate::Acquisition> LockCandidate::GiveUp(const Terms& terms,
                                                                const absl::Status& refusal,
                                                                bool is_final) {
  const std::string code = ErrorCode(refusal);
  Acquisition failure{.status = refusal, .has_timed_out = true};
  if (!terms.confirms_holder || (code != codes::kLockHeld && code != codes::kLockNoMajority)) {
    return failure;
  }
  if (const auto held = code == codes::kLockHeld ? FindConfirmedHolder() : std::nullopt) {
    const bool is_earlier_run =
        std::cmp_greater_equal(held->age_s, terms.earlier_run_age.seconds());
    if (!held->restored && !is_earlier_run) {
      return Acquisition{.status = refusal, .is_held_elsewhere = true};
    }
    failure.status = CodedError(
        absl::StatusCode::kUnavailable, codes::kLockHeld,
        held->restored ? absl::StrCat("this run may have been skipped on all hosts: ", held->member,
                                      " held lock ", flags_.name,
                                      " before the voters restarted, and has not renewed it since")
                       : absl::StrCat("this run was skipped: an earlier run on ", held->member,
                                      " has held lock ", flags_.name, " for ", held->age_s, " s"));
  }
  return is_final ? std::optional(failure) : std::nullopt;
}

std::optional<api::HeldLease> LockCandidate::FindConfirmedHolder() {
  SetTimeout(kListingTimeout);
  const auto response = client_.Call(api::kGetLeases);
  if (!response.ok()) return std::nullopt;
  for (const api::HeldLease& held : response->data.leases) {
    if (held.name == flags_.name && held.confirmed) return held;
  }
  return std::nullopt;
}

void LockCandidate::RenewIfDue(Instant limit) {
  notifier_.Poll();
  if (BootNow() >= renew_at_) RenewNow(limit);
}

bool LockCandidate::RenewNow(Instant limit) {
  const absl::Status status =
      Ask(api::kPostLeaseRenew, {lease_.handle}, std::min(kCallTimeout, limit - BootNow()));
  // The last call is cut short at the limit. Its timeout must not hide the real cause.
  if (renewal_.ok() || ErrorCode(status) != codes::kDaemonTimeout) renewal_ = status;
  if (!status.ok()) renew_at_ = BootNow() + kRetryPause;
  return status.ok();
}

std::string LockCandidate::ReasonToYield(Instant limit) {
  if (ErrorCode(renewal_) == codes::kLockNotEligible) return std::string(renewal_.message());
  // Other errors mean that sottod does not answer. The lease's deadline covers that.
  const absl::Status service = CheckService(std::min(kServiceTimeout, limit - BootNow()));
  if (ErrorCode(service) == codes::kLockNotEligible) return std::string(service.message());
  if (flags_.preempt_after_s == 0 || std::cmp_less_equal(lease_.waiting_priority, priority_)) {
    outranked_since_ = Instant::Never();
    return "";
  }
  outranked_since_ = std::min(outranked_since_, BootNow());
  // The delay is for failback. A holder whose service fails yields at once.
  const bool is_healthy = priority_ == flags_.priority;
  if (is_healthy && BootNow() - outranked_since_ < api::LeaseDuration(flags_.preempt_after_s))
    return "";
  is_preempted_ = true;
  return absl::StrCat("a node with priority ", lease_.waiting_priority, " is waiting");
}

Instant LockCandidate::NextStep() const {
  const bool polls =
      !flags_.service.empty() || !flags_.notify.empty() || flags_.preempt_after_s > 0;
  return polls ? std::min(renew_at_, BootNow() + kCheckInterval) : renew_at_;
}

void LockCandidate::Release() {
  SetTimeout(kCallTimeout);
  const absl::Status status = client_.Call(api::kPostLeaseRelease, {lease_.handle}).status();
  if (status.ok()) return;
  context_.Note("The release was not confirmed, but the lock expires within its TTL: " +
                DescribeLeaseFailure(status));
}

// If only the voters' replies were lost, each failed renewal has extended the voters' grants.
// From the deadline on, a release is as safe as an expiry.
void LockCandidate::ReleaseAtDeadline() {
  while (BootNow() < deadline_) poll(nullptr, 0, 10);
  SetTimeout(kLateReleaseTimeout);
  client_.Call(api::kPostLeaseRelease, {lease_.handle}).IgnoreError();
}

bool LockCandidate::is_lost() const { return ErrorCode(renewal_) == codes::kLockLost; }

std::string LockCandidate::DescribeLoss() const {
  return absl::StrCat("lock ", flags_.name, " was not renewed in time", renewal_.ok() ? "" : ": ",
                      DescribeLeaseFailure(renewal_));
}

}  // namespace sotto::cli
