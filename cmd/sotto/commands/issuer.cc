// sotto issuer: gives a member the CA key.
#include "store/certificates/issuer.h"

#include <boost/json/object.hpp>
#include <memory>
#include <string>

#include "absl/cleanup/cleanup.h"
#include "cmd/config/check_config.h"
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
#include "store/certificates/effective_ca.h"
#include "store/file_rules.h"
#include "store/secret_text.h"

namespace sotto::cli {
namespace {

struct Flags {
  std::string name, dir = "ca", recovery;
  bool replace = false;
};

// The daemon waits for up to five answers of 3 s each.
constexpr double kTransferTimeoutS = 30;

// The authority's two files, or the one of `sotto init`, which holds both.
absl::Status ReadAuthority(const Flags& flags, Authority* authority) {
  if (flags.recovery.empty()) return LoadAuthority(flags.dir, authority);
  FileRules rules;
  rules.also_owner = FolderOwner(FolderOf(flags.recovery));
  SOTTO_ASSIGN_OR_RETURN(const SecretBytes bytes,
                         ReadSecretText(flags.recovery, SecretForm::kPem, rules));
  std::string text(bytes.view().begin(), bytes.view().end());
  const absl::Cleanup wipe = [&text] { WipeText(&text); };
  const size_t key = text.find("-----BEGIN PRIVATE KEY-----");
  // The certificate may come before or after the key.
  const size_t after = text.find("-----BEGIN CERTIFICATE-----", key);
  authority->pem.pair.certificate_pem = text.substr(0, key);
  if (after != std::string::npos) authority->pem.pair.certificate_pem += text.substr(after);
  if (key != std::string::npos) authority->pem.pair.key_pem = text.substr(key, after - key);
  return Credentials::FromPem(authority->pem.pair.certificate_pem, authority->pem.pair.key_pem)
      .status();
}

// Members must accept what the CA will sign.
absl::Status CheckForCluster(const Config& config, const Authority& authority) {
  // The daemon's CAs can differ from the configured file.
  absl::StatusOr<TlsFiles> used = ReadTlsFiles(config, ServiceOwner(config));
  if (used.ok()) WipeText(&used->key_pem);
  const absl::StatusOr<std::string> trusted = used.ok() ? used->ca_pem : ReadPemFile(config.tls.ca);
  if (!trusted.ok()) return WithContext(trusted.status(), "sync.tls.ca");
  const absl::Status status =
      CheckTrustedAuthority(authority.pem.pair.certificate_pem,
                            EffectiveCaPem(config.node.state_dir, config.node.cluster, *trusted));
  if (status.ok()) return status;
  return WithLine(
      WithLine(status, "do",
               "if the CA was replaced, use the newest recovery file, or run sotto issuer add " +
                   config.node.name + " on an issuer"),
      "do",
      "if this is a new CA, first add it to " + config.tls.ca + " on every host and reload them");
}

absl::Status Install(const Config& config, const Flags& flags) {
  Authority authority;
  SOTTO_RETURN_IF_ERROR(ReadAuthority(flags, &authority));
  SOTTO_RETURN_IF_ERROR(CheckForCluster(config, authority));
  const std::string folder = AuthorityFolderIn(config.node.state_dir);
  if (FileExists(folder + "/ca.key") && !flags.replace) {
    return WithLine(WithLine(CodedError(absl::StatusCode::kAlreadyExists, "FILE_EXISTS",
                                        folder + " already contains a CA key; nothing was changed"),
                             "do", "sotto certs ls --dir " + ShellQuote(folder)),
                    "do", "to overwrite it, run the same command with --replace");
  }
  return InstallAuthority(config.node.state_dir, authority.pem.pair);
}

absl::StatusOr<boost::json::value> PostIssuer(Context& context, const std::string& name) {
  SOTTO_ASSIGN_OR_RETURN(ApiClient client, context.Client());
  if (context.flags().timeout_s <= 0) client.set_timeout_s(kTransferTimeoutS);
  return client.Post("/v1/issuers", boost::json::object{{"name", name}});
}

int RunAddThisNode(Context& context, const Flags& flags) {
  const absl::StatusOr<Config> config = LoadSettings(context);
  if (!config.ok()) return context.Fail(config.status());
  const absl::Status status = Install(*config, flags);
  if (!status.ok()) return context.Fail(status);
  // This only saves a few seconds: the daemon also finds the key without being asked.
  ApiClient(config->admin.socket, 5)
      .Post("/v1/issuers", boost::json::object{{"name", config->node.name}})
      .status()
      .IgnoreError();
  const std::string folder = AuthorityFolderIn(config->node.state_dir);
  const int exit =
      PrintDone(context, LocalEnvelope("sotto.issuer/1", {{"folder", folder}}),
                "This node is now an issuer: it renews certificates and can invite hosts.");
  context.Note("The CA key is in " + folder + ". Anyone who can read it can add members.");
  return exit;
}

int RunAddMember(Context& context, const Flags& flags) {
  if (!flags.recovery.empty() || flags.dir != Flags().dir) {
    Complaint complaint{
        kExitUsage, "USAGE", "NAME cannot be combined with --recovery or --ca-dir", {}};
    return context.Fail(
        complaint.Add("do", "on an issuer: sotto issuer add " + ShellQuote(flags.name))
            .Add("do", "to install a CA key from a file on this node, omit NAME"));
  }
  const auto envelope = PostIssuer(context, flags.name);
  if (!envelope.ok()) return context.Fail(envelope.status());
  if (TrueOf(Member(*envelope, "complete"))) {
    return PrintDone(context, *envelope,
                     flags.name +
                         " is an issuer: it has the CA key, renews certificates and can "
                         "invite hosts.");
  }
  PrintDone(context, *envelope,
            flags.name + " does not have the CA key yet. " +
                TextOf(Member(Member(*envelope, "data"), "waiting_for")) + ".");
  context.Note(
      "The request is recorded, and the daemons will finish it. Check with `sotto certs`.");
  return kExitPartial;
}

}  // namespace

void AddIssuerVerbs(Verb& root) {
  Context& context = root.context();
  const auto flags = std::make_shared<Flags>();
  Verb issuer = root.Sub("issuer", "Manage the members that hold the CA key");
  issuer.Example("sotto issuer add gw-2", "On an issuer: make gw-2 a second issuer");
  issuer.Sub("add", "Give a member the CA key, so that it can renew certificates, invite and evict")
      .Word("NAME", &flags->name, false,
            "Member to send this node's CA key to. Without NAME, this node reads the CA key from "
            "--ca-dir or --recovery")
      .Text("--ca-dir", &flags->dir, "DIR", "Directory with ca.crt and ca.key (default: ca)")
      .Text("--recovery", &flags->recovery, "FILE",
            "Read the CA from the recovery file of `sotto init`")
      .Switch("--replace", &flags->replace, "Overwrite the CA key that this node already has")
      .Example("sotto issuer add gw-2", "On an issuer: make gw-2 a second issuer")
      .Example("sotto issuer add --recovery edge.recovery",
               "Restore an issuer after losing the last one")
      .Example("sotto issuer add --ca-dir ca", "Turn on automatic renewal with your own CA")
      .Run([&context, flags] {
        return flags->name.empty() ? RunAddThisNode(context, *flags)
                                   : RunAddMember(context, *flags);
      });
}

}  // namespace sotto::cli
