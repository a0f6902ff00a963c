// Pages about certificates, TLS, streams and addresses. Sorted by code.
#include "gossip/server/codes/code_pages_internal.h"

namespace sotto::internal {
namespace {

constexpr CodeInfo kTrustPages[] = {
    {"ADDRESS_CHOSEN",
     "The node resolved a name in gossip.bind or gossip.advertise to an IP address.",
     "The setting is an interface name, a host name or \"auto\". With an interface name or "
     "\"auto\", the node follows address changes.",
     "No action is needed if the address is correct. Otherwise, put the IP address in the "
     "setting."},
    {"ADDRESS_FAMILY", "A seed node uses an IP version that this node does not listen on.",
     "gossip.join has an IPv6 address and gossip.bind has only IPv4 addresses, or the reverse.",
     "Add an address of the same IP version to gossip.bind."},
    {"ADDRESS_INVALID", "The address is invalid.",
     "It is mistyped, or it is an IPv6 address without brackets.",
     "Use the form 10.0.3.11:{port} or [fd00::1]:{port}."},
    {"ADDRESS_IN_USE", "Another process is already using the port.",
     "Another node is running, or the previous one has not exited yet.",
     "Find the process with `ss -lntup`. Stop it, or configure another port."},
    {"ADDRESS_LOOPBACK", "The advertised address is a loopback address.",
     "Only nodes on the same host can reach a loopback address.",
     "This is fine for a test on one host. Otherwise, set gossip.advertise to an address from `ip "
     "-brief address`."},
    {"ADDRESS_NOT_LOCAL", "The configured address does not exist on this host.",
     "DHCP or a VPN has not assigned it yet, the interface is down, the address has changed, or "
     "the configuration is for another host.",
     "List this host's addresses with `ip -brief address`, and correct gossip.bind. With bind = "
     "\"auto:{port}\", the node follows address changes."},
    {"ADDRESS_NOT_PERMITTED", "This user does not have permission to listen on the port.",
     "Ports below 1024 require root or the CAP_NET_BIND_SERVICE capability.",
     "Configure a port of 1024 or higher."},
    {"ADDRESS_UNROUTABLE", "Other nodes cannot send packets to the advertised address.",
     "It is a wildcard, multicast, link-local or documentation address.",
     "Set gossip.advertise to an address that the other nodes can reach. `ip -brief address` "
     "lists this host's addresses."},
    {"ADDRESS_WILDCARD", "The address is a wildcard, such as 0.0.0.0.",
     "The node can listen on a wildcard address, but other nodes need a specific address to send "
     "to.",
     "Set gossip.advertise to one of the addresses from `ip -brief address`."},
    {"CA_UNREADABLE", "The CA file does not contain a valid CA certificate.",
     "The file is empty, truncated or not PEM, or it contains a node certificate instead.",
     "Copy the cluster's ca.crt to this host again, and check it with `sotto certs show FILE`."},
    {"CERT_CHAIN_TOO_LONG",
     "A peer sent an oversized TLS handshake message, and the connection was rejected.",
     "The peer sent a very large certificate chain, which sotto nodes never do.",
     "No action is needed. The log shows the peer's address."},
    {"CERT_EXPIRED", "A certificate has expired.",
     "The certificate was not renewed, or a clock is wrong. The node keeps running, but the other "
     "members reject it until it has a valid certificate.",
     "Check the clocks on both nodes. Then run `sotto invite NAME` on an issuer and `sotto join "
     "TOKEN` on the expired host. Without an issuer, run `sotto certs issue NAME --renew --dir "
     "DIR`, install both files, and run `sotto reload`. For a company certificate, get a new one "
     "from its CA."},
    {"CERT_EXPIRES_SOON",
     "A certificate expires within 60 days, or is short-lived and near the end of its lifetime.",
     "Automatic renewal needs an issuer, which is a member with the CA private key. The cluster "
     "has no issuer, or none has been reachable since the renewal was due.",
     "Start an issuer, or run `sotto issuer add --recovery FILE` on one member. With a CA "
     "directory, use `sotto issuer add --ca-dir DIR`. To renew manually, run `sotto certs issue "
     "NAME --renew --dir DIR`, install both files, and run `sotto reload`. For a company "
     "certificate, check the tool that renews it. For a CA certificate, see "
     "docs/ca-replacement.md."},
    {"CERT_HOLDS_KEY", "A certificate file also contains a private key.",
     "The certificate and key were saved in one file. Certificate files are often copied or "
     "readable by other users.",
     "Remove the private key from the file, or run `chmod 0600 FILE`. Never distribute the CA "
     "private key with ca.crt."},
    {"CERT_KEY_KIND", "The certificate's key type is not supported.",
     "A node needs an RSA, EC P-256, EC P-384 or Ed25519 key. A CA that signs an eviction or a CA "
     "rotation needs EC P-256 or Ed25519.",
     "For a node, request a new certificate from your CA, or run `sotto certs issue NAME`. For an "
     "RSA CA, revoke the certificate instead of evicting, or change the CA manually. See "
     "docs/certificates.md."},
    {"CERT_KEY_MISMATCH", "The private key does not match the certificate.",
     "sync.tls.cert and sync.tls.key were not issued together.",
     "Install a matching certificate and key, or issue a new pair with `sotto certs issue NAME`. "
     "For a company certificate, get a new one from its CA."},
    {"CERT_MAKE_FAILED", "OpenSSL could not create a certificate.",
     "This indicates a problem with the OpenSSL installation or a bug in sotto.",
     "Report a bug, and include the error and the output of `sotto version`."},
    {"CERT_MISSING", "The peer did not present a certificate.",
     "The peer is a port scanner, a browser, or a node without sync.tls.cert.",
     "No action is needed unless the address belongs to one of your nodes. If it does, issue that "
     "node a certificate with `sotto certs issue NAME`."},
    {"CERT_NOT_ACCEPTED", "A member does not accept this node's company certificate.",
     "That member has another sync.tls.members or sync.tls.ca. Or "
     "its clock is slow, so a renewed certificate is not yet valid there. It may still list this "
     "node as alive, but misses its events, messages and state.",
     "If this began with a renewal, synchronize the clocks. Otherwise, set the same "
     "sync.tls.members on that member: docs/company-certificates.md."},
    {"CERT_NOT_YET_VALID", "A certificate is not valid yet.",
     "A host's clock is behind, for example after a boot without a clock battery. The node keeps "
     "running and connects once the clock is correct.",
     "Check the clocks with `timedatectl` on both nodes."},
    {"CERT_NO_IDENTITY", "The certificate does not identify a node.",
     "It needs exactly one URI of the form sotto://CLUSTER/node/NAME, or a DNS name or URI that "
     "matches sync.tls.members. Common names and wildcards are ignored.",
     "For a company CA, set sync.tls.members to the value that `sotto config check` suggests: "
     "docs/company-certificates.md. Otherwise, issue a new certificate with `sotto certs issue "
     "NAME`."},
    {"CERT_NO_USAGE", "The certificate has no extended key usage.",
     "It was created with another tool and lacks serverAuth and clientAuth.",
     "Request both usages from your CA, or issue a new certificate with `sotto certs issue NAME`."},
    {"CERT_OTHER_CLUSTER", "The certificate belongs to another cluster.",
     "Certificate files from two clusters were mixed up.",
     "Check it with `sotto certs show FILE`. Issue a certificate from this cluster's CA with "
     "`sotto certs issue NAME`."},
    {"CERT_REVOKED", "The certificate has been revoked.",
     "It is in the revocation list (sync.tls.crl), or the member was evicted with `sotto evict`.",
     "To readmit the host, run `sotto invite NAME` on an issuer and `sotto join TOKEN` on the "
     "host. Without an issuer, use `sotto certs issue NAME --renew --dir DIR`. For a company "
     "certificate, get a new one from its CA. "
     "An evicted host needs another node name for such a certificate."},
    {"CERT_UNREADABLE", "The certificate cannot be parsed.",
     "The file is not PEM or is corrupt, or the certificate is larger than 4096 bytes.",
     "Copy the file again, or issue a new certificate with `sotto certs issue NAME --renew --dir "
     "DIR`."},
    {"CERT_UNTRUSTED", "The certificate is not signed by this cluster's CA.",
     "It is self-signed or signed by another CA, the nodes have different ca.crt files, or an "
     "intermediate CA certificate is missing.",
     "Compare `sha256sum ca.crt` on both nodes. Append any intermediate certificates to "
     "sync.tls.cert or ca.crt. Otherwise, issue a new certificate with `sotto certs issue NAME "
     "--renew --dir DIR`. For a company certificate, get a new one from its CA."},
    {"CERT_VALIDITY_INVALID", "The requested validity period of the certificate is invalid.",
     "The certificate would expire before it becomes valid, or after its CA expires.",
     "Check the CA's expiry date with `sotto certs ls`, and choose a period that fits."},
    {"CERT_WEAK_KEY", "The certificate's key is too weak.",
     "It is an RSA key with fewer than 2048 bits or uses an untrusted curve.",
     "Issue a new certificate with `sotto certs issue NAME`."},
    {"CERT_WRONG_NAME", "The certificate was issued for a different node name.",
     "Certificate files from two nodes were mixed up, or node.name was changed.",
     "Check the name with `sotto certs show FILE`. Correct node.name, or issue a new certificate "
     "with `sotto certs issue NAME`."},
    {"CERT_WRONG_ROLE", "The certificate was issued for a different role.",
     "An admin certificate is being used as a node certificate, or the reverse.",
     "Check the role with `sotto certs show FILE`. Issue a node certificate with `sotto certs "
     "issue NAME`."},
    {"CERT_WRONG_USAGE", "The certificate's key usage does not allow this use.",
     "The certificate lacks serverAuth or clientAuth, or a CA certificate is being used as a node "
     "certificate.",
     "Request both usages from your CA, or issue a node certificate with `sotto certs issue "
     "NAME`."},
    {"CLUSTER_MISMATCH", "The peer belongs to another cluster.",
     "gossip.join probably contains the address of a node in another cluster.",
     "Compare node.cluster on both nodes with `sotto config show --origin`."},
    {"CLUSTER_NAME_INVALID", "The cluster name is invalid.",
     "A cluster name has 1 to 40 of the characters A-Z a-z 0-9 . _ - and starts with a letter or "
     "digit.",
     "Correct the name in node.cluster or on the command line."},
    {"CONTACTS_EXHAUSTED", "This node has reached its limit of seed addresses.",
     "A client keeps adding addresses with `sotto join` or the API. One reachable seed node is "
     "enough.",
     "Put the seed nodes that you need in gossip.join, and restart the node."},
    {"CONTACT_IS_SELF", "The seed address is this node's own address.",
     "A node cannot join through itself. In gossip.join this is harmless, so all nodes can share "
     "one list.",
     "Give the address of another member: `sotto join HOST:PORT`."},
    {"CONTACT_NOT_RESOLVED", "The host name of a seed node cannot be resolved.",
     "The name is not in DNS, or the DNS server is not responding. The node keeps retrying.",
     "Test the name with `getent hosts NAME`, and correct gossip.join."},
    {"CRL_EXPIRED", "The certificate revocation list (CRL) has expired.",
     "The CRL was not renewed. Listed certificates stay revoked, and other certificates are still "
     "accepted.",
     "Get the current CRL from its CA, and copy it to every node. For a CA of sotto, create it "
     "with `sotto certs revoke --dir DIR`. Do not remove the CRL: that would end its revocations."},
    {"CRL_EXPIRES_SOON", "The certificate revocation list (CRL) expires within 14 days.",
     "Every CRL has a date by which it must be renewed.",
     "Get the current CRL from its CA, and copy it to every node. For a CA of sotto, create it "
     "with `sotto certs revoke --dir DIR`."},
    {"CRL_MISSING", "The node's file lacks a certificate revocation list (CRL) that the node uses.",
     "The file of sync.tls.crl was replaced by an older or incomplete one. The node keeps the "
     "earlier revocations, but a restart or a reload would end them.",
     "Put the current CRL of each CA and issuer into the file. If the revocations should end, run "
     "`sotto reload`."},
    {"CRL_UNREADABLE", "The certificate revocation list (CRL) cannot be parsed or verified.",
     "The file is not PEM, is corrupt, or was modified after it was signed.",
     "Copy ca.crl again from the host with the CA private key. Inspect it with `openssl crl -in "
     "FILE -noout -text`."},
    {"CRL_WITHOUT_CA", "The CA of a certificate revocation list (CRL) is not in this node's files.",
     "That CA is another intermediate of a trusted CA, was removed from sync.tls.ca, or belongs to "
     "another cluster. The CRL applies to any member that presents that CA as an intermediate.",
     "Keep the CRL of an intermediate until the certificates on it have expired. Replace any other "
     "CRL with that of a trusted CA."},
    {"DIAL_FAILED", "The TCP connection to a peer failed.",
     "The peer is down, or a firewall rejects the connection.",
     "Test the port with `nc -vz {contact}`. It must be open for TCP and UDP."},
    {"DIAL_NO_ADDRESS", "The member has no address that this node can connect to.",
     "The member has only IPv6 addresses and this node has only IPv4 addresses, or the reverse.",
     "Add an address of the member's IP version to gossip.bind."},
    {"DIAL_TIMEOUT", "The TCP connection to a peer timed out.",
     "The peer's host is down, or a firewall drops the packets.",
     "Test the port with `nc -vz {contact}`. It must be open for TCP and UDP."},
    {"DIAL_UNSENT", "This host could not open an outgoing connection.",
     "There is no route, the network is down, a firewall rule forbids it, or the process has run "
     "out of file descriptors or ports.",
     "Check the route with `ip route get ADDRESS`, the firewall with `nft list ruleset`, and the "
     "open files with `ls /proc/PID/fd | wc -l`."},
    {"MEMBER_NAME_INVALID", "The node name is invalid.",
     "A node name has 1 to 128 of the characters A-Z a-z 0-9 . _ - and starts with a letter or "
     "digit.",
     "Correct the name in node.name or on the command line."},
    {"MESSAGE_TOO_LONG", "A protocol message exceeds its size limit.",
     "A member has too many tags or is faulty.",
     "Find the member in the log, and check `sotto tags` on it."},
    {"MESSAGE_UNKNOWN", "A peer sent a message type that this version does not support.",
     "The peer runs a newer version of sotto.",
     "Compare `sotto version` on both nodes and upgrade the older one."},
    {"PEM_DAMAGED", "The PEM file is corrupt.", "The file was truncated, or a line is missing.",
     "Copy the file again from its source."},
    {"PREAMBLE_INVALID", "The peer's first message after the TLS handshake is invalid.",
     "The peer has a valid certificate but is faulty or is not a sotto node.",
     "Compare `sotto version` on both nodes."},
    {"SERIAL_INVALID", "The certificate serial number is invalid.",
     "A serial number has 1 to 40 hexadecimal digits.",
     "Look up the serial number with `sotto certs show FILE`."},
    {"SIGN_FAILED", "Signing with the certificate's private key failed.",
     "OpenSSL could not use the key.",
     "Issue a new certificate and key with `sotto certs issue NAME`."},
    {"STATEMENT_FORGED", "A member forwarded a membership update with an invalid signature.",
     "Nodes verify updates before they forward them, so that member is faulty or compromised.",
     "Find the member with `sotto status`, stop it, and investigate its host."},
    {"STATEMENT_INVALID",
     "This node did not send a membership update because the update is invalid.",
     "The update contains a tag, address or name that other members would reject.",
     "Check `sotto tags` and `sotto config check`."},
    {"STREAMS_EXHAUSTED", "This node has too many open TCP connections.",
     "Many nodes are joining at once, or a client is keeping connections open.",
     "List the connections with `ss -tn sport = :{port}`."},
    {"STREAM_CLOSED", "A TCP connection to a peer closed unexpectedly.",
     "The peer stopped, or the network failed.",
     "If this keeps happening, run `sotto status` on the peer."},
    {"STREAM_FAILED", "A TCP connection to a peer failed.",
     "A network error occurred, such as a connection reset.",
     "If this keeps happening, check the network between the two nodes."},
    {"STREAM_FRAME_REFUSED", "A message on a TCP connection could not be decrypted.",
     "The two nodes have different keys with the same ID, or the peer is faulty.",
     "Compare the output of `sotto keys ls` on both nodes."},
    {"STREAM_MALFORMED", "A peer sent an invalid message on a TCP connection.",
     "The peer is faulty or runs an incompatible version.",
     "Compare `sotto version` on both nodes."},
    {"STREAM_TIMEOUT", "An exchange with a peer over TCP timed out.",
     "The network is slow, a host is overloaded, or the peer stopped sending.",
     "Run `sotto status` on the peer."},
    {"SYNC_BUSY", "The peer is handling its maximum number of state synchronizations.",
     "Many nodes are joining at the same time.",
     "No action is needed. This node retries automatically."},
    {"TLS_ALPN", "The peer uses TLS but does not support the sotto protocol.",
     "Another service is listening on that port.", "Check the address and port in gossip.join."},
    {"TLS_FAILED", "The TLS handshake with a peer failed.",
     "OpenSSL reported an error that has no specific sotto code.",
     "Check the peer's log, and compare `sotto version` on both nodes."},
    {"TLS_FILES_UNUSABLE", "The node's TLS files have changed, and would not work after a restart.",
     "A file of [sync.tls] or [http.tls] has been missing, unreadable or invalid for a minute. The "
     "running node still uses its previous certificate.",
     "Run `sotto config check`, and repair the files before the node restarts. The node loads them "
     "by itself, and the warning ends."},
    {"TLS_NOT_TLS", "The peer does not use TLS.",
     "Another program is listening on the peer's port, or another program connected to this "
     "node's port.",
     "Check the address and port in gossip.join."},
    {"TLS_PEER_CLOSED", "The peer closed the connection during the TLS handshake.",
     "The peer stopped, or it rejected this node without sending a reason.",
     "Check the peer's log for the same time."},
    {"TLS_REFUSED", "The peer rejected this node's certificate.",
     "The peer does not accept the certificate's name, dates, key type or key strength.",
     "Check the peer's log for the exact error code, and inspect the certificate with `sotto "
     "certs show FILE`."},
    {"TLS_REFUSED_EXPIRED", "The peer rejected this node's certificate as expired.",
     "The certificate has expired, or the peer's clock is wrong.",
     "Check the clocks with `timedatectl` on both nodes. If the certificate has expired, run "
     "`sotto invite NAME` on an issuer and `sotto join TOKEN` on this host. For a company "
     "certificate, get a new one from its CA."},
    {"TLS_REFUSED_NO_CERT", "The peer reports that this node presented no certificate.",
     "This node has not loaded the certificate in sync.tls.cert.", "Run `sotto config check`."},
    {"TLS_REFUSED_REVOKED", "The peer rejected this node's certificate as revoked.",
     "The certificate is in the peer's revocation list, or this host was evicted with `sotto "
     "evict`.",
     "To rejoin, run `sotto invite NAME` on an issuer and `sotto join TOKEN` on this host."},
    {"TLS_REFUSED_UNKNOWN_CA",
     "The peer does not trust the CA that signed this node's certificate.",
     "The two nodes have different ca.crt files, or this host missed a CA replacement.",
     "Compare `sha256sum ca.crt` on both nodes. If the cluster's CA was replaced, run `sotto "
     "invite NAME` on an issuer and `sotto join TOKEN` on this host."},
    {"TLS_SELF_TEST", "The new TLS configuration failed a test handshake and was not applied.",
     "The certificate, private key and CA do not work together.", "Run `sotto config check`."},
    {"TLS_VERSION", "The peer does not support TLS 1.3.", "The peer is probably not a sotto node.",
     "Check the address and port in gossip.join."},
    {"VERSION_MISMATCH", "This node and its peer run incompatible versions.",
     "They have no protocol version in common. As a finding, it names members that run a release "
     "before 0.10.0. An old version alone is only a note. A member that also lacks a required "
     "capability delays scheduled key rotations and planned CA rotations.",
     "Compare the versions with `sotto members -o wide`, and upgrade the older nodes."},
};

}  // namespace

std::span<const CodeInfo> TrustPages() { return kTrustPages; }

}  // namespace sotto::internal
