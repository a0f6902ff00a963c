#include "cmd/web/web_advice.h"

#include <string_view>

#include "absl/strings/str_cat.h"
#include "gossip/base/error_details.h"
#include "gossip/server/codes/advice.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

struct Advice {
  std::string_view code;
  std::string_view why;  // empty: as on the code's page
  std::string_view fix;
};

constexpr Advice kAdvice[] = {
    {codes::kAddressInUse, "Another program, or a second sotto-web, is listening on that port.",
     "Find the process with `ss -lntp`. Stop it, or change bind in web.toml."},
    {codes::kAddressNotLocal, "",
     "List this host's addresses with `ip -brief address`, and correct bind in web.toml."},
    {codes::kAddressNotPermitted, "",
     "Set bind in web.toml to a port of 1024 or higher. To serve port 443, use a reverse proxy."},
    {codes::kFileMissing, "", "Check the path in web.toml."},
    {codes::kFileUnreadable, "",
     "Check the permissions with `namei -l PATH`, and run `chown sotto-web: PATH`."},
    {codes::kFileWritable, "Other users could change the file.", "Run `chmod o-w PATH`."},
    {codes::kFileWrongOwner,
     "Secret files must be owned by root or by the user that runs sotto-web.",
     "Run `chown sotto-web: PATH`."},
    {codes::kFolderUnwritable, "", "Create it as root: `install -d -m 0700 -o sotto-web DIR`."},
    {codes::kFolderWritable, "", "Run `chmod go-w DIR`. Its owner must be root or sotto-web."},
    {codes::kSecretMissing, "",
     "Check the Environment= and LoadCredential= lines with `systemctl cat sotto-web`, or store "
     "the secret in a file with mode 0600."},
};

}  // namespace

std::string WebErrorText(const absl::Status& status) {
  const std::string code = ErrorCode(status);
  std::string text = absl::StrCat("error ", code, ": ", status.message(), "\n");
  ErrorAdvice shown = FindAdvice(code);
  if (shown.fix.empty() || (code == codes::kWebConfigInvalid && HasOwnAdvice(status))) return text;
  for (const Advice& advice : kAdvice) {
    if (advice.code != code) continue;
    if (!advice.why.empty()) shown.why = advice.why;
    shown.fix = advice.fix;
  }
  return absl::StrCat(text, "  why     ", shown.why, "\n  do      ", shown.fix, "\n");
}

}  // namespace sotto
