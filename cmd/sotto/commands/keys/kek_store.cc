// sotto kek ls, check and rekey: compare the key-encryption keys with the stored values.
#include <algorithm>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <chrono>
#include <memory>
#include <optional>
#include <ostream>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_join.h"
#include "cmd/sotto/commands/keys/kek_holders.h"
#include "cmd/sotto/commands/keys/keys.h"
#include "cmd/sotto/commands/keys/store_target.h"
#include "cmd/sotto/commands/local_files.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/progress.h"
#include "gossip/base/clock.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"
#include "store/open_store.h"
#include "store/tables/kek_rekey.h"

namespace sotto::cli {
namespace {

namespace json = boost::json;

constexpr double kLookSeconds = 10;
constexpr double kRekeySeconds = 60;

struct KekStoreFlags {
  StoreFlags store;
  std::string backup, rollback;
  std::vector<std::string> skip;
  bool dry_run = false;
  bool accept_plain = false;
};

SqlTime DeadlineIn(double seconds) {
  return std::chrono::steady_clock::now() +
         std::chrono::milliseconds(static_cast<int64_t>(seconds * 1000));
}

struct Looked {
  StoreTarget target;
  KekSurvey survey;
};

absl::StatusOr<Looked> Look(const Context& context, const KekStoreFlags& flags) {
  Looked out;
  SOTTO_ASSIGN_OR_RETURN(out.target, StoreTargetOf(context, flags.store));
  // Whatever the configuration allows: a look makes nothing.
  out.target.options.create = false;
  SOTTO_ASSIGN_OR_RETURN(const auto database, OpenDatabase(out.target.url, out.target.options));
  SOTTO_ASSIGN_OR_RETURN(out.survey, SurveyStore(*database, out.target.cluster, out.target.policy,
                                                 DeadlineIn(context.TimeoutOr(kLookSeconds))));
  return out;
}

json::array RowsOf(const KekSurvey& survey) {
  json::array rows;
  for (const KekUsage& usage : survey.keks) {
    json::array generations(usage.generations.begin(), usage.generations.end());
    rows.push_back(
        json::object{{"id", usage.id ? json::value(ToString(*usage.id)) : json::value(nullptr)},
                     {"state", std::string(ToString(usage.state))},
                     {"generations", std::move(generations)},
                     {"systems", usage.systems}});
  }
  return rows;
}

bool IsMissing(const KekSurvey& survey) {
  return std::ranges::count(survey.keks, KekState::kMissing, &KekUsage::state) > 0;
}

std::string GenerationsOf(const KekUsage& usage) { return absl::StrJoin(usage.generations, " "); }

std::string KekNameOf(const KekUsage& usage) { return usage.id ? ToString(*usage.id) : "(plain)"; }

std::string ColorOf(const KekUsage& usage) {
  if (usage.state == KekState::kMissing) return "red";
  if (usage.state == KekState::kActive) return "green";
  return usage.state == KekState::kRekeyPending || usage.state == KekState::kLegacy ? "yellow" : "";
}

ListView KekView(const std::vector<KekUsage>& rows) {
  const auto state = [](const KekUsage& usage) { return std::string(ToString(usage.state)); };
  const auto systems = [](const KekUsage& usage) {
    return std::string(usage.systems ? "yes" : "no");
  };
  ListView view;
  view.fields = {{"KEK", Cells(rows, KekNameOf)},
                 {.name = "STATE", .text = Cells(rows, state), .color = Cells(rows, ColorOf)},
                 {"GENERATIONS", Cells(rows, GenerationsOf)},
                 {"SYSTEMS", Cells(rows, systems)}};
  view.empty = "No key-encryption key is configured, and the database contains no cluster key.";
  return view;
}

// `is_lacked`: by living members, which cannot open what is wrapped anew.
void SayWhatToDo(Context& context, const KekSurvey& survey, bool is_lacked = false) {
  for (const KekUsage& usage : survey.keks) {
    const std::string id = usage.id ? ToString(*usage.id) : "";
    if (usage.state == KekState::kMissing) {
      context.Note("MISSING KEY: restore the key-encryption key " + id +
                   ". Without it, the values it encrypted cannot be recovered.");
    } else if (usage.state == KekState::kRekeyPending) {
      context.Note("Some values are still encrypted with the retired KEK " + id +
                   (is_lacked ? ". Load the active KEK on every member, then run: "
                              : ". To re-encrypt them, run: ") +
                   "sotto kek rekey");
    } else if (usage.state == KekState::kSafeToRemove) {
      context.Note("No value of this cluster in this database uses KEK " + id +
                   " any more. Other clusters, backups and nodes that are down may still need it.");
    }
  }
}

absl::StatusOr<int> RunList(Context& context, const KekStoreFlags& flags) {
  SOTTO_ASSIGN_OR_RETURN(const auto looked, Look(context, flags));
  const json::value envelope = LocalEnvelope("sotto.keks/1", RowsOf(looked.survey));
  const int exit = PrintList(context, envelope, KekView(looked.survey.keks));
  SayWhatToDo(context, looked.survey);
  return exit == kExitOk && IsMissing(looked.survey) ? kExitFailed : exit;
}

// What living members have loaded, added to the rows of the survey.
void AddHolders(const KekSurvey& survey, const KekHolders& holders, json::array* rows) {
  const auto names = [](const std::vector<std::string>& list) {
    return json::array(list.begin(), list.end());
  };
  for (size_t i = 0; i < rows->size(); ++i) {
    if (!survey.keks[i].id) continue;
    json::object& row = (*rows)[i].as_object();
    row["loaded_by"] = names(holders.Having(*survey.keks[i].id));
    row["not_loaded_by"] = names(holders.Lacking(*survey.keks[i].id));
  }
}

// Living members that cannot open what this KEK wraps, or is about to.
bool IsNeeded(const KekUsage& usage) {
  return usage.state == KekState::kActive || usage.state == KekState::kRekeyPending;
}

bool IsLackedByMembers(const KekSurvey& survey, const KekHolders& holders) {
  return std::any_of(survey.keks.begin(), survey.keks.end(), [&](const KekUsage& usage) {
    return usage.id && IsNeeded(usage) && !holders.Lacking(*usage.id).empty();
  });
}

void PrintCheck(std::ostream& out, const KekSurvey& survey,
                const std::optional<KekHolders>& holders) {
  for (const KekUsage& row : survey.keks) {
    const std::string generations = GenerationsOf(row);
    out << KekNameOf(row) << "  " << ToString(row.state)
        << "  generations: " << (generations.empty() ? "none" : generations)
        << (row.systems ? ", and the row in the Systems table" : "");
    if (holders && row.id) {
      out << "  loaded by " << holders->Having(*row.id).size() << " of "
          << Plural(holders->living(), "live member");
    }
    out << '\n';
  }
  for (const KekTrouble& trouble : survey.troubles) {
    out << "cannot decrypt " << trouble.where << ": " << Escape(Describe(trouble.status)) << '\n';
  }
  if (!holders) {
    out << "Cannot check which KEKs the members have loaded: no node of this cluster is reachable "
           "on this host.\n";
    return;
  }
  for (const KekUsage& usage : survey.keks) {
    if (!usage.id || !IsNeeded(usage)) continue;
    for (const std::string& name : holders->Lacking(*usage.id)) {
      out << Escape(name) << " has not loaded KEK " << ToString(*usage.id) << '\n';
    }
  }
  for (const std::string& name : holders->Silent()) {
    out << Escape(name) << " did not report which KEKs it has loaded\n";
  }
}

absl::StatusOr<int> RunCheck(Context& context, const KekStoreFlags& flags) {
  SOTTO_ASSIGN_OR_RETURN(const auto looked, Look(context, flags));
  const auto holders = KekHolders::Ask(context, looked.target.cluster);
  json::array troubles;
  for (const KekTrouble& trouble : looked.survey.troubles) {
    troubles.push_back(json::object{{"where", trouble.where},
                                    {"code", ErrorCode(trouble.status)},
                                    {"message", std::string(trouble.status.message())}});
  }
  json::array rows = RowsOf(looked.survey);
  json::value silent;
  bool is_lacked = false;
  if (holders) {
    AddHolders(looked.survey, *holders, &rows);
    const std::vector<std::string> names = holders->Silent();
    silent = json::array(names.begin(), names.end());
    is_lacked = IsLackedByMembers(looked.survey, *holders);
  }
  const bool good = troubles.empty() && !IsMissing(looked.survey) && !is_lacked;
  const json::value envelope =
      LocalEnvelope("sotto.kek_check/1", {{"cluster", looked.target.cluster},
                                          {"store", looked.target.shown},
                                          {"ok", good},
                                          {"keks", rows},
                                          {"troubles", std::move(troubles)},
                                          {"silent", silent}});
  const int exit = PrintOne(context, envelope,
                            [&](std::ostream& out) { PrintCheck(out, looked.survey, holders); });
  SayWhatToDo(context, looked.survey, is_lacked);
  if (exit != kExitOk) return exit;
  if (!good) return kExitFailed;
  return holders && !holders->Silent().empty() ? kExitPartial : kExitOk;
}

// The text for a step of RekeyParams::progress.
std::string RekeyStepText(std::string_view step) {
  if (step == "lock") return "locking the stored keys";
  if (step == "open") return "decrypting the stored keys";
  if (step == "backup") return "writing the backup";
  if (step == "systems") return "updating the row in the Systems table";
  if (step == "commit") return "committing the changes";
  return "updating the key of " + std::string(step);
}

absl::StatusOr<RekeyReport> Change(Context& context, const KekStoreFlags& flags,
                                   const StoreTarget& target) {
  SOTTO_ASSIGN_OR_RETURN(const auto database, OpenDatabase(target.url, target.options));
  const std::string& file = flags.rollback.empty() ? flags.backup : flags.rollback;
  Progress progress(context);
  RekeyParams params;
  params.cluster = target.cluster;
  params.policy = target.policy;
  if (flags.accept_plain) params.policy.accept_plain = true;
  params.actor = LocalActor();
  params.now_ms = UnixMillis();
  params.deadline = DeadlineIn(context.TimeoutOr(kRekeySeconds));
  params.dry_run = flags.dry_run;
  params.backup = file;
  if (!file.empty()) params.also_owner = FolderOwner(FolderOf(file));
  params.allow = [&](const std::vector<KekId>& keks) {
    const auto holders = KekHolders::Ask(context, target.cluster);
    if (holders && !holders->Absent().empty()) {
      context.Note("These members are down: " + JoinWords(holders->Absent()) +
                   ". They need the active key-encryption key before they can start again.");
    }
    if (holders) return holders->Check(keks, flags.skip);
    context.Note("Cannot check that every member has loaded KEK " + ToString(keks.front()) +
                 ": no node of this cluster is reachable on this host.");
    return absl::OkStatus();
  };
  params.progress = [&progress](std::string_view step) {
    progress.Update(RekeyStepText(step), {{"step", std::string(step)}});
  };
  return flags.rollback.empty() ? RekeyStore(*database, params) : RollBackStore(*database, params);
}

std::string SentenceOf(const KekStoreFlags& flags, const StoreTarget& target,
                       const RekeyReport& report) {
  const std::string count = Plural(report.changed, "value");
  const std::string rest = report.as_they_were == 0
                               ? ""
                               : "; " + Plural(report.as_they_were, "value") + " needed no change";
  if (!flags.rollback.empty()) {
    return count + (flags.dry_run ? " would be" : "") + " restored from " + flags.rollback;
  }
  return count + (flags.dry_run ? " would be" : "") + " encrypted with KEK " +
         ToString(target.policy.keks->active()->id()) + rest;
}

absl::StatusOr<int> RunRekey(Context& context, const KekStoreFlags& flags) {
  if (!flags.backup.empty() && !flags.rollback.empty()) {
    return context.FailUsage("--backup and --rollback cannot be used together",
                             "Pass either --backup FILE or --rollback FILE.");
  }
  SOTTO_RETURN_IF_ERROR(CheckMemberWords(flags.skip));
  SOTTO_ASSIGN_OR_RETURN(const auto target, StoreTargetOf(context, flags.store));
  SOTTO_ASSIGN_OR_RETURN(const auto report, Change(context, flags, target));
  json::array skipped;
  for (const auto& [where, why] : report.skipped) {
    skipped.push_back(json::object{{"where", where}, {"why", why}});
  }
  if (!flags.backup.empty() && !report.backed_up && !flags.dry_run && report.changed == 0) {
    context.Note("No value needed a change, so the backup " + flags.backup + " was not written.");
  }
  const json::value file = report.backed_up ? json::value(flags.backup) : json::value(nullptr);
  const json::value envelope =
      LocalEnvelope("sotto.kek_rekey/1", {{"cluster", target.cluster},
                                          {"store", target.shown},
                                          {"kek", ToString(target.policy.keks->active()->id())},
                                          {"dry_run", flags.dry_run},
                                          {"rollback", !flags.rollback.empty()},
                                          {"changed", report.changed},
                                          {"unchanged", report.as_they_were},
                                          {"backup", file},
                                          {"skipped", std::move(skipped)}});
  const int exit = PrintDone(context, envelope, SentenceOf(flags, target, report));
  for (const auto& [where, why] : report.skipped) context.Note("Skipped " + where + ": " + why);
  if (!report.new_row.empty()) {
    context.Note(
        "Another program or cluster uses the table Systems, so the encrypted key goes to the row " +
        report.new_row +
        ". The row ClusterEncryptionKey keeps the same key unencrypted. Run `sotto keys "
        "rotate` afterwards to give the cluster its own key.");
  }
  if (report.backed_up)
    context.Note("The previous values are saved in " + flags.backup + " (mode 0600).");
  return exit == kExitOk && !report.skipped.empty() ? kExitPartial : exit;
}

Verb& AddStoreFlags(Verb& verb, StoreFlags* flags) {
  return AddDatabaseFlags(verb, flags)
      .Text("--kek", &flags->kek, "SOURCE",
            "Source of the key-encryption key, such as file:/etc/sotto/kek (default: "
            "encryption.kek in the configuration)")
      .Text("--kek-active", &flags->kek_active, "NAME",
            "If --kek is a directory of key-encryption keys, the name of the file to encrypt with "
            "(default: encryption.kek_active)");
}

}  // namespace

void AddKekStoreVerbs(Verb& kek) {
  Context& context = kek.context();
  const auto flags = std::make_shared<KekStoreFlags>();
  Verb list =
      kek.Sub("ls", "List key-encryption keys and the cluster keys that each one encrypts")
          .Details(
              "A KEK is active, retired or a MISSING KEY. The state \"legacy\" marks values that "
              "are stored in plaintext. The exit status is 1 if a KEK is missing.");
  AddStoreFlags(list, &flags->store)
      .Example("sotto kek ls", "List the KEKs that this node's database uses")
      .Run([&context, flags] { return RunList(context, *flags); });
  Verb check =
      kek.Sub("check", "Check that every stored key decrypts and that all members have the KEK")
          .Details(
              "The exit status is 1 if a value cannot be decrypted, or if this host or a member "
              "lacks a KEK. It is 3 if a member did not report its KEKs.");
  AddStoreFlags(check, &flags->store)
      .Example("sotto kek check", "Check the database and all live members")
      .Run([&context, flags] { return RunCheck(context, *flags); });
  Verb rekey = kek.Sub("rekey", "Re-encrypt all stored cluster keys with the active KEK")
                   .Details("It is safe to run this command again at any time.");
  AddStoreFlags(rekey, &flags->store)
      .Switch("--dry-run", &flags->dry_run,
              "Check that every stored key decrypts, but change nothing")
      .Switch("--accept-plain", &flags->accept_plain,
              "Also encrypt cluster keys that are stored in plaintext")
      .Text("--backup", &flags->backup, "FILE", "First save the stored cluster keys to a new FILE")
      .List("--skip", &flags->skip, "MEMBER",
            "Continue even if MEMBER lacks the new key-encryption key; can be repeated")
      .Text("--rollback", &flags->rollback, "FILE",
            "Restore the stored cluster keys from a file that --backup wrote")
      .Example("sotto kek rekey --backup kek-2026.backup",
               "Back up the current values, then re-encrypt them")
      .RunWith(RunRekey, flags);
}

}  // namespace sotto::cli
