#include "gossip/server/leases/vip_monitor.h"

#include <algorithm>
#include <map>
#include <optional>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "gossip/agent/findings/locks.h"
#include "gossip/agent/lease/vip_candidate.pb.h"
#include "gossip/agent/lease/vip_survey.h"
#include "gossip/base/duration.h"
#include "gossip/base/error_details.h"
#include "gossip/base/escape.h"
#include "gossip/base/status_macros.h"
#include "gossip/lease/lease_driver.h"
#include "gossip/node/node_internals.h"
#include "gossip/protocol/reply_wait.h"
#include "gossip/server/leases/lease_routes.h"
#include "gossip/server/leases/vip_conflicts.h"
#include "gossip/state/cluster_state_internals.h"
#include "gossip/wire/lease_codec.h"
#include "sotto/error_codes.h"

namespace sotto {
namespace {

using renders::VipCandidate;

// If several hosts restart together, another host's holder needs this node's vote for that long.
constexpr Duration kShortestHandover = Duration::Seconds(1);
constexpr int kHandoverTrips = 4;  // renew, release, query and acquire

std::optional<VipCandidate::State> ReportedState(const api::VipReport& report) {
  constexpr std::pair<std::string_view, VipCandidate::State> kStates[] = {
      {"holder", VipCandidate::HOLDER},
      {"standby", VipCandidate::STANDBY},
      {"fault", VipCandidate::FAULT}};
  for (const auto& [name, state] : kStates) {
    if (report.state == name) return state;
  }
  return std::nullopt;
}

api::VipStatus ToVipStatus(const api::VipReport& report, const VipCandidates& candidates,
                           bool is_complete) {
  api::VipStatus status{report.lock, report.service};
  status.holder = candidates.holder;
  status.standbys = candidates.standbys;
  status.faults = candidates.faults;
  status.addresses = candidates.addresses;
  status.complete = is_complete;
  return status;
}

// For a holder that withholds addresses. That is harmless while other locks' holders have them.
HealthNote WithheldAddressNote(const ClusterState& state, const api::VipReport& report) {
  std::vector<std::string> unheld = report.withheld;
  for (const auto& [lock, vip] : SurveyVips(state, {})) {
    if (vip.holder.empty()) continue;
    for (const std::string& address : vip.addresses) std::erase(unheld, address);
  }
  const std::string reason = Escape(report.problem);
  if (unheld.empty() || !state.ready()) return findings::kVipWithheld.Note(report.lock, reason);
  return findings::kWithheldVipNoHolder.WithSubject(report.lock)
      .Note(Escape(absl::StrJoin(unheld, ", ")), report.lock, reason);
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
  SOTTO_RETURN_IF_ERROR(leases_.CheckHasVoters("a virtual IP address"));
  if (!ReportedState(report)) {
    return api::BadRequest("\"state\" must be holder, standby or fault");
  }
  if (!report.devices.empty() && report.devices.size() != report.addresses.size()) {
    return api::BadRequest("\"devices\" must have one entry for each address");
  }
  SOTTO_RETURN_IF_ERROR(reports_.SetVip(report, Clock::now()));
  PublishIfChanged(OwnRecords());
  reported_.notify_all();
  const api::VipStatus others = ObserveOthers(report);
  std::vector<std::string> involved = leases_.health().list.Names();
  involved.insert(involved.end(), others.standbys.begin(), others.standbys.end());
  const std::vector<api::VipConflict> conflicts = FindVipConflicts(
      *node_.State(), *node_.View(), report, ReportedState(report) == VipCandidate::HOLDER);
  return api::VipNotice{
      .shutdown = Shutdown(),
      .can_grant = CanGrantLease(leases_),
      .has_successor = CanGrantLease(leases_, leases_.name()) && !others.standbys.empty(),
      .round_trip_s = ToSeconds(FarthestOf(*node_.View(), involved)),
      .conflict = conflicts.empty() ? "" : conflicts.front().reason,
      .conflicts = conflicts};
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
  std::map<std::string, std::string> services;
  for (const api::VipStatus& vip : List()) services[vip.lock] = vip.service;
  const StateEntries records = OwnRecords();
  const ClusterStateRef state = node_.State();
  const bool is_complete = state->ready();
  std::vector<api::VipStatus> vips;
  for (const auto& [lock, candidates] :
       SurveyVips(*state, {.with_dead = true, .self = leases_.name(), .own_records = &records})) {
    vips.push_back(ToVipStatus({.lock = lock, .service = services[lock]}, candidates, is_complete));
  }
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
  const ClusterStateRef state = node_.State();
  auto vips = SurveyVips(
      *state, {.lock = report.lock, .self = leases_.name(), .own_records = &own_records});
  return ToVipStatus(report, vips[report.lock], state->ready());
}

void VipMonitor::AddNotes(const std::vector<api::VipStatus>& vips,
                          std::vector<HealthNote>* notes) const {
  for (const api::VipStatus& vip : vips) {
    std::string causes = vip.faults.empty() ? "" : " (" + absl::StrJoin(vip.faults, "; ") + ")";
    if (!vip.complete) causes += findings::kVipReportsMissing;
    if (vip.holder.empty()) {
      notes->push_back(findings::kLocalVipNoHolder.HarmlessIf(!vip.complete)
                           .WithSubject(vip.lock)
                           .Note(vip.lock, causes));
    } else if (vip.standbys.empty()) {
      // A rollout waits for the first host to be healthy before it sets up the standby.
      const bool is_missed = reports_.HasHadStandby(vip.lock) && node_.View()->members.size() > 1;
      notes->push_back(findings::kVipNoStandby.HarmlessIf(!is_missed || !vip.complete)
                           .Note(vip.lock, vip.holder, causes));
    } else if (!vip.faults.empty()) {
      notes->push_back(findings::kVipCandidatesFail.Note(vip.lock, causes));
    }
  }
  for (const auto& [lock, report] : reports_.Vips(Clock::now())) {
    if (ReportedState(report) != VipCandidate::HOLDER || report.withheld.empty()) continue;
    notes->push_back(WithheldAddressNote(*node_.State(), report));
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
    if (ReportedState(report) == VipCandidate::HOLDER) {
      candidate.set_state(VipCandidate::HOLDER);
    } else if (!Shutdown().empty()) {
      candidate.set_problem("the node is shutting down");
    } else if (ReportedState(report) == VipCandidate::FAULT) {
      candidate.set_problem(report.problem);
    } else if (!CanGrantLease(leases_)) {
      candidate.set_problem("no majority of the voters can store a grant");
    } else {
      candidate.set_state(VipCandidate::STANDBY);
    }
    for (const std::string& address : report.addresses) {
      // A faulty candidate's record blocks no other lock, so it can list all addresses.
      const bool is_withheld = std::ranges::count(report.withheld, address) > 0;
      if (!is_withheld || candidate.state() == VipCandidate::FAULT)
        candidate.add_addresses(address);
    }
    candidate.set_can_probe(!report.devices.empty());
    records[lock] = candidate.SerializeAsString();
  }
  return records;
}

// The caller must not wait for the node. After a failure, the next report or List retries.
void VipMonitor::PublishIfChanged(const StateEntries& records) {
  if (const MutexLock lock(mutex_); records == published_) return;
  if (is_publication_queued_.exchange(true)) return;
  const bool is_posted = publisher_.Post([this] {
    is_publication_queued_ = false;
    StateEntries latest = OwnRecords();
    if (!NodeInternals(node_).SetVipCandidates(latest).ok()) {
      // The document is full. An outdated record would promise a standby that does not exist.
      latest.clear();
      if (!NodeInternals(node_).SetVipCandidates(latest).ok()) return;
    }
    const MutexLock lock(mutex_);
    published_ = std::move(latest);
  });
  if (!is_posted) is_publication_queued_ = false;
}

std::string VipMonitor::Shutdown() {
  const MutexLock lock(mutex_);
  return shutdown_;
}

bool VipMonitor::TakesPartInHandover() {
  const auto is_running = [](const auto& entry) { return entry.second.ttl_s.has_value(); };
  if (std::ranges::any_of(reports_.Vips(Clock::now()), is_running)) return true;
  if (leases_.health().list.Find(leases_.name()) == nullptr) return false;
  const ClusterStateRef state = node_.State();
  return std::ranges::any_of(ClusterStateInternals::VipDocuments(*state), &StateDocument::visible);
}

void VipMonitor::AwaitHandover(bool for_restart) {
  if (!TakesPartInHandover()) return;
  const Clock::time_point start = Clock::now();
  const Duration round_trip = FarthestOf(*node_.View(), leases_.health().list.Names());
  const std::chrono::nanoseconds shortest = std::min(
      ReplyWait(kShortestHandover, round_trip, kHandoverTrips), Duration(kHandoverTimeout));
  {
    const MutexLock lock(mutex_);
    shutdown_ = for_restart ? "restart" : "stop";
  }
  PublishIfChanged(OwnRecords());
  const MutexLock lock(mutex_);
  reported_.wait_until(mutex_, start + shortest, [this] { return !TakesPartInHandover(); });
  const auto is_prepared = [this](const auto& entry) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    return !entry.second.ttl_s || entry.second.prepared_for == shutdown_;
  };
  reported_.wait_until(mutex_, start + kHandoverTimeout, [&] {
    return std::ranges::all_of(reports_.Vips(Clock::now()), is_prepared);
  });
}

void VipMonitor::CancelHandover() {
  const MutexLock lock(mutex_);
  shutdown_.clear();
}

}  // namespace sotto
