#include "gossip/server/services/process_reports.h"

#include <algorithm>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "gossip/agent/findings/daemon.h"
#include "gossip/base/error_details.h"
#include "gossip/base/escape.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/apps/users.h"
#include "gossip/server/renders.pb.h"
#include "sotto/coded_error.h"
#include "sotto/error_codes.h"

namespace sotto {

ProcessReports::ProcessReports(const std::string& state_dir, Clock::time_point now)
    : directory_(state_dir) {
  const std::string body = directory_.Read(StateFile::kRenders).value_or("");
  renders::Files stored;
  if (!absl::Base64Unescape(body, &saved_) || !stored.ParseFromString(saved_)) return;
  vips_with_standby_.assign(stored.vips_with_standby().begin(), stored.vips_with_standby().end());
  for (const bool is_vip : {false, true}) {
    for (const renders::File& file : is_vip ? stored.vips() : stored.files()) {
      const AppUser user = file.has_user() ? AppUser(file.user()) : std::nullopt;
      reports_[{is_vip, file.path(), user}] = {
          .expiry = file.is_overdue() ? now : now + kStartGrace, .is_restored = true};
    }
  }
}

// A process that exits while sottod is down cannot say so.
std::string ProcessReports::Report::OverdueCause() const {
  return is_restored ? "has not reported since the node started" : "was killed or hangs";
}

absl::Status ProcessReports::Set(const api::RenderReport& report, Clock::time_point now,
                                 AppUser user) {
  const MutexLock lock(mutex_);
  return Replace({false, report.file, user}, {.problem = report.problem}, report.ttl_s, now);
}

absl::Status ProcessReports::SetVip(const api::VipReport& report, Clock::time_point now) {
  const MutexLock lock(mutex_);
  const Key key{true, report.lock, AppUser()};
  // Two processes for one lock must not overwrite each other in turn.
  if (const auto old = reports_.find(key); old != reports_.end() && report.state != "holder") {
    const Report& other = old->second;
    if (!other.is_restored && now < other.expiry && other.vip.process != report.process) {
      return absl::OkStatus();
    }
  }
  return Replace(key, {.vip = report}, report.ttl_s, now);
}

absl::Status ProcessReports::Replace(const Key& key, Report report, std::optional<double> ttl_s,
                                     Clock::time_point now) {
  if (ttl_s && !reports_.contains(key)) SOTTO_RETURN_IF_ERROR(CheckRoom(key.user));
  std::erase_if(reports_, [&](const auto& entry) {
    const Key& other = entry.first;
    return other.is_vip == key.is_vip && other.name == key.name &&
           (!key.user || other.user == key.user);
  });
  if (ttl_s) {
    report.expiry = now + std::chrono::ceil<Clock::duration>(std::chrono::duration<double>(*ttl_s));
    reports_[key] = std::move(report);
  }
  Save(now);
  return absl::OkStatus();
}

std::map<std::string, api::VipReport> ProcessReports::Vips(Clock::time_point now) {
  const MutexLock lock(mutex_);
  std::map<std::string, api::VipReport> vips;
  for (const auto& [key, report] : reports_) {
    if (!key.is_vip) continue;
    if (report.expiry <= now) {
      vips.insert({key.name, {key.name, "fault", "`sotto vip` " + report.OverdueCause()}});
      vips[key.name].addresses = report.vip.addresses;
    } else if (!report.is_restored) {
      vips.insert({key.name, report.vip});
    }
  }
  return vips;
}

void ProcessReports::NoteStandby(const std::string& lock, Clock::time_point now) {
  const MutexLock guard(mutex_);
  if (std::ranges::count(vips_with_standby_, lock) > 0) return;
  if (vips_with_standby_.size() >= kFilesMax) vips_with_standby_.erase(vips_with_standby_.begin());
  vips_with_standby_.push_back(lock);
  Save(now);
}

bool ProcessReports::HasHadStandby(const std::string& lock) {
  const MutexLock guard(mutex_);
  return std::ranges::count(vips_with_standby_, lock) > 0;
}

void ProcessReports::AddNotes(Clock::time_point now, std::vector<HealthNote>* notes) {
  const MutexLock lock(mutex_);
  for (const auto& [key, report] : reports_) {
    const bool is_overdue = report.expiry <= now;
    if (key.is_vip || (!is_overdue && report.problem.empty())) continue;
    const auto& finding = is_overdue ? findings::kRenderOverdue : findings::kRenderOutdated;
    const std::string cause = is_overdue ? report.OverdueCause() : report.problem;
    const std::string owner = key.user ? " (" + DescribeAppUser(key.user) + ")" : "";
    notes->push_back(finding.HarmlessIf(key.user.has_value())
                         .Note(Escape(key.name), Escape(cause), Escape(owner)));
  }
  Save(now);
}

absl::Status ProcessReports::CheckRoom(AppUser user) const {
  size_t of_user = 0;
  size_t of_level = 0;
  for (const auto& [key, report] : reports_) {
    if (key.user == user) ++of_user;
    if (key.user.has_value() == user.has_value()) ++of_level;
  }
  if (of_level < kFilesMax && (!user || of_user < kFilesPerUserMax)) return absl::OkStatus();
  return AdvisedError(
      absl::StatusCode::kResourceExhausted, codes::kApiTooLarge,
      absl::StrCat("the node monitors at most ", kFilesMax, " processes per socket and ",
                   kFilesPerUserMax,
                   " per application user; stop another `sotto render` or `sotto vip`"));
}

void ProcessReports::Save(Clock::time_point now) {
  renders::Files stored;
  for (const auto& [key, report] : reports_) {
    renders::File& file = key.is_vip ? *stored.add_vips() : *stored.add_files();
    file.set_path(key.name);
    if (const AppUser user = key.user) file.set_user(*user);
    file.set_is_overdue(report.expiry <= now);
  }
  for (const std::string& lock : vips_with_standby_) stored.add_vips_with_standby(lock);
  std::string bytes = stored.SerializeAsString();
  if (bytes != saved_) file_.MarkChanged();
  saved_ = std::move(bytes);
  file_.FlushSoon();
}

absl::Status ProcessReports::WriteFile() {
  std::string body;
  {
    const MutexLock lock(mutex_);
    body = absl::Base64Escape(saved_) + "\n";
  }
  return directory_.Write(StateFile::kRenders, body);
}

}  // namespace sotto
