#include "gossip/agent/hosts/roster.h"

#include <algorithm>
#include <iterator>
#include <ranges>
#include <tuple>
#include <utility>

#include "absl/strings/ascii.h"
#include "sotto/event.h"

namespace sotto {
namespace {

constexpr size_t kTombstonesMax = 1'024;
constexpr size_t kNewcomersMax = 1'024;
constexpr size_t kEarlyResetsMax = 1'024;
constexpr Duration kEarlyResetLifetime = Duration::Minutes(1);
constexpr size_t kCaFingerprintBytesMax = 64;
constexpr ptrdiff_t kUnverifiedMax = 256;
constexpr size_t kLeftAddressesMax = 2;  // enough for a dual-stack host

}  // namespace

std::vector<std::pair<const std::string&, const Roster::Host&>> Roster::Unsettled() const {
  std::vector<std::pair<const std::string&, const Host&>> hosts;
  for (const std::string& name : unsettled_) {
    const auto found = hosts_.find(name);
    if (found != hosts_.end()) hosts.emplace_back(found->first, found->second);
  }
  return hosts;
}

void Roster::OnRecord(const ClusterRecord& record) {
  const MutexLock lock(mutex_);
  histories_ = HistoriesOfNames(record);
  unsettled_.insert_range(std::views::keys(histories_));
  cursor_.Reset();  // the record also says who is ephemeral
  census_ = nullptr;
}

HostFate Roster::FateOf(const std::string& name) const {
  const MutexLock lock(mutex_);
  return FateLocked(name);
}

std::vector<std::string> Roster::NamesWith(HostFate fate) const {
  const MutexLock lock(mutex_);
  std::vector<std::string> names;
  for (const auto& [name, history] : histories_) {
    if (FateLocked(name) == fate) names.push_back(name);
  }
  return names;
}

HostFate Roster::FateLocked(const std::string& name) const {
  const auto history = histories_.find(name);
  if (history == histories_.end()) return HostFate::kUnaffected;
  const auto host = hosts_.find(name);
  return history->second.FateOf(host == hosts_.end() ? 0 : host->second.readmitted_ms + 1);
}

// ---- following the member table -----------------------------------------------------------------

void Roster::Update(const NodeView& view, const AdmittedAt& admitted_at,
                    const DelaysOf& delays_of) {
  const MutexLock updating(update_mutex_);
  std::optional<Certificates> certificates = BeginUpdate(view);
  if (!certificates) return;
  // This runs without mutex_, because the node calls OnRecord while it holds its own lock.
  for (auto& [name, admitted_ms] : certificates->admitted_ms) admitted_ms = admitted_at(name);
  if (delays_of && !certificates->names.empty()) {
    certificates->ephemeral_s = delays_of(certificates->names);
  }
  FinishUpdate(view, *certificates);
}

std::optional<Roster::Certificates> Roster::BeginUpdate(const NodeView& view) {
  const MutexLock lock(mutex_);
  if (view.now < updated_) return std::nullopt;
  unsettled_.insert_range(cursor_.NamesToVisit(view, std::views::keys(hosts_)));
  unsettled_.insert_range(std::views::keys(resetting_));
  Certificates certificates{.names = std::ranges::to<std::vector>(unsettled_)};
  for (const std::string& name : certificates.names) {
    if (!IsRevokedLocked(name) && !resetting_.contains(name)) continue;
    const MemberInfo* member = view.Find(name);
    if (member != nullptr && !member->is_self && member->state != MemberState::kForgotten) {
      certificates.admitted_ms[name] = 0;
    }
  }
  return certificates;
}

void Roster::FinishUpdate(const NodeView& view, const Certificates& certificates) {
  const MutexLock lock(mutex_);
  const auto before = std::tuple(has_met_member_, is_self_ephemeral_, std::exchange(gone_, {}));
  const int64_t elapsed_ms = has_met_member_ ? (view.now - updated_).millis() : 0;
  updated_ = view.now;
  if (!first_updated_) first_updated_ = view.now;
  if (const auto& after = options_.settles_alone_after)
    has_met_member_ |= view.now - *first_updated_ >= *after;
  // Another call may have unsettled more hosts while the lock was free.
  for (const std::string& name : std::ranges::to<std::vector>(unsettled_)) {
    Visit(name, view.Find(name), certificates, elapsed_ms);
  }
  MatchEarlyResets(view);
  ApplyResets(view, certificates.admitted_ms);
  std::erase_if(newcomers_, [this](const auto& entry) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    return !IsStillNew(entry.second);
  });
  for (auto& [name, tombstone] : tombstones_) tombstone.age_ms += elapsed_ms;
  std::erase_if(tombstones_,
                [&](const auto& entry) { return entry.second.age_ms > options_.keep_dead_ms; });
  if (before != std::tie(has_met_member_, is_self_ephemeral_, gone_)) census_ = nullptr;
}

