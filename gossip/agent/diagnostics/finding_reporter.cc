#include "gossip/agent/diagnostics/finding_reporter.h"

#include <algorithm>
#include <iterator>
#include <span>

#include "absl/strings/str_join.h"
#include "gossip/agent/findings/finding_kinds.h"
#include "sotto/error_codes.h"
#include "sotto/statement.h"

namespace sotto {
namespace {

// A finding that only one update sees causes no traffic.
constexpr Duration kShareFindingAfter = Duration::Seconds(4);
// The log shortens a long field, so further names go into further records.
constexpr size_t kMembersPerRecord = 15;

LogRecord FindingRecord(const HealthFinding& finding, std::span<const std::string> members,
                        bool has_started) {
  LogRecord record{LogLevel::kInfo,
                   has_started ? "finding_started" : "finding_ended",
                   {{"code", finding.code}, {"scope", finding.is_local ? "node" : "cluster"}}};
  if (finding.code == codes::kViewsDiffer) record.level = LogLevel::kDebug;  // every join causes it
  if (!finding.subject.empty()) record.fields.emplace_back("subject", finding.subject);
  if (!members.empty()) record.fields.emplace_back("members", absl::StrJoin(members, ","));
  if (!has_started) return record;
  if (finding.is_local && finding.level != NoteLevel::kNote) record.level = LogLevel::kWarn;
  if (!finding.cause.empty()) record.fields.emplace_back("cause", finding.cause);
  if (!finding.error.empty()) record.fields.emplace_back("reason", finding.error);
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

std::vector<HealthFinding> FindingReporter::GroupForLog(
    const std::vector<HealthFinding>& findings) const {
  std::vector<HealthFinding> groups;
  std::map<Key, size_t> positions;
  const auto add = [&](HealthFinding one) {
    const auto [position, is_new] = positions.emplace(KeyOf(one), groups.size());
    if (is_new) return groups.push_back(std::move(one));
    std::vector<std::string>& members = groups[position->second].members;
    std::ranges::set_union(std::exchange(members, {}), one.members, std::back_inserter(members));
  };
  for (HealthFinding finding : findings) {
    // The other hosts keep their key when this node enters or leaves their finding.
    if (finding.is_local && finding.members.size() > 1 && std::erase(finding.members, node_) > 0) {
      HealthFinding own = finding;
      own.members = {node_};
      add(std::move(own));
      finding.is_local = false;
      finding.level = FindingKindOf(finding.code).level;
    }
    add(std::move(finding));
  }
  return groups;
}

void FindingReporter::LogDifference(const HealthFinding& finding,
                                    const std::map<Key, Active>& others, bool has_started) const {
  std::vector<std::string> members;
  if (const auto other = others.find(KeyOf(finding)); other != others.end()) {
    std::ranges::set_difference(finding.members, other->second.finding.members,
                                std::back_inserter(members));
  } else if (finding.members.empty()) {
    log_(FindingRecord(finding, {}, has_started));
  } else {
    members = finding.members;
  }
  for (size_t first = 0; first < members.size(); first += kMembersPerRecord) {
    const size_t count = std::min(kMembersPerRecord, members.size() - first);
    log_(FindingRecord(finding, {&members[first], count}, has_started));
  }
}

void FindingReporter::Update(Instant now, const std::vector<HealthFinding>& findings) {
  const std::vector<HealthFinding> groups = GroupForLog(findings);
  const std::map<Key, Active> previous = std::exchange(active_, {});
  for (const HealthFinding& group : groups) {
    const auto known = previous.find(KeyOf(group));
    active_.emplace(KeyOf(group),
                    Active{group, known == previous.end() ? now : known->second.since});
  }
  for (const auto& [key, active] : previous)
    LogDifference(active.finding, active_, /*has_started=*/false);
  for (const HealthFinding& group : groups) LogDifference(group, previous, /*has_started=*/true);

  std::vector<std::string> shared;
  for (const HealthFinding& finding : findings) {
    if (shared.size() < kFindingCodesMax && IsShared(finding, now) &&
        std::ranges::count(shared, finding.code) == 0) {
      shared.push_back(finding.code);
    }
  }
  if (shared != announced_ && announce_(shared)) announced_ = std::move(shared);
}

}  // namespace sotto
