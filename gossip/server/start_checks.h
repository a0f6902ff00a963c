// The checks of a server's start, and their report. sottod and embedded servers share them.
//
// Threads: any. CheckStart and OpenServerLog block on the disk.
#ifndef SOTTO_GOSSIP_SERVER_START_CHECKS_H_
#define SOTTO_GOSSIP_SERVER_START_CHECKS_H_

#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "gossip/server/config/config.h"
#include "gossip/server/log/log.h"
#include "sotto/health_note.h"
#include "sotto/node.h"

namespace sotto {

// The findings of loading, and those about the files and addresses that the settings name. Only
// `check_only` opens the database, because a start opens it anyway.
std::vector<ConfigFinding> CheckStart(const ConfigResult& loaded, bool check_only);

// Each finding with its code, each error with its remedy, and then the counts.
std::string FindingsText(const std::vector<ConfigFinding>& findings);
// OK without errors. Otherwise FindingsText with the code of the first error. The status is
// UNAVAILABLE if a later start can succeed, and FAILED_PRECONDITION if not.
absl::Status StatusOfFindings(const std::vector<ConfigFinding>& findings);
// Whether the status is from StatusOfFindings, so that its message is a complete report.
bool IsStatusOfFindings(const absl::Status& status);

// Completes `options` from the [log] settings, opens the log, and writes `findings` to it.
absl::StatusOr<std::shared_ptr<DaemonLog>> OpenServerLog(const Config& config,
                                                         const std::vector<ConfigFinding>& findings,
                                                         DaemonLog::Options options);

// Reports the advertised addresses that other hosts cannot reach.
std::vector<HealthNote> CheckAdvertised(const Config& config, const NodeView& view);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_START_CHECKS_H_
