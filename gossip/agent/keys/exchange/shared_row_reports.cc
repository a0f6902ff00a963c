#include "gossip/agent/keys/exchange/shared_row_reports.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "gossip/node/member_limits.h"

namespace sotto {
namespace {

// One report is enough to pause the schedule.
constexpr size_t kSharedRowReportsMax = 16;

}  // namespace

// A report is sent and stored this often, so that it lasts while its host is live.
int64_t SharedRowReports::RefreshMs() const {
  return std::max<int64_t>(parts_.roster.options().keep_dead_ms / 100, 1'000);
}

void SharedRowReports::Note(const std::string& member, bool is_shared) {
  if (member == parts_.settings.node) return;
  const MutexLock lock(mutex_);
  if (noted_.size() < Roster::kHostsMax) noted_[member] = is_shared;
}

void SharedRowReports::Describe(KeyClaim* claim) const {
  const MutexLock lock(mutex_);
  claim->is_row_shared = is_shared_here_;
  const std::map<std::string, int64_t> reports = parts_.ledger.shared_rows();
  if (reports.empty()) return;
  const auto& [host, at_ms] = *reports.begin();
  claim->shared_row_host = host;
  // The age is rounded up, so that passing a report around cannot keep it alive.
  claim->shared_row_age_s =
      static_cast<uint32_t>(std::max<int64_t>(parts_.env.UnixMs() - at_ms, 0) / 1'000 + 2);
}

bool SharedRowReports::Counts(const NodeView& view, const std::string& host) const {
  const MemberInfo* member = view.Find(host);
  if (member != nullptr && IsLimitedMember(view, *member)) return false;
  const std::optional<HostStatus> status = parts_.roster.StatusOf(host);
  if (status && status->kind == HostStatus::kForgotten) return false;
  return !IsRevoked(parts_.roster.FateOf(host)) && !parts_.roster.Get()->gone.contains(host);
}

std::map<std::string, int64_t> SharedRowReports::Update(
    const NodeView& view, const std::map<std::string, int64_t>& relayed) {
  const int64_t now_ms = parts_.env.UnixMs();
  const MutexLock lock(mutex_);
  std::map<std::string, int64_t> reports = parts_.ledger.shared_rows();
  for (const auto& report : relayed) {
    if (reports.size() < kSharedRowReportsMax) reports.insert(report);
  }
  for (const auto& [host, is_shared] : std::exchange(noted_, {})) {
    const bool has_room = reports.contains(host) || reports.size() < kSharedRowReportsMax;
    if (!is_shared) {
      reports.erase(host);
    } else if (has_room && !MayBeLimited(view, host)) {
      int64_t& at_ms = reports[host];
      if (now_ms - at_ms >= RefreshMs() / 2) at_ms = now_ms;
    }
  }
  // This node's own row pauses the schedule already. In a shared database, every member reports it.
  if (is_shared_here_ == true) reports.clear();
  for (auto& [host, at_ms] : reports) at_ms = std::min(at_ms, now_ms);  // the clock can jump back
  std::erase_if(reports, [&](const auto& report) {
    return now_ms - report.second > parts_.roster.options().keep_dead_ms ||
           !Counts(view, report.first);
  });
  parts_.ledger.SetSharedRows(reports);
  return reports;
}

std::vector<std::string> SharedRowReports::Hosts(const ClusterRows& rows,
                                                 const KeyAnswers& answers) {
  const std::shared_ptr<const NodeView> view = parts_.env.View();
  std::set<std::string> hosts;
  std::map<std::string, int64_t> relayed;
  for (const auto& [member, answer] : answers) {
    if (MayBeLimited(*view, member) || IsRevoked(parts_.roster.FateOf(member))) continue;
    // A fresh answer counts even if gossip.keep_dead is 0.
    if (answer.claim.is_row_shared == true && hosts.size() < kSharedRowReportsMax &&
        Counts(*view, member))
      hosts.insert(member);
    const std::string& host = answer.claim.shared_row_host;
    if (host.empty() || host == parts_.settings.node) continue;
    const auto own = answers.find(host);
    if (own != answers.end() && own->second.claim.is_row_shared.has_value()) continue;
    relayed[host] =
        std::max(relayed[host], answer.at_ms - int64_t{1'000} * answer.claim.shared_row_age_s);
  }
  for (const auto& [host, at_ms] : Update(*view, relayed)) hosts.insert(host);
  // CheckOwnTable decides for the hosts that use this database, unless their settings differ.
  const bool decides_for_others = !parts_.settings.rotation.is_sole_reader;
  std::erase_if(hosts, [&](const std::string& host) {
    return host == parts_.settings.node || (decides_for_others && rows.FindMember(host) != nullptr);
  });
  return {hosts.begin(), hosts.end()};
}

bool SharedRowReports::Forget(const std::string& host) {
  const MutexLock lock(mutex_);
  std::map<std::string, int64_t> reports = parts_.ledger.shared_rows();
  const bool had_report = reports.erase(host) > 0;
  parts_.ledger.SetSharedRows(std::move(reports));
  return had_report;
}

std::optional<SharedRowReports::Announcement> SharedRowReports::Observe(const KeyRows& rows) {
  // During a data load, the other program's rows can be missing too.
  if (!rows.row_status.ok()) return std::nullopt;
  Announcement report{!CheckOwnTable(rows, parts_.settings.rotation).ok(), {}};
  bool was_shared = false;
  {
    const MutexLock lock(mutex_);
    was_shared = std::exchange(is_shared_here_, report.is_shared).value_or(false);
  }
  const std::shared_ptr<const NodeView> view = parts_.env.View();
  Update(*view);
  if (!report.is_shared && !was_shared) return std::nullopt;
  if (report.is_shared != was_shared || parts_.env.SteadyMs() >= round_end_ms_) {
    told_.clear();
    round_end_ms_ = parts_.env.SteadyMs() + RefreshMs();
  }
  const StoreSharing sharing = parts_.sharing.Get();
  const std::set<std::string>& others = parts_.sharing.is_kept() ? sharing.apart : sharing.takers;
  for (const MemberInfo& member : view->members) {
    if (!IsLiving(member.state)) {
      told_.erase(member.name);
    } else if (others.contains(member.name) && !told_.contains(member.name)) {
      report.members.push_back(member.name);
    }
  }
  if (report.members.empty()) return std::nullopt;
  return report;
}

}  // namespace sotto
