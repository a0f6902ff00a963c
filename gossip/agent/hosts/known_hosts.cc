#include "gossip/agent/hosts/known_hosts.h"

#include <algorithm>
#include <array>
#include <ranges>
#include <span>
#include <utility>

#include "absl/strings/str_join.h"
#include "gossip/agent/findings/network.h"
#include "gossip/agent/hosts/host_status.pb.h"
#include "gossip/agent/hosts/roster_inputs.h"
#include "gossip/base/status_record.h"
#include "gossip/node/member_limits.h"
#include "gossip/node/roster_minority.h"
#include "gossip/node/view_changes.h"
#include "sotto/event.h"

namespace sotto {
namespace {

// A query and its answer must each fit into one datagram.
constexpr size_t kStatusBytesMax = 700;
constexpr size_t kStatusOverheadBytes = 20;
// Every member answers, so one comparison covers only the most recent statuses.
constexpr int kStatusQueriesMax = 4;
constexpr Duration kComparisonPause = Duration::Seconds(5);
// With more awaited hosts, the whole cluster is starting and nobody knows about them yet.
constexpr size_t kAwaitedToCompareMax = 16;
constexpr size_t kNewlyForgottenMax = 1'024;
constexpr Duration kNewNodePeriod = Duration::Minutes(1);
constexpr Duration kRevocationCheckInterval = Duration::Seconds(30);
constexpr size_t kRevocationChecksMax = 4;
constexpr int kResetAttemptsMax = 3;
constexpr char kResetConfirmed[] = "ok";
constexpr std::array kStatusNames = {"missing", "dead", "left", "forgotten"};

std::string EncodeStatuses(std::span<const HostStatus> statuses, bool is_answer) {
  hosts::HostStatuses message;
  message.set_is_answer(is_answer);
  for (const HostStatus& status : statuses) {
    hosts::HostStatus& out = *message.add_hosts();
    out.set_name(status.name);
    out.set_boot(status.boot);
    out.set_forgotten_unix_ms(status.forgotten_unix_ms);
    out.set_dead_ms(status.dead_ms);
    out.set_needs_key(status.needs_key);
    out.set_kind(static_cast<hosts::HostStatus::Kind>(status.kind));
  }
  return message.SerializeAsString();
}

std::vector<HostStatus> DecodeStatuses(const std::string& bytes) {
  hosts::HostStatuses message;
  std::vector<HostStatus> statuses;
  if (!message.ParseFromString(bytes)) return statuses;
  for (const hosts::HostStatus& in : message.hosts()) {
    if (!IsValidMemberName(in.name()) || !hosts::HostStatus::Kind_IsValid(in.kind())) continue;
    statuses.push_back({in.name(), in.boot(), static_cast<HostStatus::Kind>(in.kind()),
                        in.forgotten_unix_ms(), in.dead_ms(), in.needs_key()});
  }
  return statuses;
}

// Removes and returns the first statuses that fit into one query.
std::span<const HostStatus> TakeBatch(std::span<const HostStatus>* statuses) {
  size_t count = 0;
  for (size_t bytes = 0; count < statuses->size(); ++count) {
    bytes += (*statuses)[count].name.size() + kStatusOverheadBytes;
    if (bytes > kStatusBytesMax) break;
  }
  return std::exchange(*statuses, statuses->subspan(count)).first(count);
}

MemberState StateInTable(const NodeView& view, const std::string& name) {
  const MemberInfo* member = view.Find(name);
  return member == nullptr ? MemberState::kForgotten : member->state;
}

bool IsLivePeer(const MemberInfo& member) { return !member.is_self && IsLiving(member.state); }

// The members that concern the peers file, sorted by name. Of the live ones these are only the
// last, because each would displace an earlier one, and each displacement searches the book.
std::vector<const MemberInfo*> PeersToNote(const NodeView& view) {
  std::vector<const MemberInfo*> members = NotAliveIn(view);
  std::erase_if(members, [](const MemberInfo* one) { return one->is_self || IsLivePeer(*one); });
  for (const MemberInfo& member : view.members | std::views::reverse |
                                      std::views::filter(IsLivePeer) |
                                      std::views::take(PeerBook::kPeersMax)) {
    members.push_back(&member);
  }
  std::ranges::sort(members);
  return members;
}

void DropLimitedAnswers(const NodeView& view, AgentEnv::Answers& answers) {
  std::erase_if(answers, [&view](const auto& answer) { return MayBeLimited(view, answer.first); });
}

}  // namespace

KnownHosts::KnownHosts(AgentEnv* env, Roster* roster, std::unique_ptr<PeerBook> peers,
                       std::function<void(const std::string&)> on_forgotten,
                       std::function<void(const MemberInfo&)> on_missing)
    : env_(*env),
      roster_(*roster),
      on_forgotten_(std::move(on_forgotten)),
      on_missing_(std::move(on_missing)),
      live_at_stop_(roster->Awaited()),
      reported_dead_(roster->DeadBeforeStart()),
      has_peer_(!peers->Peers().empty()),
      peers_(std::move(peers)) {
  for (const std::string& name : unreported_) reported_dead_.erase(name);
  ListDead();
}

bool KnownHosts::Step() {
  UpdateMinority();  // before the disk can delay it
  Store(Roster::When::kIfDue);
  const std::shared_ptr<const NodeView> view = env_.View();
  const Instant now = env_.Now();
  const std::set<std::string> reset_hosts = roster_.TakeResetHosts();
  for (const std::string& name : reset_hosts) on_forgotten_(name);
  // The comparison is for members that missed the announcement. The others first see the leave.
  if (!reset_hosts.empty()) next_comparison_ = now + kComparisonPause;
  NoteArrivals(*view, !reset_hosts.empty());
  if (view->standing.announced) wait_until_ = std::min(wait_until_, now + kWait);
  const size_t awaited = roster_.Awaited().size();
  const bool ends_wait = awaited > 0 && now >= wait_until_;
  const bool compares =
      must_compare_ && !live_.empty() && awaited <= kAwaitedToCompareMax && now >= next_comparison_;
  if (ends_wait) {
    const std::vector<std::string> dead = roster_.EndWait(Compare(*view));
    if (!dead.empty()) {
      env_.Log({LogLevel::kWarn, "members_missing", {{"members", absl::StrJoin(dead, ",")}}});
    }
  } else if (compares) {
    Compare(*view);
  }
  if (ends_wait || compares) Store(Roster::When::kIfDue);
  UpdateMinority();
  ApplyForgotten(*env_.View());
  const bool forgets_soon = ForgetEvicted(*env_.View());
  CheckRevocation();
  const bool reports_soon = ReportMissing(*view);
  const MutexLock lock(store_mutex_);
  is_unfinished_ = !is_stored_ || !are_peers_stored_ || (must_compare_ && !live_.empty());
  return reports_soon || forgets_soon || (awaited > 0 && !ends_wait);
}

// Nobody dials an evicted node, and the hosts that left are no longer its contacts. They may be
// back by now. This node must not join them, because a host may also have left for good.
void KnownHosts::CheckRevocation() {
  const bool is_scheduled = next_revocation_check_ != Instant::Never();
  if (is_scheduled && env_.Now() < next_revocation_check_) return;
  next_revocation_check_ = Instant::Never();
  if (const MutexLock lock(store_mutex_); !live_.empty() || peers_->left()) return;
  const auto departed = roster_.Departed();
  for (size_t i = 0; i < std::min(departed.size(), kRevocationChecksMax); ++i) {
    const auto& [name, addresses] = departed[revocation_checks_++ % departed.size()];
    env_.CheckRevocation(name, addresses);
  }
  if (!departed.empty()) next_revocation_check_ = env_.Now() + kRevocationCheckInterval;
}

// ---- comparing statuses -------------------------------------------------------------------------

// The members on one side of a partition have the same statuses, so only one of them compares.
// A limited member cannot do that for the others, because nobody adopts its statuses.
void KnownHosts::NoteArrivals(const NodeView& view, bool has_reset) {
  const bool is_limited = view.rules.RuleOf(view.group) != nullptr;
  const auto can_compare = [&](const MemberInfo& member) {
    return member.is_self ||
           (IsLiving(member.state) && std::ranges::binary_search(live_, member.name) &&
            (is_limited || !IsLimitedMember(view, member)));
  };
  const auto first = std::ranges::find_if(view.members, can_compare);
  const bool is_first = first == view.members.end() || first->is_self;
  bool has_arrival = false;
  for (const std::string& name : live_cursor_.NamesToVisit(view, live_)) {
    const MemberInfo* member = view.Find(name);
    const bool is_live = member != nullptr && IsLivePeer(*member);
    const auto place = std::ranges::lower_bound(live_, name);
    if (is_live == (place != live_.end() && *place == name)) continue;
    has_arrival |= is_live;
    is_live ? live_.insert(place, name) : live_.erase(place);
  }
  const MutexLock lock(mutex_);
  if (has_arrival) new_until_ = std::min(new_until_, env_.Now() + kNewNodePeriod);
  must_compare_ |=
      std::exchange(has_unannounced_, false) || ((has_arrival || has_reset) && is_first);
}

std::set<std::string> KnownHosts::Compare(const NodeView& view) {
  if (live_.empty()) return {};
  must_compare_ = false;
  const std::vector<HostStatus> statuses = roster_.StatusesToCompare();
  if (!statuses.empty()) next_comparison_ = env_.Now() + kComparisonPause;
  std::span<const HostStatus> rest = statuses;
  std::set<std::string> unconfirmed;
  for (int i = 0; i < kStatusQueriesMax && !rest.empty(); ++i) {
    const std::span<const HostStatus> batch = TakeBatch(&rest);
    AgentEnv::Answers answers =
        env_.AskAgents(kTopic, EncodeStatuses(batch, false)).value_or(AgentEnv::Answers());
    answers.erase(OwnNameIn(view));
    must_compare_ |= answers.empty();
    const bool are_all_earlier =
        std::ranges::all_of(answers, [](const auto& answer) { return answer.second.empty(); });
    DropLimitedAnswers(*env_.View(), answers);
    for (const auto& [member, answer] : answers) {
      const std::vector<HostStatus> theirs = DecodeStatuses(answer);
      for (const HostStatus& status : theirs) {
        // A new member may have accepted the outdated status, so it needs the correction.
        must_compare_ |= Merge(status, member, *env_.View()) && status.kind > HostStatus::kDead;
      }
      // A member that knew the host has dropped it, so it may have left cleanly long ago.
      const bool knew_them = !answer.empty() && std::ranges::binary_search(live_at_stop_, member);
      if (!knew_them && !are_all_earlier) continue;
      for (const HostStatus& own : batch) {
        if (std::ranges::count(theirs, own.name, &HostStatus::name) == 0) {
          unconfirmed.insert(own.name);
        }
      }
    }
  }
  return unconfirmed;
}

bool KnownHosts::Merge(const HostStatus& status, const std::string& sender, const NodeView& view) {
  const MemberState state = StateInTable(view, status.name);
  if (state == MemberState::kAlive) return false;
  mutex_.lock();
  const bool may_add =
      (state == MemberState::kForgotten || status.needs_key) && env_.Now() < new_until_;
  mutex_.unlock();
  const bool has_changed = roster_.Merge(status) || (may_add && roster_.AddUnverified(status));
  if (has_changed) {
    env_.Log(
        {LogLevel::kInfo,
         "host_verdict",
         {{"member", status.name}, {"verdict", kStatusNames.at(status.kind)}, {"from", sender}}});
  }
  // A CA replacement can wait for a host that the roster has dropped.
  const bool is_news = has_changed || status.boot == HostStatus::kAnyBoot;
  if (!is_news || status.kind != HostStatus::kForgotten) return has_changed;
  const MutexLock lock(mutex_);
  if (newly_forgotten_.size() < kNewlyForgottenMax) newly_forgotten_.insert(status.name);
  return has_changed;
}

std::string KnownHosts::Answer(const std::string& sender, const std::string& body) {
  const std::shared_ptr<const NodeView> view = env_.View();
  std::string answer = Report(body);
  for (const HostStatus& status : DecodeStatuses(body)) Merge(status, sender, *view);
  return answer;
}

std::string KnownHosts::Report(const std::string& body) const {
  std::vector<HostStatus> own;
  for (const HostStatus& status : DecodeStatuses(body)) {
    if (auto known = roster_.StatusOf(status.name)) own.push_back(*std::move(known));
  }
  return EncodeStatuses(own, true);
}

KnownHosts::Announced KnownHosts::AnnounceForgotten(const std::string& name) {
  const HostStatus command{name, HostStatus::kAnyBoot, HostStatus::kForgotten};
  absl::StatusOr<AgentEnv::Answers> answers =
      env_.AskAgents(kTopic, EncodeStatuses({&command, 1}, false));
  Announced result;
  if (!answers.ok()) {
    const MutexLock lock(mutex_);
    has_unannounced_ = true;
    return {.is_understood = false};
  }
  DropLimitedAnswers(*env_.View(), *answers);
  for (const auto& [member, answer] : *answers) {
    result.is_understood &= !answer.empty();
    for (const HostStatus& theirs : DecodeStatuses(answer)) {
      if (theirs.name != name) continue;
      result.was_known = true;
      // The member may know a later boot, which the tombstone must cover.
      Merge({name, theirs.boot, HostStatus::kForgotten, env_.UnixMs()}, member, *env_.View());
    }
  }
  return result;
}

std::string KnownHosts::ResetBody() const {
  const std::shared_ptr<const NodeView> view = env_.View();
  hosts::Reset message;
  if (const MemberInfo* self = SelfIn(*view)) message.set_boot(self->incarnation.boot_number());
  // A member that has just joined may not have received a comparison yet.
  std::vector<HostStatus> statuses = roster_.StatusesToCompare();
  std::erase_if(statuses, [](const HostStatus& status) { return !status.needs_key; });
  std::span<const HostStatus> rest = statuses;
  message.set_statuses(EncodeStatuses(TakeBatch(&rest), false));
  return message.SerializeAsString();
}

bool KnownHosts::AnnounceReset() {
  const std::shared_ptr<const NodeView> view = env_.View();
  std::set<std::string> silent;
  bool can_pass_on = false, is_understood = true;
  for (const MemberInfo& member : view->members) {
    if (member.is_self || !IsLiving(member.state)) continue;
    silent.insert(member.name);
    can_pass_on |= !IsLimitedMember(*view, member);
  }
  for (int attempt = 0; attempt < kResetAttemptsMax && !silent.empty(); ++attempt) {
    const AgentEnv::Answers answers =
        env_.AskAgents(kResetTopic, ResetBody()).value_or(AgentEnv::Answers());
    for (const auto& [member, answer] : answers) {
      if (silent.erase(member) > 0) is_understood &= answer == kResetConfirmed;
    }
  }
  UpdateRoster(env_, *env_.View(), &roster_);
  return silent.empty() && is_understood && (can_pass_on || roster_.Down().empty());
}

std::string KnownHosts::AnswerReset(const std::string& sender, const std::string& body) {
  const std::shared_ptr<const NodeView> view = env_.View();
  const MemberInfo* member = view->Find(sender);
  hosts::Reset message;
  if (!message.ParseFromString(body)) return {};
  // A short-lived process can stop before this node has listed it.
  if (member == nullptr || member->claims->addresses.empty() ||
      message.boot() > member->incarnation.boot_number()) {
    roster_.NoteEarlyReset(sender, message.boot(), env_.Now());
  }
  if (member == nullptr || message.boot() != member->incarnation.boot_number()) {
    return {};
  }
  roster_.NoteReset(*member);
  if (!MayBeLimited(*view, sender)) Answer(sender, message.statuses());
  return kResetConfirmed;
}

// The member table can declare a host dead after the roster has learned that it was forgotten.
void KnownHosts::ApplyForgotten(const NodeView& view) {
  std::set<std::string> names;
  {
    const MutexLock lock(mutex_);
    names.swap(newly_forgotten_);
  }
  for (const MemberInfo* member : NotAliveIn(view)) {
    const bool has_left = member->state == MemberState::kLeft && names.contains(member->name);
    if (member->state != MemberState::kDead && !has_left) continue;
    const std::optional<HostStatus> status = roster_.StatusOf(member->name);
    if (names.contains(member->name) || (status && status->kind == HostStatus::kForgotten &&
                                         status->boot >= member->incarnation.boot_number())) {
      env_.Forget(member->name).IgnoreError();  // the table may have dropped the host meanwhile
    }
  }
  if (names.empty()) return;
  for (const std::string& name : names) on_forgotten_(name);
  // A host that the roster lacks gets no tombstone.
  const MutexLock storing(store_mutex_);
  for (const std::string& name : names) {
    if (!IsLiving(StateInTable(view, name))) peers_->Remove(name);
  }
  SavePeers();
}

// The evicting node tells the members only once to forget the host. The wait lets that message
// arrive, so that only the members that missed it sign one of their own.
bool KnownHosts::ForgetEvicted(const NodeView& view) {
  const std::map<std::string, Instant> scheduled = std::exchange(forget_at_, {});
  for (const MemberInfo* member : NotAliveIn(view)) {
    const bool is_down = member->state == MemberState::kDead || member->state == MemberState::kLeft;
    if (member->is_self || !is_down || !roster_.IsEvicted(member->name)) continue;
    const auto found = scheduled.find(member->name);
    const Instant due = found == scheduled.end() ? env_.Now() + kWait : found->second;
    if (env_.Now() < due) {
      forget_at_[member->name] = due;
    } else {
      env_.Forget(member->name).IgnoreError();  // the table may have dropped the host meanwhile
    }
  }
  return !forget_at_.empty();
}

// ---- dead hosts ---------------------------------------------------------------------------------

void KnownHosts::ListDead() {
  const std::map<std::string, int64_t> dead = roster_.DeadBeforeStart();
  const std::vector<KnownPeer> peers = dead.empty() ? std::vector<KnownPeer>() : peers_->Peers();
  const MutexLock lock(mutex_);
  std::erase_if(dead_, [&](const auto& entry) { return !dead.contains(entry.first); });
  for (const auto& [name, absent_ms] : dead) {
    if (dead_.contains(name)) continue;
    auto claims = std::make_shared<AliveClaims>();
    const auto peer = std::ranges::find(peers, name, &KnownPeer::name);
    if (peer != peers.end()) claims->addresses = peer->addresses;
    MemberInfo& member = dead_[name];
    member.name = name;
    member.state = MemberState::kDead;
    member.since = env_.Now() - Duration::Millis(absent_ms);
    member.claims = std::move(claims);
  }
}

std::vector<MemberInfo> KnownHosts::Dead() const {
  const MutexLock lock(mutex_);
  std::vector<MemberInfo> members;
  if (dead_.empty()) return members;
  for (const auto& [name, absent_ms] : roster_.DeadBeforeStart()) {
    if (const auto member = dead_.find(name); member != dead_.end()) {
      members.push_back(member->second);
    }
  }
  return members;
}

bool KnownHosts::ReportMissing(const NodeView& view) {
  if (!on_missing_) return false;
  std::vector<MemberInfo> missing = Dead();
  std::erase_if(missing, [&](const MemberInfo& one) { return !unreported_.contains(one.name); });
  const bool is_outnumbered = !missing.empty() && roster_.Get()->Voters().first < missing.size();
  if (live_.empty() || view.standing.isolated || IsProtocolMinority(view) || is_outnumbered) {
    report_at_ = Instant::Never();
    return false;
  }
  // The members of a healed partition do not all return at the same moment.
  report_at_ = std::min(report_at_, env_.Now() + kWait);
  if (env_.Now() < report_at_) return !missing.empty();
  for (const MemberInfo& member : missing) {
    unreported_.erase(member.name);
    on_missing_(member);
  }
  return false;
}

std::optional<KnownHosts::Minority> KnownHosts::FindMinority(const NodeView& view,
                                                             Duration show_dead) const {
  const std::vector<MemberInfo> earlier = Dead();
  if (earlier.empty() || view.standing.left) return std::nullopt;
  const Roster::CensusRef census = roster_.Get();
  std::set<std::string> live, dead;
  for (const std::string& name : roster_.Awaited()) {
    if (census->Knows(name)) live.insert(name);
  }
  const size_t dead_max = NotAliveIn(view).size() + earlier.size();
  for (const std::vector<MemberInfo>* members : {&view.members, &earlier}) {
    for (const MemberInfo& member : *members) {
      if (live.size() >= dead_max) return std::nullopt;
      const bool is_permanent =
          member.is_self ? !census->is_self_ephemeral
                         : census->Knows(member.name) && !census->ephemeral.contains(member.name);
      if (!is_permanent || live.contains(member.name)) continue;
      if (IsLiving(member.state)) live.insert(member.name);
      if (member.state == MemberState::kDead && env_.Now() - member.since <= show_dead)
        dead.insert(member.name);
    }
  }
  if (live.size() >= dead.size()) return std::nullopt;
  return Minority{dead.size(), live.size() + dead.size()};
}

void KnownHosts::AddNotes(Duration show_dead, std::vector<HealthNote>* notes) const {
  const std::shared_ptr<const NodeView> view = env_.View();
  if (view->standing.isolated || IsProtocolMinority(*view)) return;
  if (const std::optional<Minority> minority = FindMinority(*view, show_dead)) {
    notes->push_back(findings::kMinorityAfterRestart.Note(minority->dead, minority->known));
  } else if (const MutexLock lock(mutex_); confirmed_by_rows_) {
    const auto [running, live] = *confirmed_by_rows_;
    notes->push_back(findings::kMinorityByRows.Note(running, running + live));
  }
}

void KnownHosts::WatchMinority(Duration show_dead, std::function<void(bool)> on_change,
                               LostReplicas* lost) {
  {
    const MutexLock lock(minority_mutex_);
    show_dead_ = show_dead;
    on_minority_ = std::move(on_change);
    lost_ = lost;
  }
  UpdateMinority();
}

void KnownHosts::UpdateMinority() {
  const MutexLock lock(minority_mutex_);
  if (!on_minority_) return;
  const std::shared_ptr<const NodeView> view = env_.View();
  bool is_minority = FindMinority(*view, show_dead_).has_value();
  if (lost_ != nullptr) {
    const auto confirmed = lost_->Judge(*view, Dead(), is_minority || IsProtocolMinority(*view));
    is_minority |= confirmed.has_value();
    follows_rows_ = lost_->IsFollowing();
    const MutexLock noting(mutex_);
    confirmed_by_rows_ = confirmed;
  }
  if (is_minority_.exchange(is_minority) != is_minority) on_minority_(is_minority);
}

std::optional<MemberState> KnownHosts::DownState(const std::string& name) const {
  const Roster::CensusRef census = roster_.Get();
  if (census->dead.contains(name)) return MemberState::kDead;
  return census->left.contains(name) ? std::optional(MemberState::kLeft) : std::nullopt;
}

std::optional<Event> KnownHosts::WithoutRepeats(Event event, const NodeView& view) {
  // A death that the member table never saw. Gossip about it can still arrive.
  if (event.kind == EventKind::kDied && event.incarnation == Incarnation()) {
    reported_dead_.try_emplace(event.member);
    roster_.MarkReported(event.member);
  }
  if (!reported_dead_.contains(event.member)) return event;
  const MemberState state = StateInTable(view, event.member);
  if (event.kind == EventKind::kJoined && state == MemberState::kSuspect) {
    repeated_.insert(event.member);
  }
  if (!repeated_.contains(event.member)) return event;
  if (state != MemberState::kSuspect) repeated_.erase(event.member);
  if (state == MemberState::kSuspect || state == MemberState::kDead) return std::nullopt;
  if (state == MemberState::kAlive) event.kind = EventKind::kReturned;
  return event;
}

// ---- storage ------------------------------------------------------------------------------------

bool KnownHosts::NoteFirstPeer(const NodeView& view) {
  if (has_peer_) return false;
  has_peer_ = !IsAlone(view);
  return has_peer_;
}

bool KnownHosts::FirstPeerWriter::Step() {
  const MutexLock storing(owner_.store_mutex_);
  owner_.NotePeers(*owner_.env_.View(), /*is_leaving=*/true);  // removes no peer
  owner_.SavePeers();
  return false;
}

void KnownHosts::Store(Roster::When when) {
  const MutexLock storing(store_mutex_);
  const std::shared_ptr<const NodeView> view = env_.View();
  UpdateRoster(env_, *view, &roster_);
  ListDead();
  mutex_.lock();
  const std::shared_ptr<const NodeView> before_leave = std::exchange(view_at_leave_, nullptr);
  const bool is_leaving = is_leaving_;
  mutex_.unlock();
  if (before_leave) NotePeers(*before_leave, /*is_leaving=*/false);
  NotePeers(*view, is_leaving);
  // The key code reports a roster that cannot be written.
  is_stored_ = roster_.Save(when).ok();
  // A host that was evicted while this node was down is in neither the member table nor the roster.
  for (const std::string& name : roster_.NamesWith(HostFate::kEvicted)) peers_->Remove(name);
  SavePeers();
}

void KnownHosts::NotePeers(const NodeView& view, bool is_leaving) {
  const int64_t now_s = env_.UnixMs() / 1'000;
  // A node that was removed has joined again.
  if (!IsAlone(view) && !is_leaving && view.standing.announced) peers_->set_left(false);
  for (const MemberInfo* member : PeersToNote(view)) {
    const bool is_gone =
        member->state == MemberState::kLeft || member->state == MemberState::kForgotten;
    const bool is_living = IsLiving(member->state);
    if (is_living || (member->state == MemberState::kDead && !peers_->Contains(member->name))) {
      const int64_t ago_s = is_living ? 0 : (view.now - member->since).nanos() / 1'000'000'000;
      peers_->Set({member->name, member->claims->addresses, now_s - ago_s});
    } else if (is_gone && !is_leaving) {
      peers_->Remove(member->name);
    }
  }
  if (is_leaving) return;
  for (const HostStatus& status : roster_.StatusesToCompare()) {
    if (status.kind == HostStatus::kForgotten) peers_->Remove(status.name);
  }
}

void KnownHosts::SavePeers() {
  const absl::Status saved = peers_->Save();
  const bool is_repeated = !std::exchange(are_peers_stored_, saved.ok());
  if (saved.ok() || is_repeated) return;
  env_.Log(StatusRecord(LogLevel::kWarn, "peers_not_kept", saved));
}

void KnownHosts::BeginLeave() {
  const MutexLock lock(mutex_);
  if (!std::exchange(is_leaving_, true)) view_at_leave_ = env_.View();
}

void KnownHosts::MarkLeft(bool has_left) {
  const MutexLock storing(store_mutex_);
  mutex_.lock();
  const bool was_leaving = std::exchange(is_leaving_, has_left);
  view_at_leave_ = nullptr;
  mutex_.unlock();
  NotePeers(*env_.View(), was_leaving);
  peers_->set_left(has_left);
  SavePeers();
}

}  // namespace sotto
