#include "cmd/sotto/option_variables.h"

#include <algorithm>
#include <string_view>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"

namespace sotto::cli {
namespace {

struct CommandVariables {
  std::string_view command;
  const char* options;  // separated by spaces
};

// A variable is named after its option, so it applies to every command that lists that option.
// Add an option only if scripts do not already set its variable for another purpose.
// Never remove one.
constexpr CommandVariables kCommandVariables[] = {
    {"sotto", "target config timeout output no-headers color progress yes quiet"},
    {"sotto backup", "dir"},
    {"sotto bootstrap", "issuers issuer-secret-file not-after"},
    {"sotto ca export", "recovery"},
    {"sotto ca rotate", "recovery yes-lock-out restart compromised"},
    {"sotto certs ca create", "cluster dir kind days"},
    {"sotto certs issue", "dir renew admin kind days"},
    {"sotto certs ls", "dir running"},
    {"sotto certs revoke", "dir days"},
    {"sotto certs show", "dir"},
    {"sotto check", "members-min key-max-age cert-within"},
    {"sotto config check", "shallow"},
    {"sotto config init",
     "cluster name bind join store password-file socket state-dir profile create-store"},
    {"sotto config show", "origin"},
    {"sotto dashboard", "no-open"},
    {"sotto debug bundle", "out"},
    {"sotto demo", "once keep sottod"},
    {"sotto doctor", "only"},
    {"sotto event", "file no-coalesce"},
    {"sotto events", "since follow last end-with-daemon"},
    {"sotto evict", "ca-dir keep-key forgotten"},
    {"sotto explain", "columns"},
    {"sotto init",
     "name bind advertise tag password-file dir no-start store profile hosts recovery"},
    {"sotto invite", "hosts valid group ephemeral issuer-address list revoke revoke-all end"},
    {"sotto issuer add", "ca-dir recovery replace"},
    {"sotto join", "token-file name bind advertise tag password-file dir no-start new-ca"},
    {"sotto kek check", "store password-file cluster kek kek-active"},
    {"sotto kek generate", "to"},
    {"sotto kek ls", "store password-file cluster kek kek-active"},
    {"sotto kek rekey",
     "store password-file cluster kek kek-active dry-run accept-plain backup skip rollback"},
    {"sotto keys activate", "skip retire-after"},
    {"sotto keys export", "to store password-file cluster kek"},
    {"sotto keys generate", "to bits cluster"},
    {"sotto keys history", "limit"},
    {"sotto keys import", "from store password-file cluster kek prepared replace"},
    {"sotto keys ls", "removed"},
    {"sotto keys rotate", "skip retire-after now dry-run"},
    {"sotto keys status", "wait"},
    {"sotto keys verify", "repair"},
    {"sotto lock",
     "ttl grace wait no-wait hold-at-least if-held if-lost wait-for-children while-service "
     "priority preempt-after unhealthy-priority notify"},
    {"sotto lock voters reset", "token-floor"},
    {"sotto members", "watch all filter columns end-with-daemon"},
    {"sotto members ls", "watch all filter columns end-with-daemon"},
    {"sotto mkpasswd", "generate token"},
    {"sotto owner", "service owners min"},
    {"sotto ping", "count interval"},
    {"sotto query", "file relay no-ack"},
    {"sotto render", "template to min wait check command-timeout once"},
    {"sotto reset", "dir"},
    {"sotto restore", "dir no-start"},
    {"sotto run",
     "cluster issuers issuer-secret-file member-secret-file token-file bootstrap "
     "forget-members-after member-allow name bind advertise password-file dir"},
    {"sotto services", "served"},
    {"sotto services add",
     "id address weight label http tcp tls tls-server-name tls-skip-verify ttl remove-after "
     "interval check-timeout check-address check-port rise fall"},
    {"sotto services drain", "all-instances"},
    {"sotto services ls", "served"},
    {"sotto services undrain", "all-instances"},
    {"sotto state set", "file if-version"},
    {"sotto state unset", "if-version"},
    {"sotto state watch", "count end-with-daemon"},
    {"sotto store copy", "from to password-file-from password-file-to cluster"},
    {"sotto store schema", "store"},
    {"sotto top", "interval end-with-daemon"},
    {"sotto topic publish", "file"},
    {"sotto topic subscribe", "count end-with-daemon"},
    {"sotto vip", "ttl while-service priority preempt-after unhealthy-priority notify"},
    {"sotto wait", "members key-agreed views-agree healthy ready instances"},
    {"sotto watch", "count end-with-daemon"},
};

}  // namespace

bool OptionHasVariable(const std::string& command, const std::string& option) {
  return std::ranges::any_of(kCommandVariables, [&](const CommandVariables& row) {
    return row.command == command &&
           absl::StrContains(absl::StrCat(" ", row.options, " "), absl::StrCat(" ", option, " "));
  });
}

}  // namespace sotto::cli
