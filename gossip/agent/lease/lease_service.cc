#include "gossip/agent/lease/lease_service.h"

#include <algorithm>
#include <chrono>
#include <future>
#include <optional>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "gossip/agent/findings/locks.h"
#include "gossip/agent/hosts/roster.h"
#include "gossip/agent/keys/unmet.h"
#include "gossip/agent/lease/boot_clock.h"
#include "gossip/agent/lease/database_leases.h"
#include "gossip/agent/lease/voter_change_guard.h"
#include "gossip/base/clock.h"
#include "gossip/base/status_macros.h"
#include "gossip/base/status_record.h"
#include "gossip/lease/lease_text.h"
#include "gossip/node/node_internals.h"
#include "gossip/protocol/reply_wait.h"
#include "gossip/wire/lease_codec.h"
#include "sotto/coded_error.h"
#include "sotto/node.h"
#include "store/files/checked_file.h"
#include "store/files/file_rules.h"
#include "store/files/state_directory.h"
#include "store/tables/lease_rows.h"

namespace sotto {
namespace {

// How long a stopping node waits for the database to record its releases.
constexpr Duration kLastReleasesTime = Duration::Seconds(2);

std::optional<lease::StoredState> ParseLeaseFile(const absl::StatusOr<std::string>& text) {
  const absl::StatusOr<std::string> body =
      CheckedBody(InfoOf(StateFile::kLeases).header, text.value_or(""));
  std::string bytes;
  if (!body.ok() || !absl::Base64Unescape(*body, &bytes)) return std::nullopt;
  return lease::DecodeState(bytes);
}

std::vector<HealthNote> LockAvailabilityNotes(const LeaseDriver::Health& health) {
  if (health.is_planned_wait) return {findings::kDatabaseLocksWait.Note(health.problem)};
  if (!health.problem.empty()) {
    HealthNote note = findings::kLockDatabaseFails.Note(health.problem);
    note.error = health.error_code;
    return {note};
  }
  if (const std::vector<std::string>& names = health.without_setting; !names.empty()) {
    return {findings::kLockSettingMissing.NoteAbout(names, NameList(names))};
  }
  const std::string problems = DescribeVoterProblems(health.voters);
  const VotersState state = VotersStateOf(health.list, health.voters, health.is_list_lost);
  if (health.is_list_lost) {
    return {findings::kVoterListLost.Note()};
  }
  if (state == VotersState::kNeedsReset) {
    return {
        findings::kLockResetNeeded.Note(problems.empty() ? "two voter lists conflict" : problems)};
  }
  if (state == VotersState::kNoMajority && !problems.empty()) {
    return {findings::kLockNoMajority.Note(problems)};
  }
  if (health.is_unconfirmed) {
    return {findings::kVotersNotReached.Note()};
  }
  size_t granting = 0;
  Duration wait;
  for (const lease::VoterStatus& voter : health.voters) {
    if (voter.delays_all_names) {
      wait = std::max(wait, voter.wait);
    } else if (voter.code == lease::ReplyCode::kYes || voter.code == lease::ReplyCode::kWaiting) {
      ++granting;
    }
  }
  if (wait > Duration() && granting < health.list.majority()) {
    return {findings::kNewVotersWait.Note(wait.seconds() + 1)};
  }
  if (problems.empty() || !health.is_involved) return {};
  return {findings::kLockVoterDown.Note(problems)};
}

HealthNote LockUsageNote(const lease::Usage& usage) {
  const std::string user = usage.user ? absl::StrCat("user ", *usage.user, " on ") : "";
  return findings::kLockLimit.Note(usage.held, usage.held_by_user, user, usage.member,
                                   lease::kApplicationNamesMax, lease::kNamesMax);
}

}  // namespace

bool IsStoredLockVoter(const std::string& state_dir, const std::string& name) {
  const auto state =
      ParseLeaseFile(ReadPlainFile(StateDirectory(state_dir).PathOf(StateFile::kLeases)));
  const lease::NamedVoter* voter = state ? state->list.Find(name) : nullptr;
  return voter != nullptr && voter->id == state->id;
}

LeaseService::LeaseService(Options options)
    : options_(std::move(options)),
      path_(StateDirectory(options_.state_dir).PathOf(StateFile::kLeases)) {
  LeaseDriver::Host host{.name = options_.name,
                         .seed = options_.seed,
                         .now = BootNow,
                         .wake = [this] { Wake(); },
                         .view = [this] { return node_->View(); },
                         .send =
                             [this](const std::string& member, std::string payload) {
                               NodeInternals(*node_).SendLeaseDatagram(member, std::move(payload));
                             },
                         .store = [this](const lease::StoredState& state) { Store(state); },
                         .post = options_.post_callback,
                         .is_evicted = options_.is_evicted,
                         .on_change = std::bind_front(&LeaseService::OnHolderChange, this),
                         .is_name_evicted = std::bind_front(&Roster::IsEvicted, options_.roster),
                         .ephemeral_members = [this] { return EphemeralMembers(); }};
  host.report_change = options_.report_change;
  host.unix_ms = UnixMillis;
  host.warn = [this](const std::string& lock, const absl::Status& status) {
    options_.log(StatusRecord(LogLevel::kWarn, "lock_unavailable", status, {{"lock", lock}}));
  };
  lease::StoredState state = Load();
  runs_at_start_ = state.had_voters || state.list.exists() || options_.rows != nullptr;
  logged_rank_ = state.list.rank;
  if (state.handle_key.empty()) {
    state.handle_key.assign(options_.new_handle_key.begin(), options_.new_handle_key.end());
  }
  MakeDriver(std::move(host), std::move(state));
}

LeaseService::~LeaseService() { Stop(); }

void LeaseService::MakeDriver(LeaseDriver::Host host, lease::StoredState state) {
  if (options_.rows != nullptr) {
    host.store = std::bind_front(&LeaseService::PostWrite, this);
    auto engine = MakeDatabaseEngine(host, state, options_.roster, options_.rows, options_.servers);
    driver_ = std::make_shared<LeaseDriver>(host, std::move(state.handle_key), std::move(engine));
    return;
  }
  if (options_.database != nullptr) {
    change_guard_ =
        std::make_unique<VoterChangeGuard>(options_.database, options_.cluster, options_.log);
    host.guard_change = std::bind_front(&VoterChangeGuard::Guard, change_guard_.get());
    host.no_voters_advice =
        "Set locks.granted_by = \"database\" on every node (docs/replicas.md#locks). Hosts that "
        "keep their name and disk can instead be named with `sotto lock voters set`";
  }
  driver_ = std::make_shared<LeaseDriver>(host, state);
}

void LeaseService::Receive(const std::string& from, const std::string& payload) {
  driver_->Receive(from, payload, node_->RuleOf(from));
}

void LeaseService::Begin() {
  if (runs_at_start_) Wake();
}

// ---- the file -----------------------------------------------------------------------------------

lease::StoredState LeaseService::Load() {
  has_marker_ = StateDirectory(options_.state_dir).Has(StateFile::kLockVoters);
  const absl::StatusOr<std::string> text = ReadPlainFile(path_);
  if (absl::IsNotFound(text.status())) return {.had_voters = has_marker_};
  read_failure_ = text.status();
  if (std::optional<lease::StoredState> state = ParseLeaseFile(text)) {
    state->had_voters = has_marker_;
    return *std::move(state);
  }
  const std::string message =
      text.ok() ? path_ + " is damaged, so this host does not vote. See `sotto lock voters`"
                : std::string(text.status().message()) + ". Repair the file and restart";
  options_.log(
      {LogLevel::kWarn, "lock_state_lost", {{"code", codes::kStateCorrupt}, {"message", message}}});
  return {.had_voters = true};
}

absl::Status LeaseService::Write(const lease::StoredState& state) {
  SOTTO_RETURN_IF_ERROR(read_failure_);
  if (!has_marker_ && (state.had_voters || state.list.exists())) {
    SOTTO_RETURN_IF_ERROR(StateDirectory(options_.state_dir).Write(StateFile::kLockVoters, ""));
    has_marker_ = true;
  }
  return StateDirectory(options_.state_dir)
      .Write(StateFile::kLeases, absl::Base64Escape(lease::EncodeState(state)) + "\n");
}

void LeaseService::Store(const lease::StoredState& state) {
  if (const lease::ListRank before = std::exchange(logged_rank_, state.list.rank);
      before != logged_rank_) {
    if (state.list.Find(options_.name) == nullptr) {
      const MutexLock lock(statistics_mutex_);
      statistics_.clear();
    }
    // A node that has lost its list has no generation to compare. A reset starts at epoch 0.
    const bool is_reset = before.generation == 0 ? state.had_voters && logged_rank_.epoch == 0
                                                 : before.generation != logged_rank_.generation;
    options_.log({LogLevel::kInfo,
                  is_reset ? "lock_voters_reset" : "lock_voters_changed",
                  {{"voters", absl::StrJoin(state.list.Names(), ",")}}});
  }
  PostWrite(state);
}

void LeaseService::PostWrite(const lease::StoredState& state) {
  const bool is_posted = disk_.Post([this, state] {
    const absl::Status status = Write(state);
    if (!std::exchange(is_disk_failing_, !status.ok()) && !status.ok()) {
      options_.log(StatusRecord(LogLevel::kWarn, "lock_state_unwritable", status));
    }
    driver_->OnStored(status.ok());
  });
  if (!is_posted) driver_->OnStored(false);
}

// ---- the thread ---------------------------------------------------------------------------------

// If the system grants no thread, the next input tries again.
void LeaseService::Wake() {
  const MutexLock lock(mutex_);
  is_woken_ = true;
  changed_.notify_one();
  if (!is_running_ && !is_stopping_) is_running_ = thread_.Post([this] { Run(); });
}

void LeaseService::Run() {
  const MutexLock lock(mutex_);
  for (Instant give_up = Instant::Never();;) {
    const bool was_stopping = is_stopping_;
    if (was_stopping) give_up = std::min(give_up, BootNow() + kLastReleasesTime);
    is_woken_ = false;
    mutex_.unlock();
    const Instant wake = std::min(driver_->Step(), give_up);
    const bool is_last = was_stopping && (BootNow() >= give_up || !driver_->health().is_releasing);
    mutex_.lock();
    if (is_last || (wake == Instant::Never() && !is_woken_)) break;
    if (wake == Instant::Never()) continue;
    changed_.wait_for(mutex_, std::chrono::nanoseconds((wake - BootNow()).nanos()),
                      [&]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
                        return is_woken_ || is_stopping_ != was_stopping;
                      });
  }
  is_running_ = false;
}

