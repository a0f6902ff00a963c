// Pages about the key at rest: key-encryption keys, wrapped values, the key cache. Sorted by code.
#include "gossip/server/codes/code_pages_internal.h"

namespace sotto::internal {
namespace {

constexpr CodeInfo kKekPages[] = {
    {"KEK_ACTIVE_MISSING",
     "The key-encryption key (KEK) named in encryption.kek_active does not exist.",
     "The file name is misspelled, the file has not been copied yet, or encryption.kek is not a "
     "folder:PATH source.",
     "Set encryption.kek_active to the name of a file in the KEK directory, or remove the "
     "setting."},
    {"KEK_AMBIGUOUS",
     "The directory contains several key-encryption keys (KEKs), but none is selected for "
     "encryption.",
     "A new KEK was added next to the old one, and encryption.kek_active is not set.",
     "Set encryption.kek_active to the file name of one KEK on every node."},
    {"KEK_BACKUP_INVALID", "The file is not a backup of this cluster's encrypted keys.",
     "The file was truncated or edited, belongs to another cluster, or is not a backup.",
     "Use the file that `sotto kek rekey --backup FILE` wrote for this cluster."},
    {"KEK_BACKUP_PLAIN", "The backup was not written because it would contain an unencrypted key.",
     "At least one key in the database is not encrypted with a key-encryption key (KEK).",
     "Run `sotto kek rekey` once without --backup. After that, all keys are encrypted and "
     "--backup works."},
    {"KEK_BAD_BASE64", "The key-encryption key (KEK) is not valid base64.",
     "It contains raw bytes, whitespace, unexpected line endings or URL-safe base64 characters.",
     "Copy the KEK from another node again. For a new cluster, create one with `sotto kek "
     "generate --to FILE`."},
    {"KEK_BAD_LENGTH", "The key-encryption key (KEK) is not 32 bytes long.",
     "The value was truncated, is hex instead of base64, or is a cluster key instead of a KEK.",
     "Copy the KEK from another node again. For a new cluster, create one with `sotto kek "
     "generate --to FILE`."},
    {"KEK_BESIDE_STORE", "The key-encryption key (KEK) is in the same directory as the database.",
     "Any copy or backup of that directory contains both, so the encryption gives no protection.",
     "Move the KEK out of the directory and its backups, for example with `mv PATH "
     "/etc/sotto/kek`, and update encryption.kek."},
    {"KEK_EMPTY", "The key-encryption key (KEK) is empty.",
     "The file or environment variable exists but has no content.",
     "Copy the KEK from another node. For a new cluster, create one with `sotto kek generate --to "
     "FILE`."},
    {"KEK_FOLDER_EMPTY", "The directory of key-encryption keys (KEKs) is empty.",
     "No KEK has been copied there, or the secret volume is not mounted. Files whose names start "
     "with a dot are ignored.",
     "Copy the KEK from another node. For a new cluster, create one with `sotto kek generate --to "
     "DIR/NAME`."},
    {"KEK_ID_COLLISION", "Two different key-encryption keys (KEKs) have the same 8-byte ID.",
     "This is too unlikely to be an accident, so one of them may have been crafted.",
     "Replace one of them with a new KEK from `sotto kek generate --to FILE`."},
    {"KEK_MISMATCH",
     "A stored key cannot be decrypted with the key-encryption key (KEK) that it refers to.",
     "The stored value is corrupt, or its KEK ID was edited.",
     "Import the cluster key again with `sotto keys import --from FILE`, or restore the row from "
     "a backup."},
    {"KEK_MISSING",
     "A key is encrypted with a key-encryption key (KEK) that this node does not have.",
     "encryption.kek is not set on this node, or it refers to a different KEK than on the node "
     "that stored the key.",
     "Copy that KEK to this host with mode 0600, and set encryption.kek = \"file:PATH\"."},
    {"KEK_NONE", "No key-encryption key (KEK) is configured.",
     "encryption.kek is not set, and the --kek option was not given.",
     "Set encryption.kek = \"file:/etc/sotto/kek\", or add --kek file:/etc/sotto/kek."},
    {"KEK_NOT_LOADED", "Some live members have not loaded the new key-encryption key (KEK).",
     "The new KEK was not copied to them, they were not reloaded, or they are not responding. "
     "Without it they cannot decrypt the cluster keys and would miss the next rotation.",
     "List the members with `sotto kek check`. On each, add the new KEK next to the old one and "
     "run `sotto reload`. To continue without a member, use `sotto kek rekey --skip NAME`."},
    {"KEK_NO_CREDENTIALS",
     "encryption.kek refers to a systemd credential, but this process received no credentials.",
     "The unit has no LoadCredential= line, or the program was not started by systemd.",
     "Add LoadCredential=NAME:/etc/sotto/kek to the unit. Outside systemd, set encryption.kek = "
     "\"file:PATH\"."},
    {"KEK_SOURCE_INVALID", "encryption.kek is not a valid source for a key-encryption key (KEK).",
     "The value is misspelled, or it contains the key itself instead of its location.",
     "Set encryption.kek to file:PATH, folder:PATH, credential:NAME or env:NAME."},
    {"KEK_TOO_MANY", "More than 32 key-encryption keys (KEKs) are configured.",
     "Old KEKs were never removed, or encryption.kek refers to a directory with unrelated files.",
     "Move unrelated files and unused KEKs out of the directory."},
    {"KEK_TWO_SOURCES", "encryption.kek is set twice with different values.",
     "It is set in the configuration file and again in a drop-in file, the environment or --set. "
     "The node does not guess which one is correct.",
     "Find both with `sotto config show --origin` and remove one. To load several keys, use "
     "folder:PATH."},
    {"KEK_VARIABLE_MISSING",
     "The environment variable for the key-encryption key (KEK) is not set.",
     "The service's environment does not define it, or the node has already read and cleared it.",
     "Set the variable only for the node's process. A file or a systemd credential is safer."},
    {"KEK_WEAK", "The key-encryption key (KEK) does not look random.",
     "It was made from a password or a pattern instead of random bytes.",
     "Create a random KEK with `sotto kek generate --to FILE`. For tests only, set "
     "encryption.allow_weak_key = true."},
    {"KEY_CACHE_CORRUPT", "The key cache in the state directory is corrupt and was ignored.",
     "A disk fault or a manual edit damaged the file.",
     "The node rewrites the cache once the database is reachable. Check `dmesg` for disk errors."},
    {"KEY_CACHE_MISSING", "The state directory has no key cache to use while the database is down.",
     "The node caches keys only if a key-encryption key (KEK) is configured or store.when_down is "
     "\"cached-plain\", and only after it has read the database once.",
     "Restore access to the database, verify it with `sotto config check`, and start the node "
     "again."},
    {"KEY_CACHE_OTHER_NODE", "The key cache belongs to another node or cluster and was ignored.",
     "The state directory was copied, or node.name or node.cluster was changed.",
     "Delete key.cache in the state directory. The node recreates it once the database is "
     "reachable."},
    {"KEY_CACHE_TOO_OLD", "The key cache is more than 7 days old and was ignored.",
     "This node has not read the database for that long, or its clock is wrong.",
     "Check the clock, restore access to the database, and start the node again."},
    {"KEY_CACHE_UNWRITABLE", "The node cannot write the key cache in the state directory.",
     "The disk is full, or the directory is read-only or owned by another user. The node keeps "
     "running, but its next start needs the database.",
     "Check `df -h {state_dir}` and `ls -ld {state_dir}`."},
    {"KEY_CORRUPT", "The encrypted cluster key in the database is corrupt or in the wrong row.",
     "The row was edited or truncated, or it was copied from another cluster or key generation. "
     "Clusters that share a table each need their own row, named ClusterEncryptionKey:CLUSTER.",
     "Import the cluster key again with `sotto keys import --from FILE`, or restore the row from "
     "a backup."},
    {"KEY_FROM_CACHE",
     "This node is using cached keys because the database was unavailable when it started.",
     "The database is down, is unreachable, or rejects the login. The node works normally and "
     "gets newer keys from other members over TLS.",
     "Restore access to the database, and this warning clears automatically. To require the "
     "database at startup, set store.when_down = \"refuse\"."},
    {"KEY_PLAIN",
     "The cluster key is stored unencrypted although this node has a key-encryption key (KEK).",
     "encryption.accept_plain_update = true allows this. Anyone who can read the database can "
     "read the cluster key.",
     "Encrypt the stored key with `sotto kek rekey --accept-plain`, then remove "
     "encryption.accept_plain_update."},
    {"KEY_PLAIN_REFUSED",
     "This node has a key-encryption key (KEK), so it rejected the unencrypted cluster key in the "
     "database.",
     "The key was not encrypted after encryption.kek was set, or someone overwrote the row. "
     "Accepting it would let anyone with write access to the database choose the cluster key.",
     "Check with `sotto keys ls` that the stored key is the cluster's key. If it is, encrypt it "
     "with `sotto kek rekey --accept-plain`. To always accept unencrypted keys, set "
     "encryption.accept_plain_update = true."},
    {"KEY_ROLLBACK", "The database holds an older cluster key than this node has already used.",
     "The database failed over to a lagging replica, it was restored from an old backup, or "
     "someone wrote an old value to it. `sotto store take-over --compromised` also causes this on "
     "the former nodes.",
     "Running nodes repair the table automatically, and a refused node can then start. If the "
     "error lasts longer than a minute, check that only one server in store.url is writable, and "
     "run `sotto status` and `sotto keys verify --repair` on a running node. If it reports "
     "STORE_EXPOSED and no issuer is running, accept the rollback on an issuer, and confirm the "
     "access removal there. After a take-over, do not accept the rollback, but start the node with "
     "an empty state directory: docs/replicas.md#after-a-compromise. If no node is running and the "
     "restore was intended, accept the rollback on each node, and then rotate the key. To accept "
     "it, set SOTTO_ACCEPT_ROLLBACK as the node's error says. For sottod, one start with "
     "--accept-rollback works too."},
};

}  // namespace

std::span<const CodeInfo> KekPages() { return kKekPages; }

}  // namespace sotto::internal