// `member` is null if the member table lacks the name.
void Roster::Visit(const std::string& name, const MemberInfo* member,
                   const Certificates& certificates, int64_t elapsed_ms) {
  const auto counted_as = [&]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(
                              mutex_) -> std::optional<std::tuple<State, bool, bool, bool>> {
    const auto found = hosts_.find(name);
    if (found == hosts_.end()) return std::nullopt;
    const Host& host = found->second;
    return std::tuple(host.state, host.is_ephemeral, host.is_unverified, IsRevokedLocked(name));
  };
  const auto before = counted_as();
  NoteEdit(name);
  const bool is_shown = member != nullptr && Show(*member, certificates);
  bool is_settled = member == nullptr || member->is_self;
  if (const auto found = hosts_.find(name); found != hosts_.end()) {
    Host& host = found->second;
    host.absent_ms = host.state == State::kLive ? 0 : host.absent_ms + elapsed_ms;
    if (host.state == State::kLive && !is_shown) host.state = State::kDead;
    if (!is_shown && (IsRevokedLocked(name) || HasExpired(host))) {
      hosts_.erase(found);
    } else {
      is_settled = is_shown && member->state == MemberState::kAlive;
    }
  }
  if (is_settled) unsettled_.erase(name);
  if (counted_as() != before) census_ = nullptr;
}

// Returns whether the member is now a host of the roster.
bool Roster::Show(const MemberInfo& member, const Certificates& certificates) {
  const std::string& name = member.name;
  const auto delay = certificates.ephemeral_s.find(name);
  const bool is_told = delay != certificates.ephemeral_s.end();
  if (member.is_self && is_told) is_self_ephemeral_ = delay->second > 0;
  if (member.is_self) return false;
  // A node that has just started can receive the Leave of a host that it never met. Only the
  // members that met the host know whether it still counts.
  const bool has_only_leave =
      member.state == MemberState::kLeft && member.owner && member.claims->addresses.empty();
  if (has_only_leave && (!hosts_.contains(name) || hosts_[name].needs_key)) return false;
  if (const auto at = certificates.admitted_ms.find(name);
      at != certificates.admitted_ms.end() && IsRevokedLocked(name) &&
      histories_[name].FateOf(at->second) == HostFate::kReadmitted) {
    hosts_[name].readmitted_ms = at->second - 1;
  }
  const HostFate fate = FateLocked(name);
  const bool is_forgotten = member.state == MemberState::kForgotten;
  if (is_forgotten || IsRevoked(fate)) {
    if (const auto host = hosts_.extract(name); host && !IsRevoked(fate)) {
      // A tombstone from another member keeps its date.
      AddTombstone(name, host.mapped(), member.incarnation.boot_number(),
                   tombstones_.contains(name) ? 0 : options_.unix_ms());
    }
    // The name of a replaced host still counts, because its successor needs the keys.
    if (is_forgotten || fate == HostFate::kEvicted) gone_.insert(name);
    return false;
  }
  if (hosts_.size() >= kHostsMax && !hosts_.contains(name)) return false;
  Host& host = hosts_[name];
  See(member, host);
  if (is_told) host.is_ephemeral = delay->second > 0;
  return true;
}

