// sotto init: creates a cluster on this host, and prints how other hosts join it.
#include "cmd/sotto/commands/setup/init.h"

#include <unistd.h>

#include <algorithm>
#include <boost/json/object.hpp>
#include <filesystem>
#include <memory>
#include <optional>
#include <ostream>
#include <string>
#include <utility>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_join.h"
#include "cmd/sotto/commands/certs/certs.h"
#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/commands/keys/store_target.h"
#include "cmd/sotto/commands/local_files.h"
#include "cmd/sotto/commands/setup/host_options.h"
#include "cmd/sotto/commands/setup/host_repeat.h"
#include "cmd/sotto/commands/setup/host_setup.h"
#include "cmd/sotto/commands/setup/invitation.h"
#include "cmd/sotto/commands/setup/unfinished_writes.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/verb.h"
#include "crypto/pki/authority.h"
#include "crypto/pki/certificate_request.h"
#include "gossip/agent/certs/issuer.h"
#include "gossip/agent/keys/database/cluster_identity.h"
#include "gossip/agent/settings.h"
#include "gossip/base/clock.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/api/client/api_client.h"
#include "gossip/server/config/automatic_bind.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"
#include "store/files/state_directory.h"
#include "store/ignored_tables.h"
#include "store/open_store.h"
#include "store/schema.h"
#include "store/sql/store_url.h"
#include "store/systems_table.h"
#include "store/table_creation.h"
#include "store/tables/key_table.h"
#include "store/twin_tables.h"

