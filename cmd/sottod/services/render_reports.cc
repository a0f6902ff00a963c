#include "cmd/sottod/services/render_reports.h"

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "cmd/sottod/renders.pb.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/error_codes.h"
#include "gossip/base/error_details.h"
#include "gossip/base/escape.h"
#include "gossip/base/status_macros.h"
#include "store/files/checked_file.h"
#include "store/files/state_directory.h"

namespace sotto {

RenderReports::RenderReports(const std::string& state_dir, Clock::time_point now)
    : file_(state_dir, StateFile::kRenders) {
  const std::string body = StateDirectory(state_dir).Read(StateFile::kRenders).value_or("");
  renders::Files stored;
  if (!absl::Base64Unescape(body, &saved_) || !stored.ParseFromString(saved_)) return;
  for (const renders::File& file : stored.files()) {
    const AppUser user = file.has_user() ? AppUser(file.user()) : std::nullopt;
    reports_[{file.path(), user}] = {.expiry = file.is_overdue() ? now : now + kStartGrace,
                                     .is_restored = true};
  }
}

absl::Status RenderReports::Set(const api::RenderReport& report, Clock::time_point now,
                                AppUser user) {
  const std::lock_guard lock(mutex_);
  if (report.ttl_s && !reports_.contains({report.file, user})) {
    SOTTO_RETURN_IF_ERROR(CheckRoom(user));
  }
  std::erase_if(reports_, [&](const auto& entry) {
    return entry.first.first == report.file && (!user || entry.first.second == user);
  });
  if (report.ttl_s) {
    const std::chrono::duration<double> ttl(*report.ttl_s);
    reports_[{report.file, user}] = {report.problem, now + std::chrono::ceil<Clock::duration>(ttl)};
  }
  Save(now);
  return absl::OkStatus();
}

void RenderReports::AddNotes(Clock::time_point now, std::vector<HealthNote>* notes) {
  const std::lock_guard lock(mutex_);
  for (const auto& [key, report] : reports_) {
    const bool is_overdue = report.expiry <= now;
    if (!is_overdue && report.problem.empty()) continue;
    // A process that exits while sottod is down cannot say so.
    const std::string cause =
        report.is_restored ? "has not reported since sottod started" : "was killed or hangs";
    const std::string state = is_overdue ? "is not updated: its `sotto render` " + cause
                                         : "is out of date: " + report.problem;
    notes->push_back({codes::kRenderHeld, NoteLevel::kYellow,
                      Escape(absl::StrCat("the file ", key.first, " ", state))});
  }
  Save(now);
}

absl::Status RenderReports::CheckRoom(AppUser user) const {
  size_t of_user = 0;
  size_t of_level = 0;
  for (const auto& [key, report] : reports_) {
    if (key.second == user) ++of_user;
    if (key.second.has_value() == user.has_value()) ++of_level;
  }
  if (of_level < kFilesMax && (!user || of_user < kFilesPerUserMax)) return absl::OkStatus();
  return AdvisedError(
      absl::StatusCode::kResourceExhausted, codes::kApiTooLarge,
      absl::StrCat("sottod monitors at most ", kFilesMax, " rendered files per socket and ",
                   kFilesPerUserMax, " per application user; stop another `sotto render`"));
}

void RenderReports::Save(Clock::time_point now) {
  renders::Files stored;
  for (const auto& [key, report] : reports_) {
    renders::File& file = *stored.add_files();
    file.set_path(key.first);
    if (const AppUser user = key.second) file.set_user(*user);
    file.set_is_overdue(report.expiry <= now);
  }
  std::string bytes = stored.SerializeAsString();
  if (bytes == saved_) return file_.Retry();
  saved_ = std::move(bytes);
  file_.Write(WithChecksum(InfoOf(StateFile::kRenders).header, absl::Base64Escape(saved_) + "\n"));
}

}  // namespace sotto
