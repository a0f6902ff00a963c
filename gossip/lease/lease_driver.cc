#include "gossip/lease/lease_driver.h"

#include <algorithm>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "gossip/base/error_details.h"
#include "gossip/base/group_refusal.h"
#include "gossip/base/status_macros.h"
#include "gossip/lease/lease_text.h"
#include "gossip/lease/voter_engine.h"
#include "gossip/node/member_errors.h"
#include "gossip/node/member_limits.h"
#include "gossip/wire/lease_codec.h"
#include "sotto/coded_error.h"
#include "sotto/node.h"

namespace sotto {
namespace {

constexpr size_t kQueuedDatagramsMax = 4'096;
constexpr Duration kNoVotersWarningAfter = Duration::Seconds(5);

absl::Status InvalidLock(std::string_view message) {
  return AdvisedError(absl::StatusCode::kInvalidArgument, codes::kLockInvalid, message);
}

absl::Status CheckLeaseRequest(std::string_view name, Duration ttl) {
  if (!lease::IsValidLeaseName(name)) {
    return InvalidLock(
        "a lock name must be 1 to 64 letters, digits, dots, underscores or hyphens, and start with "
        "a letter or a digit");
  }
  if (ttl >= lease::kTtlMin && ttl <= lease::kTtlMax) return absl::OkStatus();
  return InvalidLock("the TTL must be from 2 to 60 seconds");
}

absl::Status CheckGoneVoters(const VoterChange& change, const NodeView& view) {
  if (!change.gone.empty() && !change.reset_token_floor) {
    return InvalidLock("only a reset can skip voters that are gone");
  }
  for (const std::string& name : change.gone) {
    const MemberInfo* member = view.Find(name);
    if (member == nullptr) continue;
    if (member->state == MemberState::kAlive) {
      return InvalidLock(name + " is not gone: it is alive");
    }
    if (member->state == MemberState::kSuspect) {
      return InvalidLock(name + " may still be running: it is suspect. Wait until it is dead");
    }
  }
  return absl::OkStatus();
}

absl::Status CheckVoterChange(const VoterChange& change, const NodeView& view) {
  SOTTO_RETURN_IF_ERROR(
      CheckGroupRule(view.rules, view.group, Permission::kAdminister, "change the lock voters"));
  const size_t count = change.voters.size();
  if (count % 2 == 0 || count > lease::kVotersMax) {
    return InvalidLock(absl::StrCat("name 1, 3 or 5 voters, not ", count));
  }
  if (std::set(change.voters.begin(), change.voters.end()).size() != count) {
    return InvalidLock("a voter is named twice");
  }
  if (change.reset_token_floor > lease::kTokenFloorMax) {
    return InvalidLock(absl::StrCat("the token floor must be at most ", lease::kTokenFloorMax));
  }
  // Without the member list, this node could take an existing cluster for a new one.
  if (!HasReachedCluster(view)) {
    return CodedError(absl::StatusCode::kFailedPrecondition, codes::kNodeNotReady,
                      "the voters were not changed: this node has not reached its cluster yet");
  }
  for (const std::string& name : change.voters) {
    const MemberInfo* member = view.Find(name);
    if (member == nullptr) return MemberUnknownError(name);
    if (IsLimitedMember(view, *member)) {
      return InvalidLock(name + " cannot vote, because its group is limited. Name another host");
    }
    if (!MaySupportLeases(*member)) {
      return InvalidLock(name +
                         " cannot vote, because it does not take part in locks. Name another host");
    }
  }
  return CheckGoneVoters(change, view);
}

}  // namespace

// ---- standing requests --------------------------------------------------------------------------

struct LeaseDriver::StandingRequest {
  std::recursive_mutex callback_mutex;  // guards the options; held during a callback
  LeaseOptions options;

  std::mutex mutex;  // guards what follows
  lease::Grant grant;
  absl::Status failure;
  std::string other_holder;  // as last seen while this request waited
};

class LeaseDriver::Handle final : public Lease {
 public:
  Handle(std::shared_ptr<LeaseDriver> driver, std::shared_ptr<StandingRequest> standing,
         uint64_t operation)
      : driver_(std::move(driver)), standing_(std::move(standing)), operation_(operation) {}

