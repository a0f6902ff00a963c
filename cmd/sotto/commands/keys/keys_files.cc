// sotto keys generate, import, export: making a key, and carrying one from host to host in a file.
// No verb takes a key as a word, and none prints one.
#include <algorithm>
#include <boost/json/object.hpp>
#include <chrono>
#include <istream>
#include <memory>
#include <optional>
#include <ostream>
#include <string>
#include <utility>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "cmd/sotto/commands/keys/keys.h"
#include "cmd/sotto/commands/keys/keys_cut_off.h"
#include "cmd/sotto/commands/keys/store_target.h"
#include "cmd/sotto/commands/local_files.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/verb.h"
#include "gossip/agent/keys/revocation/key_ledger.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/cluster_key.h"
#include "store/files/file_rules.h"
#include "store/files/node_state.h"
#include "store/files/state_directory.h"
#include "store/files/typed_path.h"
#include "store/open_store.h"
#include "store/schema.h"
#include "store/sql/store_url.h"
#include "store/tables/first_key.h"
#include "store/tables/key_table.h"
#include "store/tables/left_key.h"

namespace sotto::cli {
namespace {

namespace json = boost::json;

struct KeysFilesFlags {
  std::string to, from;
  StoreFlags store;
  std::string bits = "256";
  bool prepared = false;
  bool replace = false;
};

// So long a node still opens what was sealed with the key that it gives up.
constexpr int64_t kOldKeyStaysMs = int64_t{24} * 3'600'000;

absl::StatusOr<ClusterKeyRef> GenerateTo(const KeysFilesFlags& flags, const std::string& cluster) {
  const size_t bytes = flags.bits == "128" ? 16 : flags.bits == "192" ? 24 : 32;
  // Chance makes a text that could be taken for hex, or bytes that look weak, about never; drawing
  // again costs nothing.
  for (int attempt = 0;; ++attempt) {
    SOTTO_ASSIGN_OR_RETURN(std::string text, GenerateKeyText(bytes));
    const absl::Cleanup wipe = [&text] { WipeText(&text); };
    auto key = ParseClusterKeyText(text, cluster, KeyPolicy{});
    if (!key.ok() && attempt < 8) continue;
    SOTTO_RETURN_IF_ERROR(key.status());
    SOTTO_RETURN_IF_ERROR(WriteKeyFile(flags.to, text));
    return key;
  }
}

int PrintWrittenKey(Context& context, const ClusterKey& key, const std::string& cluster,
                    const std::string& file) {
  const std::string id = ToString(key.id());
  const json::value envelope =
      LocalEnvelope("sotto.key/1", {{"id", id},
                                    {"algorithm", std::string(ToString(key.algorithm()))},
                                    {"cluster", cluster},
                                    {"file", file}});
  return PrintOne(context, envelope, [&](std::ostream& out) { out << id << '\n'; });
}

absl::StatusOr<int> GenerateKey(Context& context, const KeysFilesFlags& flags) {
  if (flags.to.empty() || flags.to == "-") return FailWithoutFile(context, "sotto keys generate");
  SOTTO_ASSIGN_OR_RETURN(
      const auto cluster,
      ClusterOf(context, flags.store.cluster, "the key's fingerprint depends on the cluster name"));
  SOTTO_ASSIGN_OR_RETURN(const auto key, GenerateTo(flags, cluster));
  const int exit = PrintWrittenKey(context, *key, cluster, flags.to);
  context.Note("Wrote a key for cluster " + cluster + " to " + flags.to +
               " (mode 0600). For a new cluster, run this on each host: sotto keys import --from " +
               ShellQuote(flags.to) +
               ". For a running cluster, run it on one host with --prepared.");
  return exit;
}

// The key of --from: a file under the rules for secrets, or standard input.
absl::StatusOr<ClusterKeyRef> ReadKeyToImport(Context& context, const std::string& from,
                                              const StoreTarget& target) {
  std::string text;
  const absl::Cleanup wipe = [&text] { WipeText(&text); };
  if (from != "-") {
    SOTTO_RETURN_IF_ERROR(WithContext(CheckTypedPath(from), "--from"));
    FileRules rules;
    rules.also_owner = FolderOwner(FolderOf(from));
    SOTTO_ASSIGN_OR_RETURN(const SecretBytes bytes, ReadSecretFile(from, rules));
    text.assign(bytes.view().begin(), bytes.view().end());
    return ParseClusterKeyText(text, target.cluster, target.policy);
  }
  if (context.streams().in_is_terminal) {
    return UsageStatus("refusing to read a key from a terminal, where it would be visible",
                       "Pass the key with --from FILE, or pipe it to --from -.");
  }
  text.resize(4096);
  context.in().read(text.data(), static_cast<std::streamsize>(text.size()));
  // Wiped by WipeText only as far as it is long; the rest was never written.
  text.resize(static_cast<size_t>(context.in().gcount()));
  return ParseClusterKeyText(text, target.cluster, target.policy);
}

// As sottod at its start: the folder of the node's state is made where its database may be.
absl::Status MakeStoreFolder(const Context& context, const StoreTarget& target) {
  const absl::StatusOr<std::string> path = SqlitePath(target.url);
  if (!target.options.create || !path.ok() || FileExists(*path)) return absl::OkStatus();
  SOTTO_ASSIGN_OR_RETURN(const Config config, LoadSettings(context));
  const bool is_there =
      WholeStoreUrl("sqlite:" + config.node.state_dir) == "sqlite:" + FolderOf(*path);
  return is_there ? MakeFolders(config.node.state_dir, 0700) : absl::OkStatus();
}

// A host with a store of its own, in which nodes have used a key already.
struct UsedStore {
  std::shared_ptr<Database> database;
  std::unique_ptr<KeyTable> table;
  KeyRows rows;
};

// Null where no node has used the store yet, or it has no tables of sotto's.
absl::StatusOr<std::unique_ptr<UsedStore>> OpenUsed(const StoreTarget& target) {
  auto used = std::make_unique<UsedStore>();
  SOTTO_ASSIGN_OR_RETURN(used->database, OpenDatabase(target.url, target.options));
  used->table = std::make_unique<KeyTable>(used->database, target.cluster);
  absl::StatusOr<KeyRows> rows = used->table->Read();
  if (ErrorCode(rows.status()) == codes::kDbTableMissing) return nullptr;
  SOTTO_RETURN_IF_ERROR(rows.status());
  if (rows->keys.empty()) return nullptr;
  used->rows = *std::move(rows);
  return used;
}

// What the node of this configuration remembers of removed keys. Null where no node ran here yet.
// The node must be stopped, because it would reject the key for the reason `why`.
absl::StatusOr<std::unique_ptr<NodeState>> OpenMemory(const Config& config,
                                                      const std::string& why) {
  if (!StateDirectory(config.node.state_dir).Has(StateFile::kNodeState)) return nullptr;
  auto state = NodeState::Open(config.node.state_dir, config.node.cluster, config.node.name);
  if (ErrorCode(state.status()) != codes::kStateInUse) return state;
  const absl::Status refusal = CodedError(absl::StatusCode::kFailedPrecondition, codes::kKeyReturns,
                                          "the running node would reject this key");
  return WithAdvice(
      refusal, {.why = why, .fix = "Stop the node, run this command again, then start the node."});
}

// Whether the configured node takes its keys from `target`, which --store can also name.
bool UsesStore(const Config& config, const StoreTarget& target) {
  return config.node.cluster == target.cluster && WholeStoreUrl(config.store.url) == target.url;
}

// Whether the node lacks a label which shows that the key is newer than each closed leak order.
// Only a starting node gives a member a few seconds to send that label.
bool MayPredateLeak(const Config& config, KeyId id) {
  return ReadKeyHistory(config.node.state_dir).labels.Judge(id) == KeyMark::kDestroyed;
}

// The host gives up its own key for that of the others.
absl::StatusOr<StoredKey> ReplaceKey(Context& context, UsedStore& store, const ClusterKeyRef& key,
                                     const StoreTarget& target) {
  const KeyRow* same = store.rows.Find(key->id());
  const bool was_removed = same != nullptr && same->state == KeyState::kRemoved;
  std::unique_ptr<NodeState> memory;
  const absl::StatusOr<Config> config = LoadSettings(context);
  const bool is_own_store = config.ok() && UsesStore(*config, target);
  const bool needs_label = is_own_store && MayPredateLeak(*config, key->id());
  const std::string doubt = "The key may be older than this host's last `sotto keys rotate --now`.";
  if (needs_label || (was_removed && is_own_store)) {
    SOTTO_ASSIGN_OR_RETURN(
        memory,
        OpenMemory(*config, needs_label ? doubt : "The key was removed from this host earlier."));
  }
  SOTTO_ASSIGN_OR_RETURN(const KeyTable::Prepared replaced,
                         store.table->Replace(target.policy, KeyTable::ReplaceReason::kImport,
                                              {key, kOldKeyStaysMs, LocalActor()}));
  if (was_removed && memory != nullptr) {
    SOTTO_RETURN_IF_ERROR(memory->AcceptRollbackTo(replaced.generation));
  }
  if (needs_label) {
    context.Note(doubt +
                 " Start the node while it can reach a member that uses the key. Unless that "
                 "member shows that the key is newer, the node replaces it after a few seconds.");
  }
  const std::optional<KekId> kek = target.policy.keks == nullptr
                                       ? std::nullopt
                                       : std::optional(target.policy.keks->active()->id());
  SOTTO_ASSIGN_OR_RETURN(const KeyRows rows, store.table->ReadWith({}));
  if (rows.row != kClusterKeyRow) {
    const auto find = [&](SqlTransaction& sql) {
      return FindLeftKey(sql, target.cluster, rows, target.policy);
    };
    const auto left = TransactForValue(*store.database, SqlMode::kRead, find);
    if (left.ok() && left->found && left->found->id != key->id()) {
      context.Note("The row " + std::string(kClusterKeyRow) +
                   " still holds an earlier key of this cluster. If that key has leaked, " +
                   ReplaceRowAdvice() + ".");
    }
  }
  return StoredKey{key, rows.row, !replaced.resumed, kek};
}

// Before a key is given up that living members use: they would not understand this host any more.
// Whoever has `deleted` its row has decided already, and is only told.
absl::Status ConsentToReplace(Context& context, const KeysFilesFlags& flags,
                              const StoreTarget& target, const std::string& id, bool deleted) {
  const std::vector<std::string> names = CutOffBy(context, target, id);
  if (names.empty()) return absl::OkStatus();
  const std::string text = CutOffText(names, id);
  if (!deleted && !context.Confirm("With the new key, " + text + ". Replace this host's key?")) {
    const Complaint refused = context.NotConfirmed();
    absl::Status status =
        CodedError(absl::StatusCode::kFailedPrecondition, refused.code, refused.message);
    status = WithAdvice(
        status,
        {.why = "With the new key, " + text,
         .fix =
             "To change the key of the whole cluster, run `sotto keys import --prepared --from " +
             ShellQuote(flags.from) + "`, then `sotto keys rotate`."});
    return WithAdvice(status, {.fix = "If the other members have the wrong key, add --yes."});
  }
  context.Note(text +
               ". To give it to them, run there: sotto keys import --replace --from FILE. To undo "
               "this change, run `sotto keys export --to FILE` on one of them, then run here: "
               "sotto keys import --replace --from FILE");
  return absl::OkStatus();
}

absl::StatusOr<StoredKey> Import(Context& context, const KeysFilesFlags& flags,
                                 const StoreTarget& target) {
  SOTTO_ASSIGN_OR_RETURN(const ClusterKeyRef key, ReadKeyToImport(context, flags.from, target));
  SOTTO_ASSIGN_OR_RETURN(const std::unique_ptr<SystemsTable> table,
                         OpenSystemsTable(target.url, target.options));
  SOTTO_ASSIGN_OR_RETURN(const std::unique_ptr<UsedStore> used, OpenUsed(target));
  const bool is_file = used != nullptr && used->database->dialect() == SqlDialect::kSqlite;
  if (flags.replace && used != nullptr && !is_file) {
    return WithAdvice(
        CodedError(absl::StatusCode::kFailedPrecondition, codes::kKeyExists,
                   "--replace does not work on a database server, where all members share the key"),
        {.fix = "Run `sotto keys import --prepared --from " + ShellQuote(flags.from) +
                "`, then `sotto keys rotate`."});
  }
  // Who has deleted the row of a host wants this key there, as with --replace.
  const bool is_deleted = is_file && ErrorCode(used->rows.row_status) == codes::kKeyMissing;
  if (is_file && (flags.replace || is_deleted)) {
    SOTTO_RETURN_IF_ERROR(
        ConsentToReplace(context, flags, target, ToString(key->id()), !flags.replace));
    return ReplaceKey(context, *used, key, target);
  }
  bool is_written = false;
  if (used == nullptr) {
    SOTTO_ASSIGN_OR_RETURN(const auto database, OpenDatabase(target.url, target.options));
    SOTTO_ASSIGN_OR_RETURN(is_written, StoreKeyBesideOtherClusters(*database, key, target.policy));
  }
  SOTTO_ASSIGN_OR_RETURN(StoredKey stored,
                         ImportClusterKey(*table, key, target.policy, flags.replace));
  stored.created = stored.created || is_written;
  return stored;
}

// The table refuses if a member's row still names that key.
absl::Status RemoveOldestKey(KeyTable& table, const std::string& actor) {
  SOTTO_ASSIGN_OR_RETURN(const ClusterRows rows, table.Read());
  const auto oldest = std::ranges::find(rows.keys, KeyState::kRetired, &KeyRow::state);
  if (oldest == rows.keys.end()) return CheckRoom(rows);
  return table.Remove({oldest->generation, {}, actor});
}

// Stores the next key of a running cluster. The daemon passes it to the other members.
absl::StatusOr<KeyTable::Prepared> ImportPrepared(Context& context, const KeysFilesFlags& flags,
                                                  const StoreTarget& target) {
  SOTTO_ASSIGN_OR_RETURN(const ClusterKeyRef key, ReadKeyToImport(context, flags.from, target));
  SOTTO_ASSIGN_OR_RETURN(const std::shared_ptr<Database> database,
                         OpenDatabase(target.url, target.options));
  SOTTO_RETURN_IF_ERROR(CheckStore(*database, target.options.create));
  SOTTO_RETURN_IF_ERROR(
      EnsureSchema(*database, std::chrono::steady_clock::now() + target.options.deadline));
  KeyTable table(database, target.cluster);
  const std::string actor = LocalActor();
  SOTTO_RETURN_IF_ERROR(table.Adopt(target.policy, actor));
  const absl::StatusOr<Config> config = LoadSettings(context);
  const KeyProvenance provenance{KeyProvenance::kImport, config.ok() ? config->node.name : "",
                                 actor};
  // The daemon keeps this file while a member has another database.
  const bool is_separate =
      config.ok() && StateDirectory(config->node.state_dir).Has(StateFile::kApart);
  const KeyTable::PrepareParams params{
      .key = key, .actor = actor, .is_separate = is_separate, .provenance = provenance};
  absl::StatusOr<KeyTable::Prepared> prepared = table.Prepare(target.policy, params);
  // Only the daemon knows whether a live member without a row needs the oldest key.
  if (ErrorCode(prepared.status()) == codes::kKeyRingFull && DaemonWouldRotate(context, target) &&
      RemoveOldestKey(table, actor).ok()) {
    return table.Prepare(target.policy, params);
  }
  return prepared;
}

// The end of an import: nothing needs the file here any more.
void TellToRemove(Context& context, const KeysFilesFlags& flags, const std::string& until) {
  if (flags.from == "-") return;
  context.Note("The file still contains the key. Once " + until + ", delete it: shred -u " +
               ShellQuote(flags.from));
}

absl::StatusOr<int> ImportKeyPrepared(Context& context, const KeysFilesFlags& flags,
                                      const StoreTarget& target) {
  SOTTO_ASSIGN_OR_RETURN(const auto prepared, ImportPrepared(context, flags, target));
  const std::string id = ToString(prepared.id);
  const std::string generation = std::to_string(prepared.generation);
  const json::value envelope = LocalEnvelope("sotto.key/1", {{"id", id},
                                                             {"generation", prepared.generation},
                                                             {"state", "prepared"},
                                                             {"cluster", target.cluster},
                                                             {"store", target.shown},
                                                             {"created", !prepared.resumed}});
  const int exit = PrintDone(context, envelope,
                             "Key " + id + (prepared.resumed ? " was already" : " is") +
                                 " PREPARED in " + target.shown + " as generation " + generation);
  context.Note("Run `sotto keys rotate` on this host to switch all members to this key.");
  TellToRemove(context, flags, "the rotation is done");
  return exit;
}

absl::StatusOr<int> ImportKey(Context& context, const KeysFilesFlags& flags) {
  if (flags.from.empty()) {
    return context.FailUsage("\"sotto keys import\" needs --from FILE, or --from -",
                             "sotto keys import --from cluster.key");
  }
  SOTTO_ASSIGN_OR_RETURN(const auto target,
                         UnlimitedStoreTargetOf(context, flags.store, "import a cluster key"));
  SOTTO_RETURN_IF_ERROR(MakeStoreFolder(context, target));
  if (flags.prepared) return ImportKeyPrepared(context, flags, target);
  const auto stored = Import(context, flags, target);
  if (ErrorCode(stored.status()) == codes::kKeyExists && !flags.replace) {
    return WithAdvice(stored.status(),
                      {.fix = "To change the key of a running cluster: sotto keys import --from " +
                              ShellQuote(flags.from) +
                              " --prepared. Use --replace only if this host has the wrong key. It "
                              "disconnects this host from all members that use its current key."});
  }
  if (!stored.ok()) return stored.status();
  const std::string id = ToString(stored->key->id());
  const json::value envelope = LocalEnvelope(
      "sotto.key/1",
      {{"id", id},
       {"algorithm", std::string(ToString(stored->key->algorithm()))},
       {"cluster", target.cluster},
       {"store", target.shown},
       {"row", stored->row},
       {"kek", stored->kek ? json::value(ToString(*stored->kek)) : json::value(nullptr)},
       {"created", stored->created}});
  const int exit =
      PrintDone(context, envelope,
                "Key " + id + (stored->created ? " is now stored" : " was already stored") +
                    " in " + target.shown + ", row " + stored->row +
                    (stored->kek ? ", encrypted with KEK " + ToString(*stored->kek) : ""));
  TellToRemove(context, flags, "no other host needs it");
  return exit;
}

// The key that the node seals with: the ACTIVE one, or the row's where no node has used it yet.
absl::StatusOr<ClusterKeyRef> KeyInUse(const StoreTarget& target) {
  KeyPolicy policy = target.policy;
  policy.accept_plain = true;
  SOTTO_ASSIGN_OR_RETURN(const std::unique_ptr<SystemsTable> systems,
                         OpenSystemsTable(target.url, target.options));
  SOTTO_ASSIGN_OR_RETURN(const std::unique_ptr<UsedStore> used, OpenUsed(target));
  const KeyRow* active = used == nullptr ? nullptr : used->rows.active();
  if (active != nullptr) return KeyOfRow(*active, target.cluster, policy);
  SOTTO_ASSIGN_OR_RETURN(const StoredKey stored, LoadClusterKey(*systems, target.cluster, policy));
  return stored.key;
}

absl::StatusOr<int> ExportKey(Context& context, const KeysFilesFlags& flags) {
  if (flags.to.empty() || flags.to == "-") return FailWithoutFile(context, "sotto keys export");
  SOTTO_ASSIGN_OR_RETURN(auto target,
                         UnlimitedStoreTargetOf(context, flags.store, "export the cluster key"));
  target.options.create = false;
  SOTTO_ASSIGN_OR_RETURN(const auto key, KeyInUse(target));
  auto text = KeyRowText(*key, KeyPolicy{});
  if (!text.ok()) return text.status();
  const absl::Status written = WriteKeyFile(flags.to, *text);
  WipeText(&*text);
  if (!written.ok()) return written;
  const int exit = PrintWrittenKey(context, *key, target.cluster, flags.to);
  context.Note("Wrote the key of cluster " + target.cluster + " to " + flags.to +
               " (mode 0600). On the new host, run: sotto keys import --from FILE. Then delete the "
               "file on both hosts: shred -u " +
               ShellQuote(flags.to));
  return exit;
}

}  // namespace

absl::Status WriteKeyFile(const std::string& path, const std::string& text) {
  std::string line;
  const absl::Cleanup wipe = [&line] { WipeText(&line); };
  line.reserve(text.size() + 1);  // growing would leave a copy behind
  line.append(text).append("\n");
  return AtomicCreate(path, line, 0600);
}

int FailWithoutFile(Context& context, const std::string& command, const std::string& example) {
  Complaint complaint{kExitUsage, codes::kUsage, "\"" + command + "\" needs --to FILE", {}};
  complaint.Add("why", "sotto never prints a key. It writes keys only to files.");
  return context.Fail(complaint.Add("do", command + " --to " + example));
}

void AddKeysFiles(Verb& keys) {
  const auto flags = std::make_shared<KeysFilesFlags>();
  keys.Sub("generate", "Write a new cluster key to a file and print its fingerprint")
      .Text("--to", &flags->to, "FILE", "File to create, with mode 0600 (required)")
      .Choice("--bits", &flags->bits, {"128", "192", "256"},
              "AES key length in bits (default: 256)")
      .Text("--cluster", &flags->store.cluster, "NAME",
            "Name of the cluster (default: node.cluster in the configuration)")
      .Example("sotto keys generate --to cluster.key --cluster edge-prod",
               "Create a key and print its fingerprint, such as 9f3c-21aa")
      .RunWith(GenerateKey, flags);
  Verb bring = keys.Sub("import", "Store a cluster key from a file in the database")
                   .Details("An existing key is not overwritten unless you pass --replace.");
  bring.Text("--from", &flags->from, "FILE",
             "File that contains the key; - reads standard input (required)");
  AddDatabaseFlags(bring, &flags->store)
      .Text("--kek", &flags->store.kek, "SOURCE",
            "Source of the key-encryption key that encrypts the stored key (default: "
            "encryption.kek in the configuration)")
      .Switch("--prepared", &flags->prepared,
              "Add the key as the next key; `sotto keys rotate` then switches all members to it")
      .Switch("--replace", &flags->replace,
              "Replace this host's key with the one that the other members use")
      .Example("sotto keys import --from cluster.key",
               "Store the key in the database that /etc/sotto/sottod.toml configures")
      .Example("sotto keys import --from cluster.key --replace",
               "Fix the error KEY_MISMATCH on this host")
      .RunWith(ImportKey, flags);
  Verb copy =
      keys.Sub("export", "Write the active cluster key to a file, to import on another host");
  copy.Text("--to", &flags->to, "FILE", "File to create, with mode 0600 (required)");
  AddDatabaseFlags(copy, &flags->store)
      .Text("--kek", &flags->store.kek, "SOURCE",
            "Source of the key-encryption key that decrypts the stored key (default: "
            "encryption.kek in the configuration)")
      .Example("sotto keys export --to cluster.key",
               "Write the key to cluster.key and print its fingerprint")
      .RunWith(ExportKey, flags);
}

}  // namespace sotto::cli
