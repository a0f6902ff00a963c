// Pages about issuers, certificate renewal and the replacement of the CA. Sorted by code.
#include "gossip/server/codes/code_pages_internal.h"

namespace sotto::internal {
namespace {

constexpr CodeInfo kCaPages[] = {
    {"CA_EXPIRED", "The cluster's CA has expired.",
     "Members reject each other's certificates, and the CA cannot sign new ones.",
     "Check this host's clock. If it is right, run sotto ca rotate --compromised on one host, and "
     "rejoin the others with sotto invite NAME and sotto join TOKEN --new-ca."},
    {"CA_EXPIRES_SOON", "The cluster's CA expires in less than three years.",
     "No certificate is valid for longer than its CA. When the CA expires, every member is "
     "isolated.",
     "Run sotto ca rotate on an issuer."},
    {"CA_KEY_REJECTED", "The transfer of the CA key to a new issuer failed a check.",
     "The receiver restarted or renewed its certificate during the transfer, another host uses "
     "its name, or it does not trust this CA. The daemons try again.",
     "Run sotto certs on both hosts and compare the certificates"},
    {"CA_REJOIN_PENDING", "Some hosts have not rejoined since the CA was compromised.",
     "sotto ca rotate --compromised changes one host only. The others trust the stolen CA and use "
     "the old cluster key until they rejoin.",
     "Run sotto invite NAME here and sotto join TOKEN --new-ca on that host. For a stolen host, "
     "run sotto evict NAME."},
    {"CA_ROTATION_FAILED", "This host cannot continue to replace the CA.",
     "A step failed, for example because the disk is full or the database is down.",
     "Run sotto ca status to see the failed step, and fix its cause. The daemon retries every few "
     "seconds."},
    {"CA_ROTATION_PENDING", "A CA rotation has not finished.",
     "The old CA stays trusted until every known host has a certificate of the new CA.",
     "sotto ca status shows the hosts. Start a host that is down, or run sotto ca rotate "
     "--yes-lock-out NAME on an issuer."},
    {"CA_ROTATION_REFUSED", "The CA rotation was not started.",
     "A planned rotation needs a valid root CA, and every live member must have the capabilities "
     "of a supported release. Another replacement may also be in progress.",
     "Check sotto ca status and the versions in sotto members -o wide. Upgrade the members that "
     "the error names."},
    {"EVICTED_ISSUER",
     "An evicted or replaced host may have a CA key that the cluster still trusts.",
     "The host was an issuer. Eviction revokes its own certificate, but its CA key can sign new "
     "ones. The warning stays until the CA is replaced.",
     "Run sotto ca rotate on an issuer. If someone else may have the host's disk, add "
     "--compromised; every host must then rejoin"},
    {"ISSUER_ABSENT", "No issuer has been reachable for more than 3 days.",
     "Every member that has the CA key is down or unreachable, so no certificate is renewed.",
     "Start an issuer; sotto certs lists them. If they are lost, run sotto issuer add --recovery "
     "FILE on another member"},
    {"ISSUER_PENDING", "A member was made an issuer and has not received the CA key yet.",
     "The member is down, or cannot write its state directory. The "
     "daemons keep trying.",
     "Start or repair the member. If it is gone for good, run `sotto evict NAME`. If every "
     "issuer has lost the CA key, run `sotto issuer add --recovery FILE`. Without a recovery file, "
     "delete the state of all nodes and create a new cluster. If only the new key of a CA rotation "
     "is lost, run `sotto ca rotate --restart` on an issuer instead."},
    {"ISSUER_UNSUPPORTED", "The key of this CA cannot be transferred between members.",
     "The CA has neither a P-256 nor an Ed25519 key, or it is an intermediate CA that is not "
     "listed in sync.tls.ca.",
     "Copy the CA directory to the member and run sotto issuer add --ca-dir DIR there"},
    {"ISSUER_UNUSABLE", "This node is an issuer but cannot use its CA key.",
     "The files in the directory authority, in the state directory, are damaged, are missing, "
     "have unsafe permissions, or belong to a CA that is no longer trusted.",
     "Fix the permissions, or run sotto issuer add NAME on another issuer. If this node should no "
     "longer be an issuer, delete the directory"},
    {"REJOIN_UNFINISHED", "The node does not start, because a rejoin of this host did not finish.",
     "sotto join was interrupted while it replaced the certificate and the keys, so they may not "
     "belong together.",
     "Run the same sotto join command again. If its token has expired, run sotto invite NAME on an "
     "issuer."},
    {"RENEWAL_BLOCKED", "A change of CA is waiting for members that do not trust the new CA.",
     "Those members would reject every certificate of the new CA, so the issuer signs none.",
     "Check the TCP connection to the named members with sotto ping. If you changed the CA files "
     "by hand, add the new CA to sync.tls.ca there and run sotto reload"},
    {"RENEWAL_FAILED", "A renewed certificate could not be signed, stored or loaded.",
     "The disk is full or read-only, or renewed.pem in the state directory is damaged. The daemon "
     "keeps trying.",
     "Free disk space or fix the permissions of the file that sotto status names"},
    {"RENEWAL_OVERDUE", "A certificate has been due for renewal for more than 3 days.",
     "No issuer is running, a clock is wrong, a disk is full, or the member runs a release that "
     "does not renew certificates.",
     "Run sotto certs to find the issuers, then sotto status on an issuer and on the member"},
};

}  // namespace

std::span<const CodeInfo> CaPages() { return kCaPages; }

}  // namespace sotto::internal