  ~Handle() override {
    if (driver_->fork_.InChild()) {
      NeverDestroy(std::pair(driver_, standing_));
      return;
    }
    {
      const std::lock_guard lock(standing_->callback_mutex);
      standing_->options = {};
    }
    driver_->Enqueue([driver = driver_.get(), operation = operation_] {
      driver->operations_.erase(operation);
      driver->engine_->Drop(operation);
    });
  }

  std::optional<uint64_t> Token() const override {
    if (driver_->fork_.InChild()) return std::nullopt;
    const std::lock_guard lock(standing_->mutex);
    if (standing_->grant.token == 0) return std::nullopt;
    if (driver_->TimeUntil(standing_->grant.deadline) == Duration()) return std::nullopt;
    return standing_->grant.token;
  }

  std::chrono::nanoseconds Remaining() const override {
    if (driver_->fork_.InChild()) return {};
    const std::lock_guard lock(standing_->mutex);
    return standing_->grant.token == 0 ? Duration() : driver_->TimeUntil(standing_->grant.deadline);
  }

  absl::Status LastFailure() const override {
    SOTTO_RETURN_IF_ERROR(driver_->fork_.Check());
    const std::lock_guard lock(standing_->mutex);
    return standing_->failure;
  }

  std::optional<std::string> Holder() const override {
    if (driver_->fork_.InChild()) return std::nullopt;
    if (Token()) return driver_->name();
    const std::lock_guard lock(standing_->mutex);
    if (standing_->other_holder.empty()) return std::nullopt;
    return standing_->other_holder;
  }