void Roster::NoteReset(const MemberInfo& member) {
  const MutexLock lock(mutex_);
  resetting_[member.name] = {member.incarnation.boot_number(), member.claims->boot_id};
}

void Roster::NoteEarlyReset(const std::string& name, uint32_t boot, Instant now) {
  const MutexLock lock(mutex_);
  if (early_resets_.size() < kEarlyResetsMax)
    early_resets_[name] = {boot, now + kEarlyResetLifetime};
}

void Roster::MatchEarlyResets(const NodeView& view) {
  for (const auto& [name, notice] : std::exchange(early_resets_, {})) {
    const auto [boot, expiry] = notice;
    if (view.now > expiry) continue;
    const MemberInfo* member = view.Find(name);
    if (member != nullptr && member->incarnation.boot_number() == boot &&
        !member->claims->addresses.empty()) {
      resetting_[name] = {boot, member->claims->boot_id};
    } else {
      early_resets_[name] = notice;
    }
  }
}

void Roster::ApplyResets(const NodeView& view, const std::map<std::string, int64_t>& admitted) {
  for (const auto& [name, process] : std::exchange(resetting_, {})) {
    const MemberInfo* member = view.Find(name);
    if (member == nullptr || !hosts_.contains(name)) continue;
    // The reset was interrupted, or another host has the name.
    if (process != std::pair(member->incarnation.boot_number(), member->claims->boot_id)) continue;
    if (IsLiving(member->state)) {
      resetting_[name] = process;
      continue;
    }
    // An admission can be dated in the future. If the tombstone were older, the host would count
    // as a newcomer, and a CA replacement would wait for it.
    const int64_t admitted_ms = admitted.contains(name) ? admitted.at(name) : 0;
    Host& host = Edit(name);
    AddTombstone(name, host, 0, std::max(options_.unix_ms(), admitted_ms));
    host.state = State::kForgotten;
    host.was_reset = true;
    census_ = nullptr;
    reset_hosts_.insert(name);
  }
}

std::set<std::string> Roster::TakeResetHosts() {
  const MutexLock lock(mutex_);
  return std::exchange(reset_hosts_, {});
}

void Roster::AddTombstone(const std::string& name, const Host& host, uint32_t boot,
                          int64_t forgotten_unix_ms) {
  if (host.is_ephemeral) return;  // each permanent member forgets it after its delay
  if (tombstones_.size() >= kTombstonesMax && !tombstones_.contains(name)) {
    tombstones_.erase(std::ranges::max_element(
        tombstones_, {}, [](const auto& entry) { return entry.second.age_ms; }));
  }
  unsettled_.insert(name);  // an alive member of that name removes the tombstone again
  Tombstone& tombstone = tombstones_[name];
  tombstone.boot = std::max({tombstone.boot, host.last_boot, boot});
  tombstone.forgotten_unix_ms = std::max(tombstone.forgotten_unix_ms, forgotten_unix_ms);
}

void Roster::See(const MemberInfo& member, Host& host) {
  // Gossip about a recent death reaches a restarted node as a suspicion.
  if (host.was_declared_dead && host.boot == 0 && member.state == MemberState::kSuspect) return;
  host.boot = std::max<uint32_t>(member.incarnation.boot_number(), 1);
  if (const auto row = rows_.find(member.name);
      host.last_boot == 0 && row != rows_.end() && row->second) {
    host.row_boot = host.boot;
  }
  host.last_boot = host.boot;
  host.is_awaited = host.is_unreported = host.is_unverified = host.needs_key = false;
  host.left_from.clear();
  if (member.state == MemberState::kLeft && !host.is_ephemeral) {
    host.left_from = member.claims->addresses;
    host.left_from.resize(std::min(host.left_from.size(), kLeftAddressesMax));
  }
  if (const auto tombstone = tombstones_.find(member.name);
      tombstone != tombstones_.end() &&
      (member.state == MemberState::kAlive || host.boot > tombstone->second.boot)) {
    tombstones_.erase(tombstone);
  }
  if (member.state == MemberState::kDead && !host.was_declared_dead) {
    DeclareDead(host, (updated_ - member.since).millis());
  }
  host.was_declared_dead = member.state == MemberState::kDead;
  host.is_alive &= IsLiving(member.state);
  if (IsLiving(member.state)) {
    // Gossip can report a dead host as suspect, so only `alive` proves a return.
    if (member.state == MemberState::kAlive && !std::exchange(host.is_alive, true)) {
      host.returned_unix_ms = options_.unix_ms();
    }
    host.state = State::kLive;
    host.was_reset = false;
    has_met_member_ = true;
    return;
  }
  // The member table cannot forget a member that left, so the roster remembers that decision.
  if (host.state == State::kForgotten) return;
  host.state = member.state == MemberState::kLeft ? State::kLeft : State::kDead;
}

