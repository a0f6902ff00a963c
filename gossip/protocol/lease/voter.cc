#include "gossip/protocol/lease/voter.h"

#include <algorithm>
#include <utility>

#include "gossip/protocol/lease/token_clock.h"
#include "gossip/protocol/nearly_full.h"
#include "gossip/protocol/reply_wait.h"

namespace sotto::lease {
namespace {

constexpr size_t kWaitersMax = 16;  // other waiters find a released lease by polling
// No user has this ID. It makes all leases of a limited host count as an application's.
constexpr uint32_t kLimitedHostUser = UINT32_MAX;
constexpr size_t kHeldBackMax = 4'096;
constexpr Duration kSweepInterval = Duration::Seconds(1);
constexpr Duration kStoreRetry = Duration::Millis(500);
constexpr Duration kPriorityLasts = Duration::Millis(2'500);  // a waiter asks every second
// A change suspends renewals for up to five writes, and a holder tolerates a quarter of its TTL.
constexpr int kWritesPerTtl = 20;

// FNV-1a. It is sent on the wire. A collision only makes a name wait without need.
uint32_t HashOfName(const std::string& name) {
  uint32_t hash = 2'166'136'261U;
  for (const char c : name) hash = (hash ^ static_cast<uint8_t>(c)) * 16'777'619U;
  return hash;
}

bool IsPromise(Kind kind) {
  return kind != Kind::kQuery && kind != Kind::kRelease && kind != Kind::kStatus &&
         kind != Kind::kGrants;
}

}  // namespace

// Renewals are not stored, so each stored grant may have been renewed just before the restart.
Voter::Voter(Context& ctx, StoredState state)
    : ctx_(ctx),
      state_(std::move(state)),
      wait_ends_(ctx.now + (state_.has_waited ? Duration() : state_.list.wait)),
      changing_since_(ctx.now) {
  for (auto& [name, grant] : state_.grants) {
    running_[name].expires = ctx.now + grant.ttl;
    running_[name].since = ctx.now;
  }
  if (state_.list.exists()) ArmSweep();
}

Instant Voter::changing_since() const {
  return VotingState() == ReplyCode::kChanging ? changing_since_ : Instant::Never();
}

// With many names, a new list frees a lease that nobody renews after the longest TTL in use. Such a
// lease with a shorter TTL therefore expires first. Later grants do not count, so the pause ends.
bool Voter::IsRestorationPaused(const std::string& member, Instant lost_by) const {
  Duration longest;
  Duration shortest_abandoned = kTtlMax;
  for (const auto& [name, grant] : state_.grants) {
    if (!FindLive(name)) continue;
    longest = std::max(longest, grant.ttl);
    const Instant renewed = running_.at(name).expires - grant.ttl;
    if (renewed <= lost_by && (grant.member == member || ctx_.now - renewed > grant.ttl / 2)) {
      shortest_abandoned = std::min(shortest_abandoned, grant.ttl);
    }
  }
  return shortest_abandoned < longest || backoff_.IsPaused(member, ctx_.now);
}

void Voter::Adopt(const VoterList& list) {
  const bool was_voter = VotingState() != ReplyCode::kNotVoter;
  retired_names_ = was_voter && list.rank == state_.list.rank.Next() ? NamesInUse() : WaitNames();
  wait_names_ = list.wait_names;
  backoff_.OnNewList(state_.list, list, ctx_.now);
  state_.previous_list = std::exchange(state_.list, list);
  moved_.clear();
  disk_tests_.clear();
  state_.floor = std::max(state_.floor, list.floor);
  state_.has_waited = false;
  state_.promised = state_.accepted_ballot = 0;
  state_.accepted.reset();
  wait_ends_ = ctx_.now + list.wait;
  NotePromise();
  ArmSweep();
}

// ---- requests -----------------------------------------------------------------------------------

void Voter::OnRequest(const std::string& from, const Message& request) {
  Message reply{.kind = Kind::kReply, .round = request.round, .name = request.name};
  reply.code = Decide(from, request, &reply);
  if (reply.code == ReplyCode::kSilent) return SendList(from);
  reply.voter_id = state_.id;
  if (request.kind == Kind::kQuery || request.kind == Kind::kStatus) reply.unix_ms = ctx_.unix_ms();
  if (request.kind == Kind::kGrants) return SendPages(from, request, std::move(reply));
  uint64_t needed = 0;
  if (reply.code == ReplyCode::kYes && IsPromise(request.kind)) {
    const auto grant = running_.find(request.name);
    needed = std::max(promise_version_, grant == running_.end() ? 0 : grant->second.version);
    if (request.kind != Kind::kRenew) needed = std::max(needed, ballot_version_);
  }
  if (needed <= stored_version_) return ctx_.Send(from, std::move(reply));
  if (disk_.IsStalled(ctx_.now)) {  // the real reply can still follow
    Message notice = reply;
    notice.code = ReplyCode::kDiskFailed;
    ctx_.Send(from, std::move(notice));
  }
  if (held_back_.size() < kHeldBackMax) held_back_.push_back({needed, {from, std::move(reply)}});
}

// The request's `token` asks for further pages. A page's `token` is 1 if another one follows.
void Voter::SendPages(const std::string& to, Message request, Message page) {
  for (uint64_t left = std::min(request.token, kExtraPagesMax);
       left > 0 && page.grants.size() == kGrantsPerPage; --left) {
    page.token = 1;
    ctx_.Send(to, page);
    page.name = request.name = page.grants.back().name;
    page.grants.clear();
    OnStatus(request, &page);
  }
  page.token = 0;
  ctx_.Send(to, std::move(page));
}

void Voter::OnLimitedRequest(const std::string& from, Message request) {
  // All locks share the token floor, so one huge token could exhaust the tokens of all.
  constexpr uint64_t kTokenStepMax = uint64_t{1} << 20;
  const bool records_grant = (request.kind == Kind::kAcquire || request.kind == Kind::kRenew) &&
                             request.rank == list().rank;
  if (records_grant) {
    const uint64_t limit =
        std::max({HighestOfAll(), limited_token_, ClockToken(ctx_.unix_ms())}) + kTokenStepMax;
    if (request.token > limit) {
      // Another voter may be far ahead of this one, so each repetition may go one step further.
      limited_token_ = limit;
      return;
    }
  }
  const StoredGrant* grant = FindLive(request.name);
  if (grant != nullptr && grant->holder == request.holder && grant->member != from) return;
  request.user = request.user.value_or(kLimitedHostUser);
  OnRequest(from, request);
}

// kSilent: the two hosts have different lists, and must exchange them first.
ReplyCode Voter::Decide(const std::string& from, const Message& request, Message* reply) {
  const bool is_same_list = request.rank == list().rank;
  switch (request.kind) {
    case Kind::kQuery:
      return is_same_list ? OnQuery(from, request, reply) : ReplyCode::kSilent;
    case Kind::kAcquire:
      return is_same_list ? OnAcquire(from, request, reply) : ReplyCode::kSilent;
    case Kind::kRenew:
      return is_same_list ? OnRenew(from, request, reply) : ReplyCode::kSilent;
    case Kind::kRelease:
      return OnRelease(request);
    case Kind::kHandOver:
      if (list().rank <= request.rank) return ReplyCode::kSilent;
      return HasLaterRival(request) ? ReplyCode::kHeld : ReplyCode::kYes;
    case Kind::kStatus:
      reply->ballot = IsRestorationPaused(from, ctx_.now) ? 1 : 0;  // that host cannot know it
      [[fallthrough]];
    case Kind::kGrants:
      return is_same_list ? OnStatus(request, reply) : ReplyCode::kSilent;
    case Kind::kIdentify:
      return OnIdentify(from, request, reply);
    case Kind::kPrepare:
    case Kind::kAccept:
      return is_same_list ? OnBallot(request, reply) : ReplyCode::kSilent;
    case Kind::kSetMinGeneration:
      return OnSetMinGeneration(request, reply);
    case Kind::kHeldNames:
      return is_same_list ? OnHeldNames(request, reply) : ReplyCode::kSilent;
    case Kind::kInstall:
      return is_same_list ? ReplyCode::kYes : ReplyCode::kSilent;
    default:
      return ReplyCode::kSilent;
  }
}

ReplyCode Voter::OnQuery(const std::string& from, const Message& request, Message* reply) {
  const Instant next_query_by = ctx_.now + kPriorityLasts + ReplyWait({}, ctx_.round_trip(from));
  awaited_until_ = std::max(awaited_until_, next_query_by);
  if (VotingState() != ReplyCode::kYes) return VotingState();
  const bool has_room = MakeRoom(request.name);  // it may raise the floor
  reply->token = HighestToken(request.name);
  reply->time = WaitLeftFor(request.name);
  reply->priority = RivalPriority(from, request.name);
  if (const StoredGrant* grant = FindLive(request.name)) {
    reply->grants = {Describe(request.name, *grant)};
    reply->time = std::max(reply->time, reply->grants[0].remaining);
    std::vector<std::string>& waiters = running_[request.name].waiters;
    if (waiters.size() < kWaitersMax && std::count(waiters.begin(), waiters.end(), from) == 0) {
      waiters.push_back(from);
    }
    if (request.priority > reply->priority) {
      running_[request.name].preferred = {from, request.priority, next_query_by};
    }
    return ReplyCode::kHeld;
  }
  if (WaitLeftFor(request.name) > Duration()) return ReplyCode::kWaiting;
  if (ExceedsApplicationLimit(request)) return ReplyCode::kFull;
  if (!has_room || IsRoomReserved(request)) return ReplyCode::kFull;
  if (reply->priority > 0) {  // the sender derives that waiter's head start from this
    reply->time = std::min(ctx_.round_trip(running_[request.name].preferred.member), kRoundTripMax);
  }
  return ReplyCode::kYes;
}

ReplyCode Voter::OnAcquire(const std::string& from, const Message& request, Message* reply) {
  if (VotingState() != ReplyCode::kYes) return VotingState();
  if (WaitLeftFor(request.name) > Duration()) return ReplyCode::kWaiting;
  if (const StoredGrant* grant = FindLive(request.name)) {
    if (grant->holder == request.holder) return RecordGrant(from, request);
    reply->grants = {Describe(request.name, *grant)};
    return ReplyCode::kHeld;
  }
  if (request.token <= HighestToken(request.name)) return ReplyCode::kHeld;
  return IsRoomReserved(request) ? ReplyCode::kFull : RecordGrant(from, request);
}

// The sender held the lease when it sent this, so a rival with a token up to its own cannot win.
// A voter that missed the grant, or is new, can therefore accept the renewal.
ReplyCode Voter::OnRenew(const std::string& from, const Message& request, Message* reply) {
  if (VotingState() != ReplyCode::kYes && !MayRenewDuringChange(request)) return VotingState();
  const ReplyCode code = HasLaterRival(request) ? ReplyCode::kHeld : RecordGrant(from, request);
  if (code != ReplyCode::kYes) return code;
  // The handover has excluded all rivals under earlier lists, and the grant protects the sender.
  if (WaitLeftFor(request.name) > Duration() && moved_.size() < kNamesMax)
    moved_.insert(request.name);
  Running& running = running_[request.name];
  if (running.preferred.member == from) running.preferred = {};
  reply->priority = RivalPriority(from, request.name);
  if (!running.has_won) {
    // The description comes first, so that it says whether the grant is from before a restart.
    ctx_.changes.push_back(
        {HolderChange::Type::kAcquired, Describe(request.name, state_.grants[request.name])});
    ctx_.changes.back().grant.is_restored |= running.doubted == request.holder;
    running.has_won = true;
  }
  return ReplyCode::kYes;
}

ReplyCode Voter::RecordGrant(const std::string& member, const Message& request) {
  if (ExceedsApplicationLimit(request) || !MakeRoom(request.name)) return ReplyCode::kFull;
  StoredGrant& grant = state_.grants[request.name];
  Running& running = running_[request.name];
  if (running.released == request.holder) return ReplyCode::kHeld;
  if (grant.holder != request.holder) {
    // A grant that is replaced before its expiry was released, but this voter missed the release.
    ReportEnd(request.name, FindLive(request.name) ? HolderChange::Type::kReleased
                                                   : HolderChange::Type::kExpired);
    if (running.doubted != request.holder) running.since = ctx_.now;
    grant = {std::max(grant.highest, request.token), request.holder, member, request.token,
             request.time};
    running.version = ++version_;
  }
  grant.user = request.user;
  running.expires = ctx_.now + grant.ttl;
  ArmSweep();
  return ReplyCode::kYes;
}

ReplyCode Voter::OnRelease(const Message& request) {
  const auto found = state_.grants.find(request.name);
  if (found == state_.grants.end()) return ReplyCode::kYes;
  if (found->second.holder != request.holder) return ReplyCode::kYes;
  ReportEnd(request.name, HolderChange::Type::kReleased);
  found->second = {.highest = found->second.highest};
  ++version_;
  Running& running = running_[request.name];
  running.released = request.holder;
  for (const std::string& waiter : std::exchange(running.waiters, {})) {
    ctx_.Send(waiter, {.kind = Kind::kFreed, .name = request.name});
  }
  return ReplyCode::kYes;
}

ReplyCode Voter::OnStatus(const Message& request, Message* reply) {
  for (auto it = state_.grants.upper_bound(request.name);
       request.kind == Kind::kGrants && it != state_.grants.end() &&
       reply->grants.size() < kGrantsPerPage;
       ++it) {
    if (FindLive(it->first)) reply->grants.push_back(Describe(it->first, it->second));
  }
  reply->is_awaited = request.kind == Kind::kGrants && ctx_.now < awaited_until_;
  reply->time = WaitLeft();
  if (VotingState() != ReplyCode::kYes) return VotingState();
  if (request.kind == Kind::kStatus) reply->usage = HighUsage();
  Duration shortest = kTtlMax;
  for (const auto& [name, grant] : state_.grants) {
    if (FindLive(name)) shortest = std::min(shortest, grant.ttl);
  }
  reply->write_limit = shortest / kWritesPerTtl;
  if (disk_.NeedsTestWrite(ctx_.now)) RequestTestWrite();  // a voter polls itself every second
  if (!disk_.IsHealthy(ctx_.now)) return ReplyCode::kDiskFailed;
  const WaitNames unmoved = UnmovedNames();
  if (unmoved && request.kind == Kind::kStatus) reply->wait_names.emplace();
  return unmoved && unmoved->empty() ? ReplyCode::kYes : ReplyCode::kWaiting;
}

ReplyCode Voter::OnIdentify(const std::string& from, const Message& request, Message* reply) {
  MakeId();
  reply->ballot = state_.min_generation;
  reply->had_voters = state_.had_voters;
  reply->list = list();
  if (request.write_limit == Duration()) return ReplyCode::kYes;
  DiskTest& test = disk_tests_[from];
  if (test.round != request.round) test = {request.round, ++version_};
  if (test.version <= stored_version_ && disk_.last_write() <= request.write_limit) {
    return ReplyCode::kYes;
  }
  RequestTestWrite();  // the sender repeats its request
  return ReplyCode::kDiskFailed;
}

// After its first promise, the voter records no new grant, so the token and the names in its reply
// are final. It renews its grants until it has stored an acceptance. No renewal that starts after a
// list is chosen can therefore win, and the new voters need to wait for one TTL only.
ReplyCode Voter::OnBallot(const Message& request, Message* reply) {
  if (VotingState() != ReplyCode::kYes && VotingState() != ReplyCode::kChanging)
    return VotingState();
  if (request.ballot < state_.promised) {
    reply->ballot = state_.promised;
    return ReplyCode::kStaleBallot;
  }
  changing_since_ = ctx_.now;
  if (state_.promised == 0) freeze_version_ = UINT64_MAX;
  if (request.ballot > std::exchange(state_.promised, request.ballot)) ballot_version_ = ++version_;
  if (request.kind == Kind::kAccept) {
    if (request.ballot > std::exchange(state_.accepted_ballot, request.ballot)) {
      ballot_version_ = ++version_;
    }
    freeze_version_ = std::min(freeze_version_, ballot_version_);
    state_.accepted = request.proposal;
    return ReplyCode::kYes;
  }
  reply->ballot = state_.accepted_ballot;
  reply->proposal = state_.accepted;
  reply->token = HighestOfAll();
  reply->time = WaitLeft();
  reply->wait_names.emplace();
  AddWaitNames(NamesInUse(), reply->wait_names);
  for (const auto& [name, grant] : state_.grants) {
    if (FindLive(name)) reply->time = std::max(reply->time, grant.ttl);
  }
  return ReplyCode::kYes;
}

ReplyCode Voter::OnSetMinGeneration(const Message& request, Message* reply) {
  reply->list = list();
  reply->ballot = std::max(state_.min_generation, list().rank.generation);
  if (request.ballot < reply->ballot) return ReplyCode::kStaleBallot;
  MakeId();
  if (request.ballot > std::exchange(state_.min_generation, request.ballot)) NotePromise();
  reply->token = HighestOfAll();
  return ReplyCode::kYes;
}

// The reply waits until the new list is stored, so this host grants nothing more under the old one.
ReplyCode Voter::OnHeldNames(const Message& request, Message* reply) const {
  if (!retired_names_) return ReplyCode::kNotVoter;
  NameWaits& page = reply->wait_names.emplace();  // it has no room for each name's own wait
  for (const auto& [hash, wait] : *retired_names_) {
    if (hash >= request.token && page.size() < kWaitNamesPerPage) page[hash] = kWholeWait;
  }
  return ReplyCode::kYes;
}

// ---- state --------------------------------------------------------------------------------------

ReplyCode Voter::VotingState() const {
  const NamedVoter* named = list().Find(ctx_.self);
  if (named == nullptr || named->id != state_.id) return ReplyCode::kNotVoter;
  if (state_.min_generation > list().rank.generation) return ReplyCode::kResetting;
  return state_.promised != 0 ? ReplyCode::kChanging : ReplyCode::kYes;
}

// Each promise has reported such a grant. A restart revives expired grants, so it ends renewals.
bool Voter::MayRenewDuringChange(const Message& request) const {
  const StoredGrant* grant = FindLive(request.name);
  return VotingState() == ReplyCode::kChanging && stored_version_ < freeze_version_ &&
         grant != nullptr && grant->holder == request.holder;
}

const StoredGrant* Voter::FindLive(const std::string& name) const {
  const auto found = state_.grants.find(name);
  if (found == state_.grants.end() || found->second.holder == 0) return nullptr;
  return ctx_.now < running_.at(name).expires ? &found->second : nullptr;
}

bool Voter::HasLaterRival(const Message& request) const {
  const StoredGrant* grant = FindLive(request.name);
  return grant != nullptr && grant->token > request.token;
}

uint64_t Voter::HighestToken(const std::string& name) const {
  const auto found = state_.grants.find(name);
  return std::max(state_.floor, found == state_.grants.end() ? 0 : found->second.highest);
}

uint64_t Voter::HighestOfAll() const {
  uint64_t highest = state_.floor;
  for (const auto& [name, grant] : state_.grants) highest = std::max(highest, grant.highest);
  return highest;
}

Duration Voter::WaitLeft() const { return RestOf(kWholeWait); }

Duration Voter::RestOf(Duration wait) const {
  const Duration shorter_by = std::max(Duration(), list().wait - wait);
  return std::max(Duration(), wait_ends_ - ctx_.now - shorter_by);
}

Duration Voter::WaitLeftFor(const std::string& name) const {
  if (moved_.contains(name)) return {};
  if (!wait_names_) return WaitLeft();
  const auto found = wait_names_->find(HashOfName(name));
  return found == wait_names_->end() ? Duration() : RestOf(found->second);
}

WaitNames Voter::WaitingNames() const {
  if (!wait_names_) return WaitLeft() > Duration() ? WaitNames() : NameWaits();
  NameWaits names;
  for (const auto& [hash, wait] : *wait_names_) {
    if (RestOf(wait) > Duration()) names[hash] = RestOf(wait);
  }
  return names;
}

void Voter::AddHeldNames(NameWaits& names) const {
  for (const auto& [name, grant] : state_.grants) {
    if (FindLive(name)) AddWait(HashOfName(name), grant.ttl, names);
  }
}

WaitNames Voter::UnmovedNames() const {
  WaitNames names = WaitingNames();
  if (!names) return names;
  for (const std::string& name : moved_) {
    const auto running = running_.find(name);
    const bool has_replied = running == running_.end() ||
                             std::max(promise_version_, running->second.version) <= stored_version_;
    if (has_replied) names->erase(HashOfName(name));
  }
  return names;
}

WaitNames Voter::NamesInUse() const {
  WaitNames names = WaitingNames();
  if (names) AddHeldNames(*names);
  return names;
}

// A new grant must not take the last free entry from a holder that has yet to move to this list.
bool Voter::IsRoomReserved(const Message& request) const {
  WaitNames names = UnmovedNames();
  if (!names || names->empty()) return false;
  AddHeldNames(*names);
  return names->size() >= (request.user ? kApplicationNamesMax : kNamesMax);
}

size_t Voter::CountApplicationGrants() const {
  size_t count = 0;
  for (const auto& [name, grant] : state_.grants) {
    if (FindLive(name) && grant.user) ++count;
  }
  return count;
}

// This also applies to the renewal of a grant that this voter has refused. Otherwise requests that
// win different majorities at the same time could fill the operator's reserve.
bool Voter::ExceedsApplicationLimit(const Message& request) const {
  return state_.grants.size() >= kApplicationNamesMax && FindLive(request.name) == nullptr &&
         request.user && CountApplicationGrants() >= kApplicationNamesMax;
}

std::optional<Usage> Voter::HighUsage() const {
  if (!IsNearlyFull(state_.grants.size(), kApplicationNamesMax)) return std::nullopt;
  Usage usage;
  std::map<std::pair<std::string, User>, uint32_t> counts;
  for (const auto& [name, grant] : state_.grants) {
    if (!FindLive(name)) continue;
    ++usage.held;
    const uint32_t count = ++counts[{grant.member, grant.user}];
    if (count > usage.held_by_user) usage = {usage.held, grant.member, grant.user, count};
  }
  if (usage.user == kLimitedHostUser) usage.user.reset();
  const bool is_high = IsNearlyFull(usage.held, kNamesMax) ||
                       IsNearlyFull(CountApplicationGrants(), kApplicationNamesMax);
  return is_high ? std::optional(usage) : std::nullopt;
}

uint32_t Voter::RivalPriority(const std::string& member, const std::string& name) const {
  const auto found = running_.find(name);
  if (found == running_.end()) return 0;
  const PreferredWaiter& waiter = found->second.preferred;
  return waiter.member != member && ctx_.now < waiter.until ? waiter.priority : 0;
}

// Whether the other voters may have renewed a grant that has run out here.
bool Voter::MayHaveMissedRenewals(const std::string& name) const {
  const StoredGrant& grant = state_.grants.at(name);
  if (grant.member == ctx_.self || list().voters.size() <= list().majority()) return false;
  // Two renewals were due by then, and later ones had time to arrive.
  const Instant due = running_.at(name).expires - grant.ttl + grant.ttl * 2 / kRenewalsPerTtl;
  return ctx_.contact_from > due || ctx_.contact_until < due;
}

void Voter::ReportEnd(const std::string& name, HolderChange::Type type) {
  if (!std::exchange(running_[name].has_won, false)) return;
  // A former voter gets no renewals, so an expiry there says nothing about the holder.
  if (VotingState() == ReplyCode::kNotVoter) return;
  if (type == HolderChange::Type::kExpired && MayHaveMissedRenewals(name)) {
    type = HolderChange::Type::kUnknown;
    running_[name].doubted = state_.grants[name].holder;
  }
  ctx_.changes.push_back({type, Describe(name, state_.grants[name])});
}

GrantInfo Voter::Describe(const std::string& name, const StoredGrant& grant) const {
  const Running& running = running_.at(name);
  return {name,
          grant.member,
          grant.token,
          grant.ttl,
          running.expires - ctx_.now,
          ctx_.now - running.since,
          running.version == 0 && !running.has_won};
}

// A full table drops its free names. The floor keeps their tokens from being used again.
bool Voter::MakeRoom(const std::string& name) {
  if (state_.grants.size() < kNamesMax || state_.grants.contains(name)) return true;
  for (auto it = state_.grants.begin(); it != state_.grants.end();) {
    if (FindLive(it->first)) {
      ++it;
      continue;
    }
    state_.floor = std::max(state_.floor, it->second.highest);
    ReportEnd(it->first, HolderChange::Type::kExpired);
    running_.erase(it->first);
    it = state_.grants.erase(it);
  }
  return state_.grants.size() < kNamesMax;
}

void Voter::MakeId() {
  if (state_.id != 0) return;
  state_.id = ctx_.NewId();
  NotePromise();
}

// ---- time and disk ------------------------------------------------------------------------------

void Voter::ArmSweep() { sweep_at_ = std::min(sweep_at_, ctx_.now + kSweepInterval); }

// Stores what has expired, so that a restart does not wait for it again.
void Voter::OnTime() {
  if (ctx_.now < sweep_at_) return;
  sweep_at_ = Instant::Never();
  for (auto& [name, grant] : state_.grants) {
    if (FindLive(name)) {
      ArmSweep();
    } else if (grant.holder != 0) {
      ReportEnd(name, HolderChange::Type::kExpired);
      grant = {.highest = grant.highest};
      running_[name].waiters.clear();
      ++version_;
    }
  }
  if (WaitLeft() > Duration()) return ArmSweep();
  if (!std::exchange(state_.has_waited, true)) ++version_;
}

Instant Voter::NextWake() const {
  return retry_store_at_ && !storing_version_ ? std::min(sweep_at_, *retry_store_at_) : sweep_at_;
}

void Voter::RequestTestWrite() {
  if (version_ == stored_version_) ++version_;
}

const StoredState* Voter::TakeStore() {
  if (storing_version_ || version_ == stored_version_) return nullptr;
  if (retry_store_at_ && ctx_.now < *retry_store_at_) return nullptr;
  storing_version_ = version_;
  disk_.OnWriteStarted(ctx_.now);
  return &state_;
}

void Voter::OnStored(bool ok) {
  if (ok) stored_version_ = storing_version_.value_or(stored_version_);
  if (storing_version_) disk_.OnWriteEnded(ctx_.now, ok);
  storing_version_.reset();
  retry_store_at_ = ok ? std::nullopt : std::optional(ctx_.now + kStoreRetry);
  for (HeldBack& held : std::exchange(held_back_, {})) {
    if (!ok) held.reply.message.code = ReplyCode::kDiskFailed;
    if (ok && held.version > stored_version_) {
      held_back_.push_back(std::move(held));
    } else {
      ctx_.sends.push_back(std::move(held.reply));
    }
  }
}

}  // namespace sotto::lease
