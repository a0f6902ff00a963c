#include "gossip/agent/keys/exchange/join_secrets.h"

#include <chrono>
#include <string>
#include <utility>

#include "crypto/base64.h"
#include "gossip/agent/keys/database/table_repair.h"
#include "gossip/agent/settings.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/schema.h"

namespace sotto {
namespace {

// The joining host waits 4 s for the whole exchange.
constexpr std::chrono::seconds kAdmissionReadTimeout{2};

// Reads only the Systems row if sotto's own tables are missing or forbidden.
absl::StatusOr<ClusterRows> ReadRowsForAdmission(Database& database, const std::string& cluster) {
  const SqlTime deadline = std::chrono::steady_clock::now() + kAdmissionReadTimeout;
  const auto read = [&](bool has_tables) {
    const auto query = [&](SqlTransaction& transaction) {
      return ReadKeyRows(transaction, cluster, /*lock=*/false, has_tables);
    };
    return TransactForValue(database, SqlMode::kRead, query, deadline);
  };
  absl::StatusOr<ClusterRows> rows = read(/*has_tables=*/true);
  if (ErrorCode(rows.status()) == codes::kDbTableMissing || IsNotAllowed(rows.status()))
    return read(/*has_tables=*/false);
  return rows;
}

// Whether a host that starts from `rows` encrypts with the key of `ring` or with a successor.
bool HasCurrentKey(const ClusterRows& rows, const NodeKeys& ring, const LocalKeyring& keyring) {
  if (rows.keys.empty()) {
    const auto key = ParseClusterKey(rows.value, keyring.cluster(), keyring.policy());
    return key.ok() && (*key)->id() == ring.sealing &&
           (*key)->generation() >= ring.sealing_generation();
  }
  const KeyRow* active = rows.active();
  return active != nullptr && rows.Find(ring.sealing) != nullptr &&
         active->generation >= ring.sealing_generation();
}

// A new host remembers no key, so it cannot detect an outdated database by itself.
absl::Status CheckDatabaseForNewHost(Database& database, const LocalKeyring& keyring,
                                     const KekRingRef& keks, const Roster& roster) {
  const auto refuse = [](const std::string& why) {
    return CodedError(absl::StatusCode::kUnavailable, codes::kIssuerNotSynced,
                      why + ". The token is still valid");
  };
  const NodeKeys ring = keyring.ring();  // first, so that a concurrent rotation is no rollback
  const absl::StatusOr<ClusterRows> rows = ReadRowsForAdmission(database, keyring.cluster());
  if (!rows.ok())
    return refuse("the issuer cannot read the cluster's database: " + Describe(rows.status()));
  if (!HasCurrentKey(*rows, ring, keyring) || LostGeneration(*rows, roster) != 0) {
    return refuse(
        "the cluster's database lacks the current key. Try again when the members have repaired "
        "it");
  }
  const std::string& stored = rows->keys.empty() ? rows->value : rows->active()->value;
  if (keks == nullptr || WrappingKekOf(stored) == keks->active()->id()) return absl::OkStatus();
  return refuse(
      "a new host gets only the active KEK, and the stored key is not encrypted with it yet. Run "
      "`sotto kek rekey` on a member");
}

}  // namespace

absl::StatusOr<JoinBundle> CollectJoinSecrets(const AgentConfig& config,
                                              const LocalKeyring& keyring, Database& database,
                                              const Roster& roster, AccessRemovals* access) {
  JoinBundle bundle;
  bundle.profile = config.gossip.profile;
  const KekRingRef keks = keyring.policy().keks;
  if (access != nullptr) {
    // A host imports its key into a local server, which may have been restored since the last step.
    if (!IsRemoteStore(config)) access->Probe(database);
    bundle.withheld = access->EncodeLost();
  }
  if (IsRemoteStore(config) && bundle.withheld.empty())
    SOTTO_RETURN_IF_ERROR(CheckDatabaseForNewHost(database, keyring, keks, roster));
  if (keks != nullptr) bundle.kek = EncodeBase64(keks->active()->secret().view());
  if (IsRemoteStore(config)) {
    bundle.store_url = config.store.url;
    if (bundle.withheld.empty()) return bundle;
  }
  const NodeKeys ring = keyring.ring();
  const NodeKey* sealing = ring.Find(ring.sealing);
  if (sealing == nullptr) {
    return CodedError(absl::StatusCode::kFailedPrecondition, codes::kKeyMissing,
                      "the inviting host has no cluster key");
  }
  bundle.generation = sealing->key->generation();
  bundle.key = EncodeBase64(sealing->key->secret().view());
  return bundle;
}

}  // namespace sotto
