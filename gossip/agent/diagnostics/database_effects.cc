#include "gossip/agent/diagnostics/database_effects.h"

#include <algorithm>

#include "gossip/agent/findings/setup_advice.h"
#include "sotto/error_codes.h"

namespace sotto {
namespace {

// What has stopped, or null if the note does not depend on the database.
const char* StoppedByDatabase(const AgentStatus& status, const HealthNote& note) {
  if (!IsDatabaseFailure(note.error)) return nullptr;
  if (note.code == codes::kDiscoveryFailed) return "peer discovery is paused";
  if (note.code == codes::kLockNoMajority) return "this node cannot acquire or renew a lock";
  // An SQLite file fails because of the state directory, and not the other way round.
  if (note.code == codes::kStateUnwritable && (status.setup & NodeSetup::kServerStore) != 0)
    return "this node cannot store security state";
  return nullptr;
}

}  // namespace

bool IsDatabaseFailure(const std::string& code) {
  return code.starts_with("DB_") && code != codes::kDbPermission;
}

bool DependsOnDatabase(const AgentStatus& status, const HealthNote& note) {
  return StoppedByDatabase(status, note) != nullptr;
}

std::vector<HealthNote> AttributeToDatabase(const AgentStatus& status,
                                            std::vector<HealthNote> notes) {
  const auto failure = std::ranges::find_if(notes, IsDatabaseFailure, &HealthNote::code);
  if (failure == notes.end()) return notes;
  for (HealthNote& note : notes) {
    const char* stopped = StoppedByDatabase(status, note);
    if (stopped == nullptr) continue;
    note.text = std::string(stopped) + " until the database recovers";
    failure->level = std::max(failure->level, note.level);
  }
  return notes;
}

}  // namespace sotto
