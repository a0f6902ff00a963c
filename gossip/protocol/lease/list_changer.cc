#include "gossip/protocol/lease/list_changer.h"

#include <algorithm>
#include <set>

#include "gossip/protocol/reply_wait.h"

namespace sotto::lease {
namespace {

constexpr Duration kPhaseTimeout = Duration::Seconds(3);  // since the last useful reply
constexpr Duration kRepairAfter = Duration::Seconds(1);
constexpr Duration kRepeatAcceptAfter = Duration::Millis(100);
constexpr int kRetriesMax = 10;
constexpr Duration kRestoreStagger = Duration::Millis(300);  // between the voters' first attempts
constexpr Duration kRestorePauseMin = Duration::Seconds(2);
constexpr Duration kRestorePauseMax = Duration::Seconds(16);

}  // namespace

void ListChanger::Begin(uint64_t operation, ListChange change) {
  if (phase_ == Phase::kSettle) Finish(Outcome::kBusy);  // it has not changed anything yet
  if (phase_ != Phase::kIdle && operation_ != 0) {
    return ctx_.results.push_back({operation, Outcome::kBusy});
  }
  operation_ = operation;
  change_ = std::move(change);
  std::sort(change_.voters.begin(), change_.voters.end());
  retries_ = 0;
  found_rank_.reset();
  Identify();
}

// A voter may still grant leases even if it has left or is missing from this host's member list.
// It therefore counts until the operator has removed it.
std::vector<std::string> ListChanger::AllMembers() const {
  std::set<std::string> names;
  for (const NamedVoter& voter : voter_.list().voters) names.insert(voter.name);
  for (const Peer& peer : ctx_.peers()) {
    if (peer.is_forgotten) {
      names.erase(peer.name);
    } else if (!peer.has_left) {
      names.insert(peer.name);
    }
  }
  for (const std::string& name : change_.gone) names.erase(name);
  names.insert(change_.voters.begin(), change_.voters.end());
  names.insert(ctx_.self);
  return {names.begin(), names.end()};
}

std::vector<NamedVoter> ListChanger::WantedVoters() const {
  std::vector<NamedVoter> voters;
  if (operation_ == 0) {
    voters = voter_.list().voters;
    for (NamedVoter& voter : voters) {
      if (ids_.contains(voter.name)) voter.id = ids_.at(voter.name);
    }
    return voters;
  }
  voters.reserve(change_.voters.size());
  for (const std::string& name : change_.voters) voters.push_back({name, ids_.at(name)});
  return voters;
}

// A counter, and 32 random bits that tell the proposers apart.
uint64_t ListChanger::NextBallot() {
  highest_ballot_ = ((highest_ballot_ >> 32) + 1) << 32 | ctx_.rng.Next() >> 32;
  return highest_ballot_;
}

void ListChanger::Ask(Phase phase, Message request, const std::vector<std::string>& targets) {
  phase_ = phase;
  request.rank = voter_.list().rank;
  phase_timeout_ = ReplyWait(kPhaseTimeout, ctx_.Farthest(targets), 2);  // a list may go first
  round_.Begin(ctx_, std::move(request), targets, phase_timeout_);
}

Duration ListChanger::VoterWait(Duration floor, int trips) const {
  return ReplyWait(floor, ctx_.Farthest(voter_.list().Names()), trips);
}

void ListChanger::Identify() {
  ids_.clear();
  highest_min_generation_ = 0;
  had_voters_ = false;
  if (IsBootstrapping()) return Ask(Phase::kIdentify, {.kind = Kind::kIdentify}, AllMembers());
  // A new voter needs the current list to fetch the held names later.
  Ask(Phase::kIdentify, {.kind = Kind::kIdentify, .list = voter_.list()}, change_.voters);
}

void ListChanger::OnIdentified() {
  const VoterList& list = voter_.list();
  if (!found_rank_) found_rank_ = list.rank;
  if (!change_.allow_ephemeral && IsMajorityIn(change_.voters, change_.ephemeral) &&
      !list.voters.empty() && !IsMajorityIn(list.Names(), change_.ephemeral)) {
    return Finish(Outcome::kEphemeral);
  }
  // Another host may be in the middle of the same work, so it gets time to finish.
  const bool is_resetting = highest_min_generation_ > list.rank.generation;
  if (is_resetting && retries_ == 0) return Retry();
  if (IsBootstrapping()) {
    // Every copy of the list is lost. A first list would start the tokens again, without a wait.
    if (had_voters_ && !change_.reset_floor) return Finish(Outcome::kNeedsReset);
    highest_ballot_ = std::max({highest_ballot_, highest_min_generation_, list.rank.generation});
    next_ = {.rank = {NextBallot(), 0},
             .voters = WantedVoters(),
             .floor = change_.reset_floor.value_or(0)};
    return Ask(Phase::kSetMinGeneration,
               {.kind = Kind::kSetMinGeneration, .ballot = next_.rank.generation}, AllMembers());
  }
  if (is_resetting || list.voters.empty()) return Finish(Outcome::kNeedsReset);
  if (WantedVoters() == list.voters) return Install();
  // An acceptance suspends renewals, so first check that the change can finish quickly.
  write_limit_ = kPhaseTimeout;
  Ask(Phase::kSettle, {.kind = Kind::kStatus}, list.Names());
}

bool ListChanger::NeedsOldMajority() const {
  return phase_ == Phase::kSettle || phase_ == Phase::kTestOldDisks || phase_ == Phase::kPrepare ||
         phase_ == Phase::kAccept;
}

ReplyCode ListChanger::EffectiveCode(const std::string& from, const Message& reply) const {
  if (phase_ == Phase::kSettle) {
    // No holder moves to a list that comes from a reset.
    const bool follows_reset = reply.code == ReplyCode::kWaiting && voter_.list().rank.epoch == 0;
    if (follows_reset || reply.code == ReplyCode::kChanging) return ReplyCode::kYes;
  }
  if (phase_ == Phase::kTestOldDisks) {
    const NamedVoter* voter = voter_.list().Find(from);
    if (voter == nullptr || voter->id != reply.voter_id) return ReplyCode::kNotVoter;
  }
  return reply.code;
}

void ListChanger::Prepare() {
  const VoterList& list = voter_.list();
  next_ = {.rank = list.rank.Next(),
           .voters = WantedVoters(),
           .lineages = list.lineages,
           .wait_names = NameWaits()};
  accepted_ballot_ = 0;
  accepted_.reset();
  highest_ballot_ = std::max(highest_ballot_, voter_.state().promised);
  Ask(Phase::kPrepare, {.kind = Kind::kPrepare, .ballot = NextBallot()}, list.Names());
}

void ListChanger::OnReply(const std::string& from, const Message& reply) {
  if (phase_ == Phase::kIdle) return;
  const ReplyCode code = EffectiveCode(from, reply);
  if (!round_.Take(from, {.round = reply.round, .time = reply.time, .code = code})) return;
  // A holder can move only to the direct successor of its list, so it gets the time to do that.
  if (code == ReplyCode::kWaiting) round_.set_end(ctx_.now + phase_timeout_);
  if (reply.code == ReplyCode::kStaleBallot) {
    highest_ballot_ = std::max(highest_ballot_, reply.ballot);
    return Retry();
  }
  if (code != ReplyCode::kYes) return;
  // A member that has lost its disk since its first reply has also lost its min_generation.
  const bool sets_minimum = phase_ == Phase::kSetMinGeneration || phase_ == Phase::kConfirm;
  if (sets_minimum && ids_.try_emplace(from, reply.voter_id).first->second != reply.voter_id) {
    return Retry();
  }
  OnYes(from, reply);
  round_.set_end(ctx_.now + phase_timeout_);
  if (round_.Count(ReplyCode::kYes) >=
      (NeedsOldMajority() ? round_.size() / 2 + 1 : round_.size())) {
    OnEnoughReplies();
  }
}

// A limited host may have voted before it got its rule, and it may be the last holder of a lost
// list's lease. A first list and a reset therefore ask it too. It cannot set the token floor or the
// wait, and it cannot exhaust the ballots.
void ListChanger::OnLimitedReply(const std::string& from, const Message& reply) {
  constexpr uint64_t kLimitedBallotMax = uint64_t{1} << 52;
  const bool asks_all = (phase_ == Phase::kIdentify && IsBootstrapping()) ||
                        phase_ == Phase::kSetMinGeneration || phase_ == Phase::kConfirm;
  if (!asks_all) return;
  OnReply(from, {.kind = Kind::kReply,
                 .round = reply.round,
                 .ballot = std::min(reply.ballot, kLimitedBallotMax),
                 .code = reply.code == ReplyCode::kWaiting ? ReplyCode::kSilent : reply.code,
                 .voter_id = reply.voter_id,
                 .had_voters = reply.had_voters || (reply.list && reply.list->exists())});
}

void ListChanger::OnYes(const std::string& from, const Message& reply) {
  if (phase_ == Phase::kIdentify) {
    ids_[from] = reply.voter_id;
    had_voters_ = had_voters_ || reply.had_voters;
    highest_min_generation_ = std::max(highest_min_generation_, reply.ballot);
    return;
  }
  if (reply.write_limit > Duration()) write_limit_ = std::min(write_limit_, reply.write_limit);
  if (phase_ == Phase::kPrepare) AddWaitNames(reply.wait_names, next_.wait_names);
  next_.floor = std::max(next_.floor, reply.token);
  next_.wait = std::max(next_.wait, reply.time);
  if (phase_ == Phase::kPrepare && reply.ballot > accepted_ballot_) {
    accepted_ballot_ = reply.ballot;
    accepted_ = reply.proposal;
  }
}

void ListChanger::OnEnoughReplies() {
  switch (phase_) {
    case Phase::kIdentify:
      return OnIdentified();
    case Phase::kSettle:
      return Ask(Phase::kTestOldDisks, {.kind = Kind::kIdentify, .write_limit = write_limit_},
                 voter_.list().Names());
    case Phase::kTestOldDisks:
      return Ask(Phase::kTestNewDisks, round_.request(), change_.voters);
    case Phase::kTestNewDisks:
      return Prepare();
    case Phase::kPrepare:
      if (accepted_) next_ = *accepted_;
      return Ask(Phase::kAccept,
                 {.kind = Kind::kAccept, .ballot = round_.request().ballot, .proposal = next_},
                 voter_.list().Names());
    case Phase::kSetMinGeneration:
      return Ask(Phase::kConfirm, round_.request(), AllMembers());
    case Phase::kConfirm:
      if (std::max(voter_.state().min_generation, voter_.list().rank.generation) >
          next_.rank.generation) {
        return Retry();
      }
      // The voters that knew the leases of an earlier list may be gone.
      next_.wait = change_.reset_floor || voter_.list().exists() ? kTtlMax : Duration();
      next_.lineages = voter_.list().exists() ? voter_.list().lineages : std::vector{ctx_.NewId()};
      return OnChosen();
    case Phase::kAccept:
      return OnChosen();
    default:
      return Finish(Outcome::kOk);
  }
}

void ListChanger::OnChosen() {
  const bool is_wanted = next_.voters == WantedVoters();
  const std::vector<std::string> others =
      phase_ == Phase::kConfirm ? AllMembers() : voter_.list().Names();
  phase_ = Phase::kBackoff;
  change_.reset_floor.reset();
  adopt_(next_);
  for (const std::string& name : others) ctx_.Send(name, {.kind = Kind::kList, .list = next_});
  Install();
  // Paxos has finished an earlier proposal. Its voters have just been told, so try again.
  if (!is_wanted) Retry();
}

void ListChanger::Install() {
  Ask(Phase::kInstall, {.kind = Kind::kInstall, .list = voter_.list()}, voter_.list().Names());
}

// A reset continues, because the members that it has reached only vote under its generation.
void ListChanger::OnNewList() {
  if (phase_ == Phase::kIdle || phase_ == Phase::kBackoff || phase_ == Phase::kSetMinGeneration ||
      phase_ == Phase::kConfirm) {
    return;
  }
  Retry();
}

void ListChanger::Retry() {
  if (operation_ == 0 || ++retries_ > kRetriesMax) return Finish(Outcome::kBusy);
  phase_ = Phase::kBackoff;
  const Duration pause = VoterWait(Duration::Millis(200), 1);
  round_.Backoff(ctx_, ctx_.rng.Between(pause, pause * 3));
}

void ListChanger::Finish(Outcome outcome) {
  phase_ = Phase::kIdle;
  last_finished_ = ctx_.now + ctx_.rng.Between(Duration(), VoterWait(kRepairAfter, 2));
  if (operation_ == 0) return;
  ctx_.results.push_back({.operation = operation_,
                          .outcome = outcome,
                          .wait = voter_.WaitLeft(),
                          .voters = round_.Missing(),
                          .list = voter_.list(),
                          .is_changed = found_rank_ && found_rank_ != voter_.list().rank,
                          .is_ephemeral = IsMajorityIn(voter_.list().Names(), change_.ephemeral)});
}

bool ListChanger::MayRepeatAccept() const {
  const StoredState& state = voter_.state();
  return state.accepted && state.accepted_ballot == state.promised &&
         state.promised != repeated_ballot_;
}

// Holders cannot wait long for a proposer that has failed after its accept request. Any host may
// repeat that request and count the replies. Unlike a new ballot, this disturbs no live proposer.
void ListChanger::Repair() {
  operation_ = 0;
  change_ = {};
  ids_.clear();
  const StoredState& state = voter_.state();
  if (!MayRepeatAccept()) return Prepare();
  repeated_ballot_ = state.accepted_ballot;
  next_ = state.accepted.value_or(VoterList());
  Ask(Phase::kAccept, {.kind = Kind::kAccept, .ballot = repeated_ballot_, .proposal = next_},
      state.list.Names());
}

Instant ListChanger::RepairAt() const {
  if (voter_.changing_since() == Instant::Never()) return Instant::Never();
  if (MayRepeatAccept()) return voter_.changing_since() + kRepeatAcceptAfter;
  return std::max(voter_.changing_since(), last_finished_) + VoterWait(kRepairAfter, 2);
}

// Every voter tries, because the others may be down. A returned voter goes first.
void ListChanger::SetRestorable(std::vector<std::string> names) {
  const NamedVoter* self = names.empty() ? nullptr : voter_.list().Find(ctx_.self);
  restorable_ = std::move(names);
  if (self == nullptr || voter_.changing_since() != Instant::Never()) {
    restore_at_ = Instant::Never();
  } else if (restore_at_ == Instant::Never()) {
    const int64_t turn =
        restorable_.front() == ctx_.self ? 1 : 4 + (self - voter_.list().voters.data());
    restore_at_ = ctx_.now + VoterWait(kRestoreStagger, 1) * turn;
    restore_pause_ = kRestorePauseMin;
  }
}

// It proposes a successor of the current list only, and ends when any other list arrives. It
// therefore cannot undo an operator's change.
void ListChanger::Restore() {
  operation_ = 0;
  change_ = {.voters = restorable_};
  // A returned voter that cannot write must not block another one.
  if (restore_pause_ > kRestorePauseMin)
    change_.voters = {restorable_[ctx_.rng.Below(restorable_.size())]};
  restore_at_ = ctx_.now + restore_pause_;
  restore_pause_ = std::min(restore_pause_ * 2, kRestorePauseMax);
  Identify();
}

void ListChanger::OnTime() {
  // The repair of another host's change is more urgent than a restoration that has no ballot.
  const bool has_ballot = phase_ == Phase::kPrepare || phase_ == Phase::kAccept;
  if (operation_ == 0 && !has_ballot && voter_.changing_since() != Instant::Never()) {
    phase_ = Phase::kIdle;
  }
  if (phase_ == Phase::kIdle) {
    if (ctx_.now >= RepairAt()) return Repair();
    if (ctx_.now >= restore_at_) Restore();
    return;
  }
  if (ctx_.now < round_.end()) return round_.ResendIfDue(ctx_);
  if (phase_ == Phase::kBackoff) return Identify();
  if (phase_ == Phase::kInstall) return Finish(Outcome::kUnfinished);
  if (!NeedsOldMajority()) return Finish(Outcome::kNoAnswer);
  Finish(round_.Count(ReplyCode::kResetting) > 0 ? Outcome::kNeedsReset : Outcome::kNoMajority);
}

Instant ListChanger::NextWake() const {
  return phase_ == Phase::kIdle ? std::min(RepairAt(), restore_at_) : round_.NextWake();
}

}  // namespace sotto::lease
