#include "gossip/agent/keys/key_startup.h"

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "crypto/kek/envelope.h"
#include "gossip/agent/certs/issuer_files.h"
#include "gossip/agent/keys/database/access_removals.h"
#include "gossip/agent/keys/database/key_store.h"
#include "gossip/agent/keys/database/table_move.h"
#include "gossip/agent/keys/database/table_orders.h"
#include "gossip/agent/keys/database/table_repair.h"
#include "gossip/agent/keys/keyring/key_cache.h"
#include "gossip/agent/keys/keyring/key_lineage.h"
#include "gossip/agent/keys/revocation/key_ledger.h"
#include "gossip/agent/settings.h"
#include "gossip/base/clock.h"
#include "gossip/base/error_details.h"
#include "gossip/base/retry.h"
#include "gossip/base/status_macros.h"
#include "gossip/base/status_record.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"
#include "store/data_load.h"
#include "store/files/state_directory.h"
#include "store/ignored_tables.h"
#include "store/open_store.h"
#include "store/schema.h"
#include "store/systems_table.h"
#include "store/tables/first_key.h"
#include "store/tables/key_table.h"
#include "store/tables/lease_rows.h"
#include "store/tables/local_server.h"
#include "store/tables/owner_rows.h"

namespace sotto {
namespace {

// A name with two underscores would be read as a setting.
constexpr char kRollbackVariable[] = "SOTTO_ACCEPT_ROLLBACK";

KeyCachePlace KeyCachePlaceOf(const AgentConfig& config) {
  return {config.node.state_dir, config.node.cluster, config.node.name};
}

bool AllowsPlainCache(const AgentConfig& config) {
  return config.store.when_down == "cached-plain";
}

bool UsesKeyCache(const AgentConfig& config) {
  return config.store.when_down == "cached" || AllowsPlainCache(config);
}

// A node that knows members on other hosts must not generate a key. That would split the cluster.
bool KnowsOtherMachines(const AgentConfig& config, const std::vector<KnownPeer>& peers) {
  for (const KnownPeer& peer : peers) {
    for (const Endpoint& address : peer.addresses) {
      if (IsOutsideThisMachine(ToString(address), config.gossip.bind)) return true;
    }
  }
  return false;
}

// Reads the keyring from the key cache.
absl::StatusOr<NodeKeys> ReadCache(const AgentConfig& config, const KekRingRef& keks,
                                   uint64_t generation_seen) {
  SOTTO_ASSIGN_OR_RETURN(
      const KeyCache cache,
      ReadKeyCache(KeyCachePlaceOf(config), keks ? *keks : *PlainCacheKeks(), UnixSeconds()));
  if (cache.active()->generation() < generation_seen) {
    return CodedError(
        absl::StatusCode::kFailedPrecondition, codes::kKeyRollback,
        absl::StrCat(KeyCachePlaceOf(config).path(),
                     ": the cached cluster key is out of date: it is generation ",
                     cache.active()->generation(), ", but this node has already used generation ",
                     generation_seen));
  }
  NodeKeys ring;
  ring.sealing = cache.active()->id();
  for (const CachedKey& cached : cache.keys) {
    std::string wrapped;
    if (keks != nullptr) {
      SOTTO_ASSIGN_OR_RETURN(wrapped, WrapKey(*cached.key, *keks->active()));
    }
    ring.keys.push_back({cached.key, cached.state, std::move(wrapped)});
  }
  std::sort(ring.keys.begin(), ring.keys.end(), [](const NodeKey& one, const NodeKey& other) {
    return one.key->generation() > other.key->generation();
  });
  return ring;
}

std::shared_ptr<LocalKeyring> MakeKeyring(const KeyStartup& start, const KeyPolicy& policy,
                                          NodeKeys ring) {
  return std::make_shared<LocalKeyring>(
      LocalKeyring::Options{start.config.node.cluster, start.config.node.name, policy,
                            start.state->removed_keys(), KeyLineage::Load(start.state->folder())},
      std::move(ring));
}

void UseCachedKeys(const KeyStartup& start, const absl::Status& table_status, NodeKeys ring,
                   FirstKeys* keys) {
  keys->table_status = table_status;
  keys->from_cache = true;
  start.log({LogLevel::kWarn,
             "started_from_key_cache",
             {{"code", ErrorCode(table_status)},
              {"message", std::string(table_status.message())},
              {"key", ToString(ring.sealing)}}});
  keys->keyring = MakeKeyring(start, keys->policy, std::move(ring));
}

bool MayStartFromCache(const AgentConfig& config, const KeyPolicy& policy) {
  return UsesKeyCache(config) && (policy.keks != nullptr || AllowsPlainCache(config));
}

bool HasUsableCache(const AgentConfig& config, const KeyPolicy& policy) {
  return MayStartFromCache(config, policy) &&
         ReadCache(config, policy.keks, policy.generation_seen).ok();
}

// Starts from the key cache after the database failed with `table_status`. Returns that error if
// the cache is unusable or the failure needs an operator. A rejected login counts as an outage.
absl::Status StartWithoutTable(const KeyStartup& start, const absl::Status& table_status,
                               FirstKeys* keys) {
  const AgentConfig& config = start.config;
  const LogSink& log = start.log;
  const bool is_away = IsRetryable(table_status, RetryWithin::kService) ||
                       ErrorCode(table_status) == codes::kDbAuthFailed;
  if (!is_away || !MayStartFromCache(config, keys->policy)) return table_status;
  absl::StatusOr<NodeKeys> ring =
      ReadCache(config, keys->policy.keks, keys->policy.generation_seen);
  if (!ring.ok()) {
    log(StatusRecord(LogLevel::kWarn, "key_cache_unusable", ring.status()));
    return table_status;
  }
  UseCachedKeys(start, table_status, *std::move(ring), keys);
  return absl::OkStatus();
}

// Starts from the key cache if the members withhold the keys from the database. Returns whether it
// did. `probes`: also look for a restore that happened while this node was down.
bool StartWithWithheldKeys(const KeyStartup& start, bool probes, FirstKeys* keys) {
  const AgentConfig& config = start.config;
  // A new host has the key from its issuer in the cache.
  const bool may_use_cache = UsesKeyCache(config) || keys->policy.generation_seen == 0;
  if (!IsServerStore(config) || !may_use_cache || start.accept_rollback) return false;
  const std::string& state_dir = start.state->folder();
  AccessRemovals access(config.node.cluster, state_dir);
  if (probes) access.Probe(*keys->database);
  const absl::Status why = access.CheckNoneLost();
  if (why.ok()) return false;
  const absl::StatusOr<NodeKeys> ring =
      ReadCache(config, keys->policy.keks, keys->policy.generation_seen);
  if (!ring.ok()) return false;
  const bool is_known = KeyLineage::Load(state_dir).Knows(ring->sealing);
  if (!is_known && ReadKeyHistory(state_dir).labels.Judge(ring->sealing) == KeyMark::kDestroyed) {
    return false;
  }
  UseCachedKeys(start, why, *ring, keys);
  // If this fails, the first read of the repaired table adds the key to the lineage.
  if (!is_known) keys->keyring->NoteStored(*ring->Find(ring->sealing)).IgnoreError();
  return true;
}

void LogKeyCreated(const LogSink& log, Database& database, KeyId id, const std::string& row) {
  log({LogLevel::kInfo,
       "key_created",
       {{"key", ToString(id)}, {"row", row}, {"store", database.display_url()}}});
  if (const auto other = FindOtherSystemsTables(database))
    log({LogLevel::kWarn, "systems_table_ignored", {{"message", other->Text()}}});
}

// Reads the key from the Systems row. Creates a missing key if this node is allowed to.
absl::StatusOr<StoredKey> KeyOfSystems(const KeyStartup& start, const FirstKeys& keys) {
  const AgentConfig& config = start.config;
  const LogSink& log = start.log;
  SystemsTable systems(keys.database);
  KeyPolicy policy = keys.policy;
  if (start.accept_rollback) policy.generation_seen = 0;  // an encrypted key has a generation
  SOTTO_ASSIGN_OR_RETURN(StoredKey key,
                         start.is_read_only
                             ? LoadClusterKey(systems, config.node.cluster, policy)
                             : LoadOrCreateClusterKey(systems, config.node.cluster, policy));
  const std::string& state_dir = start.state->folder();
  if (key.row == kClusterKeyRow && !start.accept_rollback &&
      ReadKeyHistory(state_dir).has_own_row && !KeyLineage::Load(state_dir).Knows(key.key->id())) {
    return CodedError(
        absl::StatusCode::kFailedPrecondition, codes::kKeyRollback,
        absl::StrCat("the Systems table has no row named ", ClusterKeyRowOf(config.node.cluster),
                     ", and the key in ", key.row,
                     " may belong to another program. The database was probably restored from an "
                     "old backup"));
  }
  if (key.created) LogKeyCreated(log, *keys.database, key.key->id(), key.row);
  if (key.created && !config.gossip.join.empty() && IsLocalServer(config.store.url)) {
    log({LogLevel::kWarn,
         "key_may_be_alone",
         {{"message",
           "this node created a new cluster key. The nodes in gossip.join will reject this node "
           "unless they share its database. To use their key, run `sotto keys import --prepared "
           "--from FILE`, then `sotto keys activate FINGERPRINT`"}}});
  }
  return key;
}

void UseSingleKey(const KeyStartup& start, ClusterKeyRef key, FirstKeys* keys) {
  NodeKeys ring;
  ring.sealing = key->id();
  ring.keys.push_back({std::move(key), KeyState::kActive, ""});
  keys->keyring = MakeKeyring(start, keys->policy, std::move(ring));
}

// For a database role that may not use the key table.
absl::Status StartWithRowAlone(const KeyStartup& start, const absl::Status& why, FirstKeys* keys) {
  absl::StatusOr<StoredKey> key = KeyOfSystems(start, *keys);
  // `why` says why Systems was not created. The code stays, because a member may repair the table.
  if (ErrorCode(key.status()) == codes::kDbTableMissing) {
    return CodedError(key.status().code(), codes::kDbTableMissing,
                      absl::StrCat("the Systems table is missing: ", Describe(why)));
  }
  SOTTO_RETURN_IF_ERROR(key.status());
  UseSingleKey(start, std::move(key->key), keys);
  start.log(StatusRecord(LogLevel::kWarn, "no_key_table", why));
  return absl::OkStatus();
}

// Takes the keys of the table, or that of Systems if the table is missing or empty. A step
// fills the table later.
absl::Status PeekAtTable(const KeyStartup& start, FirstKeys* keys) {
  KeyTable table(keys->database, start.config.node.cluster);
  keys->keyring = MakeKeyring(start, keys->policy, NodeKeys());
  const TableRead look = keys->keyring->Look(table);
  if (!keys->keyring->ring().keys.empty()) {
    return IsServerStore(start.config)
               ? CheckKeyAtStart(*keys->keyring, start.state->folder(), table)
               : absl::OkStatus();
  }
  const std::string code = ErrorCode(look.status);
  if (code != codes::kKeyTableEmpty && code != codes::kDbTableMissing) return look.status;
  SOTTO_ASSIGN_OR_RETURN(StoredKey stored, KeyOfSystems(start, *keys));
  KeyRows first;
  first.keys.emplace_back();
  first.keys.back().generation = std::max<uint64_t>(stored.key->generation(), 1);
  first.keys.back().state = KeyState::kActive;
  const uint64_t seen = keys->policy.generation_seen;
  if (IsBehind(first, seen)) return Rollback(first, seen);
  UseSingleKey(start, std::move(stored.key), keys);
  return absl::OkStatus();
}

void GuardAgainstOtherClusters(const KeyStartup& start, FirstKeys* keys) {
  IdentityEvidence evidence = ReadIdentityEvidence(start.config, start.ca_pem);
  evidence.has_peers = !start.peers.empty();
  evidence.accepts_unknown_keys = start.accept_rollback && !start.restored_key;
  keys->identity =
      std::make_shared<ClusterIdentity>(start.config, std::move(evidence), start.unix_ms);
  keys->database->SetOwnerCheck(std::bind_front(&ClusterIdentity::Check, keys->identity));
}

absl::Status RenumberAfterMove(const KeyStartup& start, FirstKeys* keys) {
  uint64_t& seen = keys->policy.generation_seen;
  const uint64_t generation = GenerationAfterMove(start.config, *keys->database, seen);
  if (generation == std::exchange(seen, generation)) return absl::OkStatus();
  const auto removed = start.state->removed_keys();  // they must not return
  SOTTO_RETURN_IF_ERROR(start.state->AcceptRollbackTo(generation));
  return start.state->BumpWithKeys(generation, removed).status();
}

bool HasLockGate(const AgentConfig& config) {
  return UsesDatabaseLocks(config) && IsServerStore(config);
}

// Whether nothing suggests that the cluster has run before. Call it before the first write.
bool IsNewCluster(const KeyStartup& start, Database& database) {
  const NodeState& state = *start.state;
  const StateDirectory directory(state.folder());
  const bool has_state = state.boot_number() != 0 || !state.recovered().ok() ||
                         !start.peers.empty() || directory.Has(StateFile::kLeases) ||
                         directory.Has(StateFile::kLockVoters);
  if (has_state || !start.config.gossip.join.empty()) return false;
  const auto has_rows = [&start](SqlTransaction& transaction) {
    return HasClusterRows(transaction, start.config.node.cluster);
  };
  return !TransactForValue(database, SqlMode::kRead, has_rows).value_or(true);
}

// A new cluster has no voters, so database locks need no gate. A key that this node has just
// created proves that the cluster is new. After a failure, the gate creates the row.
void SkipLockGate(const AgentConfig& config, Database& database) {
  if (!HasLockGate(config)) return;
  const auto add = [&config](SqlTransaction& transaction) {
    return AddLockServerRow(transaction, config.node.cluster);
  };
  database.Transact(SqlMode::kLocked, add).IgnoreError();
}

absl::Status BeginCluster(const KeyStartup& start, const FirstKeys& keys, KeyTable& table) {
  const absl::Status recorded = keys.identity->Record(*keys.database);
  if (ErrorCode(recorded) == codes::kStoreOtherCluster) return recorded;
  SOTTO_ASSIGN_OR_RETURN(const ClusterKeyRef key, DrawClusterKey(table.cluster(), 1));
  const KeyMember node{start.config.node.name, {}, {}, "", table.Now()};
  SOTTO_ASSIGN_OR_RETURN(const bool is_stored, ClaimKeyRow(*keys.database, key, keys.policy, node));
  if (!is_stored) return absl::OkStatus();
  SkipLockGate(start.config, *keys.database);
  SOTTO_ASSIGN_OR_RETURN(const KeyRows rows, table.ReadWith({}));
  LogKeyCreated(start.log, *keys.database, key->id(), rows.row);
  return absl::OkStatus();
}

absl::Status AdoptFirstKey(const KeyStartup& start, const FirstKeys& keys, KeyTable& table) {
  const std::string& node = start.config.node.name;
  KeyPolicy policy = keys.policy;
  if (start.accept_rollback) policy.generation_seen = 0;
  const bool is_new =
      policy.may_create && HasLockGate(start.config) && IsNewCluster(start, *keys.database);
  if (policy.may_create) SOTTO_RETURN_IF_ERROR(BeginCluster(start, keys, table));
  const absl::StatusOr<StoredKey> key = KeyOfSystems(start, keys);
  absl::Status status = key.ok() ? table.Adopt(policy, node) : key.status();
  if (status.ok() && (key->created || is_new)) SkipLockGate(start.config, *keys.database);
  // A cluster that never started must not keep the next one from the shared row.
  if (!status.ok() && policy.may_create) table.ForgetMember(node).IgnoreError();
  return status;
}

// Reads the key table for the first time. If it has no row for this cluster, it adopts the key from
// the Systems row.
absl::Status ReadTable(const KeyStartup& start, FirstKeys* keys) {
  const AgentConfig& config = start.config;
  const LogSink& log = start.log;
  SOTTO_ASSIGN_OR_RETURN(const std::shared_ptr<KeyTable> table,
                         OpenKeyTable(keys->database, config.node.cluster, start.unix_ms));
  keys->keyring = MakeKeyring(start, keys->policy, NodeKeys());
  TableRead look = keys->keyring->Look(*table);
  if (ErrorCode(look.status) == codes::kKeyTableEmpty) {
    SOTTO_RETURN_IF_ERROR(AdoptFirstKey(start, *keys, *table));
    look = keys->keyring->Look(*table);
  }
  const std::string code = ErrorCode(look.status);
  if ((code == codes::kKeyRollback || code == codes::kKeyReturns) && start.accept_rollback) {
    absl::Status refusal = look.status;
    keys->keyring->AcceptRollback();
    look = keys->keyring->Look(*table);
    // Keep the stored generation if the table has no usable key.
    if (keys->keyring->ring().keys.empty()) return look.status;
    if (start.restored_key && keys->keyring->ring().sealing != *start.restored_key) return refusal;
    SOTTO_RETURN_IF_ERROR(
        start.state->AcceptRollbackTo(keys->keyring->ring().sealing_generation()));
    log({LogLevel::kWarn,
         "rollback_accepted",
         {{"generation", absl::StrCat(keys->keyring->ring().sealing_generation())}}});
  }
  // An invalid Systems row does not prevent the start if the key table has keys.
  if (keys->keyring->ring().keys.empty()) {
    if (IsServerStore(config)) RecordRefusedStart(*keys->keyring, *table);
    return look.status;
  }
  if (IsServerStore(config) && !start.accept_rollback) {
    SOTTO_RETURN_IF_ERROR(CheckKeyAtStart(*keys->keyring, start.state->folder(), *table));
  }
  keys->table_status = look.status;
  keys->identity->Record(*keys->database).IgnoreError();  // each step tries again
  // Write the row before this node appears alive, so that members know that it shares the database.
  const absl::Status acknowledged = table->Acknowledge(keys->keyring->Ack(table->Now()));
  if (!acknowledged.ok()) {
    log(StatusRecord(LogLevel::kWarn, "key_not_acknowledged", acknowledged));
  }
  return absl::OkStatus();
}

// Running members repair a shared database that is behind or lost, so a later start can succeed.
absl::Status RetryableIfRepairable(const KeyStartup& start, const absl::Status& status) {
  constexpr std::string_view kRepairable[] = {codes::kDbDatabaseMissing, codes::kDbTableMissing,
                                              codes::kKeyMissing,        codes::kKeyReturns,
                                              codes::kKeyRollback,       codes::kKeyTableEmpty};
  const std::string code = ErrorCode(status);
  if (!IsServerStore(start.config) || start.state->key_generation() == 0 || start.accept_rollback ||
      std::ranges::count(kRepairable, code) == 0) {
    return status;
  }
  return CodedError(
      absl::StatusCode::kUnavailable, code,
      absl::StrCat(
          status.message(),
          ". This node can start once a running member has repaired the database. If that "
          "takes longer than a minute, run `sotto status` on a member",
          MayHaveCaKey(start.state->folder())
              ? ". If it reports STORE_EXPOSED and no other issuer runs, accept the rollback "
                "(`sottod --accept-rollback`, or SOTTO_ACCEPT_ROLLBACK), and confirm the access "
                "removal here"
              : ""));
}

std::unique_ptr<KeyCacheKeeper> MakeKeyCache(const KeyStartup& start, const FirstKeys& keys) {
  const bool allows_plain = AllowsPlainCache(start.config);
  const bool is_withheld =
      UsesKeyCache(start.config) && ErrorCode(keys.table_status) == codes::kStoreExposed;
  const absl::Status removed = allows_plain || is_withheld
                                   ? absl::OkStatus()
                                   : RemovePlainKeyCache(KeyCachePlaceOf(start.config));
  if (!removed.ok()) {
    start.log(StatusRecord(LogLevel::kWarn, "key_cache_not_removed", removed));
  }
  if (!UsesKeyCache(start.config)) return nullptr;
  auto cache =
      std::make_unique<KeyCacheKeeper>(KeyCachePlaceOf(start.config), start.log, allows_plain);
  cache->SetKeks(keys.policy.keks);
  cache->SetWithheld(is_withheld, keys.keyring->ring());
  if (!keys.from_cache) cache->Note(keys.keyring->ring());
  return cache;
}

// A start creates missing tables, which would break a data load that is about to create them.
absl::Status CheckNoDataLoad(const KeyStartup& start, Database& database) {
  if (start.accept_rollback || !ReadKeyHistory(start.state->folder()).has_other_program)
    return absl::OkStatus();
  const absl::Status status = CheckDataLoaded(database);
  if (ErrorCode(status) != codes::kKeyMissing) return status;
  const SqlTime deadline = std::chrono::steady_clock::now() + std::chrono::seconds(5);
  return ReadSchemaVersion(database, deadline).value_or(0) > 0 ? absl::OkStatus() : status;
}

bool IsRollbackRefusal(const absl::Status& status) {
  return ErrorCode(status) == codes::kKeyRollback || ErrorCode(status) == codes::kKeyReturns;
}

absl::Status TryFirstKeys(const KeyStartup& start, KekRingRef keks, FirstKeys* keys) {
  const AgentConfig& config = start.config;
  keys->policy = KeyPolicyOf(config, std::move(keks));
  keys->policy.generation_seen = start.state->key_generation();
  // On a server, all hosts find the same key, whoever created it. A node that has used a key and
  // finds none has lost it, and a new one would start a second cluster.
  const bool is_first =
      IsServerStore(config) || (MayMintKey(config) && !KnowsOtherMachines(config, start.peers));
  keys->policy.may_create = keys->policy.generation_seen == 0 && is_first && !start.is_read_only;
  const StoreOptions options = StoreOptionsOf(config);
  keys->database = start.database;
  if (keys->database == nullptr) {
    SOTTO_ASSIGN_OR_RETURN(keys->database, OpenDatabase(config.store.url, options));
  }
  if (IsServerStore(config) && HasUsableCache(config, keys->policy)) {
    keys->database->SkipFirstLookUpWait();
  }
  GuardAgainstOtherClusters(start, keys);
  if (StartWithWithheldKeys(start, /*probes=*/false, keys)) return absl::OkStatus();
  absl::Status status = CheckNoDataLoad(start, *keys->database);
  if (status.ok()) status = CheckStore(*keys->database, options.create);
  if (status.ok()) status = RenumberAfterMove(start, keys);
  if (start.is_read_only) {
    SOTTO_RETURN_IF_ERROR(status);
    status = PeekAtTable(start, keys);
  } else if (status.ok()) {
    status = ReadTable(start, keys);
  }
  if (status.ok()) return absl::OkStatus();
  if (IsRollbackRefusal(status) && StartWithWithheldKeys(start, /*probes=*/true, keys)) {
    return absl::OkStatus();
  }
  return IsNotAllowed(status) ? StartWithRowAlone(start, status, keys)
                              : StartWithoutTable(start, status, keys);
}

// The key that this node would encrypt with after accepting a rollback.
absl::StatusOr<KeyId> ReadRestoredKey(const std::string& cluster, const FirstKeys& keys) {
  const absl::StatusOr<KeyRows> rows = KeyTable(keys.database, cluster).ReadWith({});
  if (rows.ok() && rows->active() != nullptr) return rows->active()->id;
  SystemsTable systems(keys.database);
  KeyPolicy policy = keys.policy;
  policy.generation_seen = 0;
  SOTTO_ASSIGN_OR_RETURN(const StoredKey stored, LoadClusterKey(systems, cluster, policy));
  return stored.key->id();
}

// The item of kRollbackVariable that accepts this rollback and no later one. It uses fingerprints
// where it can, and otherwise the boot number, which each start raises.
std::string RollbackConsent(KeyId restored, const NodeState& state) {
  const std::optional<KeyId> abandoned = ReadKeyHistory(state.folder()).ActiveKey();
  return absl::StrCat(
      ToString(restored), "-replaces-",
      abandoned ? ToString(*abandoned) : absl::StrCat("boot-", state.boot_number()));
}

bool HasRollbackConsent(const std::string& consent) {
  const char* const list = std::getenv(kRollbackVariable);
  if (list == nullptr) return false;
  const std::vector<std::string> items = absl::StrSplit(list, absl::ByAnyChar(", \n"));
  return std::ranges::count(items, consent) > 0;
}

}  // namespace

absl::StatusOr<FirstKeys> ReadFirstKeys(const KeyStartup& start, KekRingRef keks) {
  FirstKeys keys;
  const absl::Status failure = TryFirstKeys(start, keks, &keys);
  if (failure.ok()) return keys;
  absl::Status status = start.is_read_only ? failure : RetryableIfRepairable(start, failure);
  if (!IsRollbackRefusal(status) || start.accept_rollback) return status;
  const absl::StatusOr<KeyId> restored = ReadRestoredKey(start.config.node.cluster, keys);
  if (!restored.ok()) return status;
  const std::string consent = RollbackConsent(*restored, *start.state);
  if (!HasRollbackConsent(consent)) {
    return AdvisedError(
        status.code(), ErrorCode(status),
        absl::StrCat(failure.message(),
                     ". If you restored the database on purpose and no running member can repair "
                     "it, start this node with ",
                     kRollbackVariable, "=", consent,
                     " in its environment. Then rotate the key. After `sotto store take-over "
                     "--compromised`, start it with an empty state directory instead. In any other "
                     "case, run `sotto explain ",
                     ErrorCode(status), "`"));
  }
  KeyStartup accepting = start;
  accepting.accept_rollback = true;
  accepting.restored_key = *restored;
  accepting.is_read_only = false;  // only ReadTable accepts a rollback
  accepting.database = keys.database;
  keys = {};
  SOTTO_RETURN_IF_ERROR(TryFirstKeys(accepting, std::move(keks), &keys));
  return keys;
}

absl::Status RecordStart(const LocalKeyring& keyring, NodeState* state) {
  return state->BumpWithKeys(keyring.generation_seen(), keyring.removed()).status();
}

KeyOptions KeyOptionsOf(const KeyStartup& start, const FirstKeys& keys) {
  const AgentConfig& config = start.config;
  KeyOptions options;
  options.cluster = config.node.cluster;
  options.node = config.node.name;
  options.poll = std::chrono::milliseconds(config.store.poll.millis());
  options.rotation.interval_ms = config.rotation.interval.millis();
  options.rotation.retire_after_ms = config.rotation.retire_after.millis();
  options.rotation.is_sole_reader = config.store.sole_reader;
  options.frames_max = static_cast<uint64_t>(config.rotation.frames_max);
  options.table_status = keys.table_status;
  options.from_cache = keys.from_cache;
  options.database = keys.database;
  options.keyring = keys.keyring;
  options.state = start.state;
  options.identity = keys.identity;
  options.cache = MakeKeyCache(start, keys);
  options.may_create_tables = StoreOptionsOf(config).create;
  if (!IsServerStore(config)) {
    options.sharing.kind = DatabaseKind::kFile;
  } else if (IsLocalServer(config.store.url)) {
    options.sharing.kind = DatabaseKind::kLocalServer;
  }
  options.sharing.state_dir = config.node.state_dir;
  options.sharing.poll = options.poll;
  for (const KnownPeer& peer : start.peers) options.sharing.known.push_back(peer.name);
  return options;
}

absl::StatusOr<KeyOptions> OpenKeys(const KeyStartup& start, KekRingRef keks) {
  SOTTO_ASSIGN_OR_RETURN(const FirstKeys keys, ReadFirstKeys(start, std::move(keks)));
  SOTTO_RETURN_IF_ERROR(RecordStart(*keys.keyring, start.state.get()));
  return KeyOptionsOf(start, keys);
}

}  // namespace sotto
