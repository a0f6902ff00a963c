// sotto issuer: gives a member the CA key, or deletes it.
#include "gossip/agent/certs/issuer.h"

#include <istream>
#include <memory>
#include <string>
#include <string_view>

#include "cmd/sotto/commands/certs/certs.h"
#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/commands/local_files.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/cost_prompt.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/verb.h"
#include "crypto/pki/vouching.h"
#include "gossip/agent/certs/ca_key_exchange.h"
#include "gossip/agent/certs/effective_ca.h"
#include "gossip/agent/certs/replica_certificate.h"
#include "gossip/agent/certs/tls_files.h"
#include "gossip/agent/groups/stored_rules.h"
#include "gossip/agent/settings.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/api/client/api_client.h"
#include "gossip/server/api/client/older_daemons.h"
#include "gossip/server/config/check_config.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"
#include "store/files/secret_source.h"
#include "store/files/secret_text.h"

namespace sotto::cli {
namespace {

struct IssuerFlags {
  std::string name, dir = "ca", recovery;
  bool replace = false;
  bool allow_last = false;
};

// If a member has crashed, the daemon can wait 3 s at each of about ten steps.
constexpr double kTransferTimeoutS = 60;

// The recovery file as PEM. "-" is standard input.
absl::StatusOr<SecretBytes> ReadRecovery(Context& context, const std::string& path) {
  if (path != "-") {
    return ReadSecretText(path, SecretForm::kPem, {.also_owner = FolderOwner(FolderOf(path))});
  }
  if (context.streams().in_is_terminal) {
    return UsageStatus("refusing to read a key from a terminal, where it would be visible",
                       "Pass the file with --recovery FILE, or pipe it to --recovery -.");
  }
  SecretBytes typed(kSecretFileBytesMax + 1);
  context.in().read(reinterpret_cast<char*>(typed.mutable_view().data()),
                    static_cast<std::streamsize>(typed.size()));
  const auto size = static_cast<size_t>(context.in().gcount());
  if (size > kSecretFileBytesMax) {
    return CodedError(absl::StatusCode::kResourceExhausted, codes::kFileTooLong,
                      "standard input is too long for a recovery file");
  }
  return MeantSecret(typed.view().first(size), SecretForm::kPem);
}

// Sorts the PEM blocks into keys and certificates, in any order. Text between blocks is dropped.
void SplitRecovery(std::string_view text, PemPair* pair) {
  constexpr std::string_view kBegin = "-----BEGIN ", kEnd = "-----END ", kDashes = "-----";
  pair->key_pem.reserve(text.size() * 2);  // no reallocation, which would leave a copy of the key
  for (size_t begin = text.find(kBegin); begin != std::string_view::npos;) {
    const size_t next = text.find(kBegin, begin + kBegin.size());
    std::string_view block = text.substr(begin, next - begin);
    const size_t end = block.find(kEnd);
    const size_t last =
        end == std::string_view::npos ? end : block.find(kDashes, end + kEnd.size());
    if (last != std::string_view::npos) block = block.substr(0, last + kDashes.size());
    const bool is_key = block.substr(0, block.find(kDashes, kBegin.size())).ends_with("KEY");
    (is_key ? pair->key_pem : pair->certificate_pem).append(block).append("\n");
    begin = next;
  }
}

// Reads the CA from its directory, or from the recovery file of `sotto init`.
absl::Status ReadAuthority(Context& context, const IssuerFlags& flags, Authority* authority) {
  if (flags.recovery.empty()) return LoadAuthority(flags.dir, authority);
  SOTTO_ASSIGN_OR_RETURN(const SecretBytes bytes, ReadRecovery(context, flags.recovery));
  PemPair& pair = authority->pem;
  SplitRecovery({reinterpret_cast<const char*>(bytes.view().data()), bytes.size()}, &pair);
  const absl::Status status = Credentials::FromPem(pair.certificate_pem, pair.key_pem).status();
  if (status.ok()) return status;
  return WithAdvice(
      WithContext(status, flags.recovery == "-" ? "standard input" : flags.recovery),
      {.fix = "Use a complete copy of the recovery file. It contains the CA certificate and "
              "the CA key."});
}

// Members must accept what the CA will sign.
absl::Status CheckForCluster(const Config& config, const Authority& authority) {
  // The daemon's CAs can differ from the configured file.
  absl::StatusOr<TlsFiles> used = ReadTlsFiles(config, ServiceOwner(config));
  const absl::StatusOr<std::string> trusted =
      used.ok() ? used->ca_pem : ReadPemSource(config.tls.ca);
  if (!trusted.ok()) return WithContext(trusted.status(), "sync.tls.ca");
  const absl::Status status =
      CheckTrustedAuthority(authority.pem.certificate_pem,
                            EffectiveCaPem(config.node.state_dir, config.node.cluster, *trusted));
  if (status.ok()) return status;
  return WithAdvice(
      status,
      {.fix = "if the CA was replaced, use the newest recovery file, or run sotto issuer add " +
              config.node.name + " on an issuer\nif this is a new CA, first add it to " +
              config.tls.ca + " on every host and reload them"});
}

absl::Status CheckNotVouched(const Config& config) {
  absl::StatusOr<TlsFiles> files = ReadTlsFiles(config, ServiceOwner(config));
  if (!files.ok()) return absl::OkStatus();
  const auto pair = Credentials::FromPem(files->cert_pem, files->key_pem);
  if (!pair.ok() || !NeedsVouching(*(*pair)->certificate())) return absl::OkStatus();
  return CheckMayBecomeIssuer({}, config.node.name, *(*pair)->certificate());
}

absl::Status Install(Context& context, const Config& config, const IssuerFlags& flags) {
  if (!PolicyOf(config).keeps_state) return ReplicaIsNoIssuer();
  SOTTO_RETURN_IF_ERROR(CheckNotVouched(config));
  SOTTO_RETURN_IF_ERROR(CheckHostUnlimited(config, ServiceOwner(config), "become an issuer"));
  Authority authority;
  SOTTO_RETURN_IF_ERROR(ReadAuthority(context, flags, &authority));
  SOTTO_RETURN_IF_ERROR(CheckForCluster(config, authority));
  const std::string folder = AuthorityFolderIn(config.node.state_dir);
  if (FileExists(CaKeyPathIn(config.node.state_dir)) && !flags.replace) {
    return WithAdvice(CodedError(absl::StatusCode::kAlreadyExists, codes::kFileExists,
                                 folder + " already contains a CA key; nothing was changed"),
                      {.fix = "sotto certs ls --dir " + ShellQuote(folder) +
                              "\nto overwrite it, run the same command with --replace"});
  }
  return InstallAuthority(config.node.state_dir, authority.pem);
}

absl::StatusOr<int> RunAddThisNode(Context& context, const IssuerFlags& flags) {
  SOTTO_ASSIGN_OR_RETURN(const Config config, LoadSettings(context));
  SOTTO_RETURN_IF_ERROR(Install(context, config, flags));
  // This only saves a few seconds: the daemon also finds the key without being asked.
  ApiClient(config.admin.socket, 5)
      .Call(api::kPostIssuer, {.name = config.node.name})
      .status()
      .IgnoreError();
  const std::string folder = AuthorityFolderIn(config.node.state_dir);
  const int exit =
      PrintDone(context, LocalEnvelope("sotto.issuer/1", {{"folder", folder}, {"changed", true}}),
                "This node is now an issuer: it renews certificates and can invite hosts.");
  context.Note("The CA key is in " + folder + ". Anyone who can read it can add members.");
  return exit;
}

absl::StatusOr<int> RunAddMember(Context& context, const IssuerFlags& flags) {
  if (!flags.recovery.empty() || flags.dir != IssuerFlags().dir) {
    Complaint complaint{
        kExitUsage, codes::kUsage, "NAME cannot be combined with --recovery or --ca-dir", {}};
    return context.Fail(
        complaint.Add("do", "on an issuer: sotto issuer add " + ShellQuote(flags.name))
            .Add("do", "to install a CA key from a file on this node, omit NAME"));
  }
  SOTTO_ASSIGN_OR_RETURN(const ApiClient client, context.Client(kTransferTimeoutS));
  SOTTO_ASSIGN_OR_RETURN(const auto envelope, client.Call(api::kPostIssuer, {.name = flags.name}));
  if (envelope.complete) {
    return PrintDone(context, envelope,
                     flags.name +
                         " is an issuer: it has the CA key, renews certificates and can "
                         "invite hosts.");
  }
  PrintDone(context, envelope,
            flags.name + " does not have the CA key yet. " + envelope.data.waiting_for + ".");
  context.Note(
      "The request is recorded, and the daemons will finish it. Check with `sotto certs`.");
  return kExitPartial;
}

absl::StatusOr<int> RunRemoveIssuer(Context& context, const IssuerFlags& flags) {
  SOTTO_ASSIGN_OR_RETURN(const ApiClient client, context.Client(kTransferTimeoutS));
  const auto envelope = client.Call(api::kPostIssuerRemove, {.allow_last = flags.allow_last});
  if (!envelope.ok()) return api::ExplainOldDaemon(envelope.status());
  if (!envelope->data.changed) return PrintDone(context, *envelope, "This node is not an issuer.");
  CostPrompt(context).Print(envelope->data.warnings);
  const int exit = PrintDone(context, *envelope,
                             "This node has deleted its CA key, and is no longer an issuer.");
  context.Note(
      "Backups and recovery files can still contain the key. `sotto ca rotate` replaces it.");
  return exit;
}

}  // namespace

void AddIssuerVerbs(Verb& root) {
  Context& context = root.context();
  const auto flags = std::make_shared<IssuerFlags>();
  Verb issuer =
      root.Sub("issuer", "Manage the members that hold the CA key and issue certificates");
  issuer.Example("sotto issuer add gw-2", "On an issuer: make gw-2 a second issuer");
  issuer.Sub("add", "Give a member the CA key, so that it can renew certificates, invite and evict")
      .Word("NAME", &flags->name, false,
            "Member to send this node's CA key to. Without NAME, this node reads the CA key from "
            "--ca-dir or --recovery")
      .Text("--ca-dir", &flags->dir, "DIR", "Directory with ca.crt and ca.key (default: ca)")
      .Text("--recovery", &flags->recovery, "FILE",
            "Read the CA from the recovery file of `sotto init` (- for standard input)")
      .Switch("--replace", &flags->replace, "Overwrite the CA key that this node already has")
      .Example("sotto issuer add gw-2", "On an issuer: make gw-2 a second issuer")
      .Example("sotto issuer add --recovery edge.recovery",
               "Restore an issuer after losing the last one")
      .Example("sotto issuer add --ca-dir ca", "Turn on automatic renewal with your own CA")
      .Run([&context, flags] {
        return flags->name.empty() ? RunAddThisNode(context, *flags)
                                   : RunAddMember(context, *flags);
      });
  issuer.Sub("remove", "Delete this node's CA key; the node stays a member")
      .Switch("--yes-last-issuer", &flags->allow_last,
              "Delete the key even if no other issuer confirms that it has the key")
      .Example("sotto issuer remove", "On an issuer: make it an ordinary member")
      .RunWith(RunRemoveIssuer, flags);
}

}  // namespace sotto::cli
