// sotto store take-over: replaces the rows under this cluster's name with a new key.
#include <boost/json/object.hpp>
#include <memory>
#include <string>
#include <utility>

#include "cmd/sotto/commands/keys/keys.h"
#include "cmd/sotto/commands/keys/store_target.h"
#include "cmd/sotto/commands/local_files.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/render.h"
#include "gossip/agent/keys/database/cluster_identity.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "sotto/error_codes.h"
#include "store/files/file_rules.h"
#include "store/open_store.h"
#include "store/tables/left_key.h"
#include "store/tables/note_rows.h"
#include "store/tables/owner_rows.h"

namespace sotto::cli {
namespace {

namespace json = boost::json;

struct TakeOverFlags {
  StoreFlags store = {.accepts_other_cluster = true};
  bool is_compromised = false;
};

std::string TakeOverEffect(const StoreTarget& target, bool is_compromised) {
  if (is_compromised) {
    return "This deletes the keys, members and locks of " + target.cluster + " in " + target.shown +
           ", and stores a new key. The key history stays.";
  }
  return "This deletes the keys, members and history of any other cluster named " + target.cluster +
         " in " + target.shown + ". That cluster must not use this database.";
}

// For a cluster that now has its own row: what the shared row still holds. Empty if it is missing.
absl::StatusOr<std::string> SharedRowText(SqlTransaction& transaction, const StoreTarget& target) {
  SOTTO_ASSIGN_OR_RETURN(std::string value, ReadSharedRow(transaction));
  if (value.empty()) return std::string();
  WipeText(&value);
  SOTTO_ASSIGN_OR_RETURN(const LeftKeySearch left,
                         FindLeftKey(transaction, target.cluster, KeyRows(), target.policy));
  const std::string text = "The row " + std::string(kClusterKeyRow) +
                           " keeps its key, because another program or cluster may read it. ";
  if (!left.found) return text + "If that key was stolen, " + ReplaceRowAdvice() + ".";
  return text + "That key is stolen. To replace it, " + ReplaceRowAdvice() +
         ". If another cluster uses the row, run `sotto keys rotate --now` there instead.";
}

// The check for the old CA needs both the identity and a member row to be complete.
absl::StatusOr<bool> HasRecordOfMembers(SqlTransaction& transaction, const std::string& cluster) {
  SOTTO_ASSIGN_OR_RETURN(const std::string note, ReadNoteRow(transaction, cluster, kIdentityNote));
  SOTTO_ASSIGN_OR_RETURN(const std::string member, FindOtherMember(transaction, cluster, ""));
  return !note.empty() && !member.empty();
}

absl::StatusOr<int> RunTakeOver(Context& context, const TakeOverFlags& flags) {
  SOTTO_ASSIGN_OR_RETURN(const auto config, LoadSettings(context));
  SOTTO_ASSIGN_OR_RETURN(auto target,
                         UnlimitedStoreTargetOf(context, flags.store, "change the cluster key"));
  target.options.create = false;
  SOTTO_ASSIGN_OR_RETURN(const auto database, OpenDatabase(target.url, target.options));
  IdentityEvidence evidence = ReadIdentityEvidence(config);
  evidence.has_peers = true;  // the strictest verdict that a node of this host can reach
  ClusterIdentity identity(config, std::move(evidence));
  const absl::Status verdict = database->Transact(
      SqlMode::kRead, [&](SqlTransaction& transaction) { return identity.Check(transaction); });
  const bool is_foreign = ErrorCode(verdict) == codes::kStoreOtherCluster;
  if (!is_foreign && !verdict.ok()) return verdict;
  const bool changes = is_foreign || flags.is_compromised;
  json::object data{{"cluster", target.cluster}, {"store", target.shown}, {"changed", changes}};
  std::string text = target.shown + " already belongs to this cluster. Nothing was changed.";
  std::string row, left;
  const auto has_record = [&](SqlTransaction& transaction) {
    return HasRecordOfMembers(transaction, target.cluster);
  };
  const bool is_ca_unchecked =
      flags.is_compromised &&
      !TransactForValue(*database, SqlMode::kRead, has_record).value_or(false);
  if (changes) {
    const std::string effect = TakeOverEffect(target, flags.is_compromised);
    if (!context.Confirm(effect + " Continue?"))
      return context.Fail(context.NotConfirmed().Add("why", effect));
    SOTTO_ASSIGN_OR_RETURN(
        row, flags.is_compromised
                 ? identity.TakeOverCompromised(*database, target.policy, LocalActor())
                 : identity.TakeOver(*database, target.policy, LocalActor()));
    text = target.shown + " now belongs to this cluster.";
  }
  if (!row.empty()) {
    text += " The row " + row + " has a new key.";
    data["row"] = row;
  }
  if (row == kClusterKeyRow && flags.is_compromised)
    text += " Restart any other program that reads it.";
  if (!row.empty() && row != kClusterKeyRow) {
    const auto read = [&](SqlTransaction& transaction) {
      return SharedRowText(transaction, target);
    };
    // The take-over has succeeded, so a failed read does not fail the command.
    left = TransactForValue(*database, SqlMode::kRead, read)
               .value_or("The row " + std::string(kClusterKeyRow) + " was not changed.");
  }
  if (!left.empty()) data["left_row"] = std::string(kClusterKeyRow);
  const int exit = PrintDone(context, LocalEnvelope("sotto.store_take_over/1", data), text);
  if (!left.empty()) context.Note(left);
  if (is_ca_unchecked) {
    context.Note(
        "Warning: sotto could not check that the CA is new, because the database had no complete "
        "record of the members. If sync.tls.ca still has a stolen CA, replace it and run this "
        "command again.");
  }
  return exit;
}

}  // namespace

void AddStoreTakeOver(Verb& store) {
  const auto flags = std::make_shared<TakeOverFlags>();
  store.Sub("take-over", "Replace another cluster's rows in this host's database")
      .Details(
          "Run this on one host after you load another cluster's dump, for example into a staging "
          "database. It deletes that cluster's rows and stores a new key. The nodes can be running "
          "or stopped. With --compromised, the rows are this cluster's own. Stop all nodes and "
          "replace the CA first.")
      .Switch("--compromised", &flags->is_compromised,
              "Use after a compromise: replace the key in the row that this cluster used, and keep "
              "the key history")
      .Text("--kek", &flags->store.kek, "SOURCE",
            "Source of the key-encryption key that encrypts the new key (default: encryption.kek "
            "in the configuration)")
      .Example("sotto store take-over", "Use a copy of another cluster's database")
      .Example("sotto store take-over --compromised", "Replace a stolen key after a CA change")
      .RunWith(RunTakeOver, flags);
}

}  // namespace sotto::cli
