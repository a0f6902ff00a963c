// sotto store take-over: replaces the rows under this cluster's name with a new key.
#include <boost/json/object.hpp>
#include <memory>
#include <string>
#include <utility>

#include "cmd/agent/keys/database/cluster_identity.h"
#include "cmd/sotto/commands/keys/keys.h"
#include "cmd/sotto/commands/keys/store_target.h"
#include "cmd/sotto/commands/local_files.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/render.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/error_codes.h"
#include "gossip/base/status_macros.h"
#include "store/open_store.h"

namespace sotto::cli {
namespace {

namespace json = boost::json;

absl::StatusOr<int> RunTakeOver(Context& context, const StoreFlags& flags) {
  SOTTO_ASSIGN_OR_RETURN(const auto config, LoadSettings(context));
  SOTTO_ASSIGN_OR_RETURN(auto target,
                         UnlimitedStoreTargetOf(context, flags, "change the cluster key"));
  target.options.create = false;
  SOTTO_ASSIGN_OR_RETURN(const auto database, OpenDatabase(target.url, target.options));
  IdentityEvidence evidence = ReadIdentityEvidence(config);
  evidence.has_peers = true;  // the strictest verdict that a node of this host can reach
  ClusterIdentity identity(config, std::move(evidence));
  const absl::Status verdict = database->Transact(
      SqlMode::kRead, [&](SqlTransaction& transaction) { return identity.Check(transaction); });
  const bool is_foreign = ErrorCode(verdict) == codes::kStoreOtherCluster;
  if (!is_foreign && !verdict.ok()) return verdict;
  std::string text = target.shown + " already belongs to this cluster. Nothing was changed.";
  if (is_foreign) {
    const std::string effect =
        "This deletes the keys, members and history of any other cluster named " + target.cluster +
        " in " + target.shown + ". That cluster must not use this database.";
    if (!context.Confirm(effect + " Continue?"))
      return context.Fail(context.NotConfirmed().Add("why", effect));
    SOTTO_ASSIGN_OR_RETURN(const auto row,
                           identity.TakeOver(*database, target.policy, LocalActor()));
    text = target.shown + " now belongs to this cluster.";
    if (!row.empty()) text += " The row " + row + " has a new key.";
  }
  const json::value envelope = LocalEnvelope(
      "sotto.store_take_over/1",
      {{"cluster", target.cluster}, {"store", target.shown}, {"changed", is_foreign}});
  return PrintDone(context, envelope, text);
}

}  // namespace

void AddStoreTakeOver(Verb& store) {
  const auto target = std::make_shared<StoreFlags>();
  target->accepts_other_cluster = true;
  store.Sub("take-over", "Replace another cluster's rows in this host's database")
      .Details(
          "Run this on one host after you load another cluster's dump, for example into a staging "
          "database. It deletes that cluster's rows and stores a new key. The nodes can be running "
          "or stopped.")
      .Text("--kek", &target->kek, "SOURCE",
            "Source of the key-encryption key that encrypts the new key (default: encryption.kek "
            "in the configuration)")
      .Example("sotto store take-over", "Use a copy of another cluster's database")
      .RunWith(RunTakeOver, target);
}

}  // namespace sotto::cli
