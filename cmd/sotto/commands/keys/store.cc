// sotto store: what a cluster's keys lie in. `store copy` moves them to another database, `store
// schema` says what tables that takes.
#include <boost/json/object.hpp>
#include <chrono>
#include <memory>
#include <ostream>
#include <string>
#include <utility>

#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/commands/keys/keys.h"
#include "cmd/sotto/commands/keys/store_target.h"
#include "cmd/sotto/commands/local_files.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/progress.h"
#include "cmd/sotto/verb.h"
#include "gossip/base/clock.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/config/schema.h"
#include "sotto/coded_error.h"
#include "sotto/error_codes.h"
#include "store/open_store.h"
#include "store/schema_script.h"
#include "store/tables/left_key.h"
#include "store/tables/store_copy.h"

namespace sotto::cli {
namespace {

namespace json = boost::json;

constexpr double kCopySeconds = 60;

struct StoreCommandFlags {
  std::string from, to, password_from, password_to, cluster;
};

absl::StatusOr<std::shared_ptr<Database>> Open(const Context& context, const std::string& url,
                                               const std::string& password_file, bool create,
                                               std::chrono::milliseconds deadline) {
  StoreOptions options;
  options.create = create;
  options.deadline = deadline;
  options.is_deadline_strict = context.TimeoutOr(0) > 0;
  options.ca = ConfiguredStoreCa(context.flags().config, url);
  SetPasswordFile(password_file, &options);
  SetFileOwner(url, &options);
  return OpenDatabase(url, options);
}

const char* WordsOf(int step) {
  switch (step) {
    case 1:
      return "locking and reading the source database";
    case 2:
      return "writing to the target database";
    case 3:
      return "verifying the copy";
    case 4:
      return "marking the source database as moved";
    default:
      return "unlocking the target database";
  }
}

struct Copied {
  std::string from, to;  // for people
  StoreCopyReport report;
  std::string source_row;  // of Systems
};

absl::StatusOr<Copied> Copy(Context& context, const StoreCommandFlags& flags,
                            const std::string& cluster, const std::string& from,
                            const std::string& to) {
  const auto limit =
      std::chrono::milliseconds(static_cast<int64_t>(context.TimeoutOr(kCopySeconds) * 1000));
  SOTTO_ASSIGN_OR_RETURN(const auto source,
                         Open(context, from, flags.password_from, /*create=*/false, limit));
  SOTTO_ASSIGN_OR_RETURN(const auto target,
                         Open(context, to, flags.password_to, /*create=*/true, limit));
  if (flags.cluster.empty())
    SOTTO_RETURN_IF_ERROR(CheckOwnCluster(context, cluster, *source, /*is_named=*/true));
  Progress progress(context);
  StoreCopyParams params;
  params.cluster = cluster;
  if (flags.cluster.empty()) {
    SOTTO_ASSIGN_OR_RETURN(const Config config, LoadSettings(context));
    params.is_sole_reader = config.store.sole_reader;
  }
  params.actor = LocalActor();
  params.now_ms = UnixMillis();
  params.deadline = std::chrono::steady_clock::now() + limit;
  params.progress = [&progress](int step) {
    progress.Update(std::to_string(step) + "/5 " + WordsOf(step), {{"step", step}, {"steps", 5}});
  };
  SOTTO_ASSIGN_OR_RETURN(StoreCopyReport report, CopyStore(*source, *target, params));
  const auto read = [&](SqlTransaction& sql) { return ReadKeysOnly(sql, cluster); };
  const absl::StatusOr<KeyRows> left = TransactForValue(*source, SqlMode::kRead, read);
  std::string source_row = left.ok() ? left->row : report.row;
  return Copied{source->display_url(), target->display_url(), std::move(report),
                std::move(source_row)};
}

absl::StatusOr<int> RunCopy(Context& context, const StoreCommandFlags& flags) {
  if (flags.from.empty() || flags.to.empty()) {
    return context.FailUsage("\"sotto store copy\" needs --from URL and --to URL",
                             "sotto store copy --from sqlite:/var/lib/sotto/sotto.db --to "
                             "postgres://sotto@db.internal/app");
  }
  SOTTO_ASSIGN_OR_RETURN(
      const auto cluster,
      ClusterOf(context, flags.cluster, "sotto needs the name of the cluster to copy"));
  const std::string to = WholeStoreUrl(flags.to);
  SOTTO_ASSIGN_OR_RETURN(const auto copied,
                         Copy(context, flags, cluster, WholeStoreUrl(flags.from), to));
  const StoreCopyReport& report = copied.report;
  const json::value envelope =
      LocalEnvelope("sotto.store_copy/1", {{"cluster", cluster},
                                           {"from", copied.from},
                                           {"to", copied.to},
                                           {"row", report.row},
                                           {"copied", report.copied},
                                           {"keys", report.keys},
                                           {"members", report.members},
                                           {"events", report.events},
                                           {"history_cut", report.history_cut}});
  const std::string what =
      report.copied ? "copied and verified " + Plural(report.keys, "key") + ", " +
                          Plural(report.members, "member") + ", " + Plural(report.events, "event") +
                          ", row " + report.row
                    : "already copied; verified that the keys from " + copied.from + " are present";
  const int exit = PrintDone(context, envelope, cluster + " to " + copied.to + ": " + what);
  if (report.history_cut)
    context.Note(
        "The key history was too long to copy in full. Only its newest entries were copied.");
  if (report.row != kClusterKeyRow) {
    context.Note("To rotate the key with SQL, update the row " + report.row +
                 ". This cluster ignores ClusterEncryptionKey.");
  }
  context.Note("From now on, keys can be changed only in " + copied.to +
               ". The nodes keep running.");
  if (report.has_locks) {
    context.Note(
        "The old database no longer grants or renews locks. Locked jobs stop now, and none starts "
        "on a node until it has the new URL.");
  }
  // As it was given: with user and parameters. A URL with a password is none (store_url.h).
  context.Note("Next, on one node at a time: set store.url = " + QuoteToml(to) +
               " (and store.password_file if the database needs a password), restart the node, and "
               "run `sotto wait --healthy`.");
  context.Note("The old database keeps the keys, in ClusterKeys and in the Systems row " +
               copied.source_row +
               ". No later rotation or eviction removes them. If the key leaks and a program reads "
               "it there, " +
               ReplaceRowAdvice(copied.source_row) + ".");
  return exit;
}

// For an administrator, where the role of store.url may make no tables.
absl::StatusOr<int> PrintSchema(Context& context, const std::string& given) {
  std::string text = given;
  if (text.empty()) {
    const auto config = LoadSettings(context);
    if (!config.ok()) {
      return WithAdvice(config.status(), {.fix = "Pass --store URL or --config FILE."});
    }
    text = config->store.url;
  }
  SOTTO_ASSIGN_OR_RETURN(const auto url, ParseStoreUrl(text));
  const std::string sql = SchemaScript(url);
  const json::value envelope =
      LocalEnvelope("sotto.store_schema/1", {{"store", url.display}, {"sql", sql}});
  return PrintOne(context, envelope, [&](std::ostream& out) { out << sql; });
}

}  // namespace

void AddStore(Verb& root) {
  Context& context = root.context();
  const auto flags = std::make_shared<StoreCommandFlags>();
  Verb verb = root.Sub("store", "Copy or prepare the database that stores the cluster keys");
  verb.Example(
      "sotto store copy --from sqlite:/var/lib/sotto/sotto.db --to postgres://sotto@db/app",
      "Move from an SQLite file to PostgreSQL");
  verb.Sub("copy", "Copy a cluster's keys, members and key history to another database")
      .Details(
          "The nodes keep running during the copy. Afterwards, keys can be changed only in the "
          "target database. If the database grants the locks (locks.granted_by), locked jobs stop "
          "until the nodes have the new URL. It is safe to run this command again.")
      .Text("--from", &flags->from, "URL",
            "URL of the current database, in the format of store.url (required)")
      .Text("--to", &flags->to, "URL",
            "URL of the new database, which must not contain keys of this cluster (required)")
      .Text("--password-file-from", &flags->password_from, "FILE",
            "File with the password for the --from database (mode 0600)")
      .Text("--password-file-to", &flags->password_to, "FILE",
            "File with the password for the --to database (mode 0600)")
      .Text("--cluster", &flags->cluster, "NAME",
            "Name of the cluster (default: node.cluster in the configuration)")
      .Example(
          "sotto store copy --from sqlite:/var/lib/sotto/sotto.db --to "
          "postgres://sotto@db/app",
          "Move from an SQLite file to PostgreSQL")
      .RunWith(RunCopy, flags);
  AddStoreTakeOver(verb);
  verb.Sub("schema", "Print the SQL that creates sotto's tables")
      .Details(
          "Use this if sotto's database user may not create tables. It is safe to run the SQL more "
          "than once.")
      .Text("--store", &flags->from, "URL",
            "Database URL (default: store.url in the configuration)")
      .Example("sotto store schema | sudo -u postgres psql app",
               "Create the tables as the PostgreSQL administrator")
      .Run([&context, flags] { return PrintSchema(context, flags->from); });
}

}  // namespace sotto::cli
