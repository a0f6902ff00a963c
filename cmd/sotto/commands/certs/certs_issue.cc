// sotto certs issue: certificates and keys for nodes, and their renewal.
#include <algorithm>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <ostream>
#include <string>
#include <utility>
#include <vector>

#include "cmd/sotto/commands/certs/certs.h"
#include "cmd/sotto/commands/local_files.h"
#include "cmd/sotto/complaint.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "gossip/agent/certs/evicted_file.h"
#include "gossip/agent/certs/issuer.h"
#include "gossip/agent/certs/renewal_rules.h"
#include "gossip/base/clock.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "sotto/member.h"
#include "store/files/file_rules.h"
#include "store/files/secret_text.h"

namespace sotto::cli {
namespace {

namespace json = boost::json;

absl::Status MustBeFree(const CertsFlags& flags, const std::string& name) {
  const std::string stem = flags.dir + "/" + name;
  for (const char* end : {".key", ".crt"}) {
    if (!FileExists(stem + end)) continue;
    // The authority's own files are named as a node's of that name would be.
    if (name == "ca") {
      return WithAdvice(CodedError(absl::StatusCode::kAlreadyExists, codes::kFileExists,
                                   stem + end + " belongs to the CA; nothing was changed"),
                        {.fix = "give the node another name"});
    }
    if (flags.renew) continue;
    return WithAdvice(CodedError(absl::StatusCode::kAlreadyExists, codes::kFileExists,
                                 stem + end + " already exists; nothing was changed"),
                      {.fix = "to replace it: sotto certs issue " + name + " --renew --dir " +
                              ShellQuote(flags.dir)});
  }
  return absl::OkStatus();
}

// Everything that can be wrong with the names, before anything is written.
absl::Status CheckNames(const CertsFlags& flags) {
  for (size_t i = 0; i < flags.names.size(); ++i) {
    const std::string& name = flags.names[i];
    if (!IsValidMemberName(name)) {
      return CodedError(absl::StatusCode::kInvalidArgument, codes::kMemberNameInvalid,
                        "\"" + name +
                            "\" is not a valid node name: use 1 to 128 characters from A-Z a-z 0-9 "
                            ". _ -, starting with a letter or a digit");
    }
    if (std::count(flags.names.begin(), flags.names.end(), name) > 1) {
      return UsageStatus("\"" + name + "\" is given twice");
    }
    SOTTO_RETURN_IF_ERROR(MustBeFree(flags, name));
  }
  return absl::OkStatus();
}

// The certificate that a renewal replaces; null where there is none that can be read.
CertificateRef FindFormer(const CertsFlags& flags, const std::string& name) {
  if (!flags.renew) return nullptr;
  const absl::StatusOr<std::string> pem = ReadPemFile(flags.dir + "/" + name + ".crt");
  return pem.ok() ? Certificate::FromPem(*pem).value_or(nullptr) : nullptr;
}

// The replaced certificate stays below former/: it holds until its end, and may have to be revoked.
// The key first: a certificate without its key would look finished.
absl::Status WritePair(const CertsFlags& flags, const std::string& name,
                       const CertificateRef& former, const PemPair& pair) {
  const std::string stem = flags.dir + "/" + name;
  if (!flags.renew) {
    SOTTO_RETURN_IF_ERROR(AtomicCreate(stem + ".key", pair.key_pem, 0600));
    return AtomicCreate(stem + ".crt", pair.certificate_pem, 0644);
  }
  if (former) {
    SOTTO_ASSIGN_OR_RETURN(const std::string pem, ReadPemFile(stem + ".crt"));
    SOTTO_RETURN_IF_ERROR(MakeFolders(flags.dir + "/former", 0755));
    SOTTO_RETURN_IF_ERROR(
        AtomicWrite(flags.dir + "/former/" + name + "-" + former->SerialHex() + ".crt", pem, 0644));
  }
  SOTTO_RETURN_IF_ERROR(AtomicWrite(stem + ".key", pair.key_pem, 0600));
  return AtomicWrite(stem + ".crt", pair.certificate_pem, 0644);
}

// What is asked for; a renewal keeps the role and the kind of key.
IssueRequest RequestFor(const Authority& authority, const CertsFlags& flags,
                        const std::string& name, const CertificateRef& former,
                        const Evictions& evictions) {
  const int64_t now = UnixSeconds();
  IssueRequest request;
  request.identity = {authority.cluster,
                      flags.admin ? CertificateRole::kAdmin : CertificateRole::kNode, name};
  request.kind = flags.KeyKind();
  if (former) {
    request.mark = GroupMarkOf(*former);
    request.mark.token_used_unix_ms = 0;  // this is a new admission, by the operator
    const auto identity = former->Identity();
    if (identity.ok() && identity->role == CertificateRole::kAdmin) {
      request.identity.role = CertificateRole::kAdmin;
    }
    if (flags.kind.empty() && former->KeyText() == "ED25519") {
      request.kind = SigningKeyKind::kEd25519;
    }
  }
  request.admitted_unix_ms =
      PlanAdmissionMs(evictions.UntilMs(name), former ? AdmittedMs(*former) : 0, UnixMillis());
  request.not_before_unix_s =
      std::max(now - kBackdateS, authority.certificate->not_before_unix_s());
  // A certificate that outlives its CA is refused with it; say the truth in it.
  request.not_after_unix_s =
      std::min(now + flags.days * kDayS, authority.certificate->not_after_unix_s());
  return request;
}

absl::StatusOr<json::object> IssueOne(const Authority& authority, const CertsFlags& flags,
                                      const std::string& name, const Evictions& evictions) {
  const CertificateRef former = FindFormer(flags, name);
  const IssueRequest request = RequestFor(authority, flags, name, former, evictions);
  if (request.not_after_unix_s <= UnixSeconds()) {
    return WithAdvice(
        CodedError(absl::StatusCode::kFailedPrecondition, codes::kCertExpired,
                   "the CA expired on " + FormatDay(request.not_after_unix_s)),
        {.fix = "sotto certs ca create --cluster " + authority.cluster + " --dir NEW"});
  }
  SOTTO_ASSIGN_OR_RETURN(const PemPair leaf, IssueCertificate(authority.pem, request));
  SOTTO_RETURN_IF_ERROR(WritePair(flags, name, former, leaf));
  const std::string stem = flags.dir + "/" + name;
  return json::object{{"subject", ToUri(request.identity)},
                      {"certificate", stem + ".crt"},
                      {"key", stem + ".key"},
                      {"not_after", FormatUtc(request.not_after_unix_s * 1000)}};
}

// A wrong clock can date an eviction into the future, where it would revoke the new certificate.
Evictions KnownEvictions(const Context& context, const Authority& authority) {
  Evictions evictions;
  if (const absl::StatusOr<Config> config = LoadSettings(context); config.ok()) {
    evictions.Add(ReadEvicted(config->node.state_dir), authority.cluster,
                  {&authority.certificate, 1});
  }
  return evictions;
}

}  // namespace

absl::StatusOr<int> RunIssue(Context& context, const CertsFlags& flags) {
  const AuthorityLock lock(flags.dir);
  SOTTO_RETURN_IF_ERROR(CheckNames(flags));
  Authority authority;
  SOTTO_RETURN_IF_ERROR(LoadAuthority(flags.dir, &authority));
  const Evictions evictions = KnownEvictions(context, authority);
  json::array issued;
  for (const std::string& name : flags.names) {
    auto one = IssueOne(authority, flags, name, evictions);
    if (!one.ok()) {
      Complaint complaint = ComplaintOf(one.status());
      if (!issued.empty()) {
        complaint.exit = kExitPartial;
        complaint.Add("state", Plural(issued.size(), "certificate") + " of " +
                                   std::to_string(flags.names.size()) + " written before " + name);
      }
      return context.Fail(complaint);
    }
    issued.push_back(*std::move(one));
  }
  const std::string day = PlainOf(issued.front().at("not_after")).substr(0, 10);
  const json::value envelope = LocalEnvelope("sotto.issued/1", issued);
  ListView view;
  for (const char* key : {"subject", "certificate", "key", "not_after"}) {
    view.fields.push_back({.name = key, .text = JsonCells(issued, key)});
  }
  if (!context.prints_table()) {
    return PrintList(context, envelope, view);
  }
  for (const json::value& row : issued) {
    context.out() << Escape(PlainOf(row.at("subject")) + "  " + PlainOf(row.at("certificate")) +
                            " and .key, until " + day)
                  << '\n';
  }
  if (flags.renew) {
    context.Note(
        "Next, on each node, install NAME.crt as node.crt and NAME.key as node.key, then run "
        "`sotto reload`.");
  } else if (!flags.admin) {
    context.Note(
        "Next, copy three files to /etc/sotto/pki on each node: ca.crt, NAME.crt as node.crt, and "
        "NAME.key as node.key.");
  }
  return kExitOk;
}

}  // namespace sotto::cli
