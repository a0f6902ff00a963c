#include "gossip/protocol/lease/row_observer.h"

#include <algorithm>
#include <utility>

#include "gossip/base/short_list.h"

namespace sotto::lease {
namespace {

// Running nodes refresh the server row. An old one comes from a backup, or no node was running.
constexpr Duration kServerRowRefresh = Duration::Seconds(15);
constexpr Duration kServerRowStale = Duration::Seconds(45);
constexpr Duration kServerRowAbandoned = Duration::Minutes(5);
constexpr Duration kObservationGapMax = Duration::Seconds(15);  // between two reads
constexpr Duration kFirstContactWindow = Duration::Seconds(10);
constexpr Duration kSeenRowLifetime = Duration::Minutes(10);
constexpr size_t kRowNamesShown = 8;
constexpr Duration kShortestWaitWatched = Duration::Seconds(10);  // the default TTL
constexpr Duration kWaitOverrunMax = Duration::Minutes(2);
constexpr Duration kFloorLead = Duration::Minutes(10);
constexpr size_t kRowsPerPurge = 500;  // a longer statement would delay grants and renewals

static_assert(kServerRowRefresh + 2 * kRowScanInterval < kServerRowStale,
              "one missed scan must not make the server row stale");
static_assert(kServerRowStale + kTtlMax < kServerRowAbandoned,
              "nodes must be able to settle a stale row before it counts as abandoned");
static_assert(2 * kRowScanInterval < kObservationGapMax, "one missed scan must not restart a wait");
static_assert(kSeenRowLifetime > kTtlMax, "a node must remember a row until its lease has expired");
static_assert(kFloorLead < kFreeRowLifetime, "the floor must stay behind the database's clock");

// The row stores the time of the preceding read, so a write that arrives late is not fresh.
// The clock may have stepped in either direction.
bool IsServerRowWithin(Duration age, const RowSnapshot& snapshot) {
  const int64_t age_ms = snapshot.now_ms - snapshot.server.acquired_ms;
  return age_ms < age.millis() && -age_ms < age.millis();
}

}  // namespace

void RowObserver::JudgeServerRow(const RowSnapshot& snapshot, Instant now) {
  const bool was_settled = is_settled_;
  if (snapshot.has_peers) newcomer_until_ = std::min(newcomer_until_, now + kFirstContactWindow);
  // The cluster may have returned to voters without deleting the row.
  if (snapshot.may_have_voters &&
      (now < newcomer_until_ || !IsServerRowWithin(kServerRowAbandoned, snapshot))) {
    abandoned_version_ = snapshot.server.version;
  }
  is_open_ = snapshot.server.version != 0 && snapshot.server.version != abandoned_version_;
  is_settled_ = is_open_ && snapshot.server.name == snapshot.epoch &&
                IsServerRowWithin(kServerRowStale, snapshot);
  const bool is_other_server = !last_.epoch.empty() && snapshot.epoch != last_.epoch;
  // A floor that rises is no sign of a restore, because each clean-up raises it.
  const bool may_be_restored =
      snapshot.server.version != last_.server.version || snapshot.floor.token < last_.floor.token;
  // During a long gap between two reads, the row may have been settled and restored again.
  const bool may_have_changed = was_settled || may_be_restored ||
                                snapshot.now_ms - last_.now_ms > kObservationGapMax.millis();
  // Holders on a second writable server renew until it stops, and this one lacks their writes.
  const bool was_split = has_second_server() || !snapshot.conflicting_servers.empty();
  if (is_other_server || was_split || (!is_settled_ && may_have_changed)) {
    doubt_since_ = now;
  }
  if (is_open_) {
    gate_checked_.reset();
    awaited_.clear();
  } else if (snapshot.awaited) {
    // The wait starts again unless this check and a recent previous one found no awaited member.
    const bool was_clear =
        gate_checked_ && awaited_.empty() && now - *gate_checked_ < kObservationGapMax;
    if (!gate_checked_ || !awaited_.empty() || has_second_server()) gate_clear_since_ = now;
    awaited_ = *snapshot.awaited;
    gate_checked_ = now;
    if (awaited_.empty()) newcomer_until_ = Instant();
    if (!was_clear || !awaited_.empty()) doubt_since_ = now;
  }
}

void RowObserver::OnRead(const RowRead& read, RowSnapshot snapshot, Instant now) {
  JudgeServerRow(snapshot, now);
  last_ = std::move(snapshot);
  last_read_ = now;
  if (read.is_scan) {
    std::erase_if(seen_,
                  [now](const auto& one) { return now - one.second.last_seen > kSeenRowLifetime; });
    for (auto& [name, seen] : seen_) {
      if (!last_.locks.contains(name)) seen.row = {.name = name, .token = seen.row.token};
    }
  }
  for (const std::string& name : read.names) last_.locks.try_emplace(name, Row{.name = name});
  for (const auto& [name, row] : last_.locks) {
    // The floor accounts for a deleted row. Any other fall of a token is a rollback.
    const uint64_t token = row.version == 0 ? last_.floor.token : row.token;
    if (token < RowOf(name).token) doubt_since_ = now;
    OnRow(row, now);
  }
  TrackWait(now);
}

void RowObserver::TrackWait(Instant now) {
  if (doubt_since_ == now && !wait_) wait_ = Wait{now, kShortestWaitWatched};
  if (wait_ && (!is_open_ || has_second_server() || now >= *doubt_since_ + wait_->ttl))
    wait_.reset();
}

void RowObserver::OnWaiter(Duration ttl) {
  if (wait_) wait_->ttl = std::max(wait_->ttl, ttl);
}

void RowObserver::OnRow(const Row& row, Instant now) {
  Seen& seen = seen_[row.name];
  if (seen.row.version != row.version) seen.since = now;
  seen.row = row;
  seen.last_seen = now;
  seen.highest = std::max(seen.highest, row.token);
  seen.has_expired = IsOverdue(row) || now >= seen.since + row.ttl;
}

std::string RowObserver::DescribeOverrun() const {
  if (!wait_ || last_read_ < wait_->since + wait_->ttl + kWaitOverrunMax) return "";
  return "this node waits one TTL after a restart or restore of the database, but has had to "
         "repeat that wait for over two minutes. Check that all nodes use one writable server, and "
         "that the server neither restarts nor stalls";
}

std::string RowObserver::DescribeGate(Instant now) const {
  if (has_second_server()) {
    return "store.url leads to more than one writable server, so two nodes could get the same "
           "lock. Holders keep their locks. Stop the former primary, or make it read-only. These "
           "accept writes: " +
           ShortList(last_.conflicting_servers, kRowNamesShown);
  }
  if (last_.lacks_key) {
    return "the table ClusterKeyHistory lacks its primary key, so two nodes could get the same "
           "lock. If a dump is being loaded, wait until it is complete. Otherwise, run "
           "`ALTER TABLE ClusterKeyHistory ADD PRIMARY KEY (ClusterName, At, Id)`. If that fails, "
           "see docs/reference/locks.md#the-database";
  }
  if (is_open_ || !doubt_since_) return "";
  if (awaited_.empty()) {
    const int64_t left_s = std::max<int64_t>((*doubt_since_ + kTtlMax - now).seconds(), 0) + 1;
    return "this node is waiting about " + std::to_string(left_s) +
           " s more, until all earlier leases have expired" +
           (IsGateOpening(now) ? ". No action is needed" : "");
  }
  return "this node has not confirmed yet that these members take their locks from this "
         "database: " +
         ShortList(awaited_, kRowNamesShown) +
         ". That takes a few seconds after a start. If it lasts, check that each one is reachable "
         "and has the same store.url and locks.granted_by = \"database\", or remove it";
}

bool RowObserver::IsGateOpening(Instant now) const {
  return gate_checked_ && awaited_.empty() && !last_.lacks_key && !has_second_server() &&
         now < gate_clear_since_ + kTtlMax + kWaitOverrunMax;
}

Row RowObserver::RowOf(const std::string& name) const {
  const auto seen = seen_.find(name);
  return seen == seen_.end() ? Row{.name = name} : seen->second.row;
}

Instant RowObserver::FreeFrom(const std::string& name, Duration ttl, bool is_released) const {
  const Seen& seen = seen_.at(name);
  Instant from;
  if (seen.row.holder != 0 && !is_released) from = seen.since + seen.row.ttl;
  if (doubt_since_) from = std::max(from, *doubt_since_ + std::max(ttl, seen.row.ttl));
  return from;
}

uint64_t RowObserver::NextToken(const std::string& name) const {
  const uint64_t highest = std::max({seen_.at(name).highest, last_.floor.token, own_floor_});
  return std::max(highest + 1, static_cast<uint64_t>(std::max<int64_t>(last_.now_ms, 0)));
}

// A row that this node has written since the last read has no time yet.
bool RowObserver::IsOverdue(const Row& row) const {
  return row.written_ms != 0 && last_.now_ms - row.written_ms > row.ttl.millis();
}

GrantInfo RowObserver::InfoOf(const Row& row, Instant now) const {
  const int64_t now_ms = last_.now_ms + (now - last_read_).millis();
  const auto elapsed = [now_ms](int64_t since_ms) {
    constexpr int64_t kLongestMs = Duration::Hours(1'000'000).millis();
    return Duration::Millis(std::clamp<int64_t>(now_ms - since_ms, 0, kLongestMs));
  };
  const Duration remaining = std::max(row.ttl - elapsed(row.written_ms), Duration());
  return {row.name, row.member, row.token, row.ttl, remaining, elapsed(row.acquired_ms)};
}

std::vector<HeldLease> RowObserver::HeldLeases() const {
  std::vector<HeldLease> leases;
  for (const auto& [name, seen] : seen_) {
    const Row& row = seen.row;
    if (row.holder == 0) continue;
    leases.push_back({InfoOf(row, last_read_), seen.has_expired ? 0u : 1u, row.acquired_ms});
  }
  return leases;
}

RowWrite RowObserver::Replace(const Row& old, Row row) const {
  return {RowWrite::Condition::kUnchanged, std::move(row), old.version, last_.stamp};
}

RowWrite RowObserver::Free(Row row) const {
  row.holder = 0;
  return Replace(row, row);
}

bool RowObserver::IsDueForDeletion(const Row& row) const {
  return row.version != 0 && row.holder == 0 &&
         std::cmp_less(row.token, last_.now_ms - kFreeRowLifetime.millis());
}

std::optional<RowWrite> RowObserver::Purge() const {
  RowWrite write{RowWrite::Condition::kPurge, {.token = last_.floor.token}, 0, last_.stamp};
  for (const auto& [name, row] : last_.locks) {
    if (IsDueForDeletion(row) && row.token <= write.row.token) write.purged.push_back(name);
    if (write.purged.size() == kRowsPerPurge) break;
  }
  return write.purged.empty() ? std::nullopt : std::optional(std::move(write));
}

// A new floor makes each grant under way read again. So with a steady flow of old rows, the floor
// runs ahead of them. It stays almost a day behind the clock.
uint64_t RowObserver::NextFloor() const {
  uint64_t floor = last_.floor.token;
  for (const auto& [name, row] : last_.locks) {
    if (IsDueForDeletion(row)) floor = std::max(floor, row.token);
  }
  const bool is_steady = last_.now_ms - last_.floor.written_ms < 2 * kFloorLead.millis();
  if (floor > last_.floor.token && is_steady) floor += kFloorLead.millis();
  return std::max(floor, own_floor_);
}

std::optional<RowWrite> RowObserver::Upkeep(Instant asked) const {
  const bool may_settle = (is_open_ || (last_.awaited && awaited_.empty())) && doubt_since_ &&
                          asked >= *doubt_since_ + kTtlMax;
  const bool is_due = has_second_server() || !IsServerRowWithin(kServerRowRefresh, last_);
  if (is_settled_ ? is_due : may_settle) {
    // A new row names no epoch, because a restore may have removed one that this node never saw.
    // Beside a second server, such a row makes nodes wait that start after that server has stopped.
    const std::string epoch = is_open_ && !has_second_server() ? last_.epoch : "new";
    return Replace(last_.server,
                   {.type = Row::Type::kServer, .name = epoch, .acquired_ms = last_.now_ms});
  }
  const uint64_t floor = NextFloor();
  if (floor == last_.floor.token) return std::nullopt;
  return Replace(last_.floor, {.type = Row::Type::kFloor, .token = floor});
}

}  // namespace sotto::lease
