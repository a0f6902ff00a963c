#include "gossip/agent/findings/setup_advice.h"

#include <iterator>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "sotto/error_codes.h"

namespace sotto {
namespace setup_advice {

using enum NodeSetup::Bit;

// In the order of the bits.
constexpr const char* kLabels[] = {"a replica",
                                   "a company certificate",
                                   "a cluster that is changing to company certificates",
                                   "a database server",
                                   "locks from the database",
                                   "an embedded node",
                                   "the container image"};

constexpr std::string_view kStopped = "DAEMON_GONE DAEMON_UNREACHABLE LEFT";
constexpr std::string_view kExpiry =
    "CA_EXPIRED CA_EXPIRES_SOON CERT_EXPIRED CERT_EXPIRES_SOON TLS_REFUSED_EXPIRED";
constexpr std::string_view kRevoked = "CERT_REVOKED EVICTED TLS_REFUSED_REVOKED";
constexpr std::string_view kOtherKey = "KEY_BEHIND KEY_MISMATCH KEY_MISSING KEY_SPLIT LOCKED_OUT";

// The first row that matches applies.
constexpr SetupAdvice kRows[] = {
    // The process.
    {kEmbedded, kStopped, "Start the program that embeds this node, or read its log."},
    {kEmbedded, codes::kDaemonTimeout,
     "Try again with a longer --timeout. If that fails too, check the program that embeds this "
     "node."},
    {kReplica, kStopped, "Start the replica, or read its log."},
    {kReplica | kEmbedded, codes::kRestartNeeded,
     "Run `sotto config check`, then restart the program. Or undo the changes and reload.",
     "Test the settings, then restart the program that runs $0", "sotto config check"},
    {kImage,
     "DAEMON_GONE DAEMON_TIMEOUT DAEMON_UNREACHABLE LEFT NODE_UNRESPONSIVE RESTART_NEEDED "
     "START_FAILED STATE_IN_USE",
     "Read the log of the node's container. Restart that container if necessary."},
    {kImage, "DAEMON_FORBIDDEN NEEDS_ROOT NOT_PERMITTED",
     "Run the command in the container of `sotto run`, as its user. An application needs "
     "admin.app_socket and the group in admin.app_group: see docs/kubernetes.md."},
    {kImage,
     "ADMIN_FOLDER_UNSAFE ADMIN_FOLDER_UNUSABLE ADMIN_GROUP_SHUT_OUT ADMIN_SOCKET_UNUSABLE "
     "DB_UNREADABLE FILE_NOT_REGULAR FILE_UNREADABLE FILE_UNWRITABLE FILE_WRITABLE "
     "FILE_WRONG_OWNER FOLDER_UNWRITABLE FOLDER_WRITABLE HANDLER_NOT_EXECUTABLE SECRET_READABLE "
     "STATE_UNREADABLE STATE_UNWRITABLE",
     "Check that the path is on a volume that the container's user can use. An emptyDir with a "
     "secret needs `medium: Memory`. To repair files, mount the volume in a container that has a "
     "shell."},
    {kReplica, codes::kStateOtherNode, "Give the replica an empty node.state_dir."},

    // Members.
    {kReplica, "MEMBER_DEAD died",
     "A replaced replica drops off the list by itself. If the member should be running, read its "
     "log and check the network. Remove a host that is gone for good with `sotto forget {member}`.",
     "A replaced replica drops off the list by itself. If $0 should be running, read the log there "
     "and check the network. If it is a host that is gone for good",
     "sotto forget $1"},
    {kReplica, codes::kContactsUnreached,
     "Give each replica its own address in gossip.bind. Allow UDP and TCP between the replicas, "
     "and test each address with `nc -vz {contact}`. Then compare sync.tls.ca."},

    // Certificates.
    {kCompanyCertificate, kExpiry,
     "Check the clocks and the tool that renews the certificate. The node loads new files by "
     "itself. To replace a CA, see docs/company-certificates.md#renewal."},
    {kReplica, kExpiry,
     "Check the clocks. If they are right, restart the replica with a new certificate. A replica "
     "with sync.tls.ca_key needs a new CA instead: docs/replicas.md#replace-the-ca."},
    {kCompanyCertificate, kRevoked,
     "To readmit the host, get a new certificate from its CA, and restart the node. After an "
     "eviction by an issuer, the host also needs a new name: "
     "docs/company-certificates.md#change-a-running-cluster."},
    {kReplica, kRevoked, "Replace the replica with one that has a new name and certificate."},
    {kCompanyCertificate | kReplica, "CERT_UNTRUSTED TLS_REFUSED_UNKNOWN_CA",
     "Compare sync.tls.ca on both nodes. While you replace a CA, list both CAs there on all nodes. "
     "Append any intermediate certificates to sync.tls.cert. If another CA signed the certificate, "
     "get a new one from the right CA."},
    {kCompanyCertificate | kLeavingSottoCa | kReplica,
     "CERT_KEY_KIND CERT_KEY_MISMATCH CERT_MISSING CERT_NO_IDENTITY CERT_NO_USAGE "
     "CERT_OTHER_CLUSTER CERT_UNREADABLE CERT_WEAK_KEY CERT_WRONG_NAME CERT_WRONG_ROLE "
     "CERT_WRONG_USAGE KEY_FILE_UNREADABLE SIGN_FAILED",
     "If the certificate belongs to one of your nodes, run `sotto config check` there. Correct the "
     "settings that it names, or get a new certificate from the CA."},
    {kCompanyCertificate, "CRL_EXPIRED CRL_EXPIRES_SOON CRL_MISSING",
     "Put the CA's current list into the file of sync.tls.crl on every node."},
    {kCompanyCertificate | kLeavingSottoCa, codes::kNoIssuer,
     "If the cluster has an issuer, run the command there. Company certificates need no issuer. "
     "docs/company-certificates.md says how to remove a host, and how to finish the change from "
     "sotto's CA.",
     "If the cluster is changing to company certificates, finish all steps of "
     "docs/company-certificates.md#change-a-running-cluster. Otherwise, run"},
    {kReplica, codes::kNoIssuer,
     "Replicas join by themselves and cannot be evicted. To shut out a compromised replica, see "
     "docs/replicas.md#after-a-compromise.",
     "Start an issuer, or restore one on a host that is not a replica. For the steps"},

    // Keys.
    {kReplica, kOtherKey,
     "Compare store.url on the members, and restore their access to the database. If it was "
     "emptied, load its dump or run `sotto keys verify --repair`. Replace a replica that still has "
     "an old key.",
     "Restore the database access of $1, or replace that replica. For the steps"},
    {kCompanyCertificate, kOtherKey,
     "With a shared database, compare store.url on the members, and restore their access to it. If "
     "it was emptied, load its dump or run `sotto keys verify --repair`. With per-node databases, "
     "run `sotto keys export --to FILE` on an up-to-date node, and `sotto keys import --from FILE "
     "--replace` on the other.",
     "Give the current key to each host that has the old one. For the steps"},
    {kReplica, codes::kKeyNotDestroyed,
     "A departed replica stops counting after a few minutes, so wait. Repair any other member that "
     "is named, or lock it out with `sotto keys rotate --now --yes-lock-out NAME`. For a note "
     "about Systems, run the SQL that `sotto keys status` prints."},
    {kReplica, codes::kKeyStillNeeded,
     "A departed replica stops counting after a few minutes, so wait. Start any other member that "
     "is named, remove it with `sotto forget {member}`, or repeat the command with --yes-lock-out "
     "NAME."},
    {kCompanyCertificate | kReplica, codes::kPeerKeyBad,
     "Find the member in the log, and stop it. If it is compromised, also revoke its certificate "
     "and its database access."},

    // The database and locks.
    {kCompanyCertificate, codes::kDbMissing,
     "Check store.url with `sotto config show --origin`. If the file is lost, import the cluster "
     "key from a member: docs/manual-setup.md. Set store.create = true only on the first node of a "
     "new cluster."},
    {kServerStore, codes::kDbReadOnly,
     "During a failover, wait: the node retries by itself. Otherwise, make the server writable, "
     "or put the primary in store.url."},
    {kServerStore, codes::kDbLocked,
     "Find the session and finish its transaction. Use pg_stat_activity for PostgreSQL, or SHOW "
     "PROCESSLIST for MySQL."},
    {kServerStore, codes::kDbCorrupt,
     "Read the server's log. On MySQL, confirm with CHECK TABLE. Then restore a backup."},
    {kReplica, codes::kStoreOtherCluster,
     "Check store.url, and that sync.tls.ca has the CA of the other replicas. After a compromise, "
     "never trust the old CA again: follow docs/replicas.md#after-a-compromise. For a planned "
     "change of the CA, list both CAs in sync.tls.ca. If the database is a copy for a new cluster, "
     "run `sotto store take-over` once."},
    {kReplica, codes::kDiscoveryFailed,
     "Repair the database error that `sotto status` names. Replicas need write access to find each "
     "other."},
    // If members lack the setting, the message itself names them and the setting.
    {kDatabaseLocks, codes::kLockNoMajority,
     "Run `sotto status` to see the cause. If the database has failed, repair it. It needs exactly "
     "one writable server, and the table needs its primary key. Locks resume by themselves once "
     "the cause is gone.",
     "Locks resume by themselves once the cause is gone. To check, run this on $1",
     "sotto lock ls"},
    {kDatabaseLocks, codes::kLockLost,
     "Run `sotto status` to check the database, then acquire the lock again. Use a longer TTL if "
     "short outages should not stop the holder."},
    {kDatabaseLocks, codes::kLockResetNeeded,
     "Run `sotto status` to see the cause. Repair the database, or set locks.granted_by = "
     "\"database\" on the members that lack it. Locks then resume by themselves."},
};

}  // namespace setup_advice

std::vector<const SetupAdvice*> AdviceVariants(std::string_view code) {
  const auto padded = [](std::string_view words) { return " " + std::string(words) + " "; };
  std::vector<const SetupAdvice*> variants;
  for (const SetupAdvice& row : setup_advice::kRows) {
    if (absl::StrContains(padded(row.codes), padded(code))) variants.push_back(&row);
  }
  return variants;
}

const SetupAdvice* FindSetupAdvice(std::string_view code, int setup) {
  for (const SetupAdvice* variant : AdviceVariants(code)) {
    if ((variant->when & setup) != 0) return variant;
  }
  return nullptr;
}

std::string LabelledFix(const SetupAdvice& advice) {
  std::vector<std::string> labels;
  for (size_t bit = 0; bit < std::size(setup_advice::kLabels); ++bit) {
    if ((advice.when & (1 << bit)) != 0) labels.emplace_back(setup_advice::kLabels[bit]);
  }
  return absl::StrCat("For ", absl::StrJoin(labels, " or "), ": ", std::string(advice.fix));
}

}  // namespace sotto