 private:
  const std::shared_ptr<LeaseDriver> driver_;
  const std::shared_ptr<StandingRequest> standing_;
  const uint64_t operation_;
};

absl::StatusOr<std::unique_ptr<Lease>> LeaseDriver::Request(std::string_view name,
                                                            LeaseOptions options) {
  SOTTO_RETURN_IF_ERROR(fork_.Check());
  const Duration ttl = options.ttl;
  SOTTO_RETURN_IF_ERROR(CheckLeaseRequest(name, ttl));
  SOTTO_RETURN_IF_ERROR(CheckMayHold(name));
  auto standing = std::make_shared<StandingRequest>();
  standing->options = std::move(options);
  const uint64_t operation = Begin(
      {std::string(name), std::bind_front(&LeaseDriver::OnStandingResult, this, standing), true},
      [this, own_name = std::string(name), ttl](uint64_t number) {
        engine_->AcquireAndRenew(number, own_name, ttl);
        return absl::OkStatus();
      });
  return std::make_unique<Handle>(shared_from_this(), std::move(standing), operation);
}

void LeaseDriver::OnStandingResult(const std::shared_ptr<StandingRequest>& standing,
                                   const absl::Status& status, const lease::Result& result) {
  {
    const std::lock_guard lock(standing->mutex);
    standing->failure = status;
    // A request that gets no answer learns nothing new.
    if (result.outcome != lease::Outcome::kNoMajority) {
      standing->other_holder = result.outcome == lease::Outcome::kHeld ? result.held_by : "";
    }
    if (!status.ok() && result.outcome != lease::Outcome::kLost) return;
    if (std::exchange(standing->grant, result.grant).token == result.grant.token) return;
  }
  host_.post([standing, token = result.grant.token] {
    const std::lock_guard lock(standing->callback_mutex);
    const LeaseOptions options = standing->options;  // the callback may destroy its Lease
    if (token != 0 && options.on_acquired) options.on_acquired(token);
    if (token == 0 && options.on_lost) options.on_lost();
  });
}

Duration LeaseDriver::TimeUntil(Instant deadline) const {
  const std::lock_guard lock(mutex_);
  return is_stopped_ ? Duration() : std::max(Duration(), deadline - host_.now());
}

absl::Status LeaseDriver::CheckMayHold(std::string_view name) const {
  const std::lock_guard lock(mutex_);
  if (is_stopped_) return absl::OkStatus();
  const std::shared_ptr<const NodeView> view = host_.view();
  return CheckGroupRule(view->rules, view->group, Permission::kLock, name);
}

absl::Status LeaseDriver::CheckHasVoters(std::string_view feature) const {
  if (!health().is_database) return absl::OkStatus();
  return InvalidLock(std::string(feature) +
                     " is not supported, because the database grants this node's locks "
                     "(locks.granted_by). See docs/locks.md");
}

// ---- single operations --------------------------------------------------------------------------

void LeaseDriver::Acquire(const std::string& name, Duration ttl, Duration wait, uint32_t priority,
                          Done done, lease::User user) {
  Begin({name, std::move(done)}, [this, name, ttl, wait, priority, user](uint64_t number) {
    const Duration whole_ttl = Duration::Millis(ttl.millis());  // as the voters will get it
    SOTTO_RETURN_IF_ERROR(CheckLeaseRequest(name, whole_ttl));
    SOTTO_RETURN_IF_ERROR(CheckMayHold(name));
    if (priority > 0) SOTTO_RETURN_IF_ERROR(CheckHasVoters("a priority"));
    engine_->Acquire(number, {.name = name, .ttl = whole_ttl, .user = user}, wait, priority);
    return absl::OkStatus();
  });
}

void LeaseDriver::Renew(const lease::Grant& grant, Done done) {
  Begin({grant.name, std::move(done)}, [this, grant](uint64_t number) {
    SOTTO_RETURN_IF_ERROR(CheckLeaseRequest(grant.name, grant.ttl));
    SOTTO_RETURN_IF_ERROR(CheckMayHold(grant.name));
    engine_->Renew(number, grant);
    return absl::OkStatus();
  });
}

void LeaseDriver::Release(const lease::Grant& grant, Done done) {
  Begin({grant.name, std::move(done)}, [this, grant](uint64_t number) {
    SOTTO_RETURN_IF_ERROR(CheckLeaseRequest(grant.name, grant.ttl));
    engine_->Release(number, grant);
    return absl::OkStatus();
  });
}

void LeaseDriver::ChangeVoters(VoterChange change, Done done) {
  if (!host_.guard_change) return BeginVoterChange(std::move(change), std::move(done));
  host_.guard_change(std::move(change), std::move(done),
                     std::bind_front(&LeaseDriver::BeginVoterChange, this));
}

void LeaseDriver::BeginVoterChange(VoterChange change, Done done) {
  auto report = [this, verb = change.reset_token_floor ? "reset" : "changed",
                 done = std::move(done)](const absl::Status& status, const lease::Result& result) {
    const bool is_in_force = status.ok() || result.outcome == lease::Outcome::kUnfinished;
    if (is_in_force && result.is_changed && host_.report_change) {
      host_.report_change(
          absl::StrCat(verb, " the lock voters to ", absl::StrJoin(result.list.Names(), ", ")));
    }
    done(status, result);
  };
  Begin({"", std::move(report)}, [this, change = std::move(change)](uint64_t number) {
    SOTTO_RETURN_IF_ERROR(CheckHasVoters("a change of the voters"));
    SOTTO_RETURN_IF_ERROR(CheckVoterChange(change, *host_.view()));
    engine_->ChangeVoters(number, change);
    return absl::OkStatus();
  });
}

void LeaseDriver::SetVoters(VoterChange change, std::function<void(absl::Status)> done) {
  if (fork_.InChild()) {
    if (done) done(fork_.Check());
    return;
  }
  ChangeVoters(std::move(change),
               [this, done = std::move(done)](const absl::Status& status, const lease::Result&) {
                 if (done) host_.post(std::bind_front(done, status));
               });
}

void LeaseDriver::ListLeases(Done done) {
  Begin({"", std::move(done)}, [this](uint64_t number) {
    engine_->ListLeases(number);
    return absl::OkStatus();
  });
}

// ---- the loop -----------------------------------------------------------------------------------

LeaseDriver::LeaseDriver(const Host& host, const lease::StoredState& state)
    : LeaseDriver(host, state.handle_key, MakeVoterEngine(host, state)) {}

LeaseDriver::LeaseDriver(Host host, std::string key, std::unique_ptr<LeaseEngine> engine)
    : host_(std::move(host)),
      handle_key_(std::move(key)),
      engine_(std::move(engine)),
      health_(engine_->health()) {}

LeaseDriver::~LeaseDriver() = default;

uint64_t LeaseDriver::Begin(Operation operation, std::function<absl::Status(uint64_t)> begin) {
  std::unique_lock lock(mutex_);
  const uint64_t number = ++last_operation_;
  lock.unlock();
  Enqueue([this, number, operation = std::move(operation), begin = std::move(begin)] {
    if (const absl::Status status = begin(number); !status.ok()) return operation.done(status, {});
    operations_[number] = operation;
  });
  return number;
}

void LeaseDriver::Enqueue(std::function<void()> input, bool may_drop) {
  const std::lock_guard lock(mutex_);
  if (is_stopped_ || (may_drop && inputs_.size() >= kQueuedDatagramsMax)) return;
  inputs_.push_back(std::move(input));
  host_.wake();
}

void LeaseDriver::Receive(const std::string& from, const std::string& payload,
                          std::optional<GroupRule> rule) {
  Enqueue([this, from, payload, rule = std::move(rule)] { engine_->Receive(from, payload, rule); },
          /*may_drop=*/true);
}

void LeaseDriver::OnStored(bool ok) {
  Enqueue([this, ok] { engine_->OnStored(ok); });
}

// Leases::Request returns no error while it waits for voters, so a warning in the log explains it.
absl::Status LeaseDriver::AdviseOnVoters(const std::string& name, absl::Status status) {
  if (ErrorCode(status) != codes::kLockNoVoters) {
    no_voters_since_ = Instant::Never();
    return status;
  }
  if (!host_.no_voters_advice.empty()) {
    status = AdvisedError(status.code(), codes::kLockNoVoters,
                          std::string(status.message()) + ". " + host_.no_voters_advice);
  }
  no_voters_since_ = std::min(no_voters_since_, host_.now());
  if (host_.warn && host_.now() - no_voters_since_ >= kNoVotersWarningAfter &&
      !std::exchange(has_warned_, true)) {
    host_.warn(name, status);
  }
  return status;
}

Instant LeaseDriver::Step() {
  std::unique_lock lock(mutex_);
  if (is_stopped_) return Instant::Never();
  const std::vector<std::function<void()>> inputs = std::exchange(inputs_, {});
  lock.unlock();
  const std::shared_ptr<const NodeView> view = host_.view();
  // The clock is read after the inputs were taken, so no voter starts a TTL before its request.
  engine_->Begin(host_.now(), view->rules.CopyRuleOf(view->group),
                 host_.is_evicted && host_.is_evicted());
  for (const auto& input : inputs) input();
  const LeaseEngine::Output output = engine_->Run();
  if (host_.on_change) std::ranges::for_each(output.changes, host_.on_change);
  for (const lease::Result& result : output.results) {
    const auto found = operations_.find(result.operation);
    if (found == operations_.end()) continue;
    const std::string& name = found->second.name;
    // A request that a new rule forbids gets no replies.
    const bool is_unanswered = result.outcome == lease::Outcome::kNoMajority && !name.empty();
    absl::Status status = is_unanswered ? CheckMayHold(name) : absl::OkStatus();
    status.Update(LeaseStatusOf(result, name));
    if (!name.empty()) status = AdviseOnVoters(name, std::move(status));
    found->second.done(status, result);
    if (!found->second.repeats) operations_.erase(found);
  }
  lock.lock();
  health_ = engine_->health();
  return output.wake;
}

void LeaseDriver::Stop() {
  std::unique_lock lock(mutex_);
  is_stopped_ = true;
  const auto dropped = std::exchange(inputs_, {});
  lock.unlock();
  operations_.clear();
  engine_->Stop();
}

LeaseDriver::Health LeaseDriver::health() const {
  const std::lock_guard lock(mutex_);
  return health_;
}

}  // namespace sotto
