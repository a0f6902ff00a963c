#include "cmd/agent/diagnostics/finding_reporter.h"

#include <algorithm>
#include <set>

#include "cmd/agent/findings/finding_kinds.h"
#include "gossip/base/error_codes.h"
#include "gossip/protocol/statement.h"

namespace sotto {
namespace {

// A finding that only one update sees causes no traffic.
constexpr Duration kShareFindingAfter = Duration::Seconds(4);

LogRecord FindingRecord(const HealthFinding& finding, bool has_started) {
  LogRecord record{LogLevel::kInfo,
                   has_started ? "finding_started" : "finding_ended",
                   {{"code", finding.code}, {"scope", finding.is_local ? "node" : "cluster"}}};
  if (finding.code == codes::kViewsDiffer) record.level = LogLevel::kDebug;  // every join causes it
  if (!finding.subject.empty()) record.fields.emplace_back("subject", finding.subject);
  if (!has_started) return record;
  if (finding.is_local && finding.level != NoteLevel::kNote) record.level = LogLevel::kWarn;
  if (!finding.cause.empty()) record.fields.emplace_back("cause", finding.cause);
  record.fields.emplace_back("message", finding.text);
  return record;
}

}  // namespace

bool FindingReporter::IsShared(const HealthFinding& finding, Instant now) const {
  const FindingKind& kind = FindingKindOf(finding.code);
  return finding.is_local && kind.scope == FindingKind::kShared && finding.level >= kind.level &&
         finding.cause.empty() && std::ranges::count(finding.members, node_) > 0 &&
         now - active_.at(KeyOf(finding)).since >= kShareFindingAfter;
}

void FindingReporter::Update(Instant now, const std::vector<HealthFinding>& findings) {
  std::set<Key> current;
  for (const HealthFinding& finding : findings) current.insert(KeyOf(finding));
  for (const auto& [key, active] : active_) {
    if (!current.contains(key)) log_(FindingRecord(active.finding, false));
  }
  std::erase_if(active_, [&](const auto& entry) { return !current.contains(entry.first); });
  std::vector<std::string> shared;
  for (const HealthFinding& finding : findings) {
    if (active_.emplace(KeyOf(finding), Active{finding, now}).second)
      log_(FindingRecord(finding, true));
    if (shared.size() < kFindingCodesMax && IsShared(finding, now) &&
        std::ranges::count(shared, finding.code) == 0) {
      shared.push_back(finding.code);
    }
  }
  if (shared != announced_ && announce_(shared)) announced_ = std::move(shared);
}

}  // namespace sotto