void Roster::SetDeathListener(std::function<void()> listener) {
  const MutexLock lock(mutex_);
  death_listener_ = std::move(listener);
}

void Roster::DeclareDead(Host& host, int64_t dead_ms) const {
  if (death_listener_) death_listener_();
  host.was_declared_dead = true;
  host.is_unreported |= std::exchange(host.is_awaited, false);
  host.died_unix_ms = options_.unix_ms() - std::clamp<int64_t>(dead_ms, 0, options_.keep_dead_ms);
}

// Only the wall clock covers the time while this node was down. An implausible reading is ignored.
int64_t Roster::DeadMs(const Host& host) const {
  const int64_t dead_ms = options_.unix_ms() - host.died_unix_ms;
  const bool is_plausible =
      host.died_unix_ms > 0 && dead_ms >= 0 && dead_ms <= options_.keep_dead_ms;
  return is_plausible ? dead_ms : host.absent_ms;
}

// For a host that the member table does not show.
bool Roster::HasExpired(const Host& host) const {
  if (host.boot != 0) return true;  // the table has dropped it
  // This node itself may have been down for longer than the retention time.
  if (!has_met_member_) return false;
  return host.absent_ms >
         (host.state == State::kDead ? options_.keep_dead_ms : options_.keep_left_ms);
}

// A missing row changes nothing, because a process cannot change its database. A live host with an
// outdated row may have moved to another database before it started.
void Roster::NoteRows(std::map<std::string, bool> rows) {
  const MutexLock lock(mutex_);
  rows_ = std::move(rows);
  for (const auto& [name, is_current] : rows_) {
    const auto found = hosts_.find(name);
    if (found == hosts_.end()) continue;
    const Host& host = found->second;
    std::optional<uint32_t> row_boot = host.state == State::kLive ? std::nullopt : host.row_boot;
    if (is_current) row_boot = host.last_boot;
    if (row_boot != host.row_boot) Edit(name).row_boot = row_boot;
  }
}

std::set<std::string> Roster::InDatabase(bool is_live) const {
  const MutexLock lock(mutex_);
  std::set<std::string> names;
  const auto add_from = [&](const auto& hosts) {
    for (const auto& [name, host] : hosts) {
      const bool matches =
          (host.state == State::kLive) == is_live && host.row_boot == host.last_boot;
      if (matches) names.insert(names.end(), name);
    }
  };
  is_live ? add_from(hosts_) : add_from(Unsettled());
  return names;
}

bool Roster::Forget(const std::string& name) {
  const MutexLock lock(mutex_);
  const bool was_newcomer = ForgetNewcomer(name);
  if (!hosts_.contains(name)) return was_newcomer;
  Host& host = Edit(name);
  census_ = nullptr;
  AddTombstone(name, host, 0, options_.unix_ms());
  host.is_alive = false;
  host.is_awaited = false;
  return std::exchange(host.state, State::kForgotten) != State::kForgotten || was_newcomer;
}

bool Roster::IsGone(const std::string& name, const Host& host) const {
  return host.state == State::kForgotten || IsRevokedLocked(name) ||
         (host.is_ephemeral && host.state != State::kLive);
}

bool Roster::Remembers(const std::string& name) const {
  const CensusRef census = Get();
  return census->Knows(name) || census->gone.contains(name) || StatusOf(name).has_value();
}

