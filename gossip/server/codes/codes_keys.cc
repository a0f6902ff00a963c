// Pages about keys, the store, files and state. Sorted by code.
#include "gossip/server/codes/code_pages_internal.h"

namespace sotto::internal {
namespace {

constexpr CodeInfo kKeysPages[] = {
    {"BASE64_BAD", "The value is not valid base64.",
     "It contains whitespace, incorrect padding, URL-safe characters or non-zero trailing bits.",
     "Encode the raw bytes with `base64 -w0`."},
    {"CRYPTO_FAILED", "An OpenSSL operation failed.",
     "The process is out of memory, or no OpenSSL provider offers the algorithm.",
     "Check free memory, and list the providers with `openssl list -providers`."},
    {"DB_AUTH_FAILED", "The database server rejected the login.",
     "The user or password is wrong, or no access rule on the server matches (pg_hba.conf, or the "
     "host part of a MySQL account). The account may also be locked, or use an authentication "
     "plugin that is disabled or unsupported.",
     "Check the user in store.url and the password in store.password_file. The node reads that "
     "file for each connection. A password from the environment or from a systemd credential needs "
     "a restart. On MySQL, ALTER USER can unlock the account (ACCOUNT UNLOCK) or change its plugin "
     "(IDENTIFIED WITH caching_sha2_password BY ...). The server's log may have details."},
    {"DB_BINLOG_FORMAT",
     "The MySQL server's binary log format is incompatible with sotto's writes.",
     "The server uses statement-based logging, or a table's storage engine does not support the "
     "log format.",
     "As the database administrator, run `SET GLOBAL binlog_format = 'MIXED'` and `ALTER TABLE "
     "Systems ENGINE = InnoDB`."},
    {"DB_CLIENT_MISSING", "The client library for this database is missing or unusable.",
     "sotto loads the PostgreSQL or MariaDB client library when store.url refers to a database "
     "server. The library is not installed, the program was built without the driver, or the "
     "program exports BoringSSL's symbols.",
     "Run `apt install libpq5` for PostgreSQL or `apt install libmariadb3` for MySQL and MariaDB. "
     "On RHEL, the packages are libpq and mariadb-connector-c. The container image has neither; "
     "build one from the Containerfile. Then start the node again. For a missing driver, see "
     "docs/library-build.md. For BoringSSL, see docs/boringssl.md."},
    {"DB_CONFLICT", "A database transaction failed repeatedly because of concurrent changes.",
     "Several nodes or tools are writing the same rows, or two transactions deadlocked.",
     "Retry. If the error persists, look for a client that keeps a transaction open."},
    {"DB_CONNECTION_LOST", "The database connection was lost and could not be restored in time.",
     "The server stopped or closed the session, or the network dropped the connection.",
     "Check the database server's log. The node reconnects automatically at its next poll."},
    {"DB_CORRUPT", "The database is corrupt.",
     "The disk is failing, or the file was copied while it was being written.",
     "Confirm with `sqlite3 FILE 'PRAGMA integrity_check'`. Restore a backup, or create a new "
     "database and run `sotto keys import --from FILE`."},
    {"DB_DATABASE_MISSING", "The database named in store.url does not exist on the server.",
     "The name is misspelled, or the database has not been created.",
     "Check store.url with `sotto config show --origin`. To create the database, run `CREATE "
     "DATABASE NAME` as the database administrator."},
    {"DB_DUPLICATE", "The database row or table already exists.",
     "Another process created it at the same time.", "Retry the command."},
    {"DB_FULL", "The database has run out of disk space.",
     "The disk is full, or the user's quota is exhausted.",
     "Free some space on the database's disk, then retry."},
    {"DB_HOST_UNKNOWN", "The host name of the database server cannot be resolved.",
     "The host in store.url is misspelled, or the DNS server is not responding.",
     "Test the name with `getent hosts NAME`, and check store.url with `sotto config show "
     "--origin`."},
    {"DB_HOST_UNREACHABLE", "The database server's host is unreachable.",
     "The host is down, a firewall blocks the connection, or a route is missing.",
     "Check the route with `ip route get ADDRESS` and the port with `nc -vz HOST PORT`."},
    {"DB_LOCKED", "Another process holds a lock on the database.",
     "A long transaction, a backup or an open database shell holds the lock.",
     "Find the process and finish its transaction. Use `fuser -v FILE` for SQLite, "
     "pg_stat_activity for PostgreSQL, or SHOW PROCESSLIST for MySQL."},
    {"DB_MISSING", "The SQLite database file does not exist.",
     "store.url is wrong, a disk is not mounted, the state directory was lost, or this is the "
     "node's first start. The node does not create the file by default, because a new database "
     "would get a different cluster key.",
     "If this host was a member, run `sotto invite NAME` on an issuer and `sotto join TOKEN` on "
     "this host. Otherwise, check store.url with `sotto config show --origin`. Set store.create = "
     "true only on the first node of a new cluster."},
    {"DB_NOT_A_DATABASE", "The file is not an SQLite database.",
     "store.url refers to the wrong file, or the file was overwritten.",
     "Check the file type with `file PATH`. Correct store.url, or restore the database from a "
     "backup."},
    {"DB_NO_NOTIFY", "This database does not support change notifications.",
     "Only PostgreSQL sends notifications. The node polls other databases instead.",
     "No action is needed. store.poll sets the polling interval."},
    {"DB_PERMISSION", "The database user lacks a required privilege.",
     "sotto needs to read and write rows in the Systems table and in its own tables. MySQL also "
     "reports a missing table this way if the user has no privilege on it.",
     "As the database administrator, run the SQL that `sotto store schema --store URL` prints. It "
     "creates the tables and grants the privileges to the user in the URL."},
    {"DB_POOL_MODE",
     "The PostgreSQL connection pooler is configured in a way that sotto cannot use.",
     "PgBouncer runs in statement pooling mode, or it rejects a connection parameter.",
     "In pgbouncer.ini, set pool_mode to transaction or session, and add any rejected parameter "
     "to ignore_startup_parameters."},
    {"DB_READ_ONLY", "The database is read-only.",
     "The server is a standby or in read-only mode, or this user cannot write to the SQLite file "
     "or its directory.",
     "For a server, make it writable or put the primary in store.url. For SQLite, check the "
     "permissions and run `chown {user}: FILE`."},
    {"DB_REFUSED", "The connection to the database server was refused.",
     "The server is not running, is starting or stopping, or listens on another port or socket. If "
     "other hosts can connect, a firewall probably rejects this host's connections.",
     "Check the host, port or socket in store.url, and run `nc -vz HOST PORT` on the affected "
     "host. `ss -ltn` on the server lists its listening ports."},
    {"DB_TABLE_MISSING", "The database lacks a table that sotto needs, such as Systems.",
     "The database belongs to another application, has not been initialized, or has lost its "
     "tables.",
     "Check store.url. To let the node create the table, set store.create = true. If the tables "
     "were lost, load a dump, or run `sotto keys verify --repair` on a running node. If its role "
     "may not create tables, first run the statements from `sotto store schema`."},
    {"DB_TIMEOUT", "The database did not respond in time.",
     "The server is hung or overloaded, a firewall or the network is dropping packets, or DNS is "
     "slow.",
     "Retry. If the error persists, test the connection from this host with psql or mariadb."},
    {"DB_TLS_FAILED", "The TLS handshake with the database server failed.",
     "The port belongs to another program, or the connection was lost during the handshake. Or the "
     "client and server have no TLS version or cipher in common, or the server requires TLS and "
     "store.url disables it.",
     "Check the scheme, host and port in store.url. If they are right and the error persists, test "
     "the handshake with `openssl s_client -starttls postgres "
     "-connect HOST:PORT`. For MySQL, use -starttls mysql. If the server requires TLS, remove "
     "ssl-mode=DISABLED from store.url."},
    {"DB_TLS_NOT_OFFERED", "The database server does not offer TLS, so sotto did not log in.",
     "TLS is disabled on the server. Without TLS, the cluster key would cross the network "
     "unencrypted.",
     "Enable TLS on the server: ssl = on for PostgreSQL, or ssl_cert and ssl_key for MySQL. For a "
     "server on the same host, use its Unix socket, or add sslmode=disable (MySQL: "
     "ssl-mode=DISABLED) to store.url."},
    {"DB_TLS_UNTRUSTED", "The database server's certificate is not trusted.",
     "The certificate is signed by a private CA or has expired, this host's clock is wrong, or "
     "another host is answering at that address.",
     "Check the clock. Set store.ca to the server's CA certificate. A CA in store.url overrides "
     "it: sslrootcert=/path for PostgreSQL, or ssl-ca=/path for MySQL. Unlike psql, sotto also "
     "verifies the certificate with "
     "sslmode=require."},
    {"DB_TLS_WRONG_NAME",
     "The database server's certificate does not match the host name in store.url.",
     "store.url uses an alias or IP address that the certificate does not list, or another host "
     "is answering at that address.",
     "Use a name from the certificate. List the names with `openssl s_client -starttls postgres "
     "-connect HOST:PORT | openssl x509 -noout -ext subjectAltName`. For MySQL, use `-starttls "
     "mysql`."},
    {"DB_TOO_MANY_CLIENTS", "The database server has no free connections.",
     "The connection limit for the server or for this database user was reached.",
     "Increase max_connections on the server, or close idle sessions."},
    {"DB_UNAVAILABLE", "A database operation failed unexpectedly.",
     "The database reported an I/O error or another error that has no specific sotto code.",
     "Check `dmesg` for disk errors, and test the database with `sotto config check`."},
    {"DB_UNREADABLE", "This user does not have permission to read the database file.",
     "Another user owns the file.",
     "Run the command as the user that runs the node. If the node itself reports this error, run "
     "`chown {user}: FILE`."},
    {"DISK_FULL", "The disk is full.",
     "The file system or the user's quota has no space left. The existing file was not changed.",
     "Check `df -h`, free some space, and retry."},
    {"FILE_EXISTS", "The file already exists and was not changed.",
     "This command never overwrites files.",
     "Choose another path, or move the existing file away."},
    {"FILE_MISSING", "The file does not exist.",
     "The path is misspelled, or the file has not been copied to this host.",
     "Check the path. `sotto config show --origin` shows where each configured path is set."},
    {"FILE_NOT_REGULAR", "The path is not a regular file.",
     "It is a symbolic link, directory, FIFO or device. Secrets must be stored in regular files.",
     "Check it with `ls -l PATH`, and put a copy of the real file there with `install -m 0600 "
     "SOURCE PATH`."},
    {"FILE_TOO_LONG", "The file is larger than expected.",
     "The setting or option probably refers to the wrong file.",
     "Check the path, and check the file's size with `ls -l PATH`."},
    {"FILE_UNREADABLE", "This user does not have permission to read the file.",
     "Another user owns the file, or this user cannot access a parent directory.",
     "Check the permissions with `namei -l PATH`. If the node needs the file, run `chown {user}: "
     "PATH`."},
    {"FILE_UNWRITABLE", "The file cannot be written.",
     "This user cannot write to the directory, or the file system is read-only or failing.",
     "Check the permissions with `namei -l PATH`. After an I/O error, check the disk."},
    {"FILE_WRITABLE", "The file is world-writable.",
     "The file controls which nodes are trusted, so other users must not be able to change it.",
     "Run `chmod o-w PATH`."},
    {"FILE_WRONG_OWNER", "A file that contains a secret is owned by another user.",
     "Secret files must be owned by root or by the user that runs the node.",
     "Run `chown {user}: PATH`."},
    {"FOLDER_UNWRITABLE", "The directory cannot be created.",
     "Its parent directory is missing, read-only or owned by another user.",
     "Create it as root: `install -d -m 0700 -o {user} DIR`."},
    {"FOLDER_WRITABLE", "Other users can write to a directory that contains a secret.",
     "Those users could replace the secret file.",
     "For a pod's emptyDir, set `medium: Memory`. Otherwise, run `chmod go-w DIR` and `chown "
     "{user}: DIR`."},
    {"FRAME_COUNTER_EXHAUSTED", "An encrypted connection reached its message counter limit.",
     "One key may encrypt 2^23 chunks of a TCP connection. A busy topic reaches that within hours.",
     "No action is needed. The next connection has a new key, and a topic resends its messages. "
     "If the error says that the process has run out of sequence numbers, restart it."},
    {"FRAME_SIZE", "A message is too large for an encrypted packet.",
     "This is a bug in sotto: the sender should have limited the message's size.",
     "Report the bug and include the surrounding log lines."},
    {"KEYRING_EMPTY", "This node cannot encrypt packets because it has no cluster key.",
     "No key has been loaded from the database yet.", "Check `sotto status` for a database error."},
    {"KEY_128_BIT", "The cluster key is 128 bits long.",
     "The key was created by another tool. sotto generates 256-bit keys.",
     "No action is needed. To switch to a 256-bit key, run `sotto keys rotate`."},
    {"KEY_BAD_BASE64", "The cluster key is not valid base64.",
     "The value contains whitespace, a newline, a byte order mark, incorrect padding, URL-safe "
     "characters or non-zero trailing bits.",
     "Store the key as standard base64 without a newline. To create a new key, run `head -c32 "
     "/dev/urandom | base64 -w0`."},
    {"KEY_BAD_LENGTH", "The cluster key is not 16, 24 or 32 bytes long.",
     "The value was truncated, is hex instead of base64, or is a passphrase.",
     "Copy the key again. To create a new key, run `sotto keys generate --to FILE` or `head -c32 "
     "/dev/urandom | base64 -w0`."},
    {"KEY_BEHIND", "This node does not have the cluster's active key.",
     "The cluster rotated its key, and this node has not yet received the new key from its "
     "database or from another member.",
     "If this persists, run `sotto invite NAME` on an issuer and `sotto join TOKEN` on this host. "
     "Without an issuer, run `sotto keys export --to FILE` on an up-to-date node and `sotto keys "
     "import --from FILE --replace` here."},
    {"KEY_CHANGED", "The key in the Systems table differs from the key that this node uses.",
     "Someone changed the row ClusterEncryptionKey. If this cluster has its own row and no other "
     "cluster took the new value, this finding is a note. Otherwise the node keeps the old key, "
     "because a safe rotation needs sotto's own tables and its database user may not create them.",
     "For the note, update the row that it names, or run `sotto keys rotate`. Otherwise have the "
     "database owner create the tables (see `sotto explain SCHEMA_NOT_ALLOWED`), or "
     "restore the old key."},
    {"KEY_EMPTY", "The cluster key is empty.", "The database row or key file has no content.",
     "Import the cluster key with `sotto keys import --from FILE`. For a new cluster, first "
     "create a key with `sotto keys generate --to FILE`."},
    {"KEY_EXISTS", "The database already contains a different cluster key, which was not replaced.",
     "A key was imported earlier, or this node generated its own key when it first started.",
     "Compare the key IDs with `sotto keys ls`. To change the key of a running cluster, use "
     "`sotto keys import --from FILE --prepared`. To discard the existing key and disconnect from "
     "nodes that use it, use --replace."},
    {"KEY_FILE_UNREADABLE", "The certificate's private key cannot be parsed.",
     "The file is not PEM, is protected by a passphrase, or uses a key type that OpenSSL does not "
     "support.",
     "Issue a new certificate and key with `sotto certs issue NAME`."},
    {"KEY_ID_COLLISION", "Two different cluster keys have the same 4-byte ID.",
     "This happens by chance for about one in four billion pairs of keys.",
     "Generate another key with `sotto keys generate --to FILE`."},
    {"KEY_IN_USE", "The key cannot be removed because members encrypt with it.",
     "It is the ACTIVE key, or a PREPARED key that members have already started to use.",
     "Check its state with `sotto keys ls`. Rotate an ACTIVE key before you remove it. Activate a "
     "PREPARED key that is in use."},
    {"KEY_LOOKS_HEX", "The cluster key appears to be hex instead of base64.",
     "The value contains only hex digits. A 16-byte key in hex is also valid base64, but it "
     "decodes to a different 24-byte key.",
     "Convert it with `xxd -r -p HEXFILE | base64 -w0`. If it really is base64, set "
     "encryption.allow_hex_looking_key = true."},
    {"KEY_MISMATCH", "This node and its peer use different cluster keys.",
     "One node missed `sotto keys rotate --now`, its key was changed in its database alone, or the "
     "key belongs to another cluster.",
     "Compare `sotto keys ls` on both nodes. If this node has the wrong key, run `sotto invite "
     "NAME` on an issuer and `sotto join TOKEN` on this host. Without an issuer, run `sotto keys "
     "export --to FILE` on a member and `sotto keys import --from FILE --replace` here."},
    {"KEY_MISSING", "The database contains no key for this cluster.",
     "The key's row was deleted, or this node has a new database. A node that joins an existing "
     "cluster does not generate a key, because that key would not match the cluster's.",
     "If a shared database was emptied, load its dump or run `sotto keys verify --repair`. "
     "To rejoin, run `sotto invite NAME` on an issuer and `sotto join TOKEN` on this host. Without "
     "an issuer, run `sotto keys export --to FILE` on a member and `sotto keys import --from FILE` "
     "here."},
    {"KEY_RING_FULL", "The key ring is full, so no new key can be added.",
     "Old keys are kept for rotation.retire_after, and longer if a member still needs them.",
     "Find the oldest key with `sotto keys ls`, and remove it with `sotto keys remove GEN`. If a "
     "member still needs that key, start or forget that member first."},
    {"KEY_ROW_DUPLICATE", "The Systems table has several rows with the same name.",
     "The table was created without a primary key.",
     "Find the duplicates with `SELECT Name, count(*) FROM Systems GROUP BY Name`. Keep one row "
     "for each name, and make Name the primary key."},
    {"KEY_ROW_TYPE", "The cluster key in the Systems table is not stored as text.",
     "The value was written as a number, a blob or NULL.",
     "Delete this cluster's ClusterEncryptionKey row from the Systems table, then run `sotto keys "
     "import --from FILE`."},
    {"KEY_TOO_LONG", "The cluster key value is longer than 1024 characters.",
     "The value is probably a certificate or another file, not a key.",
     "Import a key of 16, 24 or 32 random bytes in base64 with `sotto keys import --from FILE`."},
    {"KEY_TROUBLE", "This node cannot decrypt packets from known members.",
     "Those members use a different cluster key, for example after a manual database change. "
     "Until this is fixed, this node does not declare any member dead.",
     "Compare the output of `sotto keys ls` on this node and on those members."},
    {"KEY_UNKNOWN", "This node has no such key.",
     "The key ID or generation is mistyped, or the key was removed.",
     "List the keys with `sotto keys ls`."},
    {"KEY_UNSUPPORTED_VERSION",
     "The stored key is encrypted in a format that this version does not support.",
     "A newer version of sotto wrote it.",
     "Upgrade this node, or store the key again using the oldest version in the cluster."},
    {"KEY_WEAK", "The cluster key does not look random.",
     "It was made from a password or a pattern instead of random bytes.",
     "Create a random key with `sotto keys generate --to FILE`. For tests only, set "
     "encryption.allow_weak_key = true."},
    {"NO_SECURE_HEAP", "The node could not lock the memory that holds its keys.",
     "The locked memory limit is too low, or the program was built with BoringSSL, which never has "
     "a secure heap. The node works normally, but keys could be written to swap.",
     "Raise the memlock limit of the process, for example with `ulimit -l`. Under systemd, set "
     "LimitMEMLOCK=1M in its unit. With BoringSSL, encrypt or disable swap instead."},
    {"PEER_KEY_BAD", "A member announced an insecure X25519 public key (a low-order point).",
     "The member is faulty or compromised.",
     "Find the member in the log, and evict it with `sotto evict NAME`."},
    {"RANDOM_FAILED", "The system's random number generator failed.",
     "A sandbox probably blocks the getrandom system call.",
     "Allow getrandom in the systemd unit's SystemCallFilter or the container's seccomp profile."},
    {"ROW_CHANGED", "The key's database row changed unexpectedly, so nothing was written.",
     "A key that was written with SQL is not active yet, two processes wrote to the row at the "
     "same time, or someone edited the row in a per-node database.",
     "Run `sotto keys status --wait`, then retry. If the error persists, either import the edited "
     "key on every host with `sotto keys import --prepared --from FILE`, or restore the active key "
     "with `sotto keys export --to FILE` and `sotto keys import --from FILE --replace`."},
    {"ROW_MISSING", "The row does not exist in the Systems table.",
     "The row was never written or has been deleted.",
     "Import the cluster key with `sotto keys import --from FILE`."},
    {"ROW_NAME_CLASH", "The name of the key's row conflicts with another row in the Systems table.",
     "The table's collation ignores case or trailing spaces, and a similar name such as "
     "clusterencryptionkey exists.",
     "Find the row with `SELECT Name FROM Systems WHERE Name LIKE 'cluster%'`, and rename or "
     "delete it."},
    {"ROW_NAME_INVALID", "The name of a database row is empty or longer than 64 bytes.",
     "The row name includes the cluster name, which is too long.",
     "Use at most 40 characters in node.cluster."},
    {"SCHEMA_NEWER", "The database schema is newer than this version of sotto supports.",
     "An upgraded node has migrated the shared database. This node made no changes to it.",
     "Upgrade this node."},
    {"SCHEMA_NOT_ALLOWED", "The database user is not allowed to create the missing tables.",
     "The user can only read and write rows, which is enough once the tables exist. sotto also "
     "refuses to create a table that would hide or duplicate an application's.",
     "Create the tables as the database owner, for example with `sotto store schema | sudo -u "
     "postgres psql DATABASE`."},
    {"SECRET_EMPTY", "A secret is empty or invalid.",
     "Its file or environment variable has no content or contains a NUL byte.",
     "Write the secret again, for example with `install -m 0600 /dev/stdin PATH`."},
    {"SECRET_ENCODING", "A secret file has an unsupported text encoding.",
     "The file is in UTF-32, in damaged UTF-16, or in UTF-16 without a byte order mark.",
     "Save the file again as UTF-8."},
    {"SECRET_MISSING", "A configured secret was not found.",
     "The environment variable is not set, or systemd did not pass a credential with that name.",
     "Set the variable for the process that reports this. Or store the secret in a file with mode "
     "0600. For sottod under systemd, check the Environment= and LoadCredential= lines with "
     "`systemctl cat sottod`."},
    {"SECRET_READABLE", "Other users can access a file that contains a secret.",
     "The file's mode grants permissions to its group or to others.",
     "Run `chmod 0600 PATH`. For a Kubernetes Secret, set the volume's defaultMode to 0400 and "
     "the pod's fsGroup instead. If someone may have read the secret, replace it."},
    {"SECRET_SOURCE_INVALID", "The setting is not a valid location for a secret.",
     "The configuration must contain the location of a secret, never the secret itself.",
     "Use file:/path, credential:NAME for a systemd credential, or env:NAME."},
    {"STATE_CORRUPT", "A file in the node's state directory was damaged or missing.",
     "A disk fault, a manual edit or an incomplete restore changed it. The node may have lost "
     "evictions or orders to destroy keys. It recovers them from the other members, and warns "
     "until "
     "it sees every known member.",
     "Check `dmesg` for disk errors. Start the members that are down, or run `sotto forget "
     "{member}` for hosts that will not return."},
    {"STATE_EXHAUSTED", "The node's restart counter (boot number) has reached its maximum.",
     "A corrupt or forged membership update raised it to the highest value.",
     "Give the node a new name and a certificate for that name with `sotto certs issue NAME`."},
    {"STATE_IN_USE", "Another process is using this state directory.",
     "sottod or a program that embeds sotto is running, or two configurations have the same "
     "node.state_dir.",
     "Stop the other process, or give each node its own node.state_dir. For sottod under systemd, "
     "check `systemctl status sottod`."},
    {"STATE_OTHER_NODE", "The state directory belongs to another node or cluster.",
     "The directory was copied, or node.name or node.cluster was changed.",
     "If you renamed the node, keep its node.state_dir, which has its keys. Stop the node, delete "
     "only the file node.state there, and start it. Then run `sotto forget` with its former name. "
     "If the directory belongs to another node, give this node its own."},
    {"STATE_UNREADABLE", "The node cannot read its state file.",
     "Another user owns the file, or the file is world-writable.",
     "Check `ls -l {state_dir}`. Fix the owner with `chown -R {user}: {state_dir}`, and set the "
     "file's mode to 0600."},
    {"STATE_UNWRITABLE", "The node cannot save its state.",
     "The disk is full or stalled, or the state directory or a file in it is missing, read-only or "
     "owned by another user. Or the database refuses the node's writes.",
     "If the database is read-only, make it writable. Otherwise, check the type, owner and mode of "
     "the files in the state directory. Check `df -h {state_dir}`. If `findmnt -T {state_dir}` "
     "shows `ro`, look for disk errors in the kernel log, and then run `mount -o remount,rw "
     "MOUNTPOINT`. Create or repair the directory with `install -d -m 0700 -o {user} "
     "{state_dir}`."},
    {"STORE_COPY_DIFFERS",
     "The data in the destination database does not match the source after the copy.",
     "Another process is writing to the destination, or a column there is too short. The source "
     "data was not changed.",
     "Stop other writers to the destination, check its table definitions, and run `sotto store "
     "copy` again."},
    {"STORE_MOVED", "The cluster's keys have moved to another database.",
     "`sotto store copy` was run, but this node or command still uses the old database. If the "
     "copy was interrupted, neither database accepts key changes.",
     "Set store.url to the new database and restart the node. To finish an interrupted copy, run "
     "the same `sotto store copy` command again."},
    {"STORE_NOT_EMPTY", "The destination database already contains data for this cluster.",
     "A node generated a key in that database, or keys were copied there earlier. Two sets of "
     "keys cannot be merged.",
     "To add a host to that cluster, use `sotto join`. Otherwise, use another database. If no node "
     "uses this one, delete the cluster's rows from ClusterKeys, ClusterMembers, ClusterMoves and "
     "Systems, then run the command again."},
    {"STORE_OTHER_CLUSTER", "The database holds the rows of another cluster.",
     "store.url names the wrong database, or another cluster's dump was loaded into it, or "
     "sync.tls.ca now has only a new CA. A running "
     "node keeps its keys, but cannot change them or restart.",
     "After a compromise, never trust the old CA again: use only the new one and an empty state "
     "directory. For a planned change of the CA or the intermediate CA, list both the old and the "
     "new one in sync.tls.ca. Otherwise, correct store.url, or restore this cluster's own dump. If "
     "the database is a copy that the "
     "other cluster does not use, run `sotto store take-over` on one host. If this host should be "
     "a member of the other cluster, rejoin it. An identical replica needs that cluster's CA: "
     "docs/replicas.md."},
    {"STORE_SAME", "The source and destination are the same database.",
     "One of the two URLs is probably mistyped.",
     "Give two different databases: `sotto store copy --from URL --to OTHER_URL`."},
    {"STORE_SERVERS", "store.url lists several database servers.",
     "sotto treats them as one primary and its standbys, and uses the server that accepts writes.",
     "No action is needed. After a failover, the node finds the new primary at its next poll."},
    {"STORE_URL_INVALID", "store.url is not a valid database URL.",
     "The URL is mistyped, contains a password, or disables TLS verification for a remote server.",
     "Use a URL such as \"sqlite:{state_dir}/sotto.db\", \"postgres://sotto@db.internal/app\" or "
     "\"mysql://sotto@db.internal/app\". Put the password in store.password_file."},
};

}  // namespace

std::span<const CodeInfo> KeysPages() { return kKeysPages; }

}  // namespace sotto::internal
