#include "cmd/sottod/leases/vip_monitor.h"

#include <algorithm>
#include <map>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "cmd/agent/hosts/member_release.h"
#include "cmd/agent/lease/vip_candidate.pb.h"
#include "cmd/sottod/leases/lease_routes.h"
#include "cmd/sottod/leases/local_subnet.h"
#include "gossip/base/duration.h"
#include "gossip/base/error_codes.h"
#include "gossip/base/error_details.h"
#include "gossip/base/escape.h"
#include "gossip/base/status_macros.h"
#include "gossip/lease/lease_driver.h"
#include "gossip/protocol/reply_wait.h"
#include "gossip/wire/lease_codec.h"

namespace sotto {
namespace {

using renders::VipCandidate;

// If several hosts restart together, another host's holder needs this node's vote for that long.
constexpr Duration kShortestHandover = Duration::Seconds(1);
constexpr int kHandoverTrips = 4;  // renew, release, query and acquire
constexpr size_t kVipFaultsMax = 8;
constexpr size_t kVipAddressesMax = 64;
constexpr size_t kVipAddressBytesMax = 64;

// The candidates of one lock can have different addresses. The holder's are those in use.
void TakeVipAddresses(const VipCandidate& candidate, bool is_holder, api::VipStatus& status) {
  if (candidate.addresses().empty() || (!is_holder && !status.addresses.empty())) return;
  status.addresses.clear();
  for (const std::string& address : candidate.addresses()) {
    if (status.addresses.size() == kVipAddressesMax) break;
    status.addresses.push_back(EscapeToAscii(address.substr(0, kVipAddressBytesMax)));
  }
}

void AddVipCandidate(const std::string& member, const StateEntries& records, const std::string& key,
                     api::VipStatus& status) {
  const auto found = records.find(key);
  VipCandidate candidate;
  if (found == records.end() || !candidate.ParseFromString(found->second)) return;
  if (candidate.state() == VipCandidate::HOLDER) {
    // The records of two holders can overlap after a takeover. This node's own is added first.
    if (status.holder.empty()) status.holder = member;
  } else if (candidate.state() == VipCandidate::STANDBY) {
    status.standbys.push_back(member);
  } else if (status.faults.size() < kVipFaultsMax) {
    status.faults.push_back(absl::StrCat(member, ": ", Escape(candidate.problem())));
  }
  TakeVipAddresses(candidate, status.holder == member, status);
}

bool MayMemberHold(const NodeView& view, const std::string& name, const std::string& lock) {
  const auto member = std::ranges::find(view.members, name, &MemberInfo::name);
  if (member == view.members.end() || member->owner == nullptr) return view.rules.empty();
  const GroupRule* rule = view.rules.RuleOf(member->owner->group);
  return rule == nullptr || rule->Allows(Permission::kLock, lock);
}

// Two sites may hold the same address on purpose, as for anycast.
bool SharesSubnet(const NodeView& view, const std::string& name) {
  const auto member = std::ranges::find(view.members, name, &MemberInfo::name);
  return member != view.members.end() &&
         (member->is_self || std::ranges::any_of(member->claims->addresses, IsInLocalSubnet));
}

// A lock keeps its addresses while it has a holder or a standby, so also during a takeover. If two
// locks already have holders, the lower name keeps them. Returns "" if there is no conflict.
std::string FindAddressConflict(Node& node, const api::VipReport& report) {
  const ClusterStateRef state = node.State();
  const std::string prefix(kVipKeyPrefix);
  for (const StateDocument* document : state->Documents()) {
    if (!document->visible) continue;
    for (const auto& [key, record] : SelectStateKeys(*document->entries, prefix)) {
      const std::string lock = key.substr(prefix.size());
      VipCandidate other;
      if (lock == report.lock || !other.ParseFromString(record)) continue;
      const bool goes_first = report.state == "holder"
                                  ? other.state() == VipCandidate::HOLDER && lock < report.lock
                                  : other.state() != VipCandidate::FAULT;
      const auto shared = std::find_first_of(report.addresses.begin(), report.addresses.end(),
                                             other.addresses().begin(), other.addresses().end());
      if (!goes_first || shared == report.addresses.end()) continue;
      if (!SharesSubnet(*node.View(), document->member)) continue;
      // A limited host must not be able to stop a lock that its rule does not name.
      if (!MayMemberHold(*node.View(), document->member, report.lock)) continue;
      return absl::StrCat(document->member, " uses ", Escape(*shared), " under the lock ",
                          Escape(lock), ". Use one lock name for this address on all hosts");
    }
  }
  return "";
}

Duration FarthestOf(const NodeView& view, const std::vector<std::string>& names) {
  Duration longest;
  for (const MemberInfo& member : view.members) {
    if (std::ranges::count(names, member.name) > 0) longest = std::max(longest, member.round_trip);
  }
  return longest;
}

}  // namespace

absl::StatusOr<api::VipNotice> VipMonitor::Report(const api::VipReport& report) {
  if (!lease::IsValidLeaseName(report.lock)) return api::BadRequest("\"lock\" is not a lock name");
  if (report.state != "holder" && report.state != "standby" && report.state != "fault") {
    return api::BadRequest("\"state\" must be holder, standby or fault");
  }
  SOTTO_RETURN_IF_ERROR(reports_.SetVip(report, Clock::now()));
  PublishIfChanged(OwnRecords());
  reported_.notify_all();
  const api::VipStatus others = ObserveOthers(report);
  std::vector<std::string> involved = leases_.health().list.Names();
  involved.insert(involved.end(), others.standbys.begin(), others.standbys.end());
  return api::VipNotice{
      .shutdown = Shutdown(),
      .can_grant = CanGrantLease(leases_),
      .has_successor = CanGrantLease(leases_, leases_.name()) && !others.standbys.empty(),
      .round_trip_s = ToSeconds(FarthestOf(*node_.View(), involved)),
      .conflict = FindAddressConflict(node_, report)};
}

std::vector<api::VipStatus> VipMonitor::List() {
  const StateEntries records = OwnRecords();
  PublishIfChanged(records);
  std::vector<api::VipStatus> vips;
  for (const auto& [lock, report] : reports_.Vips(Clock::now())) {
    ObserveOthers(report);
    vips.push_back(StatusOf(report, records));
  }
  return vips;
}

std::vector<api::VipStatus> VipMonitor::ListAll() {
  std::map<std::string, api::VipStatus> by_lock;
  for (const api::VipStatus& vip : List()) by_lock[vip.lock] = vip;
  const ClusterStateRef state = node_.State();
  for (const StateDocument* document : state->Documents()) {
    const bool is_dead = document->member_state == MemberState::kDead;
    if (document->is_self || (!document->visible && !is_dead)) continue;
    for (const auto& [key, record] : SelectStateKeys(*document->entries, kVipKeyPrefix)) {
      const std::string lock = key.substr(kVipKeyPrefix.size());
      VipCandidate candidate;
      if (!lease::IsValidLeaseName(lock) || !candidate.ParseFromString(record)) continue;
      api::VipStatus& vip = by_lock[lock];
      if (vip.lock.empty()) vip = StatusOf({.lock = lock}, {});
      if (!is_dead || vip.faults.size() >= kVipFaultsMax) continue;
      vip.faults.push_back(document->member + ": the member is dead");
      TakeVipAddresses(candidate, /*is_holder=*/false, vip);
    }
  }
  std::vector<api::VipStatus> vips;
  for (auto& [lock, vip] : by_lock) vips.push_back(std::move(vip));
  return vips;
}

api::VipStatus VipMonitor::ObserveOthers(const api::VipReport& report) {
  api::VipStatus others = StatusOf(report, {});
  if (!others.holder.empty() || !others.standbys.empty() || !others.faults.empty()) {
    reports_.NoteStandby(report.lock, Clock::now());
  }
  return others;
}

api::VipStatus VipMonitor::StatusOf(const api::VipReport& report,
                                    const StateEntries& own_records) const {
  api::VipStatus status{report.lock, report.service};
  AddVipCandidate(leases_.name(), own_records, report.lock, status);
  const ClusterStateRef state = node_.State();
  const std::string key = std::string(kVipKeyPrefix) + report.lock;
  for (const StateDocument* document : state->Documents()) {
    if (document->is_self || !document->visible) continue;
    AddVipCandidate(document->member, *document->entries, key, status);
  }
  status.complete =
      state->ready() && std::ranges::none_of(node_.View()->members, MayCompeteUnreported);
  return status;
}

void VipMonitor::AddNotes(const std::vector<api::VipStatus>& vips,
                          std::vector<HealthNote>* notes) const {
  for (const api::VipStatus& vip : vips) {
    std::string causes = vip.faults.empty() ? "" : " (" + absl::StrJoin(vip.faults, "; ") + ")";
    if (!vip.complete) causes += ". Some members have not reported; releases before 0.4.0 never do";
    const NoteLevel level = vip.complete ? NoteLevel::kYellow : NoteLevel::kNote;
    if (vip.holder.empty()) {
      notes->push_back({codes::kVipNoHolder,
                        level,
                        absl::StrCat("no host reports holding the addresses of ", vip.lock, causes),
                        {},
                        vip.lock});
    } else if (vip.standbys.empty()) {
      // A rollout waits for the first host to be healthy before it sets up the standby.
      const bool is_missed = reports_.HasHadStandby(vip.lock) && node_.View()->members.size() > 1;
      notes->push_back(
          {codes::kVipNoStandby, is_missed ? level : NoteLevel::kNote,
           absl::StrCat("no host is ready to take over ", vip.lock, " from ", vip.holder, causes)});
    } else if (!vip.faults.empty()) {
      notes->push_back({codes::kLockNotEligible, NoteLevel::kNote,
                        absl::StrCat("some hosts cannot take over ", vip.lock, causes)});
    }
  }
}

absl::Status VipMonitor::CheckApplicationMayHold(const std::string& lock) {
  const api::VipStatus vip = StatusOf({.lock = lock}, OwnRecords());
  if (vip.holder.empty() && vip.standbys.empty()) return absl::OkStatus();
  return AdvisedError(absl::StatusCode::kFailedPrecondition, codes::kLockNotEligible,
                      absl::StrCat("an application cannot hold lock ", lock,
                                   ", because the operator's `sotto vip` on ",
                                   vip.holder.empty() ? vip.standbys.front() : vip.holder,
                                   " uses it. Choose another name"));
}

StateEntries VipMonitor::OwnRecords() {
  StateEntries records;
  for (const auto& [lock, report] : reports_.Vips(Clock::now())) {
    VipCandidate candidate;
    if (report.state == "holder") {
      candidate.set_state(VipCandidate::HOLDER);
    } else if (!Shutdown().empty()) {
      candidate.set_problem("sottod is shutting down");
    } else if (report.state == "fault") {
      candidate.set_problem(report.problem);
    } else if (!CanGrantLease(leases_)) {
      candidate.set_problem("no majority of the voters can store a grant");
    } else {
      candidate.set_state(VipCandidate::STANDBY);
    }
    for (const std::string& address : report.addresses) candidate.add_addresses(address);
    records[lock] = candidate.SerializeAsString();
  }
  return records;
}

// The caller must not wait for the node. After a failure, the next report or List retries.
void VipMonitor::PublishIfChanged(const StateEntries& records) {
  if (const std::lock_guard lock(mutex_); records == published_) return;
  if (is_publication_queued_.exchange(true)) return;
  const bool is_posted = publisher_.Post([this] {
    is_publication_queued_ = false;
    StateEntries latest = OwnRecords();
    if (!node_.UpdateState({.vip_candidates = latest}).ok()) {
      // The document is full. An outdated record would promise a standby that does not exist.
      latest.clear();
      if (!node_.UpdateState({.vip_candidates = latest}).ok()) return;
    }
    const std::lock_guard lock(mutex_);
    published_ = std::move(latest);
  });
  if (!is_posted) is_publication_queued_ = false;
}

std::string VipMonitor::Shutdown() {
  const std::lock_guard lock(mutex_);
  return shutdown_;
}

bool VipMonitor::TakesPartInHandover() {
  const auto is_running = [](const auto& entry) { return entry.second.ttl_s.has_value(); };
  if (std::ranges::any_of(reports_.Vips(Clock::now()), is_running)) return true;
  if (leases_.health().list.Find(leases_.name()) == nullptr) return false;
  const ClusterStateRef state = node_.State();
  return std::ranges::any_of(state->Documents(), [](const StateDocument* document) {
    return document->visible && !SelectStateKeys(*document->entries, kVipKeyPrefix).empty();
  });
}

void VipMonitor::AwaitHandover(bool for_restart) {
  if (!TakesPartInHandover()) return;
  const Clock::time_point start = Clock::now();
  const Duration round_trip = FarthestOf(*node_.View(), leases_.health().list.Names());
  const std::chrono::nanoseconds shortest = std::min(
      ReplyWait(kShortestHandover, round_trip, kHandoverTrips), Duration(kHandoverTimeout));
  std::unique_lock lock(mutex_);
  shutdown_ = for_restart ? "restart" : "stop";
  lock.unlock();
  PublishIfChanged(OwnRecords());
  lock.lock();
  reported_.wait_until(lock, start + shortest, [this] { return !TakesPartInHandover(); });
  reported_.wait_until(lock, start + kHandoverTimeout, [this] {
    return std::ranges::all_of(reports_.Vips(Clock::now()), [this](const auto& entry) {
      return !entry.second.ttl_s || entry.second.prepared_for == shutdown_;
    });
  });
}

void VipMonitor::CancelHandover() {
  const std::lock_guard lock(mutex_);
  shutdown_.clear();
}

}  // namespace sotto
