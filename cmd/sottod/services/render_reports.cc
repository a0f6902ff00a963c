#include "cmd/sottod/services/render_reports.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "gossip/base/error_codes.h"
#include "gossip/base/escape.h"

namespace sotto {

void RenderReports::Set(const api::RenderReport& report, Clock::time_point now, AppUser user) {
  const auto may_drop = [user](const auto& entry) { return !user || entry.first.second == user; };
  const std::lock_guard lock(mutex_);
  std::erase_if(reports_, [&](const auto& entry) {
    return entry.first.first == report.file && may_drop(entry);
  });
  if (!report.ttl_s) return;
  if (reports_.size() == kFilesMax) {
    const auto first = std::ranges::min_element(reports_, {}, [&](const auto& entry) {
      return std::pair(!may_drop(entry), entry.second.expiry);
    });
    if (!may_drop(*first)) return;
    reports_.erase(first);
  }
  const std::chrono::duration<double> ttl(*report.ttl_s);
  reports_[{report.file, user}] = {report.problem, now + std::chrono::ceil<Clock::duration>(ttl)};
}

void RenderReports::AddNotes(Clock::time_point now, std::vector<HealthNote>* notes) const {
  const std::lock_guard lock(mutex_);
  for (const auto& [key, report] : reports_) {
    const bool is_silent = report.expiry <= now;
    if (!is_silent && report.problem.empty()) continue;
    const std::string state = is_silent ? "is not updated: its `sotto render` was killed or hangs"
                                        : "is out of date: " + report.problem;
    notes->push_back({codes::kRenderHeld, NoteLevel::kYellow,
                      Escape(absl::StrCat("the file ", key.first, " ", state))});
  }
}

}  // namespace sotto
