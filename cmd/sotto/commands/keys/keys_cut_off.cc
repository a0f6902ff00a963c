#include "cmd/sotto/commands/keys/keys_cut_off.h"

#include <optional>
#include <utility>

#include "cmd/sotto/commands/local_files.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/rotation/key_calls.h"
#include "gossip/server/api/client/api_client.h"

namespace sotto::cli {
namespace {

constexpr size_t kCutOffNamesMax = 8;

bool Has(const KeyHolder& member, const KeyStatus& status, const std::string& id) {
  if (member.held_id == id || member.sealing_id == id) return true;
  // A member's row in the database has only generation numbers.
  return status.next.id == id && member.held.value_or(0) >= status.next.generation;
}

// Nothing if no sottod on this database answers.
std::optional<KeyStatus> AskDaemonOf(const Context& context, const StoreTarget& target,
                                     bool is_dry_run) {
  const auto is_of_target = [&](const absl::StatusOr<KeyStatus>& status) {
    return status.ok() && status->cluster == target.cluster &&
           WholeStoreUrl(status->store.url) == target.url;
  };
  const auto look = [is_dry_run](absl::StatusOr<ApiClient> client) -> absl::StatusOr<KeyStatus> {
    if (!client.ok()) return client.status();
    ApiKeyCalls calls(*std::move(client));
    return is_dry_run ? calls.DryRun(/*now=*/false, {}) : calls.Look(/*ask=*/true);
  };
  absl::StatusOr<KeyStatus> status = look(context.Client());
  // --target or its environment variable may name a node that uses another database.
  const absl::StatusOr<Config> config = LoadSettings(context);
  if (!is_of_target(status) && config.ok()) status = look(ApiClient(config->admin.socket, 5));
  if (!is_of_target(status)) return std::nullopt;
  return *std::move(status);
}

}  // namespace

bool DaemonWouldRotate(const Context& context, const StoreTarget& target) {
  const std::optional<KeyStatus> status = AskDaemonOf(context, target, /*is_dry_run=*/true);
  return status && status->obstacle.code.empty();
}

std::vector<std::string> CutOffBy(const Context& context, const StoreTarget& target,
                                  const std::string& id) {
  const std::optional<KeyStatus> status = AskDaemonOf(context, target, /*is_dry_run=*/false);
  if (!status || status->active.id == id) return {};
  std::vector<std::string> names;
  for (const KeyHolder& member : status->members) {
    const bool is_self = member.name == status->observer;
    const bool is_lost = member.living && !is_self && !member.in_store;
    if (is_lost && !Has(member, *status, id)) names.push_back(member.name);
  }
  return names;
}

std::string CutOffText(const std::vector<std::string>& names, const std::string& id) {
  const std::string who =
      names.size() > kCutOffNamesMax ? Plural(names.size(), "live member") : JoinWords(names);
  return "this host cannot communicate with " + who + ", which " +
         (names.size() == 1 ? "does" : "do") + " not have key " + id;
}

}  // namespace sotto::cli
