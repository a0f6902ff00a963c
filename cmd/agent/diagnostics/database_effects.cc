#include "cmd/agent/diagnostics/database_effects.h"

#include <algorithm>

#include "cmd/agent/findings/setup_advice.h"
#include "gossip/base/error_codes.h"

namespace sotto {
namespace {

// What has stopped, or null if the note does not depend on the database.
const char* StoppedByDatabase(const AgentStatus& status, const std::string& code) {
  if (code == codes::kDiscoveryFailed) return "peer discovery is paused";
  if (code == codes::kLockNoMajority && (status.setup & NodeSetup::kDatabaseLocks) != 0)
    return "this node cannot acquire or renew a lock";
  // An SQLite file fails because of the state directory, and not the other way round.
  if (code == codes::kStateUnwritable && (status.setup & NodeSetup::kServerStore) != 0 &&
      !WrappedErrorOf(status, code).empty())
    return "this node cannot store security state";
  return nullptr;
}

}  // namespace

std::string WrappedErrorOf(const AgentStatus& status, const std::string& code) {
  if (const auto found = status.wrapped_errors.find(code); found != status.wrapped_errors.end())
    return found->second;
  const auto unmet = std::ranges::find(status.unmet, code, &Unmet::code);
  return unmet == status.unmet.end() ? "" : unmet->error;
}

bool DependsOnDatabase(const AgentStatus& status, const std::string& code) {
  return StoppedByDatabase(status, code) != nullptr;
}

std::vector<HealthNote> AttributeToDatabase(const AgentStatus& status,
                                            std::vector<HealthNote> notes) {
  // Each table needs its own grant, so those errors differ.
  const auto failure = std::ranges::find_if(notes, [](const HealthNote& note) {
    return note.code.starts_with("DB_") && note.code != codes::kDbPermission;
  });
  if (failure == notes.end()) return notes;
  for (HealthNote& note : notes) {
    const char* stopped = StoppedByDatabase(status, note.code);
    if (stopped == nullptr) continue;
    note.text = std::string(stopped) + " until the database recovers";
    failure->level = std::max(failure->level, note.level);
  }
  return notes;
}

}  // namespace sotto
