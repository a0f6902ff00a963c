// Pages about cluster creation, tokens, joining, rejoining and backups. Sorted by code.
#include "gossip/server/codes/code_pages_internal.h"

namespace sotto::internal {
namespace {

constexpr CodeInfo kJoiningPages[] = {
    {"BACKUP_BUSY", "The node's files kept changing while they were being copied.",
     "A backup must show all files at one moment, so `sotto backup` retries until its timeout.",
     "Run the command again, or give it more time with --timeout 2m."},
    {"BACKUP_INVALID", "The file is not a usable sotto backup. Nothing was changed.",
     "The file is truncated, damaged, still encrypted or compressed, or was not written by `sotto "
     "backup`.",
     "Copy the file again or use another backup. A node can also rejoin with a token from `sotto "
     "invite NAME`."},
    {"BOOTSTRAP_OBSOLETE", "Another issuer created the cluster while this one was down.",
     "This node was interrupted while it created a cluster. Finishing would create a second one.",
     "Delete this node's directory or volume, and start it again. It then joins the cluster."},
    {"BOOTSTRAP_UNCONFIRMED", "No cluster was created, because an issuer has not answered.",
     "A cluster is created only when every issuer confirms that it has no state. An issuer that "
     "is down may have the state of an existing cluster.",
     "Start `sotto run` on every issuer, with the same issuer secret, --cluster and --issuers. "
     "List each issuer once, and give each a unique address. In Kubernetes, delete the waiting "
     "issuer pods after you change their number. If an issuer has state but no CA key, see "
     "`sotto explain ISSUER_PENDING`."},
    {"CLOCK_WRONG", "By this host's clock, its new certificate is expired or not yet valid.",
     "The clock is wrong. This is common on a new host without NTP or with a dead clock battery.",
     "Set the clock with `timedatectl`, then run the same `sotto join` command again."},
    {"CLUSTER_NOT_CREATED", "The issuer has no state and is waiting for a cluster.",
     "The cluster is new, or this issuer lost its volume and the other issuers are down.",
     "If an issuer still has its volume, start it. Otherwise run `sotto bootstrap` to create a "
     "new cluster."},
    {"EVICTED", "This node has been evicted from the cluster.",
     "`sotto evict` was run for this node, another host replaced it, or its certificate is in a "
     "revocation list. The node admits no hosts, runs no failover handlers and refuses key "
     "commands. If it uses a database server, it disconnects and does not start again.",
     "To rejoin, run `sotto invite NAME` on an issuer and `sotto join TOKEN` on this host. The "
     "host keeps its configuration."},
    {"EVICTIONS_FULL", "No more members can be evicted.",
     "The list of evicted members has reached its size limit.",
     "Replace the CA, which invalidates the certificates of all evicted hosts. See "
     "docs/ca-replacement.md."},
    {"EVICTION_INVALID", "The member cannot be evicted with this CA.",
     "The members do not trust this CA, or it belongs to another cluster.",
     "Run `sotto evict NAME --ca-dir DIR` with the CA that signed the members' certificates."},
    {"GROUP_HOST_PRIVILEGED",
     "A host of a limited group is an issuer or a lock voter, or would be after a change.",
     "The CA key lets a host lift its own limit, and a limited host cannot vote.",
     "For a voter, name other voters with `sotto lock voters set`. For an issuer, delete the CA "
     "key from its state directory, then run `sotto ca rotate` on another issuer."},
    {"GROUP_RULES_NOT_ENFORCED",
     "The rule of a limited group is not fully in force, or a join could lose it.",
     "An issuer may not know a replaced host's group. A host that joined before its group's first "
     "rule needs a renewed certificate.",
     "After a refused join, run `sotto invite NAME --host-group GROUP`, or pass `--no-group` if "
     "the "
     "host has none. Otherwise keep an issuer running. Set a missing rule with "
     "`sotto invite --group GROUP --no-token --allow RULE`. Evict a host that lost its group or "
     "does not renew."},
    {"GUEST_CUT", "The connection between the joining host and the inviting host was interrupted.",
     "One of the two processes stopped, or a firewall or proxy closed the connection.",
     "Run the same `sotto join` command again. The token is still valid for this host."},
    {"GUEST_TIMEOUT", "The inviting host did not respond in time.",
     "The host is overloaded, or another program is on its port.",
     "Run the same `sotto join` command again. If it still fails, run `sotto status` on the "
     "inviting host."},
    {"GUEST_WRONG_HOST", "The host at the token's address is not the host that issued the token.",
     "The address now belongs to another host, or the connection is being intercepted.",
     "Create a new token with `sotto invite` on an issuer. If that token fails too, find out "
     "which host has the address."},
    {"HOST_SET_UP", "This host already has a sotto configuration, so nothing was changed.",
     "The host has already joined a cluster or was configured manually.",
     "Check `sotto status`. To rejoin, use a new token from `sotto invite NAME` on an issuer. To "
     "run a second node on this host, add --dir DIR. To remove the node and start over, run `sotto "
     "reset`."},
    {"INVITATIONS_CORRUPT", "The file that records issued join tokens is corrupt.",
     "A disk fault or an incomplete copy damaged the file.",
     "Delete the file on the inviting host. Group tokens then work again; check them with `sotto "
     "invite --list`. This host's other tokens stop working, so create new ones with `sotto "
     "invite`."},
    {"INVITATIONS_FULL", "This node has too many outstanding join tokens.",
     "Each token counts toward the limit until it expires.",
     "Wait for tokens to expire. Use one token for several hosts with `sotto invite --hosts N`."},
    {"INVITATION_INVALID", "The join token cannot be created.",
     "The host count, validity period or node name is invalid, or this node has no address that "
     "other hosts can reach.",
     "See `sotto invite --help` for the allowed values, and check gossip.advertise."},
    {"ISSUER_EVICTED", "This issuer has been evicted, so it issues no tokens and admits no hosts.",
     "Other members reject its certificate as revoked.",
     "Create a token with `sotto invite` on another issuer. `sotto certs` lists the issuers."},
    {"ISSUER_NOT_SYNCED", "The issuer cannot admit a host at the moment.",
     "It has reached no member since it started, and another issuer may have revoked the token. Or "
     "it is cut off, and the name's last host may still be running. Or the shared database is "
     "down, out of date, or waiting for `sotto kek rekey`.",
     "Run `sotto status` on the issuer, and try again when the cause is gone. If members are "
     "missing, start them, run `sotto forget {member}` for those that will not return, or create a "
     "token on this issuer with `sotto invite NAME`."},
    {"ISSUER_NOT_TRUSTED",
     "The members do not trust the CA that this node uses to issue certificates.",
     "The cluster's CA was replaced, or this CA belongs to another cluster.",
     "Run `sotto issuer add NAME` on a current issuer, or `sotto issuer add --replace --recovery "
     "FILE` here with the newest recovery file."},
    {"JOIN_BUSY", "Too many hosts are joining at the same time.",
     "Every join is broadcast to all members, and broadcasts are rate-limited.",
     "`sotto join` retries for 10 minutes. After that, run the same command again."},
    {"JOIN_OTHER_CA", "The token is for a cluster with the same name but an unknown CA.",
     "Either the token belongs to another cluster with the same name, or the CA was replaced, for "
     "example by `sotto ca rotate --compromised`.",
     "Check where the token came from. If your cluster's CA was replaced, run the same `sotto "
     "join` "
     "command with --new-ca."},
    {"JOIN_OTHER_CLUSTER", "The token is for a different cluster than this host belongs to.",
     "`sotto join` never moves a host to another cluster.",
     "Use a token from this host's cluster. To move the host, run `sotto reset` first. With `sotto "
     "run`, check --cluster and --issuers."},
    {"JOIN_SECRET_INVALID", "The join secret cannot be used.",
     "A join secret has at least 32 random characters. The issuer secret and the member secret "
     "must differ.",
     "Generate each secret with `openssl rand -hex 32`."},
    {"JOIN_SETTINGS_DIFFER", "This host cannot get the cluster key with its current settings.",
     "The cluster moved to a database server or started to use a key-encryption key while this "
     "host was away. A rejoin does not change the configuration.",
     "Copy the store and encryption settings from a member, then run the same `sotto join` command "
     "again."},
    {"JOIN_UNANSWERED", "This host is configured but has not reached any other member yet.",
     "Usually a firewall blocks UDP. Redeeming the token needs only TCP, but gossip needs UDP and "
     "TCP.",
     "Open port {port} for UDP and TCP between the hosts, then check `sotto status`."},
    {"JOIN_UNREACHABLE", "This host cannot connect to the inviting host.",
     "The inviting host is down, a firewall blocks its port, its address has changed, or the path "
     "drops large packets.",
     "Open the inviting host's gossip port for TCP and UDP. If its address has changed, create a "
     "new token there with `sotto invite`. If the port is open, check the path's MTU."},
    {"JOIN_VERSION", "The two hosts use incompatible versions of the join protocol.",
     "Their versions of sotto are too far apart.",
     "Compare `sotto version` on both hosts and install the same version."},
    {"NAME_TAKEN", "A current or former member already has this name.",
     "Two hosts have the same name, or this host was reinstalled.",
     "Choose another name with --name NAME. To replace a lost member, create a token for its name "
     "with `sotto invite NAME` on an issuer."},
    {"NEEDS_ROOT", "This user does not have permission to set up the system service.",
     "The command was not run as root.",
     "Run the same command with sudo. To run a node as this user, add --dir DIR."},
    {"NOT_ENROLLED", "A program's embedded agent has no identity, and was given no token.",
     "The state directory is new or wrong, an enrollment was interrupted, or the file `enrollment` "
     "is damaged.",
     "Check AgentOptions::node.state_dir. Set AgentOptions::token to a token from `sotto invite`. "
     "After an interruption, the same token still works."},
    {"NOT_INSTALLED", "sotto cannot set up the system service on this host.",
     "The sotto package is not installed, or the install script of the release tarball failed.",
     "Install the package, or run bin/sotto from the unpacked tarball. To run without a service, "
     "add --dir DIR."},
    {"NO_ISSUER", "This node cannot issue certificates.",
     "Only a host with the CA key in its state directory signs for other members. A replica never "
     "does.",
     "Run the command on an issuer, usually the host where `sotto init` ran. To make this node an "
     "issuer, run `sotto issuer add --recovery FILE` or `sotto issuer add --ca-dir DIR`."},
    {"RENEWAL_REFUSED", "This node rejected a renewed certificate.",
     "The new certificate is for another node, or it expires no later than the current one. "
     "A node also refuses a certificate until it has stored the new CA.",
     "Check that this node's disk is writable. On the issuer, check the CA's expiry date with "
     "`sotto certs ls --dir {state_dir}/authority`."},
    {"REQUEST_INVALID", "The issuer rejected a certificate request.",
     "The request is corrupt, belongs to another TLS session, or is signed with the wrong key.",
     "Run the same `sotto join` command again. If it still fails, compare `sotto version` on both "
     "hosts."},
    {"START_FAILED", "The configuration was written, but the node did not start.",
     "Common causes are a port that is in use, an unreachable database, and a file that the node's "
     "user cannot read.",
     "Run `sotto config check`, and read the node's log. For sottod under systemd, run `journalctl "
     "-u sottod -n 20`."},
    {"STORE_PASSWORD_MISSING", "This host needs the password of the cluster's database.",
     "The cluster key is stored on a database server, and join tokens do not contain passwords.",
     "Run the same `sotto join` command with --password-file FILE. The token is still valid for "
     "this host."},
    {"RECORD_INVALID", "A change to the cluster record was rejected.",
     "The record accepts only entries that are within its limits and signed by a trusted CA.",
     "Run the command on an issuer whose CA the members trust. sotto certs lists the issuers."},
    {"TOKENS_NOT_REVOKED", "This issuer cannot carry out the revocation of a join token.",
     "It cannot read or write the file `invitations` in its state directory. It retries every few "
     "seconds and admits no hosts until it succeeds. Or it cannot evict a host that joined with a "
     "revoked token.",
     "Check the free space with `df {state_dir}`, and check the directory's permissions. If a host "
     "could not be evicted, evict it on another issuer."},
    {"TOKEN_ENDED", "The join token has expired or was revoked.",
     "Tokens expire after one hour unless `sotto invite --valid` sets another period. `sotto "
     "invite --revoke-all`, `sotto evict` and `sotto restore` revoke tokens.",
     "Create a new token with `sotto invite` on an issuer."},
    {"TOKEN_INCOMPLETE", "The join token is incomplete.",
     "The token was truncated or mistyped when it was copied.",
     "Copy the entire command that `sotto init` or `sotto invite` printed."},
    {"TOKEN_INVALID", "The argument is not a join token.", "Join tokens start with \"sotto1-\".",
     "Create a token with `sotto invite` on an issuer."},
    {"TOKEN_OTHER_NAME", "The join token was issued for a different node name.",
     "A token created with `sotto invite NAME` works only for that name.",
     "Join with --name NAME, or create a new token with `sotto invite` on an issuer."},
    {"TOKEN_UNKNOWN", "The inviting host does not recognize the join token.",
     "The token expired weeks ago, another issuer created it, or the host's state directory was "
     "recreated.",
     "Create a new token with `sotto invite` on the inviting host."},
    {"TOKEN_USED_UP", "The join token has already been used by the maximum number of hosts.",
     "Other hosts used the token, or this host used it and then lost its private key.",
     "Create a new token with `sotto invite` on an issuer."},
};

}  // namespace

std::span<const CodeInfo> JoiningPages() { return kJoiningPages; }

}  // namespace sotto::internal
