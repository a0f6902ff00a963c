#include "cmd/sottod/services/render_reports.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "gossip/base/error_codes.h"
#include "gossip/base/escape.h"

namespace sotto {

void RenderReports::Set(const api::RenderReport& report, Clock::time_point now) {
  const std::lock_guard lock(mutex_);
  reports_.erase(report.file);
  if (!report.ttl_s) return;
  if (reports_.size() == kFilesMax) {
    reports_.erase(std::ranges::min_element(reports_, {},
                                            [](const auto& entry) { return entry.second.expiry; }));
  }
  const std::chrono::duration<double> ttl(*report.ttl_s);
  reports_[report.file] = {report.problem, now + std::chrono::ceil<Clock::duration>(ttl)};
}

void RenderReports::AddNotes(Clock::time_point now, std::vector<HealthNote>* notes) const {
  const std::lock_guard lock(mutex_);
  for (const auto& [file, report] : reports_) {
    const bool is_silent = report.expiry <= now;
    if (!is_silent && report.problem.empty()) continue;
    const std::string state = is_silent ? "is not updated: its `sotto render` was killed or hangs"
                                        : "is out of date: " + report.problem;
    notes->push_back({codes::kRenderHeld, NoteLevel::kYellow,
                      Escape(absl::StrCat("the file ", file, " ", state))});
  }
}

}  // namespace sotto
