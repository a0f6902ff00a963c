#include "gossip/protocol/lease/holder.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "gossip/protocol/reply_wait.h"

namespace sotto::lease {
namespace {

constexpr Duration kRoundLength = Duration::Seconds(1);
constexpr Duration kReleaseLength = Duration::Millis(300);
// `sotto lock` waits 2 s for the result of a renewal or a release.
constexpr Duration kResultWithin = Duration::Millis(1'800);
constexpr Duration kCollisionTimeout = Duration::Millis(200);
constexpr Duration kClockWait = Duration::Millis(300);
constexpr Duration kClockWaitMax = Duration::Seconds(1);
constexpr Duration kJoinPollInterval = Duration::Millis(20);
constexpr Duration kPollInterval = Duration::Seconds(1);
constexpr Duration kJitter = Duration::Millis(40);  // keeps waiters from splitting the votes
constexpr Duration kSplitVoteRetries = Duration::Millis(1'500);  // beyond the caller's wait
constexpr Duration kHeadStart = Duration::Millis(200);  // for a waiter with a higher priority
// In collision timeouts. A rival must end its round, and then query and acquire again.
constexpr int kTieBreakTimeouts = 3;
constexpr int kSplitVoteTrips = 5;

// A clock that is 1 % slow counts this before a clock that is 1 % fast has counted the TTL.
Duration ValidFor(Duration ttl) { return ttl * 98 / 100; }

Duration RoundLength(Kind kind, Duration ttl, Duration round_trip) {
  if (kind == Kind::kAcquire) return ttl / 2;  // it needs the disk
  const Duration wait =
      ReplyWait(kind == Kind::kRelease ? kReleaseLength : kRoundLength, round_trip);
  return kind == Kind::kRenew || kind == Kind::kRelease ? std::min(wait, kResultWithin) : wait;
}

Outcome OutcomeOf(const Round& round, const StoredState& state) {
  const VoterList& list = state.list;
  if (list.voters.empty()) {
    return list.exists() || state.had_voters ? Outcome::kNeedsReset : Outcome::kNoVoters;
  }
  const size_t held = round.Count(ReplyCode::kHeld);
  const size_t waiting = round.Count(ReplyCode::kWaiting);
  const size_t full = round.Count(ReplyCode::kFull);
  // A collision ends the round early, so a silent voter may only be waiting for its disk.
  if (round.request().kind == Kind::kAcquire && held > 0) return Outcome::kHeld;
  if (round.Count(ReplyCode::kYes) + held + waiting + full < list.majority()) {
    return Outcome::kNoMajority;
  }
  return held > 0 ? Outcome::kHeld : waiting > 0 ? Outcome::kWaiting : Outcome::kFull;
}

}  // namespace

// ---- operations ---------------------------------------------------------------------------------

Holder::Session* Holder::Add(uint64_t operation, const Grant& grant) {
  if (sessions_.size() < kSessionsMax) {
    return &(sessions_[operation] = {.operation = operation, .grant = grant});
  }
  ctx_.results.push_back({operation, Outcome::kFull});
  return nullptr;
}

void Holder::Acquire(uint64_t operation, const std::string& name, Duration ttl, Duration wait,
                     uint32_t priority, User user) {
  Session* session = Add(operation, {.name = name, .ttl = ttl, .user = user});
  if (session == nullptr) return;
  session->give_up = ctx_.now + wait;
  session->priority = priority;
  Attempt(*session);
}

void Holder::AcquireAndRenew(uint64_t operation, const std::string& name, Duration ttl) {
  Session* session = Add(operation, {.name = name, .ttl = ttl});
  if (session == nullptr) return;
  session->auto_renews = true;
  session->give_up = Instant::Never();
  Attempt(*session);
}

void Holder::Renew(uint64_t operation, const Grant& grant) {
  Session* session = Add(operation, grant);
  if (session == nullptr) return;
  session->is_held = true;
  session->give_up = ctx_.now;
  if (!LoseIfLate(*session)) Attempt(*session);
}

void Holder::Release(uint64_t operation, const Grant& grant) {
  std::erase_if(released_, [this](const auto& entry) { return entry.second <= ctx_.now; });
  released_[grant.holder] = ctx_.now + grant.ttl;
  Session* session = Add(operation, grant);
  if (session == nullptr) return;
  session->give_up = ctx_.now;
  Ask(*session, Kind::kRelease, voter_.list());
}

void Holder::Drop(uint64_t operation) {
  auto entry = sessions_.extract(operation);
  if (entry.empty()) return;
  if (entry.mapped().is_held) return Release(operation, entry.mapped().grant);
  Withdraw(entry.mapped());
}

// ---- rounds -------------------------------------------------------------------------------------

void Holder::Attempt(Session& session) {
  const VoterList& list = voter_.list();
  const ListRank granted = session.grant.rank;
  if (!session.is_held && !list.voters.empty()) {
    session.grant.token = 0;
    session.has_asked_clocks = IsAskingForClocks(session);
    if (session.withdrawal) SendToVoters(*session.withdrawal, Kind::kRelease);  // it may be lost
    return Ask(session, Kind::kQuery, list);
  }
  // A database's grant has rank zero, as a missing list does.
  const bool is_from_voters = session.is_held && granted.generation != 0;
  if (is_from_voters && granted == list.rank) return Ask(session, Kind::kRenew, list);
  if (is_from_voters && granted == voter_.previous_list().rank && list.rank == granted.Next()) {
    return Ask(session, Kind::kHandOver, voter_.previous_list());
  }
  session.is_backing_off = false;
  session.round.Discover(ctx_, list);
}

void Holder::Ask(Session& session, Kind kind, const VoterList& list) {
  const Grant& grant = session.grant;
  session.is_backing_off = false;
  session.was_freed = false;
  session.reported.clear();
  session.rival_priority = 0;
  session.rival_round_trip = {};
  // A waiter that receives no replies cannot take over, so no holder should yield to it.
  const uint32_t priority = session.is_queued ? session.priority : 0;
  session.round.Begin(ctx_,
                      {.kind = kind,
                       .rank = list.rank,
                       .name = grant.name,
                       .holder = grant.holder,
                       .token = grant.token,
                       .time = grant.ttl,
                       .priority = priority,
                       .user = grant.user},
                      list.Names(), RoundLength(kind, grant.ttl, ctx_.Farthest(list.Names())));
}

// Pauses the attempt until enough clocks are known, or for a limited time. Any member answers a
// status poll with its clock. Returns false if there is no need, or nobody to ask.
bool Holder::AskForClocks(Session& session) {
  const std::vector<std::string> members = clock_.MembersToAsk();
  if (members.empty()) return false;
  session.is_backing_off = true;
  session.round.Begin(ctx_, {.kind = Kind::kStatus, .rank = voter_.list().rank}, members,
                      std::min(ReplyWait(kClockWait, ctx_.Farthest(members)), kClockWaitMax));
  return true;
}

bool Holder::IsAskingForClocks(const Session& session) {
  return session.round.request().kind == Kind::kStatus;
}

void Holder::Backoff(Session& session, Duration length) {
  session.is_backing_off = true;
  session.round.Backoff(ctx_, length);
}

Duration Holder::CollisionTimeout() const {
  return ReplyWait(kCollisionTimeout, ctx_.Farthest(voter_.list().Names()));
}

void Holder::OnReply(const std::string& from, const Message& reply) {
  if (const auto release = failed_releases_.find(reply.round); release != failed_releases_.end()) {
    release->second.Take(from, reply);
    return;
  }
  const bool is_late = late_renewals_.OnReply(from, reply);
  for (auto& [operation, session] : sessions_) {
    if (session.is_done || session.grant.name != reply.name || LoseIfLate(session)) continue;
    if (is_late) {
      session.rival_priority = std::max(session.rival_priority, reply.priority);
      AcceptLateRenewal(session);
      continue;
    }
    if (session.round.request().kind == Kind::kHandOver) {
      const NamedVoter* voter = voter_.previous_list().Find(from);
      if (voter == nullptr || voter->id != reply.voter_id) continue;
    }
    if (ctx_.now < session.round.end() && session.round.Take(from, reply)) {
      OnVote(session, from, reply);
    }
  }
}

void Holder::OnVote(Session& session, const std::string& from, const Message& reply) {
  Round& round = session.round;
  const Kind kind = round.request().kind;
  if (kind == Kind::kQuery) {
    session.grant.token = std::max(session.grant.token, reply.token);
    session.reported.erase(from);
    if (reply.code == ReplyCode::kYes) {
      session.rival_round_trip = std::max(session.rival_round_trip, reply.time);
    }
  }
  if (!reply.grants.empty()) {
    session.held_by = reply.grants[0].member;
    session.reported[from] = {session.held_by, reply.grants[0].token};
  }
  session.rival_priority = std::max(session.rival_priority, reply.priority);
  if (round.HasMajority()) return OnMajority(session);
  if (kind != Kind::kQuery && kind != Kind::kAcquire) return;
  const size_t refusals = round.Count(ReplyCode::kHeld) + round.Count(ReplyCode::kWaiting) +
                          round.Count(ReplyCode::kFull);
  if (refusals > round.size() / 2) return OnFailedRound(session);
  // If a voter is down, two rivals can each hold half of the other votes.
  if (kind == Kind::kAcquire && reply.code == ReplyCode::kHeld) {
    round.set_end(std::min(round.end(),
                           ctx_.now + CollisionTimeout() + kCollisionTimeout * session.collisions));
  }
}

void Holder::OnMajority(Session& session) {
  Grant& grant = session.grant;
  switch (session.round.request().kind) {
    case Kind::kQuery:
      if (session.rival_priority > session.priority && !std::exchange(session.has_deferred, true)) {
        // The rival must hear of the release, query the voters, and send its request.
        return Backoff(session, kHeadStart + ReplyWait({}, session.rival_round_trip, 2));
      }
      if (clock_.AwaitsJoin()) return Backoff(session, kJoinPollInterval);
      if (!session.has_asked_clocks && AskForClocks(session)) return;
      // A new holder ID, so that the release of an earlier attempt cannot free this one.
      grant.holder = ctx_.NewId();
      grant.token = std::max(grant.token + 1, clock_.LowestToken(voter_.list()));
      return Ask(session, Kind::kAcquire, voter_.list());
    case Kind::kHandOver:
      return Ask(session, Kind::kRenew, voter_.list());
    case Kind::kRelease:
      return Report(session, {}, true);
    case Kind::kAcquire:
      SendToVoters(session.round.request(), Kind::kRenew);  // tells them who has won
      break;
    default:
      break;
  }
  // No voter can have started its TTL before the request was sent.
  grant.deadline = session.round.started() + ValidFor(grant.ttl);
  grant.rank = session.round.request().rank;
  session.is_held = true;
  late_renewals_.Forget(grant.name);
  session.collisions = 0;
  session.has_deferred = false;
  Report(session, {.grant = grant, .waiting_priority = session.rival_priority},
         !session.auto_renews);
  Backoff(session, session.round.started() + grant.ttl / kRenewalsPerTtl - ctx_.now);
}

// The caller has checked that the lease is still valid. The new deadline counts from the start of
// the round that has the majority.
bool Holder::AcceptLateRenewal(Session& session) {
  const Round* won = session.is_held ? late_renewals_.FindWon(session.grant) : nullptr;
  if (won == nullptr || won->request().rank != voter_.list().rank ||
      won->started() + ValidFor(session.grant.ttl) <= session.grant.deadline) {
    return false;
  }
  session.round = *won;
  OnMajority(session);
  return true;
}

void Holder::OnFailedRound(Session& session) {
  if (AcceptLateRenewal(session)) return;  // its replies came between two calls
  if (session.round.request().kind == Kind::kRenew) {
    late_renewals_.Add(session.round, session.grant.deadline);
  }
  if (session.round.request().kind == Kind::kRelease && failed_releases_.size() < kNamesMax) {
    Round& release = failed_releases_[session.round.request().round] = session.round;
    release.set_end(release.started() + session.grant.ttl);
  }
  Result result{.outcome = OutcomeOf(session.round, voter_.state()),
                .held_by = std::exchange(session.held_by, {}),
                .voters = session.round.Missing()};
  if (session.round.request().kind == Kind::kList) result.voters.clear();
  for (const VoterStatus& voter : result.voters) result.wait = std::max(result.wait, voter.wait);
  Duration pause = std::min(result.wait, kPollInterval);
  if (result.outcome == Outcome::kNoMajority) {
    for (const std::string& peer : ctx_.NextPeers(3)) {  // the list may be out of date
      ctx_.Send(peer, {.kind = Kind::kList, .list = voter_.list()});
    }
  }
  if (result.outcome != Outcome::kHeld && result.outcome != Outcome::kWaiting) {
    pause = session.is_held || result.outcome == Outcome::kNoMajority ? Duration() : kPollInterval;
  }
  // The refusals may be older than the release, and a voter sends its notice only once.
  if (result.outcome == Outcome::kHeld && session.was_freed) pause = Duration();
  session.is_queued = result.outcome == Outcome::kHeld && !session.is_held;
  // If all rivals gave up after a split vote, nobody would get a free lease.
  const bool is_split = session.is_queued && !HasFoundHolder(session);
  // After a collision, the rival with the lowest name goes first.
  session.has_deferred = is_split && session.round.request().kind == Kind::kAcquire &&
                         std::ranges::any_of(session.reported, [this](const auto& vote) {
                           return vote.second.first < ctx_.self;
                         });
  Withdraw(session);
  const Duration overtime =
      ReplyWait(kSplitVoteRetries, ctx_.Farthest(voter_.list().Names()), kSplitVoteTrips);
  const bool is_last =
      ctx_.now >= session.give_up && (!is_split || ctx_.now - session.give_up >= overtime);
  if (is_last || session.auto_renews) Report(session, std::move(result), is_last);
  const Duration shortest =
      session.has_deferred ? CollisionTimeout() * kTieBreakTimeouts : Duration();
  Backoff(session, std::max(shortest, std::min(pause, session.give_up - ctx_.now)) +
                       ctx_.rng.Between(Duration(), kJitter * (session.collisions + 1)));
}

// Frees the votes of an attempt that will never count.
void Holder::Withdraw(Session& session) {
  if (session.round.request().kind != Kind::kAcquire) return;
  session.collisions = std::min(session.collisions + 1, 10);
  session.withdrawal = session.round.request();
  SendToVoters(session.round.request(), Kind::kRelease);
}

// The replies are ignored.
void Holder::SendToVoters(Message message, Kind kind) {
  message.kind = kind;
  message.round = 0;
  for (const NamedVoter& voter : voter_.list().voters) ctx_.Send(voter.name, message);
}

// Whether a majority reports the same grant, other than one that this session has withdrawn.
bool Holder::HasFoundHolder(const Session& session) const {
  std::map<std::pair<std::string, uint64_t>, size_t> votes;
  for (const auto& [voter, grant] : session.reported) {
    if (session.withdrawal && grant == std::pair(ctx_.self, session.withdrawal->token)) continue;
    if (++votes[grant] >= voter_.list().majority()) return true;
  }
  return false;
}

bool Holder::LoseIfLate(Session& session) {
  if (!session.is_held) return false;
  const bool is_late = ctx_.now >= session.grant.deadline;
  if (!is_late && !released_.contains(session.grant.holder)) return false;
  session.is_held = false;
  Report(session, {.outcome = Outcome::kLost}, !session.auto_renews);
  Backoff(session, Duration());
  return true;
}

void Holder::Report(Session& session, Result result, bool is_last) {
  result.operation = session.operation;
  ctx_.results.push_back(std::move(result));
  session.is_done = is_last;
}

// ---- other inputs -------------------------------------------------------------------------------

void Holder::OnFreed(const std::string& name) {
  for (auto& [operation, session] : sessions_) {
    if (session.is_held || session.grant.name != name) continue;
    session.was_freed = session.round.request().kind == Kind::kQuery;
    if (!session.is_backing_off || session.has_deferred || IsAskingForClocks(session)) continue;
    session.round.set_end(
        std::min(session.round.end(), ctx_.now + ctx_.rng.Between(Duration(), kJitter)));
  }
}

void Holder::OnNewList() {
  for (auto& [operation, session] : sessions_) {
    if (session.is_done || session.round.request().kind == Kind::kRelease) continue;
    Withdraw(session);
    Backoff(session, Duration());
  }
}

void Holder::OnTime() {
  late_renewals_.DropExpired(ctx_.now);
  for (auto& [operation, session] : sessions_) {
    if (session.is_done || LoseIfLate(session)) continue;
    if (IsAskingForClocks(session) && clock_.MembersToAsk().empty()) {
      session.round.set_end(ctx_.now);
    }
    if (ctx_.now < session.round.end()) {
      session.round.ResendIfDue(ctx_);
    } else if (session.is_backing_off) {
      Attempt(session);
    } else {
      OnFailedRound(session);
    }
  }
  std::erase_if(sessions_, [](const auto& entry) { return entry.second.is_done; });
  std::erase_if(failed_releases_, [this](const auto& entry) {
    return entry.second.HasMajority() || entry.second.end() <= ctx_.now;
  });
  for (auto& [id, release] : failed_releases_) release.ResendIfDue(ctx_);
}

Instant Holder::NextWake() const {
  Instant wake = Instant::Never();
  for (const auto& [operation, session] : sessions_) {
    wake = std::min(wake, session.round.NextWake());
    if (session.is_held) wake = std::min(wake, session.grant.deadline);
  }
  for (const auto& [id, release] : failed_releases_) wake = std::min(wake, release.NextWake());
  return wake;
}

}  // namespace sotto::lease
