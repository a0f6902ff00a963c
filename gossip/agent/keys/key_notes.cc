#include "gossip/agent/keys/key_notes.h"

#include <algorithm>
#include <string>
#include <string_view>
#include <utility>

#include "gossip/agent/findings/database.h"
#include "gossip/agent/findings/keys.h"
#include "sotto/coded_error.h"

namespace sotto {

std::vector<HealthNote> KeyNotes(const KeySettings& settings, const LocalKeyring& keyring,
                                 const KeyReport& report, const NodeView& view,
                                 std::vector<Unmet>* unmet) {
  std::vector<HealthNote> notes;
  if (report.from_cache && ErrorCode(report.status) != codes::kStoreExposed) {
    notes.push_back(findings::kKeyFromCache.Note());
  } else if (report.kek.empty() && keyring.policy().keks != nullptr) {
    notes.push_back(findings::kKeyPlain.Note());
  }
  *unmet = report.unmet;
  const bool has_said = std::ranges::count(*unmet, codes::kStateUnwritable, &Unmet::code) > 0;
  if (!view.record_status.ok() && !has_said) {
    unmet->push_back(StateNotWritten(settings.node, view.record_status));
  }
  for (const Unmet& one : *unmet) {
    notes.push_back(
        findings::kKeyWorkUnfinished.WithCode(one.code).NoteAbout(one.members, one.message));
    notes.back().error = one.error;
  }
  const bool is_blocked_by_unmet =
      std::ranges::count(*unmet, ErrorCode(report.blocked), &Unmet::code) > 0;
  if (!report.blocked.ok() && !is_blocked_by_unmet) {
    notes.push_back(findings::kKeyWorkUnfinished.WithCode(ErrorCode(report.blocked))
                        .HarmlessIf(report.by_design)
                        .Note(report.blocked.message()));
  }
  if (!report.remark.ok()) {
    notes.push_back(findings::kKeyWorkUnfinished.WithCode(ErrorCode(report.remark))
                        .Note(report.remark.message()));
  }
  const std::string row_error = report.status.ok() ? ErrorCode(report.own_row) : "";
  if (row_error == codes::kDbFull || row_error == codes::kDbReadOnly) {
    // A read-only database can be the operator's choice.
    notes.push_back(findings::kDatabaseUnwritable.WithCode(row_error)
                        .HarmlessIf(row_error == codes::kDbReadOnly)
                        .Note(report.own_row.message()));
  }
  notes.insert(notes.end(), report.row_notes.begin(), report.row_notes.end());
  return notes;
}

}  // namespace sotto
