#include "gossip/protocol/lease/monitor.h"

#include <algorithm>

#include "gossip/protocol/reply_wait.h"

namespace sotto::lease {
namespace {

constexpr Duration kStatusInterval = Duration::Seconds(1);
constexpr Duration kIdlePollDelay = Duration::Seconds(4);
constexpr Duration kPollDelayPerMember = Duration::Millis(20);  // 50 idle polls a second in all
constexpr Duration kContactGapMax = Duration::Millis(2'500);    // allows one lost poll
constexpr int kUnansweredMax = 4;
constexpr size_t kListRequestPeers = 3;
constexpr Duration kUseLasts = Duration::Seconds(60);
constexpr Duration kPageTimeout = Duration::Millis(500);
constexpr Duration kExtraPagesFrom = Duration::Millis(5);  // of round trip

}  // namespace

// ---- polls --------------------------------------------------------------------------------------

void Monitor::NoteUse() { used_until_ = ctx_.now + kUseLasts; }

bool Monitor::IsListLost() const { return MissesList() && list_requests_ == kUnansweredMax; }

bool Monitor::IsPolling() const { return MissesList() || !voter_.list().voters.empty(); }

bool Monitor::IsInvolved() const { return ctx_.now < used_until_ || voter_.list().Find(ctx_.self); }

bool Monitor::HasMajority(int unanswered_max) const {
  size_t working = 0;
  for (const auto& [name, polled] : polled_) {
    const ReplyCode code = polled.status.code;
    const bool works = code == ReplyCode::kYes || code == ReplyCode::kWaiting;
    if (works && polled.unanswered <= unanswered_max) ++working;
  }
  return working >= voter_.list().majority();
}

std::vector<std::string> Monitor::RestorableVoters() const {
  std::vector<std::string> names;
  size_t answered = 0;  // the replies say whether this host's restoration is paused
  for (const auto& [name, polled] : polled_) {
    const bool is_lost = polled.status.code == ReplyCode::kNotVoter;
    if (!is_lost && polled.answered_round != 0) ++answered;
    if (!is_lost || voter_.IsRestorationPaused(name, polled.code_since)) continue;
    if (name != ctx_.self || ctx_.now >= own_pause_ends_) names.push_back(name);
  }
  if (answered < voter_.list().majority() || !HasMajority(1)) names.clear();
  return names;
}

Instant Monitor::PollAt() const {
  if (!IsPolling()) return Instant::Never();
  if (IsInvolved() || polled_.empty()) return next_poll_;
  if (HasMajority(0)) return next_poll_ + std::max(kIdlePollDelay, cluster_delay_);
  // A few quick polls decide whether the majority is lost.
  return HasMajority(kUnansweredMax) ? next_poll_ : next_poll_ + cluster_delay_;
}

void Monitor::Poll() {
  next_poll_ = ctx_.now + kStatusInterval;
  poll_round_ = polled_.empty() ? ctx_.NewId() / 2 + 1 : poll_round_ + 1;
  if (!IsInvolved())
    cluster_delay_ = kPollDelayPerMember * static_cast<int64_t>(ctx_.peers().size());
  const VoterList& list = voter_.list();
  for (const NamedVoter& voter : list.voters) {
    Polled& polled =
        polled_.try_emplace(voter.name, Polled{{voter.name, ReplyCode::kYes}}).first->second;
    polled.unanswered = std::min(polled.unanswered + 1, kUnansweredMax);
    if (polled.unanswered == kUnansweredMax) polled.status = {voter.name, ReplyCode::kSilent};
    ctx_.Send(voter.name, {.kind = Kind::kStatus, .round = poll_round_, .rank = list.rank});
  }
  if (MissesList()) list_requests_ = std::min(list_requests_ + 1, kUnansweredMax);
  // Without a majority, this host's list may be out of date.
  if (!list.Find(ctx_.self) && HasMajority(kUnansweredMax)) return;
  for (const std::string& peer : ctx_.NextPeers(MissesList() ? kListRequestPeers : 1)) {
    if (!list.Find(peer)) ctx_.Send(peer, {.kind = Kind::kList, .list = list});
  }
}

std::vector<VoterStatus> Monitor::Statuses() const {
  std::vector<VoterStatus> statuses;
  if (!IsPolling()) return statuses;
  for (const auto& [name, polled] : polled_) statuses.push_back(polled.status);
  return statuses;
}

std::optional<Usage> Monitor::HighUsage() const {
  for (const auto& [name, polled] : polled_) {
    if (polled.usage && polled.unanswered < kUnansweredMax) return polled.usage;
  }
  return std::nullopt;
}

// ---- listings -----------------------------------------------------------------------------------

void Monitor::ListLeases(uint64_t operation) {
  listings_.push_back(operation);
  if (listings_.size() == 1) BeginListing();
}

void Monitor::BeginListing() {
  leases_.clear();
  readings_.clear();
  for (const NamedVoter& voter : voter_.list().voters) {
    AskPage(readings_.emplace_back(Reading{{voter.name}}), "");
  }
  if (readings_.empty()) readings_.emplace_back().page.Discover(ctx_, voter_.list());
}

void Monitor::AskPage(Reading& reading, const std::string& after) {
  const Duration round_trip = ctx_.round_trip(reading.status.name);
  reading.received.clear();
  reading.page.Begin(ctx_,
                     {.kind = Kind::kGrants,
                      .rank = voter_.list().rank,
                      .name = after,
                      .token = round_trip >= kExtraPagesFrom ? kExtraPagesMax : 0},
                     {reading.status.name}, ReplyWait(kPageTimeout, round_trip));
  ExtendWhileAnswering(reading);
}

// The estimate lags behind a rising delay. A voter that still answers polls is not unreachable.
void Monitor::ExtendWhileAnswering(Reading& reading) const {
  const auto polled = polled_.find(reading.status.name);
  if (polled == polled_.end() || polled->second.answered_round == 0) return;
  const Instant next_answer_by = polled->second.answered_at + kStatusInterval + kPageTimeout;
  const Instant limit = reading.page.started() + ReplyWait({}, kRoundTripMax);
  reading.page.set_end(std::max(reading.page.end(), std::min(next_answer_by, limit)));
}

void Monitor::EndListing() {
  Result result{.list = voter_.list(), .had_voters = voter_.state().had_voters};
  size_t unknown = 0;
  for (const Reading& reading : std::exchange(readings_, {})) {
    if (reading.status.name.empty()) continue;
    result.voters.push_back(reading.status);
    result.is_awaited |= reading.is_awaited;
    const ReplyCode code = reading.status.code;
    if (code == ReplyCode::kSilent || code == ReplyCode::kNotVoter) ++unknown;
  }
  for (const auto& [key, lease] : std::exchange(leases_, {})) {
    if (lease.votes + unknown < result.list.majority()) continue;
    // Of two tokens under one name, the higher one comes last.
    if (!result.leases.empty() && result.leases.back().name == lease.name) result.leases.pop_back();
    result.leases.push_back(lease);
  }
  for (const uint64_t operation : std::exchange(listings_, {})) {
    result.operation = operation;
    ctx_.results.push_back(result);
  }
}

// ---- inputs -------------------------------------------------------------------------------------

void Monitor::OnReply(const std::string& from, const Message& reply) {
  OnPollReply(from, reply);
  for (Reading& reading : readings_) {
    const Message& request = reading.page.request();
    if (reading.status.name != from || request.kind != Kind::kGrants) continue;
    ExtendWhileAnswering(reading);
    if (reply.round == request.round) OnPage(reading, reply);
  }
}

// A reply counts even if later polls have been sent, unless one of those has been answered.
void Monitor::OnPollReply(const std::string& from, const Message& reply) {
  const auto found = polled_.find(from);
  if (found == polled_.end() || poll_round_ - reply.round >= uint64_t{kUnansweredMax}) return;
  Polled& polled = found->second;
  if (reply.round < polled.answered_round) return;
  polled = {.status = {from, reply.code, reply.time},
            .usage = reply.usage,
            .answered_round = reply.round,
            .answered_at = ctx_.now,
            .code_since = reply.code == polled.status.code ? polled.code_since : ctx_.now};
  polled.status.delays_all_names =
      reply.code == ReplyCode::kWaiting && !reply.wait_names && !voter_.list().wait_names;
  if (reply.ballot != 0) own_pause_ends_ = ctx_.now + kStatusInterval * kUnansweredMax;
  if (HasMajority(0)) is_unconfirmed_ = false;
  NoteContact();
}

void Monitor::NoteContact() {
  std::vector<Instant> answers;
  for (const auto& [name, polled] : polled_) {
    if (polled.answered_round != 0) answers.push_back(polled.answered_at);
  }
  const size_t needed = voter_.list().voters.size() - voter_.list().majority() + 1;
  if (answers.size() < needed) return;
  std::ranges::sort(answers);
  const Instant heard = answers[answers.size() - needed];
  if (heard > ctx_.contact_until + kContactGapMax) ctx_.contact_from = heard;
  ctx_.contact_until = std::max(ctx_.contact_until, heard);
}

// The pages of a round can arrive in any order. They count once none is missing.
void Monitor::OnPage(Reading& reading, const Message& reply) {
  reading.status = {reading.status.name, reply.code, reply.time};
  reading.is_awaited = reply.is_awaited;
  if (reading.received.size() <= kNamesMax) reading.received[reply.name] = reply;
  std::vector<GrantInfo> grants;
  std::string after = reading.page.request().name;
  bool has_more = true;
  for (uint64_t pages = 0; has_more && pages <= kExtraPagesMax; ++pages) {
    const auto found = reading.received.find(after);
    if (found == reading.received.end()) return;
    const Message& page = found->second;
    grants.insert(grants.end(), page.grants.begin(), page.grants.end());
    has_more = page.grants.size() == kGrantsPerPage;
    if (has_more) after = page.grants.back().name;
    if (page.token == 0) break;
  }
  for (const GrantInfo& grant : grants) {
    HeldLease& lease =
        leases_.try_emplace({grant.name, grant.token}, HeldLease{grant}).first->second;
    if (lease.member != grant.member) continue;
    ++lease.votes;
    lease.age = std::max(lease.age, grant.age);
    lease.is_restored = lease.is_restored && grant.is_restored;
  }
  if (has_more && leases_.size() <= kNamesMax * kVotersMax) return AskPage(reading, after);
  reading.page.Backoff(ctx_, Duration());
}

void Monitor::OnNewList() {
  polled_.clear();
  next_poll_ = ctx_.now;
  if (!listings_.empty()) BeginListing();
}

void Monitor::OnTime() {
  if (ctx_.now >= PollAt()) Poll();
  bool is_reading = false;
  for (Reading& reading : readings_) {
    if (ctx_.now >= reading.page.end()) continue;
    is_reading = true;
    reading.page.ResendIfDue(ctx_);
  }
  if (!listings_.empty() && !is_reading) EndListing();
}

Instant Monitor::NextWake() const {
  Instant wake = PollAt();
  for (const Reading& reading : readings_) {
    if (ctx_.now < reading.page.end()) wake = std::min(wake, reading.page.NextWake());
  }
  return wake;
}

}  // namespace sotto::lease
