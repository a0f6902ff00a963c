// Logs each finding as it starts and ends on each host, and tells the members about this node's
// own problems.
//
// Threads: one at a time. Errors: a failed announcement is repeated at the next update.
#ifndef SOTTO_GOSSIP_AGENT_DIAGNOSTICS_FINDING_REPORTER_H_
#define SOTTO_GOSSIP_AGENT_DIAGNOSTICS_FINDING_REPORTER_H_

#include <functional>
#include <map>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "sotto/health_note.h"
#include "sotto/log.h"
#include "sotto/time.h"

namespace sotto {

class FindingReporter {
 public:
  // Takes the codes, and returns whether the node has accepted them.
  using Announce = std::function<bool(const std::vector<std::string>&)>;

  FindingReporter(std::string node, LogSink log, Announce announce)
      : node_(std::move(node)), log_(std::move(log)), announce_(std::move(announce)) {}

  // `findings` is the result of ListFindings.
  void Update(Instant now, const std::vector<HealthFinding>& findings);

 private:
  using Key = std::tuple<std::string, std::string, NoteLevel, bool>;  // code, subject, level, local
  struct Active {
    HealthFinding finding;
    Instant since;
  };

  static Key KeyOf(const HealthFinding& one) {
    return {one.code, one.subject, one.level, one.is_local};
  }
  // Splits this node's part of a finding from that of other hosts, and merges equal keys.
  std::vector<HealthFinding> GroupForLog(const std::vector<HealthFinding>& findings) const;
  // Logs the part of `finding` that `others` does not have.
  void LogDifference(const HealthFinding& finding, const std::map<Key, Active>& others,
                     bool has_started) const;
  bool IsShared(const HealthFinding& finding, Instant now) const;

  const std::string node_;
  const LogSink log_;
  const Announce announce_;
  std::map<Key, Active> active_;
  std::vector<std::string> announced_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_DIAGNOSTICS_FINDING_REPORTER_H_
