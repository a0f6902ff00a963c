#include "gossip/agent/enroll/host_store.h"

#include <unistd.h>

#include <algorithm>
#include <memory>
#include <string>
#include <utility>

#include "crypto/kek/kek.h"
#include "gossip/agent/keys/database/cluster_identity.h"
#include "gossip/agent/keys/keyring/key_cache.h"
#include "gossip/agent/settings.h"
#include "gossip/base/clock.h"
#include "gossip/base/error_advice.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/cluster_key.h"
#include "store/files/file_info.h"
#include "store/files/file_rules.h"
#include "store/files/state_directory.h"
#include "store/open_store.h"
#include "store/schema.h"
#include "store/sql/store_url.h"
#include "store/systems_table.h"
#include "store/tables/first_key.h"
#include "store/tables/key_table.h"
#include "store/tables/note_rows.h"
#include "store/tables/owner_rows.h"

namespace sotto {
namespace {

absl::Status SettingsDiffer(const std::string& message, const std::string& fix) {
  return WithAdvice(
      CodedError(absl::StatusCode::kFailedPrecondition, codes::kJoinSettingsDiffer, message),
      {.fix = fix + ", then run the same command again."});
}

absl::StatusOr<KekRingRef> OwnKeks(const AgentConfig& config) {
  return LookAtKeks(KekSettingsOf(config, ServiceOwner(config)));
}

// Only sottod can read a KEK from a systemd credential or from its environment. The cluster's KEK
// is assumed to be that one.
absl::StatusOr<KekRingRef> KeksFor(const AgentConfig& config, const Joined& joined) {
  absl::StatusOr<KekRingRef> own = OwnKeks(config);
  if (own.ok() || joined.bundle.kek.empty()) return own;
  SOTTO_ASSIGN_OR_RETURN(const KekRef kek, ParseKekText(joined.bundle.kek));
  return KekRing::Create(kek, {});
}

absl::StatusOr<std::shared_ptr<Database>> OpenOrCreate(const AgentConfig& config) {
  StoreOptions options = StoreOptionsOf(config, ServiceOwner(config));
  options.create = true;
  const absl::StatusOr<std::string> path = SqlitePath(config.store.url);
  if (path.ok()) {
    SOTTO_RETURN_IF_ERROR(MakeFolders(FolderOf(*path), 0700));
    options.also_owner = FolderOwner(FolderOf(*path));
  }
  SOTTO_ASSIGN_OR_RETURN(std::shared_ptr<Database> database,
                         OpenDatabase(config.store.url, options));
  SOTTO_RETURN_IF_ERROR(CheckStore(*database, /*create=*/true));
  return database;
}

// A loopback address can be a proxy for the server that the issuer's live members use.
bool IsUsedByContact(const ClusterRows& rows, const AgentConfig& config, const Joined& joined) {
  constexpr int64_t kRowInUseMs = 10 * 60'000;  // a member refreshes its row every minute
  return IsServerStore(config) && std::ranges::any_of(rows.members, [&](const KeyMember& row) {
           return row.name != config.node.name && row.last_seen_ms > UnixMillis() - kRowInUseMs &&
                  std::ranges::contains(joined.contact_names, row.name);
         });
}

absl::StatusOr<bool> Replace(const AgentConfig& config, const Joined& joined,
                             const ClusterKeyRef& key, const KeyPolicy& policy) {
  SOTTO_ASSIGN_OR_RETURN(const std::shared_ptr<Database> database, OpenOrCreate(config));
  KeyTable table(database, config.node.cluster);
  const absl::StatusOr<ClusterRows> rows = table.Read();
  const bool had_keys = rows.ok() && !rows->keys.empty();
  if (ErrorCode(rows.status()) != codes::kDbTableMissing) {
    SOTTO_RETURN_IF_ERROR(rows.status());
    // Several nodes on one machine can share a file or a local server.
    const bool has_other_members =
        std::any_of(rows->members.begin(), rows->members.end(),
                    [&](const KeyMember& member) { return member.name != config.node.name; });
    if (has_other_members && rows->FindLive(key->id()) != nullptr) return false;
    if (IsUsedByContact(*rows, config, joined)) return false;
    SOTTO_RETURN_IF_ERROR(table.ForgetMember(config.node.name).status());
    const auto delete_keys = [&](SqlTransaction& transaction) -> absl::Status {
      for (const KeyRow& row : rows->keys) {
        SOTTO_RETURN_IF_ERROR(DeleteKeyRow(transaction, config.node.cluster, row.generation));
      }
      return DeleteNoteRow(transaction, config.node.cluster, kIdentityNote);
    };
    SOTTO_RETURN_IF_ERROR(database->Transact(SqlMode::kLocked, delete_keys));
  }
  if (!had_keys)
    SOTTO_RETURN_IF_ERROR(StoreKeyBesideOtherClusters(*database, key, policy).status());
  SystemsTable systems(database);
  SOTTO_RETURN_IF_ERROR(ImportClusterKey(systems, key, policy, /*replace=*/true).status());
  return true;
}

// Only the default file in the state directory is certain to hold nothing but this node's keys.
bool DeleteDefaultStore(const AgentConfig& config) {
  const std::string path = StateDirectory(config.node.state_dir).PathOf(StateFile::kDatabase);
  if (config.store.url != "sqlite:" + path) return false;
  for (const char* suffix : {"-wal", "-shm", "-journal", ""}) unlink((path + suffix).c_str());
  return true;
}

bool HasKeyRow(const std::shared_ptr<Database>& database, const std::string& cluster) {
  const std::string shared(kClusterKeyRow);
  for (const std::string& row : {shared + ":" + cluster, shared}) {
    absl::StatusOr<std::string> value = SystemsTable(database).Get(row);
    if (!value.ok()) continue;
    WipeText(&*value);
    return true;
  }
  return false;
}

bool IsKeyWithheld(const AgentConfig& config, const Joined& joined) {
  return !joined.bundle.withheld.empty() && IsServerStore(config);
}

}  // namespace

absl::Status CheckStoreFits(const AgentConfig& config, const Joined& offer) {
  if (!offer.bundle.store_url.empty() && !IsServerStore(config)) {
    return SettingsDiffer("the cluster keeps its key in " + RedactStoreUrl(offer.bundle.store_url) +
                              ", but this host is configured for an SQLite file",
                          "Set store.url and store.password_file for that database");
  }
  if (!offer.bundle.store_url.empty() && offer.uses_kek && config.encryption.kek.empty()) {
    return SettingsDiffer("the cluster uses a key-encryption key, but this host has none",
                          "Set encryption.kek = \"file:PATH\" (join writes the file)");
  }
  if (!offer.bundle.store_url.empty() || IsRemoteStore(config)) return absl::OkStatus();
  if (!offer.uses_kek) SOTTO_RETURN_IF_ERROR(OwnKeks(config).status());
  if (!IsServerStore(config)) return absl::OkStatus();
  SOTTO_ASSIGN_OR_RETURN(const std::shared_ptr<Database> database, OpenOrCreate(config));
  // The join replaces the keys there, so they must be this host's or its new cluster's.
  IdentityEvidence evidence = ReadIdentityEvidence(config, offer.authority_pem);
  evidence.accepts_unknown_keys = true;
  const auto rows = KeyTable(database, config.node.cluster).Read();
  if (!rows.ok() || rows->members.empty()) return absl::OkStatus();
  return CheckStoreOwner(config, std::move(evidence), *database);
}

absl::Status CheckClusterUsesStore(const AgentConfig& config, const Joined& offer) {
  SOTTO_ASSIGN_OR_RETURN(
      const std::shared_ptr<Database> database,
      OpenDatabase(config.store.url, StoreOptionsOf(config, ServiceOwner(config))));
  const absl::StatusOr<ClusterRows> rows = KeyTable(database, config.node.cluster).Read();
  if (rows.ok() && !rows->members.empty()) {
    IdentityEvidence evidence = ReadIdentityEvidence(config, offer.authority_pem);
    evidence.accepts_unknown_keys = true;
    return CheckStoreOwner(config, std::move(evidence), *database);
  }
  if (ErrorCode(rows.status()) != codes::kDbTableMissing) SOTTO_RETURN_IF_ERROR(rows.status());
  // A cluster whose role may create no table runs with Systems alone.
  if (!rows.ok() && CheckStore(*database, /*create=*/false).ok() &&
      HasKeyRow(database, offer.cluster) && IsNotAllowed(CheckMayCreateTables(*database))) {
    return absl::OkStatus();
  }
  return WithAdvice(
      SettingsDiffer("no member of cluster " + offer.cluster + " uses " + database->display_url(),
                     "Name the members' database in --store"),
      {.why = "A join does not move the cluster's key to another database."});
}

absl::StatusOr<bool> ReplaceClusterKeys(const AgentConfig& config, const Joined& joined) {
  if (IsKeyWithheld(config, joined)) return true;
  if (!joined.bundle.store_url.empty() || IsRemoteStore(config)) return false;
  SOTTO_ASSIGN_OR_RETURN(KekRingRef keks, KeksFor(config, joined));
  const KeyPolicy policy = KeyPolicyOf(config, std::move(keks));
  SOTTO_ASSIGN_OR_RETURN(const ClusterKeyRef key,
                         ParseClusterKeyText(joined.bundle.key, joined.cluster, policy));
  const absl::StatusOr<bool> replaced = Replace(config, joined, key, policy);
  const std::string code = ErrorCode(replaced.status());
  const bool is_damaged = code == codes::kDbCorrupt || code == codes::kDbNotADatabase;
  return is_damaged && DeleteDefaultStore(config) ? Replace(config, joined, key, policy) : replaced;
}

absl::Status StoreWithheldKey(const AgentConfig& config, const Joined& joined) {
  if (!IsKeyWithheld(config, joined)) return absl::OkStatus();
  SOTTO_ASSIGN_OR_RETURN(const KekRingRef keks, KeksFor(config, joined));
  SOTTO_ASSIGN_OR_RETURN(ClusterKeyRef key, ParseClusterKeyText(joined.bundle.key, joined.cluster,
                                                                KeyPolicyOf(config, keks)));
  SOTTO_ASSIGN_OR_RETURN(key, WithGeneration(key, joined.bundle.generation));
  const AgentConfig::Node& node = config.node;
  SOTTO_RETURN_IF_ERROR(WriteKeyCache({node.state_dir, node.cluster, node.name},
                                      keks ? *keks : *PlainCacheKeks(),
                                      {UnixSeconds(), {{key, KeyState::kActive}}}));
  return StateDirectory(node.state_dir).Write(StateFile::kAccessRemovals, joined.bundle.withheld);
}

}  // namespace sotto