void LeaseService::Stop() {
  {
    const MutexLock lock(mutex_);
    is_stopping_ = true;
    changed_.notify_one();
  }
  if (options_.database != nullptr) options_.database->StopLookUpWaits();
  if (options_.rows != nullptr) options_.rows->StopLookUpWaits();
  thread_.Join();
  driver_->Stop();
  if (change_guard_ != nullptr) change_guard_->Stop();
  disk_.Join();
}

// ---- health -------------------------------------------------------------------------------------

const char* LockEventName(lease::HolderChange::Type type) {
  constexpr std::array kNames = {"lock_acquired", "lock_released", "lock_expired"};
  return kNames[std::to_underlying(type)];
}

void LeaseService::OnHolderChange(const lease::HolderChange& change) {
  using Type = lease::HolderChange::Type;
  const lease::GrantInfo& grant = change.grant;
  // After a restart or a cut, a voter learns again who holds each lock. That is no change.
  const bool is_known = change.type == Type::kAcquired && grant.is_restored;
  if (!is_known && change.type != Type::kUnknown) {
    if (options_.on_holder_change) options_.on_holder_change(change);
    options_.log({change.type == Type::kExpired ? LogLevel::kWarn : LogLevel::kInfo,
                  LockEventName(change.type),
                  {{"lock", grant.name},
                   {"member", grant.member},
                   {"fence", std::to_string(grant.token)},
                   {"held_s", std::to_string(grant.age.seconds())}}});
  }
  const MutexLock lock(statistics_mutex_);
  LockStatistics& entry = statistics_[grant.name];
  entry.holder = change.type == Type::kAcquired ? grant.member : "";
  entry.changed_unix_ms = UnixMillis();
  if (change.type == Type::kAcquired && !is_known) ++entry.acquisitions;
  if (change.type == Type::kExpired) ++entry.expiries;
  if (statistics_.size() <= lease::kNamesMax) return;
  statistics_.erase(std::ranges::min_element(statistics_, {}, [](const auto& other) {
    return std::pair(!other.second.holder.empty(), other.second.changed_unix_ms);
  }));
}

