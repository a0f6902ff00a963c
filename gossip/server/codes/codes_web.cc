// Pages about sotto-web and its accounts. Sorted by code.
#include "gossip/server/codes/code_pages_internal.h"

namespace sotto::internal {
namespace {

constexpr CodeInfo kWebPages[] = {
    {"PASSWORD_INVALID", "The password was rejected.",
     "It is empty, it exceeds bcrypt's limit of 72 bytes, or the two entries did not match.",
     "Run `sotto mkpasswd NAME` again, or generate a password with `sotto mkpasswd NAME "
     "--generate`."},
    {"VIEW_SOCKET_CLOSED", "sotto-web cannot read data from this node.",
     "The node could not create admin.view_socket, or the group in admin.view_group cannot access "
     "it.",
     "Put admin.view_socket in a separate directory owned by the node's user, then restart the "
     "node."},
    {"WEB_CONFIG_INVALID", "The configuration of sotto-web is invalid.",
     "web.toml or a SOTTO_WEB_* environment variable has an unknown setting or an invalid value.",
     "Correct the setting. /usr/share/doc/sotto/docs/web-ui.md describes all settings."},
    {"WEB_NEEDS_RESTART", "sotto-web refused to turn off TLS or authentication while it runs.",
     "The configuration no longer has a certificate, or has no users and tokens. The file may be "
     "incomplete.",
     "Restore the settings in web.toml. If the change is intended, run `systemctl restart "
     "sotto-web`."},
    {"WEB_OPEN_TO_ALL", "sotto-web refuses to listen on a network address without authentication.",
     "The bind address is reachable from other hosts, but no user or token is configured.",
     "Run `sotto mkpasswd NAME` and add its output to the [users] section of "
     "/etc/sotto-web/web.toml. For local access only, set bind = \"127.0.0.1:7980\"."},
    {"WEB_SECRET_INVALID", "The cookie secret of sotto-web is invalid.",
     "The secret must be 32 random bytes in base64.",
     "Delete the file so that sotto-web generates a new secret, or create one with `openssl rand "
     "-base64 32`."},
    {"WEB_TLS_INVALID", "sotto-web or http.bind cannot use its TLS certificate.",
     "The certificate or key file is not valid PEM, or the key does not match the certificate.",
     "Check that `openssl x509 -noout -pubkey -in CERTIFICATE` and `openssl pkey -pubout -in KEY` "
     "print the same public key."},
};

}  // namespace

std::span<const CodeInfo> WebPages() { return kWebPages; }

}  // namespace sotto::internal
