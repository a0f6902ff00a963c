// Decides whether the rows under this cluster's name belong to this cluster (decision 0057).
//
// The database and the state directory hold a random id. If the two differ or one is missing, the
// CAs and the keys decide. This prevents accidents: whoever can write the database can forge an id.
// Threads: safe. Calls block on the database and the disk. Errors: those of sql.h, and
//   STORE_OTHER_CLUSTER  FAILED_PRECONDITION
#ifndef SOTTO_GOSSIP_AGENT_KEYS_DATABASE_CLUSTER_IDENTITY_H_
#define SOTTO_GOSSIP_AGENT_KEYS_DATABASE_CLUSTER_IDENTITY_H_

#include <cstdint>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "gossip/base/mutex.h"
#include "sotto/agent_config.h"
#include "sotto/certificate.h"
#include "store/tables/first_key.h"
#include "store/tables/key_table.h"

namespace sotto {

// What a host knows about its cluster, apart from the id.
struct IdentityEvidence {
  // One node's bundle must not displace those of the others in the database. Only this many CAs of
  // a bundle count, plus those of the node's own chain.
  static constexpr size_t kCasMax = 24;

  std::vector<CertificateRef> cas;  // empty: unknown
  std::string cert_pem;             // the node's own chain; only needed above kCasMax
  std::set<KeyId> keys;             // current and former ones; empty for a new host
  uint64_t generation = 0;          // the highest that it has used
  bool has_own_row = false;
  bool has_peers = false;
  bool accepts_unknown_keys = false;  // the operator has chosen this database
};

// Reads the state directory without locking it. An empty `ca_pem` means the configured CAs.
// The CAs that a rotation has introduced are added to them.
IdentityEvidence ReadIdentityEvidence(const AgentConfig& config, std::string_view ca_pem = {});

class ClusterIdentity {
 public:
  // `clock`: null for the system clock.
  ClusterIdentity(const AgentConfig& config, IdentityEvidence evidence,
                  KeyTable::Clock clock = nullptr);

  void SetEvidence(IdentityEvidence evidence);

  // For Database::SetOwnerCheck. It reads one row if the ids match.
  absl::Status Check(SqlTransaction& transaction);
  // Stores the id and this node's CAs if the last Check missed them, or if `is_forced`.
  // Also STATE_UNWRITABLE.
  absl::Status Record(Database& database, bool is_forced = false);
  // Replaces another cluster's rows with a new key and this identity. Returns the key's Systems
  // row, or an empty string if no key was replaced. `database` must have no owner check.
  absl::StatusOr<std::string> TakeOver(Database& database, const KeyPolicy& policy,
                                       const std::string& actor);
  // Replaces this cluster's key, members and identity after a compromise, whoever the rows seem to
  // belong to. Returns the key's Systems row. `database` must have no owner check.
  // STORE_OTHER_CLUSTER: a node may still run. KEY_EXPOSED: the CA has not been replaced.
  absl::StatusOr<std::string> TakeOverCompromised(Database& database, const KeyPolicy& policy,
                                                  const std::string& actor);
  // For `sotto init`: deletes the rows of a former cluster with this name, and returns how the new
  // one gets its key. `database` must have no owner check.
  absl::StatusOr<FirstKeyPlan> PrepareNewCluster(Database& database, const KeyPolicy& policy,
                                                 const std::string& actor);

 private:
  struct Finding;
  // As File in cluster_identity.proto.
  struct Sighting {
    uint64_t id = 0, database = 0;
    int64_t seen_ms = 0;
  };

  absl::StatusOr<Finding> Examine(SqlTransaction& transaction)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  absl::Status JudgeKeys(SqlTransaction& transaction, const KeyRows& rows, Finding* found) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  absl::Status CheckSharedRow(SqlTransaction& transaction, const KeyRows& rows) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  absl::Status CheckCaReplaced(SqlTransaction& transaction) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  absl::StatusOr<ClusterKeyRef> DrawReplacement() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  absl::Status WriteIfAllowed(SqlTransaction& transaction, bool is_forced)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  absl::Status WriteRow(SqlTransaction& transaction, Finding found, uint64_t generation) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  absl::Status Save();

  const std::string cluster_, node_, state_dir_;
  const bool is_server_;
  const KeyTable::Clock clock_;
  Mutex file_mutex_;
  Sighting saved_ ABSL_GUARDED_BY(file_mutex_);
  Mutex mutex_ ABSL_ACQUIRED_AFTER(file_mutex_);  // taken inside a transaction
  IdentityEvidence evidence_ ABSL_GUARDED_BY(mutex_);
  std::set<uint64_t> cas_ ABSL_GUARDED_BY(mutex_);  // as in the row
  Sighting own_ ABSL_GUARDED_BY(mutex_);
  bool has_seen_own_rows_ ABSL_GUARDED_BY(mutex_) = false;  // since this process started
  bool is_row_due_ ABSL_GUARDED_BY(mutex_) = false;         // by the last Check
  bool is_foreign_ ABSL_GUARDED_BY(mutex_) = false;         // by the last Check
  int64_t denied_ms_ ABSL_GUARDED_BY(mutex_) = 0;  // when the database last refused the write
};

// For commands that run without a node. The only error is STORE_OTHER_CLUSTER, because the
// command's own calls report the others.
absl::Status CheckStoreOwner(const AgentConfig& config, IdentityEvidence evidence,
                             Database& database);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_DATABASE_CLUSTER_IDENTITY_H_
