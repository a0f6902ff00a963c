// Pages about the steps of a rotation and the key table. Sorted by code.
#include "gossip/server/codes/code_pages_internal.h"

namespace sotto::internal {
namespace {

constexpr CodeInfo kRotationPages[] = {
    {"EVICTION_UNCONFIRMED", "A live member has not confirmed an eviction.",
     "The member cannot write to its disk, did not answer in time, or runs a release that does not "
     "know evictions. The eviction is recorded, and the members keep spreading it.",
     "Run `sotto status` on the named members. Free disk space there, or upgrade them."},
    {"KEY_EXPOSED", "The cluster still uses a key that an evicted host has, or that has leaked.",
     "The members replace such a key automatically, usually within seconds. A live member that "
     "cannot store the new key holds up the change.",
     "Run `sotto keys status`. It names the member and its problem."},
    {"KEY_NOT_DESTROYED", "Some members may still accept a leaked key, or Systems still holds it.",
     "Leaked keys are destroyed only when every known host uses a newer key, because a host that "
     "is down would be locked out. A member of an unsupported release cannot confirm the "
     "destruction. As a note, the code means that the row ClusterEncryptionKey still holds a "
     "leaked or exposed key. A cluster with its own row does not write that one.",
     "Start or upgrade the named hosts. To lock out a host that is down, run `sotto keys rotate "
     "--now --yes-lock-out NAME`. For the note, run the SQL that `sotto keys status` prints. If "
     "another cluster uses the row, run `sotto keys rotate --now` there instead."},
    {"STORE_EXPOSED", "An evicted host may still read the cluster key from the shared database.",
     "An eviction cannot revoke the host's database login, and a password change closes no open "
     "connection. sotto notices an evicted node that writes to the database. It cannot detect a "
     "host that only reads. A restore of the database can bring a disabled login back, so the "
     "members then write no key until you confirm the removal again.",
     "Disable the host's role, or change the password of a shared role. End the role's connections "
     "with `SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'ROLE'` "
     "(PostgreSQL) or `KILL USER 'ROLE'` (MariaDB). Restart any connection pooler or proxy, such "
     "as pgbouncer, after it has the changed login, because its clients stay connected. Then run "
     "`sotto evict NAME --access-removed` on an issuer, which changes the key again. Use one role "
     "per host; see docs/database.md."},
    {"INTERRUPTED", "The command was interrupted before it finished.",
     "It received Ctrl-C or SIGTERM. Completed steps are not undone.",
     "Run the same command again. If a rotation has already activated its key, run `sotto keys "
     "status --wait` instead."},
    {"KEY_AHEAD",
     "A member offered a key whose generation is far ahead of every key that this node knows.",
     "This node's database was unreachable for many rotations, or the key was not created by a "
     "normal rotation.",
     "Restore access to the database so that this node can read the keys from it. The log shows "
     "which member offered the key."},
    {"KEY_NOT_ACTIVATED",
     "A scheduled key rotation is blocked by a key that was prepared but never activated.",
     "Someone ran `sotto keys prepare`, or interrupted `sotto keys rotate`, and did not finish "
     "the rotation.",
     "Finish the rotation with `sotto keys rotate`, or discard the prepared key with `sotto keys "
     "remove GEN`."},
    {"KEY_NOT_IN_STORE", "A member offered a key that is not in this node's database.",
     "The two nodes use different databases, or the key was not created by a normal rotation.",
     "Use the same store.url on all nodes, or import the key here with `sotto keys import "
     "--prepared --from FILE`."},
    {"KEY_NOT_SPREAD", "The key cannot be activated because some live members do not have it yet.",
     "Those members have not polled the database yet, cannot reach it, or cannot decrypt the key. "
     "`sotto keys verify` shows whether they use a copy of the database.",
     "Check `sotto keys status`, fix the blocked members, and run `sotto keys rotate` again. Add "
     "--skip NAME to continue without a member. With per-node databases, you can also run `sotto "
     "keys import --prepared --from FILE` on those members."},
    {"KEY_OF_TWO_CLUSTERS", "Two clusters that share a database use the same cluster key.",
     "Neither cluster has its own key row, so both read the row ClusterEncryptionKey, or the key "
     "was copied.",
     "Give each cluster its own row: `INSERT INTO Systems SELECT 'ClusterEncryptionKey:NAME', "
     "Value FROM Systems WHERE Name = 'ClusterEncryptionKey'`. Then run `sotto keys rotate` in "
     "one of the clusters."},
    {"KEY_RETURNS", "A retired or removed key cannot be made active again.",
     "A manual edit or a restored backup put an old key back into the Systems or ClusterKeys "
     "table. An imported key can also be older than this host's last `sotto keys rotate --now`.",
     "After an edit or a restore, write the current key back with `sotto keys verify --repair`. If "
     "all other nodes really use that key, stop this node, run `sotto keys import --from FILE "
     "--replace` here, and start the node again. If a start fails with this error, also see `sotto "
     "explain KEY_ROLLBACK`."},
    {"KEY_REUSED", "An earlier cluster in this database had the active key.",
     "The new cluster kept the key in the Systems table, because another program may read it. "
     "Hosts "
     "and backups of the earlier cluster may still have the key.",
     "Run `sotto keys rotate`, or write a new key into the row. Then restart any other program "
     "that reads the row."},
    {"KEY_ROW_IGNORED", "The cluster has its own key row, and ignores ClusterEncryptionKey.",
     "The row ClusterEncryptionKey:CLUSTER takes precedence. An operator added it, or sotto did so "
     "to protect the key of another cluster or program.",
     "Nothing needs repair. To rotate with SQL, update the cluster's own row. Only a new cluster "
     "can use the shared row instead: "
     "run `sotto reset` on every host, delete the own row from Systems, delete the rows of "
     "clusters that no longer exist from ClusterMembers, and run `sotto init`."},
    {"KEY_SEAL_STALLED", "The new key is active, but a live member still encrypts with an old key.",
     "The member cannot reach its database, is overloaded, or has just gone down. Its packets are "
     "accepted until the old key is removed.",
     "Find the member with `sotto keys status` and check its log. Then wait for it with `sotto "
     "keys status --wait`."},
    {"KEY_SELF_TEST", "A key failed its encrypt-and-decrypt self-test.",
     "The OpenSSL library is broken, or the host's memory is faulty. The key's value cannot cause "
     "this.",
     "Restart the node. If the error persists, test the hardware and check `openssl version -a`."},
    {"KEY_SPLIT", "Members reach each other, but use different cluster keys.",
     "Some hosts missed `sotto keys rotate --now`, or were restored from a backup with an old key. "
     "They stay locked out, even if they are the majority.",
     "For each host with the old key, run `sotto invite NAME` on an issuer with the current key, "
     "and `sotto join TOKEN` on the host. If no issuer has the current key, first run `sotto "
     "issuer add --recovery FILE` on a host that has it."},
    {"KEY_SPREAD_STALLED",
     "The rotation stalled because a live member has not confirmed the new key.",
     "The member has an outdated key-encryption key (KEK), cannot reach its database, or is not "
     "responding. The new key has not been activated.",
     "Check `sotto keys status`, fix the member, and resume with `sotto keys rotate`. To continue "
     "without the member, use `sotto keys rotate --skip NAME`."},
    {"KEY_STATE", "The operation is not allowed in the key's current state.",
     "A key moves from PREPARED to ACTIVE to RETIRED to REMOVED, and never back. Exactly one key "
     "is ACTIVE.",
     "Show the states with `sotto keys ls --removed`, and check the key table with `sotto keys "
     "verify`."},
    {"KEY_STILL_NEEDED",
     "The key cannot be removed because some members have not switched to a newer key.",
     "Those members were down during the rotation. Without this key, they cannot gossip until "
     "they get a newer key from the database or from another member. A shared database keeps the "
     "key until each of them returns, is forgotten or expires.",
     "Start those members, remove them with `sotto forget {member}`, or lock them out with "
     "--yes-lock-out NAME."},
    {"KEY_TABLE_EMPTY", "The ClusterKeys table has no rows for this cluster yet.",
     "No node has started with this database since the table was created, or the rows were lost.",
     "Start one node. It copies the key from the Systems table. Running nodes write lost rows back "
     "automatically."},
    {"KEY_TABLE_MALFORMED", "The ClusterKeys or ClusterMembers table contains an invalid row.",
     "The table was edited manually or only partly restored from a backup. sotto does not change "
     "keys until the row is fixed.",
     "Compare the result of `SELECT Generation, KeyId, State FROM ClusterKeys` with a good "
     "backup, and correct the row."},
    {"PEERS_NOT_REACHED",
     "This node is postponing automatic key rotation because it may be partitioned from the "
     "cluster.",
     "It has a per-node database and reaches at most half of the members, or it has only just "
     "started. It gets any newer key from the other members when it reconnects.",
     "Start the missing members, or check `sotto status` for network problems. Remove permanently "
     "lost members with `sotto forget {member}`. To rotate anyway, run `sotto keys rotate`."},
    {"STORE_NOT_SHARED", "The key was not rotated because a member would not receive the new key.",
     "That member uses a different database and does not accept keys from peers. It uses a "
     "database server that this node does not, or is an application that manages its own keys. A "
     "scheduled rotation also waits for a member that lacks a required capability.",
     "Upgrade the member, rotate from a node that uses the database server, or skip the member "
     "with `sotto keys rotate --skip NAME`. To rotate manually, run `sotto keys generate --to "
     "FILE`, then `sotto keys import --prepared --from FILE` on every host, then `sotto keys "
     "activate FINGERPRINT` on one host."},
    {"SYSTEMS_SHARED",
     "Automatic key rotation is disabled because another application also uses the Systems table.",
     "The table has rows that sotto did not write, for example from a Mattermost server. Such an "
     "application reads the key only at startup, so a rotation would disconnect it from its "
     "peers. With separate databases, one such host pauses the schedule on all members. "
     "If that host is gone, `sotto forget` ends the pause.",
     "If the rows belong to the program that embeds sotto, and nothing else reads the key, set "
     "store.sole_reader on every node. Otherwise stop the other application, run `sotto keys "
     "rotate`, and start the application again. To rotate automatically, move the cluster to its "
     "own database with "
     "`sotto store copy`. To leave the application's key unchanged, give the cluster its own row; "
     "see docs/database.md."},
};

}  // namespace

std::span<const CodeInfo> RotationPages() { return kRotationPages; }

}  // namespace sotto::internal
