// roster.h: what the roster stores, and when.
#include <algorithm>
#include <ranges>
#include <utility>

#include "gossip/agent/hosts/roster.h"
#include "sotto/coded_error.h"
#include "store/files/state_directory.h"

namespace sotto {
namespace {

// The stored time of absence is this coarse, so that a node rarely writes while a host is down.
constexpr int64_t kAbsenceStepMs = 600'000;

int64_t RoundAbsence(int64_t ms) { return ms / kAbsenceStepMs * kAbsenceStepMs; }

// Whether `now` only adds absence times and leaves to `before`. After a crash, the members report
// those leaves again. A death must not wait, because its handlers would run a second time.
bool OnlyHostsLeftOrAged(const RosterFile& before, RosterFile now) {
  for (auto& [name, host] : now.hosts) {
    const auto found = before.hosts.find(name);
    if (found == before.hosts.end()) return false;
    const RosterFile::Host& old = found->second;
    host.absent_ms = old.absent_ms;
    if (!old.is_live || host.state != RosterFile::State::kLeft) continue;
    host.is_live = true;
    host.state = old.state;
    host.left_from = old.left_from;
  }
  for (auto& [name, tombstone] : now.tombstones) {
    const auto old = before.tombstones.find(name);
    if (old != before.tombstones.end()) tombstone.age_ms = old->second.age_ms;
  }
  return before == now;
}

}  // namespace

bool Roster::Exists(const std::string& state_dir) {
  return StateDirectory(state_dir).Has(StateFile::kRoster);
}

Roster::Roster(Options options) : options_(std::move(options)) {
  const MutexLock lock(mutex_);
  if (!options_.state_dir.empty()) {
    const absl::StatusOr<std::string> body =
        StateDirectory(options_.state_dir).Read(StateFile::kRoster);
    if (body.ok()) {
      Load(ParseRoster(*body));
      if (FormatRoster(ToFile(std::views::keys(hosts_))) == *body) save_at_ = Instant::Never();
      compared_ = ToFile(edited_);
      return;
    }
    if (ErrorCode(body.status()) != codes::kFileMissing) damage_ = body.status();
  }
  for (const auto& [name, absent_ms] : options_.peers) Edit(name).absent_ms = absent_ms;
}

void Roster::Load(const RosterFile& file) {
  for (const auto& [name, stored] : file.hosts) {
    unsettled_.insert(name);
    Host& host = hosts_[name];
    host.state = static_cast<State>(stored.state);
    host.is_unverified = stored.is_unverified;
    host.absent_ms = stored.absent_ms;
    host.readmitted_ms = stored.readmitted_ms;
    host.last_boot = stored.boot;
    host.is_ephemeral = stored.is_ephemeral;
    host.was_declared_dead = stored.was_declared_dead;
    host.is_awaited = stored.is_live;
    if (stored.database == options_.database) host.row_boot = stored.boot;
    host.returned_unix_ms = stored.returned_unix_ms;
    host.is_unreported = stored.is_unreported;
    host.needs_key = stored.needs_key;
    host.died_unix_ms = stored.died_unix_ms;
    host.left_from = stored.left_from;
  }
  tombstones_ = file.tombstones;
  for (const auto& [name, host] : file.newcomers) {
    newcomers_[name] = {name, host.admitted_ms, host.ca};
  }
}

RosterFile::Host Roster::ToStored(const Host& host) const {
  const bool is_live = host.state == State::kLive;
  const bool has_row = host.row_boot == host.last_boot;
  return {.state = static_cast<RosterFile::State>(is_live ? State::kDead : host.state),
          .is_unverified = host.is_unverified,
          .absent_ms = RoundAbsence(host.absent_ms),
          .readmitted_ms = host.readmitted_ms,
          .boot = host.last_boot,
          .is_ephemeral = host.is_ephemeral,
          .was_declared_dead = host.was_declared_dead && !host.is_ephemeral,
          .is_live = is_live || host.is_awaited,
          .database = has_row ? std::optional(options_.database) : std::nullopt,
          .returned_unix_ms = host.returned_unix_ms,
          .is_unreported = host.is_unreported,
          .needs_key = host.needs_key,
          .died_unix_ms = host.was_declared_dead ? host.died_unix_ms : 0,
          .left_from = host.left_from};
}

template <typename Names>
RosterFile Roster::ToFile(const Names& names) const {
  RosterFile file{.tombstones = tombstones_};
  for (const std::string& name : names) {
    const auto host = hosts_.find(name);
    if (host != hosts_.end())
      file.hosts.emplace_hint(file.hosts.end(), name, ToStored(host->second));
  }
  for (Tombstone& one : std::views::values(file.tombstones)) one.age_ms = RoundAbsence(one.age_ms);
  for (const auto& [name, host] : newcomers_) file.newcomers[name] = {host.admitted_ms, host.ca};
  return file;
}

void Roster::NoteEdit(const std::string& name) {
  unsettled_.insert(name);
  if (!edited_.insert(name).second) return;
  const auto host = hosts_.find(name);
  if (host != hosts_.end()) compared_.hosts[name] = ToStored(host->second);
}

Roster::Host& Roster::Edit(const std::string& name) {
  NoteEdit(name);
  return hosts_[name];
}

void Roster::ScheduleSave() {
  RosterFile now = ToFile(std::exchange(edited_, {}));
  if (now != compared_) {
    const bool may_wait = hosts_.size() > kPromptHostsMax && OnlyHostsLeftOrAged(compared_, now);
    save_at_ = std::min(save_at_, may_wait ? updated_ + kSaveDelay : Instant());
  }
  now.hosts.clear();
  compared_ = std::move(now);
}

bool Roster::IsSaveDue(Instant now) const {
  const MutexLock lock(mutex_);
  return !options_.state_dir.empty() && save_at_ <= now;
}

std::optional<RosterFile> Roster::FileToSave(When when) {
  const MutexLock lock(mutex_);
  ScheduleSave();
  if (options_.state_dir.empty() || save_at_ == Instant::Never()) return std::nullopt;
  if (when == When::kIfDue && updated_ < save_at_) return std::nullopt;
  return ToFile(std::views::keys(hosts_));
}

absl::Status Roster::Save(When when) {
  const MutexLock saving(save_mutex_);
  const std::optional<RosterFile> file = FileToSave(when);
  if (!file) return absl::OkStatus();
  absl::Status status =
      StateDirectory(options_.state_dir).Write(StateFile::kRoster, FormatRoster(*file));
  const MutexLock lock(mutex_);
  save_at_ = status.ok() ? Instant::Never() : Instant();
  return status;
}

}  // namespace sotto