namespace sotto::cli {
namespace {

struct InitFlags : HostOptions {
  std::string cluster, recovery, store_url, profile;
  int64_t hosts = 8;
  GroupMark mark;  // for the node's certificate
  bool writes_recovery = true;
};

struct Founded {
  HostPlace place;
  std::string name, recovery, address_choice;
};

SetupRequest RequestOf(const InitFlags& flags) {
  return {"init", flags, flags.store_url, flags.profile};
}

// Another cluster's CA is never replaced, because this may be its only copy.
absl::Status CheckAuthorityOf(const std::string& cluster, const std::string& folder) {
  Authority authority;
  SOTTO_RETURN_IF_ERROR(LoadAuthority(folder, &authority));
  if (authority.cluster == cluster) return absl::OkStatus();
  return WithAdvice(
      CodedError(absl::StatusCode::kFailedPrecondition, codes::kCertOtherCluster,
                 folder + " contains the CA of another cluster, " + authority.cluster),
      {.fix = "If that cluster no longer needs it: mv " + ShellQuote(folder) + " " +
              ShellQuote(folder + "-" + authority.cluster)});
}

// Creates the issuer's CA in the state directory. A CA from an earlier attempt is kept.
absl::Status MakeAuthority(const HostPlace& place, const std::string& cluster) {
  const std::string folder = AuthorityFolderIn(place.state_dir);
  if (FileExists(CaCertificatePathIn(place.state_dir))) return CheckAuthorityOf(cluster, folder);
  SOTTO_RETURN_IF_ERROR(MakeFolders(folder, 0700));
  SOTTO_ASSIGN_OR_RETURN(PemPair pair,
                         CreateAuthority(cluster, SigningKeyKind::kP256, UnixSeconds()));
  SOTTO_RETURN_IF_ERROR(AtomicWrite(CaKeyPathIn(place.state_dir), pair.key_pem, 0600));
  return AtomicWrite(CaCertificatePathIn(place.state_dir), pair.certificate_pem, 0644);
}

absl::Status MakeCertificate(const HostPlace& place, const std::string& cluster,
                             const std::string& name, const GroupMark& mark) {
  SOTTO_ASSIGN_OR_RETURN(std::string key, KeyOnDisk(place));
  const absl::StatusOr<std::string> request = CreateCertificateRequest(key);
  WipeText(&key);
  SOTTO_RETURN_IF_ERROR(request.status());
  SOTTO_ASSIGN_OR_RETURN(const Issuer issuer,
                         Issuer::Open(place.state_dir, FolderOwner(place.state_dir)));
  SOTTO_ASSIGN_OR_RETURN(
      const CertificateRef certificate,
      issuer.Sign({cluster, CertificateRole::kNode, name}, *request, {}, {.mark = mark}));
  SOTTO_RETURN_IF_ERROR(AtomicWrite(place.Pki("node.crt"), ToPem(*certificate), 0644));
  return AtomicWrite(place.Pki("ca.crt"), issuer.authority().certificate_pem, 0644);
}

// Writes a copy of the CA, for recovery after this host's disk is lost.
absl::StatusOr<std::string> WriteRecovery(const HostPlace& place, const InitFlags& flags) {
  if (!flags.writes_recovery) return "";
  std::string path = flags.recovery;
  if (path.empty()) path = RecoveryDirectory(place) + "/" + flags.cluster + ".recovery";
  SOTTO_ASSIGN_OR_RETURN(const Issuer issuer,
                         Issuer::Open(place.state_dir, FolderOwner(place.state_dir)));
  std::string text = issuer.authority().certificate_pem + issuer.authority().key_pem;
  const absl::Cleanup wipe = [&text] { WipeText(&text); };
  const absl::Status written = AtomicCreate(path, text, 0600);
  if (written.ok()) return path;
  if (ErrorCode(written) != codes::kFileExists) return written;
  const absl::StatusOr<SecretBytes> there = ReadSecretFile(path, FileRules());
  if (there.ok() && std::ranges::equal(text, there->view())) return path;
  return WithAdvice(CodedError(absl::StatusCode::kAlreadyExists, codes::kFileExists,
                               path + " already exists and may belong to another cluster"),
                    {.fix = "Choose another path with --recovery FILE."});
}

// A relative SQLite path would mean another file in the configuration than on the command line.
absl::StatusOr<std::string> StoreUrlOf(const InitFlags& flags) {
  if (flags.store_url.empty()) return "";
  const absl::StatusOr<StoreUrl> url = ParseStoreUrl(flags.store_url);
  if (!url.ok()) return WithContext(url.status(), "--store");
  if (url->dialect != SqlDialect::kSqlite) return flags.store_url;
  std::error_code ignored;
  return "sqlite:" + std::filesystem::absolute(url->path, ignored).string();
}

void RemoveFiles(const std::vector<std::string>& paths) {
  for (const std::string& path : paths) unlink(path.c_str());
}

// A killed `init` may have left a copy of a private key in a temporary file.
void RemoveUnfinishedWrites(const HostPlace& place, const InitFlags& flags) {
  RemoveFiles(UnfinishedSetupWrites(place));
  if (!flags.recovery.empty()) RemoveFiles(UnfinishedWritesOf(flags.recovery));
  if (place.keeps_config) return;  // sottod may be writing to the state directory
  RemoveFiles(UnfinishedWritesOf(CaKeyPathIn(place.state_dir)));
  RemoveFiles(UnfinishedWritesOf(CaCertificatePathIn(place.state_dir)));
  RemoveFiles(UnfinishedWritesOf(StateDirectory(place.state_dir).PathOf(StateFile::kSetup)));
}

// A second CA on the database of an existing cluster would share that cluster's key.
// Returns null if the database does not exist yet, or if this host has already used it.
absl::StatusOr<std::shared_ptr<Database>> CheckStoreUnused(const HostPlace& place,
                                                           const std::string& cluster,
                                                           const std::string& url,
                                                           const std::string& password_file) {
  const bool has_run_as_issuer = FileExists(CaCertificatePathIn(place.state_dir)) &&
                                 StateDirectory(place.state_dir).Has(StateFile::kNodeState);
  const absl::StatusOr<std::string> file = SqlitePath(url);
  if (url.empty() || has_run_as_issuer || (file.ok() && !FileExists(*file))) return nullptr;
  StoreOptions options;
  options.ca = ConfiguredStoreCa(place.config, url);
  SetPasswordFile(password_file, &options);
  SetFileOwner(url, &options);
  SOTTO_ASSIGN_OR_RETURN(const std::shared_ptr<Database> database, OpenDatabase(url, options));
  const absl::StatusOr<ClusterRows> rows = KeyTable(database, cluster).Read();
  if (ErrorCode(rows.status()) == codes::kDbTableMissing) {
    const absl::Status twins = database->Transact(SqlMode::kRead, &CheckNoTwinTables);
    if (twins.ok()) return database;
    // A role that may create no table can run with Systems alone.
    if (CheckStore(*database, /*create=*/false).ok() && !CheckMayCreateTables(*database).ok()) {
      return database;
    }
    return twins;
  }
  SOTTO_RETURN_IF_ERROR(rows.status());
  if (rows->members.empty()) return database;
  absl::Status status = CodedError(absl::StatusCode::kAlreadyExists, codes::kStoreNotEmpty,
                                   "cluster " + cluster + " already uses " + RedactStoreUrl(url));
  return WithAdvice(
      status,
      {.why = "The database lists the member " + rows->members.front().name +
              ". `sotto init` would create a second CA that shares the cluster key.",
       .fix = "To add this host, run `sotto invite` on an issuer and `sotto join` here.\n"
              "If that cluster no longer exists, delete its rows from ClusterMembers, or use "
              "another database."});
}

void ExplainFirstKey(Context& context, const FirstKeyPlan& plan) {
  if (plan.action == FirstKeyAction::kReplace) {
    context.Note("The database had the key of a former cluster with no members. The row " +
                 plan.row + " gets a new key.");
  } else if (plan.action == FirstKeyAction::kReuse) {
    context.Note("This cluster keeps the key in the row " + plan.row +
                 ", because another program may read it. A former cluster had that key, so `sotto "
                 "status` notes KEY_REUSED until the next rotation.");
  }
  if (plan.row == kClusterKeyRow) return;
  if (!plan.other_cluster.empty()) {
    context.Note("Cluster " + plan.other_cluster +
                 " has members in this database. If it no longer exists, see `sotto explain "
                 "KEY_ROW_IGNORED`.");
  }
  context.Note("This cluster uses the Systems row " + plan.row +
               ". An UPDATE of ClusterEncryptionKey does not rotate its key.");
}

// Returns the key's row, if it has a valid key. The first start reports an invalid one.
std::optional<std::string> ReportExistingKey(Context& context, const Config& config,
                                             const std::shared_ptr<Database>& database) {
  SystemsTable systems(database);
  const absl::StatusOr<StoredKey> stored =
      LoadClusterKey(systems, config.node.cluster, KeyPolicyOf(config, nullptr));
  if (!stored.ok()) return std::nullopt;
  context.Note("Using the existing key " + ToString(stored->key->id()) + " (" +
               std::string(ToString(stored->key->algorithm())) + ") from the row " + stored->row +
               ".");
  return stored->row;
}

void WarnIfTablesCannotBeCreated(Context& context, const Config& config, Database& database) {
  if (!IsServerStore(config) || !CheckStore(database, /*create=*/false).ok()) return;
  if (!IsNotAllowed(CheckMayCreateTables(database))) return;
  context.Note(
      "Warning: the database user may not create sotto's tables. The cluster can run without them, "
      "but it cannot rotate its key. Have the database owner run the SQL that this command prints: "
      "sotto store schema --store " +
      ShellQuote(config.store.url));  // The grants need the user. A valid URL has no password.
}

absl::Status PrepareKeyRow(Context& context, const Config& config,
                           const std::shared_ptr<Database>& database) {
  const std::string& cluster = config.node.cluster;
  const KeyPolicy policy = KeyPolicyOf(config, nullptr);
  if (const auto other = FindOtherSystemsTables(*database))
    context.Note("Warning: " + other->Text() + ".");
  if (ErrorCode(KeyTable(database, cluster).ReadWith({}).status()) == codes::kDbTableMissing) {
    // No cluster has run here.
    const std::optional<std::string> row = ReportExistingKey(context, config, database);
    if (row) ExplainFirstKey(context, {.row = *row});
    WarnIfTablesCannotBeCreated(context, config, *database);
    return absl::OkStatus();
  }
  ClusterIdentity identity(config, ReadIdentityEvidence(config));
  SOTTO_ASSIGN_OR_RETURN(const FirstKeyPlan plan,
                         identity.PrepareNewCluster(*database, policy, LocalActor()));
  if (!plan.writes_key()) ReportExistingKey(context, config, database);
  ExplainFirstKey(context, plan);
  return absl::OkStatus();
}

absl::StatusOr<Founded> Found(Context& context, const InitFlags& flags) {
  SOTTO_ASSIGN_OR_RETURN(const std::string name, OwnName(flags.name));
  SOTTO_RETURN_IF_ERROR(CheckClusterName(flags.cluster));
  SOTTO_ASSIGN_OR_RETURN(const HostPlace place, PlaceFor(flags.dir));
  const AuthorityLock one_command_at_a_time(place.folder);
  SOTTO_RETURN_IF_ERROR(PlaceFor(flags.dir).status());  // another init may have held the lock
  RemoveUnfinishedWrites(place, flags);
  SOTTO_ASSIGN_OR_RETURN(FirstConfig first, SettingsOf(flags, place));
  SOTTO_ASSIGN_OR_RETURN(first.params.store_url, StoreUrlOf(flags));
  SOTTO_RETURN_IF_ERROR(CheckBind(first, flags.no_start));
  StorePassword password;
  SOTTO_RETURN_IF_ERROR(password.Read(flags, place));
  SOTTO_RETURN_IF_ERROR(password.Install());
  SOTTO_ASSIGN_OR_RETURN(
      const std::shared_ptr<Database> used,
      CheckStoreUnused(place, flags.cluster, first.params.store_url, password.path()));
  SOTTO_RETURN_IF_ERROR(MakeFolders(place.state_dir, 0700));
  const std::string authority = AuthorityFolderIn(place.state_dir);
  // A failed attempt removes its new CA, which may not suit the next attempt.
  absl::Cleanup undo = [&authority, is_new = !FileExists(authority)] {
    std::error_code ignored;
    if (is_new) std::filesystem::remove_all(authority, ignored);
  };
  SOTTO_RETURN_IF_ERROR(MakeAuthority(place, flags.cluster));
  SOTTO_RETURN_IF_ERROR(MakeCertificate(place, flags.cluster, name, flags.mark));
  first.params.cluster = flags.cluster;
  first.params.name = name;
  first.params.password_file = password.path();
  if (!flags.profile.empty()) first.params.profile = flags.profile;
  if (first.bind.empty()) first.bind = AutomaticBind(LookAtThisHost(), std::nullopt);
  const ConfigResult checked = LoadConfigText(FirstConfigText(first), place.config);
  if (!checked.ok()) return checked.status();
  if (!flags.no_start) SOTTO_RETURN_IF_ERROR(CheckFirstConfig(first, place.config));
  SOTTO_ASSIGN_OR_RETURN(const std::string recovery, WriteRecovery(place, flags));
  std::move(undo).Cancel();  // keep the CA, because the recovery file now contains it
  if (used != nullptr) SOTTO_RETURN_IF_ERROR(PrepareKeyRow(context, checked.config, used));
  SOTTO_RETURN_IF_ERROR(RecordSetup(checked.config, RequestOf(flags)));
  SOTTO_RETURN_IF_ERROR(WriteFirstConfig(first, place.config, /*create_store=*/true));
  if (!flags.no_start && !place.IsEmbedded()) SOTTO_RETURN_IF_ERROR(StartHost(context, place));
  if (IsServerStore(checked.config) && checked.config.store.when_down == "cached" &&
      checked.config.encryption.kek.empty()) {
    context.Note(
        "To restart while the database is down, a node needs a key cache. Configure a KEK, or set "
        "store.when_down = \"cached-plain\".");
  }
  return Founded{place, name, recovery,
                 flags.bind.empty() ? AddressChoiceText(first.bind, place) : ""};
}

bool IsEvictedHost(const ConfiguredHost& host) {
  return StateDirectory(host.config.node.state_dir).Has(StateFile::kRevoked);
}

// What keeps `sotto init` from being a repeat of the command that has set this host up.
std::vector<std::string> InitDifferences(const ConfiguredHost& host, const InitFlags& flags) {
  const Config& config = host.config;
  if (flags.cluster != config.node.cluster) {
    return {"The command names cluster " + flags.cluster + "."};
  }
  const bool is_issuer =
      FileExists(CaCertificatePathIn(config.node.state_dir)) && !IsEvictedHost(host);
  if (!WasSetUpBy(config, RequestOf(flags)) && !is_issuer) {
    return {"This host did not create the cluster with `sotto init`, and is not an issuer."};
  }
  return Differences(host, RequestOf(flags));
}

// It creates no token and no recovery file.
absl::StatusOr<int> RepeatInit(Context& context, const InitFlags& flags,
                               const std::string& config_path) {
  const AuthorityLock one_command_at_a_time(FolderOf(config_path));
  SOTTO_ASSIGN_OR_RETURN(const ConfiguredHost host, FindConfiguredHost(config_path));
  const std::vector<std::string> differences = InitDifferences(host, flags);
  if (!differences.empty()) return context.Fail(SetUpDifferently(host, differences));
  RemoveUnfinishedWrites(host.place, flags);
  SOTTO_ASSIGN_OR_RETURN(const bool is_started, Resume(context, host, flags));
  const std::string& name = host.config.node.name;
  if (IsEvictedHost(host)) {
    context.err() << "warning: this host was evicted. To rejoin, use a token from `sotto invite "
                  << name << "` on an issuer.\n";
  }
  const boost::json::value envelope = LocalEnvelope("sotto.init/1", {{"cluster", flags.cluster},
                                                                     {"node", name},
                                                                     {"address", nullptr},
                                                                     {"recovery", nullptr},
                                                                     {"token", nullptr},
                                                                     {"changed", is_started}});
  return PrintOne(context, envelope, [&](std::ostream& out) {
    out << "This host already belongs to cluster " << flags.cluster << " as " << name
        << (is_started ? ". Started sottod." : ". Nothing was changed.")
        << "\nTo create a token for other hosts, run:\n  " << ToolFor(host.place) << " invite\n";
  });
}

std::string FoundedLine(const InitFlags& flags, const std::string& name) {
  return "Created cluster " + flags.cluster + ". This host is " + name;
}

std::string RecoveryLine(const std::string& recovery) {
  return recovery +
         " contains the CA private key.\n"
         "Move it to safe storage; you need it if this host is lost.\n";
}

int PrintNotStarted(Context& context, const InitFlags& flags, const Founded& founded) {
  const HostPlace& place = founded.place;
  const std::string &name = founded.name, &recovery = founded.recovery;
  const boost::json::value envelope = LocalEnvelope("sotto.init/1", {{"cluster", flags.cluster},
                                                                     {"node", name},
                                                                     {"address", nullptr},
                                                                     {"recovery", recovery},
                                                                     {"token", nullptr},
                                                                     {"changed", true}});
  return PrintOne(context, envelope, [&](std::ostream& out) {
    out << FoundedLine(flags, name) << ". " << StartInstruction(place, "Start it with:\n  ") << '\n'
        << EmbeddingHint(place) << founded.address_choice << RecoveryLine(recovery)
        << "When the node is running, create a token for other hosts:\n  " << ToolFor(place)
        << " invite --hosts " << flags.hosts << '\n';
  });
}

absl::StatusOr<int> RunInit(Context& context, const InitFlags& flags) {
  IgnoreOtherConfig(context, flags);
  const std::string config =
      flags.dir.empty() ? std::string(kDefaultConfigPath) : flags.dir + "/sottod.toml";
  if (FileExists(config)) return RepeatInit(context, flags, NormalPath(config));
  SOTTO_ASSIGN_OR_RETURN(const Founded founded, Found(context, flags));
  if (flags.no_start || founded.place.IsEmbedded()) {
    return PrintNotStarted(context, flags, founded);
  }
  const std::string &name = founded.name, &recovery = founded.recovery;
  if (!founded.place.socket.empty()) context.flags().target = "unix:" + founded.place.socket;
  SOTTO_ASSIGN_OR_RETURN(const ApiClient client, context.Client());
  SOTTO_ASSIGN_OR_RETURN(const auto status, client.Call(api::kGetStatus));
  SOTTO_ASSIGN_OR_RETURN(const auto invited,
                         client.Call(api::kPostInvite, {.uses = flags.hosts, .valid_s = 3'600}));

  const std::string& token = invited.data.token;
  const std::string address = absl::StrJoin(status.data.advertised, ", ");
  const boost::json::value envelope = LocalEnvelope("sotto.init/1", {{"cluster", flags.cluster},
                                                                     {"node", name},
                                                                     {"address", address},
                                                                     {"recovery", recovery},
                                                                     {"token", token},
                                                                     {"changed", true}});
  return PrintOne(context, envelope, [&](std::ostream& out) {
    out << FoundedLine(flags, name) << " at " << address << " (UDP and TCP).\n"
        << founded.address_choice << RecoveryLine(recovery);
    const std::string hint = JoinDatabaseHint(status.data.store.url);
    if (!hint.empty()) out << hint << '\n';
    out << "Run this on each other host. The token is valid for " << Plural(flags.hosts, "host")
        << " and 1 hour. Keep it secret.\n"
        << "  " << JoinLine(token) << '\n';
  });
}

}  // namespace

absl::Status CreateCluster(Context& context, const HostOptions& options, const std::string& cluster,
                           const GroupMark& mark) {
  InitFlags flags;
  static_cast<HostOptions&>(flags) = options;
  flags.cluster = cluster;
  flags.mark = mark;
  flags.writes_recovery = false;
  return Found(context, flags).status();
}

void AddInit(Verb& root) {
  const auto flags = std::make_shared<InitFlags>();
  Verb verb = root.Sub("init", "Create a cluster on this host and print a join token");
  verb.Word("CLUSTER", &flags->cluster, true,
            "Name of the cluster; it appears in every certificate");
  AddHostOptions(verb, flags.get(), "the address of the default route");
  verb.Text("--store", &flags->store_url, "URL",
            "Database for the cluster key, such as postgres://user@host/database (default: an "
            "SQLite file on each host)")
      .Choice("--profile", &flags->profile, {"local", "lan", "wan"},
              "Timer settings for the type of network (default: lan)")
      .Number("--hosts", &flags->hosts, 1, 1'000, "N",
              "Number of hosts that can join with the first token (default: 8)")
      .Text("--recovery", &flags->recovery, "FILE",
            "Where to write a copy of the CA private key (default: CLUSTER.recovery in your home "
            "directory, or in DIR)")
      .Example("sotto init edge", "Create the cluster edge, as root with the package installed")
      .Example("sotto init edge --dir a --name a --bind 127.0.0.1:7950",
               "Create a test cluster without root")
      .RunWith(RunInit, flags);
}

}  // namespace sotto::cli
