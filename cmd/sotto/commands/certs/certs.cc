// sotto certs: a small certificate authority in a folder, and what it has issued.
#include "cmd/sotto/commands/certs/certs.h"

#include <unistd.h>

#include <algorithm>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <cerrno>
#include <ctime>
#include <filesystem>
#include <memory>
#include <optional>
#include <ostream>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "cmd/sotto/commands/certs/certs_view.h"
#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/commands/local_files.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "cmd/sotto/verb.h"
#include "crypto/pki/validity.h"
#include "gossip/agent/certs/effective_ca.h"
#include "gossip/agent/certs/renewed_pair.h"
#include "gossip/base/clock.h"
#include "gossip/base/status_macros.h"
#include "gossip/base/text.h"
#include "gossip/server/api/client/api_client.h"
#include "gossip/server/config/check_config.h"
#include "sotto/certificate.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"
#include "store/files/revocation_file.h"
#include "store/files/secret_source.h"
#include "store/files/secret_text.h"
#include "store/files/typed_path.h"

namespace sotto::cli {
namespace {

namespace json = boost::json;

struct CertsPlaces {
  std::vector<std::string> folders;
  std::vector<std::string> files;  // certificates that the configuration names
  std::vector<std::string> lists;  // revocation lists
  // After a renewal: the configured certificate file, and the certificate that the node uses now.
  std::string replaced_file, renewed_file, renewed_pem;
  // After a CA replacement: the configured file, and the CAs that the node trusts now.
  std::string replaced_ca_file, state_dir, ca_pem;
};

void AddOnce(const std::string& path, std::vector<std::string>* all) {
  if (!path.empty() && std::find(all->begin(), all->end(), path) == all->end()) {
    all->push_back(path);
  }
}

void AddFolder(const std::string& folder, CertsPlaces* places) {
  AddOnce(folder, &places->folders);
  if (FileExists(folder + "/ca.crl")) AddOnce(folder + "/ca.crl", &places->lists);
}

void AddRenewed(Context& context, const Config& config, CertsPlaces* places) {
  const std::string path = RenewedPairPath(config.node.state_dir);
  const bool is_readable = access(path.c_str(), R_OK) == 0;
  const bool is_hidden = !is_readable && errno == EACCES;
  absl::StatusOr<TlsFiles> used = ReadTlsFiles(config, ServiceOwner(config));
  if (is_hidden || (is_readable && !used.ok())) {
    context.Note(
        "The node may use a renewed certificate that cannot be read here. To see it, run "
        "`sotto certs ls --running`.");
  }
  if (!used.ok()) return;
  std::string cas = EffectiveCaPem(config.node.state_dir, config.node.cluster, used->ca_pem);
  if (cas != ReadPemSource(config.tls.ca).value_or("")) {
    places->replaced_ca_file = config.tls.ca;
    places->state_dir = config.node.state_dir;
    places->ca_pem = std::move(cas);
  }
  if (used->cert_pem == ReadPemSource(config.tls.cert).value_or("")) return;
  places->replaced_file = config.tls.cert;
  places->renewed_file = is_readable ? path : config.node.state_dir;
  places->renewed_pem = used->cert_pem;
}

// Returns the --dir directory, or else the configured files and /etc/sotto/pki. Fails if the
// --config file is invalid.
absl::StatusOr<CertsPlaces> PlacesOf(Context& context, const CertsFlags& flags) {
  CertsPlaces places;
  if (!flags.look_dir.empty()) {
    AddFolder(flags.look_dir, &places);
    return places;
  }
  const auto config = LoadSettings(context);
  if (config.ok()) {
    AddOnce(config->tls.ca, &places.files);
    AddOnce(config->tls.cert, &places.files);
    AddOnce(config->tls.crl, &places.lists);
    AddRenewed(context, *config, &places);
  } else if (!context.flags().config.empty()) {
    return config.status();
  } else if (ErrorCode(config.status()) != codes::kFileMissing) {
    context.Note("Only " + flags.dir + " is shown, because the configuration cannot be used: " +
                 Describe(config.status()));
  }
  AddFolder(flags.dir, &places);
  return places;
}

// One certificate of a file.
struct Found {
  std::string file;
  CertificateRef certificate;  // null: the file cannot be read
  std::optional<int64_t> revoked_unix_s;
};

json::object CertificateJson(const Found& found) {
  const Certificate& certificate = *found.certificate;
  const auto identity = certificate.Identity();
  const bool is_node = identity.ok() && identity->role == CertificateRole::kNode;
  const int64_t now = UnixSeconds();
  const int64_t valid_s = certificate.not_after_unix_s() - now;
  const Expiry expiry = JudgeExpiry({.not_after_unix_s = certificate.not_after_unix_s(),
                                     .issued_unix_s = IssuedAt(certificate),
                                     .is_outside = IsOutside(certificate)},
                                    now);
  const char* state = found.revoked_unix_s                    ? "revoked"
                      : expiry == Expiry::kExpired            ? "expired"
                      : certificate.not_before_unix_s() > now ? "not yet valid"
                      : expiry == Expiry::kSoon               ? "ends soon"
                                                              : "valid";
  const bool is_ca = !identity.ok() && certificate.IsAuthority();
  const json::value revoked_at =
      found.revoked_unix_s ? json::value(FormatUtc(*found.revoked_unix_s * 1000)) : nullptr;
  return {{"file", found.file},
          {"use", is_ca            ? "ca"
                  : !identity.ok() ? "other"
                  : is_node        ? "node"
                                   : "admin"},
          {"subject", identity.ok() ? ToUri(*identity) : certificate.SubjectText()},
          {"issuer", certificate.IssuerText()},
          {"state", state},
          {"serial", certificate.SerialHex()},
          {"key", certificate.KeyText()},
          {"not_before", FormatUtc(certificate.not_before_unix_s() * 1000)},
          {"not_after", FormatUtc(certificate.not_after_unix_s() * 1000)},
          {"valid_s", valid_s},
          {"revoked_at", revoked_at},
          {"sha256", Hex(certificate.sha256().bytes)},
          {"expiry", ToString(expiry)}};
}

// Every certificate of a file, the first that of the node.
absl::StatusOr<std::vector<Found>> Parse(const std::string& path, const std::string& pem) {
  const auto certificates = Certificate::AllFromPem(pem);
  if (!certificates.ok()) return WithContext(certificates.status(), path);
  std::vector<Found> all;
  for (const CertificateRef& one : *certificates) all.push_back({path, one, std::nullopt});
  return all;
}

absl::StatusOr<std::vector<Found>> ReadFile(const std::string& path) {
  SOTTO_ASSIGN_OR_RETURN(const std::string pem,
                         IsVariableSource(path) ? ReadPemSource(path) : ReadPemFile(path));
  return Parse(path, pem);
}

bool IsSameSource(const std::string& one, const std::string& other) {
  std::error_code ignored;
  return IsVariableSource(one) ? one == other : std::filesystem::equivalent(one, other, ignored);
}

bool IsReplaced(const std::string& path, const CertsPlaces& places) {
  return IsSameSource(path, places.replaced_file);
}

// The same, with the renewed certificate and the current CAs in place of the configured ones.
absl::StatusOr<std::vector<Found>> ReadInUse(const std::string& path, const CertsPlaces& places) {
  if (IsSameSource(path, places.replaced_ca_file)) {
    return Parse(places.state_dir, places.ca_pem);
  }
  return IsReplaced(path, places) ? Parse(places.renewed_file, places.renewed_pem) : ReadFile(path);
}

// A revocation list counts only if its CA is in `all` or `authorities`. Returns false, with a note,
// if a list cannot be read.
bool MarkRevoked(Context& context, const std::vector<std::string>& lists,
                 std::vector<CertificateRef> authorities, std::vector<Found>* all) {
  std::vector<Found*> readable;
  std::vector<CertificateRef> certificates;
  for (Found& one : *all) {
    if (one.certificate == nullptr) continue;
    readable.push_back(&one);
    certificates.push_back(one.certificate);
    if (one.certificate->IsAuthority()) authorities.push_back(one.certificate);
  }
  absl::Status unreadable;
  for (const std::string& path : lists) {
    const auto pem = ReadRevocationFile(path);
    const auto dates = pem.ok() ? RevocationDates(*pem, authorities, certificates) : pem.status();
    if (!dates.ok()) {
      unreadable = pem.ok() ? WithContext(dates.status(), path) : dates.status();
      continue;
    }
    for (size_t i = 0; i < readable.size(); ++i) {
      if (!readable[i]->revoked_unix_s) readable[i]->revoked_unix_s = (*dates)[i];
    }
  }
  if (!unreadable.ok()) {
    context.Note("Revocations are not shown, because a revocation list cannot be read: " +
                 sotto::Describe(unreadable));
  }
  return unreadable.ok();
}

// Those that the configuration names, then those of the folders; an error where there is neither.
absl::StatusOr<std::vector<std::string>> FilesOf(const CertsPlaces& places) {
  std::vector<std::string> files = places.files;
  for (const std::string& folder : places.folders) {
    const auto inside = CertificateFiles(folder);
    if (!inside.ok() && files.empty()) return inside.status();
    if (!inside.ok()) continue;
    for (const std::string& file : *inside) AddOnce(file, &files);
  }
  return files;
}

absl::StatusOr<int> RunMembers(Context& context) {
  SOTTO_ASSIGN_OR_RETURN(const ApiClient client, context.Client());
  SOTTO_ASSIGN_OR_RETURN(const auto envelope, client.Call(api::kGetMemberCerts));
  return PrintList(context, envelope.json, MemberCertificatesView(envelope.data));
}

absl::StatusOr<int> RunList(Context& context, const CertsFlags& flags) {
  std::vector<CertificateRow> shown;
  ListView view = CertificatesView(shown);
  view.empty = "No certificates found";
  if (flags.running) {
    SOTTO_ASSIGN_OR_RETURN(const ApiClient client, context.Client());
    SOTTO_ASSIGN_OR_RETURN(const auto envelope, client.Call(api::kGetCerts));
    for (const api::Certificate& certificate : envelope.data) shown.push_back({certificate});
    return PrintList(context, envelope.json, view);
  }
  SOTTO_ASSIGN_OR_RETURN(const auto places, PlacesOf(context, flags));
  SOTTO_ASSIGN_OR_RETURN(const auto files, FilesOf(places));
  std::vector<Found> found;
  bool complete = true;
  for (const std::string& file : files) {
    const auto all = ReadInUse(file, places);
    complete = complete && all.ok();
    if (all.ok()) found.insert(found.end(), all->begin(), all->end());
    const bool is_hidden =
        IsVariableSource(file) ? !CheckSecretSource(file).ok() : MustHidePath(file);
    if (!all.ok()) found.push_back({is_hidden ? "…" : file, nullptr, std::nullopt});
  }
  complete = MarkRevoked(context, places.lists, {}, &found) && complete;
  json::array rows;
  for (const Found& one : found) {
    rows.push_back(
        one.certificate != nullptr
            ? CertificateJson(one)
            : json::object{{"file", one.file}, {"use", "unreadable"}, {"state", "unreadable"}});
    shown.push_back({api::FromJson<api::Certificate>(rows.back()), one.file, one.revoked_unix_s});
  }
  json::object envelope = LocalEnvelope("sotto.cert_files/1", std::move(rows));
  envelope["complete"] = complete;
  return PrintList(context, envelope, view);
}

// What FILE means: a path, a file here, or a name in one of the folders.
std::string CertificatePath(const std::string& file, const CertsPlaces& places) {
  std::error_code ignored;
  if (IsVariableSource(file) || file.find('/') != std::string::npos ||
      std::filesystem::is_regular_file(file, ignored)) {
    return file;
  }
  std::vector<std::string> folders = places.folders;
  for (const std::string& named : places.files) {
    if (!IsVariableSource(named)) folders.push_back(FolderOf(named));
  }
  for (const std::string& folder : folders) {
    const std::string in_folder = folder + "/" + file;
    if (FileExists(in_folder + ".crt")) return in_folder + ".crt";
    if (std::filesystem::is_regular_file(in_folder, ignored)) return in_folder;
  }
  const std::string end = std::filesystem::path(file).extension();
  const bool is_file_name = end == ".crt" || end == ".pem" || end == ".cer" || end == ".der";
  return is_file_name ? file : folders.front() + "/" + file + ".crt";
}

void PrintCertificate(std::ostream& out, const json::object& one) {
  for (const auto& [key, value] : one) {
    if (value.is_null()) continue;
    std::string label = "  " + std::string(key);
    label.resize(14, ' ');
    const bool is_time = key == "valid_s";
    if (is_time) label.replace(2, 7, "valid  ");
    const std::string text = is_time ? HumanDuration(value.to_number<double>()) : PlainOf(value);
    out << label << (key == "subject" || key == "issuer" ? ReadableName(text) : Escape(text))
        << '\n';
  }
}

absl::StatusOr<int> RunShow(Context& context, const CertsFlags& flags) {
  SOTTO_ASSIGN_OR_RETURN(const auto places, PlacesOf(context, flags));
  const std::string path = CertificatePath(flags.file, places);
  // A path means exactly that file.
  const bool is_path = path == flags.file;
  if (is_path && IsReplaced(path, places)) {
    context.Note("The node no longer uses this certificate. Its renewed one is in " +
                 places.renewed_file + ".");
  }
  SOTTO_ASSIGN_OR_RETURN(auto found, is_path ? ReadFile(path) : ReadInUse(path, places));
  std::vector<std::string> lists = places.lists;
  std::vector<std::string> bundles = places.files;
  for (const std::string& folder : {FolderOf(path), places.folders.front()}) {
    bundles.push_back(folder + "/ca.crt");
    if (FileExists(folder + "/ca.crl")) lists.push_back(folder + "/ca.crl");
  }
  std::vector<CertificateRef> authorities;
  for (const std::string& bundle : bundles) {
    const auto all = ReadFile(bundle);
    if (!all.ok()) continue;  // `ls` tells it
    for (const Found& one : *all) {
      if (one.certificate->IsAuthority()) authorities.push_back(one.certificate);
    }
  }
  MarkRevoked(context, lists, std::move(authorities), &found);
  std::vector<json::object> all;
  for (const Found& one : found) all.push_back(CertificateJson(one));
  json::object first = all.front();
  if (all.size() > 1) first["others"] = json::array(all.begin() + 1, all.end());
  const json::value envelope = LocalEnvelope("sotto.cert/1", std::move(first));
  return PrintOne(context, envelope, [&](std::ostream& out) {
    for (const json::object& one : all) {
      if (&one != &all.front()) out << '\n';
      PrintCertificate(out, one);
    }
  });
}

}  // namespace

void AddCerts(Verb& root) {
  Context& context = root.context();
  const auto flags = std::make_shared<CertsFlags>();
  const std::string dir_help = "CA directory (default: /etc/sotto/pki)";
  Verb verb =
      root.Sub("certs", "Show the members' certificates and the issuers, or run a CA manually");
  verb.Example("sotto certs", "Show each member's expiry date and which members have the CA key")
      .Example("sotto certs ca create --cluster edge-prod",
               "Create a CA on the machine that will keep it")
      .Example("sotto certs issue gw-1 gw-2 gw-3", "Issue one certificate for each node")
      .Example("sotto certs ls", "List the certificates on this host")
      .RunWith(RunMembers);
  Verb ca = verb.Sub("ca", "Manage a CA that is kept in a directory");
  ca.Example("sotto certs ca create --cluster edge-prod --dir ./pki", "Create a CA in ./pki");
  ca.Sub("create", "Create a CA and write ca.crt and ca.key")
      .Text("--cluster", &flags->cluster, "NAME",
            "The only cluster that the CA can sign for (required)")
      .Text("--dir", &flags->dir, "DIR", dir_help)
      .Choice("--kind", &flags->kind, {"p256", "ed25519"}, "Key type (default: p256)")
      .Number("--days", &flags->ca_days, 1, 36'500, "N",
              "Days until the CA expires (default: 7300)")
      .Example("sotto certs ca create --cluster edge-prod --dir ./pki", "Create a CA in ./pki")
      .RunWith(RunCreateCa, flags);
  verb.Sub("issue", "Issue a certificate and a private key for each named node")
      .Words("NAME", &flags->names, 1, 256, "Node name")
      .Text("--dir", &flags->dir, "DIR", dir_help)
      .Switch("--renew", &flags->renew,
              "Replace existing files, and keep the old certificate in former/")
      .Switch("--admin", &flags->admin,
              "Issue a certificate that identifies an administrator. It cannot be used as a node "
              "certificate")
      .Choice("--kind", &flags->kind, {"p256", "ed25519"}, "Key type (default: p256)")
      .Number("--days", &flags->days, 1, 825, "N",
              "Days until the certificate expires (default: 800)")
      .Example("sotto certs issue gw-1 --dir ./pki", "Write ./pki/gw-1.crt and ./pki/gw-1.key")
      .Example("sotto certs issue gw-1 --renew --dir ./pki", "Replace both files with new ones")
      .RunWith(RunIssue, flags);
  verb.Sub("revoke", "Add certificates to the revocation list ca.crl")
      .Words("NAME|SERIAL|FILE", &flags->names, 0, 256,
             "Certificates to revoke; a node name selects all known certificates of that node "
             "(default: revoke nothing, and renew the revocation list)")
      .Text("--dir", &flags->dir, "DIR", dir_help)
      .Number("--days", &flags->list_days, 1, 36'500, "N",
              "Days until the revocation list must be renewed (default: until the CA expires)")
      .Example("sotto certs revoke gw-2 --dir ./pki",
               "Add the certificates of gw-2 to ./pki/ca.crl")
      .RunWith(RunRevoke, flags);
  const std::string look_help =
      "Directory to read (default: the configured files and /etc/sotto/pki)";
  verb.Sub("ls", "List the certificates of this node or of a directory")
      .Text("--dir", &flags->look_dir, "DIR", look_help)
      .Switch("--running", &flags->running, "List the certificates that the running daemon uses")
      .Example("sotto certs ls", "List this node's certificate and its CAs")
      .Example("sotto certs ls --dir ./pki", "List everything that the CA in ./pki has issued")
      .Run([&context, flags] { return RunList(context, *flags); });
  verb.Sub("show", "Show the details of one certificate")
      .Word("FILE", &flags->file, true, "A path, or the name of a certificate in the directory")
      .Text("--dir", &flags->look_dir, "DIR", look_help)
      .Example("sotto certs show gw-1 --dir ./pki", "Show ./pki/gw-1.crt")
      .RunWith(RunShow, flags);
}

}  // namespace sotto::cli
