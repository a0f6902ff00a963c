// Pages about backups, rejoining a cluster and the tokens of evicted hosts. Sorted by code.
#include "cmd/codes/code_pages_internal.h"

namespace sotto::internal {
namespace {

constexpr CodeInfo kRejoinPages[] = {
    {"BACKUP_BUSY", "The node's files kept changing while they were being copied.",
     "A backup must show all files at one moment, so `sotto backup` retries until its timeout.",
     "Run the command again, or give it more time with --timeout 2m."},
    {"BACKUP_INVALID", "The file is not a usable sotto backup. Nothing was changed.",
     "The file is truncated, damaged, still encrypted or compressed, or was not written by `sotto "
     "backup`.",
     "Copy the file again or use another backup. A node can also rejoin with a token from `sotto "
     "invite NAME`."},
    {"ISSUER_EVICTED", "This issuer has been evicted, so it issues no tokens and admits no hosts.",
     "Other members reject its certificate as revoked.",
     "Create a token with `sotto invite` on another issuer. `sotto certs` lists the issuers."},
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
    {"JOIN_SETTINGS_DIFFER", "This host cannot get the cluster key with its current settings.",
     "The cluster moved to a database server or started to use a key-encryption key while this "
     "host was away. A rejoin does not change the configuration.",
     "Copy the store and encryption settings from a member, then run the same `sotto join` command "
     "again."},
    {"TOKENS_NOT_REVOKED", "This issuer cannot revoke the join tokens of an evicted host.",
     "It cannot read or write the file `invitations` in its state directory. It retries every few "
     "seconds and admits no hosts until it succeeds.",
     "Check the free space with `df /var/lib/sotto`, and check the directory's permissions."},
};

}  // namespace

std::span<const CodeInfo> RejoinPages() { return kRejoinPages; }

}  // namespace sotto::internal