std::vector<std::string> Roster::Forgotten() const {
  const MutexLock lock(mutex_);
  std::set<std::string> names;
  for (const auto& [name, tombstone] : tombstones_) names.insert(name);
  for (const auto& [name, host] : Unsettled()) {
    if (host.was_reset) names.insert(name);  // an ephemeral host leaves no tombstone
  }
  return {names.begin(), names.end()};
}

Roster::CensusRef Roster::Get() const {
  const MutexLock lock(mutex_);
  if (census_) return census_;
  Census census;
  census.gone = gone_;
  census.has_met_member = has_met_member_;
  census.is_self_ephemeral = is_self_ephemeral_;
  for (const auto& [name, host] : hosts_) {
    const bool is_live = host.state == State::kLive;
    if (IsGone(name, host)) {
      census.gone.insert(name);
      continue;
    }
    if (host.is_unverified) continue;
    if (host.is_ephemeral) census.ephemeral.insert(census.ephemeral.end(), name);
    auto& names = is_live ? census.live : host.state == State::kLeft ? census.left : census.dead;
    names.insert(names.end(), name);
  }
  census_ = std::make_shared<Census>(std::move(census));
  return census_;
}

std::pair<size_t, size_t> Roster::Census::Voters() const {
  size_t living = live.size() - ephemeral.size() + (is_self_ephemeral ? 0 : 1);
  if (living + dead.size() == 0) living = live.size() + 1;
  return {living, living + dead.size()};
}

std::vector<std::string> Roster::Down() const {
  const MutexLock lock(mutex_);
  std::vector<std::string> names;
  for (const auto& [name, host] : Unsettled()) {
    if (!host.is_unverified && host.state <= State::kLeft && !host.is_ephemeral &&
        !IsRevokedLocked(name))
      names.push_back(name);
  }
  return names;
}

std::set<std::string> Roster::Inherited() const {
  const MutexLock lock(mutex_);
  std::set<std::string> names;
  for (const auto& [name, host] : Unsettled()) {
    if (host.needs_key && !IsGone(name, host)) names.insert(name);
  }
  return names;
}

std::map<std::string, int64_t> Roster::DeadBeforeStart() const {
  const MutexLock lock(mutex_);
  std::map<std::string, int64_t> dead;
  for (const auto& [name, host] : Unsettled()) {
    if (host.was_declared_dead && host.boot == 0 && host.state == State::kDead &&
        !IsRevokedLocked(name)) {
      dead[name] = DeadMs(host);
    }
  }
  return dead;
}

std::vector<std::string> Roster::Awaited() const {
  const MutexLock lock(mutex_);
  std::vector<std::string> names;
  for (const auto& [name, host] : Unsettled()) {
    if (host.is_awaited && !IsRevokedLocked(name)) names.push_back(name);
  }
  return names;
}

std::vector<std::string> Roster::EndWait(const std::set<std::string>& unconfirmed) {
  const MutexLock lock(mutex_);
  std::vector<std::string> dead;
  for (const auto& [name, unsettled] : Unsettled()) {
    if (!unsettled.is_awaited) continue;
    Host& host = Edit(name);
    if (!host.is_ephemeral && !unconfirmed.contains(name) && !IsRevokedLocked(name)) {
      DeclareDead(host, host.absent_ms);
      dead.push_back(name);
    }
    host.is_awaited = false;
  }
  return dead;
}

std::set<std::string> Roster::Unreported() const {
  const MutexLock lock(mutex_);
  std::set<std::string> names;
  for (const auto& [name, host] : Unsettled()) {
    if (host.is_awaited || host.is_unreported) names.insert(name);
  }
  return names;
}

void Roster::MarkReported(const std::string& name) {
  const MutexLock lock(mutex_);
  if (hosts_.contains(name)) Edit(name).is_unreported = false;
}

std::vector<std::pair<std::string, std::vector<Endpoint>>> Roster::Departed() const {
  const MutexLock lock(mutex_);
  std::vector<std::pair<std::string, std::vector<Endpoint>>> departed;
  for (const auto& [name, host] : Unsettled()) {
    if (host.state == State::kLeft && !host.left_from.empty() && !IsRevokedLocked(name)) {
      departed.emplace_back(name, host.left_from);
    }
  }
  std::ranges::stable_sort(departed, {},
                           [this](const auto& entry) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
                             return hosts_.at(entry.first).absent_ms;
                           });
  return departed;
}

