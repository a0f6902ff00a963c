#include "gossip/protocol/lease/row_machine.h"

#include <algorithm>

#include "gossip/base/check.h"

namespace sotto::lease {
namespace {

using Condition = RowWrite::Condition;

constexpr Duration kRowPollInterval = Duration::Millis(520);
constexpr Duration kRowScanRetry = Duration::Seconds(1);
constexpr Duration kRowRenewalRetry = Duration::Millis(200);
// A single failure that is quicker than this is usually a connection that the server has closed.
constexpr Duration kQuickRowFailure = Duration::Seconds(1);
constexpr int kRowMissesMax = 4;
constexpr size_t kRowsFreedPerScan = 64;

static_assert(kRowPollInterval < kTtlMin / 2, "a waiter's polls must add little to a takeover");
static_assert(kRowRenewalRetry < kTtlMin / kRenewalsPerTtl,
              "a retry must precede the next renewal");

// This much passes on a clock that is 1 % slow before the TTL passes on one that is 1 % fast.
Duration RowLeaseValidity(Duration ttl) { return ttl * 98 / 100; }

}  // namespace

// ---- operations ---------------------------------------------------------------------------------

RowMachine& RowMachine::At(Instant now) {
  SOTTO_CHECK(now >= now_);
  now_ = now;
  return *this;
}

RowMachine::Session* RowMachine::Add(Session session) {
  session.due = now_;
  if (sessions_.size() < kSessionsMax) return &(sessions_[++last_session_] = std::move(session));
  Report(session, {.outcome = Outcome::kFull}, true);
  return nullptr;
}

void RowMachine::Acquire(uint64_t operation, const std::string& name, Duration ttl, Duration wait) {
  Session* session =
      Add({.operation = operation, .grant = {.name = name, .ttl = ttl}, .give_up = now_ + wait});
  // A waiting client makes many short calls. They share the polls, and cause no extra reads.
  if (session != nullptr && observer_.RowOf(name).holder != 0) {
    session->due = std::min({next_poll_, session->give_up, observer_.FreeFrom(name, ttl, false)});
  }
}

void RowMachine::AcquireAndRenew(uint64_t operation, const std::string& name, Duration ttl) {
  Add({.operation = operation,
       .grant = {.name = name, .ttl = ttl},
       .auto_renews = true,
       .give_up = Instant::Never()});
}

void RowMachine::Renew(uint64_t operation, const Grant& grant) {
  Session* session = Add({.operation = operation,
                          .goal = Goal::kRenew,
                          .grant = grant,
                          .give_up = now_,
                          .write = RenewalOf(grant)});
  // A lease that voters have granted has no row, so it counts as lost.
  if (session != nullptr && !grant.is_from_database()) session->grant.deadline = Instant();
}

void RowMachine::Release(uint64_t operation, const Grant& grant) {
  released_[grant.holder] = now_ + kTtlMax;
  RowWrite write{
      .condition = Condition::kHolder, .row = RenewalOf(grant).row, .expected = grant.holder};
  write.row.holder = 0;
  Add({.operation = operation,
       .goal = Goal::kRelease,
       .grant = grant,
       .give_up = now_,
       .write = write});
}

void RowMachine::Drop(uint64_t operation) {
  const auto found = std::ranges::find(sessions_, operation,
                                       [](const auto& entry) { return entry.second.operation; });
  if (found == sessions_.end()) return;
  const Session session = std::move(sessions_.extract(found).mapped());
  // A grant whose write has no reply yet must be released too.
  if (session.goal == Goal::kRenew || session.write) Release(operation, session.grant);
}

RowWrite RowMachine::RenewalOf(const Grant& grant) const {
  return {.condition = Condition::kRenewal,
          .row = {.name = grant.name,
                  .holder = grant.holder,
                  .member = self_,
                  .token = grant.token,
                  .ttl = grant.ttl,
                  .acquired_ms = grant.acquired_ms}};
}

void RowMachine::Report(Session& session, Result result, bool is_last) {
  result.operation = session.operation;
  output_.results.push_back(std::move(result));
  session.is_done = is_last;
}

void RowMachine::Refuse(Session& session, Result result, Instant retry) {
  session.due = retry;
  session.misses = 0;
  if (session.auto_renews) return Report(session, std::move(result), false);
  session.refusal = std::move(result);
}

bool RowMachine::IsForbidden(const Session& session) const {
  return own_rule_ && !own_rule_->Allows(Permission::kLock, session.grant.name);
}

bool RowMachine::LoseIfLate(Session& session) {
  if (session.goal != Goal::kRenew) return false;
  const bool has_ended = released_.contains(session.grant.holder) || observer_.is_abandoned();
  if (now_ < session.grant.deadline && !has_ended) return false;
  session.goal = Goal::kAcquire;
  session.write.reset();
  session.due = now_;
  Report(session, {.outcome = Outcome::kLost}, !session.auto_renews);
  return true;
}

// ---- hints --------------------------------------------------------------------------------------

void RowMachine::OnHint(const RowHint& hint) {
  if (hint.type == RowHint::Type::kFreed) return hints_.OnFreed(hint);
  const Row row = observer_.RowOf(hint.name);
  const bool is_held_here = row.holder != 0 && row.member == self_;
  hints_.OnWaiting(hint, !is_held_here && released_.contains(hint.holder), now_);
}

void RowMachine::ApplyHints(Session& session) const {
  if (session.goal != Goal::kAcquire || session.write || IsForbidden(session)) return;
  const std::string& name = session.grant.name;
  session.due = std::max(std::min(session.due, hints_.ReadBy(name)), hints_.YieldsUntil(name));
}

bool RowMachine::IsYielding(const Session& session) const {
  return session.goal == Goal::kAcquire && now_ < hints_.YieldsUntil(session.grant.name);
}

// ---- requests -----------------------------------------------------------------------------------

RowMachine::Output RowMachine::Run() {
  OnTime();
  if (!open_) output_.request = NextRequest();
  output_.hints = hints_.TakeOutgoing();
  output_.wake = NextWake();
  return std::exchange(output_, {});
}

void RowMachine::OnTime() {
  std::erase_if(released_, [this](const auto& entry) { return entry.second <= now_; });
  hints_.Expire(now_);
  for (auto& [id, session] : sessions_) {
    if (session.is_done) continue;
    LoseIfLate(session);
    ApplyHints(session);
    if (session.goal != Goal::kRelease && session.due <= now_ && IsForbidden(session)) {
      Refuse(session, {.outcome = Outcome::kNoMajority}, now_ + kRowScanRetry);
    }
    if (!session.is_done && session.refusal && now_ >= session.give_up) {
      Report(session, *session.refusal, true);
    }
  }
  std::erase_if(sessions_, [](const auto& entry) { return entry.second.is_done; });
}

RowRequest RowMachine::Send(RowWrite write, std::vector<uint64_t> sessions) {
  write.row.version = rng_.Next() | 1;
  return open_.emplace(OpenRequest{std::move(write), now_, std::move(sessions), {}}).request;
}

std::optional<RowRequest> RowMachine::NextRequest() {
  const auto urgency = [](const Session& one) {
    return one.goal == Goal::kRenew ? one.grant.deadline : Instant::Never();
  };
  uint64_t writer = 0;
  RowRead read{.is_scan = now_ >= next_scan_ || !listings_.empty()};
  bool is_read_due = read.is_scan;
  for (const auto& [id, session] : sessions_) {
    if (session.due > now_) continue;
    is_read_due |= !session.write;
    if (session.write && (writer == 0 || urgency(session) < urgency(sessions_[writer]))) {
      writer = id;
    }
  }
  if (writer != 0) return Send(*sessions_[writer].write, {writer});
  if (!upkeep_.empty()) {
    RowWrite write = std::move(upkeep_.front());
    upkeep_.pop_front();
    return Send(std::move(write), {});
  }
  if (!is_read_due) return std::nullopt;
  std::vector<uint64_t> readers;
  for (const auto& [id, session] : sessions_) {
    if (session.write || IsForbidden(session) || IsYielding(session)) continue;
    readers.push_back(id);
    read.names.push_back(session.grant.name);
    if (session.goal != Goal::kAcquire) continue;
    read.server_answer_age_max =
        std::min(read.server_answer_age_max, ServerAnswerLifetime(session.grant.ttl));
  }
  hints_.OnReadSent(read.names, now_);
  read.checks_members = read.is_scan && !observer_.is_open();
  if (!readers.empty()) next_poll_ = now_ + kRowPollInterval;
  if (read.is_scan) next_scan_ = now_ + kRowScanInterval;
  open_ = OpenRequest{std::move(read), now_, std::move(readers), std::exchange(listings_, {})};
  return open_->request;
}

Instant RowMachine::NextWake() const {
  Instant wake = open_ ? Instant::Never() : next_scan_;
  for (const auto& [id, session] : sessions_) {
    if (!open_) wake = std::min(wake, session.due);
    if (session.refusal) wake = std::min(wake, session.give_up);
    if (session.goal == Goal::kRenew) wake = std::min(wake, session.grant.deadline);
  }
  return wake;
}

// ---- replies ------------------------------------------------------------------------------------

void RowMachine::OnReply(RowReply reply) {
  SOTTO_CHECK(open_.has_value());
  OpenRequest done = *std::exchange(open_, std::nullopt);
  // A holder whose lease has ended meanwhile must not use the reply.
  std::erase_if(done.sessions, [this](uint64_t id) {
    const auto found = sessions_.find(id);
    return found == sessions_.end() || LoseIfLate(found->second);
  });
  const bool is_write = std::holds_alternative<RowWrite>(done.request);
  if (is_write) {
    failed_writes_ = reply.error.empty() ? 0 : std::min(failed_writes_ + 1, 2);
    write_error_ = reply.error;
    write_failed_at_ = now_;
  }
  is_failing_ = !reply.error.empty() && (!error_.empty() || (is_write && failed_writes_ == 2) ||
                                         now_ - done.sent >= kQuickRowFailure);
  error_ = std::move(reply.error);
  if (!error_.empty()) return OnFailure(done);
  if (const auto* read = std::get_if<RowRead>(&done.request)) {
    observer_.OnRead(*read, std::move(reply.snapshot), now_);
    for (const uint64_t id : done.sessions) {
      Session& session = sessions_[id];
      session.goal == Goal::kRenew ? OnHolderRead(session) : OnWaiterRead(session, done.sent);
    }
    if (read->is_scan) OnScan(done);
    return;
  }
  const RowWrite& write = std::get<RowWrite>(done.request);
  if (reply.is_applied) NoteWritten(write);
  for (const uint64_t id : done.sessions) {
    Session& session = sessions_[id];
    if (!session.write) continue;  // it has lost the lease that this write renewed
    session.write.reset();
    if (reply.is_applied || session.goal == Goal::kRelease) {
      OnWritten(session, write.row, done.sent);
      continue;
    }
    session.missed_version = write.expected;
    if (++session.misses >= kRowMissesMax && session.goal == Goal::kRenew) {
      Refuse(session, {.outcome = Outcome::kNoMajority}, now_ + kRowPollInterval);
    }
  }
}

void RowMachine::OnServersAnswered() {
  for (auto& [id, session] : sessions_) {
    if (std::exchange(session.awaits_servers, false)) session.due = std::min(session.due, now_);
  }
}

void RowMachine::OnFailure(const OpenRequest& failed) {
  // A lock's row that cannot be freed or deleted must not keep the server row from its refresh.
  std::erase_if(upkeep_, [](const RowWrite& one) { return one.row.type == Row::Type::kLock; });
  next_scan_ = std::min(next_scan_, now_ + kRowScanRetry);
  listings_.insert(listings_.end(), failed.listings.begin(), failed.listings.end());
  for (auto& [id, session] : sessions_) {
    if (session.is_done) continue;
    // Nobody will use this grant, so this host may free its row at once.
    if (session.goal == Goal::kAcquire && std::exchange(session.write, std::nullopt)) {
      released_[session.grant.holder] = now_ + kTtlMax;
    }
    if (!is_failing_ || session.due > now_) continue;
    Refuse(session, {.outcome = Outcome::kNoMajority, .problem = error_},
           now_ + (session.goal == Goal::kRenew ? kRowRenewalRetry : kRowPollInterval));
  }
  if (!is_failing_) return;
  for (const uint64_t operation : std::exchange(listings_, {})) {
    output_.results.push_back({.operation = operation, .problem = error_});
  }
}

void RowMachine::OnWaiterRead(Session& session, Instant asked) {
  session.awaits_servers = false;
  if (!observer_.may_grant()) {
    return Refuse(session, {.outcome = Outcome::kNoMajority, .problem = Problem()}, next_poll_);
  }
  Grant& grant = session.grant;
  observer_.OnWaiter(grant.ttl);
  const Row row = observer_.RowOf(grant.name);
  const bool is_released = released_.contains(row.holder);
  if (const Instant free = observer_.FreeFrom(row.name, grant.ttl, is_released); asked < free) {
    const bool has_holder = row.holder != 0 && !is_released && !observer_.IsOverdue(row);
    const bool still_waits = now_ < session.give_up;
    if (has_holder && row.member != self_ && still_waits) hints_.OnHeld(row, now_);
    return Refuse(session,
                  {.outcome = has_holder ? Outcome::kHeld : Outcome::kUnconfirmed,
                   .held_by = row.holder != 0 ? row.member : "",
                   .wait = std::max(free - now_, Duration())},
                  std::min(free, next_poll_));
  }
  // A host whose replies keep getting lost must give the others a turn, so it first frees its row.
  if (is_released) {
    upkeep_.push_back(observer_.Free(row));
    const std::string outage = Outage();
    return Refuse(session,
                  {.outcome = outage.empty() ? Outcome::kUnconfirmed : Outcome::kNoMajority,
                   .held_by = self_,
                   .problem = outage},
                  next_poll_);
  }
  if (session.misses >= kRowMissesMax) return RefuseAfterMisses(session, row);
  // The answers take a moment, so even a caller that does not wait gets no refusal.
  if (observer_.last().server_answer_age > ServerAnswerLifetime(grant.ttl)) {
    session.awaits_servers = true;
    session.refusal.reset();
    session.due = next_poll_;
    return;
  }
  grant.holder = rng_.Next() | 1;
  grant.token = observer_.NextToken(grant.name);
  grant.acquired_ms = observer_.last().now_ms;
  session.write = observer_.Replace(row, RenewalOf(grant).row);
  session.refusal.reset();
  session.due = now_;
}

// The lock is free, but several grants in a row did not apply. Only a new version shows a rival.
void RowMachine::RefuseAfterMisses(Session& session, const Row& row) {
  if (row.version != session.missed_version) {
    return Refuse(session, {.outcome = Outcome::kHeld}, next_poll_);
  }
  Refuse(session,
         {.outcome = Outcome::kNoMajority,
          .problem = "the lock is free, but this node's writes keep conflicting with others"},
         next_poll_);
}

// The holder reads only after a renewal did not apply.
void RowMachine::OnHolderRead(Session& session) {
  const Grant& grant = session.grant;
  const Row row = observer_.RowOf(grant.name);
  session.write = RenewalOf(grant);
  if (row.holder != grant.holder && row.token >= grant.token) {
    session.grant.deadline = Instant();
    LoseIfLate(session);
  } else if (observer_.last().server.version == 0 ||
             (row.version == 0 && observer_.last().lacks_key)) {
    Refuse(session, {.outcome = Outcome::kNoMajority, .problem = Problem()}, next_poll_);
  } else if (row.version == 0) {
    session.write = observer_.Replace(row, session.write->row);
  }
}

void RowMachine::OnScan(const OpenRequest& scan) {
  for (const uint64_t operation : scan.listings) {
    output_.results.push_back(
        {.operation = operation, .leases = observer_.HeldLeases(), .problem = Problem()});
  }
  if (observer_.last().lacks_key) return;
  for (const auto& [name, row] : observer_.last().locks) {
    if (row.holder == 0) continue;
    if (scan.sent < observer_.FreeFrom(name, row.ttl, released_.contains(row.holder))) continue;
    if (upkeep_.size() == kRowsFreedPerScan) break;
    upkeep_.push_back(observer_.Free(row));
  }
  if (std::optional<RowWrite> write = observer_.Purge()) upkeep_.push_back(*std::move(write));
  // It goes last, because it can change the stamp that the other writes expect.
  if (std::optional<RowWrite> write = observer_.Upkeep(scan.sent)) upkeep_.push_back(*write);
}

void RowMachine::NoteWritten(const RowWrite& write) {
  using Type = HolderChange::Type;
  const Row& row = write.row;
  if (row.type == Row::Type::kServer && !observer_.is_open()) next_scan_ = now_;
  if (row.type != Row::Type::kLock || write.condition == Condition::kPurge) return;
  const Row old = observer_.RowOf(row.name);
  // A holder that has lost its lease in an outage frees the row afterwards.
  const bool is_late = old.holder != 0 && now_ >= observer_.FreeFrom(old.name, old.ttl, false);
  if (write.condition == Condition::kHolder) {
    output_.changes.push_back(
        {is_late ? Type::kExpired : Type::kReleased, observer_.InfoOf(row, now_)});
  } else if (write.condition == Condition::kUnchanged) {
    if (old.holder != 0) {
      const Type end =
          released_.contains(old.holder) && !is_late ? Type::kReleased : Type::kExpired;
      output_.changes.push_back({end, observer_.InfoOf(old, now_)});
    }
    if (row.holder != 0) output_.changes.push_back({Type::kAcquired, observer_.InfoOf(row, now_)});
  }
  observer_.OnRow(row, now_);
  if (row.holder == 0) hints_.OnRowFreed(row.name, now_);
  for (auto& [id, session] : sessions_) {
    if (row.holder == 0 && !session.write && session.grant.name == row.name) session.due = now_;
  }
}

void RowMachine::OnWritten(Session& session, const Row& row, Instant sent) {
  if (session.goal == Goal::kRelease) return Report(session, {}, true);
  Grant& grant = session.grant;
  // No node can have seen this version before the request was sent.
  grant.deadline = sent + RowLeaseValidity(grant.ttl);
  if (now_ >= grant.deadline) {
    released_[row.holder] = now_ + kTtlMax;
    return Refuse(session,
                  {.outcome = Outcome::kNoMajority, .problem = "the database answered too late"},
                  now_);
  }
  session.goal = Goal::kRenew;
  session.write = RenewalOf(grant);
  session.due = sent + grant.ttl / kRenewalsPerTtl;
  session.misses = 0;
  Report(session, {.grant = grant}, !session.auto_renews);
}

std::string RowMachine::DatabaseError() const {
  if (is_failing_) return error_;
  const bool has_write_error =
      failed_writes_ == 2 && now_ - write_failed_at_ < kRowScanInterval * 2;
  return has_write_error ? write_error_ : "";
}

std::string RowMachine::Outage() const {
  const std::string error = DatabaseError();
  return error.empty() ? observer_.DescribeGate(now_) : error;
}

bool RowMachine::IsPlannedWait() const {
  return DatabaseError().empty() && observer_.IsGateOpening(now_);
}

std::string RowMachine::Problem() const {
  const std::string outage = Outage();
  return outage.empty() ? observer_.DescribeOverrun() : outage;
}

// Holders renew without the primary key, and during a wait.
std::vector<HeldLease> RowMachine::HeldLeases() const {
  if (is_failing_ || !observer_.is_open()) return {};
  return observer_.HeldLeases();
}

bool RowMachine::is_releasing() const {
  return std::ranges::any_of(sessions_,
                             [](const auto& entry) { return entry.second.goal == Goal::kRelease; });
}

}  // namespace sotto::lease
