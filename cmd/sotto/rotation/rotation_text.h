// A rotation in words: who waits for what, how a step went, and what to do where it did not go on.
#ifndef SOTTO_CMD_SOTTO_ROTATION_ROTATION_TEXT_H_
#define SOTTO_CMD_SOTTO_ROTATION_ROTATION_TEXT_H_

#include <boost/json/object.hpp>
#include <string>
#include <string_view>
#include <vector>

#include "cmd/sotto/context.h"
#include "cmd/sotto/rotation/rotation.h"

namespace sotto::cli {

// "2/4".
std::string NumberText(Step step);
// "spread".
std::string_view NameOf(Step step);
// " 2/4 spread    ", with the same width for each step.
std::string HeadOf(Step step);
// "9f3c-21aa (generation 12)".
std::string KeyText(const KeyName& key);
// "2026-11-22T14:03:00.000Z" as "2026-11-22 14:03"; what is no time, as it is.
std::string MinuteText(const std::string& utc);

// What is known of a member that is not through: "alive but reports KEK_MISSING".
std::string StandText(const KeyHolder& member, Step step);
// "waiting for gw-3, which is alive but reports KEK_MISSING".
std::string WaitingText(const KeyHolder& member, Step step);
// "4 of 6 known members have the new key".
std::string ReachedText(const RotationProgress& progress);

// "Rotating the key of edge-prod from 9f3c-21aa to 41d0-77be."
std::string BeginText(const RotationRecord& record);
// "5 of 5 live members have the new key, 1 down".
std::string StepText(Step step, const RotationRecord& record);
// Follows an old key's retention time if there are DownHostsKeeping it.
inline constexpr char kKeptForDownHosts[] =
    ". After that, the key stays until each host that is down returns, is forgotten (`sotto "
    "forget`) or expires";

// Whether the member left on purpose and shares the database. Its text says "left", not "down".
bool HasLeftSharedStore(const KeyHolder& member);
// ", 1 down, 2 have left"; empty if `nodes` has only live members.
std::string AbsentCountsText(const std::vector<const NodeProgress*>& nodes);
// "gw-6 is down. It gets the new key when …"; empty if no host that lacks the key is down.
// `is_status`: true for `keys status`, which describes the active key.
std::string DownHostsText(const RotationRecord& record, bool is_status = false);
// The suffix for "new key stored"; empty without `ids`.
std::string RemovedEarlyText(const std::vector<std::string>& ids);
// "Done in 12s. gw-6 is down. …"
std::string DoneText(const RotationRecord& record);
// The data of sotto.key_rotation/1.
boost::json::object RotationJson(const RotationRecord& record);

// Why it ended before it was done; not for kDone.
Complaint RotationComplaint(const RotationRecord& record, const RotationOrder& order);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_ROTATION_ROTATION_TEXT_H_