std::optional<HostStatus> Roster::StatusOfHost(const std::string& name, const Host& host) const {
  if (host.state > State::kLeft || host.is_ephemeral || IsRevokedLocked(name)) return std::nullopt;
  const bool needs_key = host.row_boot != host.last_boot && (!host.is_unverified || host.needs_key);
  if (host.state == State::kLeft)
    return HostStatus{name, host.last_boot, HostStatus::kLeft, 0, host.absent_ms, needs_key};
  if (!host.was_declared_dead) return HostStatus{name, host.last_boot, HostStatus::kMissing};
  return HostStatus{name, host.last_boot, HostStatus::kDead, 0, DeadMs(host), needs_key};
}

std::optional<HostStatus> Roster::StatusOf(const std::string& name) const {
  const MutexLock lock(mutex_);
  if (const auto tombstone = tombstones_.find(name); tombstone != tombstones_.end()) {
    return HostStatus{name, tombstone->second.boot, HostStatus::kForgotten,
                      tombstone->second.forgotten_unix_ms};
  }
  const auto host = hosts_.find(name);
  if (host == hosts_.end() && newcomers_.contains(name)) return HostStatus{name};
  return host == hosts_.end() ? std::nullopt : StatusOfHost(name, host->second);
}

std::vector<HostStatus> Roster::StatusesToCompare() const {
  const MutexLock lock(mutex_);
  std::vector<std::pair<int64_t, HostStatus>> by_age;
  for (const auto& [name, tombstone] : tombstones_) {
    by_age.push_back({tombstone.age_ms,
                      {name, tombstone.boot, HostStatus::kForgotten, tombstone.forgotten_unix_ms}});
  }
  for (const auto& [name, host] : Unsettled()) {
    const std::optional<HostStatus> status = StatusOfHost(name, host);
    if (!status || (host.boot != 0 && status->kind != HostStatus::kDead && !status->needs_key))
      continue;
    by_age.emplace_back(host.absent_ms + (host.boot == 0 ? 0 : options_.keep_dead_ms), *status);
  }
  std::ranges::stable_sort(by_age, {}, [](const auto& entry) { return entry.first; });
  std::vector<HostStatus> statuses;
  statuses.reserve(by_age.size());
  for (auto& [age_ms, status] : by_age) statuses.push_back(std::move(status));
  return statuses;
}

bool Roster::Merge(const HostStatus& status) {
  const MutexLock lock(mutex_);
  const auto found = hosts_.find(status.name);
  const auto newcomer = newcomers_.find(status.name);
  const bool forgets_newcomer = newcomer != newcomers_.end() &&
                                status.kind == HostStatus::kForgotten &&
                                (status.boot == HostStatus::kAnyBoot ||
                                 status.forgotten_unix_ms >= newcomer->second.admitted_ms);
  if (forgets_newcomer) ForgetNewcomer(status.name);
  if (found == hosts_.end() || status.boot < found->second.last_boot) return forgets_newcomer;
  Host& host = Edit(status.name);
  const bool is_command = status.boot == HostStatus::kAnyBoot;
  if (status.kind == HostStatus::kForgotten) {
    // A forgotten host can return with the same boot number, and a new host can take its name.
    if (!is_command && status.forgotten_unix_ms < host.returned_unix_ms) return false;
    const int64_t now_ms = options_.unix_ms();
    AddTombstone(status.name, host, is_command ? 0 : status.boot,
                 is_command ? now_ms : std::min(status.forgotten_unix_ms, now_ms));
    host.is_alive = false;
    host.is_awaited = false;
    census_ = nullptr;
    return std::exchange(host.state, State::kForgotten) != State::kForgotten;
  }
  // This node judges the hosts of its member table itself.
  const std::optional<HostStatus> own = StatusOfHost(status.name, host);
  if (!own || is_command || host.boot != 0 || status.kind == HostStatus::kMissing) return false;
  if (status.boot == own->boot && status.kind <= own->kind) return false;
  census_ = nullptr;
  host.state = status.kind == HostStatus::kLeft ? State::kLeft : State::kDead;
  if (status.kind == HostStatus::kDead) DeclareDead(host, status.dead_ms);
  host.was_declared_dead = status.kind == HostStatus::kDead;
  host.is_awaited = false;
  host.last_boot = status.boot;
  return true;
}

