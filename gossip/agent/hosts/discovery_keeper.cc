#include "gossip/agent/hosts/discovery_keeper.h"

#include <algorithm>
#include <set>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "crypto/secure_random.h"
#include "gossip/agent/agent_env.h"
#include "gossip/base/clock.h"
#include "gossip/base/status_macros.h"
#include "gossip/base/status_record.h"
#include "gossip/node/contacts.h"
#include "gossip/node/node_internals.h"
#include "gossip/node/roster_minority.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"
#include "sotto/event.h"
#include "store/data_load.h"
#include "store/schema.h"

namespace sotto {
namespace {

using std::chrono::milliseconds;

constexpr milliseconds kCallDeadline{3'000};
constexpr milliseconds kLeaveDeadline{2'000};
constexpr milliseconds kCleanInterval{3'600'000};
// Until this node has announced itself.
constexpr milliseconds kStartPause{200};
// Between looks of a node that misses others: doubled from the first to the last.
constexpr milliseconds kUrgentPauseMin{1'000};
constexpr milliseconds kUrgentPauseMax{10'000};
constexpr int kUrgentJoins = 4;
// The shortest pause after a failure. The finding of a short outage ends within this time.
constexpr milliseconds kOutagePause{4'000};
// How often the standing is looked at.
constexpr milliseconds kStandingPause{5'000};
// Addresses offered to the node in one look: most of them may be resting.
constexpr size_t kOfferedMax = 64;
// How often a replica that misses no member reads all rows of a large table.
constexpr milliseconds kReadAllInterval{180'000};
// The rows that it reads in between. Each costs a round trip.
constexpr size_t kFollowedRowsMax = 8;

SqlTime In(milliseconds time) { return std::chrono::steady_clock::now() + time; }

// Others may be there that this node does not see.
bool IsUrgent(const NodeView& view) {
  return IsAlone(view) || view.standing.isolated || IsProtocolMinority(view);
}

// Who has left, or is silent because another runs under its name, does not want to be found.
bool WantsVisitors(const NodeView& view) {
  const Standing& standing = view.standing;
  return standing.announced && !standing.left && !standing.leaving && !standing.name_conflict;
}

std::vector<Endpoint> AddressesOfLiving(const NodeView& view) {
  std::vector<Endpoint> out;
  for (const MemberInfo& member : view.members) {
    if (!IsLiving(member.state) || !member.claims) continue;
    out.insert(out.end(), member.claims->addresses.begin(), member.claims->addresses.end());
  }
  return out;
}

std::vector<Endpoint> OwnAddressesIn(const NodeView& view) {
  std::vector<Endpoint> own = view.bound;
  own.insert(own.end(), view.advertised.begin(), view.advertised.end());
  return own;
}

// Like JoinCandidates, but it keeps the order. Crashed replicas leave many older rows.
std::vector<std::string> CandidatesInOrder(const std::vector<DiscoveryRow>& rows,
                                           const std::vector<Endpoint>& own,
                                           const std::vector<Endpoint>& known,
                                           std::mt19937_64& random) {
  std::vector<std::string> out;
  for (const DiscoveryRow& row : rows) {
    for (std::string& address : JoinCandidates({row}, own, known, random))
      out.push_back(std::move(address));
  }
  return out;
}

std::mt19937_64 Seeded() { return std::mt19937_64(RandomSeed64().value_or(1)); }

}  // namespace

std::vector<std::string> JoinCandidates(const std::vector<DiscoveryRow>& rows,
                                        const std::vector<Endpoint>& own,
                                        const std::vector<Endpoint>& known,
                                        std::mt19937_64& random) {
  const bool at_home = std::any_of(own.begin(), own.end(), IsLoopback);
  std::vector<std::string> out;
  for (const DiscoveryRow& row : rows) {
    std::string address = row.address();
    if (const absl::StatusOr<Endpoint> endpoint = ParseEndpoint(address); endpoint.ok()) {
      if (IsLoopback(*endpoint) && !at_home) continue;
      if (absl::c_linear_search(own, *endpoint) || absl::c_linear_search(known, *endpoint))
        continue;
      address = ToString(*endpoint);  // one spelling each
    } else if (row.host == "localhost" && !at_home) {
      continue;
    }
    out.push_back(std::move(address));
  }
  std::sort(out.begin(), out.end());
  out.erase(std::unique(out.begin(), out.end()), out.end());
  std::shuffle(out.begin(), out.end(), random);
  return out;
}

absl::StatusOr<std::vector<std::string>> FirstHints(const std::shared_ptr<Database>& database,
                                                    const std::string& cluster,
                                                    const std::string& node,
                                                    const std::vector<std::string>& own,
                                                    bool newest_first) {
  absl::StatusOr<DiscoveryRows> rows =
      DiscoveryTable(database, cluster, node).Read(In(kCallDeadline));
  if (ErrorCode(rows.status()) == codes::kDbTableMissing) return std::vector<std::string>();
  SOTTO_RETURN_IF_ERROR(rows.status());
  std::vector<Endpoint> endpoints;
  for (const std::string& text : own) {
    if (const auto endpoint = ParseEndpoint(text); endpoint.ok()) endpoints.push_back(*endpoint);
  }
  std::mt19937_64 random = Seeded();
  // A process of our name that answers elsewhere was there first.
  std::vector<std::string> out;
  if (rows->own) out = JoinCandidates({*rows->own}, endpoints, {}, random);
  const auto choose = newest_first ? CandidatesInOrder : JoinCandidates;
  for (std::string& address : choose(rows->others, endpoints, {}, random)) {
    if (out.size() >= kHintsMax) break;
    if (std::find(out.begin(), out.end(), address) == out.end()) out.push_back(std::move(address));
  }
  return out;
}

DiscoveryKeeper::DiscoveryKeeper(Options options, std::shared_ptr<Database> database, Node* node)
    : options_(std::move(options)),
      database_(std::move(database)),
      table_(database_, options_.cluster, options_.node),
      node_(node),
      random_(Seeded()),
      pause_(kUrgentPauseMin) {
  write_at_ = look_at_ = clean_at_ = looked_at_ = Clock::now();
  thread_ = std::thread([this] { Run(); });
}

DiscoveryKeeper::~DiscoveryKeeper() { Stop(false); }

absl::Status DiscoveryKeeper::Report() const {
  const std::lock_guard lock(mutex_);
  const absl::Status& status = write_status_.ok() ? read_status_ : write_status_;
  // Key management reports this, and notices sooner when it has ended.
  return ErrorCode(status) == codes::kStoreOtherCluster ? absl::OkStatus() : status;
}

std::vector<std::string> DiscoveryKeeper::UnreachableReplicas() const {
  const std::lock_guard lock(mutex_);
  return read_status_.ok() ? unreachable_ : std::vector<std::string>();
}

void DiscoveryKeeper::Stop(bool remove) {
  {
    const std::lock_guard lock(mutex_);
    stop_ = true;
    changed_.notify_all();
  }
  if (!thread_.joinable()) return;
  database_->StopLookUpWaits();
  thread_.join();
  if (!remove || !written_) return;
  const absl::Status status = table_.Remove(In(kLeaveDeadline)).status();
  if (status.ok()) return;
  options_.log(StatusRecord(LogLevel::kWarn, "discovery_row_not_removed", status));
}

// ---- the thread ---------------------------------------------------------------------------------

void DiscoveryKeeper::Run() {
  std::unique_lock lock(mutex_);
  while (!stop_) {
    lock.unlock();
    const milliseconds sleep = Turn();
    lock.lock();
    changed_.wait_for(lock, sleep, [this] { return stop_; });
  }
}

milliseconds DiscoveryKeeper::Turn() {
  const std::shared_ptr<const NodeView> view = node_->View();
  if (!WantsVisitors(*view)) {
    const bool starting = !view->standing.announced && !view->standing.name_conflict;
    return starting ? kStartPause : kStandingPause;
  }
  // Nodes that were started at one moment do not write at one moment for ever.
  const auto jittered = [this](milliseconds time) {
    return milliseconds(
        std::uniform_int_distribution<int64_t>(time.count() * 4 / 5, time.count())(random_));
  };
  // The pause grows with the age of a failure, so that a lasting one adds no load.
  const auto pause_after = [&](const absl::Status& status,
                               std::optional<Clock::time_point>* since) {
    *since = status.ok() ? std::nullopt : std::optional(since->value_or(Clock::now()));
    if (status.ok()) return jittered(options_.interval);
    const auto age = std::chrono::ceil<milliseconds>(Clock::now() - **since);
    return jittered(std::min(std::max(age / 4, kOutagePause), options_.interval));
  };
  const bool urgent = IsUrgent(*view) || lost_.IsFollowing();
  if (!urgent) {
    pause_ = kUrgentPauseMin;
    urgent_rows_.reset();
  }
  if (Clock::now() >= write_at_) {
    Write(*view);
    write_at_ = Clock::now() + pause_after(write_status_, &write_failed_at_);
  }
  if (Clock::now() >= look_at_ || (urgent && Clock::now() >= looked_at_ + pause_)) {
    if (urgent) pause_ = std::min({pause_ * 2, kUrgentPauseMax, options_.interval});
    Look(*view, urgent);
    looked_at_ = Clock::now();
    look_at_ = looked_at_ + pause_after(read_status_, &read_failed_at_);
  }
  const Clock::time_point next =
      std::min({write_at_, look_at_, urgent ? looked_at_ + pause_ : look_at_});
  const auto left = std::chrono::ceil<milliseconds>(next - Clock::now());
  return std::clamp(left, milliseconds(10), kStandingPause);
}

absl::Status DiscoveryKeeper::WithTable(const std::function<absl::Status()>& work) {
  const absl::Status status = work();
  if (ErrorCode(status) != codes::kDbTableMissing) return status;
  // The key repair decides whether an emptied database gets its tables back.
  if (!CheckDataLoaded(*database_).ok()) return status;
  SOTTO_RETURN_IF_ERROR(EnsureSchema(*database_, In(kCallDeadline)));
  return work();
}

void DiscoveryKeeper::Write(const NodeView& view) {
  // What leads nobody here is no hint; health has BAD_ADVERTISE for it.
  if (view.advertised.empty() || IsUnroutable(view.advertised.front())) return;
  const absl::StatusOr<HostPort> here = SplitHostPort(ToString(view.advertised.front()));
  if (!here.ok()) return;
  std::optional<DiscoveryRow> replaced;
  const absl::Status status = WithTable([&]() -> absl::Status {
    SOTTO_ASSIGN_OR_RETURN(const bool is_new,
                           table_.Register(here->host, here->port, In(kCallDeadline), &replaced));
    if (is_new) {
      options_.log({LogLevel::kInfo,
                    written_ ? "discovery_row_lost" : "discovery_row_written",
                    {{"address", ToString(view.advertised.front())}}});
    }
    written_ = true;
    return absl::OkStatus();
  });
  Note("write", status, &write_status_);
  if (replaced) Dial(JoinCandidates({*replaced}, OwnAddressesIn(view), {}, random_), 1);
  if (!status.ok() || !may_have_expired_rows_ || Clock::now() < clean_at_) return;
  const absl::StatusOr<size_t> cleaned = table_.CleanUp(In(kCallDeadline));
  if (cleaned.ok() && *cleaned == kDiscoveryCleanedMax) return;  // the rest at the next refresh
  clean_at_ = Clock::now() + kCleanInterval;
  may_have_expired_rows_ = false;
}

absl::StatusOr<std::vector<DiscoveryRow>> DiscoveryKeeper::ReadRows(bool urgent) {
  SOTTO_ASSIGN_OR_RETURN(DiscoveryPage page, table_.ReadNextPage(In(kCallDeadline)));
  may_have_expired_rows_ = page.has_expired;
  if (!urgent) return std::move(page.others);
  if (page.is_whole_table) return urgent_rows_.emplace(std::move(page.others));
  // Pages could take long to reach the few fresh rows of a large table. A node that starts later
  // finds this one by its own complete read.
  if (!urgent_rows_) {
    SOTTO_ASSIGN_OR_RETURN(DiscoveryRows rows, table_.Read(In(kCallDeadline)));
    urgent_rows_ = std::move(rows.others);
  }
  const int64_t stale_ms = UnixMillis() - kDiscoveryStaleMs;
  for (const DiscoveryRow& row : *urgent_rows_) {
    if (row.last_ping_ms > stale_ms) page.others.push_back(row);
  }
  return std::move(page.others);
}

// Following lost members lets two equal halves meet again after a long partition.
absl::Status DiscoveryKeeper::RefreshUnmetRows(const NodeView& view) {
  std::vector<std::string> ids = dialed_ids_;
  for (const MemberInfo& member : view.members) {
    if (member.state != MemberState::kDead) continue;
    std::string id = DiscoveryId(options_.cluster, member.name);
    if (!absl::c_linear_search(ids, id)) ids.push_back(std::move(id));
  }
  if (ids.size() > kFollowedRowsMax) ids.resize(kFollowedRowsMax);
  SOTTO_ASSIGN_OR_RETURN(const std::vector<DiscoveryRow> rows,
                         table_.ReadByIds(ids, In(kCallDeadline)));
  std::erase_if(unmet_rows_,
                [&](const DiscoveryRow& row) { return absl::c_linear_search(ids, row.id); });
  unmet_rows_.insert(unmet_rows_.begin(), rows.begin(), rows.end());
  return absl::OkStatus();
}

absl::StatusOr<std::vector<DiscoveryRow>> DiscoveryKeeper::ReadReplicaRows(const NodeView& view,
                                                                           bool urgent) {
  if (urgent || Clock::now() >= read_all_at_) {
    SOTTO_ASSIGN_OR_RETURN(DiscoveryRows rows, table_.Read(In(kCallDeadline), /*any_age=*/true));
    const bool is_large = rows.others.size() + rows.malformed >= kDiscoveryPageRows;
    read_all_at_ = Clock::now() + (is_large ? kReadAllInterval : milliseconds(0));
    // A database that refuses this node's writes may refuse the others' too.
    const bool is_unwritable = written_ && write_failed_at_.has_value();
    lost_.NoteRows(rows.others, is_unwritable ? 0 : (Clock::now() - looked_at_) / milliseconds(1));
    unmet_rows_ = std::move(rows.others);
  } else {
    SOTTO_RETURN_IF_ERROR(RefreshUnmetRows(view));
  }
  may_have_expired_rows_ = true;
  std::set<std::string> live;
  for (const MemberInfo& member : view.members) {
    if (IsLiving(member.state)) live.insert(DiscoveryId(options_.cluster, member.name));
  }
  std::erase_if(unmet_rows_, [&](const DiscoveryRow& row) { return live.contains(row.id); });
  UnmetReplicas::Verdict verdict =
      unmet_.Update(unmet_rows_, Clock::now().time_since_epoch() / milliseconds(1), UnixMillis());
  // A live member is running too. If it is cut off, the next read follows its row.
  const milliseconds of_live = options_.interval * UnmetReplicas::kRunningIntervals;
  NodeInternals(*node_).ExpectMembersFor(IsAlone(view) ? milliseconds(verdict.running_for_ms)
                                                       : of_live);
  dialed_ids_.clear();
  for (const DiscoveryRow& row : verdict.to_dial) dialed_ids_.push_back(row.id);
  const std::lock_guard lock(mutex_);
  unreachable_ = std::move(verdict.unreachable);
  return std::move(verdict.to_dial);
}

void DiscoveryKeeper::Look(const NodeView& view, bool urgent) {
  std::vector<DiscoveryRow> rows;
  const absl::Status status = WithTable([&]() -> absl::Status {
    SOTTO_ASSIGN_OR_RETURN(rows,
                           options_.is_replica ? ReadReplicaRows(view, urgent) : ReadRows(urgent));
    return absl::OkStatus();
  });
  Note("read", status, &read_status_);
  if (!status.ok()) return;
  const auto choose = options_.is_replica ? CandidatesInOrder : JoinCandidates;
  std::vector<std::string> candidates =
      choose(rows, OwnAddressesIn(view), AddressesOfLiving(view), random_);
  if (candidates.size() > kOfferedMax) candidates.resize(kOfferedMax);
  Dial(candidates, urgent || options_.is_replica ? kUrgentJoins : 1);
}

void DiscoveryKeeper::Dial(const std::vector<std::string>& addresses, int dials) {
  for (const std::string& address : addresses) {
    if (dials == 0) return;
    if (node_->Knock(address) != KnockAnswer::kBegun) continue;
    options_.log({LogLevel::kInfo, "knocking", {{"address", address}}});
    --dials;
  }
}

void DiscoveryKeeper::Note(std::string_view doing, const absl::Status& status, absl::Status* held) {
  if (ErrorCode(status) == codes::kEvicted) return;  // health reports the eviction itself
  std::string before;
  {
    const std::lock_guard lock(mutex_);
    before = ErrorCode(*held);
    *held = status;
  }
  if (status.ok() || ErrorCode(status) == before) return;
  options_.log(
      StatusRecord(LogLevel::kWarn, "discovery_failed", status, {{"doing", std::string(doing)}}));
}

}  // namespace sotto