LockStatisticsByName LeaseService::Statistics() const {
  const LeaseDriver::Health health = driver_->health();
  const MutexLock lock(statistics_mutex_);
  LockStatisticsByName recent = statistics_;
  // A node counts only its own writes to the database, but it reads every holder.
  if (health.is_database) {
    for (auto& [name, entry] : recent) entry.holder.clear();
    for (const lease::HeldLease& held : health.held) {
      recent[held.name].holder = held.votes > 0 ? held.member : "";
      recent[held.name].changed_unix_ms = held.acquired_unix_ms;
    }
    for (auto& [name, entry] : recent) entry.is_from_database = true;
  }
  std::erase_if(recent, [oldest = UnixMillis() - Duration::Hours(24).millis()](const auto& entry) {
    return entry.second.holder.empty() && entry.second.changed_unix_ms < oldest;
  });
  return recent;
}

// The roster can lag behind a member that has just joined, so a change reads the certificates.
std::set<std::string> LeaseService::EphemeralMembers() const {
  std::set<std::string> names;
  for (const auto& [name, delay_s] : options_.ephemeral_delays()) {
    if (delay_s > 0) names.insert(name);
  }
  return names;
}

std::vector<HealthNote> LeaseService::Notes() const {
  const LeaseDriver::Health health = driver_->health();
  std::vector<HealthNote> notes = LockAvailabilityNotes(health);
  if (health.list.voters.empty()) return notes;
  if (health.usage) notes.push_back(LockUsageNote(*health.usage));
  const Roster::CensusRef census = options_.roster->Get();
  std::set<std::string> ephemeral;
  for (const std::string& voter : health.list.Names()) {
    if (census->ephemeral.contains(voter)) ephemeral.insert(voter);
  }
  if (census->is_self_ephemeral) ephemeral.insert(options_.name);
  // Only permanent members warn, because a cluster without any has no better list.
  if (lease::IsMajorityIn(health.list.Names(), ephemeral)) {
    notes.push_back(findings::kLockVotersEphemeral.HarmlessIf(census->is_self_ephemeral).Note());
  }
  return notes;
}

std::optional<lease::Result> LeaseService::Survey() {
  const auto answer = std::make_shared<std::promise<lease::Result>>();
  auto listing = answer->get_future();
  driver_->ListLeases(
      [answer](const absl::Status&, const lease::Result& result) { answer->set_value(result); });
  const std::chrono::nanoseconds longest_listing = ReplyWait({}, kRoundTripMax);
  if (listing.wait_for(longest_listing) == std::future_status::ready) return listing.get();
  return std::nullopt;
}

std::map<std::string, std::string> LeaseService::VoterStatesFor(const std::string& member,
                                                                bool ask) {
  LeaseDriver::Health health = driver_->health();
  if (health.list.Find(member) == nullptr) return {};
  if (const auto survey = ask ? Survey() : std::nullopt) health.voters = survey->voters;
  std::map<std::string, std::string> states;
  for (const lease::VoterStatus& voter : health.voters) {
    states[voter.name] = VoterStateOf(voter.code);
  }
  return states;
}

}  // namespace sotto
