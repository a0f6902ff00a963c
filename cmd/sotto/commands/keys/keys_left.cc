#include "cmd/sotto/commands/keys/keys_left.h"

#include <set>

#include "cmd/sotto/commands/keys/keys.h"
#include "store/tables/left_key.h"
#include "store/tables/store_copy.h"

namespace sotto::cli {

void WarnOfLeftKey(Context& context, const api::ApiClient& client) {
  const auto status = client.Call(api::kGetKeyStatus);
  const std::string warning = status.ok() ? LeftKeyWarning(status->data) : "";
  if (!warning.empty()) NoteWrapped(context, "Warning: " + warning);
}

std::vector<std::string> OldDatabaseWarnings(const api::ApiClient& client,
                                             const RotationRecord& record) {
  const auto history = client.Call(api::kGetKeyHistory, {.limit = 1'000});
  if (!history.ok()) return {};
  std::set<std::string> sources;
  for (const api::KeyChange& change : history->data) {
    const std::string reason = change.origin ? change.origin->reason : "";
    const bool has_warned = reason == KeyProvenance::kLeak ||
                            (reason == KeyProvenance::kEviction && !record.is_leak_recorded);
    if (has_warned && change.generation < record.to.generation) break;
    if (const auto source = CopySourceOf(change.action, change.detail)) sources.insert(*source);
  }
  sources.erase(record.store);  // the cluster has moved back
  std::vector<std::string> warnings;
  for (const std::string& source : sources) {
    warnings.push_back("The cluster has moved from " + source +
                       ". That database may still hold an older key in the Systems row " +
                       std::string(kClusterKeyRow) + " or " + ClusterKeyRowOf(record.cluster) +
                       ". If a program reads the key there, " + ReplaceRowAdvice() + ".");
  }
  return warnings;
}

}  // namespace sotto::cli