bool Roster::AddUnverified(const HostStatus& status) {
  const MutexLock lock(mutex_);
  const std::string& name = status.name;
  const bool has_left = status.kind == HostStatus::kLeft && status.needs_key;
  if ((status.kind != HostStatus::kDead && !has_left) || status.boot == HostStatus::kAnyBoot ||
      status.dead_ms < 0 || status.dead_ms > options_.keep_dead_ms) {
    return false;
  }
  if (hosts_.contains(name) || tombstones_.contains(name) || gone_.contains(name)) {
    return false;
  }
  const HostFate fate = FateLocked(name);
  if (fate == HostFate::kEvicted) return false;
  const auto is_unverified = [](const auto& entry) { return entry.second.is_unverified; };
  if (hosts_.size() >= kHostsMax ||
      std::ranges::count_if(Unsettled(), is_unverified) >= kUnverifiedMax) {
    return false;
  }
  Host& host = Edit(name);
  census_ = nullptr;
  host.is_unverified = true;
  if (fate == HostFate::kReplaced) host.readmitted_ms = histories_.at(name).revoked_until_ms;
  host.last_boot = status.boot;
  host.absent_ms = status.dead_ms;
  host.needs_key = status.needs_key;
  host.state = has_left ? State::kLeft : State::kDead;
  if (!has_left) DeclareDead(host, status.dead_ms);
  return true;
}

bool Roster::IsStillNew(const Newcomer& host) const {
  const auto history = histories_.find(host.name);
  if (history != histories_.end() && IsRevoked(history->second.FateOf(host.admitted_ms)))
    return false;
  const auto tombstone = tombstones_.find(host.name);
  if (tombstone != tombstones_.end() && tombstone->second.forgotten_unix_ms >= host.admitted_ms)
    return false;
  const auto known = hosts_.find(host.name);
  return known == hosts_.end() || known->second.is_unverified || IsGone(host.name, known->second);
}

// The tombstone keeps another issuer from adding the host again.
bool Roster::ForgetNewcomer(const std::string& name) {
  const auto host = newcomers_.extract(name);
  if (host) AddTombstone(name, Host(), 0, std::max(options_.unix_ms(), host.mapped().admitted_ms));
  return !host.empty();
}

void Roster::AddNewcomer(const Newcomer& host) {
  if (!IsValidMemberName(host.name) || host.ca.size() > kCaFingerprintBytesMax ||
      !std::ranges::all_of(host.ca, absl::ascii_isgraph)) {
    return;
  }
  const MutexLock lock(mutex_);
  if (host.admitted_ms <= 0 || !IsStillNew(host)) return;
  Newcomer& stored = newcomers_[host.name];
  if (host.admitted_ms > stored.admitted_ms) stored = host;
  if (newcomers_.size() <= kNewcomersMax) return;
  newcomers_.erase(std::ranges::min_element(
      newcomers_, {}, [](const auto& entry) { return entry.second.admitted_ms; }));
}

std::vector<Roster::Newcomer> Roster::Newcomers() const {
  const MutexLock lock(mutex_);
  // Expired hosts stay stored, because the clock may be wrong.
  const int64_t oldest_ms = options_.unix_ms() - options_.keep_dead_ms;
  std::vector<Newcomer> hosts;
  for (const auto& [name, host] : newcomers_) {
    if (host.admitted_ms >= oldest_ms && IsStillNew(host)) hosts.push_back(host);
  }
  std::ranges::stable_sort(hosts, {}, &Newcomer::admitted_ms);
  return hosts;
}

}  // namespace sotto
