// sotto issuer: gives a member the CA key.
#include "store/certificates/issuer.h"

#include <boost/json/object.hpp>
#include <memory>
#include <ostream>
#include <string>

#include "absl/cleanup/cleanup.h"
#include "cmd/sotto/api_client.h"
#include "cmd/sotto/commands/certs.h"
#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/commands/local_files.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/verb.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/status_macros.h"
#include "store/file_rules.h"

namespace sotto::cli {
namespace {

struct Flags {
  std::string dir = "ca", recovery;
  bool replace = false;
};

// The authority's two files, or the one of `sotto init`, which holds both.
absl::Status ReadAuthority(const Flags& flags, Authority* authority) {
  if (flags.recovery.empty()) return LoadAuthority(flags.dir, authority);
  FileRules rules;
  rules.also_owner = FolderOwner(FolderOf(flags.recovery));
  SOTTO_ASSIGN_OR_RETURN(const SecretBytes bytes, ReadSecretFile(flags.recovery, rules));
  std::string text(bytes.view().begin(), bytes.view().end());
  const absl::Cleanup wipe = [&text] { WipeText(&text); };
  const size_t key = text.find("-----BEGIN PRIVATE KEY-----");
  authority->pem.pair.certificate_pem = text.substr(0, key);
  if (key != std::string::npos) authority->pem.pair.key_pem = text.substr(key);
  return Credentials::FromPem(authority->pem.pair.certificate_pem, authority->pem.pair.key_pem)
      .status();
}

// Members have to take what it will sign.
absl::Status CheckForCluster(const Authority& authority, const Config& config) {
  const absl::StatusOr<std::string> trusted = ReadPlainFile(config.tls.ca);
  if (!trusted.ok()) return WithContext(trusted.status(), "sync.tls.ca");
  const absl::Status status = CheckTrustedAuthority(authority.pem.pair.certificate_pem, *trusted);
  if (status.ok()) return status;
  return WithLine(status, "do",
                  "put it into " + config.tls.ca +
                      " on every host first, and reload them (docs/certificates.md, A new CA)");
}

absl::Status AddIssuer(const Context& context, const Flags& flags, std::string* folder) {
  SOTTO_ASSIGN_OR_RETURN(const Config config, LoadSettings(context));
  Authority authority;
  SOTTO_RETURN_IF_ERROR(ReadAuthority(flags, &authority));
  SOTTO_RETURN_IF_ERROR(CheckForCluster(authority, config));
  *folder = AuthorityFolderIn(config.node.state_dir);
  if (FileExists(*folder + "/ca.key") && !flags.replace) {
    return WithLine(WithLine(CodedError(absl::StatusCode::kAlreadyExists, "FILE_EXISTS",
                                        *folder + " holds an authority already, and stays"),
                             "do", "sotto certs ls --dir " + ShellQuote(*folder)),
                    "do", "after a change of authority: the same line with --replace");
  }
  SOTTO_RETURN_IF_ERROR(MakeFolders(*folder, 0700));
  const AuthorityLock lock(*folder);
  SOTTO_RETURN_IF_ERROR(AtomicWrite(*folder + "/ca.crt", authority.pem.pair.certificate_pem, 0644));
  return AtomicWrite(*folder + "/ca.key", authority.pem.pair.key_pem, 0600);
}

int RunAddIssuer(Context& context, const Flags& flags) {
  std::string folder;
  const absl::Status status = AddIssuer(context, flags, &folder);
  if (!status.ok()) return context.Fail(status);
  const int exit = PrintDone(context, LocalEnvelope("sotto.issuer/1", {{"folder", folder}}),
                             "this node renews the members' certificates, and can invite hosts");
  context.Note("its key lies in " + folder + ": who can read that can make members");
  return exit;
}

}  // namespace

void AddIssuerVerbs(Verb& root) {
  Context& context = root.context();
  const auto flags = std::make_shared<Flags>();
  Verb issuer = root.Sub("issuer", "let this node renew certificates and invite hosts");
  issuer.Sub("add", "give it the authority's key")
      .Text("--ca-dir", &flags->dir, "DIR", "the folder of `sotto certs ca create` (ca)")
      .Text("--recovery", &flags->recovery, "FILE", "instead: the file that `sotto init` wrote")
      .Switch("--replace", &flags->replace, "the authority that is there has given way to this one")
      .Example("sotto issuer add --ca-dir ca", "existing clusters: on one member or two, once")
      .Run([&context, flags] { return RunAddIssuer(context, *flags); });
}

}  // namespace sotto::cli
